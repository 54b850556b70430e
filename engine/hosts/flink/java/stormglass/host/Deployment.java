package stormglass.host;

import java.util.List;
import stormglass.connectors.SourceFeed;

/**
 * Describes a task attempt to start: its chain, subtask and state (`TaskDeployment` in
 * `protocol.rs`).
 */
record Deployment(
        int job,
        int chain,
        int subtask,
        int[] parallelism,
        int attempt,
        int worker,
        Restore restore,
        List<SourceFeed.Split> splits) {
    /** The protocol's RestoreFrom: one `snapshot` of a checkpoint, or those of a savepoint. */
    record Restore(Long snapshot, List<Long> snapshots) {}

    /** Returns a deployment for a temporary task that belongs to no session. */
    static Deployment scratch(int chain, int subtask, int[] parallelism) {
        return new Deployment(0, chain, subtask, parallelism, 0, 0, null, List.of());
    }

    int subtasks() {
        return parallelism[chain];
    }
}
