#!/usr/bin/env python3
"""Predicts faults of Flink's control plane, and then puts them to real processes on loopback.

    FLINK_HOME=target/flink/2.3 unshare -rn tests/flink/faults.py target/release/stormglass [NAME...]

Not a part of CI: it takes two minutes for each fault, on an idle machine. Needs Linux, `ip` and Java 17. A prediction
is right if it has the real outcome and number of restarts, and a recovery time within 20 % or 3 s.
"""
import fcntl
import json
import os
import signal
import struct
import subprocess
import sys
import time
from pathlib import Path

os.environ["FLINK_HOME"] = str(Path(os.environ["FLINK_HOME"]).resolve())
subprocess.run("ip link set lo up", shell=True, check=True)
import cluster
from cluster import caught_up, java, processes, wait

EXECUTABLE, HERE = Path(sys.argv[1]).resolve(), Path(__file__).resolve().parent
JOB_MANAGER = "org.apache.flink.runtime.entrypoint.StandaloneSessionClusterEntrypoint"
TASK_MANAGER = "org.apache.flink.runtime.taskexecutor.TaskManagerRunner"
RPC_PORTS, DATA_PORTS, ZOOKEEPER_PORT = "6120-6139", "6140-6149", 2181
# The fault comes this long after the first checkpoint. `Lifecycle.java` takes one every 40 s.
AFTER_CHECKPOINT = 10
COMMON = {"heartbeat.interval": "4 s", "heartbeat.timeout": "20 s",
          "restart-strategy.type": "fixed-delay", "restart-strategy.fixed-delay.attempts": 9,
          "restart-strategy.fixed-delay.delay": "1 s"}
ZOOKEEPER = {"high-availability.type": "zookeeper",
             "high-availability.zookeeper.quorum": f"localhost:{ZOOKEEPER_PORT}"}
SESSION = "high-availability.zookeeper.client.session-timeout"
SCENARIO = """
name = "faults"
guarantee = "at-least-once"
input = {{ rate = "100/s", partitions = 1, for = "5min" }}
cluster = {{ workers = {workers}, coordinators = {job_managers} }}
checkpoint.interval = "40s"
flow.buffers.record-size = "13B"
phases.faults = "0%..100%"
fault = [{{ at = "{at}s", {fault} }}]
topology.name = "lifecycle"
topology.vertices.read.tasks = 1
topology.vertices.work = {{ tasks = {tasks}, inputs.read = "hash", wait = "15ms", state = "4MB", sink = "plain" }}
"""


def cut(ports, seconds):
    """Silently drops the packets to and from some ports, by routing them into a device that nobody reads."""
    rules = [f"pref 1 ipproto tcp {side} {ports} lookup 9" for side in ("sport", "dport")]
    for command in ("add", "del"):
        for rule in rules:
            subprocess.run(f"ip rule {command} {rule}", shell=True, check=True)
        time.sleep(seconds if command == "add" else 0)


def pause(name, seconds):
    processes[name].send_signal(signal.SIGSTOP)
    time.sleep(seconds)
    processes[name].send_signal(signal.SIGCONT)


def restart_job_manager(seconds):
    processes["jm0"].kill()
    time.sleep(seconds)
    start_job_manager(1)


# Name: Flink's options, task managers, JobManagers, the simulated fault, the real one.
FAULTS = {
    "job-manager-is-cut-off": ({}, 2, 1, 'isolate = { who = "leader", for = "15s" }',
                               lambda: cut(RPC_PORTS, 15)),
    "workers-are-cut": ({}, 2, 1, 'cut = { from = "worker-1", to = "worker-2", for = "16s" }',
                        lambda: cut(DATA_PORTS, 16)),
    "session-ends-before-heartbeats": (
        {**ZOOKEEPER, SESSION: "10 s"}, 2, 2, 'crash = { who = "leader", down = "200s" }',
        lambda: processes["jm0"].kill()),
    "sole-job-manager-restarts": (
        {**ZOOKEEPER, SESSION: "30 s"}, 2, 1, 'crash = { who = "leader", down = "5s" }',
        lambda: restart_job_manager(5)),
    "leader-is-killed": ({**ZOOKEEPER}, 2, 2, 'crash = { who = "leader", down = "200s" }',
                         lambda: processes["jm0"].kill()),
    "adaptive-worker-is-paused": (
        {"jobmanager.scheduler": "adaptive",
         "jobmanager.adaptive-scheduler.submission.resource-stabilization-timeout": "30 s"},
        2, 1, 'pause = { who = "worker-2", for = "35s" }', lambda: pause("tm1", 35)),
    "job-manager-is-paused": ({}, 2, 1, 'pause = { who = "leader", for = "30s" }', lambda: pause("jm0", 30)),
    "pause-outlasts-the-session": (
        {**ZOOKEEPER, SESSION: "6 s", "heartbeat.timeout": "50 s"}, 2, 1,
        'pause = { who = "leader", for = "18s" }', lambda: pause("jm0", 18)),
    "workers-are-cut-briefly": ({}, 2, 1, 'cut = { from = "worker-1", to = "worker-2", for = "8s" }',
                                lambda: cut(DATA_PORTS, 8)),
    "adaptive-job-loses-a-machine": (
        {"jobmanager.scheduler": "adaptive"}, 3, 1, 'crash-machine = { who = "worker-3", down = "forever" }',
        lambda: processes["tm2"].send_signal(signal.SIGSTOP)),
    "standby-with-a-short-session": (
        {**ZOOKEEPER, SESSION: "4 s"}, 2, 2, 'crash = { who = "leader", down = "forever" }',
        lambda: processes["jm0"].kill()),
}


