//! What identifies a finding: its log lines, or else its guarantees and faults.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use rashomon_checker::internal::common::sort;
use rashomon_checker::internal::verdict::finding::FindingKind;
use rashomon_harness::internal::judge::fault_kinds;
use rashomon_harness::internal::judge::fault_kinds::Kinds;
use rashomon_harness::internal::judge::signature::Signature;
use rashomon_harness::internal::judge::violation::{
    Severity, Violation, crash_key, is_part_of, symptoms,
};
use rashomon_harness::internal::logs::fatal::Fatal;
use rashomon_harness::internal::logs::{errors, templates};
use rashomon_harness::internal::results::recovery::MAJORITY_STALLED;
use rashomon_harness::internal::workload::commands::names_property;
use rashomon_nemesis::Node;

use super::entry::Occurrences;
use super::evidence::Evidence;
use super::groups::Failure;
use super::known::EntryText;
use super::record::Record;

/// Number of characters of a log line in a title.
const TITLE_LINE_MAX: usize = 110;

/// The evidence by which runs were grouped.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Basis {
    /// See [`Violation::key`].
    Key(String),
    /// A log line whose template occurs in no valid run.
    Line(String),
    Guarantee,
    /// The runs have no evidence.
    Signature(Signature),
}

/// What the runs of a finding have in common.
#[derive(Clone, Debug)]
pub struct Identity {
    basis: Basis,
    /// One violation for each symptom, with its number of runs. The one in the title comes first.
    symptoms: Vec<(Violation, usize)>,
    guarantees: BTreeSet<String>,
    /// The log lines that identify the finding.
    lines: Vec<String>,
    /// The sets of faults with which the violation has occurred.
    sufficient: BTreeSet<Kinds>,
    /// The sets of faults that preceded the violation in the runs as they were.
    preceding: BTreeSet<Kinds>,
    /// The kinds of fault that minimising showed to be needed, or none if a run had none.
    needs: Option<Kinds>,
    /// The internal invariants that the runs violated first.
    invariants: BTreeSet<String>,
    occurrences: Occurrences,
    /// Whether `lines` may have nothing to do with the bug. One run and its reruns have many lines
    /// in common.
    has_doubtful_line: bool,
    /// Whether a run logged the crash's message without its frames, or with another top frame.
    lacks_frames: bool,
    /// Whether the runs have the error of `lines` in different forms, as a node and a command do.
    has_several_forms: bool,
    /// Whether a node crashed during a graceful stop in every run.
    is_during_stop: bool,
    store: String,
    settings: Kinds,
}

impl Identity {
    pub(super) fn of(basis: Basis, members: &[&Failure<'_>]) -> Self {
        let mut symptoms: BTreeMap<&Signature, (Violation, usize)> = BTreeMap::new();
        let mut lines = match &basis {
            Basis::Line(line) => vec![line.clone()],
            _ => Vec::new(),
        };
        let (mut forms, mut top_frames) = (BTreeSet::new(), BTreeSet::new());
        let causes =
            Vec::from_iter(members.iter().filter_map(|member| member.evidence.root_cause()));
        let invariants = causes.iter().map(|cause| cause.signature.cause.clone()).collect();
        let has_invariant = causes.len() == members.len();
        let mut occurrences = Occurrences::default();
        for (member, violation) in
            members.iter().flat_map(|it| it.evidence.counted().map(move |one| (it, one)))
        {
            match (&basis, violation.key()) {
                _ if violation.is_root_cause => {}
                (Basis::Key(own), Some(key)) if !is_part_of(&key, own) => continue,
                (_, Some(_)) if lines.len() < violation.log_lines().len() => {
                    lines = violation.log_lines().to_vec();
                }
                _ => {}
            }
            if let [line, frames @ ..] = violation.log_lines() {
                forms.insert(templates::template(line));
                top_frames.insert(frames.first());
            }
            occurrences.add(member, violation, has_invariant);
            symptoms.entry(&violation.signature).or_insert_with(|| (violation.clone(), 0)).1 += 1;
        }
        let mut symptoms = Vec::from_iter(symptoms.into_values());
        let is_first = |it: &Violation| it.signature == members[0].worst().signature;
        sort::by(&mut symptoms, |(symptom, runs)| {
            Reverse((!symptom.is_root_cause, symptom.severity, *runs, is_first(symptom)))
        });
        let settings = members.iter().map(|it| it.evidence.settings());
        let has_doubtful_line = matches!(&basis, Basis::Line(line) if {
            let hash = templates::hash(line);
            let is_one_run = members.iter().all(|it| it.origin == members[0].origin);
            is_one_run && symptoms[0].0.kind == FindingKind::Guarantee
                || members.iter().any(|it| !it.evidence.templates.contains(&hash))
        });
        let has_own_line = |member: &&Failure<'_>| {
            member.evidence.counted().any(|violation| !violation.log_lines().is_empty())
        };
        Identity {
            basis,
            symptoms,
            invariants,
            occurrences,
            guarantees: members.iter().flat_map(|it| it.guarantees()).collect(),
            lines,
            sufficient: members.iter().map(|it| it.faults().clone()).collect(),
            preceding: members.iter().map(|member| member.worst().faults.clone()).collect(),
            needs: members
                .iter()
                .filter(|member| member.needs.is_some() || member.faults().is_empty())
                .map(|member| member.faults())
                .min_by_key(|faults| faults.len())
                .cloned(),
            has_doubtful_line,
            lacks_frames: top_frames.len() > 1 || top_frames.contains(&None),
            has_several_forms: forms.len() > 1 || !members.iter().all(has_own_line),
            is_during_stop: members.iter().all(|member| member.worst().during_stop),
            store: members[0].evidence.store_name().to_owned(),
            settings: &settings.reduce(|one, other| &one & &other).unwrap_or_default()
                & &members.iter().flat_map(|it| it.evidence.fixed_settings()).collect(),
        }
    }

