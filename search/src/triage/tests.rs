//! Tests of findings and known issues, using fake runs.

mod messages;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_checker::internal::verdict::process_exit::ProcessExit;
use rashomon_harness::internal::judge::caveat::{Caveat, Trigger};
use rashomon_harness::internal::judge::fault_kinds;
use rashomon_harness::internal::judge::fault_kinds::Kinds;
use rashomon_harness::internal::judge::signature::Signature;
use rashomon_harness::internal::judge::violation::{Severity, Violation, without_consequences};
use rashomon_harness::run::run_dir::RunDir;

use super::record::{Cell, Ending, Record};
use super::*;
use crate::triage::evidence::{Evidence, Line};
use crate::triage::groups::{Group, Run, group};
use crate::triage::known::KnownIssues;
use crate::triage::node_logs::Ordinary;
use crate::triage::simulation::{Breach, Simulation};
use crate::triage::waived::Leftovers;

/// One violation of each kind that a known issue must tell apart.
const SYMPTOMS: [&str; 12] = [
    "status-7",
    "signal-11",
    "stale",
    "invented",
    "lost",
    "duplicate",
    "skew",
    "outage",
    "disagreement",
    "panic: journal slot 7 overflow",
    "panic: index checksum is wrong",
    "[FTL] cannot open \"/data/n1/meta\": bad magic",
];

/// Returns the violation with a short name, or a crash that logged `name`.
pub(crate) fn violation(name: &str) -> Violation {
    let anomaly = |guarantee: &str, cause: &str| {
        Violation::of_signature(
            &Signature { guarantee: guarantee.into(), cause: cause.into() },
            name,
        )
    };
    let unrecovered =
        |cause| Violation::of_finding(&Finding::new(FindingKind::NotRecovered, name).named(cause));
    let crash = |message: &str, exit| {
        let mut finding = Finding::new(FindingKind::Crash, message);
        finding.exit = Some(exit);
        Violation::of_finding(&finding)
    };
    match name {
        "stale" => anomaly("linearizable", "stale-read"),
        "unordered" => anomaly("linearizable", "no-order"),
        "invented" => anomaly("no-values-from-nowhere", "no-values-from-nowhere"),
        "lost" => anomaly("no-lost-writes", "no-lost-writes"),
        "duplicate" => anomaly("no-duplicates", "no-duplicates"),
        "skew" => anomaly("serializable", "write skew (G2-item)"),
        "expired" => anomaly("no-early-expiry", "no-early-expiry"),
        "outage" => unrecovered("node-unavailable"),
        "disagreement" => unrecovered("nodes-disagree"),
        "status-7" => crash("at 2.5 s, n1 ended with status 7", ProcessExit::Status(7)),
        "signal-11" => crash("at 2.5 s, n1 ended with signal 11", ProcessExit::Signal(11)),
        log => crash(&format!("n1 exited with status 2\n{log}"), ProcessExit::Status(2)),
    }
}

pub(super) fn kinds(names: &str) -> Kinds {
    names.split_whitespace().map(str::to_owned).collect()
}

/// Returns a run with the given `violations` after `faults`.
pub(crate) fn run(seed: u64, violations: &[&str], faults: &str) -> Line {
    let cell = Cell { store: "db".into(), bug: None, workload: "set".into(), faults: "all".into() };
    let mut record = Record::new(&cell, seed, Ending::Valid, String::new(), String::new());
    let mut evidence = Evidence::of_record(&record, kinds(faults));
    let after = |name: &&str| Violation { faults: kinds(faults), ..violation(name) };
    evidence.violations = without_consequences(violations.iter().map(after).collect());
    evidence.update(&mut record);
    Line { record, evidence: Some(evidence) }
}

/// Returns a simulated run that violated the `invariants` one second apart, and then `violations`.
pub(super) fn simulated(seed: u64, invariants: &[&str], violations: &[&str], faults: &str) -> Line {
    let Line { mut record, evidence } = run(seed, violations, faults);
    let mut evidence = evidence.unwrap();
    let breach = |(second, name): (u64, &&str)| Breach {
        invariant: (*name).to_owned(),
        at_ns: second * 1_000_000_000,
    };
    let breaches = (1..).zip(invariants).map(breach).collect();
    evidence.add_simulation(Simulation { work: 1, breaches, coverage: None }, &BTreeMap::new(), "");
    evidence.update(&mut record);
    Line { record, evidence: Some(evidence) }
}

