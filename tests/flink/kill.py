#!/usr/bin/env python3
"""Compares predicted and real recovery times on a local Flink. Not a part of CI: it takes 12 minutes.

    tests/flink/kill.py target/release/stormglass

Imports the job `Trips.java` once, and predicts its recovery for two checkpoint intervals. Then kills a
task manager three times for each, at moments that are spread over the interval. Fails if a mean differs
by over 20 %. Needs Java 17 and pip.
"""
import json
import os
import socket
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

PROGRAM, JOB = Path(sys.argv[1]).resolve(), Path(__file__).resolve().with_name("Trips.java")
INTERVALS, ON_TIME_MS = (10, 40), 500
CLASSES = "pyflink/lib/*:classes"
# With the default heartbeats, chance alone moves the mean of three kills by over 10 %.
CONFIG = """
jobmanager: {{rpc.address: localhost, rpc.port: {rpc}, bind-host: localhost}}
rest: {{port: {rest}, bind-address: localhost}}
heartbeat.interval: 3 s
execution.checkpointing.dir: file://{folder}/checkpoints
taskmanager:
  host: localhost
  bind-host: localhost
  numberOfTaskSlots: 2
  cpu.cores: 2
  memory: {{framework.heap.size: 64m, framework.off-heap.size: 128m, task.heap.size: 256m,
    task.off-heap.size: 0m, managed.size: 16m, network.min: 32m, network.max: 32m,
    jvm-metaspace.size: 128m, jvm-overhead.min: 64m, jvm-overhead.max: 64m}}
"""
processes = {}


def free_port():
    with socket.create_server(("localhost", 0)) as server:
        return server.getsockname()[1]


def java(name, *arguments):
    options = ["-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", f"-Djava.io.tmpdir={os.getcwd()}"]
    return subprocess.Popen(["java", *options, "-cp", CLASSES, name, *map(str, arguments)],
                            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def ask(path, method="GET"):
    with urllib.request.urlopen(urllib.request.Request(ADDRESS + path, method=method), timeout=20) as answer:
        return json.load(answer)


def wait(condition):
    end = time.time() + 240
    while time.time() < end:
        try:
            if result := condition():
                return result
        except OSError:
            pass
        time.sleep(0.3)
    raise SystemExit("Flink did not get there in time")


def start_task_manager():
    name = f"tm{len(processes)}"
    processes[name] = java("org.apache.flink.runtime.taskexecutor.TaskManagerRunner",
                           "--configDir", ".", f"-Dtaskmanager.resource-id={name}")
    wait(lambda: any(of["id"] == name for of in ask("/taskmanagers")["taskmanagers"]))


def submit(interval):
    Path("delays").write_text("")
    java("Trips", REST, interval, Path("delays").resolve()).wait()
    return "/jobs/" + wait(lambda: [of for of in ask("/jobs")["jobs"] if of["status"] == "RUNNING"])[0]["id"]


def caught_up(since):
    """Returns the time of the last late record, once the job has been on time for 3 s."""
    rows = [tuple(map(int, line.split())) for line in Path("delays").read_text().split("\n")[:-1]]
    late = [at for at, delay in rows if at > since * 1000 and delay > ON_TIME_MS]
    return late and rows[-1][0] > max(late) + 3000 and max(late) / 1000


def kill(job, interval, phase):
    """Returns the seconds from a kill until the job has caught up."""
    calm = wait(lambda: caught_up(0))
    latest = lambda: ask(job + "/checkpoints")["latest"]["completed"] or {"trigger_timestamp": 0}
    wait(lambda: latest()["trigger_timestamp"] > calm * 1000)
    time.sleep((latest()["latest_ack_timestamp"] / 1000 + phase * interval - time.time()) % interval)
    victim = ask(f"{job}/vertices/{ask(job)['vertices'][-1]['id']}")["subtasks"][0]["taskmanager-id"]
    processes[victim].kill()
    killed = time.time()
    seconds = wait(lambda: caught_up(killed + 2)) - killed
    ask(job + "?mode=cancel", "PATCH")
    start_task_manager()
    return seconds


def predict():
    wait(lambda: caught_up(0))
    time.sleep(50)  # Rates are those of the last minute, which must not include the start.
    subprocess.run([PROGRAM, "import", "flink", ADDRESS, "--out", "trips"], check=True)
    advise = [PROGRAM, "advise", "trips/scenario.toml", "--mtbf", "2d", "--json", "--set"]
    advice = {of: json.loads(subprocess.check_output([*advise, f"checkpoint.interval={of}s"])) for of in INTERVALS}
    return {of: advice[of]["today"]["recovery"]["mean"] for of in INTERVALS}


with tempfile.TemporaryDirectory() as folder:
    os.chdir(folder)
    subprocess.run([sys.executable, "-m", "pip", "install", "-qq", "--target", ".", "apache-flink-libraries==2.3.0"], check=True)
    subprocess.run(["javac", "-proc:none", "-cp", CLASSES, "-d", "classes", JOB], check=True)
    REST = free_port()
    ADDRESS = f"http://localhost:{REST}"
    Path("config.yaml").write_text(CONFIG.format(rpc=free_port(), rest=REST, folder=folder))
    try:
        processes["jm"] = java("org.apache.flink.runtime.entrypoint.StandaloneSessionClusterEntrypoint", "--configDir", ".")
        for _ in range(3):
            start_task_manager()
        predicted, ratios = None, []
        for interval in INTERVALS:
            real = []
            for phase in (1 / 6, 3 / 6, 5 / 6):
                # A new job for each kill: the restart delay grows with each failure within an hour.
                job = submit(interval)
                predicted = predicted or predict()
                real.append(kill(job, interval, phase))
            ratios.append(predicted[interval] / statistics.mean(real))
            print(f"interval {interval} s: predicted {predicted[interval]:.1f} s, real",
                  ", ".join(f"{of:.1f}" for of in real), f"s, ratio of the means {ratios[-1]:.2f}", flush=True)
    finally:
        for process in processes.values():
            process.kill()
            process.wait()
sys.exit(any(abs(ratio - 1) > 0.2 for ratio in ratios))
