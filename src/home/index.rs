//! What runs there are below a directory.
//!
//! Results are large, and a directory may have ten thousand runs. So a line of each is kept in `index.json`, and
//! only what has changed since is read. The file can be deleted at any time: everything in it comes from the runs.
//! It is replaced by a rename, so that any number of processes may use it at once.
//!
//! It is no database, because that was not better. With 10,000 runs, `rashomon runs` takes 280 ms of a processor,
//! most of them to see whether files have changed. Of these, reading the index takes 47 ms, and would take 54 ms from
//! redb. Adding one run to a file takes 31 ms, and 1 ms in redb; so the file is written only when a hundredth of the
//! runs has changed, which comes to less for each. Until then those few are read again, at 0.4 ms each.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Metadata};
use std::io::{self, Read, Write};
use std::mem;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use flate2::read::MultiGzDecoder;
use rashomon_checker::history::Rotated;
use rashomon_harness::campaign::{Loaded, Summary};
use rashomon_harness::plan::PlanFile;
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::version::Versioned;
use rashomon_report::campaign::link;
use rashomon_report::home::{Campaign, Entry, Home, State};
use rayon::prelude::*;
use serde::{Deserialize, Serialize};

use crate::output::Output;

/// The name of the index.
const FILE: &str = "index.json";

/// The version of its form. An index of another one is made anew: what [`Entry`] has gained is not in it.
const SCHEMA: u32 = 1;

/// The index is written when more than this fraction of its runs has changed: one in a hundred.
const ONE_IN: usize = 100;

/// The index as a file.
#[derive(Serialize, Deserialize)]
struct Saved<R> {
    schema: u32,
    runs: R,
}

/// A history that has not grown for so long belongs to a run that was killed.
const STILL: Duration = Duration::from_secs(20);

/// When a file was written, and how long it is: whether it is still the same.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Stamp {
    ns: u64,
    length: u64,
}

impl Stamp {
    fn of(file: &Metadata) -> Self {
        let since = file.modified().ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok());
        Stamp { ns: since.map_or(0, |since| since.as_nanos() as u64), length: file.len() }
    }

    fn seconds(self) -> u64 {
        self.ns / 1_000_000_000
    }
}

/// What is known of a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Known {
    stamp: Stamp,
    /// `None` if its results or its plan cannot be read.
    entry: Option<Entry>,
}

impl Known {
    fn is_running(&self) -> bool {
        self.entry.as_ref().is_some_and(|entry| entry.state == State::Running)
    }
}

/// The runs below a directory.
#[derive(Debug)]
pub struct Index {
    place: PathBuf,
    runs: BTreeMap<String, Known>,
    campaigns: BTreeMap<String, (Stamp, Campaign)>,
    /// The directories that have runs right below them, as they were when they were read.
    parents: Vec<(PathBuf, Stamp)>,
    /// How many runs have changed since the index was written.
    unsaved: usize,
}

/// What has changed.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct News {
    /// Runs that are new, or have changed.
    pub runs: Vec<Entry>,
    /// Runs that are not there any more.
    pub gone: Vec<String>,
    /// All campaigns, if any has changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub campaigns: Option<Vec<Campaign>>,
}

impl News {
    /// Whether nothing has changed.
    pub fn is_empty(&self) -> bool {
        self.runs.is_empty() && self.gone.is_empty() && self.campaigns.is_none()
    }
}

impl Index {
    /// Reads what there is below a directory.
    pub fn open(place: &Path) -> Self {
        let text = fs::read(place.join(FILE)).unwrap_or_default();
        let saved = serde_json::from_slice::<Saved<_>>(&text).ok();
        let mut runs: BTreeMap<String, Known> =
            saved.filter(|it| it.schema == SCHEMA).map(|it| it.runs).unwrap_or_default();
        // The index may have come with someone else's directory. `refresh` keeps only keys that it finds in the
        // listing, so an entry that has its key's name cannot lead elsewhere.
        // A run that another release could not read is read again.
        runs.retain(|name, known| known.entry.as_ref().is_some_and(|entry| entry.run == *name));
        let (place, campaigns) = (place.to_owned(), BTreeMap::new());
        let mut index = Index { place, runs, campaigns, parents: Vec::new(), unsaved: 0 };
        index.refresh();
        index
    }

    /// Whether something goes on: a run, or directories are not as they were. It looks at few files, however many runs
    /// there are, and may miss what changes inside one.
    pub fn is_stirred(&self) -> bool {
        self.runs.values().any(Known::is_running)
            || self.parents.iter().any(|(path, stamp)| logs(path) != *stamp)
    }

