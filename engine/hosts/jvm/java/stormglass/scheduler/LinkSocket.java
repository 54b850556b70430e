package stormglass.scheduler;

import java.io.IOException;
import java.io.InputStream;
import java.io.InterruptedIOException;
import java.io.OutputStream;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.SocketAddress;
import java.net.SocketException;
import java.net.SocketImpl;
import java.net.SocketTimeoutException;
import java.nio.ByteBuffer;
import java.util.HashMap;
import java.util.Map;

/** A blocking socket on a {@link Link}. As a server it listens, but never gets a client. */
final class LinkSocket extends SocketImpl {
    private static final int LOCAL_PORT = 50_000;

    private final Map<Integer, Object> options = new HashMap<>(Map.of(
            SO_BINDADDR,
            InetAddress.getLoopbackAddress(),
            SO_TIMEOUT,
            0,
            SO_LINGER,
            -1,
            SO_RCVBUF,
            1 << 16,
            SO_SNDBUF,
            1 << 16,
            IP_TOS,
            0));
    private boolean isClosed;
    /** Null until it is connected. */
    Link link;

    @Override
    protected void create(boolean isStream) {
        localport = LOCAL_PORT;
    }

    @Override
    protected void connect(String host, int port) throws IOException {
        connect(new InetSocketAddress(host, port), 0);
    }

    @Override
    protected void connect(InetAddress host, int port) throws IOException {
        connect(new InetSocketAddress(host, port), 0);
    }

    @Override
    protected void connect(SocketAddress target, int timeout) throws IOException {
        InetSocketAddress remote = (InetSocketAddress) target;
        link = new Link(remote);
        address = remote.getAddress();
        port = remote.getPort();
    }

    @Override
    protected void bind(InetAddress host, int port) {
        address = host;
        localport = port == 0 ? LOCAL_PORT : port;
    }

    @Override
    protected void listen(int backlog) {}

    @Override
    protected void accept(SocketImpl client) throws IOException {
        long deadline = deadline();
        while (true) {
            await(this, deadline);
        }
    }

    private long deadline() {
        int timeout = (int) options.get(SO_TIMEOUT);
        return timeout == 0 ? Scheduler.NEVER : Scheduler.now + Hooks.nanos(timeout);
    }

    private void await(Object awaited, long deadline) throws IOException {
        if (isClosed) {
            throw new SocketException("Socket closed");
        } else if (Scheduler.now >= deadline) {
            throw new SocketTimeoutException("timed out");
        }
        try {
            Hooks.await(awaited, deadline - Scheduler.now);
        } catch (InterruptedException interrupt) {
            Thread.currentThread().interrupt();
            throw new InterruptedIOException();
        }
    }

    /** Waits for at least one byte, or for the end. */
    int read(ByteBuffer into) throws IOException {
        long deadline = deadline();
        while (!link.isReadable() && into.hasRemaining()) {
            await(link.watcher, deadline);
        }
        return link.read(into);
    }

    @Override
    protected InputStream getInputStream() {
        return new InputStream() {
            @Override
            public int read() throws IOException {
                byte[] one = new byte[1];
                return read(one, 0, 1) < 0 ? -1 : one[0] & 0xff;
            }

            @Override
            public int read(byte[] into, int offset, int length) throws IOException {
                return LinkSocket.this.read(ByteBuffer.wrap(into, offset, length));
            }

            @Override
            public int available() {
                return link.available();
            }
        };
    }

    @Override
    protected OutputStream getOutputStream() {
        return new OutputStream() {
            @Override
            public void write(int one) throws IOException {
                write(new byte[] {(byte) one});
            }

            @Override
            public void write(byte[] bytes, int offset, int length) throws IOException {
                link.write(ByteBuffer.wrap(bytes, offset, length));
            }
        };
    }

    @Override
    protected int available() {
        return link.available();
    }

    @Override
    protected void close() {
        isClosed = true;
        Hooks.notifyAll(this);
        if (link != null) {
            link.close();
        }
    }

    @Override
    protected void sendUrgentData(int data) {}

    @Override
    public void setOption(int option, Object value) {
        options.put(option, value);
    }

    @Override
    public Object getOption(int option) {
        return options.getOrDefault(option, false);
    }
}
