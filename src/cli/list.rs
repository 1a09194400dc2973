//! `rashomon list`: what there is to choose from.

use clap::{Args, ValueEnum};
use rashomon_checker::collections::Collection;
use rashomon_checker::consistency::Guarantee;
use rashomon_checker::model::Model;
use rashomon_harness::guarantees::LINEARIZABLE;
use rashomon_harness::workload;
use rashomon_nemesis::FaultKind;
use rashomon_stores::catalogue::Store;
use rashomon_stores::raft::ReadMode;

use super::{print_json, print_text};
use crate::exit::Exit;
use crate::zoo::table;

/// List what there is to choose from: stores, workloads, kinds of fault, guarantees, models, bugs
#[derive(Debug, Args)]
pub(super) struct ListArguments {
    /// What to list
    #[arg(value_enum)]
    what: Option<What>,
    /// Print as JSON on standard output
    #[arg(long)]
    json: bool,
    /// Print bugs as a Markdown table, as in docs/zoo.md
    #[arg(long, conflicts_with = "json")]
    markdown: bool,
}

/// What can be listed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum What {
    /// Systems that can be tested, with their settings, for --store
    Stores,
    /// What clients can do, for --workload
    Workloads,
    /// Kinds of fault, for --nemesis
    Faults,
    /// What systems may guarantee, for `rashomon check --guarantees`
    Guarantees,
    /// Models that histories are judged by, for `rashomon check --model`
    Models,
    /// Bugs that can be planted in built-in stores with --bug, and controls
    Bugs,
    /// Values of the setting `reads` of Raft
    #[value(hide = true)]
    Reads,
}

pub(super) fn run(arguments: &ListArguments) -> Exit {
    match arguments.what {
        None => {
            tell!("error: say what to list: stores, workloads, faults, guarantees, models or bugs");
            return Exit::Usage;
        }
        Some(What::Bugs) => bugs(arguments),
        Some(what) => names(&known(what), arguments.json),
    }
    let omitted: Vec<&str> = rashomon_systems::omitted().collect();
    if arguments.what == Some(What::Stores) && !omitted.is_empty() {
        let names = omitted.join(", ");
        talk!("not part of this build: {names}; each needs Linux and its Cargo feature");
    }
    Exit::Valid
}

fn bugs(arguments: &ListArguments) {
    let entries = || Store::ALL.iter().flat_map(|store| store.mutants());
    if arguments.json {
        print_json(&entries().collect::<Vec<_>>());
    } else if arguments.markdown {
        print_text(&table::markdown(entries()));
    } else {
        print_text(&table::catalogue(entries()));
    }
}

/// Names, each with what it is.
fn known(what: What) -> Vec<(String, String)> {
    let pair = |name: &str, summary: &str| (name.to_owned(), summary.to_owned());
    match what {
        What::Bugs => Vec::new(),
        What::Reads => ReadMode::ALL.map(|mode| pair(mode.name(), "")).into(),
        What::Stores => {
            let told = |system: &rashomon_systems::Listed| {
                let settings = match system.settings {
                    "" => String::new(),
                    settings => format!("; settings: {settings}"),
                };
                (system.name.to_owned(), format!("{}{settings}", system.summary))
            };
            rashomon_systems::ALL.iter().map(told).collect()
        }
        What::Workloads => workload::WorkloadName::all()
            .map(|it| match it.option_names().join(", ") {
                options if options.is_empty() => pair(it.name, it.summary),
                options => pair(it.name, &format!("{} (options: {options})", it.summary)),
            })
            .collect(),
        What::Faults => {
            FaultKind::ALL.into_iter().map(|kind| pair(kind.name(), kind.summary())).collect()
        }
        What::Guarantees => {
            let others = Guarantee::ALL.iter().map(|it| it.as_str());
            [LINEARIZABLE].into_iter().chain(others).map(|name| pair(name, "")).collect()
        }
        What::Models => {
            let objects = Model::NAMES.into_iter().map(|name| (name, Model::operations(name)));
            let collections =
                Collection::NAMES.into_iter().map(|name| (name, Collection::operations(name)));
            let told = |(name, operations): (&str, &[&str])| pair(name, &operations.join(", "));
            let transactions =
                super::check::transaction_models().map(|name| pair(name, "transactions"));
            objects.chain(collections).map(told).chain(transactions).collect()
        }
    }
}

fn names(known: &[(String, String)], json: bool) {
    if json {
        return print_json(&known.iter().map(|(name, _)| name).collect::<Vec<_>>());
    }
    let width = known.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
    let line = |(name, summary): &(String, String)| {
        format!("{}\n", format!("{name:width$}  {summary}").trim_end())
    };
    print_text(&known.iter().map(line).collect::<String>());
}
