#!/bin/bash
# Usage: real-broker.sh PORT
# Runs Kafka 4.4.0 on 127.0.0.1:PORT in the foreground. Its controller listens on PORT + 1.
set -euo pipefail
port=${1:?usage: real-broker.sh PORT}
controller_port=$((port + 1))

folder=$(mktemp -d)
broker=
clean_up() {
    if [[ $broker ]]; then
        kill "$broker" 2> /dev/null || true
        wait "$broker" || true
    fi
    rm -rf "$folder"
}
trap clean_up EXIT

"$(dirname "$0")/jars.sh" "$folder/jars" kafka_2.13 4.4.0
cat > "$folder/server.properties" <<SETTINGS
process.roles=broker,controller
node.id=1
listeners=PLAINTEXT://127.0.0.1:$port,CONTROLLER://127.0.0.1:$controller_port
advertised.listeners=PLAINTEXT://127.0.0.1:$port
controller.listener.names=CONTROLLER
controller.quorum.voters=1@127.0.0.1:$controller_port
log.dirs=$folder/data
offsets.topic.replication.factor=1
offsets.topic.num.partitions=2
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
transaction.state.log.num.partitions=2
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
group.initial.rebalance.delay.ms=0
# The dialogues write old timestamps, which retention must not delete.
log.retention.ms=-1
SETTINGS

java=(java -Xmx512m -XX:TieredStopAtLevel=1 -cp "$folder/jars/*"
    -Dorg.slf4j.simpleLogger.defaultLogLevel=warn)
"${java[@]}" kafka.tools.StorageTool format \
    --cluster-id c3Rvcm1nbGFzcy1rYWZrYQ --config "$folder/server.properties"
"${java[@]}" kafka.Kafka "$folder/server.properties" &
broker=$!
wait "$broker"
