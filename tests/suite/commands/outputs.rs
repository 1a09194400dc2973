//! Tests that commands never overwrite files they did not create, and that printed commands work
//! when pasted into a shell.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::Command;

use crate::support::TestDir;

const HISTORY: &str = "0 :invoke :write 1\n0 :ok :write 1\n1 :invoke :read nil\n1 :ok :read 2\n";

fn read(dir: &TestDir, name: &str) -> String {
    fs::read_to_string(dir.path().join(name)).unwrap()
}

/// Runs a valid test with `--out out`, and returns its standard output.
fn run_in(dir: &TestDir, out: &str) -> String {
    let words = "test --store single --nemesis none --time-limit 2s --seed 1 --out";
    let run = dir.rashomon(&words.split(' ').chain([out]).collect::<Vec<_>>());
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    run.stdout
}

/// Every command that writes a file: the command, the file, the exit code if it writes the file,
/// and the exit code if it must not overwrite the file.
const WRITERS: [(&str, &str, i32, i32); 20] = [
    ("report h.log", "h.html", 1, 2),
    ("report h.log -o a.html", "a.html", 1, 2),
    ("check h.log --junit a.xml", "a.xml", 1, 2),
    ("check h.log --dot a.dot", "a.dot", 1, 2),
    ("check h.log --model register --shard 1/1 --out o", "o/keys-1-of-1.json", 1, 1),
    ("convert h.log a.jsonl", "a.jsonl", 0, 2),
    ("man o", "o/rashomon-check.1", 0, 2),
    ("trace traces.jsonl --shiviz a.log", "a.log", 0, 2),
    ("sim SIM --seed 1 --trace-nodes a.jsonl", "a.jsonl", 0, 4),
    ("sim SIM --seed 1 --trace-nodes o", "o/n1.jsonl", 0, 4),
    ("sim SIM --seed 1 --out o", "o/latest", 0, 0),
    ("sim SIM --seeds 1..1 --shard 1/1 --out o", "o/runs.jsonl", 0, 4),
    ("shrink --scenario bug.toml --tries 1 --out a.toml", "a.toml", 1, 2),
    ("shrink --scenario bug.toml --tries 1", "SHRUNK", 1, 1),
    ("campaign --sim SIM --seeds 1..1 --out o", "o/runs.jsonl", 0, 4),
    ("campaign --sim SIM --seeds 1..1 --out o", "o/summary.json", 0, 4),
    ("campaign --sim SIM --seeds 1..1 --out o --junit a.xml", "a.xml", 0, 2),
    ("runs", "runs/index.json", 0, 0),
    ("serve --site o", "o/index.html", 0, 4),
    ("serve --site o", "o/RUN/plan.toml", 0, 4),
];