/// Returns `line` with the evidence of a node that logged `log`.
fn logging(mut line: Line, log: &str) -> Line {
    let directory = tempfile::tempdir().unwrap();
    let run = RunDir::open(directory.path());
    fs::create_dir_all(run.node("n1")).unwrap();
    fs::write(run.node("n1").join("log"), format!("12:00 server started\n{log}\n")).unwrap();
    line.evidence.as_mut().unwrap().add_logs(&run, &line.record, &Ordinary::default());
    line
}

pub(super) fn groups(lines: &[Line]) -> Vec<Group> {
    group(&Vec::from_iter(lines.iter().map(Line::as_run)))
}

fn members(groups: &[Group]) -> BTreeSet<Vec<usize>> {
    groups.iter().map(|it| it.runs.clone()).collect()
}

fn fault_sets() -> impl Iterator<Item = String> {
    let names = ["stop", "partition", "pause"];
    let subset =
        move |bits: usize| (0..3).filter(move |at| bits >> at & 1 == 1).map(move |at| names[at]);
    (0..8).map(move |bits| Vec::from_iter(subset(bits)).join(" "))
}

pub(super) fn waived(known: &str, mut line: Line) -> Line {
    KnownIssues::parse(known).expect(known).waive(&mut line, &[]);
    line
}

#[test]
fn a_crash_is_identified_by_its_message() {
    let go = |message: &str, function: &str| {
        format!(
            "panic: {message}\n\ngoroutine 12 [running]:\nmain.{function}(0xc0001)\n\t/src/a.go:7 +0x1d"
        )
    };
    let crashes = [
        [go("slot 7 overflow in /data/n1", "append"), go("slot 912 overflow in /tmp/n3", "append")],
        [
            go("slot 7 underflow in /data/n1", "append"),
            go("slot 8 underflow in /data/n2", "compact"),
        ],
        [go("key \"x1\" is missing", "append"), go("key \"x22\" is missing", "append")],
        ["panic: invariant \"lease\" broken".into(), "panic: invariant \"lease\" broken".into()],
        ["panic: invariant \"commit\" broken".into(), "panic: invariant \"commit\" broken".into()],
        [
            "Mon Dec 1 db: log.c:12: add: Assertion `a < b' failed.".into(),
            "Tue Jan 5 db: log.c:12: add: Assertion `a < b' failed.".into(),
        ],
        [
            "db: log.c:80: add: Assertion `a < b' failed.".into(),
            "db: log.c:80: add: Assertion `a < b' failed.".into(),
        ],
    ];
    let faults = ["kill", "partition"];
    let lines = crashes.iter().flat_map(|logs| logs.iter().zip(faults));
    let lines =
        Vec::from_iter(lines.zip(0..).map(|((log, faults), seed)| run(seed, &[log], faults)));
    assert_eq!(members(&groups(&lines)), (0..7).map(|it| vec![2 * it, 2 * it + 1]).collect());
}

#[test]
fn a_crash_with_other_callers_or_a_missing_stack_is_the_same_finding() {
    let frames = |names: &[&str]| {
        String::from_iter(names.iter().map(|it| format!("main.{it}()\n\t/a.go:7 +0x1\n")))
    };
    let logs = [&["get", "put"][..], &["get", "range"], &["get"], &[]]
        .map(|it| format!("panic: nil map\n\ngoroutine 1 [running]:\n{}", frames(it)));
    let lines = Vec::from_iter((0..).zip(&logs).map(|(seed, log)| run(seed, &[log], "")));
    let [found] = &groups(&lines)[..] else { panic!("expected one finding") };
    assert_eq!(found.identity.title(None), "crash without faults: panic: nil map in main.get");
    let printed = found.identity.known_issue();
    assert!(
        lines.into_iter().all(|it| waived(&printed, it).record.ending == Ending::Valid),
        "{printed}"
    );
}

