//! An index of the runs in a directory.
//!
//! Result files are large and a directory may hold ten thousand runs, so `index.json` caches a
//! summary of each run and only changed runs are read again. The file is only a cache and can be
//! deleted at any time. It is replaced by an atomic rename, so any number of processes can use it
//! concurrently.
//!
//! An embedded database was measured and was no better. With 10,000 runs, `rashomon runs` takes 280
//! ms of CPU time, mostly to check whether files have changed. Reading the index takes 47 ms of
//! that, compared with 54 ms from redb. Adding one run takes 31 ms, compared with 1 ms in redb, so
//! the file is rewritten only once 1% of the runs have changed, which is cheaper per run. Until
//! then, the changed runs are read again at 0.4 ms each.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Metadata};
use std::io::{self, Read, Write};
use std::mem;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use flate2::read::MultiGzDecoder;
use rashomon_campaign::internal::output::OutputKind;
use rashomon_checker::internal::common::sort;
use rashomon_checker::internal::history::loading::rotated::Rotated;
use rashomon_harness::internal::run_files::version::Versioned;
use rashomon_harness::plan::Plan;
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_report::internal::summary::home::{Campaign, Entry, Home, State};
use rashomon_report::internal::summary::stage::Stage;
use rashomon_search::campaign::log::Loaded;
use rayon::prelude::*;
use serde::{Deserialize, Serialize};

use super::summaries;
use crate::compare::DATA_FILE;

/// File name of the index.
const INDEX_FILE: &str = "index.json";

/// Schema version of the index. An index with another version is rebuilt, because it may lack
/// fields of [`Entry`].
const SCHEMA_VERSION: u32 = 2;

/// The index file is rewritten when the fraction of changed runs exceeds `1 / REWRITE_RATIO`.
const REWRITE_RATIO: usize = 100;

/// The contents of the index file.
#[derive(Serialize, Deserialize)]
struct IndexFile<R> {
    schema: u32,
    runs: R,
}

/// A run without results counts as aborted once its history has not grown for this long.
const ABORTED_AFTER: Duration = Duration::from_secs(20);

/// Modification time and size of a file, used to detect changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct FileStamp {
    ns: u64,
    length: u64,
}

impl FileStamp {
    fn of(file: &Metadata) -> Self {
        let since = file.modified().ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok());
        FileStamp { ns: since.map_or(0, |since| since.as_nanos() as u64), length: file.len() }
    }

    fn seconds(self) -> u64 {
        self.ns / 1_000_000_000
    }
}

/// The cached summary of one run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct CachedRun {
    stamp: FileStamp,
    /// `None` if the run's results or plan cannot be read.
    entry: Option<Entry>,
}

impl CachedRun {
    fn is_running(&self) -> bool {
        self.entry.as_ref().is_some_and(|entry| entry.state == State::Running)
    }
}

/// An index of the runs and campaigns in a directory.
#[derive(Debug)]
pub(crate) struct Index {
    directory: PathBuf,
    runs: BTreeMap<String, CachedRun>,
    campaigns: BTreeMap<String, (Vec<FileStamp>, Campaign)>,
    /// The directories that directly contain runs, with their modification times and sizes at the
    /// last refresh.
    parents: Vec<(PathBuf, FileStamp)>,
    /// Number of runs that have changed since the index file was written.
    unsaved: usize,
}

/// The changes found by [`Index::refresh`].
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(crate) struct Changes {
    /// New or changed runs.
    pub runs: Vec<Entry>,
    /// Names of the runs that were removed.
    pub gone: Vec<String>,
    /// All campaigns, if any has changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub campaigns: Option<Vec<Campaign>>,
}

impl Changes {
    /// Returns `true` if nothing has changed.
    pub(crate) fn is_empty(&self) -> bool {
        self.runs.is_empty() && self.gone.is_empty() && self.campaigns.is_none()
    }
}

