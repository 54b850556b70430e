#!/usr/bin/env bash
# Apache Flink 2.3.0 (PyPI: apache-flink-libraries): with `table.optimizer.multi-join.enabled`, two
# different joins of one query become one if their columns have the same types. The table of the
# second join is never read, and the first join's row comes out twice.
#
# `FlinkLogicalMultiJoin` does not override `explainTerms`. Its digest therefore has neither inputs
# nor conditions, and the optimizer takes all multi-joins of one row type to be equal.
#
# Guessed: the option changes no result: 20 + 300.
# Seen: 20 + 20 with the option.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
pip install --quiet --no-deps --target flink apache-flink-libraries==2.3.0

echo x,1 > a
echo x,20 > b
echo x,300 > c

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
        for (String table : new String[] {"a", "b", "c"}) {
            TABLES.executeSql("""
                    CREATE TABLE %s (k STRING, v INT)
                    WITH ('connector' = 'filesystem', 'path' = '%s/%s', 'format' = 'csv')
                    """.formatted(table, arguments[0], table));
        }
        for (String enabled : new String[] {"false", "true"}) {
            TABLES.getConfig().set("table.optimizer.multi-join.enabled", enabled);
            run(enabled, """
                    SELECT SUM(v) FROM (SELECT b.v FROM a JOIN b ON a.k = b.k
                        UNION ALL SELECT c.v FROM a JOIN c ON a.k = c.k) HAVING COUNT(*) = 2
                    """);
        }
        System.exit(0);
    }
}
JAVA

cat > expected <<'TEXT'
> false: +U[320]
> true: +U[40]
TEXT
java -XX:TieredStopAtLevel=1 -cp 'flink/pyflink/lib/*' Query.java "$folder" | grep '^>' | tee seen
diff expected seen && echo "as described"
