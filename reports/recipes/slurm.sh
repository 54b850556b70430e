#!/bin/sh
# A campaign as an array of eight tasks, and a job that merges their run folders:
#
#     array=$(sbatch --parsable reports/recipes/slurm.sh)
#     sbatch --dependency=afterany:$array --wrap \
#         'stormglass merge campaign/shard-* --out campaign/whole'
#
# Set STORMGLASS to your crate's program, and SCENARIOS to its scenarios.
# A task that is preempted is queued again, and resumes where it was stopped.
#SBATCH --job-name=stormglass
#SBATCH --array=1-8
#SBATCH --cpus-per-task=2
#SBATCH --requeue
#SBATCH --open-mode=append
#SBATCH --output=stormglass-%a.log

${STORMGLASS:-stormglass} campaign ${SCENARIOS:-scenarios/*.toml} --seeds "${SEEDS:-0..100000}" \
    --jobs "${SLURM_CPUS_PER_TASK:-1}" \
    --shard "$SLURM_ARRAY_TASK_ID/$SLURM_ARRAY_TASK_COUNT" \
    --resume "campaign/shard-$SLURM_ARRAY_TASK_ID"
code=$?
# 1 (broken) and 2 (not judged) are results.
[ "$code" -le 2 ] || exit "$code"
