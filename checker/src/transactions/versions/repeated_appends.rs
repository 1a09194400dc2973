//! Matches the occurrences of a repeated list element with the appends of that element.
//!
//! Each append gets a datum of its own, so a history with one matching is an ordinary history. It
//! starts with the matching that the recorded times suggest. A level holds if it does for some
//! matching. It is violated if it is for all of them, or for the history without the repeated
//! elements: removing elements from all appends and reads only removes dependencies.
//!
//! Read uncommitted is undecided if a future read depends on the matching, or if a violation
//! depends on the repeated elements of a list in which an aborted append repeats one.

use rustc_hash::{FxHashMap, FxHashSet};

use super::write_index::WriteIndex;
use crate::history::operation::Outcome;
use crate::history::value::Value;
use crate::transactions::input::history::{Datum, History, NEVER, OpKind};

/// An element that was appended to a list more than once.
#[derive(Clone, Debug)]
pub(crate) struct RepeatedElement {
    pub(crate) key: u32,
    /// The datum of each append. The first ones are matched with `positions`, in order.
    appends: Vec<Datum>,
    /// The positions of the element in the longest list that was read.
    pub(crate) positions: Vec<usize>,
}

/// An append of a repeated element.
#[derive(Clone, Copy)]
struct Append {
    txn: u32,
    datum: Datum,
}

/// The appends of each key and repeated element, in order of completion.
type Appends = FxHashMap<(u32, Datum), Vec<Append>>;

/// Gives a datum of its own to each append of the `repeated` keys and elements, and rewrites the
/// lists that were read with the likeliest matching.
pub(crate) fn match_with_reads(history: &mut History, repeated: &FxHashSet<(u32, Datum)>) {
    let mut appends = Appends::default();
    let mut elements = Vec::new();
    for txn in 0..history.len() as u32 {
        let record = history.txns[txn as usize];
        for position in (record.first as usize..).take(history.ops_of(txn).len()) {
            let op = history.ops[position];
            let may_appear = op.kind == OpKind::Append && record.outcome != Outcome::Fail;
            if may_appear && repeated.contains(&(op.key, op.datum)) {
                let value = history.data.value(op.datum);
                let datum = history.data.intern_with_new_id(&value);
                history.ops[position].datum = datum;
                appends.entry((op.key, op.datum)).or_default().push(Append { txn, datum });
                elements.push((op.key, op.datum));
            }
        }
    }
    if elements.is_empty() {
        return;
    }
    elements.sort_unstable();
    elements.dedup();
    history.written = WriteIndex::new(history);
    for appends in appends.values_mut() {
        appends.sort_by_key(|append| history.txns[append.txn as usize].ret);
    }
    rewrite_divergent_lists(history, &appends);
    let deadlines = deadlines_of_lengths(history);
    for of_key in elements.chunk_by(|one, other| one.0 == other.0) {
        let key = of_key[0].0;
        let read = history.lists[key as usize].elements.clone();
        let matched = likeliest_matching(history, key, &appends, &deadlines[key as usize]);
        for element in of_key {
            let all = Vec::from_iter(appends[element].iter().map(|append| append.datum));
            let positions = (0..read.len()).filter(|position| read[*position] == element.1);
            // An element that occurs more often than it was appended is a duplicate in any case.
            let positions = Vec::from_iter(positions.take(all.len()));
            let used = positions.iter().map(|position| matched[*position]);
            let is_used = FxHashSet::from_iter(used.clone());
            let appends = used.chain(all.into_iter().filter(|datum| !is_used.contains(datum)));
            history.repeated_elements.push(RepeatedElement {
                key,
                appends: appends.collect(),
                positions,
            });
        }
        history.lists[key as usize].elements = matched;
    }
}

