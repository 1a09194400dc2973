//! Tests of the commands that read history files.

mod check;
mod convert;
mod first_use;
mod multiple_files;
mod other_checkers;
mod recipes;
mod recordings;
