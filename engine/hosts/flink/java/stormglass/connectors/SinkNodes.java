package stormglass.connectors;

import java.io.File;
import java.util.List;
import org.apache.flink.api.connector.sink2.SupportsCommitter;
import org.apache.flink.core.fs.Path;
import org.apache.flink.streaming.api.graph.StreamEdge;
import org.apache.flink.streaming.api.graph.StreamGraph;
import org.apache.flink.streaming.api.graph.StreamNode;
import org.apache.flink.streaming.api.operators.AbstractStreamOperator;
import org.apache.flink.streaming.api.operators.OneInputStreamOperator;
import org.apache.flink.streaming.runtime.partitioner.KeyGroupStreamPartitioner;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;
import org.apache.flink.table.runtime.keyselector.RowDataKeySelector;
import org.apache.flink.table.runtime.operators.sink.SinkOperator;
import stormglass.sandbox.Reflection;

/**
 * The stream nodes of one sink. They are either replaced by a stub that captures the rows, or
 * prepared to run for real.
 */
record SinkNodes(StreamGraph graph, StreamNode writer) {
    private static final List<String> WRITERS = List.of(
            "SinkWriterOperatorFactory", "StreamSink", "SinkOperator", "AbstractStreamingWriter");
    private static final List<String> PRINTING =
            List.of("PrintSink", "PrintSinkFunction", "RowDataPrintFunction");
    private static final List<String> CAPTURED =
            List.of("DiscardingSink", "CollectSinkFunction", "CollectSink");
    private static final List<String> COMMITTING = List.of(
            "TwoPhaseCommitSinkFunction",
            "StreamingFileSink",
            "AbstractStreamingWriter",
            "JdbcXaSinkFunction");

    /** The Iceberg and Paimon sinks, which consist of ordinary operators. */
    private static final String LAKES = "org.apache.(iceberg|paimon).flink.sink.*";

    static boolean isOfTable(StreamNode node) {
        return isOf(node, LAKES + "|org.apache.flink.connector.jdbc.*");
    }

    private static boolean isOf(StreamNode node, String packages) {
        return Nodes.connector(node).getClass().getName().matches(packages);
    }

    /** Finds all sinks. A writer downstream of another writer belongs to the same sink. */
    static List<SinkNodes> find(StreamGraph graph) {
        List<SinkNodes> found = Nodes.inOrder(graph).stream()
                .filter(node -> isAny(Nodes.operator(node), WRITERS) || isOf(node, LAKES))
                .map(node -> new SinkNodes(graph, node))
                .toList();
        List<StreamNode> followers =
                found.stream().flatMap(sink -> sink.nodes().stream().skip(1)).toList();
        return found.stream().filter(sink -> !followers.contains(sink.writer)).toList();
    }

    /** Returns the writer, the committer, and the nodes of the pre- and post-commit topologies. */
    List<StreamNode> nodes() {
        return Nodes.from(writer, graph).toList();
    }

    /** Replaces a placeholder, discarding, printing or Kafka sink, or one named in `--replace`, with a stub. Any other sink runs for real, with its paths redirected. */
    JobSink replace(int index, String name, Connectors.Spec spec) throws Exception {
        Object sink = Nodes.connector(writer);
        if (sink instanceof Stub.Writing own) {
            capture(own.writer);
            return new JobSink(
                    index, name, writer.getId(), own.kind, own.transactions, null, own.table);
        }
        if (Reflection.isFlinks(sink, "ReducingUpsertSink")) {
            sink = Reflection.read(sink, "wrappedSink");
        }
        JobSink.Kind kind = JobSink.Kind.CAPTURED;
        if (spec.replaced().contains(name) || isAny(sink, CAPTURED)) {
            capture(new Drain());
        } else if (isAny(sink, PRINTING)) {
            kind = JobSink.Kind.PRINTING;
            capture(new Drain());
        } else if (Reflection.isFlinks(sink, "KafkaSink")) {
            kind = kafkaKind(Reflection.read(sink, "deliveryGuarantee"));
            capture(new KafkaCapture.OfSink(sink));
        } else if (Reflection.isFlinks(sink, "FlinkKafkaProducer")) {
            kind = kafkaKind(Reflection.read(sink, "semantic"));
            capture(new KafkaCapture.OfProducer(sink));
        } else {
            boolean commits = sink instanceof SupportsCommitter
                    || isAny(sink, COMMITTING)
                    || isOf(writer, LAKES);
            // A JdbcSink has a committer regardless of its delivery guarantee.
            commits &= !(Reflection.readOrNull(sink, "deliveryGuarantee") instanceof Enum<?> own)
                    || own.name().equals("EXACTLY_ONCE");
            kind = commits ? JobSink.Kind.COMMITTING : JobSink.Kind.WRITING;
            redirectPaths(name);
        }
        Rows rows = new Rows(writer.getTypeSerializersIn()[0], primaryKey(writer));
        var transactions = kind == JobSink.Kind.KAFKA_EXACTLY_ONCE ? transactions(sink) : null;
        return new JobSink(index, name, writer.getId(), kind, transactions, rows, null);
    }

