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
 * Lets the threads of tasks take turns, in a seeded order. They run while the driver of a request
 * waits, and at the end of each call. A turn ends where the thread waits. Its timeout is a timer of
 * its task, so it stands still on a dead or paused worker.
 */
public final class Strands {
    public static final long NEVER = Long.MAX_VALUE;
    public static final long AT_ONCE = Long.MIN_VALUE;
    private static final List<Strand> ALL = new CopyOnWriteArrayList<>();
    private static final Object TURN = new Object();
    /** A thread may swallow an interrupt on its way out. */
    private static final int LAST_TURNS = 3;
    /** The classes that measure timeouts, in one JDK or another. */
    private static final String TIMED =
            """
            locks.AbstractQueuedSynchronizer locks.AbstractQueuedSynchronizer$ConditionObject
            ScheduledThreadPoolExecutor ScheduledThreadPoolExecutor$ScheduledFutureTask FutureTask
            CompletableFuture CompletableFuture$Signaller SynchronousQueue$TransferStack
            LinkedTransferQueue$DualNode""";

    /** Null while the driver has the turn. */
    private static volatile Strand running;

    private static volatile Object monitorOfDriver = TURN;

    private static final class Strand {
        Thread thread;
        Operator owner = Sandbox.operator();
        /** The monitor in which it waits for its turn. */
        Object monitor = this;

        volatile long wakeAt = AT_ONCE;
        volatile boolean hasPermit;

        /** The thread of a pool works for the operator that has woken it. */
        void wake() {
            wakeAt = AT_ONCE;
            owner = Sandbox.operator();
        }
    }

