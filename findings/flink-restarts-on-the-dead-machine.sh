#!/usr/bin/env bash
# Apache Flink 1.20.5 (Maven: flink-clients): the loss of one task manager ends a job that may
# restart three times, although another task manager is free.
#
# The tasks on other machines notice the loss at once, and the job restarts after a second. But the
# slots of the dead task manager count as usable until two heartbeats to it have failed, which takes
# 10 to 20 s with the default interval. Until then each restart deploys to the same slots and fails,
# and with `fixed-delay` the attempts are used up in a few seconds. Choose attempts and delay that
# last longer than two heartbeats, or `exponential-delay`, which has no limit.
#
# Guessed: the first restart uses the free task manager.
# Seen: two jobs, each on both of two task managers, and a third one that is free. One of the two is
# killed. The job with three attempts, a second apart, fails for good. The one with
# `exponential-delay` runs again once the dead task manager is no longer listed.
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
      <groupId>org.apache.flink</groupId>
      <artifactId>flink-clients</artifactId>
      <version>1.20.5</version>
    </dependency>
  </dependencies>
</project>
XML
mvn --quiet --batch-mode -Dmaven.repo.local="$folder/repository" \
  org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies -DoutputDirectory=jars
[[ $(sha256sum jars/*.jar | LC_ALL=C sort | sha256sum) == \
  08f6351b4682ceedba06150e1c8b7100aabfd7c656951a60f31f277111735093* ]] ||
  { echo "the checksum of the downloaded jars is wrong" >&2; exit 1; }

cat > Job.java <<'JAVA'
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.connector.source.util.ratelimit.RateLimiterStrategy;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.datagen.source.DataGeneratorSource;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.sink.v2.DiscardingSink;

public class Job {
    public static void main(String[] arguments) throws Exception {
        Configuration settings = new Configuration();
        settings.setString("restart-strategy.type", arguments[1]);
        settings.setString("restart-strategy.fixed-delay.attempts", "3");
        settings.setString("restart-strategy.fixed-delay.delay", "1 s");
        var job = StreamExecutionEnvironment.createRemoteEnvironment(
                "localhost", Integer.parseInt(arguments[0]), settings);
        var numbers = new DataGeneratorSource<Long>(
                number -> number, Long.MAX_VALUE, RateLimiterStrategy.perSecond(10), Types.LONG);
        job.setParallelism(2)
                .fromSource(numbers, WatermarkStrategy.noWatermarks(), "numbers")
                .rebalance()
                .sinkTo(new DiscardingSink<>());
        job.executeAsync(arguments[1]);
    }
}
JAVA
javac -cp 'jars/*' -d classes Job.java

cat > config.yaml <<'YAML'
jobmanager.rpc.address: localhost
jobmanager.bind-host: localhost
rest.bind-address: localhost
taskmanager.host: localhost
taskmanager.bind-host: localhost
taskmanager.numberOfTaskSlots: 2
taskmanager.load-balance.mode: SLOTS
taskmanager.cpu.cores: 1
taskmanager.memory.framework.heap.size: 64m
taskmanager.memory.framework.off-heap.size: 64m
taskmanager.memory.task.heap.size: 64m
taskmanager.memory.task.off-heap.size: 0m
taskmanager.memory.managed.size: 16m
taskmanager.memory.network.min: 16m
taskmanager.memory.network.max: 16m
taskmanager.memory.jvm-metaspace.size: 128m
taskmanager.memory.jvm-overhead.min: 64m
taskmanager.memory.jvm-overhead.max: 64m
YAML

cat > lose.py <<'PYTHON'
import json
import os
import socket
import subprocess
import time
import urllib.request


def free_port():
    with socket.create_server(("localhost", 0)) as server:
        return server.getsockname()[1]


RPC, REST = free_port(), free_port()
RUNTIME = "org.apache.flink.runtime."
processes = []


def java(name, *arguments):
    options = ["-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", "jars/*:classes"]
    command = ["java", *options, f"-Djava.io.tmpdir={os.getcwd()}", name, *arguments]
    return subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def start(name):
    ports = [f"-Djobmanager.rpc.port={RPC}", f"-Drest.port={REST}"]
    processes.append(java(RUNTIME + name, "--configDir", ".", *ports))
    return processes[-1]


def get(path):
    with urllib.request.urlopen(f"http://localhost:{REST}/{path}", timeout=10) as answer:
        return json.load(answer)[path.split("/")[0]]


def wait(condition):
    end = time.monotonic() + 100
    while time.monotonic() < end:
        try:
            if condition():
                return
        except OSError:
            pass
        time.sleep(0.5)
    raise SystemExit("no answer in time")


def free_slots():
    return sum(of["freeSlots"] for of in get("taskmanagers"))


def start_task_manager():
    free = free_slots()
    process = start("taskexecutor.TaskManagerRunner")
    wait(lambda: free_slots() == free + 2)
    return process


def jobs():
    return {job["name"]: job for job in get("jobs/overview")}


def runs(name):
    job = jobs().get(name)
    return job and job["state"] == "RUNNING" and job["tasks"]["running"] == job["tasks"]["total"]


try:
    start("entrypoint.StandaloneSessionClusterEntrypoint")
    wait(lambda: free_slots() == 0)
    victim = start_task_manager()
    start_task_manager()
    for name in ("fixed-delay", "exponential-delay"):
        java("Job", str(REST), name).wait()
        wait(lambda: runs(name))
    start_task_manager()
    print("free slots:", free_slots())
    victim.kill()
    wait(lambda: len(get("taskmanagers")) == 2 and runs("exponential-delay"))
    for name, job in sorted(jobs().items()):
        print(f"{name}: {job['state']}")
finally:
    for process in processes:
        process.kill()
        process.wait()
PYTHON

cat > expected <<'TEXT'
free slots: 2
exponential-delay: RUNNING
fixed-delay: FAILED
TEXT
python3 lose.py | tee seen
diff expected seen && echo "as described"
