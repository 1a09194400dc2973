//! The task of one client, which performs operations and records them in the history.

use std::sync::Arc;
use std::time::Duration;

use rashomon_checker::history::Value;
use rashomon_checker::internal::common::text::truncate_after;
use rashomon_checker::internal::history::mismatch;
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

use super::client_problems::ClientProblems;
use super::driver::{FindingLog, TaskResult};
use super::live::{Tally, wait_until_set};
use crate::coordinator::clients::Worker;
use crate::coordinator::effects::Input;
use crate::events::node_names::NodeNames;
use crate::operation::{Answer, Operation, Outcome};
use crate::run_files::redaction::redact;
use crate::run_files::transcript::{Purpose, Transcript};
use crate::system::Client;
use crate::system::client_state::ClientProblem;
use crate::text::figures::at_time;
use crate::workload::name::WorkloadName;

/// Timeout for a client to end its sessions after the run.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of characters of a damaged value in a message.
const MAX_VALUE_CHARS: usize = 120;

/// A client and its current process ID.
pub(super) struct ClientTask {
    pub(super) client: Box<dyn Client>,
    pub(super) worker: Worker,
    pub(super) workload: WorkloadName,
    /// Whether the operations belong to the history, unlike those of the probe and the final writes.
    pub(super) is_recorded: bool,
    pub(super) names: NodeNames,
    /// Hard timeout for one operation.
    pub(super) operation_timeout: Duration,
    pub(super) journal: Arc<FindingLog>,
    pub(super) problems: Arc<ClientProblems>,
    pub(super) tally: Arc<Tally>,
}

impl ClientTask {
    /// Performs `operations` until `is_over` turns true, and then closes the client.
    pub(super) fn run(
        mut self,
        index: usize,
        operations: mpsc::UnboundedReceiver<Operation>,
        inputs: mpsc::UnboundedSender<TaskResult>,
        mut is_over: watch::Receiver<bool>,
    ) -> impl Future<Output = ()> {
        Transcript::current().enter(async move {
            tokio::select! {
                biased;
                () = wait_until_set(&mut is_over) => {}
                () = self.perform_operations(index, operations, &inputs) => {}
            }
            let _ = timeout(CLOSE_TIMEOUT, self.client.close()).await;
            if self.is_recorded {
                let problems = self.take_problems();
                self.problems.add(&self.worker, problems, false);
            }
        })
    }

    async fn perform_operations(
        &mut self,
        index: usize,
        mut operations: mpsc::UnboundedReceiver<Operation>,
        inputs: &mpsc::UnboundedSender<TaskResult>,
    ) {
        while let Some(operation) = operations.recv().await {
            self.worker.enter_session(self.client.next_session());
            let process = self.worker.process();
            let answer = match self.is_recorded {
                true => self.perform_and_record(&operation).await,
                false => self.perform_unrecorded(&operation).await,
            };
            if self.worker.process() != process {
                self.client.renew(self.worker.process());
            }
            if inputs.send(Ok(Input::Ended { client: index, answer })).is_err() {
                return;
            }
        }
    }

    async fn perform_and_record(&mut self, operation: &Operation) -> Answer {
        let home = Arc::from(self.names.name_of(self.client.home()));
        let mut entry = self.worker.begins(operation, home);
        entry.node.take_if(|_| !self.client.knows_node());
        let purpose = Purpose::Time(self.journal.recorder.record(entry));
        let performing = self.perform_with_timeout(operation);
        let mut answer = Transcript::current().record(purpose, operation, performing).await;
        match &answer.outcome {
            // The run continues with the damaged result, so that it does not retry a final read.
            Outcome::Ok(result) if !self.workload.accepts_result(operation, result) => {
                self.record_damaged(operation, result, &answer);
            }
            Outcome::Mismatch { .. } if operation.expected_and_new().is_none() => {
                answer.outcome = Outcome::Fail(mismatch::ANOTHER_VALUE.into());
                self.record_completion(operation, &mut answer);
            }
            _ => self.record_completion(operation, &mut answer),
        }
        let has_failed = matches!(answer.outcome, Outcome::Fail(_) | Outcome::Info(_));
        let problems = self.take_problems();
        self.problems.add(&self.worker, problems, has_failed);
        answer
    }

    /// Performs an operation that affects neither the history nor the verdict.
    async fn perform_unrecorded(&mut self, operation: &Operation) -> Answer {
        let mut answer = self.perform_with_timeout(operation).await;
        // This also starts a new process after an indeterminate outcome.
        self.worker.ends(operation, &mut answer, Arc::default());
        self.client.take_problems();
        answer
    }

    /// Performs an operation. It is indeterminate if the client does not return in time.
    async fn perform_with_timeout(&mut self, operation: &Operation) -> Answer {
        let home = self.client.home();
        timeout(self.operation_timeout, self.client.perform(operation)).await.unwrap_or_else(|_| {
            let seconds = self.operation_timeout.as_secs_f64();
            let outcome = Outcome::Info(format!("the client did not return within {seconds} s"));
            Answer { outcome, node: home }
        })
    }

