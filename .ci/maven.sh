# Downloads jars with Maven, which uses the mirror and the local repository of the user's settings.
# Source it from the root of the repository, call `add_jar` for each jar, and then `download_jars`.
source .ci/common.sh

# Has a line `SHA-256  group:artifact:version` for each jar.
pinned_jars=$PWD/.ci/jars.sha256
jar_files=() jar_coordinates=()

# Requests the jar $2, written as `group:artifact:version`, in the folder $1 (an absolute path).
# The file is called $3, or else `artifact-version.jar`.
add_jar() {
  local name=${2#*:}
  jar_files+=("$1/${3:-${name/:/-}.jar}")
  jar_coordinates+=("$2")
}

# Requests the further arguments in the folder $1.
add_jars() {
  local jar
  for jar in "${@:2}"; do add_jar "$1" "$jar"; done
}

# Prints a text that changes with the calling script and with each checksum.
installation_stamp() {
  cat ".ci/${0##*/}" "$pinned_jars" | sha256sum
}

# Downloads the requested jars without their dependencies, in one call of Maven. Fails if a checksum
# is missing or wrong, and then installs none of them.
download_jars() (
  need mvn maven >&2
  scratch=$(mktemp -d)
  trap 'rm -rf "$scratch"' EXIT
  write_pom >"$scratch/pom.xml"
  # Version 3.11 of the plugin also downloads the POMs of each jar, which are not pinned.
  mvn --quiet --batch-mode --strict-checksums \
    --file "$scratch/pom.xml" org.apache.maven.plugins:maven-dependency-plugin:3.9.0:copy >&2 || exit
  for index in "${!jar_files[@]}"; do
    sum=$(sha256sum <"$scratch/$index.jar")
    line="${sum%% *}  ${jar_coordinates[index]}"
    if ! grep -Fxq -- "$line" "$pinned_jars"; then
      printf '%s\n' ".ci/jars.sha256 has no checksum, or another one, for this download:" "$line" \
        "If the jar is new, add this line. Otherwise do not use the jar: check your mirror." >&2
      exit 1
    fi
  done
  for index in "${!jar_files[@]}"; do
    mkdir -p "${jar_files[index]%/*}"
    mv "$scratch/$index.jar" "${jar_files[index]}"
  done
)

write_pom() {
  local index group artifact version
  echo "<project><modelVersion>4.0.0</modelVersion>
    <groupId>stormglass</groupId><artifactId>jars</artifactId><version>1</version>
    <build><plugins><plugin><artifactId>maven-dependency-plugin</artifactId>
    <configuration><outputDirectory>.</outputDirectory><artifactItems>"
  for index in "${!jar_coordinates[@]}"; do
    IFS=: read -r group artifact version <<<"${jar_coordinates[index]}"
    echo "<artifactItem><groupId>$group</groupId><artifactId>$artifact</artifactId>
      <version>$version</version><destFileName>$index.jar</destFileName></artifactItem>"
  done
  echo "</artifactItems></configuration></plugin></plugins></build></project>"
}
