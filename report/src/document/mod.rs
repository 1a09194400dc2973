//! A small document model, with writers for terminals, Markdown and HTML.
//!
//! A document is a slice of [`Block`]s that hold unescaped text. The writers do all escaping and
//! column alignment. They omit rows, lists and sections that have no contents, so callers need not
//! test for those. A `class` names a rule of the pages' style sheet, and only HTML uses it.
//!
//! | module | purpose |
//! |---|---|
//! | `text`, `table` | inline text and tables |
//! | `terminal`, `markdown`, `html` | the writers |
//! | `look`, `styled` | colours and wrapping in a terminal, and the type of text that has them |
//! | `prose`, `terms` | sentences on a page, and the definitions of their terms |
//! | `escape` | escaping for XML, Markdown and URLs |

pub(crate) mod escape;
pub(crate) mod html;
pub mod look;
pub mod markdown;
pub(crate) mod prose;
pub mod styled;
pub mod table;
pub mod terminal;
pub(crate) mod terms;
pub mod text;
pub mod wording;
#[cfg(test)]
mod tests;

use look::{Ink, LABEL_COLUMN_WIDTH};
use maud::Html;
use table::Table;
use text::Text;

/// A part of a document that starts on a new line.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the comment of each variant describes its fields")]
pub enum Block {
    /// Text that is not set apart from its neighbours, such as the value of a [`Row`].
    Line(Text),
    /// An empty line. A page ignores it, because its style sheet sets the spacing.
    Gap,
    /// A paragraph.
    Paragraph { text: Text, class: &'static str },
    /// A heading. Level 1 is the highest.
    Heading { level: usize, text: Text },
    /// Labelled values. In a terminal, the labels take `label_width` columns.
    Rows { rows: Vec<Row>, label_width: usize },
    /// An unordered list.
    List { items: Vec<Text>, class: &'static str },
    /// A table.
    Table(Table),
    /// Preformatted text. Trailing white space is dropped.
    Code { text: String, kind: CodeKind },
    /// Blocks that are hidden until the reader opens them. A terminal always shows them.
    Fold { summary: Text, blocks: Vec<Block> },
    /// Blocks under a heading of level 2. `id` is the target of links, and may be empty.
    Section { title: String, id: String, class: &'static str, blocks: Vec<Block> },
    /// HTML, such as a drawing. Only a page shows it.
    Figure(Html),
}

/// The kind of preformatted text, which decides how it is displayed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CodeKind {
    /// Text in the language with this Markdown name, such as `text` or `toml`.
    Source(&'static str),
    /// Log lines, which wrap.
    Log,
    /// A diagram. It scrolls, because wrapping would misalign its columns.
    Diagram,
    /// A shell command, which one click selects.
    Command,
}

impl Block {
    /// Returns a [`Block::Line`].
    pub fn line(text: impl Into<Text>) -> Self {
        Block::Line(text.into())
    }

    /// Returns `rows` with a label column of the usual width.
    pub fn rows(rows: impl IntoIterator<Item = Row>) -> Self {
        Block::Rows { rows: rows.into_iter().collect(), label_width: LABEL_COLUMN_WIDTH }
    }

    pub(crate) fn paragraph(text: impl Into<Text>) -> Self {
        Block::Paragraph { text: text.into(), class: "" }
    }

    /// Returns a paragraph in small print.
    pub(crate) fn note(text: impl Into<Text>) -> Self {
        Block::Paragraph { text: text.into(), class: "note" }
    }

    /// Returns a paragraph in large print, which explains a verdict.
    pub(crate) fn lead(text: impl Into<Text>) -> Self {
        Block::Paragraph { text: text.into(), class: "why" }
    }

    pub(crate) fn heading(level: usize, text: impl Into<Text>) -> Self {
        Block::Heading { level, text: text.into() }
    }

    pub(crate) fn list(items: impl IntoIterator<Item = impl Into<Text>>) -> Self {
        Block::List { items: items.into_iter().map(Into::into).collect(), class: "" }
    }

    /// Returns a list whose items are whole sentences.
    pub(crate) fn sentences(items: impl IntoIterator<Item = impl Into<Text>>) -> Self {
        Block::List { items: items.into_iter().map(Into::into).collect(), class: "sentences" }
    }

    pub(crate) fn code(kind: CodeKind, text: impl Into<String>) -> Self {
        Block::Code { text: text.into(), kind }
    }

    /// Returns preformatted text in no particular language.
    pub(crate) fn preformatted(text: impl Into<String>) -> Self {
        Block::code(CodeKind::Source("text"), text)
    }

    pub(crate) fn fold(summary: impl Into<Text>, blocks: impl Into<Vec<Block>>) -> Self {
        Block::Fold { summary: summary.into(), blocks: blocks.into() }
    }

    pub(crate) fn section(title: impl Into<String>, blocks: impl Into<Vec<Block>>) -> Self {
        Block::section_with_id("", title, blocks)
    }

    pub(crate) fn section_with_id(
        id: &str,
        title: impl Into<String>,
        blocks: impl Into<Vec<Block>>,
    ) -> Self {
        Block::Section { title: title.into(), id: id.into(), class: "", blocks: blocks.into() }
    }
}

/// A labelled value.
#[derive(Clone, Debug)]
pub struct Row {
    pub(crate) label: String,
    pub(crate) value: Vec<Block>,
    ink: Option<Ink>,
}

impl Row {
    /// Returns a row whose value is `blocks`.
    pub fn new(label: impl Into<String>, blocks: impl IntoIterator<Item = Block>) -> Self {
        Row { label: label.into(), value: blocks.into_iter().collect(), ink: None }
    }

    /// Returns a row with one line.
    pub fn text(label: impl Into<String>, text: impl Into<Text>) -> Self {
        Row::new(label, [Block::line(text)])
    }

    /// Returns a row with any number of lines.
    pub fn lines(
        label: impl Into<String>,
        lines: impl IntoIterator<Item = impl Into<Text>>,
    ) -> Self {
        Row::new(label, lines.into_iter().map(Block::line))
    }

    /// Marks the row as prose: a terminal colours its label with `ink`, and wraps all of its value. Such a
    /// row always has a label column of the usual width.
    #[must_use]
    pub(crate) fn styled(self, ink: Ink) -> Self {
        Row { ink: Some(ink), ..self }
    }
}
