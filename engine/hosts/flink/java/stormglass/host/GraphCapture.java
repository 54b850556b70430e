package stormglass.host;

import java.io.File;
import java.io.IOException;
import java.lang.reflect.Field;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.net.URL;
import java.nio.file.Files;
import java.util.Collections;
import java.util.Enumeration;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Function;
import java.util.jar.JarFile;
import java.util.jar.Manifest;
import org.apache.flink.api.common.JobExecutionResult;
import org.apache.flink.api.dag.Pipeline;
import org.apache.flink.api.dag.Transformation;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.CoreOptions;
import org.apache.flink.configuration.DeploymentOptions;
import org.apache.flink.core.execution.JobClient;
import org.apache.flink.core.execution.PipelineExecutor;
import org.apache.flink.core.execution.PipelineExecutorFactory;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import stormglass.host.Main.Console;
import stormglass.sandbox.Failure;
import stormglass.sandbox.Reflection;
import stormglass.sandbox.Sandbox;

/**
 * Runs the job's `main` and captures its StreamGraph, by being the only PipelineExecutor that Flink
 * can find.
 */
public final class GraphCapture implements PipelineExecutorFactory {
    /** Receives the graph of each `execute` call of the running `main`. */
    private static Function<Pipeline, JobClient> taker;

    /** Ends `main` where it would wait for the job. */
    static final class Stop extends Error {}

    /** Runs `main`. Returns the error message to use if it did not execute the chosen job. */
    static String runMain(JsonNode spec, ClassLoader loader, Function<Pipeline, JobClient> execute)
            throws Exception {
        ClassLoader context = new WithOnlyThisExecutor(loader);
        Thread.currentThread().setContextClassLoader(context);
        ContextEnvironment.install(spec.get("options"), context);
        restartIds();
        int chosen = spec.path("execution").asInt(1);
        AtomicInteger executions = new AtomicInteger();
        // If the user chose one of several executions, the others appear to finish at once.
        taker = pipeline -> executions.incrementAndGet() == chosen || !spec.hasNonNull("execution")
                ? execute.apply(pipeline)
                : client(true);
        Console console = Console.swallow();
        Method main = findMain(spec, loader);
        String outcome = "has ended without executing a job";
        try {
            main.setAccessible(true);
            main.invoke(null, (Object) strings(spec.get("arguments")).toArray(String[]::new));
        } catch (InvocationTargetException thrown) {
            outcome = "has failed: " + Failures.describe(thrown);
        }
        if (executions.get() > 0) {
            return "topology.jar.execution is " + chosen + ", but main gets only to job "
                    + executions + "; choose a number from 1 to " + executions;
        }
        return main.getDeclaringClass().getName() + ".main " + outcome
                + "\nIts arguments go after `--`." + console.tail();
    }

    /** Returns a stub client. If the job `ends`, `main` continues and may execute another job. */
    static JobClient client(boolean ends) {
        var result = CompletableFuture.completedFuture(new JobExecutionResult(Job.ID, 0, Map.of()));
        return Reflection.stub(JobClient.class, (method, arguments) -> {
            if (method.equals("getJobID")) {
                return Job.ID;
            } else if (ends && method.equals("getJobExecutionResult")) {
                return result;
            }
            throw new Stop();
        });
    }

    @Override
    public String getName() {
        return "local";
    }

    @Override
    public boolean isCompatibleWith(Configuration configuration) {
        return true;
    }

    @Override
    public PipelineExecutor getExecutor(Configuration configuration) {
        return (pipeline, options, loader) ->
                CompletableFuture.completedFuture(taker.apply(pipeline));
    }

    static List<String> strings(JsonNode array) {
        return List.of(Main.JSON.convertValue(array, String[].class));
    }

    /** Returns the cluster defaults, overridden by the user's options. */
    static Configuration options(JsonNode given) {
        Configuration all = new Configuration()
                .set(CoreOptions.DEFAULT_PARALLELISM, Chain.DEFAULT_PARALLELISM)
                .set(DeploymentOptions.TARGET, "local")
                .set(DeploymentOptions.ATTACHED, true);
        given.fieldNames()
                .forEachRemaining(key -> all.setString(key, given.get(key).asText()));
        return all;
    }

    /**
     * Resets Flink's id counters. Ids decide the order of sources, so they must not depend on
     * earlier jobs.
     */
    static void restartIds() throws ReflectiveOperationException {
        Field ids = Transformation.class.getDeclaredField("ID_COUNTER");
        ids.setAccessible(true);
        ((AtomicInteger) ids.get(null)).set(0);
    }

    private static Method findMain(JsonNode spec, ClassLoader loader) throws IOException {
        String jar = spec.get("class_path").get(0).asText();
        String name = spec.hasNonNull("class") ? spec.get("class").asText() : entryOf(jar);
        String problem = " names no main class in its manifest";
        try {
            if (name != null) {
                return loader.loadClass(name).getMethod("main", String[].class);
            }
        } catch (ClassNotFoundException | NoSuchMethodException absent) {
            problem = " has no class " + name + " with a public main(String[])";
        }
        throw new Failure(Failure.Kind.EXCEPTION, jar + problem + "; give one with --class");
    }

    /** Returns the main class that a jar's manifest names, or null. */
    private static String entryOf(String path) throws IOException {
        if (new File(path).isDirectory()) {
            return null;
        }
        try (JarFile jar = new JarFile(path)) {
            Manifest manifest = Objects.requireNonNullElse(jar.getManifest(), new Manifest());
            String program = manifest.getMainAttributes().getValue("program-class");
            return program != null ? program : manifest.getMainAttributes().getValue("Main-Class");
        }
    }

    /**
     * Gives the user's options to `getExecutionEnvironment`, as StreamContextEnvironment of Flink
     * 1.20 and 2.3 does.
     */
    @SuppressWarnings("try") // It inherits `close` from Flink.
    private static final class ContextEnvironment extends StreamExecutionEnvironment {
        static void install(JsonNode options, ClassLoader loader) {
            setDefaultLocalParallelism(Chain.DEFAULT_PARALLELISM);
            initializeContextEnvironment(own -> {
                Configuration all = options(options);
                all.addAll(own);
                return new StreamExecutionEnvironment(all, loader);
            });
        }
    }

    /** Hides the local, the remote and all other executors from Flink's service loader. */
    private static final class WithOnlyThisExecutor extends ClassLoader {
        private static final String LIST =
                "META-INF/services/" + PipelineExecutorFactory.class.getName();
        private final URL list;

        WithOnlyThisExecutor(ClassLoader parent) throws IOException {
            super(parent);
            var file = Sandbox.hostFolder().resolve("executors");
            list = Files.writeString(file, GraphCapture.class.getName()).toUri().toURL();
        }

        @Override
        public Enumeration<URL> getResources(String name) throws IOException {
            return name.equals(LIST)
                    ? Collections.enumeration(List.of(list))
                    : super.getResources(name);
        }
    }
}