#[test]
#[ignore = "slow tier"]
fn an_output_file_replaces_only_an_earlier_output() {
    const SIM: &str = "--store single --workload register --nemesis none --time-limit 2s";
    let dir = TestDir::new();
    let rashomon =
        |command: &str| dir.rashomon(&command.replace("SIM", SIM).split(' ').collect::<Vec<_>>());
    dir.write("h.log", HISTORY);
    rashomon("sim SIM --seed 1 --trace-nodes traces.jsonl --out runs");
    let run = dir.latest_run().file_name().unwrap().to_str().unwrap().to_owned();
    dir.write(
        "bug.toml",
        include_str!("../../../simulator/tests/scenarios/early-reconfiguration.toml"),
    );
    let shrunk = rashomon("shrink --scenario bug.toml --tries 1 --json").stdout;
    let shrunk: serde_json::Value = serde_json::from_str(&shrunk).unwrap();
    let shrunk = shrunk["scenario"].as_str().unwrap();
    let onto_input = rashomon(&format!("shrink --scenario {shrunk} --out ./{shrunk}"));
    assert_eq!(onto_input.code(), Some(2), "{}", onto_input.full_output());

    for (command, name, code_if_written, code_if_blocked) in WRITERS {
        let name = name.replace("SHRUNK", shrunk).replace("RUN", &run);
        let path = dir.path().join(&name);
        let clear = || {
            let _ = (fs::remove_dir_all(dir.path().join("o")), fs::remove_file(&path));
            fs::create_dir_all(path.parent().unwrap()).unwrap();
        };
        let expect = |code| {
            let finished = rashomon(command);
            assert_eq!(
                finished.code(),
                Some(code),
                "{command}, {name}: {}",
                finished.full_output()
            );
        };
        clear();
        dir.write(&name, "my notes");
        expect(code_if_blocked);
        assert_eq!(read(&dir, &name), "my notes", "{command}");

        clear();
        symlink(dir.path().join("elsewhere"), &path).unwrap();
        expect(code_if_blocked);
        assert!(path.is_symlink() && !dir.path().join("elsewhere").exists(), "{command}");

        clear();
        expect(code_if_written);
        expect(code_if_written);
        assert!(path.metadata().is_ok_and(|file| file.len() > 0), "{command} writes no {name}");
    }
    for command in ["report h.log -o h.log", "check --junit h.log h.log", "convert h.log ./h.log"] {
        assert_eq!(rashomon(command).code(), Some(2), "{command}");
        assert_eq!(read(&dir, "h.log"), HISTORY);
    }
    assert!(rashomon("check h.log --junit /dev/stdout").stdout.contains("<testsuites "));
}

