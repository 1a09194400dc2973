//! The options of terminal output, and the colours and word wrapping that they control.

use std::borrow::Cow;

use rashomon_checker::internal::common::text::printable;
use textwrap::WordSplitter;
use textwrap::core::display_width;

use super::styled::Styled;

/// Options for terminal output: colours, wrapping and the level of detail.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Look {
    /// Whether to use colours.
    pub colour: bool,
    /// Width at which to wrap, in columns. `None` disables wrapping, as for output to a file.
    pub width: Option<usize>,
    /// Level of detail.
    pub detail: Detail,
}

/// The level of detail of terminal output.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Detail {
    /// Only the verdict line.
    Quiet,
    /// The verdict, its cause, and how to reproduce the run.
    #[default]
    Normal,
    /// All details.
    Verbose,
}

/// A terminal text colour, named by its purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ink {
    /// Green, for success.
    Good,
    /// Red, for violations.
    Bad,
    /// Yellow, for UNKNOWN verdicts and warnings.
    Open,
    /// Cyan, for labels.
    Name,
    /// Dimmed, for secondary information.
    Faint,
}

impl Ink {
    /// Returns the colour's ANSI parameters (ECMA-48, Select Graphic Rendition).
    fn ansi_code(self) -> &'static str {
        match self {
            Ink::Good => "1;32",
            Ink::Bad => "1;31",
            Ink::Open => "1;33",
            Ink::Name => "36",
            Ink::Faint => "2",
        }
    }
}

/// Width of the label column.
pub(crate) const LABEL_COLUMN_WIDTH: usize = 11;

impl Look {
    /// Returns `text` in the colour `ink`, or unchanged if colours are disabled.
    pub fn coloured(&self, ink: Ink, text: &str) -> Styled {
        match self.colour && !text.is_empty() {
            true => Styled(format!("\u{1b}[{}m{}\u{1b}[0m", ink.ansi_code(), printable(text))),
            false => text.into(),
        }
    }

    /// Wraps `text` and indents it by two spaces.
    pub fn indented(&self, text: &str) -> Styled {
        let width = self.width.map_or(usize::MAX, |width| width.saturating_sub(2));
        let lines = wrap_at_spaces(&printable(text), width);
        lines.iter().map(|line| Styled(format!("  {line}\n"))).collect()
    }

    /// Returns `true` if `text` fits on one line after a label.
    pub(crate) fn fits_on_one_line(&self, text: &str) -> bool {
        self.width.is_none_or(|width| display_width(text) + LABEL_COLUMN_WIDTH <= width)
    }

    /// Formats a labelled shell command or path. It is never wrapped, so that it can be pasted.
    pub fn labelled_command(&self, name: &str, command: &str) -> Styled {
        Look { width: None, ..*self }.labelled(Ink::Name, name, command)
    }

    /// Formats `text` after the label `name`, wrapped with a hanging indent.
    pub fn labelled(&self, ink: Ink, name: &str, text: &str) -> Styled {
        let name = format!("{name:LABEL_COLUMN_WIDTH$}");
        let text = wrap_at_spaces(
            &printable(text),
            self.width.map_or(usize::MAX, |width| width - LABEL_COLUMN_WIDTH.min(width)),
        );
        // Indent embedded newlines too, so that untrusted text cannot forge a line with its own
        // label.
        let text = text.join("\n").replace('\n', &format!("\n{:LABEL_COLUMN_WIDTH$}", ""));
        let text = if ink == Ink::Faint { self.coloured(ink, &text) } else { text.into() };
        let name_ink = if ink == Ink::Faint { Ink::Name } else { ink };
        self.coloured(name_ink, &name) + text + "\n"
    }
}

/// Wraps `text` at spaces. A word longer than `width` gets a line of its own.
pub(crate) fn wrap_at_spaces(text: &str, width: usize) -> Vec<String> {
    let options =
        textwrap::Options::new(width).break_words(false).word_splitter(WordSplitter::NoHyphenation);
    textwrap::wrap(text, options).into_iter().map(Cow::into_owned).collect()
}

#[cfg(test)]
mod tests {
    use rashomon_checker::internal::common::text::printable;

    use super::*;

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(printable("key \u{e9}\n\tx"), "key \u{e9}\n\tx");
        assert_eq!(printable("a\u{1b}[31m\r\u{9b}b\u{7f}"), "a\\u{1b}[31m\\r\\u{9b}b\\u{7f}");
    }

    #[test]
    fn lines_wrap_at_spaces() {
        let look = Look { width: Some(24), ..Look::default() };
        let text =
            look.labelled(Ink::Name, "why", "n2 answered, and it was averylongwordindeed cut");
        assert_eq!(
            text.into_ansi(),
            "why        n2 answered,\n           and it was\n           averylongwordindeed\n           cut\n"
        );
        let narrow = Look { width: Some(3), ..look };
        assert_eq!(narrow.labelled(Ink::Name, "why", "a b").lines().count(), 2);
        assert_eq!(
            Look::default().labelled(Ink::Name, "why", "a b").into_ansi(),
            "why        a b\n"
        );
    }

    #[test]
    fn only_colours_produce_escape_sequences() {
        let look = Look { colour: true, ..Look::default() };
        let text = look.labelled(Ink::Bad, "VIOLATION", "key \u{1b}[2J");
        assert_eq!(text.into_ansi(), "\u{1b}[1;31mVIOLATION  \u{1b}[0mkey \\u{1b}[2J\n");
    }
}
