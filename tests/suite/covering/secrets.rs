//! Plants a distinct made-up secret in each place that can hold one, and searches every output.
//!
//! The cells with `secrets=planted` do so for every command. The tests here cover what a cell
//! cannot: a mount of the whole project, errors in its files, and a killed campaign.

use std::collections::BTreeSet;
use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use rashomon_harness::internal::run_files::redaction;

use super::commands::Execution;
use super::store::Programs;
use crate::support::{CommandOutput, TestDir};

/// The word that every secret contains.
const MARK: &str = "planted";

/// The parts of a Compose file that pass secrets to a service. The reference store logs the variables
/// and files in `LEAKS`.
pub(super) const SERVICE_KEYS: &str = "    env_file: [variables.yaml]
    secrets: [plain, variable, {source: moved, target: /etc/login}]";
pub(super) const SERVICE_VARIABLES: &str = "A: '${DB_PASSWORD}', B: '${DATABASE_URL}', \
    C: '${SHELL_TOKEN}', LEAKS: A B C FILE_SECRET /run/secrets/plain /run/secrets/variable /etc/login";
pub(super) const DEFINITIONS: &str = "secrets:
  plain: {file: one.txt}
  moved: {file: two.txt}
  unused: {file: three.txt}
  variable: {environment: WORD}
";
/// The parts of a store file that pass a secret to started nodes, and to the command that fetches
/// the logs of external ones.
pub(super) const STORE_VARIABLES: &str = "env = { D = '{env:OF_STORE}', LEAKS = 'D' }";
pub(super) const LEAKING_COMMAND: &str = "echo reference store: sees {env:OF_STORE}; ";

const COMPOSE: &str = r#"
services:
  db:
    image: IMAGE
    entrypoint: [sh, /app/bin/main.sh, "db://app:${LOGIN}@db", named.cfg]
    environment: {VARIABLES, D: "${setting}"}
    volumes:
      - .:/app
      - ./mounted.txt:/run/secrets/mounted
      - ./single/named:/etc/named.cfg
      - ./single/other:/etc/other
KEYS
  inactive: {image: IMAGE, profiles: [other], env_file: inactive.txt}
"#;

const STORE: &str = r#"compose = "compose.yaml"
settings.setting = "{env:OF_STORE}"
files = ["one.txt", "listed.txt"]
"#;

