#!/usr/bin/env bash
# Siddhi 5.1.30 (Maven: io.siddhi:siddhi-core): a window of event time counts an event that comes
# late in the batch that is open, and says that it belongs there.
#
# `externalTimeBatch(ts, 1 sec, ...)` cuts a stream by a field of its events. It looks at that field
# only to see whether the open batch is over; whatever comes until then is part of it. So nothing is
# lost, as it would be in most engines, but sums per second depend on the order of arrival, and no
# output tells. Who replays a stream after a failure, with other interleavings, gets other sums.
#
# Guessed: a late event is dropped, or corrects the sum of its own second.
# Seen: 1, 2 and 100 belong to the second that ends at 2000, 10 and 20 to the one after. In order,
# the sums are 103 and 30. If the 100 comes after the 10, they are 3 and 130.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"

# What Siddhi itself asks for lies in part in a repository of its makers.
dependencies() {
  while read -r group artifact version; do
    cat <<XML
    <dependency>
      <groupId>$group</groupId><artifactId>$artifact</artifactId><version>$version</version>
      <exclusions>
        <exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion>
      </exclusions>
    </dependency>
XML
  done <<LIST
io.siddhi siddhi-core 5.1.30
io.siddhi siddhi-query-api 5.1.30
io.siddhi siddhi-query-compiler 5.1.30
io.siddhi siddhi-annotations 5.1.30
com.lmax disruptor 3.4.2
org.antlr antlr4-runtime 4.11.1
org.apache.logging.log4j log4j-api 2.17.1
org.apache.logging.log4j log4j-core 2.17.1
com.google.guava guava 30.0-jre
io.dropwizard.metrics metrics-core 3.2.6
org.osgi org.osgi.core 6.0.0
org.atteo.classindex classindex 3.4
org.quartz-scheduler quartz 2.3.2
LIST
}
cat > pom.xml <<XML
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>finding</groupId>
  <artifactId>finding</artifactId>
  <version>1</version>
  <dependencies>
$(dependencies)
  </dependencies>
</project>
XML
mvn --quiet --batch-mode -Dmaven.repo.local="$folder/repository" \
  org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies -DoutputDirectory=jars
[[ $(sha256sum jars/*.jar | LC_ALL=C sort | sha256sum) == \
  1c3c17c7fffc87ed8e4a2f82e36aa657cda96ed54923f13d51d9037beec716b0* ]] ||
  { echo "the checksum of the downloaded jars is wrong" >&2; exit 1; }

cat > Late.java <<'JAVA'
import io.siddhi.core.SiddhiManager;
import io.siddhi.core.event.Event;
import io.siddhi.core.stream.output.StreamCallback;
import java.util.Arrays;

public class Late {
    static void run(String name, long[][] events) throws Exception {
        var manager = new SiddhiManager();
        var app = manager.createSiddhiAppRuntime("""
                define stream Payments (at long, amount long);
                from Payments#window.externalTimeBatch(at, 1 sec, 0, 1 hour, true)
                select at as second, sum(amount) as total insert into Totals;
                """);
        app.addCallback("Totals", new StreamCallback() {
            @Override
            public void receive(Event[] totals) {
                for (var total : totals) {
                    System.out.println(name + " " + Arrays.toString(total.getData()));
                }
            }
        });
        app.start();
        var payments = app.getInputHandler("Payments");
        for (var event : events) {
            payments.send(new Object[] {event[0], event[1]});
        }
        app.shutdown();
        manager.shutdown();
    }

    public static void main(String[] none) throws Exception {
        run("in order", new long[][] {
            {1000, 1}, {1500, 2}, {1600, 100}, {2100, 10}, {2500, 20}, {3200, 0}
        });
        run("late", new long[][] {
            {1000, 1}, {1500, 2}, {2100, 10}, {1600, 100}, {2500, 20}, {3200, 0}
        });
    }
}
JAVA
java -cp 'jars/*' Late.java 2> errors | tee seen
diff seen - <<'EXPECTED' || { cat errors; exit 1; }
in order [2000, 103]
in order [3000, 30]
late [2000, 3]
late [3000, 130]
EXPECTED
