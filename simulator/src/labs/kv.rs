//! Shared driver of the key-value tests. It runs three rounds of client load, with optional
//! partitions and crashes, and checks the results.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use rashomon_checker::history::Value;
use rashomon_checker::internal::history::event::{Event, EventType, Process};
use rashomon_checker::internal::linearizability;
use rashomon_checker::internal::linearizability::verdict::Verdict;
use rashomon_checker::internal::model::built_in::Model;
use rashomon_checker::{History, Options};
use rashomon_harness::internal::operation::entry::Entry;

use super::Failure;
use super::executor::JoinHandle;
use super::fixture::Lab;
use super::helpers::ELECTION_TIMEOUT;
use super::kv_client::{KvClient, format_last_chars};

/// Parameters of a key-value test.
#[derive(Clone, Copy, Debug)]
pub(super) struct KvTest {
    clients: usize,
    crashes: bool,
    partitions: bool,
    log_size_max: Option<u64>,
}

const ROUNDS: usize = 3;

/// Duration of the client load in each round, in milliseconds.
const ROUND_DURATION: u64 = 5_000;

impl KvTest {
    /// Returns a test with `clients` clients and no faults.
    pub(super) const fn clients(clients: usize) -> Self {
        KvTest { clients, crashes: false, partitions: false, log_size_max: None }
    }

    /// Makes the test crash all servers at the end of each round of client load.
    pub(super) const fn crashes(self) -> Self {
        KvTest { crashes: true, ..self }
    }

    /// Makes the test partition the network at random about once a second.
    pub(super) const fn partitions(self) -> Self {
        KvTest { partitions: true, ..self }
    }

    /// Checks that compaction keeps each log within `log_size_max` bytes.
    pub(super) const fn compacting(self, log_size_max: u64) -> Self {
        KvTest { log_size_max: Some(log_size_max), ..self }
    }
}

/// Checks that clients that each append to their own key read back exactly their own writes.
pub(super) async fn clients_use_own_keys(lab: &Lab, config: KvTest) -> Result<(), Failure> {
    let mut clerk = KvClient::with_all_servers(lab);
    for _ in 0..ROUNDS {
        let begin = |number, done| append_to_own_key(lab.clone(), number, done);
        let clients = run_round(lab, config, begin).await?;
        for (number, client) in clients.into_iter().enumerate() {
            let appended = client.join().await?;
            let value = clerk.get(&number.to_string()).await?;
            check_appended_values(lab, number, appended, &value)?;
        }
        check_log_size_limit(lab, config)?;
    }
    Ok(())
}

/// Checks that the history of clients that share keys is linearizable.
pub(super) async fn clients_share_keys(lab: &Lab, config: KvTest) -> Result<(), Failure> {
    let recorder = HistoryRecorder::default();
    for _ in 0..ROUNDS {
        let begin = |number, done| {
            use_shared_keys(
                lab.clone(),
                number as u64,
                config.clients as u64,
                done,
                recorder.clone(),
            )
        };
        for client in run_round(lab, config, begin).await? {
            client.join().await?;
        }
        check_log_size_limit(lab, config)?;
    }
    recorder.check_linearizable(lab)
}

/// Runs one round: spawns the clients and injects the configured faults.
async fn run_round<T: 'static, F: Future<Output = T> + 'static>(
    lab: &Lab,
    config: KvTest,
    begin: impl Fn(usize, Rc<Cell<bool>>) -> F,
) -> Result<Vec<JoinHandle<T>>, Failure> {
    let done = Rc::new(Cell::new(false));
    let clients =
        (0..config.clients).map(|number| lab.spawn(begin(number, done.clone()))).collect();
    let mut splits = None;
    if config.partitions {
        lab.sleep(1_000).await;
        splits = Some(lab.spawn(repartition_until_done(lab.clone(), done.clone())));
    }
    lab.sleep(ROUND_DURATION).await;
    done.set(true);
    if let Some(splits) = splits {
        splits.join().await;
        lab.partition_by(|_| false);
        // Give the servers time to agree on a leader.
        lab.sleep(ELECTION_TIMEOUT).await;
    }
    if config.crashes {
        (0..lab.servers()).for_each(|server| lab.crash(server));
        lab.sleep(ELECTION_TIMEOUT).await;
        (0..lab.servers()).try_for_each(|server| lab.restart(server))?;
    }
    Ok(clients)
}

async fn repartition_until_done(lab: Lab, done: Rc<Cell<bool>>) {
    while !done.get() {
        lab.partition_by(|_| lab.chance(0.5));
        lab.sleep(ELECTION_TIMEOUT + lab.random(200)).await;
    }
}

