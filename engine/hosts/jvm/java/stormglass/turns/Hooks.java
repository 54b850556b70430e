package stormglass.turns;

import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.AbstractOwnableSynchronizer;
import java.util.concurrent.locks.LockSupport;

/** The methods that rewritten code calls. A thread that takes no turns gets the real behaviour. */
public final class Hooks {
    static final Object MONITOR = new Object();
    private static final Object PARK = new Object();
    /** A thread that reads the clock this often without a wait is taken to spin on it. */
    private static final int SPIN_READINGS = 1_000;

    private static final long SPIN_PAUSE = 10 * Turns.MILLISECOND;
    private static final long OWNER = Turns.UNSAFE.objectFieldOffset(
            AbstractOwnableSynchronizer.class, "exclusiveOwnerThread");

    /** Number of identity hashes that each class has given out in this run. */
    private static final Map<String, Integer> IDENTITIES = new HashMap<>();
    /** The wall clock at the start of the run, in milliseconds since 1970. */
    private static long epoch;

    private static long lastNanoTime;
    private static boolean isContended;

    static void begin(long startOfClock) {
        epoch = startOfClock;
        lastNanoTime = 0;
        IDENTITIES.clear();
    }

    /** Returns the caller's strand, unless it does work that a JVM does only once. */
    private static Strand repeatable() {
        Strand me = Turns.current();
        return me == null || me.onceDepth > 0 ? null : me;
    }

    public static void beginOnce() {
        Strand me = Turns.current();
        if (me != null) {
            me.onceDepth++;
        }
    }

    public static void endOnce() {
        Strand me = Turns.current();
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

    /** Begins each method `run`. */
    public static void run() {
        Turns.enter();
    }

    /** Begins each `catch` and `finally`. */
    public static void caught() {
        Turns.unwindIfDead(Turns.current());
    }

    /** All waits of `java.util.concurrent` come down to this. */
    public static void park(Object unsafe, boolean isAbsolute, long time) {
        Strand me = Turns.current();
        if (me == null) {
            Turns.UNSAFE.park(isAbsolute, time);
            return;
        }
        if (isHeldOutside(LockSupport.getBlocker(me.thread))) {
            Thread.yield();
            return;
        }
        if (!me.hasPermit && !me.thread.isInterrupted()) {
            long relative = time == 0 ? Turns.NEVER : Math.max(0, time);
            Turns.block(me, PARK, isAbsolute ? nanos(time - currentTimeMillis()) : relative);
        }
        me.hasPermit = false;
    }

    /** A thread of the JDK holds its locks briefly, and in real time. A park may end early. */
    private static boolean isHeldOutside(Object blocker) {
        if (blocker instanceof AbstractOwnableSynchronizer) {
            Thread owner = (Thread) Turns.UNSAFE.getReferenceVolatile(blocker, OWNER);
            return owner != null && owner.isAlive() && Turns.find(owner) == null;
        }
        return blocker != null && blocker.getClass().getNestHost() == ConcurrentHashMap.class;
    }

    public static void unpark(Object unsafe, Object thread) {
        Strand other = Turns.current() == null ? null : Turns.find((Thread) thread);
        if (other == null) {
            Turns.UNSAFE.unpark(thread);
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
        Strand me = Turns.current();
        if (me != null) {
            Turns.block(me, null, Turns.MILLISECOND);
        }
    }

    /** Waits for a signal or an interrupt. Like `Object.wait`, it may return early. */
    static void await(Object awaited, long nanos) throws InterruptedException {
        Strand me = Turns.current();
        if (me == null) {
            Thread.sleep(Math.min(nanos / Turns.MILLISECOND, awaited == null ? nanos : 100));
        } else if (!me.thread.isInterrupted()) {
            Turns.block(me, awaited, nanos);
        }
        if (Thread.interrupted()) {
            throw new InterruptedException();
        }
    }

    /** In Java 17 the caller holds the real monitor of the thread, which that needs to end. */
    static void join(Strand me, Thread other, long millis) throws InterruptedException {
        synchronized (other) {
            me.released = other;
            try {
                await(other, millis == 0 ? Turns.NEVER : nanos(millis));
            } finally {
                me.released = null;
            }
        }
    }

    public static void lock(Object monitor) {
        Strand me = Turns.current();
        if (me != null) {
            while (Turns.isHeldByAnother(monitor)) {
                isContended = true;
                Turns.block(me, MONITOR, Turns.NEVER);
            }
            me.monitors.add(monitor);
        }
    }

    public static void unlock(Object monitor) {
        Strand me = Turns.current();
        for (int i = me == null ? -1 : me.monitors.size() - 1; i >= 0; i--) {
            if (me.monitors.get(i) == monitor) {
                me.monitors.remove(i);
                if (isContended) {
                    isContended = false;
                    Turns.signal(MONITOR);
                }
                return;
            }
        }
    }

    public static boolean holdsLock(Object monitor) {
        Strand me = Turns.current();
        return me == null || me.holds(monitor);
    }

    /** Also replaces `notify`, since a wait may end early. */
    public static void notifyAll(Object monitor) {
        if (Turns.current() != null) {
            Turns.signal(monitor);
        }
    }

    public static void wait(Object monitor) throws InterruptedException {
        wait(monitor, 0);
    }

    public static void wait(Object monitor, long millis, int nanos) throws InterruptedException {
        wait(monitor, nanos > 0 ? millis + 1 : millis);
    }

    public static void wait(Object monitor, long millis) throws InterruptedException {
        Strand me = Turns.current();
        int depth = 0;
        for (; me != null && me.holds(monitor); depth++) {
            unlock(monitor);
        }
        try {
            await(monitor, millis == 0 ? Turns.NEVER : nanos(millis));
        } finally {
            for (; depth > 0; depth--) {
                lock(monitor);
            }
        }
    }

    /** No two readings are equal, since code tells events apart by them. */
    public static long nanoTime() {
        if (Turns.current() == null) {
            return System.nanoTime();
        }
        long now = readClock();
        return repeatable() == null ? now : (lastNanoTime = Math.max(now, lastNanoTime + 1));
    }

    public static long currentTimeMillis() {
        return Turns.current() == null
                ? System.currentTimeMillis()
                : epoch + readClock() / Turns.MILLISECOND;
    }

    private static long readClock() {
        Strand me = repeatable();
        if (me != null && ++me.readings > SPIN_READINGS) {
            Turns.block(me, null, SPIN_PAUSE);
        }
        return Turns.now;
    }

    static long draw() {
        Strand me = repeatable();
        return me != null ? me.draw() : new Strand(null, null, System.nanoTime()).draw();
    }

    /** Returns the identity hash of an object; `known` is 0 if it has none yet. */
    public static int identity(Object object, int known) {
        if (known != 0) {
            return known;
        }
        String name = object.getClass().getName();
        int number = repeatable() == null ? 0 : IDENTITIES.merge(name, 1, Integer::sum);
        return (number + 1) * 0x9E37_79B9 >>> 1;
    }

    static long nanos(long millis) {
        long most = Turns.NEVER / Turns.MILLISECOND;
        return Math.max(0, Math.min(millis, most)) * Turns.MILLISECOND;
    }
}
