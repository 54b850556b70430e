package stormglass.sandbox;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.function.UnaryOperator;
import org.apache.flink.util.FileUtils;
import org.apache.flink.util.function.ThrowingConsumer;

/**
 * The class loaders of a job, and the addresses and folders that it may access.
 *
 * <p>`main` and each simulated worker have their own `WorkerLoader`, and so their own static
 * fields. "The Load" is the request that runs `main` and captures the job graph.
 */
public final class JobCode {
    /** The `host:port` of each HTTP stub. */
    public final List<String> stubs = new ArrayList<>();

    final Path folder;
    final Path filesOfLoad = Files.createTempDirectory(RunFolder.HOST, "load");
    final List<Guard.Address> addresses = new ArrayList<>();
    final List<Path> folders = new ArrayList<>();
    final Jars jars;
    Sandbox.Defaults defaults;
    private final WorkerLoader main;
    private final Deque<WorkerLoader> spareWorkers = new ArrayDeque<>();
    private List<String> setInMain = List.of();

    public JobCode(List<String> classPath, String folder, List<String> allowed) throws IOException {
        this.folder = Path.of(folder);
        for (String access : allowed) {
            Guard.Address address = Guard.Address.parse(access);
            if (address != null) {
                addresses.add(address);
            } else {
                folders.add(RunFolder.withoutLinks(this.folder.resolve(access)));
            }
        }
        jars = new Jars(classPath);
        main = new WorkerLoader(this);
    }

    /** Appends a jar to the class path during the Load. Returns whether it exists. */
    public boolean addJar(String path) throws IOException {
        boolean exists = Files.exists(folder.resolve(path));
        if (exists) {
            jars.add(folder.resolve(path));
        }
        return exists;
    }

    public void close() throws IOException {
        jars.close();
        FileUtils.deleteDirectory(filesOfLoad.toFile());
    }

    /**
     * Decides whether JDBC calls go to the embedded database. By default, a job that may reach
     * servers keeps its drivers. Call it before any class is loaded.
     */
    public boolean embedDatabase(boolean isAskedFor) {
        jars.embedsDatabase = isAskedFor || addresses.isEmpty();
        return jars.embedsDatabase;
    }

    /** Call it before any class is loaded. `watcher` rewrites each class of the user. */
    public void watchWith(UnaryOperator<byte[]> watcher) {
        jars.watcher = watcher;
    }

    public boolean isWatched() {
        return jars.watcher != null;
    }

    public boolean mayReachServers() {
        return !addresses.isEmpty();
    }

    public boolean mayReach(String host) {
        return addresses.stream().anyMatch(address -> address.host().equalsIgnoreCase(host));
    }

    public ClassLoader mainLoader() {
        return main;
    }

    /**
     * Returns the static fields that `main` has changed. Call it once, after `main` has ended and
     * before sources are read.
     */
    public List<String> endMain() {
        setInMain = CodeScan.staticsChangedIn(main);
        return setInMain;
    }

    public ClassLoader newWorker() {
        return spareWorkers.isEmpty() ? new WorkerLoader(this) : spareWorkers.remove();
    }

    /**
     * Keeps the loader of a closed session for reuse if it is unchanged, since its classes are
     * already linked and compiled.
     */
    public static void release(ClassLoader loader) {
        if (loader instanceof WorkerLoader worker && worker.isAsNew()) {
            worker.job.spareWorkers.add(worker);
        }
    }

    /**
     * Returns one loader for all workers of a session, with the static fields that `main` sets. It
     * reruns `main`, since tasks may have changed them.
     */
    public <E extends Exception> ClassLoader newWorkerWithStaticsOfMain(
            ThrowingConsumer<ClassLoader, E> runMain) throws E {
        WorkerLoader worker = new WorkerLoader(this);
        if (!setInMain.isEmpty()) {
            Sandbox.asInMain(worker, runMain);
        }
        return worker;
    }

    /** Whether the class is the user's own, not that of a well-known library. */
    public static boolean isUsers(Class<?> type) {
        return type.getClassLoader() instanceof WorkerLoader && !isLibrary(type.getName());
    }

    /** Shared libraries call this instead of Class.forName. */
    public static Class<?> forName(String name) throws ClassNotFoundException {
        return Class.forName(name, true, Sandbox.caller().getClassLoader());
    }

    static boolean isLibrary(String name) {
        return Packages.OTHER_LIBRARIES.contain(name) || Packages.CLIENTS.contain(name);
    }

    /** Whether the class comes from the job's jars or from its SQL. */
    static boolean isJobs(Class<?> type) {
        ClassLoader loader = type.getClassLoader();
        return loader instanceof WorkerLoader
                || loader instanceof Jars
                || holdsGeneratedCode(loader);
    }

    static boolean holdsGeneratedCode(ClassLoader loader) {
        return loader != null && loader.getClass().getName().startsWith("org.codehaus.");
    }
}
