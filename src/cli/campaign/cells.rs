//! What a campaign runs: every store with every workload and kinds of fault that it can have. Each is a
//! `rashomon test` or `rashomon sim` as somebody would type it, with every seed.

use rashomon_harness::campaign::{Cell, Part};
use rashomon_harness::plan::{self, Nemesis, Plan, Request};
use rashomon_harness::workload;
use rashomon_simulator::Settings;

use super::{CampaignArguments, Failure};
use crate::cli::hunt::Hunter;
use crate::cli::sim::SettingsArguments;
use crate::cli::system::Chosen;
use crate::exit::Exit;

/// What is run with every seed.
#[derive(Debug)]
pub(in crate::cli) struct Job {
    /// Its place in the plan.
    pub(in crate::cli) part: Part,
    /// How it is run.
    pub(in crate::cli) work: Work,
}

/// How a run is made.
#[derive(Debug)]
pub(in crate::cli) enum Work {
    /// Simulated.
    Sim(Box<Settings>),
    /// With real processes.
    Live(Chosen, Box<Request>),
    /// With real processes, and settings that a hunt chooses for each seed.
    Hunt(Box<Hunter>),
}

impl Job {
    /// Goes on in a sandbox if the nodes get hosts of their own.
    pub(super) fn enter_sandbox(&self) -> Option<Exit> {
        match &self.work {
            Work::Live(store, _) => store.enter_sandbox(false),
            Work::Sim(_) | Work::Hunt(_) => None,
        }
    }
}

/// The plan of a live run.
pub(super) fn live_plan(store: &Chosen, request: &Request, seed: u64) -> Result<Plan, Failure> {
    let mut request = request.clone();
    request.seed = Some(seed);
    Ok(request.plan(&*store.0)?)
}

/// All that is asked for, and why some of it is left out. What a store cannot have is left out as long as every
/// store and workload that was named is run at all.
pub(super) fn jobs(arguments: &CampaignArguments) -> Result<(Vec<Job>, Vec<String>), Failure> {
    let given = |list: &[String], usual: &str| match list {
        [] => vec![usual.to_owned()],
        list => list.to_vec(),
    };
    let is_all = arguments.workload.iter().any(|name| name == "all");
    let workloads = |store: &Chosen| {
        let own = store.0.own_workloads();
        let built_in = workload::ALL
            .iter()
            .map(|it| it.name)
            .filter(|name| own.iter().all(|it| it.name != *name));
        match is_all {
            true => own.iter().map(|it| it.name).chain(built_in).map(str::to_owned).collect(),
            false => given(
                &with_options(&arguments.workload),
                own.first().map_or("register", |it| it.name),
            ),
        }
    };
    let faults: Vec<Option<&str>> = match &*arguments.nemesis {
        [] => vec![None],
        list => list.iter().map(|kinds| Some(kinds.as_str())).collect(),
    };
    let (mut jobs, mut refused): (Vec<Job>, Vec<(String, String, Failure)>) = Default::default();
    for (store, bug) in systems(&given(&arguments.store, "raft"), &arguments.bug)? {
        for workload in &workloads(&store) {
            for faults in &faults {
                match job(arguments, &store, bug.as_deref(), workload, *faults) {
                    Ok(job) => jobs.push(job),
                    Err(error) => refused.push((store.to_string(), workload.clone(), error)),
                }
            }
        }
    }
    let is_run = |store: &str, workload: &str| {
        let mut cells = jobs.iter().map(|job| &job.part.cell);
        cells.clone().any(|cell| cell.store == store)
            && (is_all || cells.any(|cell| cell.workload == workload))
    };
    let never = refused.iter().position(|(store, workload, _)| !is_run(store, workload));
    match never {
        Some(place) => Err(refused.swap_remove(place).2),
        None if is_all => Ok((jobs, Vec::new())),
        None => {
            let why = |(store, workload, error): (String, String, Failure)| {
                format!("left out: {store} with {workload}: {error}")
            };
            Ok((jobs, refused.into_iter().map(why).collect()))
        }
    }
}

fn job(
    arguments: &CampaignArguments,
    store: &Chosen,
    bug: Option<&str>,
    workload: &str,
    faults: Option<&str>,
) -> Result<Job, Failure> {
    let (work, command, usual) = if arguments.sim {
        let settings =
            SettingsArguments::of_campaign(store, bug, workload, faults, &arguments.size)?;
        let command = settings.command(0);
        (Work::Sim(Box::new(settings)), command, "all".to_owned())
    } else {
        let (mut request, size) = (Request::default(), &arguments.size);
        request.bug = bug.map(str::to_owned);
        request.workload = Some(plan::workload(&*store.0, workload)?);
        let schedule =
            size.schedule.as_ref().map(|steps| steps.of(store)).transpose()?.map(Nemesis::Schedule);
        request.nemesis = faults.map(str::parse).transpose()?.or(schedule);
        request.nodes = size.nodes;
        request.concurrency = size.concurrency.unwrap_or(request.concurrency);
        request.rate = size.rate.unwrap_or(request.rate);
        request.time_limit = size.time_limit.unwrap_or(request.time_limit);
        request.expect.clone_from(&arguments.expect);
        let plan = live_plan(store, &request, 0)?;
        let work = Work::Live(store.clone(), Box::new(request));
        (work, plan.command(), plan.faults.kinds().to_string())
    };
    let usual = if arguments.size.schedule.is_some() { "schedule".to_owned() } else { usual };
    let cell = Cell {
        store: store.to_string(),
        bug: bug.map(str::to_owned),
        workload: workload.to_owned(),
        faults: faults.map_or(usual, str::to_owned),
    };
    Ok(Job { part: Part { cell, command }, work })
}

