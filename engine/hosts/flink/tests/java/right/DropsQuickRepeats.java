package right;

import common.Numbers;
import java.time.Duration;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.state.StateTtlConfig;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.streaming.api.functions.KeyedProcessFunction;
import org.apache.flink.util.Collector;

/** Drops a number that comes again within a second. */
public class DropsQuickRepeats extends KeyedProcessFunction<String, String, String> {
    private transient ValueState<Boolean> seen;

    @Override
    public void open(OpenContext context) {
        var state = new ValueStateDescriptor<>("seen", Boolean.class);
        state.enableTimeToLive(StateTtlConfig.newBuilder(Duration.ofSeconds(1)).build());
        seen = getRuntimeContext().getState(state);
    }

    @Override
    public void processElement(String number, Context context, Collector<String> out)
            throws Exception {
        if (seen.value() == null) {
            seen.update(true);
            out.collect(number + " at " + context.timestamp());
        }
    }

    public static void main(String[] arguments) throws Exception {
        var source = KafkaSource.<String>builder()
                .setBootstrapServers("kafka:9092")
                .setTopics("numbers")
                .setValueOnlyDeserializer(new SimpleStringSchema())
                .build();
        Numbers.print(Numbers.environment()
                .fromSource(source, WatermarkStrategy.noWatermarks(), "numbers")
                .keyBy(number -> number)
                .process(new DropsQuickRepeats()));
    }
}
