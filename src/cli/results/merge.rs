//! `rashomon merge`: combines the shard results of a campaign, a hunt, a comparison, a seed range or a
//! history.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, bail};
use clap::Args;
use rashomon_campaign::internal::runner::page::{APPLIED_ISSUES_FILE, render_page};
use rashomon_campaign::internal::runner::reported::{applied_issues, common_directory};
use rashomon_campaign::internal::runner::stored::Stored;
use rashomon_checker::internal::common::text::{one_line, quote_path};
use rashomon_report::internal::summary::SummaryView;
use rashomon_report::internal::summary::stage::Stage;
use rashomon_search::campaign::earlier_runs::EarlierRuns;
use rashomon_search::campaign::log::{Loaded, LogError};
use rashomon_search::campaign::plan::Shard;
use rashomon_search::triage::record::Ending;
use serde::Deserialize;

use crate::cli::campaign::{Place, SummaryOptions, pages};
use crate::cli::check::shards::ShardedCheckInput;
use crate::cli::hunt::output::{report_hunt, write_bug_reports};
use crate::cli::shared::shards::{Mergeable, ShardResult, merge};
use crate::cli::sim::shards::ShardedSeeds;
use crate::cli::{check, fail, sim};
use crate::compare::logged::Logged;
use crate::compare::setup::Setup;
use crate::exit::Exit;

/// Combine the results of --shard runs into one summary
///
/// Reads the output directories of `campaign`, `hunt`, `compare`, `sim` or `check` commands that were
/// run with --shard. Prints one summary with one exit code, and lists any missing shards. If one DIR
/// holds all shards of a campaign or a comparison, also writes its page there.
#[derive(Debug, Args)]
pub(crate) struct MergeArguments {
    /// Output directories of the shards. Give the one directory that they shared, each shard's own
    /// directory, or the parent of those
    #[arg(required = true, value_name = "DIR")]
    directories: Vec<PathBuf>,
    #[command(flatten)]
    summary_options: SummaryOptions,
}

pub(crate) fn run(arguments: &MergeArguments) -> Exit {
    merge_shards(arguments).unwrap_or_else(|error| fail(Exit::Usage, &*error))
}

fn merge_shards(arguments: &MergeArguments) -> anyhow::Result<Exit> {
    let (options, path) = (&arguments.summary_options, arguments.directories[0].display());
    let directories: Vec<PathBuf> =
        arguments.directories.iter().flat_map(|it| searched(it)).collect();
    match Merged::read(&directories)? {
        Some(Merged::Campaign(campaign)) => print_campaign(campaign, arguments),
        _ if !options.is_text_or_json_only() => {
            let problem = "--against, --known, --markdown and --junit apply only to the results of a campaign";
            Err(anyhow!("{problem}, and {path} contains none"))
        }
        Some(Merged::Seeds(seeds)) => Ok(sim::shards::print_merged(seeds, options.is_json())),
        Some(Merged::Keys(keys)) => Ok(check::shards::print_merged(keys, options.is_json())),
        None => {
            let commands = "`campaign`, `hunt`, `compare`, `sim --shard` or `check --shard`";
            Err(anyhow!("{path} contains no results of {commands}"))
        }
    }
}

/// The merged results of one command.
#[allow(clippy::large_enum_variant, reason = "a command has only one")]
enum Merged {
    Campaign(Campaign),
    Seeds(ShardResult<ShardedSeeds>),
    Keys(ShardResult<ShardedCheckInput>),
}

impl Merged {
    /// Reads `directories`. Fails if they hold the results of several commands, which have no common verdict.
    fn read(directories: &[PathBuf]) -> anyhow::Result<Option<Self>> {
        let campaign = merge(directories)?;
        let (seeds, keys) = match (merge(directories), merge(directories)) {
            // A missing directory or a stray file must not hide the violations of the other shards.
            (Err(error), _) | (_, Err(error)) if campaign.is_some() => {
                print_stderr!("warning: {error}");
                (None, None)
            }
            (seeds, keys) => (seeds?, keys?),
        };
        let all =
            [campaign.map(Merged::Campaign), seeds.map(Merged::Seeds), keys.map(Merged::Keys)];
        let mut found = all.into_iter().flatten();
        let first = found.next();
        if let (Some(first), Some(second)) = (&first, found.next()) {
            bail!(
                "{} and {} come from different commands; keep and merge their directories separately",
                first.files(),
                second.files()
            );
        }
        Ok(first)
    }

