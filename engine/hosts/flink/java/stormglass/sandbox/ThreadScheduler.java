package stormglass.sandbox;

import java.lang.management.ManagementFactory;
import java.util.List;
import java.util.Optional;
import java.util.SplittableRandom;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import stormglass.jvm.Patches;

/**
 * A deterministic scheduler: runs the threads of tasks one at a time, in a seeded order. They run
 * while the driver (the thread that serves the request) waits, and at the end of each call. A
 * thread yields only when it blocks. Its timeout is a timer of its task, so it does not expire on a
 * dead or paused worker.
 */
public final class ThreadScheduler {
    public static final long NEVER = Long.MAX_VALUE;
    public static final long AT_ONCE = Long.MIN_VALUE;
    private static final List<ScheduledThread> ALL = new CopyOnWriteArrayList<>();
    private static final Object DRIVER_LOCK = new Object();
    /** A thread may swallow an interrupt on its way out. */
    private static final int INTERRUPT_ROUNDS = 3;
    /** The classes that measure timeouts, in one JDK or another. */
    private static final String TIMED =
            """
            locks.AbstractQueuedSynchronizer locks.AbstractQueuedSynchronizer$ConditionObject
            ScheduledThreadPoolExecutor ScheduledThreadPoolExecutor$ScheduledFutureTask FutureTask
            CompletableFuture CompletableFuture$Signaller SynchronousQueue$TransferStack
            LinkedTransferQueue$DualNode""";

    /** Null while the driver runs. */
    private static volatile ScheduledThread running;

    private static volatile Object monitorOfDriver = DRIVER_LOCK;

    private static final class ScheduledThread {
        Thread thread;
        Operator owner = Sandbox.operator();
        /** The monitor in which it waits to be scheduled. */
        Object monitor = this;

        /** The virtual time at which its wait times out: AT_ONCE if it is runnable, NEVER without a timeout. */
        volatile long wakeAt = AT_ONCE;

        volatile boolean hasPermit;

        /** Makes the thread runnable. A pool thread then works for the operator that woke it. */
        void wake() {
            wakeAt = AT_ONCE;
            owner = Sandbox.operator();
        }
    }

    static void install(Patches patches) {
        String locks = "java.util.concurrent.locks.LockSupport";
        // `call` holds the receiver and the arguments. An `instead` hook that returns null lets the
        // original method run.
        patches.instead(locks, "park\\(", call -> park(NEVER));
        patches.instead(locks, "parkNanos", call -> park((long) call[call.length - 1]));
        patches.before(locks, "unpark", call -> find(call[1]).ifPresent(other -> {
            other.hasPermit = true;
            other.wake();
        }));
        patches.before("java.lang.Thread", "interrupt\\(", call -> find(call[0])
                .filter(other -> other != running)
                .ifPresent(ScheduledThread::wake));
        patches.instead("java.lang.Thread", "join\\(J\\)", call -> join(call[0], (long) call[1]));
        patches.before("java.lang.Thread", "exit\\(", call -> {
            if (isCurrent()) {
                ALL.remove(running);
                signal(call[0]);
                pass(null, monitorOfDriver);
            }
        });
        for (String name : TIMED.split("\\s")) {
            String type = "java.util.concurrent." + name;
            if (Object.class.getResource("/" + type.replace('.', '/') + ".class") != null) {
                patches.filter(
                        type,
                        "nanoTime",
                        real -> hasVirtualClock() ? Time.Unnoticed.nanoTime() : real);
            }
        }
    }

    /** Replaces `Thread.start`: the thread really starts when it is first scheduled. */
    static void add(Thread thread) {
        ScheduledThread scheduled = new ScheduledThread();
        scheduled.thread = thread;
        ALL.add(scheduled);
    }

    static boolean has(Object thread) {
        return find(thread).isPresent();
    }

    /** Whether the caller is one of these threads. */
    static boolean isCurrent() {
        ScheduledThread scheduled = running;
        return scheduled != null && scheduled.thread == Thread.currentThread();
    }

    /** The time of the next timeout in the running operator's task. */
    public static long nextWake() {
        long next = NEVER;
        for (ScheduledThread scheduled : ALL) {
            next = mayRun(scheduled) ? Math.min(next, scheduled.wakeAt) : next;
        }
        return next;
    }

