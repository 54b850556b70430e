#!/usr/bin/env bash
# Apache Flink 2.3.0 (PyPI: apache-flink-libraries): the fields of a TIMESTAMP before 1970 are those
# of the next day, with a negative hour. A division rounds towards zero.
#
# A date of birth that is cast from a timestamp is one day late, without an error.
#
# Guessed: 1965-12-31 10:00 has its date, the year 1965 and the hour 10. Seen: 1966-01-01, 1966 and
# -14. A time in 1975 is right.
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
                SELECT CAST(ts AS DATE), YEAR(ts), HOUR(ts) FROM (
                  SELECT TO_TIMESTAMP(s) AS ts
                  FROM (VALUES ('1965-12-31 10:00:00'), ('1975-12-31 10:00:00')) AS t (s))
                """).collect().forEachRemaining(System.out::println);
        System.exit(0);
    }
}
JAVA

cat > expected <<'TEXT'
+I[1966-01-01, 1966, -14]
+I[1975-12-31, 1975, 10]
TEXT
java -XX:TieredStopAtLevel=1 -cp 'flink/pyflink/lib/*' Query.java | grep '^+I' | tee seen
diff expected seen && echo "as described"
