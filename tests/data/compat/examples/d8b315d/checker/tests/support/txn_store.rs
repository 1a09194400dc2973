//! Generates large transaction histories from a simulated store. They are valid at the store's
//! isolation level.

use std::io::{self, Write};

use clap::{Parser, ValueEnum};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

/// Isolation level of the simulated store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Store {
    /// Each transaction takes effect atomically.
    Strict,
    /// Transactions read a snapshot, and abort if a concurrent one wrote the same key.
    Snapshot,
}

/// Output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Format {
    /// Jepsen's EDN format.
    Edn,
    /// r(key,value,session,transaction); registers only, without aborted transactions.
    Text,
}

/// Simulate a store and print the history of its clients
#[derive(Debug, Parser)]
pub(crate) struct Arguments {
    /// Number of transactions
    #[arg(long, default_value_t = 100_000)]
    transactions: usize,
    /// Number of clients
    #[arg(long, default_value_t = 20)]
    sessions: usize,
    /// Minimum number of operations in a transaction
    #[arg(long, default_value_t = 1)]
    shortest: usize,
    /// Maximum number of operations in a transaction
    #[arg(long, default_value_t = 4)]
    longest: usize,
    /// Number of keys in use at any time
    #[arg(long, default_value_t = 10)]
    keys: usize,
    /// Number of writes to a key before a new key replaces it
    #[arg(long, default_value_t = 32)]
    writes: u32,
    /// Use registers instead of lists
    #[arg(long)]
    registers: bool,
    /// Isolation level of the store
    #[arg(long, value_enum, default_value_t = Store::Strict)]
    store: Store,
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Edn)]
    format: Format,
    /// Random seed
    #[arg(long, default_value_t = 0)]
    seed: u64,
}

#[derive(Clone, Copy)]
struct Op {
    key: usize,
    write: Option<u32>,
}

/// State of a client's current transaction.
enum TransactionStage {
    Idle,
    /// The transaction has been invoked.
    Invoked(Vec<Op>),
    /// The transaction has a snapshot: the number of visible values for each operation, and the
    /// commit count.
    Reading(Vec<Op>, Vec<usize>, usize),
    /// The transaction has finished, and its response is pending. The flag is whether it committed.
    Done(Vec<Op>, Vec<usize>, bool),
}

struct Simulation<W> {
    arguments: Arguments,
    out: W,
    rng: ChaCha8Rng,
    /// For each key, all committed values and the commit count at the last write.
    values: Vec<(Vec<u32>, usize)>,
    live: Vec<(usize, u32)>,
    events: usize,
    commits: usize,
}

/// Writes the history of a simulated store.
pub(crate) fn generate(arguments: Arguments, out: impl Write) -> io::Result<()> {
    let keys = arguments.keys;
    Simulation {
        rng: ChaCha8Rng::seed_from_u64(arguments.seed),
        out,
        values: vec![(Vec::new(), 0); keys],
        live: (0..keys).map(|key| (key, 0)).collect(),
        events: 0,
        commits: 0,
        arguments,
    }
    .run()
}

impl<W: Write> Simulation<W> {
    fn ops(&mut self) -> Vec<Op> {
        let length = self.rng.random_range(self.arguments.shortest..=self.arguments.longest);
        let op = |_| {
            let slot = self.rng.random_range(0..self.live.len());
            let (key, written) = &mut self.live[slot];
            let write = self.rng.random::<bool>().then(|| {
                *written += 1;
                *written
            });
            let op = Op { key: *key, write };
            if *written == self.arguments.writes {
                (*key, *written) = (self.values.len(), 0);
                self.values.push((Vec::new(), 0));
            }
            op
        };
        (0..length).map(op).collect()
    }

    /// Returns the current number of values in the key of each of `ops`.
    fn snapshot(&self, ops: &[Op]) -> Vec<usize> {
        ops.iter().map(|op| self.values[op.key].0.len()).collect()
    }

    /// Commits `ops` unless there is a write conflict. Returns whether it committed.
    fn commit(&mut self, ops: &[Op], since: usize) -> bool {
        let writes = || ops.iter().filter_map(|op| Some((op.key, op.write?)));
        if self.arguments.store == Store::Snapshot
            && writes().any(|(key, _)| self.values[key].1 > since)
        {
            return false;
        }
        self.commits += 1;
        for (key, value) in writes() {
            self.values[key].0.push(value);
            self.values[key].1 = self.commits;
        }
        true
    }