    fn files(&self) -> &'static str {
        match self {
            Merged::Campaign(_) => "the logs runs*.jsonl",
            Merged::Seeds(_) => "the files seeds-*.json",
            Merged::Keys(_) => "the files keys-*.json",
        }
    }
}

/// The logs of a campaign or a hunt, and the directories that they come from.
struct Campaign {
    merged: Loaded,
    paths: Vec<PathBuf>,
    /// All runs in each directory.
    earlier: Vec<EarlierRuns>,
}

impl Mergeable for Campaign {
    fn read(directory: &Path) -> anyhow::Result<Vec<Self>> {
        match Loaded::read(directory) {
            Ok(merged) => Ok(vec![Campaign {
                merged,
                paths: vec![directory.to_owned()],
                earlier: vec![EarlierRuns::read(directory)?],
            }]),
            Err(LogError::None(_)) => Ok(Vec::new()),
            Err(error) => Err(error.into()),
        }
    }

    /// A directory may hold any of the shards, and the order of records does not matter.
    fn position(&self) -> Shard {
        Shard::WHOLE
    }

    fn add(&mut self, other: Self) -> Result<(), [String; 2]> {
        self.merged.add(other.merged)?;
        for (earlier, path) in self.earlier.iter().zip(&self.paths) {
            if let Some(input) = earlier.differing_input(&other.earlier[0]) {
                return Err([path, &other.paths[0]]
                    .map(|path| format!("with {input} as it was for {}", path.display())));
            }
        }
        self.earlier.extend(other.earlier);
        self.paths.extend(other.paths);
        Ok(())
    }
}

fn print_campaign(
    Campaign { merged, paths, earlier }: Campaign,
    arguments: &MergeArguments,
) -> anyhow::Result<Exit> {
    let options = &arguments.summary_options;
    let path = common_directory(&paths);
    // Nothing is written outside the directories that were named.
    let is_inside = arguments.directories.iter().any(|named| path.starts_with(named));
    if earlier.iter().any(|runs| runs.build() != earlier[0].build()) {
        print_stderr!(
            "warning: different builds of rashomon ran these shards, so they may have tested different code"
        );
    }
    if merged.plan.is_comparison() {
        let formats = options.comparison_formats();
        let formats = formats.context("--against and --known do not apply to a comparison")?;
        let logged = Logged::read(&paths)?;
        return Ok(formats
            .print(&logged, is_inside.then_some(path))
            .unwrap_or_else(|error| fail(Exit::Usage, &*error).worst(logged.verdict().into())));
    }
    let baseline = options.baseline()?;
    if !options.known.is_given() && path.join(APPLIED_ISSUES_FILE).exists() {
        print_stderr!("note: without --known, the violations that were waived before count again");
    }
    let (stored, summary) = Stored::read_all(merged, &paths, options.known.issues())?;
    // A shard may be missing because another one superseded it.
    if let ([only], false) = (&earlier[..], summary.missing.is_empty()) {
        only.reuse_notes(Shard::WHOLE).iter().for_each(|note| print_stderr!("{note}"));
    }
    if let Some(output) = options.hunt_output_options().filter(|_| stored.hunt.is_some()) {
        let page = (paths.len() == 1).then_some(Stage::Finished);
        return Ok(report_hunt(&stored, &summary, &paths, page, output));
    }
    stored.minimised.warnings.iter().for_each(|warning| print_stderr!("warning: {warning}"));
    let summary = stored.linked_summary(summary, &paths);
    let has_all_runs = is_inside && stored.hunt.is_none();
    let write_page =
        || pages::write_index(path, &summary, baseline.as_ref(), &stored, Stage::Finished);
    let page = has_all_runs.then(write_page).flatten();
    let place = Place { directory: path, has_all_runs, page };
    Ok(options.print(summary, baseline.as_ref(), &stored, place))
}

