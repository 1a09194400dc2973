//! Workloads for the models of linearizable objects, and for collections.

use std::collections::VecDeque;

use crate::script::{HistoryBuilder, Op, list, nullable};

/// Generates reads and writes of two registers. With `repeats`, values come from a set of five and
/// some writes are `cas`.
pub(crate) fn register(script: &mut HistoryBuilder, repeats: bool) {
    const FIRST: u64 = 1 << 30;
    let mut state = [None; 2];
    script.isolated(0, Op::update("write", FIRST).key(0));
    state[0] = Some(FIRST);
    while let Some(is_violation) = script.advance() {
        let (key, fresh_value) = (script.random_below(2), script.fresh_value());
        if is_violation {
            let (old, new) = (FIRST + 2 * fresh_value, FIRST + 2 * fresh_value + 1);
            script.isolated(0, Op::update("write", old).key(0));
            script.isolated(0, Op::update("write", new).key(0));
            script.isolated(0, Op::query("read", new).key(0));
            script.isolated(0, Op::query("read", script.stale(FIRST, old)).key(0));
            state[0] = Some(new);
        } else if script.random_below(2) == 0 {
            script.any(Op::query("read", nullable(state[key])).key(key));
        } else {
            let new = if repeats { script.random_below(5) as u64 } else { fresh_value };
            let op = match state[key].replace(new).filter(|_| repeats && fresh_value % 2 == 0) {
                Some(old) => Op::update("cas", list([old, new])),
                None => Op::update("write", new),
            };
            script.any(op.key(key));
        }
    }
}

