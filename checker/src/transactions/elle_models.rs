//! Checks the consistency models that Elle (Jepsen's transaction checker) supports but that have no
//! equivalent [`Level`], such as cursor stability.
//!
//! The names of the models, and the anomalies that each one forbids, come from
//! `elle.consistency-model` (July 2026).

use std::fmt;

use super::check::Decided;
use super::forbidden_anomalies::{self, ForbiddenAnomalies};
use super::input::history::History;
use super::level::{Isolation, Level, Order};
use super::versions::predicate_reads::Source;
use super::violation::Violation;
use crate::model::budget::Budget;
use crate::transactions::report::{Answer, Limit};

/// A consistency model of Elle that is not a [`Level`], such as cursor stability.
///
/// ```
/// use rashomon_checker::internal::transactions::elle_models::ElleLevel;
///
/// let level = ElleLevel::named("PL-2+").expect("PL-2+ is Adya's name for consistent view");
/// assert_eq!(level.to_string(), "consistent-view");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ElleLevel {
    name: &'static str,
    rule: CheckingRule,
    order: Order,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CheckingRule {
    /// The model is checked as this isolation level. The string tells the user why.
    SameAs(Isolation, &'static str),
    /// The model holds if this isolation level holds and none of these anomalies occurs.
    WithoutAnomalies(Isolation, ForbiddenAnomalies),
    /// A single-object model, such as PRAM, for which Elle defines no anomalies. The model holds if
    /// this isolation level holds with this ordering guarantee.
    ImpliedBy(Isolation, Order),
}

const REASON_EQUIVALENT: &str = "because the two are equivalent for these histories";
const REASON_ONLY_G1: &str = "because Elle checks this model only for G1 anomalies";
const CONSISTENT_VIEW_RULE: CheckingRule =
    CheckingRule::WithoutAnomalies(Isolation::Causal, ForbiddenAnomalies::GSingle);
const SESSION_GUARANTEE_RULE: CheckingRule =
    CheckingRule::ImpliedBy(Isolation::Causal, Order::Session);
const SEQUENTIAL_RULE: CheckingRule =
    CheckingRule::ImpliedBy(Isolation::Serializable, Order::Session);

/// The lower-case names of each model, canonical name first, and the rule for checking it.
const ELLE_MODELS: [(&[&str], CheckingRule); 18] = [
    (
        &["cursor-stability", "pl-cs"],
        CheckingRule::WithoutAnomalies(Isolation::ReadUncommitted, ForbiddenAnomalies::LostUpdate),
    ),
    (
        &["update-atomic"],
        CheckingRule::WithoutAnomalies(Isolation::ReadAtomic, ForbiddenAnomalies::LostUpdate),
    ),
    (&["consistent-view", "pl-2+"], CONSISTENT_VIEW_RULE),
    (&["forward-consistent-view", "pl-fcv"], CONSISTENT_VIEW_RULE),
    (&["parallel-snapshot-isolation"], CONSISTENT_VIEW_RULE),
    (
        &["update-serializable", "pl-3u"],
        CheckingRule::WithoutAnomalies(Isolation::Causal, ForbiddenAnomalies::GUpdate),
    ),
    (&["monotonic-atomic-view"], CheckingRule::SameAs(Isolation::ReadCommitted, REASON_EQUIVALENT)),
    (&["monotonic-view", "pl-2l"], CheckingRule::SameAs(Isolation::ReadCommitted, REASON_ONLY_G1)),
    (
        &["monotonic-snapshot-read", "pl-msr"],
        CheckingRule::SameAs(Isolation::ReadCommitted, REASON_ONLY_G1),
    ),
    (&["view-serializable"], CheckingRule::SameAs(Isolation::Serializable, REASON_EQUIVALENT)),
    (&["1sr"], CheckingRule::SameAs(Isolation::Serializable, REASON_EQUIVALENT)),
    (&["linearizable"], CheckingRule::ImpliedBy(Isolation::Serializable, Order::RealTime)),
    (&["sequential"], SEQUENTIAL_RULE),
    (&["pram"], SEQUENTIAL_RULE),
    (&["writes-follow-reads"], SESSION_GUARANTEE_RULE),
    (&["monotonic-reads"], SESSION_GUARANTEE_RULE),
    (&["monotonic-writes"], SESSION_GUARANTEE_RULE),
    (&["read-your-writes"], SESSION_GUARANTEE_RULE),
];

/// The result of checking a history against an [`ElleLevel`].
#[derive(Debug)]
pub(crate) enum ElleAnswer {
    Valid,
    Violated(Box<Violation>),
    Unknown(String),
}

impl ElleLevel {
    /// Returns the model called `name`, ignoring letter case. Transactional models accept the same
    /// prefixes as a [`Level`], such as `strict-` and `session-`.
    pub fn named(name: &str) -> Option<Self> {
        let name = name.to_ascii_lowercase();
        Order::split_prefix(&name).find_map(|(order, name)| {
            let (names, rule) = ELLE_MODELS.into_iter().find(|(names, _)| names.contains(&name))?;
            let takes_order = !matches!(rule, CheckingRule::ImpliedBy(..));
            (takes_order || order == Order::Free).then_some(ElleLevel {
                name: names[0],
                rule,
                order,
            })
        })
    }

    /// Like [`named`](Self::named), but uses Elle's definition of read committed, which forbids
    /// only Adya's G1 anomalies. The same applies to the models that Elle treats as read committed.
    /// By contrast, the read-committed [`Level`] also forbids non-monotonic reads within a
    /// transaction.
    pub fn by_anomalies(name: &str) -> Option<Self> {
        let rule =
            CheckingRule::WithoutAnomalies(Isolation::ReadUncommitted, ForbiddenAnomalies::G1);
        let lower = name.to_ascii_lowercase();
        let read_committed = Order::split_prefix(&lower)
            .find(|(_, name)| matches!(*name, "read-committed" | "pl-2"))
            .map(|(order, _)| ElleLevel { name: "read-committed", rule, order });
        read_committed.or(Self::named(name).map(|level| match level.rule {
            CheckingRule::SameAs(Isolation::ReadCommitted, _) => ElleLevel { rule, ..level },
            _ => level,
        }))
    }

    /// Returns the canonical name of every model.
    pub fn names() -> impl Iterator<Item = &'static str> {
        ELLE_MODELS.into_iter().map(|(names, _)| names[0])
    }

    /// Returns the weakest model that forbids `anomaly`, which is named as in Elle (such as
    /// `G-single`). Returns `None` if that model is a [`Level`] or the name is unknown.
    pub fn forbidding(anomaly: &str) -> Option<Self> {
        let (anomaly, order) = Order::split_anomaly(anomaly);
        let name = match anomaly {
            "lost-update" | "G-cursor" => "cursor-stability",
            "G-single" | "G-single-item" | "GSIb" => "consistent-view",
            "G-SIb" => "forward-consistent-view",
            "G-update" => "update-serializable",
            _ => return None,
        };
        Some(ElleLevel { order, ..Self::named(name)? })
    }

    /// Returns the isolation level that must be checked before [`decide`](Self::decide) can decide
    /// this model.
    pub(crate) fn basis(self) -> Level {
        match self.rule {
            CheckingRule::SameAs(isolation, _) | CheckingRule::WithoutAnomalies(isolation, _) => {
                Level::new(isolation, self.order)
            }
            CheckingRule::ImpliedBy(isolation, order) => Level::new(isolation, order),
        }
    }

    /// Returns whether a valid transaction order for the [underlying isolation level](Self::basis)
    /// also proves this model.
    pub(crate) fn has_witness(self) -> bool {
        !matches!(self.rule, CheckingRule::WithoutAnomalies(..))
    }

    /// Returns a sentence for the user that says which isolation level this model is checked as.
    pub fn note(self) -> String {
        let basis = self.basis();
        let how = match self.rule {
            CheckingRule::SameAs(_, why) => format!("as {basis}, {why}"),
            CheckingRule::WithoutAnomalies(_, forbidden) => {
                let anomalies = match forbidden {
                    ForbiddenAnomalies::G1 => "G1",
                    ForbiddenAnomalies::LostUpdate => "G1 or lost update",
                    ForbiddenAnomalies::GSingle => "G1, lost update or G-single",
                    ForbiddenAnomalies::GUpdate => "G1, lost update, G-single or G-update",
                };
                format!("as {basis} without {anomalies}")
            }
            CheckingRule::ImpliedBy(..) => format!("by testing the stronger level {basis}"),
        };
        format!("{self} is checked {how}")
    }

    /// Returns a level that excludes this model's anomalies, if the search for them would leave out
    /// reads of `history` that several versions explain. The model then holds only if that level does.
    pub(crate) fn needed_level(self, history: &History) -> Option<Level> {
        let CheckingRule::WithoutAnomalies(_, anomalies) = self.rule else { return None };
        let isolation = match anomalies {
            ForbiddenAnomalies::G1 => Isolation::ReadCommitted,
            ForbiddenAnomalies::LostUpdate | ForbiddenAnomalies::GSingle => {
                Isolation::SnapshotIsolation
            }
            ForbiddenAnomalies::GUpdate => Isolation::Serializable,
        };
        let is_ambiguous = history.key_reads.iter().any(|it| it.source == Source::Several)
            || !history.repeated_elements.is_empty();
        is_ambiguous.then(|| Level::new(isolation, self.order))
    }

    /// Checks `history` against this model. `decided` must contain the results for the [underlying
    /// isolation level](Self::basis) and for [`Self::needed_level`].
    pub(crate) fn decide(
        self,
        history: &History,
        decided: &Decided,
        budget: &Budget,
    ) -> ElleAnswer {
        let basis = self.basis();
        let necessary = match self.rule {
            CheckingRule::ImpliedBy(..) => Level::new(Isolation::ReadUncommitted, Order::Free),
            CheckingRule::SameAs(..) | CheckingRule::WithoutAnomalies(..) => basis,
        };
        if let Some(violation) = decided.report.violation(necessary) {
            return ElleAnswer::Violated(Box::new(violation.clone()));
        }
        if let CheckingRule::WithoutAnomalies(_, anomalies) = self.rule {
            let is_unproven = |level| decided.report.answer(level) != Answer::Valid;
            match forbidden_anomalies::find_forbidden_anomaly(
                history, anomalies, self.order, budget,
            ) {
                Ok(None) if self.needed_level(history).is_some_and(is_unproven) => {
                    return ElleAnswer::Unknown(Limit::Ambiguous.to_string());
                }
                Ok(None) => {}
                Ok(Some(violation)) => return ElleAnswer::Violated(Box::new(violation)),
                Err(limit) => return ElleAnswer::Unknown(limit.undecided()),
            }
        }
        if decided.report.violation(basis).is_some() {
            return ElleAnswer::Unknown(format!(
                "Elle defines no anomalies for this single-object model, so it can be proven only \
                 by showing that the stronger level {basis} holds, and that level is violated"
            ));
        }
        decided.why_unknown(basis).map_or(ElleAnswer::Valid, ElleAnswer::Unknown)
    }
}

impl fmt::Display for ElleLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("{}{}", self.order.prefix(), self.name))
    }
}
