package right;

import java.time.Duration;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.state.StateTtlConfig;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.formats.json.JsonDeserializationSchema;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.KeyedProcessFunction;
import org.apache.flink.util.Collector;

/** Reports a user a minute after the first visit in a while. */
public class Visits extends KeyedProcessFunction<String, Visits.Visit, String> {
    public static class Visit {
        public String user;
        public String page;
    }

    private transient ValueState<Boolean> seen;

    @Override
    public void open(OpenContext context) {
        var state = new ValueStateDescriptor<>("seen", Boolean.class);
        state.enableTimeToLive(StateTtlConfig.newBuilder(Duration.ofSeconds(30)).build());
        seen = getRuntimeContext().getState(state);
    }

    @Override
    public void processElement(Visit visit, Context context, Collector<String> out)
            throws Exception {
        if (visit.page.equals("home") && seen.value() == null) {
            seen.update(true);
            var timers = context.timerService();
            timers.registerProcessingTimeTimer(timers.currentProcessingTime() + 60_000);
        }
    }

    @Override
    public void onTimer(long time, OnTimerContext context, Collector<String> out) {
        out.collect(context.getCurrentKey());
    }

    public static void main(String[] arguments) throws Exception {
        var flink = StreamExecutionEnvironment.getExecutionEnvironment();
        var source = KafkaSource.<Visit>builder()
                .setBootstrapServers("kafka:9092")
                .setTopics("visits")
                .setValueOnlyDeserializer(new JsonDeserializationSchema<>(Visit.class))
                .build();
        flink.fromSource(source, WatermarkStrategy.noWatermarks(), "visits")
                .keyBy(visit -> visit.user)
                .process(new Visits())
                .writeToSocket("metadata.invalid", 80, new SimpleStringSchema())
                .name("remote");
        flink.execute();
    }
}
