package pitfalls;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.util.ArrayList;
import java.util.List;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.co.KeyedCoProcessFunction;
import org.apache.flink.util.Collector;

/** Keeps payments in a field until their order arrives. Only a late order reveals the loss. */
public class WaitsInField extends KeyedCoProcessFunction<String, String, String, String> {
    private static final ObjectMapper MAPPER = new ObjectMapper();
    private static final ValueStateDescriptor<Boolean> ORDERED =
            new ValueStateDescriptor<>("ordered", Boolean.class);

    private final List<String> waiting = new ArrayList<>();

    @Override
    public void processElement1(String order, Context context, Collector<String> out)
            throws Exception {
        getRuntimeContext().getState(ORDERED).update(true);
        while (waiting.remove(order)) {
            out.collect(order);
        }
    }

    @Override
    public void processElement2(String paid, Context context, Collector<String> out)
            throws Exception {
        if (getRuntimeContext().getState(ORDERED).value() == null) {
            waiting.add(paid);
        } else {
            out.collect(paid);
        }
    }

    private static DataStream<String> read(StreamExecutionEnvironment flink, String topic) {
        var source = KafkaSource.<String>builder()
                .setBootstrapServers("kafka:9092")
                .setTopics(topic)
                .setValueOnlyDeserializer(new SimpleStringSchema())
                .build();
        return flink.fromSource(source, WatermarkStrategy.noWatermarks(), topic)
                .map(line -> MAPPER.readTree(line).get("order").asText());
    }

    public static void main(String[] arguments) throws Exception {
        var flink = StreamExecutionEnvironment.getExecutionEnvironment();
        read(flink, "orders")
                .connect(read(flink, "payments"))
                .keyBy(id -> id, id -> id)
                .process(new WaitsInField())
                .print();
        flink.execute();
    }
}
