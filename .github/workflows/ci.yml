name: ci
on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  gate:
    runs-on: ubuntu-latest
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@v6
      # Ubuntu restricts the user namespaces in which databases are tested.
      - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      # The recorded histories of checker/tests/support/recorded.tsv.
      - uses: actions/checkout@v6
        with:
          repository: anishathalye/porcupine
          ref: 55508eb201b314c218d7e8412c3ea4b9499a5f53
          path: target/histories/porcupine
      - uses: actions/checkout@v6
        with:
          repository: jepsen-io/knossos
          ref: 9b2c79e93c601fff49d7886963cc4fd7b61b728d
          path: target/histories/knossos
      - run: RASHOMON_HISTORIES=$PWD/target/histories .ci/run

  # The oldest supported Rust, which is `rust-version` in Cargo.toml.
  msrv:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
      - run: rustup toolchain install 1.90 --profile minimal
      - run: cargo +1.90 check --workspace --all-features --all-targets --locked
      - run: cargo +1.90 check --workspace --all-features --test '*' --locked

  # The checker, the built-in stores and the simulator run on macOS.
  macos:
    runs-on: macos-15
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
      - name: The README's commands work with a terminal's limit of open files
        run: |
          ulimit -Sn 256
          cargo run --no-default-features -- test
          cargo test --no-default-features
      - run: .ci/tests -p rashomon-checker -p rashomon-stores -p rashomon-simulator --locked --all-features
      - run: cargo install --locked --path .
      - run: rashomon doctor
      - run: rashomon compare raft eventual --sim --seed 1
      - name: A correct cluster is valid under faults
        run: |
          rashomon test --store raft --nodes 3 --rate 100 --time-limit 10s \
            --schedule 'at 1s cut n2 | rest; at 3s heal; at 5s kill n1 for 1s; at 7s pause n3 for 1s'
          rashomon check runs/latest/history.jsonl
      - name: A planted bug is a violation
        run: |
          code=0
          rashomon sim --store raft --workload register --bug stale-read --seeds 1..50 || code=$?
          test "$code" = 1

  # ARM Linux also runs store files and databases. Only a selection of the suite runs, because many tests trace system
  # calls or change a process's clock, which needs x86-64.
  arm:
    runs-on: ubuntu-24.04-arm
    timeout-minutes: 60
    env:
      RASHOMON_REQUIRE_PREREQUISITES: 1
    steps:
      - uses: actions/checkout@v6
      # Ubuntu restricts the user namespaces in which databases are tested.
      - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: deploy/install-databases.sh postgres
      - run: .ci/tests -p rashomon-checker -p rashomon-stores -p rashomon-simulator --locked --all-features
      - run: >-
          cargo test --locked --test cli --test suite --
          check:: cluster:: compare:: compat::digests:: determinism:: embedded:: live_runs:: sim::
          docs::terminal_output::the_quick_commands_of_the_readme_work
          store_files::a_store_file_is_enough postgres::transactions_stay_serializable
      - run: cargo test --locked --test suite -- --ignored doctor::doctor_probes_faults
