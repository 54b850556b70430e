#!/usr/bin/env bash
# Apache Flink 2.3.0 (PyPI: apache-flink-libraries): a top-1 over an aggregate never updates the
# other columns of its leader. "The item with the highest bid, and its number of bids" says 1 for an
# item with 3 bids. With LIMIT 2 it says 3. Release 1.20.5 does the same.
#
# A MAX that is sorted descending can only rise, so the planner picks `FastTop1Function`. That takes
# a row only if its sort key is better than the leader's, also if it is the leader's new version.
#
# Guessed: both queries end with (x, 5, 3).
# Seen: the changes below.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
pip install --quiet --no-deps --target flink apache-flink-libraries==2.3.0

printf 'x,%d\n' 5 3 1 > bids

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
                CREATE TABLE bids (item STRING, bid INT)
                WITH ('connector' = 'filesystem', 'path' = '%s/bids', 'format' = 'csv')
                """.formatted(arguments[0]));
        String query = "SELECT item, MAX(bid), COUNT(*) FROM bids GROUP BY item ORDER BY 2 DESC ";
        run("LIMIT 1", query + "LIMIT 1");
        run("LIMIT 2", query + "LIMIT 2");
        System.exit(0);
    }
}
JAVA

cat > expected <<'TEXT'
> LIMIT 1: +I[x, 5, 1]
> LIMIT 2: +I[x, 5, 1] -U[x, 5, 1] +U[x, 5, 2] -U[x, 5, 2] +U[x, 5, 3]
TEXT
java -XX:TieredStopAtLevel=1 -cp 'flink/pyflink/lib/*' Query.java "$folder" | grep '^>' | tee seen
diff expected seen && echo "as described"
