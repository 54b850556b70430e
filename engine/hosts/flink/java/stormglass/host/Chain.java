package stormglass.host;

import java.util.List;
import java.util.stream.IntStream;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.runtime.OperatorIDPair;
import org.apache.flink.runtime.jobgraph.JobVertex;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.apache.flink.runtime.state.KeyGroupRangeAssignment;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.ObjectNode;
import org.apache.flink.streaming.api.graph.StreamNode;
import stormglass.connectors.JobSource;
import stormglass.sandbox.Keys;
import stormglass.sandbox.Reflection;

/**
 * An operator chain: the operators that run in one task, head first. `source` is null if the chain
 * has inputs.
 */
record Chain(String name, JobVertex vertex, List<Node> nodes, List<Edge> inputs, JobSource source) {
    static final int DEFAULT_PARALLELISM = 2;

    /** An operator. `fedBy` is the index of its predecessor in the chain, or null for the head. `sink` is the index of the sink that it is a part of, or null. */
    record Node(StreamNode stream, OperatorIDPair ids, Origin origin, Integer fedBy, Integer sink) {
        OperatorID id() {
            return ids.getGeneratedOperatorID();
        }

        String label() {
            return origin.label();
        }
    }

    int parallelism() {
        return vertex.getParallelism() > 0 ? vertex.getParallelism() : DEFAULT_PARALLELISM;
    }

    int maxParallelism() {
        return vertex.getMaxParallelism() > 0
                ? vertex.getMaxParallelism()
                : KeyGroupRangeAssignment.computeDefaultMaxParallelism(parallelism());
    }

    Node node(OperatorID id) {
        return nodes.stream().filter(node -> node.id().equals(id)).findFirst().orElseThrow();
    }

    /** The index of the operator of a stream node, or -1. */
    int indexOf(int streamNode) {
        return nodes.stream().map(node -> node.stream.getId()).toList().indexOf(streamNode);
    }

    /** Writes the description of this chain for the simulator into `chain`. */
    void describe(ObjectNode chain) {
        chain.put("name", name)
                .put("parallelism", parallelism())
                .put("max_parallelism", maxParallelism())
                .put("is_rescalable", parallelism() > 1)
                .putPOJO("inputs", inputs.stream().map(Edge::from).toList());
        for (Node node : nodes) {
            TypeSerializer<?> key = node.stream.getStateKeySerializer();
            Object factory = node.stream.getOperatorFactory();
            boolean retries = Reflection.isFlinks(factory, "AsyncWaitOperatorFactory")
                    && !Reflection.isFlinks(
                            Reflection.read(factory, "asyncRetryStrategy"), "NoRetryStrategy");
            chain.withArray("operators")
                    .addObject()
                    .put("label", node.label())
                    .put("fed_by", node.fedBy)
                    .put("is_keyed", key != null)
                    .put("retries_calls", retries)
                    .put("compacts_files", Reflection.isFlinks(factory, "CompactorOperatorFactory"))
                    .put("unstable_key", key == null ? null : Keys.unstablePart(key));
        }
        if (source != null) {
            chain.putObject("source")
                    .put("name", source.name())
                    .putPOJO("topics", source.topics())
                    .putPOJO("recorded", source.recorded())
                    .put("has_moving_start", source.hasMovingStart())
                    .put("is_endless", source.isEndless())
                    .put("is_stub", source.isStub())
                    .put("awaits_partitions", source.awaitsPartitions())
                    .put("is_truncated", source.isTruncated());
        }
    }

    /** An exchange between the chains with the indexes `from` and `to`. `gate` is its index among the receiving chain's inputs. `input` is the input of the receiving operator, from 0. */
    record Edge(int from, int to, int gate, int input, boolean isPointwise) {
        int[] receivers(int sender, int[] parallelism) {
            return IntStream.range(0, parallelism[to])
                    .filter(receiver -> joins(sender, receiver, parallelism))
                    .toArray();
        }

        int[] senders(int receiver, int[] parallelism) {
            return IntStream.range(0, parallelism[from])
                    .filter(sender -> joins(sender, receiver, parallelism))
                    .toArray();
        }

        /** Whether a channel connects two subtasks. On a pointwise edge, each receiver has a contiguous range of at least one sender. */
        private boolean joins(int sender, int receiver, int[] parallelism) {
            int first = receiver * parallelism[from] / parallelism[to];
            int next = (receiver + 1) * parallelism[from] / parallelism[to];
            return !isPointwise || sender == first || first < sender && sender < next;
        }
    }
}
