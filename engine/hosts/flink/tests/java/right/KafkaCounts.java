package right;

import common.Numbers;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;

/** Counts the numbers of the topic `numbers`. The argument is the guarantee of the sink. */
public class KafkaCounts {
    public static void main(String[] arguments) throws Exception {
        var source = KafkaSource.<String>builder()
                .setBootstrapServers("kafka.invalid:9092")
                .setTopics("numbers")
                .setValueOnlyDeserializer(new SimpleStringSchema())
                .build();
        var serializer = KafkaRecordSerializationSchema.<String>builder()
                .setTopic("counts")
                .setValueSerializationSchema(new SimpleStringSchema())
                .build();
        var sink = KafkaSink.<String>builder()
                .setBootstrapServers("kafka.invalid:9092")
                .setRecordSerializer(serializer)
                .setDeliveryGuarantee(DeliveryGuarantee.valueOf(arguments[0]))
                .setTransactionalIdPrefix("counts")
                .build();
        var environment = Numbers.environment();
        environment
                .fromSource(source, WatermarkStrategy.noWatermarks(), "numbers")
                .map(Long::parseLong)
                .keyBy(Numbers::key)
                .map(new CountInState())
                .sinkTo(sink)
                .name("out");
        environment.execute();
    }
}
