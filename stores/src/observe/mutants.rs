//! Planted bugs in the distributed snapshot algorithm, which show that the snapshot tests can fail.
//! They are implemented in [`super::snapshot`] and [`super::cut`].

use std::fmt;
use std::str::FromStr;

/// A planted bug in the snapshot algorithm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// Snapshot markers are sent late, so messages sent just after a node recorded its state count
    /// as sent before.
    MarkerLate,
    /// A node records its state shortly after sending its snapshot markers, instead of before.
    StateLate,
    /// In-flight messages are not recorded.
    ChannelForgotten,
    /// Local snapshots are combined even though a node crashed and restarted during the snapshot.
    CrashIgnored,
}

impl Bug {
    /// All planted snapshot bugs.
    pub const ALL: [Bug; 4] =
        [Bug::MarkerLate, Bug::StateLate, Bug::ChannelForgotten, Bug::CrashIgnored];

    /// Returns the bug's name in kebab case.
    fn name(self) -> &'static str {
        match self {
            Bug::MarkerLate => "marker-late",
            Bug::StateLate => "state-late",
            Bug::ChannelForgotten => "channel-forgotten",
            Bug::CrashIgnored => "crash-ignored",
        }
    }
}

impl fmt::Display for Bug {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Bug {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Bug::ALL.into_iter().find(|bug| bug.name() == text).ok_or_else(|| {
            let known: Vec<&str> = Bug::ALL.into_iter().map(Bug::name).collect();
            format!("unknown snapshot bug {text:?}; known: {}", known.join(", "))
        })
    }
}
