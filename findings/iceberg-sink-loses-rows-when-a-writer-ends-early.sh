#!/usr/bin/env bash
# Apache Iceberg 1.12.0 (Maven: iceberg-flink-runtime-2.1) on Apache Flink 2.1.1 (PyPI:
# apache-flink-libraries): a streaming FlinkSink loses rows if one writer ends, and a checkpoint
# follows while another runs. No failure is needed. The job finishes without an error.
#
# A writer that ends sends its last files under the checkpoint id Long.MAX_VALUE. The next
# checkpoint puts them in a map of IcebergFilesCommitter, under that id. This goes wrong twice:
# 1. The next writer to end replaces the entry, so the first one's last files are never committed.
# 2. A restore that finds uncommitted files records that id as flink.max-committed-checkpoint-id,
#    even if the writer had no rows. If another restore comes before the next commit, it takes
#    all pending files for committed.
#
# The job copies 10,000 lines to a table. With two files, one has 100 of them. With one file, a
# second writer has nothing to do. A failed commit changes nothing, as when a catalog is down.
#
# Guessed: each line is in the table once.
# Seen: the lines below; those with "all rows" are controls. The first loss is the short file. The
# second is the rows of the second checkpoint, whose number depends on timing.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
pip install --quiet --no-deps --target flink apache-flink-libraries==2.1.1
for artifact in org.apache.iceberg:iceberg-flink-runtime-2.1:1.12.0 \
  org.apache.hadoop:hadoop-client-{api,runtime}:3.4.1 commons-logging:commons-logging:1.2; do
  mvn --quiet --batch-mode -Dmaven.repo.local="$folder/repository" -Dartifact="$artifact" \
    org.apache.maven.plugins:maven-dependency-plugin:3.9.0:copy -DoutputDirectory=lib >&2
