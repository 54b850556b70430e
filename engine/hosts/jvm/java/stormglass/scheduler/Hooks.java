package stormglass.scheduler;

import java.io.InputStream;
import java.net.URL;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.AbstractOwnableSynchronizer;
import java.util.concurrent.locks.LockSupport;

/**
 * The methods that rewritten code calls to wait, lock and read the clock. A thread outside the
 * scheduler gets the real behaviour.
 *
 * <p>Monitors are simulated: a thread lists those that it holds, and no real lock is taken. The {@link Rewriter} inserts the calls.
 */
public final class Hooks {
    /** What a thread waits for while another holds the monitor that it needs. */
    static final Object MONITOR = new Object();

    private static final Object PARK = new Object();
    /** A thread that reads the clock this often without a wait is taken to spin on it. */
    private static final int SPIN_READINGS = 1_000;

    private static final long SPIN_PAUSE = 10 * Scheduler.MILLISECOND;
    private static final long OWNER = Scheduler.UNSAFE.objectFieldOffset(
            AbstractOwnableSynchronizer.class, "exclusiveOwnerThread");

    /** Number of identity hashes that each class has given out in this run. */
    private static final Map<String, Integer> IDENTITIES = new HashMap<>();
    /** The wall clock at the start of the run, in milliseconds since 1970. */
    private static long epoch;

    private static long lastNanoTime;
    /** Whether a thread may be waiting for a monitor, so that the next unlock must wake it. */
    private static boolean isContended;

    static void begin(long startOfClock) {
        epoch = startOfClock;
        lastNanoTime = 0;
        IDENTITIES.clear();
    }

    /**
     * Returns the calling thread, unless it is in one-time JVM work such as class initialisation.
     */
    private static ScheduledThread repeatable() {
        ScheduledThread me = Scheduler.current();
        return me == null || me.onceDepth > 0 ? null : me;
    }

    /** Marks the start of one-time JVM work, which happens in the first run only and so must not affect any run. */
    public static void beginOnce() {
        ScheduledThread me = Scheduler.current();
        if (me != null) {
            me.onceDepth++;
        }
    }

    public static void endOnce() {
        ScheduledThread me = Scheduler.current();
        if (me != null) {
            me.onceDepth--;
        }
    }

    /** Receives each atomic value that a shared class stores in a static field. */
    public static void counter(Object value) {
        if (value instanceof AtomicInteger || value instanceof AtomicLong) {
            Counters.add((Number) value);
        }
    }

    /** Called at the start of each `run` method. */
    public static void run() {
        Scheduler.enter();
    }

    /** Called at the start of each `catch` and `finally` block. */
    public static void caught() {
        Scheduler.unwindIfDead(Scheduler.current());
    }

    /** Replaces `Unsafe.park`, on which all waits of `java.util.concurrent` are built. */
    public static void park(Object unsafe, boolean isAbsolute, long time) {
        ScheduledThread me = Scheduler.current();
        if (me == null) {
            Scheduler.UNSAFE.park(isAbsolute, time);
            return;
        }
        if (isHeldOutside(LockSupport.getBlocker(me.thread))) {
            Thread.yield();
            return;
        }
        if (!me.hasPermit && !me.thread.isInterrupted()) {
            long relative = time == 0 ? Scheduler.NEVER : Math.max(0, time);
            Scheduler.block(me, PARK, isAbsolute ? nanos(time - currentTimeMillis()) : relative);
        }
        me.hasPermit = false;
    }

    /**
     * Whether an unscheduled JDK thread holds the lock. It does so briefly, and a park may end
     * early.
     */
    private static boolean isHeldOutside(Object blocker) {
        if (blocker instanceof AbstractOwnableSynchronizer) {
            Thread owner = (Thread) Scheduler.UNSAFE.getReferenceVolatile(blocker, OWNER);
            return owner != null && owner.isAlive() && Scheduler.find(owner) == null;
        }
        return blocker != null && blocker.getClass().getNestHost() == ConcurrentHashMap.class;
    }

    public static void unpark(Object unsafe, Object thread) {
        ScheduledThread other =
                Scheduler.current() == null ? null : Scheduler.find((Thread) thread);
        if (other == null) {
            Scheduler.UNSAFE.unpark(thread);
            return;
        }
        other.hasPermit = true;
        if (other.awaited == PARK) {
            other.wakeAt = 0;
        }
    }

    public static void sleep(long millis) throws InterruptedException {
        await(null, Math.max(1, nanos(millis)));
    }

    public static void sleep(long millis, int nanos) throws InterruptedException {
        sleep(nanos > 0 ? millis + 1 : millis);
    }

    public static void sleep(Duration duration) throws InterruptedException {
        sleep(duration.toMillis());
    }

    /** Replaces `Thread.yield` and `Thread.onSpinWait`. */
    public static void spin() {
        ScheduledThread me = Scheduler.current();
        if (me != null) {
            Scheduler.block(me, null, Scheduler.MILLISECOND);
        }
    }