#[test]
fn a_line_in_two_of_many_failing_runs_is_chance() {
    let valid = (10..19).map(|seed| logging(run(seed, &[], "kill"), ""));
    let log = |seed| if seed < 2 { "WARN dial timeout" } else { "" };
    let failing = (0..10).map(|seed| logging(run(seed, &["stale"], "kill"), log(seed)));
    assert_eq!(groups(&Vec::from_iter(failing.chain(valid))).len(), 1);
}

#[test]
fn two_crashes_in_one_run_are_two_findings_and_data_loss_ranks_first() {
    let lines = [
        run(1, &[SYMPTOMS[9], SYMPTOMS[10], "outage"], ""),
        run(2, &[SYMPTOMS[10], "lost", "stale"], "kill"),
    ];
    let found = groups(&lines);
    let titles = Vec::from_iter(found.iter().map(|it| it.identity.title(None)));
    let expected = [
        "lost writes, even without faults: panic: index checksum is wrong",
        "crash without faults: panic: journal slot 7 overflow",
    ];
    assert_eq!((titles, &found[0].worst_runs), (expected.map(String::from).into(), &vec![1]));
}

#[test]
fn an_anomaly_that_also_occurs_alone_does_not_name_a_crash() {
    for (anomaly, crash) in
        SYMPTOMS[2..7].iter().flat_map(|it| [(*it, SYMPTOMS[9]), (*it, SYMPTOMS[11])])
    {
        let lines = [
            run(1, &[crash], "kill"),
            run(2, &[crash, anomaly], "kill"),
            run(3, &[anomaly], "kill"),
        ];
        let found =
            Vec::from_iter(groups(&lines).into_iter().map(|it| (it.identity.severity(), it.runs)));
        let expected = [(violation(anomaly).severity, vec![1, 2]), (Severity::Crash, vec![0, 1])];
        assert_eq!(found, expected, "{anomaly}, {crash}");
        assert_eq!(groups(&lines[..2]).len(), 1, "{anomaly}, {crash}");
    }
}

#[test]
fn a_run_that_lacks_both_a_symptom_and_a_random_setting_of_a_finding_is_another_finding() {
    let with = |mut line: Line, setting: &str| {
        let evidence = line.evidence.as_mut().unwrap();
        (evidence.store, evidence.varied) = (format!("db:{setting}"), kinds(setting));
        line
    };
    let all = ["expired", "duplicate"];
    for (faults, count, setting) in ["", "kill", "kill stop"]
        .into_iter()
        .flat_map(|faults| [1, 2].map(|count| (faults, count)))
        .flat_map(|(faults, count)| ["mode=a", "mode=b"].map(|setting| (faults, count, setting)))
    {
        let first = with(run(1, &all, faults), "mode=a");
        let second = with(run(2, &all[..count], "kill pause partition"), setting);
        let expected = if count == 1 && setting == "mode=b" { 2 } else { 1 };
        assert_eq!(groups(&[first, second]).len(), expected, "{faults}; {count}; {setting}");
    }
}

#[test]
fn a_log_line_joins_symptoms_only_if_valid_runs_could_have_logged_it() {
    let failing = ["stale", "outage", "expired", "duplicate"];
    for (valid_runs, valid_faults, valid_log, findings) in [
        (3, "kill", "", 1),
        (2, "kill", "", 4),
        (3, "pause", "", 4),
        (3, "kill", "[WRN] orphaned stream 'x7' at 9", 4),
    ] {
        let fail = |(seed, it)| {
            logging(run(seed, &[it], "kill"), &format!("[WRN] orphaned stream 's{seed}' at {seed}"))
        };
        let valid =
            (0..valid_runs).map(|seed| logging(run(10 + seed, &[], valid_faults), valid_log));
        let lines = Vec::from_iter((0..).zip(failing).map(fail).chain(valid));
        assert_eq!(groups(&lines).len(), findings, "{valid_runs} {valid_faults} {valid_log}");
    }
}

