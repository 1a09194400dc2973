//! Resolves two ambiguities in Jepsen's formats: which values are errors, and which contain a key.
//!
//! Jepsen's `independent` tests run many objects at once and write every value as `[key value]`. In
//! a file, that looks like any two-element list, such as the `[old new]` of a compare-and-set. The
//! key is therefore moved to [`Event::key`](crate::history::event::Event::key) only on request, or if the whole
//! history clearly has this form. That is known only at the end, so rows are buffered until it is
//! ruled out.

use rustc_hash::FxHashMap;

use crate::history::event::EventType;
use crate::history::format::Format;
use crate::history::rows::batch::{EventRow, InternTables};
use crate::history::value::intern::ValueId;

/// Names of read operations. A read takes no argument, so a value in its invocation must be a key.
const READ_FUNCTIONS: [&str; 3] = ["read", "get", "r"];

/// The argument or key of each client's pending invocation.
type PendingByClient = FxHashMap<u64, ValueId>;

/// A line number and an error message.
pub(crate) type LineError = (u32, String);

/// Moves errors and keys that Jepsen stores in an event's `value` field to their own fields.
#[derive(Debug)]
pub(crate) struct KeyAndErrorExtractor {
    /// Arguments of the pending operations, by client. `None` for formats that never put errors in
    /// the `value` field.
    arguments: Option<PendingByClient>,
    mode: KeyMode,
}

#[derive(Debug)]
enum KeyMode {
    /// Values contain no keys, and are left unchanged.
    Never,
    /// The value of every client event is a `[key value]` pair.
    Always(KeyExtractor),
    /// Values may be `[key value]` pairs. Events are buffered until that is confirmed or ruled out.
    Undecided { detector: KeyDetector, buffered: Vec<EventRow> },
    /// The caller declared all values to be `[key value]` pairs, but some value is not such a pair.
    Failed(LineError),
}

impl KeyAndErrorExtractor {
    /// Creates the filter. `are_keyed` states whether values are `[key value]` pairs. If it is
    /// `None`, that is detected from the events.
    pub(crate) fn new(format: Format, are_keyed: Option<bool>) -> Self {
        KeyAndErrorExtractor {
            arguments: format.is_jepsen_style().then(PendingByClient::default),
            mode: match are_keyed {
                Some(true) => KeyMode::Always(KeyExtractor::default()),
                // The binary format always has explicit keys and must round-trip unchanged.
                None if format != Format::Rash => {
                    KeyMode::Undecided { detector: KeyDetector::default(), buffered: Vec::new() }
                }
                Some(false) | None => KeyMode::Never,
            },
        }
    }

    /// Processes the next events. Any that must be buffered are removed from `rows`, and any that
    /// are released are added to it.
    pub(crate) fn filter_rows(&mut self, rows: &mut Vec<EventRow>, tables: &InternTables) {
        if let Some(arguments) = &mut self.arguments {
            rows.iter_mut().for_each(|row| extract_error(row, arguments, tables));
        }
        match &mut self.mode {
            KeyMode::Never => {}
            KeyMode::Failed(_) => rows.clear(),
            KeyMode::Always(extractor) => {
                if let Err(error) = extractor.extract_keys(rows, tables) {
                    rows.clear();
                    self.mode = KeyMode::Failed(error);
                }
            }
            KeyMode::Undecided { detector, buffered } => {
                let may_be_keyed =
                    rows.iter().all(|row| detector.fits_key_value_pair_form(row, tables));
                if may_be_keyed {
                    buffered.append(rows);
                } else {
                    rows.splice(..0, buffered.drain(..));
                    self.mode = KeyMode::Never;
                }
            }
        }
    }

    /// Returns the events that are still buffered at the end of the file.
    pub(crate) fn finish(self, tables: &InternTables) -> Result<Vec<EventRow>, LineError> {
        match self.mode {
            KeyMode::Never | KeyMode::Always(_) => Ok(Vec::new()),
            KeyMode::Failed(error) => Err(error),
            KeyMode::Undecided { detector, mut buffered } => {
                if detector.has_keyed_read {
                    KeyExtractor::default().extract_keys(&mut buffered, tables)?;
                }
                Ok(buffered)
            }
        }
    }
}

