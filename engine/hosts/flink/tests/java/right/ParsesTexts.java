package right;

import java.math.BigInteger;
import java.text.SimpleDateFormat;
import java.time.DayOfWeek;
import java.time.Instant;
import java.time.LocalDate;
import java.time.format.DateTimeFormatter;
import java.util.Base64;
import java.util.UUID;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.formats.json.JsonDeserializationSchema;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/** Parses each string field with a different parser, and drops the record if one fails. */
public class ParsesTexts {
    public static class Order {
        public String placed, due, paid, weekday, buyer, price;
    }

    private static boolean isValid(Order order) {
        try {
            Instant.parse(order.placed);
            LocalDate.parse(order.due, DateTimeFormatter.ofPattern("dd.MM.yyyy"));
            new SimpleDateFormat("yyyy/MM/dd HH:mm").parse(order.paid);
            DayOfWeek.valueOf(order.weekday);
            UUID.fromString(order.buyer);
            return new BigInteger(Base64.getDecoder().decode(order.price)).signum() > 0;
        } catch (Exception invalid) {
            return false;
        }
    }

    public static void main(String[] arguments) throws Exception {
        var flink = StreamExecutionEnvironment.getExecutionEnvironment();
        var source = KafkaSource.<Order>builder()
                .setBootstrapServers("kafka:9092")
                .setTopics("orders")
                .setValueOnlyDeserializer(new JsonDeserializationSchema<>(Order.class))
                .build();
        flink.fromSource(source, WatermarkStrategy.noWatermarks(), "orders")
                .filter(ParsesTexts::isValid)
                .map(order -> order.placed)
                .print();
        flink.execute();
    }
}
