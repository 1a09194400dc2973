//! Plots of latency, throughput and memory over time.

pub(crate) mod axis;
pub(crate) mod fault_bands;
pub(crate) mod memory;
pub(crate) mod plot;
