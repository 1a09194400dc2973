//! Planted bugs in the snapshot algorithm, used to validate the snapshot tests. Each is implemented
//! at one guarded place in [`super::snapshot`] or [`super::cut`].

use std::fmt;
use std::str::FromStr;

/// A planted bug in the snapshot algorithm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// Markers are sent late, so messages sent just after the cut count as sent before it.
    MarkerLate,
    /// The state is recorded shortly after the markers are sent, instead of before.
    StateLate,
    /// In-flight messages are not recorded.
    ChannelForgotten,
    /// Parts with different incarnations of a node are combined.
    CrashIgnored,
}

impl Bug {
    /// All planted snapshot bugs.
    pub const ALL: [Bug; 4] =
        [Bug::MarkerLate, Bug::StateLate, Bug::ChannelForgotten, Bug::CrashIgnored];

    /// Returns the bug's name in kebab case.
    pub fn name(self) -> &'static str {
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
