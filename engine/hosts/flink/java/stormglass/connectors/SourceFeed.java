package stormglass.connectors;

import java.util.List;
import org.apache.flink.api.common.eventtime.Watermark;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.streaming.api.operators.AbstractStreamOperator;
import stormglass.sandbox.Sandbox;

/** The operator that stands for a source. The host gives it its splits and their records. */
public final class SourceFeed extends AbstractStreamOperator<Object> {
    /** The protocol's SourceSplit. */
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

    /** Takes the splits that have records left, and forgets all watermarks. */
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

    /** Leaves idleness, in which a watermark would be dropped, and emits the last watermark. */
    public void end() {
        watermarks.stop();
        watermarks.emitWatermark(Watermark.MAX_WATERMARK);
    }
}
