//! The processes that perform the final reads, and their names in reports.

/// First process ID of the clients that perform the final reads. Lower IDs belong to the workload's
/// clients.
pub const FINAL_READERS: u64 = 1_000_000_000;

/// Rewrites `sentence` so that clients that perform final reads are named by their node instead of
/// their process ID. `nodes` has the names of n1, n2 and so on. A node may redirect its reader, so the
/// read itself can be at another one.
pub(crate) fn name_final_readers(sentence: &str, nodes: &[String]) -> String {
    let mut parts = sentence.split("process ");
    let mut named = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let rest = part.trim_start_matches(|c: char| c.is_ascii_digit());
        let process = part[..part.len() - rest.len()].parse::<u64>();
        match process.ok().and_then(|process| process.checked_sub(FINAL_READERS)) {
            // The online checker replaces the operations that it has discarded with synthetic
            // writes, which have even higher process IDs, and no place in the history.
            Some(reader) if reader > u64::from(u16::MAX) => {
                let (action, place) = rest.split_once(" (event ").unwrap_or((rest, ")"));
                let after = place.split_once(')').map_or("", |(_, after)| after);
                named += &format!("an earlier process{action}{after}");
            }
            Some(reader) => {
                let node = usize::try_from(reader).ok().and_then(|index| nodes.get(index));
                let node = node.cloned().unwrap_or_else(|| format!("n{}", reader + 1));
                named += &format!("the final reader of {node}{rest}");
            }
            None => named += &format!("process {part}"),
        }
    }
    named
}
