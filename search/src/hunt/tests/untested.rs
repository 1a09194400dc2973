//! Tests of what a hunt says about the faults that it has not injected, and of hunts of commands.

use rashomon_harness::internal::judge::fault_kinds;
use rashomon_harness::internal::workload::commands::Commands;

use super::*;
use crate::hunt::search_space::Space;
use crate::hunt::state::Hunt;
use crate::hunt::summary::Covered;
use crate::triage::record::Ending;

fn with_commands(space: Space) -> Space {
    let workload = Commands::Repeated("true".into()).workload("commands", None);
    space.with_workloads(vec![workload]).unwrap()
}

#[test]
fn every_kind_of_fault_is_tested_or_listed_once_and_valid_needs_one() {
    for store in [store(false), store(true), store_without_checksums()] {
        for (nodes, nemesis) in [(1, "all"), (3, "all"), (3, "kill"), (3, "disk"), (3, "none")] {
            let space = Space::of(&[&store], Some(nodes), Vec::new()).unwrap();
            let space = space.with_fault_kinds(&nemesis.parse().unwrap()).unwrap();
            // The first run has no faults.
            for runs in [1, 8] {
                let summary = summary(&run_fake_hunt_in(&space, runs, |_| false).0);
                let Covered { effective_faults, untested_faults, .. } = &summary.coverage;
                for kind in fault_kinds::all() {
                    let listed = untested_faults.iter().flat_map(|group| &group.kinds);
                    let times = listed.filter(|listed| *listed == kind).count();
                    assert_eq!(times, usize::from(!effective_faults.contains_key(kind)), "{kind}");
                }
                let is_valid = runs > 1 || nemesis == "none";
                let expected = if is_valid { Ending::Valid } else { Ending::Unknown };
                assert_eq!(summary.verdict, expected, "{nodes} nodes, {nemesis}, {runs} runs");
                assert_eq!(summary.missing_evidence.is_none(), is_valid);
            }
        }
    }
}

#[test]
fn an_untested_fault_has_the_reason_that_applies() {
    let space = |store: &FakeStore, nodes| Space::of(&[store], nodes, Vec::new()).unwrap();
    let only =
        |kinds: &str| space(&store(true), None).with_fault_kinds(&kinds.parse().unwrap()).unwrap();
    for (space, kind, words) in [
        (space(&store(true), None), "kill", "none took effect"),
        (space(&store(true), None), "inject", "none took effect"),
        (space(&store(true), None), "squeeze", "never inject"),
        (space(&store(true), Some(1)), "partition", "too few nodes"),
        (space(&store(false), None), "disk-error", "cannot be traced"),
        (space(&store_without_checksums(), None), "power-loss", "durable"),
        (space(&store_without_checksums(), Some(1)), "flip", "detect damaged files"),
        (only("kill"), "partition", "--nemesis leaves"),
    ] {
        let groups = run_fake_hunt_in(&space, 1, |_| false).0.coverage().untested_faults;
        let group = groups.iter().find(|group| group.kinds.iter().any(|listed| listed == kind));
        assert!(group.unwrap().omission.reason.contains(words), "{kind}: {group:?}");
    }
}

#[test]
fn runs_and_their_waits_are_longer_than_the_command() {
    let space = with_commands(Space::of(&[&store(true)], None, Vec::new()).unwrap());
    for command_ms in [800, 10_000] {
        let mut hunt = Hunt::default();
        for mut entry in run_fake_hunt_in(&space, 3, |_| false).1 {
            entry.note.outcome.command_ms = Some(command_ms);
            hunt.add(entry);
        }
        let timelines = Vec::from_iter((3..80).map(|seed| hunt.start_trial(&space, seed).timeline));
        let mut waits = 0;
        for timeline in timelines.iter().filter(|timeline| !timeline.crashes_during_first_start()) {
            assert!(timeline.length >= 5 * command_ms, "{timeline:?}");
            for step in timeline.schedule.steps.iter().filter(|step| step.waits_for_crash_point()) {
                assert!(
                    step.wait().unwrap().time >= Duration::from_millis(2 * command_ms),
                    "{step}"
                );
                waits += 1;
            }
        }
        assert!(waits > 0);
    }
}

#[test]
fn a_run_without_a_verdict_covers_nothing() {
    let (_, log) = hunt(&store(false), 5, |_| false);
    for ending in [Ending::Valid, Ending::Unknown, Ending::Infrastructure, Ending::Bug] {
        let mut hunt = Hunt::default();
        for mut entry in log.iter().cloned() {
            entry.record.ending = ending;
            hunt.add(entry);
        }
        let Covered { tested, effective_faults, .. } = hunt.coverage();
        assert_eq!(tested.workloads.is_empty(), ending != Ending::Valid, "{ending:?}");
        assert_eq!(effective_faults.is_empty(), ending != Ending::Valid, "{ending:?}");
    }
}
