//! Deprecated `rashomon::contract` module of release 0.1.0: the guarantees that a store is checked
//! against.
#![deprecated(note = "use `rashomon_checker::verdict::guarantees`")]

use std::fmt;
use std::str::FromStr;

use rashomon_checker::consistency::{Clocks, Guarantee, Options, UnknownPromise};
use rashomon_checker::verdict::guarantees::{self, Guarantees};
pub use rashomon_checker::verdict::guarantees::{
    Before, Kept, LINEARIZABLE, Row, broken, sentence, undecided,
};
use rashomon_checker::{History, Verdict};
use serde::{Deserialize, Serialize};

use super::sim::profile;

/// The guarantees that a store claims: like [`Guarantees`], but without an isolation level. Its
/// text form omits the clock assumptions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Contract {
    pub linearizable: bool,
    pub promises: Vec<Guarantee>,
    pub clocks: Clocks,
}

impl Contract {
    pub fn strong() -> Self {
        Guarantees::linearizable().into()
    }

    /// Returns the guarantees that the built-in store called `store` claims. For any other name,
    /// returns linearizability.
    pub fn of(store: &str, nodes: u16) -> Self {
        profile(store, nodes).guarantees.into()
    }

    /// Returns these guarantees with the clock assumptions of `store`.
    pub fn asked_of(&self, store: &str, nodes: u16) -> Self {
        Contract { clocks: Contract::of(store, nodes).clocks, ..self.clone() }
    }

    pub fn of_local_reads() -> Self {
        Guarantees::lasting().into()
    }
}

impl From<Guarantees> for Contract {
    fn from(Guarantees { linearizable, others, clocks, .. }: Guarantees) -> Self {
        Contract { linearizable, promises: others, clocks }
    }
}

impl From<Contract> for Guarantees {
    fn from(Contract { linearizable, promises, clocks }: Contract) -> Self {
        Guarantees { linearizable, ..Guarantees::these(promises, clocks) }
    }
}

impl FromStr for Contract {
    type Err = UnknownPromise;

    fn from_str(text: &str) -> Result<Self, UnknownPromise> {
        // Reject isolation levels first. `Guarantees` accepts them, but `Contract` has no field for
        // them and would drop them silently.
        if !matches!(text, "all" | "none") {
            for name in text.split(',').map(str::trim).filter(|name| *name != LINEARIZABLE) {
                name.parse::<Guarantee>()?;
            }
        }
        Ok(text.parse::<Guarantees>().expect("every name is known").into())
    }
}

impl fmt::Display for Contract {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Guarantees::from(self.clone()).names())
    }
}

impl From<Contract> for String {
    fn from(contract: Contract) -> String {
        contract.to_string()
    }
}

impl TryFrom<String> for Contract {
    type Error = UnknownPromise;

    fn try_from(text: String) -> Result<Self, UnknownPromise> {
        text.parse()
    }
}

#[derive(Clone, Copy, Debug)]
pub struct Judgement<'a> {
    pub contract: &'a Contract,
    /// Whether to also check guarantees that the store does not claim.
    pub curious: bool,
    pub options: &'a Options,
}

impl Judgement<'_> {
    pub fn rows(&self, history: &History, linearizability: Option<&Verdict>) -> Vec<Row> {
        let guarantees = &self.contract.clone().into();
        guarantees::Judgement { guarantees, all: self.curious, options: self.options }
            .rows(history, linearizability)
    }
}
