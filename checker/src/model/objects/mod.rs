//! The sequential specifications of the built-in data types.

pub(crate) mod cas_register;
pub(crate) mod container;
pub(crate) mod container_items;
pub(crate) mod counter;
pub(crate) mod fencing_token;
pub(crate) mod grow_only_set;
pub(crate) mod keyspace;
pub(crate) mod kv;
pub(crate) mod multi_register;
pub(crate) mod mutex;
pub(crate) mod owner_lock;
pub(crate) mod priority_queue;
pub(crate) mod queue;
pub(crate) mod reentrant_lock;
pub(crate) mod set;
pub(crate) mod stack;
pub(crate) mod unordered_queue;
