package stormglass.sql;

import java.util.List;
import java.util.StringJoiner;
import java.util.function.IntFunction;
import java.util.stream.IntStream;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.JsonNodeFactory;
import org.apache.flink.table.data.ArrayData;
import org.apache.flink.table.data.DecimalData;
import org.apache.flink.table.data.MapData;
import org.apache.flink.table.data.RawValueData;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.data.TimestampData;
import org.apache.flink.table.types.logical.IntType;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.MultisetType;
import org.apache.flink.table.types.logical.RawType;
import org.apache.flink.table.types.logical.utils.LogicalTypeChecks;
import org.apache.flink.table.utils.DateTimeUtils;
import stormglass.sandbox.Texts;

/**
 * Converts fields to the JSON form in which the SQL engine outputs them: decimals and times are
 * strings.
 */
final class Published {
    private static final JsonNodeFactory JSON = JsonNodeFactory.instance;

    private Published() {}

    /** Flink does not enforce NOT NULL everywhere, so each field is checked. */
    static JsonNode field(RowData row, int at, LogicalType type) {
        return row.isNullAt(at)
                ? JSON.nullNode()
                : value(RowData.createFieldGetter(type, at).getFieldOrNull(row), type);
    }

    /** Formats a field as JSON, without the wrapper objects that mark floats and bytes. */
    static String show(JsonNode field) {
        if (field.isArray()) {
            StringJoiner items = new StringJoiner(",", "[", "]");
            field.forEach(item -> items.add(show(item)));
            return items.toString();
        }
        return field.has("float")
                ? field.get("float").asText()
                : field.has("bytes") ? field.get("bytes").toString() : field.toString();
    }

    private static JsonNode element(ArrayData array, int at, LogicalType type) {
        return array.isNullAt(at)
                ? JSON.nullNode()
                : value(ArrayData.createElementGetter(type).getElementOrNull(array, at), type);
    }

    private static JsonNode value(Object value, LogicalType type) {
        List<LogicalType> parts = type.getChildren();
        if (value instanceof RowData row) {
            return list(parts.size(), at -> field(row, at, parts.get(at)));
        } else if (value instanceof ArrayData array) {
            return list(array.size(), at -> element(array, at, parts.get(0)));
        } else if (value instanceof MapData map) {
            ArrayData keys = map.keyArray();
            ArrayData values = map.valueArray();
            LogicalType ofValues = type instanceof MultisetType ? new IntType() : parts.get(1);
            return list(map.size(), at -> JSON.arrayNode()
                    .add(element(keys, at, parts.get(0)))
                    .add(element(values, at, ofValues)));
        }
        return value == null
                ? JSON.nullNode()
                : switch (type.getTypeRoot()) {
                    case BOOLEAN -> JSON.booleanNode((Boolean) value);
                    case TINYINT, SMALLINT, INTEGER, BIGINT ->
                        JSON.numberNode(((Number) value).longValue());
                    case FLOAT, DOUBLE ->
                        Double.isFinite(((Number) value).doubleValue())
                                ? JSON.objectNode().put("float", value.toString())
                                : JSON.textNode(value.toString());
                    case BINARY, VARBINARY -> JSON.objectNode().put("bytes", (byte[]) value);
                    default -> JSON.textNode(text(value, type));
                };
    }

    private static JsonNode list(int size, IntFunction<JsonNode> item) {
        return JSON.arrayNode().addAll(IntStream.range(0, size).mapToObj(item).toList());
    }

    @SuppressWarnings("unchecked")
    private static String text(Object value, LogicalType type) {
        return switch (type.getTypeRoot()) {
            case DECIMAL -> ((DecimalData) value).toBigDecimal().toPlainString();
            case DATE -> DateTimeUtils.formatDate((int) value);
            case TIME_WITHOUT_TIME_ZONE ->
                timestamp(TimestampData.fromEpochMillis((int) value), type).split(" ")[1];
            case TIMESTAMP_WITHOUT_TIME_ZONE -> timestamp((TimestampData) value, type);
            case TIMESTAMP_WITH_LOCAL_TIME_ZONE -> timestamp((TimestampData) value, type) + "Z";
            case RAW ->
                Texts.show(((RawValueData<Object>) value)
                        .toObject(((RawType<Object>) type).getTypeSerializer()));
            default -> value.toString();
        };
    }

    /** Formats a timestamp with exactly as many fractional digits as its type has. */
    private static String timestamp(TimestampData time, LogicalType type) {
        int digits = LogicalTypeChecks.getPrecision(type);
        String full = DateTimeUtils.formatTimestamp(time, "uuuu-MM-dd HH:mm:ss.SSSSSSSSS");
        return full.substring(0, full.indexOf('.') + (digits == 0 ? 0 : digits + 1));
    }
}
