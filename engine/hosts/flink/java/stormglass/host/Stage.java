package stormglass.host;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.SortedSet;
import java.util.TreeSet;
import java.util.concurrent.RunnableFuture;
import java.util.function.Consumer;
import java.util.function.Predicate;
import org.apache.flink.metrics.Counter;
import org.apache.flink.metrics.SimpleCounter;
import org.apache.flink.runtime.checkpoint.CheckpointOptions;
import org.apache.flink.runtime.checkpoint.OperatorSubtaskState;
import org.apache.flink.runtime.checkpoint.StateObjectCollection;
import org.apache.flink.runtime.state.PriorityComparator;
import org.apache.flink.runtime.state.SnapshotResult;
import org.apache.flink.runtime.state.StateObject;
import org.apache.flink.runtime.state.heap.HeapPriorityQueue;
import org.apache.flink.streaming.api.operators.InternalTimer;
import org.apache.flink.streaming.api.operators.InternalTimerServiceImpl;
import org.apache.flink.streaming.api.operators.OperatorSnapshotFutures;
import org.apache.flink.streaming.api.operators.Output;
import org.apache.flink.streaming.api.operators.StreamOperator;
import org.apache.flink.streaming.api.operators.TimerHeapInternalTimer;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;
import org.apache.flink.streaming.runtime.tasks.OutputWithChainingCheck;
import org.apache.flink.streaming.runtime.tasks.StreamOperatorWrapper;
import org.apache.flink.util.CollectionUtil;
import org.apache.flink.util.concurrent.FutureUtils;
import org.apache.flink.util.function.RunnableWithException;
import org.apache.flink.util.function.ThrowingConsumer;
import stormglass.connectors.JobSink;
import stormglass.connectors.Stub;
import stormglass.sandbox.Fields;
import stormglass.sandbox.Influence;
import stormglass.sandbox.JobCode;
import stormglass.sandbox.Operator;
import stormglass.sandbox.Reflection;
import stormglass.sandbox.Sandbox;

/**
 * One operator of a running task. Every call into the operator is announced to the sandbox, which
 * attributes effects to it.
 *
 * <p>In a traced session, the stage also reports the operator's fields and its sources of nondeterminism. A shadow run is a replay in which operators keep their objects instead of being restored, for comparison with the real run.
 */
final class Stage {
    final int index;
    final Chain.Node node;
    final StreamOperator<?> operator;
    final Operator identity;
    final boolean writesTable;
    /** One for each edge, to a chained operator or to a record writer. */
    final List<Output<?>> outputs = new ArrayList<>();
    /** If set, the chain does not open this operator, and it gets no records. */
    boolean isOff;
    /** This field and `drawnFields` are null unless the task is traced. */
    EventTime eventTime;

    Fields.Drawn drawnFields;
    private final StreamOperatorWrapper<?, ?> wrapper;
    private final Effects effects;
    /** The sink whose rows are this operator's input, or null. */
    private final JobSink sink;
    /** An interval join without side outputs drops late records, and has no metric for them. */
    private final boolean dropsUncounted;

    private final boolean isEndless;
    private boolean hasFinished;
    private boolean hasHadRecord;
    /**
     * The snapshots that a table writer took after it finished, by checkpoint. The one whose checkpoint completes becomes `finalPart`: Flink would close the operator then, so all later snapshots repeat it.
     */
    private final Map<Long, Snapshot.Part> lastParts = new HashMap<>();

    private Snapshot.Part finalPart;
    private Counter lateRecords = new SimpleCounter();

    Stage(Task task, Chain.Node node, StreamOperatorWrapper<?, ?> wrapper) {
        int id = node.stream().getId();
        Job job = task.setup.job();
        this.node = node;
        this.wrapper = wrapper;
        index = task.setup.chain().indexOf(id);
        effects = task.effects;
        operator = wrapper.getStreamOperator();
        var own = job.connectors.sinks.stream()
                .filter(candidate -> candidate.node() == id)
                .findAny();
        sink = own.filter(candidate -> candidate.rows() != null).orElse(null);
        if (operator instanceof Stub.Writer writer) {
            writer.attach(own.orElseThrow().index(), row -> effects.row(index, row));
        }
        dropsUncounted = Reflection.isFlinks(operator, "IntervalJoinOperator")
                && Reflection.read(operator, "leftLateDataOutputTag") == null
                && Reflection.read(operator, "rightLateDataOutputTag") == null;
        identity = job.newIdentity(id);
        identity.attempt = task.attempt;
        writesTable = job.connectors.writesTable(id);
        isEndless = job.isEndless();
        findOutputs(Reflection.readOrNull(operator, "output"));
        Reflection.write(wrapper, "wrapped", announcing(operator));
    }

