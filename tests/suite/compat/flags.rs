//! Every subcommand, flag and listed value in each release's `help.txt` is still accepted.
//!
//! Each probe ends with `--help`. The parser rejects an unknown flag or an invalid value before it
//! reaches `--help`, so exit code 0 means accepted. Hidden aliases pass, and no command runs.

use std::process::{Command, Output, Stdio};

use rashomon_harness::workload::WorkloadName;

use super::{RELEASES, Workspace, assert_no_failures, read};

/// Aliases that the release accepted but does not list as flags of their own.
const ALIASES: [&str; 4] = [
    "check --promises all",
    "report --promises all",
    "check --consistency serializable",
    "report --consistency serializable",
];

fn probe(workspace: &Workspace, words: &str) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_rashomon"));
    command.args(words.split_whitespace()).arg("--help").stdin(Stdio::null());
    command.current_dir(workspace.dir.path()).output().expect("the binary starts")
}

/// Returns a valid value for a flag whose help lists neither a default nor possible values.
fn sample_value(flag: &str, placeholder: &str) -> &'static str {
    match (flag, placeholder) {
        // The parser reads this file.
        ("--known", _) => "eff7e0c/known.toml",
        (_, "<DIR>" | "<FILE>" | "<PATH>" | "<DIR|FILE>" | "<COMMAND>") => "name",
        (_, "<TIME_LIMIT>" | "<TIME_BUDGET>") => "3s",
        ("--store", _) => "raft",
        ("--bug", _) => "stale-read",
        ("--expect", "<STORE=GUARANTEES>" | "<STORE=PROMISES>") => "raft=linearizable",
        ("--expect" | "--guarantees" | "--promises", _) => "linearizable",
        ("--keyed", _) => "true",
        ("--election", _) => "2s..2.2s",
        ("--workload" | "--model", _) => "register",
        ("--nemesis", _) => "partition",
        ("--schedule", _) => "41b64f6/schedule.txt",
        ("--seeds", _) => "1..2",
        ("--shard", _) => "1/2",
        ("--format" | "--from", _) => "edn",
        ("--map", _) => "process=client",
        ("--engine", _) => "zones",
        ("--clocks", _) => "hybrid",
        ("--consistency-models", _) => "serializable",
        ("--anomalies", _) => "G1c",
        ("--availability", _) => "total",
        ("--order", _) => "n1:1 n2:1",
        ("--memory-limit", _) => "1024",
        _ => "3",
    }
}

/// Returns the text between `[label: ` and `]`.
fn bracketed<'a>(entry: &'a str, label: &str) -> Option<&'a str> {
    Some(entry.split_once(&format!("[{label}: "))?.1.split_once(']')?.0)
}

/// Splits one command's help into entries for flags and arguments, each joined into one line.
fn entries(help: &str) -> Vec<String> {
    let (mut entries, mut in_entry) = (Vec::<String>::new(), false);
    for line in help.lines().filter(|line| !line.trim().is_empty()) {
        let text = line.trim();
        // Descriptions are indented further than the flags they belong to.
        if line.len() - line.trim_start().len() <= 6 {
            in_entry = line.starts_with(' ') && text.starts_with(['-', '<', '[']);
            entries.extend(in_entry.then(|| text.to_owned()));
        } else if let Some(entry) = entries.last_mut().filter(|_| in_entry) {
            *entry += &format!(" {text}");
        }
    }
    entries
}

/// Returns the arguments that exercise one entry: each spelling, and each listed value.
fn probes_for_entry(entry: &str) -> Vec<String> {
    let mut values: Vec<&str> =
        bracketed(entry, "possible values").map_or(Vec::new(), |it| it.split(", ").collect());
    let described = entry.split_once("Possible values:").map_or("", |(_, list)| list);
    values.extend(described.split(" - ").filter_map(|item| Some(item.split_once(':')?.0)));
    if !entry.starts_with('-') {
        // This is a positional argument. "raft" is valid as a store name, a path or a search term.
        values.extend(values.is_empty().then_some("raft"));
        return values.into_iter().map(str::to_owned).collect();
    }
    let mut words = entry.split(' ').map(|word| word.trim_end_matches(','));
    let first = words.next().expect("an entry starts with a flag");
    let short = (!first.starts_with("--")).then_some(first);
    let long = short.map_or(Some(first), |_| words.next()).expect("every flag has a long name");
    match words.next().filter(|word| word.starts_with('<')) {
        None => values = vec![""],
        Some(_) if !values.is_empty() => {}
        Some(placeholder) => {
            values.push(
                bracketed(entry, "default")
                    .filter(|it| *it != "random")
                    .unwrap_or_else(|| sample_value(long, placeholder)),
            );
        }
    }
    let short = short.map(|short| format!("{short} {}", values[0]));
    values.iter().map(|value| format!("{long} {value}")).chain(short).collect()
}

fn probes() -> Vec<String> {
    let mut probes = Vec::from(ALIASES.map(str::to_owned));
    let help = RELEASES
        .map(|release| read(&crate::support::TestDir::new().unpack(release).join("help.txt")));
    for section in help.concat().split("===== rashomon ").skip(1) {
        let (command, help) = section.split_once("--help").expect("a heading");
        probes.push(command.to_owned());
        // Arguments that follow `--` would swallow `--help`, and start a real run.
        let follows_dashes =
            |entry: &str| entry.starts_with("[ARGUMENTS]") || entry.starts_with("[COMMAND]");
        for entry in entries(help).iter().filter(|entry| !follows_dashes(entry)) {
            probes.extend(probes_for_entry(entry).iter().map(|words| format!("{command}{words}")));
        }
    }
    // `test --version` must be the last argument, so it is tested separately.
    probes.retain(|words| words != "test --version ");
    probes.sort();
    probes.dedup();
    probes
}

