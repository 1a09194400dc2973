//! The findings and the state that a hunt derives from its log.

use rashomon_harness::internal::judge::signature::Signature;

use super::*;
use crate::campaign::plan::Shard;
use crate::hunt::minimise::Minimised;
use crate::hunt::outcome::Outcome;
use crate::hunt::search_space::Space;
use crate::hunt::state::{Hunt, Reproduction};
use crate::hunt::timeline::Timeline;
use crate::hunt::trial::Trial;
use crate::triage::evidence::Evidence;
use crate::triage::known::KnownIssues;
use crate::triage::record::{Ending, Record};
use crate::triage::tests::violation;

#[test]
fn violation_without_faults_is_not_grouped_with_one_under_other_store_settings() {
    let mut template = hunt(&store(true), 1, |_| true).1.remove(0);
    template.record.kind = Some(violation("stale").signature);
    template.note.trial.timeline.schedule.steps.clear();
    for (store, steps, findings) in
        [("store:a=1", 1, 2), ("store:a=1", 0, 1), ("store:b=2,a=1,c=3", 1, 1)]
    {
        let (mut first, mut second, mut hunt) =
            (template.clone(), template.clone(), Hunt::default());
        first.note.trial.setup.store = "store:a=1,b=2".into();
        (second.record.seed, second.note.trial.setup.store) = (1, store.into());
        second.note.trial.timeline.schedule.steps =
            vec![super::steps("at 1s kill n1").remove(0); steps];
        second.note.outcome.effective = vec![0];
        hunt.add(first);
        hunt.add(second);
        assert_eq!(hunt.bug_count(), findings, "{store}, {steps}");
    }
}

#[test]
fn faults_of_a_known_issue_are_avoided_and_its_runs_are_not_findings() {
    let known = "[[issue]]\nname = 'n'\nsymptom = 'x'\nfaults = 'kill'";
    let fails = |trial: &Trial| {
        trial.timeline.has_power_loss() || trial.timeline.fault_kinds().contains("kill")
    };
    let space = Space::of(&[&store(true)], None, Vec::new()).unwrap();
    let mut informed = Hunt::with_known_issues(KnownIssues::parse(known).unwrap(), &[]);
    let count = |hunt: &Hunt| (0..200).filter(|seed| fails(&hunt.trial(&space, *seed))).count();
    let (usual, avoided) = (count(&Hunt::default()), count(&informed));
    assert!(3 * avoided < usual, "{avoided} of {usual}");
    hunt(&store(false), 30, fails).1.into_iter().for_each(|entry| informed.add(entry));
    let summary = summary(&informed);
    assert_eq!(
        (summary.verdict, informed.unminimised().len(), summary.waived.len()),
        (Ending::Valid, 0, 1)
    );
}

#[test]
#[ignore = "gate"]
fn hunt_state_is_restored_from_its_log() {
    let store = store(true);
    let (hunt, log) = hunt(&store, 60, |trial| trial.timeline.has_power_loss());
    let mut resumed = Hunt::default();
    // Entries that are added twice, as when a directory is merged twice, must be counted once.
    for entry in log.iter().chain(&log) {
        let line = serde_json::to_string(entry).unwrap();
        assert_eq!(serde_json::from_str::<Record>(&line).unwrap(), entry.record);
        resumed.add(serde_json::from_str(&line).unwrap());
    }
    assert_eq!(summary(&resumed), summary(&hunt));
    let space = Space::of(&[&store], None, Vec::new()).unwrap();
    assert!((60..80).all(|seed| resumed.trial(&space, seed) == hunt.trial(&space, seed)));
}

#[test]
fn a_finding_describes_the_counterexample_that_it_shows() {
    let (stale, lost) = (violation("stale"), violation("lost"));
    let mut second_check = lost.clone();
    second_check.signature.guarantee.clone_from(&stale.signature.guarantee);
    for (worst, proof, expected) in [
        (&second_check, "diagram", "stale"),
        (&second_check, "", "lost"),
        (&lost, "diagram", "lost"),
    ] {
        let mut entry = hunt(&store(true), 1, |_| true).1.remove(0);
        entry.record.kind = Some(stale.signature.clone());
        (entry.record.why, entry.record.proof) = (stale.why.clone(), proof.into());
        let evidence = entry.note.outcome.evidence.insert(Evidence::default());
        evidence.violations = vec![worst.clone(), stale.clone()];
        let mut hunt = Hunt::default();
        hunt.add(entry);
        assert_eq!(summary(&hunt).bugs[0].why, expected, "{proof}");
    }
}

#[test]
fn a_hunt_without_runs_is_not_valid() {
    assert_eq!(summary(&Hunt::default()).verdict, Ending::Unknown);
    assert_eq!(summary(&hunt(&store(false), 3, |_| false).0).verdict, Ending::Valid);
}

