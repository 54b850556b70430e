package stormglass.sql;

import java.io.Serializable;
import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.IntStream;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.ArrayNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.JsonNodeFactory;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.ObjectNode;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;
import org.apache.flink.table.catalog.Column;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.data.util.RowDataUtil;
import org.apache.flink.table.types.logical.LogicalType;
import stormglass.connectors.JobSink;
import stormglass.connectors.Stub;

/**
 * Passes the rows of a table sink to the host. An upsert sink buffers them if its options say so.
 */
final class TableWriter extends Stub.Writer {
    /** The defaults of the JDBC connector. */
    private static final int DEFAULT_BUFFER_ROWS = 100;

    private static final Duration DEFAULT_BUFFER_TIME = Duration.ofSeconds(1);

    /** A written column, and its place in the input. */
    private record Field(int at, LogicalType type, boolean isInKey) implements Serializable {}

    private final List<Field> fields = new ArrayList<>();
    private final RowEncoder encoder;
    private final int bufferRows;
    /** The flush interval, or 0 if rows are not buffered. */
    private final long bufferMillis;

    private final Map<String, JobSink.Row> buffer = new LinkedHashMap<>();

    TableWriter(Table table, List<String> metadata, boolean takesUpserts, RowEncoder encoder) {
        this.encoder = encoder;
        int physical = 0;
        for (Column column : table.schema.getColumns()) {
            if (column.isPersisted()) {
                int at = column.isPhysical()
                        ? physical++
                        : table.physical.size() + metadata.indexOf(Table.metadataKey(column));
                fields.add(new Field(
                        at,
                        column.getDataType().getLogicalType(),
                        takesUpserts && IntStream.of(table.primaryKey).anyMatch(key -> key == at)));
            }
        }
        Optional<Integer> rows = table.number("sink.buffer-flush.max-rows");
        Optional<Duration> time = table.duration("sink.buffer-flush.interval");
        table.require(
                table.connector != Connector.UPSERT_KAFKA
                        || rows.orElse(0) > 0 != time.orElse(Duration.ZERO).isZero(),
                "both options 'sink.buffer-flush.*' must be above 0, or neither");
        boolean buffers = takesUpserts && (rows.isPresent() || time.isPresent());
        bufferRows = rows.orElse(DEFAULT_BUFFER_ROWS);
        bufferMillis = buffers ? time.orElse(DEFAULT_BUFFER_TIME).toMillis() : 0;
    }

    @Override
    public void open() throws Exception {
        if (encoder != null) {
            encoder.open(getUserCodeClassloader());
        }
        if (bufferMillis > 0) {
            getProcessingTimeService()
                    .scheduleWithFixedDelay(now -> flush(), bufferMillis, bufferMillis);
        }
    }

    @Override
    public void processElement(StreamRecord<Object> element) {
        RowData row = (RowData) element.getValue();
        ArrayNode values = JsonNodeFactory.instance.arrayNode();
        ArrayNode key = values.arrayNode();
        for (Field field : fields) {
            JsonNode value = Published.field(row, field.at, field.type);
            values.add(value);
            if (field.isInKey) {
                key.add(value);
            }
        }
        ObjectNode details = values.objectNode();
        details.putArray("change").add(row.getRowKind().shortString()).addAll(values);
        details.set("record", encoder == null ? null : encoder.encode(row));
        var written = new JobSink.Row(
                sink,
                key.isEmpty() ? null : Published.show(key),
                Published.show(values),
                RowDataUtil.isRetractMsg(row),
                details);
        buffer.put(written.key(), written);
        if (bufferMillis == 0 || buffer.size() == bufferRows) {
            flush();
        }
    }

    @Override
    public void prepareSnapshotPreBarrier(long checkpoint) {
        flush();
    }

    @Override
    public void finish() {
        flush();
    }

    private void flush() {
        buffer.values().forEach(host);
        buffer.clear();
    }
}
