//! Why a guarantee was broken: what was so when it happened, and what to look for in the code.
//!
//! The verdict says *what* was wrong, from what clients saw. The same history also tells of the nodes: which
//! one answered, who led, who was cut off, paused or restarted. This puts the two together. It says only what
//! is recorded, so "was cut off when it answered", and never "because". It is data; reports render it.
//!
//! | module | what it is for |
//! |---|---|
//! | `scene` | which two operations a violation is about, and what kind it is |
//! | `nodes` | what was so with each node at a time |
//! | `clocks` | how far their clocks were off |
//! | `suspects` | what to look for in the code |
//!
//! The idea is that of a post-mortem: Jepsen's analyses name the node that answered and the partition that
//! stood, and Lu et al. (MUCHI, ASPLOS 2008) sort bugs by mechanism.

pub mod clocks;
pub mod nodes;
mod scene;
pub mod suspects;
mod words;

#[cfg(test)]
mod tests;

use std::borrow::Cow;

use rashomon_checker::consistency::Guarantee;
use rashomon_checker::history::{History, Operation, Outcome};
use rashomon_nemesis::{Action, Shutdown};
use serde::{Deserialize, Serialize};

use crate::guarantees::{self, LINEARIZABLE, Row};
use crate::operation::{TRANSACTION, is_read};
use crate::results::{Coverage, Finding, OperationLine};
use crate::run::FINAL_READERS;
use crate::run::chronicle::FaultSpan;
use nodes::{Concern, Nodes, Stretch, Trouble};
use scene::{Fate, Scene, Symptom};
use suspects::Circumstances;
use words::{listed, moment};

/// Why a guarantee was broken.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Cause {
    /// What was so when it happened, the most telling first.
    pub because: Vec<Statement>,
    /// What to look for in the code, the likeliest first.
    pub look_for: Vec<Suspect>,
}

/// Something that is recorded.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Statement {
    /// A sentence.
    pub text: String,
    /// The nodes that it speaks of.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<String>,
}

/// A mechanism that may be broken.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Suspect {
    /// Its short name.
    pub name: Cow<'static, str>,
    /// What it is, to follow `look for`.
    pub what: Cow<'static, str>,
    /// Where such a bug was found; empty if nowhere that is known well.
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub seen_in: Cow<'static, str>,
}

/// What a cause is found from.
#[derive(Clone, Copy, Debug)]
pub struct Case<'a> {
    /// The operations.
    pub history: &'a History,
    /// Faults and leaders.
    pub coverage: &'a Coverage,
    /// Why no order explains the history, if none does.
    pub finding: Option<&'a Finding>,
    /// Which guarantees held.
    pub guarantees: &'a [Row],
    /// The system with its settings, if known.
    pub system: &'a str,
}

impl Cause {
    /// Why the first broken guarantee is broken; `None` if none is.
    pub fn of(case: &Case<'_>) -> Option<Self> {
        let row = guarantees::broken(case.guarantees);
        let scene = match (case.finding, row) {
            // Where nothing else was asked for there are no rows.
            (Some(finding), None) if case.guarantees.is_empty() => Scene::of_finding(finding),
            (Some(finding), Some(row)) if row.guarantee == LINEARIZABLE => {
                Scene::of_finding(finding)
            }
            (_, row) => Scene::of_row(case.history, row?)?,
        };
        // The weaker guarantees let nodes differ for a while.
        let is_weak = |row: &Row| row.guarantee.parse::<Guarantee>().is_ok();
        let agrees = row.is_none_or(|row| row.transactions.is_some() || !is_weak(row));
        let cause = Teller::new(case, scene, agrees).tell();
        (!cause.because.is_empty() || !cause.look_for.is_empty()).then_some(cause)
    }

    /// Adds what was seen inside the nodes, where somebody looked, and which of the suspects that speaks for.
    pub fn add_inside(&mut self, what: &str, suspects: &[&str]) {
        let what = shortened(what, 120);
        self.because
            .push(Statement::new(format!("Inside the nodes this broke first: {what}."), []));
        // What clients saw narrows down what the nodes' state leaves open.
        let mut inside = suspects::named(suspects).into_iter();
        let first = inside.next();
        let seen = std::mem::take(&mut self.look_for);
        for suspect in first.into_iter().chain(seen).chain(inside) {
            if self.look_for.len() < MOST_SUSPECTS && !self.look_for.contains(&suspect) {
                self.look_for.push(suspect);
            }
        }
    }

