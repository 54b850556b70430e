#!/bin/sh
# A campaign as an array of eight tasks, and a job that merges their run folders:
#
#     python3 -m venv .venv && . .venv/bin/activate
#     pip install "${STORMGLASS_WHEEL:?}" -r requirements.txt
#     array=$(sbatch --parsable slurm.sh)
#     sbatch --dependency=afterany:$array --wrap \
#         'stormglass merge campaign/shard-* --out campaign/whole'
#
# Run this in a folder that the nodes share. Export STORMGLASS_WHEEL as the path or address of the
# wheel, and SCENARIOS as your scripts, Flux files or scenarios. STORMGLASS names another binary.
# A task that is preempted is queued again, and resumes where it was stopped.
#SBATCH --job-name=stormglass
#SBATCH --array=1-8
#SBATCH --cpus-per-task=2
#SBATCH --requeue
#SBATCH --open-mode=append
#SBATCH --output=stormglass-%a.log

${STORMGLASS:-stormglass} campaign ${SCENARIOS:-job.sql} --seeds "${SEEDS:-0..100000}" \
    --jobs "${SLURM_CPUS_PER_TASK:-1}" \
    --shard "$SLURM_ARRAY_TASK_ID/$SLURM_ARRAY_TASK_COUNT" \
    --resume "campaign/shard-$SLURM_ARRAY_TASK_ID"
code=$?
# 1 (failed) and 2 (inconclusive) are results.
[ "$code" -le 2 ] || exit "$code"
