//! Tests of the three writers.

use super::look::Look;
use super::*;
use crate::document::html::to_html;
use crate::document::markdown::to_markdown;
use crate::document::table::Column;
use crate::document::terminal::{to_plain_text, to_styled};

fn sample_table() -> Block {
    let mut table = Table::new([Column::new(""), Column::numeric("runs"), Column::new("why")]);
    table.push(["größer", "7", "a|b"]);
    table.push(["<i>", "12345", ""]);
    Block::Table(table)
}

#[test]
fn a_table_is_aligned_or_escaped_for_each_output() {
    let blocks = [sample_table()];
    assert_eq!(to_plain_text(&blocks), "         runs  why\ngrößer      7  a|b\n<i>     12345\n");
    assert_eq!(
        to_markdown(&blocks),
        "| | runs | why |\n|---|--:|---|\n| größer | 7 | a\\|b |\n| &lt;i> | 12345 |  |\n"
    );
    let last_row = "<tr><td>&lt;i&gt;</td><td class=\"number\">12345</td><td></td></tr>";
    assert!(to_html(&blocks).into_string().ends_with(&format!("{last_row}</tbody></table></div>")));
}

#[test]
fn a_long_cell_in_a_fixed_column_shifts_only_its_own_row() {
    let mut table = Table::new([Column::new("").fixed_width(3).gap(1), Column::new("")]);
    table.push(["a", "1"]);
    table.push(["longer", "2"]);
    assert_eq!(to_plain_text(&[Block::Table(table)]), "a   1\nlonger 2\n");
}

#[test]
fn a_group_is_as_wide_as_its_heading() {
    let mut table = Table::new([
        Column::new("a").starting_group("majority"),
        Column::new("b"),
        Column::new("c").starting_group("rest"),
    ]);
    table.push(["1", "2", "3"]);
    assert_eq!(to_plain_text(&[Block::Table(table)]), "majority  rest\na  b      c\n1  2      3\n");
}

#[test]
fn a_row_has_its_label_before_its_first_line() {
    let blocks = [Block::rows([Row::lines("logged", ["one", "two"]), Row::text("again", "x")])];
    assert_eq!(to_plain_text(&blocks), "logged     one\n           two\nagain      x\n");
    assert_eq!(
        to_html(&blocks).into_string(),
        "<dl class=\"because\"><dt>logged</dt><dd>one<br>two</dd><dt>again</dt><dd>x</dd></dl>"
    );
}

#[test]
fn only_styled_rows_are_coloured_and_code_is_never_wrapped() {
    let look = Look { colour: true, width: Some(14), ..Look::default() };
    let rows = [
        Row::text("why", "aa bb").styled(Ink::Name),
        Row::text("note", "aa bb"),
        Row::new("again", [Block::preformatted("aa bb")]),
    ];
    assert_eq!(
        to_styled(&[Block::rows(rows)], &look).into_ansi(),
        "\u{1b}[36mwhy        \u{1b}[0maa\n           bb\nnote       aa\n           bb\nagain      aa bb\n"
    );
}

#[test]
fn parts_without_contents_are_omitted() {
    let nothing: [&str; 0] = [];
    let empty = [Block::rows([Row::lines("label", nothing)]), Block::list(nothing)];
    let blocks = [Block::section("title", [Block::fold("summary", empty)])];
    assert_eq!(
        [to_plain_text(&blocks), to_markdown(&blocks), to_html(&blocks).into_string()],
        ["", "", ""]
    );
}

#[test]
fn text_cannot_become_markup_or_a_control_sequence() {
    let link = Text::link_to_file("a#b/\"c", Text::strong("<*\u{1b}"));
    let blocks = [Block::paragraph(link + Text::name("\n"))];
    assert_eq!(to_plain_text(&blocks), "<*\\u{1b}\\n\n");
    assert_eq!(to_markdown(&blocks), "[**&lt;\\* **](<./a%23b/%22c>) \n");
    assert_eq!(
        to_html(&blocks).into_string(),
        "<p><a href=\"./a%23b/%22c\"><b>&lt;*\u{1b}</b></a>\n</p>"
    );
}

#[test]
fn code_cannot_close_its_block() {
    let blocks = [Block::fold("<why>", [Block::preformatted("```</pre>\n")])];
    assert_eq!(
        to_markdown(&blocks),
        "<details><summary>&lt;why&gt;</summary>\n\n````text\n```</pre>\n````\n\n</details>\n"
    );
    assert_eq!(
        to_html(&blocks).into_string(),
        "<details><summary>&lt;why&gt;</summary><pre>```&lt;/pre&gt;</pre></details>"
    );
}
