#!/usr/bin/env bash
# Apache Flink 2.3.0 (PyPI: apache-flink-libraries): the variance of equal values is NULL if other
# values were retracted from their group.
#
# Welford's algorithm subtracts a retracted value in floating point. Rounding leaves a sum of
# squares just below 0, for which WelfordM2AggFunction returns NULL.
#
# Guessed: the values 1 and 1 have the variance 0.
# Seen: NULL.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
pip install --quiet --no-deps --target flink apache-flink-libraries==2.3.0

{
    printf '{"op":"c","after":{"v":%d}}\n' 1 1 2 2
    printf '{"op":"d","before":{"v":%d}}\n' 2 2
} > changes

cat > Query.java <<'JAVA'
import org.apache.flink.table.api.EnvironmentSettings;
import org.apache.flink.table.api.TableEnvironment;

public class Query {
    public static void main(String[] arguments) {
        var tables = TableEnvironment.create(EnvironmentSettings.inStreamingMode());
        tables.getConfig().set("parallelism.default", "1");
        tables.executeSql("""
                CREATE TABLE t (v DOUBLE)
                WITH ('connector' = 'filesystem', 'path' = '%s/changes', 'format' = 'debezium-json')
                """.formatted(arguments[0]));
        tables.executeSql("SELECT COUNT(v), AVG(v), VAR_POP(v), STDDEV_SAMP(v) FROM t").collect()
                .forEachRemaining(row -> System.out.println("> " + row));
        System.exit(0);
    }
}
JAVA

java -XX:TieredStopAtLevel=1 -cp 'flink/pyflink/lib/*' Query.java "$folder" | grep '^>' | tee seen
[ "$(tail -n 1 seen)" = "> +U[2, 1.0, null, null]" ] && echo "as described"
