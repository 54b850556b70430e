package stormglass.host;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import org.apache.flink.api.common.JobID;
import org.apache.flink.runtime.OperatorIDPair;
import org.apache.flink.runtime.jobgraph.DistributionPattern;
import org.apache.flink.runtime.jobgraph.IntermediateDataSetID;
import org.apache.flink.runtime.jobgraph.JobEdge;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.runtime.jobgraph.JobVertex;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.ArrayNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.ObjectNode;
import org.apache.flink.streaming.api.environment.CheckpointConfig;
import org.apache.flink.streaming.api.graph.StreamConfig;
import org.apache.flink.streaming.api.graph.StreamEdge;
import org.apache.flink.streaming.api.graph.StreamGraph;
import org.apache.flink.streaming.api.operators.SimpleOperatorFactory;
import stormglass.connectors.Connectors;
import stormglass.connectors.JobSink;
import stormglass.connectors.JobSource;
import stormglass.connectors.SourceFeed;
import stormglass.host.Chain.Edge;
import stormglass.samples.Samples;
import stormglass.sandbox.JobCode;
import stormglass.sandbox.Operator;
import stormglass.sandbox.Sandbox;

/**
 * A loaded job: its code, and its graph with sources and sinks replaced.
 *
 * <p>A chain is a JobVertex: the operators that run in one task. "The protocol" is the JSON
 * protocol with the simulator, which `protocol.rs` and `graph.rs` define.
 */
final class Job {
    static final JobID ID = new JobID(1, 1);

    final JobCode code;
    final Connectors connectors;
    final JobGraph graph;
    /** Whether it is a script with a source that can become idle. */
    final boolean hasIdleTables;

    final List<Chain> chains = new ArrayList<>();
    private final JsonNode spec;
    private final StreamGraph streams;
    private final Map<Integer, Origin> origins = new HashMap<>();
    private final Map<IntermediateDataSetID, Edge> edges = new HashMap<>();
    /** The static fields that `main` has changed, as `Class.field`. */
    private final List<String> setInMain;

    final List<String> notes;
    private final List<String> assumptions;
    private final Long checkpointInterval;

    Job(JobCode code, StreamGraph streams, JsonNode spec, List<String> setInMain) throws Exception {
        this.code = code;
        this.spec = spec;
        this.streams = streams;
        this.setInMain = setInMain;
        notes = Settings.notes(streams);
        CheckpointConfig checkpoints = streams.getCheckpointConfig();
        assumptions = Settings.assumptions(streams);
        checkpointInterval =
                checkpoints.isCheckpointingEnabled() ? checkpoints.getCheckpointInterval() : null;
        streams.getStreamNodes().forEach(node -> origins.put(node.getId(), Origin.find(node)));
        connectors = Connectors.replace(
                streams,
                new Connectors.Spec(
                        spec.get("max_records").asLong(),
                        GraphCapture.strings(spec.get("replaced")),
                        !spec.hasNonNull("script")));
        notes.addAll(connectors.notes);
        hasIdleTables = spec.hasNonNull("script")
                && streams.getStreamNodes().stream()
                        .anyMatch(node -> node.getOperatorFactory()
                                        instanceof SimpleOperatorFactory<?> factory
                                && factory.getOperator() instanceof SourceFeed feed
                                && feed.hasIdleTimeout());
        streams.getStreamNodes().forEach(Settings::refuseCoordinator);
        Settings.override(streams);
        graph = streams.getJobGraph(code.mainLoader(), ID);
        List<JobVertex> vertices = graph.getVerticesSortedTopologicallyFromSources();
        vertices.forEach(vertex -> chains.add(chain(vertex, vertices)));
    }

    /**
     * Returns a worker's class loader with the static fields as `main` sets them before `execute`.
     */
    ClassLoader newWorkerWithStaticsOfMain() throws Exception {
        ClassLoader worker = code.newWorkerWithStaticsOfMain(
                loader -> GraphCapture.runMain(spec, loader, pipeline -> {
                    throw new GraphCapture.Stop();
                }));
        Sandbox.takeFailure();
        return worker;
    }

    /** Whether every source was read to its end when the job was loaded. */
    boolean isBounded() {
        return connectors.sources.values().stream()
                .allMatch(source -> source.topics().isEmpty() && !source.isTruncated());
    }

    /** Whether the job would keep running after the sample input. False for a script with stubs. */
    boolean isEndless() {
        return !spec.hasNonNull("script")
                && connectors.sources.values().stream().anyMatch(JobSource::isEndless);
    }

