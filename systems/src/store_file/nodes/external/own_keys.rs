//! Keeps a run to its own keys in a store that was already running, and deletes them afterwards.
//!
//! The store holds other data, and the keys of earlier runs, so every run has its own key prefix.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use rashomon_checker::history::Value;
use rashomon_harness::embedded::Attempt;
use rashomon_harness::internal::client::Endpoint;
use rashomon_harness::internal::client::connection::Connection;
use rashomon_harness::internal::operation::transaction::TRANSACTION;
use rashomon_harness::internal::workload::ONE_OBJECT;
use rashomon_harness::operation::{Operation, Outcome};
use rashomon_harness::plan::WorkloadName;
use rashomon_harness::system::{BoxFuture, Client};
use rashomon_nemesis::Node;

use super::first_request_id;
use crate::store_file::clients::smoke_test_filter::map_watch_event_keys;
use crate::store_file::format::file::File;
use crate::store_file::nodes::cluster::StoreFileCluster;

/// The functions of the built-in workloads whose updates have no key.
const KEYLESS_FUNCTIONS: [&str; 6] =
    ["commit", "dequeue", "drain", "enqueue", "transfer", ONE_OBJECT];
/// The time that deleting a run's keys may take.
const DELETION_TIMEOUT: Duration = Duration::from_secs(30);

/// The keys of one run. Clones share their state.
#[derive(Clone, Debug)]
pub(crate) struct OwnKeys {
    pub(crate) prefix: Arc<str>,
    /// The keys that updates were sent for, without the prefix.
    updated: Arc<Mutex<BTreeSet<Value>>>,
    /// Why an update was not sent, until that is reported.
    refusal: Arc<Mutex<Option<String>>>,
}

impl OwnKeys {
    /// Returns the start of the prefixes of all runs of this process. Its random part separates
    /// processes that start in the same millisecond.
    pub(crate) fn common_prefix() -> &'static str {
        static PREFIX: LazyLock<String> = LazyLock::new(|| {
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            format!("{:x}{:04x}", now.as_millis(), first_request_id() & 0xffff)
        });
        &PREFIX
    }

    pub(crate) fn new() -> Self {
        static RUNS: AtomicU64 = AtomicU64::new(0);
        let prefix =
            format!("{}{:x}-", Self::common_prefix(), RUNS.fetch_add(1, Ordering::Relaxed));
        OwnKeys { prefix: prefix.into(), updated: Arc::default(), refusal: Arc::default() }
    }

    /// Returns why an update of a workload program was not sent, if one was not.
    pub(crate) fn take_refusal(&self) -> Option<String> {
        self.refusal.lock().take()
    }

    /// Returns the deletion of the run's keys, if `store` has a way to delete. It sends its requests
    /// through `client`, and says what became of the keys.
    pub(crate) fn deletion(
        &self,
        store: StoreFileCluster,
        mut client: impl FnMut() -> Option<Box<dyn Client>>,
    ) -> Option<BoxFuture<'static, String>> {
        let keys = std::mem::take(&mut *self.updated.lock());
        let (file, prefix, count) = (store.file.clone(), self.prefix.clone(), keys.len());
        let deleting: BoxFuture<'static, Result<(), String>> =
            if count == 0 || !file.sends_key("delete") {
                return None;
            } else if file.sql.is_some() && file.client.is_none() {
                Box::pin(delete_rows(store, prefix))
            } else if file.operations.contains_key("delete") {
                Box::pin(delete_each(client()?, "delete", keys))
            } else if file.request_table_for("delete").is_some() && file.client.is_none() {
                // A write of nil is sent as `[delete]`.
                Box::pin(delete_each(client()?, "write", keys))
            } else {
                return None;
            };
        Some(Box::pin(async move {
            let deleted = tokio::time::timeout(DELETION_TIMEOUT, deleting).await;
            match deleted.unwrap_or_else(|_| Err("that took too long".into())) {
                Ok(()) => "the run's keys were deleted".to_owned(),
                Err(why) => format!("not all of the run's keys were deleted: {why}"),
            }
        }))
    }
}

/// Tries every key, because a store may refuse to delete one that an update has failed to create.
async fn delete_each(
    mut client: Box<dyn Client>,
    f: &str,
    keys: BTreeSet<Value>,
) -> Result<(), String> {
    let mut result = Ok(());
    for key in keys {
        let deletion = Operation { f: f.into(), key: Some(key), value: Value::Nil };
        if let Outcome::Fail(why) | Outcome::Info(why) = client.perform(&deletion).await.outcome {
            result = result.and(Err(why));
        }
    }
    result
}

async fn delete_rows(store: StoreFileCluster, prefix: Arc<str>) -> Result<(), String> {
    let statement = format!("DELETE FROM rashomon.store WHERE k LIKE '{prefix}%'");
    let mut result = Ok(());
    // A replica may be read-only.
    for endpoint in store.endpoints.get().iter().flat_map(|endpoints| endpoints.iter()) {
        result = store.query(*endpoint, &statement).await.map(drop);
        if result.is_ok() {
            break;
        }
    }
    result
}

