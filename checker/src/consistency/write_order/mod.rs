//! The eventual and session guarantees of a register, which all follow from one definition.
//!
//! A convergent store puts the writes to a key in one total order, which clients cannot observe
//! directly (Burckhardt 2014, section 4.3: *arbitration*). An *observation* is a read, or the
//! condition of a compare-and-set that took effect. Its *source* is the initial state, or a write
//! of the observed value that took effect and was invoked before the observation completed.
//!
//! **A key satisfies a set of guarantees if there are one source for each observation and one order
//! of the writes such that:**
//!
//! | for | the order must have |
//! |---|---|
//! | every set | the initial state first, a compare-and-set after its source, and the pairs that the [`Clocks`] order |
//! | `read-your-writes` | no source before an earlier acknowledged write of the observer's session |
//! | `monotonic-reads` | no source before that of an earlier observation of the same session |
//! | `monotonic-writes` | each write after the earlier acknowledged writes of its session |
//! | `writes-follow-reads` | each write after the sources of its session's earlier observations |
//! | `no-lost-writes` | no acknowledged write of a value after the source of the newest final read |
//! | `no-resurrection` | no acknowledged delete after that source |
//!
//! `no-values-from-nowhere` is the empty set, without clocks. A guarantee's own result is that of
//! the set that has only it. The exceptions are the two guarantees that only order writes, which no
//! read could contradict: they take the order from the final value instead of from the clocks.
//!
//! | module | contents |
//! |---|---|
//! | `register` | the observations and sessions of a key |
//! | `constraints` | the table above as a graph, and its cycles |
//! | `construction` | an attempt to build an order if sources are ambiguous |
//! | `search` | the search over ambiguous sources, which decides a claim |
//! | `describe` | the message and the operations of a violation |

mod constraints;
mod construction;
mod describe;
mod register;
mod search;

use super::check::ResultAccumulator;
use super::clocks::Clocks;
use super::guarantee::Guarantee;
use super::guarantee::Guarantee::{
    MonotonicReads, MonotonicWrites, NoLostWrites, NoResurrection, ReadYourWrites,
    WritesFollowReads,
};
use super::objects::{DataType, Object, ObjectsByKey, Write};
use super::result::{GuaranteeResult, Violation};
use crate::model::budget::Budget;
use register::Register;
use search::{Decision, Refutation, decide};

/// The guarantees that constrain the order of the writes.
pub(crate) const GUARANTEES: [Guarantee; 6] = [
    NoLostWrites,
    NoResurrection,
    ReadYourWrites,
    MonotonicReads,
    MonotonicWrites,
    WritesFollowReads,
];

/// What a check assumes about the order of the writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Assumption {
    pub(crate) clocks: Clocks,
    /// Whether a session that observes a value which it had itself overwritten has gone back to an
    /// older value, whatever the clocks.
    pub(crate) own_writes_overwrite: bool,
}

impl From<Clocks> for Assumption {
    fn from(clocks: Clocks) -> Self {
        Assumption { clocks, own_writes_overwrite: false }
    }
}

/// A set of guarantees that one order of the writes must satisfy.
#[derive(Clone, Copy, Debug)]
struct Claim<'a> {
    guarantees: &'a [Guarantee],
    assumption: Assumption,
    /// Whether the conditions of compare-and-sets count as observations.
    uses_cas: bool,
}

impl<'a> Claim<'a> {
    fn new(guarantees: &'a [Guarantee], assumption: Assumption) -> Self {
        Claim { guarantees, assumption, uses_cas: true }
    }

    fn has(&self, guarantee: Guarantee) -> bool {
        self.guarantees.contains(&guarantee)
    }

    /// Returns whether the final value must be at least as new as `write`, if it was acknowledged.
    fn protects(&self, write: &Write) -> bool {
        self.has(if write.is_delete() { NoResurrection } else { NoLostWrites })
    }
}

/// Checks one of [`GUARANTEES`] on one register.
pub(super) fn check(
    objects: &ObjectsByKey<'_>,
    object: &Object<'_>,
    guarantee: Guarantee,
    assumption: Assumption,
    tally: &mut ResultAccumulator,
    budget: &Budget,
) -> Option<Violation> {
    let register = Register::new(objects, object);
    let (tested, unexplained) = register.tests_of(guarantee);
    // An indeterminate compare-and-set is not counted, but it did read if its value is observed.
    let may_have_read = |write: &Write| write.found.is_some() && !write.span.is_acknowledged;
    let constrains_reads = matches!(guarantee, ReadYourWrites | MonotonicReads);
    if tested == 0 && !(constrains_reads && object.writes.iter().any(may_have_read)) {
        return None;
    }
    let unknown_age = unexplained.map(|read| objects.describe_unexplained_read(object, read));
    let is_about_final_value = matches!(guarantee, NoLostWrites | NoResurrection);
    let orders_writes = matches!(guarantee, MonotonicWrites | WritesFollowReads);
    let has_final_value = register.final_reads.len() == 1;
    let (given, assumption): (&[Guarantee], _) = match guarantee {
        ReadYourWrites | MonotonicReads => (&[], assumption),
        NoLostWrites | NoResurrection => (&[], assumption.clocks.into()),
        _ if has_final_value => (&[NoLostWrites, NoResurrection], Clocks::Unknown.into()),
        _ => (&[], Clocks::Unknown.into()),
    };
    // Without a final value, nothing shows the order of the writes. If no key has one, the answer
    // says so.
    let is_tested = !orders_writes || has_final_value || !objects.has_final_reads;
    match (blame(&register, given, guarantee, assumption, budget), unknown_age) {
        // A final value that was never written matters only if the others lose a write.
        (Blame::Holds, _) if is_about_final_value => tally.tested += tested,
        (Blame::Violated(refutation), _) if !is_about_final_value => {
            return Some(describe::violation(&register, &refutation));
        }
        (_, Some(why)) | (Blame::Undecided(why), None) => tally.mark_unknown(|| why),
        (Blame::Violated(refutation), None) => return Some(describe::loss(&register, &refutation)),
        (Blame::Holds, None) => tally.tested += if is_tested { tested } else { 0 },
        // The final value cannot be the newest, so it shows no order.
        (Blame::NoOrder, None) if orders_writes => {}
        (Blame::NoOrder, None) => tally.mark_unknown(|| describe::contradictory_cas(&register)),
    }
    None
}

