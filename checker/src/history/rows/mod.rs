//! Events in their compact form, as every reader produces them, with what the reader has noticed.

pub(crate) mod batch;
pub(crate) mod event_builder;
pub(crate) mod reading;
pub(crate) mod unused_fields;
