//! The consistency models of Elle that are not a [`Level`].
//!
//! Names, and the anomalies that each model proscribes, are those of `elle.consistency-model` (July 2026).

use std::fmt;

use super::proscribed::{self, Proscribed};
use super::{Decided, History, Isolation, Level, Order, Violation};
use crate::linearizability::Budget;

/// A consistency model of Elle that is not a [`Level`], such as cursor stability.
///
/// ```
/// use rashomon_checker::transactions::ElleLevel;
///
/// let level = ElleLevel::named("PL-2+").expect("Adya's name");
/// assert_eq!(level.to_string(), "consistent-view");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ElleLevel {
    name: &'static str,
    rule: Rule,
    order: Order,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rule {
    /// Checked as this isolation level, for the reason given.
    As(Isolation, &'static str),
    /// This isolation level, plus the absence of these anomalies.
    Without(Isolation, Proscribed),
    /// A model of single objects, for which Elle proscribes nothing. This isolation and order imply it.
    ImpliedBy(Isolation, Order),
}

const EQUIVALENT: &str = "which is the same for these histories";
const ONLY_G1: &str = "because Elle detects nothing beyond G1 for it";
const VIEW: Rule = Rule::Without(Isolation::Causal, Proscribed::GSingle);
const SESSION: Rule = Rule::ImpliedBy(Isolation::Causal, Order::Session);
const SEQUENTIAL: Rule = Rule::ImpliedBy(Isolation::Serializable, Order::Session);

/// The lower-case names of each model, canonical name first, and the rule for checking it.
const MODELS: [(&[&str], Rule); 18] = [
    (
        &["cursor-stability", "pl-cs"],
        Rule::Without(Isolation::ReadUncommitted, Proscribed::LostUpdate),
    ),
    (&["update-atomic"], Rule::Without(Isolation::ReadAtomic, Proscribed::LostUpdate)),
    (&["consistent-view", "pl-2+"], VIEW),
    (&["forward-consistent-view", "pl-fcv"], VIEW),
    (&["parallel-snapshot-isolation"], VIEW),
    (&["update-serializable", "pl-3u"], Rule::Without(Isolation::Causal, Proscribed::GUpdate)),
    (&["monotonic-atomic-view"], Rule::As(Isolation::ReadCommitted, EQUIVALENT)),
    (&["monotonic-view", "pl-2l"], Rule::As(Isolation::ReadCommitted, ONLY_G1)),
    (&["monotonic-snapshot-read", "pl-msr"], Rule::As(Isolation::ReadCommitted, ONLY_G1)),
    (&["view-serializable"], Rule::As(Isolation::Serializable, EQUIVALENT)),
    (&["1sr"], Rule::As(Isolation::Serializable, EQUIVALENT)),
    (&["linearizable"], Rule::ImpliedBy(Isolation::Serializable, Order::RealTime)),
    (&["sequential"], SEQUENTIAL),
    (&["pram"], SEQUENTIAL),
    (&["writes-follow-reads"], SESSION),
    (&["monotonic-reads"], SESSION),
    (&["monotonic-writes"], SESSION),
    (&["read-your-writes"], SESSION),
];

/// The result for an [`ElleLevel`].
#[derive(Debug)]
pub(crate) enum ElleAnswer {
    Valid,
    Violated(Box<Violation>),
    Unknown(String),
}

impl ElleLevel {
    /// Returns the model called `name`, in any letter case. Models of transactions take the prefixes of a [`Level`].
    pub fn named(name: &str) -> Option<Self> {
        let name = name.to_ascii_lowercase();
        Order::split(&name).find_map(|(order, name)| {
            let (names, rule) = MODELS.into_iter().find(|(names, _)| names.contains(&name))?;
            let takes_order = !matches!(rule, Rule::ImpliedBy(..));
            (takes_order || order == Order::Free).then_some(ElleLevel {
                name: names[0],
                rule,
                order,
            })
        })
    }

    /// Like [`named`](Self::named), but read committed, and the models that Elle does not
    /// distinguish from it, prohibit only G1, as in Elle. The [`Level`] of that name also forbids
    /// non-monotonic reads within a transaction.
    pub fn by_anomalies(name: &str) -> Option<Self> {
        let rule = Rule::Without(Isolation::ReadUncommitted, Proscribed::G1);
        let lower = name.to_ascii_lowercase();
        let read_committed = Order::split(&lower)
            .find(|(_, name)| matches!(*name, "read-committed" | "pl-2"))
            .map(|(order, _)| ElleLevel { name: "read-committed", rule, order });
        read_committed.or(Self::named(name).map(|level| match level.rule {
            Rule::As(Isolation::ReadCommitted, _) => ElleLevel { rule, ..level },
            _ => level,
        }))
    }

    /// Returns the canonical name of every model.
    pub fn names() -> impl Iterator<Item = &'static str> {
        MODELS.into_iter().map(|(names, _)| names[0])
    }

    /// Returns the weakest model that forbids an anomaly, given Elle's name for it, unless that is a [`Level`].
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

    /// Returns the level whose result [`decide`](Self::decide) needs.
    pub(crate) fn basis(self) -> Level {
        match self.rule {
            Rule::As(isolation, _) | Rule::Without(isolation, _) => {
                Level::new(isolation, self.order)
            }
            Rule::ImpliedBy(isolation, order) => Level::new(isolation, order),
        }
    }

    /// Returns whether a witness for the [basis](Self::basis) also proves this model.
    pub(crate) fn has_witness(self) -> bool {
        !matches!(self.rule, Rule::Without(..))
    }

    /// Describes how the model is checked.
    pub fn note(self) -> String {
        let basis = self.basis();
        let how = match self.rule {
            Rule::As(_, why) => format!("as {basis}, {why}"),
            Rule::Without(_, proscribed) => {
                let anomalies = match proscribed {
                    Proscribed::G1 => "G1",
                    Proscribed::LostUpdate => "G1 or lost update",
                    Proscribed::GSingle => "G1, lost update or G-single",
                    Proscribed::GUpdate => "G1, lost update, G-single or G-update",
                };
                format!("as {basis} without {anomalies}")
            }
            Rule::ImpliedBy(..) => format!("through {basis}, which implies it"),
        };
        format!("{self} is checked {how}")
    }

    /// Decides the model. `decided` must include its [basis](Self::basis).
    pub(crate) fn decide(
        self,
        history: &History,
        decided: &Decided,
        budget: &Budget,
    ) -> ElleAnswer {
        let basis = self.basis();
        let necessary = match self.rule {
            Rule::ImpliedBy(..) => Level::new(Isolation::ReadUncommitted, Order::Free),
            Rule::As(..) | Rule::Without(..) => basis,
        };
        if let Some(violation) = decided.report.violation(necessary) {
            return ElleAnswer::Violated(Box::new(violation.clone()));
        }
        if let Rule::Without(_, anomalies) = self.rule {
            match proscribed::find(history, anomalies, self.order, budget) {
                Ok(None) => {}
                Ok(Some(violation)) => return ElleAnswer::Violated(Box::new(violation)),
                Err(limit) => return ElleAnswer::Unknown(limit.undecided()),
            }
        }
        if decided.report.violation(basis).is_some() {
            return ElleAnswer::Unknown(format!(
                "it is a model of single objects, for which Elle proscribes no anomaly, and {basis} does not hold"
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
