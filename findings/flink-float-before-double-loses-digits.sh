#!/usr/bin/env bash
# Apache Flink 2.3.0 (PyPI: apache-flink-libraries): the common type of FLOAT and DOUBLE is the one
# that comes first. So f * d differs from d * f, and f = d from d = f.
#
# An amount that is multiplied by a FLOAT rate of 1 keeps only seven digits.
#
# Guessed: DOUBLE in both orders. Seen: 1 * 123456789.12 is 123456792, and 1.1 equals 1.1 in one
# order only.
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
                SELECT f * d, d * f, f = d, d = f FROM (
                  SELECT CAST(a AS FLOAT) AS f, CAST(b AS DOUBLE) AS d
                  FROM (VALUES ('1.0', '123456789.12'), ('1.1', '1.1')) AS t (a, b))
                """).collect().forEachRemaining(System.out::println);
        System.exit(0);
    }
}
JAVA

cat > expected <<'TEXT'
+I[1.23456792E8, 1.2345678912E8, false, false]
+I[1.21, 1.2100000262260437, true, false]
TEXT
java -XX:TieredStopAtLevel=1 -cp 'flink/pyflink/lib/*' Query.java | grep '^+I' | tee seen
diff expected seen && echo "as described"
