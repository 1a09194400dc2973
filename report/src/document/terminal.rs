//! Writes a document for a terminal. Control characters are escaped, and styles and links are
//! reduced to their text.

use std::iter;

use rashomon_checker::internal::common::text::{one_line, printable};
use textwrap::core::display_width;

use super::look::{Look, wrap_at_spaces};
use super::styled::Styled;
use super::table::{Column, Table, Width};
use super::text::{Span, Text};
use super::{Block, Row};

/// Writes `blocks` with the colours and the width of `look`. Every line ends in a newline.
pub fn to_styled(blocks: &[Block], look: &Look) -> Styled {
    all_lines(blocks, look).into_iter().map(|line| Styled(line + "\n")).collect()
}

/// Writes `blocks` without colours or wrapping.
pub fn to_plain_text(blocks: &[Block]) -> String {
    to_styled(blocks, &Look::default()).into_ansi()
}

fn all_lines(blocks: &[Block], look: &Look) -> Vec<String> {
    blocks.iter().flat_map(|block| block_lines(block, look)).collect()
}

fn block_lines(block: &Block, look: &Look) -> Vec<String> {
    let titled = |title: String, blocks: &[Block]| {
        let lines = all_lines(blocks, look);
        if lines.is_empty() { lines } else { iter::once(title).chain(lines).collect() }
    };
    match block {
        Block::Line(text) | Block::Paragraph { text, .. } | Block::Heading { text, .. } => {
            wrapped(text, look)
        }
        Block::Gap => vec![String::new()],
        Block::Rows { rows, label_width } => {
            rows.iter().flat_map(|row| row_lines(row, *label_width, look)).collect()
        }
        Block::List { items, .. } => items.iter().flat_map(|item| wrapped(item, look)).collect(),
        Block::Table(table) => table_lines(table),
        Block::Code { text, .. } => {
            text.trim_end().lines().map(|line| printable(line).into_owned()).collect()
        }
        Block::Fold { summary, blocks } => titled(inline(summary), blocks),
        Block::Section { title, blocks, .. } => titled(printable(title).into_owned(), blocks),
        Block::Figure(_) => Vec::new(),
    }
}

/// Returns `text` as one line, with its spacing, or as several if the terminal is too narrow.
fn wrapped(text: &Text, look: &Look) -> Vec<String> {
    let line = inline(text);
    let Some(width) = look.width.filter(|width| display_width(&line) > *width) else {
        return vec![line];
    };
    let (indent, words) = line.split_at(line.len() - line.trim_start_matches(' ').len());
    let lines = wrap_at_spaces(words, width.saturating_sub(indent.len()));
    lines.iter().map(|line| format!("{indent}{line}")).collect()
}

fn inline(text: &Text) -> String {
    let write = |span: &Span| match span {
        Span::Plain(text)
        | Span::Code(text)
        | Span::Term(text)
        | Span::Explained(text)
        | Span::Markdown(text) => printable(text).into_owned(),
        Span::Name(name) => one_line(name),
        Span::LineBreak => " ".to_owned(),
        Span::Styled(_, text) => inline(text),
    };
    text.0.iter().map(write).collect()
}

/// Returns the lines of the row's value in a column, with the label before the first.
fn row_lines(row: &Row, label_width: usize, look: &Look) -> Vec<String> {
    let label = one_line(&row.label);
    let labels = iter::once(label.as_str()).chain(iter::repeat(""));
    let write = |(label, line): (&str, String)| {
        // A label that fills its column is still followed by a space.
        let label = format!("{label:width$} ", width = label_width.saturating_sub(1));
        let Some(ink) = row.ink else { return label + &line };
        let field = look.labelled(ink, &label, &line).into_ansi();
        field.strip_suffix('\n').unwrap_or(&field).to_owned()
    };
    let value_look = match row.ink {
        // A styled row escapes and wraps its value.
        Some(_) => Look::default(),
        None => Look { width: look.width.map(|width| width.saturating_sub(label_width)), ..*look },
    };
    labels.zip(all_lines(&row.value, &value_look)).map(write).collect()
}

fn table_lines(table: &Table) -> Vec<String> {
    let columns = &table.columns;
    let mut rows: Vec<Vec<String>> = Vec::new();
    if columns.iter().any(|column| !column.heading.is_empty()) {
        rows.push(columns.iter().map(|column| printable(&column.heading).into_owned()).collect());
    }
    for cells in &table.rows {
        rows.push(cells.iter().map(|cell| inline(&cell.text)).collect());
    }
    let width_of = |(index, column): (usize, &Column)| match column.width {
        Width::Fixed(width) => width,
        Width::Fitted => {
            let cells = rows.iter().filter_map(|row| row.get(index));
            cells.map(|cell| display_width(cell)).max().unwrap_or(0)
        }
    };
    let mut widths: Vec<usize> = columns.iter().enumerate().map(width_of).collect();
    let group_headings = fit_group_headings(columns, &mut widths);
    let align = |cells: &Vec<String>| {
        let mut line = String::new();
        for ((cell, column), &width) in cells.iter().zip(columns).zip(&widths) {
            // A format's width counts characters, some of which fill two columns.
            let padding = " ".repeat(width.saturating_sub(display_width(cell)));
            line += &if column.is_numeric { padding + cell } else { format!("{cell}{padding}") };
            line += &" ".repeat(column.gap);
        }
        line.trim_end().to_owned()
    };
    group_headings.into_iter().chain(rows.iter().map(align)).collect()
}

/// Returns the line with the headings of the groups of columns, if there are any. Widens the last
/// column of each group that is narrower than its heading.
fn fit_group_headings(columns: &[Column], widths: &mut [usize]) -> Option<String> {
    let (mut line, mut start) = (String::new(), 0);
    for group in columns.chunk_by(|_, next| next.group.is_none()) {
        let (heading, last) = (group[0].group.unwrap_or_default(), start + group.len() - 1);
        let gaps: usize = group[..group.len() - 1].iter().map(|column| column.gap).sum();
        let width = widths[start..=last].iter().sum::<usize>() + gaps;
        widths[last] += heading.chars().count().saturating_sub(width);
        line += &format!("{heading:width$}{}", " ".repeat(columns[last].gap));
        start = last + 1;
    }
    Some(line.trim_end().to_owned()).filter(|line| !line.is_empty())
}
