#!/usr/bin/env bash
# Regenerates the screenshots in docs/images from simulated runs, which are the same on every machine.
# Needs Chromium: set RASHOMON_CHROMIUM if it has another name. Set RASHOMON to use an existing binary.
set -euo pipefail
cd "$(dirname "$0")/.."
images=$PWD/docs/images
mkdir -p "$images"

if [ -z "${RASHOMON:-}" ]; then
  cargo build --no-default-features
  RASHOMON=$PWD/target/debug/rashomon
fi
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
cd "$scratch"

# screenshot PAGE NAME HEIGHT
screenshot() {
  "${RASHOMON_CHROMIUM:-chromium}" --headless --no-sandbox --hide-scrollbars --log-level=3 --virtual-time-budget=5000 \
    --user-data-dir="$scratch/profile" --window-size="1280,$3" --screenshot="$images/$2.png" "file://$scratch/$1"
}

# Exit code 1 is the violation that the page is to show.
"$RASHOMON" -q sim --bug stale-read --workload register --nemesis none --time-limit 6s --seed 2 --out runs \
  --schedule 'at 2s cut leader | rest; at 5s heal' || [ $? = 1 ]
screenshot runs/latest/report.html report 620

"$RASHOMON" -q compare --sim --runs 20 --seed 1 raft eventual:r=1,w=1 eventual:r=2,w=2 eventual:r=3,w=3
screenshot runs/latest/comparison.html compare 420

"$RASHOMON" -q campaign --sim --store raft,paxos --bug stale-read --workload register,set --seeds 1..5 --out campaign || [ $? = 1 ]
screenshot campaign/index.html campaign 595
