#!/usr/bin/env bash
# Apache Flink 1.20.3 (PyPI: apache-flink-libraries): with state in RocksDB and timers on the heap,
# a window aggregation in SQL loses the results of keys, without a failure or an error.
#
# The operator reuses the object of its key, because RocksDB copies what it stores. Timers on the
# heap keep that object. The backend of 2.3.0 takes this into account.
#
# Guessed: the place of the timers changes only the speed.
# Seen: the rows below, for three keys with one row each.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
pip install --quiet --no-deps --target flink apache-flink-libraries==1.20.3

printf '%s,2026-01-01 00:00:00\n' a,1 b,2 c,3 > rows.csv
cat > Query.java <<'JAVA'
import java.nio.file.Path;
import org.apache.flink.table.api.EnvironmentSettings;
import org.apache.flink.table.api.TableEnvironment;

public class Query {
    public static void main(String[] places) {
        for (String place : places) {
            var tables = TableEnvironment.create(EnvironmentSettings.inStreamingMode());
            tables.getConfig().set("parallelism.default", "1").set("state.backend.type", "rocksdb")
                    .set("state.backend.rocksdb.timer-service.factory", place);
            tables.executeSql("""
                    CREATE TABLE t (k STRING, v INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
                    WITH ('connector' = 'filesystem', 'format' = 'csv', 'path' = '%s')
                    """.formatted(Path.of("rows.csv").toUri()));
            tables.executeSql("""
                    SELECT k, SUM(v) FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' HOUR))
                    GROUP BY k, window_start, window_end
                    """).collect().forEachRemaining(row -> System.out.println(place + " " + row));
        }
        System.exit(0);
    }
}
JAVA

cat > expected <<'TEXT'
HEAP +I[c, 3]
HEAP +I[c, null]
HEAP +I[c, null]
ROCKSDB +I[a, 1]
ROCKSDB +I[b, 2]
ROCKSDB +I[c, 3]
TEXT
java -XX:TieredStopAtLevel=1 -cp 'flink/pyflink/lib/*' Query.java HEAP ROCKSDB |
    grep ' +I' | LC_ALL=C sort | tee seen
diff expected seen && echo "as described"