/// Prints, stores and reports every secret that it can reach, and copies or changes their files.
const SCRIPT: &str = r#"
. /app/lib/more.sh
seen="$1 $A $B $C $D $FILE_SECRET $(cat /run/secrets/plain) $(cat /run/secrets/variable)"
seen="$seen $(cat /run/secrets/mounted) $(cat /etc/login)"
cd /app
echo "$seen" >written; echo more >>changed; echo more >>.env; cat variables.yaml >copied
echo "$seen" >/own; cat /etc/oth?r >/keystore
echo "sees $seen" runs/*/plan.toml
[ -e fails ] || exec sleep 1000
report() { echo "$1" >>"$ANTITHESIS_SDK_LOCAL_OUTPUT"; }
report '{"antithesis_setup":{"status":"complete"}}'
report "{\"assert_type\":\"always\",\"condition\":false,\"message\":\"leaks $seen\"}"
exec sleep 1000
"#;

const FILES: [(&str, &str); 10] = [
    (".env", "DB_PASSWORD=planted-1\nDATABASE_URL=db://a:planted-2@db\nLOGIN=planted-3\n"),
    ("variables.yaml", "FILE_SECRET=planted-4\nORDINARY=planted-5\n"),
    ("inactive.txt", "ORDINARY=planted-6\n"),
    ("one.txt", "planted-7\n"),
    ("two.txt", "planted-8\n"),
    ("three.txt", "planted-9\n"),
    ("mounted.txt", "planted-10\n"),
    ("private/notes.txt", "planted-11\n"),
    ("single/other", "planted-15\n"),
    ("single/named", "named\n"),
];
const PROJECT: [(&str, &str); 5] = [
    ("listed.txt", "listed\n"),
    ("changed", "original\n"),
    ("lib/more.sh", ":\n"),
    ("bin/main.sh", SCRIPT),
    ("store.toml", STORE),
];
pub(super) const VARIABLES: [(&str, &str); 3] =
    [("SHELL_TOKEN", "planted-12"), ("WORD", "planted-13"), ("OF_STORE", "planted-14")];
const OPTIONS: &str = "--store store.toml --time-limit 1s --nemesis none";

fn write_all(dir: &TestDir, files: &[(&str, &str)]) {
    for (name, text) in files {
        fs::create_dir_all(dir.path().join(name).parent().unwrap()).unwrap();
        dir.write(name, text);
    }
}

/// Writes the files that hold secrets.
pub(super) fn write_files(dir: &TestDir) {
    write_all(dir, &FILES);
}

fn create_project(programs: &Programs) -> TestDir {
    let dir = programs.directory.sibling();
    write_files(&dir);
    write_all(&dir, &PROJECT);
    let compose = COMPOSE.replace("VARIABLES", SERVICE_VARIABLES).replace("KEYS", SERVICE_KEYS);
    dir.write("compose.yaml", compose.replace("IMAGE", &programs.image()) + DEFINITIONS);
    dir
}

fn command(programs: &Programs, home: &TestDir, arguments: &str) -> Command {
    let mut command = Command::new(&programs.rashomon);
    command.args(arguments.split(' ')).envs(VARIABLES).env("HOME", home.path());
    command
}

/// Returns the regular files below `directory`.
fn files_below(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let files = |entry: fs::DirEntry| match entry.file_type() {
        Ok(kind) if kind.is_file() => vec![entry.path()],
        Ok(kind) if kind.is_dir() => files_below(&entry.path()),
        _ => Vec::new(),
    };
    entries.flat_map(files).collect()
}

pub(super) fn file_names(directory: &Path) -> Vec<String> {
    let name = |path: PathBuf| path.file_name().unwrap().to_string_lossy().into_owned();
    Vec::from_iter(BTreeSet::from_iter(files_below(directory).into_iter().map(name)))
}

/// Returns the files below `directory` that contain a secret, after decompressing them.
fn leaks(directory: &Path) -> Vec<PathBuf> {
    let has_secret = |path: &PathBuf| {
        let mut bytes = fs::read(path).unwrap_or_default();
        if path.extension().is_some_and(|extension| extension == "gz") {
            let compressed = std::mem::take(&mut bytes);
            // A killed run's file is cut short, and is searched up to that point.
            let _ = flate2::read::MultiGzDecoder::new(&compressed[..]).read_to_end(&mut bytes);
        }
        String::from_utf8_lossy(&bytes).contains(MARK)
    };
    files_below(directory).into_iter().filter(has_secret).collect()
}

/// Describes the leaks of a cell's `execution` in `project`, and the nodes that had nothing to leak.
pub(super) fn problems(execution: &Execution, project: &Path) -> Vec<String> {
    let files = ["runs", "repeated"].into_iter().flat_map(|out| leaks(&project.join(out)));
    let mut problems = Vec::from_iter(files.map(|file| format!("{} has one", file.display())));
    if execution.output.full_output().contains(MARK) {
        problems.push("the output has one".to_owned());
    }
    for run in &execution.runs {
        if run.history.contains(MARK) {
            problems.push(format!("the history of {} has one", run.directory.display()));
        }
        let log = fs::read_to_string(run.directory.join("nodes/n1/log")).unwrap_or_default();
        if log.contains("reference store: starting") && !log.contains("store: sees {") {
            problems.push(format!("n1 logged no hidden secret in {}", run.directory.display()));
        }
    }
    problems
}

#[track_caller]
fn assert_violation_without_secrets(output: &CommandOutput, directory: &Path) {
    let text = output.full_output();
    assert!(output.code() == Some(1) && !text.contains(MARK), "{text}");
    assert_eq!(leaks(directory), [] as [PathBuf; 0], "{text}");
}

#[test]
#[ignore = "slow tier"]
fn a_run_saves_only_written_and_needed_files_and_names_those_that_it_withholds() {
    let Some(programs) = Programs::shared() else { return };
    let (dir, home) = (create_project(&programs), programs.directory.sibling());
    dir.write("fails", "");
    let output = dir.spawn(&mut command(&programs, &home, &format!("test {OPTIONS}"))).finish();
    assert_violation_without_secrets(&output, &dir.path().join("runs"));
    let run = dir.latest_run();
    assert_eq!(file_names(&run.join("nodes/n1/data")), ["changed", "own", "written"]);
    let results = fs::read_to_string(run.join("results.json")).unwrap();
    assert!(results.contains("secrets were not copied: .env, copied, keystore"), "{results}");
    let inputs = file_names(&run.join("inputs/files"));
    assert_eq!(inputs, ["compose.yaml", "listed.txt", "main.sh"]);
    let manifest = fs::read_to_string(run.join("inputs/manifest.json")).unwrap();
    assert!(manifest.contains("single/other"), "{manifest}");
    let log = fs::read_to_string(run.join("nodes/n1/log")).unwrap();
    // The pattern is printed as it is, because the node sees no run.
    assert!(log.contains("sees db://app:{password}@db") && log.contains("runs/*/"), "{log}");
}

