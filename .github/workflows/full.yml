name: Full

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v5
      - id: list
        run: echo "parts=$(.ci/full --list | jq -cnR '[inputs]')" >> "$GITHUB_OUTPUT"

  part:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
      - uses: dtolnay/rust-toolchain@1.100.1
        with:
          components: clippy, rustfmt
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: "25"
      - uses: mamba-org/setup-micromamba@v2
      - run: .ci/full ${{ matrix.part }}
      - name: Pack the guide
        if: matrix.part == 'docs'
        working-directory: target
        run: |
          tar -czf stormglass-guide.tar.gz book
          sha256sum stormglass-guide.tar.gz > stormglass-guide.tar.gz.sha256
      - uses: actions/upload-artifact@v6
        if: matrix.part == 'docs'
        with:
          name: guide
          path: target/stormglass-guide.*
          if-no-files-found: error
