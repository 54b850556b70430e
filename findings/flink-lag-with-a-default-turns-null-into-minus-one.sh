#!/usr/bin/env bash
# Apache Flink 2.3.0 (PyPI: apache-flink-libraries): LAG(v, 1, 0) gives -1 if the row before has
# NULL. The planner takes the result for NOT NULL, because the default is.
#
# Differences between readings are then wrong, without an error.
#
# Guessed: 0, 5, NULL. Seen: 0, 5, -1.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
pip install --quiet --no-deps --target flink apache-flink-libraries==2.3.0

cat > Query.java <<'JAVA'
import org.apache.flink.table.api.EnvironmentSettings;
import org.apache.flink.table.api.TableEnvironment;

public class Query {
    public static void main(String[] arguments) {
        var tables = TableEnvironment.create(EnvironmentSettings.inStreamingMode());
        tables.getConfig().set("parallelism.default", "1");
        tables.executeSql("""
                SELECT n, LAG(v, 1, 0) OVER (ORDER BY p) FROM (
                  SELECT n, NULLIF(v, 6) AS v, PROCTIME() AS p
                  FROM (VALUES (1, 5), (2, 6), (3, 7)) AS t (n, v))
                """).collect().forEachRemaining(System.out::println);
        System.exit(0);
    }
}
JAVA

cat > expected <<'TEXT'
+I[1, 0]
+I[2, 5]
+I[3, -1]
TEXT
java -XX:TieredStopAtLevel=1 -cp 'flink/pyflink/lib/*' Query.java | grep '^+I' | tee seen
diff expected seen && echo "as described"
