package stormglass.scheduler;

import java.util.ArrayList;
import java.util.List;

/** A thread that the {@link Scheduler} controls. */
final class ScheduledThread {
    final Thread thread;
    /** Null for the thread of the host. */
    final Instance instance;
    /** The monitors that it holds, once for each time that it has entered them. */
    final List<Object> monitors = new ArrayList<>();
    /** Virtual time from which it is ready. */
    long wakeAt;

    Object awaited;
    /** A real monitor that it holds, and gives up while it waits. */
    volatile Object released;

    /** The permit of `LockSupport.park` and `unpark`. */
    boolean hasPermit;

    boolean isInterrupted;
    /** Number of times that it has read the clock since it last waited. */
    int readings;
    /**
     * Nesting depth of one-time JVM work, such as class initialisation, which must not affect the
     * run.
     */
    int onceDepth;

    /** The state of its random generator. */
    private long chance;

    ScheduledThread(Thread thread, Instance instance, long seed) {
        this.thread = thread;
        this.instance = instance;
        this.chance = seed;
    }

    /**
     * Returns a random number, by SplitMix64. It cannot use the JDK's generators, which are
     * patched.
     */
    long draw() {
        long bits = chance += 0x9E37_79B9_7F4A_7C15L;
        bits = (bits ^ bits >>> 30) * 0xBF58_476D_1CE4_E5B9L;
        bits = (bits ^ bits >>> 27) * 0x94D0_49BB_1331_11EBL;
        return bits ^ bits >>> 31;
    }

    boolean isDead() {
        return instance != null && instance.isDead;
    }

    boolean holds(Object monitor) {
        for (int i = 0; i < monitors.size(); i++) {
            if (monitors.get(i) == monitor) {
                return true;
            }
        }
        return false;
    }
}