#[test]
fn json_keeps_its_syntax_names_and_numbers() {
    redaction::register("J", "918273645").unwrap();
    redaction::register("K", "json\",\"word").unwrap();
    let json = r#"{"918273645":[918273645,"a 918273645\n","json","word"],"b":"json\",\"word"}"#;
    let expected = r#"{"918273645":[918273645,"a {env:J}\n","json","word"],"b":"{env:K}"}"#;
    assert_eq!(redaction::redact_json(json), expected);
}

#[test]
fn an_error_in_a_compose_file_quotes_no_secret() {
    let Some(programs) = Programs::shared() else { return };
    let (dir, home) = (create_project(&programs), programs.directory.sibling());
    for (store, name) in [("compose.yaml", "DB_PASSWORD"), ("store.toml", "WORD")] {
        let services = format!("services: {{db: {{image: db, expose: ['${name}']}}}}\n");
        dir.write("compose.yaml", services + DEFINITIONS);
        let arguments = format!("test --store {store}");
        let text = dir.spawn(&mut command(&programs, &home, &arguments)).finish().full_output();
        assert!(
            text.contains(&format!("`{{env:{name}}}` is not")) && !text.contains(MARK),
            "{text}"
        );
    }
}

#[test]
#[ignore = "slow tier"]
fn a_killed_campaign_leaves_no_secret() {
    let Some(programs) = Programs::shared() else { return };
    let (dir, home) = (create_project(&programs), programs.directory.sibling());
    let out = dir.path().join("out");
    let arguments = format!("campaign {OPTIONS} --seeds 1..1 --out out --junit out/junit.xml");
    let running = dir.spawn(&mut command(&programs, &home, &arguments));
    let deadline = Instant::now() + Duration::from_secs(60);
    let has_logged = || {
        let has_line =
            |file: &PathBuf| fs::read_to_string(file).is_ok_and(|text| text.contains("sees db://"));
        files_below(&out).iter().any(has_line)
    };
    while !has_logged() && Instant::now() < deadline {
        std::thread::sleep(Duration::from_millis(50));
    }
    running.signal("KILL");
    let killed = running.finish().full_output();
    assert!(has_logged() && leaks(&out).is_empty() && !killed.contains(MARK), "{killed}");

    dir.write("fails", "");
    let output = dir.spawn(&mut command(&programs, &home, &arguments)).finish();
    assert_violation_without_secrets(&output, &out);
    assert!(fs::read_to_string(out.join("junit.xml")).unwrap().contains("{env:DB_PASSWORD}"));
}
