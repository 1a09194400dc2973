//! The web page that lists saved runs (`rashomon serve`): its index of runs, its web server and its
//! static export.
#![doc(hidden)]

pub mod index;
pub mod server;
pub mod site;
mod summaries;
