//! Fails in the way that its argument names. See record.py.

use std::collections::{BTreeMap, VecDeque};
use std::{cell::RefCell, env, fs, io, time::Duration};

fn save() -> io::Result<()> {
    fs::write("/dev/full", "entry")
}

fn main() -> io::Result<()> {
    let (mut entries, mut text) = (vec![1_u8], String::from("é"));
    let mut queue = VecDeque::from([1_u8]);
    let beyond = env::args().count() + 3;
    match env::args().nth(1).unwrap().as_str() {
        "runtime-index" => _ = entries[beyond],
        "runtime-slice" => _ = &entries[..beyond],
        "runtime-remove" => _ = entries.remove(beyond),
        "runtime-swap-remove" => _ = entries.swap_remove(beyond),
        "runtime-insert" => entries.insert(beyond, 0),
        "runtime-drain" => _ = entries.drain(beyond..),
        "runtime-split-at" => _ = entries.split_at(beyond),
        "runtime-split-off" => _ = entries.split_off(beyond),
        "runtime-copy" => entries.copy_from_slice(&vec![0; beyond]),
        "runtime-clone" => entries.clone_from_slice(&vec![0; beyond]),
        "runtime-copy-within" => entries.copy_within(.., beyond),
        "runtime-rotate" => entries.rotate_left(beyond),
        "runtime-chunks" => _ = entries.chunks(beyond - 5),
        "runtime-capacity" => entries.reserve(usize::MAX - beyond),
        "runtime-deque-index" => _ = queue[beyond],
        "runtime-deque-insert" => queue.insert(beyond, 0),
        "runtime-deque-split-off" => _ = queue.split_off(beyond),
        "runtime-deque-swap" => queue.swap(beyond, 0),
        "runtime-str-slice" => _ = &text[..beyond],
        "runtime-str-boundary" => _ = &text[..beyond - 4],
        "runtime-str-order" => _ = &text[beyond - 3..0],
        "runtime-str-remove" => _ = text.remove(beyond - 3),
        "runtime-str-truncate" => text.truncate(beyond - 4),
        "runtime-map-key" => _ = BTreeMap::from([(0, 0)])[&beyond],
        "runtime-map-range" => _ = BTreeMap::from([(0, 0)]).range(beyond..1),
        "runtime-duration" => _ = Duration::ZERO - Duration::from_secs(1),
        "runtime-none" => _ = entries.get(beyond).unwrap(),
        "runtime-borrow" => {
            let cell = RefCell::new(0);
            let _both = (cell.borrow_mut(), cell.borrow());
        }
        "reported-unwrap" => save().unwrap(),
        "reported-main" => save()?,
        "reported-read" => _ = fs::read("/proc/self/mem").expect("the log is readable"),
        "unfamiliar-panic" => panic!("commit index {beyond} is beyond the log's end"),
        "unfamiliar-assertion" => assert_eq!(beyond, 1, "terms differ"),
        "unfamiliar-after-error" => {
            eprintln!("retrying: {}", save().unwrap_err());
            panic!("slot is already taken");
        }
        _ => {}
    }
    Ok(())
}
