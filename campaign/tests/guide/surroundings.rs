//! The reader's code that the manual's snippets refer to. `Raft` has the signatures of the openraft
//! methods that they call; `examples/raft/` uses the real library.

use std::collections::BTreeSet;
use std::io;
use std::sync::mpsc::Sender;

use rashomon::prelude::*;

pub(crate) struct MyNode {
    pub(crate) raft: Raft,
    pub(crate) inbox: Sender<u64>,
}

pub(crate) struct Command {
    pub(crate) session: u64,
    pub(crate) request: u64,
    pub(crate) operation: Operation,
}

impl MyNode {
    pub(crate) async fn propose(&self, command: Command) -> Attempt {
        let Command { session, request, operation } = command;
        Attempt::Refused(format!("request {request} of session {session}: {operation}"))
    }

    pub(crate) async fn wait_until_applied(&self, _version: u64) {}

    pub(crate) fn execute(&self, operation: &Operation) -> (Attempt, u64) {
        (Attempt::Refused(operation.to_string()), 0)
    }
}

pub(crate) struct Raft;

#[derive(Default)]
pub(crate) struct BasicNode {}

#[expect(dead_code, reason = "only the real library reads the members")]
pub(crate) enum ChangeMembers {
    AddVoterIds(BTreeSet<u16>),
    RemoveVoters(BTreeSet<u16>),
    RemoveNodes(BTreeSet<u16>),
}

impl Raft {
    pub(crate) async fn is_initialized(&self) -> io::Result<bool> {
        Ok(false)
    }

    pub(crate) async fn initialize(&self, _members: Vec<Node>) -> io::Result<()> {
        Ok(())
    }

    pub(crate) async fn add_learner(
        &self,
        _id: u16,
        _node: BasicNode,
        _waits: bool,
    ) -> io::Result<()> {
        Ok(())
    }

    pub(crate) async fn change_membership(
        &self,
        _change: ChangeMembers,
        _retains: bool,
    ) -> io::Result<()> {
        Ok(())
    }

    pub(crate) fn trigger(&self) -> &Self {
        self
    }

    pub(crate) async fn transfer_leader(&self, _id: u16) -> io::Result<()> {
        Ok(())
    }

    pub(crate) async fn snapshot(&self) -> io::Result<()> {
        Ok(())
    }

    pub(crate) async fn vote(&self, term: u64) -> u64 {
        term
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Op {
    Append(u64),
}

/// An empty stream of records, and the model of one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Stream {
    length: u64,
}

impl Stream {
    pub(crate) async fn append(&self, _record: u64) -> io::Result<u64> {
        Ok(self.length + 1)
    }
}

impl SequentialModel for Stream {
    type Op = Op;
    type Ret = u64;

    fn step(&self, _append: &Op, tail: Option<&u64>) -> Vec<Stream> {
        let length = self.length + 1;
        if tail.is_none_or(|tail| *tail == length) { vec![Stream { length }] } else { vec![] }
    }
}
