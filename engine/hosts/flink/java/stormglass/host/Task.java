package stormglass.host;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ExecutorService;
import java.util.function.Consumer;
import org.apache.flink.runtime.checkpoint.SubTaskInitializationMetricsBuilder;
import org.apache.flink.runtime.io.network.api.StopMode;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.apache.flink.runtime.state.KeyGroupRangeAssignment;
import org.apache.flink.runtime.state.StateBackend;
import org.apache.flink.runtime.state.ttl.TtlTimeProvider;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.streaming.api.operators.InternalTimeServiceManagerImpl;
import org.apache.flink.streaming.api.operators.Output;
import org.apache.flink.streaming.api.operators.StreamOperator;
import org.apache.flink.streaming.api.operators.StreamTaskStateInitializer;
import org.apache.flink.streaming.api.operators.StreamTaskStateInitializerImpl;
import org.apache.flink.streaming.api.watermark.Watermark;
import org.apache.flink.streaming.runtime.io.RecordWriterOutput;
import org.apache.flink.streaming.runtime.tasks.StreamOperatorWrapper;
import org.apache.flink.streaming.runtime.tasks.StreamTask;
import org.apache.flink.streaming.runtime.tasks.StreamTaskActionExecutor;
import org.apache.flink.streaming.runtime.tasks.mailbox.MailboxDefaultAction;
import org.apache.flink.util.IOUtils;
import org.apache.flink.util.concurrent.Executors;
import stormglass.connectors.LiveSource;
import stormglass.connectors.SourceFeed;
import stormglass.connectors.SourceRecord;
import stormglass.host.Snapshot.Progress;
import stormglass.sandbox.Influence;
import stormglass.sandbox.Operator;
import stormglass.sandbox.Reflection;
import stormglass.sandbox.Sandbox;
import stormglass.sandbox.ThreadScheduler;

/**
 * One execution attempt of a subtask: Flink's StreamTask and operator chain, run without their own
 * thread or a network.
 *
 * <p>The simulator calls the task through {@link Session}, and gets its effects back from `answer`. A Stage wraps one operator of the chain, and an Outlet captures the elements for one outgoing edge. A shadow task belongs to a replay in which tasks are resumed with their objects instead of being restored.
 */
final class Task extends StreamTask<Object, StreamOperator<Object>> {
    /** How long after the end of the sample the timers of an unbounded job still fire. */
    private static final long EPILOGUE_MS = 86_400_000;

    /** Everything that is needed to create a task. */
    record Setup(
            Job job,
            Deployment deployment,
            Session.Mode mode,
            ClassLoader loader,
            Restored restored) {
        Chain chain() {
            return job.chains.get(deployment.chain());
        }

        int keyGroups() {
            return restored.keyGroups()[deployment.chain()];
        }
    }

    final Setup setup;
    final Effects effects;
    final Operator.Attempt attempt = new Operator.Attempt();
    private final Scheduler scheduler;
    private final List<Outlet> outlets;
    private final StateBackend backend;
    private final List<Stage> stages = new ArrayList<>();
    /** The initial deployment, followed by one for each time that the task was resumed. */
    private final List<Deployment> places = new ArrayList<>();
    /** The `delay` of the last TaskCall: the milliseconds of the clock that have passed in outages and pauses. */
    long delay;

    private Progress progress;
    private Inputs inputs;
    private SourceInput source;
    private long lastSnapshot;
    private long lastCompleted = -1;
    private boolean areOperatorsOff;

    private Task(Setup setup, Scheduler scheduler, List<Outlet> outlets, Effects effects)
            throws Exception {
        super(
                Environments.create(setup, outlets),
                scheduler.timerService(),
                (thread, thrown) -> Failures.failTask(thrown),
                StreamTaskActionExecutor.IMMEDIATE,
                scheduler);
        this.setup = setup;
        this.scheduler = scheduler;
        this.outlets = outlets;
        this.effects = effects;
        backend = Backends.create(setup.mode);
        progress = setup.restored.progress();
        lastSnapshot = Objects.requireNonNullElse(setup.restored.checkpoint(), 0L);
        Reflection.<ExecutorService>read(this, "channelIOExecutor").shutdown();
        Reflection.write(this, "channelIOExecutor", Executors.newDirectExecutorService());
    }

    static Task create(Setup setup) throws Exception {
        Thread.currentThread().setContextClassLoader(setup.loader);
        Effects effects = new Effects(setup.mode);
        int[] keyGroups = setup.restored.keyGroups();
        List<Outlet> outlets = setup.job.outputs(setup.chain()).stream()
                .map(edge -> new Outlet(edge, setup.deployment, keyGroups[edge.to()], effects))
                .toList();
        return new Task(setup, new Scheduler(), outlets, effects);
    }

    void start() throws Exception {
        restore();
        enter();
        stages.forEach(Stage::opened);
        if (effects.isTraced) {
            head().states().onKey(effects::keySelected);
            stages.forEach(Stage::traceFields);
        }
        connect(setup.deployment);
    }

    /** Builds the operator chain without initializing or opening its operators. */
    List<Stage> startWithOperatorsOff() throws Exception {
        areOperatorsOff = true;
        restore();
        return stages;
    }

