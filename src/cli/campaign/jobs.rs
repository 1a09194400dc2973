//! Expands a campaign's options into jobs.

use std::path::Path;

use rashomon_campaign::internal::runner::jobs::{
    ALL_FAULTS, Job, JobKind, NO_FAULTS, Rejected, SCHEDULE, build_live_run_plan,
    has_all_faults_by_default, name_of_faults, needs_disks, skip_rejected,
};
use rashomon_harness::internal::planning::request::Nemesis;
use rashomon_harness::plan::Plan;
use rashomon_nemesis::FaultPlan;
use rashomon_search::campaign::log::Loaded;
use rashomon_search::campaign::plan::Part;
use rashomon_search::triage::record::Cell;
use rashomon_simulator::internal::scenario::walk::WALK;

use super::CampaignArguments;
use crate::cli::run_options::RunOptions;
use crate::cli::shared::system::{self, SelectedStore};
use crate::exit::Exit;
use crate::simulated_runs::Simulated;

/// Re-executes the command in a sandbox if the nodes of any of `jobs` need network namespaces, and
/// returns its exit code. Returns `None` if this process should run the jobs.
pub(super) fn enter_sandbox(jobs: &[Job], out: &Path) -> Option<Exit> {
    let (mut stores, mut has_disks) = (Vec::new(), false);
    for job in jobs {
        if let JobKind::Live(store, request) = &job.work
            && store.properties().needs_hosts()
        {
            stores.push(&**store);
            has_disks |= needs_disks(request);
        }
    }
    system::enter_sandbox(&stores, has_disks, out)
}

/// Returns the requested jobs, and notes on how they differ from what the user may expect. A
/// combination that a store does not support is skipped, but it is an error if a named store or
/// workload has no job at all.
pub(super) fn expand_jobs(
    arguments: &CampaignArguments,
) -> anyhow::Result<(Vec<Job>, Vec<String>)> {
    let mut options = arguments.options.clone();
    options.split_stores();
    options.plan.workload = options.plan.named_workloads();
    let is_all = options.plan.has_all_workloads();
    let workloads = |store: &SelectedStore| {
        anyhow::Ok(if options.commands.is_given() {
            options.workloads(&*store.0)?.iter().map(ToString::to_string).collect()
        } else {
            options.plan.campaign_workloads(&*store.0)
        })
    };
    let (mut jobs, mut rejected, mut notes) = (Vec::new(), Vec::new(), Vec::new());
    let mut nemeses: Vec<_> =
        options.plan.nemesis.iter().map(|kinds| Some(kinds.as_str())).collect();
    nemeses.resize(nemeses.len().max(1), None);
    let mut simulated = |given: Option<_>| {
        let faults = given.unwrap_or_else(|| default_faults(arguments, &mut notes));
        options.note_added_faults(faults);
        faults
    };
    let faults: Vec<_> =
        nemeses.into_iter().map(|given| (given, options.sim.then(|| simulated(given)))).collect();
    let stores = options.stores()?;
    for (store, bug) in pair_stores_with_bugs(stores, &options.bug, &mut notes)? {
        for workload in &workloads(&store)? {
            for &(given, simulated) in &faults {
                let mut options = options.clone();
                options.bug = bug.iter().cloned().collect();
                options.plan.workload = vec![workload.clone()];
                options.plan.nemesis = given.into_iter().map(str::to_owned).collect();
                options.commands = Default::default();
                let workload = workload.clone();
                match build_job(arguments, &options, &store, simulated) {
                    Ok(job) => jobs.push(job),
                    Err(error) => {
                        rejected.push(Rejected { store: store.to_string(), workload, error });
                    }
                }
            }
        }
    }
    notes.extend(skip_rejected(&jobs, rejected, is_all)?);
    Ok((jobs, notes))
}

/// Returns the faults of a simulated campaign without `--nemesis`. A stored campaign keeps its faults.
fn default_faults(arguments: &CampaignArguments, notes: &mut Vec<String>) -> &'static str {
    if arguments.options.plan.nemesis_interval.is_some() {
        return ALL_FAULTS;
    }
    let has_schedule = arguments.options.plan.schedule.is_some();
    let has_all_faults = |directory: &&Path| has_all_faults_by_default(directory, has_schedule);
    if let Some(out) = arguments.out.as_deref().filter(has_all_faults) {
        notes.push(format!(
            "note: continuing with --nemesis {ALL_FAULTS}, the faults of the campaign in {}",
            out.display()
        ));
        return ALL_FAULTS;
    }
    if let Some(earlier) = arguments.summary_options.against.as_deref().filter(has_all_faults) {
        notes.push(format!(
            "note: the campaign in {} has other faults, so this one cannot show that a violation is \
             gone; to repeat its faults, add --nemesis {ALL_FAULTS}",
            earlier.display()
        ));
    }
    if has_schedule { NO_FAULTS } else { WALK }
}

/// Returns the job for `options`, which have one workload, and at most one bug and set of faults.
fn build_job(
    arguments: &CampaignArguments,
    options: &RunOptions,
    store: &SelectedStore,
    simulated_faults: Option<&str>,
) -> anyhow::Result<Job> {
    let mut numbered_command = None;
    let (command, default, work) = if let Some(faults) = simulated_faults {
        // The canonical name leaves out default settings, and a seed would vary a store that has none.
        let name = Some(store.to_string()).filter(|name| name.contains(':'));
        let store = name.map_or(Ok(store.clone()), |name| name.parse())?;
        let settings = options.search(&store, faults)?;
        let command = settings.command(0);
        let job = Simulated { settings, records_coverage: false };
        (command, faults.to_owned(), JobKind::Sim(Box::new(job)))
    } else {
        let request = options.request(store)?;
        let plan = build_live_run_plan(&*store.0, &request, 0)?;
        if let Some(Nemesis::Schedule(schedule)) = &request.nemesis {
            let faults = FaultPlan::Given(schedule.clone());
            numbered_command = Some(Plan { faults, ..plan.clone() }.command());
        }
        let kinds = name_of_faults(&*store.0, &request, &plan);
        let work = JobKind::Live(store.0.clone(), Box::new(request));
        (plan.command(), kinds, work)
    };
    let faults = match (&options.plan.schedule, options.plan.nemesis.first()) {
        (None, given) => given.cloned().unwrap_or(default),
        // Stored campaigns have this name for a schedule with all other faults.
        (Some(_), _) if arguments.options.plan.nemesis == [ALL_FAULTS] => SCHEDULE.to_owned(),
        (Some(_), Some(kinds)) if kinds != NO_FAULTS => format!("{SCHEDULE},{kinds}"),
        (Some(_), _) => SCHEDULE.to_owned(),
    };
    let bug = options.bug.first().cloned();
    let workload = options.plan.workload.concat();
    let cell = Cell { store: store.to_string(), bug, workload, faults };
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
    stores: Vec<SelectedStore>,
    bugs: &[String],
    notes: &mut Vec<String>,
) -> anyhow::Result<Vec<(SelectedStore, Option<String>)>> {
    let mut systems = Vec::new();
    for store in stores {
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
        systems[0].0.check_bug(Some(bug))?;
    }
    Ok(systems)
}

#[cfg(test)]
mod tests {
    use rashomon_campaign::internal::runner::jobs::Job;
    use rashomon_search::campaign::plan::Part;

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
        let split_stores = |list: &str| {
            let words = ["campaign", "--store", list].map(str::to_owned);
            let Ok(Command::Campaign(mut arguments)) = parse(words) else { panic!("{list}") };
            arguments.options.split_stores();
            arguments.options.store
        };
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
