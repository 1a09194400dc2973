#!/usr/bin/env bash
# Regenerates the screenshots in docs/images from simulated runs, which are the same on every machine.
# Needs Chromium: set RASHOMON_CHROMIUM if it has another name. Set RASHOMON to use an existing binary.
set -euo pipefail
cd "$(dirname "$0")/.."
images=$PWD/docs/images
mkdir -p "$images"

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
docs/samples.sh "$scratch/samples"

# screenshot PAGE NAME HEIGHT
screenshot() {
  "${RASHOMON_CHROMIUM:-chromium}" --headless --no-sandbox --hide-scrollbars --log-level=3 --virtual-time-budget=5000 \
    --user-data-dir="$scratch/profile" --window-size="1280,$3" --screenshot="$images/$2.png" "file://$scratch/$1"
}

screenshot samples/report/report.html report 560
screenshot samples/comparison/comparison.html compare 1380
screenshot samples/two-stores/comparison.html requests 520
screenshot samples/campaign/index.html campaign 1240