    /**
     * Continues a shadow task with its objects instead of restoring it. `savepoint` is empty if the
     * task would be restored from its own last snapshot.
     */
    void resume(Deployment place, List<Snapshot> savepoint) throws Exception {
        Reflection.write(getEnvironment().getTaskInfo(), "attemptNumber", place.attempt());
        boolean hadEnded = progress.hasEnded;
        if (!savepoint.isEmpty()) {
            progress = Restored.progress(setup.job, setup.chain(), savepoint);
        }
        for (Stage stage : stages) {
            if (hadEnded && !progress.hasEnded) {
                stage.undoFinish();
            }
            stage.eventTime.forget(scheduler);
            stage.drawnFields.forget();
            stage.keepTimers(key -> isKeyOf(place, key));
        }
        if (effects.isTraced) {
            stages.forEach(Stage::traceFields);
            stages.forEach(Stage::traceAlteredStates);
        }
        connect(place);
    }

    /** Switches the current thread to this task's class loader and head operator. */
    void enter() {
        Thread.currentThread().setContextClassLoader(setup.loader);
        Sandbox.switchTo(head().identity);
    }

    void fireDueTimers() throws Exception {
        if (!progress.hasEnded) {
            ThreadScheduler.runUntil(Sandbox.now());
            scheduler.fireDueTimers();
        }
        effects.forgetKey();
    }

    void read(SourceRecord record) throws Exception {
        source.read(record);
        endIfExhausted();
    }

    void emitWatermark(boolean isLast) {
        if (mainOperator instanceof SourceFeed feed && !progress.hasEnded) {
            if (isLast) {
                feed.end();
            } else {
                feed.emitWatermark();
            }
        }
    }

    void endSource() throws Exception {
        source.close();
        endIfExhausted();
    }

    void receive(int gate, int subtask, byte[] bytes) throws Exception {
        inputs.receive(gate, subtask, bytes);
    }

    void endInput(int input) throws Exception {
        if (progress.endedInputs.add(input)) {
            operatorChain.endInput(input + 1);
        }
        endIfExhausted();
    }

    Snapshot snapshot(long checkpoint) throws Exception {
        if (!progress.hasEnded) {
            operatorChain.prepareSnapshotPreBarrier(checkpoint);
        } else {
            for (Stage stage : stages) {
                stage.prepareAfterEnd(checkpoint);
            }
        }
        if (mainOperator instanceof SourceFeed feed && feed.decoder instanceof LiveSource live) {
            progress.position = live.snapshot(checkpoint);
        }
        lastSnapshot = checkpoint;
        effects.passBarrier();
        Map<OperatorID, Snapshot.Part> parts = new HashMap<>();
        // From the tail to the head, as in RegularOperatorChain of Flink 1.20 and 2.3.
        for (int index = stages.size() - 1; index >= 0; index--) {
            Stage at = stages.get(index);
            at.run(() -> parts.put(at.node.id(), at.snapshot(checkpoint)));
        }
        Snapshot snapshot = new Snapshot(setup, checkpoint, Sandbox.now(), parts, progress.copy());
        // Report the snapshot's size, the shortest state TTL, and the time until the next keyed
        // processing-time timer.
        effects.put("size", snapshot.size());
        effects.put(
                "ttl",
                stages.stream()
                        .flatMap(stage -> stage.states().timesToLive())
                        .min(Long::compare)
                        .orElse(null));
        effects.put(
                "keyed_timer_in",
                stages.stream()
                        .flatMap(stage -> stage.processingTimers().stream())
                        .min(Long::compare)
                        .map(time -> time - Sandbox.now())
                        .orElse(null));
        return snapshot;
    }

    void completed(long checkpoint) throws Exception {
        effects.deferAll();
        if (checkpoint > lastCompleted) {
            lastCompleted = checkpoint;
            operatorChain.notifyCheckpointComplete(checkpoint);
            stages.forEach(stage -> stage.completed(checkpoint));
        }
    }

    void aborted(long checkpoint) throws Exception {
        effects.deferAll();
        operatorChain.notifyCheckpointAborted(checkpoint);
    }

    /** Ends a call, and returns its TaskAnswer. */
    JsonNode answer() throws Exception {
        // Run mails and the job's threads until neither has work left at the current time.
        do {
            scheduler.runMails();
        } while (ThreadScheduler.runUntil(
                progress.hasEnded ? ThreadScheduler.AT_ONCE : Sandbox.now()));
        long timer = scheduler.nextTimer();
        effects.put("timer", progress.hasEnded || timer == ThreadScheduler.NEVER ? null : timer);
        long late = stages.stream().mapToLong(Stage::takeLateRecords).sum();
        effects.put("late", late > 0 ? late : null);
        // Ask for an immediate timer call, whose answer carries the deferred effects.
        if (effects.hasDeferred()) {
            effects.put("timer", Sandbox.now());
        }
        if (effects.isTraced) {
            stages.forEach(Stage::traceUses);
        }
        return effects.take();
    }

