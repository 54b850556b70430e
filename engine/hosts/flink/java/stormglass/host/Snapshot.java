package stormglass.host;

import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import org.apache.flink.runtime.checkpoint.OperatorSubtaskState;
import org.apache.flink.runtime.jobgraph.OperatorID;
import stormglass.connectors.LiveSource;

/** The snapshot of a task. */
record Snapshot(
        Task.Setup task,
        long checkpoint,
        long time,
        Map<OperatorID, Part> parts,
        Progress progress) {
    /** The state of an operator, the names in it, and those that it has asked for. */
    record Part(OperatorSubtaskState state, Set<String> names, Set<String> asked) {}

    /** A partition of a topic. */
    record Partition(String topic, int number) {}

    /** How far a task has come in its input. */
    static final class Progress {
        final Map<Partition, Long> offsets = new HashMap<>();
        final Set<Integer> endedInputs = new HashSet<>();
        boolean hasEnded;
        /** Null unless a source runs for real. */
        LiveSource.Position position;

        Progress copy() {
            Progress copy = new Progress();
            copy.offsets.putAll(offsets);
            copy.endedInputs.addAll(endedInputs);
            copy.hasEnded = hasEnded;
            copy.position = position;
            return copy;
        }
    }

    Chain chain() {
        return task.chain();
    }

    Deployment deployment() {
        return task.deployment();
    }

    int keyGroups() {
        return task.keyGroups();
    }

    /** Whether both are of the same chain and checkpoint. */
    boolean isSiblingOf(Snapshot other) {
        return chain() == other.chain()
                && checkpoint == other.checkpoint
                && deployment().subtasks() == other.deployment().subtasks();
    }

    /** Leaves out sinks, whose state has paths that differ between processes. */
    long size() {
        return chain().nodes().stream()
                .filter(node -> node.sink() == null)
                .mapToLong(node -> parts.get(node.id()).state.getStateSize())
                .sum();
    }
}
