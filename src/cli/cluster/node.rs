//! `rashomon node`: runs one node of a built-in store. Started by the harness, not by users.

use std::io;
use std::path::PathBuf;

use clap::Args;
use rashomon_nemesis::internal::os::shortage::Shortage;
use rashomon_stores::node::Node;
use rashomon_systems::builtin::node;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::{Layer, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;

use crate::cli::print_error;
use crate::exit::Exit;

/// Run one node of a built-in store until standard input ends
#[derive(Debug, Args)]
pub(crate) struct NodeArguments {
    /// JSON file with the node's configuration
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
}

pub(crate) fn run(arguments: &NodeArguments) -> Exit {
    let configured = std::env::var("RASHOMON_LOG").ok().and_then(|levels| levels.parse().ok());
    let levels = configured.unwrap_or_else(|| Targets::new().with_default(LevelFilter::INFO));
    let log = tracing_subscriber::fmt::layer().with_writer(io::stderr).with_ansi(false);
    tracing_subscriber::registry().with(log.with_filter(levels)).init();
    match node::serve(&arguments.config, Node::start) {
        Ok(()) => Exit::Valid,
        Err(error) => {
            let shortage = Shortage::behind(&error).map(|shortage| shortage.to_string());
            print_error(&error, shortage.as_deref());
            Exit::Infrastructure
        }
    }
}
