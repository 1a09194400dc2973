//! Measures whether a report's diagnosis points to the protocol mechanism, such as elections or
//! snapshots, that a planted bug breaks.
//!
//! A diagnosis lists suspected mechanisms from [`suspects`](rashomon_harness::internal::judge::cause::suspects). The table
//! here lists the planted bugs that break each of them. It is used only for this measurement:
//! reports never know which bug was planted.

use rashomon_harness::internal::results::cause::Cause;

/// Lines of the form `MECHANISM: BUG BUG …`, which list the planted bugs that break each protocol
/// mechanism. A bug may appear under two mechanisms.
const BUGS_BY_MECHANISM: &str = r"
election: second-vote vote-unchecked length-first half-is-enough vote-counted-twice
election: old-vote-counted term-adopted transfer-unchecked vote-erased own-vote-unrecorded
log-repair: old-leader-heard prev-term-unchecked truncate-always conflict-kept
log-repair: commit-beyond-sent commit-goes-back last-entry-kept
early-confirmation: old-answer-counted old-term-committed optimistic-match own-length-matched
early-confirmation: half-is-enough ack-before-commit one-ack-is-enough match-remembered answered-by-index
unsynced: ack-before-fsync durable-at-once leader-counts-unsynced vote-before-fsync answer-before-fsync
unsynced: ballot-unreserved ack-before-disk
amnesia: vote-forgotten term-forgotten tail-forgotten amnesia promise-forgotten
amnesia: count-forgotten clock-forgotten
snapshot: sessions-not-in-snapshot snapshot-in-two-steps stale-snapshot snapshot-drops-log
snapshot: snapshot-without-state entry-skipped versions-not-in-snapshot snapshot-lacks-last
snapshot: snapshot-withheld cut-in-character
lease: lease-without-margin lease-too-long lease-from-answer lease-by-role
lease: lease-unprotected lease-forgotten transfer-keeps-lease lease-from-check
membership: early-reconfiguration two-changes-at-once removed-leader-leads learner-counts
membership: config-not-in-snapshot no-rescan one-step-change non-member-counted old-state-kept
membership: first-page-listed
unconfirmed-read: stale-read old-round-read snapshot-unasked round-joined cas-refused-early
follower-read: follower-read
dirty-read: dirty-read dirty-snapshot
new-leader-read: read-before-noop
copy-read: read-not-proposed own-copy-read sent-is-stored quorums-apart
sent-again: no-sessions leader-only-sessions session-without-sequence transaction-twice
sent-again: applied-again sessions-buried newest-session-dropped repetition-by-content
sent-again: sessionless-twice
false-refusal: certain-failure certain-refusal busy-but-logged
check-then-act: cas-at-leader computed-too-early
atomicity: half-transaction split-transaction
own-changes: own-changes-unseen
conflicts: first-committer-forgotten appends-unvalidated late-timestamp
read-conflicts: reads-unvalidated
rollback: leader-only-validation conflict-written
snapshot-read: torn-snapshot
proposal: old-ballot-accepted promise-without-value first-value-chosen ballots-collide
proposal: cache-kept old-ack-counted accept-unpromised changed-when-resent
tombstones: collected-early cache-outlives-tombstone age-unchecked no-tombstones hasty-grave
tombstones: collected-anyway
stamps: wall-clock
merge: ties-by-arrival sibling-dropped node-replaces nothing-replaced larger-set-wins
merge: larger-sum-wins vector-pruned
anti-entropy: leaf-skipped hint-restamped older-repaired
session: token-ignored
";

/// Returns the names of the protocol mechanisms that the planted bug `bug` breaks.
pub(super) fn mechanisms_broken_by(bug: &str) -> impl Iterator<Item = &'static str> {
    let lines = BUGS_BY_MECHANISM.lines().filter_map(|line| line.split_once(": "));
    lines.filter(move |(_, bugs)| bugs.split(' ').any(|it| it == bug)).map(|(suspect, _)| suspect)
}

/// Returns `true` if the diagnosis `cause` suspects a mechanism that the planted bug `bug` breaks.
pub(super) fn is_diagnosed_correctly(cause: &Cause, bug: &str) -> bool {
    mechanisms_broken_by(bug)
        .any(|mechanism| cause.look_for.iter().any(|suspect| suspect.name == mechanism))
}
