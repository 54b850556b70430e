package stormglass.sandbox;

import java.lang.ref.Reference;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Set;
import java.util.Timer;
import java.util.TimerTask;
import java.util.WeakHashMap;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ForkJoinTask;
import java.util.concurrent.ForkJoinWorkerThread;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import org.apache.flink.util.concurrent.Executors;
import stormglass.jvm.Patches;

/**
 * Decides how a thread of the job runs, and ends it with its session. It takes turns, unless it may
 * talk to a real server: in a Load, for an asynchronous function, or for an allowed client.
 */
final class Threads {
    private static final Set<Thread> FREE = weakSet();
    private static final Set<Thread> RETIRED = weakSet();
    private static final Set<ThreadPoolExecutor> POOLS = weakSet();
    private static final Set<Timer> TIMERS = weakSet();
    private static final long EXIT_MS = 500;

    static void install(Patches patches) {
        // Starts the JDK's thread for delays now, lest it be taken for one of the job.
        new CompletableFuture<>().completeOnTimeout(null, 0, TimeUnit.SECONDS);
        patches.instead("java.lang.Thread", "start\\(", call -> start((Thread) call[0]));
        String pool = "java.util.concurrent.ThreadPoolExecutor";
        patches.before(pool, "addWorker\\(", call -> {
            if (isJobs(Sandbox.caller())) {
                POOLS.add((ThreadPoolExecutor) call[0]);
            }
        });
        // The pool of a shared library outlives a session, so only its threads see it stop.
        patches.instead(
                pool,
                "runStateAtLeast",
                call -> RETIRED.contains(Thread.currentThread()) ? true : null);
        patches.instead(
                "java.util.Timer",
                "sched\\(",
                call -> schedule(
                        (Timer) call[0], (TimerTask) call[1], (long) call[2], (long) call[3]));
        patches.filter(
                "java.util.Timer",
                "currentTimeMillis",
                real -> takeTurnsFor(Sandbox.caller()) ? Sandbox.now() : real);
        // Whether these start a thread depends on the past, so the caller does their work.
        String forks = "java.util.concurrent.ForkJoin";
        patches.instead(forks + "Pool", "execute|submit\\(.*Task;$", call -> runInPlace(call[1]));
        patches.instead(forks + "Task", "fork\\(", call -> runInPlace(call[0]));
        patches.before(forks + "Pool", "invoke", call -> refuse("invokes a ForkJoinPool"));
        patches.before(
                "java.util.concurrent.CompletableFuture$DelayedExecutor",
                "execute",
                call -> refuse("hands work to a delayed executor"));
        // A timeout on the virtual clock would race with the JDK's threads for these files.
        patches.before(
                "sun.nio.ch.SimpleAsynchronousFileChannelImpl",
                "<init>",
                call -> call[call.length - 1] = Executors.newDirectExecutorService());
        if (Runtime.version().feature() >= 21) {
            patches.before(
                    "java.lang.VirtualThread",
                    "start\\(",
                    call -> refuse("starts a virtual thread"));
        }
        patches.before("sun.nio.ch.SelectorImpl", "lockAndDoSelect", call -> {
            if (Strands.isCurrent()) {
                Failure failure = forbidClient();
                Strands.sleep(Strands.NEVER);
                throw failure;
            }
        });
        // It would never run, and would keep its worker's classes.
        patches.instead(
                "java.lang.Runtime",
                "addShutdownHook",
                call -> JobCode.isJobs(Sandbox.caller()) ? call[1] : null);
    }

    /** Returns null if the thread is to start now. */
    private static Object start(Thread thread) {
        Class<?> caller = Sandbox.caller();
        if (thread instanceof ForkJoinWorkerThread
                || Strands.has(thread)
                || !isJobs(caller)
                || thread.getClass().getName().equals("java.util.TimerThread")) {
            return null;
        }
        stopIfRetired();
        if (takeTurnsFor(caller)) {
            Strands.add(thread);
            return thread;
        }
        if (!areAllFree() && Sandbox.request.job.addresses.isEmpty()) {
            throw forbidClient();
        }
        FREE.add(thread);
        return null;
    }

    private static Failure forbidClient() {
        return Guard.forbid(
                "starts the client of a server",
                "a run uses no network",
                "allow that server with `--allow-access HOST:PORT`");
    }

