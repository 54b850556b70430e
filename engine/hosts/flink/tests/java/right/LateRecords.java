package right;

import common.Numbers;
import java.time.Duration;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.streaming.api.windowing.assigners.TumblingEventTimeWindows;
import org.apache.flink.util.OutputTag;

/** Has late records. Flink restores no watermark, so after a restore some are on time. */
public class LateRecords {
    private static long eventTime(long number) {
        return (number % 7 == 0 ? number / 2 : number) * 1000;
    }

    public static void main(String[] arguments) throws Exception {
        var late = new OutputTag<>("late", Types.LONG);
        var watermarks = WatermarkStrategy.<Long>forMonotonousTimestamps()
                .withTimestampAssigner((number, timestamp) -> eventTime(number));
        var sums = Numbers.stream()
                .assignTimestampsAndWatermarks(watermarks)
                .keyBy(Numbers::key)
                .window(TumblingEventTimeWindows.of(Duration.ofSeconds(30)))
                .sideOutputLateData(late)
                .reduce(Long::sum);
        sums.getSideOutput(late).print().name("late");
        Numbers.print(sums);
    }
}
