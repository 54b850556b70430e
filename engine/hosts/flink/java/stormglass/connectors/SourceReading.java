package stormglass.connectors;

import java.io.IOException;
import java.lang.reflect.Proxy;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.TreeMap;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.BiConsumer;
import java.util.function.BooleanSupplier;
import org.apache.flink.api.common.eventtime.TimestampAssigner;
import org.apache.flink.api.common.eventtime.Watermark;
import org.apache.flink.api.connector.source.ReaderInfo;
import org.apache.flink.api.connector.source.ReaderOutput;
import org.apache.flink.api.connector.source.Source;
import org.apache.flink.api.connector.source.SourceEvent;
import org.apache.flink.api.connector.source.SourceReader;
import org.apache.flink.api.connector.source.SourceReaderContext;
import org.apache.flink.api.connector.source.SourceSplit;
import org.apache.flink.api.connector.source.SplitEnumerator;
import org.apache.flink.api.connector.source.SplitEnumeratorContext;
import org.apache.flink.api.connector.source.SplitsAssignment;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.core.io.InputStatus;
import org.apache.flink.core.io.SimpleVersionedSerialization;
import org.apache.flink.core.io.SimpleVersionedSerializer;
import org.apache.flink.metrics.groups.UnregisteredMetricsGroup;
import org.apache.flink.util.IOUtils;
import org.apache.flink.util.InstantiationUtil;
import org.apache.flink.util.SimpleUserCodeClassLoader;
import org.apache.flink.util.function.ThrowingRunnable;
import stormglass.sandbox.Reflection;

/**
 * Runs a Source (FLIP-27) outside Flink: its enumerator and a single reader share one thread.
 *
 * <p>Their calls to each other are queued in `messages`, and delivered between polls. Each message to the enumerator is also logged in `history`, so that a restore can rebuild the enumerator by replaying the log on top of its snapshot `base`.
 */
@SuppressWarnings("unchecked")
final class SourceReading {
    private static final String HOST = "localhost";
    private static final long WAIT_MS = 100;

    /** Receives the output of a source. The split may be null. */
    interface Elements {
        void add(Object element, Long timestamp, String split) throws Exception;

        void addWatermark(long time, String split);

        void openSplit(String split);

        void releaseSplit(String split);
    }

    /** The messages to an enumerator, other than the source events of its reader. */
    private enum Message {
        READER_ADDED,
        SPLIT_REQUESTED,
        READER_FAILED
    }

    private final Source<Object, SourceSplit, Object> source;
    private final Elements elements;
    private final ReaderOutput<Object> output = outputFor(null);
    /** The serialized messages to the enumerator since `base`. See {@link LiveSource.Position}. */
    private final List<byte[]> history = new ArrayList<>();

    private byte[] base;
    private InputStatus status = InputStatus.MORE_AVAILABLE;
    private final Queue<Runnable> messages = new ConcurrentLinkedQueue<>();
    /** The enumerator's periodic calls, which run whenever the reader has nothing to do. */
    private final List<Runnable> discoveries = new ArrayList<>();

    private final Map<Integer, ReaderInfo> registered = new TreeMap<>();
    private SplitEnumerator<SourceSplit, Object> enumerator;
    private SourceReader<Object, SourceSplit> reader;

    SourceReading(Source<Object, SourceSplit, Object> source, Elements elements) {
        this.source = source;
        this.elements = elements;
    }

    void readWhile(BooleanSupplier isWanted) throws Exception {
        try {
            start(null);
            while (isWanted.getAsBoolean() && poll()) {
                // The reader emits its elements while it is polled.
            }
        } finally {
            Thread.interrupted();
            IOUtils.closeAllQuietly(reader, enumerator);
        }
    }

    /** Creates and starts the enumerator and the reader. `position` is null unless the source is restored. */
    void start(LiveSource.Position position) throws Exception {
        var context = Reflection.stub(SplitEnumeratorContext.class, this::answerEnumerator);
        base = position == null ? null : position.base();
        enumerator = base == null
                ? source.createEnumerator(context)
                : source.restoreEnumerator(
                        context, read(source.getEnumeratorCheckpointSerializer(), base));
        enumerator.start();
        // Bring the enumerator to its state at the failure: replay its messages against a stub
        // reader, and then report that reader as failed.
        if (position != null && !position.messages().isEmpty()) {
            reader = Reflection.stub(SourceReader.class, (method, arguments) -> null);
            for (byte[] message : position.messages()) {
                tell(InstantiationUtil.deserializeObject(message, Contexts.loader()));
                deliverMessages();
            }
            tell(Message.READER_FAILED);
            deliverMessages();
        }
        reader =
                source.createReader(Reflection.stub(SourceReaderContext.class, this::answerReader));
        List<SourceSplit> splits = new ArrayList<>();
        for (byte[] split : position == null ? List.<byte[]>of() : position.splits()) {
            splits.add(read(source.getSplitSerializer(), split));
        }
        if (!splits.isEmpty()) {
            addSplits(splits);
        }
        tell(Message.READER_ADDED);
        reader.start();
    }

    LiveSource.Position snapshot(long checkpoint) throws Exception {
        deliverMessages();
        List<byte[]> splits = new ArrayList<>();
        for (SourceSplit split : reader.snapshotState(checkpoint)) {
            splits.add(write(source.getSplitSerializer(), split));
        }
        Object state = enumerator.snapshotState(checkpoint);
        return new LiveSource.Position(
                base,
                List.copyOf(history),
                write(source.getEnumeratorCheckpointSerializer(), state),
                splits);
    }

