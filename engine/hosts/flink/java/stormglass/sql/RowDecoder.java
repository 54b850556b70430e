package stormglass.sql;

import java.io.IOException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Objects;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.apache.flink.api.common.functions.util.ListCollector;
import org.apache.flink.api.common.serialization.DeserializationSchema;
import org.apache.flink.api.connector.source.ReaderOutput;
import org.apache.flink.table.api.DataTypes;
import org.apache.flink.table.connector.source.DynamicTableSource;
import org.apache.flink.table.connector.source.LookupTableSource;
import org.apache.flink.table.data.GenericRowData;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.types.DataType;
import org.apache.flink.types.RowKind;
import stormglass.connectors.Contexts;
import stormglass.connectors.Decoder;
import stormglass.connectors.SourceRecord;

/**
 * Decodes the key, value and metadata of a record into rows, as DynamicKafkaDeserializationSchema
 * of flink-connector-kafka 3.4.0 does.
 */
final class RowDecoder implements Decoder {
    /** Null if the records have no keys. */
    private final DeserializationSchema<RowData> keys;

    private final DeserializationSchema<RowData> values;
    /** The lines of files, which lack the columns of their partitions. Null without partitions. */
    private final DeserializationSchema<RowData> lines;

    private final FilePartitions partitions;
    /** The indexes of the physical columns that a file's line, the key and the value hold. */
    private final int[] inLine;

    private final int[] inKey;
    private final int[] inValue;
    private final int physicalColumns;
    private final int[] projection;
    private final List<Metadata> metadata;
    private final ScanRange range;
    /** Whether the value starts with an extra field for the row kind, such as `+I`. */
    private final boolean hasKind;

    private final boolean hasTombstones;

    RowDecoder(
            Table table,
            int[] projection,
            List<Metadata> metadata,
            DynamicTableSource.Context context) {
        this.projection = projection;
        this.metadata = metadata;
        inKey = table.inKey;
        inValue = table.inValue;
        physicalColumns = table.physical.size();
        range = new ScanRange(table);
        // Lookups see a database's changes, whereas a scan sees only a snapshot.
        hasKind = table.hasKindColumn()
                || table.connector == Connector.JDBC
                        && table.hasKey()
                        && context instanceof LookupTableSource.LookupContext;
        hasTombstones = table.connector == Connector.UPSERT_KAFKA;
        keys = table.keyFormat == null
                ? null
                : table.keyFormat.decoding().createRuntimeDecoder(context, table.keyType());
        var format = table.format.decoding();
        if (table.format.hasChanges()) {
            format.applyReadableMetadata(metadata.stream()
                    .map(Metadata::formatKey)
                    .filter(Objects::nonNull)
                    .toList());
        }
        values = format.createRuntimeDecoder(context, valueType(table, inValue));
        partitions = new FilePartitions(table);
        inLine = table.allExcept(partitions.columns);
        lines = partitions.columns.length == 0
                ? null
                : format.createRuntimeDecoder(context, valueType(table, inLine));
    }

    /** Columns outside of the projection are read as text, which any field can be. */
    private DataType valueType(Table table, int[] columns) {
        List<String> unread = IntStream.of(table.allExcept(projection))
                .mapToObj(at -> table.physical.get(at).getName())
                .toList();
        return DataTypes.ROW(DataType.getFields(table.valueType(columns, hasKind)).stream()
                        .map(field -> unread.contains(field.getName())
                                ? DataTypes.FIELD(field.getName(), DataTypes.STRING())
                                : field)
                        .toList())
                .notNull();
    }

    @Override
    public void open() throws Exception {
        var context = Contexts.plain(DeserializationSchema.InitializationContext.class);
        if (keys != null) {
            keys.open(context);
        }
        if (lines != null) {
            lines.open(context);
        }
        values.open(context);
    }

    @Override
    public void decode(SourceRecord record, ReaderOutput<Object> output) throws IOException {
        rows(record).forEach(Decoder.collector(record, output)::collect);
    }

    List<GenericRowData> rows(SourceRecord record) throws IOException {
        List<GenericRowData> rows = new ArrayList<>();
        if (range.contains(record)) {
            List<RowData> absent = Collections.singletonList(null);
            List<RowData> ofKey = keys == null ? absent : read(keys, record.key());
            boolean isTombstone = hasTombstones && record.value() == null;
            var schema = isLine(record) ? lines : values;
            for (RowData value : isTombstone ? absent : read(schema, record.value())) {
                for (RowData key : ofKey) {
                    rows.add(join(record, (GenericRowData) key, (GenericRowData) value));
                }
            }
        }
        return rows;
    }

    private boolean isLine(SourceRecord record) {
        return lines != null && FilePartitions.path(record).isPresent();
    }

    private static List<RowData> read(DeserializationSchema<RowData> schema, byte[] bytes)
            throws IOException {
        List<RowData> rows = new ArrayList<>();
        schema.deserialize(bytes, new ListCollector<>(rows));
        // The JSON format gives null for a row whose error it ignores.
        rows.removeIf(Objects::isNull);
        return rows;
    }

    /** Assembles the projected columns and the metadata. `value` is null for a tombstone. */
    private GenericRowData join(SourceRecord record, GenericRowData key, GenericRowData value)
            throws IOException {
        Object[] physical = new Object[physicalColumns];
        for (int at = 0; at < inKey.length; at++) {
            physical[inKey[at]] = key.getField(at);
        }
        int[] stored = inValue;
        if (isLine(record)) {
            stored = inLine;
            partitions.fill(physical, FilePartitions.path(record).orElseThrow());
        }
        int next = hasKind ? 1 : 0;
        for (int at = 0; value != null && at < stored.length; at++) {
            physical[stored[at]] = value.getField(next++);
        }
        GenericRowData row = new GenericRowData(kind(value), projection.length + metadata.size());
        for (int at = 0; at < projection.length; at++) {
            row.setField(at, physical[projection[at]]);
        }
        for (int at = 0; at < metadata.size(); at++) {
            Metadata.Reader reader = metadata.get(at).reader();
            row.setField(
                    projection.length + at,
                    reader == null ? value.getField(next++) : reader.apply(record));
        }
        return row;
    }

    private RowKind kind(RowData value) throws IOException {
        if (value == null) {
            return RowKind.DELETE;
        }
        if (!hasKind || value.isNullAt(0)) {
            return value.getRowKind();
        }
        String name = value.getString(0).toString();
        return Stream.of(RowKind.values())
                .filter(kind -> kind.shortString().equals(name))
                .findAny()
                .orElseThrow(() -> new IOException("`" + name + "` is none of +I, -U, +U, -D"));
    }
}