    /** Generates candidate input samples for each source, keyed by source name. */
    Map<String, List<List<ByteBuffer>>> samples(boolean areProbes, int uniqueId) throws Exception {
        Sandbox.enter(code, Sandbox.now(), 0);
        Thread.currentThread().setContextClassLoader(code.mainLoader());
        Map<String, List<List<ByteBuffer>>> all = new TreeMap<>();
        var isUnique = Samples.idAt(uniqueId);
        for (var source : connectors.sources.entrySet()) {
            if (!source.getValue().topics().isEmpty()) {
                List<Object> parts = connectors.partsFrom(source.getKey());
                all.put(
                        source.getValue().name(),
                        Samples.of(all.size(), parts, areProbes, isUnique));
            }
        }
        return all;
    }

    /** Returns the output edges of a chain, in the order of its record writers. */
    List<Edge> outputs(Chain chain) {
        return chain.vertex().getProducedDataSets().stream()
                .map(data -> edges.get(data.getId()))
                .toList();
    }

    /** Creates the object by which the sandbox identifies the operator of a stream node. */
    Operator newIdentity(int streamNode) {
        Operator identity = new Operator(origins.get(streamNode).label());
        connectors.describe(streamNode, identity);
        return identity;
    }

    /** The protocol's JobGraph. */
    ObjectNode describe() {
        ObjectNode job = Main.JSON
                .createObjectNode()
                .put("name", graph.getName())
                .put("checkpoint_interval_ms", checkpointInterval)
                .put(
                        "watermark_interval_ms",
                        streams.getExecutionConfig().getAutoWatermarkInterval())
                .putPOJO("restart_options", Settings.restartOptions(streams))
                .putPOJO("assumptions", assumptions)
                .putPOJO("set_in_main", setInMain)
                .putPOJO("notes", notes);
        chains.forEach(chain -> chain.describe(job.withArray("chains").addObject()));
        ArrayNode sinks = job.putArray("sinks");
        for (JobSink sink : connectors.sinks) {
            Chain chain = chains.stream()
                    .filter(each -> each.indexOf(sink.node()) >= 0)
                    .findFirst()
                    .orElseThrow();
            sinks.addObject()
                    .put("name", sink.name())
                    .put("kind", Main.nameOf(sink.kind()))
                    .put("chain", chains.indexOf(chain))
                    .put("operator", chain.indexOf(sink.node()))
                    .putPOJO("transactions", sink.transactions());
        }
        return job;
    }

    /** Builds the next chain from its vertex, and registers its input edges. */
    private Chain chain(JobVertex vertex, List<JobVertex> vertices) {
        StreamConfig head = new StreamConfig(vertex.getConfiguration());
        List<StreamEdge> gates = head.getInPhysicalEdges(code.mainLoader());
        List<Edge> inputs = new ArrayList<>();
        for (JobEdge input : vertex.getInputs()) {
            int gate = inputs.size();
            inputs.add(new Edge(
                    vertices.indexOf(input.getSource().getProducer()),
                    chains.size(),
                    gate,
                    // Flink numbers inputs from 1, but uses 0 if there is only one.
                    Math.max(0, gates.get(gate).getTypeNumber() - 1),
                    input.getDistributionPattern() == DistributionPattern.POINTWISE));
            edges.put(input.getSourceId(), inputs.get(gate));
        }
        List<Chain.Node> nodes = new ArrayList<>();
        addNodes(vertex, head, null, nodes);
        JobSource source = connectors.sources.get(head.getVertexID());
        String uid = nodes.get(0).stream().getTransformationUID();
        String name = source != null
                ? source.name()
                : connectors.names.unique(
                        uid != null ? uid : nodes.get(0).origin().shortName());
        return new Chain(name, vertex, nodes, inputs, source);
    }

    /**
     * Appends an operator and those chained after it, depth first. `fedBy` is the index of its
     * upstream operator in `nodes`, or null for the head.
     */
    private void addNodes(
            JobVertex vertex, StreamConfig config, Integer fedBy, List<Chain.Node> nodes) {
        int id = config.getVertexID();
        int index = nodes.size();
        OperatorIDPair ids = vertex.getOperatorIDs().stream()
                .filter(pair -> pair.getGeneratedOperatorID().equals(config.getOperatorID()))
                .findFirst()
                .orElseThrow();
        nodes.add(new Chain.Node(
                streams.getStreamNode(id), ids, origins.get(id), fedBy, newIdentity(id).sink));
        Map<Integer, StreamConfig> chained = new StreamConfig(vertex.getConfiguration())
                .getTransitiveChainedTaskConfigs(code.mainLoader());
        for (StreamEdge edge : config.getChainedOutputs(code.mainLoader())) {
            addNodes(vertex, chained.get(edge.getTargetId()), index, nodes);
        }
    }
}