    pub(crate) fn worst(&self) -> &Violation {
        &self.symptoms[0].0
    }

    /// Makes the title describe one run, which has `symptom`. `needs` are its faults, if none of them
    /// can be removed.
    pub(crate) fn describe_run(&mut self, symptom: &Signature, needs: Option<&Kinds>) {
        self.symptoms.sort_by_key(|(violation, _)| violation.signature != *symptom);
        self.needs = needs.cloned();
    }

    /// Returns the signature of the finding in the run with `record`, which names only one of the
    /// run's violations.
    pub(crate) fn signature_in<'a>(&'a self, record: &'a Record) -> &'a Signature {
        let own = &self.worst().signature;
        let is_check = |signature: &Signature| names_property(&signature.cause);
        record.kind.as_ref().filter(|kind| !is_check(kind) && !is_check(own)).unwrap_or(own)
    }

    /// Returns the harm done by the worst symptom.
    pub(crate) fn severity(&self) -> Severity {
        let all = self.symptoms.iter().map(|(violation, _)| violation.severity);
        all.fold(Severity::Outage, Severity::max)
    }

    /// Returns each symptom with its number of runs, the worst first.
    pub(crate) fn symptoms(&self) -> Vec<(Signature, usize)> {
        self.symptoms.iter().map(|(it, runs)| (it.signature.clone(), *runs)).collect()
    }

    /// Returns the log lines that identify the finding, if any do.
    pub(crate) fn lines(&self) -> &[String] {
        &self.lines
    }

