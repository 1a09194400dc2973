//! The web page that lists saved runs (`rashomon serve`): its index of runs, its web server and its
//! static export.

pub(crate) mod index;
pub(crate) mod server;
pub(crate) mod site;
mod links;
mod summaries;
