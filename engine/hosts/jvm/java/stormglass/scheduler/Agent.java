package stormglass.scheduler;

import java.io.InputStream;
import java.lang.instrument.Instrumentation;
import java.lang.invoke.MethodType;
import java.lang.ref.ReferenceQueue;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.UnknownHostException;
import java.time.Instant;
import java.util.ServiceLoader;
import java.util.SplittableRandom;
import java.util.concurrent.Callable;
import java.util.concurrent.Executor;
import java.util.function.BiFunction;
import java.util.stream.Stream;
import stormglass.jvm.Patches;
import stormglass.jvm.Unseeded;

/**
 * The Java agent: patches the JDK so that the scheduler controls it, before the host starts.
 *
 * <p>An instance is one simulated process of the application; all instances share this JVM. In the hooks below, `call` holds the receiver and the arguments, `me` is the calling scheduled thread, and a result of null lets the original method run.
 */
public final class Agent {
    private static final String THREAD = "java.lang.Thread";
    private static final String RUNTIME = "java.lang.Runtime";
    private static final String FUTURE = "java.util.concurrent.CompletableFuture";
    /** Makes a patched void method return immediately. */
    static final Object DONE = true;

    @SuppressWarnings("deprecation") // Only the factories reach every socket of an application.
    public static void premain(String arguments, Instrumentation instrumentation) throws Exception {
        // Hooks and transformers cannot load their own classes while they run.
        Hooks.run();
        Hooks.draw();
        ClassPath.hash(Agent.class);
        try (InputStream code = Object.class.getResourceAsStream("Thread.class")) {
            Rewriter.rewrite(code.readAllBytes(), true, true);
        }
        Patches patches = new Patches();
        installThreads(patches);
        installProcess(patches);
        installNames(patches);
        patches.instead(
                "java.time.Clock",
                "currentInstant",
                call -> Instant.ofEpochMilli(Hooks.currentTimeMillis()));
        Unseeded.install(patches, Hooks::draw, seed -> false);
        instead(patches, "java.security.SecureRandom", "nextBytes\\(\\[B\\)", (me, call) -> {
            new SplittableRandom(Hooks.draw()).nextBytes((byte[]) call[1]);
            return DONE;
        });
        patches.instead(
                "java.lang.invoke.MethodType", "hashCode", call -> hash((MethodType) call[0]));
        RunGuard.ONE.guard(patches);
        FileCalls.ONE.install(patches);
        DatabaseLink.install(patches);
        installDrivers(patches);
        KafkaClients.install(patches);
        Adapter.install(patches);
        patches.apply(instrumentation);
        instrumentation.addTransformer(new Rewriter(), true);
        instrumentation.retransformClasses(Stream.of(instrumentation.getAllLoadedClasses())
                .filter(instrumentation::isModifiableClass)
                .filter(type -> Rewriter.coversInJdk(type.getName().replace('.', '/')))
                .toArray(Class<?>[]::new));
        Socket.setSocketImplFactory(LinkSocket::new);
        ServerSocket.setSocketFactory(LinkSocket::new);
    }

    /**
     * Hashes a method type. All classes have the same identity hash here, so the JVM's table of
     * method types would degrade to a list. A type without application classes keeps its hash,
     * since it may be in that table already.
     */
    private static Integer hash(MethodType type) {
        int hash = ClassPath.hash(type.returnType());
        for (int i = 0; i < type.parameterCount(); i++) {
            hash = 31 * hash + ClassPath.hash(type.parameterType(i));
        }
        return hash == 0 ? null : hash;
    }

    /** Like `Patches.instead`, for the threads that the scheduler controls. */
    static void instead(
            Patches patches,
            String type,
            String method,
            BiFunction<ScheduledThread, Object[], Object> hook) {
        patches.instead(type, method, call -> {
            ScheduledThread me = Scheduler.current();
            return me == null ? null : hook.apply(me, call);
        });
    }