    fn event(&mut self, process: usize, kind: &str, ops: &[Op], seen: &[usize]) -> io::Result<()> {
        let (index, time) = (self.events, self.events * 1000);
        self.events += 1;
        write!(
            self.out,
            "{{:index {index}, :time {time}, :type :{kind}, :process {process}, :f :txn, :value ["
        )?;
        for (position, op) in ops.iter().enumerate() {
            let gap = if position == 0 { "" } else { " " };
            let own =
                ops[..position].iter().filter(|own| own.key == op.key).filter_map(|own| own.write);
            let write = if self.arguments.registers { "w" } else { "append" };
            match (op.write, seen.get(position)) {
                (Some(value), _) => write!(self.out, "{gap}[:{write} {} {value}]", op.key)?,
                (None, None) => write!(self.out, "{gap}[:r {} nil]", op.key)?,
                (None, Some(length)) => {
                    write!(self.out, "{gap}[:r {} ", op.key)?;
                    let mut values = self.values[op.key].0[..*length].iter().copied().chain(own);
                    if self.arguments.registers {
                        match values.next_back() {
                            Some(value) => write!(self.out, "{value}]")?,
                            None => write!(self.out, "nil]")?,
                        }
                    } else {
                        write!(self.out, "[")?;
                        for (position, value) in values.enumerate() {
                            write!(self.out, "{}{value}", if position == 0 { "" } else { " " })?;
                        }
                        write!(self.out, "]]")?;
                    }
                }
            }
        }
        writeln!(self.out, "]}}")
    }

    fn lines(&mut self, process: usize, txn: usize, ops: &[Op], seen: &[usize]) -> io::Result<()> {
        for (position, op) in ops.iter().enumerate() {
            let mut own =
                ops[..position].iter().filter(|own| own.key == op.key).filter_map(|own| own.write);
            let (f, value) = match op.write {
                Some(value) => ('w', value),
                None => {
                    let before = self.values[op.key].0[..seen[position]].last().copied();
                    ('r', own.next_back().or(before).unwrap_or(0))
                }
            };
            writeln!(self.out, "{f}({},{value},{process},{txn})", op.key)?;
        }
        Ok(())
    }

    fn run(&mut self) -> io::Result<()> {
        let mut stages: Vec<TransactionStage> =
            (0..self.arguments.sessions).map(|_| TransactionStage::Idle).collect();
        let is_text = self.arguments.format == Format::Text;
        let (mut begun, mut ended) = (0, 0);
        while ended < self.arguments.transactions {
            let process = self.rng.random_range(0..stages.len());
            let stage = std::mem::replace(&mut stages[process], TransactionStage::Idle);
            stages[process] = match stage {
                TransactionStage::Idle if begun == self.arguments.transactions => {
                    TransactionStage::Idle
                }
                TransactionStage::Idle => {
                    begun += 1;
                    let ops = self.ops();
                    if !is_text {
                        self.event(process, "invoke", &ops, &[])?;
                    }
                    TransactionStage::Invoked(ops)
                }
                TransactionStage::Invoked(ops) => {
                    let seen = self.snapshot(&ops);
                    match self.arguments.store {
                        Store::Strict => {
                            let committed = self.commit(&ops, 0);
                            TransactionStage::Done(ops, seen, committed)
                        }
                        Store::Snapshot => TransactionStage::Reading(ops, seen, self.commits),
                    }
                }
                TransactionStage::Reading(ops, seen, since) => {
                    let committed = self.commit(&ops, since);
                    TransactionStage::Done(ops, seen, committed)
                }
                TransactionStage::Done(ops, seen, committed) => {
                    ended += 1;
                    match (is_text, committed) {
                        (true, true) => self.lines(process, ended, &ops, &seen)?,
                        (true, false) => {}
                        (false, true) => self.event(process, "ok", &ops, &seen)?,
                        (false, false) => self.event(process, "fail", &ops, &[])?,
                    }
                    TransactionStage::Idle
                }
            };
        }
        self.out.flush()
    }
}
