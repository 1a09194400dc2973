//! The adapters for the API of release 92e839f give the same results as the code that replaces
//! them.
#![allow(deprecated)]

mod data;
mod node;
mod sim;
