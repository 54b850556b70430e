# Tests and a campaign on every push and every night: four machines run seeds derived from the
# commit or from the date, for ten minutes each.
# The last job merges their results, shows the summary on the page of the workflow, and fails if an
# invariant is violated.
name: campaign
on:
  push:
  schedule:
    - cron: "0 2 * * *"
env:
  # Set this repository variable to the path or address of the wheel.
  STORMGLASS_WHEEL: ${{ vars.STORMGLASS_WHEEL }}
  # Scripts, Flux files or scenarios.
  SCENARIOS: job.sql
jobs:
  tests:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with: { python-version: "3.15" }
      - run: pip install "${STORMGLASS_WHEEL:?}" -r requirements.txt
      - run: pytest
  seeds:
    runs-on: ubuntu-latest
    outputs:
      first: ${{ steps.choose.outputs.first }}
    steps:
      - id: choose
        run: |
          first=commit:$GITHUB_SHA
          if [ "$GITHUB_EVENT_NAME" = schedule ]; then first=day:$(date -u +%F); fi
          echo "first=$first" >> "$GITHUB_OUTPUT"
  shard:
    needs: seeds
    runs-on: ubuntu-latest
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4]
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with: { python-version: "3.15" }
      - run: pip install "${STORMGLASS_WHEEL:?}" -r requirements.txt
      # 1 (failed) and 2 (inconclusive) are results: the last job reports them.
      - run: >
          stormglass campaign ${{ env.SCENARIOS }}
          --seeds ${{ needs.seeds.outputs.first }}+100000 --shard ${{ matrix.shard }}/4
          --time-limit 10m --max-fail 20 --no-shrink --out shard-${{ matrix.shard }}
          || [ $? -le 2 ]
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: shard-${{ matrix.shard }}
          path: shard-${{ matrix.shard }}
  merge:
    needs: shard
    if: always()
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with: { python-version: "3.15" }
      - run: pip install "${STORMGLASS_WHEEL:?}" -r requirements.txt
      - uses: actions/download-artifact@v4
        with:
          path: shards
      - run: |
          code=0
          stormglass merge shards/* --out whole --junit junit.xml > summary.txt || code=$?
          cat summary.txt
          { echo '```'; cat summary.txt; echo '```'; } >> "$GITHUB_STEP_SUMMARY"
          exit $code
      # GitHub itself does not show JUnit files; actions that do can read this one.
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: campaign
          path: |
            whole
            junit.xml
