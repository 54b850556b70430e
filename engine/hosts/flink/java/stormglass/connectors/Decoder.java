package stormglass.connectors;

import java.io.IOException;
import java.io.Serializable;
import org.apache.flink.api.common.serialization.DeserializationSchema;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.api.connector.source.ReaderOutput;
import org.apache.flink.api.connector.source.SourceOutput;
import org.apache.flink.util.Collector;

/** Converts records of the simulated Kafka into the elements that a source emits. */
public interface Decoder extends Serializable {
    default void open() throws Exception {}

    /** Emits the elements of one record. `output` has a split for each partition, named by {@link #splitName}. */
    void decode(SourceRecord record, ReaderOutput<Object> output) throws Exception;

    /** Whether the decoder defines its own splits instead of using one per partition. */
    default boolean hasOwnSplits() {
        return false;
    }

    static String splitName(String topic, int partition) {
        return topic + "-" + partition;
    }

    /** Returns a collector that emits to the record's split, with the record's timestamp. */
    static Collector<Object> collector(SourceRecord record, ReaderOutput<Object> output) {
        SourceOutput<Object> split =
                output.createOutputForSplit(splitName(record.topic(), record.partition()));
        return new Collector<>() {
            @Override
            public void collect(Object element) {
                split.collect(element, record.timestamp());
            }

            @Override
            public void close() {}
        };
    }

    /** Decodes the input lines that the user supplies for a replaced source. */
    record Lines(DeserializationSchema<Object> schema) implements Decoder {
        /**
         * Uses the source's deserialization schema if it has one, and otherwise strings or JSON.
         */
        @SuppressWarnings("unchecked")
        static Lines replacing(Object source, TypeSerializer<Object> type) throws IOException {
            return new Lines(Parts.find(source, DeserializationSchema.class).stream()
                    .findFirst()
                    .orElseGet(() -> new JsonSchema(type)));
        }

        @Override
        public void open() throws Exception {
            schema.open(Contexts.plain(DeserializationSchema.InitializationContext.class));
        }

        @Override
        public void decode(SourceRecord record, ReaderOutput<Object> output) throws IOException {
            if (record.value() != null) {
                schema.deserialize(record.value(), collector(record, output));
            }
        }
    }
}