    /** Runs threads until all wait for a later time. Returns whether any ran. */
    public static boolean runUntil(long time) {
        int switches = 0;
        for (; nextWake() <= time; switches++) {
            long first = nextWake();
            var ready = ALL.stream()
                    .filter(candidate -> mayRun(candidate) && candidate.wakeAt == first)
                    .toList();
            run(ready.get(
                    new SplittableRandom(Sandbox.callSeed() + switches).nextInt(ready.size())));
        }
        return switches > 0;
    }

    /** Interrupts each thread, and abandons those that keep waiting. */
    static void retire(Consumer<Thread> mark) {
        ALL.forEach(scheduled -> mark.accept(scheduled.thread));
        for (int round = 0; round < INTERRUPT_ROUNDS; round++) {
            for (ScheduledThread scheduled : ALL) {
                scheduled.thread.interrupt();
                run(scheduled);
            }
        }
        ALL.clear();
    }

    /**
     * Returns whether the sleep was simulated. Monitors are real, so a thread that holds one cannot
     * yield.
     */
    static boolean sleep(long ms) {
        if (isCurrent() && !holdsMonitor()) {
            long until = after(ms);
            do {
                yieldUntil(running, until);
            } while (Sandbox.now() < until && !Thread.currentThread().isInterrupted());
            return true;
        }
        // While the driver sleeps, run the runnable threads, or else those whose timeouts have
        // expired.
        if (isDriver() && !runUntil(AT_ONCE) && nextWake() <= Time.ofThread() && !holdsMonitor()) {
            runUntil(Time.ofThread());
        }
        return false;
    }

    public static void wait(Object monitor) throws InterruptedException {
        wait(monitor, 0);
    }

    /** Replaces `Object.wait` in the job's classes. */
    public static void wait(Object monitor, long ms) throws InterruptedException {
        if (!await(monitor, ms == 0 ? NEVER : after(ms))) {
            monitor.wait(ms);
        } else if (Thread.interrupted()) {
            throw new InterruptedException();
        }
    }

    /** Also replaces `notify`, since a wait may end early. */
    public static void notifyAll(Object monitor) {
        monitor.notifyAll();
        signal(monitor);
    }

    /** Replaces `Thread.isAlive`. Lets the threads run first, since the caller may spin on the answer. */
    public static boolean isAlive(Object thread) {
        if (has(thread) && isDriver() && !holdsMonitor()) {
            runUntil(AT_ONCE);
        }
        return has(thread) || ((Thread) thread).isAlive();
    }

    private static void signal(Object monitor) {
        ALL.stream()
                .filter(scheduled -> scheduled.monitor == monitor)
                .forEach(ScheduledThread::wake);
    }

    /** Simulates `LockSupport.park`. Returns null if the caller must park for real, and otherwise an arbitrary object. */
    private static Object park(long nanos) {
        long until = nanos == NEVER ? NEVER : after((nanos - 1) / 1_000_000 + 1);
        if (!isCurrent()) {
            return await(DRIVER_LOCK, until) ? DRIVER_LOCK : null;
        }
        if (!running.hasPermit) {
            await(running, until);
        }
        running.hasPermit = false;
        return DRIVER_LOCK;
    }

    /** Simulates `Thread.join`. Returns an arbitrary object after a timeout, and otherwise null, so that the real `join` runs. */
    private static Object join(Object thread, long ms) {
        long until = ms == 0 ? NEVER : after(ms);
        synchronized (thread) {
            while (has(thread) && !Thread.currentThread().isInterrupted() && await(thread, until)) {
                if (Sandbox.now() >= until) {
                    return DRIVER_LOCK;
                }
            }
        }
        return null;
    }

    /** Simulates a wait on `monitor`, which may end before `until`. A scheduled thread yields, and the driver runs other threads. Returns false if the caller must wait for real. */
    private static boolean await(Object monitor, long until) {
        if (isCurrent()) {
            if (!Thread.currentThread().isInterrupted()) {
                yieldUntil(monitor, until);
            }
            return true;
        }
        if (!isDriver()) {
            return false;
        }
        monitorOfDriver = monitor;
        boolean hasWaited = runUntil(AT_ONCE) || hasVirtualClock() && passTime(until);
        monitorOfDriver = DRIVER_LOCK;
        return hasWaited;
    }

