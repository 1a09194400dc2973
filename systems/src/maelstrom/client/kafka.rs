//! The client of Maelstrom's `kafka` workload. It sends messages to logs, and consumes each log
//! from its own offset.
//!
//! | operation | request | result |
//! |---|---|---|
//! | `send` | `send` | the offset and the message |
//! | `assign` | `list_committed_offsets` | the committed offset of each assigned log, where polling resumes |
//! | `poll` | `poll` of all assigned logs | the new messages of each log |
//! | `commit` | `commit_offsets` | the last offset read from each log |
//! | `read` | `poll` of one log, repeated until it returns nothing new | the whole log |

use std::collections::BTreeMap;

use rashomon_checker::history::Value;
use rashomon_harness::operation::{Operation, Outcome};
use serde_json::{Map, Value as Json, json};

use super::exchange::{ClientProtocol, ClientStep};
use crate::maelstrom::protocol::{error_outcome, invalid_response};

/// The error code for a log that does not exist.
const NO_SUCH_KEY: i64 = 20;

/// The state of a `kafka` client.
#[derive(Debug, Default)]
pub(crate) struct KafkaClient {
    /// The next offset to poll in each assigned log.
    next: BTreeMap<Value, i64>,
    /// The last offset read from each log.
    last: BTreeMap<Value, i64>,
    /// The messages that the current `read` has collected.
    collected: Vec<Value>,
}

/// Returns Maelstrom's name for a log, which is a number as a string.
fn log_name(key: &Value) -> String {
    let log_name = key.name();
    log_name.strip_prefix('x').map(str::to_owned).unwrap_or(log_name)
}

fn offsets_json(by_log: &BTreeMap<Value, i64>) -> Json {
    by_log
        .iter()
        .map(|(key, offset)| (log_name(key), Json::from(*offset)))
        .collect::<Map<_, _>>()
        .into()
}

fn offsets_value(by_log: &BTreeMap<Value, i64>) -> Value {
    Value::map(by_log.iter().map(|(key, offset)| (key.clone(), Value::Int(*offset))))
}

impl KafkaClient {
    /// Handles the payload of a successful response.
    fn on_success(&mut self, operation: &Operation, payload: &Json) -> Result<ClientStep, String> {
        if matches!(&*operation.f, "poll" | "read") && !payload.is_object() {
            return Err(", which lacks a map from keys to messages".to_owned());
        }
        let outcome = match (&*operation.f, &operation.key) {
            ("send", _) => {
                let offset = payload.as_i64().ok_or(", which lacks an integer offset")?;
                Value::list([Value::Int(offset), operation.value.clone()])
            }
            ("assign", _) => self.on_assign(operation, payload)?,
            ("commit", _) => offsets_value(&self.last),
            ("read", Some(key)) => return self.on_read_batch(key, payload),
            _ => self.on_poll(payload)?,
        };
        Ok(ClientStep::Complete(Outcome::Ok(outcome)))
    }

    fn on_poll(&mut self, messages: &Json) -> Result<Value, String> {
        let new =
            self.next.keys().map(|key| Ok((key.clone(), offset_message_pairs(messages, key)?)));
        let mut new = new.collect::<Result<Vec<_>, String>>()?;
        new.retain(|(_, messages)| !messages.is_empty());
        for (key, messages) in &new {
            let last = last_offset(messages).unwrap_or(0);
            let next = self.next.entry(key.clone()).or_default();
            *next = last.saturating_add(1).max(*next);
            self.last.insert(key.clone(), last);
        }
        Ok(Value::map(new.into_iter().map(|(key, messages)| (key, Value::list(messages)))))
    }

    /// Handles the next batch of a `read` of a whole log.
    fn on_read_batch(&mut self, key: &Value, messages: &Json) -> Result<ClientStep, String> {
        let messages = offset_message_pairs(messages, key)?;
        let before = last_offset(&self.collected);
        self.collected.extend(messages);
        let last = last_offset(&self.collected);
        // Stop when the last offset does not advance. Otherwise a node that keeps returning the
        // same messages would be polled forever.
        if last <= before {
            return Ok(ClientStep::Complete(Outcome::Ok(Value::list(std::mem::take(
                &mut self.collected,
            )))));
        }
        let next = last.map_or(0, |last| last.saturating_add(1));
        Ok(ClientStep::Send(json!({ "type": "poll", "offsets": { log_name(key): next } })))
    }