#[test]
fn log_lines_separate_bugs_with_one_symptom_unless_a_rerun_lacks_them() {
    let valid = (10..30).map(|seed| logging(run(seed, &[], "kill"), ""));
    let logs = [
        "ERROR epoch mismatch",
        "ERROR epoch mismatch",
        "ERROR short snapshot",
        "ERROR short snapshot",
    ];
    for symptom in ["outage", "stale"] {
        let failing =
            (0..).zip(logs).map(|(seed, log)| logging(run(seed, &[symptom], "kill"), log));
        let mut lines = Vec::from_iter(failing.chain(valid.clone()));
        assert_eq!(members(&groups(&lines)), [vec![0, 1], vec![2, 3]].into());
        lines.extend([0, 2].map(|seed| logging(run(seed, &[symptom], "kill"), "")));
        assert_eq!(groups(&lines).len(), 1, "{symptom}");
    }
}

#[test]
fn a_run_joins_a_minimised_finding_only_if_it_has_the_needed_faults() {
    for (needed, faults) in
        fault_sets().flat_map(|one| fault_sets().map(move |it| (one.clone(), it)))
    {
        let (first, needs) = (run(1, &["stale"], "stop partition pause flip"), kinds(&needed));
        let second = run(2, &["unordered"], &faults);
        let found = group(&[Run { needs: Some(&needs), ..first.as_run() }, second.as_run()]);
        // A run with fewer faults shows that minimising kept too many.
        let is_same = needs.is_subset(&kinds(&faults)) || kinds(&faults).is_subset(&needs);
        assert_eq!(found.len(), if is_same { 1 } else { 2 }, "{needed}; {faults}");
    }
}

#[test]
fn a_loss_of_power_is_a_kill_but_a_kill_is_no_loss_of_power() {
    for (needed, faults, findings) in
        [("kill", "power-loss", 1), ("power-loss", "kill", 2), ("power-loss", "stop", 2)]
    {
        let (first, needs, second) =
            (run(1, &["stale"], needed), kinds(needed), run(2, &["stale"], faults));
        assert_eq!(
            group(&[Run { needs: Some(&needs), ..first.as_run() }, second.as_run()]).len(),
            findings
        );
    }
}

#[test]
fn different_guarantees_are_one_finding_only_if_the_same_faults_damage_stored_data() {
    for (one, other, faults, findings) in [
        ("lost", "stale", ["power-loss", "power-loss"], 1),
        ("lost", "skew", ["kill", "kill"], 1),
        ("lost", "stale", ["kill", ""], 2),
        ("lost", "stale", ["", ""], 2),
        ("lost", "unordered", ["", ""], 1),
        ("stale", "expired", ["pause", "pause"], 2),
        ("lost", "outage", ["kill", "kill"], 2),
    ] {
        let mut lines = [run(1, &[one], faults[0]), run(2, &[other], faults[1])];
        assert_eq!(groups(&lines).len(), findings, "{one}, {other}, {faults:?}");
        lines.reverse();
        assert_eq!(groups(&lines).len(), findings, "{other}, {one}, {faults:?}");
    }
}

#[test]
fn runs_of_a_campaign_with_one_seed_and_other_faults_are_not_reruns() {
    let mut lines = [run(1, &["lost"], "kill"), run(1, &["lost"], "pause")];
    assert_eq!(groups(&lines).len(), 1);
    lines[1].record.cell.faults = "pause".into();
    assert_eq!(groups(&lines).len(), 2);
    assert_eq!(groups(&[run(1, &["lost", "stale"], ""), run(1, &["stale"], "")]).len(), 1);
}

#[test]
fn guarantees_that_one_run_violates_together_are_one_finding() {
    let lines = [
        run(1, &["expired", "duplicate"], ""),
        run(2, &["duplicate"], "kill"),
        run(3, &["skew"], ""),
    ];
    assert_eq!(members(&groups(&lines)), [vec![0, 1], vec![2]].into());
}

#[test]
fn a_finding_of_another_campaign_is_the_same_only_with_the_same_evidence() {
    let identity = |symptom: &str, faults| groups(&[run(1, &[symptom], faults)]).remove(0).identity;
    for (one, other) in SYMPTOMS.iter().flat_map(|one| SYMPTOMS.map(|other| (*one, other))) {
        let old = identity(one, "kill");
        assert_eq!(identity(other, "kill pause").is_same(&old), one == other, "{one}, {other}");
        let is_same_crash = one == other && one.contains(' ');
        for faults in ["", "partition"] {
            assert_eq!(identity(other, faults).is_same(&old), is_same_crash, "{one}, {other}");
        }
    }
}

