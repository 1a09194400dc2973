//! A run directory keeps the store file and the checksums of its programs.

use std::fs;
use std::path::Path;
use std::time::SystemTime;

use rashomon_harness::run::inputs::{restore, save};
use rashomon_harness::run::run_dir::RunDir;
use rashomon_systems::find;

use crate::support::Bench;

/// Creates a project with a store file, and returns the name of the store.
fn project(directory: &Path) -> String {
    fs::create_dir(directory).unwrap();
    fs::write(directory.join("store.toml"), "start = 'sh node.sh {address}'\nclient = 'true'")
        .unwrap();
    fs::write(directory.join("node.sh"), "one").unwrap();
    fs::write(directory.join("client"), "two").unwrap();
    format!("{}/store.toml:client='./client {{address}}'", directory.display())
}

fn saved(store: &str, runs: &Path) -> RunDir {
    let run = RunDir::create(runs, "run", SystemTime::now()).unwrap();
    save(&*find(store).unwrap(), &run).unwrap();
    run
}

/// Returns the directory in which the commands of a store run.
fn directory_of(store: &str) -> std::path::PathBuf {
    find(store).unwrap().inputs().project.unwrap()
}

#[test]
fn the_copy_is_used_and_changed_programs_are_named_also_in_a_repeated_run() {
    let bench = Bench::new();
    let home = bench.path().canonicalize().unwrap().join("a:b");
    let store = project(&home);
    let first = saved(&store, &home.join("runs"));
    fs::write(home.join("store.toml"), "not a store file any more").unwrap();
    let restored = restore(&RunDir::open(home.join("runs/latest")), &store).unwrap();
    let copy = first.path().join("inputs/store.toml");
    assert_eq!(restored.store, format!("{}:client='./client {{address}}'", copy.display()));
    let changed = format!("{}/store.toml has changed; the run's copy is used", home.display());
    assert_eq!((restored.warnings, restored.working_directory), (vec![changed.clone()], None));
    assert_eq!(directory_of(&restored.store), home);

    let second = saved(&restored.store, &bench.path().join("elsewhere"));
    fs::remove_dir_all(first.path()).unwrap();
    fs::write(home.join("node.sh"), "changed").unwrap();
    fs::remove_file(home.join("client")).unwrap();
    let restored = restore(&second, &restored.store).unwrap();
    assert_eq!(directory_of(&restored.store), home);
    let warnings = ["client is missing", "node.sh has changed since the run"];
    assert_eq!(restored.warnings[0], changed);
    assert_eq!(restored.warnings[1..], warnings.map(|it| format!("{}/{it}", home.display())));

    fs::remove_file(second.path().join("inputs/store.toml")).unwrap();
    assert!(restore(&second, &store).unwrap_err().to_string().contains("inputs/store.toml"));
}

#[test]
fn a_run_finds_its_project_after_either_was_moved() {
    let bench = Bench::new();
    let [old, new, alone] =
        ["old", "new", "alone"].map(|it| bench.path().canonicalize().unwrap().join(it));
    let store = project(&old);
    let [one, other] = [(); 2].map(|()| saved(&store, &old.join("runs")));
    fs::rename(one.path(), &alone).unwrap();
    assert_eq!(directory_of(&restore(&RunDir::open(alone), &store).unwrap().store), old);
    fs::rename(&old, &new).unwrap();
    let restored = restore(&RunDir::open(new.join("runs").join(other.name())), &store).unwrap();
    assert_eq!(directory_of(&restored.store), new);
    assert!(
        matches!(&*restored.warnings, [only] if only.contains("it is repeated in")),
        "{restored:?}"
    );
}

#[cfg(target_os = "linux")]
#[test]
fn configurations_are_copied_and_binaries_are_checked() {
    let bench = Bench::new();
    let (program, config) = (bench.write("etcd", "3.4"), bench.write("etcd.yml", "old"));
    let store = format!("etcd:program={},config={}", program.display(), config.display());
    let run = saved(&store, &bench.path().join("runs"));
    let maelstrom = format!("maelstrom:workload=echo,bin={}", program.display());
    let of_maelstrom = saved(&maelstrom, &bench.path().join("runs"));
    bench.write("etcd", "3.5");
    fs::remove_file(config).unwrap();
    let changed = [format!("{} has changed since the run", program.display())];

    let restored = restore(&run, &store).unwrap();
    let copy = &find(&restored.store).unwrap().inputs().files[0];
    assert_eq!(
        (fs::read_to_string(copy).unwrap().as_str(), &*restored.warnings),
        ("old", &changed[..])
    );
    let restored = restore(&of_maelstrom, &maelstrom).unwrap();
    assert_eq!((restored.store, &*restored.warnings), (maelstrom, &changed[..]));
    assert_eq!(restored.working_directory, std::env::current_dir().ok());
}

#[test]
fn a_run_without_copies_keeps_its_store() {
    let bench = Bench::new();
    let run = saved("raft", bench.path());
    for (store, warnings) in
        [("raft", 0), ("old/store.toml:stale=true", 1), ("redis:config=/a.conf", 1)]
    {
        let restored = restore(&run, store).unwrap();
        assert_eq!((&*restored.store, restored.warnings.len()), (store, warnings));
    }
}