    void dispose() {
        if (isCanceled()) {
            return;
        }
        Thread.currentThread().setContextClassLoader(setup.loader);
        // As in Flink, a failure of a cancelled task has no effect.
        IOUtils.closeAllQuietly(
                this::cancel, () -> cleanUp(null), getEnvironment().getMemoryManager()::shutdown);
        Sandbox.switchTo(null);
    }

    Stage head() {
        return stages.get(0);
    }

    boolean hasEnded() {
        return progress.hasEnded;
    }

    /** Whether it was resumed with another parallelism, and so gets keys of other tasks. */
    boolean isRescaled() {
        return places.stream().anyMatch(place -> place.subtasks() != setup.deployment.subtasks());
    }

    /** Whether the key has belonged to this task in all of its deployments. */
    boolean ownsKey(Object key) {
        return places.stream().allMatch(place -> isKeyOf(place, key));
    }

    private boolean isKeyOf(Deployment place, Object key) {
        return place.subtask()
                == KeyGroupRangeAssignment.assignKeyToParallelOperator(
                        key, setup.keyGroups(), place.subtasks());
    }

    /** Sets up the inputs for a deployment. A task that had already ended repeats its final watermark and end of input. */
    private void connect(Deployment place) throws Exception {
        places.add(place);
        inputs = new Inputs(this, place);
        if (mainOperator instanceof SourceFeed feed) {
            source = new SourceInput(feed, place.splits(), progress);
        }
        if (progress.hasEnded) {
            for (RecordWriterOutput<?> output : operatorChain.getStreamOutputs()) {
                output.emitWatermark(Watermark.MAX_WATERMARK);
            }
            outlets.forEach(Outlet::end);
        }
        endIfExhausted();
    }

    /** Finishes the operators and ends the outputs, once all input has ended. */
    private void endIfExhausted() throws Exception {
        if (progress.hasEnded || !(source == null ? inputs.haveEnded() : source.hasEnded())) {
            return;
        }
        if (mainOperator instanceof SourceFeed feed) {
            feed.end();
        }
        if (setup.job.isEndless()) {
            awaitTimers();
        }
        if (!setup.job.isBounded()) {
            for (Stage stage : stages) {
                stage.flushAsForCheckpoint(lastSnapshot + 1);
            }
        }
        operatorChain.finishOperators(StreamTaskActionExecutor.IMMEDIATE, StopMode.DRAIN);
        outlets.forEach(Outlet::end);
        progress.hasEnded = true;
    }

    /**
     * Advances time until the pending timers have fired, since the end of input would drop them.
     */
    private void awaitTimers() throws Exception {
        for (Stage stage : stages) {
            for (long time : stage.processingTimers().headSet(Sandbox.now() + EPILOGUE_MS)) {
                Sandbox.advanceTo(Math.max(time + 1, Sandbox.now()));
                scheduler.fireDueTimers();
            }
        }
    }

    /** Called by Flink after it has created the operators and before it opens them. */
    @Override
    protected void init() {
        Map<OperatorID, StreamOperatorWrapper<?, ?>> wrappers = new HashMap<>();
        operatorChain
                .getAllOperators()
                .forEach(wrapper ->
                        wrappers.put(wrapper.getStreamOperator().getOperatorID(), wrapper));
        for (Chain.Node node : setup.chain().nodes()) {
            Stage stage = new Stage(this, node, wrappers.get(node.id()));
            stage.isOff = areOperatorsOff;
            stages.add(stage);
        }
        stages.forEach(this::attachOutputs);
    }

    /** Connects the outputs. If several edges carry the same records, only the first is traced. */
    private void attachOutputs(Stage from) {
        Set<Object> tags = new HashSet<>();
        var serializer = from.node.stream().getTypeSerializerOut();
        for (Output<?> output : from.outputs) {
            boolean isWithinSink = from.node.sink() != null;
            Consumer<Object> tap = !isWithinSink && tags.add(Reflection.read(output, "outputTag"))
                    ? value -> effects.output(from.index, value, serializer)
                    : value -> {};
            if (output instanceof RecordWriterOutput<?> writer) {
                int index = Arrays.asList(operatorChain.getStreamOutputs()).indexOf(writer);
                outlets.get(index).attach(writer, tap, isWithinSink);
            } else {
                Object next = Reflection.read(output, "input");
                stages.stream()
                        .filter(to -> to.operator == next)
                        .forEach(to -> to.attach(output, tap));
            }
        }
    }

    @Override
    public StreamTaskStateInitializer createStreamTaskStateInitializer(
            SubTaskInitializationMetricsBuilder metrics) {
        TtlTimeProvider clock = () -> {
            Sandbox.used(Influence.CLOCK);
            return Sandbox.now() - (setup.mode.keepsState() ? delay : 0);
        };
        return new StreamTaskStateInitializerImpl(
                getEnvironment(),
                backend,
                metrics,
                clock,
                InternalTimeServiceManagerImpl::create,
                () -> false);
    }

    @Override
    protected void processInput(MailboxDefaultAction.Controller controller) {}

    /** Disables Flink's finalizer, which would keep each task alive for another GC cycle. */
    @Override
    @SuppressWarnings({"deprecation", "removal"})
    protected void finalize() {}
}
