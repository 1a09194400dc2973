//! The final writes, which test that each key accepts updates again after the faults.
//!
//! They follow the final reads and stay out of the history, so they cannot hide a loss. A key that
//! rejects them gives only a warning, because it may have a lock or lease that expires later. If all
//! do, each node gets a write to a new key. A store that rejects those too is stuck or full.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use rashomon_checker::history::Value;
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_nemesis::Node;

use super::updates::AcceptedUpdates;
use super::writers::RETRY_DELAY;
use crate::coordinator::machine::EffectQueue;
use crate::notes::note::{Note, NoteKind};
use crate::operation::Operation;
use crate::operation::entry::nanoseconds;
use crate::text::figures::many;

/// Time for which the keys may reject writes, unless the user has set a recovery timeout.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of keys that the warning names.
const MAX_NAMED_KEYS: usize = 5;
/// The name of the finding that no node accepts any write.
const UNWRITABLE: &str = "unwritable";

/// Keys, each with the updates to try in turn.
type Keys = VecDeque<(Value, Vec<Operation>)>;

/// The progress of the final writes. Each round sends one write for each remaining key to the next node.
#[derive(Debug)]
pub(super) struct FinalWrites {
    nodes: Vec<Node>,
    timeout: Duration,
    deadline: u64,
    round: usize,
    round_begins: u64,
    /// The keys that this round has not finished. The first may have a pending write.
    pending: Keys,
    /// The node that has that write, if there is one.
    awaited: Option<Node>,
    next_round: Keys,
    /// The latest error of each key that has accepted no write.
    rejected: BTreeMap<Value, String>,
    has_accepted_any: bool,
    /// The writes that remain to be tried after the deadline, once it has passed.
    last_tries: Option<VecDeque<(Node, Operation)>>,
    /// The error of the first of those writes.
    refusal: Option<String>,
}

/// The next action of the final writes.
pub(super) enum NextWrite {
    Send(Node, Operation),
    /// Wait until this time, or until a write completes.
    Wait(u64),
    /// Stop, with a warning if some key accepted no write.
    End(Option<Note>),
    /// Stop, because no node accepts any write.
    Unwritable(Finding),
}

/// Returns the finding that no node accepts a write, with a clause that says `when`.
pub(super) fn unwritable(when: &str, refusal: &str) -> Finding {
    let message = format!(
        "no node accepts a write {when}, so the store is stuck or full: {refusal}; if it needs more \
         time, raise --recovery-timeout"
    );
    Finding::new(FindingKind::Undecided, message).named(UNWRITABLE)
}

impl FinalWrites {
    /// Begins to write `keys` at `nodes`, which must not be empty.
    pub(super) fn new(keys: Keys, nodes: Vec<Node>, timeout: Option<Duration>, now: u64) -> Self {
        let timeout = timeout.unwrap_or(DEFAULT_TIMEOUT);
        FinalWrites {
            nodes,
            timeout,
            deadline: now.saturating_add(nanoseconds(timeout)),
            round: 0,
            round_begins: now,
            pending: keys,
            awaited: None,
            next_round: Keys::new(),
            rejected: BTreeMap::new(),
            has_accepted_any: false,
            last_tries: None,
            refusal: None,
        }
    }

    pub(super) fn postpone(&mut self, stall: u64) {
        self.deadline = self.deadline.saturating_add(stall);
    }

    fn update_of(&self, kinds: &[Operation]) -> Operation {
        kinds[self.round / self.nodes.len() % kinds.len()].clone()
    }

    /// Returns the next action. No write may be pending.
    pub(super) fn next(
        &mut self,
        updates: &mut AcceptedUpdates,
        out: &mut EffectQueue,
    ) -> NextWrite {
        let is_finished = self.pending.is_empty() && self.next_round.is_empty();
        if self.last_tries.is_some() || out.now >= self.deadline || is_finished {
            return self.conclude(updates);
        }
        if self.pending.is_empty() {
            self.pending = std::mem::take(&mut self.next_round);
            self.round += 1;
            self.round_begins = out.now + nanoseconds(RETRY_DELAY);
            if self.round == 2 {
                out.print_progress(|| {
                    format!(
                        "waiting up to {:.0} s (--recovery-timeout) for {} to accept writes",
                        self.timeout.as_secs_f64(),
                        many(self.rejected.len(), "key")
                    )
                });
            }
        }
        if out.now < self.round_begins {
            return NextWrite::Wait(self.round_begins);
        }
        let node = *self.awaited.insert(self.nodes[self.round % self.nodes.len()]);
        NextWrite::Send(node, self.update_of(&self.pending[0].1))
    }

    /// Ends the final writes, unless it is open whether the store accepts any write at all.
    fn conclude(&mut self, updates: &mut AcceptedUpdates) -> NextWrite {
        if self.has_accepted_any || self.rejected.is_empty() || !updates.has_template() {
            return NextWrite::End(self.warning());
        }
        let last_tries = self.last_tries.get_or_insert_with(|| {
            let at_node = |node: &Node| updates.simplest_updates().map(|update| (*node, update));
            self.nodes.iter().flat_map(at_node).collect()
        });
        if let Some((node, update)) = last_tries.pop_front() {
            self.awaited = Some(node);
            return NextWrite::Send(node, update);
        }
        let when =
            format!("{:.0} s after the final reads, even to a new key", self.timeout.as_secs_f64());
        NextWrite::Unwritable(unwritable(&when, self.refusal.as_deref().unwrap_or_default()))
    }

    /// Handles the completion of a write that was sent to `node`, with its `error` if it was rejected.
    pub(super) fn on_answer(&mut self, node: Node, error: Option<String>) {
        if self.awaited.take_if(|awaited| *awaited == node).is_none() {
            return;
        }
        self.has_accepted_any |= error.is_none();
        if self.last_tries.is_some() {
            self.refusal = self.refusal.take().or(error);
            return;
        }
        let Some((key, kinds)) = self.pending.pop_front() else { return };
        self.rejected.remove(&key);
        if let Some(why) = error {
            self.rejected
                .insert(key.clone(), format!("`{}` fails: {why}", self.update_of(&kinds).f));
            self.next_round.push_back((key, kinds));
        }
    }

    fn warning(&self) -> Option<Note> {
        let untried = if self.round == 0 { self.pending.len() } else { 0 };
        let untried = (untried > 0)
            .then(|| format!("{} had no time for a final write", many(untried, "key")));
        let Some((_, answer)) = self.rejected.first_key_value() else {
            return untried.map(|text| Note::setup("final-writes", text));
        };
        let names: Vec<String> =
            self.rejected.keys().take(MAX_NAMED_KEYS).map(Value::name).collect();
        let more = if self.rejected.len() > names.len() { ", …" } else { "" };
        let text = format!(
            "writes did not recover: {} ({}{more}) accepted writes earlier, but none within {:.0} s after the final reads; {answer}{}",
            many(self.rejected.len(), "key"),
            names.join(", "),
            self.timeout.as_secs_f64(),
            untried.map(|text| format!("; {text}")).unwrap_or_default(),
        );
        Some(Note::new(NoteKind::UnwritableKeys, text))
    }
}
