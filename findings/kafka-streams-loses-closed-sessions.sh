#!/usr/bin/env bash
# Kafka Streams 4.4.0 (Maven: kafka-streams): with `emitStrategy(onWindowClose())` and the default
# settings, the result of a session is lost if the record that closes it comes late enough.
#
# The store keeps a session for gap + grace. The record that closes a session is written to the
# store first, which moves the store's time, and only then are closed sessions read. After a pause
# they have expired by then. There is no result, no warning, and no dropped record in the metrics.
# A job that catches up loses most results, as it looks for closed sessions once a second only: on a
# broker, 187 of 3,541 sessions came out. Use `suppress`, or give the store a longer retention.
#
# Guessed: the results are those of `suppress(untilWindowCloses(...))`.
# Seen: sessions with a gap of one minute, and almost five minutes from one to the next. `suppress`
# gives the counts of both closed sessions. `onWindowClose` gives none, and both with a retention of
# an hour.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"

cat > pom.xml <<'XML'
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>finding</groupId>
  <artifactId>finding</artifactId>
  <version>1</version>
  <dependencies>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka-streams-test-utils</artifactId>
      <version>4.4.0</version>
    </dependency>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-nop</artifactId>
      <version>1.7.36</version>
    </dependency>
  </dependencies>
</project>
XML
mvn --quiet --batch-mode -Dmaven.repo.local="$folder/repository" \
  org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies -DoutputDirectory=jars
[[ $(sha256sum jars/*.jar | LC_ALL=C sort | sha256sum) == \
  85efef7f08183299712b65a2720814ad4bee0938c35f874d44a5b5cbc91ece2a* ]] ||
  { echo "the checksum of the downloaded jars is wrong" >&2; exit 1; }

cat > Sessions.java <<'JAVA'
import static org.apache.kafka.common.serialization.Serdes.Long;
import static org.apache.kafka.common.serialization.Serdes.String;

import java.time.Duration;
import java.time.Instant;
import java.util.Properties;
import java.util.function.Function;
import org.apache.kafka.common.utils.Bytes;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.TopologyTestDriver;
import org.apache.kafka.streams.kstream.*;
import org.apache.kafka.streams.state.SessionStore;

public class Sessions {
    static final Instant START = Instant.parse("2026-01-01T00:00:00Z");

    static void run(
            String name,
            Function<SessionWindowedKStream<String, String>, KTable<?, Long>> count) {
        var builder = new StreamsBuilder();
        var sessions = builder.stream("visits", Consumed.with(String(), String()))
                .groupByKey()
                .windowedBy(SessionWindows.ofInactivityGapWithNoGrace(Duration.ofMinutes(1)));
        count.apply(sessions)
                .toStream((session, visits) -> "")
                .to("counts", Produced.with(String(), Long()));

        var settings = new Properties();
        settings.put(StreamsConfig.APPLICATION_ID_CONFIG, name);
        settings.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, "none:1");
        settings.put(StreamsConfig.STATE_DIR_CONFIG, "state");
        try (var driver = new TopologyTestDriver(builder.build(), settings)) {
            var visits = driver.createInputTopic(
                    "visits", String().serializer(), String().serializer());
            for (int second : new int[] {0, 10, 300, 310, 320, 600}) {
                visits.pipeInput("user", "visit", START.plusSeconds(second));
            }
            var counts = driver.createOutputTopic(
                    "counts", String().deserializer(), Long().deserializer());
            System.out.println(name + ": " + counts.readValuesToList());
        }
    }

    static Materialized<String, Long, SessionStore<Bytes, byte[]>> store() {
        return Materialized.with(String(), Long());
    }

    public static void main(String[] arguments) {
        var untilClosed = Suppressed.untilWindowCloses(Suppressed.BufferConfig.unbounded());
        var onClose = EmitStrategy.onWindowClose();
        var hour = Duration.ofHours(1);
        run("suppress", sessions -> sessions.count(store()).suppress(untilClosed));
        run("on-close", sessions -> sessions.emitStrategy(onClose).count(store()));
        run("on-close-kept-for-an-hour",
                sessions -> sessions.emitStrategy(onClose).count(store().withRetention(hour)));
    }
}
JAVA

cat > expected <<'TEXT'
suppress: [2, 3]
on-close: []
on-close-kept-for-an-hour: [2, 3]
TEXT
java -cp 'jars/*' Sessions.java | tee seen
diff expected seen && echo "as described"
