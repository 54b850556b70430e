#!/usr/bin/env bash
# Runs the word count of streamparse's quick start, unchanged: each seed twice.
#
#     tests/multilang/quickstart.sh target/release/stormglass [SEEDS]
set -euo pipefail
export PYTHONPATH=$("$(dirname "$0")/../../.ci/libraries") stormglass=$(realpath "$1")
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
cp -r "$PYTHONPATH/streamparse/bootstrap/project/src" resources
cat > topology.yaml <<'YAML'
name: wordcount
config: { topology.workers: 3 }
spouts:
  - id: word_spout
    className: org.apache.storm.flux.wrappers.spouts.FluxShellSpout
    constructorArgs: [[python3, -m, streamparse.run, spouts.words.WordSpout], [word]]
bolts:
  - id: count_bolt
    className: org.apache.storm.flux.wrappers.bolts.FluxShellBolt
    constructorArgs: [[python3, -m, streamparse.run, bolts.wordcount.WordCountBolt], [word, count]]
    parallelism: 2
streams:
  - { from: word_spout, to: count_bolt, grouping: { type: FIELDS, args: [word] } }
YAML
for pass in first second; do
  for seed in $(seq "${2:-100}"); do
    "$stormglass" run topology.yaml --seed "$seed" --case "$pass.json" --json || (($? == 1))
  done > $pass &
done
wait -n && wait -n
cmp first second
python3 - <<'PYTHON'
import json
runs = json.loads("[" + open("first").read().replace("}\n{", "},{") + "]")
lost = sum("`count_bolt` keeps state in the memory of its subprocess, and lost" in str(of) for of in runs)
print(len(runs), "seeds are equal in both runs;", lost, "report the lost counts")
assert lost
PYTHON
