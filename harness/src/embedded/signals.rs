//! Notices the kinds of message that the nodes send, and their rare log lines, for the schedule.

use std::collections::BTreeMap;
use std::panic::Location;
use std::sync::Mutex;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::{MessageKind, Node, Schedule};
use rustc_hash::FxHashMap;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::lock;
use crate::plan::Plan;
use crate::streams::{Stream, stream};
use crate::system::cluster_state::Signal;

/// The `n`th line from one place counts as rare with the probability `RARE_WEIGHT / (n + RARE_OFFSET)`.
/// Each place then gives about as many signals, however often it logs.
const RARE_WEIGHT: u64 = 2;
const RARE_OFFSET: u64 = 8;

/// What determines the kind of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Origin {
    Label(&'static str),
    /// The call that sent a message without a label.
    Place(&'static Location<'static>),
}

/// The signals of one cluster.
#[derive(Debug)]
pub(super) struct Signals {
    sender: UnboundedSender<Signal>,
    receiver: Mutex<Option<UnboundedReceiver<Signal>>>,
    /// The kinds that have been sent, by their origin and whether they are responses.
    kinds: Mutex<FxHashMap<(Origin, bool), MessageKind>>,
    /// The kinds that the schedule names.
    named_kinds: Vec<MessageKind>,
    /// Set if the schedule waits for log lines.
    lines: Option<Mutex<LineCounts>>,
}

#[derive(Debug)]
struct LineCounts {
    /// The number of lines so far, by file and line number.
    by_place: BTreeMap<String, BTreeMap<u32, u64>>,
    rng: ChaCha8Rng,
}

impl Signals {
    pub(super) fn new(plan: &Plan) -> Self {
        let (sender, receiver) = unbounded_channel();
        let steps = plan.faults.explicit_schedule().map_or(&[][..], Schedule::steps);
        let kinds = steps.iter().filter_map(Step::fault).filter_map(Fault::message_kind);
        let counts = || LineCounts {
            by_place: BTreeMap::new(),
            rng: stream(plan.seed, Stream::RandomFaults),
        };
        Signals {
            sender,
            receiver: Mutex::new(Some(receiver)),
            kinds: Mutex::default(),
            named_kinds: kinds.filter(|kind| *kind != MessageKind::Any).collect(),
            lines: steps.iter().any(Step::awaits_log_line).then(|| Mutex::new(counts())),
        }
    }

    pub(super) fn take_receiver(&self) -> Option<UnboundedReceiver<Signal>> {
        lock(&self.receiver).take()
    }

    /// Notes that a message from `origin` is being sent, or its response. Returns its kind.
    #[inline]
    pub(super) fn on_message(&self, origin: Origin, is_response: bool) -> MessageKind {
        let mut kinds = lock(&self.kinds);
        if let Some(kind) = kinds.get(&(origin, is_response)) {
            return *kind;
        }
        let name = match origin {
            Origin::Label(label) => label.to_owned(),
            Origin::Place(place) => format!("{}:{}", place.file(), place.line()),
        };
        let kind = MessageKind::named(&if is_response { name + "-response" } else { name });
        // Two calls can share a line.
        if kinds.values().all(|known| *known != kind) {
            let _ = self.sender.send(Signal::NewMessageKind(kind));
        }
        kinds.insert((origin, is_response), kind);
        kind
    }

    /// Returns whether the schedule needs to know of the nodes' log lines.
    pub(super) fn watches_lines(&self) -> bool {
        self.lines.is_some()
    }

    /// Notes that `node` logs something at this `line` of a source `file`.
    pub(super) fn on_log_line(&self, node: Node, file: &str, line: u32) {
        let Some(lines) = &self.lines else { return };
        let LineCounts { by_place, rng } = &mut *lock(lines);
        let of_file = match by_place.get_mut(file) {
            Some(of_file) => of_file,
            None => by_place.entry(file.to_owned()).or_default(),
        };
        let count = of_file.entry(line).or_default();
        *count += 1;
        if rng.random_range(0..*count + RARE_OFFSET) < RARE_WEIGHT {
            let _ = self.sender.send(Signal::RareLogLine(node));
        }
    }

    /// Returns the finding that the schedule names a kind of message which was never sent, if it does.
    pub(super) fn unsent_kind(&self) -> Option<Finding> {
        let sent: Vec<MessageKind> = lock(&self.kinds).values().copied().collect();
        let unsent = self.named_kinds.iter().find(|kind| !sent.contains(kind))?;
        let mut names: Vec<String> = sent.iter().map(ToString::to_string).collect();
        // A summary shows only the beginning, so labels precede the places in the source.
        names.sort_unstable_by_key(|name| (name.contains(':'), name.clone()));
        names.dedup();
        let remedy = match &names[..] {
            [] => "only messages through a `Network` have kinds".to_owned(),
            names => format!("they sent {}", names.join(", ")),
        };
        let message = format!("no node sent the schedule's kind {unsent}; {remedy}");
        Some(Finding::new(FindingKind::NoEffectiveFault, message).named("unsent-kind"))
    }
}
