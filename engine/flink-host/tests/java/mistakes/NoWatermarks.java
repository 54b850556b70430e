package mistakes;

import common.Numbers;
import java.time.Duration;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.windowing.assigners.TumblingEventTimeWindows;

/** Has windows that never close, unless the argument is `assigned` or `bounded`. */
public class NoWatermarks {
    public static void main(String[] arguments) throws Exception {
        var source = KafkaSource.<String>builder()
                .setBootstrapServers("kafka.invalid:9092")
                .setTopics("numbers")
                .setValueOnlyDeserializer(new SimpleStringSchema());
        if (arguments[0].equals("bounded")) {
            source.setBounded(OffsetsInitializer.latest());
        }
        DataStream<Long> numbers = Numbers.environment()
                .fromSource(source.build(), WatermarkStrategy.noWatermarks(), "numbers")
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
