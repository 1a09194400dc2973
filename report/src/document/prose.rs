//! Writes a sentence as HTML. Text between backticks becomes code, and jargon links to its definition.

use maud::{Html, html};

use super::terms::term_link;

/// The words of verdicts and diagnoses that a newcomer may not know. The glossary defines each.
const JARGON: [&str; 14] = [
    "linearizable",
    "cas",
    "term",
    "indeterminate",
    "nil",
    "walk",
    "quorum",
    "lease",
    "tombstone",
    "siblings",
    "final reader",
    "final read",
    "invariant",
    "minimised",
];

/// Writes `text`, with what is between each pair of backticks as code.
pub(crate) fn prose(text: &str) -> Html {
    with_marked_phrases(text, &[], |phrase| html! { (phrase) })
}

/// Like [`prose`], and links the first use of each piece of jargon to its definition.
pub(crate) fn explained(text: &str) -> Html {
    explained_with_names(text, &[], |name| html! { (name) })
}

/// Like [`explained`], and lets `mark_name` write each of `names` that occurs in `text`.
pub(crate) fn explained_with_names(
    text: &str,
    names: &[String],
    mark_name: impl Fn(&str) -> Html,
) -> Html {
    let phrases: Vec<&str> = names.iter().map(String::as_str).chain(JARGON).collect();
    let mut linked = Vec::new();
    with_marked_phrases(text, &phrases, |phrase| {
        if names.iter().any(|name| name == phrase) {
            return mark_name(phrase);
        }
        if linked.contains(&phrase) {
            return html! { (phrase) };
        }
        linked.push(phrase);
        term_link(phrase, phrase)
    })
}

fn with_marked_phrases<'p>(
    text: &str,
    phrases: &[&'p str],
    mut mark: impl FnMut(&'p str) -> Html,
) -> Html {
    html! {
        @for (words, code) in split_at_code(text) {
            @for (before, phrase) in split_at_phrases(words, phrases) {
                (before)
                @if let Some(phrase) = phrase { (mark(phrase)) }
            }
            @if let Some(code) = code { code { (code) } }
        }
    }
}

/// Splits `text` into stretches of words, each with the code that follows it. Backticks between double
/// quotes are part of a recorded value, and stay.
fn split_at_code(mut text: &str) -> Vec<(&str, Option<&str>)> {
    let (mut pieces, mut is_quoted) = (Vec::new(), false);
    while let Some((before, rest)) = text.split_once('`')
        && let Some((code, after)) = rest.split_once('`')
    {
        is_quoted ^= before.replace("\\\"", "").matches('"').count() % 2 == 1;
        if is_quoted {
            pieces.push((&text[..=before.len()], None));
            text = rest;
        } else {
            pieces.push((before, Some(code)));
            text = after;
        }
    }
    pieces.push((text, None));
    pieces
}

/// Splits `text` into stretches, each with the one of `phrases` that follows it.
fn split_at_phrases<'t, 'p>(
    mut text: &'t str,
    phrases: &[&'p str],
) -> Vec<(&'t str, Option<&'p str>)> {
    let mut pieces = Vec::new();
    while let Some((offset, phrase)) = first_phrase(text, phrases) {
        pieces.push((&text[..offset], Some(phrase)));
        text = &text[offset + phrase.len()..];
    }
    pieces.push((text, None));
    pieces
}

/// Finds the first of `phrases` that occurs in `text` as whole words, and returns it with its offset.
fn first_phrase<'p>(text: &str, phrases: &[&'p str]) -> Option<(usize, &'p str)> {
    let is_part_of_word = |c: char| c.is_alphanumeric() || matches!(c, '_' | '-' | '"');
    let find = |phrase: &&'p str| {
        let is_whole = |offset: &usize| {
            !text[..*offset].ends_with(is_part_of_word)
                && !text[offset + phrase.len()..].starts_with(is_part_of_word)
        };
        let offset = text.match_indices(phrase).map(|(offset, _)| offset).find(is_whole)?;
        Some((offset, *phrase))
    };
    phrases.iter().filter(|phrase| !phrase.is_empty()).filter_map(find).min_by_key(|found| found.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backticks_mark_code_except_in_values() {
        assert_eq!(
            prose(r#"read "a`b`c`", see `x "y"`"#).into_string(),
            "read &quot;a`b`c`&quot;, see <code>x &quot;y&quot;</code>"
        );
    }

    #[test]
    fn jargon_links_to_its_definition_once_and_not_as_a_value() {
        for word in JARGON {
            let html =
                explained(&format!("\"{word}\" `{word}` a{word} {word}, {word}")).into_string();
            assert_eq!(html.matches("href=\"#term-").count(), 1, "{html}");
            assert!(html.ends_with(&format!(">{word}</a>, {word}")), "{html}");
        }
    }
}
