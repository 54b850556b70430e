package stormglass.sql;

import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.table.connector.ChangelogMode;
import org.apache.flink.table.connector.Projection;
import org.apache.flink.table.connector.ProviderContext;
import org.apache.flink.table.connector.source.DataStreamScanProvider;
import org.apache.flink.table.connector.source.DynamicTableSource;
import org.apache.flink.table.connector.source.LookupTableSource;
import org.apache.flink.table.connector.source.ScanTableSource;
import org.apache.flink.table.connector.source.abilities.SupportsProjectionPushDown;
import org.apache.flink.table.connector.source.abilities.SupportsReadingMetadata;
import org.apache.flink.table.connector.source.abilities.SupportsSourceWatermark;
import org.apache.flink.table.connector.source.abilities.SupportsWatermarkPushDown;
import org.apache.flink.table.connector.source.lookup.LookupFunctionProvider;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.types.DataType;
import org.apache.flink.util.function.FunctionUtils;
import stormglass.connectors.Stub;
import stormglass.sandbox.Failure;

/**
 * The DynamicTableSource that replaces every source connector of a script. Like Kafka's, it has a
 * watermark per partition.
 */
class TableSource
        implements ScanTableSource,
                SupportsReadingMetadata,
                SupportsWatermarkPushDown,
                SupportsSourceWatermark,
                Cloneable {
    final Table table;
    private final Map<String, Metadata> readable;
    private List<Metadata> metadata = List.of();
    /** The physical columns that the rows have, before their metadata. */
    int[] projection;

    DataType produced;
    private WatermarkStrategy<RowData> watermarks = WatermarkStrategy.noWatermarks();

    TableSource(Table table) {
        table.require(
                !table.connector.isAny(Connector.PRINT, Connector.BLACKHOLE), "it cannot be read");
        this.table = table;
        readable = Metadata.readable(table);
        projection = table.allExcept(new int[0]);
        produced = table.context.getPhysicalRowDataType();
    }

    RowDecoder decoder(DynamicTableSource.Context context) {
        try {
            return new RowDecoder(table, projection, metadata, context);
        } catch (UnsupportedOperationException unfit) {
            throw !table.format.isSubstitute()
                    ? unfit
                    : new Failure(
                            Failure.Kind.UNSUPPORTED,
                            "table `" + table.name + "` is read as JSON here: "
                                    + unfit.getMessage());
        }
    }

    @Override
    public ChangelogMode getChangelogMode() {
        return table.scanMode();
    }

    @Override
    public ScanRuntimeProvider getScanRuntimeProvider(ScanContext context) {
        return new DataStreamScanProvider() {
            @Override
            public DataStream<RowData> produceDataStream(
                    ProviderContext provider, StreamExecutionEnvironment environment) {
                var source = new Stub.Reading(table.name, decoder(context));
                var rows = environment.fromSource(
                        source, watermarks, table.name, context.createTypeInformation(produced));
                provider.generateUid("source").ifPresent(rows::uid);
                return rows;
            }

            @Override
            public boolean isBounded() {
                return false;
            }

            @Override
            public Optional<Integer> getParallelism() {
                return table.number("scan.parallelism");
            }
        };
    }

    @Override
    public Map<String, DataType> listReadableMetadata() {
        Map<String, DataType> types = new LinkedHashMap<>();
        readable.forEach((key, property) -> types.put(key, property.type()));
        return types;
    }

    @Override
    public void applyReadableMetadata(List<String> keys, DataType type) {
        metadata = keys.stream().map(readable::get).toList();
        produced = type;
    }

    @Override
    public boolean supportsMetadataProjection() {
        return !table.connector.isKafka();
    }

    @Override
    public void applyWatermark(WatermarkStrategy<RowData> strategy) {
        watermarks = strategy;
    }

    /**
     * Implements SOURCE_WATERMARK() as the latest event time, or as the latest record timestamp if
     * the time column is not physical.
     */
    @Override
    public void applySourceWatermark() {
        String time = table.schema.getWatermarkSpecs().get(0).getRowtimeAttribute();
        int at = DataType.getFieldNames(produced).indexOf(time);
        // Flink's BoundedOutOfOrdernessWatermarks emits the highest timestamp minus 1 ms.
        watermarks = WatermarkStrategy.<RowData>forMonotonousTimestamps()
                .withTimestampAssigner((row, timestamp) -> 1
                        + (at < 0
                                ? timestamp
                                : row.isNullAt(at) ? 0 : row.getTimestamp(at, 3).getMillisecond()));
    }

    @Override
    public DynamicTableSource copy() {
        return (TableSource) FunctionUtils.uncheckedSupplier(this::clone).get();
    }

    @Override
    public String asSummaryString() {
        return table.name;
    }

    /** A filesystem source. A malformed field fails the job only if a query reads its column. */
    static final class OfFiles extends TableSource implements SupportsProjectionPushDown {
        OfFiles(Table table) {
            super(table);
        }

        @Override
        public boolean supportsNestedProjection() {
            return false;
        }

        @Override
        public void applyProjection(int[][] paths, DataType type) {
            projection = Projection.of(paths).toTopLevelIndexes();
            produced = type;
        }
    }

    static final class WithLookup extends TableSource implements LookupTableSource {
        private final Runnable onLookup;

        WithLookup(Table table, Runnable onLookup) {
            super(table);
            this.onLookup = onLookup;
        }

        @Override
        public LookupRuntimeProvider getLookupRuntimeProvider(LookupContext context) {
            onLookup.run();
            int[] columns =
                    Stream.of(context.getKeys()).mapToInt(path -> path[0]).toArray();
            return LookupFunctionProvider.of(new Lookup(table, decoder(context), columns));
        }
    }
}
