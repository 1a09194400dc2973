//! Tests that a run directory stores copies of the store file and its scripts, and checksums of its
//! binaries.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;

use rashomon_harness::internal::run_files::inputs::restoring::{
    RestoreOptions, restore, restore_with,
};
use rashomon_harness::internal::run_files::inputs::saving::save;
use rashomon_harness::internal::run_files::inputs::{Restored, needed_binaries};
use rashomon_harness::run::run_dir::RunDir;
use rashomon_systems::internal::registry::find;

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
    // A plan marks the directory as a run's, whose files are not part of the project.
    fs::write(run.plan(), "").unwrap();
    save(&find(store).unwrap().inputs(), &run).unwrap();
    run
}

/// Returns the directory in which the commands of a store run.
fn project_directory(store: &str) -> PathBuf {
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
    let changed_script = "node.sh has changed since the original run; the current version is used, \
                          unless you give --saved-scripts";
    let missing_client =
        "client is missing; name it with `rashomon again RUN --binary client=PATH`";
    let warnings = [missing_client, changed_script];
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
    assert_eq!(restored.store, maelstrom);
    assert!(matches!(&*restored.warnings, [only] if only.starts_with(&changed[0])), "{restored:?}");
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

fn write_script(path: &Path, text: &str) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
}

/// Moves `run` to `to` as an upload service would, without the files' modes.
fn hand_over(run: &RunDir, to: &Path) -> RunDir {
    fs::create_dir_all(to.parent().unwrap()).unwrap();
    fs::rename(run.path(), to).unwrap();
    let mut chmod = Command::new("find");
    assert!(
        chmod.arg(to).args("-type f -exec chmod 444 {} +".split(' ')).status().unwrap().success()
    );
    RunDir::open(to)
}

fn unpack(run: &RunDir, store: &str, adjust: impl FnOnce(&mut RestoreOptions)) -> Restored {
    let mut options = RestoreOptions::default();
    options.unpack_in = Some(run.path().with_file_name("out"));
    adjust(&mut options);
    restore_with(run, store, &options).unwrap()
}