/// Whether a guarantee is the reason why a register has no order of its writes.
enum Blame {
    Holds,
    Violated(Refutation),
    /// There is no order even without the guarantee.
    NoOrder,
    Undecided(String),
}

/// Decides whether an order that satisfies `given` can satisfy `guarantee` too. If none satisfies
/// `given`, a violation that needs no compare-and-set is still real.
fn blame(
    register: &Register<'_, '_>,
    given: &[Guarantee],
    guarantee: Guarantee,
    assumption: Assumption,
    budget: &Budget,
) -> Blame {
    let guarantees = [given, &[guarantee]].concat();
    for uses_cas in [true, false] {
        let claim = Claim { guarantees: &guarantees, assumption, uses_cas };
        let refutation = match decide(register, claim, budget) {
            Decision::Satisfied if uses_cas => return Blame::Holds,
            Decision::Satisfied => break,
            Decision::Undecided(why) => return Blame::Undecided(why),
            Decision::Refuted(refutation) => refutation,
        };
        match decide(register, Claim { guarantees: given, ..claim }, budget) {
            Decision::Refuted(_) => {}
            // The refutation may then be that of `given`.
            Decision::Undecided(why) if !given.is_empty() => return Blame::Undecided(why),
            Decision::Satisfied | Decision::Undecided(_) => return Blame::Violated(refutation),
        }
    }
    Blame::NoOrder
}

/// Checks `no-values-from-nowhere` for the compare-and-sets of one register, and for the reads that
/// depend on them.
pub(super) fn check_cas_sources(
    objects: &ObjectsByKey<'_>,
    object: &Object<'_>,
    tally: &mut ResultAccumulator,
    budget: &Budget,
) -> Option<Violation> {
    if object.writes.iter().all(|write| write.found.is_none()) {
        return None;
    }
    let conditions = object.writes.iter().filter(|write| write.found.is_some());
    tally.tested += conditions.filter(|cas| cas.span.is_acknowledged).count() as u64;
    let register = Register::new(objects, object);
    if let Some(observation) = register.first_unexplained() {
        return Some(describe::impossible_cas(&register, observation));
    }
    match decide(&register, Claim::new(&[], Clocks::Unknown.into()), budget) {
        Decision::Satisfied => {}
        Decision::Undecided(why) => tally.mark_unknown(|| why),
        Decision::Refuted(refutation) => return Some(describe::violation(&register, &refutation)),
    }
    None
}

/// Checks that one order of each register's writes satisfies all of `claimed`, none of which is
/// violated on its own. Returns `None` if so. A violation names a smallest set that conflicts.
pub(super) fn check_together(
    objects: &ObjectsByKey<'_>,
    claimed: &[Guarantee],
    clocks: Clocks,
    budget: &Budget,
) -> Option<GuaranteeResult> {
    let claimed: Vec<Guarantee> =
        GUARANTEES.into_iter().filter(|guarantee| claimed.contains(guarantee)).collect();
    let mut sets = subsets_by_size(&claimed);
    let mut result = None;
    for object in objects.all.iter().filter(|object| object.kind == DataType::Register) {
        let has_deletes = object.writes.iter().any(Write::is_delete);
        if claimed.len() < 2 || claimed == [NoLostWrites, NoResurrection] && !has_deletes {
            continue;
        }
        let register = Register::new(objects, object);
        let decide_set =
            |set: &[Guarantee]| decide(&register, Claim::new(set, clocks.into()), budget);
        match decide_set(&claimed) {
            Decision::Satisfied => continue,
            Decision::Undecided(why) => {
                result.get_or_insert(GuaranteeResult::Unknown { why });
                continue;
            }
            Decision::Refuted(_) => {}
        }
        let smallest = sets.iter().find_map(|set| match decide_set(set) {
            Decision::Refuted(refutation) => Some((set.clone(), refutation)),
            Decision::Satisfied | Decision::Undecided(_) => None,
        });
        // The guarantees' own results already report a smaller conflict, or a final value of
        // unknown age.
        let is_new = |set: &[Guarantee]| !matches!(set, [] | [NoLostWrites | NoResurrection]);
        if let Some((set, refutation)) = smallest.filter(|(set, _)| is_new(set)) {
            let violation = describe::conflict(&register, &set, &refutation);
            result = Some(GuaranteeResult::Violated(violation));
            sets.retain(|smaller| smaller.len() < set.len());
        }
    }
    result
}

/// Returns all subsets of `guarantees`, the smallest first.
fn subsets_by_size(guarantees: &[Guarantee]) -> Vec<Vec<Guarantee>> {
    let mut subsets = vec![Vec::new()];
    for guarantee in guarantees {
        let larger: Vec<_> = subsets.iter().map(|set| [set, &[*guarantee][..]].concat()).collect();
        subsets.extend(larger);
    }
    crate::common::sort::by_key(&mut subsets, |set| set.len() as u32);
    subsets
}
