//! The smoke tests of the bank, queue, log, lease and watch workloads, which cannot be tested by
//! writing a key and reading it back.

use rashomon_checker::history::Value;
use rashomon_checker::internal::history::mismatch::ANOTHER_VALUE;
use rashomon_harness::internal::operation::functions::{field, transfer};
use rashomon_harness::internal::workload::transactions::bank::ACCOUNTS;
use rashomon_harness::operation::{Operation, Outcome};
use rashomon_harness::plan::WorkloadName;
use rashomon_harness::system::SystemError;

use super::{SMOKE_TEST_KEY, SMOKE_TEST_MESSAGE, SmokeTest, never_succeeded_error, setup_error};

/// The time to live of the lease, in milliseconds: it must outlast the smoke test on a slow machine.
const LEASE_TTL_MS: i64 = 60_000;

/// Returns the first write that the smoke test of `workload` performs, if it has one.
pub(super) fn first_write(workload: WorkloadName) -> Option<Operation> {
    Some(match workload.name {
        "bank" => transfer(ACCOUNTS[0], ACCOUNTS[1], 1),
        "queue" => Operation::keyless("enqueue", SMOKE_TEST_MESSAGE),
        "log" => Operation::new("send", SMOKE_TEST_KEY.into(), 7),
        "lease" => Operation::new("grant", SMOKE_TEST_KEY.into(), LEASE_TTL_MS),
        "watch" => Operation::new("put", SMOKE_TEST_KEY.into(), 7),
        _ => return None,
    })
}

