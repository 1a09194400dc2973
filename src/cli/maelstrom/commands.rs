//! Maelstrom's commands other than `test`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::cli::results::serve;
use crate::exit::Exit;

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Browse all runs in a web browser, like `rashomon serve`
    Serve {
        /// Host name or address to listen on. Anyone who can reach it can read all runs
        #[arg(short = 'b', long, default_value = "127.0.0.1")]
        host: String,
        /// Port to listen on; 0 picks a free one
        #[arg(short, long, default_value_t = 8080)]
        port: u16,
        /// Directory that contains the runs
        #[arg(long, default_value = "runs", value_name = "DIR")]
        out: PathBuf,
    },
    #[command(hide = true)]
    Demo(IgnoredArguments),
    #[command(hide = true)]
    Doc(IgnoredArguments),
}

#[derive(Debug, Args)]
pub(super) struct IgnoredArguments {
    #[arg(allow_hyphen_values = true, trailing_var_arg = true, hide = true)]
    _words: Vec<String>,
}

impl Command {
    pub(super) fn run(&self) -> Exit {
        match self {
            Command::Serve { host, port, out } => return serve::listen(out, host, *port),
            Command::Demo(_) => print_stderr!(
                "error: Maelstrom's demo nodes are not included; run one from a Maelstrom checkout, \
                 as in `rashomon maelstrom test -w echo --bin demo/ruby/echo.rb`"
            ),
            Command::Doc(_) => print_stderr!(
                "error: `doc` regenerates Maelstrom's own documentation; see `rashomon maelstrom test --help`, \
                 and https://github.com/jepsen-io/maelstrom/blob/main/doc/workloads.md for the messages"
            ),
        }
        Exit::Usage
    }
}
