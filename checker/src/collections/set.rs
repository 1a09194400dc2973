//! A set that is read as a whole, element by element: which were lost, came late, or came from nowhere.
//!
//! ```json
//! {"process":0,"type":"invoke","f":"add","value":7}
//! {"process":0,"type":"ok","f":"add","value":7}
//! {"process":1,"type":"invoke","f":"read"}
//! {"process":1,"type":"ok","f":"read","value":[3,7]}
//! ```
//!
//! An element is known once its `add` was acknowledged or a read has shown it. It is *lost* if a read
//! that began later misses it and no read after that one has it, and *stale* if one missed it and a
//! later one has it. The definitions are those of Jepsen's `set-full`. Maelstrom's `broadcast` is an `add`.

use indexmap::IndexMap;
use rustc_hash::{FxBuildHasher, FxHashMap};

use super::{CollectionError, Property, Tally, by_key, happened, told, wrong};
use crate::history::{History, Operation, Outcome, ValueId};

/// What is known of an element.
#[derive(Clone, Copy, Debug)]
struct Element<'h> {
    /// The attempt to add it that began first, of those that did not fail.
    added: Option<Operation<'h>>,
    /// The operation that first showed that it is there.
    known: Option<Operation<'h>>,
    /// The read that began last of those that have it.
    present: Option<Operation<'h>>,
    /// The read that began last of those that miss it.
    absent: Option<Operation<'h>>,
}

type Elements<'h> = IndexMap<ValueId, Element<'h>, FxBuildHasher>;

pub(super) fn judge(
    history: &History,
    linearizable: bool,
) -> Result<Vec<Property>, CollectionError> {
    let mut lost = Tally::new("no-lost-elements", true);
    let mut nowhere = Tally::new("no-elements-from-nowhere", true);
    let mut twice = Tally::new("no-duplicates", true);
    let mut stale = Tally::new("no-stale-reads", linearizable);
    for (key, operations) in by_key(history) {
        let key = key.as_ref();
        let mut reads = Vec::new();
        for read in operations.iter().filter(|it| it.f() == "read" && happened(it)) {
            reads.push((*read, elements(history, *read)?));
        }
        crate::sort::by_key(&mut reads, |(read, _)| read.call());
        for (read, elements) in &reads {
            twice.tested += 1;
            if let Some(element) = doubled(elements) {
                let element = history.values().get(element);
                twice.broken(key, || {
                    (told(*read, &format!("read {element} twice")), vec![read.id()])
                });
            }
        }
        for (id, element) in follow(&operations, &reads) {
            let name = || history.values().get(id);
            let Some(known) = element.known else { continue };
            let Some(added) = element.added else {
                nowhere.broken(key, || {
                    let what = format!("read {}, which nobody added", name());
                    (told(known, &what), vec![known.id()])
                });
                continue;
            };
            if known.ret() < added.call() {
                nowhere.broken(key, || {
                    let read = told(known, &format!("read {}", name()));
                    let (client, place) = (added.client(), added.call_place());
                    let sentence = format!("{read} before {client} began to add it ({place})");
                    (sentence, vec![known.id(), added.id()])
                });
            }
            nowhere.tested += u64::from(element.present.is_some());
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
            tally.broken(key, || {
                let did = if is_add(&known) { "added" } else { "had read" };
                let before = told(known, &format!("{did} {}", name()));
                (
                    format!("{before}, but {}", told(missed, "did not read it")),
                    vec![known.id(), missed.id()],
                )
            });
        }
    }
    Ok(vec![lost.finish(), nowhere.finish(), twice.finish(), stale.finish()])
}

fn is_add(operation: &Operation<'_>) -> bool {
    matches!(operation.f(), "add" | "broadcast")
}

fn elements<'h>(
    history: &'h History,
    read: Operation<'h>,
) -> Result<&'h [ValueId], CollectionError> {
    match read.output_id() {
        // A set that nobody touched.
        ValueId::NIL => Ok(&[]),
        answer => history.values().items(answer).ok_or_else(|| {
            wrong(
                read,
                format!("a read needs a list of all elements, but the value is {}", read.output()),
            )
        }),
    }
}

