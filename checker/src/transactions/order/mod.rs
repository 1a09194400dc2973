//! Finds an order of the transactions that an isolation level allows.

mod causal_repair;
mod greedy_replay;
mod inference_search;
pub(crate) mod order_search;
pub(crate) mod time_estimates;
pub(crate) mod weak_isolation;
