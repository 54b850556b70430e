package stormglass.stores;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.SecureRandom;
import java.sql.ResultSetMetaData;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.EnumMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.StringJoiner;
import java.util.WeakHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.flink.table.catalog.ResolvedCatalogTable;
import org.apache.flink.table.catalog.ResolvedSchema;
import org.apache.flink.table.factories.DynamicTableFactory;
import org.apache.flink.table.types.logical.RowType;
import org.apache.flink.util.function.FunctionUtils;
import org.h2.mvstore.tx.Transaction;
import stormglass.database.Dialect;
import stormglass.database.Dump;
import stormglass.database.EmbeddedDatabase;
import stormglass.jvm.LockWaits;
import stormglass.jvm.Patches;
import stormglass.samples.Values;
import stormglass.sandbox.Failure;
import stormglass.sandbox.JobCode;
import stormglass.sandbox.Sandbox;
import stormglass.sandbox.Texts;

/**
 * The embedded database of a Flink job. Each session starts with the contents that the Load left.
 *
 * <p>The Load is the request that runs the job's `main`, and a session is one simulated run.
 */
public final class Database extends EmbeddedDatabase {
    private static final Map<JobCode, Contents> CONTENTS = new WeakHashMap<>();
    /** Separate databases for `main`, because it can run again within a session. */
    private static final Map<Dialect, Database> OF_MAIN = new EnumMap<>(Dialect.class);

    private static final Map<Dialect, Database> OF_TASKS = new EnumMap<>(Dialect.class);
    /** The random numbers that H2 has drawn for UUIDs in this session. None may repeat, although calls can have the same seed. */
    private static final Set<Long> DRAWN = new HashSet<>();

    /**
     * A job's initial database contents. `given` are the user's statements, which set up the databases of `main`. `loaded` is a dump of those after the Load, which sets up the databases of tasks. `notes` and `uses` are recorded during the Load.
     */
    private record Contents(
            List<String> given, Map<Dialect, Setup> loaded, List<String> notes, Set<Use> uses) {}

    private record Setup(List<String> statements, Map<String, String> flaws) {}

    /** A statement that has run, with its sink and its address. Both may be null. */
    record Use(String sql, Integer sink, String address) {}

    final Set<Use> uses = new LinkedHashSet<>();
    final List<Link> links = new CopyOnWriteArrayList<>();
    /** Prepared XA transactions that wait for their commit. They belong to no connection. */
    final Map<Link.Id, Transaction> prepared = new LinkedHashMap<>();

    private Database(Dialect dialect) throws SQLException {
        super(Sandbox.isLoading() ? "main" : "tasks", dialect);
    }

    public static void install(Patches patches) {
        EmbeddedDatabase.refusal = Database::unsupported;
        String factory = "org.apache.flink.connector.jdbc.core.table.JdbcDynamicTableFactory";
        patches.before(
                factory,
                "createDynamicTableSource",
                FunctionUtils.uncheckedConsumer(call -> declare(call[1], Values.RECORDS)));
        patches.before(
                factory,
                "createDynamicTableSink",
                FunctionUtils.uncheckedConsumer(call -> declare(call[1], 0)));
        patches.instead("org.h2.util.MathUtils", "getSecureRandom", call -> new SecureRandom());
        patches.instead("org.h2.util.MathUtils", "secureRandomLong", call -> drawOnce());
        LockWaits.install(patches, loader -> true);
    }

    private static Failure unsupported(String gap) {
        String name = Sandbox.operator() == null ? null : Sandbox.operator().replaceableAs;
        String remedy = name == null
                ? "`--allow-access HOST:PORT` uses a real one"
                : "`--replace " + name + "` does without it";
        return Sandbox.fail(Failure.Kind.UNSUPPORTED, gap + "; " + remedy);
    }

    private static long drawOnce() {
        long number;
        do {
            number = new SecureRandom().nextLong();
        } while (!DRAWN.add(number));
        return number;
    }

    /** Begins a Load. `file` has the user's statements, or is null. */
    public static void prepare(JobCode job, String file) throws IOException, SQLException {
        reset();
        List<String> given = Dump.statements(file == null ? "" : Files.readString(Path.of(file)));
        if (job.embedDatabase(file != null)) {
            CONTENTS.put(
                    job,
                    new Contents(
                            given,
                            new EnumMap<>(Dialect.class),
                            new ArrayList<>(),
                            new HashSet<>()));
        }
    }

    /** Ends a Load, and returns its notes. */
    public static List<String> keep(JobCode job) throws SQLException {
        Contents contents = CONTENTS.get(job);
        for (Dialect dialect : OF_MAIN.keySet()) {
            Database database = OF_MAIN.get(dialect);
            List<String> loaded = new ArrayList<>();
            database.query("SCRIPT NOPASSWORDS NOSETTINGS NOVERSION")
                    .forEach(row -> row.values().forEach(sql -> loaded.add((String) sql)));
            contents.loaded.put(dialect, new Setup(loaded, database.flaws));
            contents.uses.addAll(database.uses);
        }
        reset();
        return contents == null ? List.of() : contents.notes;
    }

    public static void reset() throws SQLException {
        for (Map<Dialect, Database> open : List.of(OF_MAIN, OF_TASKS)) {
            for (Database database : open.values()) {
                database.shutDown();
            }
            open.clear();
        }
        DRAWN.clear();
    }

