"""A local session cluster of Flink 2.3: that of `FLINK_HOME`, or else one from pip."""
import contextlib
import json
import os
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

ON_TIME_MS = 500
CLASSES = os.environ.get("FLINK_HOME", "pyflink") + "/lib/*:classes"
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


REST = free_port()
ADDRESS = f"http://localhost:{REST}"


def java(name, *arguments):
    options = ["-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
               f"-Djava.io.tmpdir={os.getcwd()}"]
    return subprocess.Popen(["java", *options, "-cp", CLASSES, name, *map(str, arguments)],
                            stdin=subprocess.PIPE, text=True)


def ask(path, method="GET", body=None):
    request = urllib.request.Request(ADDRESS + path, body and json.dumps(body).encode(),
                                     {"Content-Type": "application/json"}, method=method)
    with urllib.request.urlopen(request, timeout=20) as answer:
        return json.load(answer)


def wait(condition):
    end = time.time() + 240
    while time.time() < end:
        try:
            if result := condition():
                return result
        except OSError:
            pass
        time.sleep(0.5)
    raise TimeoutError("Flink did not get there in time")


def start_task_manager():
    name = f"tm{len(processes)}"
    processes[name] = java("org.apache.flink.runtime.taskexecutor.TaskManagerRunner",
                           "--configDir", ".", f"-Dtaskmanager.resource-id={name}")
    wait(lambda: any(manager["id"] == name for manager in ask("/taskmanagers")["taskmanagers"]))


def caught_up(since, on_time_ms=ON_TIME_MS):
    """Returns the time of the last late record, once the job has been on time for 3 s."""
    rows = [tuple(map(int, line.split())) for line in Path("delays").read_text().split("\n")[:-1]]
    late = [at for at, delay in rows if at > since * 1000 and delay > on_time_ms]
    return late and rows[-1][0] > max(late) + 3000 and max(late) / 1000


def running_job():
    jobs = wait(lambda: [job for job in ask("/jobs")["jobs"] if job["status"] == "RUNNING"])
    return "/jobs/" + jobs[0]["id"]


def latest_checkpoint(job):
    return ask(job + "/checkpoints")["latest"]["completed"] or {"trigger_timestamp": 0}


def kill_task_manager(job):
    """Kills the process of the first task of the last vertex, and returns the time."""
    tasks = ask(f"{job}/vertices/{ask(job)['vertices'][-1]['id']}")["subtasks"]
    processes[tasks[0]["taskmanager-id"]].kill()
    return time.time()


@contextlib.contextmanager
def workspace(*sources):
    """Compiles jobs in a temporary working directory, and kills all processes at the end."""
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        if "FLINK_HOME" not in os.environ:
            subprocess.run([sys.executable, "-m", "pip", "install", "-qq", "--target", ".",
                            "apache-flink-libraries==2.3.0"], check=True)
        subprocess.check_call(["javac", "-proc:none", "-cp", CLASSES, "-d", "classes", *sources])
        try:
            yield folder
        finally:
            while processes:
                _, process = processes.popitem()
                process.kill()
                process.wait()


@contextlib.contextmanager
def cluster(*sources):
    """Runs three task managers in a workspace."""
    with workspace(*sources) as folder:
        Path("config.yaml").write_text(CONFIG.format(rpc=free_port(), rest=REST, folder=folder))
        entrypoint = "org.apache.flink.runtime.entrypoint.StandaloneSessionClusterEntrypoint"
        processes["jm"] = java(entrypoint, "--configDir", ".")
        for _ in range(3):
            start_task_manager()
        yield
