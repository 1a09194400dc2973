//! Unless the user opts out, neither nodes nor commands that contain their database change real
//! files.

use super::Network::{self, Loopback, Namespaces};
use super::{Machine, NODE, ONE_NODE, Snapshot, assert_exits, assert_mentions};
use crate::support::CommandOutput;

/// Changes the files in the directory `$1`, and starts the node. It fails if it finds the changes of
/// an earlier run, or does not see its own.
const CHANGE_FILES: &str = r#"
set -e
(
    cd "$1"
    [ "$(head -n 1 state.db)" = precious ]
    [ ! -e created ]
    echo overwritten >state.db
    mkdir created
    echo new >created/file
    rm obsolete
    [ "$(cat state.db)" = overwritten ]
    [ ! -e obsolete ]
)
shift
exec "$@"
"#;

/// Files that a node changes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    Project,
    /// A directory of the project, with a file that is too large to copy for every node.
    LargeFile,
    Cache,
}

impl Place {
    /// Returns the directory's path on the machine.
    fn directory(self) -> &'static str {
        match self {
            Place::Project => "project",
            Place::LargeFile => "project/var",
            Place::Cache => "home/.cache/compiler",
        }
    }

    /// Returns the directory's path in a node's command.
    fn as_seen_by_a_node(self) -> &'static str {
        match self {
            Place::Project => ".",
            Place::LargeFile => "var",
            Place::Cache => "$HOME/.cache/compiler",
        }
    }
}

/// Returns a machine whose store changes the files in `place`, and has these further `fields`.
fn machine_that_changes(place: Place, network: Network, fields: &str) -> Option<Machine> {
    let machine = Machine::new(network, &[])?;
    let lines = if place == Place::LargeFile { 1 << 19 } else { 1 };
    machine.write(&format!("{}/state.db", place.directory()), "precious\n".repeat(lines));
    machine.write(&format!("{}/obsolete", place.directory()), "precious\n");
    machine.write("project/change.sh", CHANGE_FILES);
    let start = format!("sh change.sh {} {NODE}", place.as_seen_by_a_node());
    machine.write_store("project/store.toml", &start, fields);
    Some(machine)
}

fn test_store(machine: &Machine, prelude: &str, flags: &str) -> CommandOutput {
    let arguments = format!("test --store project/store.toml {ONE_NODE} --time-limit 1s {flags}");
    machine.run(prelude, &arguments)
}

fn assert_changes_stay_private(place: Place, network: Network) {
    let Some(machine) = machine_that_changes(place, network, "") else { return };
    let files = Snapshot::of(&machine.path(place.directory()));
    // The second run must not see the changes of the first.
    for _ in 0..2 {
        let run = test_store(&machine, "", "");
        files.assert_unchanged_by(&run);
        if network == Loopback && run.code() == Some(4) {
            return assert_mentions(&run, &["state.db", "{data}", "$TMPDIR", "confine = false"]);
        }
        assert_exits(&run, &[0]);
    }
}

#[test]
fn a_node_changes_its_own_copy_of_the_project() {
    assert_changes_stay_private(Place::Project, Namespaces);
}

#[test]
#[ignore = "slow tier"]
fn a_node_changes_its_own_copy_of_a_large_file() {
    assert_changes_stay_private(Place::LargeFile, Namespaces);
}

#[test]
#[ignore = "slow tier"]
fn a_node_changes_its_own_copy_of_a_cache() {
    assert_changes_stay_private(Place::Cache, Namespaces);
}

#[test]
fn without_namespaces_the_project_is_unchanged() {
    assert_changes_stay_private(Place::Project, Loopback);
}

#[test]
fn without_namespaces_a_large_file_is_unchanged() {
    assert_changes_stay_private(Place::LargeFile, Loopback);
}

#[test]
fn without_namespaces_a_cache_is_unchanged() {
    assert_changes_stay_private(Place::Cache, Loopback);
}

#[test]
fn a_violation_names_a_file_that_the_nodes_may_be_meant_to_share() {
    let Some(machine) = Machine::new(Namespaces, &[]) else { return };
    machine.write_store("project/store.toml", "python3 node.py {address} .", "");
    let options = "--nodes 2 --nemesis none --rate 50 --until-violation --time-limit 1m";
    let run = machine.run("cd project", &format!("test --store store.toml {options}"));
    assert_exits(&run, &[1]);
    assert_mentions(&run, &["each node changed its own copy of", "confine = false"]);
}

