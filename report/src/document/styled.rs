//! Text that is ready for a terminal.

use std::ops::{Add, AddAssign};

use rashomon_checker::internal::common::text::printable;

/// Text whose only escape sequences are Rashomon's own colours. Join parts with `+`.
///
/// A string is escaped when it is converted to this type, and only a [`Look`](super::look::Look)
/// adds colours. The type implements neither `Display` nor `Deref`, so its colours cannot end up in
/// a string by accident, where they would be escaped too.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Styled(pub(super) String);

impl Styled {
    /// Returns the characters to write to the terminal.
    pub fn into_ansi(self) -> String {
        self.0
    }

    /// Returns the lines, each with its newline.
    pub(crate) fn lines(&self) -> impl Iterator<Item = Styled> {
        self.0.split_inclusive('\n').map(|line| Styled(line.to_owned()))
    }
}

impl<T: AsRef<str>> From<T> for Styled {
    fn from(text: T) -> Self {
        Styled(printable(text.as_ref()).into_owned())
    }
}

impl<T: Into<Styled>> AddAssign<T> for Styled {
    fn add_assign(&mut self, other: T) {
        self.0 += &other.into().0;
    }
}

impl<T: Into<Styled>> Add<T> for Styled {
    type Output = Styled;

    fn add(mut self, other: T) -> Styled {
        self += other;
        self
    }
}

impl FromIterator<Styled> for Styled {
    fn from_iter<I: IntoIterator<Item = Styled>>(parts: I) -> Self {
        Styled(parts.into_iter().map(Styled::into_ansi).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document::look::{Ink, Look};

    #[test]
    fn every_way_in_escapes_strings_and_keeps_colours() {
        let look = Look { colour: true, width: Some(80), ..Look::default() };
        let hostile = "\u{1b}[2J";
        let ways = [
            Styled::from(hostile),
            Styled::default() + hostile.to_owned(),
            look.coloured(Ink::Bad, hostile),
            look.labelled(Ink::Faint, "label", hostile),
            look.labelled(Ink::Name, hostile, "text"),
            look.labelled_command("again", hostile),
            look.indented(hostile),
        ];
        for way in ways {
            let text = (look.coloured(Ink::Good, "VALID") + way).lines().collect::<Styled>();
            let text = text.into_ansi();
            assert!(text.starts_with("\u{1b}[1;32mVALID\u{1b}[0m"), "{text:?}");
            assert!(text.contains("\\u{1b}[2J") && !text.contains(hostile), "{text:?}");
        }
    }
}
