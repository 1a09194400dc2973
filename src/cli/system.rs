//! Which system is to be tested, on how many nodes, under which faults: what several commands ask for.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use rashomon_harness::plan;
use rashomon_harness::system::{Profile, System, Unsuitable};
use rashomon_harness::workload::{OF_MAELSTROM, WorkloadName};
use rashomon_nemesis::{ParseError, Schedule};
use rashomon_stores::raft::{Election, ReadMode};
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
        plan::profile(&*self.0, asked).map_err(|error| error.0)
    }

    /// Goes on in a sandbox if its nodes get hosts of their own. Gives how the command ended that was run
    /// there; `None` if this is the place to run it. Who is root stays so where nodes need disks.
    pub(super) fn enter_sandbox(&self, needs_disks: bool) -> Option<Exit> {
        #[cfg(target_os = "linux")]
        if self.0.needs_hosts() {
            if let Err(error) = self.0.prepare() {
                super::complain(&error, None);
                return Some(Exit::Infrastructure);
            }
            return super::sandbox::enter(needs_disks);
        }
        None
    }

    /// The same system with another client program, if a file describes it.
    pub(super) fn with_client(&self, command: &str) -> Result<Self, Box<dyn std::error::Error>> {
        let name = self.0.name();
        let (file, _) = name.split_once(':').unwrap_or((&name, ""));
        if !rashomon_harness::text_file::is_toml(file) {
            let how = "name a file with --store, such as store.toml";
            return Err(format!("--client: {name} has clients of its own; {how}").into());
        }
        if command.contains(['"', '\'', '\\']) {
            let how = "put the command into a script, or into the store file as `client`";
            return Err(format!("--client cannot have quotes or backslashes; {how}").into());
        }
        Ok(self.with(&format!("client='{command}'"))?)
    }

    /// The same system with one more setting.
    pub(super) fn with(&self, setting: &str) -> Result<Self, UnknownSystem> {
        let name = self.0.name();
        let mark = if name.contains(':') { ',' } else { ':' };
        format!("{name}{mark}{setting}").parse()
    }

    /// Returns the system with the settings that the deprecated flags `--reads` and `--election` stand for.
    pub(super) fn with_raft_options(
        &self,
        reads: Option<ReadMode>,
        election: Option<Election>,
    ) -> Result<Self, String> {
        // The default was accepted for every store.
        let reads = reads.filter(|mode| *mode != ReadMode::default());
        let reads = reads.map(|mode| ("reads", mode.to_string()));
        let election = election.map(|range| ("election", range.to_string()));
        reads.into_iter().chain(election).try_fold(self.clone(), |store, (name, value)| {
            if self.0.name().contains(&format!("{name}=")) {
                return Err(format!(
                    "--{name}: {self} has that setting already; remove one of them"
                ));
            }
            store.with(&format!("{name}={value}")).map_err(|error| format!("--{name}: {error}"))
        })
    }

    /// Checks that a bug can be planted, if one is asked for.
    pub(super) fn check_bug(&self, bug: Option<&str>) -> Result<(), String> {
        plan::check_bug(&*self.0, bug).map_err(|error| error.0)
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

/// The steps of `--schedule`.
#[derive(Clone, Debug)]
pub(super) enum Steps {
    Read(Schedule),
    /// Their text, which names roles, and so can be read only for a store.
    WithRoles(String),
}

impl Steps {
    /// Returns the schedule for `store`.
    pub(super) fn of(&self, store: &Chosen) -> Result<Schedule, Unsuitable> {
        match self {
            Steps::Read(schedule) => Ok(schedule.clone()),
            Steps::WithRoles(text) => plan::expand_roles(text, &*store.0)?
                .parse()
                .map_err(|error: ParseError| Unsuitable(format!("--schedule: {error}"))),
        }
    }
}

/// Reads the steps of a live run, or the name of a file that has them.
pub(super) fn steps(text: &str) -> Result<Steps, String> {
    let steps = steps_text(text)?;
    match plan::names_roles(&steps) {
        true => Ok(Steps::WithRoles(steps)),
        false => parse_steps(&steps, text).map(Steps::Read),
    }
}

/// Like [`steps`], for stores without roles.
pub(super) fn schedule(text: &str) -> Result<Schedule, String> {
    parse_steps(&steps_text(text)?, text)
}

/// Returns `text` if it is a schedule, and else the contents of the file that it names.
fn steps_text(text: &str) -> Result<String, String> {
    let words = ["at ", "every ", "list ", "seed ", "space ", "when "];
    if words.iter().any(|word| text.trim_start().starts_with(word)) {
        return Ok(text.to_owned());
    }
    rashomon_harness::text_file::read(text.as_ref()).map_err(|error| {
        format!("cannot read the file {text}: {error}; steps begin with `at`, as in `at 2s heal`")
    })
}

fn parse_steps(steps: &str, argument: &str) -> Result<Schedule, String> {
    let file = if steps == argument { String::new() } else { format!("{argument}: ") };
    steps.parse().map_err(|error: ParseError| format!("{file}{error}"))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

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
            let mut request = plan::Request::default();
            request.nemesis = asked.map(|text| text.parse().expect("kinds of fault"));
            let system = rashomon_systems::find(store).expect(store);
            request.plan(&*system).map(|plan| plan.faults.kinds().to_string())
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
            plan::check_schedule(&schedule, &profile, nodes, Duration::from_secs(5))
                .map_err(|error| error.0)
        };
        assert_eq!(check("raft", "at 2s add"), Ok(()));
        assert!(check("eventual", "at 2s add").unwrap_err().contains("never change"));
        assert!(check("raft", "at 9s heal").unwrap_err().contains("time limit"));
        assert!(check("raft", "at 2s kill n9").is_err());
    }
}
