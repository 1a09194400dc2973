//! Faults of the links between nodes.
//!
//! They are modelled on Jepsen's partitioner and on Toxiproxy's faults. A schedule selects the
//! affected links with a [`Partition`](super::Partition), which resolves to a set of directed
//! links, a [`Grudge`](crate::language::grudge::Grudge).

use std::fmt;
use std::time::Duration;

use crate::language::fault::message_kind::MessageKind;
use crate::language::fault::node_fault::Percent;
use crate::language::syntax::{Cursor, ParseError, display_time};

/// A network fault on a link, which stays active until the link is healed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LinkFault {
    /// Messages are dropped. Other faults of the link stay active.
    Cut,
    /// Messages are delayed until the link is healed, and then delivered.
    Hold,
    /// Messages are delayed by 0.5 to 1.5 times this duration.
    Slow(Duration),
    /// Messages are lost with this probability, up to 100%. TCP retransmits them, so they arrive
    /// late or the connection breaks.
    Lose(Percent),
    /// Bandwidth is limited to this rate. At low rates, messages arrive in fragments.
    Limit(Rate),
    /// The connection is reset in the middle of the next message.
    Reset,
    /// Currently open connections become half-open: data sent on them is lost, and the sender gets
    /// no error. New connections work.
    HalfOpen,
    /// Messages of one kind are dropped. Only the nodes of a Rust library have kinds of message.
    Drop(MessageKind),
    /// Messages of one kind are delayed by 0.5 to 1.5 times this duration.
    Delay(MessageKind, Duration),
}

/// A non-zero rate in bytes per second.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Rate(pub(crate) u32);

impl Rate {
    /// Creates a rate, or returns `None` if `bytes_per_second` is zero.
    pub fn new(bytes_per_second: u32) -> Option<Self> {
        (bytes_per_second > 0).then_some(Rate(bytes_per_second))
    }

    /// Returns the number of bytes per second.
    pub(crate) fn get(self) -> u32 {
        self.0
    }

    /// Returns the time needed to transfer `bytes` bytes.
    #[doc(hidden)]
    pub fn time_of(self, bytes: usize) -> Duration {
        Duration::from_secs_f64(bytes as f64 / f64::from(self.0))
    }

    /// Returns the number of bytes transferred in `time`, but at least one.
    pub(crate) fn bytes_within(self, time: Duration) -> usize {
        ((f64::from(self.0) * time.as_secs_f64()) as usize).max(1)
    }

    fn from_word(word: &str) -> Option<Self> {
        let number = word.strip_suffix("B/s")?;
        let (digits, unit) = match number.strip_suffix(['k', 'M']) {
            Some(digits) => (digits, if number.ends_with('k') { 1000 } else { 1_000_000 }),
            None => (number, 1),
        };
        let digits_only = digits.bytes().all(|byte| byte.is_ascii_digit());
        let number: u32 = digits.parse().ok().filter(|_| digits_only)?;
        number.checked_mul(unit).and_then(Rate::new)
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            bytes if bytes % 1_000_000 == 0 => write!(f, "{}MB/s", bytes / 1_000_000),
            bytes if bytes % 1000 == 0 => write!(f, "{}kB/s", bytes / 1000),
            bytes => write!(f, "{bytes}B/s"),
        }
    }
}

impl LinkFault {
    /// One fault of each kind, with placeholder parameters.
    const KINDS: [LinkFault; 9] = [
        LinkFault::Cut,
        LinkFault::Hold,
        LinkFault::Slow(Duration::ZERO),
        LinkFault::Lose(Percent::WHOLE),
        LinkFault::Limit(Rate(1)),
        LinkFault::Reset,
        LinkFault::HalfOpen,
        LinkFault::Drop(MessageKind::Any),
        LinkFault::Delay(MessageKind::Any, Duration::ZERO),
    ];

    /// Returns the schedule keywords of all link faults.
    pub(crate) fn names() -> [&'static str; 9] {
        LinkFault::KINDS.map(LinkFault::verb)
    }

