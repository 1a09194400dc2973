//! The smoke test: before the run, one client tries each operation of the workload. A mistake in the store file
//! or in a client program is then a setup error, and not a violation.
//!
//! Only what cannot be the store's own doing is an error: if a compare-and-set with a wrong old value is said to
//! have succeeded, and has, the run will show it.

mod collections;
pub(super) mod custom;

use std::time::{Duration, Instant};

use rashomon_checker::history::Value;
use rashomon_harness::operation::{Operation, Outcome, Step, TRANSACTION, steps};
use rashomon_harness::plan::Plan;
use rashomon_harness::system::{Client, SystemError};
use rashomon_harness::workload::WorkloadName;

use super::program::COMPLAINT;
use crate::api::TIMEOUT;

const POLL: Duration = Duration::from_millis(50);
/// How long a store may hide what it was told, before it is taken not to have it.
const STALE_LIMIT: Duration = Duration::from_secs(3);
/// A key that no workload uses.
pub(super) const KEY: &str = "rehearsal";
/// A queue message that no workload uses.
pub(super) const MESSAGE: Value = Value::Int(2_000_000_007);

/// Tries out what the workload asks for. The store may take until the deadline to serve.
pub(super) async fn rehearse(
    client: &mut dyn Client,
    plan: &Plan,
    deadline: Instant,
) -> Result<(), SystemError> {
    rehearse_workload(client, plan.workload, deadline).await
}

async fn rehearse_workload(
    client: &mut dyn Client,
    workload: WorkloadName,
    deadline: Instant,
) -> Result<(), SystemError> {
    let Some(probe) = Probe::of(workload) else {
        let read = workload.reads.of(&[KEY.into()]).remove(0);
        return Rehearsal { client, deadline, read }.try_collection(workload).await;
    };
    let mut rehearsal = Rehearsal { client, deadline, read: probe.read.clone() };
    rehearsal.write_and_read(probe, &(workload.initial)()).await?;
    if workload.functions.contains(&"cas") {
        rehearsal.compare_and_set().await?;
    }
    if workload.name == "delete" {
        rehearsal.succeed(&Operation::new("write", KEY.into(), Value::Nil)).await?;
    }
    Ok(())
}

/// A write, a read of the same key, and what that shows.
struct Probe {
    write: Operation,
    read: Operation,
    seen: Value,
}

impl Probe {
    /// What suits a workload. `None` unless it reads a value back by its key.
    fn of(workload: WorkloadName) -> Option<Self> {
        let (one, list) = (Value::Int(7), Value::list([Value::Int(7)]));
        let has = |f: &str| workload.functions.contains(&f);
        let on_key = |f: &str, read: &str, seen: Value| {
            let read = Operation::read(read, KEY.into());
            Some(Probe { write: Operation::new(f, KEY.into(), 7), read, seen })
        };
        let transaction = |step: Step, seen: Value| {
            let read = Operation::transaction([Step::read(KEY.into())]);
            Some(Probe { write: Operation::transaction([step]), read, seen })
        };
        match () {
            () if has("write") => on_key("write", "read", one),
            () if has("append") => on_key("append", "get", list),
            () if has("add") => on_key("add", "read", list),
            () if has("increment") => on_key("increment", "read", one),
            () if workload.model == "list-append" => transaction(Step::append(KEY.into(), 7), list),
            () if has(TRANSACTION) => transaction(Step::write(KEY.into(), 7), one),
            () => None,
        }
    }
}

struct Rehearsal<'a> {
    client: &'a mut dyn Client,
    deadline: Instant,
    read: Operation,
}