/// Rewrites the reads that violate read committed for every matching. Each ends with the reader's
/// own appends if it can, and has the appends of other transactions before them.
fn rewrite_divergent_lists(history: &mut History, appends: &Appends) {
    for txn in 0..history.len() as u32 {
        let ops = history.ops_of(txn).to_vec();
        for (position, op) in
            ops.iter().enumerate().filter(|(_, op)| op.kind == OpKind::ReadDivergent)
        {
            let own = ops[..position]
                .iter()
                .filter(|own| own.key == op.key && own.kind == OpKind::Append);
            let mut own = own.rev().map(|own| own.datum);
            let list = &mut history.divergent_lists[op.datum as usize];
            for (element, own) in list.iter_mut().rev().zip(&mut own) {
                if history.data.value(own) == history.data.value(*element) {
                    *element = own;
                }
            }
            let mut counts: FxHashMap<Datum, usize> = FxHashMap::default();
            for element in list.iter_mut() {
                let Some(appends) = appends.get(&(op.key, *element)) else { continue };
                let count = counts.entry(*element).or_default();
                let other = appends.iter().filter(|append| append.txn != txn).nth(*count);
                *element = other.unwrap_or(&appends[0]).datum;
                *count += 1;
            }
        }
    }
}

/// Returns, for each key and length, the first completion of a read of at least that length.
fn deadlines_of_lengths(history: &History) -> Vec<Vec<u32>> {
    let mut deadlines =
        Vec::from_iter(history.lists.iter().map(|list| vec![NEVER; list.elements.len() + 1]));
    for (txn, record) in (0..).zip(&history.txns) {
        for op in history.ops_of(txn).iter().filter(|op| op.kind == OpKind::ReadList) {
            let deadline = &mut deadlines[op.key as usize][op.datum as usize];
            *deadline = record.ret.min(*deadline);
        }
    }
    for deadlines in &mut deadlines {
        for length in (1..deadlines.len()).rev() {
            deadlines[length - 1] = deadlines[length - 1].min(deadlines[length]);
        }
    }
    deadlines
}

/// Returns the longest list of `key`, with each repeated element replaced by one of its appends:
/// if possible, the first to complete of those that fit the neighbouring elements and the times.
fn likeliest_matching(
    history: &History,
    key: u32,
    appends: &Appends,
    deadlines: &[u32],
) -> Vec<Datum> {
    let mut list = history.lists[key as usize].elements.clone();
    let mut used = FxHashSet::default();
    for position in 0..list.len() {
        let Some(appends) = appends.get(&(key, list[position])) else { continue };
        let fits = |append: &&Append| {
            let ops =
                history.ops_of(append.txn).iter().filter(|op| op.key == key && op.kind.is_write());
            let own = Vec::from_iter(ops.map(|op| op.datum));
            let (earlier, later) =
                own.split_at(own.iter().take_while(|own| **own != append.datum).count());
            let is_equal = |(own, read): (&Datum, &Datum)| {
                history.data.value(*own) == history.data.value(*read)
            };
            list[..position].ends_with(earlier) && later.iter().zip(&list[position..]).all(is_equal)
        };
        let previous = position.checked_sub(1).and_then(|at| history.written.find(key, list[at]));
        let previous = previous.map(|write| history.written.of_key(key)[write as usize]);
        let continued = previous.filter(|write| !write.is_final_write()).map(|write| write.txn);
        let is_timely = |append: &&Append| match continued {
            Some(txn) => append.txn == txn,
            None => history.txns[append.txn as usize].call <= deadlines[position + 1],
        };
        let unused = || appends.iter().filter(|append| !used.contains(&append.datum));
        let append = unused().filter(is_timely).find(fits).or_else(|| unused().find(fits));
        list[position] = append.or_else(|| unused().next()).unwrap_or(&appends[0]).datum;
        used.insert(list[position]);
    }
    list
}

impl History {
    /// Returns the number of ways to match the repeated elements, or `usize::MAX` if it is higher.
    pub(crate) fn matching_count(&self) -> usize {
        let choices = self.repeated_elements.iter().flat_map(|element| {
            (0..element.positions.len()).map(|matched| element.appends.len() - matched)
        });
        choices.fold(1, usize::saturating_mul)
    }

    /// Returns whether a read has more copies of an element than other transactions appended, apart
    /// from the reader's earlier appends.
    pub(crate) fn has_certain_future_read(&self) -> bool {
        let has_too_many = |txn: u32, length: usize, element: &RepeatedElement| {
            let writes = self.written.of_key(element.key);
            let is_own = |datum: &&Datum| {
                let write = self.written.find(element.key, **datum);
                write.is_some_and(|write| writes[write as usize].txn == txn)
            };
            let others = element.appends.len() - element.appends.iter().filter(is_own).count();
            element.positions.partition_point(|position| *position < length) > others
        };
        (0..self.len() as u32).any(|txn| {
            self.ops_of(txn).iter().filter(|op| op.kind == OpKind::ReadList).any(|read| {
                let mut of_key = self.repeated_elements.iter().filter(|it| it.key == read.key);
                of_key.any(|element| has_too_many(txn, read.datum as usize, element))
            })
        })
    }

