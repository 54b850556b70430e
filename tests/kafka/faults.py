#!/usr/bin/env python3
"""Compares Stormglass's predictions of broker faults with real Kafka processes on loopback.

Usage: faults.py KAFKA_JARS STORMGLASS [--predict]

KAFKA_JARS is a folder with the jars of a broker: the `libs` of a release, or what
`tests/kafka/jars.sh FOLDER kafka_2.13 4.4.0` downloads. All predictions are printed before Kafka
starts; `--predict` stops there. A run takes about ten minutes, and is not part of CI.

Kafka runs as one controller and three brokers, with its default timeouts. A producer writes five
records per second, and a `read_committed` consumer reads them. The recovery time lasts from the
fault until the last delayed record is read.
"""

import json
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

PORT = 29190
CONTROLLER = 9
BROKERS = (1, 2, 3)
JAVA = ["java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
# Seconds of input before and after a fault.
WARM_UP, AFTERWARDS = 10, 45
# A record is delayed if its latency exceeds the highest one before the fault by these seconds.
DELAY = 1


class Fault(NamedTuple):
    name: str
    action: str
    role: str
    seconds: int
    partitions: int
    is_transactional: bool


FAULTS = [
    Fault("a follower is paused for 30 s", "pause", "follower", 30, 1, False),
    Fault("a leader is paused for 20 s", "pause", "leader", 20, 1, False),
    Fault("the coordinator is killed, and restarts after 1 s", "crash", "coordinator", 1, 6, True),
    Fault("a follower is killed, and restarts after 20 s", "crash", "follower", 20, 1, False),
    Fault("a leader is killed, and restarts after 25 s", "crash", "leader", 25, 1, False),
    Fault("the coordinator is paused for 5 s", "pause", "coordinator", 5, 6, True),
]
SIMULATED = {"coordinator": "out-1", "leader": "out-2", "follower": "out-3"}

CLIENT = """
import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

public class Client {
    public static void main(String[] args) throws Exception {
        String topic = args[1];
        int partitions = Integer.parseInt(args[2]), records = Integer.parseInt(args[3]);
        boolean isTransactional = Boolean.parseBoolean(args[4]);
        Map<String, Object> settings = new HashMap<>(Map.of("bootstrap.servers", args[0]));
        Admin admin = Admin.create(settings);
        while (admin.describeCluster().nodes().get().size() < 3) Thread.sleep(500);
        admin.createTopics(List.of(new NewTopic(topic, partitions, (short) 3))).all().get();
        Thread.sleep(2000);

        settings.put("isolation.level", "read_committed");
        settings.put("auto.offset.reset", "earliest");
        var decoder = new StringDeserializer();
        var consumer = new KafkaConsumer<>(settings, decoder, decoder);
        var infos = consumer.partitionsFor(topic);
        var assigned = infos.stream().map(info -> new TopicPartition(topic, info.partition()));
        consumer.assign(assigned.toList());
        new Thread(() -> {
            while (true) {
                for (var record : consumer.poll(Duration.ofMillis(100))) {
                    System.out.println("read " + record.value() + " " + System.currentTimeMillis());
                }
            }
        }).start();

        if (isTransactional) settings.put("transactional.id", topic);
        var encoder = new StringSerializer();
        var producer = new KafkaProducer<>(settings, encoder, encoder);
        int coordinator = 0;
        if (isTransactional) {
            producer.initTransactions();
            var description = admin.describeTransactions(List.of(topic)).description(topic);
            coordinator = description.get().coordinatorId();
        }
        System.out.println("roles " + coordinator + " " + infos.get(0).leader().id());
        long start = System.currentTimeMillis();
        for (int number = 0; number < records; number++) {
            long due = start + 200L * number;
            Thread.sleep(Math.max(0, due - System.currentTimeMillis()));
            if (isTransactional && number % 10 == 0) producer.beginTransaction();
            producer.send(new ProducerRecord<>(topic, number % partitions, null, "" + due));
            if (isTransactional && number % 10 == 9) producer.commitTransaction();
        }
        producer.flush();
        Thread.sleep(3000);
        System.exit(0);
    }
}
"""


def predict(fault, stormglass, folder):
    """Returns the outcome and the recovery time in seconds that Stormglass gives."""
    duration = "for" if fault.action == "pause" else "down"
    action = f'{{ who = "{SIMULATED[fault.role]}", {duration} = "{fault.seconds}s" }}'
    sink = "transactional" if fault.is_transactional else "plain"
    job = folder / "job.toml"
    job.write_text(f"""
        name = "real-kafka"
        guarantee = "{"exactly-once" if fault.is_transactional else "at-least-once"}"
        topology = {{ name = "word-count", services.publish = "out", sinks.publish = "{sink}" }}
        input = {{ rate = "5/s", words.count = {5 * (WARM_UP + AFTERWARDS)} }}
        services.out = {{ kind = "kafka", nodes = 3, partitions = {fault.partitions} }}
        checkpoint = {{ interval = "2s", timeout = "10min" }}
        phases.faults = "5%..90%"
        fault = [{{ at = "{WARM_UP}s", {fault.action} = {action} }}]
    """)
    run = subprocess.run([stormglass, "run", job, "--json"], stdout=subprocess.PIPE, check=False)
    report = json.loads(run.stdout)
    outcome = f"{report['verdict']['verdict']}, {len(report['restarts'])} restarts"
    return outcome, report["recovery_time_ns"] / 1e9


class Kafka:
    """The processes of a cluster, which end with the `with` block."""

    def __init__(self, jars, folder):
        self.java = [*JAVA, "-cp", f"{jars}/*", "-Dorg.slf4j.simpleLogger.defaultLogLevel=off"]
        self.folder, self.processes = folder, {}

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for process in self.processes.values():
            process.kill()
            process.wait()

    def format(self, node):
        listener = "CONTROLLER" if node == CONTROLLER else "PLAINTEXT"
        settings = self.folder / f"{node}.properties"
        settings.write_text(f"""
            process.roles={"controller" if node == CONTROLLER else "broker"}
            node.id={node}
            listeners={listener}://127.0.0.1:{PORT + node}
            controller.listener.names=CONTROLLER
            controller.quorum.voters={CONTROLLER}@127.0.0.1:{PORT + CONTROLLER}
            log.dirs={self.folder}/{node}
            log.cleaner.dedupe.buffer.size=8000000
            transaction.state.log.num.partitions=1
            transaction.state.log.min.isr=1
        """)
        options = ["--cluster-id", "c3Rvcm1nbGFzcy1rYWZrYQ", "--config", settings]
        tool = [*self.java, "kafka.tools.StorageTool", "format", *options]
        subprocess.run(tool, stdout=subprocess.DEVNULL, check=True)

    def start(self, node):
        settings = self.folder / f"{node}.properties"
        self.processes[node] = subprocess.Popen([*self.java, "kafka.Kafka", settings])

    def inject(self, fault, node):
        process = self.processes[node]
        process.send_signal(signal.SIGSTOP if fault.action == "pause" else signal.SIGKILL)
        time.sleep(fault.seconds)
        if fault.action == "pause":
            process.send_signal(signal.SIGCONT)
        else:
            process.wait()
            self.start(node)


def measure(fault, kafka):
    """Returns the outcome and the recovery time in seconds that Kafka gives."""
    source = kafka.folder / "Client.java"
    source.write_text(CLIENT)
    servers = ",".join(f"127.0.0.1:{PORT + node}" for node in BROKERS)
    records = 10 * ((WARM_UP + AFTERWARDS) // 2)
    topic = f"{fault.action}-{fault.role}"
    arguments = [servers, topic, fault.partitions, records, fault.is_transactional]
    command = [*kafka.java, source, *map(str, arguments)]
    client = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
    kafka.processes["client"] = client
    coordinator, leader = map(int, client.stdout.readline().split()[1:])
    nodes = {"coordinator": coordinator, "leader": leader, "follower": leader % 3 + 1}
    time.sleep(WARM_UP)
    fault_at = time.time()
    kafka.inject(fault, nodes[fault.role])
    lines = client.communicate(timeout=300)[0].splitlines()
    reads = [[int(millis) / 1000 for millis in line.split()[1:]] for line in lines]
    distinct = len({due for due, _ in reads})
    # The first records also wait for the clients to start.
    usual = max(read - due for due, read in reads if fault_at - WARM_UP / 2 < read < fault_at)
    delayed = [read for due, read in reads if read - due > usual + DELAY]
    outcome = f"{records - distinct} lost, {len(reads) - distinct} duplicated"
    return outcome, max([fault_at, *delayed]) - fault_at


def main(jars, stormglass, option=None):
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        for fault in FAULTS:
            outcome, seconds = predict(fault, stormglass, folder)
            print(f"predicted  {fault.name}: {outcome}, {seconds:.1f} s", flush=True)
        if option == "--predict":
            return
        kafka = stack.enter_context(Kafka(jars, folder))
        for node in (CONTROLLER, *BROKERS):
            kafka.format(node)
            kafka.start(node)
        for fault in FAULTS:
            outcome, seconds = measure(fault, kafka)
            print(f"measured   {fault.name}: {outcome}, {seconds:.1f} s", flush=True)


if __name__ == "__main__":
    if not 3 <= len(sys.argv) <= 4:
        sys.exit(__doc__)
    main(*sys.argv[1:])
