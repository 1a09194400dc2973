//! Writes a document as GitHub Flavored Markdown. Text cannot become markup or end its code block.

use super::escape::{code_fence, code_span, escape_markdown, escape_xml};
use super::table::Table;
use super::text::{Span, Style, Text};
use super::{Block, CodeKind, Row};

/// Writes `blocks`. An empty line precedes each block but the first, unless it is a [`Block::Line`].
pub fn to_markdown(blocks: &[Block]) -> String {
    let markdown = write_blocks(blocks);
    markdown.strip_prefix('\n').unwrap_or(&markdown).to_owned()
}

fn write_blocks(blocks: &[Block]) -> String {
    blocks.iter().map(write_block).collect()
}

fn write_block(block: &Block) -> String {
    match block {
        Block::Line(text) => inline(text) + "\n",
        Block::Gap => "\n".to_owned(),
        Block::Paragraph { text, .. } => format!("\n{}\n", inline(text)),
        Block::Heading { level, text } => format!("\n{} {}\n", "#".repeat(*level), inline(text)),
        Block::Rows { rows, .. } => rows.iter().map(write_row).collect(),
        Block::List { items, .. } => {
            enclose("\n", items.iter().map(|item| format!("- {}\n", inline(item))).collect(), "")
        }
        Block::Table(table) => write_table(table),
        Block::Code { text, kind } => {
            let language = match kind {
                CodeKind::Source(language) => language,
                CodeKind::Log | CodeKind::Diagram => "text",
                CodeKind::Command => "sh",
            };
            let fence = code_fence(text);
            format!("\n{fence}{language}\n{}\n{fence}\n", text.trim_end())
        }
        Block::Fold { summary, blocks } => {
            // The summary is inside an HTML element, where Markdown's escapes have no effect.
            let summary = escape_xml(&unstyled(summary)).replace(['\n', '\t'], " ");
            let start = format!("\n<details><summary>{summary}</summary>\n");
            enclose(&start, write_blocks(blocks), "\n</details>\n")
        }
        Block::Section { title, blocks, .. } => {
            enclose(&format!("\n## {}\n", escape_markdown(title)), write_blocks(blocks), "")
        }
        Block::Figure(_) => String::new(),
    }
}

fn write_row(row: &Row) -> String {
    enclose(&format!("\n**{}**\n", escape_markdown(&row.label)), write_blocks(&row.value), "")
}

fn write_table(table: &Table) -> String {
    let (mut headings, mut rule) = (String::from("|"), String::from("|"));
    for column in &table.columns {
        headings += &enclose(" ", escape_markdown(&column.heading), "");
        headings += " |";
        rule += if column.is_numeric { "--:|" } else { "---|" };
    }
    let mut markdown = format!("\n{headings}\n{rule}\n");
    for row in &table.rows {
        let cells: Vec<String> = row.iter().map(|cell| inline(&cell.text)).collect();
        markdown += &format!("| {} |\n", cells.join(" | "));
    }
    markdown
}

fn inline(text: &Text) -> String {
    let write = |span: &Span| match span {
        Span::Plain(text) | Span::Name(text) | Span::Term(text) | Span::Explained(text) => {
            escape_markdown(text)
        }
        Span::Code(code) => code_span(code),
        Span::Markdown(markdown) => markdown.clone(),
        Span::LineBreak => "<br>".to_owned(),
        Span::Styled(Style::Strong, text) => format!("**{}**", inline(text)),
        Span::Styled(Style::Link(url), text) => {
            format!("[{}](<{}>)", inline(text), escape_markdown(url).replace('>', "%3E"))
        }
        Span::Styled(Style::Small | Style::Class(_) | Style::Tooltip(_), text) => inline(text),
    };
    text.0.iter().map(write).collect()
}

/// Returns the characters of `text`, unescaped and without styles.
fn unstyled(text: &Text) -> String {
    let characters = |span: &Span| match span {
        Span::Plain(text)
        | Span::Name(text)
        | Span::Code(text)
        | Span::Term(text)
        | Span::Explained(text)
        | Span::Markdown(text) => text.clone(),
        Span::LineBreak => " ".to_owned(),
        Span::Styled(_, text) => unstyled(text),
    };
    text.0.iter().map(characters).collect()
}

/// Returns `contents` between `start` and `end`, or nothing if it is empty.
fn enclose(start: &str, contents: String, end: &str) -> String {
    if contents.is_empty() { contents } else { format!("{start}{contents}{end}") }
}
