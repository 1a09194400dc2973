//! Commands leave other people's files alone, and the commands that they print work when pasted.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::Command;

use crate::support::Bench;

const HISTORY: &str = "0 :invoke :write 1\n0 :ok :write 1\n1 :invoke :read nil\n1 :ok :read 2\n";

fn read(bench: &Bench, name: &str) -> String {
    fs::read_to_string(bench.path().join(name)).unwrap()
}

/// Makes a valid run in `out`, and returns the standard output.
fn run_in(bench: &Bench, out: &str) -> String {
    let words = "test --store single --nemesis none --time-limit 2s --seed 1 --out";
    let run = bench.rashomon(&words.split(' ').chain([out]).collect::<Vec<_>>());
    assert_eq!(run.code(), Some(0), "{}", run.everything());
    run.stdout
}

/// Every command that writes a file: the command, the file, and its exit codes when it writes and when it must not.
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
    ("sim SIM --seeds 1..1 --shard 1/1 --out o", "o/seeds-1-of-1.json", 0, 4),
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
fn an_output_replaces_only_an_earlier_one() {
    const SIM: &str = "--store single --workload register --nemesis none --time-limit 2s";
    let bench = Bench::new();
    let rashomon =
        |command: &str| bench.rashomon(&command.replace("SIM", SIM).split(' ').collect::<Vec<_>>());
    bench.write("h.log", HISTORY);
    rashomon("sim SIM --seed 1 --trace-nodes traces.jsonl --out runs");
    let run = bench.latest().file_name().unwrap().to_str().unwrap().to_owned();
    bench.write(
        "bug.toml",
        include_str!("../../simulator/tests/scenarios/early-reconfiguration.toml"),
    );
    let shrunk = rashomon("shrink --scenario bug.toml --tries 1 --json").stdout;
    let shrunk: serde_json::Value = serde_json::from_str(&shrunk).unwrap();
    let shrunk = shrunk["scenario"].as_str().unwrap();
    let onto_input = rashomon(&format!("shrink --scenario {shrunk} --out ./{shrunk}"));
    assert_eq!(onto_input.code(), Some(2), "{}", onto_input.everything());

    for (command, name, writes, refuses) in WRITERS {
        let name = name.replace("SHRUNK", shrunk).replace("RUN", &run);
        let path = bench.path().join(&name);
        let clear = || {
            let _ = (fs::remove_dir_all(bench.path().join("o")), fs::remove_file(&path));
            fs::create_dir_all(path.parent().unwrap()).unwrap();
        };
        let expect = |code| {
            let done = rashomon(command);
            assert_eq!(done.code(), Some(code), "{command}, {name}: {}", done.everything());
        };
        clear();
        bench.write(&name, "my notes");
        expect(refuses);
        assert_eq!(read(&bench, &name), "my notes", "{command}");

        clear();
        symlink(bench.path().join("elsewhere"), &path).unwrap();
        expect(refuses);
        assert!(path.is_symlink() && !bench.path().join("elsewhere").exists(), "{command}");

        clear();
        expect(writes);
        expect(writes);
        assert!(path.metadata().is_ok_and(|file| file.len() > 0), "{command} writes no {name}");
    }
    for command in ["report h.log -o h.log", "check --junit h.log h.log", "convert h.log ./h.log"] {
        assert_eq!(rashomon(command).code(), Some(2), "{command}");
        assert_eq!(read(&bench, "h.log"), HISTORY);
    }
    assert!(rashomon("check h.log --junit /dev/stdout").stdout.contains("<testsuites "));
}