async fn append_to_own_key(
    lab: Lab,
    number: usize,
    done: Rc<Cell<bool>>,
) -> Result<usize, Failure> {
    let (key, mut clerk) = (number.to_string(), KvClient::with_all_servers(&lab));
    let (mut appended, mut value) = (0, String::new());
    clerk.put(&key, "").await?;
    while !done.get() {
        sleep_think_time(&lab).await;
        if lab.chance(0.5) {
            let item = append_value(number, appended);
            clerk.append(&key, &item).await?;
            value += &item;
            appended += 1;
        } else {
            clerk.check(&key, &value).await?;
        }
    }
    Ok(appended)
}

/// Maximum think time between a client's operations, in milliseconds. MIT's tests have none, but
/// the stores that they test take about this long per operation.
const THINK_TIME_MAX: u64 = 20;

async fn sleep_think_time(lab: &Lab) {
    lab.sleep(lab.random(THINK_TIME_MAX + 1)).await;
}

/// Returns the `nth` value that `client` appends.
pub(super) fn append_value(client: usize, nth: usize) -> String {
    format!("x {client} {nth} y")
}

/// Checks that `value` contains each of the client's appends exactly once, in order.
pub(super) fn check_appended_values(
    lab: &Lab,
    client: usize,
    appended: usize,
    value: &str,
) -> Result<(), Failure> {
    let mut end = 0;
    for nth in 0..appended {
        let item = append_value(client, nth);
        let Some(found) = value.find(&item) else {
            return lab.fail(format!(
                "the appended item {item:?} is missing from {}",
                format_last_chars(value)
            ));
        };
        lab.ensure(value.rfind(&item) == Some(found), || format!("{item:?} appears twice"))?;
        lab.ensure(found >= end, || {
            format!("the appended item {item:?} is out of order in {}", format_last_chars(value))
        })?;
        end = found + item.len();
    }
    Ok(())
}

fn check_log_size_limit(lab: &Lab, config: KvTest) -> Result<(), Failure> {
    config.log_size_max.map_or(Ok(()), |bound| lab.check_log_sizes(bound))
}

async fn use_shared_keys(
    lab: Lab,
    client: u64,
    clients: u64,
    done: Rc<Cell<bool>>,
    recorder: HistoryRecorder,
) -> Result<(), Failure> {
    let (mut clerk, mut nth) = (KvClient::with_all_servers(&lab), 0);
    while !done.get() {
        sleep_think_time(&lab).await;
        let key = lab.random(clients).to_string();
        let item = append_value(client as usize, nth);
        nth += 1;
        let begin =
            |f, value| recorder.record_event(&lab, client, EventType::Invoke, (f, &key, value));
        let end = |f, value| recorder.record_event(&lab, client, EventType::Ok, (f, &key, value));
        match lab.random(1_000) {
            0..500 => {
                begin("append", Value::text(&item));
                clerk.append(&key, &item).await?;
                end("append", Value::text(&item));
            }
            500..550 => {
                begin("put", Value::text(&item));
                clerk.put(&key, &item).await?;
                end("put", Value::text(&item));
            }
            _ => {
                begin("get", Value::Nil);
                let value = clerk.get(&key).await?;
                end("get", Value::text(&value));
            }
        }
    }
    Ok(())
}

/// The history of the clients' operations.
#[derive(Clone, Default)]
struct HistoryRecorder(Rc<RefCell<Vec<Event>>>);

impl HistoryRecorder {
    fn record_event(
        &self,
        lab: &Lab,
        client: u64,
        kind: EventType,
        operation: (&'static str, &str, Value),
    ) {
        let mut events = self.0.borrow_mut();
        let (f, key, value) = operation;
        let (process, key) = (Process::Client(client), Some(Value::text(key)));
        let entry = Entry { process, kind, f: f.into(), key, value, node: None, error: None };
        let index = events.len() as u64;
        events.push(entry.event(index, lab.now()));
    }

    /// Checks that the history is linearizable.
    fn check_linearizable(&self, lab: &Lab) -> Result<(), Failure> {
        let events = self.0.borrow();
        let check_history = || -> Result<Verdict, Box<dyn std::error::Error>> {
            let history = History::from_events(&events)?;
            let model: Model = "kv".parse()?;
            Ok(linearizability::check(&history, &model, &Options::default())?)
        };
        match check_history() {
            Ok(Verdict::Valid(_)) => Ok(()),
            Ok(Verdict::Invalid(why)) => lab.fail(why.sentence()),
            Ok(Verdict::Unknown(bound)) => lab.fail(format!("the history is undecided: {bound:?}")),
            Err(error) => lab.fail(error.to_string()),
        }
    }
}
