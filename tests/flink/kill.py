#!/usr/bin/env python3
"""Compares predicted and real recovery times on a local Flink. Not a part of CI: it takes 12 minutes.

    tests/flink/kill.py target/release/stormglass

Imports the job `Trips.java` once, and predicts its recovery for two checkpoint intervals. Then kills a
task manager three times for each, at moments that are spread over the interval. Fails if a mean differs
by over 20 %. Needs Java 17 and pip.
"""
import json
import statistics
import subprocess
import sys
import time
from pathlib import Path

from cluster import (ADDRESS, REST, ask, caught_up, cluster, java, kill_task_manager,
                     latest_checkpoint, running_job, start_task_manager, wait)

EXECUTABLE, JOB = Path(sys.argv[1]).resolve(), Path(__file__).resolve().with_name("Trips.java")
INTERVALS = 10, 40


def submit(interval):
    Path("delays").write_text("")
    java("Trips", REST, interval, Path("delays").resolve()).wait()
    return running_job()


def kill(job, interval, phase):
    """Returns the seconds from a kill until the job has caught up."""
    caught_up_at = wait(lambda: caught_up(0))
    latest = lambda: latest_checkpoint(job)
    wait(lambda: latest()["trigger_timestamp"] > caught_up_at * 1000)
    time.sleep((latest()["latest_ack_timestamp"] / 1000 + phase * interval - time.time()) % interval)
    killed = kill_task_manager(job)
    seconds = wait(lambda: caught_up(killed + 2)) - killed
    ask(job + "?mode=cancel", "PATCH")
    start_task_manager()
    return seconds


def predict():
    wait(lambda: caught_up(0))
    time.sleep(50)  # Rates are those of the last minute, which must not include the start.
    subprocess.run([EXECUTABLE, "import", "flink", ADDRESS, "--out", "trips"], check=True)
    advise = [EXECUTABLE, "advise", "trips/scenario.toml", "--mtbf", "2d", "--json", "--set"]
    advice = {interval: json.loads(subprocess.check_output([*advise, f"checkpoint.interval={interval}s"])) for interval in INTERVALS}
    return {interval: advice[interval]["today"]["recovery"]["mean"] for interval in INTERVALS}


with cluster(JOB):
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
              ", ".join(f"{seconds:.1f}" for seconds in real), f"s, ratio of the means {ratios[-1]:.2f}", flush=True)
sys.exit(any(abs(ratio - 1) > 0.2 for ratio in ratios))
