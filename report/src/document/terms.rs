//! Links the terms on a page to their definitions at its end.

use std::collections::BTreeMap;

use maud::{Html, html};

use crate::glossary::{self, Topic};

/// The start of every link to a definition. Quotes in text are escaped, so no text contains it.
const LINK_START: &str = "href=\"#term-";

/// Writes `label` as a link to the definition of `word`, if the glossary has one.
pub(crate) fn term_link(label: &str, word: &str) -> Html {
    match glossary::find(word) {
        Some(topic) => {
            html! { a.term href={ "#term-" (anchor(topic)) } title=(topic.text) { (label) } }
        }
        None => html! { (label) },
    }
}

/// Writes the definitions to which `contents` links, in alphabetical order.
pub(crate) fn definitions(contents: Html) -> Html {
    let contents = contents.into_string();
    let anchors = contents.split(LINK_START).skip(1).filter_map(|rest| rest.split('"').next());
    let topics: BTreeMap<&str, Topic> =
        anchors.filter_map(|anchor| Some((anchor, glossary::find(anchor)?))).collect();
    html! {
        @if !topics.is_empty() {
            dl.terms {
                @for (anchor, topic) in topics {
                    dt id={ "term-" (anchor) } { (preferred_name(topic)) }
                    dd { (super::prose::prose(topic.text)) }
                }
            }
        }
    }
}

fn preferred_name(topic: Topic) -> &'static str {
    topic.name.split(", ").next().unwrap_or_default()
}

fn anchor(topic: Topic) -> String {
    preferred_name(topic).to_lowercase().replace(' ', "-")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_link_has_its_definition() {
        for topic in glossary::ALL {
            for word in topic.name.split(", ") {
                let link = term_link(word, word);
                let text = link.clone().into_string();
                let (_, rest) = text.split_once("href=\"#").expect(word);
                let id = rest.split('"').next().unwrap();
                assert!(
                    definitions(link).into_string().contains(&format!("<dt id=\"{id}\">")),
                    "{word}"
                );
            }
        }
    }
}