    /** Returns the database for a JDBC URL. Creates it and runs its setup statements on first use. */
    static synchronized Database at(String address) throws SQLException {
        Dialect dialect = Dialect.of(address);
        Map<Dialect, Database> open = Sandbox.isLoading() ? OF_MAIN : OF_TASKS;
        if (!open.containsKey(dialect)) {
            open.put(dialect, new Database(dialect));
            Contents contents = CONTENTS.get(Sandbox.job());
            Setup given = new Setup(contents.given, Map.of());
            Setup setup = open == OF_MAIN ? given : contents.loaded.getOrDefault(dialect, given);
            open.get(dialect).flaws.putAll(setup.flaws);
            open.get(dialect).setUp(setup.statements);
        }
        return open.get(dialect);
    }

    /** Creates the database table behind a Flink JDBC table, unless the user has created it. */
    private static void declare(Object context, int rows) throws SQLException {
        ResolvedCatalogTable table = ((DynamicTableFactory.Context) context).getCatalogTable();
        String name = table.getOptions().get("table-name");
        String url = table.getOptions().get("url");
        if (!CONTENTS.containsKey(Sandbox.job())
                || name == null
                || url == null
                || at(url).tables().stream().anyMatch(known -> names(name, known))) {
            return;
        }
        ResolvedSchema schema = table.getResolvedSchema();
        var fields = ((RowType) schema.toPhysicalRowDataType().getLogicalType()).getFields();
        StringJoiner columns = new StringJoiner(", ");
        // Translate Flink's type names to H2's, and drop time attribute markers such as *ROWTIME*.
        fields.forEach(field -> columns.add('"' + field.getName() + "\" "
                + field.getType()
                        .copy(true)
                        .asSummaryString()
                        .replace("STRING", "VARCHAR")
                        .replace("BYTES", "VARBINARY")
                        .replaceAll("_LTZ| \\*\\w+\\*", "")
                        .replaceAll("ARRAY<(.*)>", "$1 ARRAY")));
        List<String> key = schema.getPrimaryKey()
                .map(primaryKey -> primaryKey.getColumns())
                .orElse(List.of());
        if (!key.isEmpty()) {
            columns.add("PRIMARY KEY (\"" + String.join("\", \"", key) + "\")");
        }
        if (name.contains(".")) {
            at(url).execute("CREATE SCHEMA IF NOT EXISTS " + name.split("\\.")[0]);
        }
        at(url).execute("CREATE TABLE " + name + " (" + columns + ")");
        for (int row = 0; row < rows; row++) {
            at(url).execute("INSERT INTO " + name + " VALUES " + Values.sqlRow(fields, key, row));
        }
        CONTENTS.get(Sandbox.job())
                .notes
                .add("The embedded database has the table `" + name + "` as declared"
                        + (rows > 0 ? ", with made-up rows; see --database." : "."));
    }

    /** Whether the name `written` in a statement, with or without its schema, refers to `table`. */
    private static boolean names(String written, String table) {
        String plain = written.replaceAll("[\"`\\[\\]]", "");
        return table.replace("\"", "")
                .equalsIgnoreCase(plain.contains(".") ? plain : "public." + plain);
    }

    /** The committed rows of each table that tasks have written, once for each of its sinks. */
    static List<WrittenFile> written() throws SQLException {
        Pattern target = Pattern.compile("(?i)\\b(?:INTO|UPDATE|DELETE\\s+FROM)\\s+([^\\s(]+)");
        List<WrittenFile> all = new ArrayList<>();
        for (Database database : OF_TASKS.values()) {
            for (String table : database.tables()) {
                List<Use> writes = database.uses.stream()
                        .filter(use -> target.matcher(use.sql)
                                .results()
                                .anyMatch(found -> names(found.group(1), table)))
                        .toList();
                for (Integer sink : writes.stream().map(Use::sink).distinct().toList()) {
                    String name = table.replaceAll("^\"public\"\\.|\"", "");
                    refuseNamesake(name);
                    all.add(WrittenFile.table(name, sink, database.rows(table, writes)));
                }
            }
        }
        return all;
    }

    /**
     * Rejects one table name at several URLs: a copy between them would find its rows already
     * there.
     */
    private static void refuseNamesake(String table) {
        Stream<Use> all = Stream.concat(
                CONTENTS.get(Sandbox.job()).uses.stream(),
                OF_TASKS.values().stream().flatMap(database -> database.uses.stream()));
        if (all.filter(use -> use.address != null && mentions(use.sql, table))
                        .map(Use::address)
                        .distinct()
                        .count()
                > 1) {
            throw refuse("has one table `" + table + "` for several addresses");
        }
    }

    /** Returns the rows without generated serial columns, in which a rollback leaves gaps. */
    private List<String> rows(String table, List<Use> writes) throws SQLException {
        String sql = "SELECT * FROM " + table;
        List<Map<String, Object>> rows = query(sql);
        ResultSetMetaData columns = own.executeQuery(sql).getMetaData();
        for (int at = 1; at <= columns.getColumnCount(); at++) {
            String name = columns.getColumnLabel(at);
            if (columns.isAutoIncrement(at)
                    && writes.stream().noneMatch(use -> mentions(use.sql, name))) {
                rows.forEach(row -> row.remove(name));
            }
        }
        return rows.stream().map(Texts::show).toList();
    }
}
