//! Expands a campaign's options into jobs.

use std::path::Path;

use rashomon_harness::campaign::{Cell, Loaded, Part};
use rashomon_harness::plan::{self, Nemesis, Plan, Request};
use rashomon_harness::workload;
use rashomon_nemesis::FaultPlan;
use rashomon_simulator::WALK;
use rashomon_systems::NO_NODES;

use super::{CampaignArguments, Failure};
use crate::campaign_runner::jobs::{
    ALL_FAULTS, Job, JobKind, Rejected, build_live_run_plan, has_all_faults_instead_of_walk,
    needs_disks, skip_rejected,
};
use crate::cli::shared::system::{self, SelectedStore};
use crate::cli::sim::SettingsArguments;
use crate::exit::Exit;

/// Re-executes the command in a sandbox if the nodes of any of `jobs` need network namespaces, and
/// returns its exit code. Returns `None` if this process should run the jobs.
pub(super) fn enter_sandbox(jobs: &[Job]) -> Option<Exit> {
    let (mut stores, mut has_disks) = (Vec::new(), false);
    for job in jobs {
        if let JobKind::Live(store, request) = &job.work
            && store.needs_hosts()
        {
            stores.push(&**store);
            has_disks |= needs_disks(request);
        }
    }
    system::enter_sandbox(&stores, has_disks)
}

/// Returns the requested jobs, and notes on how they differ from what the user may expect. A
/// combination that a store does not support is skipped, but it is an error if a named store or
/// workload has no job at all.
pub(super) fn expand_jobs(
    arguments: &CampaignArguments,
) -> Result<(Vec<Job>, Vec<String>), Failure> {
    let or_default = |list: &[String], default: &str| match list {
        [] => vec![default.to_owned()],
        list => list.to_vec(),
    };
    let is_all = arguments.workload.iter().any(|name| name == "all");
    let workloads = |store: &SelectedStore| {
        let own = store.0.own_workloads();
        let built_in = workload::ALL
            .iter()
            .map(|it| it.name)
            .filter(|name| own.iter().all(|it| it.name != *name));
        let supported = || {
            let (_, profile) = store.nodes_and_profile(arguments.size.nodes).ok()?;
            profile.workload(None).ok()
        };
        let default = own.first().copied().or_else(supported).unwrap_or_default();
        let named = rejoin_workload_options(&arguments.workload);
        if arguments.commands.is_given() {
            let workloads = arguments.commands.workloads(&*store.0, &named)?;
            return Ok(workloads.iter().map(ToString::to_string).collect());
        }
        Ok::<_, Failure>(match is_all {
            true => own.iter().map(|it| it.name).chain(built_in).map(str::to_owned).collect(),
            false => or_default(&named, default.name),
        })
    };
    let mut notes = Vec::new();
    let faults: Vec<Option<&str>> = match &*arguments.nemesis {
        [] => vec![default_faults(arguments, &mut notes)],
        list => list.iter().map(|kinds| Some(kinds.as_str())).collect(),
    };
    let (mut jobs, mut rejected) = (Vec::new(), Vec::new());
    let default_store = if arguments.commands.has_commands() { NO_NODES } else { "raft" };
    let stores = or_default(&arguments.store, default_store);
    for (store, bug) in pair_stores_with_bugs(&stores, &arguments.bug, &mut notes)? {
        store.check_settings(arguments.out.as_deref())?;
        for workload in &workloads(&store)? {
            for faults in &faults {
                match build_job(arguments, &store, bug.as_deref(), workload, *faults) {
                    Ok(job) => jobs.push(job),
                    Err(error) => rejected.push(Rejected {
                        store: store.to_string(),
                        workload: workload.clone(),
                        error,
                    }),
                }
            }
        }
    }
    notes.extend(skip_rejected(&jobs, rejected, is_all)?);
    Ok((jobs, notes))
}

/// Returns the faults of a campaign without `--nemesis`, or `None` for the default of `rashomon test`
/// or `rashomon sim`. A stored campaign keeps its faults.
fn default_faults(arguments: &CampaignArguments, notes: &mut Vec<String>) -> Option<&'static str> {
    let size = &arguments.size;
    if !arguments.sim || size.schedule.is_some() || size.nemesis_interval.is_some() {
        return None;
    }
    let has_all_faults = |directory: &&Path| has_all_faults_instead_of_walk(directory);
    if let Some(out) = arguments.out.as_deref().filter(has_all_faults) {
        notes.push(format!(
            "note: continuing with --nemesis {ALL_FAULTS}, the faults of the campaign in {}",
            out.display()
        ));
        return Some(ALL_FAULTS);
    }
    if let Some(earlier) = arguments.summary_options.against.as_deref().filter(has_all_faults) {
        notes.push(format!(
            "note: the campaign in {} has other faults, so this one cannot show that a violation is \
             gone; to repeat its faults, add --nemesis {ALL_FAULTS}",
            earlier.display()
        ));
    }
    Some(WALK)
}