#[test]
fn an_index_or_a_link_leads_nowhere_outside_the_runs() {
    let bench = Bench::new();
    run_in(&bench, "runs");
    let run = bench.latest().canonicalize().unwrap();
    let name = run.file_name().unwrap().to_str().unwrap();
    fs::create_dir(bench.path().join("mine")).unwrap();
    let note = bench.write("mine/note", "private");
    fs::remove_file(run.join("report.html")).unwrap();
    symlink(&note, run.join("report.html")).unwrap();

    bench.write("runs/index.json", "[1, 2]");
    assert!(bench.rashomon(&["runs"]).stdout.contains(name));
    assert_eq!(read(&bench, "runs/index.json"), "[1, 2]");
    fs::remove_file(bench.path().join("runs/index.json")).unwrap();

    let results = read(&bench, &format!("runs/{name}/results.json"));
    for command in ["serve --site site/www", "serve --site runs", "prune --older-than 1ms"] {
        bench.rashomon(&["runs"]);
        assert_eq!(read(&bench, &format!("runs/{name}/results.json")), results);
        let index = read(&bench, "runs/index.json");
        let forged = index.replace(&format!(r#""run":"{name}""#), r#""run":"../mine""#);
        assert!(forged.contains("../mine"));
        bench.write("runs/index.json", forged);
        let done = bench.rashomon(&command.split(' ').collect::<Vec<_>>());
        assert_eq!(done.code(), Some(0), "{}", done.everything());
    }
    assert_eq!(read(&bench, "mine/note"), "private");
    assert!(!run.exists() && !bench.path().join("site/mine").exists());
    let published = bench.path().join("site/www").join(name);
    assert!(published.join("results.json").exists() && !published.join("report.html").exists());
}

#[test]
fn the_command_that_repeats_a_run_survives_a_shell() {
    let bench = Bench::new();
    let out = "it's $(my) \\ runs;\n\u{202e}";
    let printed = run_in(&bench, out);
    let (_, argument) = printed.split_once("rashomon again ").unwrap();
    let script = format!("printf %s {}", argument.lines().next().unwrap());
    let word = Command::new("bash").args(["-c", &script]).output().unwrap().stdout;
    let path = String::from_utf8(word).unwrap();
    assert!(path.starts_with(out) && bench.path().join(&path).is_dir(), "{path}");
}

#[test]
fn names_cannot_begin_a_line_or_reverse_one() {
    const NAME: &str = "a\nFORGED\u{202e}\u{1b}";
    let bench = Bench::new();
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
    let cut = format!("{stale}{{\"process\":");
    fs::create_dir(bench.path().join("all")).unwrap();
    let mut outputs = Vec::new();
    for (number, (text, options)) in [
        (&*stale, ""),
        (&stale, "--guarantees all"),
        (&lost, "--model set"),
        (&lost, "--model set-full"),
        (&named, ""),
        (&cut, ""),
        ("{broken\n{", ""),
    ]
    .into_iter()
    .enumerate()
    {
        let file = format!("all/{number}{NAME}.jsonl");
        bench.write(&file, text);
        for command in ["check", "report"] {
            let words = [command, "-v", &file].into_iter().chain(options.split_whitespace());
            outputs.push(bench.rashomon(&words.collect::<Vec<_>>()));
        }
    }
    outputs.push(bench.rashomon(&["check", "all"]));
    let mut raw = Vec::new();
    for output in outputs {
        let text = output.everything();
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
    let bench = Bench::new();
    let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let nodes = format!("nodes = [\"{}\"]", port.local_addr().unwrap());
    bench.write(
        "STORE.TOML",
        format!("{nodes}\nclient = \"exit 7\"\n[faults]\nlogs = \"echo {{node}}\"\n"),
    );
    let first = bench.rashomon(&[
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
    assert_ne!(first.code(), Some(2), "{}", first.everything());
    let again = bench.rashomon(&["again", "runs/latest"]);
    assert!(
        again.stderr.contains("permissions:\n  exit 7\n  echo {node}\n"),
        "{}",
        again.everything()
    );
}

/// Returns the script of the GitHub Action's step with this name.
fn action_step(name: &str) -> &'static str {
    let action = include_str!("../../.github/actions/rashomon/action.yml");
    let step = action.split("    - name: ").find(|step| step.starts_with(name)).unwrap();
    step.split_once("  run: ").unwrap().1.trim_start_matches('|')
}

#[test]
fn the_github_action_downloads_or_builds_the_binary() {
    let bench = Bench::new();
    bench.write("rashomon", "the binary");
    let tools = r#"curl() { echo "${@: -1}" >&2; tar -cz rashomon; }; cargo() { echo "$@" >&2; }"#;
    let run = |step: &str, os: &str| {
        let mut bash = Command::new("bash");
        bash.args(["-eo", "pipefail", "-c", &format!("{tools}\n{}", action_step(step))]);
        bash.envs([("RUNNER_OS", os), ("RUNNER_ARCH", "ARM64"), ("RUNNER_TEMP", "my temp")]);
        bash.envs([("GITHUB_SERVER_URL", "server"), ("REPOSITORY", "a/b"), ("RELEASE", "v1")]);
        bash.envs([("GITHUB_PATH", "path"), ("GITHUB_ACTION_PATH", "action")]);
        let done = bench.spawn(&mut bash).finish();
        (done.code(), done.stderr.trim().to_owned())
    };
    let url = "server/a/b/releases/download/v1/rashomon-aarch64-unknown-linux-gnu.tar.gz";
    assert_eq!(run("Download", "Linux"), (Some(0), url.to_owned()));
    assert_eq!(read(&bench, &format!("{}/rashomon", read(&bench, "path").trim())), "the binary");
    assert_eq!(run("Download", "Windows").0, Some(4));
    let install = "install --locked --quiet --path action/../../..";
    assert_eq!(run("Build", "Linux"), (Some(0), install.to_owned()));
}

#[test]
fn the_github_action_passes_lines_and_quotes_intact() {
    let step = action_step("Run");
    let script = format!("rashomon() {{ printf '<%s>' \"$@\"; return 3; }}\n{step}");
    let bench = Bench::new();
    let run = |command: &str| {
        let mut bash = Command::new("bash");
        bash.args(["-eo", "pipefail", "-c", &script]).env("RUNNER_TEMP", bench.path());
        let output = bash.env("COMMAND", command).output().unwrap();
        (String::from_utf8(output.stdout).unwrap(), output.status.code())
    };
    let (words, code) = run("test --schedule 'at 1s kill n1; at 2s heal' \\\n  -c \"\"\n$(id) *\n");
    assert_eq!(words, "<test><--schedule><at 1s kill n1; at 2s heal><-c><><$(id)><*>");
    assert_eq!(code, Some(3));
    assert_eq!(run("test 'open"), (String::new(), Some(1)));
}

#[test]
fn convert_keeps_histories_that_it_did_not_write() {
    let bench = Bench::new();
    bench.write("h.log", HISTORY);
    bench.write("mine.jsonl", "{\"type\": \"invoke\", \"process\": 1, \"f\": \"read\"}\n");
    run_in(&bench, "runs");
    for name in ["mine.jsonl", "runs/latest/history.jsonl"] {
        let before = read(&bench, name);
        assert_eq!(bench.rashomon(&["convert", "h.log", name]).code(), Some(2), "{name}");
        assert_eq!(read(&bench, name), before);
    }
    for name in ["a.jsonl", "a.json", "a.edn", "a.rash"] {
        for input in ["runs/latest/history.jsonl", "h.log", "mine.jsonl"] {
            let run = bench.rashomon(&["convert", input, name]);
            assert_eq!(run.code(), Some(0), "{input}, {name}: {}", run.everything());
        }
    }
}

#[test]
fn an_error_has_no_line_that_could_pass_for_a_verdict() {
    let bench = Bench::new();
    let event = |kind| format!("{{\"process\":1,\"type\":\"{kind}\",\"f\":\"a\\nVALID\"}}\n");
    bench.write("h.jsonl", event("invoke") + &event("ok"));
    for command in ["check h.jsonl", "check h.jsonl --model register", "report h.jsonl"] {
        let run = bench.rashomon(&command.split(' ').collect::<Vec<_>>());
        assert_eq!(run.code(), Some(2), "{}", run.everything());
        assert!(!run.everything().contains("\nVALID"), "{}", run.everything());
    }
}