    /// Reads what has changed.
    pub fn refresh(&mut self) -> News {
        let found = Found::below(&self.place);
        self.parents = found.parents.iter().map(|path| (path.clone(), logs(path))).collect();
        let changed = |(run, path): &(String, PathBuf)| {
            let stamp = last_written(&RunDir::open(path));
            let is_same = |known: &Known| known.stamp == stamp && !known.is_running();
            let is_known = self.runs.get(run).is_some_and(is_same);
            (!is_known).then(|| (run.clone(), read(run, path)))
        };
        let changed: Vec<(String, Known)> = found.runs.par_iter().filter_map(changed).collect();
        let there: BTreeSet<&String> = found.runs.iter().map(|(run, _)| run).collect();
        let gone: Vec<String> =
            self.runs.keys().filter(|run| !there.contains(run)).cloned().collect();
        gone.iter().for_each(|run| {
            self.runs.remove(run);
        });
        let mut news = News { gone, ..News::default() };
        for (run, known) in changed {
            if self.runs.get(&run) != Some(&known) {
                self.unsaved += usize::from(!known.is_running());
                news.runs.extend(known.entry.clone());
                self.runs.insert(run, known);
            }
        }
        if self.refresh_campaigns(&found.campaigns) {
            news.campaigns = Some(self.campaigns());
        }
        self.unsaved += news.gone.len();
        if self.unsaved > self.runs.len() / ONE_IN {
            self.save();
            self.unsaved = 0;
        }
        news
    }

    fn refresh_campaigns(&mut self, found: &[(String, PathBuf)]) -> bool {
        let mut has_changed = false;
        for (name, path) in found {
            let stamp = logs(path);
            if self.campaigns.get(name).is_some_and(|(known, _)| *known == stamp) {
                continue;
            }
            if let Ok(loaded) = Loaded::read(path) {
                let mut summary = Summary::merged(&loaded);
                link(&mut summary, path);
                let Loaded { plan, records, .. } = &loaded;
                let line = Campaign::of(name.clone(), last_record(path), plan, records, &summary);
                self.campaigns.insert(name.clone(), (stamp, line));
                has_changed = true;
            }
        }
        let before = self.campaigns.len();
        self.campaigns.retain(|name, _| found.iter().any(|(it, _)| it == name));
        has_changed || self.campaigns.len() < before
    }

    /// Nobody needs the index: where it cannot be written, all is read again.
    fn save(&self) {
        if !Output::Index.may_replace(&self.place.join(FILE)) {
            return;
        }
        let runs = self.runs.iter().filter(|(_, known)| !known.is_running());
        let runs = runs.collect::<BTreeMap<_, _>>();
        let text = serde_json::to_vec(&Versioned::new(Saved { schema: SCHEMA, runs }));
        let fresh = self.place.join(format!("{FILE}.{}.tmp", std::process::id()));
        let write = |text: Vec<u8>| fs::File::create_new(&fresh)?.write_all(&text);
        let written = text.is_ok_and(|text| write(text).is_ok());
        if !written || fs::rename(&fresh, self.place.join(FILE)).is_err() {
            let _ = fs::remove_file(&fresh);
        }
    }

    /// The runs, the latest first.
    pub fn runs(&self) -> Vec<Entry> {
        let mut runs: Vec<Entry> =
            self.runs.values().filter_map(|known| known.entry.clone()).collect();
        runs.sort_by(|one, other| (other.at, &other.run).cmp(&(one.at, &one.run)));
        runs
    }

    /// Returns the names of the runs that are not listed, because their results or plan cannot be read.
    pub fn unreadable(&self) -> impl Iterator<Item = &str> {
        self.runs.iter().filter(|(_, known)| known.entry.is_none()).map(|(name, _)| name.as_str())
    }

    /// The campaigns, the latest first.
    pub fn campaigns(&self) -> Vec<Campaign> {
        let mut all: Vec<Campaign> =
            self.campaigns.values().map(|(_, campaign)| campaign.clone()).collect();
        all.sort_by_key(|campaign| std::cmp::Reverse(campaign.at));
        all
    }

    /// All of it.
    pub fn home(&self) -> Home {
        let place = self.place.display().to_string();
        Home { place, runs: self.runs(), campaigns: self.campaigns() }
    }
}

/// Directories, by their names below that of all runs.
#[derive(Default)]
struct Found {
    parents: Vec<PathBuf>,
    runs: Vec<(String, PathBuf)>,
    campaigns: Vec<(String, PathBuf)>,
}