#[test]
fn violation_after_file_corruption_counts_only_if_the_store_detects_corruption() {
    let lax = store_without_checksums();
    let cell = &plan("store", None, 0, Shard::WHOLE).parts[0].cell;
    for (store, action, guarantee, expected) in [
        (&store(true), "flip n1", "linearizable", Ending::Violation),
        (&store(true), "flip n1", "replicas-differ", Ending::Violation),
        (&store(true), "flip n1", "recovery", Ending::Valid),
        (&store(true), "flip n1", "crash", Ending::Valid),
        (&store(true), "truncate n1", "linearizable", Ending::Valid),
        (&lax, "flip n1", "linearizable", Ending::Valid),
        (&lax, "kill n1", "recovery", Ending::Violation),
    ] {
        let mut record = Record::new(cell, 1, Ending::Violation, String::new(), String::new());
        record.kind = Some(match guarantee {
            "replicas-differ" => {
                Signature { guarantee: "not-recovered".into(), cause: guarantee.into() }
            }
            _ => Signature { guarantee: guarantee.into(), cause: "x".into() },
        });
        let mut outcome = Outcome { effective: vec![0], ..Outcome::default() };
        let timeline = Timeline::new(1, steps(&format!("at 1s {action}")));
        outcome.excuse_damage(&timeline, store, &mut record);
        assert_eq!(record.ending, expected, "{action}, {guarantee}");
        assert_eq!(outcome.control(&timeline).is_some(), expected == Ending::Valid);
    }
}

#[test]
fn random_settings_do_not_split_a_finding() {
    let space = Space::of(&[&store(true)], None, Vec::new()).unwrap().with_variations(find);
    let (mut hunt, mut stores) = (Hunt::default(), BTreeSet::new());
    for mut entry in run_fake_hunt_in(&space, 30, |_| false).1 {
        let Trial { setup, timeline, .. } = &mut entry.note.trial;
        stores.insert(setup.store.clone());
        // A finding without faults is kept apart from runs that lack its settings.
        timeline.schedule.steps = steps(if entry.record.seed == 0 { "" } else { "at 1s kill n1" });
        if entry.record.seed == 0 {
            *setup = setup.with_varied_settings(vec!["batch=0".into()]);
        }
        (entry.record.ending, entry.record.kind) =
            (Ending::Violation, Some(violation("stale").signature));
        hunt.add(entry);
    }
    assert_eq!((stores.len() > 2, hunt.bug_count()), (true, 1));
}

/// Returns a reproduction with `kills` steps, which showed its finding in `reproduced` of `runs` runs.
fn reproduction(kills: usize, [reproduced, runs]: [u32; 2]) -> Reproduction {
    let timeline = Timeline::new(1, steps(&"then kill n1;".repeat(kills)));
    let minimised = Minimised { timeline, reproduced, runs, needs: None, point: None };
    Reproduction::new(minimised, String::new())
}

#[test]
fn runs_of_one_command_add_up_and_a_command_that_works_is_kept() {
    // The earlier result has 3 kills. Its rate, the new result, and the combined one.
    for (earlier, new, expected) in [
        ([2, 4], (3, [5, 8]), (3, [7, 12])),
        ([2, 4], (3, [0, 8]), (3, [2, 12])),
        ([0, 4], (3, [0, 0]), (3, [0, 4])),
        ([2, 4], (1, [1, 8]), (1, [1, 8])),
        ([2, 4], (1, [0, 8]), (3, [2, 4])),
        ([0, 4], (1, [0, 8]), (1, [0, 8])),
        ([0, 4], (1, [0, 0]), (3, [0, 4])),
    ] {
        let combined = reproduction(new.0, new.1).combined_with(&reproduction(3, earlier));
        assert_eq!(combined, reproduction(expected.0, expected.1), "{earlier:?}, {new:?}");
    }
}

#[test]
fn minimising_continues_from_a_shorter_schedule_that_reproduced_the_finding() {
    let mut entry = hunt(&store(true), 1, |_| true).1.remove(0);
    entry.note.trial.timeline = reproduction(3, [0, 0]).minimised.timeline;
    entry.note.outcome.effective = vec![0, 1, 2];
    for (kills, reproduced, expected) in [(2, 1, 2), (2, 0, 3), (3, 1, 3)] {
        let entry = entry.clone().with_reproduction(reproduction(kills, [reproduced, 4]));
        let (trial, outcome) = entry.starting_point();
        assert_eq!(trial.timeline.schedule.steps.len(), expected);
        assert_eq!(outcome == entry.note.outcome, expected == 3);
    }
}

#[test]
fn a_client_timeout_is_too_short_once_several_runs_with_it_were_unknown() {
    let mut entry = hunt(&store(true), 1, |_| false).1.remove(0);
    entry.note.trial.setup.operation_timeout_ms = Some(300);
    for (unknown, valid, expected) in [(1, 0, false), (2, 0, true), (2, 5, true), (2, 6, false)] {
        let mut tally = crate::hunt::coverage::tally::Tally::default();
        for run in 0..unknown + valid {
            entry.record.ending = if run < unknown { Ending::Unknown } else { Ending::Valid };
            tally.add(&entry);
        }
        assert_eq!([300, 900].map(|it| tally.is_too_short(it)), [expected, false]);
    }
}
