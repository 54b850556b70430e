package stormglass.scheduler;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.net.URLClassLoader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.TreeMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BiFunction;
import java.util.stream.Stream;

/** One simulated process of the application, from its start to its end. */
final class Instance {
    /** The exit status after SIGTERM. */
    static final int TERMINATED = 143;

    private static final int MAX_LINE_BYTES = 1 << 16;
    private static final Properties PROPERTIES = System.getProperties();

    final int number;
    final List<String> arguments = new ArrayList<>();
    final Map<String, String> variables = new TreeMap<>(System.getenv());
    /** Settings that replace those of the application's Kafka clients. */
    final Map<String, String> settings = new TreeMap<>();

    /** The shutdown hooks that it has registered. */
    final List<Thread> hooks = new ArrayList<>();
    /** Its open objects of the class `RocksDB`. */
    final List<Object> databases = new ArrayList<>();

    /** Actions that free what it holds outside of itself, such as locks of the database. */
    final List<Runnable> cleanups = new ArrayList<>();

    final Properties properties = (Properties) PROPERTIES.clone();
    /** The numbers in the default names of its threads and of its pools. */
    final AtomicInteger threadNumber = new AtomicInteger();

    final AtomicInteger poolNumber = new AtomicInteger(1);
    /** The hooks of the Storm adapter. Null unless this is a Storm process. */
    BiFunction<String, Object[], Object> adapter;

    final URLClassLoader loader;
    /** Takes the place of the list in `DriverManager`. */
    final List<Object> drivers = new CopyOnWriteArrayList<>();

    boolean hasLoadedDrivers;
    boolean isPaused;
    boolean isDead;

    private final Counters counters = new Counters();
    private final Path disk;
    private final ByteArrayOutputStream line = new ByteArrayOutputStream();
    private boolean isShuttingDown;
    private int statusOfMain;
    private ForkJoinPool commonPool;
    private ScheduledThreadPoolExecutor delayer;

    Instance(int number, Path disk, URLClassLoader loader) {
        this.number = number;
        this.disk = disk;
        this.loader = loader;
    }

    void start(String mainClass) {
        spawn("main", () -> {
            try {
                Method main = loader.loadClass(mainClass).getMethod("main", String[].class);
                main.setAccessible(true);
                main.invoke(null, (Object) arguments.toArray(new String[0]));
            } catch (ReflectiveOperationException | LinkageError failure) {
                Hooks.caught();
                statusOfMain = 1;
                // An application may have set a handler that exits. The default one prints.
                Thread thread = Thread.currentThread();
                Throwable thrown =
                        failure instanceof InvocationTargetException ? failure.getCause() : failure;
                thread.getUncaughtExceptionHandler().uncaughtException(thread, thrown);
            }
        });
    }

    /** Loads this instance's values into the static state that all instances share. */
    void activate() {
        counters.activate();
        System.setProperties(properties);
    }

    private void spawn(String name, Runnable work) {
        Thread thread = new Thread(null, work, name, 0, false);
        thread.setContextClassLoader(loader);
        thread.setDaemon(false);
        if (Scheduler.current() == null) {
            Scheduler.add(thread, this);
        }
        thread.start();
    }

    /** Like a JVM, an instance ends with its last non-daemon thread. */
    void onThreadEnd(ScheduledThread ended) {
        if (!Scheduler.any(
                other -> other != ended && other.instance == this && !other.thread.isDaemon())) {
            shutDown(statusOfMain);
        }
    }

    /** Runs the shutdown hooks, and ends. */
    void shutDown(int status) {
        if (isShuttingDown || isDead) {
            return;
        }
        isShuttingDown = true;
        spawn("shutdown", () -> {
            List<Thread> all = List.copyOf(hooks);
            all.forEach(Thread::start);
            try {
                for (Thread hook : all) {
                    hook.join();
                }
            } catch (InterruptedException interrupt) {
                // It ends in any case.
            }
            halt(status);
        });
    }

    void halt(int status) {
        Events.send("exit", "" + number, "" + status);
        kill();
    }

    /** Lets all threads unwind when they are next scheduled. */
    void kill() {
        isDead = true;
        isPaused = false;
        Link.dropAll(this);
        Scheduler.wakeAll(this);
    }

    /**
     * Frees a dead instance's resources. Closing RocksDB writes files, which a killed process would
     * not.
     */
    void release() throws IOException {
        cleanups.forEach(Runnable::run);
        databases.removeIf(database -> !(boolean) KafkaClients.invoke(database, "isOwningHandle"));
        databases.forEach(database -> KafkaClients.invoke(database, "pauseBackgroundWork"));
        // Copy the disk before closing, and put the copy in its place afterwards. The copy also has
        // none of the locks that the instance has held on files.
        Path copy = disk.resolveSibling("copy");
        try (Stream<Path> files = Files.walk(disk)) {
            for (Path file : files.toList()) {
                Files.copy(file, copy.resolve(disk.relativize(file)));
            }
        }
        databases.forEach(database -> KafkaClients.invoke(database, "continueBackgroundWork"));
        databases.forEach(database -> KafkaClients.invoke(database, "close"));
        RunGuard.delete(disk);
        Files.move(copy, disk);
        loader.close();
    }

    /** Takes a byte of its standard output or error. */
    void print(int letter) {
        if (letter != '\n' && line.size() < MAX_LINE_BYTES) {
            line.write(letter);
        } else if (letter == '\n' && !isDead) {
            Events.note("line", "" + number, Events.encode(line.toString(StandardCharsets.UTF_8)));
            line.reset();
        }
    }

    ForkJoinPool commonPool() {
        if (commonPool == null) {
            commonPool = new ForkJoinPool(2);
        }
        return commonPool;
    }

    /** Returns the timer of `CompletableFuture`. */
    ScheduledThreadPoolExecutor delayer() {
        if (delayer == null) {
            delayer = new ScheduledThreadPoolExecutor(1, work -> {
                Thread thread = new Thread(work, "CompletableFutureDelayScheduler");
                thread.setDaemon(true);
                return thread;
            });
        }
        return delayer;
    }
}
