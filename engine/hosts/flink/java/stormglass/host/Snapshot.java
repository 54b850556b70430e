package stormglass.host;

import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import org.apache.flink.runtime.checkpoint.OperatorSubtaskState;
import org.apache.flink.runtime.jobgraph.OperatorID;
import stormglass.connectors.LiveSource;

/** The snapshot of one task at a checkpoint: its operators' state and its input position. */
record Snapshot(
        Task.Setup task,
        long checkpoint,
        long time,
        Map<OperatorID, Part> parts,
        Progress progress) {
    /**
     * One operator's state, the state names in it, and the names that the operator has registered.
     */
    record Part(OperatorSubtaskState state, Set<String> names, Set<String> asked) {}

    /** A partition of a topic. */
    record Partition(String topic, int number) {}

    /** The position of a task in its input. */
    static final class Progress {
        final Map<Partition, Long> offsets = new HashMap<>();
        final Set<Integer> endedInputs = new HashSet<>();
        boolean hasEnded;
        /** The position of a source whose own code runs (`LiveSource`); otherwise null. */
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

    /**
     * Returns the size in bytes without sinks, whose state holds paths that differ between
     * processes.
     */
    long size() {
        return chain().nodes().stream()
                .filter(node -> node.sink() == null)
                .mapToLong(node -> parts.get(node.id()).state.getStateSize())
                .sum();
    }
}
