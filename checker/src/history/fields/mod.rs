//! What the fields of a record mean: their usual names and words, and the user's `--map`.

pub(crate) mod datum;
pub(crate) mod fragment;
pub(crate) mod mapping;
pub(crate) mod outcome_words;
pub(crate) mod recorded_outcome;
pub(crate) mod time;
pub(crate) mod vocabulary;
