//! Which system is to be tested, on how many nodes, under which faults: what several commands ask for.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use rashomon_harness::system::{Profile, System};
use rashomon_harness::workload::{OF_MAELSTROM, WorkloadName};
use rashomon_nemesis::{Fault, FaultKind, FaultKinds, FaultPlan, ParseError, Schedule};
use rashomon_systems::UnknownSystem;

use crate::exit::Exit;

/// The most nodes that any system can have.
const NODES_MAX: u16 = 100;

/// A system that was chosen by its name.
#[derive(Clone)]
pub(super) struct Chosen(pub(super) Arc<dyn System>);

impl Chosen {
    /// What it can do on as many nodes as are asked for, or on its usual number.
    pub(super) fn on(&self, asked: Option<u16>) -> Result<(u16, Profile), String> {
        let (range, usual) = self.0.nodes();
        let nodes = asked.unwrap_or(usual);
        if !range.contains(&nodes) {
            let (least, most) = range.into_inner();
            let can = if least == most { format!("{least}") } else { format!("{least} to {most}") };
            return Err(format!("--nodes {nodes}: {self} runs on {can}"));
        }
        let profile = self.0.profile(nodes);
        profile.map(|profile| (nodes, profile)).map_err(|error| format!("--nodes: {error}"))
    }

    /// Goes on in a sandbox if its nodes get hosts of their own. Gives how the command ended that was run
    /// there; `None` if this is the place to run it. Who is root stays so where nodes need disks.
    pub(super) fn enter_sandbox(&self, needs_disks: bool) -> Option<Exit> {
        #[cfg(target_os = "linux")]
        if self.0.needs_hosts() {
            return super::sandbox::enter(needs_disks);
        }
        None
    }

    /// The same system with another client program, if a file describes it.
    pub(super) fn with_client(&self, command: &str) -> Result<Self, Box<dyn std::error::Error>> {
        let name = self.0.name();
        let (file, _) = name.split_once(':').unwrap_or((&name, ""));
        if !file.ends_with(".toml") {
            let how = "name a file with --store, such as store.toml";
            return Err(format!("--client: {name} has clients of its own; {how}").into());
        }
        Ok(self.with(&format!("client='{command}'"))?)
    }

    /// The same system with one more setting.
    pub(super) fn with(&self, setting: &str) -> Result<Self, UnknownSystem> {
        let name = self.0.name();
        let mark = if name.contains(':') { ',' } else { ':' };
        format!("{name}{mark}{setting}").parse()
    }

    /// Checks that a bug can be planted, if one is asked for.
    pub(super) fn check_bug(&self, bug: Option<&str>) -> Result<(), String> {
        bug.map_or(Ok(()), |bug| self.0.check_bug(bug)).map_err(|error| {
            let see = if error.0.ends_with('?') { " See" } else { "; see" };
            format!("--bug: {error}{see} `rashomon list bugs`")
        })
    }
}

impl fmt::Debug for Chosen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl fmt::Display for Chosen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.name())
    }
}

impl FromStr for Chosen {
    type Err = UnknownSystem;

    fn from_str(text: &str) -> Result<Self, UnknownSystem> {
        rashomon_systems::find(text).map(Chosen)
    }
}

/// Reads the name of a workload.
pub(super) fn workload() -> impl TypedValueParser<Value = WorkloadName> {
    // Those that only nodes of Maelstrom have are understood, and not offered.
    let hidden = OF_MAELSTROM.iter().map(|it| PossibleValue::new(it.name).hide(true));
    let names = WorkloadName::names().into_iter().map(PossibleValue::new).chain(hidden);
    let names = PossibleValuesParser::new(names);
    names.try_map(|name| name.parse::<WorkloadName>())
}

/// Reads a number of nodes.
pub(super) fn count(text: &str) -> Result<u16, String> {
    let count = text.parse().ok().filter(|count| (1..=NODES_MAX).contains(count));
    count.ok_or_else(|| format!("it must be a number from 1 to {NODES_MAX}"))
}