    fn on_assign(&mut self, operation: &Operation, committed: &Json) -> Result<Value, String> {
        let committed = committed.as_object().ok_or(", which lacks a map from keys to offsets")?;
        self.next.clear();
        self.last.clear();
        for key in operation.value.as_list().unwrap_or_default() {
            let offset = committed.get(&log_name(key)).map_or(Some(0), Json::as_i64);
            let offset = offset.ok_or(", where an offset is not an integer")?;
            // Some nodes return -1 for a log without a committed offset. Clamp it, because
            // Maelstrom never polls below offset 0.
            self.next.insert(key.clone(), offset.max(0));
        }
        Ok(offsets_value(&self.next))
    }
}

/// Returns the highest offset in `messages`.
fn last_offset(messages: &[Value]) -> Option<i64> {
    messages.iter().filter_map(|pair| pair.as_list()?.first()?.as_int()).max()
}

/// Returns the `[offset, message]` pairs of one log in a poll response.
fn offset_message_pairs(logs: &Json, key: &Value) -> Result<Vec<Value>, String> {
    let Some(messages) = logs.get(log_name(key)).filter(|messages| !messages.is_null()) else {
        return Ok(Vec::new());
    };
    let messages: Value =
        serde_json::from_value(messages.clone()).map_err(|it| format!(", {it}"))?;
    let is_pair = |pair: &Value| matches!(pair.as_list(), Some([Value::Int(_), _]));
    match messages.as_list() {
        Some(messages) if messages.iter().all(is_pair) => Ok(messages.to_vec()),
        _ => Err(", where a log is not a list of [offset, message]".to_owned()),
    }
}

impl ClientProtocol for KafkaClient {
    fn begin(&mut self, operation: &Operation) -> ClientStep {
        let key = operation.key.as_ref().map(log_name);
        ClientStep::Send(match &*operation.f {
            "send" => json!({ "type": "send", "key": key, "msg": operation.value }),
            "assign" => {
                let keys: Vec<String> =
                    operation.value.as_list().into_iter().flatten().map(log_name).collect();
                json!({ "type": "list_committed_offsets", "keys": keys })
            }
            // Maelstrom's clients commit only what they have read, and nodes may rely on that.
            "commit" if self.last.is_empty() => {
                return ClientStep::Complete(Outcome::Ok(Value::map([])));
            }
            "commit" => json!({ "type": "commit_offsets", "offsets": offsets_json(&self.last) }),
            "read" => {
                self.collected.clear();
                json!({ "type": "poll", "offsets": { key.unwrap_or_default(): 0 } })
            }
            _ => json!({ "type": "poll", "offsets": offsets_json(&self.next) }),
        })
    }