#[test]
fn a_write_that_is_denied_to_every_node_at_once_is_no_violation() {
    let Some(machine) = Machine::new(Loopback, &[]) else { return };
    machine.write("project/var/state.db", "precious\n".repeat(1 << 19));
    // The cause of each exit is far from the end of its log.
    let script = "timeout 3 \"$@\"; echo snapshot >>var/state.db; seq 50; exit 1";
    machine.write("project/snapshot.sh", script);
    // The nodes do not replicate.
    let claim = "guarantees = 'no-values-from-nowhere'";
    machine.write_store("project/store.toml", &format!("sh snapshot.sh {NODE}"), claim);
    let options = "--nodes 3 --nemesis none --rate 20 --concurrency 1 --time-limit 1m";
    let run = machine.run("cd project", &format!("test --store store.toml {options}"));
    assert_exits(&run, &[4]);
    assert_mentions(&run, &["state.db", "confine = false"]);
}

#[test]
fn a_failed_start_names_a_file_that_was_too_large_to_copy() {
    let Some(machine) = Machine::new(Loopback, &[]) else { return };
    machine.write("project/large.db", "precious\n".repeat(1 << 19));
    // Like SQLite's, its error does not name the file.
    machine.write("project/open.sh", "(echo row >>large.db) 2>/dev/null && exec \"$@\"");
    machine.write_store("project/store.toml", &format!("sh open.sh {NODE}"), "");
    let run = test_store(&machine, "", "");
    assert_exits(&run, &[4]);
    assert_mentions(&run, &["large.db", "{data}", "$TMPDIR", "confine = false"]);
}

#[test]
fn a_machine_that_cannot_confine_stops_before_it_starts_a_node() {
    let Some(machine) = machine_that_changes(Place::Project, Loopback, "") else { return };
    let project = Snapshot::of(&machine.path("project"));
    let run = test_store(&machine, "export DENY=landlock", "");
    project.assert_unchanged_by(&run);
    assert_exits(&run, &[2, 4]);
    assert_mentions(&run, &["confine = false", "--no-confine"]);
}

fn assert_opts_out(fields: &str, flags: &str) {
    for network in [Namespaces, Loopback] {
        let Some(machine) = machine_that_changes(Place::Project, network, fields) else { return };
        assert_exits(&test_store(&machine, "", flags), &[0]);
        assert_eq!(machine.read("project/state.db"), "overwritten\n", "{network:?}");
    }
}

#[test]
#[ignore = "slow tier"]
fn a_store_file_opts_out() {
    assert_opts_out("confine = false", "");
}

#[test]
#[ignore = "slow tier"]
fn a_flag_opts_out() {
    assert_opts_out("", "--no-confine");
}

/// Returns a machine with a database in `project`, and another in the directory of its tests.
fn machine_with_databases() -> Option<Machine> {
    let machine = Machine::new(Namespaces, &[])?;
    machine.write("project/app.db", "precious\n");
    // The commands get a private copy of the whole repository.
    machine.write("project/.git/HEAD", "ref: refs/heads/main\n");
    machine.write("project/tests/test.db", "precious\n");
    Some(machine)
}

/// Tests a command that contains its database, and writes outside its working directory too.
fn test_command(machine: &Machine, flags: &str) -> CommandOutput {
    let command = "echo row >>test.db; cat test.db; echo lost >../app.db";
    let options = "--nemesis none --time-limit 1s --rate 5 --seed 1 --out ../../out";
    let run = machine.run("cd project/tests", &format!("test {options} {flags} -- '{command}'"));
    assert_exits(&run, &[0]);
    run
}

#[test]
fn commands_that_contain_their_database_change_no_real_file() {
    let Some(machine) = machine_with_databases() else { return };
    let project = Snapshot::of(&machine.path("project"));
    project.assert_unchanged_by(&test_command(&machine, ""));
}

#[test]
#[ignore = "slow tier"]
fn a_flag_opts_commands_out() {
    let Some(machine) = machine_with_databases() else { return };
    test_command(&machine, "--no-confine");
    assert_eq!(machine.read("project/app.db"), "lost\n");
}

#[test]
fn a_confined_node_can_always_write_to_its_tmpdir() {
    for network in [Namespaces, Loopback] {
        let Some(machine) = Machine::new(network, &[]) else { continue };
        let start = format!("touch $TMPDIR/socket && exec {NODE}");
        machine.write_store("project/store.toml", &start, "");
        let test = format!("test --store store.toml {ONE_NODE} --time-limit 1s");
        assert_exits(&machine.run("cd project; unset TMPDIR", &test), &[0]);
    }
}
