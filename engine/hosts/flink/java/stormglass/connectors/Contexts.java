package stormglass.connectors;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.flink.api.common.ExecutionConfig;
import org.apache.flink.api.common.JobID;
import org.apache.flink.api.common.JobInfoImpl;
import org.apache.flink.api.common.TaskInfoImpl;
import org.apache.flink.api.common.functions.RuntimeContext;
import org.apache.flink.api.common.state.OperatorStateStore;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.core.fs.CloseableRegistry;
import org.apache.flink.metrics.groups.UnregisteredMetricsGroup;
import org.apache.flink.runtime.execution.Environment;
import org.apache.flink.runtime.externalresource.ExternalResourceInfoProvider;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.apache.flink.runtime.state.DefaultOperatorStateBackendBuilder;
import org.apache.flink.runtime.state.FunctionInitializationContext;
import org.apache.flink.runtime.state.StateInitializationContextImpl;
import org.apache.flink.streaming.api.graph.StreamGraph;
import org.apache.flink.streaming.api.operators.StreamingRuntimeContext;
import org.apache.flink.streaming.runtime.tasks.ProcessingTimeService;
import org.apache.flink.util.SimpleUserCodeClassLoader;
import org.apache.flink.util.clock.Clock;
import stormglass.sandbox.Reflection;
import stormglass.sandbox.Sandbox;

/**
 * The contexts that Flink passes to schemas, watermark strategies and source functions when it
 * opens them.
 */
public final class Contexts {
    private Contexts() {}

    static ClassLoader loader() {
        return Thread.currentThread().getContextClassLoader();
    }

    /** Returns the context for a schema, a timestamp assigner or a watermark generator. */
    public static <T> T plain(Class<T> type) {
        ClassLoader loader = loader();
        return Reflection.stub(type, (method, arguments) -> switch (method) {
            case "getMetricGroup" -> new UnregisteredMetricsGroup();
            case "getUserCodeClassLoader" -> SimpleUserCodeClassLoader.create(loader);
            case "getInputActivityClock" -> new VirtualClock();
            default -> null;
        });
    }

    /** Returns the context of a source that is read outside any task, as subtask 0 of 1. */
    static RuntimeContext ofOnlySubtask(StreamGraph graph, String name) {
        JobID job = new JobID(0, 0);
        Map<String, Object> parts = Map.of(
                "getJobID",
                job,
                "getJobInfo",
                new JobInfoImpl(job, "job"),
                "getTaskInfo",
                new TaskInfoImpl(name, 1, 0, 1, 0),
                "getExecutionConfig",
                graph.getExecutionConfig(),
                "getJobConfiguration",
                graph.getJobConfiguration(),
                "getTaskConfiguration",
                new Configuration(),
                "getDistributedCacheEntries",
                Map.of(),
                "getUserCodeClassLoader",
                SimpleUserCodeClassLoader.create(loader()));
        return new StreamingRuntimeContext(
                Reflection.stub(Environment.class, (method, arguments) -> parts.get(method)),
                new HashMap<>(),
                UnregisteredMetricsGroup.createOperatorMetricGroup(),
                new OperatorID(0, 0),
                Reflection.stub(
                        ProcessingTimeService.class,
                        (method, arguments) ->
                                method.equals("getCurrentProcessingTime") ? Sandbox.now() : null),
                null,
                ExternalResourceInfoProvider.NO_EXTERNAL_RESOURCES);
    }

    static FunctionInitializationContext withEmptyState() throws Exception {
        boolean isAsynchronous = false;
        OperatorStateStore store = new DefaultOperatorStateBackendBuilder(
                        loader(),
                        new ExecutionConfig(),
                        isAsynchronous,
                        List.of(),
                        new CloseableRegistry())
                .build();
        return new StateInitializationContextImpl(null, store, null, List.of(), List.of());
    }

    /** The clock by which Flink measures idleness. */
    public static final class VirtualClock extends Clock {
        @Override
        public long absoluteTimeMillis() {
            return Sandbox.now();
        }

        @Override
        public long relativeTimeMillis() {
            return Sandbox.now();
        }

        @Override
        public long relativeTimeNanos() {
            return Sandbox.now() * 1_000_000;
        }
    }
}