/// The kinds of fault of a live run that are asked for, or those that suit the system: partitions, or
/// kills where there is nothing to part. Of `all`, those are left out that it cannot have; they come second.
pub(super) fn faults(
    profile: &Profile,
    asked: Option<FaultKinds>,
) -> Result<(FaultKinds, FaultKinds), String> {
    let Some(asked) = asked else {
        let usual = [FaultKind::Partition, FaultKind::Kill];
        let first = usual.into_iter().find(|kind| profile.faults.0.contains(kind));
        return Ok((FaultKinds(first.into_iter().collect()), FaultKinds::default()));
    };
    let (can, cannot) = profile.split_faults(&asked);
    if !cannot.0.is_empty() && asked.0.len() < FaultKind::ALL.len() {
        let (name, possible) = (&profile.name, &profile.faults);
        return Err(format!("--nemesis {cannot}: {name} cannot have that; it can have {possible}"));
    }
    Ok((can, cannot))
}

/// Reads a schedule: its steps, or the name of a file that has them.
pub(super) fn schedule(text: &str) -> Result<Schedule, String> {
    if ["at ", "every ", "seed "].iter().any(|word| text.trim_start().starts_with(word)) {
        return text.parse().map_err(|error: ParseError| error.to_string());
    }
    let steps = std::fs::read_to_string(text).map_err(|error| {
        format!("cannot read the file {text}: {error}; steps begin with `at`, as in `at 2s heal`")
    })?;
    steps.parse().map_err(|error: ParseError| format!("{text}: {error}"))
}

/// Checks that the faults of a plan can strike so many nodes of a system within a time.
pub(super) fn check_faults(
    faults: &FaultPlan,
    profile: &Profile,
    nodes: u16,
    time_limit: Duration,
) -> Result<(), String> {
    match faults {
        FaultPlan::Given(schedule) => check_schedule(schedule, profile, nodes, time_limit),
        FaultPlan::Drawn { .. } => profile.check_faults(faults).map_err(|error| error.to_string()),
    }
}

/// Checks that a schedule can strike so many nodes of a system within a time. Faults of processes and disks
/// that the system cannot have are skipped when their time comes.
pub(super) fn check_schedule(
    schedule: &Schedule,
    profile: &Profile,
    nodes: u16,
    time_limit: Duration,
) -> Result<(), String> {
    schedule.check(nodes).map_err(|error| format!("--schedule: {error}"))?;
    for step in schedule.steps() {
        if step.at > time_limit {
            return Err(format!("--schedule: `{step}` is after the time limit"));
        }
        let can = match step.fault {
            Fault::Transfer(_) => profile.hands_over || profile.changes_members,
            _ => !step.fault.is_order() || profile.changes_members,
        };
        if !can {
            let name = &profile.name;
            return Err(format!("--schedule: `{step}`: members of {name} never change"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn on(store: &str, nodes: Option<u16>) -> Result<(u16, Profile), String> {
        store.parse::<Chosen>().expect(store).on(nodes)
    }

    #[test]
    fn a_store_of_one_node_has_one_node_and_no_partitions() {
        let nodes = |store, asked| on(store, asked).map(|(nodes, _)| nodes);
        assert_eq!(nodes("raft", None), Ok(5));
        assert_eq!(nodes("raft", Some(3)), Ok(3));
        assert_eq!(nodes("single", None), Ok(1));
        assert!(nodes("single", Some(3)).is_err() && nodes("eventual:r=4", Some(3)).is_err());
        let kinds = |store, asked: Option<&str>| {
            let (_, profile) = on(store, None).expect("it can run");
            let asked = asked.map(|text| text.parse().expect("kinds of fault"));
            faults(&profile, asked).map(|(kinds, _)| kinds.to_string())
        };
        assert_eq!(kinds("raft", None), Ok("partition".into()));
        assert_eq!(kinds("single", None), Ok("kill".into()));
        assert_eq!(kinds("single", Some("none")), Ok("none".into()));
        assert_eq!(kinds("single", Some("all")), Ok("kill,pause,clock,disk,restart,cpu".into()));
        assert!(kinds("single", Some("partition,kill")).is_err());
        assert!(kinds("single", Some("kill,membership")).is_err());
    }

    #[test]
    fn a_schedule_asks_for_nothing_that_a_system_cannot_do() {
        let check = |store: &str, steps: &str| {
            let (nodes, profile) = on(store, None).expect("it can run");
            let schedule = schedule(steps).expect("a schedule");
            check_schedule(&schedule, &profile, nodes, Duration::from_secs(5))
        };
        assert_eq!(check("raft", "at 2s add"), Ok(()));
        assert!(check("eventual", "at 2s add").unwrap_err().contains("never change"));
        assert!(check("raft", "at 9s heal").unwrap_err().contains("time limit"));
        assert!(check("raft", "at 2s kill n9").is_err());
    }
}