impl Found {
    /// Runs, comparisons and campaigns; the last two are directories of runs.
    fn below(place: &Path) -> Self {
        let mut found = Found { parents: vec![place.to_owned()], ..Found::default() };
        if place.join("campaign.json").is_file() {
            found.campaigns.push((String::new(), place.to_owned()));
        }
        for (name, path) in directories(place) {
            if is_run(&path) {
                found.runs.push((name, path));
                continue;
            }
            let is_campaign = path.join("campaign.json").is_file();
            if is_campaign || path.join("comparison.json").is_file() {
                let below = directories(&path).into_iter().filter(|(_, path)| is_run(path));
                found.runs.extend(below.map(|(run, path)| (format!("{name}/{run}"), path)));
                found.parents.push(path.clone());
            }
            if is_campaign {
                found.campaigns.push((name, path));
            }
        }
        found
    }
}

/// The directories in one, without links such as `latest`.
fn directories(place: &Path) -> Vec<(String, PathBuf)> {
    let entries = fs::read_dir(place).into_iter().flatten().flatten();
    let entries = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    entries.map(|entry| (entry.file_name().to_string_lossy().into_owned(), entry.path())).collect()
}

fn is_run(path: &Path) -> bool {
    let run = RunDir::open(path);
    run.results().is_file() || run.plan().is_file()
}

fn stamp(file: &Path) -> Option<Stamp> {
    fs::metadata(file).ok().map(|file| Stamp::of(&file))
}

/// When a directory or a file in it was last written, and how much they hold.
fn logs(path: &Path) -> Stamp {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let files = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_file()));
    let stamps = files.filter_map(|entry| stamp(&entry.path()));
    stamps.fold(stamp(path).unwrap_or_default(), |sum, it| Stamp {
        ns: sum.ns.max(it.ns),
        length: sum.length + it.length,
    })
}

/// When the last run of a campaign ended, in seconds since 1970. Other files beside its records, such as the index, may
/// be younger.
fn last_record(campaign: &Path) -> u64 {
    let entries = fs::read_dir(campaign).into_iter().flatten().flatten().map(|it| it.path());
    let records = entries.filter(|path| path.extension().is_some_and(|it| it == "jsonl"));
    records.filter_map(|path| stamp(&path)).map(Stamp::seconds).max().unwrap_or(0)
}

/// When a run's results were written, or what there is without them.
fn last_written(run: &RunDir) -> Stamp {
    let history = || stamp(Rotated::parts(&run.history()).ok()?.last()?);
    stamp(&run.results()).or_else(history).or_else(|| stamp(&run.plan())).unwrap_or_default()
}

fn read(run: &str, path: &Path) -> Known {
    let directory = RunDir::open(path);
    let stamp = last_written(&directory);
    let Ok(text) = fs::read(directory.results()) else {
        return Known { stamp, entry: unfinished(run, &directory, stamp) };
    };
    let results = Results::from_json(&text).ok();
    let entry = results.map(|results| Entry::of(run.to_owned(), stamp.seconds(), &results));
    Known { stamp, entry }
}

/// A run without results: it goes on, or was killed.
fn unfinished(run: &str, directory: &RunDir, at: Stamp) -> Option<Entry> {
    let written = UNIX_EPOCH + Duration::from_nanos(at.ns);
    let is_still = SystemTime::now().duration_since(written).is_ok_and(|since| since > STILL);
    PlanFile::read(&directory.plan()).ok().map(|PlanFile { plan, .. }| Entry {
        run: run.to_owned(),
        at: at.seconds(),
        state: if is_still { State::Aborted } else { State::Running },
        store: plan.store,
        workload: plan.workload.to_string(),
        faults: plan.faults.kinds().to_string().replace(',', " "),
        seed: plan.seed,
        operations: operations(&directory.history()).unwrap_or(0),
        cause: String::new(),
        why: if is_still { "ended without results" } else { "" }.into(),
    })
}

/// How many operations a history has that may still grow; of a long one about how many, by its beginning.
fn operations(history: &Path) -> io::Result<usize> {
    const BEGINNING: u64 = 1 << 20;
    let mut head = Vec::new();
    fs::File::open(history)?.take(BEGINNING).read_to_end(&mut head)?;
    let parts = Rotated::size(history)? as f64 / head.len().max(1) as f64;
    if history.extension().is_some_and(|extension| extension == "gz") {
        let packed = mem::take(&mut head);
        // The last member may not be whole.
        let _ = MultiGzDecoder::new(&*packed).read_to_end(&mut head);
    }
    let events = head.iter().filter(|byte| **byte == b'\n').count();
    Ok((events as f64 * parts / 2.0) as usize)
}

#[cfg(test)]
mod tests {
    use super::*;
    use flate2::Compression;
    use flate2::write::GzEncoder;
    use rashomon_harness::campaign;
    use rashomon_harness::comparison::plan::Manner;
    use rashomon_simulator::verdict::run_seed;
    use rashomon_simulator::{RecordOptions, Settings, Simulated, Stores};