    /// Returns the fault whose schedule keyword is `verb`, with a placeholder parameter that
    /// [`parse_argument`](Self::parse_argument) fills in.
    pub(crate) fn named(verb: &str) -> Option<Self> {
        LinkFault::KINDS.into_iter().find(|kind| kind.verb() == verb)
    }

    /// Returns the fault's keyword in a schedule, such as `cut`.
    pub(crate) fn verb(self) -> &'static str {
        match self {
            LinkFault::Cut => "cut",
            LinkFault::Hold => "hold",
            LinkFault::Slow(_) => "slow",
            LinkFault::Lose(_) => "lose",
            LinkFault::Limit(_) => "limit",
            LinkFault::Reset => "reset",
            LinkFault::HalfOpen => "half-open",
            LinkFault::Drop(_) => "drop",
            LinkFault::Delay(..) => "delay",
        }
    }

    /// Returns `true` if the fault blocks all messages.
    pub fn blocks_all_messages(self) -> bool {
        matches!(self, LinkFault::Cut | LinkFault::Hold)
    }

    /// Returns the kind of message that the fault acts on, unless it acts on all.
    #[doc(hidden)]
    pub fn message_kind(self) -> Option<MessageKind> {
        match self {
            LinkFault::Drop(kind) | LinkFault::Delay(kind, _) => Some(kind),
            _ => None,
        }
    }

    /// Returns the fault for another `kind` of message, if it acts on one kind.
    pub(crate) fn with_message_kind(self, kind: MessageKind) -> Self {
        match self {
            LinkFault::Drop(_) => LinkFault::Drop(kind),
            LinkFault::Delay(_, by) => LinkFault::Delay(kind, by),
            _ => self,
        }
    }

    /// Describes the fault. The caller appends the affected links.
    pub(crate) fn sentence(self) -> String {
        match self {
            LinkFault::Cut => "no messages".to_owned(),
            LinkFault::Hold => "messages held".to_owned(),
            LinkFault::Slow(by) => format!("messages take {} longer", display_time(by)),
            LinkFault::Lose(chance) => format!("{chance} of messages lost"),
            LinkFault::Limit(rate) => format!("no more than {rate}"),
            LinkFault::Reset => "the next message breaks off".to_owned(),
            LinkFault::HalfOpen => "open connections lead nowhere".to_owned(),
            LinkFault::Drop(kind) => format!("no {kind} messages"),
            LinkFault::Delay(kind, by) => {
                format!("{kind} messages take {} longer", display_time(by))
            }
        }
    }

    /// Parses the fault's parameter, such as `by 3s` in `slow n1 | n2 by 3s`.
    pub(crate) fn parse_argument(self, cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        Ok(match self {
            LinkFault::Cut
            | LinkFault::Hold
            | LinkFault::Reset
            | LinkFault::HalfOpen
            | LinkFault::Drop(_) => self,
            LinkFault::Delay(kind, _) => LinkFault::Delay(kind, cursor.parse_by_duration()?),
            LinkFault::Slow(_) => LinkFault::Slow(cursor.parse_by_duration()?),
            LinkFault::Lose(_) => LinkFault::Lose(cursor.parse_at_percent(100)?),
            LinkFault::Limit(_) => {
                cursor.parse_token("`to` and a rate, as in `to 10kB/s`", |word| {
                    (word == "to").then_some(())
                })?;
                LinkFault::Limit(
                    cursor.parse_token(
                        "a rate such as `500B/s`, `10kB/s` or `2MB/s`",
                        Rate::from_word,
                    )?,
                )
            }
        })
    }

    /// Formats the fault's parameter, such as `by 3s` in `slow n1 | n2 by 3s`.
    pub(crate) fn write(self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LinkFault::Slow(by) | LinkFault::Delay(_, by) => write!(f, " by {}", display_time(by)),
            LinkFault::Lose(chance) => write!(f, " at {chance}"),
            LinkFault::Limit(rate) => write!(f, " to {rate}"),
            LinkFault::Cut
            | LinkFault::Hold
            | LinkFault::Reset
            | LinkFault::HalfOpen
            | LinkFault::Drop(_) => Ok(()),
        }
    }
}