fn build_job(
    arguments: &CampaignArguments,
    store: &SelectedStore,
    bug: Option<&str>,
    workload: &str,
    faults: Option<&str>,
) -> Result<Job, Failure> {
    let mut numbered_command = None;
    let (work, command, default) = if arguments.sim {
        let faults = faults.unwrap_or(ALL_FAULTS);
        let settings =
            SettingsArguments::of_campaign(store, bug, workload, faults, &arguments.size)?;
        let command = settings.command(0);
        (JobKind::Sim(Box::new(settings)), command, ALL_FAULTS.to_owned())
    } else {
        let (mut request, size) = (Request::default(), &arguments.size);
        request.bug = bug.map(str::to_owned);
        request.workload = Some(plan::workload(&*store.0, workload)?);
        let schedule = size.schedule.as_ref().map(|steps| steps.for_store(store)).transpose()?;
        request.nemesis =
            faults.map(str::parse).transpose()?.or(schedule.clone().map(Nemesis::Schedule));
        request.nemesis_interval = size.nemesis_interval;
        request.nodes = size.nodes;
        request.concurrency = size.concurrency.unwrap_or(request.default_concurrency(&*store.0));
        request.rate = size.rate.unwrap_or(request.rate);
        request.time_limit = size.time_limit.unwrap_or(request.time_limit);
        request.operation_timeout = size.operation_timeout;
        request.expect.clone_from(&arguments.expect);
        let plan = build_live_run_plan(&*store.0, &request, 0)?;
        numbered_command = schedule
            .filter(|_| faults.is_none())
            .map(|schedule| Plan { faults: FaultPlan::Given(schedule), ..plan.clone() }.command());
        let work = JobKind::Live(store.0.clone(), Box::new(request));
        (work, plan.command(), plan.faults.kinds().to_string())
    };
    let default = if arguments.size.schedule.is_some() { "schedule".to_owned() } else { default };
    let cell = Cell {
        store: store.to_string(),
        bug: bug.map(str::to_owned),
        workload: workload.to_owned(),
        faults: faults.map_or(default, str::to_owned),
    };
    // Plans must be equal to be resumed or merged, and stored ones may have numbers for named nodes.
    // A shard cannot see the other shards' plans, so it always has numbers.
    let is_sharded = arguments.shard.is_some_and(|shard| shard.count > 1);
    let is_stored = |part: &Part| {
        let stored = arguments.out.as_deref().and_then(|out| Loaded::plan_in(out).ok());
        stored.is_some_and(|stored| stored.parts.contains(part))
    };
    let numbered = numbered_command.map(|command| Part { cell: cell.clone(), command });
    let numbered = numbered.filter(|part| is_sharded || is_stored(part));
    Ok(Job { part: numbered.unwrap_or(Part { cell, command }), work })
}

/// Pairs each store with every bug in `bugs` that can be planted in it, or with `None` if there is
/// no such bug: the store may be meant as a control. Adds a note for each store that lacks a bug.
fn pair_stores_with_bugs(
    stores: &[String],
    bugs: &[String],
    notes: &mut Vec<String>,
) -> Result<Vec<(SelectedStore, Option<String>)>, Failure> {
    let mut systems = Vec::new();
    for text in stores.iter().flat_map(|list| split_stores(list)) {
        let store: SelectedStore = text.parse()?;
        let (supported, lacking): (Vec<String>, Vec<String>) =
            bugs.iter().cloned().partition(|bug| store.check_bug(Some(bug)).is_ok());
        if !lacking.is_empty() {
            let planted = match &*supported {
                [] => "without a planted bug".to_owned(),
                bugs => format!("only with {}", bugs.join(" and ")),
            };
            let lacking = lacking.join(" or ");
            notes.push(format!("note: {store} has no bug {lacking}, so it runs {planted}"));
        }
        let supported: Vec<Option<String>> = supported.into_iter().map(Some).collect();
        let all = if supported.is_empty() { vec![None] } else { supported };
        systems.extend(all.into_iter().map(|bug| (store.clone(), bug)));
    }
    let is_planted = |bug: &&String| systems.iter().any(|(_, it)| it.as_ref() == Some(*bug));
    if let Some(bug) = bugs.iter().find(|bug| !is_planted(bug)) {
        let (store, _) = systems.first().ok_or("name a store with --store")?;
        store.check_bug(Some(bug))?;
    }
    Ok(systems)
}

