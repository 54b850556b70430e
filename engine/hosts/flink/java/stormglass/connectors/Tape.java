package stormglass.connectors;

import java.io.IOException;
import java.io.Serializable;
import java.util.ArrayList;
import java.util.List;
import org.apache.flink.api.common.eventtime.Watermark;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.api.connector.source.ReaderOutput;
import org.apache.flink.api.connector.source.SourceOutput;
import org.apache.flink.core.memory.DataInputDeserializer;

/** Replays the recorded elements of a source that was read once at load time. */
final class Tape implements Decoder {
    /** A recorded element and the watermarks that follow it. `open` lists the splits that were open at the time. Split and timestamp may be null. */
    record Entry(byte[] bytes, Long timestamp, String split, List<String> open, List<Mark> marks)
            implements Serializable {}

    /** A watermark that the source emitted itself. */
    record Mark(String split, long time) implements Serializable {}

    /** Kept outside of the operators, which are deserialized at each start. */
    static final List<List<Entry>> RECORDINGS = new ArrayList<>();

    /** Index of this source's recording in `RECORDINGS`. */
    final int number;

    private final TypeSerializer<Object> type;
    private transient List<String> open;

    Tape(List<Entry> entries, TypeSerializer<Object> type) {
        this.number = RECORDINGS.size();
        this.type = type;
        RECORDINGS.add(entries);
    }

    @Override
    public void open() {
        open = List.of();
    }

    @Override
    public boolean hasOwnSplits() {
        return true;
    }

    @Override
    public void decode(SourceRecord record, ReaderOutput<Object> output) throws IOException {
        Entry entry = RECORDINGS.get(number).get((int) record.offset());
        entry.open.forEach(output::createOutputForSplit);
        for (String split : open) {
            if (!entry.open.contains(split)) {
                output.releaseOutputForSplit(split);
            }
        }
        open = entry.open;
        Object element = type.deserialize(new DataInputDeserializer(entry.bytes));
        if (entry.timestamp == null) {
            output.collect(element);
        } else {
            outputOf(entry.split, output).collect(element, entry.timestamp);
        }
        for (Mark mark : entry.marks) {
            outputOf(mark.split, output).emitWatermark(new Watermark(mark.time));
        }
    }

    static SourceOutput<Object> outputOf(String split, ReaderOutput<Object> output) {
        return split == null ? output : output.createOutputForSplit(split);
    }
}