    private static void installThreads(Patches patches) {
        instead(patches, THREAD, "start\\(", (me, call) -> {
            Scheduler.unwindIfDead(me);
            if (((Thread) call[0]).getState() == Thread.State.NEW && !isStartedForJdk()) {
                Scheduler.add((Thread) call[0], me.instance);
            }
            return null;
        });
        instead(patches, THREAD, "exit\\(", (me, call) -> {
            me.instance.onThreadEnd(me);
            Scheduler.leave(me);
            return null;
        });
        instead(patches, THREAD, "dispatchUncaught", (me, call) -> me.isDead() ? DONE : null);
        instead(patches, THREAD, "interrupt\\(", (me, call) -> {
            ScheduledThread other = call[0] == me.thread ? null : Scheduler.find((Thread) call[0]);
            if (other == null) {
                return null;
            }
            other.isInterrupted = true;
            other.wakeAt = 0;
            return DONE;
        });
        instead(
                patches,
                THREAD,
                "join\\(J\\)",
                (me, call) -> Scheduler.find((Thread) call[0]) == null
                        ? null
                        : waiting(() -> Hooks.join(me, (Thread) call[0], (long) call[1])));
        // Each instance numbers its own threads and pools, so that their names repeat in every run.
        if (Runtime.version().feature() < 21) {
            instead(
                    patches,
                    THREAD,
                    "nextThreadNum",
                    (me, call) -> me.instance.threadNumber.getAndIncrement());
        } else {
            instead(
                    patches,
                    THREAD,
                    "genThreadName",
                    (me, call) -> "Thread-" + me.instance.threadNumber.getAndIncrement());
        }
        patches.filter(
                "java.util.concurrent.Executors$DefaultThreadFactory",
                "poolNumber",
                real -> Scheduler.current() == null
                        ? real
                        : Scheduler.current().instance.poolNumber);
        // The garbage collector is not scheduled deterministically, so it is hidden.
        instead(
                patches,
                "java.lang.ref.ReferenceQueue",
                "remove\\(\\)",
                (me, call) -> waiting(() -> Hooks.await(null, Scheduler.NEVER)));
        instead(patches, "java.lang.ref.ReferenceQueue", "remove\\(J\\)", (me, call) -> {
            long millis = (long) call[1];
            waiting(() -> Hooks.await(null, millis == 0 ? Scheduler.NEVER : Hooks.nanos(millis)));
            // A hook cannot return null, so the method goes on to time out on an empty queue.
            call[0] = new ReferenceQueue<>();
            call[1] = 1L;
            return null;
        });
        // A timer's cleaner would keep the tasks of a killed instance, and so all its classes.
        patches.before("java.util.Timer$ThreadReaper", "<init>", call -> call[1] = call[2] = null);
        patches.instead("java.util.Timer$ThreadReaper", "run", call -> DONE);
        instead(
                patches,
                "java.util.concurrent.ForkJoinPool",
                "commonPool",
                (me, call) -> me.instance.commonPool());
        patches.filter(
                FUTURE,
                "ASYNC_POOL",
                real -> Scheduler.current() == null
                        ? real
                        : Scheduler.current().instance.commonPool());
        // A shared class, such as the JDK's HTTP client, keeps this executor for all instances.
        Executor ofCaller = work -> Scheduler.current().instance.commonPool().execute(work);
        instead(
                patches,
                FUTURE,
                "defaultExecutor",
                (me, call) -> me.onceDepth > 0 ? ofCaller : null);
        if (Runtime.version().feature() < 25) {
            patches.filter(
                    FUTURE + "$Delayer",
                    "delayer",
                    real -> Scheduler.current() == null
                            ? real
                            : Scheduler.current().instance.delayer());
        }
    }

