package stormglass.connectors;

import java.util.Comparator;
import java.util.List;
import java.util.Set;
import java.util.stream.Stream;
import org.apache.flink.streaming.api.graph.StreamGraph;
import org.apache.flink.streaming.api.graph.StreamNode;
import org.apache.flink.streaming.api.operators.AbstractUdfStreamOperator;
import org.apache.flink.streaming.api.operators.SimpleOperatorFactory;
import org.apache.flink.streaming.api.operators.SourceOperatorFactory;
import org.apache.flink.streaming.api.operators.StreamOperator;
import org.apache.flink.streaming.api.operators.StreamOperatorFactory;
import org.apache.flink.streaming.runtime.operators.sink.SinkWriterOperatorFactory;
import stormglass.sandbox.Reflection;

/** Helpers that read and modify the nodes of a StreamGraph. */
final class Nodes {
    private Nodes() {}

    static List<StreamNode> inOrder(StreamGraph graph) {
        return graph.getStreamNodes().stream()
                .sorted(Comparator.comparing(StreamNode::getId))
                .toList();
    }

    /** Returns the node and all nodes downstream of it. */
    static Stream<StreamNode> from(StreamNode node, StreamGraph graph) {
        return Stream.concat(
                        Stream.of(node),
                        node.getOutEdges().stream()
                                .flatMap(edge -> from(graph.getTargetVertex(edge), graph)))
                .distinct();
    }

    /** The Source, Sink or function that the node runs, or else its operator or factory. */
    static Object connector(StreamNode node) {
        StreamOperatorFactory<?> factory = node.getOperatorFactory();
        if (factory instanceof SourceOperatorFactory) {
            return Reflection.read(factory, "source");
        }
        if (factory instanceof SinkWriterOperatorFactory<?, ?> writer) {
            return writer.getSink();
        }
        return operator(node) instanceof AbstractUdfStreamOperator<?, ?> operator
                ? operator.getUserFunction()
                : operator(node);
    }

    /** Returns the node's operator, or its factory if the operator is only created in the task. */
    static Object operator(StreamNode node) {
        return node.getOperatorFactory() instanceof SimpleOperatorFactory<?> simple
                ? simple.getOperator()
                : node.getOperatorFactory();
    }

    /** Flink's name without the planner's numbers, which depend on earlier jobs. */
    static String title(StreamNode node) {
        return node.getOperatorName().replaceAll("\\[\\d+]|\\$\\d+", "");
    }

    /** The name that the user or Flink has given, or else that of the connector's class. */
    static String name(StreamNode node) {
        String given = title(node)
                .replaceAll("^(Source|Sink): |: Writer$|default_catalog.default_database.", "");
        if (given.startsWith("Print to Std.")) {
            return "print";
        }
        String type = connector(node).getClass().getSimpleName();
        boolean isDefault = Set.of("Custom Source", "Unnamed", "Sink", "Writer").contains(given);
        return isDefault ? type.replaceAll("\\$\\$Lambda.*", "") : given;
    }

    static void setOperator(StreamNode node, StreamOperator<?> operator) throws Exception {
        setFactory(node, SimpleOperatorFactory.of(operator));
    }

    /** Replaces the node's operator factory, and keeps its chaining strategy. */
    static void setFactory(StreamNode node, StreamOperatorFactory<?> factory) throws Exception {
        factory.setChainingStrategy(node.getOperatorFactory().getChainingStrategy());
        Reflection.write(node, "operatorFactory", factory);
    }
}
