package stormglass.connectors;

import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.Future;
import org.apache.flink.api.common.eventtime.NoWatermarksGenerator;
import org.apache.flink.api.common.eventtime.TimestampAssigner;
import org.apache.flink.api.common.eventtime.TimestampAssignerSupplier;
import org.apache.flink.api.common.eventtime.Watermark;
import org.apache.flink.api.common.eventtime.WatermarkGenerator;
import org.apache.flink.api.common.eventtime.WatermarkGeneratorSupplier;
import org.apache.flink.api.common.eventtime.WatermarkOutput;
import org.apache.flink.api.common.eventtime.WatermarkOutputMultiplexer;
import org.apache.flink.api.common.eventtime.WatermarkOutputMultiplexer.WatermarkUpdateListener;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.eventtime.WatermarksWithIdleness;
import org.apache.flink.api.connector.source.ReaderOutput;
import org.apache.flink.api.connector.source.SourceOutput;
import org.apache.flink.streaming.api.operators.Output;
import org.apache.flink.streaming.api.operators.source.SourceOutputWithWatermarks;
import org.apache.flink.streaming.runtime.io.PushingAsyncDataInput;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;
import org.apache.flink.streaming.runtime.tasks.ProcessingTimeService;
import org.apache.flink.streaming.runtime.watermarkstatus.WatermarkStatus;
import stormglass.sandbox.Reflection;
import stormglass.sandbox.Sandbox;

/**
 * The output of a source, with a watermark generator per split, as in
 * ProgressiveTimestampsAndWatermarks of Flink 1.20 and 2.3.
 */
final class SplitWatermarks implements ReaderOutput<Object> {
    /** The generators whose watermark depends only on the records. */
    private static final Set<String> DATA_DRIVEN = Set.of(
            "org.apache.flink.api.common.eventtime.AscendingTimestampsWatermarks",
            "org.apache.flink.api.common.eventtime.BoundedOutOfOrdernessWatermarks",
            "org.apache.flink.table.runtime.generated.GeneratedWatermarkGeneratorSupplier"
                    + "$DefaultWatermarkGenerator");
    /**
     * Time after the start during which the timer never pauses, because a run does not skip idle
     * time that early.
     */
    private static final long WARM_UP_MS = 300_000;

    private final WatermarkStrategy<Object> strategy;
    private final TimestampAssigner<Object> assigner;
    private final Output<StreamRecord<Object>> output;
    private final WatermarkOutputMultiplexer multiplexer = new WatermarkOutputMultiplexer(this);
    private final Map<String, SourceOutputWithWatermarks<Object>> splits = new TreeMap<>();
    /**
     * Whether the session is stepped: periodic watermarks come only on request, and no split
     * becomes idle.
     */
    private final boolean isStepped = Sandbox.isStepped();

    /** Whether all splits share one watermark generator. */
    private final boolean hasOneGenerator;
    /** For elements that belong to no split. */
    private SourceOutputWithWatermarks<Object> main;
    /** A generator of the same kind as those of the splits, for inspection. */
    private WatermarkGenerator<Object> prototype;

    private Future<?> timer;
    /** Restarts the timer; null unless it is paused. */
    private Runnable resume;

    private long lastRecordAt;
    private long emitted = Long.MIN_VALUE;
    private boolean isIdle;

    SplitWatermarks(
            WatermarkStrategy<Object> strategy,
            Output<StreamRecord<Object>> output,
            boolean hasOneGenerator) {
        this.strategy = strategy;
        this.output = output;
        this.hasOneGenerator = hasOneGenerator;
        assigner = strategy.createTimestampAssigner(
                Contexts.plain(TimestampAssignerSupplier.Context.class));
    }

    /** Starts emitting a watermark every `interval` ms, unless there are no periodic watermarks. */
    void start(ProcessingTimeService time, long interval) {
        prototype = isStepped || interval <= 0 ? new NoWatermarksGenerator<>() : newGenerator();
        if (!(prototype instanceof NoWatermarksGenerator)) {
            lastRecordAt = Sandbox.now();
            schedule(time, interval, interval, Sandbox.now() + WARM_UP_MS);
        }
    }