    private static <T> T read(SimpleVersionedSerializer<T> type, byte[] bytes) throws IOException {
        return SimpleVersionedSerialization.readVersionAndDeSerialize(type, bytes);
    }

    private static <T> byte[] write(SimpleVersionedSerializer<T> type, T value) throws IOException {
        return SimpleVersionedSerialization.writeVersionAndSerialize(type, value);
    }

    /** Logs a message in `history`, and delivers it to the enumerator. */
    private void tell(Object message) {
        ThrowingRunnable.unchecked(() -> history.add(InstantiationUtil.serializeObject(message)))
                .run();
        if (message == Message.READER_ADDED) {
            registered.put(0, new ReaderInfo(0, HOST));
            enumerator.addReader(0);
        } else if (message == Message.READER_FAILED) {
            registered.clear();
            enumerator.addSplitsBack(new ArrayList<>(), 0);
        } else if (message == Message.SPLIT_REQUESTED) {
            enumerator.handleSplitRequest(0, HOST);
        } else {
            enumerator.handleSourceEvent(0, (SourceEvent) message);
        }
    }

    private void deliverMessages() {
        while (!messages.isEmpty()) {
            messages.poll().run();
        }
    }

    /** Delivers pending messages, and polls the reader once. Returns false at the end of the input. */
    boolean poll() throws Exception {
        if (status == InputStatus.NOTHING_AVAILABLE && messages.isEmpty()) {
            awaitReader();
        }
        if (status != InputStatus.END_OF_INPUT) {
            deliverMessages();
            status = reader.pollNext(output);
        }
        return status != InputStatus.END_OF_INPUT;
    }

    private void awaitReader() throws Exception {
        try {
            reader.isAvailable().get(WAIT_MS, TimeUnit.MILLISECONDS);
        } catch (TimeoutException nothingToDo) {
            messages.addAll(discoveries);
        }
    }

    private ReaderOutput<Object> outputFor(String split) {
        return Reflection.stub(ReaderOutput.class, (method, arguments) -> {
            switch (method) {
                case "collect" ->
                    elements.add(
                            arguments[0],
                            arguments.length > 1
                                    ? (long) arguments[1]
                                    : TimestampAssigner.NO_TIMESTAMP,
                            split);
                case "emitWatermark" ->
                    elements.addWatermark(((Watermark) arguments[0]).getTimestamp(), split);
                case "releaseOutputForSplit" -> elements.releaseSplit((String) arguments[0]);
                case "createOutputForSplit" -> {
                    elements.openSplit((String) arguments[0]);
                    return outputFor((String) arguments[0]);
                }
                default -> {}
            }
            return null;
        });
    }

    /** Implements the methods of SourceReaderContext, by name. */
    private Object answerReader(String method, Object[] arguments) {
        return switch (method) {
            case "metricGroup" -> UnregisteredMetricsGroup.createSourceReaderMetricGroup();
            case "getConfiguration" -> new Configuration();
            case "getLocalHostName" -> HOST;
            case "getIndexOfSubtask" -> 0;
            case "currentParallelism" -> 1;
            case "getUserCodeClassLoader" -> SimpleUserCodeClassLoader.create(Contexts.loader());
            case "sendSplitRequest" -> messages.add(() -> tell(Message.SPLIT_REQUESTED));
            case "sendSourceEventToCoordinator" -> messages.add(() -> tell(arguments[0]));
            default -> null;
        };
    }

    /** Implements the methods of SplitEnumeratorContext, by name. */
    private Object answerEnumerator(String method, Object[] arguments) {
        return switch (method) {
            case "metricGroup" -> UnregisteredMetricsGroup.createSplitEnumeratorMetricGroup();
            case "currentParallelism" -> 1;
            case "registeredReaders" -> registered;
            case "registeredReadersOfAttempts" -> Map.of(0, registered);
            case "assignSplits" -> messages.add(delivery((SplitsAssignment<?>) arguments[0]));
            case "signalNoMoreSplits" -> messages.add(() -> reader.notifyNoMoreSplits());
            case "sendEventToSourceReader" ->
                messages.add(() ->
                        reader.handleSourceEvents((SourceEvent) arguments[arguments.length - 1]));
            case "runInCoordinatorThread" -> messages.add((Runnable) arguments[0]);
            case "callAsync" -> messages.add(asynchronousCall(arguments));
            case "setIsProcessingBacklog" -> Void.TYPE;
            default -> null;
        };
    }

    private Runnable delivery(SplitsAssignment<?> assignment) {
        List<SourceSplit> splits = new ArrayList<>();
        assignment.assignment().values().forEach(splits::addAll);
        return () -> addSplits(splits);
    }

    /**
     * Assigns splits to the reader. When history is replayed, the reader is a stub, and its splits
     * must not hold the watermark back.
     */
    private void addSplits(List<SourceSplit> splits) {
        if (!(reader instanceof Proxy)) {
            splits.forEach(split -> elements.openSplit(split.splitId()));
            reader.addSplits(splits);
        }
    }

    /** Returns the work of a `callAsync` as a message. A periodic call is also added to `discoveries`. */
    private Runnable asynchronousCall(Object[] arguments) {
        Callable<Object> work = (Callable<Object>) arguments[0];
        BiConsumer<Object, Throwable> handler = (BiConsumer<Object, Throwable>) arguments[1];
        Runnable call = () -> {
            try {
                Object result = work.call();
                messages.add(() -> handler.accept(result, null));
            } catch (Exception failure) {
                handler.accept(null, failure);
            }
        };
        boolean isPeriodic = arguments.length > 2;
        if (isPeriodic) {
            discoveries.add(call);
        }
        return call;
    }
}
