//! Known issues: violations that are reported, but do not fail a test. Users list them in a TOML
//! file, and the built-in databases declare theirs as [caveats](rashomon_harness::internal::judge::caveat::Caveat).

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;
use std::path::{Path, PathBuf};

use anyhow::anyhow;
use rashomon_checker::internal::verdict::finding::FindingKind;
use rashomon_harness::internal::judge::fault_kinds;
use rashomon_harness::internal::judge::fault_kinds::Kinds;
use rashomon_harness::internal::judge::violation::symptoms::{
    CRASH, LOST_WRITE, NOT_RECOVERED, STALE_READ,
};
use rashomon_harness::internal::judge::violation::{Severity, Violation, Waiver};
use rashomon_harness::internal::logs::fatal::is_fatal_line;
use rashomon_harness::internal::migrate;
use rashomon_harness::internal::text::text_file;
use rashomon_harness::internal::workload::commands::executions::Executions;
use rashomon_harness::run::run_dir::RunDir;
use regex::Regex;
use serde::Deserialize;
use toml::Spanned;

use super::evidence::{self, Evidence, Line};
use super::node_logs;
use super::record::Record;

/// Separates the kinds of fault of which a condition requires one, as in `kill or pause`.
const ALTERNATIVE: &str = " or ";

/// The conditions of an entry on what led to a violation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Causes {
    /// Unless this is empty, the run violated one of these invariants.
    pub(super) invariants: Vec<String>,
    /// One kind of fault from each of these sets took effect before the violation.
    pub(super) faults: Vec<Kinds>,
}

impl Causes {
    fn parse(
        invariants: Option<Spanned<Texts>>,
        faults: Option<Spanned<Texts>>,
    ) -> Result<Self, Problem> {
        let invariants = convert_each(invariants, Ok)?;
        let faults = convert_each(faults, |text| {
            let alternatives = text.split(ALTERNATIVE).map(migrate::verbs::upgrade_verb);
            let alternatives: Kinds = alternatives.map(str::to_owned).collect();
            let Some(name) = alternatives.iter().find(|name| !fault_kinds::is_name(name)) else {
                return Ok(alternatives);
            };
            let names = Vec::from_iter(fault_kinds::names()).join(", ");
            Err(format!("unknown fault {name:?}; expected {names}, admin NAME or inject NAME"))
        })?;
        Ok(Causes { invariants, faults })
    }

    fn fault_texts(&self) -> Vec<String> {
        let text = |kinds: &Kinds| Vec::from_iter(kinds.clone()).join(ALTERNATIVE);
        self.faults.iter().map(text).collect()
    }

    fn accepts_faults(&self, faults: &Kinds) -> bool {
        let has_one_of =
            |kinds: &Kinds| kinds.iter().any(|kind| fault_kinds::contains(faults, kind));
        self.faults.iter().all(has_one_of)
    }

    fn accepts_invariant_in(&self, evidence: &Evidence) -> bool {
        let is_listed = |violation: &Violation| {
            violation.kind == FindingKind::Invariant
                && self.invariants.iter().any(|name| violation.is_named(name))
        };
        self.invariants.is_empty() || evidence.violations.iter().any(is_listed)
    }
}

/// A known issue. A violation matches if it meets every condition.
#[derive(Clone, Debug, Default)]
struct KnownIssue {
    name: String,
    link: String,
    /// The violation has one of these symptoms.
    symptoms: Vec<String>,
    /// Each pattern matches a line of a node's log, or of a failed check's output.
    log: Vec<Regex>,
    causes: Causes,
    /// The further conditions of a violation that lost data.
    loss: Causes,
    store: Option<String>,
    settings: Kinds,
}

