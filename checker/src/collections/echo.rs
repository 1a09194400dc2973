//! Messages that come back as they were sent.
//!
//! ```json
//! {"process":0,"type":"invoke","f":"echo","value":7}
//! {"process":0,"type":"ok","f":"echo","value":7}
//! ```
//!
//! This is Maelstrom's `echo`, and the first challenge of Gossip Glomers. Maelstrom records the whole reply, so
//! the result may also be a map with the payload under `echo`.

use super::{Property, Tally, happened, told};
use crate::history::{History, Value};

pub(super) fn judge(history: &History) -> Vec<Property> {
    let mut same = Tally::new("same-echo", true);
    for operation in history.operations().filter(happened) {
        same.tested += 1;
        if operation.input_id() == operation.output_id() {
            continue;
        }
        let (sent, reply) = (operation.input(), operation.output());
        let came = payload(&reply).unwrap_or(&reply);
        if *came != sent {
            same.broken(operation.key().as_ref(), || {
                (told(operation, &format!("sent {sent} and got {came} back")), vec![operation.id()])
            });
        }
    }
    vec![same.finish()]
}

/// Returns the `echo` field of a reply body.
fn payload(reply: &Value) -> Option<&Value> {
    let Value::Map(fields) = reply else { return None };
    fields.iter().find(|(name, _)| name.as_text() == Some("echo")).map(|(_, payload)| payload)
}

#[cfg(test)]
mod tests {
    use super::super::tests::{judged, sentence};

    #[test]
    fn what_is_sent_comes_back() {
        let log = |came: &str| format!("0 :invoke :echo 7\n0 :ok :echo {came}\n");
        assert_eq!(judged("echo", &log("7")), (vec![], vec!["same-echo"]));
        let told = sentence("echo", "same-echo", &log("8"));
        assert_eq!(told, "process 0 sent 7 and got 8 back (line 2)");
        assert_eq!(judged("echo", "0 :invoke :echo 7\n0 :info :echo 8\n"), (vec![], vec![]));
    }
}