    static void install(Patches patches) {
        String locks = "java.util.concurrent.locks.LockSupport";
        patches.instead(locks, "park\\(", call -> park(NEVER));
        patches.instead(locks, "parkNanos", call -> park((long) call[call.length - 1]));
        patches.before(locks, "unpark", call -> find(call[1]).ifPresent(other -> {
            other.hasPermit = true;
            other.wake();
        }));
        patches.before("java.lang.Thread", "interrupt\\(", call -> find(call[0])
                .filter(other -> other != running)
                .ifPresent(Strand::wake));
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

    /** Takes a thread in place of its start, which comes with its first turn. */
    static void add(Thread thread) {
        Strand strand = new Strand();
        strand.thread = thread;
        ALL.add(strand);
    }

    static boolean has(Object thread) {
        return find(thread).isPresent();
    }

    /** Whether the caller is one of these threads. */
    static boolean isCurrent() {
        Strand strand = running;
        return strand != null && strand.thread == Thread.currentThread();
    }

    /** The time of the next timeout in the running operator's task. */
    public static long nextWake() {
        long next = NEVER;
        for (Strand strand : ALL) {
            next = mayRun(strand) ? Math.min(next, strand.wakeAt) : next;
        }
        return next;
    }

    /** Gives turns until all threads wait for a later time. Returns whether there was any. */
    public static boolean runUntil(long time) {
        int turns = 0;
        for (; nextWake() <= time; turns++) {
            long first = nextWake();
            var ready =
                    ALL.stream().filter(it -> mayRun(it) && it.wakeAt == first).toList();
            run(ready.get(new SplittableRandom(Sandbox.callSeed() + turns).nextInt(ready.size())));
        }
        return turns > 0;
    }

    /** Interrupts each thread. One that waits again and again gets no further turn. */
    static void retire(Consumer<Thread> mark) {
        ALL.forEach(strand -> mark.accept(strand.thread));
        for (int round = 0; round < LAST_TURNS; round++) {
            for (Strand strand : ALL) {
                strand.thread.interrupt();
                run(strand);
            }
        }
        ALL.clear();
    }

    /** Returns whether the time has passed. Monitors are real, so their holder keeps its turn. */
    static boolean sleep(long ms) {
        if (isCurrent() && !holdsMonitor()) {
            long until = after(ms);
            do {
                yieldTurn(running, until);
            } while (Sandbox.now() < until && !Thread.currentThread().isInterrupted());
            return true;
        }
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

    /** Gives the threads a turn, since the caller may spin on the answer. */
    public static boolean isAlive(Object thread) {
        if (has(thread) && isDriver() && !holdsMonitor()) {
            runUntil(AT_ONCE);
        }
        return has(thread) || ((Thread) thread).isAlive();
    }

    private static void signal(Object monitor) {
        ALL.stream().filter(strand -> strand.monitor == monitor).forEach(Strand::wake);
    }

    /** Null if the caller must park for real. */
    private static Object park(long nanos) {
        long until = nanos == NEVER ? NEVER : after((nanos - 1) / 1_000_000 + 1);
        if (!isCurrent()) {
            return await(TURN, until) ? TURN : null;
        }
        if (!running.hasPermit) {
            await(running, until);
        }
        running.hasPermit = false;
        return TURN;
    }

    private static Object join(Object thread, long ms) {
        long until = ms == 0 ? NEVER : after(ms);
        synchronized (thread) {
            while (has(thread) && !Thread.currentThread().isInterrupted() && await(thread, until)) {
                if (Sandbox.now() >= until) {
                    return TURN;
                }
            }
        }
        return null;
    }

    /** A wait that may end early. Returns false if the caller must wait for real. */
    private static boolean await(Object monitor, long until) {
        if (isCurrent()) {
            if (!Thread.currentThread().isInterrupted()) {
                yieldTurn(monitor, until);
            }
            return true;
        }
        if (!isDriver()) {
            return false;
        }
        monitorOfDriver = monitor;
        boolean hasWaited = runUntil(AT_ONCE) || hasVirtualClock() && passTime(until);
        monitorOfDriver = TURN;
        return hasWaited;
    }

    private static boolean passTime(long until) {
        long next = Math.min(until, nextWake());
        if (Threads.haveFreeOnes()) {
            // The answer may come from one of those, in real time.
            waitIn(monitorOfDriver, 1, () -> false);
            next = Sandbox.now() + (next == NEVER ? 0 : 1);
        } else if (next == NEVER) {
            return false;
        }
        Sandbox.advanceTo(next);
        runUntil(next);
        return true;
    }

    private static void run(Strand strand) {
        Operator previous = Sandbox.switchTo(strand.owner);
        if (strand.wakeAt != AT_ONCE) {
            Sandbox.advanceTo(strand.wakeAt);
            Sandbox.used(Influence.CLOCK);
        }
        pass(strand, strand.monitor);
        if (strand.thread.getState() == Thread.State.NEW) {
            strand.thread.start();
        }
        waitIn(monitorOfDriver, 0, () -> running != null);
        // Otherwise `isAlive` would be a race.
        waitIn(strand.thread, 0, () -> !ALL.contains(strand) && strand.thread.isAlive());
        Sandbox.switchTo(previous);
    }

    private static void yieldTurn(Object monitor, long until) {
        Strand me = running;
        me.monitor = monitor;
        me.wakeAt = until;
        pass(null, monitorOfDriver);
        waitIn(monitor, 0, () -> running != me);
    }

    private static void pass(Strand next, Object monitor) {
        synchronized (monitor) {
            running = next;
            monitor.notifyAll();
        }
    }

    /** Waits for real: for `ms`, and then while a condition lasts. An interrupt is kept. */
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

    private static boolean mayRun(Strand strand) {
        boolean isLockedOut = strand.monitor != monitorOfDriver && Thread.holdsLock(strand.monitor);
        return !isLockedOut
                && (strand.wakeAt == AT_ONCE
                        || attemptOf(strand.owner) == attemptOf(Sandbox.operator()));
    }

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
        return isCurrent() || isDriver() && Threads.takeTurnsFor(Sandbox.caller());
    }

    private static boolean holdsMonitor() {
        long[] me = {Thread.currentThread().getId()};
        return ManagementFactory.getThreadMXBean()
                        .getThreadInfo(me, true, false)[0]
                        .getLockedMonitors()
                        .length
                > 0;
    }

    private static Optional<Strand> find(Object thread) {
        for (Strand strand : ALL) {
            if (strand.thread == thread) {
                return Optional.of(strand);
            }
        }
        return Optional.empty();
    }
}
