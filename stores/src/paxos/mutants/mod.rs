//! Planted bugs, and controls that only look like bugs; see [`crate::raft::mutants`].
//!
//! Each sits at one guarded place in the core, which asks `Paxos::bug`.

mod accepting;
mod collecting;
mod controls;
mod joining;
mod proposing;

use std::mem;
use std::str::FromStr;

use super::line::Phase;
use super::message::Want;
use super::{Options, Paxos, QuorumError, Quorums, Settings};
use crate::catalogue::{Mutant, Store, UnknownName};
use crate::kv::{Command, Key, Output, Register};
use crate::replica::Effects;

/// A bug that can be planted in the CASPaxos core, or a control; its entry in [`table`] has the
/// same name, in lower case and with dashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// Accepts ballots below its promise.
    OldBallotAccepted,
    /// Accepts a ballot without promising it.
    AcceptUnpromised,
    /// Forgets its promises in a crash.
    PromiseForgotten,
    /// Answers before its promise or accepted state is durable.
    AnswerBeforeFsync,
    /// Leaves out states of other proposers in its promises.
    PromiseWithoutValue,
    /// Takes the first state that it gets, not the one with the highest ballot.
    FirstValueChosen,
    /// Uses the same ballots as other nodes.
    BallotsCollide,
    /// Proposes before the counter of its ballot is reserved on the disk.
    BallotUnreserved,
    /// Answers a read with a state that may not be chosen.
    ReadNotProposed,
    /// Keeps its cache after a conflict.
    CacheKept,
    /// Counts acceptances of earlier proposals.
    OldAckCounted,
    /// Takes a state for chosen when one node has accepted it.
    OneAckIsEnough,
    /// Uses quorums that need not meet.
    QuorumsApart,
    /// Reports a write as refused that may be chosen.
    CertainRefusal,
    /// Makes its changes anew, in another order, when it asks again for acceptance.
    ChangedWhenResent,
    /// Executes a command again when it proposes it again.
    AppliedAgain,
    /// Collects a tombstone that not all acceptors have.
    CollectedEarly,
    /// Keeps its cache of a key that is collected.
    CacheOutlivesTombstone,
    /// Takes proposals that are older than the collection of a tombstone.
    AgeUnchecked,
    /// Forgets the sessions of a collected key.
    SessionsBuried,
    /// Keeps its old state when it joins again.
    OldStateKept,
    /// Proposes only the first page of keys again when members change.
    FirstPageListed,
    /// Lets new members take over before every key was proposed again.
    NoRescan,
    /// Replaces the old members by the new ones in one step.
    OneStepChange,
    /// Counts the answers of nodes that are not members.
    NonMemberCounted,
    /// A control: ballots are counted in tens.
    BallotsInTens,
    /// A control: every answer is sent twice.
    EverythingTwice,
    /// A control: every proposal asks for promises first.
    TwoRoundsAlways,
    /// A control: every proposal carries out one request.
    OneAtATime,
}

const AREAS: &[&[(Bug, Mutant)]] =
    &[accepting::TABLE, proposing::TABLE, collecting::TABLE, joining::TABLE, controls::TABLE];

fn entries() -> impl Iterator<Item = &'static (Bug, Mutant)> {
    AREAS.iter().copied().flatten()
}

/// The catalogue: the mutants by area, then the controls.
pub fn table() -> impl Iterator<Item = &'static Mutant> {
    entries().map(|(_, mutant)| mutant)
}

impl FromStr for Bug {
    type Err = UnknownName;

    fn from_str(name: &str) -> Result<Self, UnknownName> {
        entries()
            .find(|(_, mutant)| mutant.name == name)
            .map(|(bug, _)| *bug)
            .ok_or_else(|| Store::Paxos(Settings::DEFAULT).unknown_bug(name))
    }
}

/// The quorums for a number of nodes.
pub(super) fn quorums(nodes: usize, options: &Options) -> Result<Quorums, QuorumError> {
    let quorums = Quorums::of(nodes, options.prepare_quorum, options.accept_quorum)?;
    if options.bug == Some(Bug::QuorumsApart) {
        return Ok(Quorums { prepare: (nodes - quorums.accept).max(1), ..quorums });
    }
    Ok(quorums)
}

impl Options {
    /// The settings, changed if the bug is a control that changes them.
    pub(super) fn with_controls(self) -> Self {
        match self.bug {
            Some(Bug::TwoRoundsAlways) => Options { one_round: false, ..self },
            Some(Bug::OneAtATime) => Options { batch_max: 1, ..self },
            _ => self,
        }
    }
}

impl Paxos {
    /// Whether this bug is planted.
    pub(super) fn bug(&self, bug: Bug) -> bool {
        self.options.bug == Some(bug)
    }

    /// Executes a command on a key.
    pub(super) fn apply(&self, command: &Command, register: &mut Register) -> Output {
        if !self.bug(Bug::AppliedAgain) {
            return register.apply_crowded(command, self.options.sessions_max);
        }
        register.apply(&Command { session: None, op: command.op.clone() })
    }

    /// Makes the changes of the current proposal once more, the last request first.
    pub(super) fn change_again(&mut self, key: &Key) {
        let line = self.lines.get_mut(key);
        let Some(Phase::Accept(proposal)) =
            line.and_then(|line| line.round.as_mut()).map(|round| &mut round.phase)
        else {
            return;
        };
        if proposal.chosen || proposal.batch.len() < 2 {
            return;
        }
        let (mut batch, mut state) = (mem::take(&mut proposal.batch), proposal.before.clone());
        batch.reverse();
        for (waiting, output) in &mut batch {
            *output = self.carry_out(&waiting.want, &mut state);
        }
        let line = self.lines.get_mut(key);
        if let Some(Phase::Accept(proposal)) =
            line.and_then(|line| line.round.as_mut()).map(|round| &mut round.phase)
        {
            (proposal.batch, proposal.state) = (batch, state);
        }
    }

    /// Answers the queued reads with this state.
    pub(super) fn answer_reads(&mut self, key: &Key, state: &Register, out: &mut Effects<Self>) {
        let Some(line) = self.lines.get_mut(key) else { return };
        let (reads, writes) =
            line.queue.drain(..).partition(|waiting| matches!(waiting.want, Want::Read));
        line.queue = writes;
        for read in reads {
            self.reply(read.asker, key, Ok(Output::Value(state.value().clone())), out);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_catalogue_is_sound() {
        crate::catalogue::checks::catalogue_is_sound(entries().copied(), (8, 2));
    }
}
