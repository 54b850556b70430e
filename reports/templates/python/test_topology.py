from collections import Counter
from pathlib import Path

import pytest

LINES = (Path(__file__).parent / "resources/lines.txt").read_text().splitlines() * 75
COUNTS = [
    {"word": word, "line": number, "count": count}
    for number, line in enumerate(LINES)
    for word, count in Counter(line.split()).items()
]


# Storm guarantees at-least-once, so the rows that a crash repeats are only a warning.
@pytest.mark.parametrize("seed", range(2))
def test_every_word_is_counted(stormglass, seed):
    stormglass.run("topology.yaml", expected={"split-out": COUNTS}, seed=seed)


# All rows, and each fault and recovery. After an intended change: pytest --stormglass-accept
def test_snapshots(stormglass):
    stormglass.run("topology.yaml", snapshot="tests/snapshots")
