//! The lines of a schedule that are not steps, but settings for crash points and traced nodes.
//!
//! ```text
//! list crash-points
//! space crash-points by 300ms
//! track first-start
//! allow async-io
//! ```

use serde::{Deserialize, Serialize};

use crate::language::syntax::{Cursor, ParseError, TextDuration, display_short_time};

/// The settings of a schedule, each of which has its own line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Settings {
    /// Whether the run records which crash points the nodes reach.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub lists_crash_points: bool,
    /// The minimum interval between crash points.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spacing: Option<TextDuration>,
    /// Whether a power loss may also discard what a node wrote and did not sync before the workload.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub tracks_first_start: bool,
    /// Whether traced nodes may use asynchronous I/O.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub allows_async_io: bool,
}

impl Settings {
    /// The words with which the lines start.
    pub(super) const KEYWORDS: [&'static str; 4] = ["list", "space", "track", "allow"];

    /// Parses a line that starts with one of the [`KEYWORDS`](Self::KEYWORDS), and applies it.
    pub(super) fn parse_line(&mut self, cursor: &mut Cursor<'_>) -> Result<(), ParseError> {
        if cursor.consume_if("list") {
            expect_words(cursor, "crash-points")?;
            self.lists_crash_points = true;
        } else if cursor.consume_if("space") {
            expect_words(cursor, "crash-points by")?;
            self.spacing = Some(TextDuration(cursor.parse_time()?));
        } else if cursor.consume_if("track") {
            expect_words(cursor, "first-start")?;
            self.tracks_first_start = true;
        } else {
            cursor.advance();
            expect_words(cursor, "async-io")?;
            self.allows_async_io = true;
        }
        Ok(())
    }

    /// Returns a line for each setting that differs from its default.
    pub fn lines(self) -> Vec<String> {
        let spacing = self.spacing.map(|time| display_short_time(time.0));
        let lines = [
            self.lists_crash_points.then(|| "list crash-points".to_owned()),
            spacing.map(|time| format!("space crash-points by {time}")),
            self.tracks_first_start.then(|| "track first-start".to_owned()),
            self.allows_async_io.then(|| "allow async-io".to_owned()),
        ];
        lines.into_iter().flatten().collect()
    }
}

/// Consumes the space-separated `words`.
fn expect_words(cursor: &mut Cursor<'_>, words: &str) -> Result<(), ParseError> {
    let expected = format!("`{words}`");
    words
        .split(' ')
        .try_for_each(|word| cursor.parse_token(&expected, |found| (found == word).then_some(())))
}
