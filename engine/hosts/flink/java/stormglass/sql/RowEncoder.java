package stormglass.sql;

import java.io.Serializable;
import java.nio.charset.StandardCharsets;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.util.Arrays;
import java.util.List;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.ArrayNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.JsonNodeFactory;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.ObjectNode;
import org.apache.flink.table.api.DataTypes;
import org.apache.flink.table.api.TableConfig;
import org.apache.flink.table.connector.RuntimeConverter;
import org.apache.flink.table.connector.sink.DynamicTableSink;
import org.apache.flink.table.data.ArrayData;
import org.apache.flink.table.data.GenericArrayData;
import org.apache.flink.table.data.GenericRowData;
import org.apache.flink.table.data.MapData;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.data.StringData;
import org.apache.flink.table.data.TimestampData;
import org.apache.flink.table.data.util.RowDataUtil;
import org.apache.flink.table.types.DataType;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.TimestampType;
import org.apache.flink.types.RowKind;
import stormglass.connectors.Contexts;

/**
 * Encodes a row as the protocol's WrittenRecord, as the Kafka and `print` connectors do. See
 * DynamicKafkaRecordSerializationSchema of flink-connector-kafka 3.4.0.
 */
final class RowEncoder implements Serializable {
    /** Each of the three may be null. */
    private final SerializationSchema<RowData> keys;

    private final SerializationSchema<RowData> values;
    private final DynamicTableSink.DataStructureConverter printer;
    private final RowData.FieldGetter[] fields;
    /** The indexes of the physical columns that the key and the value hold. */
    private final int[] inKey;

    private final int[] inValue;
    private final int physicalColumns;
    private final ZoneId zoneOfTimestamp;
    /** Whether the value starts with an extra field for the row kind, such as `+I`. */
    private final boolean hasKind;

    private final boolean hasTombstones;

    RowEncoder(Table table, List<String> metadata, DynamicTableSink.Context context) {
        physicalColumns = table.physical.size();
        List<LogicalType> types = Stream.concat(
                        table.physical.stream().map(DataTypes.Field::getDataType),
                        metadata.stream()
                                .filter(key -> table.connector.isKafka())
                                .map(table.metadata()::get))
                .map(DataType::getLogicalType)
                .toList();
        fields = new RowData.FieldGetter[types.size()];
        Arrays.setAll(fields, at -> RowData.createFieldGetter(types.get(at), at));
        inKey = table.inKey;
        inValue = table.connector == Connector.FILESYSTEM
                ? table.allExcept(new FilePartitions(table).columns)
                : table.inValue;
        hasKind = table.hasKindColumn();
        hasTombstones = table.connector == Connector.UPSERT_KAFKA;
        zoneOfTimestamp = zoneOfTimestamp(table);
        keys = table.keyFormat == null ? null : schema(table.keyFormat, table.keyType(), context);
        values = table.connector.isAny(Connector.PRINT, Connector.BLACKHOLE)
                ? null
                : schema(table.format, table.valueType(inValue, hasKind), context);
        printer = table.connector == Connector.PRINT
                ? context.createDataStructureConverter(table.context.getPhysicalRowDataType())
                : null;
    }

    private static ZoneId zoneOfTimestamp(Table table) {
        DataType type = table.metadata().get("timestamp");
        return type != null
                        && type.getLogicalType() instanceof TimestampType
                        && table.context.getConfiguration() instanceof TableConfig session
                ? session.getLocalTimeZone()
                : ZoneOffset.UTC;
    }

    /** Null if the format is a substitute, and lacks a type that the real one may have. */
    private static SerializationSchema<RowData> schema(
            Format format, DataType type, DynamicTableSink.Context context) {
        try {
            return format.encoding().createRuntimeEncoder(context, type);
        } catch (UnsupportedOperationException unfit) {
            if (format.isSubstitute()) {
                return null;
            }
            throw unfit;
        }
    }

    void open(ClassLoader loader) throws Exception {
        for (SerializationSchema<RowData> schema : Arrays.asList(keys, values)) {
            if (schema != null) {
                schema.open(Contexts.plain(SerializationSchema.InitializationContext.class));
            }
        }
        if (printer != null) {
            printer.open(RuntimeConverter.Context.create(loader));
        }
    }

    /** Encodes a row. Returns null if the table has no encoder for its values, like `blackhole`. */
    ObjectNode encode(RowData row) {
        ObjectNode record = JsonNodeFactory.instance.objectNode();
        if (printer != null) {
            String line = printer.toExternal(row).toString();
            return record.put("value", line.getBytes(StandardCharsets.UTF_8));
        }
        if (values == null) {
            return null;
        }
        if (keys != null) {
            record.put("key", keys.serialize(GenericRowData.of(pick(row, inKey).toArray())));
        }
        if (!hasTombstones || RowDataUtil.isAccumulateMsg(row)) {
            RowKind kind = row.getRowKind();
            Object name = hasKind ? StringData.fromString(kind.shortString()) : null;
            Object[] value =
                    Stream.concat(Stream.ofNullable(name), pick(row, inValue)).toArray();
            record.put("value", values.serialize(GenericRowData.ofKind(kind, value)));
        }
        addMetadata(row, record);
        return record;
    }

    private Stream<Object> pick(RowData row, int[] columns) {
        return IntStream.of(columns).mapToObj(at -> fields[at].getFieldOrNull(row));
    }

    private void addMetadata(RowData row, ObjectNode record) {
        for (int at = physicalColumns; at < fields.length; at++) {
            Object value = fields[at].getFieldOrNull(row);
            if (value instanceof TimestampData time) {
                record.put(
                        "timestamp",
                        time.toLocalDateTime()
                                .atZone(zoneOfTimestamp)
                                .toInstant()
                                .toEpochMilli());
            } else if (value instanceof MapData headers) {
                addHeaders(headers.keyArray(), headers.valueArray(), record.putArray("headers"));
            }
        }
    }

    private static void addHeaders(ArrayData names, ArrayData values, ArrayNode headers) {
        for (int at = 0; at < names.size(); at++) {
            if (!names.isNullAt(at) && !values.isNullAt(at)) {
                // A binary array has the same bytes for text.
                byte[] bytes = values instanceof GenericArrayData objects
                                && objects.toObjectArray()[at] instanceof StringData text
                        ? text.toBytes()
                        : values.getBinary(at);
                headers.addArray().add(names.getString(at).toString()).add(bytes);
            }
        }
    }
}
