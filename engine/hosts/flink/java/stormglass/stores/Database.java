package stormglass.stores;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.SecureRandom;
import java.sql.ResultSet;
import java.sql.ResultSetMetaData;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.ArrayList;
import java.util.EnumMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Properties;
import java.util.Set;
import java.util.StringJoiner;
import java.util.WeakHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.flink.table.catalog.ResolvedCatalogTable;
import org.apache.flink.table.catalog.ResolvedSchema;
import org.apache.flink.table.factories.DynamicTableFactory;
import org.apache.flink.table.types.logical.RowType;
import org.apache.flink.util.function.FunctionUtils;
import org.h2.jdbc.JdbcConnection;
import org.h2.mvstore.tx.Transaction;
import stormglass.jvm.Patches;
import stormglass.samples.Values;
import stormglass.sandbox.JobCode;
import stormglass.sandbox.Sandbox;
import stormglass.sandbox.Texts;

/**
 * The embedded database: one in-memory H2 instance for all JDBC URLs of a dialect. Each session
 * starts with the contents that the Load left.
 *
 * <p>The Load is the request that runs the job's `main`, and a session is one simulated run. A flaw is a setup statement that H2 could not execute. It is reported only if the job uses an affected table.
 */
public final class Database {
    /** Extracts the table or view whose rows a statement affects. */
    private static final Pattern SUBJECT = Pattern.compile(
            """
            (?isx) \\s* (?! .* (OWNER\\sTO | REPLICA\\sIDENTITY) )
            (COPY | UPDATE | DELETE\\s+FROM | (CREATE|ALTER|INSERT|LOAD|MERGE|REPLACE)
                .*? \\b (TABLE|VIEW|INTO(\\s+TABLE\\b)?|(UNIQUE|TRIGGER) .*? \\sON))
            (\\s+ (IF|NOT|EXISTS|ONLY)\\b)* \\s+ (\\S+\\.)? \\W? (?<name>\\w+)""");
    /** These statements can change each table that they name. */
    private static final Pattern OF_MANY_TABLES = Pattern.compile(
            "(?i)\\s*(DO|CALL|WITH|TRUNCATE|RENAME|CREATE(\\s+OR\\s+REPLACE)?\\s+RULE)\\b");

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
    /** The first setup failure of each table, by table name. */
    private final Map<String, String> flaws = new LinkedHashMap<>();

    private final String url;
    /** Runs the host's own SQL, on a connection that the job does not see. */
    private final Statement own;

    private Database(Dialect dialect) throws SQLException {
        url = "jdbc:h2:mem:" + (Sandbox.isLoading() ? "main" : "tasks") + dialect
                + ";LOCK_TIMEOUT=1;OPTIMIZE_REUSE_RESULTS=0;DB_CLOSE_ON_EXIT=FALSE"
                + dialect.settings();
        own = connect().createStatement();
    }

    public static void install(Patches patches) {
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
                database.own.execute("SHUTDOWN IMMEDIATELY");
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
            for (String sql : setup.statements) {
                open.get(dialect).execute(sql);
            }
            open.get(dialect).resumeSerials();
        }
        return open.get(dialect);
    }

    /** Restarts each identity column above the values that a dump has inserted. */
    private void resumeSerials() throws SQLException {
        for (var column : query("SELECT table_schema, table_name, column_name, identity_base"
                + " FROM information_schema.columns WHERE is_identity = 'YES'")) {
            execute(
                    """
                    ALTER TABLE "%1$s"."%2$s" ALTER COLUMN "%3$s" RESTART WITH (SELECT
                    COALESCE(MAX("%3$s") + 1, %4$s) FROM "%1$s"."%2$s" WHERE "%3$s" >= %4$s)"""
                            .formatted(column.values().toArray()));
        }
    }

    JdbcConnection connect() throws SQLException {
        return new JdbcConnection(url, new Properties(), "job", "", false);
    }

    /** Runs a setup statement. A failure is recorded as a flaw of the tables that it affects. */
    private void execute(String sql) throws SQLException {
        try {
            own.execute(Dialect.translate(sql));
        } catch (SQLException error) {
            String reason = flaw(sql)
                    .orElse(Objects.toString(
                            Dialect.gap(error, sql),
                            "refuses a statement: " + Texts.brief(error.getMessage())));
            subjects(sql).forEach(table -> flaws.putIfAbsent(table, reason));
        }
    }

    /** Returns the names of the tables that a statement may change. */
    private List<String> subjects(String sql) throws SQLException {
        Matcher subject = SUBJECT.matcher(sql);
        if (subject.lookingAt()) {
            return List.of(subject.group("name"));
        } else if (!OF_MANY_TABLES.matcher(sql).lookingAt()) {
            return List.of();
        }
        return tables().stream()
                .map(table -> table.replaceAll(".*\\.|\"", ""))
                .filter(name -> mentions(sql, name))
                .toList();
    }

    /**
     * Returns the first setup failure that affects a statement. Dumps often use features that H2
     * lacks.
     */
    Optional<String> flaw(String sql) {
        return flaws.keySet().stream()
                .filter(table -> mentions(sql, table))
                .findFirst()
                .map(flaws::get);
    }

    private static boolean mentions(String sql, String name) {
        return sql.matches("(?is).*\\b" + Pattern.quote(name) + "\\b.*");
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

    private List<String> tables() throws SQLException {
        return query("SELECT table_schema, table_name FROM information_schema.tables"
                        + " WHERE table_schema <> 'information_schema' ORDER BY 1, 2")
                .stream()
                .map(row -> "\"%s\".\"%s\"".formatted(row.values().toArray()))
                .toList();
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
            throw Dialect.refuse("has one table `" + table + "` for several addresses");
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

    private List<Map<String, Object>> query(String sql) throws SQLException {
        List<Map<String, Object>> rows = new ArrayList<>();
        try (ResultSet found = own.executeQuery(sql)) {
            while (found.next()) {
                Map<String, Object> row = new LinkedHashMap<>();
                for (int at = 1; at <= found.getMetaData().getColumnCount(); at++) {
                    Object value = found.getObject(at);
                    boolean isPlain = value instanceof Number || value instanceof byte[];
                    row.put(
                            found.getMetaData().getColumnLabel(at),
                            isPlain ? value : found.getString(at));
                }
                rows.add(row);
            }
        }
        return rows;
    }
}
