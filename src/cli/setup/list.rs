//! `rashomon list`: lists the valid names for options such as `--store` and `--workload`.

use clap::{Args, ValueEnum};
use rashomon_checker::consistency::Guarantee;
use rashomon_checker::internal::collections::Collection;
use rashomon_checker::internal::model::built_in::Model;
use rashomon_checker::internal::verdict::guarantees::LINEARIZABLE;
use rashomon_harness::plan::WorkloadName;
use rashomon_nemesis::FaultKind;
use rashomon_report::internal::document::look::Detail;
use rashomon_stores::internal::catalogue::Store;
use rashomon_stores::internal::mutant::Mutant;
use rashomon_systems::internal::entry::SystemEntry;
use rashomon_systems::internal::registry;
use rashomon_systems::internal::registry::ALL;

use crate::cli::{look, print, print_json};
use crate::exit::Exit;
use crate::zoo::table;

/// List the available stores, workloads, faults, guarantees, models or bugs
#[derive(Debug, Args)]
pub(crate) struct ListArguments {
    /// Category to list
    #[arg(value_enum)]
    category: Option<Category>,
    /// Print as JSON on standard output
    #[arg(long)]
    json: bool,
    /// Print the list of bugs as a Markdown table, as in docs/zoo.md
    #[arg(long, conflicts_with = "json")]
    markdown: bool,
}

/// A category that can be listed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Category {
    /// Stores and their settings, for --store
    Stores,
    /// Client workloads, for --workload
    Workloads,
    /// Fault kinds, for --nemesis
    Faults,
    /// Consistency guarantees, for --expect and `rashomon check --guarantees`
    Guarantees,
    /// Data models, for `rashomon check --model`
    Models,
    /// Bugs that --bug can plant in the built-in stores, and harmless changes (controls) that check
    /// for false positives. --verbose adds their symptoms and triggers
    Bugs,
}

pub(crate) fn run(arguments: &ListArguments) -> Exit {
    match arguments.category {
        None => {
            print_stderr!(
                "error: specify what to list: stores, workloads, faults, guarantees, models or bugs"
            );
            return Exit::Usage;
        }
        Some(Category::Bugs) => print_bugs(arguments),
        Some(category) => print_names(&names_in_category(category), arguments.json),
    }
    let omitted: Vec<&str> = registry::omitted().collect();
    if arguments.category == Some(Category::Stores) && !omitted.is_empty() {
        let names = omitted.join(", ");
        status!("not part of this build: {names}; each needs Linux and its Cargo feature");
    }
    Exit::Valid
}

fn print_bugs(arguments: &ListArguments) {
    let entries = || Store::ALL.iter().flat_map(|store| store.mutants());
    if arguments.json {
        print_json(&entries().collect::<Vec<_>>());
    } else if arguments.markdown {
        print(table::markdown(entries()));
    } else if look().detail == Detail::Verbose {
        print(table::catalogue(entries()));
    } else {
        print_names(&names_in_category(Category::Bugs), false);
    }
}

/// Returns the names in `category`, each with its description.
fn names_in_category(category: Category) -> Vec<(String, String)> {
    let pair = |name: &str, summary: &str| (name.to_owned(), summary.to_owned());
    match category {
        Category::Bugs => {
            let describe = |store: Store, bug: &Mutant| {
                let kind = if bug.is_control() { ", harmless" } else { "" };
                pair(bug.name, &format!("{store}{kind}: {}", bug.broken))
            };
            Store::ALL
                .iter()
                .flat_map(|&store| store.mutants().map(move |bug| describe(store, bug)))
                .collect()
        }
        Category::Stores => {
            let describe = |system: &SystemEntry| {
                let settings = match system.settings {
                    "" => String::new(),
                    settings => format!("; settings: {settings}"),
                };
                (system.name.to_owned(), format!("{}{settings}", system.summary))
            };
            ALL.iter().map(describe).collect()
        }
        Category::Workloads => WorkloadName::all()
            .map(|it| match it.option_names().join(", ") {
                options if options.is_empty() => pair(it.name, it.summary),
                options => pair(it.name, &format!("{} (options: {options})", it.summary)),
            })
            .collect(),
        Category::Faults => {
            FaultKind::ALL.into_iter().map(|kind| pair(kind.name(), kind.summary())).collect()
        }
        Category::Guarantees => {
            let others = Guarantee::ALL.iter().map(|it| it.as_str());
            [LINEARIZABLE].into_iter().chain(others).map(|name| pair(name, "")).collect()
        }
        Category::Models => {
            let objects = Model::NAMES.into_iter().map(|name| (name, Model::operations(name)));
            let collections =
                Collection::NAMES.into_iter().map(|name| (name, Collection::operations(name)));
            let describe = |(name, operations): (&str, &[&str])| pair(name, &operations.join(", "));
            let transactions =
                crate::cli::check::transaction_models().map(|name| pair(name, "transactions"));
            let visibility = ["comments", "sequential"].map(|name| {
                pair(name, "checks the order in which writes become visible to readers")
            });
            objects.chain(collections).map(describe).chain(transactions).chain(visibility).collect()
        }
    }
}

fn print_names(entries: &[(String, String)], json: bool) {
    if json {
        return print_json(&entries.iter().map(|(name, _)| name).collect::<Vec<_>>());
    }
    let width = entries.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
    let line = |(name, summary): &(String, String)| {
        format!("{}\n", format!("{name:width$}  {summary}").trim_end())
    };
    print(entries.iter().map(line).collect::<String>());
}
