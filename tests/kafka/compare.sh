#!/bin/bash
# Usage: compare.sh [--record] ADDRESS [CLIENT...]
# Runs the dialogues against a broker, and compares their endings with those of the real broker.
# With --record, writes the recordings instead. KAFKA_CLIENTS names a folder that keeps the
# installed clients between runs.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)

record=false
if [[ ${1:-} == --record ]]; then
    record=true
    shift
fi
address=${1:?usage: compare.sh [--record] ADDRESS [CLIENT...]}
shift
clients=("$@")
[[ $# -gt 0 ]] || clients=(python java-3.9.1 java-4.4.0 franz-go kcat)

output=$(mktemp -d)
trap 'rm -rf "$output"' EXIT
installed=$(realpath -m "${KAFKA_CLIENTS:-$output/clients}")
mkdir -p "$installed"

install_client() {
    local folder=$installed/$1
    case $1 in
        python)
            [[ -d $folder ]] || python3 -m venv "$folder"
            "$folder/bin/pip" install -q --disable-pip-version-check confluent-kafka==2.16.2
            ;;
        java-*)
            [[ -f $folder/kafka-clients-${1#java-}.jar ]] ||
                "$here/jars.sh" "$folder" kafka-clients "${1#java-}"
            ;;
        franz-go) go build -C "$here/franz" -buildvcs=false -o "$folder" . ;;
        kcat) hash kcat ;;
        *)
            echo "\`$1\` is not a client: use python, java-VERSION, franz-go or kcat" >&2
            exit 2
            ;;
    esac
}

run_client() {
    local folder=$installed/$1
    case $1 in
        python) "$folder/bin/python" "$here/dialogues.py" "$address" ;;
        java-*)
            java -Xmx512m -XX:TieredStopAtLevel=1 -Dorg.slf4j.simpleLogger.defaultLogLevel=off \
                -cp "$folder/*" "$here/Dialogues.java" "$address"
            ;;
        franz-go) "$folder" "$address" ;;
        kcat) "$here/kcat.sh" "$address" ;;
    esac
}

for client in "${clients[@]}"; do
    install_client "$client"
done
for client in "${clients[@]}"; do
    { run_client "$client" || echo "FAILED: exit status $?"; } > "$output/$client.txt" &
    # Simultaneous starts would overload a small machine and expire the short timeouts.
    sleep 4
done
wait

status=0
for client in "${clients[@]}"; do
    actual=$output/$client.txt recorded=$here/recorded/$client.txt
    if $record && grep FAILED "$actual"; then
        echo "$client: not recorded, because a dialogue failed"
        status=1
    elif $record; then
        cp "$actual" "$recorded"
        echo "$client: $(wc -l < "$actual") lines recorded"
    elif diff -U0 --label "$client, real" --label "$client, $address" "$recorded" "$actual"; then
        echo "$client: all $(wc -l < "$actual") lines are equal"
    else
        status=1
    fi
done
exit $status
