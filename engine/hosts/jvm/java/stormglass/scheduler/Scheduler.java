package stormglass.scheduler;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Predicate;
import jdk.internal.misc.Unsafe;

/**
 * A deterministic scheduler: it runs real threads one at a time, in a seeded order, on a virtual
 * clock. It is cooperative, so a thread yields only where it waits. Times are nanoseconds since the start of the run.
 *
 * <p>An instance is one simulated process of the application. The host is the thread that executes
 * the simulator's commands.
 */
final class Scheduler {
    static final long MILLISECOND = 1_000_000;
    static final long NEVER = Long.MAX_VALUE;
    static final Unsafe UNSAFE = Unsafe.getUnsafe();
    /** Unwinds the threads of a dead instance. Their exception handlers do not see it. */
    private static final Error KILLED = new Error("killed", null, false, false) {};

    private static final List<ScheduledThread> THREADS = new ArrayList<>();
    private static final List<ScheduledThread> READY = new ArrayList<>();
    /** Threads that wait inside a monitor. Only these can block another thread. */
    private static final List<ScheduledThread> HOLDERS = new ArrayList<>();
    /** Threads that have not begun to run, by id. */
    private static final Map<Long, ScheduledThread> UNBORN = new ConcurrentHashMap<>();

    /** The host's thread, which runs only if no other thread is ready. */
    private static ScheduledThread host;

    private static volatile ScheduledThread running;
    /** A thread that has left the scheduler, and may still be alive. */
    private static Thread ending;

    static long now;
    /** Number of context switches and commands in this JVM, for the watchdog. */
    static volatile long count;

    /** Begins a run, with the caller as its host. */
    static void begin(long seed) {
        now = 0;
        running = host = new ScheduledThread(Thread.currentThread(), null, seed);
    }

    /** Returns the calling thread, or null if the scheduler does not control it. */
    static ScheduledThread current() {
        ScheduledThread scheduled = running;
        return scheduled != null && scheduled.thread == Thread.currentThread() && scheduled != host
                ? scheduled
                : null;
    }

    static Thread busyThread() {
        return running.thread;
    }

    /** Adds a thread that is about to start. */
    static void add(Thread thread, Instance instance) {
        ScheduledThread scheduled = new ScheduledThread(thread, instance, host.draw());
        THREADS.add(scheduled);
        UNBORN.put(idOf(thread), scheduled);
    }

    @SuppressWarnings("deprecation") // Java 17, which Flink 1.20 needs, lacks `threadId`.
    private static long idOf(Thread thread) {
        return thread.getId();
    }

    static ScheduledThread find(Thread thread) {
        for (int i = 0; i < THREADS.size(); i++) {
            if (THREADS.get(i).thread == thread) {
                return THREADS.get(i);
            }
        }
        return null;
    }

    static boolean any(Predicate<ScheduledThread> test) {
        return THREADS.stream().anyMatch(test);
    }

    static void wakeAll(Instance instance) {
        THREADS.stream()
                .filter(candidate -> candidate.instance == instance)
                .forEach(candidate -> candidate.wakeAt = 0);
    }

    /** Wakes the threads that wait for this object. */
    static void signal(Object awaited) {
        for (int i = 0; i < THREADS.size(); i++) {
            if (THREADS.get(i).awaited == awaited) {
                THREADS.get(i).wakeAt = 0;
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

    /**
     * Lets the instances run until this time, or to the end of an instant in which `stop` is
     * called.
     */
    static void runUntil(long until) {
        host.wakeAt = until;
        pass();
        awaitScheduled(host);
    }

    /** Returns control to the host before the clock advances. */
    static void stop() {
        host.wakeAt = now;
    }

    /** Returns the time from which some thread is ready. */
    static long nextWake() {
        long next = NEVER;
        for (int i = 0; i < THREADS.size(); i++) {
            if (!THREADS.get(i).instance.isPaused) {
                next = Math.min(next, THREADS.get(i).wakeAt);
            }
        }
        return next;
    }

    /** Yields until `awaited` is signalled, or the time has passed. */
    static void block(ScheduledThread me, Object awaited, long nanos) {
        unwindIfDead(me);
        me.awaited = awaited;
        me.wakeAt = nanos > NEVER / 2 ? NEVER : now + nanos;
        me.readings = 0;
        me.isInterrupted |= Thread.interrupted();
        if (!me.monitors.isEmpty()) {
            HOLDERS.add(me);
        }
        pass();
        awaitScheduled(me);
    }

    static void unwindIfDead(ScheduledThread me) {
        if (me != null && me.isDead()) {
            throw KILLED;
        }
    }

    /** Blocks a new thread until it is first scheduled, which may have happened already. */
    static void enter() {
        ScheduledThread me = UNBORN.isEmpty() ? null : UNBORN.remove(idOf(Thread.currentThread()));
        if (me != null) {
            awaitScheduled(me);
        }
    }

    /** Removes a thread that is about to exit, and schedules the next one. */
    static void leave(ScheduledThread me) {
        THREADS.remove(me);
        me.monitors.forEach(monitor -> signal(Hooks.MONITOR));
        signal(me.thread);
        ending = me.thread;
        pass();
    }

    /**
     * Advances the clock to the next wake-up, and passes control to a random ready thread, or to
     * the host if none is ready.
     */
    private static void pass() {
        count++;
        long next = nextWake();
        now = Math.max(now, Math.min(next, host.wakeAt));
        READY.clear();
        for (int i = 0; i < THREADS.size(); i++) {
            if (THREADS.get(i).wakeAt <= now && !THREADS.get(i).instance.isPaused) {
                READY.add(THREADS.get(i));
            }
        }
        ScheduledThread chosen =
                READY.isEmpty() ? host : READY.get((int) ((host.draw() >>> 1) % READY.size()));
        if (chosen != host) {
            chosen.instance.activate();
        }
        Object released = chosen.released;
        if (released != null) {
            // The chosen thread is in a real `wait`. Set `running` inside the monitor, so that it
            // cannot take the monitor first and then wait for this thread to end.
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

    /** Blocks the caller until it is the running thread, and restores its interrupt flag. */
    private static void awaitScheduled(ScheduledThread me) {
        while (running != me) {
            if (me.released == null) {
                UNSAFE.park(false, 0);
            } else {
                waitForReal(me, me.released);
            }
        }
        // Wait until the thread that has left is really dead, or `isAlive` would be a race.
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

    private static void waitForReal(ScheduledThread me, Object monitor) {
        try {
            monitor.wait();
        } catch (InterruptedException interrupt) {
            me.isInterrupted = true;
        }
    }
}
