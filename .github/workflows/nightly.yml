name: nightly
on:
  schedule:
    - cron: "23 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  campaign:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      # Other seeds every night; those of a night are in its summary.
      - id: seeds
        run: echo "range=$((GITHUB_RUN_NUMBER * 1000 + 1))..$((GITHUB_RUN_NUMBER * 1000 + 1000))" >> "$GITHUB_OUTPUT"
      - uses: ./.github/actions/rashomon
        with:
          run: >-
            campaign --sim --store raft,paxos,single,eventual --workload all --nemesis all --nemesis swarm
            --seeds ${{ steps.seeds.outputs.range }} --time-budget 45m --out campaign --junit campaign/runs.xml
      - if: always()
        run: rashomon merge campaign --markdown >> "$GITHUB_STEP_SUMMARY" || true
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: campaign
          path: campaign

  # Random cases and seeds that a plain `cargo test` leaves out, and the planted bugs that take long to find.
  thorough:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
      - run: cargo test --release
      - run: cargo run --release -- zoo --jobs 4
      - run: for store in raft paxos eventual single; do cargo run --release -- sim --store $store --seeds 1..5000; done

  # A store from crates.io, which takes too long to build for every change.
  d-engine:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - run: sudo apt-get update -qq && sudo apt-get install -y -qq protobuf-compiler
      - run: cargo test
        working-directory: examples/d-engine