impl Rehearsal<'_> {
    /// Whether there is time for another attempt; waits a little.
    async fn again(&mut self) -> bool {
        tokio::time::sleep(POLL).await;
        Instant::now() < self.deadline
    }

    /// Reads until a value is seen, or time is up; gives the last value.
    async fn read_until(&mut self, wanted: impl Fn(&Value) -> bool) -> Result<Value, SystemError> {
        let read = self.read.clone();
        // What is wrong with a client program does not pass.
        let (mut chances, mut told) = (3, String::new());
        loop {
            let why = match self.client.perform(&read).await.outcome {
                Outcome::Ok(value) => {
                    let value = seen_by(&read, value);
                    if wanted(&value) || !self.again().await {
                        return Ok(value);
                    }
                    continue;
                }
                Outcome::Fail(why) | Outcome::Info(why) => why,
            };
            // What a node said before tells more than that it was slow at last.
            if why != TIMEOUT || told.is_empty() {
                told = why;
            }
            chances -= i32::from(told.starts_with(COMPLAINT));
            if chances == 0 || !self.again().await {
                return Err(wrong(&format!("no read succeeds: {told}")));
            }
        }
    }

    async fn write_and_read(&mut self, probe: Probe, nothing: &Value) -> Result<(), SystemError> {
        let before = self.read_until(|_| true).await?;
        if !before.is_nil() && before != *nothing {
            let why =
                "say by which answers there is no value, with `nil` in `[read]`, or answer null";
            return Err(wrong(&format!("a key that nobody has written reads as {before}: {why}")));
        }
        let mut is_repeated = false;
        loop {
            match self.client.perform(&probe.write).await.outcome {
                Outcome::Ok(_) => break,
                Outcome::Fail(why) | Outcome::Info(why) if !self.again().await => {
                    return Err(wrong(&format!("no write succeeds: {why}")));
                }
                _ => is_repeated = true,
            }
        }
        let (write, seen) = (&probe.write, &probe.seen);
        // What was sent again may have been added twice.
        let shows = |value: &Value| value == seen || is_repeated && *value != before;
        let found = self.read_until(shows).await?;
        if shows(&found) {
            return Ok(());
        }
        Err(wrong(&format!("after `{write}`, reads are to return {seen}, and return {found}")))
    }

    /// A store without compare-and-set refuses all.
    async fn compare_and_set(&mut self) -> Result<(), SystemError> {
        if self.decide(&cas(7, 8)).await?.is_err() {
            return Ok(());
        }
        if self.read_until(|value| *value == Value::Int(8)).await? != Value::Int(8) {
            return Err(wrong("a compare-and-set from 7 to 8 succeeds, and 8 is not there"));
        }
        if !matches!(self.client.perform(&cas(7, 9)).await.outcome, Outcome::Ok(_)) {
            return Ok(());
        }
        self.deadline = Instant::now() + STALE_LIMIT;
        if self.read_until(|value| *value == Value::Int(9)).await? != Value::Int(8) {
            return Ok(());
        }
        let why = "say by which answers it fails, with `fail` in `[cas]`, or answer so";
        Err(wrong(&format!("a compare-and-set from 7 is said to succeed where 8 is: {why}")))
    }

    /// Gives the next step some time of its own, however long the store took to start.
    fn extend_deadline(&mut self) {
        self.deadline = self.deadline.max(Instant::now() + STALE_LIMIT);
    }

    /// Repeats an operation until it has a definite outcome: its answer, or the reason why it failed.
    async fn decide(
        &mut self,
        operation: &Operation,
    ) -> Result<Result<Value, String>, SystemError> {
        self.extend_deadline();
        loop {
            match self.client.perform(operation).await.outcome {
                Outcome::Ok(value) => return Ok(Ok(value)),
                Outcome::Fail(why) => return Ok(Err(why)),
                Outcome::Info(why) if !self.again().await => return Err(never(operation, &why)),
                Outcome::Info(_) => {}
            }
        }
    }

    /// Repeats an operation until it succeeds, and returns its answer.
    async fn succeed(&mut self, operation: &Operation) -> Result<Value, SystemError> {
        self.expect(operation, "", |_| true).await
    }

    /// Repeats an operation until its answer is as `expected` describes.
    async fn expect(
        &mut self,
        operation: &Operation,
        expected: &str,
        is_expected: impl Fn(&Value) -> bool,
    ) -> Result<Value, SystemError> {
        self.extend_deadline();
        loop {
            let error = match self.client.perform(operation).await.outcome {
                Outcome::Ok(value) if is_expected(&value) => return Ok(value),
                Outcome::Ok(value) => {
                    wrong(&format!("`{operation}` must return {expected}, but returns {value}"))
                }
                Outcome::Fail(why) | Outcome::Info(why) => never(operation, &why),
            };
            if !self.again().await {
                return Err(error);
            }
        }
    }
}

fn cas(old: i64, new: i64) -> Operation {
    Operation::new("cas", KEY.into(), Value::list([old.into(), new.into()]))
}

fn never(operation: &Operation, why: &str) -> SystemError {
    wrong(&format!("the workload needs `{}`, which never succeeds: {why}", operation.f))
}

/// The value that a read found, also in a transaction.
fn seen_by(read: &Operation, value: Value) -> Value {
    let step = steps(&value).next().filter(|_| &*read.f == TRANSACTION);
    step.map_or(value, |step| step.value)
}

