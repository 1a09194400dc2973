//! Determines which guarantees to check for a history that Maelstrom recorded.
//!
//! The history does not record that a counter only had to converge, or which isolation level
//! transactions had to satisfy. That information is read from the other files in Maelstrom's run
//! directory.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use rashomon_checker::Spec;
use rashomon_checker::consistency::{Clocks, Guarantee};
use rashomon_checker::internal::common::text::one_line;
use rashomon_checker::verdict::{Guarantees, Level};
use rashomon_report::internal::run::terminal::run_summary::printable;

use super::sources::JEPSEN_HISTORIES;

/// Number of bytes searched at the start of `jepsen.log` and `results.edn`.
const HEAD_BYTES: u64 = 1 << 20;

/// The options of a Maelstrom run that decide how its history is checked.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct MaelstromRun {
    workload: String,
    /// The value of `--consistency-models`, if it is known to have been given.
    level: Option<String>,
    /// Whether the run is known to have had a single client. Convergence is then not checked,
    /// because it compares the final reads of several clients.
    has_one_client: bool,
}

impl MaelstromRun {
    /// Returns the run that produced `history`, or `None` if the file is not in a Maelstrom run
    /// directory.
    pub(super) fn of_history(history: &Path) -> Option<MaelstromRun> {
        history.file_name().filter(|name| JEPSEN_HISTORIES.iter().any(|it| name == it))?;
        let logged = read_head(&history.with_file_name("jepsen.log"));
        logged
            .as_deref()
            .and_then(MaelstromRun::from_log)
            .or_else(|| MaelstromRun::from_directory(history))
    }

    /// Parses the command line at the start of Jepsen's log. Only a Maelstrom command line has
    /// `--bin`.
    fn from_log(log: &str) -> Option<MaelstromRun> {
        let line = log.lines().skip_while(|line| !line.ends_with("Command line:")).nth(1)?;
        let words: Vec<&str> =
            line.split([' ', '=']).map(|word| word.trim_matches(['"', '\''])).collect();
        // The last occurrence of an option wins.
        let option = |names: &[&str]| {
            words.windows(2).rfind(|pair| names.contains(&pair[0])).map(|pair| pair[1].to_owned())
        };
        option(&["--bin"])?;
        Some(MaelstromRun {
            workload: option(&["-w", "--workload"])?,
            level: option(&["--consistency-models"]),
            has_one_client: match option(&["--concurrency"]).as_deref() {
                None | Some("1n") => option(&["--node-count"]).as_deref() == Some("1"),
                Some(clients) => clients == "1",
            },
        })
    }

    /// Takes the workload from the path `store/WORKLOAD/RUN`. A Maelstrom run is recognised by
    /// `:msgs-per-op` in its results.
    fn from_directory(history: &Path) -> Option<MaelstromRun> {
        read_head(&history.with_file_name("results.edn"))
            .filter(|it| it.contains(":msgs-per-op"))?;
        let history = history.canonicalize().ok()?;
        let workload = history.parent()?.parent()?.file_name()?.to_str()?;
        Some(MaelstromRun { workload: workload.to_owned(), level: None, has_one_client: false })
    }

    /// Makes the model and guarantees of this Maelstrom run the defaults of `spec`, and prints a
    /// note about them, prefixed with `file`.
    pub(super) fn apply_defaults(&self, spec: Spec, file: &str) -> Spec {
        let file = one_line(file);
        let workload = self.workload.as_str();
        let (model, guarantees) = match (workload, workload.strip_prefix("txn-"), &self.level) {
            ("broadcast" | "g-set", ..) => ("set-full", None),
            ("g-counter" | "pn-counter", ..) => {
                use Guarantee::{Convergence, NoLostWrites, NoValuesFromNowhere};
                let convergence = (!self.has_one_client).then_some(Convergence);
                let eventual = convergence.into_iter().chain([NoLostWrites, NoValuesFromNowhere]);
                ("counter", Some(Guarantees::only(eventual, Clocks::PERFECT)))
            }
            (_, Some(model), Some(level)) => match level.parse::<Level>() {
                Ok(level) => (model, Some(Guarantees::isolated(level))),
                Err(_) => {
                    let level = printable(level);
                    print_stderr!(
                        "warning: {file}: ignoring the Maelstrom run's --consistency-models {level}; pass the isolation levels to check with -c"
                    );
                    return spec;
                }
            },
            _ => return spec,
        };
        let Ok(subject) = model.parse() else { return spec };
        let default = match &guarantees {
            Some(Guarantees { isolation: Some(level), .. }) => format!("-c {level}"),
            Some(guarantees) => format!("--guarantees {}", guarantees.names().replace(' ', "")),
            None => format!("--model {model}"),
        };
        print_stderr!(
            "note: {file}: this is a Maelstrom {workload} run, so the check defaults to {default}"
        );
        spec.system(subject, guarantees.unwrap_or_else(Guarantees::linearizable))
    }
}

/// Returns the first [`HEAD_BYTES`] bytes of a regular file, if it is readable.
fn read_head(path: &Path) -> Option<String> {
    let mut bytes = Vec::new();
    path.is_file()
        .then(|| File::open(path))?
        .ok()?
        .take(HEAD_BYTES)
        .read_to_end(&mut bytes)
        .ok()?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}
