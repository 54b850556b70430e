package stormglass.jdbc;

import java.sql.SQLException;
import java.util.HashMap;
import java.util.HashSet;
import java.util.HexFormat;
import java.util.IdentityHashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.StringJoiner;
import java.util.TreeMap;
import org.h2.engine.SessionLocal;
import org.h2.index.Index;
import org.h2.jdbc.JdbcConnection;
import org.h2.schema.Schema;
import org.h2.schema.Sequence;
import org.h2.table.Column;
import org.h2.table.Table;
import org.h2.table.TableType;
import org.h2.util.json.JSONStringTarget;
import stormglass.database.Dialect;
import stormglass.database.EmbeddedDatabase;

/** The embedded database of an application, which finds the rows that each commit changes. */
final class Tables extends EmbeddedDatabase {
    private static final long ID_SHIFT = 10_000;

    /** The committed rows of a table as JSON, with their numbers of copies. */
    private record Contents(long version, Map<String, Integer> rows) {}

    /** The transaction for which each waiting transaction waits, if that is known. */
    final Map<Object, Object> waitsFor = new IdentityHashMap<>();

    /** The rows with which the set-up has filled the tables, as `RowChange`s. */
    final String firstRows;

    private final org.h2.engine.Database engine;
    private final Map<String, Contents> known = new HashMap<>();
    private final Set<String> shifted = new HashSet<>();

    Tables(Dialect dialect, List<String> setup) throws SQLException {
        super("application", dialect);
        engine = ((SessionLocal) ((JdbcConnection) own.getConnection()).getSession()).getDatabase();
        setUp(setup);
        firstRows = takeChanges();
    }

    /** Advances each sequence once, so that generated ids differ from those of other runs. */
    void shiftIds() {
        for (Schema schema : engine.getAllSchemasNoMeta()) {
            for (Sequence ids : schema.getAllSequences()) {
                boolean hasRoom = ids.getIncrement() > 0 && ids.getMaxValue() > 2 * ID_SHIFT;
                if (hasRoom && shifted.add(ids.getName())) {
                    ids.modify(ids.getBaseValue() + ID_SHIFT, null, null, null, null, null, null);
                }
            }
        }
    }

    /** Returns what has been committed since the last call, as a JSON array of `RowChange`s. */
    String takeChanges() throws SQLException {
        Map<String, Table> tables = new TreeMap<>();
        for (Table table : engine.getAllTablesAndViews()) {
            if (table.getTableType() == TableType.TABLE && !table.isTemporary()) {
                tables.put(table.getSchema().getName() + "." + table.getName(), table);
            }
        }
        StringJoiner changes = new StringJoiner(",", "[", "]");
        for (String name : tables.keySet()) {
            Contents old = known.getOrDefault(name, new Contents(-1, Map.of()));
            long version = tables.get(name).getMaxDataModificationId();
            if (version != old.version) {
                known.put(name, new Contents(version, read(tables.get(name))));
                Map<String, Integer> difference = new LinkedHashMap<>(known.get(name).rows);
                old.rows.forEach((row, copies) -> difference.merge(row, -copies, Integer::sum));
                difference.values().removeIf(copies -> copies == 0);
                difference.forEach((row, copies) ->
                        changes.add("[" + json(name) + "," + row + "," + copies + "]"));
            }
        }
        return changes.toString();
    }

    /** Counts the rows of a table, each as its key and its other columns. */
    private Map<String, Integer> read(Table table) throws SQLException {
        Index index = table.findPrimaryKey();
        Map<String, Integer> rows = new LinkedHashMap<>();
        for (Map<String, Object> row : query("SELECT * FROM " + table.getSQL(0))) {
            Map<String, Object> key = new LinkedHashMap<>();
            for (Column column : index == null ? new Column[0] : index.getColumns()) {
                key.put(column.getName(), row.remove(column.getName()));
            }
            rows.merge(json(key.isEmpty() ? null : key) + "," + json(row), 1, Integer::sum);
        }
        return rows;
    }

    /** Takes a value of `query`, or a row of them. */
    static String json(Object value) {
        if (value instanceof Map<?, ?> row) {
            StringJoiner members = new StringJoiner(",", "{", "}");
            row.forEach((name, field) -> members.add(json(name) + ":" + json(field)));
            return members.toString();
        } else if (value == null || value instanceof Number n && Double.isFinite(n.doubleValue())) {
            return "" + value;
        }
        String text = value instanceof byte[] bytes ? HexFormat.of().formatHex(bytes) : "" + value;
        return JSONStringTarget.encodeString(new StringBuilder(), text, false).toString();
    }
}
