//! Draws and explains the operations that prove a violation.

pub(crate) mod allowed_anomaly;
pub(crate) mod cycle;
pub(crate) mod diagnosis;
pub(crate) mod displayed_operations;
mod nonlinear_axis;
pub(crate) mod step_table;
pub(crate) mod figure;
mod lanes;
mod rows;
mod scene;
