//! Builds a [`History`] from invocations and completions, independently of the input format.
//!
//! The events must already be well paired, which [`history`](crate::history) checks.
//!
//! An `init` that failed or is indeterminate counts as an ordinary transaction. In a JSON object,
//! `"1"` stands for the key `1`, unless some step uses the key `"1"`.

use indexmap::IndexSet;
use rustc_hash::{FxBuildHasher, FxHashMap, FxHashSet};

use super::error::InvalidHistory;
use super::history::{Datum, History, LongestListRead, NEVER, Op, OpKind, Txn};
use super::set_rewrite;
use crate::history::operation::Outcome;
use crate::history::value::Value;
use crate::transactions::versions::write_index::WriteIndex;
use crate::transactions::versions::{predicate_reads, repeated_appends, reported_versions};

/// A history under construction.
#[derive(Debug, Default)]
pub(crate) struct HistoryBuilder {
    pub(crate) history: History,
    /// The reads and writes of the invocation or completion that is being parsed.
    pub(crate) ops: Vec<Op>,
    sessions: Vec<SessionState>,
    session_ids: FxHashMap<u64, u32>,
    events: u32,
    times: Vec<u64>,
    lacks_time: bool,
    is_out_of_order: bool,
    /// The time of the latest completion.
    completed_at: Option<u64>,
    /// Lookup table from small non-negative integer keys to their IDs, which is faster than
    /// hashing.
    small_keys: Vec<u32>,
    /// The integers that some step uses in quotes as its key. Such a key differs from the integer.
    pub(crate) quoted_keys: FxHashSet<i64>,
}

/// The state of one client process, including its pending invocation.
#[derive(Debug, Default)]
struct SessionState {
    is_pending: bool,
    call: u32,
    line: u32,
    invoked: Vec<Op>,
}

const NONE: u32 = u32::MAX;
/// Integer keys from this value up are looked up in the hash table instead of `small_keys`.
const SMALL_KEY_LIMIT: usize = 1 << 20;

impl HistoryBuilder {
    pub(crate) fn key_id(&mut self, value: &Value) -> u32 {
        let id = self.history.keys.intern(value);
        if id as usize >= self.history.lists.len() {
            self.history.lists.push(LongestListRead::default());
        }
        id
    }

    /// Returns the ID of the key of a map entry. A JSON object can only spell the key `1` as `"1"`.
    pub(crate) fn map_key_id(&mut self, key: &Value) -> u32 {
        match quoted_int(key).filter(|key| !self.quoted_keys.contains(key)) {
            Some(key) => self.int_key_id(key),
            None => self.key_id(key),
        }
    }

    /// Returns the ID of an integer key, avoiding the hash table for small keys.
    #[inline]
    pub(crate) fn int_key_id(&mut self, key: i64) -> u32 {
        let small = usize::try_from(key).ok().filter(|small| *small < SMALL_KEY_LIMIT);
        let Some(small) = small else { return self.key_id(&Value::Int(key)) };
        if let Some(id) = self.small_keys.get(small)
            && *id != NONE
        {
            return *id;
        }
        if self.small_keys.len() <= small {
            self.small_keys.resize(small + 1, NONE);
        }
        let id = self.key_id(&Value::Int(key));
        self.small_keys[small] = id;
        id
    }

    /// Returns the number of distinct keys and non-integer values so far.
    pub(crate) fn interned_count(&self) -> usize {
        self.history.keys.len() + self.history.data.len()
    }

    pub(crate) fn push_op(&mut self, key: u32, kind: OpKind, datum: Datum) {
        self.ops.push(Op { key, kind, datum });
    }

    /// Records the version number that the store reported for `value` of `key`.
    pub(crate) fn record_version(&mut self, key: &Value, value: &Value, version: i64) {
        let of = (self.key_id(key), self.history.data.datum(value));
        let known = self.history.versions.entry(of).or_insert(Some(version));
        if *known != Some(version) {
            *known = None;
        }
    }

