package stormglass.sandbox;

import java.lang.ref.Reference;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Set;
import java.util.Timer;
import java.util.WeakHashMap;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.ForkJoinWorkerThread;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import stormglass.jvm.Patches;
import stormglass.sandbox.Sandbox.Request;

/** Forbids threads in tasks, and ends those that were permitted when their session ends. */
final class Threads {
    private static final Set<Thread> STARTED = weakSet();
    private static final Set<Thread> RETIRED = weakSet();
    private static final Set<ExecutorService> POOLS = weakSet();
    private static final Set<Timer> TIMERS = weakSet();

    static void install(Patches patches) {
        // Starts the JDK's thread for delays now, lest it be taken for one of the job.
        new CompletableFuture<>().completeOnTimeout(null, 0, TimeUnit.SECONDS);
        patches.before("java.lang.Thread", "start\\(", call -> {
            if (!(call[0] instanceof ForkJoinWorkerThread) && admit("starts a thread")) {
                STARTED.add((Thread) call[0]);
            }
        });
        patches.before("java.util.concurrent.ThreadPoolExecutor", "addWorker\\(", call -> {
            if (admit("starts a pool of threads")) {
                POOLS.add((ExecutorService) call[0]);
            }
        });
        patches.before("java.util.Timer", "sched\\(", call -> {
            if (admit("uses a java.util.Timer")) {
                TIMERS.add((Timer) call[0]);
            }
        });
        // Whether these start a thread depends on the past.
        Consumer<Object[]> handOver = call -> admit("hands work to a ForkJoinPool");
        patches.before("java.util.concurrent.ForkJoinPool", "execute|submit|invoke", handOver);
        patches.before("java.util.concurrent.ForkJoinTask", "fork\\(", handOver);
        patches.before("java.util.concurrent.CompletableFuture$DelayedExecutor", "execute",
                call -> admit("hands work to a delayed executor"));
        if (Runtime.version().feature() >= 21) {
            patches.before("java.lang.VirtualThread", "start\\(", call -> admit("starts a thread"));
        }
        // It would never run, and would keep its worker's classes.
        patches.instead("java.lang.Runtime", "addShutdownHook",
                call -> JobCode.isJobs(Sandbox.caller()) ? call[1] : null);
    }

    /** Throws if the caller may have no thread. Returns whether it ends with the session. */
    private static boolean admit(String deed) {
        Class<?> caller = Sandbox.caller();
        if (!JobCode.isJobs(caller) || isHousekeeping(caller)) {
            return false;
        }
        stopIfRetired();
        Request request = Sandbox.request;
        Operator running = Sandbox.operator();
        boolean isPermitted = Sandbox.isLoading() || Thread.currentThread() != request.driver
                || running != null && running.mayStartThreads
                || Packages.CLIENTS.contain(caller.getName()) && !request.job.addresses.isEmpty();
        if (!isPermitted) {
            throw Guard.forbid(deed, "a run with other threads cannot be repeated",
                    Packages.CLIENTS.contain(caller.getName())
                            ? "allow the client's server with `--allow-access HOST:PORT`"
                            : "use a timer of Flink or an AsyncFunction");
        }
        return true;
    }

    /** Such as the cleaner of a database driver. */
    private static boolean isHousekeeping(Class<?> caller) {
        return Packages.SHARED.contain(caller.getName()) && Sandbox.initialisesSharedClass();
    }

    static void retire() {
        List<Thread> threads = drain(STARTED);
        RETIRED.addAll(threads);
        drain(POOLS).forEach(ExecutorService::shutdownNow);
        drain(TIMERS).forEach(Timer::cancel);
        for (Thread thread : threads) {
            thread.setUncaughtExceptionHandler((ended, cause) -> {});
            thread.interrupt();
        }
    }

    /** They would keep the classes of old workers. The JDK's own hold native memory. */
    static void dropThreadLocals() {
        Object locals = Reflection.read(Thread.currentThread(), "threadLocals");
        if (locals == null) {
            return;
        }
        for (Object entry : ((Object[]) Reflection.read(locals, "table")).clone()) {
            if (entry != null && ((Reference<?>) entry).get() instanceof ThreadLocal<?> local
                    && !Packages.INSIDE_JDK.contain(local.getClass().getName())) {
                local.remove();
            }
        }
    }

    /** Keeps a thread that has ignored its interrupt from touching a later session. */
    static void stopIfRetired() {
        if (RETIRED.contains(Thread.currentThread())) {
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