    /** Advances the virtual clock for the waiting driver, to `until` or the next timeout. Returns false if nothing simulated can end the wait. */
    private static boolean passTime(long until) {
        long next = Math.min(until, nextWake());
        if (Threads.haveFreeOnes()) {
            // An unscheduled thread may deliver the result, in real time.
            waitIn(monitorOfDriver, 1, () -> false);
            next = Sandbox.now() + (next == NEVER ? 0 : 1);
        } else if (next == NEVER) {
            return false;
        }
        Sandbox.advanceTo(next);
        runUntil(next);
        return true;
    }

    /** Lets a thread run, and blocks the driver until that thread yields or ends. */
    private static void run(ScheduledThread scheduled) {
        Operator previous = Sandbox.switchTo(scheduled.owner);
        if (scheduled.wakeAt != AT_ONCE) {
            Sandbox.advanceTo(scheduled.wakeAt);
            Sandbox.used(Influence.CLOCK);
        }
        pass(scheduled, scheduled.monitor);
        if (scheduled.thread.getState() == Thread.State.NEW) {
            scheduled.thread.start();
        }
        waitIn(monitorOfDriver, 0, () -> running != null);
        // If the thread is exiting, wait until it is really dead. Otherwise `isAlive` would be a
        // race.
        waitIn(scheduled.thread, 0, () -> !ALL.contains(scheduled) && scheduled.thread.isAlive());
        Sandbox.switchTo(previous);
    }

    private static void yieldUntil(Object monitor, long until) {
        ScheduledThread me = running;
        me.monitor = monitor;
        me.wakeAt = until;
        pass(null, monitorOfDriver);
        waitIn(monitor, 0, () -> running != me);
    }

    /** Passes control to `next`, or to the driver if that is null, which waits in `monitor`. */
    private static void pass(ScheduledThread next, Object monitor) {
        synchronized (monitor) {
            running = next;
            monitor.notifyAll();
        }
    }

    /**
     * Waits in real time for `ms`, and then for as long as `lasts` is true. Preserves interrupts.
     */
    private static void waitIn(Object monitor, long ms, BooleanSupplier lasts) {
        boolean isInterrupted = false;
        synchronized (monitor) {
            for (; ms > 0 || lasts.getAsBoolean(); ms = 0) {
                try {
                    monitor.wait(ms);
                } catch (InterruptedException interrupt) {
                    isInterrupted = true;
                }
            }
        }
        if (isInterrupted) {
            Thread.currentThread().interrupt();
        }
    }

    /** Whether a thread can be scheduled: the caller does not block its monitor, and it is runnable or belongs to the running task. */
    private static boolean mayRun(ScheduledThread scheduled) {
        boolean isLockedOut =
                scheduled.monitor != monitorOfDriver && Thread.holdsLock(scheduled.monitor);
        return !isLockedOut
                && (scheduled.wakeAt == AT_ONCE
                        || attemptOf(scheduled.owner) == attemptOf(Sandbox.operator()));
    }

    /** Returns the attempt that now owns an operator's threads: its own, or the last one to inherit them. */
    private static Operator.Attempt attemptOf(Operator operator) {
        Operator.Attempt attempt = operator == null ? null : operator.attempt;
        while (attempt != null && attempt.heir != null) {
            attempt = attempt.heir;
        }
        return attempt;
    }

    private static long after(long ms) {
        return isCurrent() || isDriver() ? Sandbox.now() + Math.min(Math.max(1, ms), NEVER / 2) : 0;
    }

    private static boolean isDriver() {
        return Sandbox.request != null
                && Sandbox.request.driver == Thread.currentThread()
                && !Sandbox.isLoading();
    }

    private static boolean hasVirtualClock() {
        return isCurrent() || isDriver() && Threads.areScheduledFor(Sandbox.caller());
    }

    @SuppressWarnings("deprecation") // Java 17, which Flink 1.20 needs, lacks `threadId`.
    private static boolean holdsMonitor() {
        long[] me = {Thread.currentThread().getId()};
        return ManagementFactory.getThreadMXBean()
                        .getThreadInfo(me, true, false)[0]
                        .getLockedMonitors()
                        .length
                > 0;
    }

    private static Optional<ScheduledThread> find(Object thread) {
        for (ScheduledThread scheduled : ALL) {
            if (scheduled.thread == thread) {
                return Optional.of(scheduled);
            }
        }
        return Optional.empty();
    }
}