impl SmokeTest<'_> {
    pub(super) async fn test_collection_workload(
        &mut self,
        workload: WorkloadName,
    ) -> Result<(), SystemError> {
        match workload.name {
            "bank" => self.test_bank().await,
            "queue" => self.test_queue().await,
            "log" => self.test_log().await,
            "lease" => self.test_lease().await,
            "watch" => self.test_watch().await,
            // The remaining workloads are Maelstrom's, which a store file cannot use, so only try a
            // read.
            _ => self.retry_until_ok(&self.read.clone()).await.map(drop),
        }
    }

    /// Reads the balances, then transfers 1 between two accounts and back. A transfer preserves the
    /// total, so a retry that is applied twice does not affect the real test.
    async fn test_bank(&mut self) -> Result<(), SystemError> {
        let expected = r#"all balances, as in {"a0":-1,"a1":1}"#;
        let before = self
            .retry_until_result(&self.read.clone(), expected, |it| total_balance(it).is_some())
            .await?;
        if total_balance(&before) != Some(0) {
            return Err(setup_error(&format!(
                "the initial account balances must add up to 0, but are {before}"
            )));
        }
        self.retry_until_ok(&transfer(ACCOUNTS[0], ACCOUNTS[1], 1)).await?;
        self.retry_until_ok(&transfer(ACCOUNTS[1], ACCOUNTS[0], 1)).await.map(drop)
    }

    /// Tries `enqueue`, `dequeue` and `drain`. The first drain removes the messages left by earlier
    /// test runs.
    async fn test_queue(&mut self) -> Result<(), SystemError> {
        let (drain, enqueue) =
            (self.read.clone(), Operation::keyless("enqueue", SMOKE_TEST_MESSAGE));
        self.retry_until_ok(&drain).await?;
        for consume in [Operation::keyless("dequeue", Value::Nil), drain] {
            self.extend_deadline();
            // An indeterminate attempt may have consumed the message, so enqueue a new one for each
            // attempt.
            loop {
                let deadline = self.deadline;
                self.retry_until_ok(&enqueue).await?;
                self.deadline = deadline;
                let error = match self.perform(&consume).await {
                    Outcome::Ok(found) if contains_message(&found) => break,
                    Outcome::Ok(found) => {
                        setup_error(&format!("after `{enqueue}`, `{consume}` returns {found}"))
                    }
                    Outcome::Mismatch { .. } => never_succeeded_error(&consume, ANOTHER_VALUE),
                    Outcome::Fail(why) | Outcome::Info(why) => {
                        never_succeeded_error(&consume, &why)
                    }
                };
                if !self.wait_for_retry().await {
                    return Err(error);
                }
            }
        }
        Ok(())
    }

    async fn test_log(&mut self) -> Result<(), SystemError> {
        self.retry_until_ok(&Operation::new("send", SMOKE_TEST_KEY.into(), 7)).await?;
        let expected = "messages with their offsets, as in [[0,7]]";
        let is_entry =
            |entry: &Value| matches!(entry.as_list(), Some([Value::Int(_), Value::Int(7)]));
        let is_log = |log: &Value| log.as_list().is_some_and(|it| it.iter().all(is_entry));
        let has_message = |log: &Value| is_log(log) && *log != Value::list([]);
        self.retry_until_result(&self.read.clone(), expected, has_message).await?;
        let fetch = Operation::read("fetch", SMOKE_TEST_KEY.into());
        self.retry_until_result(&fetch, expected, |it| it.is_nil() || is_log(it)).await.map(drop)
    }

    async fn test_lease(&mut self) -> Result<(), SystemError> {
        self.retry_non_idempotent(&Operation::new("grant", SMOKE_TEST_KEY.into(), LEASE_TTL_MS))
            .await?;
        self.retry_until_result(&self.read.clone(), "true", |it| *it == Value::Bool(true)).await?;
        self.retry_until_ok(&Operation::new("renew", SMOKE_TEST_KEY.into(), LEASE_TTL_MS)).await?;
        self.retry_non_idempotent(&Operation::new("revoke", SMOKE_TEST_KEY.into(), Value::Nil))
            .await
    }

    async fn test_watch(&mut self) -> Result<(), SystemError> {
        let put = self.retry_until_ok(&Operation::new("put", SMOKE_TEST_KEY.into(), 7)).await?;
        let revision = put.as_list().and_then(<[Value]>::first).cloned().unwrap_or_default();
        let event = Value::list([revision.clone(), SMOKE_TEST_KEY.into(), 7.into()]);
        let has_event = |messages: &Value| {
            let events = messages.as_list().unwrap_or_default().iter();
            events.filter_map(|it| field(it, "events")?.as_list()).any(|it| it.contains(&event))
        };
        let expected = format!(r#"[{{"events":[[{revision},"{SMOKE_TEST_KEY}",7]]}}]"#);
        self.retry_until_result(&Operation::keyless("watch", revision), &expected, has_event)
            .await?;
        self.retry_until_ok(&self.read.clone()).await.map(drop)
    }

    /// Retries an operation that can succeed only once, such as revoking a lease. A failure after
    /// an indeterminate attempt counts as success, because the earlier attempt may have taken
    /// effect.
    async fn retry_non_idempotent(&mut self, operation: &Operation) -> Result<(), SystemError> {
        self.extend_deadline();
        loop {
            match self.perform(operation).await {
                Outcome::Ok(_) => return Ok(()),
                Outcome::Info(_) => return self.retry_until_definite(operation).await.map(drop),
                Outcome::Fail(why) if !self.wait_for_retry().await => {
                    return Err(never_succeeded_error(operation, &why));
                }
                Outcome::Mismatch { .. } => {
                    return Err(never_succeeded_error(operation, ANOTHER_VALUE));
                }
                Outcome::Fail(_) => {}
            }
        }
    }
}

fn contains_message(found: &Value) -> bool {
    *found == SMOKE_TEST_MESSAGE
        || found.as_list().is_some_and(|messages| messages.contains(&SMOKE_TEST_MESSAGE))
}

/// Returns the sum of the balances in a read, or `None` if it is not a map or list of integers.
fn total_balance(balances: &Value) -> Option<i128> {
    let amount = |balance: &Value| balance.as_int().map(i128::from);
    match balances {
        Value::Map(pairs) => pairs.iter().map(|(_, balance)| amount(balance)).sum(),
        _ => balances.as_list()?.iter().map(amount).sum(),
    }
}
