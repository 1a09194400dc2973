//! The echo workload: each response must equal its request.
//!
//! ```json
//! {"process":0,"type":"invoke","f":"echo","value":7}
//! {"process":0,"type":"ok","f":"echo","value":7}
//! ```
//!
//! This is Maelstrom's `echo`, and the first challenge of Gossip Glomers. Maelstrom records the
//! whole reply, so the result may also be a map with the payload under `echo`.

use super::{Property, PropertyTally, describe_operation, succeeded};
use crate::history::operation::History;
use crate::history::value::Value;

pub(super) fn check(history: &History) -> Vec<Property> {
    let mut same = PropertyTally::new("same-echo", true);
    for operation in history.operations().filter(succeeded) {
        same.tested += 1;
        if operation.input_id() == operation.output_id() {
            continue;
        }
        let (sent, reply) = (operation.input(), operation.output());
        let echoed = echo_payload(&reply).unwrap_or(&reply);
        if *echoed != sent {
            same.record_violation(operation.key().as_ref(), || {
                (
                    describe_operation(operation, &format!("sent {sent} and got {echoed} back")),
                    vec![operation.id()],
                )
            });
        }
    }
    vec![same.into_property()]
}

/// Returns the `echo` field of a reply body.
fn echo_payload(reply: &Value) -> Option<&Value> {
    let Value::Map(fields) = reply else { return None };
    fields.iter().find(|(name, _)| name.as_text() == Some("echo")).map(|(_, payload)| payload)
}

#[cfg(test)]
mod tests {
    use super::super::tests::{violated_and_held, violation_message};

    #[test]
    fn response_must_equal_request() {
        let log = |echoed: &str| format!("0 :invoke :echo 7\n0 :ok :echo {echoed}\n");
        assert_eq!(violated_and_held("echo", &log("7")), (vec![], vec!["same-echo"]));
        let message = violation_message("echo", "same-echo", &log("8"));
        assert_eq!(message, "process 0 sent 7 and got 8 back (line 2)");
        assert_eq!(
            violated_and_held("echo", "0 :invoke :echo 7\n0 :info :echo 8\n"),
            (vec![], vec![])
        );
    }
}