impl KnownIssue {
    /// Returns whether `violation`, from a run with `evidence` and these `files`, matches.
    fn matches(&self, violation: &Violation, evidence: &Evidence, files: &RunFiles) -> bool {
        let run = files.directory.as_ref();
        // In a run with several crashes, the logs do not say which line belongs to which.
        let is_crash = |it: &&Violation| it.severity == Severity::Crash || !it.fatal.is_empty();
        // A crash that is listed by its exit has no line of its own.
        let is_listed = violation.exit_symptom().is_some_and(|name| self.symptoms.contains(&name));
        let needs_own_line = is_crash(&violation) && !is_listed;
        let is_one_of_several =
            needs_own_line && evidence.violations.iter().filter(is_crash).count() > 1;
        let is_logged = |pattern: &Regex| {
            let fatal = evidence.violations.iter().flat_map(|it| &it.fatal);
            let stored = fatal.chain(evidence.lines.iter().map(|(_, line)| line)).cloned();
            let mut lines = stored.chain(run.into_iter().flat_map(node_logs::all_lines));
            // A fatal line that is not the crash's own is from a failure that a node survived.
            let counts = |line: &str| !needs_own_line || !is_fatal_line(line);
            files.own_lines(violation).any(|line| pattern.is_match(line))
                || !is_one_of_several && lines.any(|line| pattern.is_match(&line) && counts(&line))
        };
        let faults = &violation.faults | &evidence.events;
        let meets_loss_conditions = violation.severity < Severity::DataLoss
            || self.loss.accepts_invariant_in(evidence) && self.loss.accepts_faults(&faults);
        self.symptoms.iter().any(|name| violation.is_named(name))
            && self.causes.accepts_invariant_in(evidence)
            && self.can_occur(&evidence.store, &faults)
            && meets_loss_conditions
            && self.log.iter().all(is_logged)
    }

    /// Returns whether the entry names `violation` only by the command that reported it.
    fn covers_suite_of(&self, violation: &Violation) -> bool {
        self.log.is_empty() && self.symptoms.iter().any(|name| violation.is_suite_named(name))
    }

    /// Returns whether a run of `store` with `faults` meets the conditions on both.
    fn can_occur(&self, store: &str, faults: &Kinds) -> bool {
        self.store.as_ref().is_none_or(|it| evidence::store_name(it) == evidence::store_name(store))
            && self.settings.is_subset(&evidence::settings(store))
            && self.causes.accepts_faults(faults)
    }
}

/// What is left of a run's files.
struct RunFiles {
    directory: Option<RunDir>,
    executions: Executions,
}

impl RunFiles {
    /// Returns the lines that are about `violation` and no other.
    fn own_lines<'a>(&'a self, violation: &'a Violation) -> impl Iterator<Item = &'a String> {
        let cause = &violation.signature.cause;
        let check = violation.check.iter().flat_map(move |check| check.all_lines().chain([cause]));
        let output = self.executions.violation(cause).into_iter().flat_map(|(_, own)| &own.output);
        violation.log_lines().iter().chain([&violation.why]).chain(check).chain(output)
    }
}

/// An entry to be written to a file of known issues. Empty conditions are omitted.
pub(super) struct EntryText<'a> {
    pub(super) name: &'a str,
    pub(super) store: &'a str,
    pub(super) symptoms: Vec<String>,
    pub(super) log: Vec<String>,
    pub(super) causes: Causes,
    pub(super) loss: Causes,
    pub(super) settings: Vec<String>,
}

impl fmt::Display for EntryText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [name, store] = [self.name, self.store].map(toml::Value::from);
        writeln!(f, "[[issue]]\nname = {name}\nlink = \"\"\nstore = {store}")?;
        let conditions = [
            ("symptom", &self.symptoms),
            ("invariant", &self.causes.invariants),
            ("log", &self.log),
            ("faults", &self.causes.fault_texts()),
            ("settings", &self.settings),
            ("loss.invariant", &self.loss.invariants),
            ("loss.faults", &self.loss.fault_texts()),
        ];
        for (key, values) in conditions.into_iter().filter(|(_, values)| !values.is_empty()) {
            writeln!(f, "{key} = {}", toml::Value::from(values.clone()))?;
        }
        Ok(())
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    #[serde(default)]
    issue: Vec<Entry>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    name: Spanned<String>,
    #[serde(default)]
    link: String,
    store: Option<Spanned<String>>,
    symptom: Spanned<Texts>,
    invariant: Option<Spanned<Texts>>,
    log: Option<Spanned<Texts>>,
    faults: Option<Spanned<Texts>>,
    settings: Option<Spanned<Texts>>,
    #[serde(default)]
    loss: LossEntry,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, expecting = "the key `loss.invariant` or `loss.faults`")]
