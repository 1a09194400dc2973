//! Divides a long history with many sessions into windows, in which a violation is found sooner.
//!
//! The checks of the whole history take time proportional to its operations times its sessions, and each
//! timeout starts a session. A window has only the few sessions of its own time. Leaving out reads, or
//! writes that no remaining read has returned, never creates a violation, so one in a window is real.

use super::reads_from::ReadsFromHistory;
use crate::common::sort;

/// The number of reads and writes that are invoked in one window. Successive windows overlap by half.
const WINDOW_NODES: usize = 1_024;
/// The number of sessions up to which the whole history costs little more than its windows.
const MAX_SESSIONS_WITHOUT_WINDOWS: usize = 128;

/// Returns the sorted nodes of each window, with the writes that its reads have returned. Returns none if
/// windows would not pay off.
pub(super) fn of(history: &ReadsFromHistory) -> impl Iterator<Item = Vec<u32>> {
    let pays_off =
        history.session_count() > MAX_SESSIONS_WITHOUT_WINDOWS && history.len() > 4 * WINDOW_NODES;
    let count = if pays_off { history.len() } else { 0 };
    let mut by_time: Vec<u32> = (0..count as u32).collect();
    sort::by_key(&mut by_time, |node| history.node(*node).call);
    (0..count).step_by(WINDOW_NODES / 2).map(move |start| {
        let own = &by_time[start..count.min(start + WINDOW_NODES)];
        let sources = own.iter().filter_map(|node| history.write_read_by(*node));
        let mut nodes: Vec<u32> = own.iter().copied().chain(sources).collect();
        nodes.sort_unstable();
        nodes.dedup();
        nodes
    })
}
