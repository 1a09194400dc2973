//! Remembers the asynchronous I/O calls that the supervisor refused, and decides whether they may
//! explain a node's failure.
//!
//! Many programs try `io_uring` and fall back to ordinary calls. A refusal must not hide their
//! crashes, so it explains a failure only if the node has not shown that it has a fallback.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// Time after a refusal within which a failure is attributed to it.
const ATTRIBUTION_PERIOD: Duration = Duration::from_secs(10);

/// A system call that the supervisor made fail in a node's current processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RefusedCall {
    /// The name of the call.
    pub name: &'static str,
    /// Whether a failure of the node at this moment must be attributed to the refusal.
    pub explains_failure: bool,
}

#[derive(Debug, Default)]
pub(super) struct RefusedCalls {
    /// The last call that was refused since the node last started, and its time. Repeats of
    /// `untolerated` calls are left out, because a server may try a call in each new thread.
    last: Option<(&'static str, Instant)>,
    /// Number of refusals since the node last started.
    count: usize,
    /// Number of refusals despite which the node completed its first start. `None` until then.
    tolerated: Option<usize>,
    /// The calls that were refused after the tolerated ones, since the node last started.
    untolerated: BTreeSet<&'static str>,
    has_synced_since: bool,
    /// The time at which the node's last process exited, if that was after the last refusal.
    exited: Option<Instant>,
}

impl RefusedCalls {
    pub(super) fn on_refusal(&mut self, name: &'static str, now: Instant) {
        (self.count, self.exited) = (self.count + 1, None);
        if self.tolerated.is_none_or(|it| self.count <= it) || self.untolerated.insert(name) {
            (self.last, self.has_synced_since) = (Some((name, now)), false);
        }
    }

    pub(super) fn on_sync(&mut self) {
        self.has_synced_since = true;
    }

    pub(super) fn on_first_start_finished(&mut self) {
        self.tolerate(self.count);
    }

    pub(super) fn tolerated(&self) -> usize {
        self.tolerated.unwrap_or(0)
    }

    pub(super) fn tolerate(&mut self, count: usize) {
        self.tolerated = Some(self.tolerated().max(count));
    }

    pub(super) fn on_exit(&mut self, now: Instant) {
        self.exited = Some(now);
    }

    pub(super) fn on_start(&mut self) {
        (self.last, self.count) = (None, 0);
        self.untolerated.clear();
    }

    pub(super) fn last(&self, now: Instant) -> Option<RefusedCall> {
        let (name, time) = self.last?;
        let failed = self.exited.unwrap_or(now);
        let explains_failure = !self.has_synced_since
            && self
                .tolerated
                .is_none_or(|it| self.count > it && failed < time + ATTRIBUTION_PERIOD);
        Some(RefusedCall { name, explains_failure })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_explains_a_failure_unless_the_node_has_a_fallback() {
        for (events, expected) in [
            ("sync serve", None),
            ("refuse", Some(true)),
            ("sync refuse wait", Some(true)),
            ("refuse sync", Some(false)),
            ("refuse serve", Some(false)),
            ("refuse serve start refuse", Some(false)),
            ("refuse serve refuse", Some(true)),
            ("serve refuse sync", Some(false)),
            ("serve refuse sync refuse", Some(false)),
            ("serve refuse wait refuse", Some(false)),
            ("serve refuse sync refuse-another", Some(true)),
            ("serve refuse sync start refuse", Some(true)),
            ("serve join refuse", Some(false)),
            ("serve refuse join", Some(false)),
            ("serve join refuse refuse", Some(true)),
            ("serve start refuse", Some(true)),
            ("serve refuse wait", Some(false)),
            ("serve refuse exit wait", Some(true)),
            ("serve refuse wait exit", Some(false)),
            ("serve refuse start", None),
        ] {
            let (mut calls, mut now) = (RefusedCalls::default(), Instant::now());
            for event in events.split(' ') {
                match event {
                    "refuse" => calls.on_refusal("io_setup", now),
                    "refuse-another" => calls.on_refusal("io_uring_setup", now),
                    "join" => calls.tolerate(1),
                    "sync" => calls.on_sync(),
                    "serve" => calls.on_first_start_finished(),
                    "exit" => calls.on_exit(now),
                    "start" => calls.on_start(),
                    _ => now += ATTRIBUTION_PERIOD,
                }
            }
            assert_eq!(calls.last(now).map(|it| it.explains_failure), expected, "{events}");
        }
    }
}
