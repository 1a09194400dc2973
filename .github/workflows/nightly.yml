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
      - uses: actions/checkout@v6
      # Uses a new range of seeds every night, which the job summary records.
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
        uses: actions/upload-artifact@v7
        with:
          name: campaign
          path: campaign

  # No dependency of the product may have a security advisory.
  advisories:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
      - run: cargo install --locked cargo-audit
      - run: cargo audit

  # The slow tests; see CONTRIBUTING.md.
  slow:
    strategy:
      fail-fast: false
      matrix:
        # Each is a group of parts, which share one release build.
        part: [tests, array, features, macos, zoo]
    runs-on: ubuntu-latest
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v6
      # Ubuntu restricts the user namespaces in which databases are tested.
      - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: .ci/slow ${{ matrix.part }}

  # Runs on Debian, because it installs database releases from Debian's archive.
  scoreboard:
    runs-on: ubuntu-latest
    timeout-minutes: 360
    container:
      image: rust:bookworm
      options: --privileged
    steps:
      - uses: actions/checkout@v6
      - uses: mamba-org/setup-micromamba@v3
      - run: apt-get update -qq && apt-get install -y -qq python3-venv
      - run: .ci/slow scoreboard

  # Tests a store from crates.io, which takes too long to build for every change.
  d-engine:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
      - run: sudo apt-get update -qq && sudo apt-get install -y -qq protobuf-compiler
      - run: cargo test
        working-directory: examples/d-engine