    /**
     * Returns the transaction settings. A FlinkKafkaProducer gets no prefix, because it makes its
     * ids unique with its operator id.
     */
    private static JobSink.Transactions transactions(Object sink) {
        return Reflection.isFlinks(sink, "KafkaSink")
                ? JobSink.Transactions.of(
                        Reflection.read(sink, "kafkaProducerConfig"),
                        Reflection.read(sink, "transactionalIdPrefix"))
                : JobSink.Transactions.of(Reflection.read(sink, "producerConfig"), null);
    }

    /**
     * Names Iceberg and Paimon sinks by format, since their first operator has a generic name such
     * as `Map`.
     */
    String name() {
        return isOf(writer, LAKES)
                ? Nodes.connector(writer).getClass().getName().replaceAll(LAKES, "$1")
                : Nodes.name(writer);
    }

    /** Replaces the writer with `stub`, and the sink's other operators with ones that drop their input. */
    private void capture(Drain stub) throws Exception {
        for (StreamNode node : nodes()) {
            Nodes.setOperator(node, node == writer ? stub : new Drain());
        }
    }

    /** Redirects each path of the sink to a subfolder `name` of the run folder. */
    private void redirectPaths(String name) throws Exception {
        for (StreamNode node : nodes()) {
            Nodes.setFactory(
                    node,
                    Parts.copy(
                            node.getOperatorFactory(),
                            part -> part instanceof Path path
                                    ? new Path(name + "/" + tail(path))
                                    : part));
        }
    }

    /** Strips the working folder, whose name differs between processes. */
    private static String tail(Path path) {
        return path.getPath().replace(new File("").getAbsolutePath(), "").replace("..", "up");
    }

    /** Returns the selector of the sink's primary key, or null. The graph has a table's primary key only if the planner partitions the sink by it. */
    private RowDataKeySelector primaryKey(StreamNode node) {
        StreamEdge input = node.getInEdges().get(0);
        if (input.getPartitioner() instanceof KeyGroupStreamPartitioner<?, ?> hash
                && Reflection.read(hash, "keySelector") instanceof RowDataKeySelector key) {
            return key;
        }
        StreamNode previous = graph.getSourceVertex(input);
        boolean belongsToSink = Nodes.operator(previous)
                .getClass()
                .getPackageName()
                .startsWith(SinkOperator.class.getPackageName());
        return belongsToSink ? primaryKey(previous) : null;
    }

    private static JobSink.Kind kafkaKind(Enum<?> guarantee) {
        return switch (guarantee.name()) {
            case "EXACTLY_ONCE" -> JobSink.Kind.KAFKA_EXACTLY_ONCE;
            case "AT_LEAST_ONCE" -> JobSink.Kind.KAFKA_AT_LEAST_ONCE;
            default -> JobSink.Kind.KAFKA_NO_GUARANTEE;
        };
    }

    private static boolean isAny(Object object, List<String> classes) {
        return classes.stream().anyMatch(name -> Reflection.isFlinks(object, name));
    }

    /**
     * Replaces a sink operator that is not started. The node stays, since operator ids depend on
     * it.
     */
    static class Drain extends AbstractStreamOperator<Object>
            implements OneInputStreamOperator<Object, Object> {
        @Override
        public void processElement(StreamRecord<Object> record) throws Exception {}
    }
}
