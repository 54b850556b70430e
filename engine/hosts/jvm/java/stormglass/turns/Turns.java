package stormglass.turns;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Predicate;
import jdk.internal.misc.Unsafe;

/**
 * Real threads that run one at a time, in a seeded order, on a virtual clock. A thread gives up its
 * turn only where it waits. Times are nanoseconds since the start of the run.
 */
final class Turns {
    static final long MILLISECOND = 1_000_000;
    static final long NEVER = Long.MAX_VALUE;
    static final Unsafe UNSAFE = Unsafe.getUnsafe();
    /** Unwinds the threads of a dead instance. No handler of theirs sees it. */
    private static final Error KILLED = new Error("killed", null, false, false) {};

    private static final List<Strand> STRANDS = new ArrayList<>();
    private static final List<Strand> READY = new ArrayList<>();
    /** Strands that wait inside a monitor. Only these can be in the way of another. */
    private static final List<Strand> HOLDERS = new ArrayList<>();
    /** Strands whose thread has not begun to run, by its id. */
    private static final Map<Long, Strand> UNBORN = new ConcurrentHashMap<>();

    /** It gets the turn only if no other strand is ready. */
    private static Strand host;

    private static volatile Strand running;
    /** A thread that has ended its last turn, and may still be alive. */
    private static Thread ending;

    static long now;
    /** Number of turns and commands in this JVM, for the watchdog. */
    static volatile long count;

    /** Begins a run, with the caller as its host. */
    static void begin(long seed) {
        now = 0;
        running = host = new Strand(Thread.currentThread(), null, seed);
    }

    /** Returns the strand of the caller, or null if that takes no turns. */
    static Strand current() {
        Strand strand = running;
        return strand != null && strand.thread == Thread.currentThread() && strand != host
                ? strand
                : null;
    }

    static Thread busyThread() {
        return running.thread;
    }

    /** Adds a thread that is about to start. */
    static void add(Thread thread, Instance instance) {
        Strand strand = new Strand(thread, instance, host.draw());
        STRANDS.add(strand);
        UNBORN.put(thread.getId(), strand);
    }

    static Strand find(Thread thread) {
        for (int i = 0; i < STRANDS.size(); i++) {
            if (STRANDS.get(i).thread == thread) {
                return STRANDS.get(i);
            }
        }
        return null;
    }

    static boolean any(Predicate<Strand> test) {
        return STRANDS.stream().anyMatch(test);
    }

    static void wakeAll(Instance instance) {
        STRANDS.stream().filter(it -> it.instance == instance).forEach(it -> it.wakeAt = 0);
    }

    /** Makes the strands ready that wait for this object. */
    static void signal(Object awaited) {
        for (int i = 0; i < STRANDS.size(); i++) {
            if (STRANDS.get(i).awaited == awaited) {
                STRANDS.get(i).wakeAt = 0;
            }
        }
    }

    static boolean isHeldByAnother(Object monitor) {
        for (int i = 0; i < HOLDERS.size(); i++) {
            if (HOLDERS.get(i).holds(monitor)) {
                return true;
            }
        }
        return false;
    }

    /** Lets the instances run until this time, or until the end of an instant with `stop`. */
    static void runUntil(long until) {
        host.wakeAt = until;
        pass();
        awaitTurn(host);
    }

    /** Returns control to the host before the clock advances. */
    static void stop() {
        host.wakeAt = now;
    }

    /** Returns the time from which some strand is ready. */
    static long nextWake() {
        long next = NEVER;
        for (int i = 0; i < STRANDS.size(); i++) {
            if (!STRANDS.get(i).instance.isPaused) {
                next = Math.min(next, STRANDS.get(i).wakeAt);
            }
        }
        return next;
    }

    /** Gives up the turn until `awaited` is signalled, or the time has passed. */
    static void block(Strand me, Object awaited, long nanos) {
        unwindIfDead(me);
        me.awaited = awaited;
        me.wakeAt = nanos > NEVER / 2 ? NEVER : now + nanos;
        me.readings = 0;
        me.isInterrupted |= Thread.interrupted();
        if (!me.monitors.isEmpty()) {
            HOLDERS.add(me);
        }
        pass();
        awaitTurn(me);
    }

    static void unwindIfDead(Strand me) {
        if (me != null && me.isDead()) {
            throw KILLED;
        }
    }

    /** Lets a new thread wait for its first turn, which it may have already. */
    static void enter() {
        Strand me =
                UNBORN.isEmpty() ? null : UNBORN.remove(Thread.currentThread().getId());
        if (me != null) {
            awaitTurn(me);
        }
    }

    /** Ends the last turn of a thread. */
    static void leave(Strand me) {
        STRANDS.remove(me);
        me.monitors.forEach(monitor -> signal(Hooks.MONITOR));
        signal(me.thread);
        ending = me.thread;
        pass();
    }

    private static void pass() {
        count++;
        long next = nextWake();
        now = Math.max(now, Math.min(next, host.wakeAt));
        READY.clear();
        for (int i = 0; i < STRANDS.size(); i++) {
            if (STRANDS.get(i).wakeAt <= now && !STRANDS.get(i).instance.isPaused) {
                READY.add(STRANDS.get(i));
            }
        }
        Strand chosen =
                READY.isEmpty() ? host : READY.get((int) ((host.draw() >>> 1) % READY.size()));
        if (chosen != host) {
            chosen.instance.activate();
        }
        Object released = chosen.released;
        if (released != null) {
            // The other must not go on with this monitor, and wait for this thread to end.
            synchronized (released) {
                running = chosen;
                released.notifyAll();
            }
            return;
        }
        running = chosen;
        if (chosen.thread != Thread.currentThread()) {
            UNSAFE.unpark(chosen.thread);
        }
    }

    private static void awaitTurn(Strand me) {
        while (running != me) {
            if (me.released == null) {
                UNSAFE.park(false, 0);
            } else {
                waitForReal(me, me.released);
            }
        }
        // Otherwise `isAlive` would be a race.
        if (ending != null) {
            synchronized (ending) {
                while (ending.isAlive()) {
                    waitForReal(me, ending);
                }
            }
            ending = null;
        }
        HOLDERS.remove(me);
        me.awaited = null;
        if (me.isInterrupted) {
            me.isInterrupted = false;
            me.thread.interrupt();
        }
        unwindIfDead(me);
    }

    private static void waitForReal(Strand me, Object monitor) {
        try {
            monitor.wait();
        } catch (InterruptedException interrupt) {
            me.isInterrupted = true;
        }
    }
}