impl Index {
    /// Loads the index of `directory` and brings it up to date.
    pub(crate) fn open(directory: &Path) -> Self {
        let text = fs::read(directory.join(INDEX_FILE)).unwrap_or_default();
        let saved = serde_json::from_slice::<IndexFile<_>>(&text).ok();
        let mut runs: BTreeMap<String, CachedRun> =
            saved.filter(|it| it.schema == SCHEMA_VERSION).map(|it| it.runs).unwrap_or_default();
        // The index file is untrusted, so keep only entries whose run name equals their key.
        // `refresh` then drops keys that are not in the directory, so no entry can point outside
        // it. Entries for unreadable runs are dropped too, so that this release tries to read them
        // again.
        runs.retain(|name, cached| cached.entry.as_ref().is_some_and(|entry| entry.run == *name));
        let (directory, campaigns) = (directory.to_owned(), BTreeMap::new());
        let mut index = Index { directory, runs, campaigns, parents: Vec::new(), unsaved: 0 };
        index.refresh();
        index
    }

    /// Returns `true` if a run or campaign is in progress, or a directory of runs has changed. The check reads
    /// few files regardless of the number of runs, so it can miss a change inside a run's
    /// directory.
    pub(crate) fn may_have_changed(&self) -> bool {
        self.runs.values().any(CachedRun::is_running)
            || self.campaigns.values().any(|(_, campaign)| campaign.stage == Stage::Running)
            || self.parents.iter().any(|(path, stamp)| directory_stamp(path) != *stamp)
    }

    /// Reads the runs and campaigns that have changed, and returns the changes.
    pub(crate) fn refresh(&mut self) -> Changes {
        let found = RunDirectories::scan(&self.directory);
        self.parents =
            found.parents.iter().map(|path| (path.clone(), directory_stamp(path))).collect();
        let changed = |(run, path): &(String, PathBuf)| {
            let stamp = run_file_stamp(&RunDir::open(path));
            let is_same = |cached: &CachedRun| cached.stamp == stamp && !cached.is_running();
            let is_known = self.runs.get(run).is_some_and(is_same);
            (!is_known).then(|| (run.clone(), read_run_summary(run, path)))
        };
        let changed: Vec<(String, CachedRun)> = found.runs.par_iter().filter_map(changed).collect();
        let present: BTreeSet<&String> = found.runs.iter().map(|(run, _)| run).collect();
        let gone: Vec<String> =
            self.runs.keys().filter(|run| !present.contains(run)).cloned().collect();
        gone.iter().for_each(|run| {
            self.runs.remove(run);
        });
        let mut changes = Changes { gone, ..Changes::default() };
        for (run, cached) in changed {
            if self.runs.get(&run) != Some(&cached) {
                self.unsaved += usize::from(!cached.is_running());
                changes.runs.extend(cached.entry.clone());
                self.runs.insert(run, cached);
            }
        }
        if self.refresh_campaigns(&found.campaigns) {
            changes.campaigns = Some(self.campaigns());
        }
        self.unsaved += changes.gone.len();
        if self.unsaved > self.runs.len() / REWRITE_RATIO {
            self.save();
            self.unsaved = 0;
        }
        changes
    }

    fn refresh_campaigns(&mut self, found: &[(String, PathBuf)]) -> bool {
        let mut has_changed = false;
        for (name, path) in found {
            let directories = || summaries::logs_in(path).into_iter().chain([path.clone()]);
            let stamps: Vec<FileStamp> = directories().map(|path| directory_stamp(&path)).collect();
            // A campaign that is killed or resumed need not change any file.
            let is_running = directories().any(|path| Loaded::is_being_written(&path));
            if let Some((cached, campaign)) = self.campaigns.get(name)
                && *cached == stamps
                && is_running == (campaign.stage == Stage::Running)
            {
                continue;
            }
            let at = directories().map(|path| last_run_time(&path)).max().unwrap_or(0);
            self.campaigns.insert(name.clone(), (stamps, summaries::row(name, at, path)));
            has_changed = true;
        }
        let before = self.campaigns.len();
        self.campaigns.retain(|name, _| found.iter().any(|(it, _)| it == name));
        has_changed || self.campaigns.len() < before
    }

    /// Writes the index file. Errors are ignored, because the file is only a cache.
    fn save(&self) {
        if !OutputKind::Index.may_replace(&self.directory.join(INDEX_FILE)) {
            return;
        }
        let runs = self.runs.iter().filter(|(_, cached)| !cached.is_running());
        let runs = runs.collect::<BTreeMap<_, _>>();
        let text = serde_json::to_vec(&Versioned::new(IndexFile { schema: SCHEMA_VERSION, runs }));
        let temporary = self.directory.join(format!("{INDEX_FILE}.{}.tmp", std::process::id()));
        let write = |text: Vec<u8>| fs::File::create_new(&temporary)?.write_all(&text);
        let written = text.is_ok_and(|text| write(text).is_ok());
        if !written || fs::rename(&temporary, self.directory.join(INDEX_FILE)).is_err() {
            let _ = fs::remove_file(&temporary);
        }
    }

