#!/usr/bin/env bash
# Apache Flink 2.3.0 (PyPI: apache-flink-libraries): a cast of a string to a DECIMAL ignores a last
# character that is no digit. '5k' is 5, '12.5%' is 12.5, and the placeholder '?' is 0.
#
# This holds up to a precision of 18. With 19 digits, or as a DOUBLE, the same strings are no
# numbers. A job that sorts out bad amounts with TRY_CAST therefore sums some of them, and widening
# the column changes its result.
#
# Guessed: TRY_CAST gives NULL for all of these.
# Seen: the rows below, with DECIMAL(18, 2), DECIMAL(19, 2) and DOUBLE.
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
                SELECT s, TRY_CAST(s AS DECIMAL(18, 2)), TRY_CAST(s AS DECIMAL(19, 2)),
                    TRY_CAST(s AS DOUBLE)
                FROM UNNEST(SPLIT('5k 12.5% ? 5kg', ' ')) AS t (s)
                """).collect().forEachRemaining(System.out::println);
        System.exit(0);
    }
}
JAVA

cat > expected <<'TEXT'
+I[5k, 5.00, null, null]
+I[12.5%, 12.50, null, null]
+I[?, 0.00, null, null]
+I[5kg, null, null, null]
TEXT
java -XX:TieredStopAtLevel=1 -cp 'flink/pyflink/lib/*' Query.java | grep '^+I' | tee seen
diff expected seen && echo "as described"
