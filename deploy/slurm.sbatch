#!/bin/bash
# Runs a campaign as a Slurm array of 16 tasks. $RESULTS must be a directory shared by all nodes:
#   export RESULTS=$PWD/results
#   id=$(sbatch --parsable slurm.sbatch)
#   sbatch --dependency=afterany:"$id" --output=merged.txt --wrap "rashomon merge $RESULTS"
# For a different number of tasks: SHARDS=8 sbatch --array=0-7 slurm.sbatch
# To repeat a lost task: sbatch --array=2 slurm.sbatch
#SBATCH --array=0-15
#SBATCH --requeue
#SBATCH --output=%x-%a.log
exec rashomon campaign rashomon.toml --shard "auto/${SHARDS:-16}" --out "$RESULTS"