/// Every store, once for each bug that can be planted in it, or as it is if there is none.
fn systems(stores: &[String], bugs: &[String]) -> Result<Vec<(Chosen, Option<String>)>, Failure> {
    let mut systems = Vec::new();
    for text in stores.iter().flat_map(|list| split(list)) {
        let store: Chosen = text.parse()?;
        let fitting = bugs.iter().filter(|bug| store.check_bug(Some(bug)).is_ok());
        let fitting: Vec<Option<String>> = fitting.cloned().map(Some).collect();
        let all = if fitting.is_empty() { vec![None] } else { fitting };
        systems.extend(all.into_iter().map(|bug| (store.clone(), bug)));
    }
    let is_planted = |bug: &&String| systems.iter().any(|(_, it)| it.as_ref() == Some(*bug));
    if let Some(bug) = bugs.iter().find(|bug| !is_planted(bug)) {
        let (store, _) = systems.first().ok_or("name a store with --store")?;
        store.check_bug(Some(bug))?;
    }
    Ok(systems)
}

/// Joins the options of workloads, which were split at their commas, to their workloads again.
fn with_options(parts: &[String]) -> Vec<String> {
    let mut workloads: Vec<String> = Vec::new();
    for part in parts {
        match workloads.last_mut() {
            Some(last) if part.contains('=') && !part.contains(':') => *last += &format!(",{part}"),
            _ => workloads.push(part.clone()),
        }
    }
    workloads
}

/// Stores with commas between them, some of which may have settings with commas: what is no store belongs to
/// the one before.
fn split(list: &str) -> Vec<String> {
    let mut stores: Vec<String> = Vec::new();
    for part in list.split(',') {
        let name = part.split(':').next().unwrap_or_default();
        let is_store = rashomon_systems::ALL.iter().any(|it| it.name == name)
            || rashomon_systems::omitted().any(|it| it == name)
            || rashomon_harness::text_file::is_toml(name);
        match stores.last_mut() {
            Some(last) if !is_store && last.contains(':') => *last += &format!(",{part}"),
            _ => stores.push(part.to_owned()),
        }
    }
    stores
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::{Command, first_line, parse};

    fn asked(words: &str) -> Result<Vec<String>, String> {
        let words = ["campaign", "--sim"].into_iter().chain(words.split_whitespace());
        let command = parse(words.map(str::to_owned)).map_err(|error| first_line(&error))?;
        let Command::Campaign(arguments) = command else {
            panic!("it is a campaign");
        };
        let told = |job: Job| {
            let cell = job.part.cell;
            format!("{} {} {}", cell.system(), cell.workload, cell.faults)
        };
        let (jobs, _) = jobs(&arguments).map_err(|error| error.to_string())?;
        Ok(jobs.into_iter().map(told).collect())
    }

    #[test]
    fn stores_have_commas_between_them_and_in_their_settings() {
        let all = "raft,eventual:siblings,r=2,w=2,sessions,paxos";
        assert_eq!(split(all), ["raft", "eventual:siblings,r=2,w=2,sessions", "paxos"]);
        assert_eq!(split("raft,rfat"), ["raft", "rfat"]);
    }

    #[test]
    fn all_that_can_be_run_is_run() {
        assert_eq!(asked(""), Ok(vec!["raft register all".into()]));
        let two =
            asked("--store raft,single --workload set --nemesis kill --nemesis partition,kill");
        assert_eq!(two.map(|jobs| jobs.len()), Ok(3), "a single node has no partitions");
        let bugs = asked("--store raft,paxos --bug stale-read").expect("raft has it");
        assert_eq!(bugs, ["raft with stale-read register all", "paxos register all"]);
        let all = asked("--store raft,eventual --workload all").expect("each has some");
        assert!(
            all.contains(&"raft bank all".into()) && !all.contains(&"eventual bank all".into())
        );
    }

    #[test]
    fn what_is_never_run_is_a_mistake() {
        for (words, error) in [
            ("--store raft,eventual --workload register,bank --rate x", "'x'"),
            ("--store eventual --workload bank", "bank"),
            ("--store raft --workload regster", "regster"),
            ("--store rfat", "rfat"),
            ("--store raft --bug no-such-bug", "no-such-bug"),
        ] {
            let refused = asked(words).expect_err(words);
            assert!(refused.contains(error), "{words}: {refused}");
        }
    }
}
