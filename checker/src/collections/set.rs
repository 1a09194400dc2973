//! The set-full workload: checks each element of a set for being lost, stale or never added.
//!
//! ```json
//! {"process":0,"type":"invoke","f":"add","value":7}
//! {"process":0,"type":"ok","f":"add","value":7}
//! {"process":1,"type":"invoke","f":"read"}
//! {"process":1,"type":"ok","f":"read","value":[3,7]}
//! ```
//!
//! An element is *known* once its `add` is acknowledged or a read returns it. It is *lost* if a
//! read invoked after that lacks it and no later read contains it. It is *stale* if such a read
//! lacks it but a later read contains it. These are the definitions of Jepsen's `set-full`.
//! Maelstrom's `broadcast` counts as an `add`.

use indexmap::IndexMap;
use rustc_hash::{FxBuildHasher, FxHashMap};

use super::{
    CollectionError, Property, PropertyTally, describe_operation, group_by_key, invalid_operation,
    succeeded,
};
use crate::history::operation::{History, Operation, Outcome};
use crate::history::value::intern::ValueId;

/// The operations that determine whether one set element is present, stale, lost or was never
/// added.
#[derive(Clone, Copy, Debug)]
struct ElementStatus<'h> {
    /// The earliest-invoked `add` of the element that did not fail.
    added: Option<Operation<'h>>,
    /// The earliest-completing operation that proves that the element is in the set: an
    /// acknowledged `add`, or a read that returned it.
    known: Option<Operation<'h>>,
    /// The last-invoked read that contains the element.
    present: Option<Operation<'h>>,
    /// The last-invoked read that lacks the element.
    absent: Option<Operation<'h>>,
}

type StatusByElement<'h> = IndexMap<ValueId, ElementStatus<'h>, FxBuildHasher>;

pub(super) fn check(
    history: &History,
    linearizable: bool,
) -> Result<Vec<Property>, CollectionError> {
    let mut lost = PropertyTally::new("no-lost-elements", true);
    let mut unexpected = PropertyTally::new("no-elements-from-nowhere", true);
    let mut duplicates = PropertyTally::new("no-duplicates", true);
    let mut stale = PropertyTally::new("no-stale-reads", linearizable);
    for (key, operations) in group_by_key(history) {
        let key = key.as_ref();
        let mut reads = Vec::new();
        for read in operations.iter().filter(|it| it.f() == "read" && succeeded(it)) {
            reads.push((*read, returned_elements(history, *read)?));
        }
        crate::common::sort::by_key(&mut reads, |(read, _)| read.call());
        for (read, elements) in &reads {
            duplicates.tested += 1;
            if let Some(element) = find_duplicate(elements) {
                let element = history.values().get(element);
                duplicates.record_violation(key, || {
                    (describe_operation(*read, &format!("read {element} twice")), vec![read.id()])
                });
            }
        }
        let added = operations.iter().find(|it| is_add(it) && succeeded(it));
        if let Some((key, add)) = key.zip(added).filter(|_| reads.is_empty()) {
            let add = describe_operation(*add, &format!("added {}", add.input()));
            let key = crate::history::key_name(key);
            lost.unknown.get_or_insert(format!("key {key}: {add}, but the set was never read"));
        }
        for (id, element) in track_elements(&operations, &reads) {
            let name = || history.values().get(id);
            let Some(known) = element.known else { continue };
            let Some(added) = element.added else {
                unexpected.record_violation(key, || {
                    let what = format!("read {}, which was never added", name());
                    (describe_operation(known, &what), vec![known.id()])
                });
                continue;
            };
            if known.ret() < added.call() {
                unexpected.record_violation(key, || {
                    let read = describe_operation(known, &format!("read {}", name()));
                    let (client, place) = (added.client(), added.call_place());
                    let sentence = format!("{read} before {client} began to add it ({place})");
                    (sentence, vec![known.id(), added.id()])
                });
            }
            unexpected.tested += u64::from(element.present.is_some());
            let missed = element.absent.filter(|read| known.ret() < read.call());
            let seen_since = |read: Operation<'_>| {
                element.present.is_some_and(|present| read.call() < present.call())
            };
            let last = reads.last().map(|(read, _)| *read);
            let is_tested = last.is_some_and(|last| known.ret() < last.call());
            lost.tested += u64::from(is_tested);
            stale.tested += u64::from(is_tested);
            let Some(missed) = missed else { continue };
            let tally = if seen_since(missed) { &mut stale } else { &mut lost };
            tally.record_violation(key, || {
                let action = if is_add(&known) { "added" } else { "had read" };
                let before = describe_operation(known, &format!("{action} {}", name()));
                (
                    format!(
                        "{before}, but {}",
                        describe_operation(missed, "did not find it in the set")
                    ),
                    vec![known.id(), missed.id()],
                )
            });
        }
    }
    Ok(vec![
        lost.into_property(),
        unexpected.into_property(),
        duplicates.into_property(),
        stale.into_property(),
    ])
}

fn is_add(operation: &Operation<'_>) -> bool {
    matches!(operation.f(), "add" | "broadcast")
}

fn returned_elements<'h>(
    history: &'h History,
    read: Operation<'h>,
) -> Result<&'h [ValueId], CollectionError> {
    match read.output_id() {
        // A read of a set that was never written returns `nil`.
        ValueId::NIL => Ok(&[]),
        output => history.values().items(output).ok_or_else(|| {
            invalid_operation(
                read,
                format!(
                    "a read must return a list of elements, but the value is {}",
                    read.output()
                ),
            )
        }),
    }
}

