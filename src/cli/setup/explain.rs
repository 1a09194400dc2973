//! `rashomon explain`: prints the definitions of the terms used in verdicts.

use clap::Args;
use rashomon_report::internal::document::look::Ink;
use rashomon_report::internal::glossary;
use rashomon_report::internal::glossary::Topic;
use rashomon_stores::internal::unknown_name::UnknownName;

use crate::cli::{look, print, print_error, print_json};
use crate::exit::Exit;

/// Explain a term used in verdicts: a guarantee, an anomaly or a fault
#[derive(Debug, Args)]
pub(crate) struct ExplainArguments {
    /// Term to explain, such as linearizable, stale-read or partition. Default: all terms
    #[arg(value_name = "TOPIC", num_args = 0..)]
    topic: Vec<String>,
    /// Print as JSON on standard output
    #[arg(long)]
    json: bool,
}

pub(crate) fn run(arguments: &ExplainArguments) -> Exit {
    let word = arguments.topic.join("-");
    let found: Vec<Topic> = match word.is_empty() {
        true => glossary::ALL.to_vec(),
        false => glossary::find(&word).into_iter().collect(),
    };
    if found.is_empty() {
        let names = glossary::ALL.iter().flat_map(|topic| topic.name.split(", "));
        print_error(
            &UnknownName::new("word", &word, names),
            Some("`rashomon explain` lists them all"),
        );
        return Exit::Usage;
    }
    if arguments.json {
        print_json(&found.iter().map(|topic| (topic.name, topic.text)).collect::<Vec<_>>());
        return Exit::Valid;
    }
    let look = look();
    for (index, topic) in found.iter().enumerate() {
        print(if index == 0 { "" } else { "\n" });
        print(look.coloured(Ink::Name, topic.name) + "\n" + look.indented(topic.text));
    }
    Exit::Valid
}
