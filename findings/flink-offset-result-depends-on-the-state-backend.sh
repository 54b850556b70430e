#!/usr/bin/env bash
# Apache Flink 2.3.0 (PyPI: apache-flink-libraries): the result of a top-N with an offset depends on
# the state backend. On the heap, a row that has moved can no longer be deleted. RocksDB is right.
#
# Without a row number, `RetractableTopNFunction` emits a stored row itself, and sets its kind to -U
# or +U. On the heap that changes the state, and the row's retraction no longer equals it.
#
# Guessed: of 5, 4, 3 and 2, the second is 2 after the first two are deleted.
# Seen: 3 with hashmap, 2 with rocksdb.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
pip install --quiet --no-deps --target flink apache-flink-libraries==2.3.0

printf '{"op": "c", "after": {"v": %d}}\n' 5 4 3 2 > changes
printf '{"op": "d", "before": {"v": %d}}\n' 5 4 >> changes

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
                CREATE TABLE t (v INT) WITH ('connector' = 'filesystem',
                    'path' = '%s/changes', 'format' = 'debezium-json')
                """.formatted(arguments[0]));
        for (String backend : new String[] {"hashmap", "rocksdb"}) {
            TABLES.getConfig().set("state.backend.type", backend);
            run(backend, "SELECT v FROM t ORDER BY v DESC LIMIT 1 OFFSET 1");
        }
        System.exit(0);
    }
}
JAVA

cat > expected <<'TEXT'
> hashmap: +I[4] -U[4] +U[3]
> rocksdb: +I[4] -U[4] +U[3] -U[3] +U[2]
TEXT
java -XX:TieredStopAtLevel=1 -cp 'flink/pyflink/lib/*' Query.java "$folder" | grep '^>' | tee seen
diff expected seen && echo "as described"