impl File {
    /// Whether a run must keep to its own keys.
    fn has_foreign_data(&self) -> bool {
        !self.starts_nodes() && !self.disposable
    }

    /// Returns why `workload` must not run, if it has an update that could change others' data. The
    /// operations of a workload program are not known yet, and are checked as they are sent.
    pub(crate) fn why_endangers_data(&self, workload: WorkloadName) -> Option<String> {
        if workload.commands().is_some() {
            let why = "test commands choose their own keys, so they could change other data of the \
                       running nodes; set `disposable = true` in the store file if all their data may be lost";
            return (self.has_foreign_data() && !self.nodes.is_empty()).then(|| why.to_owned());
        }
        let own = self.workloads.get(workload.name).map(|own| own.get_ref());
        let listed = own.iter().flat_map(|own| own.listed_functions());
        let built_in = workload.functions.iter().copied().filter(|_| own.is_none());
        let has_keys = |f: &str| match own {
            Some(own) => own.keys != Some(0),
            None => !KEYLESS_FUNCTIONS.contains(&f),
        };
        let mut updates = listed.chain(built_in).filter(|f| !self.is_read(f) && *f != "watch");
        let keyless = updates.find(|f| !has_keys(f) || !self.sends_key(f))?;
        self.has_foreign_data().then(|| keyless_update_error(workload, keyless))
    }

    /// Whether the key of the operation `f` reaches the store. A transaction's value holds its keys.
    fn sends_key(&self, f: &str) -> bool {
        let request = self.request_for(f).filter(|_| self.client.is_none() && f != TRANSACTION);
        request.is_none_or(|request| request.uses_placeholder("key"))
    }
}

fn keyless_update_error(workload: WorkloadName, f: &str) -> String {
    let update = if f == ONE_OBJECT { "an update".to_owned() } else { format!("`{f}`") };
    format!(
        "in the workload {}, {update} has no key that could get this run's prefix, so it could change \
         other data of the running nodes; give it a `{{key}}`, or set `disposable = true` in the store \
         file if all their data may be lost",
        workload.name
    )
}

/// A connection that adds a prefix to every key, and sends no update without one.
pub(crate) struct KeyPrefixConnection {
    pub(crate) connection: Box<dyn Connection>,
    pub(crate) keys: OwnKeys,
    pub(crate) file: Arc<File>,
    pub(crate) workload: WorkloadName,
}

impl KeyPrefixConnection {
    /// Records the keys that `operation` may create. Fails if it could change other data.
    fn admit(&self, operation: &Operation) -> Result<(), String> {
        if self.workload.is_read(operation) {
            return Ok(());
        }
        let in_steps = operation.steps().into_iter().map(|step| step.key);
        let keys: Vec<Value> = operation.key.clone().into_iter().chain(in_steps).collect();
        let is_deletion = &*operation.f == "write" && operation.value.is_nil();
        let sends_key =
            self.file.sends_key(&operation.f) && (!is_deletion || self.file.sends_key("delete"));
        // A consumer's `assign` and `poll` change nothing.
        let is_harmless = self.workload.custom().is_none()
            && keys.is_empty()
            && !KEYLESS_FUNCTIONS.contains(&&*operation.f);
        if self.file.has_foreign_data() && !is_harmless && (keys.is_empty() || !sends_key) {
            let why = keyless_update_error(self.workload, &operation.f);
            return Err(self.keys.refusal.lock().insert(why).clone());
        }
        self.keys.updated.lock().extend(keys);
        Ok(())
    }

    async fn send_with_prefixed_keys(
        &mut self,
        endpoint: Endpoint,
        operation: &Operation,
        timeout: Duration,
    ) -> Attempt {
        if let Err(why) = self.admit(operation) {
            return Attempt::Refused(why);
        }
        let renamed = |key: &Value| Value::text(format!("{}{}", self.keys.prefix, key.name()));
        let key = operation.key.as_ref().map(&renamed);
        let is_transaction = &*operation.f == TRANSACTION;
        let is_listing = self.workload.is_listing(&operation.f);
        let value = match &operation.value {
            steps if is_transaction => rename_transaction_keys(steps, |key| Some(renamed(key))),
            Value::Nil if is_listing => Value::text(&self.keys.prefix),
            prefix if is_listing => renamed(prefix),
            value => value.clone(),
        };
        // A watch or a listing may report all keys, so those of others are dropped. A key that is not
        // text is damaged, and is left for the checker.
        let own_key = |key: &Value| match key.as_text() {
            Some(text) => text.strip_prefix(&*self.keys.prefix).map(Value::text),
            None => Some(key.clone()),
        };
        let sent = Operation { f: operation.f.clone(), key, value };
        match self.connection.send(endpoint, &sent, timeout).await {
            Attempt::Done(value) if is_transaction => {
                let requested = operation.steps();
                let original_key = |key: &Value| {
                    requested.iter().map(|it| &it.key).find(|it| renamed(it) == *key).cloned()
                };
                Attempt::Done(rename_transaction_keys(&value, original_key))
            }
            Attempt::Done(value) if &*operation.f == "watch" => {
                Attempt::Done(map_watch_event_keys(&value, own_key))
            }
            Attempt::Done(Value::List(keys)) if is_listing => {
                Attempt::Done(Value::list(keys.iter().filter_map(own_key)))
            }
            attempt => attempt,
        }
    }
}

