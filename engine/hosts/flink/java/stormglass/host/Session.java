package stormglass.host;

import java.util.ArrayList;
import java.util.Base64;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.stream.Stream;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import stormglass.sandbox.FailedCalls;
import stormglass.sandbox.Failure;
import stormglass.sandbox.JobCode;
import stormglass.sandbox.RunFolder;
import stormglass.sandbox.Sandbox;
import stormglass.sql.Lookup;

/**
 * The tasks, workers and snapshots of one simulated run. A Reset request begins a new session.
 *
 * <p>The simulator drives each task with TaskCall requests (see `protocol.rs`). An attempt is superseded once a later attempt of its subtask has started. It may keep running as a zombie, unless the mode fences zombies, in which case its calls are ignored.
 */
final class Session {
    /** The protocol's SessionMode. */
    record Mode(
            boolean usesRocksDb,
            boolean sharesStaticsOfMain,
            boolean isTraced,
            boolean fencesZombies,
            boolean isStepped,
            boolean keepsState,
            FailedCalls.Plan failedCall) {
        static final Mode PLAIN = parse(Main.JSON.createObjectNode());

        static Mode parse(JsonNode request) {
            return new Mode(
                    request.path("uses_rocksdb").asBoolean(),
                    request.path("shares_statics_of_main").asBoolean(),
                    request.path("is_traced").asBoolean(),
                    request.path("fences_zombies").asBoolean(),
                    request.path("is_stepped").asBoolean(),
                    request.path("keeps_state").asBoolean(),
                    request.hasNonNull("failed_call") ? plan(request.get("failed_call")) : null);
        }

        private static FailedCalls.Plan plan(JsonNode plan) {
            return new FailedCalls.Plan(
                    plan.get("how").asText(),
                    plan.get("after_reads").asLong(),
                    plan.get("nth").asLong());
        }
    }

    private record Worker(int job, int number) {}

    /** A subtask on a particular worker. At most one attempt runs in each slot. */
    private record Slot(int job, int worker, int chain, int subtask) {}

    private final Map<Integer, Job> jobs;
    private final Mode mode;
    private final Map<Worker, ClassLoader> loaders = new HashMap<>();
    private final Map<Slot, Task> running = new LinkedHashMap<>();
    /**
     * Superseded attempts. Closing one could flush its output, so they stay open until the next
     * reset.
     */
    private final List<Task> fenced = new ArrayList<>();
    /** The attempt of the newest generation, by chain and subtask. */
    private final Map<List<Integer>, Task> newest = new LinkedHashMap<>();

    private final Map<Long, Task> tasks = new HashMap<>();
    private final Map<Long, Snapshot> snapshots = new LinkedHashMap<>();

    Session(Map<Integer, Job> jobs, Mode mode) {
        this.jobs = jobs;
        this.mode = mode;
        FailedCalls.ONE.begin(mode.failedCall);
        Lookup.clearStored();
        Outlet.KEPT.clear();
        Sandbox.setStepped(mode.isStepped);
        Sandbox.setTraced(mode.isTraced);
    }

    /** Serves a TaskCall. */
    JsonNode call(JsonNode call) throws Exception {
        String action = call.get("action").asText();
        // A lookup table record is stored even if the task that the call names is not running.
        if (action.equals("store")) {
            Lookup.store(SourceInput.parse(call));
            if (!tasks.containsKey(call.get("task").asLong())) {
                return Main.JSON.createObjectNode();
            }
        }
        boolean startsTooLate = mode.fencesZombies && call.path("is_superseded").asBoolean();
        if (action.equals("start") && !startsTooLate) {
            return start(call, Main.JSON.treeToValue(call, Deployment.class)).answer();
        }
        Task task = tasks.get(call.get("task").asLong());
        if (mode.fencesZombies && (task == null || fenced.contains(task))) {
            return Main.JSON.createObjectNode();
        }
        if (task == null) {
            // A replay continues after an exception.
            throw new Failure(Failure.Kind.EXCEPTION, "the task has failed at its start");
        }
        enter(task.setup.job(), call);
        task.delay = call.get("delay").asLong();
        task.enter();
        if (action.equals("resume")) {
            Deployment deployment = Main.JSON.treeToValue(call, Deployment.class);
            task.resume(deployment, snapshots(deployment.restore().snapshots()));
            return task.answer();
        }
        task.fireDueTimers();
        long checkpoint = call.path("checkpoint").asLong();
        switch (action) {
            case "timer", "store" -> {}
            case "read" -> {
                FailedCalls.ONE.countRead(
                        List.of(call.get("topic"), call.get("partition"), call.get("offset")));
                task.read(SourceInput.parse(call));
            }
            case "watermark", "last_watermark" -> task.emitWatermark(!action.equals("watermark"));
            case "end" -> task.endSource();
            case "receive" ->
                task.receive(
                        call.get("gate").asInt(),
                        call.get("subtask").asInt(),
                        Base64.getDecoder().decode(call.get("bytes").asText()));
            case "snapshot" ->
                snapshots.put(call.get("snapshot").asLong(), task.snapshot(checkpoint));
            case "completed" -> task.completed(checkpoint);
            case "aborted" -> task.aborted(checkpoint);
            default -> throw new IllegalArgumentException("unknown action " + action);
        }
        return task.answer();
    }

