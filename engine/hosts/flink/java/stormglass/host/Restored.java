package stormglass.host;

import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.function.Function;
import org.apache.flink.runtime.checkpoint.OperatorSubtaskState;
import org.apache.flink.runtime.checkpoint.PrioritizedOperatorSubtaskState;
import org.apache.flink.runtime.checkpoint.RoundRobinOperatorStateRepartitioner;
import org.apache.flink.runtime.checkpoint.StateAssignmentOperation;
import org.apache.flink.runtime.checkpoint.StateObjectCollection;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.apache.flink.runtime.state.KeyGroupRange;
import org.apache.flink.runtime.state.KeyGroupRangeAssignment;
import org.apache.flink.runtime.state.KeyedStateHandle;
import org.apache.flink.runtime.state.OperatorStateHandle;
import org.apache.flink.runtime.state.OperatorStreamStateHandle;
import stormglass.host.Chain.Edge;
import stormglass.host.Snapshot.Progress;

/**
 * The state that a task is restored from, redistributed as by StateAssignmentOperation and
 * RoundRobinOperatorStateRepartitioner of Flink 1.20 and 2.3. `keyGroups` is the maximum
 * parallelism of each chain. `checkpoint` is null without a restore.
 *
 * <p>A chain is a JobVertex. `place` identifies the subtask that is being restored, and `progress`
 * is its position in the input.
 */
