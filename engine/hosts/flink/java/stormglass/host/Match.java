package stormglass.host;

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.BinaryOperator;
import java.util.stream.Collectors;
import org.apache.flink.runtime.checkpoint.SubTaskInitializationMetricsBuilder;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.ArrayNode;
import org.apache.flink.util.InstantiationUtil;
import stormglass.sandbox.CodeScan;
import stormglass.sandbox.Failure;
import stormglass.sandbox.Fields;
import stormglass.sandbox.Sandbox;

/**
 * Checks savepoint compatibility: restores the savepoint in temporary tasks of the new job, and
 * reports a status for each state.
 *
 * <p>An operator claims the savepoint's state that has its id, and "asks for" a state when it
 * registers the state's name with its backend.
 */
final class Match {
    /** The protocol's RestoreStatus, the most severe last. */
    private enum RestoreStatus {
        NEW,
        UNUSED,
        UNKNOWN,
        KEPT,
        UNCLAIMED,
        INCOMPATIBLE
    }

    private record Subject(String operator, OperatorID id, String state) {}

    private record Finding(RestoreStatus status, String reason) {}

    private final Job job;
    private final List<Snapshot> savepoint;
    /** The snapshots that the new job has taken, if it has run. */
    private final List<Snapshot> later;

    private final Map<Subject, Finding> findings = new LinkedHashMap<>();
    private final Map<Subject, List<String>> contents = new HashMap<>();

    Match(Job job, List<Snapshot> savepoint, List<Snapshot> later) {
        this.job = job;
        this.savepoint = savepoint;
        this.later = later;
    }

    JsonNode statuses() throws Exception {
        Sandbox.enter(job.code, savepoint.get(0).time(), 0);
        findUnclaimed();
        ClassLoader loader = job.code.newWorker();
        int[] parallelism = job.chains.stream().mapToInt(Chain::parallelism).toArray();
        for (int chain = 0; chain < parallelism.length; chain++) {
            for (int subtask = 0; subtask < parallelism[chain]; subtask++) {
                restore(Deployment.scratch(chain, subtask, parallelism), loader);
            }
        }
        ArrayNode statuses = Main.JSON.createArrayNode();
        findings.forEach((subject, finding) -> statuses.addObject()
                .put("operator", subject.operator)
                .put("state", subject.state)
                .put("id", subject.id.toString())
                .putPOJO("contents", contents.getOrDefault(subject, List.of()))
                .put("status", Main.nameOf(finding.status))
                .put("reason", finding.reason));
        return statuses;
    }

    /** Reports the states of old operators whose id no operator of the new job has. */
    private void findUnclaimed() {
        List<OperatorID> claimed = job.chains.stream()
                .flatMap(chain -> chain.nodes().stream())
                .map(node -> Restored.claimedId(node, savepoint))
                .toList();
        for (Snapshot snapshot : savepoint) {
            for (Chain.Node old : snapshot.chain().nodes()) {
                String uid = old.stream().getTransformationUID();
                String reason = uid == null
                        ? "it has no uid, and its generated id changes with the graph"
                        : "no operator of the new job has the uid " + uid;
                if (!claimed.contains(old.id())) {
                    snapshot.parts()
                            .get(old.id())
                            .names()
                            .forEach(name -> note(old, name, RestoreStatus.UNCLAIMED, reason));
                }
            }
        }
    }

    private void restore(Deployment place, ClassLoader loader) throws Exception {
        Restored restored;
        try {
            restored = Restored.savepoint(job, place, savepoint);
        } catch (IllegalStateException refusal) {
            for (Chain.Node node : job.chains.get(place.chain()).nodes()) {
                oldNames(node)
                        .forEach(name ->
                                note(node, name, RestoreStatus.INCOMPATIBLE, refusal.getMessage()));
            }
            return;
        }
        Task task = Task.create(new Task.Setup(job, place, Session.Mode.PLAIN, loader, restored));
        try {
            for (Stage stage : task.startWithOperatorsOff()) {
                examine(task, stage);
            }
        } finally {
            task.dispose();
        }
    }

