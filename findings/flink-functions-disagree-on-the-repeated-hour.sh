#!/usr/bin/env bash
# Apache Flink 2.3.0 (PyPI: apache-flink-libraries): in the hour that repeats when summer time ends,
# CONVERT_TZ takes a local time for the later instant, and a cast to TIMESTAMP_LTZ for the earlier.
#
# Two streams whose event times come from the same local text, one by each way, are an hour apart
# once a year, so that their rows miss each other in windows and joins.
#
# Guessed: both take the earlier instant, as java.time does.
# Seen: 02:30 in Berlin on 2026-10-25 is 01:30 UTC by CONVERT_TZ, and 30 minutes after midnight UTC
# by the cast.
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
        tables.getConfig().set("table.local-time-zone", "Europe/Berlin");
        tables.executeSql("""
                SELECT CONVERT_TZ(s, 'Europe/Berlin', 'UTC'), CAST(s AS TIMESTAMP_LTZ(3))
                FROM (VALUES ('2026-10-25 02:30:00')) AS t (s)
                """).collect().forEachRemaining(System.out::println);
        System.exit(0);
    }
}
JAVA

cat > expected <<'TEXT'
+I[2026-10-25 01:30:00, 2026-10-25T00:30:00Z]
TEXT
java -XX:TieredStopAtLevel=1 -cp 'flink/pyflink/lib/*' Query.java | grep '^+I' | tee seen
diff expected seen && echo "as described"