#[test]
fn the_printed_entry_matches_its_finding_and_hides_no_other_violation() {
    for known in SYMPTOMS {
        let entry = groups(&[run(1, &[known], "kill")])[0].identity.known_issue();
        let again = waived(&entry, run(2, &[&known.replace(" 7 ", " 31 ")], "kill pause"));
        assert_eq!(again.record.ending, Ending::Valid, "{entry}");
        assert!(again.evidence.unwrap().has_known_issue());
        let needs_kill = !known.contains(' ');
        let elsewhere = waived(&entry, run(2, &[known], "pause")).record;
        assert_eq!(elsewhere.ending == Ending::Violation, needs_kill, "{entry}");
        for other in SYMPTOMS.into_iter().filter(|it| *it != known) {
            let alone = waived(&entry, run(2, &[other], "kill")).record;
            assert_eq!(alone.kind, Some(violation(other).signature), "{entry} hides {other}");
            let is_consequence = known == "lost" && ["stale", "skew"].contains(&other)
                || violation(known).severity == Severity::Crash
                    && ["outage", "disagreement"].contains(&other);
            let both = waived(&entry, run(2, &[known, other], "kill")).record;
            assert_eq!(both.ending == Ending::Valid, is_consequence, "{entry} with {other}");
        }
    }
}

#[test]
fn known_lost_writes_cover_only_the_anomalies_after_their_fault() {
    let entry = "[[issue]]\nname = 'n'\nsymptom = 'lost-write'\nfaults = 'kill'";
    for (before, expected) in [("pause kill", Ending::Valid), ("pause", Ending::Violation)] {
        let mut line = run(1, &["lost", "stale"], "pause kill");
        line.evidence.as_mut().unwrap().violations[1].faults = kinds(before);
        let printed = groups(std::slice::from_ref(&line))[0].identity.known_issue();
        assert_eq!(waived(entry, line.clone()).record.ending, expected, "{before}");
        assert_eq!(waived(&printed, line).record.ending, Ending::Valid, "{printed}");
    }
}

#[test]
fn the_entry_for_an_anomaly_beside_known_lost_writes_does_not_match_other_losses() {
    let mut line = run(1, &["lost", "stale"], "kill");
    line.evidence.as_mut().unwrap().violations[1].faults.clear();
    let line = waived("[[issue]]\nname = 'n'\nsymptom = 'lost-write'\nfaults = 'kill'", line);
    let printed = groups(&[line])[0].identity.known_issue();
    let ending = |symptom| waived(&printed, run(2, &[symptom], "")).record.ending;
    assert_eq!(["stale", "lost"].map(ending), [Ending::Valid, Ending::Violation], "{printed}");
}

#[test]
fn the_entry_for_an_anomaly_omits_a_line_that_only_one_run_and_its_reruns_logged() {
    let valid = (10..13).map(|seed| logging(run(seed, &[], "kill"), ""));
    let failing = [(1, "WARN no quorum"), (1, "WARN no quorum"), (2, "")];
    let failing = failing.map(|(seed, log)| logging(run(seed, &["stale"], "kill"), log));
    let lines = Vec::from_iter(failing.into_iter().chain(valid));
    let [found] = &groups(&lines)[..] else { panic!("expected one finding") };
    let printed = found.identity.known_issue();
    assert!(!printed.contains("quorum") && printed.contains("kill"), "{printed}");
}

#[test]
fn printed_entries_need_a_fault_if_every_run_had_one() {
    let sets = ["kill", "power-loss", "stop", "pause", "stop pause", "kill pause"];
    for faults in sets.iter().flat_map(|one| sets.map(|other| [*one, other])) {
        // A rerun has the same seed, so these runs are one finding whatever their faults.
        let lines = faults.map(|faults| run(1, &["stale"], faults));
        let printed = groups(&lines)[0].identity.known_issue();
        let ending = |faults| waived(&printed, run(2, &["stale"], faults)).record.ending;
        assert_eq!(faults.map(ending), [Ending::Valid; 2], "{printed}");
        assert_eq!(["", "partition"].map(ending), [Ending::Violation; 2], "{printed}");
    }
}