fn find_duplicate(elements: &[ValueId]) -> Option<ValueId> {
    let mut sorted = elements.to_vec();
    sorted.sort_unstable();
    sorted.windows(2).find(|pair| pair[0] == pair[1]).map(|pair| pair[0])
}

/// Returns, for every element, the adds and reads that determine whether it was lost or stale.
/// `reads` must be in invocation order.
fn track_elements<'h>(
    operations: &[Operation<'h>],
    reads: &[(Operation<'h>, &[ValueId])],
) -> StatusByElement<'h> {
    let mut elements = StatusByElement::default();
    let unknown = ElementStatus { added: None, known: None, present: None, absent: None };
    let earlier = |known: &mut Option<Operation<'h>>, operation: Operation<'h>| {
        if known.is_none_or(|known| operation.ret() < known.ret()) {
            *known = Some(operation);
        }
    };
    for add in operations.iter().filter(|it| is_add(it) && it.outcome() != Outcome::Fail) {
        let element = elements.entry(add.input_id()).or_insert(unknown);
        if element.added.is_none_or(|first| add.call() < first.call()) {
            element.added = Some(*add);
        }
        if succeeded(add) {
            earlier(&mut element.known, *add);
        }
    }
    for (read, present) in reads {
        for id in *present {
            let element = elements.entry(*id).or_insert(unknown);
            earlier(&mut element.known, *read);
            element.present = Some(*read);
        }
    }
    // Find the last read that lacks each element: scan the reads backwards, and stop tracking an
    // element once a read lacks it. This keeps the work linear in the total size of the reads.
    let mut remaining: Vec<usize> = (0..elements.len()).collect();
    let mut seen: FxHashMap<ValueId, usize> = FxHashMap::default();
    for (number, (read, present)) in reads.iter().enumerate().rev() {
        seen.extend(present.iter().map(|id| (*id, number)));
        remaining.retain(|&position| {
            let (id, element) = elements.get_index_mut(position).expect("the position is in range");
            let is_present = seen.get(id) == Some(&number);
            if !is_present {
                element.absent = Some(*read);
            }
            is_present
        });
    }
    elements
}

#[cfg(test)]
mod tests {
    use super::super::tests::{check_properties, violated_and_held, violation_message};

    const LOST: &str = "no-lost-elements";
    const STALE: &str = "no-stale-reads";

    fn history_text(steps: &[&str]) -> String {
        let step = |step: &&str| match step.strip_prefix("add ") {
            Some(element) => format!("0 :invoke :add {element}\n0 :ok :add {element}\n"),
            None => format!("1 :invoke :read nil\n1 :ok :read {step}\n"),
        };
        steps.iter().map(step).collect()
    }

    #[test]
    fn acknowledged_element_must_not_be_lost() {
        let good = history_text(&["nil", "add 1", "add 2", "[1 2]", "add 3", "[3 2 1]"]);
        let (violated, held) = violated_and_held("set-full(linearizable)", &good);
        assert_eq!((violated, held.len()), (vec![], 4));
        let lost = history_text(&["add 1", "add 2", "[1 2]", "[2]", "[2]"]);
        assert_eq!(violated_and_held("set-full", &lost).0, [LOST]);
        let message = violation_message("set-full", LOST, &lost);
        assert_eq!(
            message,
            "process 0 added 1 (line 2), but process 1 did not find it in the set (line 10)"
        );
    }

    #[test]
    fn element_that_appears_late_is_stale_not_lost() {
        let late = history_text(&["add 1", "[]", "[1]"]);
        assert_eq!(violated_and_held("set-full", &late).0, [STALE]);
        assert!(
            check_properties("set-full", &late)
                .iter()
                .all(|it| it.name != STALE || !it.is_required)
        );
        assert!(check_properties("set-full(linearizable)", &late).iter().all(|it| it.is_required));
    }

    /// A read invoked before the `add` completed may miss the element, and a failed or
    /// indeterminate `add` need not be visible.
    #[test]
    fn element_is_lost_only_if_acknowledged_or_read_before() {
        let concurrent = "0 :invoke :add 1\n1 :invoke :read nil\n0 :ok :add 1\n1 :ok :read []\n";
        assert_eq!(violated_and_held("set-full", concurrent).0, [""; 0]);
        let indeterminate =
            "0 :invoke :add 1\n0 :info :add 1\n1 :invoke :read nil\n1 :ok :read []\n";
        assert_eq!(violated_and_held("set-full", indeterminate).0, [""; 0]);
        let shown =
            history_text(&["[1]", "[]"]).replacen("1 :invoke", "2 :invoke :add 1\n1 :invoke", 1);
        assert_eq!(violated_and_held("set-full", &shown).0, [LOST]);
    }

    #[test]
    fn duplicate_and_unexpected_elements_are_detected() {
        assert_eq!(
            violated_and_held("set-full", &history_text(&["add 1", "[1 1]"])).0,
            ["no-duplicates"]
        );
        assert_eq!(
            violated_and_held("set-full", &history_text(&["add 1", "[1 7]"])).0,
            ["no-elements-from-nowhere"]
        );
        let failed = "0 :invoke :add 1\n0 :fail :add 1\n".to_owned() + &history_text(&["[1]"]);
        assert_eq!(violated_and_held("set-full", &failed).0, ["no-elements-from-nowhere"]);
    }
}
