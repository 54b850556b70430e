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
 * Decides how each job thread runs, and ends it with its session. Threads run under the
 * {@link ThreadScheduler} unless they may talk to a real server: during a Load, in an asynchronous
 * function, or in an allowed client.
 *
 * <p>Those exceptions are free threads, which the operating system schedules. A thread is retired when its session ends. (A Load is the request that runs the job's `main`, and a session is one simulated run.)
 */
final class Threads {
    private static final Set<Thread> FREE = weakSet();
    private static final Set<Thread> RETIRED = weakSet();
    private static final Set<ThreadPoolExecutor> POOLS = weakSet();
    private static final Set<Timer> TIMERS = weakSet();
    /** Real time for which the end of a Load waits for free threads to exit. */
    private static final long EXIT_MS = 500;

    static void install(Patches patches) {
        // Starts the JDK's delay thread now, so that it is not mistaken for a job thread.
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
                real -> areScheduledFor(Sandbox.caller()) ? Sandbox.now() : real);
        // Whether these start a thread depends on earlier use, so the caller runs their work.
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
            if (ThreadScheduler.isCurrent()) {
                Failure failure = forbidClient();
                ThreadScheduler.sleep(ThreadScheduler.NEVER);
                throw failure;
            }
        });
        // A shutdown hook would never run, and would keep its worker's classes loaded.
        patches.instead(
                "java.lang.Runtime",
                "addShutdownHook",
                call -> JobCode.isJobs(Sandbox.caller()) ? call[1] : null);
    }

    /** Intercepts `Thread.start`. Returns the thread if the scheduler takes it over, or null if it is to start now. */
    private static Object start(Thread thread) {
        Class<?> caller = Sandbox.caller();
        if (thread instanceof ForkJoinWorkerThread
                || ThreadScheduler.has(thread)
                || !isJobs(caller)
                || thread.getClass().getName().equals("java.util.TimerThread")) {
            return null;
        }
        stopIfRetired();
        if (areScheduledFor(caller)) {
            ThreadScheduler.add(thread);
            return thread;
        }
        if (!areAllFree()
                && Sandbox.job().addresses.isEmpty()
                && Sandbox.stubs().isEmpty()) {
            throw forbidClient();
        }
        FREE.add(thread);
        return null;
    }

    private static Failure forbidClient() {
        return Guard.forbid(
                "starts a network client",
                "a run uses no network",
                "allow that server with `--allow-access HOST:PORT`, or stub it with `--http`");
    }

    private static void refuse(String deed) {
        if (areScheduledFor(Sandbox.caller())) {
            throw Guard.forbid(
                    deed, "such threads cannot be scheduled", "use a ThreadPoolExecutor");
        }
    }

    /** Runs fork-join work on the calling thread, and returns its task. Returns null if the real pool is to run it. */
    private static Object runInPlace(Object work) {
        if (!areScheduledFor(Sandbox.caller())) {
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

    /**
     * Runs a TimerTask on a scheduled thread, because the Timer's own thread waits inside the JDK.
     */
    private static Object schedule(Timer timer, TimerTask task, long time, long period) {
        if (isJobs(Sandbox.caller())) {
            TIMERS.add(timer);
        }
        if (!areScheduledFor(Sandbox.caller())) {
            return null;
        }
        Object thread = Reflection.read(timer, "thread");
        // The value of TimerTask.CANCELLED, which is not public.
        int cancelled = 3;
        ThreadScheduler.add(new Thread(() -> {
            ThreadScheduler.sleep(time - Sandbox.now());
            while (Reflection.<Boolean>read(thread, "newTasksMayBeScheduled")
                    && Reflection.<Integer>read(task, "state") != cancelled) {
                task.run();
                if (period == 0) {
                    return;
                }
                ThreadScheduler.sleep(Math.abs(period));
            }
        }));
        return timer;
    }

    /** Whether the threads that this caller starts are scheduled deterministically. */
    static boolean areScheduledFor(Class<?> caller) {
        return isJobs(caller) && !areAllFree() && !Packages.CLIENTS.contain(caller.getName());
    }

    static boolean haveFreeOnes() {
        return new ArrayList<>(FREE).stream().anyMatch(Thread::isAlive);
    }

    /** Whether any thread that is started now is free: in a Load, by an operator that may start threads, or by a free thread. */
    static boolean areAllFree() {
        Operator running = Sandbox.operator();
        return Sandbox.isLoading()
                || running != null && running.mayStartThreads
                || Thread.currentThread() != Sandbox.request.driver && !ThreadScheduler.isCurrent();
    }

    /**
     * Whether a thread belongs to the job. A shared library's housekeeping, such as a driver's
     * cleaner, does not.
     */
    private static boolean isJobs(Class<?> caller) {
        String name = caller.getName();
        boolean isPoolOfJob = caller == Thread.class && ThreadScheduler.isCurrent();
        return (JobCode.isJobs(caller) || isPoolOfJob || Packages.READERS.contain(name))
                && !(Packages.SHARED.contain(name) && Sandbox.initialisesSharedClass());
    }

    /** Ends the job's threads, pool work and timers. */
    static void retire() {
        drain(POOLS).forEach(pool -> pool.getQueue().clear());
        drain(TIMERS).forEach(Timer::cancel);
        ThreadScheduler.retire(Threads::markRetired);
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

    /**
     * Clears thread locals, which would keep old workers' classes loaded. The JDK's own stay, since
     * they hold native memory.
     */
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
            ThreadScheduler.sleep(1);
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
