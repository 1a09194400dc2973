//! Tests of all history file formats. They share one test binary, so that it is linked only once.

mod examples;
mod large;
mod loading;
mod properties;
mod rash;
mod recorded;
mod saved;
mod strategies;
mod writing;