    /// Returns the runs, newest first.
    pub(crate) fn runs(&self) -> Vec<Entry> {
        let mut runs: Vec<Entry> =
            self.runs.values().filter_map(|cached| cached.entry.clone()).collect();
        sort::with(&mut runs, |one, other| (other.at, &other.run).cmp(&(one.at, &one.run)));
        runs
    }

    /// Returns the names of the runs that are not listed, because their results or plan cannot be
    /// read.
    pub(crate) fn unreadable(&self) -> impl Iterator<Item = &str> {
        self.runs.iter().filter(|(_, cached)| cached.entry.is_none()).map(|(name, _)| name.as_str())
    }

    /// Returns the campaigns, hunts and comparisons, newest first.
    pub(crate) fn campaigns(&self) -> Vec<Campaign> {
        let mut all: Vec<Campaign> =
            self.campaigns.values().map(|(_, campaign)| campaign.clone()).collect();
        sort::by(&mut all, |campaign| std::cmp::Reverse(campaign.at));
        all
    }

    /// Returns all runs and campaigns, for the home page.
    pub(crate) fn home(&self) -> Home {
        let directory = self.directory.display().to_string();
        Home { place: directory, runs: self.runs(), campaigns: self.campaigns() }
    }
}

/// The run and campaign directories under a root, with their relative names.
#[derive(Default)]
struct RunDirectories {
    parents: Vec<PathBuf>,
    runs: Vec<(String, PathBuf)>,
    campaigns: Vec<(String, PathBuf)>,
}

impl RunDirectories {
    /// Scans `directory` for runs, including those inside campaigns and comparisons.
    fn scan(directory: &Path) -> Self {
        let mut found =
            RunDirectories { parents: vec![directory.to_owned()], ..RunDirectories::default() };
        if summaries::is_in(directory) {
            found.campaigns.push((String::new(), directory.to_owned()));
        }
        // Shards have no verdict of their own.
        let shards = summaries::logs_in(directory);
        for (name, path) in subdirectories(directory) {
            if is_run(&path) {
                found.runs.push((name, path));
                continue;
            }
            if summaries::is_in(&path) {
                let below = subdirectories(&path).into_iter().filter(|(_, path)| is_run(path));
                found.runs.extend(below.map(|(run, path)| (format!("{name}/{run}"), path)));
                found.parents.push(path.clone());
                if !shards.contains(&path) {
                    found.campaigns.push((name, path));
                }
            }
        }
        found
    }
}

/// Returns the subdirectories of `directory`, without symlinks such as `latest`.
fn subdirectories(directory: &Path) -> Vec<(String, PathBuf)> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let entries = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    entries.map(|entry| (entry.file_name().to_string_lossy().into_owned(), entry.path())).collect()
}

fn is_run(path: &Path) -> bool {
    let run = RunDir::open(path);
    run.results().is_file() || run.plan().is_file()
}

fn file_stamp(file: &Path) -> Option<FileStamp> {
    fs::metadata(file).ok().map(|file| FileStamp::of(&file))
}

/// Returns the latest modification time and the total size of a directory and the files directly in
/// it.
fn directory_stamp(path: &Path) -> FileStamp {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let files = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_file()));
    let stamps = files.filter_map(|entry| file_stamp(&entry.path()));
    stamps.fold(file_stamp(path).unwrap_or_default(), |sum, it| FileStamp {
        ns: sum.ns.max(it.ns),
        length: sum.length + it.length,
    })
}

/// Returns the time at which a campaign's last run ended, in seconds since the Unix epoch. Only its
/// logs count, because other files, such as the index, may be newer.
fn last_run_time(campaign: &Path) -> u64 {
    let entries = fs::read_dir(campaign).into_iter().flatten().flatten().map(|it| it.path());
    let records = entries.filter(|path| {
        path.extension().is_some_and(|it| it == "jsonl") || path.ends_with(DATA_FILE)
    });
    records.filter_map(|path| file_stamp(&path)).map(FileStamp::seconds).max().unwrap_or(0)
}

