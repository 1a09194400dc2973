//! Tests of the commands that execute many runs.

mod campaign;
mod compare;
mod findings;
mod hunt;
mod kinds;
mod walk;
mod zoo;
