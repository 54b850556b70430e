package stormglass.connectors;

import java.util.List;
import org.apache.flink.api.common.eventtime.Watermark;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.streaming.api.operators.AbstractStreamOperator;
import stormglass.sandbox.Sandbox;

/** The operator that replaces a source. The host assigns its splits and passes it their records. */
public final class SourceFeed extends AbstractStreamOperator<Object> {
    /** The protocol's SourceSplit: a partition, and the offset after its last record. */
    public record Split(String topic, int partition, long end) {}

    public final Decoder decoder;
    final WatermarkStrategy<Object> strategy;
    private transient List<Split> splits;
    private transient SplitWatermarks watermarks;

    SourceFeed(Decoder decoder, WatermarkStrategy<Object> strategy) {
        this.decoder = decoder;
        this.strategy = strategy;
    }

    @Override
    public void open() throws Exception {
        decoder.open();
    }

    public boolean hasIdleTimeout() {
        return strategy.getClass().getSimpleName().equals("WatermarkStrategyWithIdleness");
    }

    /** Assigns the splits that still have records, and resets all watermarks. */
    public void assign(List<Split> assigned) {
        if (watermarks != null) {
            watermarks.stop();
        }
        splits = List.copyOf(assigned);
        watermarks = new SplitWatermarks(strategy, output, Sandbox.isStepped() && splits.isEmpty());
        // A split holds the watermark back even before its first record.
        for (Split split : decoder.hasOwnSplits() ? List.<Split>of() : splits) {
            watermarks.createOutputForSplit(Decoder.splitName(split.topic, split.partition));
        }
        watermarks.start(processingTimeService, getExecutionConfig().getAutoWatermarkInterval());
    }

    /** Decodes and emits a record, and releases its split if it was the last one. */
    public void read(SourceRecord record) throws Exception {
        watermarks.beforeRecord();
        decoder.decode(record, watermarks);
        if (splits.contains(new Split(record.topic(), record.partition(), record.offset() + 1))) {
            watermarks.releaseOutputForSplit(Decoder.splitName(record.topic(), record.partition()));
        }
    }

    public void emitWatermark() {
        watermarks.emitPeriodically();
    }

    /**
     * Emits the final watermark. The source becomes active first, since an idle one drops
     * watermarks.
     */
    public void end() {
        watermarks.stop();
        watermarks.emitWatermark(Watermark.MAX_WATERMARK);
    }
}
