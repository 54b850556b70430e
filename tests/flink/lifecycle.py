#!/usr/bin/env python3
"""Compares predicted and real times of a job's lifecycle on a local Flink. Not a part of CI.

    tests/flink/lifecycle.py target/release/stormglass [--predict] [rescale] [kill] [backlog]

Each scenario in `lifecycle/` predicts a job of `Lifecycle.java`, which is then measured three times. Fails if
a mean differs by over 20 %. Takes 20 minutes, and needs Java 17, pip and two free cores.
"""
import json
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from statistics import mean

from cluster import (REST, ask, caught_up, cluster, java, kill_task_manager, latest_checkpoint,
                     processes, running_job, start_task_manager, wait)

EXECUTABLE, HERE = Path(sys.argv[1]).resolve(), Path(__file__).resolve().parent
INTERVAL, CHECKPOINT_AGE, DOWNTIME, BACKLOG = 40, 20, 15, 60
FAILOVERS = "first failover", "second failover"


def predict(name, seed):
    command = [EXECUTABLE, "run", HERE / f"lifecycle/{name}.toml", "--json", "--seed", str(seed)]
    run = json.loads(subprocess.check_output(command))
    if name == "backlog":
        return {"caught up": run["input"]["caught_up_ns"] / 1e9}
    if name == "rescale":
        [upgrade] = run["upgrades"]
        return {"caught up": (upgrade["caught_up_ns"] - upgrade["stopped_ns"]) / 1e9}
    times = {}
    for failover, recovery in zip(FAILOVERS, run["recoveries"], strict=True):
        total = recovery["recovery_time_ns"]
        times[f"{failover}, caught up"] = (total - recovery["commit_wait_ns"]) / 1e9
        times[f"{failover}, recovery time"] = total / 1e9
    return times


def submit(start, **options):
    Path("delays").write_text("")
    pairs = [f"{key}={value}" for key, value in {"start": int(start * 1000), **options}.items()]
    print(*pairs, sep="\t", file=processes["client"].stdin, flush=True)
    return running_job()


def cancel(job):
    ask(job + "?mode=cancel", "PATCH")
    wait(lambda: ask(job)["state"] == "CANCELED")


def sleep_until(moment):
    time.sleep(max(0, moment - time.time()))


def rescale():
    start = time.time() - 1
    job = submit(start, tasks=2)
    wait(lambda: caught_up(0))
    sleep_until(start + 25)
    stopped = time.time()
    request = ask(job + "/stop", "POST", {"targetDirectory": Path.cwd().as_uri()})["request-id"]
    savepoint = wait(lambda: ask(f"{job}/savepoints/{request}").get("operation"))["location"]
    sleep_until(stopped + DOWNTIME)
    job = submit(start, tasks=4, **{"execution.state-recovery.path": savepoint})
    seconds = wait(lambda: caught_up(stopped)) - stopped
    cancel(job)
    return {"caught up": seconds}


def late_commits(folder):
    """Yields the times at which a record became visible that had waited for over an interval."""
    for file in Path(folder).glob("*/part-*"):
        renamed = file.stat().st_ctime
        if renamed - min(map(int, file.read_text().split())) / 1e6 > INTERVAL + 2:
            yield renamed


def next_checkpoint(job, since):
    """Waits until a checkpoint that begins after this time is complete, and returns its time."""
    wait(lambda: latest_checkpoint(job)["trigger_timestamp"] > since * 1000)
    return latest_checkpoint(job)["trigger_timestamp"] / 1000


def kill():
    while sum(name.startswith("tm") and tm.poll() is None for name, tm in processes.items()) < 4:
        start_task_manager()
    folder, times = tempfile.mkdtemp(dir=Path.cwd()), {}
    strategy = {"restart-strategy.type": "fixed-delay", "restart-strategy.fixed-delay.attempts": 99}
    job = submit(time.time() - 1, tasks=4, files=folder, **strategy)
    checkpoint = next_checkpoint(job, wait(lambda: caught_up(0)))
    for failover in FAILOVERS:
        sleep_until(checkpoint + CHECKPOINT_AGE)
        killed = kill_task_manager(job)
        on_time = wait(lambda: caught_up(killed + 2))
        checkpoint = next_checkpoint(job, on_time)
        time.sleep(3)
        times[f"{failover}, caught up"] = on_time - killed
        times[f"{failover}, recovery time"] = max([on_time, *late_commits(folder)]) - killed
        running = min(at for line in Path("delays").read_text().split("\n")[:-1]
                      if (at := int(line.split()[0]) / 1000) > killed + 2)
        print(f"  {failover}: first record after {running - killed:.1f} s, caught up after "
              f"{on_time - killed:.1f} s, next checkpoint after {checkpoint - killed:.1f} s",
              flush=True)
    cancel(job)
    return times


def backlog():
    submitted = time.time()
    job = submit(submitted - BACKLOG, tasks=2, calls=50)
    seconds = wait(lambda: caught_up(0, on_time_ms=1_100)) - submitted
    cancel(job)
    return {"caught up": seconds}


def show(name, kind, runs):
    """Prints the times of several runs, and returns their means."""
    means = {key: mean(run[key] for run in runs) for key in runs[0]}
    for key, seconds in means.items():
        each = ", ".join(f"{run[key]:.1f}" for run in runs)
        print(f"{name}, {key}: {kind} {seconds:.1f} s ({each})", flush=True)
    return means


EXPERIMENTS = {"backlog": backlog, "rescale": rescale, "kill": kill}
names = [name for name in sys.argv[2:] if name != "--predict"] or list(EXPERIMENTS)
predicted = {name: show(name, "predicted", [predict(name, seed) for seed in range(3)])
             for name in names}
if "--predict" in sys.argv:
    sys.exit()
ratios = []
with cluster(HERE / "Trips.java", HERE / "Lifecycle.java"):
    processes["client"] = java("Lifecycle", REST)
    # The first job of a session loads the classes of client and job manager.
    warm_up = submit(time.time() - 1, tasks=6)
    wait(lambda: caught_up(0))
    cancel(warm_up)
    for name in names:
        real = show(name, "real", [EXPERIMENTS[name]() for _ in range(3)])
        ratios += [predicted[name][key] / seconds for key, seconds in real.items()]
print("predicted / real:", ", ".join(f"{ratio:.2f}" for ratio in ratios))
sys.exit(any(abs(ratio - 1) > 0.2 for ratio in ratios))
