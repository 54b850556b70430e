package stormglass.connectors;

import java.io.IOException;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import org.apache.flink.streaming.api.graph.StreamGraph;
import org.apache.flink.streaming.api.graph.StreamNode;
import org.apache.flink.streaming.api.graph.StreamingJobGraphGenerator;
import org.apache.flink.streaming.api.operators.ChainingStrategy;
import org.apache.flink.streaming.api.operators.StreamOperatorFactory;
import org.apache.flink.streaming.api.operators.async.AsyncWaitOperatorFactory;
import stormglass.sandbox.Failure;
import stormglass.sandbox.Operator;
import stormglass.sandbox.Sandbox;

/** Replaces the sources and sinks of a job, without changing its nodes, chains or operator ids. */
public final class Connectors {
    /** The parts of the protocol's JobSpec that concern connectors. */
    public record Spec(long maxRecords, List<String> replaced, boolean hasRealConnectors) {}

    private static final long BROKER_MAX_TIMEOUT_MS = 900_000;
    /** Flink's default heartbeat timeout of 50 s, plus the time for a restart. */
    private static final long USUAL_FAILOVER_MS = 60_000;

    /** The sources, by stream node id. */
    public final Map<Integer, JobSource> sources = new TreeMap<>();

    public final List<JobSink> sinks = new ArrayList<>();
    public final List<String> notes = new ArrayList<>();
    public final Names names = new Names();

    private final Map<Integer, String> nameByNode = new LinkedHashMap<>();
    private final Map<Integer, JobSink> sinkByNode = new TreeMap<>();
    private final Set<Integer> asynchronousNodes = new TreeSet<>();
    private final StreamGraph graph;
    private final Spec spec;

    private Connectors(StreamGraph graph, Spec spec) {
        this.graph = graph;
        this.spec = spec;
    }

    /** Replaces the connectors in `graph`. The context class loader must be the one that ran `main`. */
    public static Connectors replace(StreamGraph graph, Spec spec) throws Exception {
        Connectors connectors = new Connectors(graph, spec);
        connectors.pinChains();
        connectors.giveNames();
        connectors.replaceSources();
        connectors.replaceSinks();
        connectors.awaitAsynchronousCalls();
        return connectors;
    }

    /** Tells the sandbox whether the operator is a source, a part of a sink, or asynchronous. */
    public void describe(int node, Operator operator) {
        JobSink sink = sinkByNode.get(node);
        operator.sink = sink == null ? null : sink.index();
        operator.replaceableAs = sink == null ? nameByNode.get(node) : sink.name();
        operator.mayStartThreads = asynchronousNodes.contains(node);
    }

    /** Whether a node belongs to a connector that writes a table. */
    public boolean writesTable(int node) {
        JobSink sink = sinkByNode.get(node);
        return sink != null && SinkNodes.isOfTable(graph.getStreamNode(sink.node()));
    }

    /** Returns the objects that make up a source and its downstream operators, nearest first. */
    public List<Object> partsFrom(int source) throws IOException {
        List<Object> parts = new ArrayList<>();
        for (StreamNode node : Nodes.from(graph.getStreamNode(source), graph).toList()) {
            parts.addAll(Parts.all(node.getOperatorFactory()));
            parts.addAll(Parts.all(node.getTypeSerializerOut()));
        }
        return parts;
    }

    /**
     * Fixes the chain boundaries, because stubs could be chained where the original connectors
     * cannot. Chained sources become chain heads.
     */
    private void pinChains() {
        for (StreamNode node : Nodes.inOrder(graph)) {
            StreamOperatorFactory<?> factory = node.getOperatorFactory();
            ChainingStrategy strategy = factory.getChainingStrategy();
            boolean isHead = node.getInEdges().stream()
                    .noneMatch(edge -> StreamingJobGraphGenerator.isChainable(edge, graph));
            if (strategy == ChainingStrategy.HEAD_WITH_SOURCES
                    || strategy == ChainingStrategy.ALWAYS && isHead) {
                factory.setChainingStrategy(ChainingStrategy.HEAD);
            }
        }
    }

    private List<StreamNode> sourceNodes() {
        return Nodes.inOrder(graph).stream()
                .filter(node -> node.getInEdges().isEmpty())
                .toList();
    }

    /** Gives each source and sink a unique name, and checks that each name in `--replace` exists. */
    private void giveNames() {
        sourceNodes().forEach(node -> nameByNode.put(node.getId(), names.unique(Nodes.name(node))));
        for (SinkNodes sink : SinkNodes.find(graph)) {
            nameByNode.put(sink.writer().getId(), names.unique(sink.name()));
        }
        for (String name : spec.replaced()) {
            if (!nameByNode.containsValue(name)) {
                throw Sandbox.fail(
                        Failure.Kind.UNSUPPORTED,
                        "--replace " + name + ": the job has "
                                + "no source or sink of this name; it has "
                                + String.join(", ", nameByNode.values()));
            }
        }
    }

    private void replaceSources() throws Exception {
        for (StreamNode node : sourceNodes()) {
            Operator operator = new Operator(Nodes.title(node));
            describe(node.getId(), operator);
            Operator previous = Sandbox.switchTo(operator);
            String name = nameByNode.get(node.getId());
            sources.put(node.getId(), new SourceNode(graph, node, name, notes).replace(spec));
            Sandbox.switchTo(previous);
        }
    }

    private void replaceSinks() throws Exception {
        for (SinkNodes found : SinkNodes.find(graph)) {
            String name = nameByNode.get(found.writer().getId());
            JobSink sink = found.replace(sinks.size(), name, spec);
            sinks.add(sink);
            if (sink.transactions() != null) {
                noteTimeout(name, sink.transactions().timeoutMs());
            }
            found.nodes().forEach(node -> sinkByNode.put(node.getId(), sink));
        }
    }

    /** Warns of a transaction timeout that brokers refuse, or that a failover can exceed. */
    private void noteTimeout(String sink, long timeoutMs) {
        String setting = "The sink `" + sink + "` has a transaction.timeout.ms of " + timeoutMs;
        if (timeoutMs > BROKER_MAX_TIMEOUT_MS) {
            notes.add(setting + ": by default a broker refuses more than " + BROKER_MAX_TIMEOUT_MS
                    + ".");
        } else if (timeoutMs <= USUAL_FAILOVER_MS) {
            notes.add(setting + ": a longer outage can lose rows, and a failover can take a"
                    + " minute with Flink's defaults.");
        }
    }

    private void awaitAsynchronousCalls() {
        for (StreamNode node : Nodes.inOrder(graph)) {
            if (node.getOperatorFactory() instanceof AsyncWaitOperatorFactory<?, ?> factory) {
                AwaitedFunction.install(factory);
                asynchronousNodes.add(node.getId());
            }
        }
    }
}