/// Returns the modification time and size of a run's results file, or else of its history, or else
/// of its plan.
fn run_file_stamp(run: &RunDir) -> FileStamp {
    let history = || file_stamp(Rotated::parts(&run.history()).ok()?.last()?);
    file_stamp(&run.results())
        .or_else(history)
        .or_else(|| file_stamp(&run.plan()))
        .unwrap_or_default()
}

fn read_run_summary(run: &str, path: &Path) -> CachedRun {
    let directory = RunDir::open(path);
    let stamp = run_file_stamp(&directory);
    let Ok(text) = fs::read(directory.results()) else {
        return CachedRun { stamp, entry: unfinished_run_entry(run, &directory, stamp) };
    };
    let results = Results::from_json(&text).ok();
    let entry = results.map(|results| Entry::of(run.to_owned(), stamp.seconds(), &results));
    CachedRun { stamp, entry }
}

/// Builds the entry of a run without results, which is either in progress or was killed.
fn unfinished_run_entry(run: &str, directory: &RunDir, at: FileStamp) -> Option<Entry> {
    let written = UNIX_EPOCH + Duration::from_nanos(at.ns);
    let is_aborted =
        SystemTime::now().duration_since(written).is_ok_and(|since| since > ABORTED_AFTER);
    Plan::read(&directory.plan()).ok().map(|(plan, _)| Entry {
        run: run.to_owned(),
        at: at.seconds(),
        state: if is_aborted { State::Aborted } else { State::Running },
        store: plan.store,
        workload: plan.workload.to_string(),
        faults: plan.faults.kinds().to_string().replace(',', " "),
        seed: plan.seed,
        operations: estimate_operations(&directory.history()).unwrap_or(0),
        cause: String::new(),
        why: if is_aborted { "ended without results" } else { "" }.into(),
    })
}

/// Estimates the number of operations in a history that may still be growing, by extrapolating from
/// its first MiB.
fn estimate_operations(history: &Path) -> io::Result<usize> {
    const SAMPLE_BYTES: u64 = 1 << 20;
    let mut head = Vec::new();
    fs::File::open(history)?.take(SAMPLE_BYTES).read_to_end(&mut head)?;
    let parts = Rotated::size(history)? as f64 / head.len().max(1) as f64;
    if history.extension().is_some_and(|extension| extension == "gz") {
        let compressed = mem::take(&mut head);
        // The last gzip member may be truncated.
        let _ = MultiGzDecoder::new(&*compressed).read_to_end(&mut head);
    }
    let events = head.iter().filter(|byte| **byte == b'\n').count();
    Ok((events as f64 * parts / 2.0) as usize)
}

#[cfg(test)]
mod tests {
    use flate2::Compression;
    use flate2::write::GzEncoder;
    use rashomon_search::campaign::log::Log;
    use rashomon_search::campaign::plan::{Plan, Shard};
    use rashomon_search::comparison::plan::Mode;
    use rashomon_simulator::internal::output::recorded::RecordOptions;
    use rashomon_simulator::internal::system::Stores;
    use rashomon_simulator::internal::verdict::check::run_seed;
    use rashomon_simulator::{Settings, Simulated};

    use super::*;

    fn simulate_and_save(parent: &Path, seed: u64) -> PathBuf {
        let profile = Stores.profile("single", 1).expect("a known store");
        let settings = Settings {
            profile,
            bug: None,
            workload: "register".parse().expect("a workload"),
            nemesis: "kill".parse().expect("a kind of fault"),
            schedule: None,
            swarm: false,
            choices: None,
            nodes: 1,
            concurrency: 2,
            rate: 20.0,
            time_limit: Duration::from_secs(2),
        };
        let mut run =
            run_seed(&settings, seed, RecordOptions::NOTHING).expect("the seed can be simulated");
        let directory = run.write(parent).expect("the directory is writable");
        rashomon_report::save(&run.judged, &directory).expect("the directory is writable");
        directory.path().to_owned()
    }

