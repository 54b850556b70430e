#!/usr/bin/env bash
# Apache Storm Flux 2.8.4 (Maven Central): a known placeholder is not replaced if another `}`
# follows on its line, as in an inline map. The name is taken to reach up to the last brace.
#
# Guessed: the only placeholder of a line is always replaced.
# Seen: with host=db, `plain: "${host}"` gives db, and `inline: {host: "${host}"}` keeps ${host}.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
for artifact in org.apache.storm:flux-core:2.8.4 org.yaml:snakeyaml:2.2 \
  org.slf4j:slf4j-api:2.0.17; do
  mvn --quiet --batch-mode -Dmaven.repo.local="$folder/repository" -Dartifact="$artifact" \
    org.apache.maven.plugins:maven-dependency-plugin:3.9.0:copy -DoutputDirectory=. >&2
done
[[ $(sha256sum *.jar | LC_ALL=C sort | sha256sum) == \
  3748a118932ebc18738dca58ace82bffed84d738ea2d2b263ba238e4a67a1013* ]] ||
  { echo "the checksum of the downloaded jars is wrong" >&2; exit 1; }

cat > topology.yaml <<'YAML'
name: shop
config:
  plain: "${host}"
  inline: {host: "${host}"}
YAML
cat > Show.java <<'JAVA'
import org.apache.storm.flux.parser.FluxParser;

public class Show {
    public static void main(String[] arguments) throws Exception {
        var properties = new java.util.Properties();
        properties.put("host", "db");
        var topology = FluxParser.parseFile("topology.yaml", false, true, properties, false);
        System.out.println(topology.getConfig());
    }
}
JAVA
seen=$(java -cp '*' Show.java)
echo "$seen"
[[ $seen == '{plain=db, inline={host=${host}}}' ]]