    /// Describes the finding's worst violation in the run with `evidence`.
    pub(crate) fn why_in<'a>(&self, evidence: &'a Evidence) -> Option<&'a str> {
        let is_own = |it: &&Violation| {
            it.is_root_cause
                || it.key().is_none_or(
                    |key| matches!(&self.basis, Basis::Key(own) if is_part_of(&key, own)),
                )
        };
        let own = evidence.counted().filter(is_own);
        own.min_by_key(|it| it.signature != self.worst().signature).map(|it| &*it.why)
    }

    /// Quotes the finding's lines as the run with `evidence` logged it. Numbers differ between runs.
    pub(crate) fn quote_from(&mut self, evidence: &Evidence) {
        let is_own = |it: &&Violation| it.key().is_some_and(|key| self.basis == Basis::Key(key));
        let has_lines = |violation: &&Violation| !violation.log_lines().is_empty();
        if let Some(violation) = evidence.counted().filter(has_lines).find(is_own) {
            self.lines = violation.log_lines().to_vec();
        } else if let Basis::Line(line) = &self.basis
            && let Some((_, own)) = evidence.lines.iter().find(|it| it.0 == templates::hash(line))
        {
            self.lines = vec![own.clone()];
        }
    }

    /// Like [`quote_from`](Self::quote_from), but leaves no lines if that run has none of the finding's.
    pub(crate) fn quote_only_from(&mut self, evidence: &Evidence) {
        self.lines.clear();
        self.quote_from(evidence);
    }

    /// Returns the kinds of fault that all runs have.
    pub(crate) fn common_faults(&self) -> Kinds {
        fault_kinds::common(&self.sufficient)
    }

    /// Like [`common_faults`](Self::common_faults), but includes those that minimising removed.
    pub(crate) fn preceding_faults(&self) -> Kinds {
        fault_kinds::common(&self.preceding)
    }

    /// Returns the symptom, the faults that it was shown to need if every run had them, and the identifying log line.
    /// `point` is a crash point that was shown to be needed.
    pub fn title(&self, point: Option<&str>) -> String {
        let worst = self.worst();
        let mut title = match (&*worst.symptom(), worst.severity) {
            _ if worst.is_root_cause => worst.signature.to_string(),
            (symptoms::LOST_WRITE, _) => "lost writes".to_owned(),
            (symptoms::NOT_RECOVERED, _) => "no recovery".to_owned(),
            (MAJORITY_STALLED, _) => "stalled majority".to_owned(),
            (symptoms::CRASH, _) => "crash".to_owned(),
            (_, Severity::DataLoss) => "lost data".to_owned(),
            ("replicas-differ", _) => "replicas differ".to_owned(),
            _ if worst.is_about_property() => worst.signature.to_string(),
            _ if worst.signature.cause == worst.signature.guarantee => {
                format!("violation of {}", worst.signature.guarantee)
            }
            _ if worst.signature.cause.contains(' ') && worst.kind == FindingKind::Guarantee => {
                format!("{} at {}", worst.signature.cause, worst.signature.guarantee)
            }
            _ => worst.signature.to_string(),
        };
        match &self.needs {
            _ if matches!(self.basis, Basis::Signature(_)) => {}
            _ if self.is_during_stop => title += " during a stop",
            Some(needs) if needs.is_empty() && self.preceding.iter().any(|it| !it.is_empty()) => {
                title += ", even without faults";
            }
            // Other runs may have got there by other faults than the one that was minimised.
            Some(needs) if needs.is_subset(&self.preceding_faults()) => {
                title += &format!(" {}", describe_needs(needs));
            }
            Some(_) | None => {}
        }
        title.extend(point.map(|point| format!(" when a node {point}")));
        // The name of a failed command has its error.
        if self.has_doubtful_line || worst.is_about_property() {
            return title;
        }
        title.extend(self.lines.first().map(|line| format!(": {}", headline(line))));
        title.extend(self.lines.get(1).map(|frame| format!(" in {}", shorten(frame))));
        title
    }

    /// Returns whether this finding and `other`, from another campaign, are the same bug.
    pub(crate) fn is_same(&self, other: &Identity) -> bool {
        // Line numbers change with every build.
        let stable = |key: &str| key.replace(|c: char| c.is_ascii_digit(), "");
        let overlap = |one: &Kinds, other: &Kinds| one == other || !one.is_disjoint(other);
        match (&self.basis, &other.basis) {
            (Basis::Key(one), Basis::Key(other)) if one == other => true,
            _ if self.worst().is_about_property() || other.worst().is_about_property() => {
                self.worst().is_same_check(other.worst())
            }
            (Basis::Signature(one), _) => other.symptoms().iter().any(|it| it.0 == *one),
            (_, Basis::Signature(_)) => other.is_same(self),
            (Basis::Key(_), Basis::Key(_)) if !self.invariants.is_disjoint(&other.invariants) => {
                true
            }
            (Basis::Key(one), Basis::Key(other)) => {
                let [one, other] = [one, other].map(|it| stable(it));
                is_part_of(&one, &other) || is_part_of(&other, &one)
            }
            // A stored campaign may lack the last error of an exit, and so its key.
            (Basis::Key(_), _) if self.worst().last_error.is_none() => false,
            (_, Basis::Key(_)) if other.worst().last_error.is_none() => false,
            (Basis::Line(one), Basis::Line(other)) => {
                stable(&templates::template(one)) == stable(&templates::template(other))
            }
            _ => {
                let mut sets = self.sufficient.iter();
                !self.guarantees.is_disjoint(&other.guarantees)
                    && sets.any(|one| other.sufficient.iter().any(|other| overlap(one, other)))
            }
        }
    }

    /// Returns whether a log line is enough to recognise the finding in a run that is in progress.
    /// It is not if the worst symptom needs the final reads.
    pub(crate) fn shows_in_logs(&self) -> bool {
        !self.lines.is_empty()
            && !self.has_doubtful_line
            && self.worst().symptom() != symptoms::LOST_WRITE
    }

    /// Returns whether `log` has the lines that identify the finding.
    pub(super) fn appears_in(&self, log: &[String]) -> bool {
        match &self.basis {
            Basis::Key(key) => Fatal::find(&log.join("\n"))
                .is_some_and(|it| crash_key(&it.line, &it.frames) == *key),
            Basis::Line(line) => {
                let template = templates::template(line);
                log.iter().any(|line| templates::template(line) == template)
            }
            Basis::Guarantee | Basis::Signature(_) => false,
        }
    }

    /// Returns regular expressions for the lines that every run of the finding has.
    fn log_patterns(&self) -> Vec<String> {
        if let Basis::Key(key) = &self.basis
            && self.has_several_forms
            && !self.lines.is_empty()
        {
            // A key is the words of an error, and perhaps a frame.
            let parts = key.lines().take(if self.lacks_frames { 1 } else { 2 });
            return parts.map(errors::pattern).collect();
        }
        let lines = self.lines.iter().take(if self.lacks_frames { 1 } else { 2 });
        let patterns = lines.map(|line| templates::pattern(line));
        patterns.filter(|text| !text.is_empty() && !self.has_doubtful_line).collect()
    }

    /// Returns one entry for a file of known issues that matches every run of the finding, and
    /// little else.
    pub fn known_issue(&self) -> String {
        let log = self.log_patterns();
        let has_log = !log.is_empty();
        let is_path = |it: &&String| it.starts_with("program=") || it.starts_with("config=");
        let entry = EntryText {
            name: &self.title(None),
            store: &self.store,
            symptoms: self.occurrences.symptoms(),
            log,
            causes: self.occurrences.causes(has_log),
            loss: self.occurrences.causes_of_loss(has_log),
            settings: self.settings.iter().filter(|it| !is_path(it)).cloned().collect(),
        };
        entry.to_string()
    }
}

