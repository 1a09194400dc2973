//! Workloads for collections. Violations are planted in key 0.

use std::collections::{HashSet, VecDeque};
use std::fmt::Write;

use crate::script::{HistoryBuilder, Op, list, nullable};

/// Generates additions to a set, 20 reads, and a final read of each key. In a violation, an added
/// element is lost, and the next one is not.
pub(crate) fn growing_set_workload(script: &mut HistoryBuilder, add: &str) {
    let keys = script.keys.unwrap_or(1);
    let mut sets = vec![GrowingSet::default(); keys];
    let add_isolated = |script: &mut HistoryBuilder| {
        let element = script.fresh_value();
        script.record_isolated(0, Op::update(add, element).key(0));
        element
    };
    sets[0].insert(add_isolated(script));
    sets[0].insert(add_isolated(script));
    while let Some(is_violation) = script.next_step() {
        let key = script.random_below(keys);
        if is_violation {
            add_isolated(script);
            sets[0].insert(add_isolated(script));
        } else {
            let element = script.value_for(key);
            if script.attempt_by_any_client(Op::update(add, element).key(key)) {
                sets[key].insert(element);
            }
        }
        if script.step.is_multiple_of(script.steps.div_ceil(20)) {
            script.record_by_any_client(sets[key].read().key(key));
        }
    }
    script.start_final_reads();
    for (key, set) in sets.iter().enumerate() {
        script.record_isolated(0, set.read().key(key));
    }
}

#[derive(Clone, Default)]
struct GrowingSet {
    elements: HashSet<u64>,
    /// The elements in the order of their insertion, each followed by a comma.
    text: String,
}

impl GrowingSet {
    fn insert(&mut self, element: u64) {
        if self.elements.insert(element) {
            let _ = write!(self.text, "{element},");
        }
    }

    fn read(&self) -> Op {
        Op::query("read", format!("[{}]", self.text.trim_end_matches(',')))
    }
}

