# A campaign as an Indexed Job: eight pods run a shard each into a shared volume. A pod that is
# evicted resumes where it was stopped, because `--resume` also starts a new folder. Copy your
# project into the volume, and set STORMGLASS_WHEEL below.
# Afterwards, where the volume is mounted:
#
#     stormglass merge /campaign/shard-* --out /campaign/whole --junit /campaign/junit.xml
apiVersion: batch/v1
kind: Job
metadata:
  name: stormglass
spec:
  completionMode: Indexed
  completions: 8
  parallelism: 8
  backoffLimitPerIndex: 5
  # 1 (failed) and 2 (inconclusive) are results. 64 (usage) and 70 (internal error) would occur
  # again; after 74 (output could not be written) the pod is started again, after an eviction
  # always.
  podFailurePolicy:
    rules:
      - action: Ignore
        onPodConditions: [{ type: DisruptionTarget }]
      - action: FailIndex
        onExitCodes: { operator: In, values: [64, 70] }
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: stormglass
          image: python:3.12-slim
          workingDir: /campaign
          env:
            # The path of the wheel in the volume, or its address.
            - { name: STORMGLASS_WHEEL, value: "" }
            # Scripts, Flux files or scenarios.
            - { name: SCENARIOS, value: job.sql }
          command: [sh, -c]
          args:
            - |
              pip install "${STORMGLASS_WHEEL:?}" -r requirements.txt || exit
              # Forward the eviction signal to the campaign.
              trap 'kill -TERM $child; wait $child; exit 143' TERM
              stormglass campaign $SCENARIOS --seeds 0..100000 \
                --shard $((JOB_COMPLETION_INDEX + 1))/8 \
                --resume /campaign/shard-$JOB_COMPLETION_INDEX &
              child=$!
              wait $child
              code=$?
              [ $code -le 2 ] && exit 0
              exit $code
          resources:
            requests: { cpu: "2", memory: 1Gi }
          volumeMounts:
            - { name: campaign, mountPath: /campaign }
      volumes:
        - name: campaign
          persistentVolumeClaim: { claimName: stormglass-campaign }
