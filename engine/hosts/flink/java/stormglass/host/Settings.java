package stormglass.host;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.dag.Pipeline;
import org.apache.flink.configuration.CheckpointingOptions;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.StateBackendOptions;
import org.apache.flink.runtime.jobgraph.JobType;
import org.apache.flink.streaming.api.CheckpointingMode;
import org.apache.flink.streaming.api.environment.CheckpointConfig;
import org.apache.flink.streaming.api.graph.StreamGraph;
import org.apache.flink.streaming.api.graph.StreamNode;
import org.apache.flink.streaming.api.operators.CoordinatedOperatorFactory;
import org.apache.flink.streaming.api.operators.SourceOperatorFactory;
import stormglass.sandbox.Reflection;

/**
 * Rejects unsupported features of a job graph, and overrides the options that the simulated cluster
 * controls.
 */
final class Settings {
    private static final List<String> OPTIONS_OF_THE_CLUSTER =
            List.of("state.", "execution.checkpointing.", "taskmanager.", "metrics.latency.");
    private static final String RESTARTS = "restart-strategy";

    private Settings() {}

    static StreamGraph supported(Pipeline pipeline) {
        if (!(pipeline instanceof StreamGraph graph)) {
            throw Failures.unsupported("the DataSet API, which takes no checkpoints");
        }
        if (graph.getJobType() == JobType.BATCH) {
            throw Failures.unsupported("batch mode, which takes no checkpoints; set"
                    + " execution.runtime-mode to STREAMING");
        }
        if (graph.isIterative()) {
            throw Failures.unsupported("iterations (DataStream.iterate)");
        }
        return graph;
    }

    /** Rejects an operator coordinator. Sources and replaced operators are not checked. */
    static void refuseCoordinator(StreamNode node) {
        if (node.getOperatorFactory() instanceof CoordinatedOperatorFactory) {
            throw Failures.unsupported("the operator coordinator of " + node.getOperatorName()
                    + "; if that is a part of a sink, leave the sink out with --replace");
        }
    }

    /** Returns what the user must change for the simulated guarantee to hold on a cluster. */
    @SuppressWarnings("deprecation")
    static List<String> assumptions(StreamGraph graph) {
        CheckpointConfig checkpoints = graph.getCheckpointConfig();
        List<String> conditions = new ArrayList<>();
        if (checkpoints.isCheckpointingEnabled()
                && checkpoints.getCheckpointingMode() == CheckpointingMode.AT_LEAST_ONCE) {
            conditions.add("you change the job's checkpointing mode to EXACTLY_ONCE");
        }
        String backend = graph.getJobConfiguration().get(StateBackendOptions.STATE_BACKEND);
        if (!backend.matches("(?i)hashmap|jobmanager|filesystem|.*rocksdb.*")) {
            conditions.add("you replace the state backend `" + backend
                    + "`, which was not tested, with hashmap or rocksdb");
        }
        return conditions;
    }

    /** Describes the settings of the job that the simulation ignores. */
    @SuppressWarnings("deprecation")
    static List<String> notes(StreamGraph graph) {
        CheckpointConfig checkpoints = graph.getCheckpointConfig();
        List<String> notes = new ArrayList<>();
        if (checkpoints.isUnalignedCheckpointsEnabled()) {
            notes.add("The job enables unaligned checkpoints; here they are aligned.");
        }
        if (graph.getStateBackend() != null
                || graph.getJobConfiguration().contains(StateBackendOptions.STATE_BACKEND)) {
            notes.add("The job's state backend is ignored; choose one with --backend.");
        }
        if (graph.getStreamNodes().stream().anyMatch(Settings::alignsWatermarks)) {
            notes.add("The job aligns watermarks; here no source waits for another.");
        }
        return notes;
    }

    /** Returns the job's own restart strategy as options, also if it uses the API of 1.20. */
    static Map<String, String> restartOptions(StreamGraph graph) {
        Map<String, String> options = new TreeMap<>(graph.getJobConfiguration().toMap());
        options.keySet().removeIf(key -> !key.startsWith(RESTARTS));
        if (!Reflection.has(graph.getExecutionConfig(), "restartStrategyConfiguration")) {
            return options;
        }
        Object own = Reflection.read(graph.getExecutionConfig(), "restartStrategyConfiguration");
        String[] names =
                switch (own.getClass().getSimpleName()) {
                    case "NoRestartStrategyConfiguration" -> new String[] {"none"};
                    case "FixedDelayRestartStrategyConfiguration" ->
                        new String[] {
                            "fixed-delay",
                            "attempts",
                            "restartAttempts",
                            "delay",
                            "delayBetweenAttemptsInterval"
                        };
                    case "FailureRateRestartStrategyConfiguration" ->
                        new String[] {
                            "failure-rate",
                            "max-failures-per-interval",
                            "maxFailureRate",
                            "failure-rate-interval",
                            "failureInterval",
                            "delay",
                            "delayBetweenAttemptsInterval"
                        };
                    case "ExponentialDelayRestartStrategyConfiguration" ->
                        new String[] {
                            "exponential-delay",
                            "initial-backoff",
                            "initialBackoff",
                            "max-backoff",
                            "maxBackoff",
                            "backoff-multiplier",
                            "backoffMultiplier",
                            "reset-backoff-threshold",
                            "resetBackoffThreshold",
                            "jitter-factor",
                            "jitterFactor"
                        };
                    default -> null;
                };
        if (names != null) {
            // The type comes first, then each option with its field.
            options.put(RESTARTS + ".type", names[0]);
            for (int at = 1; at < names.length; at += 2) {
                Object value = Reflection.read(own, names[at + 1]);
                options.put(
                        String.join(".", RESTARTS, names[0], names[at]),
                        value instanceof Duration time ? time.toMillis() + " ms" : "" + value);
            }
        }
        return options;
    }

    private static boolean alignsWatermarks(StreamNode node) {
        return node.getOperatorFactory() instanceof SourceOperatorFactory<?> source
                && Reflection.<WatermarkStrategy<?>>read(source, "watermarkStrategy")
                        .getAlignmentParameters()
                        .isEnabled();
    }

    /**
     * Configures aligned checkpoints without checkpoint storage, and disables features that need a
     * thread.
     */
    static void override(StreamGraph graph) {
        Configuration checkpoints = Reflection.read(graph.getCheckpointConfig(), "configuration");
        for (Configuration options : List.of(graph.getJobConfiguration(), checkpoints)) {
            options.keySet().stream()
                    .filter(key -> OPTIONS_OF_THE_CLUSTER.stream().anyMatch(key::startsWith))
                    .forEach(options::removeKey);
            options.set(CheckpointingOptions.CHECKPOINTING_INTERVAL, Duration.ofMinutes(1));
        }
        graph.setStateBackend(null);
        graph.setCheckpointStorage(null);
        graph.getExecutionConfig().setLatencyTrackingInterval(0);
        for (StreamNode node : graph.getStreamNodes()) {
            node.getOutEdges().forEach(edge -> edge.setBufferTimeout(-1));
        }
    }
}
