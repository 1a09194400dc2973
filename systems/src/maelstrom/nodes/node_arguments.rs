//! Encodes the nodes' command-line arguments as the value of the `args` setting.

use crate::maelstrom::setup::Setup;

impl Setup {
    /// Encodes `arguments` into [`args`](Self::args). Whitespace, quotes and other special
    /// characters are escaped as code points, such as `%{20}` for a space.
    pub fn set_arguments(&mut self, arguments: &[String]) {
        let escape = |argument: &String| -> String {
            let escape = |it: char| {
                let is_special = it.is_whitespace() || it.is_control() || "\"'\\{".contains(it);
                if is_special { format!("%{{{:x}}}", u32::from(it)) } else { it.to_string() }
            };
            if argument.is_empty() {
                EMPTY_ARGUMENT.into()
            } else {
                argument.chars().map(escape).collect()
            }
        };
        self.args = arguments.iter().map(escape).collect::<Vec<_>>().join(" ");
    }

    /// Returns the nodes' command-line arguments.
    pub(crate) fn arguments(&self) -> Vec<String> {
        self.args.split_whitespace().map(unescape).collect()
    }
}

/// The encoding of an empty argument.
const EMPTY_ARGUMENT: &str = "%{}";

fn unescape(word: &str) -> String {
    if word == EMPTY_ARGUMENT {
        return String::new();
    }
    let mut pieces = word.split("%{");
    let mut argument = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let escaped = piece.split_once('}').and_then(|(code, rest)| {
            Some((char::from_u32(u32::from_str_radix(code, 16).ok()?)?, rest))
        });
        let (start, rest) =
            escaped.map_or(("%{".into(), piece), |(it, rest)| (it.to_string(), rest));
        argument.extend([start.as_str(), rest]);
    }
    argument
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_argument_round_trips_through_the_settings() {
        let arguments =
            ["a b", "", "it's \"x\"\\\n", "%{20}", "%{}", "50%", "a,b=c", "%"].map(String::from);
        let mut setup: Setup = "maelstrom:bin=./node".parse().unwrap();
        setup.set_arguments(&arguments);
        let read: Setup = setup.to_string().parse().unwrap();
        assert_eq!(read.arguments(), arguments);
    }
}
