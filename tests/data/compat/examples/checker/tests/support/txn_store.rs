//! Large histories of transactions from a simulated store, valid at the level that it promises.

use std::io::{self, Write};

use clap::{Parser, ValueEnum};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

/// What the simulated store promises.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Store {
    /// Each transaction takes effect at once.
    Strict,
    /// Transactions read a snapshot, and abort where another wrote their keys since.
    Snapshot,
}

/// The notation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Format {
    /// As Jepsen writes it.
    Edn,
    /// r(key,value,session,transaction); registers only, without aborted transactions.
    Text,
}

/// Simulate a store and print what its clients saw
#[derive(Debug, Parser)]
pub(crate) struct Arguments {
    /// How many transactions
    #[arg(long, default_value_t = 100_000)]
    transactions: usize,
    /// How many clients
    #[arg(long, default_value_t = 20)]
    sessions: usize,
    /// The fewest operations in a transaction
    #[arg(long, default_value_t = 1)]
    shortest: usize,
    /// The most operations in a transaction
    #[arg(long, default_value_t = 4)]
    longest: usize,
    /// How many keys are in use at one time
    #[arg(long, default_value_t = 10)]
    keys: usize,
    /// Writes to a key before another takes its place
    #[arg(long, default_value_t = 32)]
    writes: u32,
    /// Registers instead of lists
    #[arg(long)]
    registers: bool,
    /// What the store promises
    #[arg(long, value_enum, default_value_t = Store::Strict)]
    store: Store,
    /// The notation
    #[arg(long, value_enum, default_value_t = Format::Edn)]
    format: Format,
    /// Seed of the randomness
    #[arg(long, default_value_t = 0)]
    seed: u64,
}

#[derive(Clone, Copy)]
struct Op {
    key: usize,
    write: Option<u32>,
}

/// What a client is doing.
enum Stage {
    Idle,
    /// It has asked.
    Asked(Vec<Op>),
    /// It reads from its snapshot: the number of values in each key, and the moment.
    Reading(Vec<Op>, Vec<usize>, usize),
    /// It will be answered, with what it read.
    Done(Vec<Op>, Vec<usize>, bool),
}

struct Simulation<W> {
    arguments: Arguments,
    out: W,
    rng: ChaCha8Rng,
    /// For each key all values ever written, and when the last was.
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

    /// What a transaction sees: for each of its operations the length of the key's history.
    fn snapshot(&self, ops: &[Op]) -> Vec<usize> {
        ops.iter().map(|op| self.values[op.key].0.len()).collect()
    }

    /// Commits, unless the store forbids it.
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
        let mut stages: Vec<Stage> = (0..self.arguments.sessions).map(|_| Stage::Idle).collect();
        let is_text = self.arguments.format == Format::Text;
        let (mut begun, mut ended) = (0, 0);
        while ended < self.arguments.transactions {
            let process = self.rng.random_range(0..stages.len());
            let stage = std::mem::replace(&mut stages[process], Stage::Idle);
            stages[process] = match stage {
                Stage::Idle if begun == self.arguments.transactions => Stage::Idle,
                Stage::Idle => {
                    begun += 1;
                    let ops = self.ops();
                    if !is_text {
                        self.event(process, "invoke", &ops, &[])?;
                    }
                    Stage::Asked(ops)
                }
                Stage::Asked(ops) => {
                    let seen = self.snapshot(&ops);
                    match self.arguments.store {
                        Store::Strict => {
                            let committed = self.commit(&ops, 0);
                            Stage::Done(ops, seen, committed)
                        }
                        Store::Snapshot => Stage::Reading(ops, seen, self.commits),
                    }
                }
                Stage::Reading(ops, seen, since) => {
                    let committed = self.commit(&ops, since);
                    Stage::Done(ops, seen, committed)
                }
                Stage::Done(ops, seen, committed) => {
                    ended += 1;
                    match (is_text, committed) {
                        (true, true) => self.lines(process, ended, &ops, &seen)?,
                        (true, false) => {}
                        (false, true) => self.event(process, "ok", &ops, &seen)?,
                        (false, false) => self.event(process, "fail", &ops, &[])?,
                    }
                    Stage::Idle
                }
            };
        }
        self.out.flush()
    }
}
