package connectors;

import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.connector.jdbc.JdbcConnectionOptions.JdbcConnectionOptionsBuilder;
import org.apache.flink.connector.jdbc.core.datastream.sink.JdbcSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.formats.json.JsonDeserializationSchema;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/** Inserts payments at least once, so that a restore violates the primary key of its table. */
public class Ledger {
    public static class Payment {
        public long accountId;
        public long paymentId;
    }

    public static void main(String[] arguments) throws Exception {
        var flink = StreamExecutionEnvironment.getExecutionEnvironment();
        flink.enableCheckpointing(1_000);
        var payments = KafkaSource.<Payment>builder()
                .setBootstrapServers("kafka:9092")
                .setTopics("payments")
                .setValueOnlyDeserializer(new JsonDeserializationSchema<>(Payment.class))
                .build();
        var database = new JdbcConnectionOptionsBuilder().withUrl("jdbc:postgresql://db/bank");
        var ledger = JdbcSink.<Payment>builder()
                .withQueryStatement("INSERT INTO ledger VALUES (?, ?)", (statement, payment) -> {
                    statement.setLong(1, payment.paymentId);
                    statement.setLong(2, payment.accountId);
                })
                .buildAtLeastOnce(database.build());
        flink.fromSource(payments, WatermarkStrategy.noWatermarks(), "payments")
                .sinkTo(ledger)
                .name("ledger");
        flink.execute();
    }
}
