//! What nodes said to each other within a stretch of time, and what of it was lost: for a report that shows why
//! it came to a violation.

use rashomon_harness::results::{MessageFate, MessageLine};
use rashomon_stores::replica::{NodeId, Replica};

use super::World;

/// A stretch of time, in nanoseconds since the run began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stretch {
    /// Its beginning.
    pub from_ns: u64,
    /// Its end.
    pub to_ns: u64,
}

/// Longer messages are cut.
const LONGEST: usize = 120;

/// Writes down what is said within a stretch of time.
#[derive(Clone, Debug)]
pub(crate) struct Listener {
    pub(crate) during: Stretch,
    pub(crate) heard: Vec<MessageLine>,
}

impl<R: Replica, W> World<R, W> {
    /// Tells what became of a message, to the story and to the listener.
    #[inline]
    pub(super) fn tell_message(
        &mut self,
        link: (NodeId, NodeId),
        fate: MessageFate,
        message: &R::Message,
    ) {
        if self.story.is_some() || self.listener.is_some() {
            self.write_down(link, fate, message);
        }
    }

    #[cold]
    fn write_down(
        &mut self,
        (from, to): (NodeId, NodeId),
        fate: MessageFate,
        message: &R::Message,
    ) {
        self.tell(|| match fate {
            MessageFate::Arrived => format!("{from} -> {to}  {message:?}"),
            MessageFate::Lost => format!("{from} -> {to}  lost: {message:?}"),
            MessageFate::Cut => format!("{from} -> {to}  lost in the cut: {message:?}"),
            MessageFate::Held => format!("{from} -> {to}  held: {message:?}"),
        });
        let now = self.now();
        if let Some(Listener { during, heard }) = &mut self.listener
            && (during.from_ns..=during.to_ns).contains(&now)
        {
            let text: String = format!("{message:?}").chars().take(LONGEST).collect();
            let (from, to) = (from.to_string(), to.to_string());
            heard.push(MessageLine { time_ns: now, from, to, fate, text });
        }
    }
}
