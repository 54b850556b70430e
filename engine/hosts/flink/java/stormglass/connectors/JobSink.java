package stormglass.connectors;

import java.util.List;
import java.util.Properties;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.annotation.JsonProperty;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.ObjectNode;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;

/**
 * A sink, whose rows are the input of the stream node `node`. `transactions` may be null. The sink
 * of a script has a `table`, and any other has `rows`.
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
        /** Both connectors put their default timeout into the producer's properties. */
        public static Transactions of(Properties producer, String idPrefix) {
            String timeout = producer.get("transaction.timeout.ms").toString().trim();
            String servers = String.valueOf(producer.get("bootstrap.servers"));
            return new Transactions(
                    Long.parseLong(timeout),
                    idPrefix,
                    List.of(servers.replaceAll("[\\[\\]\\s]", "").split(",")));
        }
    }

    /** The protocol's HostedRow. `details` has the fields that only a script gives. */
    public record Row(int sink, String key, String value, boolean retracts, ObjectNode details) {
        Row(int sink, String key, String value, boolean retracts) {
            this(sink, key, value, retracts, null);
        }
    }

    /** Call it once for each record, before the node's operator takes it. Null if it is no row. */
    public Row row(Object operator, StreamRecord<?> record) throws Exception {
        return operator instanceof KafkaCapture kafka
                ? kafka.row(index, record)
                : rows.row(index, record.getValue());
    }
}
