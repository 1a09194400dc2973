//! The dimensions of the enumeration. A *case* is a history at any size, and a *cell* is a case with
//! one requirement to check it against.

use std::rc::Rc;

use rashomon_checker::consistency::Clocks;
use rashomon_checker::internal::transactions::elle_models::ElleLevel;
use rashomon_checker::internal::verdict::guarantees::{Row, Status};
use rashomon_checker::internal::verdict::input::detect::ModelChoice;
use rashomon_checker::verdict::{Guarantees, Level, Report};
use rashomon_checker::{Spec, VerdictKind};
use serde::{Deserialize, Serialize};

use crate::script::{HistoryBuilder, Repeats};

/// The one property in which a history differs from the baseline, which has 10 clients, unique
/// values, no timeouts, and the workload's usual number of keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Variation {
    Baseline,
    OneRepeat,
    ManyRepeats,
    FewTimeouts,
    ManyTimeouts,
    FewClients,
    ManyClients,
    OneKey,
    /// One key for every 20 operations.
    ManyKeys,
}

impl Variation {
    pub(crate) const ALL: [Variation; 9] = [
        Variation::Baseline,
        Variation::OneRepeat,
        Variation::ManyRepeats,
        Variation::FewTimeouts,
        Variation::ManyTimeouts,
        Variation::FewClients,
        Variation::ManyClients,
        Variation::OneKey,
        Variation::ManyKeys,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Variation::Baseline => "baseline",
            Variation::OneRepeat => "one-repeat",
            Variation::ManyRepeats => "many-repeats",
            Variation::FewTimeouts => "timeouts-2",
            Variation::ManyTimeouts => "timeouts-10",
            Variation::FewClients => "clients-5",
            Variation::ManyClients => "clients-50",
            Variation::OneKey => "one-key",
            Variation::ManyKeys => "many-keys",
        }
    }

    pub(crate) fn apply(self, script: &mut HistoryBuilder) {
        match self {
            Variation::Baseline => {}
            Variation::OneRepeat => script.repeats = Repeats::Once,
            Variation::ManyRepeats => script.repeats = Repeats::Many,
            Variation::FewTimeouts => script.timeout_percent = 2,
            Variation::ManyTimeouts => script.timeout_percent = 10,
            Variation::FewClients => script.set_clients(5),
            Variation::ManyClients => script.set_clients(50),
            Variation::OneKey => script.keys = Some(1),
            Variation::ManyKeys => script.keys = Some((script.steps / 20).max(2)),
        }
    }
}

/// The names of what a history must satisfy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Requirement {
    Model(String),
    Guarantee(String),
    /// Isolation levels that share most of their work, and so one cell. Each must be decided.
    Levels {
        name: String,
        levels: Vec<String>,
    },
}

impl Requirement {
    pub(crate) fn name(&self) -> &str {
        let (Self::Model(name) | Self::Guarantee(name) | Self::Levels { name, .. }) = self;
        name
    }

    /// Returns the flag of `rashomon check` that is equivalent to [`Self::spec`].
    pub(crate) fn flag(&self) -> String {
        match self {
            Self::Model(name) => format!("--model {name}"),
            Self::Guarantee(name) => format!("--guarantees {name}"),
            Self::Levels { levels, .. } => format!("-c {}", levels.join(",")),
        }
    }

    pub(crate) fn spec(&self) -> Spec {
        let spec = Spec::new().clocks(Clocks::PERFECT);
        match self {
            Self::Model(name) => spec.model(name.parse::<ModelChoice>().expect("the model exists")),
            Self::Guarantee(name) => {
                spec.guarantees(name.parse::<Guarantees>().expect("the guarantee exists"))
            }
            Self::Levels { levels, .. } => {
                levels.iter().fold(spec, |spec, name| match ElleLevel::named(name) {
                    Some(level) => spec.elle_levels([level]),
                    None => spec.levels([name.parse::<Level>().expect("the level exists")]),
                })
            }
        }
    }

    /// Returns the verdict in `report` and its reason. Of several levels, one that lacks the
    /// `expected` verdict counts, and a wrong one before an undecided one.
    pub(crate) fn verdict(&self, report: &Report, expected: VerdictKind) -> (VerdictKind, String) {
        let verdict_of = |row: &Row| match row.verdict {
            Status::Held => VerdictKind::Valid,
            Status::Violated => VerdictKind::Violation,
            Status::Unknown => VerdictKind::Unknown,
        };
        let are_levels = matches!(self, Self::Levels { .. });
        let levels = report.guarantees.iter().filter(|row| are_levels && row.given);
        let unexpected = levels.filter(|row| verdict_of(row) != expected);
        match unexpected.min_by_key(|row| row.verdict == Status::Unknown) {
            Some(row) => (verdict_of(row), format!("{}: {}", row.guarantee, row.summary())),
            None => (report.verdict(), report.why().to_owned()),
        }
    }
}

/// A history at any size, with the verdict that it has under each of its requirements.
pub(crate) struct Case {
    /// The first part of the names of the cells, such as `model` or `txn/lists`.
    pub(crate) family: String,
    pub(crate) variation: Variation,
    /// The last part of the names of the cells: `valid`, or where the violations are.
    pub(crate) placement: &'static str,
    pub(crate) expected: VerdictKind,
    pub(crate) requirements: Vec<Requirement>,
    /// Generates the history with roughly the given number of operations.
    pub(crate) generate: Rc<dyn Fn(usize) -> String>,
}

impl Case {
    /// Returns a name such as `model/queue/one-repeat/valid`.
    pub(crate) fn cell_name(&self, requirement: &Requirement) -> String {
        let Case { family, variation, placement, .. } = self;
        format!("{family}/{}/{}/{placement}", requirement.name(), variation.name())
    }
}

/// A variation that means nothing for a requirement, and so has no cell.
pub(crate) struct Omission {
    pub(crate) family: String,
    pub(crate) requirement: Requirement,
    pub(crate) variation: Variation,
    pub(crate) reason: &'static str,
}
