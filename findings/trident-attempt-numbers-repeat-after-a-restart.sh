#!/usr/bin/env bash
# Apache Storm 2.8.3 (Maven Central): with one batch in flight, which is the default, Trident numbers
# the attempts of a batch from 0 again when its coordinator restarts.
#
# Guessed: the numbers are kept in ZooKeeper, so a transaction id and an attempt name one attempt.
# Seen: batch 1 fails in attempts 0 to 2, and the topology is submitted again. Its next attempt is 0.
# With `topology.max.spout.pending` = 2 the numbers of that batch continue.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
cat > pom.xml <<'XML'
<project><modelVersion>4.0.0</modelVersion>
  <groupId>show</groupId><artifactId>show</artifactId><version>1</version>
  <dependencies><dependency>
    <groupId>org.apache.storm</groupId><artifactId>storm-server</artifactId><version>2.8.3</version>
  </dependency></dependencies>
</project>
XML
mvn --quiet --batch-mode -Dmaven.repo.local="$folder/repository" \
  org.apache.maven.plugins:maven-dependency-plugin:3.9.0:copy-dependencies -DoutputDirectory=lib >&2
[[ $(sha256sum lib/*.jar | LC_ALL=C sort | sha256sum) == \
  c51de5caa7214374082033fffc7246ce82c30ff9ac141dea6107a62d2f78e359* ]] ||
  { echo "the checksum of the downloaded jars is wrong" >&2; exit 1; }

cat > Show.java <<'JAVA'
import java.util.*;
import java.util.concurrent.*;
import org.apache.storm.*;
import org.apache.storm.generated.KillOptions;
import org.apache.storm.task.TopologyContext;
import org.apache.storm.topology.FailedException;
import org.apache.storm.trident.TridentTopology;
import org.apache.storm.trident.operation.TridentCollector;
import org.apache.storm.trident.spout.ITridentSpout;
import org.apache.storm.trident.topology.TransactionAttempt;
import org.apache.storm.tuple.Fields;

public record Show(String name) implements ITridentSpout<String>,
        ITridentSpout.BatchCoordinator<String>, ITridentSpout.Emitter<String> {
    static final Map<String, BlockingQueue<Integer>> ATTEMPTS = new ConcurrentHashMap<>();

    public static void main(String[] arguments) throws Exception {
        LocalCluster cluster = new LocalCluster();
        for (int pending = 1; pending <= 2; pending++) {
            run(cluster, "first" + pending, pending, 3);
            int next = run(cluster, "second" + pending, pending, 1);
            System.out.println("SEEN " + pending + " in flight: " + (next > 2 ? "above 2" : next));
        }
        Runtime.getRuntime().halt(0);
    }

    /** Returns the number of the last of some attempts of batch 1. */
    static int run(LocalCluster cluster, String name, int pending, int count) throws Exception {
        ATTEMPTS.put(name, new LinkedBlockingQueue<>());
        TridentTopology trident = new TridentTopology();
        trident.newStream("stream" + pending, new Show(name)).peek(tuple -> {
            throw new FailedException();
        });
        cluster.submitTopology(name, Map.of("topology.max.spout.pending", pending), trident.build());
        int last = 0;
        for (int i = 0; i < count; i++) {
            last = ATTEMPTS.get(name).take();
        }
        KillOptions now = new KillOptions();
        now.set_wait_secs(0);
        cluster.killTopologyWithOpts(name, now);
        Thread.sleep(10_000);
        return last;
    }

    public void emitBatch(TransactionAttempt batch, String metadata, TridentCollector out) {
        if (batch.getTransactionId() == 1) {
            ATTEMPTS.get(name).add(batch.getAttemptId());
            org.apache.storm.utils.Utils.sleep(500);
            out.emit(List.of("word"));
        }
    }

    public Show getCoordinator(String id, Map<String, Object> all, TopologyContext task) { return this; }
    public Show getEmitter(String id, Map<String, Object> all, TopologyContext task) { return this; }
    public Map<String, Object> getComponentConfiguration() { return null; }
    public Fields getOutputFields() { return new Fields("word"); }
    public String initializeTransaction(long txid, String previous, String own) { return "batch"; }
    public boolean isReady(long txid) { return true; }
    public void success(long txid) {}
    public void success(TransactionAttempt batch) {}
    public void close() {}
}
JAVA
javac -proc:none -cp 'lib/*' Show.java
seen=$(timeout 150 java -XX:TieredStopAtLevel=1 -Djava.io.tmpdir="$folder" -cp '.:lib/*' Show 2>&1 |
  sed -n 's/^SEEN //p')
echo "$seen"
[[ $seen == '1 in flight: 0
2 in flight: above 2' ]]
