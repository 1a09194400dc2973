//! Shows that a yrs document which is restored from its update events loses its own writes.
//!
//! A document applies a peer's second update without the first, and the event for that transaction
//! omits the new item. The test `control` delivers both updates. The other tests fail if the bug is
//! reproduced. See yrs-incomplete-update-event.md.

use std::sync::{Arc, Mutex};

use yrs::updates::decoder::Decode;
use yrs::{Doc, Map, ReadTxn, StateVector, Transact, Update};

/// Sets `key` to `value`, and returns the transaction's update.
fn write(doc: &Doc, key: &str, value: &str) -> Vec<u8> {
    let map = doc.get_or_insert_map("map");
    let mut transaction = doc.transact_mut();
    map.insert(&mut transaction, key, value);
    transaction.encode_update_v1()
}

fn read(doc: &Doc, key: &str) -> Option<String> {
    let map = doc.get_or_insert_map("map");
    let transaction = doc.transact();
    map.get(&transaction, key).map(|value| value.to_string(&transaction))
}

fn apply(doc: &Doc, update: &[u8]) {
    doc.transact_mut().apply_update(Update::decode_v1(update).unwrap()).unwrap();
}

/// Sends the whole state of `from` to `to`.
fn sync(from: &Doc, to: &Doc) {
    apply(to, &from.transact().encode_state_as_update_v1(&StateVector::default()));
}

/// Returns a document that wrote "old" to `x` and was then restored from its events, and its peer.
fn write_and_restart(has_gap: bool) -> (Doc, Doc) {
    let peer = Doc::with_client_id(2);
    let first = write(&peer, "unrelated", "peer");
    let second = write(&peer, "x", "peer");

    let doc = Doc::with_client_id(3);
    let journal = Arc::new(Mutex::new(Vec::new()));
    let events = journal.clone();
    doc.observe_update_v1("journal", move |_, event| {
        events.lock().unwrap().push(event.update.clone());
    })
    .unwrap();
    if !has_gap {
        apply(&doc, &first);
    }
    apply(&doc, &second);
    write(&doc, "x", "old");
    assert_eq!(read(&doc, "x").as_deref(), Some("old"));

    // The new client ID is lower than the peer's, so it loses if their writes are concurrent.
    let restarted = Doc::with_client_id(1);
    for update in journal.lock().unwrap().iter() {
        apply(&restarted, update);
    }
    (restarted, peer)
}

/// Writes "new" to `x`, synchronises both documents, and checks that both have that value.
fn check_overwrite(restarted: &Doc, peer: &Doc) {
    write(restarted, "x", "new");
    sync(peer, restarted);
    sync(restarted, peer);
    let values = [read(restarted, "x"), read(peer, "x")];
    assert_eq!(values, [Some("new".into()), Some("new".into())]);
}

#[test]
fn write_survives_restart() {
    let (restarted, _) = write_and_restart(true);
    assert_eq!(read(&restarted, "x").as_deref(), Some("old"));
}

#[test]
fn write_after_restart_wins() {
    let (restarted, peer) = write_and_restart(true);
    check_overwrite(&restarted, &peer);
}

#[test]
fn control() {
    let (restarted, peer) = write_and_restart(false);
    assert_eq!(read(&restarted, "x").as_deref(), Some("old"));
    check_overwrite(&restarted, &peer);
}
