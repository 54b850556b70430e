#!/bin/bash
# Usage: jars.sh FOLDER ARTIFACT VERSION
# Downloads an artifact of org.apache.kafka, its dependencies and a logger with Maven.
set -euo pipefail
folder=$1 artifact=$2 version=$3

mkdir -p "$folder"
cat > "$folder/pom.xml" <<POM
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>stormglass</groupId><artifactId>jars</artifactId><version>1</version>
  <dependencies>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>$artifact</artifactId><version>$version</version>
    </dependency>
    <dependency>
      <groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>1.7.36</version>
    </dependency>
  </dependencies>
</project>
POM
mvn -q -B --strict-checksums -f "$folder/pom.xml" -DoutputDirectory=. \
    org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy-dependencies >&2