struct LossEntry {
    invariant: Option<Spanned<Texts>>,
    faults: Option<Spanned<Texts>>,
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a string or an array of strings")]
enum Texts {
    One(String),
    Several(Vec<String>),
}

/// A problem with a file, and its position in bytes.
type Problem = (Range<usize>, String);

/// Converts each of the `texts` with `convert`.
fn convert_each<T>(
    texts: Option<Spanned<Texts>>,
    convert: impl Fn(String) -> Result<T, String>,
) -> Result<Vec<T>, Problem> {
    let Some((span, texts)) = texts.map(|it| (it.span(), it.into_inner())) else {
        return Ok(Vec::new());
    };
    let texts = match texts {
        Texts::One(text) => vec![text],
        Texts::Several(texts) => texts,
    };
    let convert = |text: String| match text.trim().is_empty() {
        true => Err("a condition cannot be an empty string; remove it".to_owned()),
        false => convert(text),
    };
    texts.into_iter().map(convert).collect::<Result<_, _>>().map_err(|why| (span, why))
}

impl Entry {
    fn validate(self) -> Result<KnownIssue, Problem> {
        if self.name.get_ref().trim().is_empty() {
            return Err((self.name.span(), "the name is empty; describe the issue".into()));
        }
        if let Some(store) = self.store.as_ref().filter(|it| it.get_ref().contains(':')) {
            return Err((store.span(), "`store` takes a name; move the rest to `settings`".into()));
        }
        let span = self.symptom.span();
        let symptoms = convert_each(Some(self.symptom), |name| {
            // Stores name their own invariants, so only near misses are known to be mistakes.
            let singular = name.trim_end_matches('s').replace('_', "-").replace("crashe", "crash");
            let fixed = [CRASH, LOST_WRITE, STALE_READ, NOT_RECOVERED];
            match fixed.iter().find(|it| **it == singular && **it != name) {
                Some(meant) => Err(format!("unknown symptom {name:?}; write {meant:?}")),
                None => Ok(name),
            }
        })?;
        if symptoms.is_empty() {
            return Err((span, "name at least one symptom, such as \"crash\"".into()));
        }
        let log = convert_each(self.log, |text| {
            Regex::new(&text).map_err(|error| {
                let reason = error.to_string().lines().last().unwrap_or("").replace("error: ", "");
                format!("{text:?} is not a regular expression: {reason}")
            })
        })?;
        let causes = Causes::parse(self.invariant, self.faults)?;
        let loss = Causes::parse(self.loss.invariant, self.loss.faults)?;
        let settings = convert_each(self.settings, |text| match text.contains('=') {
            true => Ok(evidence::settings(&format!(":{text}"))),
            false => Err(format!("{text:?} is not a setting; write NAME=VALUE, as in --store")),
        })?;
        let (name, store) = (self.name.into_inner(), self.store.map(Spanned::into_inner));
        let settings = settings.into_iter().flatten().collect();
        Ok(KnownIssue { name, link: self.link, symptoms, log, causes, loss, store, settings })
    }
}

/// The entries of a file of known issues.
#[derive(Clone, Debug, Default)]
pub struct KnownIssues {
    issues: Vec<KnownIssue>,
    text: String,
}

impl KnownIssues {
    /// Reads a file of known issues.
    ///
    /// # Errors
    /// Names the file and the line of the first problem.
    pub fn read(path: &Path) -> anyhow::Result<Self> {
        let name = path.display();
        let text = text_file::read(path).map_err(|error| anyhow!("cannot read {name}: {error}"))?;
        Self::parse(&text).map_err(|(line, why)| anyhow!("{name}:{line}: {why}"))
    }