#[test]
fn every_condition_of_an_entry_must_hold() {
    let mut line = logging(run(1, &["skew"], "power-loss"), "WARN lease 12 lost");
    line.evidence.as_mut().unwrap().store = "dir/db.toml:sync='no',w=1".into();
    let conditions = [
        ("symptom", "['x', 'G2-item']", "'G0'"),
        ("log", "['lease \\d+ lost']", "['lease', 'never logged']"),
        ("faults", "['restart', 'disk']", "['kill', 'link']"),
        ("settings", "'w=1,sync=no'", "['w=1', 'r=1']"),
        ("store", "'db.toml'", "'etcd'"),
    ];
    for wrong in 0..=conditions.len() {
        let condition = |(at, (key, right, other))| {
            format!("{key} = {}\n", if at == wrong { other } else { right })
        };
        let entry = String::from_iter(conditions.into_iter().enumerate().map(condition));
        let known = KnownIssues::parse(&format!("[[issue]]\nname = 'n'\n{entry}")).unwrap();
        let mut line = line.clone();
        known.waive(&mut line, &[]);
        let leftovers = Leftovers::of(&[line.as_run()], &known);
        let is_match = wrong == conditions.len();
        assert_eq!(line.record.ending == Ending::Valid, is_match, "{entry}");
        assert_eq!(
            [leftovers.waived.len(), leftovers.unmatched_known_issues.len()],
            [is_match, !is_match].map(usize::from)
        );
    }
}

#[test]
fn a_mistake_in_a_file_of_known_issues_names_its_line() {
    for (text, line, message) in [
        ("[issue]\nname = 'a'", 1, "[[issue]]"),
        ("[[issues]]\nname = 'a'", 1, "unknown field `issues`"),
        ("\n[[issue]]\nname = 'a'", 2, "missing field `symptom`"),
        ("[[issue]]\nname = ''\nsymptom = 'crash'", 2, "name is empty"),
        ("[[issue]]\nname = 'a'\nsymptom = []", 3, "at least one symptom"),
        ("[[issue]]\nname = 'a'\nsymptom = 'crashes'", 3, "write \"crash\""),
        ("[[issue]]\nname = 'a'\nsymptom = 3", 3, "a string or an array"),
        ("[[issue]]\nname = 'a'\nsymptom = 'crash'\nfault = 'kill'", 4, "unknown field `fault`"),
        ("[[issue]]\nname = 'a'\nsymptom = 'crash'\nfaults = 'kil'", 4, "kill"),
        ("[[issue]]\nname = 'a'\nsymptom = 'crash'\nfaults = 'kill or paus'", 4, "\"paus\""),
        ("[[issue]]\nname = 'a'\nsymptom = 'crash'\ninvariant = ''", 4, "empty string"),
        ("[[issue]]\nname = 'a'\nsymptom = 'crash'\nloss.faults = 'kil'", 4, "kill"),
        ("[[issue]]\nname = 'a'\nsymptom = 'crash'\nloss.log = 'a'", 4, "unknown field `log`"),
        ("[[issue]]\nname = 'a'\nsymptom = 'crash'\nlog = '('", 4, "not a regular expression"),
        ("[[issue]]\nname = 'a'\nsymptom = 'crash'\nlog = ''", 4, "empty string"),
        ("[[issue]]\nname = 'a'\nsymptom = 'crash'\nsettings = 'w'", 4, "NAME=VALUE"),
        ("[[issue]]\nname = 'a'\nsymptom = 'crash'\nstore = 'a:w=1'", 4, "`settings`"),
    ] {
        let error = KnownIssues::parse(text).expect_err(text);
        assert!(error.0 == line && error.1.contains(message), "{text}: {error:?}");
    }
    assert!(KnownIssues::parse("# none yet").is_ok());
}

