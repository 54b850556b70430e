package stormglass.sql;

import java.util.EnumSet;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import org.apache.flink.table.catalog.TableDistribution;
import org.apache.flink.table.connector.ChangelogMode;
import org.apache.flink.table.connector.sink.DynamicTableSink;
import org.apache.flink.table.connector.sink.SinkV2Provider;
import org.apache.flink.table.connector.sink.abilities.SupportsBucketing;
import org.apache.flink.table.connector.sink.abilities.SupportsOverwrite;
import org.apache.flink.table.connector.sink.abilities.SupportsPartitioning;
import org.apache.flink.table.connector.sink.abilities.SupportsWritingMetadata;
import org.apache.flink.table.types.DataType;
import org.apache.flink.types.RowKind;
import stormglass.connectors.JobSink;
import stormglass.connectors.Stub;

/** The DynamicTableSink that replaces every sink connector of a script. */
final class TableSink
        implements DynamicTableSink,
                SupportsWritingMetadata,
                SupportsPartitioning,
                SupportsOverwrite,
                SupportsBucketing {
    private static final String DEFAULT_TRANSACTION_TIMEOUT_MS = "3600000";

    private final Table table;
    private final boolean resolvesConflicts;
    private List<String> metadata = List.of();

    TableSink(Table table, boolean resolvesConflicts) {
        this.table = table;
        this.resolvesConflicts = resolvesConflicts;
        table.require(
                !table.connector.isAny(Connector.GENERATOR, Connector.CDC), "it cannot be written");
        table.require(
                !table.context.getCatalogTable().isPartitioned()
                        || !table.connector.isKafka() && table.connector != Connector.JDBC,
                "it cannot be written with PARTITIONED BY");
    }

    @Override
    public ChangelogMode getChangelogMode(ChangelogMode requested) {
        return switch (table.connector) {
            case KAFKA, FILESYSTEM -> table.format.encoding().getChangelogMode();
            case UPSERT_KAFKA, JDBC -> {
                table.require(
                        table.hasKey() || requested.containsOnly(RowKind.INSERT),
                        "it needs a PRIMARY KEY for a query with updates or deletes");
                yield Table.UPSERTS;
            }
            case TABLE_FORMAT -> table.hasKey() ? upserts(requested) : ChangelogMode.insertOnly();
            // Unlike in Flink, `blackhole` also takes retractions, which are needed for its result.
            default -> takesUpserts() ? upserts(requested) : requested;
        };
    }

    /**
     * Returns the upsert mode. Some connectors require ON CONFLICT and others reject it; both are
     * accepted here.
     */
    private ChangelogMode upserts(ChangelogMode requested) {
        return resolvesConflicts
                ? Table.UPSERTS
                : Table.mode(requested.getContainedKinds().stream()
                        .filter(Table.UPSERTS::contains)
                        .toList());
    }

    private boolean takesUpserts() {
        return table.hasKey()
                && !table.format.hasChanges()
                && !table.connector.isAny(
                        Connector.FILESYSTEM, Connector.PRINT, Connector.BLACKHOLE);
    }

    @Override
    public SinkRuntimeProvider getSinkRuntimeProvider(Context context) {
        return SinkV2Provider.of(
                stub(new RowEncoder(table, metadata, context)),
                table.number("sink.parallelism").orElse(null));
    }

    /**
     * Creates the stub sink that passes rows to the host. `encoder` is null for a query's result.
     */
    Stub.Writing stub(RowEncoder encoder) {
        var writer = new TableWriter(table, metadata, takesUpserts(), encoder);
        JobSink.Kind kind = table.connector.isKafka() ? guarantee() : JobSink.Kind.CAPTURED;
        return new Stub.Writing(
                table.name,
                writer,
                kind,
                kind == JobSink.Kind.KAFKA_EXACTLY_ONCE ? transactions() : null);
    }

    private JobSink.Kind guarantee() {
        String name = table.option("sink.delivery-guarantee", table.option("sink.semantic", ""));
        return switch (name.toLowerCase(Locale.ROOT).replace('_', '-')) {
            case "exactly-once" -> JobSink.Kind.KAFKA_EXACTLY_ONCE;
            case "none" -> JobSink.Kind.KAFKA_NO_GUARANTEE;
            default -> JobSink.Kind.KAFKA_AT_LEAST_ONCE;
        };
    }

    private JobSink.Transactions transactions() {
        String prefix = table.options.get("sink.transactional-id-prefix");
        table.require(prefix != null, "exactly-once needs a 'sink.transactional-id-prefix'");
        Properties producer = new Properties();
        producer.put(
                "transaction.timeout.ms",
                table.option("properties.transaction.timeout.ms", DEFAULT_TRANSACTION_TIMEOUT_MS));
        producer.put("bootstrap.servers", table.option("properties.bootstrap.servers", ""));
        return JobSink.Transactions.of(producer, prefix);
    }

    /** Lists the metadata with its declared types, which are also its types in the sink's rows. */
    @Override
    public Map<String, DataType> listWritableMetadata() {
        Map<String, DataType> writable = table.metadata();
        if (table.connector.isKafka()) {
            writable.keySet().retainAll(Set.of("topic", "headers", "timestamp"));
        }
        return writable;
    }

    @Override
    public void applyWritableMetadata(List<String> keys, DataType consumed) {
        metadata = keys;
    }

    @Override
    public void applyStaticPartition(Map<String, String> partition) {}

    @Override
    public void applyOverwrite(boolean overwrites) {
        table.require(
                !overwrites || table.connector.isAny(Connector.TABLE_FORMAT, Connector.UNKNOWN),
                "it takes no INSERT OVERWRITE in streaming mode");
    }

    @Override
    public Set<TableDistribution.Kind> listAlgorithms() {
        return EnumSet.allOf(TableDistribution.Kind.class);
    }

    @Override
    public boolean requiresBucketCount() {
        return false;
    }

    @Override
    public DynamicTableSink copy() {
        TableSink copy = new TableSink(table, resolvesConflicts);
        copy.metadata = metadata;
        return copy;
    }

    @Override
    public String asSummaryString() {
        return table.name;
    }
}
