//! Nodes that run from container images or as the services of a Compose file.

pub mod compose;
#[cfg(target_os = "linux")]
pub(crate) mod container;
#[cfg(target_os = "linux")]
pub(crate) mod dependencies;
#[cfg(target_os = "linux")]
pub(crate) mod image;
#[cfg(target_os = "linux")]
mod image_user;
mod inputs;
#[cfg(target_os = "linux")]
mod needs;
pub(crate) mod services;
mod targets;
#[cfg(target_os = "linux")]
mod templates;
mod tiers;
#[cfg(target_os = "linux")]
mod view;