#[test]
fn a_documented_weakness_waives_only_its_symptom_after_its_trigger() {
    let triggers = [
        (Trigger::Partition, "slow"),
        (Trigger::Failover, "failover"),
        (Trigger::PowerLoss, "power-loss"),
    ];
    let caveats = [
        (Caveat::stale_reads("doc"), "stale", ""),
        (Caveat::lost_writes("doc"), "lost", ""),
        (Caveat::no_recovery_after_outage("doc"), "outage", "majority-down"),
    ];
    let directory = tempfile::tempdir().unwrap();
    let directory = RunDir::open(directory.path());
    for ((caveat, own, event), (trigger, needed)) in
        caveats.iter().flat_map(|it| triggers.map(|trigger| (it, trigger)))
    {
        Caveat::save(&[caveat.clone().after(trigger)], &directory).unwrap();
        for (symptom, (_, fault)) in
            SYMPTOMS.iter().flat_map(|it| triggers.map(|trigger| (*it, trigger)))
        {
            let Line { mut record, evidence } = run(1, &[symptom], &format!("{fault} {event}"));
            evidence.unwrap().waive_documented(&directory, &mut record);
            let is_own = symptom == *own || (*own, symptom) == ("outage", "disagreement");
            let expected = fault == needed && (is_own || trigger == Trigger::PowerLoss);
            assert_eq!(record.ending == Ending::Valid, expected, "{caveat:?}, {symptom}, {fault}");
        }
    }
}

#[test]
fn rare_fatal_lines_of_valid_runs_are_listed() {
    let log = |seed| {
        if seed == 3 { "panic: runtime error: index 4 out of range" } else { "[FTL] shutting down" }
    };
    let lines = Vec::from_iter((0..20).map(|seed| logging(run(seed, &[], ""), log(seed))));
    let runs = Vec::from_iter(lines.iter().map(Line::as_run));
    let listed = Leftovers::of(&runs, &KnownIssues::default()).fatal_lines;
    assert_eq!(Vec::from_iter(listed.iter().map(|it| (&*it.line, it.seen))), [(log(3), 1)]);
}

#[test]
fn the_pattern_of_a_line_matches_the_line() {
    for line in [
        r#"{"level":"panic","ts":"2026-01-02","caller":"a/b.go:3","error":"no \"x\" here","msg":"cannot (re)open db"}"#,
        "2026-01-02 3 [ERROR] WSREP: ./gcs/group.cpp:12: Reversing history: 509 -> 122, this [is] bad?",
        "thread 'main' panicked at src/lib.rs:3:5:",
        "  tabs\tand   spaces, ünïcode $ ^ \\",
    ] {
        let pattern = rashomon_harness::internal::logs::templates::pattern(line);
        assert!(
            !pattern.is_empty() && regex::Regex::new(&pattern).unwrap().is_match(line),
            "{pattern}"
        );
    }
}

#[test]
fn every_random_fault_has_a_kind_that_a_known_issue_can_name() {
    use rashomon_nemesis::{FaultKind, FaultKinds, FaultPlan};
    let mut seen = Kinds::new();
    for seed in 0..20 {
        let (kinds, time) =
            (FaultKinds(FaultKind::ALL.into_iter().collect()), std::time::Duration::from_secs(200));
        for (_, step) in (FaultPlan::Drawn { kinds, swarm: false, seed, time, nodes: 5 }).steps() {
            let kind = fault_kinds::of_step(&step.kind.to_string());
            assert_eq!(kind.is_some(), step.is_injection(), "{step}");
            seen.extend(kind);
        }
    }
    assert!(seen.len() > 15 && seen.iter().all(|kind| fault_kinds::is_name(kind)), "{seen:?}");
}

#[test]
fn an_exit_is_identified_only_by_the_lines_of_its_own_process() {
    const OWN: &str = "46:M 16:07:10.997 # Unable to obtain the length of the base file";
    for (exit, lines) in [("status-7", &[][..]), ("signal-11", &[]), (OWN, &[OWN])] {
        let failing =
            (0..3).map(|seed| logging(run(seed, &[exit], "kill"), "ERROR harmless rewrite"));
        let valid = (10..30).map(|seed| logging(run(seed, &[], "kill"), ""));
        let [group] = &groups(&Vec::from_iter(failing.chain(valid)))[..] else { panic!("{exit}") };
        assert_eq!(group.identity.lines(), lines);
        assert!(!group.identity.known_issue().contains("harmless"), "{exit}");
    }
}

#[test]
fn known_issues_may_have_the_old_key() {
    let text = |key: &str| format!("[[issue]]\nname = 'symptoms = 1'\n{key} = ['crash']\n");
    assert_eq!(KnownIssues::parse(&text("symptoms")).unwrap().text(), text("symptom"));
}