/// Probes of one command that can share a launch of the binary, because their flags differ.
struct Batch<'a> {
    command: &'a str,
    /// Each flag with its value.
    flags: Vec<&'a str>,
}

fn batches(probes: &[String]) -> Vec<Batch<'_>> {
    let mut batches: Vec<Batch<'_>> = Vec::new();
    for words in probes {
        let (command, flag) = words.split_at(words.find(" -").unwrap_or(words.len()));
        let name = flag.split_whitespace().next();
        // A short flag would repeat its long form.
        let is_long = |flag: &str| flag.starts_with(" --");
        let fits = |other: &&str| {
            other.split_whitespace().next() != name && is_long(other) == is_long(flag)
        };
        let has_room =
            |batch: &&mut Batch<'_>| batch.command == command && batch.flags.iter().all(fits);
        match batches.iter_mut().find(has_room) {
            Some(batch) => batch.flags.push(flag),
            None => batches.push(Batch { command, flags: vec![flag] }),
        }
    }
    batches
}

/// Describes each of `flags` that `command` rejects by itself. Two names of one flag are rejected
/// together, so a rejected list is halved.
fn rejected(workspace: &Workspace, command: &str, flags: &[&str]) -> Vec<String> {
    let words = format!("{command}{}", flags.concat());
    let output = probe(workspace, &words);
    if output.status.success() {
        return Vec::new();
    }
    if flags.len() == 1 {
        return vec![format!("rashomon {words}\n{}", String::from_utf8_lossy(&output.stderr))];
    }
    let (first, second) = flags.split_at(flags.len() / 2);
    [rejected(workspace, command, first), rejected(workspace, command, second)].concat()
}

#[test]
fn every_subcommand_flag_and_value_is_accepted() {
    let (workspace, probes) = (Workspace::new(), probes());
    for known in ["node --config name", "sim --keep-going ", "list bugs", "test --workload watch"] {
        assert!(probes.iter().any(|it| it == known), "help.txt was misread: {known:?} is missing");
    }
    let batches = batches(&probes);
    let failures =
        batches.iter().flat_map(|batch| rejected(&workspace, batch.command, &batch.flags));
    assert_no_failures(&failures.collect::<Vec<_>>());
    // The parser accepts any workload, because a store file may define it.
    for workload in probes.iter().filter_map(|it| it.strip_prefix("test --workload ")) {
        assert!(workload.parse::<WorkloadName>().is_ok(), "{workload}");
    }
}

#[test]
fn a_probe_fails_for_an_unknown_subcommand_flag_or_value() {
    let workspace = Workspace::new();
    for words in ["absent", "cluster absent", "test --absent", "test --nodes absent", "list absent"]
    {
        assert_eq!(probe(&workspace, words).status.code(), Some(2), "rashomon {words}");
    }
    let failures =
        rejected(&workspace, "test", &[" --absent", " --json", " --seed 1", " --seed 2"]);
    assert_eq!(failures.len(), 1, "{failures:?}");
    assert!(failures[0].starts_with("rashomon test --absent\n"), "{failures:?}");
}

#[test]
fn flags_of_the_first_release_still_work() {
    let workspace = Workspace::new();
    let sim =
        "rashomon sim --workload register --nodes 3 --rate 20 --time-limit 1s --seed 1 --json";
    let test = "rashomon test --nodes 3 --rate 20 --time-limit 1s --nemesis none --json";
    for (command, stdout, stderr) in [
        ("rashomon test -V", env!("CARGO_PKG_VERSION"), ""),
        ("rashomon test --version", env!("CARGO_PKG_VERSION"), ""),
        ("rashomon list reads", "read-index\nlease\nlocal\n", ""),
        (&format!("{sim} --reads lease"), "--store raft:reads=lease", ""),
        (
            &format!("{sim} --store single --nodes 1 --reads read-index").replace("--nodes 3 ", ""),
            "--store single ",
            "",
        ),
        (&format!("{sim} --store paxos --reads lease"), "", "error: --reads: "),
        (&format!("{sim} --store raft:reads=lease --reads local"), "", "already has the setting"),
        (&format!("{sim} --nemesis network"), "--nemesis link ", ""),
        (
            &format!("{sim} --nemesis guided"),
            "--nemesis swarm ",
            "the coverage-guided search has been removed",
        ),
        (&format!("{sim} --nemesis guided:kill"), "--nemesis kill ", "using --nemesis kill"),
        (
            "rashomon shrink --nemesis guided:partition,network --seed 1 --time-limit 1s",
            "",
            "nothing to shrink",
        ),
        (&format!("{sim} --luck '0.5s 7'"), "--nemesis swarm ", "ignoring any --corpus or --luck"),
        (
            &format!("{test} --reads local --election 200ms..400ms"),
            r#""store":"raft:reads=local,election=200ms..400ms","guarantees":"linearizable""#,
            "",
        ),
    ] {
        let run = workspace.shell(command);
        let has_output = run.stdout.contains(stdout) && run.stderr.contains(stderr);
        assert!(has_output, "{command}: {}", run.full_output());
    }
}
