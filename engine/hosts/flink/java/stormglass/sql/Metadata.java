package stormglass.sql;

import java.io.Serializable;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.TreeMap;
import java.util.function.Function;
import org.apache.flink.table.api.DataTypes;
import org.apache.flink.table.data.GenericMapData;
import org.apache.flink.table.data.StringData;
import org.apache.flink.table.data.TimestampData;
import org.apache.flink.table.types.DataType;
import org.apache.flink.table.types.logical.LogicalTypeFamily;
import stormglass.connectors.SourceRecord;

/** A metadata column. If the format reads it, `formatKey` is set; otherwise `reader` is. */
record Metadata(DataType type, String formatKey, Reader reader) implements Serializable {
    interface Reader extends Function<SourceRecord, Object>, Serializable {}

    /** The metadata keys of CDC connectors, each with the format's key for the same value. */
    private static final Map<String, String> OF_CDC = Map.of(
            "op_ts",
            "source.timestamp",
            "database_name",
            "source.database",
            "schema_name",
            "source.schema",
            "table_name",
            "source.table");

    private static final Metadata TIMESTAMP = of(
            DataTypes.TIMESTAMP_LTZ(3).notNull(),
            record -> TimestampData.fromEpochMillis(record.timestamp()));

    /** Returns the readable metadata by key, in the order of Flink's Kafka connector. */
    static Map<String, Metadata> readable(Table table) {
        Map<String, Metadata> all = new LinkedHashMap<>();
        table.format
                .decoding()
                .listReadableMetadata()
                .forEach((key, type) -> all.put("value." + key, new Metadata(type, key, null)));
        if (table.connector == Connector.CDC) {
            new TreeMap<>(OF_CDC).forEach((key, own) -> all.put(key, all.remove("value." + own)));
        }
        String name = table.context.getObjectIdentifier().getObjectName();
        // The table's partitions are assigned to the topics round-robin.
        String[] topics = table.option("topic", name).split("\\s*;\\s*");
        all.put(
                "topic",
                of(
                        DataTypes.STRING().notNull(),
                        record ->
                                StringData.fromString(topics[record.partition() % topics.length])));
        all.put(
                "partition",
                of(DataTypes.INT().notNull(), record -> record.partition() / topics.length));
        all.put(
                "headers",
                of(
                        DataTypes.MAP(DataTypes.STRING(), DataTypes.BYTES()).notNull(),
                        Metadata::headers));
        all.put("leader-epoch", of(DataTypes.INT(), record -> 0));
        all.put("offset", of(DataTypes.BIGINT().notNull(), SourceRecord::offset));
        all.put("timestamp", TIMESTAMP);
        all.put("timestamp-type", text("CreateTime"));
        if (!table.connector.isKafka() || table.format.isSubstitute()) {
            table.metadata().forEach((key, type) -> all.putIfAbsent(key, stub(key, type)));
        }
        return all;
    }

    /** Makes up a value for a key that only the real connector or format could provide. */
    private static Metadata stub(String key, DataType type) {
        if (key.equals("file.path") || key.equals("file.name")) {
            return of(
                    DataTypes.STRING(),
                    record -> StringData.fromString(FilePartitions.path(record)
                            .map(path -> key.endsWith("name") ? path.getName() : "" + path)
                            .orElse(key)));
        }
        if (type.getLogicalType().is(LogicalTypeFamily.TIMESTAMP)) {
            return TIMESTAMP;
        }
        return type.getLogicalType().is(LogicalTypeFamily.CHARACTER_STRING)
                ? text(key)
                : of(type, record -> null);
    }

    private static Metadata of(DataType type, Reader reader) {
        return new Metadata(type, null, reader);
    }

    private static Metadata text(String text) {
        return of(DataTypes.STRING().notNull(), record -> StringData.fromString(text));
    }

    private static Object headers(SourceRecord record) {
        Map<StringData, byte[]> headers = new HashMap<>();
        for (SourceRecord.Header header : record.headers()) {
            headers.put(StringData.fromString(header.name()), header.value());
        }
        return new GenericMapData(headers);
    }
}
