#!/usr/bin/env bash
# Apache Flink 2.3.0 (PyPI: apache-flink-libraries): a regular join forgets all but the last window
# of a window top-N. A row that arrives later on the other side matches one winner, not three.
# Release 1.20.5 has the same plan.
#
# The planner removes the bounds of the window from the partition of the top-N, and then takes the
# rest for a unique key. The join stores one row for each such key.
#
# Guessed: three matches, one for each window.
# Seen: one.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
pip install --quiet --no-deps --target flink apache-flink-libraries==2.3.0

printf '9,%d\n' 1 2 3 > bids

cat > Query.java <<'JAVA'
import org.apache.flink.table.api.EnvironmentSettings;
import org.apache.flink.table.api.TableEnvironment;

public class Query {
    static final TableEnvironment TABLES =
            TableEnvironment.create(EnvironmentSettings.inStreamingMode());

    static void run(String label, String query) {
        var line = new StringBuilder("> " + label + ":");
        TABLES.executeSql(query).collect().forEachRemaining(row -> line.append(" " + row));
        System.out.println(line);
    }

    public static void main(String[] arguments) {
        TABLES.getConfig().set("parallelism.default", "1");
        TABLES.executeSql("""
                CREATE TABLE bids (item INT, v INT, ts AS TO_TIMESTAMP_LTZ(v, 0),
                    WATERMARK FOR ts AS ts)
                WITH ('connector' = 'filesystem', 'path' = '%s/bids', 'format' = 'csv')
                """.formatted(arguments[0]));
        // Item 9 arrives after eight seconds.
        TABLES.executeSql("""
                CREATE TABLE items (id INT) WITH ('connector' = 'datagen', 'rows-per-second' = '1',
                    'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '9')
                """);
        TABLES.executeSql("""
                CREATE VIEW winners AS SELECT item, v FROM (SELECT *, ROW_NUMBER() OVER (
                    PARTITION BY window_start, window_end, item ORDER BY v DESC) AS n
                FROM TABLE(TUMBLE(TABLE bids, DESCRIPTOR(ts), INTERVAL '1' SECOND))) WHERE n = 1
                """);
        run("winners", "SELECT item, v FROM winners");
        run("joined", "SELECT item, v FROM winners JOIN items ON item = id");
        System.exit(0);
    }
}
JAVA

cat > expected <<'TEXT'
> winners: +I[9, 1] +I[9, 2] +I[9, 3]
> joined: +I[9, 3]
TEXT
java -XX:TieredStopAtLevel=1 -cp 'flink/pyflink/lib/*' Query.java "$folder" | grep '^>' | tee seen
diff expected seen && echo "as described"
