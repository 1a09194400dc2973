//! The smoke test: before the real test, one client tries each operation of the workload. A mistake
//! in the store file or in a client program is then reported as a setup error, and not as a
//! consistency violation.
//!
//! Behaviour that could be a bug in the store is not an error here. If a compare-and-set with a
//! wrong expected value reports success and really takes effect, the real test will report it.
//!
//! The smoke test uses the key `rehearsal`, moves 1 between two accounts and back, and drains the
//! queue. Every operation except `cas` must succeed at least once. If a client program keeps
//! rejecting one, a [`Survey`] finds out whether the program lacks it.

mod collections;
pub(crate) mod custom;
pub(crate) mod survey;

use std::time::{Duration, Instant};

use rashomon_checker::history::Value;
use rashomon_checker::internal::history::mismatch;
use rashomon_harness::internal::operation::error_code::ErrorCode;
use rashomon_harness::internal::operation::transaction::{Step, TRANSACTION, steps};
use rashomon_harness::internal::system::missing_operation::MissingOperation;
use rashomon_harness::operation::{Operation, Outcome};
use rashomon_harness::plan::{Plan, WorkloadName};
use rashomon_harness::system::{Client, Cluster, SystemError};

use crate::store_file::nodes::cluster::StoreFileCluster;
use survey::Survey;

pub(super) const RETRY_DELAY: Duration = Duration::from_millis(50);
/// Time that a write may take to become visible before the smoke test treats it as missing.
pub(super) const VISIBILITY_TIMEOUT: Duration = Duration::from_secs(3);
/// Time that the other nodes get to accept a write, once the first has.
const JOINING_TIMEOUT: Duration = Duration::from_secs(5);
/// Number of rejections after which the store is taken to lack compare-and-set.
const CAS_REJECTIONS: u32 = 5;
/// Number of keys in a row that must be readable only once written, before the store is taken to answer
/// a read of an absent key with an error.
const ABSENT_FAILURES: u32 = 2;
/// The key that the smoke test writes. No workload uses it.
pub(crate) const SMOKE_TEST_KEY: &str = "rehearsal";
/// The queue message that the smoke test sends. No workload uses it.
pub(crate) const SMOKE_TEST_MESSAGE: Value = Value::Int(2_000_000_007);

/// Tries each operation of `workload`, with compare-and-set only if `has_cas`. The store has until
/// `deadline` to start serving. Returns an operation that the store lacks, if the workload can run
/// without it. Other missing operations are errors, and `survey` lists them.
pub(crate) async fn run(
    client: &mut dyn Client,
    workload: WorkloadName,
    has_cas: bool,
    deadline: Instant,
    survey: &mut Survey,
) -> Result<Option<MissingOperation>, SystemError> {
    let Some(probe) = WriteReadCheck::of(workload, 7) else {
        let read = workload.reads.of(&[SMOKE_TEST_KEY.into()]).remove(0);
        SmokeTest { client, workload, survey, deadline, read }
            .test_collection_workload(workload)
            .await?;
        return Ok(None);
    };
    let mut test = SmokeTest { client, workload, survey, deadline, read: probe.read.clone() };
    test.write_and_read(probe, &(workload.initial)()).await?;
    let missing = match has_cas && workload.functions.contains(&"cas") {
        true => test.compare_and_set().await?,
        false => None,
    };
    if workload.name == "delete" {
        let delete = Operation::new("write", SMOKE_TEST_KEY.into(), Value::Nil);
        test.retry_until_ok(&delete).await?;
        // A store may acknowledge the deletion of an absent key in other words.
        test.client.perform(&delete).await;
    }
    Ok(missing)
}

