#!/usr/bin/env bash
# Apache Storm 2.8.3 (Maven Central): with the default settings, Storm cannot serialize its own
# checkpoint tuples, which each topology with a stateful bolt sends between its workers.
#
# Guessed: the classes in Storm's own tuples are registered with Kryo.
# Seen: writing the values of a checkpoint tuple raises "Class is not registered:
# org.apache.storm.spout.CheckPointState$Action". After registering that class, it works.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
for artifact in org.apache.storm:storm-{client,shaded-deps}:2.8.3 org.objenesis:objenesis:3.4 \
  com.esotericsoftware:{kryo:5.6.2,minlog:1.3.1,reflectasm:1.11.9} org.slf4j:slf4j-api:2.0.17; do
  mvn --quiet --batch-mode -Dmaven.repo.local="$folder/repository" -Dartifact="$artifact" \
    org.apache.maven.plugins:maven-dependency-plugin:3.9.0:copy -DoutputDirectory=. >&2
done
[[ $(sha256sum *.jar | LC_ALL=C sort | sha256sum) == \
  8e3f6ecfdf923fb633e151a8c32b8c8fcd20efefe38a3bac63bca46c22ed1292* ]] ||
  { echo "the checksum of the downloaded jars is wrong" >&2; exit 1; }

cat > Show.java <<'JAVA'
import org.apache.storm.Config;
import org.apache.storm.serialization.KryoValuesSerializer;
import org.apache.storm.spout.CheckPointState;
import org.apache.storm.tuple.Values;
import org.apache.storm.utils.Utils;

public class Show {
    public static void main(String[] arguments) {
        var settings = Utils.readDefaultConfig();
        // The values that CheckpointSpout emits.
        Values checkpoint = new Values(0L, CheckPointState.Action.PREPARE);
        try {
            new KryoValuesSerializer(settings).serialize(checkpoint);
        } catch (IllegalArgumentException error) {
            System.out.println(error.getMessage().lines().findFirst().get());
        }
        Config.registerSerialization(settings, CheckPointState.Action.class);
        new KryoValuesSerializer(settings).serialize(checkpoint);
        System.out.println("written once it is registered");
    }
}
JAVA
seen=$(java -cp '*' Show.java 2>/dev/null)
echo "$seen"
[[ $seen == 'Class is not registered: org.apache.storm.spout.CheckPointState$Action
written once it is registered' ]]
