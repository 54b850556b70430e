package stormglass.sandbox;

import java.lang.StackWalker.StackFrame;
import java.lang.instrument.Instrumentation;
import java.nio.file.Path;
import java.util.EnumSet;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Properties;
import java.util.Random;
import java.util.Set;
import java.util.TimeZone;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.flink.util.function.ThrowingConsumer;
import stormglass.jvm.Patches;

/**
 * The context of the job's code during a request: clock, seed, running operator and first failure.
 *
 * <p>A request comes from the simulator. It is either a Load, which runs the job's `main` and reads
 * its sources, or one call of a task. A session is the series of calls between two resets. An
 * `Influence` is a source of nondeterminism, such as the clock.
 */
public final class Sandbox {
    /** The virtual time at which each Load starts, in milliseconds since 1970. */
    private static final long TIME_OF_LOAD = 1_700_000_000_000L;

    private static final StackWalker STACK = StackWalker.getInstance(
            Set.of(
                    StackWalker.Option.RETAIN_CLASS_REFERENCE,
                    StackWalker.Option.SHOW_HIDDEN_FRAMES),
            16);
    private static final Set<String> COMMIT_METHODS = Set.of(
            "commit",
            "commitAfterRecovery",
            "recoverAndCommitInternal",
            "notifyCheckpointComplete");
    private static final AtomicReference<Failure> FAILURE = new AtomicReference<>();

    /** The latest request, kept because job threads may outlive it. Null before the first Load. */
    static volatile Request request;

    static volatile boolean isTraced;
    private static volatile boolean isStepped;
    private static volatile Operator operator;
    private static Defaults initialDefaults;
    private static Defaults defaultsInForce;

    /** A request that runs code of a job. */
    static final class Request {
        enum Kind {
            LOAD,
            TASK
        }

        final Kind kind;
        final JobCode job;
        final long seed;
        final Thread driver = Thread.currentThread();
        final Map<Thread, Time.Lead> leads = new ConcurrentHashMap<>(2);
        final Map<Randomness.Site, AtomicLong> draws = new ConcurrentHashMap<>(2);
        volatile long now;

        Request(Kind kind, JobCode job, long now, long seed) {
            this.kind = kind;
            this.job = job;
            this.now = now;
            this.seed = seed;
        }
    }

    /** JVM-wide settings. A session starts with the values that its job's `main` left. */
    record Defaults(Properties properties, TimeZone zone, Locale locale) {
        static Defaults current() {
            Properties copy = (Properties) System.getProperties().clone();
            return new Defaults(copy, TimeZone.getDefault(), Locale.getDefault());
        }

        void restore() {
            System.setProperties((Properties) properties.clone());
            TimeZone.setDefault(zone);
            Locale.setDefault(locale);
        }
    }

    /** Adds the sandbox's patches to `patches`, and applies all of them. */
    public static void install(Patches patches, Instrumentation instrumentation) throws Exception {
        Time.install(patches);
        Randomness.install(patches);
        Guard.install(patches);
        RunFolder.install(patches);
        FailedCalls.ONE.install(patches);
        Threads.install(patches);
        ThreadScheduler.install(patches);
        WorkerLoader.install(patches);
        patches.apply(instrumentation);
        instrumentation.addTransformer(new Bytecode(patches), true);
    }

    /** The job of the latest request. */
    public static JobCode job() {
        return request.job;
    }

    /** The addresses of the HTTP stubs of the latest request's job. */
    public static List<String> stubs() {
        return request == null ? List.of() : request.job.stubs;
    }

    /** Runs work on a scheduled thread, or at once where threads run freely. */
    public static void runInBackground(Runnable work) {
        if (Threads.areAllFree()) {
            work.run();
        } else {
            ThreadScheduler.add(new Thread(work));
        }
    }

    /** Identifies a call of a task, also in a replay that leaves other calls out. */
    public static long callSeed() {
        return request.seed;
    }

    /** Begins a Load: main and the sources run under the guard, and may start threads. */
    public static void enterLoad(JobCode job) {
        reset();
        initialDefaults = Objects.requireNonNullElseGet(initialDefaults, Defaults::current);
        initialDefaults.restore();
        request = loadOf(job);
        Watchdog.watch(request);
    }

    /** Begins a call of a task. */
    public static void enter(JobCode job, long time, long seed) {
        if (defaultsInForce != job.defaults) {
            defaultsInForce = job.defaults;
            defaultsInForce.restore();
        }
        request = new Request(Request.Kind.TASK, job, time, seed);
        Watchdog.watch(request);
    }

    /** Ends any request. Returns its first failure, even if the job has swallowed it, or null. */
    public static Failure leave() {
        if (isLoading()) {
            Threads.retire();
            RunFolder.keepFilesOfLoad();
            request.job.defaults = Defaults.current();
            request = new Request(Request.Kind.TASK, request.job, request.now, request.seed);
        }
        Watchdog.rest();
        operator = null;
        return takeFailure();
    }

    /** Returns the first failure of the request so far, or null, and forgets it. */
    public static Failure takeFailure() {
        return FAILURE.getAndSet(null);
    }

