use std::collections::{BTreeMap, BTreeSet};

use rashomon_harness::internal::operation::error_code::ErrorCode;
use rashomon_harness::internal::system::missing_operation::MissingOperation;
use rashomon_harness::operation::Answer;
use rashomon_harness::plan::WorkloadName;
use rashomon_harness::system::BoxFuture;
use rashomon_nemesis::Node;
use tokio::task::JoinSet;

use super::super::{SMOKE_TEST_MESSAGE, run};
use super::*;

/// A deadline that no test reaches, unless a missing operation goes unnoticed.
const AMPLE_TIME: Duration = Duration::from_secs(60);

/// Returns the outcome that replaces the correct one, given the number of earlier operations.
type Defect = Box<dyn Fn(&Operation, usize) -> Option<Outcome> + Send + Sync>;

/// A client that implements every workload, apart from its defect.
struct MockClient {
    data: BTreeMap<String, Value>,
    defect: Defect,
    performed: usize,
}

impl MockClient {
    fn answer(&mut self, operation: &Operation) -> Outcome {
        let json = |text: &str| serde_json::from_str::<Value>(text).expect(text);
        let (key, value) = (operation.key_name(), operation.value.clone());
        let found = self.data.get(&key).cloned().unwrap_or_default();
        let (stored, result) = match &*operation.f {
            TRANSACTION => {
                let step = operation.steps().remove(0);
                let f = if step.is_read() { "read" } else { &step.f };
                let inner = Operation::new(f, step.key.clone(), step.value.clone());
                let Outcome::Ok(value) = self.answer(&inner) else { unreachable!("{inner}") };
                return Outcome::Ok(Operation::transaction([Step { value, ..step }]).value);
            }
            "read" if operation.key.is_none() => (found, json(r#"{"a0":0}"#)),
            "read" | "get" | "fetch" | "alive" => (found.clone(), found),
            "append" | "add" => (Value::list([value.clone()]), value),
            "send" => (json("[[0,7]]"), value),
            "grant" if !found.is_nil() => return Outcome::Fail("the lease exists".into()),
            "grant" | "renew" => (Value::Bool(true), value),
            "dequeue" => (found, SMOKE_TEST_MESSAGE),
            "drain" => (found, Value::list([SMOKE_TEST_MESSAGE])),
            "put" => (value, json("[1,7]")),
            "watch" => (found, json(r#"[{"events":[[1,"rehearsal",7]]}]"#)),
            _ => (value.clone(), value),
        };
        self.data.insert(key, stored);
        Outcome::Ok(result)
    }
}

impl Client for MockClient {
    fn home(&self) -> Node {
        Node(1)
    }

    fn renew(&mut self, _process: u64) {}

    fn perform<'a>(&'a mut self, operation: &'a Operation) -> BoxFuture<'a, Answer> {
        let outcome = (self.defect)(operation, self.performed);
        let outcome = outcome.unwrap_or_else(|| self.answer(operation));
        self.performed += 1;
        Box::pin(async { Answer { outcome, node: Node(1) } })
    }
}

/// Returns the workloads that a client program can implement.
fn workloads() -> impl Iterator<Item = WorkloadName> {
    WorkloadName::all().filter(|it| !["lock", "long-watch"].contains(&it.name))
}

fn rejection(why: &str) -> Outcome {
    Outcome::Fail(why.into())
}

/// Runs the smoke test. Returns whether it passed, and the missing operation of each workload.
async fn survey(
    workload: WorkloadName,
    time: Duration,
    defect: impl Fn(&Operation, usize) -> Option<Outcome> + Send + Sync + 'static,
) -> (bool, BTreeMap<&'static str, String>) {
    let mut client = MockClient { data: BTreeMap::new(), defect: Box::new(defect), performed: 0 };
    let mut survey = Survey::new(workloads(), AMPLE_TIME);
    let result = run(&mut client, workload, false, Instant::now() + time, &mut survey).await;
    let missing = survey.missing.into_iter().map(|missing| match missing {
        MissingOperation::Required { workload, f, .. } => (workload, f),
        other => panic!("{other:?}"),
    });
    (result.is_ok(), missing.collect())
}

#[tokio::test]
async fn each_missing_operation_of_each_workload_is_found() {
    let mut cases = JoinSet::new();
    for workload in workloads() {
        for &f in workload.functions.iter().filter(|f| **f != "cas") {
            // Only an error that does not say what is wrong may take until the deadline.
            for (outcome, time) in [
                (rejection("Unknown operation"), AMPLE_TIME),
                (Outcome::Info(format!("{} exited", ErrorCode::ClientProgram)), AMPLE_TIME),
                (rejection("no"), Duration::from_secs(3)),
            ] {
                cases.spawn(async move {
                    let (case, deadline) =
                        (format!("{workload}: {outcome:?}"), Instant::now() + time);
                    let defect = move |it: &Operation, _| (&*it.f == f).then(|| outcome.clone());
                    let (passed, missing) = survey(workload, time, defect).await;
                    assert!(!passed && missing.contains_key(workload.name), "{case}: {f}");
                    assert!(missing.values().all(|it| it == f), "{case}: {missing:?}");
                    assert!(time < AMPLE_TIME || Instant::now() < deadline, "{case}: {f}");
                });
            }
        }
    }
    cases.join_all().await;
}

#[tokio::test]
async fn one_smoke_test_finds_every_workload_that_a_client_does_not_implement() {
    let mut cases = JoinSet::new();
    for implemented in workloads() {
        let is_known = move |f: &str| implemented.functions.contains(&f);
        let lacking = workloads().filter(|it| !is_known(&Probe::of(*it).unwrap().write.f));
        let lacking: Vec<_> = lacking.collect();
        for &workload in &lacking {
            let expected: BTreeSet<_> = lacking.iter().map(|it| it.name).collect();
            cases.spawn(async move {
                let defect = move |it: &Operation, _| (!is_known(&it.f)).then(|| rejection("no"));
                let deadline = Instant::now() + AMPLE_TIME;
                let (_, missing) = survey(workload, AMPLE_TIME, defect).await;
                assert_eq!(BTreeSet::from_iter(missing.into_keys()), expected, "{implemented}");
                assert!(Instant::now() < deadline, "{workload} on a client for {implemented}");
            });
        }
    }
    cases.join_all().await;
}

#[tokio::test]
async fn a_store_that_is_unavailable_for_a_while_lacks_nothing() {
    type Outage = fn(&Operation, usize) -> bool;
    fn is_read(operation: &Operation) -> bool {
        let is_reading = operation.steps().first().is_some_and(Step::is_read);
        is_reading || ["read", "get", "fetch", "alive", "watch"].contains(&&*operation.f)
    }
    let outages: [(&str, Outage); 5] = [
        ("everything", |_, _| true),
        ("writes", |operation, _| !is_read(operation)),
        ("reads", |operation, _| is_read(operation) || &*operation.f == "dequeue"),
        ("one key", |operation, _| operation.key == Some(SMOKE_TEST_KEY.into())),
        ("all but one write", |_, performed| performed != 2),
    ];
    let mut cases = JoinSet::new();
    for workload in workloads() {
        for (name, outage) in outages {
            cases.spawn(async move {
                let end = Instant::now() + 2 * ROUNDS * ROUND_INTERVAL;
                let defect = move |operation: &Operation, performed| {
                    let is_down = Instant::now() < end && outage(operation, performed);
                    is_down.then(|| rejection("not ready"))
                };
                let result = survey(workload, AMPLE_TIME, defect).await;
                assert_eq!(result, (true, BTreeMap::new()), "{workload}: {name}");
            });
        }
    }
    cases.join_all().await;
}

#[tokio::test]
async fn errors_for_absent_keys_are_recognised_however_late_a_write_shows() {
    for late_reads in [0, 1, 3] {
        let reads_since_write = std::sync::Mutex::new(BTreeMap::new());
        let defect = move |operation: &Operation, _| {
            let mut reads = reads_since_write.lock().unwrap();
            if &*operation.f != "read" {
                reads.entry(operation.key_name()).or_insert(0);
                return None;
            }
            let is_visible = reads.get_mut(&operation.key_name()).is_some_and(|count| {
                *count += 1;
                *count > late_reads
            });
            (!is_visible).then(|| rejection("no"))
        };
        let mut client =
            MockClient { data: BTreeMap::new(), defect: Box::new(defect), performed: 0 };
        let mut survey = Survey::new(workloads(), AMPLE_TIME);
        let deadline = Instant::now() + AMPLE_TIME;
        let result = run(&mut client, WorkloadName::default(), false, deadline, &mut survey).await;
        assert!(result.is_ok() && survey.absent_read_error().is_some(), "{late_reads}: {result:?}");
    }
}

#[tokio::test]
async fn nothing_is_missing_without_a_rejection_and_a_write_that_works() {
    let (register, time) = (WorkloadName::default(), Duration::from_millis(300));
    let nothing_works = survey(register, time, |_, _| Some(rejection("unsupported"))).await;
    assert_eq!(nothing_works, (false, BTreeMap::new()));
    for outcome in [rejection(ErrorCode::Timeout.as_str()), Outcome::Info("unsupported".into())] {
        let defect = move |it: &Operation, _| (&*it.f == "write").then(|| outcome.clone());
        assert_eq!(survey(register, time, defect).await, (false, BTreeMap::new()));
    }
}

#[test]
fn a_smoke_test_that_passes_refutes_the_survey_that_listed_its_workload() {
    let missing =
        |workload| MissingOperation::Required { workload, f: "f".into(), why: "no".into() };
    let mut known = vec![missing("set")];
    let survey = Survey { missing: vec![missing("log"), missing("set")], ..Survey::default() };
    survey.update(&mut known, None);
    Survey::default().update(&mut known, "register".parse().ok());
    assert_eq!(known, [missing("set"), missing("log")]);
    Survey::default().update(&mut known, "log".parse().ok());
    assert_eq!(known, []);
}