def start_job_manager(number):
    processes[f"jm{number}"] = java(JOB_MANAGER, "--configDir", ".", f"-Drest.port={8081 + number}",
                                    f"-Djobmanager.rpc.port={6120 + number}",
                                    f"-Dhigh-availability.jobmanager.port={6120 + number}")


def predict(options, workers, job_managers, fault):
    Path("options.yaml").write_text("".join(f"{key}: {value}\n" for key, value in options.items()))
    Path("faults.toml").write_text(SCENARIO.format(workers=workers, job_managers=job_managers,
                                                   tasks=2 * workers, at=AFTER_CHECKPOINT + 1, fault=fault))
    run = [EXECUTABLE, "run", "./faults.toml", "--flink-config", "options.yaml", "--json"]
    report = json.loads(subprocess.run(run, capture_output=True).stdout)
    return len(report["restarts"]), (report["recovery_time_ns"] or 0) / 1e9


def measure(options, workers, job_managers, inject):
    """Returns the number of restarts of the source, and the seconds until the job has caught up."""
    folder = os.getcwd()
    config = cluster.CONFIG.format(rpc=6120, rest=8081, folder=folder).replace("heartbeat.interval: 3 s", "")
    options = {**options, "high-availability.storageDir": f"file://{folder}/ha"}
    Path("config.yaml").write_text(config + "".join(f"{key}: {value}\n" for key, value in options.items()))
    Path("delays").write_text("")
    if "high-availability.type" in options:
        Path("zoo.cfg").write_text(f"dataDir={folder}/zookeeper\nclientPort={ZOOKEEPER_PORT}\ntickTime=2000\n"
                                   "admin.enableServer=false\n")
        processes["zookeeper"] = java("org.apache.flink.runtime.zookeeper.FlinkZooKeeperQuorumPeer",
                                      "--zkConfigFile", "zoo.cfg", "--peerId", 1)
    start_job_manager(0)
    for number in range(workers):
        processes[f"tm{number}"] = java(TASK_MANAGER, "--configDir", ".", f"-Dtaskmanager.rpc.port={6130 + number}",
                                        f"-Dtaskmanager.data.port={6140 + number}")
    wait(lambda: len(cluster.ask("/taskmanagers")["taskmanagers"]) == workers)
    for number in range(1, job_managers):
        start_job_manager(number)
    processes["client"] = client = java("Lifecycle", 8081)
    time.sleep(10)
    print(f"tasks={2 * workers}\tstart={time.time() * 1000:.0f}", file=client.stdin, flush=True)
    job = cluster.running_job()
    wait(lambda: caught_up(0))
    since = time.time()
    triggered = wait(lambda: (at := cluster.latest_checkpoint(job)["trigger_timestamp"] / 1000) > since and at)
    time.sleep(triggered + AFTER_CHECKPOINT - time.time())
    injected = time.time()
    inject()
    time.sleep(max(0, injected + 45 - time.time()))  # Tasks can work on for a while before they fail.
    recovered = wait(lambda: (late := caught_up(injected)) or (time.time() > injected + 120 and injected))
    for port in (8081, 8082):
        cluster.ADDRESS = f"http://localhost:{port}"
        try:
            checkpoints = cluster.ask(job + "/checkpoints")
            if restored := checkpoints["latest"]["restored"]:
                print(f"restored after {restored['restore_timestamp'] / 1000 - injected:.1f} s", flush=True)
            return checkpoints["counts"]["restored"], recovered - injected
        except OSError:
            pass


def main():
    # The device must stay open, or the kernel would report the losses to the sender.
    device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, 0x400454CA, struct.pack("16sH", b"void", 0x1001))  # TUNSETIFF
    subprocess.run("ip link set void up && echo 1 > /proc/sys/net/ipv4/conf/void/route_localnet"
                   " && ip route add default dev void table 9"
                   " && ip rule add pref 2 lookup local && ip rule del pref 0", shell=True, check=True)
    for name in sys.argv[2:] or FAULTS:
        options, workers, job_managers, fault, inject = FAULTS[name]
        options = {**COMMON, **options}
        with cluster.workspace(HERE / "Trips.java", HERE / "Lifecycle.java"):
            restarts, seconds = predict(options, workers, job_managers, fault)
            print(f"{name}: predicted {restarts} restarts, recovery in {seconds:.1f} s", flush=True)
            cluster.ADDRESS = "http://localhost:8081"
            real_restarts, real_seconds = measure(options, workers, job_managers, inject)
        is_right = restarts == real_restarts and abs(seconds - real_seconds) <= max(3, real_seconds / 5)
        print(f"{name}: real {real_restarts} restarts, recovery in {real_seconds:.1f} s:",
              "right" if is_right else "WRONG", flush=True)


main()
