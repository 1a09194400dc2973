//! Methods and types from release 0.1.0 (commit 92e839f). The crate `rashomon` exports the types under their old
//! paths. See `docs/upgrading.md`.
#![doc(hidden)]
#![allow(deprecated)]

pub(crate) mod renamed;
pub mod request;
pub mod workload;

use std::sync::atomic::Ordering;

use crate::results::Results;
use crate::run::live::Tally;

#[doc(hidden)]
impl Results {
    #[deprecated(note = "use `Results::guarantees_linearizable`")]
    pub fn promises_linearizable(&self) -> bool {
        self.guarantees_linearizable()
    }
}

impl Tally {
    #[deprecated(note = "add up `ok`, `fail` and `info`")]
    pub fn ended(&self) -> u64 {
        [&self.ok, &self.fail, &self.info].iter().map(|count| count.load(Ordering::Relaxed)).sum()
    }
}
