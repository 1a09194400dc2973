//! Text within a line, with its styles and links.

use std::ops::{Add, AddAssign};
use std::path::Path;

use super::escape::relative_url;

/// Unescaped text with inline styles. Join parts with `+`.
#[derive(Clone, Debug, Default)]
pub struct Text(pub(super) Vec<Span>);

#[derive(Clone, Debug)]
pub(super) enum Span {
    Plain(String),
    Name(String),
    Code(String),
    Term(String),
    Explained(String),
    Markdown(String),
    LineBreak,
    Styled(Style, Text),
}

#[derive(Clone, Debug)]
pub(super) enum Style {
    Strong,
    Small,
    Class(String),
    Tooltip(String),
    Link(String),
}

impl Text {
    /// Returns an untrusted name. A terminal also escapes its newlines and tabs.
    pub fn name(name: impl Into<String>) -> Self {
        Text(vec![Span::Name(name.into())])
    }

    /// Returns text in a fixed-width font.
    pub fn code(code: impl Into<String>) -> Self {
        Text(vec![Span::Code(code.into())])
    }

    /// Returns trusted Markdown. The other writers treat it as plain text.
    pub fn markdown(markdown: impl Into<String>) -> Self {
        Text(vec![Span::Markdown(markdown.into())])
    }

    /// Returns a word that a page links to its definition from the glossary.
    pub(crate) fn term(word: &str) -> Self {
        Text(vec![Span::Term(word.into())])
    }

    /// Returns a sentence whose jargon a page links to its definitions.
    pub(crate) fn explained(sentence: impl Into<String>) -> Self {
        Text(vec![Span::Explained(sentence.into())])
    }

    pub(crate) fn line_break() -> Self {
        Text(vec![Span::LineBreak])
    }

    pub(crate) fn strong(text: impl Into<Text>) -> Self {
        text.into().styled(Style::Strong)
    }

    pub(crate) fn small(text: impl Into<Text>) -> Self {
        text.into().styled(Style::Small)
    }

    /// Returns `text` with a class of the style sheet.
    pub(crate) fn classed(class: impl Into<String>, text: impl Into<Text>) -> Self {
        text.into().styled(Style::Class(class.into()))
    }

    /// Returns a link to the section `id` of the same page.
    pub(crate) fn link_to_section(id: &str, text: impl Into<Text>) -> Self {
        text.into().styled(Style::Link(format!("#{id}")))
    }

    /// Returns a link to the file at `path`, which is relative to the document.
    pub(crate) fn link_to_file(path: impl AsRef<Path>, text: impl Into<Text>) -> Self {
        text.into().styled(Style::Link(relative_url(path.as_ref())))
    }

    pub(crate) fn with_tooltip(self, tooltip: &str) -> Self {
        self.styled(Style::Tooltip(tooltip.into()))
    }

    fn styled(self, style: Style) -> Self {
        Text(vec![Span::Styled(style, self)])
    }
}

impl From<String> for Text {
    fn from(text: String) -> Self {
        Text(vec![Span::Plain(text)])
    }
}

impl From<&String> for Text {
    fn from(text: &String) -> Self {
        text.clone().into()
    }
}

impl From<&str> for Text {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

impl<T: Into<Text>> AddAssign<T> for Text {
    fn add_assign(&mut self, other: T) {
        self.0.extend(other.into().0);
    }
}

impl<T: Into<Text>> Add<T> for Text {
    type Output = Text;

    fn add(mut self, other: T) -> Text {
        self += other;
        self
    }
}
