# A campaign on every push: four jobs run seeds derived from the commit for ten minutes each. The
# last job merges their results; GitLab shows them in the merge request and in the tests of the
# pipeline. A scheduled pipeline, such as a nightly one, runs seeds derived from its date.
stages: [campaign, report]

# Set the CI/CD variable STORMGLASS_WHEEL to the path or address of the wheel.
variables:
  # Scripts, Flux files or scenarios.
  SCENARIOS: job.sql

.binary:
  image: python:3.12-slim
  before_script:
    - pip install "${STORMGLASS_WHEEL:?}" -r requirements.txt

tests:
  extends: .binary
  stage: campaign
  script:
    - pytest

shard:
  extends: .binary
  stage: campaign
  parallel: 4
  script:
    - first=commit:$CI_COMMIT_SHA
    - if [ "$CI_PIPELINE_SOURCE" = schedule ]; then first=day:${CI_PIPELINE_CREATED_AT%T*}; fi
    # 1 (failed) and 2 (inconclusive) are results: the last job reports them.
    - >
      stormglass campaign $SCENARIOS
      --seeds $first+100000 --shard $CI_NODE_INDEX/$CI_NODE_TOTAL
      --time-limit 10m --max-fail 20 --no-shrink --out shard-$CI_NODE_INDEX
      || [ $? -le 2 ]
  artifacts:
    when: always
    paths: ["shard-*"]

merge:
  extends: .binary
  stage: report
  when: always
  script:
    - stormglass merge shard-* --out whole --junit junit.xml
  artifacts:
    when: always
    paths: [whole]
    reports:
      junit: junit.xml