/// Replaces the key of each step for which `rename` returns one, and keeps the rest of `value`.
fn rename_transaction_keys(value: &Value, rename: impl Fn(&Value) -> Option<Value>) -> Value {
    let renamed = |step: &Value| {
        let [f, key, value] = step.as_list()? else { return None };
        Some(Value::list([f.clone(), rename(key)?, value.clone()]))
    };
    let Some(steps) = value.as_list() else { return value.clone() };
    Value::list(steps.iter().map(|step| renamed(step).unwrap_or_else(|| step.clone())))
}

impl Connection for KeyPrefixConnection {
    fn wrapped(&mut self) -> Option<&mut dyn Connection> {
        Some(&mut *self.connection)
    }

    fn responding_node(&self) -> Option<Node> {
        self.connection.responding_node()
    }

    fn begin(&mut self) {
        self.connection.begin();
    }

    fn send<'a>(
        &'a mut self,
        endpoint: Endpoint,
        operation: &'a Operation,
        timeout: Duration,
    ) -> BoxFuture<'a, Attempt> {
        Box::pin(self.send_with_prefixed_keys(endpoint, operation, timeout))
    }
}

#[cfg(test)]
mod tests {
    use rashomon_harness::internal::client::Endpoint;
    use rashomon_harness::internal::client::connection::Connection;

    use super::*;
    use crate::store_file::clients::smoke_test_filter::SmokeTestDataFilter;
    use crate::store_file::format::file::tests::file;
    use crate::store_file::format::template::tests::endpoints;

    fn with_prefix_7(connection: Box<dyn Connection>) -> KeyPrefixConnection {
        KeyPrefixConnection {
            connection,
            keys: OwnKeys { prefix: "7-".into(), ..OwnKeys::new() },
            file: file("nodes = ['[::1]:1']\nclient = 'x'").into(),
            workload: "register".parse().unwrap(),
        }
    }

    /// A connection that returns the operation that it was sent.
    struct EchoConnection;

    impl Connection for EchoConnection {
        fn send<'a>(
            &'a mut self,
            _: Endpoint,
            sent: &'a Operation,
            _: Duration,
        ) -> BoxFuture<'a, Attempt> {
            let seen = Value::list([sent.key.clone().unwrap_or_default(), sent.value.clone()]);
            let is_transaction = &*sent.f == TRANSACTION;
            let answer = if is_transaction { sent.value.clone() } else { seen };
            Box::pin(async { Attempt::Done(answer) })
        }
    }

    #[tokio::test]
    async fn keys_are_prefixed_per_run() {
        let mut prefixed = with_prefix_7(Box::new(EchoConnection));
        let mut answer = async |operation: Operation| {
            prefixed.send(endpoints()[0], &operation, Duration::ZERO).await
        };
        let seen = Value::list([Value::text("7-x"), Value::Int(5)]);
        assert_eq!(answer(Operation::new("write", "x".into(), 5)).await, Attempt::Done(seen));
        let txn: Operation = "txn r x, w y 1".parse().expect("an operation");
        assert_eq!(
            answer(txn.clone()).await,
            Attempt::Done(txn.value.clone()),
            "the prefix is removed from the result"
        );
        let sent = rename_transaction_keys(&txn.value, |key| {
            Some(Value::text(format!("7-{}", key.name())))
        });
        assert_eq!(sent.to_string(), r#"[["r" "7-x" nil] ["w" "7-y" 1]]"#);
    }

    /// A connection that returns the same result for every operation.
    struct FixedConnection(Value);

    impl Connection for FixedConnection {
        fn send<'a>(
            &'a mut self,
            _: Endpoint,
            _: &'a Operation,
            _: Duration,
        ) -> BoxFuture<'a, Attempt> {
            Box::pin(async { Attempt::Done(self.0.clone()) })
        }
    }

    #[tokio::test]
    async fn a_result_of_another_shape_is_passed_on_unchanged() {
        let damaged_event = r#"[{"events":[[1,5,2],[3]]},{"events":7}]"#;
        for operation in ["txn r x".parse().unwrap(), Operation::read("watch", "x".into())] {
            for result in [r#""Error""#, "null", "[7]", r#"[["r","z",1],5]"#, damaged_event] {
                let value: Value = serde_json::from_str(result).expect(result);
                let filter = SmokeTestDataFilter::new(Box::new(FixedConnection(value.clone())));
                let mut prefixed = with_prefix_7(Box::new(filter));
                let attempt = prefixed.send(endpoints()[0], &operation, Duration::ZERO).await;
                assert_eq!(attempt, Attempt::Done(value), "{operation}");
            }
        }
    }
}