    /// Where clients saw nothing wrong, and only somebody who looked into the nodes did: what that speaks for.
    pub fn suspecting(suspects: &[&str]) -> Option<Self> {
        let look_for = suspects::named(suspects);
        (!look_for.is_empty()).then(|| Cause { because: Vec::new(), look_for })
    }

    /// All that is recorded, in one paragraph.
    pub fn told(&self) -> String {
        self.because.iter().map(|it| &*it.text).collect::<Vec<_>>().join(" ")
    }

    /// What to look for, in one sentence without a full stop.
    pub fn hints(&self) -> String {
        self.look_for.iter().map(ToString::to_string).collect::<Vec<_>>().join("; or ")
    }
}

impl std::fmt::Display for Suspect {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &*self.seen_in {
            "" => f.write_str(&self.what),
            seen_in => write!(f, "{} (as in {seen_in})", self.what),
        }
    }
}

impl Statement {
    fn new<'n>(text: String, nodes: impl IntoIterator<Item = &'n str>) -> Self {
        Statement { text, nodes: nodes.into_iter().map(str::to_owned).collect() }
    }
}

/// Returns whether a store's name has the setting `reads=lease`, as in `raft:reads=lease`.
fn reads_by_lease(system: &str) -> bool {
    let settings = system.split_once(':').map_or("", |(_, settings)| settings);
    settings.split(',').any(|setting| setting == "reads=lease")
}

/// The stores whose algorithms are known, so that a suspect may be named without evidence of its own.
const BUILT_IN: [&str; 4] = ["raft", "paxos", "eventual", "single"];

/// So many suspects are named.
const MOST_SUSPECTS: usize = 2;

/// So many troubles of a node are told.
const MOST_TROUBLES: usize = 2;

/// Finds the statements, and collects what matters for the suspects.
struct Teller<'a> {
    history: &'a History,
    nodes: Nodes<'a>,
    scene: Scene,
    so: Circumstances,
    because: Vec<Statement>,
    /// The faults that were told of.
    told: Vec<u64>,
}

impl<'a> Teller<'a> {
    fn new(case: &Case<'a>, scene: Scene, agrees: bool) -> Self {
        let observer = case.history.operation(scene.observer);
        let since = scene.other.and_then(|id| case.history.operation(id).call_time()).unwrap_or(0);
        let between = since..=observer.return_time().unwrap_or(u64::MAX);
        let is_power_loss = |fault: &FaultSpan| {
            fault.took_effect
                && matches!(fault.done.parse(), Ok(Action::Shutdown(Shutdown::Unplug, _)))
        };
        let so = Circumstances {
            is_built_in: BUILT_IN.contains(&case.system.split(':').next().unwrap_or_default()),
            lost_power: case
                .coverage
                .faults
                .iter()
                .any(|it| is_power_loss(it) && between.contains(&it.from_ns)),
            is_ours: !case.system.is_empty(),
            has_leader: !case.coverage.leaders.is_empty(),
            agrees,
            leases: reads_by_lease(case.system),
            transactions: observer.f() == TRANSACTION,
            ..Circumstances::default()
        };
        let nodes = Nodes::new(case.coverage);
        let (because, told) = (Vec::new(), Vec::new());
        Teller { history: case.history, nodes, scene, so, because, told }
    }

    fn tell(mut self) -> Cause {
        let observer = self.history.operation(self.scene.observer);
        let other = self.scene.other.map(|id| self.history.operation(id));
        self.classify(&observer, other.as_ref());
        self.observer(&observer, other.as_ref());
        if let Some(other) = &other {
            self.other(other);
            self.between(other, &observer);
        } else if !self.so.is_built_in && self.so.is_ours {
            self.last_restart(&observer);
        }
        self.clocks(&observer);
        self.fate();
        if self.because.is_empty() && self.nodes.are_known() {
            let text = "No fault stood at that time.".to_owned();
            self.because.push(Statement::new(text, []));
        }
        // Where nothing is known of the system, only what transactions saw points at a mechanism.
        let look_for = match self.nodes.are_known() || self.so.transactions || self.so.is_ours {
            true => suspects::of(self.scene.symptom, &self.so),
            false => Vec::new(),
        };
        Cause { because: self.because, look_for }
    }

