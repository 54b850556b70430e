package stormglass.scheduler;

import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.SocketException;
import java.nio.ByteBuffer;
import java.util.ArrayDeque;
import java.util.Base64;
import java.util.HashMap;
import java.util.Map;
import java.util.Queue;

/**
 * The application's end of a simulated TCP connection. Writes never block.
 *
 * <p>The simulator is the other end: connects, writes and closes go to it as `Events`, and it
 * answers through `deliver`.
 */
final class Link {
    private static final Map<Long, Link> OPEN = new HashMap<>();
    private static long opened;

    private final long id = ++opened;
    private final Instance instance;
    private final Queue<ByteBuffer> arrived = new ArrayDeque<>();
    private boolean isClosedByPeer;
    /** The object to signal when bytes arrive: this link, or the selector that watches it. */
    Object watcher = this;
    /** Runs when the peer closes the connection. */
    Runnable onEnd = () -> {};

    Link(InetSocketAddress target) throws IOException {
        ScheduledThread me = Scheduler.current();
        if (me == null) {
            throw new SocketException("a thread of the JDK cannot use the simulated network");
        }
        Scheduler.unwindIfDead(me);
        instance = me.instance;
        OPEN.put(id, this);
        String address = target.getHostString() + ":" + target.getPort();
        Events.send("connect", "" + instance.number, "" + id, Events.encode(address));
    }

    static void begin() {
        opened = 0;
    }

    static void dropAll(Instance dead) {
        OPEN.values().removeIf(link -> link.instance == dead);
    }

    /** Takes bytes from the network; null is the end of the connection. */
    static void deliver(long id, byte[] bytes) {
        Link link = OPEN.get(id);
        if (link != null) {
            link.isClosedByPeer = bytes == null;
            if (bytes != null) {
                link.arrived.add(ByteBuffer.wrap(bytes));
            } else {
                link.onEnd.run();
            }
            Scheduler.signal(link.watcher);
        }
    }

    /**
     * Whether the calling thread may use it. The JDK's finalizer and cleaner threads may not: they
     * run at any time, even in a later run whose links have the same ids.
     */
    private boolean isOpen() {
        return Scheduler.current() != null && OPEN.get(id) == this;
    }

    boolean isReadable() {
        return isClosedByPeer || !arrived.isEmpty();
    }

    int available() {
        return arrived.isEmpty() ? 0 : arrived.peek().remaining();
    }

    /** Returns the number of bytes read, or -1 at the end. It does not wait. */
    int read(ByteBuffer into) {
        ByteBuffer next = arrived.peek();
        if (next == null) {
            return isClosedByPeer || !isOpen() ? -1 : 0;
        }
        int count = Math.min(into.remaining(), next.remaining());
        into.put(next.array(), next.position(), count);
        if (!next.position(next.position() + count).hasRemaining()) {
            arrived.remove();
        }
        return count;
    }

    int write(ByteBuffer... parts) throws IOException {
        Hooks.caught();
        if (isClosedByPeer || !isOpen()) {
            throw new SocketException("Broken pipe");
        }
        int length = 0;
        for (ByteBuffer part : parts) {
            length += part.remaining();
        }
        ByteBuffer all = ByteBuffer.allocate(length);
        for (ByteBuffer part : parts) {
            all.put(part);
        }
        if (length > 0) {
            Events.send("data", "" + id, Base64.getEncoder().encodeToString(all.array()));
        }
        return length;
    }

    /** Passes text to the server at once, outside of the simulated network. */
    void report(String text) {
        Events.send("report", "" + id, Events.encode(text));
    }

    void close() {
        if (isOpen()) {
            OPEN.remove(id);
            Events.send("close", "" + id);
            Scheduler.signal(watcher);
        }
    }
}