done
[[ $(sha256sum lib/*.jar | LC_ALL=C sort | sha256sum) == \
  91ecc3156e7b08e51cdcaeaed13a852b33f1001e3054cf448a03d4f6348f98f9* ]] ||
  { echo "the checksum of the downloaded jars is wrong" >&2; exit 1; }

mkdir input1 input2
seq 1 10000 > input1/all
seq 1 100 > input2/short
seq 101 10000 > input2/long

cat > Job.java <<'JAVA'
import java.io.File;
import java.lang.reflect.Proxy;
import java.util.*;
import java.util.concurrent.*;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.file.src.FileSource;
import org.apache.flink.connector.file.src.reader.TextLineInputFormat;
import org.apache.flink.core.fs.Path;
import org.apache.flink.runtime.executiongraph.AccessExecutionGraph;
import org.apache.flink.runtime.minicluster.*;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.table.data.*;
import org.apache.iceberg.*;
import org.apache.iceberg.data.IcebergGenerics;
import org.apache.iceberg.flink.TableLoader;
import org.apache.iceberg.flink.sink.FlinkSink;
import org.apache.iceberg.hadoop.HadoopTables;
import org.apache.iceberg.types.Types;

public class Job {
    static final Semaphore ROWS = new Semaphore(0), OUTAGES = new Semaphore(0);
    static volatile CountDownLatch readers;
    static volatile boolean slow;

    record Unreliable(String path) implements TableLoader {
        public void open() {}
        public void close() {}
        public boolean isOpen() { return true; }
        public TableLoader clone() { return this; }

        public Table loadTable() {
            var real = ((BaseTable) new HadoopTables().load(path)).operations();
            var proxy = Proxy.newProxyInstance(Job.class.getClassLoader(),
                    new Class<?>[] {TableOperations.class}, (self, method, arguments) -> {
                        if (method.getName().equals("commit") && OUTAGES.tryAcquire()) {
                            throw new RuntimeException("the catalog is down");
                        }
                        return method.invoke(real, arguments);
                    });
            return new BaseTable((TableOperations) proxy, path);
        }
    }

    static RowData pass(String line) throws Exception {
        readers.countDown();
        readers.await(); // Each file goes to a reader of its own.
        int number = Integer.parseInt(line);
        if (slow && number > 100) {
            Thread.sleep(50);
            ROWS.release();
        }
        return GenericRowData.of(number);
    }

    /** Whether all tasks of this attempt have started. */
    static boolean settled(AccessExecutionGraph graph, int attempt) {
        var states = new ArrayList<String>();
        graph.getAllExecutionVertices().forEach(task -> states.add(task.getExecutionState()
                + " " + task.getCurrentExecutionAttempt().getAttemptNumber()));
        return !states.isEmpty()
                && Set.of("RUNNING " + attempt, "FINISHED " + attempt).containsAll(states);
    }

    static void run(MiniCluster cluster, int files, int writers, int checkpoints, int failures)
            throws Exception {
        var path = new File("table-" + UUID.randomUUID()).getAbsolutePath();
        var schema = new Schema(Types.NestedField.required(1, "n", Types.IntegerType.get()));
        var table = new HadoopTables().create(schema, path);
        var environment = new StreamExecutionEnvironment(new Configuration());
        environment.setParallelism(writers).enableCheckpointing(86_400_000);
        var source = FileSource.forRecordStreamFormat(
                new TextLineInputFormat(), new Path("input" + files)).build();
        var lines = environment.fromSource(source, WatermarkStrategy.noWatermarks(), "lines");
        var loader = failures == 0 ? TableLoader.fromHadoopTable(path) : new Unreliable(path);
        FlinkSink.forRowData(lines.map(Job::pass)).tableLoader(loader).append();
        readers = new CountDownLatch(files);
        slow = true;
        var job = cluster.submitJob(environment.getStreamGraph().getJobGraph()).get().getJobID();
        for (int taken = 0; taken <= checkpoints; taken++) {
            while (!settled(cluster.getExecutionGraph(job).get(), Math.min(taken, failures))) {
                Thread.sleep(200);
            }
            ROWS.drainPermits();
            ROWS.acquire(40); // Time for the other writer to end.
            if (taken < checkpoints) {
                OUTAGES.release(taken < failures ? 1 : 0);
                cluster.triggerCheckpoint(job).get();
            }
        }
        slow = false;
        cluster.requestJobResult(job).get().toJobExecutionResult(Job.class.getClassLoader());

        table.refresh();
        var rows = new ArrayList<Integer>();
        IcebergGenerics.read(table).build().forEach(row -> rows.add((Integer) row.get(0)));
        var distinct = new TreeSet<>(rows);
        var commits = new ArrayList<String>();
        table.snapshots().forEach(snapshot -> commits.add(snapshot.summary()
                .get("flink.max-committed-checkpoint-id").replace("" + Long.MAX_VALUE, "MAX")));
        System.err.printf("%d rows, from %d; commits %s%n", rows.size(), distinct.first(), commits);
        System.out.printf("files %d, writers %d, checkpoints %d, failed commits %d: %s%n",
                files, writers, checkpoints, failures, rows.size() > distinct.size() ? "copies"
                        : rows.size() == 10_000 ? "all rows" : "rows are lost");
    }

    public static void main(String[] arguments) throws Exception {
        var settings = new MiniClusterConfiguration.Builder().setNumSlotsPerTaskManager(2);
        try (var cluster = new MiniCluster(settings.withRandomPorts().build())) {
            cluster.start();
            run(cluster, 2, 2, 0, 0);
            run(cluster, 2, 2, 1, 0);
            run(cluster, 1, 1, 3, 2);
            run(cluster, 1, 2, 3, 1);
            run(cluster, 1, 2, 3, 2);
        }
    }
}
JAVA
javac -J-XX:TieredStopAtLevel=1 -proc:none -cp 'flink/pyflink/lib/*:lib/*' Job.java
timeout 300 java -XX:TieredStopAtLevel=1 --add-opens=java.base/java.{nio,util}=ALL-UNNAMED \
  -cp '.:flink/pyflink/lib/*:lib/*' Job | tee seen

cat > expected <<'TEXT'
files 2, writers 2, checkpoints 0, failed commits 0: all rows
files 2, writers 2, checkpoints 1, failed commits 0: rows are lost
files 1, writers 1, checkpoints 3, failed commits 2: all rows
files 1, writers 2, checkpoints 3, failed commits 1: all rows
files 1, writers 2, checkpoints 3, failed commits 2: rows are lost
TEXT
diff expected seen && echo "as described"
