package stormglass.sql;

import java.io.IOException;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.IntStream;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.metrics.groups.UnregisteredMetricsGroup;
import org.apache.flink.table.connector.source.lookup.cache.DefaultLookupCache;
import org.apache.flink.table.connector.source.lookup.cache.LookupCache;
import org.apache.flink.table.data.GenericRowData;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.data.util.RowDataUtil;
import org.apache.flink.table.functions.FunctionContext;
import org.apache.flink.table.functions.LookupFunction;
import org.apache.flink.types.RowKind;
import org.apache.flink.util.clock.Clock;
import stormglass.connectors.Contexts;
import stormglass.connectors.SourceRecord;

/** The function of a lookup join. It finds rows among the records that the session has stored. */
public final class Lookup extends LookupFunction {
    /**
     * The stored records, by table. They represent an external system, so a restore does not change
     * them.
     */
    private static final Map<String, List<SourceRecord>> STORED = new HashMap<>();

    /** The topic, partition and offset of each stored record, so that none is stored twice. */
    private static final Set<List<?>> POSITIONS = new HashSet<>();

    private final String table;
    private final RowDecoder decoder;
    /** The columns that the join looks up by. */
    private final int[] columns;

    private final int[] primaryKey;
    /** Null without a partial cache. Flink would share it among the workers of this JVM. */
    private final LookupCache cache;

    private final Map<RowData, GenericRowData> byPrimaryKey = new HashMap<>();
    private final Map<RowData, List<RowData>> byColumns = new HashMap<>();
    /** The number of stored records that the two indexes above reflect. */
    private int applied;

    Lookup(Table table, RowDecoder decoder, int[] columns) {
        this.table = table.name;
        this.decoder = decoder;
        this.columns = columns;
        primaryKey = table.primaryKey;
        cache = cache(table);
    }

    public static void store(SourceRecord record) {
        if (POSITIONS.add(List.of(record.topic(), record.partition(), record.offset()))) {
            STORED.computeIfAbsent(record.topic(), name -> new ArrayList<>()).add(record);
        }
    }

    public static void clearStored() {
        STORED.clear();
        POSITIONS.clear();
    }

    /**
     * Creates the cache from `lookup.cache` or the legacy `lookup.cache.max-rows`; null if none.
     */
    private static LookupCache cache(Table table) {
        if (table.connector == Connector.JDBC) {
            table.choice("lookup.cache", "none", "partial", "full");
        }
        if (table.option("lookup.cache", "").equalsIgnoreCase("PARTIAL")) {
            return DefaultLookupCache.fromConfig(Configuration.fromMap(table.options));
        }
        int rows = table.number("lookup.cache.max-rows").orElse(0);
        if (rows <= 0 || table.options.containsKey("lookup.cache")) {
            return null;
        }
        var older = DefaultLookupCache.newBuilder()
                .maximumSize(rows)
                .cacheMissingKey(Boolean.parseBoolean(
                        table.option("lookup.cache.caching-missing-key", "true")));
        table.duration("lookup.cache.ttl").ifPresent(older::expireAfterWrite);
        return older.build();
    }

    @Override
    public void open(FunctionContext context) throws Exception {
        decoder.open();
        if (cache != null) {
            var withClock = DefaultLookupCache.class.getDeclaredMethod("withClock", Clock.class);
            withClock.setAccessible(true);
            withClock.invoke(cache, new Contexts.VirtualClock());
            cache.open(UnregisteredMetricsGroup.createCacheMetricGroup());
        }
    }

    @Override
    public Collection<RowData> lookup(RowData key) throws IOException {
        Collection<RowData> rows = cache == null ? null : cache.getIfPresent(key);
        if (rows == null) {
            rows = currentRows(key);
            if (cache != null) {
                cache.put(key, rows);
            }
        }
        return rows;
    }

    private List<RowData> currentRows(RowData key) throws IOException {
        List<SourceRecord> records = STORED.getOrDefault(table, List.of());
        while (applied < records.size()) {
            decoder.rows(records.get(applied++)).forEach(this::apply);
        }
        boolean hasNull = IntStream.range(0, key.getArity()).anyMatch(key::isNullAt);
        return hasNull ? List.of() : List.copyOf(byColumns.getOrDefault(key, List.of()));
    }

    /** Applies an insert, update or delete to the indexes. */
    private void apply(GenericRowData row) {
        boolean adds = RowDataUtil.isAccumulateMsg(row);
        row.setRowKind(RowKind.INSERT);
        GenericRowData old = adds ? null : row;
        if (primaryKey.length > 0) {
            old = byPrimaryKey.put(project(row, primaryKey), adds ? row : null);
        }
        if (old != null) {
            matches(old).remove(old);
        }
        if (adds) {
            matches(row).add(row);
        }
    }

    private List<RowData> matches(GenericRowData row) {
        return byColumns.computeIfAbsent(project(row, columns), key -> new ArrayList<>());
    }

    private static RowData project(GenericRowData row, int[] columns) {
        return GenericRowData.of(IntStream.of(columns).mapToObj(row::getField).toArray());
    }
}