    /** Waits for a signal or an interrupt. Like `Object.wait`, it may return early. */
    static void await(Object awaited, long nanos) throws InterruptedException {
        ScheduledThread me = Scheduler.current();
        if (me == null) {
            Thread.sleep(Math.min(nanos / Scheduler.MILLISECOND, awaited == null ? nanos : 100));
        } else if (!me.thread.isInterrupted()) {
            Scheduler.block(me, awaited, nanos);
        }
        if (Thread.interrupted()) {
            throw new InterruptedException();
        }
    }

    /**
     * Waits for another thread to end. In Java 17 the caller holds the thread's real monitor, which the thread needs in order to
     * exit.
     */
    static void join(ScheduledThread me, Thread other, long millis) throws InterruptedException {
        synchronized (other) {
            me.released = other;
            try {
                await(other, millis == 0 ? Scheduler.NEVER : nanos(millis));
            } finally {
                me.released = null;
            }
        }
    }

    public static void lock(Object monitor) {
        ScheduledThread me = Scheduler.current();
        if (me != null) {
            while (Scheduler.isHeldByAnother(monitor)) {
                isContended = true;
                Scheduler.block(me, MONITOR, Scheduler.NEVER);
            }
            me.monitors.add(monitor);
        }
    }

    public static void unlock(Object monitor) {
        ScheduledThread me = Scheduler.current();
        for (int i = me == null ? -1 : me.monitors.size() - 1; i >= 0; i--) {
            if (me.monitors.get(i) == monitor) {
                me.monitors.remove(i);
                if (isContended) {
                    isContended = false;
                    Scheduler.signal(MONITOR);
                }
                return;
            }
        }
    }

    public static boolean holdsLock(Object monitor) {
        ScheduledThread me = Scheduler.current();
        return me == null || me.holds(monitor);
    }

    /** Also replaces `notify`, since a wait may end early. */
    public static void notifyAll(Object monitor) {
        if (Scheduler.current() != null) {
            Scheduler.signal(monitor);
        }
    }

    public static void wait(Object monitor) throws InterruptedException {
        wait(monitor, 0);
    }

    public static void wait(Object monitor, long millis, int nanos) throws InterruptedException {
        wait(monitor, nanos > 0 ? millis + 1 : millis);
    }

    public static void wait(Object monitor, long millis) throws InterruptedException {
        ScheduledThread me = Scheduler.current();
        // Release every reentrant hold of the monitor, and take them all again after the wait.
        int depth = 0;
        for (; me != null && me.holds(monitor); depth++) {
            unlock(monitor);
        }
        try {
            await(monitor, millis == 0 ? Scheduler.NEVER : nanos(millis));
        } finally {
            for (; depth > 0; depth--) {
                lock(monitor);
            }
        }
    }

    /** Returns strictly increasing times, since code uses them to distinguish events. */
    public static long nanoTime() {
        if (Scheduler.current() == null) {
            return System.nanoTime();
        }
        long now = readClock();
        return repeatable() == null ? now : (lastNanoTime = Math.max(now, lastNanoTime + 1));
    }

    public static long currentTimeMillis() {
        return Scheduler.current() == null
                ? System.currentTimeMillis()
                : epoch + readClock() / Scheduler.MILLISECOND;
    }

    private static long readClock() {
        ScheduledThread me = repeatable();
        if (me != null && ++me.readings > SPIN_READINGS) {
            Scheduler.block(me, null, SPIN_PAUSE);
        }
        return Scheduler.now;
    }

    /** The class path of an instance is not that of the JVM. */
    public static ClassLoader getSystemClassLoader() {
        ScheduledThread me = Scheduler.current();
        return me == null ? ClassLoader.getSystemClassLoader() : me.instance.loader;
    }

    public static URL getSystemResource(String name) {
        return getSystemClassLoader().getResource(name);
    }

    public static InputStream getSystemResourceAsStream(String name) {
        return getSystemClassLoader().getResourceAsStream(name);
    }

    /** Returns a random number from the calling thread's seeded generator, or an unseeded one outside repeatable work. */
    static long draw() {
        ScheduledThread me = repeatable();
        return me != null ? me.draw() : new ScheduledThread(null, null, System.nanoTime()).draw();
    }

    /** Returns the identity hash of an object; `known` is 0 if it has none yet. */
    public static int identity(Object object, int known) {
        if (known != 0) {
            return known;
        }
        String name = object.getClass().getName();
        int number = repeatable() == null ? 0 : IDENTITIES.merge(name, 1, Integer::sum);
        // Multiplying by the golden ratio spreads consecutive numbers. The shift keeps the hash
        // non-negative.
        return (number + 1) * 0x9E37_79B9 >>> 1;
    }

    static long nanos(long millis) {
        long most = Scheduler.NEVER / Scheduler.MILLISECOND;
        return Math.max(0, Math.min(millis, most)) * Scheduler.MILLISECOND;
    }
}
