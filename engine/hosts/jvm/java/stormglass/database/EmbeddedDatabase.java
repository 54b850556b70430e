package stormglass.database;

import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Properties;
import java.util.function.Function;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.h2.jdbc.JdbcConnection;

/**
 * An in-memory H2 instance that serves all JDBC URLs of one dialect.
 *
 * <p>A flaw is a setup statement that H2 could not execute. It is reported only if the job uses an
 * affected table.
 */
public class EmbeddedDatabase {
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

    /** Ends the run with a sentence that says what H2 lacks. Each host sets its own. */
    public static Function<String, RuntimeException> refusal;

    /** The first setup failure of each table, by table name. */
    protected final Map<String, String> flaws = new LinkedHashMap<>();
    /** Runs the host's own SQL, on a connection that the job does not see. */
    protected final Statement own;

    final Dialect dialect;
    private final String url;

    protected EmbeddedDatabase(String name, Dialect dialect) throws SQLException {
        this.dialect = dialect;
        url = "jdbc:h2:mem:" + name + dialect
                + ";LOCK_TIMEOUT=1;OPTIMIZE_REUSE_RESULTS=0;DB_CLOSE_ON_EXIT=FALSE"
                + dialect.settings();
        own = connect().createStatement();
    }

    /** Ends the run. The caller should throw the result. */
    public static RuntimeException refuse(String predicate) {
        return refusal.apply("the embedded database " + predicate);
    }

    /** Runs the statements of a dump, and restarts each identity column above its values. */
    public final void setUp(List<String> statements) throws SQLException {
        for (String sql : statements) {
            execute(sql);
        }
        for (var column : query("SELECT table_schema, table_name, column_name, identity_base"
                + " FROM information_schema.columns WHERE is_identity = 'YES'")) {
            execute(
                    """
                    ALTER TABLE "%1$s"."%2$s" ALTER COLUMN "%3$s" RESTART WITH (SELECT
                    COALESCE(MAX("%3$s") + 1, %4$s) FROM "%1$s"."%2$s" WHERE "%3$s" >= %4$s)"""
                            .formatted(column.values().toArray()));
        }
    }

    public final void shutDown() throws SQLException {
        own.execute("SHUTDOWN IMMEDIATELY");
    }

    final JdbcConnection connect() throws SQLException {
        return new JdbcConnection(url, new Properties(), "job", "", false);
    }

    /** Runs a setup statement. A failure is recorded as a flaw of the tables that it affects. */
    public final void execute(String sql) throws SQLException {
        try {
            own.execute(Dialect.translate(sql));
        } catch (SQLException error) {
            String reason = flaw(sql)
                    .orElse(Objects.toString(
                            Dialect.gap(error, sql),
                            "refuses a statement: " + Dialect.abbreviate(error.getMessage(), 200)));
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

    protected static boolean mentions(String sql, String name) {
        return sql.matches("(?is).*\\b" + Pattern.quote(name) + "\\b.*");
    }

    /** Returns the quoted names of all tables and views, with their schemas. */
    protected final List<String> tables() throws SQLException {
        return query("SELECT table_schema, table_name FROM information_schema.tables"
                        + " WHERE table_schema <> 'information_schema' ORDER BY 1, 2")
                .stream()
                .map(row -> "\"%s\".\"%s\"".formatted(row.values().toArray()))
                .toList();
    }

    /** Returns each row by column name. A value is a number, bytes, text or null. */
    protected final List<Map<String, Object>> query(String sql) throws SQLException {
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