    fn take_problems(&mut self) -> Vec<ClientProblem> {
        let mut problems = self.client.take_problems();
        problems.iter_mut().for_each(|problem| problem.detail = redact(&problem.detail));
        problems
    }

    #[inline]
    fn record_completion(&mut self, operation: &Operation, answer: &mut Answer) {
        // The checker reads the value in a mismatch.
        if let Outcome::Fail(why) | Outcome::Info(why) = &mut answer.outcome
            && !mismatch::is_error_code(why)
        {
            *why = redact(why);
        }
        let node = Arc::from(self.names.name_of(answer.node));
        let mut entry = self.worker.ends(operation, answer, node);
        entry.node.take_if(|_| !self.client.knows_node());
        self.journal.recorder.record(entry);
        self.tally.count_outcome(&answer.outcome);
    }

    /// Records a `result` that the model cannot interpret as a violation. The operation itself is
    /// recorded as indeterminate, so that the rest of the history can be checked.
    fn record_damaged(&mut self, operation: &Operation, result: &Value, answer: &Answer) {
        let shown = truncate_after(&redact(&result.to_string()), MAX_VALUE_CHARS);
        let node =
            self.client.knows_node().then(|| format!(" at {}", self.names.name_of(answer.node)));
        let message = format!(
            "{}, `{operation}`{} returned a damaged value: {shown} is not a possible result",
            at_time(self.journal.recorder.elapsed()),
            node.unwrap_or_default(),
        );
        let outcome = Outcome::Info(format!("damaged value: {result}"));
        self.record_completion(operation, &mut Answer { outcome, node: answer.node });
        let finding = Finding::new(FindingKind::Protocol, message).named("damaged-value");
        if self.problems.add_damaged_value(&self.worker, &finding) {
            self.journal.record_finding(finding);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;
    use std::time::Instant;

    use rashomon_checker::internal::history::event::{EventType, Process};
    use rashomon_checker::internal::history::read::read_file;
    use rashomon_nemesis::Node;

    use super::*;
    use crate::coordinator::clients::Worker;
    use crate::coordinator::tests::plan;
    use crate::events::node_names::NodeNames;
    use crate::run::history_file::recorder::Recorder;
    use crate::run::stalls::Stalls;
    use crate::system::BoxFuture;
    use crate::workload::name::WorkloadName;

    /// Returns the given outcomes in turn, and hangs for `None`.
    struct ScriptedClient {
        outcomes: std::vec::IntoIter<Option<Outcome>>,
        renewals: Arc<Mutex<Vec<Process>>>,
    }

    impl Client for ScriptedClient {
        fn home(&self) -> Node {
            Node(1)
        }

        fn renew(&mut self, process: u64) {
            self.renewals.lock().unwrap().push(Process::Client(process));
        }

        fn perform<'a>(&'a mut self, _: &'a Operation) -> BoxFuture<'a, Answer> {
            match self.outcomes.next().unwrap() {
                Some(outcome) => Box::pin(async { Answer { outcome, node: Node(1) } }),
                None => Box::pin(std::future::pending()),
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_hung_write_is_indeterminate_and_each_such_outcome_renews_the_client() {
        let ok = Some(Outcome::Ok(Value::Int(1)));
        let failed = Some(Outcome::Fail("refused".into()));
        let outcomes = vec![ok.clone(), None, failed, Some(Outcome::Info("lost".into())), ok];
        let (sender, operations) = mpsc::unbounded_channel();
        outcomes.iter().for_each(|_| sender.send("write x 1".parse().unwrap()).unwrap());
        drop(sender);
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("history.jsonl");
        let recorder = Arc::new(Recorder::create(&path, false).unwrap());
        let journal =
            FindingLog::new(recorder, NodeNames::default(), Stalls::none(), Instant::now());
        let renewals = Arc::default();
        let client =
            ScriptedClient { outcomes: outcomes.into_iter(), renewals: Arc::clone(&renewals) };
        let workload = WorkloadName::default();
        let task = ClientTask {
            client: Box::new(client),
            worker: Worker::new(0, 1, workload),
            workload,
            is_recorded: true,
            names: NodeNames::default(),
            operation_timeout: Duration::from_secs(1),
            journal: Arc::new(journal),
            problems: Arc::new(ClientProblems::new(&plan(""), Instant::now())),
            tally: Arc::default(),
        };
        let (inputs, _inbox) = mpsc::unbounded_channel();
        task.run(0, operations, inputs, watch::channel(false).1).await;

        let mut completions = read_file(&path).unwrap().events;
        completions.retain(|event| event.kind != EventType::Invoke);
        let kinds: Vec<_> = completions.iter().map(|event| event.kind.as_str()).collect();
        assert_eq!(kinds, ["ok", "info", "fail", "info", "ok"]);
        let new_processes = [2, 4].map(|index| completions[index].process.clone());
        assert_eq!(*renewals.lock().unwrap(), new_processes);
    }
}