    fn run(parent: &Path, seed: u64) -> PathBuf {
        let profile = Stores.profile("single", 1).expect("there is such a store");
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
        let mut run = run_seed(&settings, seed, RecordOptions::NOTHING).expect("it can be run");
        let directory = run.write(parent).expect("it is writable");
        rashomon_report::save(&run.judged, &directory).expect("it is writable");
        directory.path().to_owned()
    }

    #[test]
    fn what_changes_is_read_and_the_index_can_be_deleted() {
        let parent = tempfile::tempdir().expect("a directory");
        let first = run(parent.path(), 1);
        let mut index = Index::open(parent.path());
        assert_eq!(index.runs().len(), 1);
        assert!(index.refresh().is_empty(), "nothing has changed");
        assert!(!index.is_stirred());
        run(parent.path(), 2);
        assert!(index.is_stirred());
        let news = index.refresh();
        assert_eq!(news.runs.iter().map(|entry| entry.seed).collect::<Vec<_>>(), [2]);
        fs::remove_dir_all(&first).expect("it can be removed");
        assert_eq!(index.refresh().gone.len(), 1);

        let told = Index::open(parent.path()).home();
        fs::write(parent.path().join(FILE), "torn").expect("it is writable");
        assert_eq!(Index::open(parent.path()).home(), told);
    }

    #[test]
    fn the_index_is_not_written_for_every_run_and_not_trusted_in_another_form() {
        let parent = tempfile::tempdir().expect("a directory");
        let first = run(parent.path(), 1);
        let copy = |number: usize| {
            let path = parent.path().join(format!("copy-{number}"));
            fs::create_dir(&path).expect("it is writable");
            fs::copy(first.join("results.json"), path.join("results.json")).expect("it is there");
        };
        (1..2 * ONE_IN).for_each(copy);
        let saved = || fs::read_to_string(parent.path().join(FILE)).expect("it is there");
        let mut index = Index::open(parent.path());
        let before = saved();
        for (number, is_same) in [(1000, true), (1001, true), (1002, false)] {
            copy(number);
            assert_eq!(index.refresh().runs.len(), 1);
            assert_eq!(saved() == before, is_same, "{number}");
            assert_eq!(Index::open(parent.path()).home(), index.home());
        }

        let other = saved().replace("\"schema\":1", "\"schema\":0").replace("single", "another");
        fs::write(parent.path().join(FILE), other).expect("it is writable");
        assert_eq!(Index::open(parent.path()).home(), index.home());
    }

    #[test]
    fn a_campaign_is_as_old_as_its_last_run_whatever_is_written_beside_it() {
        let place = tempfile::tempdir().expect("a directory");
        let (manner, schema) = (Manner::Sim, campaign::Plan::SCHEMA);
        let (first, last, repeat, shards) = (1, 1, 1, 1);
        let plan = campaign::Plan { schema, manner, parts: vec![], first, last, repeat, shards };
        campaign::Log::open(place.path(), &plan, campaign::Shard::WHOLE).expect("a log");
        let records = fs::File::options().append(true).open(place.path().join("runs.jsonl"));
        let at = UNIX_EPOCH + Duration::from_secs(1_700_000_000);
        records.and_then(|file| file.set_modified(at)).expect("it can be set");
        assert_eq!(Index::open(place.path()).campaigns()[0].at, 1_700_000_000);
    }

    #[test]
    fn operations_of_a_long_run_are_estimated() {
        let directory = tempfile::tempdir().expect("a directory");
        let lines = "{\"an event of\":\"forty bytes or so\"}\n".repeat(200_000);
        let [plain, packed] =
            ["history.jsonl", "history.jsonl.gz"].map(|it| directory.path().join(it));
        fs::write(&plain, &lines).expect("it can be written");
        let mut gzip =
            GzEncoder::new(fs::File::create(&packed).expect("a file"), Compression::none());
        gzip.write_all(lines.as_bytes()).and_then(|()| gzip.finish()).expect("it can be written");
        for file in [plain, packed] {
            let estimated = operations(&file).expect("it can be read");
            assert!((99_000..101_000).contains(&estimated), "{estimated} of 100,000");
        }
    }

    #[test]
    fn a_run_without_results_goes_on_or_was_killed() {
        let parent = tempfile::tempdir().expect("a directory");
        let path = run(parent.path(), 1);
        fs::remove_file(path.join("results.json")).expect("it is there");
        assert_eq!(Index::open(parent.path()).runs()[0].state, State::Running);
        let long_ago = SystemTime::now() - 2 * STILL;
        let history = fs::File::options().append(true).open(path.join("history.jsonl"));
        history.and_then(|file| file.set_modified(long_ago)).expect("it can be set");
        assert_eq!(Index::open(parent.path()).runs()[0].state, State::Aborted);
    }
}