#[test]
fn a_forged_index_or_symlink_cannot_reach_outside_the_runs_directory() {
    let dir = TestDir::new();
    run_in(&dir, "runs");
    let run = dir.latest_run().canonicalize().unwrap();
    let name = run.file_name().unwrap().to_str().unwrap();
    fs::create_dir(dir.path().join("mine")).unwrap();
    let note = dir.write("mine/note", "private");
    fs::remove_file(run.join("report.html")).unwrap();
    symlink(&note, run.join("report.html")).unwrap();

    dir.write("runs/index.json", "[1, 2]");
    assert!(dir.rashomon(&["runs"]).stdout.contains(name));
    assert_eq!(read(&dir, "runs/index.json"), "[1, 2]");
    fs::remove_file(dir.path().join("runs/index.json")).unwrap();

    let results = read(&dir, &format!("runs/{name}/results.json"));
    for command in ["serve --site site/www", "serve --site runs", "prune --older-than 1ms"] {
        dir.rashomon(&["runs"]);
        assert_eq!(read(&dir, &format!("runs/{name}/results.json")), results);
        let index = read(&dir, "runs/index.json");
        let forged = index.replace(&format!(r#""run":"{name}""#), r#""run":"../mine""#);
        assert!(forged.contains("../mine"));
        dir.write("runs/index.json", forged);
        let finished = dir.rashomon(&command.split(' ').collect::<Vec<_>>());
        assert_eq!(finished.code(), Some(0), "{}", finished.full_output());
    }
    assert_eq!(read(&dir, "mine/note"), "private");
    assert!(!run.exists() && !dir.path().join("site/mine").exists());
    let published = dir.path().join("site/www").join(name);
    assert!(published.join("results.json").exists() && !published.join("report.html").exists());
}

#[test]
fn the_printed_again_command_is_quoted_for_the_shell() {
    let dir = TestDir::new();
    let out = "it's $(my) \\ runs;\n\u{202e}";
    let printed = run_in(&dir, out);
    let (_, argument) = printed.split_once("rashomon again ").unwrap();
    let script = format!("printf %s {}", argument.lines().next().unwrap());
    let word = Command::new("bash").args(["-c", &script]).output().unwrap().stdout;
    let path = String::from_utf8(word).unwrap();
    assert!(path.starts_with(out) && dir.path().join(&path).is_dir(), "{path}");
}

#[test]
fn names_cannot_inject_newlines_or_control_characters() {
    const NAME: &str = "a\nFORGED\u{202e}\u{1b}";
    let dir = TestDir::new();
    let history = |operations: &[(&str, &str, &str)]| {
        let mut lines = String::new();
        for (process, (f, input, output)) in operations.iter().enumerate() {
            for (kind, value) in [("invoke", input), ("ok", output)] {
                let value: serde_json::Value = value.parse().unwrap();
                let event = serde_json::json!({
                    "process": process, "type": kind, "f": f, "key": NAME, "node": NAME, "value": value,
                });
                lines += &format!("{event}\n");
            }
        }
        lines
    };
    let stale = history(&[("write", "1", "1"), ("write", "2", "2"), ("read", "null", "1")]);
    let lost = history(&[("add", "1", "1"), ("read", "null", "[]")]);
    let named =
        stale.replace(r#""process":2"#, &format!(r#""process":{}"#, serde_json::json!(NAME)));
    let truncated = format!("{stale}{{\"process\":");
    fs::create_dir(dir.path().join("all")).unwrap();
    let mut outputs = Vec::new();
    for (number, (text, options)) in [
        (&*stale, ""),
        (&stale, "--guarantees all"),
        (&lost, "--model set"),
        (&lost, "--model set-full"),
        (&named, ""),
        (&truncated, ""),
        ("{broken\n{", ""),
    ]
    .into_iter()
    .enumerate()
    {
        let file = format!("all/{number}{NAME}.jsonl");
        dir.write(&file, text);
        for command in ["check", "report"] {
            let words = [command, "-v", &file].into_iter().chain(options.split_whitespace());
            outputs.push(dir.rashomon(&words.collect::<Vec<_>>()));
        }
    }
    outputs.push(dir.rashomon(&["check", "all"]));
    let mut raw = Vec::new();
    for output in outputs {
        let text = output.full_output();
        assert!(text.contains(r"a\nFORGED\u{202e}\u{1b}"), "{text}");
        let is_raw = |line: &&str| {
            line.trim_start().starts_with("FORGED") || line.contains(['\u{202e}', '\u{1b}'])
        };
        raw.extend(text.lines().filter(is_raw).map(str::to_owned));
    }
    assert_eq!(raw, [""; 0]);
}

#[test]
fn again_lists_the_commands_of_a_store_file_in_any_letter_case() {
    let dir = TestDir::new();
    let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let nodes = format!("nodes = [\"{}\"]", port.local_addr().unwrap());
    dir.write(
        "STORE.TOML",
        format!("{nodes}\nclient = \"exit 7\"\n[faults]\nlogs = \"echo {{node}}\"\n"),
    );
    let first = dir.rashomon(&[
        "test",
        "--store",
        "STORE.TOML",
        "--nemesis",
        "none",
        "--time-limit",
        "1s",
        "--recovery-timeout",
        "1s",
    ]);
    assert_ne!(first.code(), Some(2), "{}", first.full_output());
    let again = dir.rashomon(&["again", "runs/latest"]);
    assert!(
        again.stderr.contains("permissions:\n  exit 7\n  echo {node}\n"),
        "{}",
        again.full_output()
    );
}

/// Returns the script of the GitHub Action's step with this name.
fn action_step(name: &str) -> &'static str {
    let action = include_str!("../../../.github/actions/rashomon/action.yml");
    let step = action.split("    - name: ").find(|step| step.starts_with(name)).unwrap();
    step.split_once("  run: ").unwrap().1.trim_start_matches('|')
}

#[test]
fn the_github_action_downloads_or_builds_the_binary() {
    let dir = TestDir::new();
    dir.write("rashomon", "the binary");
    let tools = r#"curl() { echo "${@: -1}" >&2; tar -cz rashomon; }; cargo() { echo "$@" >&2; }"#;
    let run = |step: &str, os: &str| {
        let mut bash = Command::new("bash");
        bash.args(["-eo", "pipefail", "-c", &format!("{tools}\n{}", action_step(step))]);
        bash.envs([("RUNNER_OS", os), ("RUNNER_ARCH", "ARM64"), ("RUNNER_TEMP", "my temp")]);
        bash.envs([("GITHUB_SERVER_URL", "server"), ("REPOSITORY", "a/b"), ("RELEASE", "v1")]);
        bash.envs([("GITHUB_PATH", "path"), ("GITHUB_ACTION_PATH", "action")]);
        let finished = dir.spawn(&mut bash).finish();
        (finished.code(), finished.stderr.trim().to_owned())
    };
    let url = "server/a/b/releases/download/v1/rashomon-aarch64-unknown-linux-gnu.tar.gz";
    assert_eq!(run("Download", "Linux"), (Some(0), url.to_owned()));
    assert_eq!(read(&dir, &format!("{}/rashomon", read(&dir, "path").trim())), "the binary");
    assert_eq!(run("Download", "Windows").0, Some(4));
    let install = "install --locked --quiet --path action/../../..";
    assert_eq!(run("Build", "Linux"), (Some(0), install.to_owned()));
}

#[test]
fn the_github_action_passes_lines_and_quotes_intact() {
    let step = action_step("Run");
    let script = format!("rashomon() {{ printf '<%s>' \"$@\"; return 3; }}\n{step}");
    let dir = TestDir::new();
    let run = |command: &str| {
        let mut bash = Command::new("bash");
        bash.args(["-eo", "pipefail", "-c", &script]).env("RUNNER_TEMP", dir.path());
        let output = bash.env("COMMAND", command).output().unwrap();
        (String::from_utf8(output.stdout).unwrap(), output.status.code())
    };
    let (words, code) = run("test --schedule 'at 1s kill n1; at 2s heal' \\\n  -c \"\"\n$(id) *\n");
    assert_eq!(words, "<test><--schedule><at 1s kill n1; at 2s heal><-c><><$(id)><*>");
    assert_eq!(code, Some(3));
    assert_eq!(run("test 'at 1s kill n1\nat 2s heal'").0, "<test><at 1s kill n1\nat 2s heal>");
    assert_eq!(run("test 'open"), (String::new(), Some(1)));
}

#[test]
fn convert_keeps_histories_that_it_did_not_write() {
    let dir = TestDir::new();
    dir.write("h.log", HISTORY);
    dir.write("mine.jsonl", "{\"type\": \"invoke\", \"process\": 1, \"f\": \"read\"}\n");
    run_in(&dir, "runs");
    for name in ["mine.jsonl", "runs/latest/history.jsonl"] {
        let before = read(&dir, name);
        assert_eq!(dir.rashomon(&["convert", "h.log", name]).code(), Some(2), "{name}");
        assert_eq!(read(&dir, name), before);
    }
    for name in ["a.jsonl", "a.json", "a.edn", "a.rash"] {
        for input in ["runs/latest/history.jsonl", "h.log", "mine.jsonl"] {
            let run = dir.rashomon(&["convert", input, name]);
            assert_eq!(run.code(), Some(0), "{input}, {name}: {}", run.full_output());
        }
    }
}

#[test]
fn an_error_message_cannot_forge_a_verdict_line() {
    let dir = TestDir::new();
    let event = |kind| format!("{{\"process\":1,\"type\":\"{kind}\",\"f\":\"a\\nVALID\"}}\n");
    dir.write("h.jsonl", event("invoke") + &event("ok"));
    for command in ["check h.jsonl", "check h.jsonl --model register", "report h.jsonl"] {
        let run = dir.rashomon(&command.split(' ').collect::<Vec<_>>());
        assert_eq!(run.code(), Some(2), "{}", run.full_output());
        assert!(!run.full_output().contains("\nVALID"), "{}", run.full_output());
    }
}
