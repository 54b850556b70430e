package pitfalls;

import common.Numbers;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.runtime.state.FunctionInitializationContext;
import org.apache.flink.runtime.state.FunctionSnapshotContext;
import org.apache.flink.streaming.api.checkpoint.CheckpointedFunction;
import org.apache.flink.streaming.api.functions.KeyedProcessFunction;
import org.apache.flink.util.Collector;

/** Correct only if a record precedes the "timer", "watermark" or "barrier" (the argument). */
public class SetByRecord extends KeyedProcessFunction<Long, Long, String>
        implements CheckpointedFunction {
    private final String event;
    private transient String unit;
    private transient boolean isRestored;

    SetByRecord(String event) {
        this.event = event;
    }

    @Override
    public void processElement(Long number, Context context, Collector<String> out) {
        unit = unit == null ? "pieces" : unit;
        var timers = context.timerService();
        if (event.equals("timer") && number < 10) {
            timers.registerProcessingTimeTimer(timers.currentProcessingTime() + 600_000);
        } else if (event.equals("watermark")) {
            timers.registerEventTimeTimer(number + 1);
        }
        out.collect(number + " " + unit);
    }

    @Override
    public void onTimer(long time, OnTimerContext context, Collector<String> out) {
        out.collect(context.getCurrentKey() + " has " + unit);
    }

    @Override
    public void initializeState(FunctionInitializationContext context) {
        isRestored = context.isRestored();
    }

    @Override
    public void snapshotState(FunctionSnapshotContext context) {
        if (event.equals("barrier") && isRestored && unit == null) {
            unit = "unknown";
        }
    }

    public static void main(String[] arguments) throws Exception {
        var strategy = WatermarkStrategy.<Long>forMonotonousTimestamps()
                .withTimestampAssigner((number, time) -> number);
        Numbers.print(Numbers.stream()
                .assignTimestampsAndWatermarks(strategy)
                .keyBy(Numbers::key)
                .process(new SetByRecord(arguments[0])));
    }
}
