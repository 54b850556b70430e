#!/usr/bin/env bash
# Apache Flink 2.3.0 (PyPI: apache-flink-libraries): MIN and MAX ignore the retractions of an outer
# join of two tables that only get inserts. "The oldest unpaid order" stays the same when that order
# is paid, while COUNT in the same row goes down. Release 1.20.5 has the same plan.
#
# `FlinkRelMdModifiedMonotonicity` does not know that an outer join deletes its rows with nulls. So
# the planner picks the MIN that cannot retract.
#
# Guessed: of the orders 5 and 6, only 6 is unpaid in the end: (6, 1).
# Seen: (5, 1). With NOT EXISTS it is right.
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

    static void run(String label, String query) {
        var line = new StringBuilder("> " + label + ":");
        TABLES.executeSql(query).collect().forEachRemaining(row -> line.append(" " + row));
        System.out.println(line);
    }

    public static void main(String[] arguments) {
        TABLES.getConfig().set("parallelism.default", "1");
        TABLES.executeSql("""
                CREATE TABLE orders (id INT) WITH ('connector' = 'datagen',
                    'fields.id.kind' = 'sequence', 'fields.id.start' = '5', 'fields.id.end' = '6')
                """);
        // The payment of order 5 arrives after four seconds.
        TABLES.executeSql("""
                CREATE TABLE paid (id INT) WITH ('connector' = 'datagen', 'rows-per-second' = '1',
                    'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '5')
                """);
        String orders = "SELECT MIN(o.id), COUNT(*) FROM orders o ";
        run("LEFT JOIN", orders + "LEFT JOIN paid p ON o.id = p.id WHERE p.id IS NULL");
        run("NOT EXISTS", orders + "WHERE NOT EXISTS (SELECT * FROM paid p WHERE o.id = p.id)");
        System.exit(0);
    }
}
JAVA

cat > expected <<'TEXT'
> LEFT JOIN: +I[5, 1] -U[5, 1] +U[5, 2] -U[5, 2] +U[5, 1]
> NOT EXISTS: +I[5, 1] -U[5, 1] +U[5, 2] -U[5, 2] +U[6, 1]
TEXT
java -XX:TieredStopAtLevel=1 -cp 'flink/pyflink/lib/*' Query.java | grep '^>' | tee seen
diff expected seen && echo "as described"