    /** Returns the numbered snapshots that exist in this session. A shadow run, which replays only the calls that no restore has undone, may lack some. */
    List<Snapshot> snapshots(List<Long> numbers) {
        return Stream.ofNullable(numbers)
                .flatMap(List::stream)
                .map(snapshots::get)
                .filter(Objects::nonNull)
                .toList();
    }

    /**
     * Closes finished tasks, as Flink does when a bounded job ends. A sink may write its last lines
     * only then.
     */
    void closeFinishedTasks() {
        FailedCalls.ONE.disarm();
        for (Task task : newest.values()) {
            if (task.hasEnded() && task.setup.job().isBounded()) {
                Sandbox.enter(task.setup.job().code, Sandbox.now(), 0);
                task.dispose();
            }
        }
    }

    void close() {
        FailedCalls.ONE.disarm();
        for (Task task :
                Stream.concat(fenced.stream(), running.values().stream()).toList()) {
            Sandbox.enter(task.setup.job().code, Sandbox.now(), 0);
            task.dispose();
            Sandbox.leave();
        }
        if (!mode.sharesStaticsOfMain) {
            loaders.values().forEach(JobCode::release);
        }
        Thread.currentThread().setContextClassLoader(Session.class.getClassLoader());
    }

    /** Creates and starts a task attempt, and retires the earlier attempts that it replaces. */
    private Task start(JsonNode call, Deployment place) throws Exception {
        Job job = jobs.get(place.job());
        enter(job, call);
        tasks.remove(call.get("task").asLong());
        Slot slot = new Slot(place.job(), place.worker(), place.chain(), place.subtask());
        // Flink would have cancelled a superseded attempt long ago, so it must not flush now.
        Task old = running.remove(slot);
        if (old != null && old.attempt.isSuperseded) {
            fenced.add(old);
        } else if (old != null) {
            old.dispose();
        }
        // If the mode asks for it, fence the attempts of this subtask on other workers.
        for (Slot other : List.copyOf(running.keySet())) {
            if (mode.fencesZombies && other.chain == slot.chain && other.subtask == slot.subtask) {
                fenced.add(running.remove(other));
            }
        }
        Task task = Task.create(
                new Task.Setup(job, place, mode, loader(job, place), restored(job, place)));
        running.put(slot, task);
        if (old != null && old.isCanceled()) {
            old.attempt.heir = task.attempt;
        }
        if (newest.isEmpty()) {
            RunFolder.restoreFilesOfLoad();
        }
        // A task that starts after its successor is superseded at once. Otherwise it supersedes the
        // newest attempt so far.
        Task superseded = call.path("is_superseded").asBoolean()
                ? task
                : newest.put(List.of(slot.chain, slot.subtask), task);
        if (superseded != null) {
            superseded.attempt.isSuperseded = true;
        }
        task.delay = call.get("delay").asLong();
        task.start();
        tasks.put(call.get("task").asLong(), task);
        return task;
    }

    private static void enter(Job job, JsonNode call) {
        Sandbox.enter(job.code, call.get("now").asLong(), call.get("seed").asLong());
    }

    /** Returns the class loader of the task's worker. Workers that share the static fields of `main` also share one loader. */
    private ClassLoader loader(Job job, Deployment place) throws Exception {
        boolean isShared = mode.sharesStaticsOfMain;
        Worker worker = new Worker(place.job(), isShared ? 0 : place.worker());
        if (!loaders.containsKey(worker)) {
            loaders.put(worker, isShared ? job.newWorkerWithStaticsOfMain() : job.code.newWorker());
        }
        return loaders.get(worker);
    }

    private Restored restored(Job job, Deployment place) {
        Deployment.Restore from = place.restore();
        if (from.snapshot() != null) {
            return Restored.checkpoint(place, snapshots.get(from.snapshot()), snapshots.values());
        }
        return from.snapshots() == null
                ? Restored.nothing(job)
                : Restored.savepoint(job, place, snapshots(from.snapshots()));
    }
}