    /**
     * Runs code as this operator. After an exception it stays the running operator, so that the
     * error names it.
     */
    void run(RunnableWithException action) throws Exception {
        Operator previous = Sandbox.switchTo(identity);
        action.run();
        Sandbox.switchTo(previous);
    }

    /** Connects to the output of the upstream operator; `tap` gets the value of each record. */
    void attach(Output<?> chaining, Consumer<Object> tap) {
        ThrowingConsumer<StreamRecord<Object>, Exception> plain =
                Reflection.read(chaining, "recordProcessor");
        ThrowingConsumer<StreamRecord<Object>, Exception> tapped = record -> {
            tap.accept(record.getValue());
            if (!isOff) {
                run(() -> process(record, plain));
            }
        };
        Reflection.write(chaining, "recordProcessor", tapped);
        Reflection.write(chaining, "input", announcing(operator));
    }

    /** Passes a record to the operator through `by`. Counts it if it is late, and reports it as a row if the operator is a sink. */
    void process(StreamRecord<Object> record, ThrowingConsumer<StreamRecord<Object>, Exception> by)
            throws Exception {
        hasHadRecord = true;
        JobSink.Row row = sink == null ? null : sink.row(operator, record);
        if (dropsUncounted
                && timerServices().stream()
                        .anyMatch(timers -> record.getTimestamp() < timers.currentWatermark())) {
            lateRecords.inc();
        }
        by.accept(record);
        if (row != null) {
            effects.row(index, row);
        }
    }

    /** Returns the number of records that the operator has dropped as late since the last call. */
    long takeLateRecords() {
        long count = lateRecords.getCount();
        lateRecords.dec(count);
        return count;
    }

    /** Takes a snapshot, and runs its asynchronous part immediately. */
    Snapshot.Part snapshot(long id) throws Exception {
        if (finalPart != null) {
            return finalPart;
        }
        int earlierRecords = effects.deferredRecords();
        OperatorSnapshotFutures parts = operator.snapshotState(
                id,
                Sandbox.now(),
                CheckpointOptions.forCheckpointWithDefaultLocation(),
                Backends.newStorage());
        OperatorSubtaskState state = OperatorSubtaskState.builder()
                .setManagedKeyedState(written(parts.getKeyedStateManagedFuture()))
                .setRawKeyedState(written(parts.getKeyedStateRawFuture()))
                .setManagedOperatorState(written(parts.getOperatorStateManagedFuture()))
                .setRawOperatorState(written(parts.getOperatorStateRawFuture()))
                .build();
        if (effects.isTraced && states().hasListEntries()) {
            identity.used(Influence.LIST_STATE);
        }
        if (effects.deferredRecords() > earlierRecords) {
            identity.used(Influence.AFTER_BARRIER);
        }
        var part = new Snapshot.Part(state, states().names(), states().askedNames());
        if (writesTable && hasFinished) {
            lastParts.put(id, part);
        }
        return part;
    }

    void completed(long id) {
        finalPart = lastParts.getOrDefault(id, finalPart);
    }

    /** Prepares a snapshot of a task whose input has ended. */
    void prepareAfterEnd(long id) throws Exception {
        if (writesTable && finalPart == null) {
            run(() -> operator.prepareSnapshotPreBarrier(id));
        }
    }

    /** The times of its keyed processing-time timers. */
    SortedSet<Long> processingTimers() {
        SortedSet<Long> times = new TreeSet<>();
        for (Object service : timerServices()) {
            HeapPriorityQueue<TimerHeapInternalTimer<?, ?>> queue =
                    Reflection.read(service, "processingTimeTimersQueue");
            queue.iterator().forEachRemaining(timer -> times.add(timer.getTimestamp()));
        }
        return times;
    }

    /**
     * Flushes a user's operator as before a checkpoint. In an unbounded job it may rely on the next
     * checkpoint and not implement `finish`.
     */
    void flushAsForCheckpoint(long id) throws Exception {
        if (node.sink() == null && JobCode.isUsers(operator.getClass())) {
            run(() -> operator.prepareSnapshotPreBarrier(id));
        }
    }

    /** Runs the asynchronous part of a snapshot, and returns its state handle, if any. */
    private static <T extends StateObject> StateObjectCollection<T> written(
            RunnableFuture<SnapshotResult<T>> part) throws Exception {
        return StateObjectCollection.singletonOrEmpty(
                FutureUtils.runIfNotDoneAndGet(part).getJobManagerOwnedSnapshot());
    }

    /**
     * Reactivates a finished shadow operator, which gets another subtask's input after a rescale.
     */
    void undoFinish() {
        Reflection.<Optional<?>>read(wrapper, "processingTimeService")
                .ifPresent(timers -> Reflection.write(timers, "quiesced", false));
        if (node.sink() != null && Reflection.readOrNull(operator, "endOfInput") != null) {
            Reflection.write(operator, "endOfInput", false);
        }
    }

