#!/usr/bin/env bash
# Apache Flink 2.3.0 (PyPI: apache-flink-libraries): reading a key from the result of MAP_UNION or
# MAP_FROM_ARRAYS fails the job. The code for m[key] knows two classes of maps, and these functions
# return others. The planner accepts the query.
#
# Guessed: the value. Seen: a ClassCastException at the first row.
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
        String[] maps = {
            "MAP[k, 5]", "MAP_UNION(MAP[k, 5], MAP[3, 6])", "MAP_FROM_ARRAYS(ARRAY[k], ARRAY[5])"
        };
        for (String map : maps) {
            try {
                var query = "SELECT " + map + "[k] FROM (VALUES (1), (2)) AS t (k)";
                System.out.println("= " + tables.executeSql(query).collect().next());
            } catch (Throwable error) {
                while (error.getCause() != null) {
                    error = error.getCause();
                }
                System.out.println("= " + error.getClass().getSimpleName());
            }
        }
        System.exit(0);
    }
}
JAVA

cat > expected <<'TEXT'
= +I[5]
= ClassCastException
= ClassCastException
TEXT
java -XX:TieredStopAtLevel=1 -cp 'flink/pyflink/lib/*' Query.java | grep '^= ' | tee seen
diff expected seen && echo "as described"
