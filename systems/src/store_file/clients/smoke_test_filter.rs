//! Hides the data that the smoke test wrote from the workload's clients. Most workloads never touch
//! the smoke test's reserved key, but some would see its data: a queue has no keys, and a watch or a
//! listing covers all keys.

use std::time::Duration;

use rashomon_checker::history::Value;
use rashomon_harness::embedded::Attempt;
use rashomon_harness::internal::client::Endpoint;
use rashomon_harness::internal::client::connection::Connection;
use rashomon_harness::internal::workload::custom::LIST;
use rashomon_harness::operation::Operation;
use rashomon_harness::system::BoxFuture;
use rashomon_nemesis::Node;

use super::smoke_test::{SMOKE_TEST_KEY, SMOKE_TEST_MESSAGE};

/// A connection that filters the smoke test's data out of its results.
pub(crate) struct SmokeTestDataFilter {
    connection: Box<dyn Connection>,
    /// Whether this is the connection of the smoke test, which must see its own writes.
    is_smoke_test: bool,
}

impl SmokeTestDataFilter {
    pub(crate) fn new(connection: Box<dyn Connection>) -> Self {
        SmokeTestDataFilter { connection, is_smoke_test: false }
    }
}

impl Connection for SmokeTestDataFilter {
    fn responding_node(&self) -> Option<Node> {
        self.connection.responding_node()
    }

    fn wrapped(&mut self) -> Option<&mut dyn Connection> {
        Some(&mut *self.connection)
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
        self.is_smoke_test |= operation.value == SMOKE_TEST_MESSAGE
            || operation.key.as_ref().is_some_and(is_reserved_key);
        Box::pin(async move {
            match self.connection.send(endpoint, operation, timeout).await {
                Attempt::Done(value) if !self.is_smoke_test => {
                    hide_smoke_test_data(&operation.f, value)
                }
                attempt => attempt,
            }
        })
    }
}

pub(super) fn is_smoke_test_key(key: &Value) -> bool {
    key.as_text().is_some_and(|key| key.ends_with(SMOKE_TEST_KEY))
}

/// Like [`is_smoke_test_key`], but also accepts the keys of a custom workload's smoke test, which have a suffix.
pub(super) fn is_reserved_key(key: &Value) -> bool {
    is_smoke_test_key(key) || key.as_text().is_some_and(|key| key.starts_with(SMOKE_TEST_KEY))
}

fn hide_smoke_test_data(f: &str, result: Value) -> Attempt {
    Attempt::Done(match (f, result.as_list()) {
        ("dequeue", _) if result == SMOKE_TEST_MESSAGE => {
            return Attempt::Refused(
                "ignored a dequeued message that the smoke test had sent".into(),
            );
        }
        ("drain", Some(messages)) => {
            Value::list(messages.iter().filter(|it| **it != SMOKE_TEST_MESSAGE).cloned())
        }
        (LIST, Some(keys)) => Value::list(keys.iter().filter(|it| !is_reserved_key(it)).cloned()),
        ("watch", _) => {
            map_watch_event_keys(&result, |key| (!is_smoke_test_key(key)).then(|| key.clone()))
        }
        _ => result,
    })
}

/// Renames the keys in the result of a `watch`, and removes the events for which `rename` returns
/// `None`.
pub(crate) fn map_watch_event_keys(
    result: &Value,
    rename: impl Fn(&Value) -> Option<Value>,
) -> Value {
    let event = |event: &Value| match event.as_list() {
        Some([revision, key, value]) => {
            Some(Value::list([revision.clone(), rename(key)?, value.clone()]))
        }
        _ => Some(event.clone()),
    };
    let message = |message: &Value| {
        let Value::Map(fields) = message else { return Some(message.clone()) };
        let mut kept = Vec::new();
        for (name, value) in fields.iter() {
            let events =
                value.as_list().filter(|it| name.as_text() == Some("events") && !it.is_empty());
            let value = match events.map(|it| it.iter().filter_map(event).collect::<Vec<_>>()) {
                // Drop a watch message whose events were all removed, because it would be mistaken
                // for a progress notification.
                Some(events) if events.is_empty() => return None,
                Some(events) => Value::list(events),
                None => value.clone(),
            };
            kept.push((name.clone(), value));
        }
        Some(Value::map(kept))
    };
    result.as_list().map_or_else(|| result.clone(), |it| Value::list(it.iter().filter_map(message)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_and_events_of_the_smoke_test_are_hidden() {
        let value = |text: &str| serde_json::from_str::<Value>(text).expect(text);
        assert!(matches!(hide_smoke_test_data("dequeue", SMOKE_TEST_MESSAGE), Attempt::Refused(_)));
        assert_eq!(
            hide_smoke_test_data("drain", Value::list([1.into(), SMOKE_TEST_MESSAGE])),
            Attempt::Done(value("[1]"))
        );
        let seen = r#"[{"events":[[1,"rehearsal",7]]},{"events":[[2,"watch-rehearsal",7],[3,"x0",1]]},{"revision":3}]"#;
        let shown = r#"[{"events":[[3,"x0",1]]},{"revision":3}]"#;
        assert_eq!(hide_smoke_test_data("watch", value(seen)), Attempt::Done(value(shown)));
    }
}
