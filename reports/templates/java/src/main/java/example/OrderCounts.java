package example;

import java.io.IOException;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.formats.json.JsonDeserializationSchema;
import org.apache.flink.formats.json.JsonSerializationSchema;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/** Counts the orders of each customer, from Kafka to Kafka. */
public class OrderCounts {
    private static final String BROKERS = "kafka:9092";

    public static class Order {
        public long id;
        public String customer;
    }

    public static class Count {
        public String customer;
        public long orders;
    }

    public static class CountOrders extends RichMapFunction<Order, Count> {
        private transient ValueState<Count> state;

        @Override
        public void open(OpenContext context) {
            state = getRuntimeContext().getState(new ValueStateDescriptor<>("count", Count.class));
        }

        @Override
        public Count map(Order order) throws IOException {
            if (state.value() == null) {
                state.update(new Count());
            }
            Count count = state.value();
            count.customer = order.customer;
            count.orders++;
            state.update(count);
            return count;
        }
    }

    public static void main(String[] arguments) throws Exception {
        var environment = StreamExecutionEnvironment.getExecutionEnvironment();
        environment.enableCheckpointing(1000);
        environment
                .fromSource(orders(), WatermarkStrategy.noWatermarks(), "orders")
                .uid("orders")
                .keyBy(order -> order.customer)
                .map(new CountOrders())
                .name("count")
                .uid("count")
                .sinkTo(counts())
                .name("counts")
                .uid("counts");
        environment.execute("order-counts");
    }

    private static KafkaSource<Order> orders() {
        return KafkaSource.<Order>builder()
                .setBootstrapServers(BROKERS)
                .setTopics("orders")
                .setValueOnlyDeserializer(new JsonDeserializationSchema<>(Order.class))
                .build();
    }

    private static KafkaSink<Count> counts() {
        var serializer = KafkaRecordSerializationSchema.<Count>builder()
                .setTopic("counts")
                .setValueSerializationSchema(new JsonSerializationSchema<Count>())
                .build();
        return KafkaSink.<Count>builder()
                .setBootstrapServers(BROKERS)
                .setRecordSerializer(serializer)
                .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
                .setTransactionalIdPrefix("order-counts")
                .setProperty("transaction.timeout.ms", "900000")
                .build();
    }
}
