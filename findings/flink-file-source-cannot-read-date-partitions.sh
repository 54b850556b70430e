#!/usr/bin/env bash
# Apache Flink 2.3.0 (PyPI: apache-flink-libraries): a `filesystem` table that is partitioned by a
# DATE cannot read what it has written.
#
# The sink names a folder after the internal value of its column, which for a DATE is the number of
# days since 1970. The source expects the text of a date. The INSERT succeeds without a warning.
#
# Guessed: the folder is `d=2026-01-02`, and the query returns the row.
# Seen: the folder is `d=20455`, and the query fails.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
pip install --quiet --no-deps --target flink apache-flink-libraries==2.3.0

cat > Query.java <<'JAVA'
import java.io.File;
import org.apache.flink.table.api.EnvironmentSettings;
import org.apache.flink.table.api.TableEnvironment;

public class Query {
    public static void main(String[] arguments) throws Exception {
        var tables = TableEnvironment.create(EnvironmentSettings.inStreamingMode());
        tables.getConfig().set("parallelism.default", "1");
        File folder = new File("table").getAbsoluteFile();
        tables.executeSql("""
                CREATE TABLE t (v INT, d DATE) PARTITIONED BY (d)
                WITH ('connector' = 'filesystem', 'format' = 'json', 'path' = '%s')
                """.formatted(folder));
        tables.executeSql("INSERT INTO t VALUES (1, DATE '2026-01-02')").await();
        System.out.println("> " + String.join(" ", folder.list()));
        try {
            System.out.println("> " + tables.executeSql("SELECT * FROM t").collect().next());
        } catch (RuntimeException error) {
            Throwable cause = error;
            while (cause.getCause() != null) {
                cause = cause.getCause();
            }
            System.out.println("> " + cause.getMessage());
        }
        System.exit(0);
    }
}
JAVA

cat > expected <<'TEXT'
> d=20455
> Text '20455' could not be parsed at index 0
TEXT
java -XX:TieredStopAtLevel=1 -cp 'flink/pyflink/lib/*' Query.java | grep '^> ' | tee seen
diff expected seen && echo "as described"