    /// Returns the number of appends to `key` so far in the transaction that is being parsed.
    fn append_count(&self, key: u32) -> usize {
        self.ops.iter().filter(|op| op.key == key && op.kind == OpKind::Append).count()
    }

    /// Records a list read, given its parsed elements.
    pub(crate) fn push_list_read(&mut self, key: u32, elements: &[Datum]) {
        let own = self.append_count(key);
        let base = elements.len().saturating_sub(own);
        let appends = self.ops.iter().filter(|op| op.key == key && op.kind == OpKind::Append);
        let sees_own = appends.map(|op| &op.datum).eq(&elements[base..]);
        let list = &mut self.history.lists[key as usize];
        let common = list.elements.iter().zip(&elements[..base]).take_while(|(a, b)| a == b);
        let is_prefix = common.count() == base.min(list.elements.len());
        if !sees_own || !is_prefix {
            let divergent_lists = self.history.divergent_lists.len() as Datum;
            self.history.divergent_lists.push(elements.into());
            return self.push_op(key, OpKind::ReadDivergent, divergent_lists);
        }
        let known = list.elements.len();
        if base > known {
            list.elements.extend_from_slice(&elements[known..base]);
        }
        self.push_op(key, OpKind::ReadList, base as Datum);
    }

    /// Records a list read without parsing all of it, by comparing its `text` (without brackets)
    /// with the longest earlier read of `key`. Returns `None` if neither is a prefix of the other,
    /// or the text is unsupported.
    #[inline]
    pub(crate) fn push_list_read_from_text(
        &mut self,
        key: u32,
        mut text: &[u8],
        is_json: bool,
    ) -> Option<()> {
        for position in (0..self.ops.len()).rev() {
            let op = self.ops[position];
            if op.key == key && op.kind == OpKind::Append {
                let start =
                    text.iter().rposition(|byte| is_separator(*byte)).map_or(0, |at| at + 1);
                let end = text[..start].iter().rposition(|byte| !is_separator(*byte));
                let end = end.map_or(0, |at| at + 1);
                if parse_plain_int(&text[start..])? != op.datum
                    || !is_valid_gap(&text[end..start], end == 0, is_json)
                {
                    return None;
                }
                text = &text[..end];
            }
        }
        let list = &mut self.history.lists[key as usize];
        let length = if text.is_empty() {
            0
        } else if text.len() <= list.text.len() {
            if !list.text.starts_with(text) {
                return None;
            }
            list.ends.binary_search(&(text.len() as u32)).ok()? + 1
        } else {
            list.extend_from_text(text, is_json)?;
            list.ends.len()
        };
        self.push_op(key, OpKind::ReadList, length as Datum);
        Some(())
    }

    fn session_id(&mut self, process: u64) -> u32 {
        let next = self.sessions.len() as u32;
        let id = *self.session_ids.entry(process).or_insert(next);
        if id == next {
            self.sessions.push(SessionState::default());
            self.history.processes.push(process);
        }
        id
    }

    /// Returns the next event number, and records the event's time.
    fn allocate_event_number(&mut self, time: Option<u64>) -> u32 {
        let event = self.events;
        self.events += 1;
        match time {
            Some(time) => {
                self.is_out_of_order |= self.times.last().is_some_and(|last| *last > time);
                self.times.push(time);
            }
            None => self.lacks_time = true,
        }
        event
    }

    /// Records that `process` invoked a transaction with the operations in `ops`.
    pub(crate) fn record_invocation(&mut self, process: u64, time: Option<u64>, line: u32) {
        let id = self.session_id(process);
        let call = self.allocate_event_number(time);
        // Equal times do not order transactions, whatever the order of their lines.
        self.is_out_of_order |= time.is_some() && time == self.completed_at;
        if self.sessions[id as usize].is_pending {
            self.mark_pending_indeterminate(id);
        }
        let session = &mut self.sessions[id as usize];
        (session.is_pending, session.call, session.line) = (true, call, line);
        session.invoked.clear();
        session.invoked.append(&mut self.ops);
    }

