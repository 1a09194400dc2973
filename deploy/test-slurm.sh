#!/bin/bash
# Tests slurm.sbatch on a three-node Slurm cluster on this machine, and kills one node midway. The merged summary must
# equal that of an unsharded campaign. Takes a minute or two, and needs root and, on Debian and Ubuntu,
#   apt-get install --no-install-recommends slurmctld slurmd slurm-client munge
# Usage: deploy/test-slurm.sh [path to rashomon]
set -eu
deploy=$(cd "$(dirname "$0")" && pwd)
rashomon=$(realpath "$(command -v "${1:-rashomon}")") || { echo "${1:-rashomon} not found" >&2; exit 2; }
for tool in slurmctld slurmd sbatch munged; do
  command -v "$tool" > /dev/null && continue
  echo "NOT TESTED: $tool is not installed; see the first lines of $0" >&2
  exit 3
done
[ "$(id -u)" = 0 ] || { echo "NOT TESTED: Slurm nodes need root" >&2; exit 3; }

scratch=$(mktemp -d)
export SLURM_CONF=$scratch/slurm.conf RESULTS=$scratch/results
mkdir "$scratch"/{bin,munge,state,spool-n1,spool-n2,spool-n3}
ln -s "$rashomon" "$scratch/bin/rashomon"
export PATH=$scratch/bin:$PATH

# Prints the PIDs of the processes whose environment contains $1. Only processes started by this script have its
# SLURM_CONF and RESULTS values.
pids_with_env() {
  local process
  for process in /proc/[0-9]*; do
    tr '\0' '\n' < "$process/environ" | grep -qxF "$1" && echo "${process#/proc/}"
  done 2> /dev/null || true
}
kill_node() {
  local step
  # Kill the daemon first, or it would report that its task has ended.
  kill -9 "$(cat "$scratch/slurmd-$1.pid")"
  for step in $(comm -12 <(pids_with_env "SLURMD_NODENAME=$1" | sort) <(pids_with_env "RESULTS=$RESULTS" | sort)); do
    kill -9 "$(awk '$1 == "PPid:" { print $2 }' "/proc/$step/status")" "$step" 2> /dev/null || true
  done
}
clean_up() {
  local process
  for process in $(pids_with_env "SLURM_CONF=$SLURM_CONF"); do kill -9 "$process" 2> /dev/null || true; done
  sleep 0.5
  rm -rf "$scratch"
}
trap clean_up EXIT
wait_for() {
  local since=$SECONDS what=$1
  shift
  until "$@"; do
    [ $((SECONDS - since)) -lt 300 ] || { echo "timed out waiting until $what" >&2; squeue >&2; sinfo >&2; exit 4; }
    sleep 0.3
  done
}

cat > "$SLURM_CONF" <<END
ClusterName=three
SlurmctldHost=localhost(127.0.0.1)
SlurmctldPort=16817
CommunicationParameters=NoCtldInAddrAny,NoInAddrAny
AuthType=auth/munge
AuthInfo=socket=$scratch/munge.socket
CredType=cred/munge
SlurmUser=root
SlurmdUser=root
StateSaveLocation=$scratch/state
SlurmdSpoolDir=$scratch/spool-%n
SlurmctldPidFile=$scratch/slurmctld.pid
SlurmdPidFile=$scratch/slurmd-%n.pid
SlurmctldLogFile=$scratch/slurmctld.log
SlurmdLogFile=$scratch/slurmd-%n.log
ProctrackType=proctrack/linuxproc
TaskPlugin=task/none
JobAcctGatherType=jobacct_gather/none
SwitchType=switch/none
MpiDefault=none
ReturnToService=2
SlurmdTimeout=10
JobRequeue=1
SchedulerParameters=batch_sched_delay=0,sched_interval=2,bf_interval=2
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU
SlurmdParameters=config_overrides
NodeName=n[1-3] NodeHostname=localhost NodeAddr=127.0.0.1 Port=[17001-17003] CPUs=1 State=UNKNOWN
PartitionName=all Nodes=ALL Default=YES MaxTime=INFINITE State=UP
END
head -c 128 /dev/urandom > "$scratch/munge/key"
chmod 400 "$scratch/munge/key"
munged --force --socket="$scratch/munge.socket" --key-file="$scratch/munge/key" --pid-file="$scratch/munge/pid" \
  --log-file="$scratch/munge/log" --seed-file="$scratch/munge/seed"
slurmctld
for node in n1 n2 n3; do slurmd -N "$node"; done
all_idle() { [ "$(sinfo --noheader --format='%t %D' 2> /dev/null)" = "idle 3" ]; }
wait_for "three nodes are idle" all_idle

cd "$scratch"
cat > rashomon.toml <<END
sim = true
store = "raft,paxos"
bug = "stale-read"
workload = "register,set"
seeds = "1..100"
jobs = 1
END
started=$SECONDS
job=$(SHARDS=8 sbatch --parsable --array=0-7 "$deploy/slurm.sbatch")
merge=$(sbatch --parsable --dependency=afterany:"$job" --output=merged.json --error=merged.txt --wrap "rashomon merge $RESULTS --json")
has_started() { grep -qs . "$RESULTS"/runs-2-of-8.jsonl; }
wait_for "the second task has recorded runs" has_started
node=$(squeue --noheader --array --jobs="${job}_1" --format=%N)
kill_node "$node"
[ ! -e "$RESULTS/summary-2-of-8.json" ] || { echo "shard 2/8 finished before its node was killed; run this test again" >&2; exit 4; }
echo "$node killed with $(wc -l < "$RESULTS/runs-2-of-8.jsonl") runs of shard 2/8 recorded"
# Slurm delays a requeued task by two minutes, so start it now.
retried_and_merged() {
  scontrol update JobId="${job}_1" StartTime=now 2> /dev/null || true
  scontrol show job "${job}_1" 2> /dev/null | grep -q "Restarts=1" && [ -s merged.json ]
}
wait_for "shard 2/8 has run on another node, and all shards are merged" retried_and_merged
merge_finished() { [ -z "$(squeue --noheader --jobs="$merge" 2> /dev/null)" ]; }
wait_for "the merge has ended" merge_finished
echo "eight shards on three nodes: $((SECONDS - started)) s"
rashomon campaign rashomon.toml --out one --json > one.json 2> /dev/null || true
cmp one.json merged.json
tail -n 1 merged.txt
echo "the merged summary equals that of an unsharded campaign"