    /// What the two operations alone tell of the kind of violation.
    fn classify(&mut self, observer: &Operation<'_>, other: Option<&Operation<'_>>) {
        let Some(other) = other else { return };
        let deletes = other.f() == "delete" || other.f() == "write" && other.input().is_nil();
        if deletes && matches!(self.scene.symptom, Symptom::Stale | Symptom::Lost) {
            self.scene.symptom = Symptom::Buried;
        }
        self.so.at_one_node =
            other.answered_by().is_some() && other.answered_by() == observer.answered_by();
        self.so.undecided = observer.ret() < other.ret();
    }

    /// The node that answered: whether it led, and what was wrong with it.
    fn observer(&mut self, observer: &Operation<'_>, other: Option<&Operation<'_>>) {
        let (Some(node), Some(during)) = (observer.answered_by(), stretch(observer)) else {
            return;
        };
        let mut clauses = Vec::new();
        let leader = self.nodes.leader(during.from);
        let before = other.copied().and_then(Operation::return_time).unwrap_or(0);
        match (leader, self.nodes.led(node, during.from)) {
            (Some(leader), _) if leader.node == node => {
                self.so.new_leader = leader.time_ns > before;
                clauses.push(format!("led term {} since {}", leader.term, moment(leader.time_ns)));
            }
            (Some(_), Some(own)) => {
                self.so.deposed = true;
                clauses.push(format!("had led term {}", own.term));
            }
            (Some(_), None) => {
                self.so.follows = true;
                clauses.push("was not seen to lead".to_owned());
            }
            (None, _) => {}
        }
        clauses.extend(self.troubles(node, during));
        let answered = if observer.outcome() == Outcome::Ok { "answered" } else { "was asked" };
        let text = match clauses.is_empty() {
            true => format!("{node} {answered}, and no fault concerned it then."),
            false => format!("{node} {answered}: it {}.", listed(&clauses)),
        };
        if !clauses.is_empty() || self.nodes.are_known() {
            self.because.push(Statement::new(text, [node]));
        }
        if let Some(leader) = leader.filter(|leader| leader.node != node) {
            let since = moment(leader.time_ns);
            let text = format!("{} led term {} since {since}.", leader.node, leader.term);
            self.because.push(Statement::new(text, [&*leader.node]));
        }
    }

    /// What was wrong with a node, the links first, and each fault once.
    fn troubles(&mut self, node: &str, during: Stretch) -> Vec<String> {
        let mut troubles = self.nodes.troubles(node, during);
        self.so.clocks |= troubles.iter().any(|trouble| trouble.concern() == Concern::Clock);
        troubles.retain(|trouble| !self.told.contains(&trouble.fault));
        troubles.sort_by_key(Trouble::concern);
        troubles.truncate(MOST_TROUBLES);
        self.told.extend(troubles.iter().map(|trouble| trouble.fault));
        troubles.into_iter().map(|trouble| trouble.words).collect()
    }

    /// Where what was missed, or is there too much, was answered.
    fn other(&mut self, other: &Operation<'_>) {
        let (Some(node), Some(during)) = (other.answered_by(), stretch(other)) else { return };
        let label = shortened(&OperationLine::of(self.history, other.id()).label, 40);
        let reads = is_read(other.f(), || other.input());
        let at = moment(during.to);
        let mut text = match other.outcome() {
            Outcome::Ok if reads => format!("{node} had answered `{label}` at {at}"),
            Outcome::Ok => format!("{node} had confirmed `{label}` at {at}"),
            Outcome::Fail => format!("{node} had refused `{label}` at {at}"),
            Outcome::Info => format!("{node} had left open whether `{label}` took place"),
        };
        let troubles = self.troubles(node, during);
        if !troubles.is_empty() {
            text += &format!("; it {}", listed(&troubles));
        }
        self.because.push(Statement::new(text + ".", [node]));
    }

    /// Names the last restart before `observer`, if no second operation says since when faults matter.
    fn last_restart(&mut self, observer: &Operation<'_>) {
        let Some(during) = stretch(observer) else { return };
        let restarted = self.nodes.restarted(Stretch { from: 0, to: during.to });
        let Some((names, how, back)) = restarted.last() else { return };
        let nodes: Vec<String> = names.iter().cloned().collect();
        let (who, at, how) = (listed(&nodes), moment(*back), how.name());
        self.because.push(Statement {
            text: format!("Before that {who} came back at {at} ({how})."),
            nodes,
        });
    }