    /** Whether the JDK is starting a thread for itself, such as its cleaner. Such a thread outlives an instance, and is not scheduled. */
    private static boolean isStartedForJdk() {
        // Packages that only start a thread on behalf of their caller. The first frame outside them
        // decides.
        String goBetweens = "(stormglass(?!\\.storm)|java\\.util|java\\.lang(?!\\.ref\\.)"
                + "|jdk\\.internal\\.(vm|net\\.http)|java\\.net\\.http)";
        StackWalker stack = StackWalker.getInstance(StackWalker.Option.RETAIN_CLASS_REFERENCE);
        return stack.walk(frames -> frames.map(StackWalker.StackFrame::getDeclaringClass)
                .filter(type -> !type.getName().matches(goBetweens + "\\..*"))
                .findFirst()
                .filter(type -> type.getModule().isNamed() && !type.getName().contains(".reflect."))
                .isPresent());
    }

    /** Gives each instance its own shutdown hooks, exit and environment variables. */
    private static void installProcess(Patches patches) {
        instead(patches, RUNTIME, "addShutdownHook", (me, call) -> {
            boolean isOfJdk = call[1].getClass() != Thread.class
                    && call[1].getClass().getModule().isNamed();
            return isOfJdk || me.onceDepth > 0 ? DONE : me.instance.hooks.add((Thread) call[1]);
        });
        instead(
                patches,
                RUNTIME,
                "removeShutdownHook",
                (me, call) -> me.instance.hooks.remove((Thread) call[1]));
        instead(patches, RUNTIME, "exit\\(", (me, call) -> {
            me.instance.shutDown((int) call[1]);
            // `exit` never returns to its caller.
            while (true) {
                Thread.interrupted();
                Scheduler.block(me, null, Scheduler.NEVER);
            }
        });
        instead(patches, RUNTIME, "halt\\(", (me, call) -> {
            me.instance.halt((int) call[1]);
            Scheduler.unwindIfDead(me);
            return DONE;
        });
        // A JVM accepts only one such factory, but each embedded Tomcat sets its own.
        instead(patches, "java.net.URL", "setURLStreamHandlerFactory", (me, call) -> DONE);
        instead(patches, "java.lang.System", "getenv\\(\\)", (me, call) -> me.instance.variables);
        instead(
                patches,
                "java.lang.System",
                "getenv\\(L",
                (me, call) -> me.instance.variables.get((String) call[1]));
    }

    /** Gives each instance its own JDBC drivers. The JDK looks for them once, and in one loader. */
    private static void installDrivers(Patches patches) {
        String manager = "java.sql.DriverManager";
        patches.filter(
                manager,
                "registeredDrivers",
                real -> Scheduler.current() == null ? real : Scheduler.current().instance.drivers);
        instead(
                patches,
                manager,
                "ensureDriversInitialized",
                (me, call) -> checked(() -> {
                    if (!me.instance.hasLoadedDrivers) {
                        me.instance.hasLoadedDrivers = true;
                        ClassLoader loader = me.instance.loader;
                        // A driver registers itself when its class is initialised.
                        ServiceLoader.load(loader.loadClass("java.sql.Driver"), loader)
                                .forEach(driver -> {});
                    }
                    return DONE;
                }));
    }

    /** Resolves each host name to loopback. All connections lead to the simulator. */
    private static void installNames(Patches patches) {
        String names = "java.net.InetAddress";
        patches.instead(names, "getLocalHost\\(", call -> InetAddress.getLoopbackAddress());
        patches.instead(
                names, "getHostFromNameService", call -> ((InetAddress) call[1]).getHostAddress());
        patches.instead(names, "getAddressesFromNameService", call -> {
            try {
                byte[] loopback = {127, 0, 0, 1};
                return new InetAddress[] {InetAddress.getByAddress((String) call[1], loopback)};
            } catch (UnknownHostException impossible) {
                throw new IllegalStateException(impossible);
            }
        });
    }

    private interface Wait {
        void run() throws InterruptedException;
    }

    private static Object waiting(Wait wait) {
        return checked(() -> {
            wait.run();
            return DONE;
        });
    }

    /** Lets a hook throw the checked exception of its method. */
    @SuppressWarnings("unchecked")
    static <T extends Exception> Object checked(Callable<Object> hook) throws T {
        try {
            return hook.call();
        } catch (Exception failure) {
            throw (T) failure;
        }
    }
}
