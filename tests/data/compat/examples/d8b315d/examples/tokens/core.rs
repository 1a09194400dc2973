//! Accounts that send each other tokens. The total is a global invariant that no single node can
//! observe.
//!
//! Each node has a durable account and periodically transfers some tokens to another node. A
//! transfer has a sequence number per link, is resent until acknowledged, and is credited once. So
//! in every consistent global state, the balances plus the transfers sent but not credited equal
//! the initial total. This is the classic test of a snapshot algorithm (Chandy and Lamport's own
//! example is a token, §2.2).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_stores::kv::{Output, Value};
use rashomon_stores::replica::{
    Effects, Input, NodeId, RecoverError, Replica, Request, Setup, Slot, Status, Time, Write,
};
use serde::{Deserialize, Serialize};

/// Initial number of tokens in each account.
pub(crate) const INITIAL_BALANCE: u64 = 1_000;

/// Maximum delay between two transfers of a node.
const MAX_DELAY: Duration = Duration::from_millis(60);
/// Interval for resending unacknowledged transfers. Much longer than a round trip without faults.
const RESEND_INTERVAL: Duration = Duration::from_millis(150);
/// Maximum number of unacknowledged transfers to one node.
const MAX_PENDING: usize = 8;

/// Sequence numbers of the transfers credited from one sender.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Credited {
    /// All transfers up to this number are credited.
    upto: u64,
    /// Transfers above `upto` that were credited out of order.
    beyond: BTreeSet<u64>,
}

impl Credited {
    pub(crate) fn contains(&self, number: u64) -> bool {
        number <= self.upto || self.beyond.contains(&number)
    }

    fn insert(&mut self, number: u64) {
        self.beyond.insert(number);
        while self.beyond.remove(&(self.upto + 1)) {
            self.upto += 1;
        }
    }
}

/// Durable state of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Account {
    /// Number of tokens held.
    pub(crate) balance: u64,
    /// Sequence number of the last transfer to each other node.
    last: BTreeMap<NodeId, u64>,
    /// Amounts of unacknowledged transfers, by receiver and sequence number.
    pub(crate) open: BTreeMap<NodeId, BTreeMap<u64, u64>>,
    /// Credited transfers, by sender.
    pub(crate) taken: BTreeMap<NodeId, Credited>,
}

impl Account {
    /// Returns whether transfer `number` from node `from` has been credited.
    pub(crate) fn has_credited(&self, from: NodeId, number: u64) -> bool {
        self.taken.get(&from).is_some_and(|taken| taken.contains(number))
    }
}

/// A message between nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Message {
    /// Transfers `amount` tokens. `number` is the sequence number on this link.
    Transfer { number: u64, amount: u64 },
    /// Acknowledges that transfer `number` is durably credited.
    Confirmed { number: u64 },
}

/// The timers of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Timer {
    /// Starts the next transfer.
    Transfer,
    /// Resends unacknowledged transfers.
    Resend,
}

/// The protocol state machine of one node.
#[derive(Clone, Debug)]
pub(crate) struct Tokens {
    id: NodeId,
    others: Vec<NodeId>,
    rng: ChaCha8Rng,
    pub(crate) account: Account,
}

const ACCOUNT_SLOT: Slot = Slot::Numbered(0, 0);

impl Tokens {
    fn persist_account(&self, out: &mut Effects<Self>) {
        out.persist(vec![Write::Put(ACCOUNT_SLOT, self.account.clone())]);
    }

    fn schedule_transfer(&mut self, now: Time, out: &mut Effects<Self>) {
        let delay = self.rng.random_range(MAX_DELAY / 60..=MAX_DELAY);
        out.set_timer(Timer::Transfer, now + delay);
    }

    /// Sends a random amount to a random node, unless the balance is zero or too many transfers to
    /// that node are pending.
    fn send_random_transfer(&mut self, out: &mut Effects<Self>) {
        let to = self.others[self.rng.random_range(0..self.others.len())];
        let amount = self.rng.random_range(1..=100).min(self.account.balance);
        let open = self.account.open.entry(to).or_default();
        if amount == 0 || open.len() >= MAX_PENDING {
            return;
        }
        let number = self.account.last.entry(to).or_insert(0);
        *number += 1;
        let number = *number;
        open.insert(number, amount);
        self.account.balance -= amount;
        self.persist_account(out);
        out.send(to, Message::Transfer { number, amount });
    }

    fn resend_pending_transfers(&self, out: &mut Effects<Self>) {
        for (to, open) in &self.account.open {
            for (number, amount) in open {
                out.send(*to, Message::Transfer { number: *number, amount: *amount });
            }
        }
    }

    fn on_transfer(&mut self, from: NodeId, number: u64, amount: u64, out: &mut Effects<Self>) {
        if !self.account.has_credited(from, number) {
            self.account.taken.entry(from).or_default().insert(number);
            self.account.balance += amount;
            self.persist_account(out);
        }
        // The runtime holds this acknowledgement until the credit is on disk. That is necessary
        // because the sender stops resending an acknowledged transfer.
        out.send(from, Message::Confirmed { number });
    }
}

impl Replica for Tokens {
    type Message = Message;
    type Record = Account;
    type Timer = Timer;
    type Note = String;
    type Options = ();

    fn recover(
        setup: Setup,
        (): (),
        disk: Vec<(Slot, Account)>,
        now: Time,
        out: &mut Effects<Self>,
    ) -> Result<Self, RecoverError> {
        let mut others = setup.members;
        others.retain(|member| *member != setup.id);
        let (last, open, taken) = Default::default();
        let fresh = Account { balance: INITIAL_BALANCE, last, open, taken };
        let account = disk.into_iter().next().map_or(fresh, |(_, account)| account);
        let rng = ChaCha8Rng::seed_from_u64(setup.seed);
        let mut node = Tokens { id: setup.id, others, rng, account };
        node.schedule_transfer(now, out);
        out.set_timer(Timer::Resend, now + RESEND_INTERVAL);
        Ok(node)
    }

    fn step(&mut self, now: Time, input: Input<Self>, out: &mut Effects<Self>) {
        match input {
            Input::Message { from, message: Message::Transfer { number, amount } } => {
                self.on_transfer(from, number, amount, out);
            }
            Input::Message { from, message: Message::Confirmed { number } } => {
                let open = self.account.open.get_mut(&from);
                if open.is_some_and(|open| open.remove(&number).is_some()) {
                    self.persist_account(out);
                }
            }
            Input::Timer(Timer::Transfer) => {
                self.send_random_transfer(out);
                self.schedule_transfer(now, out);
            }
            Input::Timer(Timer::Resend) => {
                self.resend_pending_transfers(out);
                out.set_timer(Timer::Resend, now + RESEND_INTERVAL);
            }
            // Respond to reads, so that the harness can see that the node is up.
            Input::Request { id, request: Request::Read(_) } => {
                let balance = i64::try_from(self.account.balance).unwrap_or(i64::MAX);
                out.reply(id, Ok(Output::Value(Value::Int(balance))));
            }
            Input::Request { id, .. } => out.reply(id, Ok(Output::Done)),
            Input::Stored(_) => {}
        }
    }

    fn status(&self) -> Status {
        Status::of_peer(self.id)
    }
}