    fn on_response(
        &mut self,
        operation: &Operation,
        response: &Json,
    ) -> Result<ClientStep, String> {
        let (request, result) = match &*operation.f {
            "send" => ("send", Some("offset")),
            "assign" => ("list_committed_offsets", Some("offsets")),
            "commit" => ("commit_offsets", None),
            _ => ("poll", Some("msgs")),
        };
        let step = if response["type"] == format!("{request}_ok") {
            self.on_success(operation, result.map_or(&Json::Null, |result| &response[result]))
        } else if request == "poll" && response["code"] == NO_SUCH_KEY {
            self.on_success(operation, &json!({}))
        } else if response["type"] == "error" {
            Ok(ClientStep::Complete(error_outcome(operation, response)))
        } else {
            Err(String::new())
        };
        step.map_err(|problem| invalid_response(request, result, response, &problem))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn json(text: &str) -> Json {
        serde_json::from_str(text).expect(text)
    }

    /// Performs an operation. `script` lists the expected requests and their responses.
    fn perform(
        client: &mut KafkaClient,
        text: &str,
        script: &[(&str, &str)],
    ) -> Result<Outcome, String> {
        let operation = text.parse().expect(text);
        let mut step = client.begin(&operation);
        for (request, response) in script {
            assert_eq!(step, ClientStep::Send(json(request)), "{text}");
            step = client.on_response(&operation, &json(response))?;
        }
        match step {
            ClientStep::Complete(outcome) => Ok(outcome),
            step @ ClientStep::Send(_) => panic!("{text}: {step:?}"),
        }
    }

    #[test]
    fn polls_resume_at_the_last_offset() {
        let client = &mut KafkaClient::default();
        let mut check = |text: &str, script: &[(&str, &str)], result: &str| {
            let value: Value = serde_json::from_str(result).expect(result);
            assert_eq!(perform(client, text, script), Ok(Outcome::Ok(value)), "{text}");
        };
        let send = r#"{"type":"send","key":"1","msg":7}"#;
        check("send x1 7", &[(send, r#"{"type":"send_ok","offset":3}"#)], "[3,7]");
        check("commit", &[], "{}");
        let assign = r#"{"type":"list_committed_offsets","keys":["1","2"]}"#;
        let committed = r#"{"type":"list_committed_offsets_ok","offsets":{"1":3}}"#;
        check("assign x1 x2", &[(assign, committed)], r#"{"x1":3,"x2":0}"#);
        let polls = r#"{"type":"poll","offsets":{"1":3,"2":0}}"#;
        let polled = r#"{"type":"poll_ok","msgs":{"1":[[3,7],[5,8]],"2":null}}"#;
        check("poll", &[(polls, polled)], r#"{"x1":[[3,7],[5,8]]}"#);
        let polls = r#"{"type":"poll","offsets":{"1":6,"2":0}}"#;
        check("poll", &[(polls, r#"{"type":"poll_ok","msgs":{}}"#)], "{}");
        let commit = r#"{"type":"commit_offsets","offsets":{"1":5}}"#;
        check("commit", &[(commit, r#"{"type":"commit_offsets_ok"}"#)], r#"{"x1":5}"#);
    }

    #[test]
    fn a_read_polls_until_nothing_new_is_returned() {
        let polls = |from: u8| format!(r#"{{"type":"poll","offsets":{{"1":{from}}}}}"#);
        let [first, second, third] = [0, 4, 6].map(polls);
        let poll_ok = |rest: &str| format!(r#"{{"type":"poll_ok","msgs":{{"1":{rest}}}}}"#);
        let (some, more, none) = (poll_ok("[[0,1],[3,2]]"), poll_ok("[[5,3]]"), poll_ok("[]"));
        let whole = [(&*first, &*some), (&second, &more), (&third, &none)];
        let value = serde_json::from_str("[[0,1],[3,2],[5,3]]").expect("a log");
        let client = &mut KafkaClient::default();
        assert_eq!(perform(client, "read x1", &whole), Ok(Outcome::Ok(value)));
        // The read also ends if the log was never written, or if the node repeats its response.
        let unknown = [(&*first, r#"{"type":"error","code":20,"text":"no such log"}"#)];
        assert_eq!(perform(client, "read x1", &unknown), Ok(Outcome::Ok(Value::list([]))));
        let again = perform(client, "read x1", &[(&first, &some), (&second, &some)]);
        assert!(matches!(again, Ok(Outcome::Ok(log)) if log.as_list().map(<[_]>::len) == Some(4)));
    }

    #[test]
    fn invalid_responses_are_described() {
        for (text, response, why) in [
            (
                "send x1 7",
                r#"{"type":"send_ok"}"#,
                "lacks an integer offset; expected type \"send_ok\"",
            ),
            ("poll", r#"{"type":"poll_ok"}"#, "lacks a map from keys to messages"),
            (
                "read x1",
                r#"{"type":"poll_ok","msgs":{"1":[5]}}"#,
                "not a list of [offset, message]",
            ),
            (
                "assign x1",
                r#"{"type":"assign_ok"}"#,
                "\"list_committed_offsets_ok\" with \"offsets\"",
            ),
        ] {
            let client = &mut KafkaClient::default();
            let operation = text.parse().expect(text);
            client.begin(&operation);
            let message = client.on_response(&operation, &json(response)).expect_err(response);
            assert!(message.contains(why), "{message}");
        }
        let rejection = json(r#"{"type":"error","code":30,"text":"busy"}"#);
        let send = "send x1 7".parse().expect("a send");
        let step = KafkaClient::default().on_response(&send, &rejection);
        assert_eq!(step, Ok(ClientStep::Complete(Outcome::Fail("error 30: busy".into()))));
    }
}
