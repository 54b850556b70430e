package stormglass.connectors;

import java.io.IOException;
import java.util.List;
import org.apache.flink.api.common.eventtime.Watermark;
import org.apache.flink.api.connector.source.ReaderOutput;
import org.apache.flink.api.connector.source.Source;
import org.apache.flink.api.connector.source.SourceSplit;

/**
 * Runs a bounded Source inside its task, so that the source's own snapshots are tested. Each record
 * of the simulated topic lets it emit one element; the last record lets it emit all remaining ones.
 */
public final class LiveSource implements Decoder, SourceReading.Elements {
    /** Number of polls without an element after which a restored source counts as stuck. */
    private static final int MAX_EMPTY_POLLS = 1_000;

    /**
     * The state of the source. Flink keeps the enumerator when a task fails. Here it is rebuilt
     * from the snapshot `base` (from scratch if that is null) by replaying the `messages` that it
     * has received since.
     */
    public record Position(
            byte[] base, List<byte[]> messages, byte[] enumerator, List<byte[]> splits) {
        /** Returns the position for a restore from a savepoint, which restores the enumerator directly. */
        public Position inSavepoint() {
            return new Position(enumerator, List.of(), enumerator, splits);
        }
    }

    /** The position to resume from; null at the first start. */
    public transient Position restored;

    private final Source<Object, SourceSplit, Object> source;
    private final long records;
    private transient SourceReading reading;
    private transient ReaderOutput<Object> output;
    private transient long emitted;

    LiveSource(Source<Object, SourceSplit, Object> source, long records) {
        this.source = source;
        this.records = records;
    }

    public Position snapshot(long checkpoint) throws Exception {
        return reading == null ? restored : reading.snapshot(checkpoint);
    }

    @Override
    public boolean hasOwnSplits() {
        return true;
    }

    @Override
    public void decode(SourceRecord record, ReaderOutput<Object> output) throws Exception {
        this.output = output;
        if (reading == null) {
            reading = new SourceReading(source, this);
            reading.start(restored);
        }
        boolean isLast = record.offset() + 1 == records;
        // Poll until the source emits an element or ends. At the last record, repeat until it ends.
        long before;
        do {
            before = emitted;
            for (int polls = 0; emitted == before && reading.poll(); polls++) {
                if (polls == MAX_EMPTY_POLLS) {
                    throw new IOException("the source neither emits a record nor ends");
                }
            }
        } while (isLast && emitted > before);
    }

    @Override
    public void add(Object element, Long timestamp, String split) {
        emitted++;
        Tape.outputOf(split, output).collect(element, timestamp);
    }

    @Override
    public void addWatermark(long time, String split) {
        Tape.outputOf(split, output).emitWatermark(new Watermark(time));
    }

    @Override
    public void openSplit(String split) {
        output.createOutputForSplit(split);
    }

    @Override
    public void releaseSplit(String split) {
        output.releaseOutputForSplit(split);
    }
}
