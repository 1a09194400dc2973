//! The reference store's own tests, for the cells with `driver=command`: one suite for each runner.
//!
//! A suite does not expect outages, so its cell declares them. It adds elements to a set and reads
//! them back. The two executions without faults stay within the operations that the store's bugs
//! spare, and every later one is long enough to meet a bug, even directly after a restart.
//!
//! | `$HABIT` | the suite |
//! |---|---|
//! | `proper` | fails on a wrong answer, and on an outage |
//! | `skips` | skips a test that cannot connect |
//! | `swallows` | passes whatever happens |
//! | `wrong-address` | connects to `$WRONG_ADDRESS`, and tolerates the refusal |
//! | `temporary-directory` | keeps its files in its runner's temporary directory, not in `$RASHOMON_SCRATCH` |
//! | `two-tests` | also tests a counter, which fails with another message |

pub(super) mod expectations;

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Mutex, PoisonError};

use tokio::net::TcpSocket;

use super::array::Cell;
use super::store::{Programs, Store};
use crate::support::Need;

/// A test runner, and the suite that is written for it.
struct Runner {
    name: &'static str,
    file: &'static str,
    source: &'static str,
    /// The command line without the file. `PYTHON` stands for the interpreter.
    command: &'static str,
    /// A command line that succeeds if the suite's programs are installed.
    probe: &'static str,
    /// The value of `--unavailable`.
    outage: &'static str,
}

const RUNNERS: [Runner; 4] = [
    Runner {
        name: "shell",
        file: "suite.sh",
        source: include_str!("suite.sh"),
        command: "sh",
        probe: "curl --version",
        outage: "exit=75",
    },
    Runner {
        name: "pytest",
        file: "test_store.py",
        source: include_str!("test_store.py"),
        command: "PYTHON -m pytest",
        probe: "/usr/bin/python3 -c 'import _pytest'",
        outage: "store unavailable",
    },
    Runner {
        name: "node",
        file: "store.test.mjs",
        source: include_str!("store.test.mjs"),
        command: "node --test",
        probe: "node --version",
        outage: "store unavailable",
    },
    Runner {
        name: "go",
        file: "store_test.go",
        source: include_str!("store_test.go"),
        command: "go test -count=1 -vet=off",
        probe: "go version",
        outage: "store unavailable",
    },
];

fn runner(cell: &Cell) -> &'static Runner {
    let name = cell.get("runner");
    let found = RUNNERS.iter().find(|runner| runner.name == name);
    found.unwrap_or_else(|| panic!("add the runner `{name}` to {}", file!()))
}

fn words(line: &str, programs: &Programs) -> Vec<String> {
    line.split(' ').map(|word| word.replace("PYTHON", &programs.python)).collect()
}

/// Returns whether the cell has no suite or can run it, and reports a missing runner.
pub(super) fn can_run(cell: &Cell) -> bool {
    cell.is("driver=!command") || rashomon_prerequisite::has(&[Need::Script(runner(cell).probe)])
}

/// A cell's suite, whose file is in the store's directory.
pub(super) struct Suite {
    runner: &'static Runner,
    /// The variables that the suite needs, as `NAME=VALUE`.
    variables: Vec<String>,
    command: Vec<String>,
    /// Holds the wrong address without listening, so that it refuses every connection.
    _reserved_port: TcpSocket,
}

impl Suite {
    pub(super) fn new(cell: &Cell, store: &Store<'_>, programs: &Programs) -> Self {
        let runner = runner(cell);
        store.dir.write(runner.file, runner.source);
        let reserved_port = TcpSocket::new_v4().unwrap();
        reserved_port.bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 0))).unwrap();
        let mut variables = vec![
            format!("HABIT={}", cell.get("habit")),
            format!("WRONG_ADDRESS={}", reserved_port.local_addr().unwrap()),
        ];
        if cell.is("runner=go") {
            variables.push(format!("GOCACHE={}", filled_go_cache(cell, store, programs)));
        }
        let mut command = words(runner.command, programs);
        command.push(runner.file.to_owned());
        Suite { runner, variables, command, _reserved_port: reserved_port }
    }

    /// Returns the arguments with which Rashomon runs the suite against the store's nodes.
    pub(super) fn arguments(&self, store: &Store<'_>) -> Vec<String> {
        // pytest leaves its temporary directories behind.
        let temporary = store.dir.path().join("tmp");
        fs::create_dir_all(&temporary).unwrap();
        store.give_to_user(&temporary);
        let declaration = ["--unavailable", self.runner.outage].map(str::to_owned);
        let command = self.command_with(format!("TMPDIR={}", temporary.display()));
        declaration.into_iter().chain(command).collect()
    }

    /// Returns `-- COMMAND`, with one more variable.
    fn command_with(&self, variable: String) -> Vec<String> {
        let start = ["--".to_owned(), "env".to_owned(), variable];
        [&start[..], &self.variables, &self.command].concat()
    }
}

/// Returns a build cache with the suite's imports, which take too long to compile during a run.
fn filled_go_cache(cell: &Cell, store: &Store<'_>, programs: &Programs) -> String {
    static FILLING: Mutex<()> = Mutex::new(());
    let _guard = FILLING.lock().unwrap_or_else(PoisonError::into_inner);
    // Cargo's directory outlives the tests, but an ordinary user may be unable to reach it.
    let cache = match cell.get("user") {
        "root" => concat!(env!("CARGO_TARGET_TMPDIR"), "/go-cache").into(),
        _ => programs.directory.path().join("go-cache"),
    };
    fs::create_dir_all(&cache).unwrap();
    store.give_to_user(&cache);
    let mut command = store.command("go");
    command.args(["build", "net/http", "regexp", "testing"]).env("GOCACHE", &cache);
    let built = store.dir.spawn(&mut command).finish();
    assert_eq!(built.code(), Some(0), "{}", built.full_output());
    cache.display().to_string()
}
