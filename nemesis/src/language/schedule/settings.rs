//! The lines of a schedule that are not steps, but settings for crash points and traced nodes.
//!
//! ```text
//! list crash-points
//! space crash-points by 300ms
//! track first-start
//! allow async-io
//! ```

use std::time::Duration;

use super::Schedule;
use crate::language::syntax::{Cursor, ParseError, display_short_time};

/// The settings of a schedule, each of which has its own line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Settings {
    pub(super) lists_crash_points: bool,
    /// The minimum interval between crash points.
    pub(super) spacing: Option<Duration>,
    pub(super) tracks_first_start: bool,
    pub(super) allows_async_io: bool,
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
            self.spacing = Some(cursor.parse_time()?);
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
    pub(super) fn lines(self) -> Vec<String> {
        let spacing = self.spacing.map(display_short_time);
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

#[doc(hidden)]
impl Schedule {
    /// Returns the minimum interval between crash points, if the schedule sets one with `space
    /// crash-points by`.
    pub fn spacing(&self) -> Option<Duration> {
        self.settings.spacing
    }

    pub(crate) fn lists_crash_points(&self) -> bool {
        self.settings.lists_crash_points
    }

    /// Returns whether the schedule has the line `track first-start`, with which a power loss may
    /// also discard what a node wrote and did not sync before the workload.
    pub fn tracks_first_start(&self) -> bool {
        self.settings.tracks_first_start
    }

    /// Returns whether the schedule has the line `allow async-io`, with which traced nodes may use
    /// asynchronous I/O.
    pub fn allows_async_io(&self) -> bool {
        self.settings.allows_async_io
    }

    /// Returns the schedule with or without the line `track first-start`.
    #[must_use]
    pub fn with_first_start_tracked(mut self, is_tracked: bool) -> Self {
        self.settings.tracks_first_start = is_tracked;
        self
    }

    /// Returns the schedule with or without the line `allow async-io`.
    #[must_use]
    pub fn with_async_io(mut self, is_allowed: bool) -> Self {
        self.settings.allows_async_io = is_allowed;
        self
    }
}
