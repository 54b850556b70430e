# Reviews each pull request against its base. The result is on the page of the workflow, and at the
# lines of the scripts. A line like `Accept: unshown:totals` in the description accepts a finding.
name: review
on:
  pull_request:
    types: [opened, synchronize, reopened, edited]
permissions:
  contents: read
  security-events: write
env:
  # Set this repository variable to the path or address of the wheel.
  STORMGLASS_WHEEL: ${{ vars.STORMGLASS_WHEEL }}
jobs:
  review:
    runs-on: ubuntu-latest
    steps:
      # The commit is the merge of the pull request, so its first parent is the base.
      - uses: actions/checkout@v4
        with: { fetch-depth: 2, persist-credentials: false }
      - uses: actions/setup-python@v5
        with: { python-version: "3.15" }
      - run: pip install "${STORMGLASS_WHEEL:?}"
      - env:
          DESCRIPTION: ${{ github.event.pull_request.body }}
        run: |
          names=$(printenv DESCRIPTION | tr -d '\r' | sed -n 's/^Accept: *//p' | paste -sd, -)
          stormglass review . --base HEAD^ ${names:+ --allow="$names"} \
            --markdown review.md --sarif review.sarif --junit review.xml
      - if: always() && hashFiles('review.md') != ''
        run: cat review.md >> "$GITHUB_STEP_SUMMARY"
      - if: always() && hashFiles('review.sarif') != ''
        uses: github/codeql-action/upload-sarif@v3
        with: { sarif_file: review.sarif }
