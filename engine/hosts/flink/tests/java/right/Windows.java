package right;

import common.Numbers;
import java.time.Duration;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.streaming.api.windowing.assigners.TumblingEventTimeWindows;

/** Sums per key in windows of event time. No record is late. */
public class Windows {
    public static void main(String[] arguments) throws Exception {
        var watermarks = WatermarkStrategy.<Long>forMonotonousTimestamps()
                .withTimestampAssigner((number, timestamp) -> number * 1000);
        Numbers.print(Numbers.stream()
                .assignTimestampsAndWatermarks(watermarks)
                .keyBy(Numbers::key)
                .window(TumblingEventTimeWindows.of(Duration.ofSeconds(30)))
                .reduce(Long::sum));
    }
}
