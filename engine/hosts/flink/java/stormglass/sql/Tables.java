package stormglass.sql;

import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Queue;
import java.util.Set;
import org.apache.flink.configuration.ConfigOption;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.ArrayNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.ObjectNode;
import org.apache.flink.table.catalog.ObjectIdentifier;
import org.apache.flink.table.connector.sink.DynamicTableSink;
import org.apache.flink.table.connector.source.DynamicTableSource;
import org.apache.flink.table.factories.DynamicTableSinkFactory;
import org.apache.flink.table.factories.DynamicTableSourceFactory;
import org.apache.flink.table.factories.Factory;
import org.apache.flink.table.factories.FactoryUtil;
import org.apache.flink.table.module.Module;
import stormglass.connectors.Connectors;
import stormglass.connectors.JobSink;

/**
 * Tracks the tables of a script, and creates their sources and sinks. It is loaded as a planner
 * module, which takes precedence over all connector factories.
 */
final class Tables implements Module, DynamicTableSourceFactory, DynamicTableSinkFactory {
    /** A hint that changes one of these options makes another table. */
    private static final List<String> ADDRESS =
            List.of("topic", "path", "table-name", "print-identifier");

    /** A declaration of a table. */
    static final class Entry {
        ObjectIdentifier identifier;
        List<String> address;
        String name;
        /** Null until the planner asks for its connector. */
        Table table;
        /** Whether any insert or query of the script names it, also outside of the job. */
        boolean isUsed;

        boolean isLookedUp;
        /** Whether the latest insert into it has ON CONFLICT. */
        boolean resolvesConflicts;
    }

    /** The types of the catalogs of outside systems, by name. */
    final Map<String, String> catalogTypes = new HashMap<>();
    /** The tables that the current statement reads, and those of them that it looks up. */
    final List<Entry> read = new ArrayList<>();

    final List<Entry> lookedUp = new ArrayList<>();
    private final List<Entry> entries = new ArrayList<>();
    /** The names to give the tables in order of declaration, from an earlier planning pass. */
    private final List<String> givenNames;

    private final boolean hasRealConnectors;

    Tables(List<String> givenNames, boolean hasRealConnectors) {
        this.hasRealConnectors = hasRealConnectors;
        this.givenNames = givenNames;
    }

    /** Registers a table under a unique name: `orders`, then `orders-2` and so on. */
    Entry declare(ObjectIdentifier identifier, Map<String, String> options) {
        String stem = identifier.getObjectName().replaceAll("[^\\p{L}\\p{N}_-]", "_");
        Entry entry = new Entry();
        entry.identifier = identifier;
        entry.address = address(options);
        entry.name = entries.size() < givenNames.size() ? givenNames.get(entries.size()) : stem;
        for (int number = 2; names().contains(entry.name); number++) {
            entry.name = stem + "-" + number;
        }
        entries.add(entry);
        return entry;
    }

    /** Returns the latest declaration with this identifier and address, or adds one. */
    Entry find(ObjectIdentifier identifier, Map<String, String> options) {
        return entries.stream()
                .filter(entry -> entry.identifier.equals(identifier))
                .filter(entry -> entry.address.equals(address(options)))
                .reduce((earlier, later) -> later)
                .orElseGet(() -> declare(identifier, options));
    }

    private static List<String> address(Map<String, String> options) {
        return ADDRESS.stream().map(options::get).toList();
    }

    List<String> names() {
        return entries.stream().map(entry -> entry.name).toList();
    }

    /**
     * Returns the table names. A redeclared table swaps names with its first unused declaration.
     */
    List<String> shortenedNames() {
        List<String> names = new ArrayList<>(names());
        Map<String, Queue<Integer>> unused = new HashMap<>();
        for (int at = 0; at < entries.size(); at++) {
            Queue<Integer> earlier = unused.computeIfAbsent(
                    entries.get(at).identifier.getObjectName(), name -> new ArrayDeque<>());
            if (!entries.get(at).isUsed) {
                earlier.add(at);
            } else if (!earlier.isEmpty()) {
                Collections.swap(names, at, earlier.remove());
            }
        }
        return names;
    }

    /** Adds the tables to the protocol's JobGraph. */
    void describe(ObjectNode graph, Connectors connectors) {
        ArrayNode tables = graph.putArray("tables");
        for (Entry entry : entries) {
            boolean isStreamed = connectors.sources.values().stream()
                    .anyMatch(source -> source.topics().contains(entry.name));
            List<JobSink> sinks = connectors.sinks.stream()
                    .filter(sink -> entry.name.equals(sink.table()))
                    .toList();
            for (JobSink sink : sinks) {
                ((ObjectNode) graph.get("sinks").get(sink.index())).put("table", tables.size());
            }
            if (isStreamed || entry.isLookedUp || !sinks.isEmpty()) {
                entry.table
                        .describe(tables.addObject())
                        .put("is_streamed", isStreamed)
                        .put("is_looked_up", entry.isLookedUp)
                        .put("is_written", !sinks.isEmpty());
            }
        }
    }

    private Entry connect(Context context) {
        ObjectIdentifier identifier = context.getObjectIdentifier();
        Entry entry = find(identifier, context.getCatalogTable().getOptions());
        entry.table = new Table(
                entry.name,
                context,
                context.isTemporary() ? null : catalogTypes.get(identifier.getCatalogName()));
        return entry;
    }

    @Override
    public DynamicTableSource createDynamicTableSource(Context context) {
        if (isReal(context)) {
            return real(DynamicTableSourceFactory.class, context).createDynamicTableSource(context);
        }
        Entry entry = connect(context);
        read.add(entry);
        if (entry.table.connector == Connector.FILESYSTEM) {
            return new TableSource.OfFiles(entry.table);
        }
        return entry.table.connector.supportsLookup()
                ? new TableSource.WithLookup(entry.table, () -> lookedUp.add(entry))
                : new TableSource(entry.table);
    }

    @Override
    public DynamicTableSink createDynamicTableSink(Context context) {
        return isReal(context)
                ? real(DynamicTableSinkFactory.class, context).createDynamicTableSink(context)
                : stub(context);
    }

    /** Whether the table keeps its real connector. Kafka tables are always replaced. */
    private boolean isReal(Context context) {
        Connector family = Connector.named(connectorOf(context));
        return hasRealConnectors && !family.isKafka() && family != Connector.NONE;
    }

    private static <T extends Factory> T real(Class<T> type, Context context) {
        return FactoryUtil.discoverFactory(context.getClassLoader(), type, connectorOf(context));
    }

    private static String connectorOf(Context context) {
        return context.getCatalogTable().getOptions().getOrDefault("connector", "");
    }

    TableSink stub(Context context) {
        Entry entry = connect(context);
        return new TableSink(entry.table, entry.resolvesConflicts);
    }

    @Override
    public Optional<DynamicTableSourceFactory> getTableSourceFactory() {
        return Optional.of(this);
    }

    @Override
    public Optional<DynamicTableSinkFactory> getTableSinkFactory() {
        return Optional.of(this);
    }

    @Override
    public String factoryIdentifier() {
        return "stormglass";
    }

    @Override
    public Set<ConfigOption<?>> requiredOptions() {
        return Set.of();
    }

    @Override
    public Set<ConfigOption<?>> optionalOptions() {
        return Set.of();
    }
}
