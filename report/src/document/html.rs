//! Writes a document as HTML for the style sheet in `html/assets/report.css`.

use super::escape::{escape_html, prose_html};
use super::table::{Cell, Column, Table};
use super::text::{Span, Style, Text};
use super::{Block, CodeKind, Row};
use crate::glossary;

/// Writes `blocks` as a fragment of a page.
pub(crate) fn to_html(blocks: &[Block]) -> String {
    blocks.iter().map(write_block).collect()
}

/// Renders `label` with the glossary's definition of `word` as a tooltip, if there is one.
pub(crate) fn with_glossary_tooltip(label: &str, word: &str) -> String {
    match glossary::find(word) {
        Some(topic) => format!(
            "<span class=\"word\" tabindex=\"0\">{}<span class=\"tip\" role=\"tooltip\">{}</span></span>",
            escape_html(label),
            escape_html(topic.text)
        ),
        None => escape_html(label).to_string(),
    }
}

fn write_block(block: &Block) -> String {
    match block {
        Block::Line(text) => inline(text),
        Block::Gap => String::new(),
        Block::Paragraph { text, class } => element("p", &[("class", class)], &inline(text)),
        Block::Heading { level, text } => element(&format!("h{level}"), &[], &inline(text)),
        Block::Rows { rows, .. } => {
            let rows: String = rows.iter().map(write_row).collect();
            unless_empty("dl", &[("class", "because")], &rows)
        }
        Block::List { items, class } => {
            let items = items.iter().map(|item| unless_empty("li", &[], &inline(item)));
            unless_empty("ul", &[("class", class)], &items.collect::<String>())
        }
        Block::Table(table) => write_table(table),
        Block::Code { text, kind } => {
            let attribute = match kind {
                CodeKind::Source(_) => ("class", ""),
                CodeKind::Log => ("class", "lines"),
                CodeKind::Diagram => ("tabindex", "0"),
                CodeKind::Command => ("class", "lines command"),
            };
            unless_empty("pre", &[attribute], &escape_html(text.trim_end()).to_string())
        }
        Block::Fold { summary, blocks } => {
            let summary = element("summary", &[], &inline(summary));
            unless_empty("details", &[], &titled(summary, blocks))
        }
        Block::Section { title, id, class, blocks } => {
            let heading = element("h2", &[], &escape_html(title).to_string());
            unless_empty("section", &[("class", class), ("id", id)], &titled(heading, blocks))
        }
        Block::Figure(html) => html.clone(),
    }
}

/// Writes `blocks` after the HTML `title`, or nothing if they are empty.
fn titled(title: String, blocks: &[Block]) -> String {
    let contents = to_html(blocks);
    if contents.is_empty() { contents } else { title + &contents }
}

fn write_row(row: &Row) -> String {
    let is_line = |block: &Block| matches!(block, Block::Line(_));
    let lines = row.value.chunk_by(|block, next| !(is_line(block) && is_line(next)));
    let value = lines.map(to_html).collect::<Vec<_>>().join("<br>");
    match value.is_empty() {
        true => value,
        false => format!("<dt>{}</dt><dd>{value}</dd>", escape_html(&row.label)),
    }
}

fn write_table(table: &Table) -> String {
    let class_of = |column: &Column| if column.is_numeric { "number" } else { "" };
    let write_heading = |column: &Column| {
        element("th", &[("class", class_of(column))], &escape_html(&column.heading).to_string())
    };
    let write_cell = |(cell, column): (&Cell, &Column)| {
        let class = format!("{} {}", class_of(column), cell.class);
        let contents = inline(&cell.text) + &to_html(&cell.details);
        let heading = if table.stacks { &*column.heading } else { "" };
        let attributes =
            [("class", class.trim()), ("title", &cell.tooltip), ("data-heading", heading)];
        element("td", &attributes, &contents)
    };
    let write_cells = |cells: &Vec<Cell>| {
        element("tr", &[], &cells.iter().zip(&table.columns).map(write_cell).collect::<String>())
    };
    let headings: String = table.columns.iter().map(write_heading).collect();
    let rows: String = table.rows.iter().map(write_cells).collect();
    let contents = format!("<thead><tr>{headings}</tr></thead><tbody>{rows}</tbody>");
    let html = element("table", &[("class", table.class)], &contents);
    if table.scrolls { element("div", &[("class", "scroll")], &html) } else { html }
}

fn inline(text: &Text) -> String {
    let write = |span: &Span| match span {
        Span::Plain(text) | Span::Markdown(text) => prose_html(text),
        Span::Name(text) => escape_html(text).to_string(),
        Span::Code(code) => element("code", &[], &escape_html(code).to_string()),
        Span::Term(word) => with_glossary_tooltip(word, word),
        Span::LineBreak => "<br>".to_owned(),
        Span::Styled(style, text) => {
            let contents = inline(text);
            match style {
                Style::Strong => element("b", &[], &contents),
                Style::Small => element("small", &[], &contents),
                Style::Class(class) => element("span", &[("class", class)], &contents),
                Style::Tooltip(tooltip) => element("span", &[("title", tooltip)], &contents),
                Style::Link(url) => element("a", &[("href", url)], &contents),
            }
        }
    };
    text.0.iter().map(write).collect()
}

/// Writes an element around the HTML `contents`. Attributes with empty values are omitted.
fn element(tag: &str, attributes: &[(&str, &str)], contents: &str) -> String {
    let attributes: String = attributes
        .iter()
        .filter(|(_, value)| !value.is_empty())
        .map(|(name, value)| format!(" {name}=\"{}\"", escape_html(value)))
        .collect();
    format!("<{tag}{attributes}>{contents}</{tag}>")
}

/// Like [`element`], but writes nothing if `contents` is empty.
fn unless_empty(tag: &str, attributes: &[(&str, &str)], contents: &str) -> String {
    if contents.is_empty() { String::new() } else { element(tag, attributes, contents) }
}
