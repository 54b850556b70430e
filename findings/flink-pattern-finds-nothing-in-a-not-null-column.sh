#!/usr/bin/env bash
# Apache Flink 2.3.0 (PyPI: apache-flink-libraries): a column that is NOT NULL makes a pattern lose
# all matches, if it has the manual's idiom `LAST(B.v, 1) IS NULL OR B.v > LAST(B.v, 1)`. The result
# of COUNT(*) is such a column, too. Release 1.20.5 does the same.
#
# `LAST(B.v, 1)` gets the type of the column, although it is null at the first row of B. The planner
# then replaces IS NULL by false.
#
# Guessed: both tables give the same two matches.
# Seen: the lines below.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
pip install --quiet --no-deps --target flink apache-flink-libraries==2.3.0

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
        for (String type : new String[] {"INT", "INT NOT NULL"}) {
            TABLES.executeSql("""
                    CREATE TABLE t (v %s, at_time AS PROCTIME())
                    WITH ('connector' = 'datagen', 'fields.v.kind' = 'sequence',
                        'fields.v.start' = '1', 'fields.v.end' = '3')
                    """.formatted(type));
            run(type, """
                    SELECT * FROM t MATCH_RECOGNIZE (ORDER BY at_time MEASURES B.v AS v
                        PATTERN (A B) DEFINE B AS LAST(B.v, 1) IS NULL OR B.v > LAST(B.v, 1))
                    """);
            TABLES.executeSql("DROP TABLE t");
        }
        System.exit(0);
    }
}
JAVA

cat > expected <<'TEXT'
> INT: +I[2] +I[3]
> INT NOT NULL:
TEXT
java -XX:TieredStopAtLevel=1 -cp 'flink/pyflink/lib/*' Query.java | grep '^>' | tee seen
diff expected seen && echo "as described"