    /** Sets the periodic timer. It pauses while it can have no effect, and keeps its phase. */
    private void schedule(ProcessingTimeService time, long delay, long interval, long warmAt) {
        timer = time.scheduleWithFixedDelay(
                due -> {
                    emitPeriodically();
                    if (due >= warmAt && isSettled(due - lastRecordAt, interval)) {
                        boolean mayInterrupt = false;
                        timer.cancel(mayInterrupt);
                        resume = () -> schedule(
                                time,
                                Math.floorMod(due - Sandbox.now(), interval),
                                interval,
                                warmAt);
                    }
                },
                delay,
                interval);
    }

    /** Whether watermark and idleness can no longer change after `silence` ms without a record. */
    private boolean isSettled(long silence, long interval) {
        Object generator = prototype;
        long timeout = 0;
        if (generator.getClass() == WatermarksWithIdleness.class) {
            Object idleness = Reflection.read(generator, "idlenessTimer");
            // Flink's WatermarksWithIdleness starts its timer at the second periodic call after a
            // record.
            timeout =
                    Reflection.<Long>read(idleness, "maxIdleTimeNanos") / 1_000_000 + 4 * interval;
            generator = Reflection.read(generator, "watermarks");
        }
        return silence >= timeout && DATA_DRIVEN.contains(generator.getClass().getName());
    }

    void beforeRecord() {
        lastRecordAt = Sandbox.now();
        if (resume != null) {
            resume.run();
            resume = null;
        }
    }

    void stop() {
        resume = null;
        if (timer != null) {
            boolean mayInterrupt = false;
            timer.cancel(mayInterrupt);
        }
        markActive();
    }

    @Override
    public SourceOutput<Object> createOutputForSplit(String split) {
        return splits.computeIfAbsent(hasOneGenerator ? "" : split, name -> {
            multiplexer.registerNewOutput(name, Contexts.plain(WatermarkUpdateListener.class));
            return newOutput(
                    multiplexer.getImmediateOutput(name), multiplexer.getDeferredOutput(name));
        });
    }

    @Override
    public void releaseOutputForSplit(String split) {
        splits.remove(split);
        multiplexer.unregisterOutput(split);
    }

    @Override
    public void collect(Object element) {
        output.collect(new StreamRecord<>(element));
    }

    @Override
    public void collect(Object element, long timestamp) {
        if (main == null) {
            main = newOutput(this, this);
        }
        main.collect(element, timestamp);
    }

    @Override
    public void emitWatermark(Watermark watermark) {
        if (watermark.getTimestamp() > emitted) {
            emitted = watermark.getTimestamp();
            markActive();
            output.emitWatermark(new org.apache.flink.streaming.api.watermark.Watermark(emitted));
        }
    }

    @Override
    public void markIdle() {
        if (!isIdle) {
            isIdle = true;
            output.emitWatermarkStatus(WatermarkStatus.IDLE);
        }
    }

    @Override
    public void markActive() {
        if (isIdle) {
            isIdle = false;
            output.emitWatermarkStatus(WatermarkStatus.ACTIVE);
        }
    }

    void emitPeriodically() {
        splits.values().forEach(SourceOutputWithWatermarks::emitPeriodicWatermark);
        multiplexer.onPeriodicEmit();
        if (main != null) {
            main.emitPeriodicWatermark();
        }
    }

    private WatermarkGenerator<Object> newGenerator() {
        var generator = strategy.createWatermarkGenerator(
                Contexts.plain(WatermarkGeneratorSupplier.Context.class));
        return isStepped && generator instanceof WatermarksWithIdleness
                ? Reflection.read(generator, "watermarks")
                : generator;
    }

    @SuppressWarnings("unchecked")
    private SourceOutputWithWatermarks<Object> newOutput(
            WatermarkOutput onEvent, WatermarkOutput periodic) {
        PushingAsyncDataInput.DataOutput<Object> records =
                Reflection.stub(PushingAsyncDataInput.DataOutput.class, (emitRecord, arguments) -> {
                    output.collect((StreamRecord<Object>) arguments[0]);
                    return null;
                });
        return SourceOutputWithWatermarks.createWithSeparateOutputs(
                records, onEvent, periodic, assigner, newGenerator());
    }
}