    /** Called after Flink has opened the operator. Sets up late record counting, tracing and the timer order. */
    void opened() {
        if (Reflection.readOrNull(operator, "numLateRecordsDropped") instanceof Counter own) {
            lateRecords = own;
        }
        if (effects.isTraced) {
            eventTime = new EventTime(this);
            drawnFields = new Fields.Drawn(operator);
            if (!Fields.functionsOf(operator).isEmpty()) {
                Sandbox.influencesOnWorker().forEach(identity::used);
            }
        }
        // A stepped session (see SessionMode) keeps Flink's own timer order: it has no shadow run,
        // and is compared with recordings row by row.
        if (!Sandbox.isStepped()) {
            orderTimers();
        }
    }

    States states() {
        return new States(operator, node.origin());
    }

    Collection<InternalTimerServiceImpl<?, ?>> timerServices() {
        Object manager = Reflection.readOrNull(operator, "timeServiceManager");
        Map<String, InternalTimerServiceImpl<?, ?>> services =
                manager == null ? Map.of() : Reflection.read(manager, "timerServices");
        return services.values();
    }

    /** Drops the keyed timers that a restore would have given to other subtasks. */
    void keepTimers(Predicate<Object> ofKey) {
        for (HeapPriorityQueue<TimerHeapInternalTimer<?, ?>> queue : timerQueues()) {
            CollectionUtil.iteratorToList(queue.iterator()).stream()
                    .filter(timer -> !ofKey.test(timer.getKey()))
                    .forEach(queue::remove);
        }
    }

    /**
     * Orders timers with equal timestamps, which Flink leaves undefined, so that a restore cannot
     * reorder them.
     */
    private void orderTimers() {
        PriorityComparator<InternalTimer<?, ?>> order =
                Comparator.<InternalTimer<?, ?>>comparingLong(InternalTimer::getTimestamp)
                        .thenComparingInt(timer -> timer.getKey().hashCode())
                        .thenComparingInt(timer -> timer.getNamespace().hashCode())::compare;
        for (HeapPriorityQueue<TimerHeapInternalTimer<?, ?>> queue : timerQueues()) {
            var restored = CollectionUtil.iteratorToList(queue.iterator());
            restored.forEach(queue::remove);
            Reflection.write(queue, "elementPriorityComparator", order);
            restored.forEach(queue::add);
        }
    }

    private List<HeapPriorityQueue<TimerHeapInternalTimer<?, ?>>> timerQueues() {
        List<HeapPriorityQueue<TimerHeapInternalTimer<?, ?>>> queues = new ArrayList<>();
        for (Object service : timerServices()) {
            queues.add(Reflection.read(service, "eventTimeTimersQueue"));
            queues.add(Reflection.read(service, "processingTimeTimersQueue"));
        }
        return queues;
    }

    void traceFields() {
        Fields.ofOperator(operator).forEach(field -> effects.field("fields", index, field));
    }

    void traceAlteredStates() {
        states().alterations()
                .forEach((name, text) -> effects.field(
                        "altered_states", index, new Fields.Shown(name, false, text)));
    }

    /** Adds to the trace each {@link Influence}, such as the clock, that the operator has used since the last call. */
    void traceUses() {
        if (timerServices().stream().anyMatch(timers -> timers.numProcessingTimeTimers() > 0)) {
            identity.used(Influence.CLOCK);
        }
        Set<Influence> influences = identity.takeInfluences();
        drawnFields.onCall(influences);
        for (Influence influence : influences) {
            effects.trace("uses", index).put("what", Main.nameOf(influence));
        }
    }

    /**
     * Whether the end of input is hidden from a connector that writes a table. An unbounded job has
     * no such end, and a task without records ends early only because recorded sources are replayed
     * by a single task.
     */
    private boolean staysOpen() {
        return writesTable && (isEndless || !hasHadRecord);
    }

    /** Wraps an operator so that each call runs under its identity. Skips the calls that would open an operator that is off, or finish one that stays open. */
    private Object announcing(Object target) {
        return Reflection.wrap(target, (method, call) -> {
            if (isOff && (method.equals("initializeState") || method.equals("open"))
                    || staysOpen() && (method.equals("endInput") || method.equals("finish"))) {
                return null;
            }
            hasFinished |= method.equals("finish");
            Operator previous = Sandbox.switchTo(identity);
            Object result = call.call();
            Sandbox.switchTo(previous);
            return result;
        });
    }

    /** Finds the real outputs behind Flink's counting and copying wrappers. */
    private void findOutputs(Object candidate) {
        if (candidate instanceof Object[] several) {
            Arrays.stream(several).forEach(this::findOutputs);
        } else if (candidate instanceof OutputWithChainingCheck<?> edge) {
            outputs.add(edge);
        } else if (candidate instanceof Output) {
            Reflection.values(candidate).forEach(this::findOutputs);
        }
    }
}