/// Returns the end of a title for a violation that `needs` these kinds of fault, such as `after kill`.
pub fn describe_needs(needs: &Kinds) -> String {
    if needs.is_empty() {
        return "without faults".to_owned();
    }
    let nouns: Vec<&str> = needs.iter().map(|kind| fault_noun(kind)).collect();
    format!("after {}", nouns.join(" and "))
}

/// Returns a noun for a kind of fault, which is named after the verb of its step.
fn fault_noun(kind: &str) -> &str {
    match kind {
        "slow" => "slow messages",
        "hold" => "held messages",
        "lose" => "lost messages",
        "drop" => "losing one kind of message",
        "delay" => "delaying one kind of message",
        "duplicate" => "duplicated messages",
        "clock-offset" => "clock offsets",
        "add" => "adding a node",
        "remove" => "removing a node",
        "admin upgrade" => "an upgrade",
        "admin downgrade" => "a rollback",
        _ => kind,
    }
}

/// Returns `line` without its leading time, process number and level.
fn headline(line: &str) -> String {
    let message = templates::message(line);
    let is_prefix = |word: &&str| {
        word.contains(|c: char| c.is_ascii_digit()) && word.parse::<Node>().is_err()
            || templates::DATE_WORDS.contains(&word.trim_end_matches(','))
            || word.starts_with('[') && word.ends_with(']')
            || !word.contains(char::is_alphabetic)
    };
    match Vec::from_iter(message.split_whitespace().skip_while(is_prefix)) {
        words if words.is_empty() => shorten(&message),
        words => shorten(&words.join(" ")),
    }
}

fn shorten(text: &str) -> String {
    match text.char_indices().nth(TITLE_LINE_MAX) {
        Some((limit, _)) => format!("{} …", &text[..text[..limit].rfind(' ').unwrap_or(limit)]),
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_headline_omits_each_form_of_time() {
        for prefix in [
            "17622:M 29 Dec 2026 03:51:56.935 #",
            "Tue, 29 Dec 2026 03:51:56",
            "Dec 29 03:51:56",
            "[5442] 2026/12/29 01:10:45.536856 [FTL]",
            "2026-12-29T03:51:56Z",
        ] {
            assert_eq!(super::headline(&format!("{prefix} crashed in May")), "crashed in May");
        }
    }

    #[test]
    fn a_headline_keeps_the_node_with_which_its_message_begins() {
        assert_eq!(super::headline("03:51:56 n1 and n2 differ"), "n1 and n2 differ");
    }
}