/// Rejoins each workload with its comma-separated options, which the argument parser split into
/// separate items.
fn rejoin_workload_options(parts: &[String]) -> Vec<String> {
    let mut workloads: Vec<String> = Vec::new();
    for part in parts {
        match workloads.last_mut() {
            // A command may contain anything.
            Some(last)
                if last.starts_with("commands:") && !part.starts_with("commands:")
                    || part.contains('=') && !part.contains(':') =>
            {
                *last += &format!(",{part}");
            }
            _ => workloads.push(part.clone()),
        }
    }
    workloads
}

/// Splits a comma-separated list of stores. Store settings also contain commas, so an item that is
/// not a store name belongs to the preceding store.
fn split_stores(list: &str) -> Vec<String> {
    let mut stores: Vec<String> = Vec::new();
    for part in list.split(',') {
        let name = part.split(':').next().unwrap_or_default();
        let is_store = rashomon_systems::ALL.iter().any(|it| it.name == name)
            || rashomon_systems::omitted().any(|it| it == name)
            || rashomon_systems::is_store_file(name);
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

    fn expand(words: &str) -> Result<(Vec<Job>, Vec<String>), String> {
        let words = ["campaign", "--sim"].into_iter().chain(words.split_whitespace());
        let command = parse(words.map(str::to_owned)).map_err(|error| first_line(&error))?;
        let Command::Campaign(arguments) = command else {
            panic!("expected the campaign command");
        };
        expand_jobs(&arguments).map_err(|error| error.to_string())
    }

    fn job_names(words: &str) -> Result<Vec<String>, String> {
        let describe = |job: Job| {
            let cell = job.part.cell;
            format!("{} {} {}", cell.system(), cell.workload, cell.faults)
        };
        let (jobs, _) = expand(words)?;
        Ok(jobs.into_iter().map(describe).collect())
    }

    #[test]
    fn store_list_keeps_commas_inside_settings() {
        let all = "raft,eventual:siblings,r=2,w=2,sessions,paxos";
        assert_eq!(split_stores(all), ["raft", "eventual:siblings,r=2,w=2,sessions", "paxos"]);
        assert_eq!(split_stores("raft,rfat"), ["raft", "rfat"]);
    }

    #[test]
    fn every_supported_combination_gets_a_job() {
        assert_eq!(job_names(""), Ok(vec!["raft register walk".into()]));
        let two =
            job_names("--store raft,single --workload set --nemesis kill --nemesis partition,kill");
        assert_eq!(two.map(|jobs| jobs.len()), Ok(3), "a single node has no partitions");
        let bugs =
            job_names("--store raft,paxos --bug stale-read").expect("raft supports this bug");
        assert_eq!(bugs, ["raft with stale-read register walk", "paxos register walk"]);
        let all = job_names("--store raft,eventual --workload all")
            .expect("each store supports a workload");
        assert!(
            all.contains(&"raft bank walk".into()) && !all.contains(&"eventual bank walk".into())
        );
    }

    #[test]
    fn the_walk_is_the_default_only_if_no_option_sets_the_faults() {
        for (words, faults, option) in [
            ("", "walk", "--nemesis walk "),
            ("--store single --workload any", "walk", "--nemesis walk "),
            ("--nemesis all", "all", "--nemesis all "),
            ("--nemesis-interval 1s", "all", "--nemesis-interval 1s "),
        ] {
            let (jobs, _) = expand(words).expect(words);
            let Part { cell, command } = &jobs[0].part;
            assert_eq!(cell.faults, faults, "{words}");
            assert!(command.contains(option), "{command}");
        }
    }

    #[test]
    fn a_store_that_lacks_a_bug_is_named() {
        let notes = |words: &str| expand(words).expect(words).1;
        assert_eq!(notes("--store raft,raft:reads=lease --bug stale-read"), [""; 0]);
        assert_eq!(
            notes("--store raft,paxos,single --bug stale-read,second-vote,cache-kept"),
            [
                "note: raft has no bug cache-kept, so it runs only with stale-read and second-vote",
                "note: paxos has no bug stale-read or second-vote, so it runs only with cache-kept",
                "note: single has no bug stale-read or second-vote or cache-kept, so it runs without \
                 a planted bug",
            ]
        );
    }

    #[test]
    fn unknown_or_unsupported_options_are_rejected() {
        for (words, error) in [
            ("--store raft,eventual --workload register,bank --rate x", "'x'"),
            ("--store eventual --workload bank", "bank"),
            ("--store raft --workload regster", "regster"),
            ("--store rfat", "rfat"),
            ("--nemesis walk --nemesis-interval 2s", "remove --nemesis-interval"),
            ("--nemesis walk,kill", "`walk` stands alone"),
            ("--store raft --bug no-such-bug", "no-such-bug"),
            ("--store raft --bug count-forgotten", "use --store eventual"),
        ] {
            let rejected = job_names(words).expect_err(words);
            assert!(rejected.contains(error), "{words}: {rejected}");
        }
    }
}