pub(crate) fn multi_register(script: &mut HistoryBuilder) {
    let mut state = [0; 3];
    let write = |key, value| format!(r#"["write",{key},{value}]"#);
    let read = |key, value: String| format!(r#"["read",{key},{value}]"#);
    script.isolated(0, Op::update("txn", list((0..3).map(|key| write(key, 0)))));
    while let Some(is_violation) = script.advance() {
        let (from, to, new) =
            (script.random_below(3), script.random_below(3), script.fresh_value());
        let txn = |seen: u64| {
            let steps = |seen| list([read(from, seen), write(to, new)]);
            Op::new("txn", steps("null".to_owned()), steps(seen.to_string()))
        };
        if is_violation {
            let (old, newer) = (state[from], script.fresh_value());
            script.isolated(0, Op::update("txn", list([write(from, newer)])));
            script.isolated(0, txn(script.stale(0, old)));
            state[from] = newer;
        } else {
            script.any(txn(state[from]));
        }
        state[to] = new;
    }
}

pub(crate) fn kv(script: &mut HistoryBuilder) {
    let quoted = |text: &str| format!("\"{text}\"");
    let mut state = "first;".to_owned();
    script.isolated(0, Op::update("put", quoted(&state)).key(0));
    while let Some(is_violation) = script.advance() {
        let new = format!("x{};", script.fresh_value());
        if is_violation {
            script.isolated(0, Op::update("put", quoted(&new)).key(0));
            script.isolated(0, Op::query("get", quoted(script.stale("first;", &state))).key(0));
            state = new;
            continue;
        }
        let op = match script.random_below(8) {
            0 => {
                state = new;
                Op::update("put", quoted(&state))
            }
            1..4 => {
                state += &new;
                Op::update("append", quoted(&new))
            }
            _ => Op::query("get", quoted(&state)),
        };
        script.any(op.key(0));
    }
}

pub(crate) fn lock(script: &mut HistoryBuilder) {
    while let Some(is_violation) = script.advance() {
        if is_violation {
            script.isolated(0, Op::query("acquire", "null"));
            script.isolated(1, Op::query("acquire", "null"));
            script.isolated(1, Op::query("release", "null"));
        } else if script.step.is_multiple_of(2) {
            let client = script.client();
            script.by(client, Op::query("acquire", "null"));
            script.by(client, Op::query("release", "null"));
        }
    }
}

pub(crate) fn set(script: &mut HistoryBuilder) {
    let mut state = [false; 4];
    while let Some(is_violation) = script.advance() {
        let element = script.random_below(state.len());
        let has = state[element];
        if is_violation {
            script.isolated(0, Op::new("contains", element, !has));
            continue;
        }
        let (f, result, after) =
            [("add", !has, true), ("remove", has, false), ("contains", has, has)]
                [script.random_below(3)];
        script.any(Op::new(f, element, result));
        state[element] = after;
    }
}

/// Generates additions to a set, and 20 reads. A violation loses an element.
pub(crate) fn growing_set(script: &mut HistoryBuilder, add: &str) {
    let mut elements = Vec::new();
    while let Some(is_violation) = script.advance() {
        let element = script.fresh_value();
        if is_violation {
            script.isolated(0, Op::update(add, element));
        } else {
            script.any(Op::update(add, element));
            elements.push(element);
        }
        if script.step.is_multiple_of(script.steps / 20) {
            script.isolated(0, Op::query("read", list(&elements)));
        }
    }
}

/// Generates increments and reads. A violation reads an earlier sum or, with `too_high`, a sum that
/// has not been reached.
pub(crate) fn counter(script: &mut HistoryBuilder, too_high: bool) {
    let mut sum = 0;
    while let Some(is_violation) = script.advance() {
        if is_violation {
            let wrong = if too_high { sum + 1 } else { script.stale(1, sum - 1) };
            script.isolated(0, Op::query("read", wrong));
        } else if script.random_below(2) == 0 {
            script.any(Op::query("read", sum));
        } else {
            script.any(Op::update("add", 1));
            sum += 1;
        }
    }
}

/// The order in which a container returns its elements.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Next {
    Oldest,
    Newest,
    Smallest,
}

/// Generates insertions and removals. A violation removes two elements in the wrong order.
pub(crate) fn container(script: &mut HistoryBuilder, [put, take]: [&str; 2], next: Next) {
    // The next element to remove is at the front.
    let mut items = VecDeque::new();
    let insert = |script: &mut HistoryBuilder, items: &mut VecDeque<u64>| {
        let item = (script.random_below(64) as u64) << 24 | script.fresh_value();
        let position = match next {
            Next::Oldest => items.len(),
            Next::Newest => 0,
            Next::Smallest => items.partition_point(|other| *other < item),
        };
        items.insert(position, item);
        item
    };
    while let Some(is_violation) = script.advance() {
        if is_violation {
            let pair = [(); 2].map(|()| insert(script, &mut items));
            pair.into_iter().for_each(|item| script.isolated(0, Op::update(put, item)));
            let second = items.iter().rposition(|item| pair.contains(item)).unwrap_or(0);
            script.isolated(0, Op::query(take, nullable(items.remove(second))));
        } else if script.random_below(2) == 0 {
            let item = insert(script, &mut items);
            script.any(Op::update(put, item));
        } else {
            script.any(Op::query(take, nullable(items.pop_front())));
        }
    }
}

/// Generates calls of `f`, which returns increasing numbers. A violation repeats an earlier number.
pub(crate) fn tokens(script: &mut HistoryBuilder, f: &str) {
    while let Some(is_violation) = script.advance() {
        if is_violation {
            let (old, new) = (script.fresh_value(), script.fresh_value());
            for token in [old, new, script.stale(1, old)] {
                script.isolated(0, Op::query(f, token));
            }
        } else {
            let token = script.fresh_value();
            script.any(Op::query(f, token));
        }
    }
}

pub(crate) fn etcd(script: &mut HistoryBuilder) {
    let put = |revision: u64| {
        let put = format!(r#"{{"Key":"a","Value":{{"Value":"{revision}"}}}}"#);
        Op::new(
            "txn",
            format!(r#"{{"OperationsOnSuccess":[{{"Type":"put-operation","Put":{put}}}]}}"#),
            format!(r#"{{"Txn":{{"Results":[{{}}]}},"Revision":{revision}}}"#),
        )
    };
    let range = |revision: u64| {
        let value = format!(r#""Value":{{"Value":"{revision}"}},"ModRevision":{revision}"#);
        let found = format!(r#"{{"KVs":[{{"Key":"a",{value}}}],"Count":1}}"#);
        Op::new(
            "range",
            r#"{"Start":"a"}"#,
            format!(r#"{{"Range":{found},"Revision":{revision}}}"#),
        )
    };
    let mut revision = 2;
    script.isolated(0, put(revision));
    while let Some(is_violation) = script.advance() {
        if is_violation {
            script.isolated(0, range(script.stale(2, revision - 1)));
        } else if script.random_below(2) == 0 {
            script.any(range(revision));
        } else {
            revision += 1;
            script.any(put(revision));
        }
    }
}

pub(crate) fn bank(script: &mut HistoryBuilder) {
    let mut balances = [20; 5];
    while let Some(is_violation) = script.advance() {
        let (from, to) = (script.random_below(5), script.random_below(5));
        if is_violation {
            script.isolated(0, Op::query("read", list([1; 5])));
        } else if script.random_below(2) == 0 && balances[from] > 0 {
            balances[from] -= 1;
            balances[to] += 1;
            script
                .any(Op::update("transfer", format!(r#"{{"from":{from},"to":{to},"amount":1}}"#)));
        } else {
            script.any(Op::query("read", list(balances)));
        }
    }
}

pub(crate) fn total_queue(script: &mut HistoryBuilder) {
    let mut messages = VecDeque::new();
    while let Some(is_lost) = script.advance() {
        if is_lost || script.random_below(2) == 0 {
            let message = script.fresh_value();
            script.any(Op::update("enqueue", message));
            messages.extend((!is_lost).then_some(message));
        } else {
            script.any(Op::query("dequeue", nullable(messages.pop_front())));
        }
    }
    script.isolated(0, Op::query("drain", list(messages)));
}

pub(crate) fn echo(script: &mut HistoryBuilder) {
    while let Some(is_violation) = script.advance() {
        let message = script.fresh_value();
        script.any(Op::new("echo", message, message + u64::from(is_violation)));
    }
}

/// Generates sends and polls on a log with one partition and two consumers. A violation loses a
/// message.
pub(crate) fn log(script: &mut HistoryBuilder) {
    let (mut messages, mut polled) = (Vec::new(), [0; 2]);
    let mut poll = |consumer: usize, messages: &[String]| {
        let from = std::mem::replace(&mut polled[consumer], messages.len());
        Op::query("poll", list(&messages[from..])).key(0)
    };
    while let Some(is_lost) = script.advance() {
        let client = script.client();
        if client < 2 && !is_lost {
            script.by(client, poll(client, &messages));
        } else {
            let offset = script.fresh_value();
            script.by(client, Op::new("send", offset, list([offset, offset])).key(0));
            messages.extend((!is_lost).then(|| list([offset, offset])));
        }
    }
    let last = script.fresh_value();
    script.isolated(2, Op::new("send", last, list([last, last])).key(0));
    messages.push(list([last, last]));
    (0..2).for_each(|consumer| script.isolated(consumer, poll(consumer, &messages)));
}

/// Generates puts, and one watch per 50 puts. In a violation, the watch skips an event.
pub(crate) fn watch(script: &mut HistoryBuilder) {
    let (mut events, mut start) = (Vec::new(), 1);
    while let Some(is_skipped) = script.advance() {
        let (revision, key) = (script.fresh_value(), format!("\"k{}\"", script.random_below(5)));
        script.any(Op::new("put", revision, list([revision, revision])).key(&key));
        events.extend((!is_skipped).then(|| format!("[{revision},{key},{revision}]")));
        if script.step.is_multiple_of(50) {
            let events = list(events.drain(..));
            let messages = format!(r#"[{{"events":{events}}},{{"revision":{revision}}}]"#);
            script.any(Op::new("watch", format!(r#"{{"revision":{start}}}"#), messages));
            start = revision + 1;
        }
    }
}

/// Generates renewals of one long lease. A violation reports the lease as expired.
pub(crate) fn lease(script: &mut HistoryBuilder) {
    const TTL_MS: u64 = 1_000_000;
    script.isolated(0, Op::update("grant", TTL_MS).key(0));
    while let Some(is_violation) = script.advance() {
        let is_query = is_violation || script.random_below(2) == 0;
        let op =
            if is_query { Op::query("alive", !is_violation) } else { Op::update("renew", TTL_MS) };
        script.any(op.key(0));
    }
}

/// Generates Jepsen's `sequential` workload. A violation reads a subkey but misses the preceding
/// one.
pub(crate) fn subkeys(script: &mut HistoryBuilder) {
    while let Some(is_violation) = script.advance() {
        let key = script.fresh_value();
        script.any(Op::update("write", key));
        script.any(Op::query(
            "read",
            format!("[{key},[2,{}]]", nullable((!is_violation).then_some(1))),
        ));
    }
}
