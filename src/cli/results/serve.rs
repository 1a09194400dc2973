//! `rashomon serve`: serves a web page of all runs and campaigns.

use std::io;
use std::path::{Path, PathBuf};

use clap::Args;

use crate::cli::print_error;
use crate::exit::Exit;
use crate::serve::{server, site};
use rashomon_checker::internal::common::text::one_line;

/// Browse runs and campaigns in a web browser, served on localhost
#[derive(Debug, Args)]
pub(crate) struct ServeArguments {
    /// Directory that contains the runs, or the directory of a campaign
    #[arg(default_value = "runs", value_name = "DIR")]
    directory: PathBuf,
    /// Port to listen on; 0 picks a free one
    #[arg(long, default_value_t = 7070)]
    port: u16,
    /// Write a static site to this directory instead of starting a server
    #[arg(long, value_name = "DIR", conflicts_with = "port")]
    site: Option<PathBuf>,
}

pub(crate) fn run(ServeArguments { directory, port, site }: &ServeArguments) -> Exit {
    let Some(to) = site else { return listen(directory, "127.0.0.1", *port) };
    run_if_directory_exists(directory, || {
        let runs = site::write(directory, to)?;
        print_stderr!("{runs} runs in {}", one_line(to.join("index.html").display()));
        Ok(())
    })
}

/// Serves the runs in `directory` until the process exits.
pub(crate) fn listen(directory: &Path, host: &str, port: u16) -> Exit {
    run_if_directory_exists(directory, || {
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
        runtime.block_on(server::serve(directory, host, port, |url| {
            print_stderr!("{}: {url}  (press Ctrl-C to stop)", directory.display());
        }))
    })
}

/// Runs `action` if `directory` exists, and prints any error.
fn run_if_directory_exists(directory: &Path, action: impl FnOnce() -> io::Result<()>) -> Exit {
    if !directory.is_dir() {
        print_stderr!("error: {} is not a directory", directory.display());
        return Exit::Usage;
    }
    match action() {
        Ok(()) => Exit::Valid,
        Err(error) => {
            print_error(&error, Some("choose another --port, or another directory"));
            Exit::Infrastructure
        }
    }
}
