package pitfalls;

import common.Numbers;
import java.time.Duration;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.windowing.assigners.TumblingEventTimeWindows;

/** Its windows never close: with the argument `none` (no watermarks) or `four` (spare tasks). */
public class NoWatermarks {
    public static void main(String[] arguments) throws Exception {
        var source = KafkaSource.<String>builder()
                .setBootstrapServers("kafka.invalid:9092")
                .setTopics("numbers")
                .setValueOnlyDeserializer(new SimpleStringSchema());
        if (arguments[0].equals("bounded")) {
            source.setBounded(OffsetsInitializer.latest());
        }
        var days = WatermarkStrategy.<String>forMonotonousTimestamps()
                .withTimestampAssigner((day, time) -> Long.parseLong(day) * 86_400_000);
        WatermarkStrategy<String> watermarks =
                switch (arguments[0]) {
                    case "four" -> days;
                    case "idle" -> days.withIdleness(Duration.ofMinutes(1));
                    default -> WatermarkStrategy.noWatermarks();
                };
        DataStream<Long> numbers = Numbers.environment()
                .fromSource(source.build(), watermarks, "numbers")
                .setParallelism(4)
                .map(Long::parseLong);
        if (arguments[0].equals("assigned")) {
            numbers = numbers.rebalance()
                    .assignTimestampsAndWatermarks(WatermarkStrategy.forMonotonousTimestamps());
        }
        Numbers.print(numbers.keyBy(Numbers::key)
                .window(TumblingEventTimeWindows.of(Duration.ofDays(1)))
                .reduce(Long::sum));
    }
}