record Restored(
        int[] keyGroups,
        Long checkpoint,
        Map<OperatorID, OperatorSubtaskState> states,
        Progress progress) {
    static Restored nothing(Job job) {
        int[] keyGroups = job.chains.stream().mapToInt(Chain::maxParallelism).toArray();
        return new Restored(keyGroups, null, Map.of(), new Progress());
    }

    /** Restores from the task's `own` snapshot. Union state also needs its sibling subtasks'. */
    static Restored checkpoint(Deployment place, Snapshot own, Collection<Snapshot> all) {
        List<Snapshot> siblings =
                new ArrayList<>(all.stream().filter(own::isSiblingOf).toList());
        siblings.add(own);
        var states = deal(own.chain(), place, own.keyGroups(), siblings);
        int[] keyGroups = own.task().restored().keyGroups();
        return new Restored(keyGroups, own.checkpoint(), states, own.progress().copy());
    }

    static Restored savepoint(Job job, Deployment place, List<Snapshot> all) {
        Chain chain = job.chains.get(place.chain());
        int[] keyGroups =
                job.chains.stream().mapToInt(each -> keyGroups(each, all)).toArray();
        long id = all.get(0).checkpoint();
        var states = deal(chain, place, keyGroups[place.chain()], all);
        return new Restored(keyGroups, id, states, progress(job, chain, all));
    }

    PrioritizedOperatorSubtaskState stateOf(OperatorID operator) {
        if (states.isEmpty()) {
            return PrioritizedOperatorSubtaskState.emptyNotRestored();
        }
        OperatorSubtaskState state = states.get(operator);
        return state == null
                ? PrioritizedOperatorSubtaskState.empty(checkpoint)
                : new PrioritizedOperatorSubtaskState.Builder(state, List.of(), checkpoint).build();
    }

    /**
     * Returns the id under which an operator finds its state. The id from `setUidHash` takes
     * precedence.
     */
    static OperatorID claimedId(Chain.Node node, List<Snapshot> all) {
        return node.ids()
                .getUserDefinedOperatorID()
                .filter(id -> !holders(id, all).isEmpty())
                .orElse(node.id());
    }

    /** Returns the snapshots that contain the operator with this id. */
    static List<Snapshot> holders(OperatorID id, List<Snapshot> all) {
        return all.stream().filter(snapshot -> snapshot.parts().containsKey(id)).toList();
    }

    /**
     * Merges the offsets of all old subtasks. An input has ended if it has ended in all of them.
     */
    static Progress progress(Job job, Chain chain, List<Snapshot> all) {
        List<Snapshot> old = holders(claimedId(chain.nodes().get(0), all), all);
        if (old.isEmpty() && chain.source() != null) {
            // The simulated topic readers find their offsets by chain name.
            old = all.stream()
                    .filter(each -> each.chain().name().equals(chain.name()))
                    .toList();
        }
        Progress progress = new Progress();
        old.forEach(snapshot -> snapshot.progress()
                .offsets
                .forEach((partition, offset) ->
                        progress.offsets.merge(partition, offset, Math::max)));
        if (old.isEmpty()) {
            return progress;
        }
        old.stream()
                .map(snapshot -> snapshot.progress().position)
                .filter(Objects::nonNull)
                .forEach(position -> progress.position = position.inSavepoint());
        progress.hasEnded = old.stream().allMatch(snapshot -> snapshot.progress().hasEnded);
        progress.endedInputs.addAll(old.get(0).progress().endedInputs);
        // An input stays ended only if every chain that feeds it in the new job has ended too.
        for (Edge edge : chain.inputs()) {
            if (progress.endedInputs.contains(edge.input())
                    && !progress(job, job.chains.get(edge.from()), all).hasEnded) {
                progress.endedInputs.remove(edge.input());
            }
            progress.hasEnded &= progress.endedInputs.contains(edge.input());
        }
        return progress;
    }

    /** Returns a chain's maximum parallelism: the configured one, or else the savepoint's. */
    private static int keyGroups(Chain chain, List<Snapshot> all) {
        if (chain.vertex().getMaxParallelism() > 0) {
            return chain.maxParallelism();
        }
        return chain.nodes().stream()
                .flatMap(node -> holders(claimedId(node, all), all).stream())
                .mapToInt(Snapshot::keyGroups)
                .max()
                .orElse(chain.maxParallelism());
    }

    /** Returns the state that one subtask gets for each operator of its chain. */
    private static Map<OperatorID, OperatorSubtaskState> deal(
            Chain chain, Deployment place, int keyGroups, List<Snapshot> all) {
        Map<OperatorID, OperatorSubtaskState> states = new HashMap<>();
        for (Chain.Node node : chain.nodes()) {
            OperatorID id = claimedId(node, all);
            List<Snapshot> holders = holders(id, all);
            List<OperatorSubtaskState> old = bySubtask(id, holders);
            if (old.stream().noneMatch(OperatorSubtaskState::hasState)) {
                continue;
            }
            if (holders.get(0).keyGroups() != keyGroups) {
                throw new IllegalStateException("The maximum parallelism of " + node.label()
                        + " is " + keyGroups + ", but " + holders.get(0).keyGroups()
                        + " in the savepoint. Flink cannot change it: set the old value.");
            }
            states.put(node.id(), share(old, place, keyGroups));
        }
        return states;
    }

    /**
     * Returns an operator's old states by subtask. Of two snapshots of a subtask, the later one
     * counts.
     */
    private static List<OperatorSubtaskState> bySubtask(OperatorID id, List<Snapshot> holders) {
        int count = holders.isEmpty() ? 0 : holders.get(0).deployment().subtasks();
        List<OperatorSubtaskState> states = new ArrayList<>(
                Collections.nCopies(count, OperatorSubtaskState.builder().build()));
        holders.forEach(old ->
                states.set(old.deployment().subtask(), old.parts().get(id).state()));
        return states;
    }

    /** Returns one new subtask's share of the states of all old subtasks. */
    private static OperatorSubtaskState share(
            List<OperatorSubtaskState> old, Deployment place, int keyGroups) {
        KeyGroupRange range = KeyGroupRangeAssignment.computeKeyGroupRangeForOperatorIndex(
                keyGroups, place.subtasks(), place.subtask());
        return OperatorSubtaskState.builder()
                .setManagedKeyedState(keyed(old, OperatorSubtaskState::getManagedKeyedState, range))
                .setRawKeyedState(keyed(old, OperatorSubtaskState::getRawKeyedState, range))
                .setManagedOperatorState(
                        lists(old, OperatorSubtaskState::getManagedOperatorState, place))
                .setRawOperatorState(lists(old, OperatorSubtaskState::getRawOperatorState, place))
                .build();
    }

    private static StateObjectCollection<KeyedStateHandle> keyed(
            List<OperatorSubtaskState> old,
            Function<OperatorSubtaskState, Collection<KeyedStateHandle>> kind,
            KeyGroupRange range) {
        List<KeyedStateHandle> own = new ArrayList<>();
        for (OperatorSubtaskState state : old) {
            StateAssignmentOperation.extractIntersectingState(kind.apply(state), range, own);
        }
        return new StateObjectCollection<>(own);
    }

    private static StateObjectCollection<OperatorStateHandle> lists(
            List<OperatorSubtaskState> old,
            Function<OperatorSubtaskState, Collection<OperatorStateHandle>> kind,
            Deployment place) {
        List<List<OperatorStateHandle>> handles =
                old.stream().map(kind).map(List::copyOf).toList();
        if (handles.stream().allMatch(List::isEmpty)) {
            return StateObjectCollection.empty();
        }
        List<OperatorStateHandle> own =
                new ArrayList<>(RoundRobinOperatorStateRepartitioner.INSTANCE
                        .repartitionState(copies(handles), old.size(), place.subtasks())
                        .get(place.subtask()));
        // Flink orders them by the hashes of their random names.
        List<?> files = handles.stream()
                .flatMap(List::stream)
                .map(OperatorStateHandle::getDelegateStateHandle)
                .toList();
        own.sort(Comparator.comparingInt(
                stateHandle -> files.indexOf(stateHandle.getDelegateStateHandle())));
        return new StateObjectCollection<>(own);
    }

    /** Copies the handles, because Flink's repartitioner modifies its arguments. */
    private static List<List<OperatorStateHandle>> copies(List<List<OperatorStateHandle>> handles) {
        Function<OperatorStateHandle, OperatorStateHandle> copy =
                handle -> new OperatorStreamStateHandle(
                        new HashMap<>(handle.getStateNameToPartitionOffsets()),
                        handle.getDelegateStateHandle());
        return handles.stream()
                .map(subtask -> subtask.stream().map(copy).toList())
                .toList();
    }
}
