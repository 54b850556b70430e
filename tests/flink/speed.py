#!/usr/bin/env python3
"""Compares the CPU time of a seed with that of a run in Flink's mini cluster. Not a part of CI.

    tests/flink/speed.py target/release/stormglass job.jar --flink DIR -- ITS ARGUMENTS

A seed has two crashes, and a run in the mini cluster has one failure. Both replay up to 1,000
records of each source, in warm JVMs with the same options. The cost of a seed, JVM included, is
taken from the difference between a long and a short campaign. Fails if a seed costs more.
Needs Linux. The mini cluster has no guard: a real sink writes.
"""
import argparse
import contextlib
import ctypes
import json
import os
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

HOST = Path(__file__).resolve().parents[2] / "engine/hosts/flink"
JVM = HOST.parent / "jvm"
RECORDS = 1000
BUFFER_TIMEOUT = "100ms"  # As in the mini cluster, and in most seeds of `campaign job.jar`.
PR_SET_CHILD_SUBREAPER = 36
# The job has recovered from the first crash before the second.
FAULTS = """fault = [
    { at = "20%..25%", crash = { who = "worker" } },
    { at = "70%..80%", crash = { who = "worker" } },
]
"""


def jdk_tool(name):
    return Path(os.environ["JAVA_HOME"], "bin", name) if "JAVA_HOME" in os.environ else name


def compile_driver(flink, folder):
    """Writes `host.jar`, with the host and `MiniCluster.java`."""
    sources = [*HOST.glob("java/**/*.java"), HOST / "tests/java/MiniCluster.java"]
    sources += [*JVM.glob("java/stormglass/jvm/*.java"), *JVM.glob("java/stormglass/database/*.java")]
    libraries = f"{flink}/lib/*:{JVM}/vendor/*"
    for tool, *arguments in (
        ["javac", "-proc:none", "-nowarn", "-d", "classes", "-cp", libraries, *sources],
        ["jar", "cfm", "host.jar", HOST / "java/MANIFEST.MF", "-C", "classes", "."],
    ):
        command = [jdk_tool(tool), "-J-XX:TieredStopAtLevel=1", "-J-XX:+UseSerialGC", *arguments]
        subprocess.run(command, cwd=folder, check=True)


def start_driver(mode, flink, folder):
    agent = [f"-javaagent:{folder}/host.jar"] if mode == "record" else []
    command = [jdk_tool("java"), f"@{HOST}/java/jvm.options", *agent]
    command += ["-cp", f"{folder}/host.jar:{flink}/lib/*:{JVM}/vendor/*"]
    command += ["stormglass.connectors.MiniCluster"]
    return subprocess.Popen([*command, mode], cwd=tempfile.mkdtemp(dir=folder), text=True,
                            stdin=subprocess.PIPE, stdout=subprocess.PIPE)


def ask(driver, case):
    print(json.dumps(case), file=driver.stdin, flush=True)
    answer = json.loads(driver.stdout.readline())
    if "error" in answer:
        sys.exit(answer["error"])
    return answer


def cpu_seconds(command, **options):
    """Runs a command. Returns its result and its CPU time, with the processes that outlive it."""
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    before = sum(os.times()[2:4])
    result = subprocess.run(command, capture_output=True, text=True, **options)
    with contextlib.suppress(ChildProcessError):
        while True:
            os.wait()
    return result, sum(os.times()[2:4]) - before


def campaign_seconds(options, case, seeds, folder):
    keys = {"file": options.jar, "class": options.main, "class-path": options.class_path,
            "arguments": options.arguments, "replace": options.replace,
            "max-records": RECORDS, "backend": case["backend"], "buffer-timeout": BUFFER_TIMEOUT}
    lines = [f"topology.jar.{key} = {json.dumps(value)}\n" for key, value in keys.items() if value]
    Path(folder, "speed.toml").write_text(FAULTS + "".join(lines))
    command = [options.binary, "campaign", "speed.toml", "--flink", options.flink]
    command += ["--allow-programs", "--seeds", str(seeds), "--jobs", "1", "--no-shrink"]
    for topic, records in case["topics"].items():
        Path(folder, f"{topic}.txt").write_text("\n".join(records) + "\n")
        command += ["--input", f"{topic}={topic}.txt"]
    result, seconds = cpu_seconds(command, cwd=folder)
    if result.returncode != 0:
        sys.exit(result.stdout + result.stderr)
    return seconds


def measure_round(options, case, folder):
    """Returns the cost of a seed, as a share of the cost of a run in the mini cluster."""
    runs = options.warm_up + options.runs
    short, long = (campaign_seconds(options, case, n, folder) for n in (options.warm_up, runs))
    seed = (long - short) / options.runs
    with start_driver("run", options.flink, folder) as cluster:
        times = ask(cluster, case | {"timed_runs": runs})["cpu_seconds"]
    real = statistics.mean(times[options.warm_up:])
    print(f"{case['backend']}: seed {seed:.3f} s, mini cluster {real:.3f} s", flush=True)
    return seed / real


def record_case(options, folder):
    spec = {"class_path": [options.jar, *options.class_path], "class": options.main,
            "arguments": options.arguments, "folder": folder, "options": {},
            "max_records": RECORDS, "replaced": options.replace, "allowed": []}
    inputs = (entry.split("=", 1) for entry in options.input)
    topics = {topic: Path(file).read_text().splitlines()[:RECORDS] for topic, file in inputs}
    with start_driver("record", options.flink, folder) as host:
        return ask(host, {"spec": spec, "topics": topics, "partitions": 2, "replays_all": True})


def parse_options():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add, path = parser.add_argument, os.path.abspath
    add("binary", type=path)
    add("jar", type=path)
    add("arguments", nargs="*", help="of the job, with absolute paths")
    add("--flink", type=path, required=True)
    add("--class", dest="main")
    add("--class-path", type=path, nargs="+", action="extend", default=[])
    add("--input", action="append", default=[], metavar="TOPIC=FILE")
    add("--replace", action="append", default=[], metavar="SINK")
    add("--backend", choices=["heap", "rocksdb"], help="default: both")
    add("--rounds", type=int, default=3)
    add("--warm-up", type=int, default=10, help="runs per round that are not measured")
    add("--runs", type=int, default=30, help="measured runs per round")
    return parser.parse_intermixed_args()


def main():
    options, medians = parse_options(), []
    with tempfile.TemporaryDirectory() as folder:
        compile_driver(options.flink, folder)
        case = record_case(options, folder)
        # The binary compiles its host at first use.
        campaign_seconds(options, case | {"backend": "heap"}, 1, folder)
        for backend in [options.backend] if options.backend else ["heap", "rocksdb"]:
            case["backend"] = backend
            ratios = [measure_round(options, case, folder) for _ in range(options.rounds)]
            medians.append(statistics.median(ratios))
            print(f"{backend}: median ratio {medians[-1]:.2f}", flush=True)
    sys.exit(max(medians) > 1)


if __name__ == "__main__":
    main()