    pub(crate) fn parse(text: &str) -> Result<Self, (usize, String)> {
        let text = &*migrate::known_issues::upgrade(text);
        let parse = || -> Result<Self, Problem> {
            let file: File = toml::from_str(text).map_err(|error| {
                let hint = "each entry starts with [[issue]], and has a name and a symptom";
                (error.span().unwrap_or(0..0), format!("{}; {hint}", error.message().trim_end()))
            })?;
            let issues = file.issue.into_iter().map(Entry::validate).collect::<Result<_, _>>()?;
            Ok(KnownIssues { issues, text: text.to_owned() })
        };
        let line = |span: Range<usize>| text.bytes().take(span.start).filter(|it| *it == b'\n');
        parse().map_err(|(span, why)| (line(span).count() + 1, why))
    }

    /// Returns the text of the file, which is empty if there was none.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Waives the known violations of the run in `line`. Its directory is in one of `directories`.
    pub fn waive(&self, line: &mut Line, directories: &[PathBuf]) {
        let needs_excuse = line.record.kind.is_some()
            || line.evidence.as_ref().is_some_and(Evidence::needs_stated_clocks);
        if self.issues.is_empty() || !needs_excuse {
            return;
        }
        let Line { record, evidence } = line;
        let mut known =
            evidence.clone().unwrap_or_else(|| Evidence::of_record(record, Kinds::new()));
        if self.waive_in(&mut known, record, directories) {
            *evidence = Some(known);
        }
    }

    /// Like [`waive`](Self::waive). Returns whether a violation was waived.
    pub(crate) fn waive_in(
        &self,
        evidence: &mut Evidence,
        record: &mut Record,
        directories: &[PathBuf],
    ) -> bool {
        let mut paths = directories.iter().filter_map(|it| Some(it.join(record.run.as_ref()?)));
        let directory = paths.find(|path| path.is_dir()).map(RunDir::open);
        let has_patterns = self.issues.iter().any(|issue| !issue.log.is_empty());
        let searched = directory.as_ref().filter(|_| has_patterns);
        let executions = searched.map(|run| evidence.executions(run)).unwrap_or_default();
        let files = RunFiles { directory, executions };
        evidence.waive(record, |violation, evidence| {
            let matching = |covers_suite: bool| {
                self.issues.iter().find(|issue| {
                    issue.covers_suite_of(violation) == covers_suite
                        && issue.matches(violation, evidence, &files)
                })
            };
            let issue = matching(false).or_else(|| matching(true))?;
            let mut reason = match &*issue.link {
                "" => "a known issue".to_owned(),
                link => format!("a known issue ({link})"),
            };
            let covers_suite = issue.covers_suite_of(violation);
            if covers_suite {
                reason += " whose entry covers the whole suite, and so hides any new failure in it";
            }
            Some(Waiver {
                issue: Some(issue.name.clone()),
                covers_suite,
                ..Waiver::because(reason)
            })
        })
    }

    /// Returns the names of the entries that are not among `matched`.
    pub(super) fn unmatched(&self, matched: &BTreeSet<&String>) -> Vec<String> {
        self.issues.iter().map(|it| &it.name).filter(|it| !matched.contains(it)).cloned().collect()
    }

    /// Returns whether a run of `store` with `faults` meets the conditions of a known issue.
    pub(crate) fn can_occur(&self, store: &str, faults: &Kinds) -> bool {
        self.issues.iter().any(|it| it.can_occur(store, faults))
    }

    /// Like [`can_occur`](Self::can_occur), but ignores issues that can occur in every run of
    /// `own`, the store with the user's settings.
    pub(crate) fn is_triggered_by(&self, store: &str, faults: &Kinds, own: &str) -> bool {
        self.issues
            .iter()
            .any(|it| it.can_occur(store, faults) && !it.can_occur(own, &Kinds::new()))
    }
}
