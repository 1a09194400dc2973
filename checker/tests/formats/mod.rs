//! Tests of all history file formats. They share one test binary, so that it is linked only once.

mod doubts;
mod examples;
mod foreign;
mod large;
mod loading;
mod nesting;
mod one_meaning;
mod properties;
mod rash;
mod recorded;
mod recorders;
mod saved;
mod strategies;
mod transaction_readers;
mod writing;
