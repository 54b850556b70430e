#!/usr/bin/env bash
# Apache Flink 2.3.0 (PyPI: apache-flink-libraries): INTERSECT ALL and EXCEPT ALL compare only the
# columns that the query around them selects. An empty intersection has a COUNT(*) of 1, and a check
# that counts the differences of two tables finds none. Release 1.20.5 does the same in streaming.
#
# The planner moves a projection below any set operation with ALL. That is right only for a union.
#
# Guessed: (x, 1) and (x, 2) have no row in common, and differ in one.
# Seen: the rows below, in batch mode.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
pip install --quiet --no-deps --target flink apache-flink-libraries==2.3.0

echo x,1 > a
echo x,2 > b

cat > Query.java <<'JAVA'
import org.apache.flink.table.api.EnvironmentSettings;
import org.apache.flink.table.api.TableEnvironment;

public class Query {
    static final TableEnvironment TABLES =
            TableEnvironment.create(EnvironmentSettings.inBatchMode());

    static void run(String label, String query) {
        var line = new StringBuilder("> " + label + ":");
        TABLES.executeSql(query).collect().forEachRemaining(row -> line.append(" " + row));
        System.out.println(line);
    }

    public static void main(String[] arguments) {
        TABLES.getConfig().set("parallelism.default", "1");
        for (String table : new String[] {"a", "b"}) {
            TABLES.executeSql("""
                    CREATE TABLE %s (k STRING, v INT)
                    WITH ('connector' = 'filesystem', 'path' = '%s/%s', 'format' = 'csv')
                    """.formatted(table, arguments[0], table));
        }
        for (String operator : new String[] {"INTERSECT ALL", "EXCEPT ALL"}) {
            String rows = "SELECT * FROM a " + operator + " SELECT * FROM b";
            run(operator, rows);
            run("its count", "SELECT COUNT(*) FROM (" + rows + ")");
        }
        System.exit(0);
    }
}
JAVA

cat > expected <<'TEXT'
> INTERSECT ALL:
> its count: +I[1]
> EXCEPT ALL: +I[x, 1]
> its count: +I[0]
TEXT
java -XX:TieredStopAtLevel=1 -cp 'flink/pyflink/lib/*' Query.java "$folder" | grep '^>' | tee seen
diff expected seen && echo "as described"
