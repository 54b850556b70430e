package right;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.util.List;
import java.util.Set;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.FlatMapFunction;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.util.Collector;

/** Has no type for its records, and emits a row only if nested fields pass several filters. */
public class WalksJson implements FlatMapFunction<String, String> {
    private static final ObjectMapper MAPPER = new ObjectMapper();

    public static class Item {
        public String unit;
        public long amount;
    }

    private static String text(JsonNode node, String name) {
        return node.get(name).asText();
    }

    @Override
    public void flatMap(String line, Collector<String> out) throws Exception {
        JsonNode root = MAPPER.readTree(line);
        if (root.has("error")
                || !Set.of("sale").contains(text(root, "kind"))
                || text(root, "user").equals("test")) {
            return;
        }
        for (String name : List.of("basket")) {
            for (JsonNode node : root.path(name).path("items")) {
                Item item = MAPPER.treeToValue(node, Item.class);
                switch (item.unit) {
                    case "g" -> out.collect(item.amount / 1e3 + " kg");
                    case "h", "j" -> out.collect(item.amount + item.unit);
                    default -> {}
                }
            }
        }
    }

    public static void main(String[] arguments) throws Exception {
        var flink = StreamExecutionEnvironment.getExecutionEnvironment();
        var source = KafkaSource.<String>builder()
                .setBootstrapServers("kafka:9092")
                .setTopics("sales")
                .setValueOnlyDeserializer(new SimpleStringSchema())
                .build();
        flink.fromSource(source, WatermarkStrategy.noWatermarks(), "sales")
                .flatMap(new WalksJson())
                .print();
        flink.execute();
    }
}
