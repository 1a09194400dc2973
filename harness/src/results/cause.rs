//! The diagnosis of a violation, as it is stored.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

/// The diagnosis of a violation.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "Diagnosis"))]
pub struct Cause {
    /// Facts about the cluster at the time of the violation, most relevant first.
    pub because: Vec<Statement>,
    /// Bugs to look for in the store's code, most likely first.
    pub look_for: Vec<Suspect>,
    /// The replica that is behind the others, if the violation is a divergence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub behind: Option<String>,
}

impl Cause {
    /// Returns the facts about the cluster as one paragraph.
    pub fn explanation(&self) -> String {
        self.because.iter().map(|it| &*it.text).collect::<Vec<_>>().join(" ")
    }

    /// Returns the likely bugs as one sentence, without a full stop.
    pub fn hints(&self) -> String {
        self.look_for.iter().map(ToString::to_string).collect::<Vec<_>>().join("; or ")
    }
}

/// A fact taken from the history.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Statement {
    /// The fact as a sentence.
    pub text: String,
    /// The nodes that the sentence mentions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<String>,
}

/// A kind of bug that could explain a violation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Suspect {
    /// Short identifier, such as `follower-read`.
    pub name: Cow<'static, str>,
    /// Description of the bug, phrased to follow `look for`.
    pub what: Cow<'static, str>,
    /// Real systems that had such a bug; empty if there is no well-known example.
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub seen_in: Cow<'static, str>,
}

impl std::fmt::Display for Suspect {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &*self.seen_in {
            "" => f.write_str(&self.what),
            seen_in => write!(f, "{} (as in {seen_in})", self.what),
        }
    }
}