fn wrong(why: &str) -> SystemError {
    SystemError::Missing(format!("before the run, one client tried out the store: {why}"))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use rashomon_harness::operation::Answer;
    use rashomon_harness::system::BoxFuture;
    use rashomon_nemesis::Node;

    use super::*;

    /// A store of one register or list, whose client may be wrong.
    #[derive(Default)]
    struct Mirror {
        data: BTreeMap<String, Value>,
        /// Whether it says that every compare-and-set succeeds.
        lies: bool,
        /// Whether every compare-and-set does.
        careless: bool,
        /// Whether it finds nothing in answers to reads.
        blind: bool,
    }

    impl Mirror {
        fn answer(&mut self, operation: &Operation) -> Outcome {
            let found = self.data.get(&operation.key_name()).cloned().unwrap_or_default();
            match (&*operation.f, operation.expected_and_new()) {
                ("read" | "get", _) if self.blind => return Outcome::Ok(Value::Nil),
                ("read" | "get", _) => return Outcome::Ok(found),
                ("cas", Some((old, new))) if *old == found || self.careless => {
                    self.data.insert(operation.key_name(), new.clone());
                }
                ("cas", _) if !self.lies => return Outcome::Fail("another value".into()),
                ("cas", _) => {}
                ("append" | "add", _) => {
                    let items = found.as_list().unwrap_or_default().iter().cloned();
                    let list = Value::list(items.chain([operation.value.clone()]));
                    self.data.insert(operation.key_name(), list);
                }
                _ => drop(self.data.insert(operation.key_name(), operation.value.clone())),
            }
            Outcome::Ok(operation.value.clone())
        }
    }

    impl Client for Mirror {
        fn home(&self) -> Node {
            Node(1)
        }

        fn renew(&mut self, _process: u64) {}

        fn perform<'a>(&'a mut self, operation: &'a Operation) -> BoxFuture<'a, Answer> {
            let outcome = match operation.steps().first() {
                Some(step) => {
                    let f = if step.is_read() {
                        "read"
                    } else if &*step.f == "w" {
                        "write"
                    } else {
                        "append"
                    };
                    match self.answer(&Operation::new(f, step.key.clone(), step.value.clone())) {
                        Outcome::Ok(value) => {
                            let step = Step { value, ..step.clone() };
                            Outcome::Ok(Operation::transaction([step]).value)
                        }
                        outcome => outcome,
                    }
                }
                None => self.answer(operation),
            };
            Box::pin(async { Answer { outcome, node: Node(1) } })
        }
    }

    async fn rehearsed(workload: &str, mut client: Mirror) -> Result<(), String> {
        let workload: WorkloadName = workload.parse().expect(workload);
        let deadline = Instant::now() + Duration::from_millis(100);
        let outcome = rehearse_workload(&mut client, workload, deadline).await;
        outcome.map_err(|error| error.to_string())
    }

    #[tokio::test]
    async fn mistakes_of_clients_are_told_from_faults_of_stores() {
        for workload in WorkloadName::all().filter(|it| Probe::of(*it).is_some()).map(|it| it.name)
        {
            let sound = rehearsed(workload, Mirror::default()).await;
            assert_eq!(sound, Ok(()), "{workload}");
            let blind = rehearsed(workload, Mirror { blind: true, ..Mirror::default() }).await;
            assert!(blind.unwrap_err().contains("reads are to return"), "{workload}");
        }
        let lying = rehearsed("register", Mirror { lies: true, ..Mirror::default() }).await;
        assert!(lying.unwrap_err().contains("`fail` in `[cas]`"));
        let careless = rehearsed("register", Mirror { careless: true, ..Mirror::default() }).await;
        assert_eq!(careless, Ok(()), "the run will show it");
    }

    /// A client that does not know one function, and gives a plausible answer to all others.
    struct Lacking(&'static str);

    impl Client for Lacking {
        fn home(&self) -> Node {
            Node(1)
        }

        fn renew(&mut self, _process: u64) {}

        fn perform<'a>(&'a mut self, operation: &'a Operation) -> BoxFuture<'a, Answer> {
            let json = |text: &str| Outcome::Ok(serde_json::from_str(text).expect(text));
            let outcome = match (&*operation.f, &operation.key) {
                (f, _) if f == self.0 => Outcome::Fail("unknown operation".into()),
                ("read", None) => json(r#"{"a0":0}"#),
                ("read" | "fetch", _) => json("[[0,7]]"),
                ("dequeue", _) => Outcome::Ok(MESSAGE),
                ("drain", _) => Outcome::Ok(Value::list([MESSAGE])),
                ("alive", _) => json("true"),
                ("put", _) => json("[1,7]"),
                ("watch", _) => json(r#"[{"events":[[1,"rehearsal",7]]}]"#),
                _ => Outcome::Ok(operation.value.clone()),
            };
            Box::pin(async { Answer { outcome, node: Node(1) } })
        }
    }

    #[tokio::test]
    async fn every_function_of_the_other_workloads_is_tried() {
        let mut cases = tokio::task::JoinSet::new();
        // A store file cannot have `long-watch`.
        let is_other = |it: &WorkloadName| Probe::of(*it).is_none() && it.name != "long-watch";
        for workload in WorkloadName::all().filter(is_other) {
            let complete = rehearse_workload(&mut Lacking(""), workload, Instant::now()).await;
            assert!(complete.is_ok(), "{workload}: {complete:?}");
            for &f in workload.functions {
                cases.spawn(async move {
                    (f, rehearse_workload(&mut Lacking(f), workload, Instant::now()).await)
                });
            }
        }
        assert_eq!(cases.len(), 14);
        for (f, outcome) in cases.join_all().await {
            let error = outcome.expect_err(f).to_string();
            assert!(error.contains(&format!("needs `{f}`, which never succeeds")), "{error}");
        }
    }
}