    private static void refuse(String deed) {
        if (takeTurnsFor(Sandbox.caller())) {
            throw Guard.forbid(deed, "such threads take no turns", "use a ThreadPoolExecutor");
        }
    }

    private static Object runInPlace(Object work) {
        if (!takeTurnsFor(Sandbox.caller())) {
            return null;
        }
        ForkJoinTask<?> task = work instanceof ForkJoinTask<?> own
                ? own
                : work instanceof Callable<?> call
                        ? ForkJoinTask.adapt(call)
                        : ForkJoinTask.adapt((Runnable) work);
        Reflection.call(ForkJoinTask.class, task, "doExec");
        return task;
    }

    /** A timer's own thread waits inside the JDK, so each of its tasks gets one with turns. */
    private static Object schedule(Timer timer, TimerTask task, long time, long period) {
        if (isJobs(Sandbox.caller())) {
            TIMERS.add(timer);
        }
        if (!takeTurnsFor(Sandbox.caller())) {
            return null;
        }
        Object thread = Reflection.read(timer, "thread");
        int cancelled = 3;
        Strands.add(new Thread(() -> {
            Strands.sleep(time - Sandbox.now());
            while (Reflection.<Boolean>read(thread, "newTasksMayBeScheduled")
                    && Reflection.<Integer>read(task, "state") != cancelled) {
                task.run();
                if (period == 0) {
                    return;
                }
                Strands.sleep(Math.abs(period));
            }
        }));
        return timer;
    }

    /** Whether the threads that this caller starts take turns. */
    static boolean takeTurnsFor(Class<?> caller) {
        return isJobs(caller) && !areAllFree() && !Packages.CLIENTS.contain(caller.getName());
    }

    static boolean haveFreeOnes() {
        return new ArrayList<>(FREE).stream().anyMatch(Thread::isAlive);
    }

    private static boolean areAllFree() {
        Operator running = Sandbox.operator();
        return Sandbox.isLoading()
                || running != null && running.mayStartThreads
                || Thread.currentThread() != Sandbox.request.driver && !Strands.isCurrent();
    }

    /** The housekeeping of a shared library, such as a driver's cleaner, is not the job's. */
    private static boolean isJobs(Class<?> caller) {
        String name = caller.getName();
        boolean isPoolOfJob = caller == Thread.class && Strands.isCurrent();
        return (JobCode.isJobs(caller) || isPoolOfJob || Packages.READERS.contain(name))
                && !(Packages.SHARED.contain(name) && Sandbox.initialisesSharedClass());
    }

    static void retire() {
        drain(POOLS).forEach(pool -> pool.getQueue().clear());
        drain(TIMERS).forEach(Timer::cancel);
        Strands.retire(Threads::markRetired);
        List<Thread> threads = drain(FREE);
        threads.forEach(Threads::markRetired);
        threads.forEach(Thread::interrupt);
        // Tasks must find the pools of shared libraries empty.
        long deadline = System.currentTimeMillis() + EXIT_MS;
        while (Sandbox.isLoading()
                && threads.stream().anyMatch(Thread::isAlive)
                && System.currentTimeMillis() < deadline) {
            Thread.yield();
        }
    }

    private static void markRetired(Thread thread) {
        RETIRED.add(thread);
        thread.setUncaughtExceptionHandler((ended, cause) -> {});
    }

    /** They would keep the classes of old workers. The JDK's own hold native memory. */
    static void dropThreadLocals() {
        Object locals = Reflection.read(Thread.currentThread(), "threadLocals");
        if (locals == null) {
            return;
        }
        for (Object entry : ((Object[]) Reflection.read(locals, "table")).clone()) {
            if (entry != null
                    && ((Reference<?>) entry).get() instanceof ThreadLocal<?> local
                    && !Packages.INSIDE_JDK.contain(local.getClass().getName())) {
                local.remove();
            }
        }
    }

    /** Keeps a thread that has ignored its interrupt from touching a later session. */
    static void stopIfRetired() {
        if (RETIRED.contains(Thread.currentThread())) {
            Strands.sleep(1);
            throw new Error("the session of this thread has ended");
        }
    }

    private static <T> List<T> drain(Set<T> set) {
        List<T> all = new ArrayList<>(set);
        all.forEach(set::remove);
        return all;
    }

    private static <T> Set<T> weakSet() {
        return Collections.synchronizedSet(Collections.newSetFromMap(new WeakHashMap<>()));
    }
}