    /// Returns the history without the repeated elements of each list in which an aborted append
    /// repeats one, or `None` if there is no such list. No matching uses an aborted append, although
    /// a dirty read may have seen it.
    pub(crate) fn without_aborted_repeats(&self) -> Option<History> {
        let mut appends: FxHashMap<(u32, Value), Vec<Append>> = FxHashMap::default();
        for txn in 0..self.len() as u32 {
            for op in self.ops_of(txn).iter().filter(|op| op.kind == OpKind::Append) {
                let of_element = appends.entry((op.key, self.data.value(op.datum))).or_default();
                of_element.push(Append { txn, datum: op.datum });
            }
        }
        let has_aborted = |append: &Append| self.txns[append.txn as usize].outcome == Outcome::Fail;
        appends.retain(|_, appends| appends.len() > 1 && appends.iter().any(has_aborted));
        if appends.is_empty() {
            return None;
        }
        let keys = FxHashSet::from_iter(appends.keys().map(|(key, _)| *key));
        let mut history = self.clone();
        let is_kept = |element: &mut RepeatedElement| !keys.contains(&element.key);
        let kept = Vec::from_iter(history.repeated_elements.extract_if(.., is_kept));
        history.repeated_elements.extend(appends.into_iter().map(|((key, _), appends)| {
            let appends = appends.iter().map(|append| append.datum).collect();
            RepeatedElement { key, appends, positions: Vec::new() }
        }));
        Some(History { repeated_elements: kept, ..history.without_repeated_elements() })
    }

    /// Returns the history with the matching `number`. Its own matching has the number 0.
    pub(crate) fn with_matching(&self, mut number: usize) -> History {
        let mut history = self.clone();
        for mut element in std::mem::take(&mut history.repeated_elements) {
            for position in element.positions {
                let choices = element.appends.len();
                history.lists[element.key as usize].elements[position] =
                    element.appends.remove(number % choices);
                number /= choices;
            }
        }
        history
    }

    /// Returns the history without the repeated elements, in both appends and reads. If the reads of
    /// such a list diverge, none of them shows its order, so all are left out.
    pub(crate) fn without_repeated_elements(&self) -> History {
        let mut history = self.clone();
        let repeated = std::mem::take(&mut history.repeated_elements);
        let removed = FxHashSet::from_iter(
            repeated
                .iter()
                .flat_map(|element| element.appends.iter().map(|datum| (element.key, *datum))),
        );
        // For each key with such elements, the new length of each prefix of its list.
        let mut lengths: FxHashMap<u32, Vec<Datum>> = FxHashMap::default();
        let divergent = self.ops.iter().filter(|op| op.kind == OpKind::ReadDivergent);
        let divergent = FxHashSet::from_iter(divergent.map(|op| op.key));
        for key in repeated.iter().map(|element| element.key) {
            lengths.entry(key).or_insert_with(|| {
                let list = &mut history.lists[key as usize].elements;
                if divergent.contains(&key) {
                    list.clear();
                }
                let mut lengths = vec![0];
                for (length, element) in list.iter().enumerate() {
                    lengths
                        .push(lengths[length] + Datum::from(!removed.contains(&(key, *element))));
                }
                list.retain(|element| !removed.contains(&(key, *element)));
                lengths
            });
        }
        for op in &mut history.ops {
            let Some(lengths) = lengths.get(&op.key) else { continue };
            match op.kind {
                OpKind::Append if removed.contains(&(op.key, op.datum)) => {
                    op.kind = OpKind::ReadUnknown;
                }
                OpKind::ReadDivergent | OpKind::ReadList if divergent.contains(&op.key) => {
                    op.kind = OpKind::ReadUnknown;
                }
                OpKind::ReadList => op.datum = lengths[op.datum as usize],
                _ => {}
            }
        }
        history.written = WriteIndex::new(&history);
        history
    }
}
