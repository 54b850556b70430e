package stormglass.sql;

import java.io.Serializable;
import java.math.BigDecimal;
import java.nio.charset.StandardCharsets;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.util.List;
import java.util.Optional;
import java.util.stream.IntStream;
import org.apache.flink.core.fs.Path;
import org.apache.flink.table.data.DecimalData;
import org.apache.flink.table.data.StringData;
import org.apache.flink.table.data.TimestampData;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.utils.LogicalTypeChecks;
import org.apache.flink.table.utils.PartitionPathUtils;
import stormglass.connectors.SourceRecord;

/** The partition columns of a filesystem table, whose values come from folder names. */
final class FilePartitions implements Serializable {
    final int[] columns;
    private final List<String> names;
    private final List<LogicalType> types;
    private final String nameOfNull;

    FilePartitions(Table table) {
        names = table.connector == Connector.FILESYSTEM
                ? List.copyOf(table.context.getCatalogTable().getPartitionKeys())
                : List.of();
        columns = table.indexes(names);
        types = IntStream.of(columns)
                .mapToObj(at -> table.physical.get(at).getDataType().getLogicalType())
                .toList();
        nameOfNull = table.option("partition.default-name", "__DEFAULT_PARTITION__");
    }

    /**
     * Returns the file that a record was read from, if any. A record without one contains its
     * partition columns itself.
     */
    static Optional<Path> path(SourceRecord record) {
        return record.headers().stream()
                .filter(header -> header.name().equals("file.path"))
                .findAny()
                .map(path -> new Path(new String(path.value(), StandardCharsets.UTF_8)));
    }

    void fill(Object[] row, Path path) {
        var folders = PartitionPathUtils.extractPartitionSpecFromPath(path);
        for (int at = 0; at < columns.length; at++) {
            String text = folders.getOrDefault(names.get(at), nameOfNull);
            row[columns[at]] = text.equals(nameOfNull) ? null : parse(text, types.get(at));
        }
    }

    private static Object parse(String text, LogicalType type) {
        return switch (type.getTypeRoot()) {
            case CHAR, VARCHAR -> StringData.fromString(text);
            case BOOLEAN -> Boolean.valueOf(text);
            case TINYINT -> Byte.valueOf(text);
            case SMALLINT -> Short.valueOf(text);
            case INTEGER -> Integer.valueOf(text);
            case BIGINT -> Long.valueOf(text);
            case FLOAT -> Float.valueOf(text);
            case DOUBLE -> Double.valueOf(text);
            case DECIMAL ->
                DecimalData.fromBigDecimal(
                        new BigDecimal(text),
                        LogicalTypeChecks.getPrecision(type),
                        LogicalTypeChecks.getScale(type));
            case DATE -> (int) LocalDate.parse(text).toEpochDay();
            case TIMESTAMP_WITHOUT_TIME_ZONE ->
                TimestampData.fromLocalDateTime(LocalDateTime.parse(text));
            default -> throw new IllegalArgumentException("no folder has a value of " + type);
        };
    }
}