/// Generates transfers between five accounts, and reads. In a violation, the total changes.
pub(crate) fn bank_workload(script: &mut HistoryBuilder) {
    let keys = script.keys.unwrap_or(1);
    let mut banks = vec![[20; 5]; keys];
    for _ in 0..2 {
        script.record_isolated(0, Op::query("read", list(banks[0])).key(0));
    }
    while let Some(is_violation) = script.next_step() {
        let key = script.random_below(keys);
        let balances = &mut banks[key];
        let (from, to) = (script.random_below(5), script.random_below(5));
        if is_violation {
            script.record_isolated(0, Op::query("read", list([1; 5])).key(0));
        } else if script.random_below(2) == 0 && balances[from] > 0 {
            let transfer = format!(r#"{{"from":{from},"to":{to},"amount":1}}"#);
            if script.attempt_by_any_client(Op::update("transfer", transfer).key(key)) {
                balances[from] -= 1;
                balances[to] += 1;
            }
        } else {
            script.record_by_any_client(Op::query("read", list(*balances)).key(key));
        }
    }
}

/// Generates enqueues and dequeues, and drains each queue. A violation loses a message. Dequeues do
/// not time out, because no history could then show whether a message was lost.
pub(crate) fn total_queue_workload(script: &mut HistoryBuilder) {
    let keys = script.keys.unwrap_or(1);
    let mut queues = vec![VecDeque::new(); keys];
    while let Some(is_lost) = script.next_step() {
        let (client, key) = (script.client(), script.random_below(keys));
        if is_lost {
            let message = script.fresh_value();
            script.record_isolated(0, Op::update("enqueue", message).key(0));
        } else if script.random_below(2) == 0 {
            let message = script.value_for(key);
            if script.attempt_by_client(client, Op::update("enqueue", message).key(key)) {
                queues[key].push_back(message);
            }
        } else {
            let message = nullable(queues[key].pop_front());
            script.record_acknowledged(client, Op::query("dequeue", message).key(key));
        }
    }
    for (key, messages) in queues.into_iter().enumerate() {
        script.record_isolated(0, Op::query("drain", list(messages)).key(key));
    }
}

/// Generates echoes. In a violation, the result differs from the argument.
pub(crate) fn echo_workload(script: &mut HistoryBuilder) {
    while let Some(is_violation) = script.next_step() {
        let message = script.value_for(0);
        if is_violation {
            script.record_isolated(0, Op::new("echo", message, message + 1));
        } else {
            script.record_by_any_client(Op::update("echo", message));
        }
    }
}

/// Clients with a lower number than this are the consumers of a log.
const CONSUMERS: usize = 2;

#[derive(Clone, Default)]
struct Log {
    /// The messages, each of which equals its offset.
    messages: Vec<u64>,
    /// For each consumer, the number of messages that it has polled.
    polled: [usize; CONSUMERS],
}

impl Log {
    fn poll(&mut self, consumer: usize) -> Op {
        let from = std::mem::replace(&mut self.polled[consumer], self.messages.len());
        let records = self.messages[from..].iter().map(|offset| format!("[{offset},{offset}]"));
        Op::query("poll", list(records))
    }
}

/// Generates sends, and polls by two consumers. A violation loses a message, and delivers the next.
/// Polls do not time out, because no history could then show whether a message was lost.
pub(crate) fn log_workload(script: &mut HistoryBuilder) {
    let keys = script.keys.unwrap_or(1);
    let mut logs = vec![Log::default(); keys];
    let send = |offset: u64| Op::new("send", offset, format!("[{offset},{offset}]"));
    while let Some(is_lost) = script.next_step() {
        let (client, key) = (script.client(), script.random_below(keys));
        if is_lost {
            let (lost, next) = (script.fresh_value(), script.fresh_value());
            script.record_isolated(CONSUMERS, send(lost).key(0));
            script.record_isolated(CONSUMERS, send(next).key(0));
            logs[0].messages.push(next);
        } else if client < CONSUMERS {
            script.record_acknowledged(client, logs[key].poll(client).key(key));
        } else {
            let offset = script.fresh_value();
            if script.attempt_by_client(client, send(offset).key(key)) {
                logs[key].messages.push(offset);
            }
        }
    }
    for (key, log) in logs.iter_mut().enumerate() {
        for consumer in 0..CONSUMERS {
            script.record_isolated(consumer, log.poll(consumer).key(key));
        }
    }
}

/// Generates puts to five keys. A watch of all keys covers each 50 puts, and a watch of each key
/// covers the whole history. In a violation, a watch of all keys skips an event.
pub(crate) fn watch_workload(script: &mut HistoryBuilder) {
    let keys = script.keys.unwrap_or(5);
    let mut events_by_key = vec![Vec::new(); keys];
    let mut recent_events = Vec::new();
    let (mut start, mut revision) = (1, 0);
    let watch = |script: &mut HistoryBuilder, request: String, events: &[String], end: u64| {
        let batch = (!events.is_empty()).then(|| format!(r#"{{"events":{}}}"#, list(events)));
        let messages = batch.into_iter().chain([format!(r#"{{"revision":{end}}}"#)]);
        let client = script.client();
        script.record_acknowledged(client, Op::new("watch", request, list(messages)));
    };
    while let Some(is_skipped) = script.next_step() {
        let key = script.random_below(keys);
        let (value, next) = (script.value_for(key), revision + 1);
        let put = Op::new("put", value, format!("[{next},{value}]")).key(format!("\"k{key}\""));
        let takes_effect = if is_skipped {
            script.record_isolated(0, put);
            true
        } else {
            script.attempt_by_any_client(put)
        };
        if takes_effect {
            revision = next;
            let event = format!(r#"[{revision},"k{key}",{value}]"#);
            recent_events.extend((!is_skipped).then(|| event.clone()));
            events_by_key[key].push(event);
        }
        if script.step.is_multiple_of(50) || script.step == script.steps {
            watch(script, format!(r#"{{"revision":{start}}}"#), &recent_events, revision);
            recent_events.clear();
            start = revision + 1;
        }
    }
    for (key, events) in events_by_key.iter().enumerate() {
        watch(script, format!(r#"{{"key":"k{key}","revision":1}}"#), events, revision);
    }
}

/// Generates renewals and queries of a lease that outlasts the history. A violation reports the
/// lease as expired.
pub(crate) fn lease_workload(script: &mut HistoryBuilder) {
    const TTL_MS: u64 = 1_000_000;
    let keys = script.keys.unwrap_or(1);
    for key in 0..keys {
        script.record_isolated(0, Op::update("grant", TTL_MS).key(key));
    }
    while let Some(is_violation) = script.next_step() {
        let key = script.random_below(keys);
        if is_violation {
            script.record_isolated(0, Op::query("alive", false).key(0));
        } else if script.random_below(2) == 0 {
            script.record_by_any_client(Op::query("alive", true).key(key));
        } else {
            script.record_by_any_client(Op::update("renew", TTL_MS).key(key));
        }
    }
}

/// Generates Jepsen's `sequential` workload, which writes subkeys in order. In a violation, a read
/// sees the second subkey but not the first.
pub(crate) fn sequential_subkeys_workload(script: &mut HistoryBuilder) {
    let mut key = 0;
    while let Some(is_violation) = script.next_step() {
        if is_violation {
            script.record_isolated(0, Op::query("read", format!("[{key},[2,null]]")));
        } else if script.step.is_multiple_of(2) {
            script.record_by_any_client(Op::query("read", format!("[{key},[2,1]]")));
        } else {
            key = script.fresh_value();
            script.record_by_any_client(Op::update("write", key));
        }
    }
}
