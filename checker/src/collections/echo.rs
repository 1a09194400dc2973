//! Messages that come back as they were sent.
//!
//! ```json
//! {"process":0,"type":"invoke","f":"echo","value":7}
//! {"process":0,"type":"ok","f":"echo","value":7}
//! ```
//!
//! This is Maelstrom's `echo`, and the first challenge of Gossip Glomers.

use super::{Property, Tally, happened, told};
use crate::history::History;

pub(super) fn judge(history: &History) -> Vec<Property> {
    let mut same = Tally::new("same-echo", true);
    for operation in history.operations().filter(happened) {
        same.tested += 1;
        if operation.input_id() != operation.output_id() {
            same.broken(None, || {
                let (sent, came) = (operation.input(), operation.output());
                (told(operation, &format!("sent {sent} and got {came} back")), vec![operation.id()])
            });
        }
    }
    vec![same.finish()]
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
