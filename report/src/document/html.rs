//! Writes a document as HTML for the style sheet in `html/assets/report.css`.

use maud::{Html, html};

use super::prose::{explained, prose};
use super::table::{Cell, Column, Table};
use super::terms::term_link;
use super::text::{Span, Style, Text};
use super::{Block, CodeKind, Row};

/// Writes `blocks` as a fragment of a page.
pub(crate) fn to_html(blocks: &[Block]) -> Html {
    html! { @for block in blocks { (write_block(block)) } }
}

/// Writes a section that is closed until the reader opens it, or follows a link to `id`. Writes nothing
/// if `contents` is empty.
pub(crate) fn folded_section(id: &str, title: &str, contents: &Html) -> Html {
    unless_empty(contents, || {
        html! { details.part { summary { h2 { (title) } } section id=(id) { (contents) } } }
    })
}

fn write_block(block: &Block) -> Html {
    match block {
        Block::Line(text) => inline(text),
        Block::Gap => Html::default(),
        Block::Paragraph { text, class } => html! { p class=[filled(class)] { (inline(text)) } },
        Block::Heading { level: ..=2, text } => html! { h2 { (inline(text)) } },
        Block::Heading { text, .. } => html! { h3 { (inline(text)) } },
        Block::Rows { rows, .. } => {
            let rows = html! { @for row in rows { (write_row(row)) } };
            unless_empty(&rows, || html! { dl.because { (rows) } })
        }
        Block::List { items, class } => {
            let items = html! {
                @for item in items.iter().map(inline).filter(|item| !is_empty(item)) { li { (item) } }
            };
            unless_empty(&items, || html! { ul class=[filled(class)] { (items) } })
        }
        Block::Table(table) => write_table(table),
        Block::Code { text, kind } => write_code(text.trim_end(), *kind),
        Block::Fold { summary, blocks } => {
            let contents = to_html(blocks);
            unless_empty(
                &contents,
                || html! { details { summary { (inline(summary)) } (contents) } },
            )
        }
        Block::Section { title, id, class, blocks } => {
            let contents = to_html(blocks);
            unless_empty(&contents, || {
                html! { section class=[filled(class)] id=[filled(id)] { h2 { (title) } (contents) } }
            })
        }
        Block::Figure(figure) => figure.clone(),
    }
}

fn write_code(text: &str, kind: CodeKind) -> Html {
    match kind {
        _ if text.is_empty() => Html::default(),
        CodeKind::Source(_) => html! { pre { (text) } },
        CodeKind::Log => html! { pre.lines { (text) } },
        CodeKind::Diagram => html! { pre tabindex="0" { (text) } },
        CodeKind::Command => html! { pre.lines.command { (text) } },
    }
}

fn write_row(row: &Row) -> Html {
    let is_line = |block: &Block| matches!(block, Block::Line(_));
    let lines = row.value.chunk_by(|block, next| !(is_line(block) && is_line(next)));
    let value = joined(lines.map(to_html), &html! { br; });
    unless_empty(&value, || html! { dt { (row.label) } dd { (value) } })
}

fn write_table(table: &Table) -> Html {
    let class_of = |column: &Column| if column.is_numeric { "number" } else { "" };
    let write_cell = |cell: &Cell, column: &Column| {
        let class = format!("{} {}", class_of(column), cell.class);
        let heading = filled(&column.heading).filter(|_| table.stacks);
        html! {
            td class=[filled(class.trim())] title=[filled(&cell.tooltip)] data-heading=[heading] {
                (inline(&cell.text)) (to_html(&cell.details))
            }
        }
    };
    let whole = html! {
        table class=[filled(table.class)] {
            thead { tr {
                @for column in &table.columns { th class=[filled(class_of(column))] { (column.heading) } }
            } }
            tbody {
                @for cells in &table.rows {
                    tr { @for (cell, column) in cells.iter().zip(&table.columns) { (write_cell(cell, column)) } }
                }
            }
        }
    };
    if table.scrolls {
        html! { div.scroll { (whole) } }
    } else {
        whole
    }
}

/// Writes text within a line.
pub(crate) fn inline(text: &Text) -> Html {
    html! { @for span in &text.0 { (write_span(span)) } }
}

fn write_span(span: &Span) -> Html {
    match span {
        Span::Plain(text) | Span::Markdown(text) => prose(text),
        Span::Name(text) => html! { (text) },
        Span::Code(code) => html! { code { (code) } },
        Span::Term(word) => term_link(word, word),
        Span::Explained(sentence) => explained(sentence),
        Span::LineBreak => html! { br; },
        Span::Styled(style, text) => {
            let contents = inline(text);
            match style {
                Style::Strong => html! { b { (contents) } },
                Style::Small => html! { small { (contents) } },
                Style::Class(class) => html! { span class=[filled(class)] { (contents) } },
                Style::Tooltip(tooltip) => html! { span title=[filled(tooltip)] { (contents) } },
                Style::Link(url) => html! { a href=(url) { (contents) } },
            }
        }
    }
}

/// Writes `parts` with `separator` between them.
pub(crate) fn joined(parts: impl IntoIterator<Item = Html>, separator: &impl maud::ToHtml) -> Html {
    html! {
        @for (index, part) in parts.into_iter().enumerate() {
            @if index > 0 { (separator) }
            (part)
        }
    }
}

pub(crate) fn is_empty(html: &Html) -> bool {
    html.clone().into_string().is_empty()
}

/// Returns the value of an attribute, which is omitted if it is empty.
fn filled(value: &str) -> Option<&str> {
    Some(value).filter(|value| !value.is_empty())
}

/// Returns what `wrap` writes around `contents`, or nothing if those are empty.
fn unless_empty(contents: &Html, wrap: impl FnOnce() -> Html) -> Html {
    if is_empty(contents) { Html::default() } else { wrap() }
}
