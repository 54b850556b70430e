package pitfalls;

import common.Numbers;
import java.time.Duration;
import org.apache.flink.api.common.eventtime.*;
import org.apache.flink.streaming.api.windowing.assigners.TumblingEventTimeWindows;

/** Before its first record, the watermark wraps around to the far future. */
public class EarlyWatermark implements WatermarkGenerator<Long> {
    private long newest = Long.MIN_VALUE;

    @Override
    public void onEvent(Long number, long time, WatermarkOutput out) {
        newest = Math.max(newest, time);
    }

    @Override
    public void onPeriodicEmit(WatermarkOutput out) {
        out.emitWatermark(new Watermark(newest - 5));
    }

    public static void main(String[] arguments) throws Exception {
        var strategy = WatermarkStrategy.forGenerator(context -> new EarlyWatermark())
                .withTimestampAssigner((number, time) -> number);
        Numbers.print(Numbers.stream()
                .assignTimestampsAndWatermarks(strategy)
                .keyBy(Numbers::key)
                .window(TumblingEventTimeWindows.of(Duration.ofMillis(50)))
                .reduce(Long::sum));
    }
}
