//! Tests that a run directory stores a copy of the store file and checksums of the programs it
//! uses.

use std::fs;
use std::path::Path;
use std::time::SystemTime;

use rashomon_harness::run::inputs::{restore, save};
use rashomon_harness::run::run_dir::RunDir;
use rashomon_systems::find;

use crate::support::TestDir;

/// Creates a project with a store file, and returns the name of the store.
fn create_project(directory: &Path) -> String {
    fs::create_dir(directory).unwrap();
    fs::write(directory.join("store.toml"), "start = 'sh node.sh {address}'\nclient = 'true'")
        .unwrap();
    fs::write(directory.join("node.sh"), "one").unwrap();
    fs::write(directory.join("client"), "two").unwrap();
    format!("{}/store.toml:client='./client {{address}}'", directory.display())
}

fn save_inputs(store: &str, runs: &Path) -> RunDir {
    let run = RunDir::create(runs, "run", SystemTime::now()).unwrap();
    save(&*find(store).unwrap(), &run).unwrap();
    run
}

/// Returns the directory in which the commands of a store run.
fn project_directory(store: &str) -> std::path::PathBuf {
    find(store).unwrap().inputs().project.unwrap()
}

#[test]
fn a_repeated_run_uses_the_saved_store_file_and_warns_of_changed_programs() {
    let dir = TestDir::new();
    let home = dir.path().canonicalize().unwrap().join("a:b");
    let store = create_project(&home);
    let first = save_inputs(&store, &home.join("runs"));
    fs::write(home.join("store.toml"), "not a store file any more").unwrap();
    let restored = restore(&RunDir::open(home.join("runs/latest")), &store).unwrap();
    let copy = first.path().join("inputs/store.toml");
    assert_eq!(restored.store, format!("{}:client='./client {{address}}'", copy.display()));
    let changed = format!(
        "{}/store.toml has changed; the copy saved with the original run is used",
        home.display()
    );
    assert_eq!((restored.warnings, restored.working_directory), (vec![changed.clone()], None));
    assert_eq!(project_directory(&restored.store), home);

    let second = save_inputs(&restored.store, &dir.path().join("elsewhere"));
    fs::remove_dir_all(first.path()).unwrap();
    fs::write(home.join("node.sh"), "changed").unwrap();
    fs::remove_file(home.join("client")).unwrap();
    let restored = restore(&second, &restored.store).unwrap();
    assert_eq!(project_directory(&restored.store), home);
    let warnings = ["client is missing", "node.sh has changed since the original run"];
    assert_eq!(restored.warnings[0], changed);
    assert_eq!(restored.warnings[1..], warnings.map(|it| format!("{}/{it}", home.display())));

    fs::remove_file(second.path().join("inputs/store.toml")).unwrap();
    assert!(restore(&second, &store).unwrap_err().to_string().contains("inputs/store.toml"));
}

#[test]
fn a_run_finds_its_project_after_either_was_moved() {
    let dir = TestDir::new();
    let [old, new, moved_run] =
        ["old", "new", "alone"].map(|it| dir.path().canonicalize().unwrap().join(it));
    let store = create_project(&old);
    let [one, other] = [(); 2].map(|()| save_inputs(&store, &old.join("runs")));
    fs::rename(one.path(), &moved_run).unwrap();
    assert_eq!(project_directory(&restore(&RunDir::open(moved_run), &store).unwrap().store), old);
    fs::rename(&old, &new).unwrap();
    let restored = restore(&RunDir::open(new.join("runs").join(other.name())), &store).unwrap();
    assert_eq!(project_directory(&restored.store), new);
    assert!(
        matches!(&*restored.warnings, [only] if only.contains("for the original run, and is now")),
        "{restored:?}"
    );
}

#[cfg(target_os = "linux")]
#[test]
fn configurations_are_copied_and_binaries_are_checked() {
    let dir = TestDir::new();
    let (program, config) = (dir.write("etcd", "3.4"), dir.write("etcd.yml", "old"));
    let store = format!("etcd:program={},config={}", program.display(), config.display());
    let run = save_inputs(&store, &dir.path().join("runs"));
    let maelstrom = format!("maelstrom:workload=echo,bin={}", program.display());
    let maelstrom_run = save_inputs(&maelstrom, &dir.path().join("runs"));
    dir.write("etcd", "3.5");
    fs::remove_file(config).unwrap();
    let changed = [format!("{} has changed since the original run", program.display())];

    let restored = restore(&run, &store).unwrap();
    let copy = &find(&restored.store).unwrap().inputs().files[0];
    assert_eq!(
        (fs::read_to_string(copy).unwrap().as_str(), &*restored.warnings),
        ("old", &changed[..])
    );
    let restored = restore(&maelstrom_run, &maelstrom).unwrap();
    assert_eq!((restored.store, &*restored.warnings), (maelstrom, &changed[..]));
    assert_eq!(restored.working_directory, std::env::current_dir().ok());
}

#[test]
fn a_run_without_copies_keeps_its_store() {
    let dir = TestDir::new();
    let run = save_inputs("raft", dir.path());
    for (store, warnings) in
        [("raft", 0), ("old/store.toml:stale=true", 1), ("redis:config=/a.conf", 1)]
    {
        let restored = restore(&run, store).unwrap();
        assert_eq!((&*restored.store, restored.warnings.len()), (store, warnings));
    }
}
