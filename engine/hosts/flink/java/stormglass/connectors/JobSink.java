package stormglass.connectors;

import java.util.List;
import java.util.Properties;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.annotation.JsonProperty;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.ObjectNode;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;

/**
 * A sink of the job. Its rows are the input of the stream node `node`. `transactions` may be null.
 * A SQL script's sink has a `table`; any other sink has `rows`.
 */
public record JobSink(
        int index,
        String name,
        int node,
        Kind kind,
        Transactions transactions,
        Rows rows,
        String table) {
    /** The protocol's JobSinkKind. */
    public enum Kind {
        CAPTURED,
        PRINTING,
        KAFKA_EXACTLY_ONCE,
        KAFKA_AT_LEAST_ONCE,
        KAFKA_NO_GUARANTEE,
        WRITING,
        COMMITTING
    }

    /** The protocol's KafkaSinkTransactions. */
    public record Transactions(
            @JsonProperty("timeout_ms") long timeoutMs,
            @JsonProperty("id_prefix") String idPrefix,
            List<String> servers) {
        /** Both Kafka sinks write their default timeout into the producer properties. */
        public static Transactions of(Properties producer, String idPrefix) {
            String timeout = producer.get("transaction.timeout.ms").toString().trim();
            String servers = String.valueOf(producer.get("bootstrap.servers"));
            return new Transactions(
                    Long.parseLong(timeout),
                    idPrefix,
                    List.of(servers.replaceAll("[\\[\\]\\s]", "").split(",")));
        }
    }

    /** The protocol's HostedRow. `details` holds the fields that only SQL scripts provide. */
    public record Row(int sink, String key, String value, boolean retracts, ObjectNode details) {
        Row(int sink, String key, String value, boolean retracts) {
            this(sink, key, value, retracts, null);
        }
    }

    /**
     * Converts a record to a row, or returns null if it is not one. Call it once per record, before
     * the node's operator processes the record.
     */
    public Row row(Object operator, StreamRecord<?> record) throws Exception {
        return operator instanceof KafkaCapture kafka
                ? kafka.row(index, record)
                : rows.row(index, record.getValue());
    }
}
