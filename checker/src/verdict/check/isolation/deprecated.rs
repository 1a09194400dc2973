//! Earlier names of renamed items. See `docs/upgrading.md`.

use super::IsolationResult;
use crate::transactions::{History, InvalidHistory, Level};

#[doc(hidden)]
#[deprecated(note = "use `IsolationResult`")]
pub type Judged = IsolationResult;

#[doc(hidden)]
#[deprecated(note = "use `check`")]
pub fn judge(
    history: &crate::History,
    levels: (&[Level], &[Level]),
    certify: bool,
) -> Result<IsolationResult, InvalidHistory> {
    super::check(history, levels, certify)
}

#[doc(hidden)]
#[deprecated(note = "use `check_transactions`")]
pub fn judge_transactions(
    history: &History,
    levels: (&[Level], &[Level]),
    certify: bool,
) -> IsolationResult {
    super::check_transactions(history, levels, certify)
}

#[doc(hidden)]
#[deprecated(note = "use `weakest_level_forbidding`")]
pub fn forbidding(anomaly: &str) -> Result<Level, String> {
    super::weakest_level_forbidding(anomaly)
}
