//! Finds out which assumption about clocks each violation needs.
//!
//! A violation is checked again under ever weaker assumptions, and is shown with its proof under the
//! weakest. If that is still an assumption, the message names it. If it is that of perfect clocks,
//! which nobody stated, the guarantee is undecided: a store with logical clocks and a primary that
//! loses writes can have the same history.

use super::{Row, Status};
use crate::consistency::check::ONE_WRITE_ORDER;
use crate::consistency::clocks::Clocks;
use crate::consistency::write_order::{Assumption, GUARANTEES as ORDERING_WRITES};

/// The `f` field of the event with which a history records that the store's clocks were not stated.
/// A non-client process records it.
pub const UNSTATED_CLOCKS: &str = "clocks-not-stated";

/// What a store's users may expect of it whatever its design.
const ANY_DESIGN: Assumption = Assumption { clocks: Clocks::Hybrid, own_writes_overwrite: true };

impl Row {
    /// Returns whether the guarantee is undecided only because the store's clocks were not stated.
    /// Its operations then prove a violation under perfect clocks.
    pub fn needs_stated_clocks(&self) -> bool {
        self.verdict == Status::Unknown && !self.operations.is_empty() && self.depends_on_clocks()
    }

    fn depends_on_clocks(&self) -> bool {
        self.guarantee == ONE_WRITE_ORDER
            || self.guarantee.parse().is_ok_and(|guarantee| ORDERING_WRITES.contains(&guarantee))
    }
}

/// Returns the rows under another assumption. If it is given names, it may omit all other rows.
type Recheck<'a> = dyn Fn(Assumption, Option<&[&str]>) -> Vec<Row> + 'a;

/// Corrects `rows`, which are the results with the `stated` clocks, or else with perfect ones.
pub(in crate::verdict) fn name_assumptions(
    rows: &mut Vec<Row>,
    stated: Option<Clocks>,
    check: &Recheck<'_>,
) {
    let [perfect, hybrid, unknown] =
        [Clocks::PERFECT, Clocks::Hybrid, Clocks::Unknown].map(Assumption::from);
    let assumptions = match stated {
        None => vec![perfect, ANY_DESIGN, hybrid, unknown],
        Some(Clocks::PERFECT) => vec![perfect, hybrid, unknown],
        Some(Clocks::Unknown) => return,
        Some(clocks) => vec![clocks.into(), unknown],
    };
    let is_open = |row: &Row| {
        row.verdict == Status::Violated
            && row.depends_on_clocks()
            && (row.given || stated.is_none())
    };
    let mut open: Vec<usize> = (0..rows.len()).filter(|index| is_open(&rows[*index])).collect();
    for (&assumed, &weaker) in assumptions.iter().zip(&assumptions[1..]) {
        if open.is_empty() {
            return;
        }
        let is_unstated = weaker == ANY_DESIGN;
        let names: Vec<&str> = open.iter().map(|index| &*rows[*index].guarantee).collect();
        let may_conflict = is_unstated || names.contains(&ONE_WRITE_ORDER);
        let found = check(weaker, (!may_conflict).then_some(&names));
        // The guarantees that are about to become undecided must not hide a conflict between them.
        let conflict = found.iter().find(|row| row.guarantee == ONE_WRITE_ORDER && is_open(row));
        if let Some(conflict) = conflict.filter(|_| is_unstated)
            && rows.iter().all(|row| row.guarantee != ONE_WRITE_ORDER)
        {
            open.push(rows.len());
            rows.push(conflict.clone());
        }
        open.retain(|index| {
            let row = &mut rows[*index];
            let other = found.iter().find(|other| other.guarantee == row.guarantee);
            let status = other.map_or(Status::Held, |other| other.verdict);
            match other {
                Some(other) if status == Status::Violated => row.clone_from(other),
                _ if is_unstated => mark_unstated(row, status),
                _ => name_assumption(row, assumed, weaker.clocks),
            }
            status == Status::Violated
        });
    }
}

/// Makes `row` undecided. It has the result `with_hybrid_clocks` unless the clocks are perfect.
fn mark_unstated(row: &mut Row, with_hybrid_clocks: Status) {
    let other = if with_hybrid_clocks == Status::Held { "holds" } else { "is undecided" };
    let proof = row.why.take().unwrap_or_default();
    row.verdict = Status::Unknown;
    // The remedy comes first, because summaries cut long messages short.
    row.why = Some(format!(
        "it {other} with `clocks = \"hybrid\"` (logical clocks), but is violated with `clocks = \
         \"perfect\"` (real time); add the true line to the store file, or pass --clocks. With perfect \
         clocks: {proof}"
    ));
}

fn name_assumption(row: &mut Row, assumed: Assumption, weaker: Clocks) {
    let assumption = match assumed.clocks {
        _ if assumed == ANY_DESIGN => {
            "that a client's write overwrites what it has seen".to_owned()
        }
        Clocks::Within(skew) if !skew.is_zero() => format!("clocks within {}", assumed.clocks),
        Clocks::Hybrid => "hybrid clocks, by which a write beats what its node has seen".to_owned(),
        clocks => format!("{clocks} clocks"),
    };
    let why = row.why.get_or_insert_default();
    *why += &format!(" (assuming {assumption}; --clocks {weaker} drops that)");
}
