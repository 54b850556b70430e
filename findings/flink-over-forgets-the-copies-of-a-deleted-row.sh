#!/usr/bin/env bash
# Apache Flink 2.3.0 (PyPI: apache-flink-libraries): after the delete of one of several equal rows,
# an OVER that sorts by an ordinary column leaves the other copies out of its aggregates.
#
# `NonTimeRangeUnboundedPrecedingFunction` accumulates the rows of that sort value again, and skips
# each row that equals the deleted one.
#
# Guessed: of three equal rows two remain, each with the count 2.
# Seen: two remain, each with the count 0.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
pip install --quiet --no-deps --target flink apache-flink-libraries==2.3.0

printf '{"op": "c", "after": {"v": %d}}\n' 7 7 7 > changes
printf '{"op": "d", "before": {"v": %d}}\n' 7 >> changes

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
        run("counts", "SELECT COUNT(*) OVER (ORDER BY v) FROM t");
        System.exit(0);
    }
}
JAVA

cat > expected <<'TEXT'
> counts: +I[1] -U[1] +U[2] +I[2] -U[2] +U[3] -U[2] +U[3] +I[3] -U[3] +U[0] -U[3] +U[0] -D[3]
TEXT
java -XX:TieredStopAtLevel=1 -cp 'flink/pyflink/lib/*' Query.java "$folder" | grep '^>' | tee seen
diff expected seen && echo "as described"
