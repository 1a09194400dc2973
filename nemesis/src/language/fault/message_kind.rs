//! The kinds of message that `drop` and `delay` act on.

use std::collections::BTreeSet;
use std::fmt;

use parking_lot::Mutex;

use super::crash_point::is_valid_name;
use crate::language::syntax::{Cursor, ParseError, quote_token, unquote_token};

/// The word for a kind that the run chooses.
const ANY: &str = "any";

/// The names that have been used. Each is kept until the process ends, so that a fault can be `Copy`.
static NAMES: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());

/// A kind of message between the nodes of a Rust library.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum MessageKind {
    /// One of the kinds that the nodes have sent so far, which is chosen when the fault is injected.
    Any,
    /// The messages with this label, or those without one that are sent at this place in the code.
    Named(&'static str),
}

#[doc(hidden)]
impl MessageKind {
    /// Returns the kind that is called `name`.
    pub fn named(name: &str) -> Self {
        let mut names = NAMES.lock();
        let known = names.get(name).copied();
        MessageKind::Named(known.unwrap_or_else(|| {
            let name = String::leak(name.to_owned());
            names.insert(name);
            name
        }))
    }

    /// Returns whether the kind is a place in the code, whose name changes when a line is added above it.
    pub fn is_place(self) -> bool {
        matches!(self, MessageKind::Named(name) if name.contains(".rs:"))
    }

    /// Parses a kind, and the `on` that follows it.
    pub(crate) fn parse(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        const EXPECTED: &str =
            "a kind of message or `any`, and then `on` and links, as in `vote on leader -> rest`";
        let error = cursor.error(EXPECTED);
        let kind = cursor.parse_token(EXPECTED, |word| match unquote_token(word) {
            Some(name) => Some(MessageKind::named(&name)),
            None if word == ANY => Some(MessageKind::Any),
            None => is_valid_name(word).then(|| MessageKind::named(word)),
        })?;
        if cursor.consume_if("on") { Ok(kind) } else { Err(error) }
    }
}

impl fmt::Display for MessageKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            MessageKind::Any => f.write_str(ANY),
            MessageKind::Named(name) if is_valid_name(name) && name != ANY => f.write_str(name),
            MessageKind::Named(name) => f.write_str(&quote_token(name)),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::language::fault::Fault;
    use crate::language::fault::link_fault::LinkFault;

    fn drop_of(kind: MessageKind) -> Fault {
        let Ok(Fault::Link(_, links)) = "cut n1 -> rest".parse() else { unreachable!() };
        Fault::Link(LinkFault::Drop(kind), links)
    }

    #[test]
    fn faults_on_a_kind_have_one_text() {
        for text in [
            "drop any on leader | rest",
            "drop vote-response on n1 -> n2, n3",
            "drop \"any\" on n1 -> n2",
            "delay tests/store.rs:35 on everyone -> everyone by 0.3s",
            "delay \"append entries\" on rest -> n1 by 1s",
        ] {
            assert_eq!(text.parse::<Fault>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn a_fault_without_a_kind_shows_the_form() {
        let error = "drop leader -> rest".parse::<Fault>().unwrap_err().to_string();
        assert!(error.ends_with("as in `vote on leader -> rest`, found `leader`"), "{error}");
    }

    proptest! {
        #[test]
        fn any_label_round_trips(label in "[ -~]{0,12}") {
            let fault = drop_of(MessageKind::named(&label));
            prop_assert_eq!(fault.to_string().parse(), Ok(fault));
        }
    }
}
