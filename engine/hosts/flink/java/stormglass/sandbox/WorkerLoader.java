package stormglass.sandbox;

import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import stormglass.jvm.Patches;

/**
 * The class loader of one simulated worker process, with its own copy of the job's static fields.
 * It loads child-first, like ChildFirstClassLoader of Flink 1.20 and 2.3.
 */
final class WorkerLoader extends ClassLoader {
    static final String NAME = "job";

    final JobCode job;
    final List<Class<?>> defined = new CopyOnWriteArrayList<>();
    final Set<Influence> influences = ConcurrentHashMap.newKeySet();
    private final Map<String, Class<?>> classesOfAvro = new ConcurrentHashMap<>();

    WorkerLoader(JobCode job) {
        super(NAME, job.jars);
        this.job = job;
    }

    /**
     * Redirects class lookups from the loader of the shared libraries (`Jars`) to the worker's.
     * Such a library expects that its own loader has the user's classes, as in a cluster.
     */
    static void install(Patches patches) {
        // The hooks run while classes are loaded, so they must not load this one.
        Objects.requireNonNull(Jars.class);
        patches.before(
                "java.lang.Class",
                "forName\\(Ljava/lang/String;ZLjava/lang/ClassLoader;\\)",
                call -> call[3] = workerFor(call[3]));
        patches.before(
                "java.lang.Thread", "setContextClassLoader", call -> call[1] = workerFor(call[1]));
        // Flink compiles generated code once for each loader, and most of it needs no worker's.
        patches.before(
                "org.apache.flink.table.runtime.generated.CompileUtils",
                "compile\\(",
                call -> call[1] = call[1] instanceof WorkerLoader worker
                                && !worker.job.jars.isNamedIn((String) call[3])
                        ? getSystemClassLoader()
                        : call[1]);
        // Avro would hand the classes of one worker to the next.
        patches.filter(
                "org.apache.avro.specific.SpecificData",
                "classCache",
                shared -> Thread.currentThread().getContextClassLoader()
                                instanceof WorkerLoader worker
                        ? worker.classesOfAvro
                        : new ConcurrentHashMap<>());
    }

    /** Maps the shared libraries' loader to the running worker's. Other loaders are unchanged. */
    private static Object workerFor(Object loader) {
        if (loader instanceof Jars) {
            ClassLoader context = Thread.currentThread().getContextClassLoader();
            for (; context != null; context = context.getParent()) {
                if (context instanceof WorkerLoader && context.getParent() == loader) {
                    return context;
                }
            }
        }
        return loader;
    }

    /** Whether its tasks have left no state in it, so that it can be reused. */
    boolean isAsNew() {
        return influences.isEmpty()
                && classesOfAvro.isEmpty()
                && defined.stream()
                        .allMatch(type -> job.jars.code(type.getName()).hasOnlyConstants());
    }

    @Override
    protected synchronized Class<?> loadClass(String name, boolean resolve)
            throws ClassNotFoundException {
        Jars.Code own = Packages.SHARED.contain(name) ? null : job.jars.code(name);
        if (own == null) {
            return job.jars.loadClass(name);
        }
        Class<?> type = findLoadedClass(name);
        if (type == null) {
            type = defineClass(name, own.bytes(), 0, own.bytes().length, own.domain());
            defined.add(type);
        }
        return type;
    }
}