    /// Records the pending transaction of session `id` as indeterminate, because it has no
    /// completion.
    fn mark_pending_indeterminate(&mut self, id: u32) {
        let session = &mut self.sessions[id as usize];
        session.is_pending = false;
        let (call, line) = (session.call, session.line);
        let invoked = std::mem::take(&mut session.invoked);
        let txn = Txn { first: 0, process: id, call, ret: NEVER, line, outcome: Outcome::Info };
        let read = std::mem::replace(&mut self.ops, invoked);
        self.finish_txn(txn);
        self.ops = read;
    }

    /// Records that the pending transaction of `process` completed with the operations in `ops`.
    pub(crate) fn record_completion(
        &mut self,
        process: u64,
        outcome: Outcome,
        time: Option<u64>,
        line: u32,
    ) -> Result<(), InvalidHistory> {
        let id = self.session_id(process);
        let event = self.allocate_event_number(time);
        self.completed_at = time;
        let session = &mut self.sessions[id as usize];
        session.is_pending = false;
        if outcome == Outcome::Ok {
            let agree = |(invoked, completed): (&Op, &Op)| {
                invoked.key == completed.key
                    && invoked.kind.is_write() == completed.kind.is_write()
                    && (!invoked.kind.is_write() || invoked == completed)
            };
            let same_length = session.invoked.len() == self.ops.len();
            if !same_length || !session.invoked.iter().zip(&self.ops).all(agree) {
                return Err(InvalidHistory::OtherShape { line, since: session.line });
            }
        } else {
            std::mem::swap(&mut self.ops, &mut session.invoked);
        }
        let (call, ret) = (session.call, if outcome == Outcome::Info { NEVER } else { event });
        self.finish_txn(Txn { first: 0, process: id, call, ret, line, outcome });
        Ok(())
    }

    fn finish_txn(&mut self, txn: Txn) {
        let first = self.history.ops.len() as u32;
        self.history.txns.push(Txn { first, ..txn });
        self.history.ops.append(&mut self.ops);
    }

    /// Records a complete transaction from a history without timestamps.
    pub(crate) fn record_untimed_transaction(&mut self, process: u64, outcome: Outcome, line: u32) {
        let process = self.session_id(process);
        let call = self.allocate_event_number(None);
        self.finish_txn(Txn { first: 0, process, call, ret: call, line, outcome });
    }

    /// Restores the sessions of a file without invocations, in which each transaction was given a
    /// process of its own. `recorded` holds the process that the file names for each of those.
    pub(crate) fn restore_sessions(&mut self, recorded: &[u64]) {
        let History { txns, processes, .. } = &mut self.history;
        let mut sessions = IndexSet::<_, FxBuildHasher>::default();
        for txn in txns {
            let process = recorded.get(processes[txn.process as usize] as usize);
            txn.process = sessions.insert_full(process).0 as u32;
        }
        for (process, recorded) in processes.iter_mut().zip(sessions) {
            *process = recorded.copied().unwrap_or(*process);
        }
    }

    /// Returns the history, after all events have been recorded.
    pub(crate) fn finish(mut self, has_real_time: bool) -> Result<History, InvalidHistory> {
        for id in 0..self.sessions.len() as u32 {
            if self.sessions[id as usize].is_pending {
                self.mark_pending_indeterminate(id);
            }
        }
        // Elle's examples give every event the time 0, and rely on the order of the lines.
        let has_clock = !self.lacks_time && self.times.iter().any(|time| *time != 0);
        if self.is_out_of_order && has_clock {
            self.renumber_events_by_time();
        }
        let mut history = self.history;
        history.has_real_time = has_real_time;
        for list in &mut history.lists {
            (list.text, list.ends) = (Vec::new(), Vec::new());
        }
        if history.is_empty() {
            return Err(InvalidHistory::Empty);
        }
        history.written = WriteIndex::new(&history);
        let repeats = history.written.repeats(&history);
        let repeated: FxHashSet<_> = repeats.map(|(key, pair)| (key, pair[0].datum)).collect();
        let has_key_reads = predicate_reads::rewrite_as_key_reads(&mut history, &repeated)?;
        let has_sets = set_rewrite::rewrite_as_registers(&mut history);
        if !repeated.is_empty() {
            repeated_appends::match_with_reads(&mut history, &repeated);
        }
        if has_key_reads || has_sets || !repeated.is_empty() {
            history.written = WriteIndex::new(&history);
            history.written.check_unique(&history)?;
        }
        reported_versions::discard_unreliable_versions(&mut history);
        Ok(history)
    }