fn doubled(elements: &[ValueId]) -> Option<ValueId> {
    let mut sorted = elements.to_vec();
    sorted.sort_unstable();
    sorted.windows(2).find(|pair| pair[0] == pair[1]).map(|pair| pair[0])
}

/// What became of every element; the reads are in the order in which they began.
fn follow<'h>(operations: &[Operation<'h>], reads: &[(Operation<'h>, &[ValueId])]) -> Elements<'h> {
    let mut elements = Elements::default();
    let unknown = Element { added: None, known: None, present: None, absent: None };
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
        if happened(add) {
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
    // From the last read back: an element is looked for only until one misses it, so that all this takes
    // no longer than reading what was read.
    let mut sought: Vec<usize> = (0..elements.len()).collect();
    let mut seen: FxHashMap<ValueId, usize> = FxHashMap::default();
    for (number, (read, present)) in reads.iter().enumerate().rev() {
        seen.extend(present.iter().map(|id| (*id, number)));
        sought.retain(|&position| {
            let (id, element) = elements.get_index_mut(position).expect("a position");
            let is_there = seen.get(id) == Some(&number);
            if !is_there {
                element.absent = Some(*read);
            }
            is_there
        });
    }
    elements
}

#[cfg(test)]
mod tests {
    use super::super::tests::{judged, properties, sentence};

    const LOST: &str = "no-lost-elements";
    const STALE: &str = "no-stale-reads";

    fn log(steps: &[&str]) -> String {
        let step = |step: &&str| match step.strip_prefix("add ") {
            Some(element) => format!("0 :invoke :add {element}\n0 :ok :add {element}\n"),
            None => format!("1 :invoke :read nil\n1 :ok :read {step}\n"),
        };
        steps.iter().map(step).collect()
    }

    #[test]
    fn what_was_added_stays() {
        let good = log(&["nil", "add 1", "add 2", "[1 2]", "add 3", "[3 2 1]"]);
        let (broken, held) = judged("set-full(linearizable)", &good);
        assert_eq!((broken, held.len()), (vec![], 4));
        let lost = log(&["add 1", "add 2", "[1 2]", "[2]", "[2]"]);
        assert_eq!(judged("set-full", &lost).0, [LOST]);
        let told = sentence("set-full", LOST, &lost);
        assert_eq!(told, "process 0 added 1 (line 2), but process 1 did not read it (line 10)");
    }

    #[test]
    fn an_element_that_comes_late_is_stale_and_not_lost() {
        let late = log(&["add 1", "[]", "[1]"]);
        assert_eq!(judged("set-full", &late).0, [STALE]);
        assert!(properties("set-full", &late).iter().all(|it| it.name != STALE || !it.is_required));
        assert!(properties("set-full(linearizable)", &late).iter().all(|it| it.is_required));
    }

    /// A read that began before the end of the `add` may miss it, and what failed or was never
    /// acknowledged need not be there.
    #[test]
    fn only_what_is_known_can_be_lost() {
        let beside = "0 :invoke :add 1\n1 :invoke :read nil\n0 :ok :add 1\n1 :ok :read []\n";
        assert_eq!(judged("set-full", beside).0, [""; 0]);
        let unsure = "0 :invoke :add 1\n0 :info :add 1\n1 :invoke :read nil\n1 :ok :read []\n";
        assert_eq!(judged("set-full", unsure).0, [""; 0]);
        let shown = log(&["[1]", "[]"]).replacen("1 :invoke", "2 :invoke :add 1\n1 :invoke", 1);
        assert_eq!(judged("set-full", &shown).0, [LOST]);
    }

    #[test]
    fn elements_come_once_and_from_somewhere() {
        assert_eq!(judged("set-full", &log(&["add 1", "[1 1]"])).0, ["no-duplicates"]);
        assert_eq!(judged("set-full", &log(&["add 1", "[1 7]"])).0, ["no-elements-from-nowhere"]);
        let failed = "0 :invoke :add 1\n0 :fail :add 1\n".to_owned() + &log(&["[1]"]);
        assert_eq!(judged("set-full", &failed).0, ["no-elements-from-nowhere"]);
    }
}
