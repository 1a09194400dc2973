#!/bin/sh
# Runs a campaign in 16 shards on the machines listed in a file, four at a time on each: parallel.sh HOSTS
# The working directory must be shared, and have the same path on every machine. If a machine fails, run the
# command again: --resume-failed repeats the failed shards.
set -u
parallel --sshloginfile "${1:?expected a file with one host per line}" --workdir . --jobs 4 \
  --joblog results.log --resume-failed \
  rashomon campaign rashomon.toml --shard {}/16 --out results ::: $(seq 16)
rashomon merge results
