package pitfalls;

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

/** A timer reads a cached rate. It fails if that has expired, unless it has an argument. */
public class ExpiringRate extends KeyedProcessFunction<String, String, String> {
    private final boolean reloads;
    private transient ValueState<Integer> rate;

    ExpiringRate(boolean reloads) {
        this.reloads = reloads;
    }

    @Override
    public void open(OpenContext context) {
        var state = new ValueStateDescriptor<>("rate", Integer.class);
        state.enableTimeToLive(
                StateTtlConfig.newBuilder(Duration.ofSeconds(120)).build());
        rate = getRuntimeContext().getState(state);
    }

    @Override
    public void processElement(String number, Context context, Collector<String> out)
            throws Exception {
        rate.update(3);
        var timers = context.timerService();
        timers.registerProcessingTimeTimer(timers.currentProcessingTime() + 30_000);
    }

    @Override
    public void onTimer(long time, OnTimerContext context, Collector<String> out) throws Exception {
        int factor = reloads && rate.value() == null ? 3 : rate.value();
        out.collect(context.getCurrentKey() + " * " + factor);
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
                .process(new ExpiringRate(arguments.length > 0)));
    }
}
