//! The consistency models that a run of Maelstrom nodes is checked against.
//!
//! [`Guarantees`] holds one isolation level, while `--consistency-models` takes a list of Elle's
//! models. A plan stores the list as a store setting, as in
//! `maelstrom:bin=./node,consistency-models=cursor-stability+prefix`.

use std::fmt;
use std::str::FromStr;

use rashomon_checker::Spec;
use rashomon_checker::internal::transactions::elle_models::ElleLevel;
use rashomon_checker::internal::transactions::level::{Isolation, Order};
use rashomon_checker::verdict::{Guarantees, Level};

/// A transactional consistency model, under Elle's name or Rashomon's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConsistencyModel {
    /// An isolation level, which is checked exactly.
    Level(Level),
    /// A model that is checked by searching for the anomalies it prohibits.
    Elle(ElleLevel),
}

impl ConsistencyModel {
    /// Name of the store setting that lists the consistency models, separated by `+`.
    pub const SETTING: &'static str = "consistency-models";

    /// The weakest isolation level, which every model implies. A store that lists its models in
    /// [`Self::SETTING`] claims this level.
    pub const WEAKEST: Level = Level::new(Isolation::ReadUncommitted, Order::Free);
}

impl FromStr for ConsistencyModel {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        if let Some(level) = ElleLevel::by_anomalies(name) {
            return Ok(ConsistencyModel::Elle(level));
        }
        name.parse().map(ConsistencyModel::Level).map_err(|error| {
            format!(
                "{error}; these models of Elle are also accepted: {}",
                ElleLevel::names().collect::<Vec<_>>().join(", ")
            )
        })
    }
}

impl fmt::Display for ConsistencyModel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ConsistencyModel::Level(level) => level.fmt(f),
            ConsistencyModel::Elle(level) => level.fmt(f),
        }
    }
}

/// Returns whether `store` refers to nodes that use Maelstrom's protocol.
pub(crate) fn is_maelstrom(store: &str) -> bool {
    store.starts_with("maelstrom:")
}

/// Makes `spec` require the consistency models listed in the store string `store`, and the
/// isolation level in `guarantees`. Returns `spec` unchanged if `store` lists no models.
pub(crate) fn require_listed_models(spec: Spec, store: &str, guarantees: &Guarantees) -> Spec {
    let setting = store.rsplit_once(&format!(",{}=", ConsistencyModel::SETTING));
    let Some((_, rest)) = setting.filter(|_| is_maelstrom(store)) else { return spec };
    // Unknown names were already rejected when the system was created.
    let models = rest.split(',').take(1).flat_map(|list| list.split('+')).flat_map(str::parse);
    let spec = spec.levels(guarantees.level().filter(|level| *level != ConsistencyModel::WEAKEST));
    models.fold(spec, |spec, model| match model {
        ConsistencyModel::Level(level) => spec.levels([level]),
        ConsistencyModel::Elle(level) => spec.elle_levels([level]),
    })
}