    /// Renumbers the events in timestamp order, because a file may be a concatenation of several
    /// clients' logs. At equal times invocations come first, so that the transactions count as
    /// concurrent.
    fn renumber_events_by_time(&mut self) {
        let mut is_return = vec![false; self.times.len()];
        for txn in self.history.txns.iter().filter(|txn| txn.ret != NEVER) {
            is_return[txn.ret as usize] = true;
        }
        let mut events: Vec<u32> = (0..self.events).collect();
        events.sort_by_key(|event| (self.times[*event as usize], is_return[*event as usize]));
        let mut ranks = vec![0; events.len()];
        for (rank, event) in events.iter().enumerate() {
            ranks[*event as usize] = rank as u32;
        }
        for txn in &mut self.history.txns {
            txn.call = ranks[txn.call as usize];
            txn.ret = ranks.get(txn.ret as usize).copied().unwrap_or(NEVER);
        }
    }
}

/// Returns the integer that the text `value` spells, if it spells one.
pub(crate) fn quoted_int(value: &Value) -> Option<i64> {
    parse_plain_int(value.as_text()?.as_bytes())
}

pub(crate) fn is_separator(byte: u8) -> bool {
    matches!(byte, b' ' | b',')
}

/// Returns whether the separators `gap` may precede an element of a list.
#[inline]
fn is_valid_gap(gap: &[u8], is_first: bool, is_json: bool) -> bool {
    let commas = gap.iter().filter(|byte| **byte == b',').count();
    (is_first || !gap.is_empty()) && (!is_json || commas == usize::from(!is_first))
}

/// Like [`parse_int`], but rejects leading zeros and `-0`, which JSON and EDN treat specially.
#[inline]
pub(crate) fn parse_plain_int(text: &[u8]) -> Option<i64> {
    parse_int(text).filter(|_| !matches!(text, [b'0', _, ..] | [b'-', b'0', ..]))
}

/// Parses all of `text` as an integer of at most 18 digits, which always fits an `i64`.
#[inline]
pub(crate) fn parse_int(text: &[u8]) -> Option<i64> {
    let (digits, sign) = match text {
        [b'-', digits @ ..] => (digits, -1),
        digits => (digits, 1),
    };
    if digits.is_empty() || digits.len() > 18 {
        return None;
    }
    let mut value = 0;
    for digit in digits {
        value = value * 10 + i64::from(digit.is_ascii_digit().then(|| digit - b'0')?);
    }
    Some(sign * value)
}

impl LongestListRead {
    /// Parses and appends the new elements in `text`, the source text of a longer read. Returns
    /// `None` unless `text` starts with the list's current text.
    fn extend_from_text(&mut self, text: &[u8], is_json: bool) -> Option<()> {
        let known = self.text.len();
        let is_complete = self.ends.len() == self.elements.len();
        if !is_complete || !text.starts_with(&self.text) {
            return None;
        }
        let mut new_elements = Vec::new();
        let mut at = known;
        while at < text.len() {
            let start = at + text[at..].iter().position(|byte| !is_separator(*byte))?;
            if !is_valid_gap(&text[at..start], at == 0, is_json) {
                return None;
            }
            let length = text[start..].iter().position(|byte| is_separator(*byte));
            at = length.map_or(text.len(), |length| start + length);
            new_elements.push((parse_plain_int(&text[start..at])?, at as u32));
        }
        self.text.extend_from_slice(&text[known..]);
        self.elements.extend(new_elements.iter().map(|(element, _)| *element));
        self.ends.extend(new_elements.iter().map(|(_, end)| *end));
        Some(())
    }
}
