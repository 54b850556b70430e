#!/usr/bin/env python3
"""Measures the CPU time of a tuple through one pystorm bolt, subprocess included, alternating with that of
a bare driver in C which sends the same tuples and heartbeats.

    PYTHONPATH=$(.ci/libraries) tests/multilang/speed.py target/release/stormglass
"""

import json, os, resource, statistics, subprocess, sys, tempfile
from pathlib import Path

TUPLES, ROUNDS = 50_000, 5
FILES = {
    "bolt.py": """import pystorm
class Upper(pystorm.Bolt):
    def process(self, tup): self.emit([tup.values[4].upper()])
Upper().run()""",
    "job.toml": f"""name = "speed"
recovery = "acking"
guarantee = "at-least-once"
input = {{ rate = "5k/s", words = {{ count = {TUPLES} }} }}
topology.name = "speed"
[topology.components]
in.kind = "kafka-spout"
upper = {{ command = ["python3", "bolt.py"], fields = ["word"], inputs = [{{ from = "in" }}] }}""",
    "bare.c": r"""#include <stdio.h>
#include <stdlib.h>
#include <string.h>
int main(int count, char **words) {
    char line[9999];
    printf("%s\nend\n", words[2]);
    for (int turn = 0; turn < 2 * atoi(words[1]); turn++) {
        if (turn % 2 == 0) printf("%s\nend\n", words[3]);
        printf("%s\nend\n", words[4]);
        fflush(stdout);
        do if (!fgets(line, sizeof line, stdin)) return 1; while (!strstr(line, "sync"));
    }
}""",
}
FIELDS = {"in": {"default": ["topic", "partition", "offset", "key", "value"]}}
MESSAGES = [
    {"pidDir": ".", "conf": {}, "context": {"source->stream->fields": FIELDS}},
    {"comp": "in", "stream": "default", "task": 2, "id": "9", "tuple": ["input", 0, 9, None, "ab"]},
    {"comp": None, "stream": "__heartbeat", "task": -1, "id": "0", "tuple": []},
]


def bare():
    with subprocess.Popen(["python3", "bolt.py"], stdin=-1, stdout=-1) as child:
        command = ["./bare", str(TUPLES), *map(json.dumps, MESSAGES)]
        subprocess.run(command, stdin=child.stdout, stdout=child.stdin, check=True)
        child.kill()


def simulated():
    subprocess.run([EXECUTABLE, "run", "job.toml", "--allow-programs"], check=True, stdout=-1)


def cpu(run):
    before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    run()
    return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before


EXECUTABLE = os.path.abspath(sys.argv[1])
with tempfile.TemporaryDirectory() as folder:
    os.chdir(folder)
    for name, text in FILES.items():
        Path(name).write_text(text)
    subprocess.run(["cc", "-O2", "-o", "bare", "bare.c"], check=True)
    pairs = [(cpu(simulated), cpu(bare)) for _ in range(ROUNDS)]
print(f"{TUPLES / statistics.median(ours for ours, _ in pairs):.0f} tuples per CPU second;",
      f"{statistics.median(ours / plain for ours, plain in pairs):.2f} times the bare driver")