/// The summary of a campaign, a hunt or a range of seeds, for `rashomon report`.
pub(super) struct MergedPage {
    /// The summary for the terminal.
    pub(super) view: SummaryView,
    pub(super) page: String,
    /// The directory in which the page belongs.
    pub(super) place: PathBuf,
    pub(super) exit: Exit,
}

/// Returns whether `directory` itself holds a campaign, a hunt or a range of seeds.
pub(super) fn has_results(directory: &Path) -> bool {
    let seeds = || ShardResult::<ShardedSeeds>::read(directory);
    Loaded::is_in(directory) || !seeds().is_ok_and(|shards| shards.is_empty())
}

/// Returns the directories with the logs of the comparison in `directory`, if it has one.
pub(super) fn comparison_logs(directory: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let directories = searched(directory);
    if !directories.iter().any(|directory| Setup::is_in(directory)) {
        return Ok(Vec::new());
    }
    Ok(merge::<Campaign>(&directories)?.map_or(Vec::new(), |campaign| campaign.paths))
}

/// Merges the campaign, hunt or range of seeds in `directory`, if there is one, and renders its page.
pub(super) fn page_of(directory: &Path) -> anyhow::Result<Option<MergedPage>> {
    let Campaign { merged, paths, .. } = match Merged::read(&searched(directory))? {
        Some(Merged::Campaign(campaign)) => campaign,
        Some(Merged::Seeds(seeds)) => {
            let (view, exit) = sim::shards::merged_view(seeds);
            return Ok(Some(MergedPage {
                page: view.page(),
                view,
                place: directory.to_owned(),
                exit,
            }));
        }
        Some(Merged::Keys(_)) | None => return Ok(None),
    };
    let place = common_directory(&paths).to_owned();
    let applied = place.join(APPLIED_ISSUES_FILE);
    if applied.exists() {
        print_stderr!("note: applying the known issues in {}", one_line(applied.display()));
    }
    let (stored, mut summary) = Stored::read_all(merged, &paths, applied_issues(&place)?)?;
    if summary.verdict == Ending::Violation
        && !stored.has_earlier_plans
        && ended_without_violation(&place)
    {
        print_stderr!(
            "warning: these runs ended without a violation, probably because of --known; \
             to apply that file again, run: rashomon merge {} --known FILE",
            quote_path(place.display())
        );
    }
    if let Some(found) = stored.hunt_summary(&summary, &paths) {
        write_bug_reports(&found, &paths);
    }
    let view = stored.view(&mut summary, &paths, &place);
    let page = render_page(&place, &view, &stored, Stage::Finished);
    Ok(Some(MergedPage { exit: view.verdict.into(), view, page, place }))
}

/// Returns whether the summary that was saved in `directory` after the last run has no violation.
/// If the known issues were not saved, that is the only trace of `--known`.
fn ended_without_violation(directory: &Path) -> bool {
    #[derive(Deserialize)]
    struct Saved {
        verdict: Ending,
    }
    let text = fs::read(directory.join("summary.json")).unwrap_or_default();
    serde_json::from_slice(&text).is_ok_and(|saved: Saved| saved.verdict != Ending::Violation)
}

/// Returns the directories to search for results: `directory` and, unless it holds a campaign, its
/// immediate subdirectories that may hold shards, sorted and without symlinks.
fn searched(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    let is_parent = !Loaded::is_in(directory);
    paths.retain(|path| is_parent && path.is_dir() && !path.is_symlink());
    paths.retain(|path| !sim::seed_range::is_unsharded_range(path));
    paths.retain(|path| !Setup::is_in(path) || Setup::is_shard(path));
    paths.sort();
    paths.insert(0, directory.to_owned());
    paths
}
