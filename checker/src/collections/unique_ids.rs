//! The unique-ids workload: no identifier may be generated twice.
//!
//! ```json
//! {"process":0,"type":"invoke","f":"generate"}
//! {"process":0,"type":"ok","f":"generate","value":"n1-17"}
//! ```
//!
//! This is Jepsen's `unique-ids`, and the second challenge of Gossip Glomers. Each key is a
//! separate generator.

use rustc_hash::FxHashMap;

use super::{Property, PropertyTally, describe_operation, group_by_key, succeeded};
use crate::history::operation::{History, OpId};
use crate::history::value::intern::ValueId;

pub(super) fn check(history: &History) -> Vec<Property> {
    let mut unique = PropertyTally::new("unique", true);
    for (key, operations) in group_by_key(history) {
        let mut owners: FxHashMap<ValueId, OpId> = FxHashMap::default();
        for operation in operations.into_iter().filter(succeeded) {
            // The first identifier has nothing to collide with.
            unique.tested += u64::from(!owners.is_empty());
            let first = *owners.entry(operation.output_id()).or_insert(operation.id());
            if first != operation.id() {
                unique.record_violation(key.as_ref(), || {
                    let earlier = describe_operation(
                        history.operation(first),
                        &format!("got {}", operation.output()),
                    );
                    let got = describe_operation(operation, "got it again");
                    (format!("{earlier}, and {got}"), vec![first, operation.id()])
                });
            }
        }
    }
    vec![unique.into_property()]
}

#[cfg(test)]
mod tests {
    use super::super::tests::{violated_and_held, violation_message};

    #[test]
    fn duplicate_identifier_is_a_violation() {
        let log = |ids: [&str; 3]| -> String {
            let line = |id| format!("0 :invoke :generate nil\n0 :ok :generate {id}\n");
            ids.map(line).concat()
        };
        assert_eq!(
            violated_and_held("unique-ids", &log(["1", "2", "\"2\""])),
            (vec![], vec!["unique"])
        );
        let message = violation_message("unique-ids", "unique", &log(["1", "2", "1"]));
        assert_eq!(message, "process 0 got 1 (line 2), and process 0 got it again (line 6)");
        let unknown = "0 :invoke :generate nil\n0 :info :generate 1\n";
        assert_eq!(violated_and_held("unique-ids", unknown), (vec![], vec![]));
    }
}
