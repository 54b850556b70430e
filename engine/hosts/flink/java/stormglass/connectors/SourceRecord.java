package stormglass.connectors;

import java.util.List;

/** The protocol's SourceRecord. Key and value may be null. */
public record SourceRecord(
        String topic,
        int partition,
        long offset,
        long timestamp,
        byte[] key,
        byte[] value,
        List<Header> headers) {
    /** A header of a record of Kafka. */
    public record Header(String name, byte[] value) {}
}