/// Runs the command of `store` that has the word `probe`, as a run would, and returns its output.
fn probe(store: &str) -> String {
    let inputs = find(store).unwrap().inputs();
    let command = inputs.commands.iter().find(|it| it.contains("probe")).unwrap();
    let mut shell = Command::new("sh");
    let output = shell.args(["-c", command]).current_dir(inputs.project.unwrap()).output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[test]
#[ignore = "slow tier"]
fn a_script_is_found_wherever_it_is_named_and_whatever_became_of_it() {
    let workload = "start = 'true'\nclient = 'true'\noperations.read = {}\n[workloads.w]";
    let places = [
        "start = 'SCRIPT'".to_owned(),
        "start = 'true'\ninit = 'SCRIPT'".into(),
        "start = 'true'\nclient = 'SCRIPT'".into(),
        "start = 'true'\nversion = 'SCRIPT'".into(),
        "roles = [{ name = 'a', count = 1, start = 'SCRIPT' }]".into(),
        "start = 'true'\nsetup = [{ run = 'SCRIPT' }]".into(),
        "start = 'true'\nadmin.compact = [{ run = 'SCRIPT' }]".into(),
        "start = 'true'\ncustom_faults.f = { inject = 'true', heal = 'SCRIPT' }".into(),
        "start = 'true'\nleader = { run = 'SCRIPT', is = '/a = 1' }".into(),
        "nodes = ['127.0.0.1:1']\nfaults = { kill = 'SCRIPT', start = 'true' }".into(),
        format!("{workload}\nprogram = 'true'\nmodel_program = 'SCRIPT'"),
        format!("{workload}\nprogram = 'SCRIPT'\nmodel = 'register'"),
    ];
    // The script's path, and the command that names it.
    let spellings = [
        ("project/probe.sh", "./probe.sh"),
        ("project/bin/probe.sh", "bin/probe.sh"),
        ("shared/probe.sh", "../shared/probe.sh"),
        ("project/probe.sh", "ROOT/project/probe.sh"),
        ("shared/probe.sh", "sh ROOT/shared/probe.sh"),
    ];
    // The change, whether `--saved-scripts` is given, and the expected output and warning.
    let project_states = [
        ("true", false, "old", None),
        ("echo 'echo new' > LIB", false, "new", Some("the current version is used")),
        ("echo 'echo new' > LIB", true, "old", Some("--saved-scripts was given")),
        ("rm SCRIPT", false, "old", Some("probe.sh is missing, so the files saved")),
        (
            "rm -r project shared; mkdir project",
            false,
            "old",
            Some("is missing, so the files saved"),
        ),
        ("rm -r project shared", false, "old", Some("was not found, so the files saved")),
    ];
    let dir = TestDir::new();
    let combinations = places.iter().flat_map(|place| spellings.map(|it| (place, it)));
    let combinations = combinations.flat_map(|it| project_states.map(|state| (it, state)));
    for (index, combination) in combinations.enumerate() {
        let ((place, (script, command)), (change, is_saved, output, warning)) = combination;
        let root = dir.path().canonicalize().unwrap().join(index.to_string());
        let library = script.replace("probe", "lib");
        ["project", "shared"].iter().for_each(|it| fs::create_dir_all(root.join(it)).unwrap());
        write_script(&root.join(script), "#!/bin/sh\n. \"$(dirname \"$0\")/lib.sh\"\n");
        fs::write(root.join(&library), "echo old").unwrap();
        let command = command.replace("ROOT", root.to_str().unwrap());
        let store = root.join("project/store.toml").display().to_string();
        // A script in the project is saved because a command names it.
        let outside =
            if script.starts_with("shared") { format!("'../{script}'") } else { String::new() };
        let files = format!("files = ['../{library}', {outside}]");
        fs::write(&store, format!("{files}\n{}", place.replace("SCRIPT", &command))).unwrap();
        // The parent of the copy is where the project would be if it had moved with the run.
        let run =
            hand_over(&save_inputs(&store, &root.join("project/runs")), &root.join("a/b/copy"));
        fs::write(root.join("a/store.toml"), "start = 'unrelated'").unwrap();
        write_script(&root.join("a/probe.sh"), "echo unrelated");
        let change = change.replace("LIB", &library).replace("SCRIPT", script);
        assert!(
            Command::new("sh").args(["-c", &change]).current_dir(&root).status().unwrap().success()
        );

        let restored = unpack(&run, &store, |options| options.prefers_saved_scripts = is_saved);
        assert_eq!(probe(&restored.store).trim(), output, "{combination:?} {restored:?}");
        let warnings = restored.warnings.join("\n");
        assert!(
            warning.map_or(warnings.is_empty(), |it| warnings.contains(it)),
            "{combination:?} {warnings}"
        );
    }
}

#[test]
fn binaries_large_files_and_secrets_are_not_copied_but_can_be_supplied() {
    let dir = TestDir::new();
    let root = dir.path().canonicalize().unwrap();
    let project = root.join("project");
    write_script(&project.join("bin/probe"), "\x7fELF");
    write_script(&project.join("token.sh"), "cat extra/a/b");
    write_script(&project.join("extra/a/b"), "listed");
    let pem = "-----BEGIN EC PRIVATE KEY-----".to_owned();
    for (name, text) in [("large", "x".repeat(2 << 20)), ("tls.pem", pem), (".env", "A=1".into())] {
        fs::write(project.join(name), text).unwrap();
    }
    let store = project.join("store.toml").display().to_string();
    fs::write(&store, "start = 'bin/probe token.sh large tls.pem .env'\nfiles = ['extra']")
        .unwrap();
    let run = hand_over(&save_inputs(&store, &project.join("runs")), &root.join("copy"));
    let needed = needed_binaries(&run).into_iter();
    let needed: Vec<_> = needed.map(|it| (it.path, it.sha256.is_some())).collect();
    let expected = [(".env", false), ("bin/probe", true), ("large", true), ("tls.pem", false)];
    assert_eq!(needed, expected.map(|(name, has_checksum)| (project.join(name), has_checksum)));
    let saved = fs::read_dir(run.path().join("inputs/files")).unwrap();
    let mut saved: Vec<_> = saved.map(|it| it.unwrap().file_name()).collect();
    saved.sort();
    assert_eq!(saved, ["extra", "token.sh"]);

    fs::remove_dir_all(&project).unwrap();
    let Restored { missing_binaries, warnings, .. } = unpack(&run, &store, |_| ());
    assert!(matches!(&*missing_binaries, [only] if only.ends_with("--binary probe=PATH`")));
    assert!(warnings.iter().any(|it| it.contains(".env is missing, and was not saved because")));
    let other = root.join("other");
    write_script(&other, "#!/bin/sh\n. ./$1");
    let restored = unpack(&run, &store, |it| it.binaries.push(("probe".into(), other.clone())));
    assert_eq!((probe(&restored.store), restored.missing_binaries), ("listed".into(), vec![]));
    let mut options = RestoreOptions::default();
    options.binaries.push(("typo".into(), other));
    let error = restore_with(&run, &store, &options).unwrap_err().to_string();
    assert_eq!(error, "the run needs no binary `typo`; it needs .env, probe, large, tls.pem");
}

#[test]
fn listed_files_are_saved_whatever_their_name_or_else_there_is_a_message() {
    // The entries, a file that must be saved, and the file that the warning names.
    for (entries, saved, unsaved) in [
        ("'seed.db'", "seed.db", None),
        ("'./.env'", ".env", None),
        ("'secrets.sh'", "secrets.sh", None),
        ("'sub'", "sub/a.log", None),
        ("'large', 'seed.db'", "seed.db", Some("large")),
        ("'many'", "many/255", Some("many/256")),
    ] {
        let dir = TestDir::new();
        let project = dir.path().canonicalize().unwrap().join("project");
        let many = (0..300).map(|it| format!("many/{it:03}"));
        let few = ["seed.db", ".env", "secrets.sh", "sub/a.log", "sub/keyfile"];
        many.chain(few.map(String::from)).for_each(|it| write_script(&project.join(it), ""));
        write_script(&project.join("large"), &"x".repeat(2 << 20));
        let store = project.join("store.toml").display().to_string();
        fs::write(&store, format!("start = 'true'\nfiles = [{entries}, 'no']")).unwrap();
        let error = find(&store).err().unwrap().to_string();
        assert!(error.contains("store.toml, line 2: `files` lists no, which does not"), "{error}");

        fs::write(&store, format!("start = 'true'\nfiles = [{entries}]")).unwrap();
        let run = RunDir::create(&dir.path().join("runs"), "run", SystemTime::now()).unwrap();
        let warning = save(&find(&store).unwrap().inputs(), &run).unwrap();
        let named = warning.as_ref().and_then(|it| it.split_once("with ")?.1.split(';').next());
        assert_eq!(named, unsaved, "{warning:?}");
        assert!(!run.path().join("inputs/files/sub/keyfile").exists());
        // An empty directory has taken the project's place.
        fs::remove_dir_all(&project).and_then(|()| fs::create_dir(&project)).unwrap();
        assert!(project_directory(&unpack(&run, &store, |_| ()).store).join(saved).is_file());
        assert_eq!(project_directory(&restore(&run, &store).unwrap().store), project);
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_databases_includes_are_saved_and_its_binary_can_be_replaced() {
    let dir = TestDir::new();
    let root = dir.path().canonicalize().unwrap();
    let [config, program, other] = ["old/a.conf", "old/redis", "other"].map(|it| root.join(it));
    write_script(&config, &format!("include b.conf\ninclude {}/old/d/*.conf\n", root.display()));
    for file in [&root.join("old/b.conf"), &root.join("old/d/c.conf"), &program, &other] {
        write_script(file, "");
    }
    let store = format!("redis:program={},config={}", program.display(), config.display());
    let run = hand_over(&save_inputs(&store, &root.join("runs")), &root.join("copy"));
    fs::remove_dir_all(root.join("old")).unwrap();
    assert_eq!(unpack(&run, &store, |_| ()).missing_binaries.len(), 1);
    let restored = unpack(&run, &store, |it| it.binaries.push(("redis".into(), other.clone())));
    let inputs = find(&restored.store).unwrap().inputs();
    assert_eq!((inputs.programs, inputs.supporting_files.len()), (vec![other], 2));
}

#[test]
fn a_manifest_cannot_make_files_appear_outside_the_workspace() {
    let dir = TestDir::new();
    let home = dir.path().canonicalize().unwrap().join("project");
    let store = create_project(&home);
    let run = save_inputs(&store, &dir.path().join("runs"));
    let manifest = run.path().join("inputs/manifest.json");
    let text = fs::read_to_string(&manifest).unwrap();
    fs::write(&manifest, text.replace("/node.sh", "/../store.toml")).unwrap();
    let mut options = RestoreOptions::default();
    (options.unpack_in, options.prefers_saved_scripts) = (Some(dir.path().join("out")), true);
    assert!(restore_with(&run, &store, &options).unwrap_err().to_string().contains("is damaged"));
}
