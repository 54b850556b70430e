import json
import subprocess
from collections import Counter
from pathlib import Path

import pytest

HERE = Path(__file__).parent


def run(topology, seed, file):
    """Runs a topology under the faults of a seed, and returns the rows of its results."""
    command = ["stormglass", "run", topology, f"--seed={seed}", f"--rows={file}", "--final"]
    result = subprocess.run(command, cwd=HERE, capture_output=True, text=True)
    assert result.returncode == 0, result.stdout + result.stderr
    return [json.loads(line)["row"] for line in file.read_text().splitlines()]


@pytest.mark.parametrize("seed", range(20))
def test_every_word_is_counted(seed, tmp_path):
    rows = run("topology.yaml", seed, tmp_path / "rows.jsonl")
    totals = Counter()
    for word, _, count in {(row["word"], row["line"], row["count"]) for row in rows}:
        totals[word] += count
    assert totals == Counter((HERE / "resources/lines.txt").read_text().split() * 75)