    /** Begins a session, after the old tasks are closed: drops files and the job's threads. */
    public static void reset() {
        Threads.retire();
        Threads.dropThreadLocals();
        RunFolder.clear();
        defaultsInForce = null;
        isTraced = false;
        FAILURE.set(null);
    }

    /** Sets whether answers include a trace of what each operator did, until the next reset. */
    public static void setTraced(boolean value) {
        isTraced = value;
    }

    public static void setStepped(boolean value) {
        isStepped = value;
    }

    /**
     * Whether the session is stepped: the simulator drives it in steps within which no time passes.
     */
    public static boolean isStepped() {
        return isStepped;
    }

    /** Remembers a failure for `leave`, and returns it to be thrown. */
    public static Failure fail(Failure.Kind kind, String message) {
        Threads.stopIfRetired();
        Failure failure = new Failure(kind, message);
        FAILURE.compareAndSet(null, failure);
        return failure;
    }

    /** Returns the processing time. `sleep` advances it only during a Load. */
    public static long now() {
        if (request == null) {
            return TIME_OF_LOAD;
        }
        return isLoading() ? Time.ofThread() : request.now;
    }

    public static void advanceTo(long time) {
        request.now += Math.max(0, time - now());
    }

    /** Sets the clock back to the start of the Load, so that no source depends on another. */
    public static void rewind(long seed) {
        request = new Request(Request.Kind.LOAD, request.job, TIME_OF_LOAD, seed);
    }

    /**
     * Returns a generator for the host's own seeded choices, which do not count as an
     * {@link Influence}.
     */
    public static Random random() {
        return new Random();
    }

    /** The running operator, or null. */
    public static Operator operator() {
        return operator;
    }

    /**
     * Whether the calling thread works for the running operator. A free thread does so only in an
     * asynchronous function, whose result the task awaits.
     */
    public static boolean isInOperator() {
        Operator running = operator;
        return running != null
                && (running.mayStartThreads
                        || Thread.currentThread() == request.driver
                        || ThreadScheduler.isCurrent());
    }

    /** Sets the running operator, and returns the previous one. */
    public static Operator switchTo(Operator next) {
        Operator previous = operator;
        operator = next;
        return previous;
    }

    /** Attributes an influence to the running operator, or else to the worker. */
    public static void used(Influence influence) {
        Operator running = operator;
        if (running != null) {
            running.used(influence);
        } else {
            influencesOnWorker().add(influence);
        }
    }

    /** Returns the influences outside operators, in class initialisers and deserialization. */
    public static Set<Influence> influencesOnWorker() {
        return Thread.currentThread().getContextClassLoader() instanceof WorkerLoader worker
                ? worker.influences
                : EnumSet.noneOf(Influence.class);
    }

    /** For the host's own files, such as those of RocksDB. A reset leaves it alone. */
    public static Path hostFolder() {
        return RunFolder.HOST;
    }

    /** The innermost frame of the user's code, as `a.B.map(B.java:12)`, or null. */
    public static String userFrame(StackTraceElement[] stack) {
        for (StackTraceElement frame : stack) {
            if (WorkerLoader.NAME.equals(frame.getClassLoaderName())
                    && !JobCode.isLibrary(frame.getClassName())) {
                return new StackTraceElement(
                                frame.getClassName(),
                                frame.getMethodName(),
                                frame.getFileName(),
                                frame.getLineNumber())
                        .toString();
            }
        }
        return null;
    }

    static Failure failure() {
        return FAILURE.get();
    }

    public static boolean isLoading() {
        return request != null && request.kind == Request.Kind.LOAD;
    }

    /** Runs an action with the same clock and random numbers as `main`, outside any operator. */
    static <E extends Exception> void asInMain(
            WorkerLoader loader, ThrowingConsumer<ClassLoader, E> action) throws E {
        Request interrupted = request;
        Operator running = switchTo(null);
        ClassLoader context = Thread.currentThread().getContextClassLoader();
        request = loadOf(loader.job);
        Thread.currentThread().setContextClassLoader(loader);
        try {
            action.accept(loader);
        } finally {
            Thread.currentThread().setContextClassLoader(context);
            request = interrupted;
            switchTo(running);
        }
    }

    /** Returns the class on whose behalf the JDK has called a hook. */
    static Class<?> caller() {
        return STACK.walk(frames -> frames.<Class<?>>map(StackFrame::getDeclaringClass)
                .filter(type -> !Packages.GO_BETWEENS.contain(type.getName()))
                .findFirst()
                .orElse(Thread.class));
    }

    /** Whether a class is being initialised that an earlier session might have initialised. */
    static boolean initialisesSharedClass() {
        return STACK.walk(
                frames -> frames.takeWhile(frame -> !JobCode.isUsers(frame.getDeclaringClass()))
                        .anyMatch(frame -> frame.getMethodName().equals("<clinit>")));
    }

    /** Whether Flink has called for a commit, after a checkpoint or at a restore. */
    static boolean isCommitting() {
        return STACK.walk(frames ->
                frames.anyMatch(frame -> frame.getClassName().startsWith("org.apache.flink.")
                        && COMMIT_METHODS.contains(frame.getMethodName())));
    }

    private static Request loadOf(JobCode job) {
        return new Request(Request.Kind.LOAD, job, TIME_OF_LOAD, 0);
    }
}