/// Writes at every node of an HTTP store, after [`run`] with the client `first`. A write that is
/// acknowledged in other words than at the first node, and has no effect, was really rejected.
/// Returns a warning for each node that does not seem to have joined the cluster.
pub(crate) async fn write_at_every_node(
    cluster: &dyn Cluster,
    first: &mut dyn Client,
    plan: &Plan,
) -> Result<Vec<String>, SystemError> {
    let mut warnings = Vec::new();
    if first.smoke_test_response().is_none() {
        return Ok(warnings);
    }
    let joining_deadline = Instant::now() + JOINING_TIMEOUT;
    let mut usual_words = None;
    for number in 0..plan.nodes {
        let Some(WriteReadCheck { write, read, .. }) =
            WriteReadCheck::of(plan.workload, 10 + i64::from(number))
        else {
            break;
        };
        let mut client = cluster.client(number, 0)?;
        let before = first.perform(&read).await.outcome;
        let mut answer = client.perform(&write).await;
        while matches!(answer.outcome, Outcome::Info(_)) && Instant::now() < joining_deadline {
            tokio::time::sleep(RETRY_DELAY).await;
            answer = client.perform(&write).await;
        }
        if let Outcome::Info(why) = &answer.outcome {
            warnings.push(format!(
                "{} accepted no write before the run: {why}; if the cluster had not formed, wait for that with `ready` or `setup`, and if that is a rejection, list it in `elsewhere`",
                answer.node
            ));
        }
        let (Outcome::Ok(_), Some(response)) = (answer.outcome, client.smoke_test_response())
        else {
            continue;
        };
        let words = response.replace(|letter: char| !letter.is_alphabetic(), "");
        let is_usual = *usual_words.get_or_insert_with(|| words.clone()) == words;
        let deadline = Instant::now() + VISIBILITY_TIMEOUT;
        while !is_usual && first.perform(&read).await.outcome == before {
            if Instant::now() >= deadline {
                // A node that keeps the write to itself has a bug, which the real test reports.
                let own = client.perform(&read).await.outcome;
                if own != before && matches!(own, Outcome::Ok(value) if !value.is_nil()) {
                    break;
                }
                return Err(setup_error(&format!(
                    "{} responds to `{write}` with {response}, which counts as a success, but has no effect; \
                     if that is a rejection, list it in `elsewhere`",
                    answer.node
                )));
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
    Ok(warnings)
}

/// Reads the value of [`write_at_every_node`] at every node of an HTTP store. Returns warnings.
pub(crate) async fn read_at_every_node(
    store: &StoreFileCluster,
    plan: &Plan,
) -> Result<Vec<String>, SystemError> {
    let read = WriteReadCheck::of(plan.workload, 0)
        .map(|check| check.read)
        .filter(|read| read.key.is_some());
    let (Some(read), Some((connection, key))) = (read, store.direct_connection(SMOKE_TEST_KEY))
    else {
        return Ok(Vec::new());
    };
    let read = Operation::read(&read.f, Value::text(key));
    let limits = (plan.final_read_timeout(), plan.guarantees.linearizable);
    connection.read_at_every_node(&read, limits).await.map_err(|why| setup_error(&why))
}

/// A write, a read of the same key, and the value that the read should return.
struct WriteReadCheck {
    write: Operation,
    read: Operation,
    expected_value: Value,
}

impl WriteReadCheck {
    /// Returns the write and read that test `workload`, or `None` if the workload does not read
    /// values back by key.
    fn of(workload: WorkloadName, value: i64) -> Option<Self> {
        Self::on_key(workload, SMOKE_TEST_KEY, value)
    }

    fn on_key(workload: WorkloadName, key: &str, value: i64) -> Option<Self> {
        let (one, list) = (Value::Int(value), Value::list([Value::Int(value)]));
        let has = |f: &str| workload.functions.contains(&f);
        let on_key = |f: &str, read: &str, expected_value: Value| {
            let read = Operation::read(read, Value::text(key));
            Some(WriteReadCheck {
                write: Operation::new(f, Value::text(key), value),
                read,
                expected_value,
            })
        };
        let transaction = |step: Step, expected_value: Value| {
            let read = Operation::transaction([Step::read(Value::text(key))]);
            Some(WriteReadCheck { write: Operation::transaction([step]), read, expected_value })
        };
        match () {
            () if has("write") => on_key("write", "read", one),
            () if has("append") => on_key("append", "get", list),
            () if has("add") => on_key("add", "read", list),
            () if has("increment") => on_key("increment", "read", one),
            () if workload.model == "list-append" => {
                transaction(Step::append(Value::text(key), value), list)
            }
            () if has(TRANSACTION) => transaction(Step::write(Value::text(key), value), one),
            () => None,
        }
    }
}

/// The state of the smoke test's key.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Key {
    Absent,
    Written,
}

/// The progress in finding out whether the store answers a read of an absent key with an error.
#[derive(Default)]
struct AbsenceTrial {
    /// The number of the key that is being tried.
    key: u32,
    /// Whether a read of that key failed before its first write.
    has_failed: bool,
    /// The number of keys in a row that could be read only once written.
    confirmed: u32,
}

struct SmokeTest<'a> {
    client: &'a mut dyn Client,
    workload: WorkloadName,
    survey: &'a mut Survey,
    deadline: Instant,
    read: Operation,
}

impl SmokeTest<'_> {
    /// Performs an operation through the survey, which counts its rejections.
    async fn perform(&mut self, operation: &Operation) -> Outcome {
        self.survey.perform(self.client, operation).await
    }

    /// Sleeps briefly, and returns whether to make another attempt: there is time for it, and the
    /// store does not lack the operation.
    async fn wait_for_retry(&mut self) -> bool {
        tokio::time::sleep(RETRY_DELAY).await;
        let is_late = Instant::now() >= self.deadline;
        !self.survey.finds_operation_missing(self.client, self.workload, is_late).await && !is_late
    }

    /// Reads until `wanted` accepts the value or the deadline passes. Returns the last value read.
    async fn read_until(&mut self, wanted: impl Fn(&Value) -> bool) -> Result<Value, SystemError> {
        self.read_key(wanted, Key::Written).await
    }

    /// Continues the `trial` of a key. Returns whether enough keys could be read only once written.
    async fn reads_only_written_keys(&mut self, trial: &mut AbsenceTrial) -> bool {
        let key = format!("written-{}-{SMOKE_TEST_KEY}", trial.key);
        let Some(check) = WriteReadCheck::on_key(self.workload, &key, 1) else { return false };
        if !trial.has_failed {
            // A rejected read is retried until its time is up, so it may also end in a timeout.
            if matches!(self.client.perform(&check.read).await.outcome, Outcome::Ok(_)) {
                trial.confirmed = 0;
                return false;
            }
            trial.has_failed = true;
        }
        // A write may become visible late, so the key stays on trial until it has been read.
        if matches!(self.client.perform(&check.write).await.outcome, Outcome::Ok(_))
            && matches!(self.client.perform(&check.read).await.outcome, Outcome::Ok(value) if !value.is_nil())
        {
            (trial.key, trial.has_failed) = (trial.key + 1, false);
            trial.confirmed += 1;
        }
        trial.confirmed == ABSENT_FAILURES
    }

    /// Like [`Self::read_until`]. If the `key` is absent and only written keys can be read, notes that and
    /// returns nil.
    async fn read_key(
        &mut self,
        wanted: impl Fn(&Value) -> bool,
        key: Key,
    ) -> Result<Value, SystemError> {
        let read = self.read.clone();
        let started = Instant::now();
        let mut trial = AbsenceTrial::default();
        // Errors of the client program are not transient, so give up after three.
        let (mut attempts_left, mut last_error) = (3, String::new());
        loop {
            let why = match self.perform(&read).await {
                Outcome::Ok(value) => {
                    let value = read_value(&read, value);
                    if wanted(&value) || !self.wait_for_retry().await {
                        return Ok(value);
                    }
                    continue;
                }
                Outcome::Mismatch { found } => mismatch::error_code(found.as_ref()),
                Outcome::Fail(why) | Outcome::Info(why) => why,
            };
            // An earlier error from the node is more informative than a final timeout.
            if !ErrorCode::Timeout.matches(&why) || last_error.is_empty() {
                last_error = why;
            }
            let is_client_error = ErrorCode::ClientProgram.matches(&last_error);
            attempts_left -= i32::from(is_client_error);
            let is_rejection = !is_client_error && !ErrorCode::Timeout.matches(&last_error);
            if key == Key::Absent && is_rejection && self.workload.can_avoid_absent_keys() {
                let was_serving = trial.key > 0;
                if self.reads_only_written_keys(&mut trial).await {
                    self.survey.missing.push(MissingOperation::AbsentRead(last_error));
                    self.extend_deadline();
                    return Ok(Value::Nil);
                }
                // The store has just served for the first time, so its earlier errors prove nothing.
                if !was_serving && trial.key > 0 {
                    last_error.clear();
                    self.deadline += started.elapsed();
                    continue;
                }
            }
            if attempts_left == 0 || !self.wait_for_retry().await {
                return Err(setup_error(&format!("no read succeeds: {last_error}")));
            }
        }
    }

    async fn write_and_read(
        &mut self,
        probe: WriteReadCheck,
        initial: &Value,
    ) -> Result<(), SystemError> {
        let before = self.read_key(|_| true, Key::Absent).await?;
        if !before.is_nil() && before != *initial {
            let why = "set `nil` in `[read]` to the responses that mean a missing key, \
                       or return null from the client; if the value is left from an earlier run, keep \
                       the nodes' files in {data}";
            return Err(setup_error(&format!(
                "a key that was never written reads as {before}: {why}"
            )));
        }
        let mut was_retried = false;
        loop {
            match self.perform(&probe.write).await {
                Outcome::Ok(_) => break,
                Outcome::Fail(why) | Outcome::Info(why) if !self.wait_for_retry().await => {
                    return Err(setup_error(&format!("no write succeeds: {why}")));
                }
                _ => was_retried = true,
            }
        }
        let (write, expected_value) = (&probe.write, &probe.expected_value);
        // A retried write may have been applied twice.
        let shows_write =
            |value: &Value| value == expected_value || was_retried && *value != before;
        let found = self.read_until(shows_write).await?;
        if shows_write(&found) {
            return Ok(());
        }
        let response = self
            .client
            .smoke_test_response()
            .map(|response| format!(", as in {response}"))
            .unwrap_or_default();
        Err(setup_error(&format!(
            "after `{write}`, reads should return {expected_value}, but return {found}{response}"
        )))
    }

    /// Tests compare-and-set. The store lacks that operation if it rejects it several times in a
    /// row for another reason than a mismatch, although it serves reads in between.
    async fn compare_and_set(&mut self) -> Result<Option<MissingOperation>, SystemError> {
        let mut rejections = 0;
        let mut first_mismatch = None;
        loop {
            let rejection = match self.retry_until_definite(&cas(7, 8)).await? {
                Outcome::Ok(_) => return self.check_cas_compares().await.map(|()| None),
                // The run leaves such a refusal unchecked, as it may be contention.
                Outcome::Fail(why) if mismatch::is_error_code(&why) => return Ok(None),
                Outcome::Fail(why) | Outcome::Info(why) => Some(why),
                Outcome::Mismatch { .. } => None,
            };
            if self.read_until(|_| true).await? != Value::Int(7) {
                return Ok(None);
            }
            if let Some(why) = rejection {
                rejections += 1;
                if rejections == CAS_REJECTIONS {
                    let why = format!("the smoke test's `cas` failed with {why:?}");
                    return Ok(Some(MissingOperation::Cas(why)));
                }
            } else if first_mismatch.get_or_insert_with(Instant::now).elapsed() > VISIBILITY_TIMEOUT
            {
                // Otherwise every compare-and-set of the run would be a violation.
                return Err(setup_error(
                    "a compare-and-set that expects 7 is always a mismatch, although reads return 7: \
                     check how it sends the expected value or version",
                ));
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    /// Tests the effect of a compare-and-set that has succeeded, and that a second one fails.
    async fn check_cas_compares(&mut self) -> Result<(), SystemError> {
        if self.read_until(|value| *value == Value::Int(8)).await? != Value::Int(8) {
            return Err(setup_error(
                "a compare-and-set from 7 to 8 succeeds, but reads do not return 8",
            ));
        }
        if !matches!(self.client.perform(&cas(7, 9)).await.outcome, Outcome::Ok(_)) {
            return Ok(());
        }
        self.deadline = Instant::now() + VISIBILITY_TIMEOUT;
        if self.read_until(|value| *value == Value::Int(9)).await? != Value::Int(8) {
            return Ok(());
        }
        let hint = "set `mismatch` in `[cas]` to the responses that mean a mismatch, \
                        or return `mismatch` from the client";
        Err(setup_error(&format!(
            "a compare-and-set that expects 7 reports success although the value is 8: {hint}"
        )))
    }

    /// Extends the deadline to at least [`VISIBILITY_TIMEOUT`] from now, so that a slow start of
    /// the store does not use up the time of the next operation.
    fn extend_deadline(&mut self) {
        self.deadline = self.deadline.max(Instant::now() + VISIBILITY_TIMEOUT);
    }

    /// Retries an operation until it has a definite outcome, and returns that.
    async fn retry_until_definite(
        &mut self,
        operation: &Operation,
    ) -> Result<Outcome, SystemError> {
        self.extend_deadline();
        loop {
            match self.perform(operation).await {
                Outcome::Info(why) if !self.wait_for_retry().await => {
                    return Err(never_succeeded_error(operation, &why));
                }
                Outcome::Info(_) => {}
                definite => return Ok(definite),
            }
        }
    }

    /// Retries an operation until it succeeds, and returns its result.
    async fn retry_until_ok(&mut self, operation: &Operation) -> Result<Value, SystemError> {
        self.retry_until_result(operation, "", |_| true).await
    }

    /// Retries an operation until `is_expected` accepts its result. `expected` describes that
    /// result in the error.
    async fn retry_until_result(
        &mut self,
        operation: &Operation,
        expected: &str,
        is_expected: impl Fn(&Value) -> bool,
    ) -> Result<Value, SystemError> {
        self.extend_deadline();
        loop {
            let error = match self.perform(operation).await {
                Outcome::Ok(value) if is_expected(&value) => return Ok(value),
                Outcome::Ok(value) => setup_error(&format!(
                    "`{operation}` must return {expected}, but returns {value}"
                )),
                Outcome::Mismatch { .. } => {
                    never_succeeded_error(operation, mismatch::ANOTHER_VALUE)
                }
                Outcome::Fail(why) | Outcome::Info(why) => never_succeeded_error(operation, &why),
            };
            if !self.wait_for_retry().await {
                return Err(error);
            }
        }
    }
}

/// Returns whether `operation` is on the smoke test's key.
pub(crate) fn is_smoke_test(operation: &Operation) -> bool {
    let key = operation.key.clone().or_else(|| Some(steps(&operation.value).next()?.key));
    key.as_ref().is_some_and(super::smoke_test_filter::is_smoke_test_key)
}

fn cas(old: i64, new: i64) -> Operation {
    Operation::new("cas", SMOKE_TEST_KEY.into(), Value::list([old.into(), new.into()]))
}

fn never_succeeded_error(operation: &Operation, why: &str) -> SystemError {
    setup_error(&format!("the workload needs `{}`, which never succeeds: {why}", operation.f))
}

/// Returns the value that a read returned, unwrapping it if the read is a transaction.
fn read_value(read: &Operation, value: Value) -> Value {
    let step = steps(&value).next().filter(|_| &*read.f == TRANSACTION);
    step.map_or(value, |step| step.value)
}

/// Returns the error for a `[read]` without `nil`, whose store gives `response` for an absent key.
pub(crate) fn missing_nil_error(response: &str) -> SystemError {
    let status = response.split(' ').next().filter(|word| word.parse::<u16>().is_ok());
    // Other statuses also mean errors, and would turn those into lost writes.
    let remedy = match status.filter(|status| ["204", "404", "410"].contains(status)) {
        Some(status) => format!("add `nil = [\"{status}\"]` to `[read]`"),
        None => "set `nil` in `[read]` to a condition that matches only that response".to_owned(),
    };
    setup_error(&format!(
        "a read of an absent key gives {response}, which counts as an error, so lost data would go \
         unnoticed; {remedy}, or `nil = []` if errors look the same"
    ))
}

fn setup_error(why: &str) -> SystemError {
    SystemError::Missing(format!("the smoke test before the run failed: {why}"))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use rashomon_harness::internal::system::missing_operation::MissingOperation;
    use rashomon_harness::operation::Answer;
    use rashomon_harness::plan::WorkloadName;
    use rashomon_harness::system::BoxFuture;
    use rashomon_nemesis::Node;

    use super::*;

    /// An in-memory store and client, with switches for typical mistakes.
    #[derive(Default)]
    struct MockClient {
        data: BTreeMap<String, Value>,
        /// Whether a failed compare-and-set is reported as successful.
        hides_cas_failures: bool,
        /// Whether compare-and-set writes without comparing.
        skips_comparison: bool,
        /// Whether every read returns nil.
        reads_nil: bool,
        /// The number of compare-and-sets to reject, and the error.
        cas_rejections: (u32, &'static str),
        /// The outcome of every compare-and-set.
        cas_outcome: Option<Outcome>,
        /// The errors with which reads of absent keys fail, in turn.
        absent_errors: Vec<&'static str>,
    }

    impl MockClient {
        fn answer(&mut self, operation: &Operation) -> Outcome {
            let found = self.data.get(&operation.key_name()).cloned().unwrap_or_default();
            match (&*operation.f, operation.expected_and_new()) {
                ("read" | "get", _) if self.reads_nil => return Outcome::Ok(Value::Nil),
                ("read" | "get", _) if found.is_nil() && !self.absent_errors.is_empty() => {
                    let error = self.absent_errors[0];
                    self.absent_errors.rotate_left(1);
                    return Outcome::Fail(error.into());
                }
                ("read" | "get", _) => return Outcome::Ok(found),
                ("cas", _) if self.cas_outcome.is_some() => {
                    return self.cas_outcome.clone().unwrap();
                }
                ("cas", _) if self.cas_rejections.0 > 0 => {
                    self.cas_rejections.0 -= 1;
                    return Outcome::Fail(self.cas_rejections.1.into());
                }
                ("cas", Some((old, new))) if *old == found || self.skips_comparison => {
                    self.data.insert(operation.key_name(), new.clone());
                }
                ("cas", _) if !self.hides_cas_failures => {
                    return Outcome::Fail("another value".into());
                }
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

    impl Client for MockClient {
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

    async fn smoke_test_result(workload: &str, mut client: MockClient) -> Result<(), String> {
        let workload: WorkloadName = workload.parse().expect(workload);
        let deadline = Instant::now() + Duration::from_millis(100);
        let outcome = run(&mut client, workload, true, deadline, &mut Survey::default()).await;
        outcome.map(drop).map_err(|error| error.to_string())
    }

    #[tokio::test]
    async fn client_mistakes_are_distinguished_from_store_bugs() {
        for workload in
            WorkloadName::all().filter(|it| WriteReadCheck::of(*it, 7).is_some()).map(|it| it.name)
        {
            let correct = smoke_test_result(workload, MockClient::default()).await;
            assert_eq!(correct, Ok(()), "{workload}");
            let reads_nil = smoke_test_result(
                workload,
                MockClient { reads_nil: true, ..MockClient::default() },
            )
            .await;
            assert!(reads_nil.unwrap_err().contains("reads should return"), "{workload}");
        }
        let lying = smoke_test_result(
            "register",
            MockClient { hides_cas_failures: true, ..MockClient::default() },
        )
        .await;
        assert!(lying.unwrap_err().contains("`mismatch` in `[cas]`"));
        let skips_comparison = smoke_test_result(
            "register",
            MockClient { skips_comparison: true, ..MockClient::default() },
        )
        .await;
        assert_eq!(skips_comparison, Ok(()), "a bug in the store is left for the run to find");
    }

    #[tokio::test]
    async fn a_cas_that_never_matches_is_a_mistake_in_the_client() {
        let result = |found| {
            let cas_outcome = Some(Outcome::Mismatch { found });
            smoke_test_result("register", MockClient { cas_outcome, ..MockClient::default() })
        };
        let results: [_; 2] = tokio::join!(result(None), result(Some(Value::Int(7)))).into();
        for result in results {
            assert!(result.unwrap_err().contains("is always a mismatch"));
        }
    }

    #[tokio::test]
    async fn only_a_cas_that_is_always_rejected_without_a_mismatch_is_missing() {
        for (cas_rejections, is_missing) in [
            ((0, ""), false),
            ((CAS_REJECTIONS - 1, "no leader"), false),
            ((u32::MAX, mismatch::ANOTHER_VALUE), false),
            ((u32::MAX, "unknown operation"), true),
        ] {
            let mut client = MockClient { cas_rejections, ..MockClient::default() };
            let missing = run(
                &mut client,
                WorkloadName::default(),
                true,
                Instant::now(),
                &mut Survey::default(),
            )
            .await;
            assert_eq!(missing.unwrap().is_some(), is_missing, "{cas_rejections:?}");
        }
    }

    #[tokio::test]
    async fn absent_keys_are_found_unreadable_even_if_some_reads_end_in_a_timeout() {
        for errors in [
            vec!["404"],
            vec!["404", ErrorCode::Timeout.as_str()],
            vec![ErrorCode::Timeout.as_str(), "404"],
            vec!["404", ErrorCode::Timeout.as_str(), ErrorCode::Timeout.as_str()],
            vec![ErrorCode::Timeout.as_str(), ErrorCode::Timeout.as_str(), "404"],
        ] {
            let mut client = MockClient { absent_errors: errors.clone(), ..MockClient::default() };
            let (deadline, mut survey) = (Instant::now() + JOINING_TIMEOUT, Survey::default());
            let result =
                run(&mut client, WorkloadName::default(), true, deadline, &mut survey).await;
            assert!(result.is_ok(), "{errors:?}: {result:?}");
            assert_eq!(survey.missing, [MissingOperation::AbsentRead("404".into())], "{errors:?}");
        }
    }

    #[tokio::test]
    async fn only_a_rejection_by_a_serving_store_is_about_the_absent_key() {
        let run_with = async |errors: [&'static str; 2]| {
            let absent_errors = [vec![errors[0]], vec![errors[1]; 1_000]].concat();
            let mut client = MockClient { absent_errors, ..MockClient::default() };
            let mut survey = Survey::default();
            let result =
                run(&mut client, WorkloadName::default(), true, Instant::now(), &mut survey).await;
            result.map(|_| survey.missing).map_err(|error| error.to_string())
        };
        let missing = vec![MissingOperation::AbsentRead("404".into())];
        assert_eq!(run_with(["no leader", "404"]).await, Ok(missing));
        let hung = run_with(["no leader", ErrorCode::Timeout.as_str()]).await;
        assert!(hung.unwrap_err().ends_with("no read succeeds: timeout"));
    }

    /// A client that rejects one operation, and returns a plausible result for all others.
    struct ClientLackingOperation(&'static str);

    impl Client for ClientLackingOperation {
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
                ("dequeue", _) => Outcome::Ok(SMOKE_TEST_MESSAGE),
                ("drain", _) => Outcome::Ok(Value::list([SMOKE_TEST_MESSAGE])),
                ("alive", _) => json("true"),
                ("put", _) => json("[1,7]"),
                ("watch", _) => json(r#"[{"events":[[1,"rehearsal",7]]}]"#),
                _ => Outcome::Ok(operation.value.clone()),
            };
            Box::pin(async { Answer { outcome, node: Node(1) } })
        }
    }

    #[tokio::test]
    async fn every_operation_of_the_collection_workloads_is_tried() {
        let mut cases = tokio::task::JoinSet::new();
        // Skip `long-watch`, which store files do not support.
        let is_other =
            |it: &WorkloadName| WriteReadCheck::of(*it, 7).is_none() && it.name != "long-watch";
        for workload in WorkloadName::all().filter(is_other) {
            let complete = run(
                &mut ClientLackingOperation(""),
                workload,
                true,
                Instant::now(),
                &mut Survey::default(),
            )
            .await;
            assert!(complete.is_ok(), "{workload}: {complete:?}");
            for &f in workload.functions {
                cases.spawn(async move {
                    (
                        f,
                        run(
                            &mut ClientLackingOperation(f),
                            workload,
                            true,
                            Instant::now(),
                            &mut Survey::default(),
                        )
                        .await,
                    )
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
