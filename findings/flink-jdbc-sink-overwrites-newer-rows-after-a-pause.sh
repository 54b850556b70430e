#!/usr/bin/env bash
# Apache Flink 2.3.0 (PyPI: apache-flink-libraries), its JDBC connector 4.1.0-2.2 (Maven Central)
# and PostgreSQL 18.6 (conda-forge; needs micromamba): after a pause, an at-least-once JdbcSink
# writes its old buffer over the newer rows of its successor. The table stays stale.
#
# The job upserts the numbers 1 to 120 into one row of three tables. Its first TaskManager is paused
# with SIGSTOP after 60, past the heartbeat timeout. Another one finishes the job. The first then
# resumes, and its sinks get no further record.
#
#   timer     a plain upsert, with a batch interval
#   no_timer  the same without an interval: the writer flushes when it is closed
#   guarded   as timer, with WHERE excluded.n > t.n
#
# Guessed: an upsert is idempotent, so at least once ends with the last value.
# Seen: the lines below.
set -euo pipefail
folder=$(mktemp -d)
postgres() { # PostgreSQL refuses to run as root.
  if ((EUID)); then "$folder/pg/bin/$@"; else runuser -u nobody -- "$folder/pg/bin/$@"; fi
}
trap 'kill -KILL $(jobs -p) 2>/dev/null || true
  postgres pg_ctl -s -D db/data -m immediate stop || true; rm -rf "$folder"' EXIT
cd "$folder"
pip install --quiet --no-deps --target flink apache-flink-libraries==2.3.0
micromamba create --quiet --yes -p "$folder/pg" -c conda-forge postgresql=18.6 >&2
for artifact in org.apache.flink:flink-connector-jdbc-{core,postgres}:4.1.0-2.2 \
  org.postgresql:postgresql:42.7.7 io.openlineage:openlineage-{java,sql-java}:1.32.0; do
  mvn --quiet --batch-mode -Dmaven.repo.local="$folder/repository" -Dartifact="$artifact" \
    org.apache.maven.plugins:maven-dependency-plugin:3.9.0:copy -DoutputDirectory=jars >&2
done
[[ $(sha256sum jars/*.jar | LC_ALL=C sort | sha256sum) == \
  cad3762700964dbbb9080a77b81a79a10f78fa71d293a3d88e1c2f8fe6855eb0* ]] ||
  { echo "the checksum of the downloaded jars is wrong" >&2; exit 1; }
mv jars/*.jar flink/pyflink/lib

export PGHOST=127.0.0.1 PGPORT=$((10000 + $$ % 10000)) PGUSER=postgres PGDATABASE=postgres
mkdir db
((EUID)) || { chmod 755 . && chown nobody db; }
postgres initdb --no-sync --no-locale -E UTF8 -A trust -U postgres db/data > /dev/null
postgres pg_ctl -s -D db/data -l db/log -o "-k ''" start
sql() { pg/bin/psql -XAtqc "$1"; }
for table in timer no_timer guarded; do
  sql "CREATE TABLE $table (id INT PRIMARY KEY, n BIGINT)"
done

cat > Job.java <<'JAVA'
import java.io.File;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.connector.jdbc.JdbcConnectionOptions.JdbcConnectionOptionsBuilder;
import org.apache.flink.connector.jdbc.JdbcExecutionOptions;
import org.apache.flink.connector.jdbc.core.datastream.sink.JdbcSink;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

public class Job extends RichMapFunction<Long, Long> {
    @Override
    public Long map(Long number) throws Exception {
        if (number == 61 && new File("ready").createNewFile()) {
            // Lets the pause begin at a known record. Ends when the task is cancelled.
            Thread.sleep(Long.MAX_VALUE);
        }
        return number;
    }

    static JdbcSink<Long> sink(String table, int interval, String guard) {
        String url = "jdbc:postgresql://127.0.0.1:" + System.getenv("PGPORT") + "/postgres";
        String sql = "INSERT INTO " + table + " AS t VALUES (1, ?)"
                + " ON CONFLICT (id) DO UPDATE SET n = excluded.n" + guard;
        return JdbcSink.<Long>builder()
                .withExecutionOptions(
                        JdbcExecutionOptions.builder().withBatchIntervalMs(interval).build())
                .withQueryStatement(sql, (statement, number) -> statement.setLong(1, number))
                .buildAtLeastOnce(new JdbcConnectionOptionsBuilder()
                        .withUrl(url).withUsername("postgres").build());
    }

    public static void main(String[] arguments) throws Exception {
        var environment = StreamExecutionEnvironment.getExecutionEnvironment();
        environment.setParallelism(1).enableCheckpointing(1000);
        var numbers = environment.fromSequence(1, 120).map(new Job());
        numbers.sinkTo(sink("timer", 10_000, ""));
        numbers.sinkTo(sink("no_timer", 0, ""));
        numbers.sinkTo(sink("guarded", 10_000, " WHERE excluded.n > t.n"));
        environment.execute();
    }
}
JAVA
javac -J-XX:TieredStopAtLevel=1 -proc:none -cp 'flink/pyflink/lib/*' Job.java

cat > config.yaml <<YAML
jobmanager: {rpc.address: localhost, bind-host: localhost, rpc.port: $((20000 + $$ % 10000))}
rest: {bind-address: localhost, bind-port: 0}
heartbeat: {interval: 1s, timeout: 15s}
io.tmp.dirs: $folder
taskmanager:
  host: localhost
  bind-host: localhost
  cpu.cores: 1
  memory: {task.heap.size: 128m, task.off-heap.size: 0m, managed.size: 16m, network.min: 16m,
    network.max: 16m, framework.heap.size: 128m, framework.off-heap.size: 128m,
    jvm-metaspace.size: 256m, jvm-overhead.min: 192m, jvm-overhead.max: 192m}
YAML
start() {
  java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Djava.io.tmpdir="$folder" \
    --add-opens java.base/java.util=ALL-UNNAMED \
    -cp '.:flink/pyflink/lib/*' "org.apache.flink.$1" --configDir . "${@:2}" >> log 2>&1 &
}
await() {
  for _ in {1..900}; do "$@" && return || sleep 0.2; done
  cat log >&2
  return 1
}
has_ended() { ! kill -0 "$1" 2>/dev/null; }
sinks_are_closed() {
  [[ -z $(sql "SELECT 1 FROM pg_stat_activity WHERE application_name LIKE '%JDBC%'") ]]
}
report() {
  sql "SELECT format('$1: timer %s, no_timer %s, guarded %s', timer.n, no_timer.n, guarded.n)
    FROM timer, no_timer, guarded" | tee -a seen
}

start container.entrypoint.StandaloneApplicationClusterEntryPoint --job-classname Job
job=$!
start runtime.taskexecutor.TaskManagerRunner
first=$!
await test -e ready
kill -STOP $first
start runtime.taskexecutor.TaskManagerRunner
await has_ended $job
wait $job
report "job finished"
kill -CONT $first
await sinks_are_closed
report "after the pause"

cat > expected <<'TEXT'
job finished: timer 120, no_timer 120, guarded 120
after the pause: timer 60, no_timer 60, guarded 120
TEXT
diff expected seen && echo "as described"