    #[test]
    fn refresh_finds_changes_and_a_corrupt_index_is_rebuilt() {
        let parent = tempfile::tempdir().expect("a directory");
        let first = simulate_and_save(parent.path(), 1);
        let mut index = Index::open(parent.path());
        assert_eq!(index.runs().len(), 1);
        assert!(index.refresh().is_empty(), "nothing has changed");
        assert!(!index.may_have_changed());
        simulate_and_save(parent.path(), 2);
        assert!(index.may_have_changed());
        let changes = index.refresh();
        assert_eq!(changes.runs.iter().map(|entry| entry.seed).collect::<Vec<_>>(), [2]);
        fs::remove_dir_all(&first).expect("the run can be removed");
        assert_eq!(index.refresh().gone.len(), 1);

        let expected = Index::open(parent.path()).home();
        fs::write(parent.path().join(INDEX_FILE), "torn").expect("the directory is writable");
        assert_eq!(Index::open(parent.path()).home(), expected);
    }

    #[test]
    fn index_writes_are_batched_and_other_schemas_are_ignored() {
        let parent = tempfile::tempdir().expect("a directory");
        let first = simulate_and_save(parent.path(), 1);
        let copy = |number: usize| {
            let path = parent.path().join(format!("copy-{number}"));
            fs::create_dir(&path).expect("the directory is writable");
            fs::copy(first.join("results.json"), path.join("results.json"))
                .expect("the file exists");
        };
        (1..2 * REWRITE_RATIO).for_each(copy);
        let saved = || fs::read_to_string(parent.path().join(INDEX_FILE)).expect("the file exists");
        let mut index = Index::open(parent.path());
        let before = saved();
        for (number, is_same) in [(1000, true), (1001, true), (1002, false)] {
            copy(number);
            assert_eq!(index.refresh().runs.len(), 1);
            assert_eq!(saved() == before, is_same, "{number}");
            assert_eq!(Index::open(parent.path()).home(), index.home());
        }

        let other = saved().replace("\"schema\":2", "\"schema\":0").replace("single", "another");
        fs::write(parent.path().join(INDEX_FILE), other).expect("the directory is writable");
        assert_eq!(Index::open(parent.path()).home(), index.home());
    }

    #[test]
    fn campaign_time_is_that_of_its_last_run() {
        let directory = tempfile::tempdir().expect("a directory");
        let (manner, schema) = (Mode::Sim, Plan::SCHEMA);
        let (first, last, repeat, shards) = (1, 1, 1, 1);
        let plan = Plan { schema, manner, parts: vec![], first, last, repeat, shards };
        Log::open(directory.path(), &plan, Shard::WHOLE).expect("a log");
        let records = fs::File::options().append(true).open(directory.path().join("runs.jsonl"));
        let at = UNIX_EPOCH + Duration::from_secs(1_700_000_000);
        records.and_then(|file| file.set_modified(at)).expect("the modification time can be set");
        assert_eq!(Index::open(directory.path()).campaigns()[0].at, 1_700_000_000);
    }

    #[test]
    fn operations_of_a_long_run_are_estimated() {
        let directory = tempfile::tempdir().expect("a directory");
        let lines = "{\"an event of\":\"forty bytes or so\"}\n".repeat(200_000);
        let [plain, compressed] =
            ["history.jsonl", "history.jsonl.gz"].map(|it| directory.path().join(it));
        fs::write(&plain, &lines).expect("the file can be written");
        let mut gzip =
            GzEncoder::new(fs::File::create(&compressed).expect("a file"), Compression::none());
        gzip.write_all(lines.as_bytes())
            .and_then(|()| gzip.finish())
            .expect("the file can be written");
        for file in [plain, compressed] {
            let estimated = estimate_operations(&file).expect("the file can be read");
            assert!((99_000..101_000).contains(&estimated), "{estimated} of 100,000");
        }
    }

    #[test]
    fn run_without_results_is_running_or_aborted() {
        let parent = tempfile::tempdir().expect("a directory");
        let path = simulate_and_save(parent.path(), 1);
        fs::remove_file(path.join("results.json")).expect("the file exists");
        assert_eq!(Index::open(parent.path()).runs()[0].state, State::Running);
        let long_ago = SystemTime::now() - 2 * ABORTED_AFTER;
        let history = fs::File::options().append(true).open(path.join("history.jsonl"));
        history
            .and_then(|file| file.set_modified(long_ago))
            .expect("the modification time can be set");
        assert_eq!(Index::open(parent.path()).runs()[0].state, State::Aborted);
    }
}