/// Moves an error message from the `value` field of a failed or indeterminate completion to its
/// `error` field.
///
/// The `value` of such a completion is not a result. In Knossos's histories it repeats the
/// argument, and in old Jepsen histories it is the error (`:info :write :timed-out`). So any text
/// that differs from the argument is treated as the error.
fn extract_error(row: &mut EventRow, arguments: &mut PendingByClient, tables: &InternTables) {
    let Some(client) = row.client() else { return };
    match row.kind {
        EventType::Invoke => {
            arguments.insert(client, row.value);
        }
        EventType::Ok => {
            arguments.remove(&client);
        }
        EventType::Fail | EventType::Info => {
            let argument = arguments.remove(&client);
            let is_text = tables.values.text(row.value).is_some();
            if is_text && argument != Some(row.value) && row.error == ValueId::NIL {
                row.error = std::mem::replace(&mut row.value, ValueId::NIL);
            }
        }
    }
}

/// Moves the key of each client's `[key value]` pair to the row's key field.
///
/// Every invocation must be such a pair. A completion without one inherits its invocation's key.
#[derive(Debug, Default)]
struct KeyExtractor {
    pending_keys: PendingByClient,
}

impl KeyExtractor {
    fn extract_keys(
        &mut self,
        rows: &mut [EventRow],
        tables: &InternTables,
    ) -> Result<(), LineError> {
        for row in rows {
            let Some(key) = self.key_to_extract(row, tables)? else { continue };
            if let Some((_, value)) = as_pair(row.value, tables) {
                row.value = value;
            }
            row.key = key;
        }
        Ok(())
    }

    /// Returns the key to extract for `row`, or `None` if there is nothing to extract.
    fn key_to_extract(
        &mut self,
        row: &EventRow,
        tables: &InternTables,
    ) -> Result<Option<ValueId>, LineError> {
        let Some(client) = row.client().filter(|_| row.key == ValueId::NIL) else {
            return Ok(None);
        };
        let value = |id: ValueId| tables.values.get(id);
        let own = as_pair(row.value, tables).map(|(key, _)| key);
        if row.kind == EventType::Invoke {
            let Some(key) = own else {
                let f = tables.names.get(row.f);
                return Err((
                    row.line,
                    format!("{f} {} is not a [key value] pair", value(row.value)),
                ));
            };
            self.pending_keys.insert(client, key);
            return Ok(Some(key));
        }
        match (own, self.pending_keys.remove(&client)) {
            (Some(own), Some(invoked)) if own != invoked => {
                let (own, invoked) = (value(own), value(invoked));
                Err((
                    row.line,
                    format!("the completion has key {own}, but its invocation has key {invoked}"),
                ))
            }
            (own, invoked) => Ok(own.or(invoked)),
        }
    }
}

/// Detects whether the values are `[key value]` pairs.
///
/// Three conditions must hold. Every invocation and every non-nil result is a pair, with matching
/// keys. Every compare-and-set has its `[old new]` inside the pair. Some read is invoked with `[key
/// nil]`, whereas a read of a single object takes no argument.
#[derive(Debug, Default)]
struct KeyDetector {
    extractor: KeyExtractor,
    has_keyed_read: bool,
}

impl KeyDetector {
    fn fits_key_value_pair_form(&mut self, row: &EventRow, tables: &InternTables) -> bool {
        let is_ok = row.kind == EventType::Ok && row.client().is_some();
        self.extractor.key_to_extract(row, tables).is_ok()
            && (!is_ok || row.value == ValueId::NIL || as_pair(row.value, tables).is_some())
            && (row.kind != EventType::Invoke
                || row.client().is_none()
                || self.invocation_fits_key_value_pair_form(row, tables))
    }

    fn invocation_fits_key_value_pair_form(
        &mut self,
        row: &EventRow,
        tables: &InternTables,
    ) -> bool {
        let Some((key, value)) = as_pair(row.value, tables) else { return false };
        let f = &**tables.names.get(row.f);
        self.has_keyed_read |=
            READ_FUNCTIONS.contains(&f) && key != ValueId::NIL && value == ValueId::NIL;
        row.key == ValueId::NIL && (f != "cas" || as_pair(value, tables).is_some())
    }
}

fn as_pair(value: ValueId, tables: &InternTables) -> Option<(ValueId, ValueId)> {
    match tables.values.items(value) {
        Some(&[key, value]) => Some((key, value)),
        _ => None,
    }
}