    /** Opens one restored operator, and records the status of each of its old and new states. */
    private void examine(Task task, Stage stage) throws Exception {
        Chain.Node node = stage.node;
        Set<String> old = oldNames(node);
        if (node.sink() != null) {
            // Opening a sink here would commit.
            old.forEach(name -> noteUnasked(node, name, true));
            return;
        }
        try {
            stage.run(() -> open(task, stage));
        } catch (Exception | LinkageError thrown) {
            // Suspect the states that were not registered before the failure, or else all of them.
            if (!stage.states().askedNames().containsAll(old)) {
                old.removeAll(stage.states().askedNames());
            }
            if (old.isEmpty() || Failures.from(thrown).kind != Failure.Kind.EXCEPTION) {
                throw thrown;
            }
            note(
                    node,
                    String.join(" or ", old),
                    RestoreStatus.INCOMPATIBLE,
                    Failures.rootCause(thrown));
            return;
        }
        stage.states().contents().forEach((name, values) -> contents.computeIfAbsent(
                        new Subject(node.label(), node.id(), name), absent -> new ArrayList<>())
                .addAll(values));
        Set<String> asked = stage.states().askedNames();
        for (String name : old) {
            if (asked.remove(name)) {
                note(node, name, RestoreStatus.KEPT, "each entry was restored");
            } else {
                noteUnasked(node, name, mayAskLater(stage, name));
            }
        }
        asked.forEach(
                name -> note(node, name, RestoreStatus.NEW, "the savepoint does not have it"));
    }

    /**
     * Opens the operator. The heap backend deserializes every entry on restore, and the new
     * serializer must be able to write it.
     */
    private static void open(Task task, Stage stage) throws Exception {
        stage.operator.initializeState(
                task.createStreamTaskStateInitializer(new SubTaskInitializationMetricsBuilder(0)));
        stage.operator.open();
        stage.states().serializeEachValue();
    }

    /** Sets the status of a state that the operator did not register at its start. */
    private void noteUnasked(Chain.Node node, String name, boolean mayAskLater) {
        if (Restored.holders(node.id(), later).stream()
                .anyMatch(snapshot -> snapshot.parts().get(node.id()).asked().contains(name))) {
            note(node, name, RestoreStatus.KEPT, "the new operator registered it while running");
        } else if (mayAskLater) {
            note(
                    node,
                    name,
                    RestoreStatus.UNKNOWN,
                    "the new operator may register it, but has not so far");
        } else {
            note(node, name, RestoreStatus.UNUSED, "the new operator never registers it");
        }
    }

    /**
     * Whether the operator may register the state later. Flink's built-in operators and triggers
     * hold their state names in serialized fields.
     */
    private static boolean mayAskLater(Stage stage, String name) throws IOException {
        Object factory = stage.node.stream().getOperatorFactory();
        // The magic number and version that start each Java serialization stream, in bytes.
        int streamHeader = 4;
        return Fields.functionsOf(stage.operator).stream().anyMatch(CodeScan::asksForStateLater)
                || serialized(factory).contains(serialized(name).substring(streamHeader));
    }

    private static String serialized(Object value) throws IOException {
        return new String(InstantiationUtil.serializeObject(value), StandardCharsets.ISO_8859_1);
    }

    /** Returns the names of the states that the savepoint holds for an operator. */
    private Set<String> oldNames(Chain.Node node) {
        OperatorID id = Restored.claimedId(node, savepoint);
        return Restored.holders(id, savepoint).stream()
                .flatMap(snapshot -> snapshot.parts().get(id).names().stream())
                .collect(Collectors.toCollection(TreeSet::new));
    }

    /** Records the status of a state. The most severe status among the subtasks is kept. */
    private void note(Chain.Node node, String state, RestoreStatus status, String reason) {
        findings.merge(
                new Subject(node.label(), node.id(), state),
                new Finding(status, reason),
                BinaryOperator.maxBy(Comparator.comparing(Finding::status)));
    }
}
