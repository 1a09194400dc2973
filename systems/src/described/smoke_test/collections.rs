//! The smoke tests of the bank, queue, log, lease and watch workloads, which cannot be tested by
//! writing a key and reading it back.

use rashomon_checker::history::Value;
use rashomon_harness::operation::{Operation, Outcome, field, transfer};
use rashomon_harness::system::SystemError;
use rashomon_harness::workload::WorkloadName;
use rashomon_harness::workload::bank::ACCOUNTS;

use super::{KEY, MESSAGE, SmokeTest, never_succeeds, setup_error};

/// The time to live of the lease, in milliseconds: it must outlast the smoke test on a slow machine.
const TTL: i64 = 60_000;

impl SmokeTest<'_> {
    pub(super) async fn try_collection(
        &mut self,
        workload: WorkloadName,
    ) -> Result<(), SystemError> {
        match workload.name {
            "bank" => self.bank().await,
            "queue" => self.queue().await,
            "log" => self.log().await,
            "lease" => self.lease().await,
            "watch" => self.watch().await,
            // The remaining workloads are Maelstrom's, which a store file cannot use, so only try a
            // read.
            _ => self.succeed(&self.read.clone()).await.map(drop),
        }
    }

    /// Reads the balances, then transfers 1 between two accounts and back. A transfer preserves the
    /// total, so a retry that is applied twice does not affect the real test.
    async fn bank(&mut self) -> Result<(), SystemError> {
        let expected = r#"all balances, as in {"a0":-1,"a1":1}"#;
        let before = self.expect(&self.read.clone(), expected, |it| total(it).is_some()).await?;
        if total(&before) != Some(0) {
            return Err(setup_error(&format!(
                "the initial account balances must add up to 0, but are {before}"
            )));
        }
        self.succeed(&transfer(ACCOUNTS[0], ACCOUNTS[1], 1)).await?;
        self.succeed(&transfer(ACCOUNTS[1], ACCOUNTS[0], 1)).await.map(drop)
    }

    /// Tries `enqueue`, `dequeue` and `drain`. The first drain removes the messages left by earlier
    /// test runs.
    async fn queue(&mut self) -> Result<(), SystemError> {
        let (drain, enqueue) = (self.read.clone(), Operation::keyless("enqueue", MESSAGE));
        self.succeed(&drain).await?;
        for consume in [Operation::keyless("dequeue", Value::Nil), drain] {
            self.extend_deadline();
            // An indeterminate attempt may have consumed the message, so enqueue a new one for each
            // attempt.
            loop {
                let deadline = self.deadline;
                self.succeed(&enqueue).await?;
                self.deadline = deadline;
                let error = match self.client.perform(&consume).await.outcome {
                    Outcome::Ok(found) if contains_message(&found) => break,
                    Outcome::Ok(found) => {
                        setup_error(&format!("after `{enqueue}`, `{consume}` returns {found}"))
                    }
                    Outcome::Fail(why) | Outcome::Info(why) => never_succeeds(&consume, &why),
                };
                if !self.wait_for_retry().await {
                    return Err(error);
                }
            }
        }
        Ok(())
    }

    async fn log(&mut self) -> Result<(), SystemError> {
        self.succeed(&Operation::new("send", KEY.into(), 7)).await?;
        let expected = "messages with their offsets, as in [[0,7]]";
        let is_entry =
            |entry: &Value| matches!(entry.as_list(), Some([Value::Int(_), Value::Int(7)]));
        let is_log = |log: &Value| log.as_list().is_some_and(|it| it.iter().all(is_entry));
        let has_message = |log: &Value| is_log(log) && *log != Value::list([]);
        self.expect(&self.read.clone(), expected, has_message).await?;
        let fetch = Operation::read("fetch", KEY.into());
        self.expect(&fetch, expected, |it| it.is_nil() || is_log(it)).await.map(drop)
    }

    async fn lease(&mut self) -> Result<(), SystemError> {
        self.succeed_once(&Operation::new("grant", KEY.into(), TTL)).await?;
        self.expect(&self.read.clone(), "true", |it| *it == Value::Bool(true)).await?;
        self.succeed(&Operation::new("renew", KEY.into(), TTL)).await?;
        self.succeed_once(&Operation::new("revoke", KEY.into(), Value::Nil)).await
    }

    async fn watch(&mut self) -> Result<(), SystemError> {
        let put = self.succeed(&Operation::new("put", KEY.into(), 7)).await?;
        let revision = put.as_list().and_then(<[Value]>::first).cloned().unwrap_or_default();
        let event = Value::list([revision.clone(), KEY.into(), 7.into()]);
        let has_event = |messages: &Value| {
            let events = messages.as_list().unwrap_or_default().iter();
            events.filter_map(|it| field(it, "events")?.as_list()).any(|it| it.contains(&event))
        };
        let expected = format!(r#"[{{"events":[[{revision},"{KEY}",7]]}}]"#);
        self.expect(&Operation::keyless("watch", revision), &expected, has_event).await?;
        self.succeed(&self.read.clone()).await.map(drop)
    }

    /// Retries an operation that can succeed only once, such as revoking a lease. A failure after
    /// an indeterminate attempt counts as success, because the earlier attempt may have taken
    /// effect.
    async fn succeed_once(&mut self, operation: &Operation) -> Result<(), SystemError> {
        self.extend_deadline();
        loop {
            match self.client.perform(operation).await.outcome {
                Outcome::Ok(_) => return Ok(()),
                Outcome::Info(_) => return self.retry_until_definite(operation).await.map(drop),
                Outcome::Fail(why) if !self.wait_for_retry().await => {
                    return Err(never_succeeds(operation, &why));
                }
                Outcome::Fail(_) => {}
            }
        }
    }
}

fn contains_message(found: &Value) -> bool {
    *found == MESSAGE || found.as_list().is_some_and(|messages| messages.contains(&MESSAGE))
}

/// Returns the sum of the balances in a read, or `None` if it is not a map or list of integers.
fn total(balances: &Value) -> Option<i128> {
    let amount = |balance: &Value| balance.as_int().map(i128::from);
    match balances {
        Value::Map(pairs) => pairs.iter().map(|(_, balance)| amount(balance)).sum(),
        _ => balances.as_list()?.iter().map(amount).sum(),
    }
}
