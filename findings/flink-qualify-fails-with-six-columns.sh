#!/usr/bin/env bash
# Apache Flink 2.3.0 (PyPI: apache-flink-libraries): QUALIFY works with up to five selected columns.
# With six, the planner raises a ClassCastException. Selecting the row number as well avoids it.
#
# `SqlToRelConverter.convertQualify` appends the condition to the selected expressions with
# `FlatLists.append`. From seven elements on, that list casts each of them to `Comparable`.
#
# Guessed: the number of columns does not matter.
# Seen: the lines below.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
pip install --quiet --no-deps --target flink apache-flink-libraries==2.3.0

cat > Query.java <<'JAVA'
import org.apache.flink.table.api.EnvironmentSettings;
import org.apache.flink.table.api.TableEnvironment;

public class Query {
    static final TableEnvironment TABLES =
            TableEnvironment.create(EnvironmentSettings.inStreamingMode());

    static void plan(String label, String query) {
        try {
            TABLES.explainSql(query);
            System.out.println("> " + label + ": planned");
        } catch (RuntimeException error) {
            System.out.println("> " + label + ": " + error.getClass().getSimpleName());
        }
    }

    public static void main(String[] arguments) {
        TABLES.getConfig().set("parallelism.default", "1");
        TABLES.executeSql("""
                CREATE TABLE t (a INT, b INT, c INT, d INT, e INT, f INT)
                WITH ('connector' = 'datagen')
                """);
        String rank = "ROW_NUMBER() OVER (PARTITION BY a ORDER BY b DESC)";
        plan("five", "SELECT a, b, c, d, e FROM t QUALIFY " + rank + " = 1");
        plan("six", "SELECT a, b, c, d, e, f FROM t QUALIFY " + rank + " = 1");
        plan("six and the number", "SELECT *, " + rank + " AS n FROM t QUALIFY n = 1");
        System.exit(0);
    }
}
JAVA

cat > expected <<'TEXT'
> five: planned
> six: ClassCastException
> six and the number: planned
TEXT
java -XX:TieredStopAtLevel=1 -cp 'flink/pyflink/lib/*' Query.java | grep '^>' | tee seen
diff expected seen && echo "as described"