    /// Who was restarted, elected or removed between the two.
    fn between(&mut self, other: &Operation<'_>, observer: &Operation<'_>) {
        let (Some(first), Some(last)) = (stretch(other), stretch(observer)) else { return };
        let within = Stretch { from: first.from.min(last.from), to: first.to.max(last.from) };
        self.so.members = self.nodes.members_changed(Stretch { from: 0, ..within });
        let restarted = self.nodes.restarted(within);
        let elected: Vec<_> = self.nodes.elected(within).collect();
        (self.so.restarted, self.so.elected) = (!restarted.is_empty(), !elected.is_empty());
        if matches!(self.scene.symptom, Symptom::Stale | Symptom::Forgotten) && self.so.deposed {
            return;
        }
        let mut events = Vec::new();
        let mut nodes: Vec<String> = Vec::new();
        if let Some((names, how, back)) = restarted.last() {
            let names: Vec<&String> = names.iter().collect();
            events.push(format!(
                "{} came back at {} ({})",
                listed(&names),
                moment(*back),
                how.name()
            ));
            nodes.extend(names.into_iter().cloned());
        }
        let leader = self.nodes.leader(within.to);
        if let Some(leader) = elected.last().filter(|it| Some(**it) != leader) {
            events.push(format!("{} led term {}", leader.node, leader.term));
            nodes.push(leader.node.clone());
        }
        if !events.is_empty() {
            let text = format!("Between the two {}.", listed(&events));
            self.because.push(Statement { text, nodes });
        }
    }

    /// Where writes are ordered by clocks, one that is wrong on any node matters.
    fn clocks(&mut self, observer: &Operation<'_>) {
        let Some(during) = stretch(observer).filter(|_| !self.so.agrees && !self.so.clocks) else {
            return;
        };
        if let Some((node, trouble)) = self.nodes.wrong_clock(during.to) {
            self.so.clocks = true;
            self.because.push(Statement::new(format!("{node} {}.", trouble.words), [&*node]));
        }
    }

    /// Whether what was missed is gone, or was only not seen.
    fn fate(&mut self) {
        let symptom = self.scene.symptom;
        if !matches!(symptom, Symptom::Stale | Symptom::Lost | Symptom::Other) {
            return;
        }
        // In the end every node has had time to learn everything.
        let is_final = self.history.operation(self.scene.observer).process() >= FINAL_READERS;
        let is_another_past = is_final || self.scene.is_another_past(self.history);
        match self.scene.fate(self.history) {
            Fate::SeenAgain(later) if is_another_past => {
                self.scene.symptom = Symptom::Reordered;
                let node = self.history.operation(later).answered_by().unwrap_or("another node");
                let text = format!("Nodes differ for good: {node} still has it.");
                self.because.push(Statement::new(text, [node]));
            }
            Fate::SeenAgain(later) => {
                (self.scene.symptom, self.so.seen_again) = (Symptom::Stale, true);
                // That a deposed leader did not know it needs no proof.
                let later = self.history.operation(later);
                if self.so.deposed {
                    return;
                }
                if let (Some(node), Some(time)) = (later.answered_by(), later.return_time()) {
                    let text = format!("It was not lost: {node} showed it at {}.", moment(time));
                    self.because.push(Statement::new(text, [node]));
                }
            }
            Fate::Gone(reads) => {
                self.scene.symptom = Symptom::Lost;
                let reads = crate::figures::many(reads, "later read");
                let text = format!("It is lost: {reads} did not show it either.");
                self.because.push(Statement::new(text, []));
            }
            Fate::Unknown => {}
        }
    }
}

/// When an operation was under way.
fn stretch(operation: &Operation<'_>) -> Option<Stretch> {
    let from = operation.call_time()?;
    Some(Stretch { from, to: operation.return_time().unwrap_or(from) })
}

/// A long text with its end left out.
fn shortened(text: &str, longest: usize) -> String {
    match text.chars().count() > longest {
        true => text.chars().take(longest - 1).chain(['…']).collect(),
        false => text.to_owned(),
    }
}
