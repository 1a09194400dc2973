//! Encodes operations compactly for embedding in the page: one JSON array per column, delta-encoded
//! times, gzip, then base64.
//!
//! The browser decodes this with built-in APIs (`assets/decode.js`). A custom binary format would
//! save about 10 % but need two decoders.

use std::borrow::Cow;
use std::collections::HashMap;
use std::io::Write;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flate2::Compression;
use flate2::write::GzEncoder;
use rashomon_checker::internal::common::text::truncate_with_ellipsis;
use rashomon_checker::internal::history::operation::Outcome;
use rashomon_checker::internal::verdict::counterexample::OperationLine;
use serde::Serialize;

use super::axis_unit::AxisUnit;
use super::executions::{ExecutionBar, ExecutionDetails};
use crate::document::escape::replace_unsafe_chars;

/// Maximum length of a label, in characters. The history file has the full value.
const MAX_LABEL_CHARS: usize = 120;

/// Inputs up to this many bytes use the best compression level. That level is ten times slower than
/// the fast one, and would take longer than the check for large histories.
const BEST_COMPRESSION_BYTES: usize = 256 << 10;

/// The operations in columnar form, as `assets/decode.js` reads them.
#[derive(Debug, Default, Serialize)]
#[cfg_attr(test, derive(serde::Deserialize, PartialEq))]
struct OperationColumns<'a> {
    /// Operation ids, delta-encoded.
    id: Vec<i64>,
    /// Invocation times, delta-encoded. See [`to_timeline_units`].
    from: Vec<i64>,
    /// Durations in the same unit as `from`, or -1 for an indeterminate operation.
    took: Vec<i64>,
    process: Vec<u64>,
    /// Indices into `functions`. `key`, `node` and `error` index their plurals in the same way, with 0
    /// for none.
    f: Vec<usize>,
    key: Vec<usize>,
    node: Vec<usize>,
    error: Vec<usize>,
    /// One digit per operation: 0 for ok, 1 for failed, 2 for indeterminate.
    outcome: String,
    label: Vec<Cow<'a, str>>,
    /// Line numbers in the history file, delta-encoded.
    line: Vec<i64>,
    functions: Vec<String>,
    keys: Vec<String>,
    nodes: Vec<String>,
    errors: Vec<String>,
    /// The details of the last rows, which are executions of commands.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    executions: Vec<ExecutionDetails>,
}

/// Encodes `operations` and `executions` as base64 text for a non-executable `<script>` element.
pub(crate) fn encode_operations<'a>(
    operations: impl Iterator<Item = &'a OperationLine>,
    executions: &'a [ExecutionBar],
    clock: AxisUnit,
) -> String {
    compress(&build_columns(operations, executions, clock))
}

/// Returns `data` as JSON, compressed with gzip and encoded as base64.
pub(crate) fn compress(data: &impl Serialize) -> String {
    let json = serde_json::to_vec(data).expect("the data has string keys");
    let is_small = json.len() <= BEST_COMPRESSION_BYTES;
    let level = if is_small { Compression::best() } else { Compression::fast() };
    let mut gzip = GzEncoder::new(Vec::new(), level);
    let gzip = gzip.write_all(&json).and_then(|()| gzip.finish());
    STANDARD.encode(gzip.expect("writing to a vector cannot fail"))
}

fn build_columns<'a>(
    operations: impl Iterator<Item = &'a OperationLine>,
    executions: &'a [ExecutionBar],
    clock: AxisUnit,
) -> OperationColumns<'a> {
    let mut columns = OperationColumns::default();
    let (mut functions, mut keys, mut nodes) =
        (StringInterner::new(None), StringInterner::new(Some("")), StringInterner::new(Some("")));
    let mut errors = StringInterner::new(Some(""));
    let (mut id, mut from, mut line) = (DeltaEncoder(0), DeltaEncoder(0), DeltaEncoder(0));
    for operation in operations {
        let start = to_timeline_units(clock, clock.invocation_coordinate(operation));
        columns.id.push(id.encode_delta(i64::from(operation.id.0)));
        columns.from.push(from.encode_delta(start));
        columns.took.push(
            clock
                .completion_coordinate(operation)
                .map_or(-1, |to| (to_timeline_units(clock, to) - start).max(0)),
        );
        columns.process.push(operation.process);
        columns.f.push(functions.intern(&operation.f));
        columns.key.push(operation.key.as_deref().map_or(0, |key| keys.intern(key)));
        columns.node.push(operation.node.as_deref().map_or(0, |node| nodes.intern(node)));
        columns.error.push(operation.error.as_deref().map_or(0, |error| errors.intern(error)));
        columns.outcome.push(outcome_digit(operation.outcome));
        columns.label.push(sanitise_label(&operation.label));
        columns.line.push(line.encode_delta(i64::from(operation.display_line())));
    }
    for execution in executions {
        columns.id.push(id.encode_delta(i64::from(execution.id)));
        columns.from.push(from.encode_delta(execution.from_us));
        columns.took.push((execution.to_us - execution.from_us).max(0));
        columns.process.push(execution.process());
        columns.f.push(functions.intern(&execution.command));
        columns.key.push(0);
        columns.node.push(execution.node.as_deref().map_or(0, |node| nodes.intern(node)));
        columns.error.push(0);
        columns.outcome.push(outcome_digit(execution.outcome));
        columns.label.push(sanitise_label(&execution.label));
        columns.line.push(line.encode_delta(0));
        columns.executions.push(execution.details.clone());
    }
    (columns.functions, columns.keys, columns.nodes) = (functions.names, keys.names, nodes.names);
    columns.errors = errors.names;
    columns
}

fn outcome_digit(outcome: Outcome) -> char {
    match outcome {
        Outcome::Ok => '0',
        Outcome::Fail => '1',
        Outcome::Info => '2',
    }
}

/// Truncates `text` to [`MAX_LABEL_CHARS`] characters and replaces control characters.
fn sanitise_label(text: &str) -> Cow<'_, str> {
    let is_printable = |bytes: &[u8]| bytes.iter().all(|byte| matches!(byte, b' '..=b'~'));
    match text.as_bytes().split_at_checked(MAX_LABEL_CHARS) {
        None if is_printable(text.as_bytes()) => Cow::Borrowed(text),
        Some((head, [_, ..])) if is_printable(head) => {
            [&text[..MAX_LABEL_CHARS - 1], "…"].concat().into()
        }
        _ => replace_unsafe_chars(&truncate_with_ellipsis(text, MAX_LABEL_CHARS)).into(),
    }
}

/// Converts `time` to the unit of the interactive timeline. Nanoseconds become microseconds, which
/// are precise enough. Other units are kept.
pub(crate) fn to_timeline_units(clock: AxisUnit, time: u64) -> i64 {
    let ticks = match clock {
        AxisUnit::Time => i128::from(time / 1_000),
        AxisUnit::Number { offset, origin } => offset + i128::from(time) - origin,
        AxisUnit::EventOrder => i128::from(time),
    };
    i64::try_from(ticks).unwrap_or(i64::MAX)
}

/// A delta encoder, which holds the previous value.
struct DeltaEncoder(i64);

impl DeltaEncoder {
    fn encode_delta(&mut self, number: i64) -> i64 {
        number - std::mem::replace(&mut self.0, number)
    }
}

/// A string interner that numbers names in order of first appearance.
struct StringInterner<'a> {
    names: Vec<String>,
    numbers: HashMap<&'a str, usize>,
}

impl<'a> StringInterner<'a> {
    /// Creates an interner. If `first` is given, it reserves number 0.
    fn new(first: Option<&str>) -> Self {
        StringInterner {
            names: first.into_iter().map(str::to_owned).collect(),
            numbers: HashMap::new(),
        }
    }

    fn intern(&mut self, name: &'a str) -> usize {
        *self.numbers.entry(name).or_insert_with(|| {
            self.names.push(replace_unsafe_chars(name));
            self.names.len() - 1
        })
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use flate2::read::GzDecoder;
    use rashomon_checker::internal::common::text::truncate_with_ellipsis;
    use rashomon_checker::internal::history::operation::{OpId, Outcome};
    use rashomon_checker::internal::verdict::counterexample::OperationLine;

    use super::*;

    /// Decodes operations in the same way as `assets/decode.js`.
    fn decode_operations(text: &str) -> Vec<OperationLine> {
        let bytes = STANDARD.decode(text).unwrap();
        let mut json = String::new();
        GzDecoder::new(&*bytes).read_to_string(&mut json).unwrap();
        let columns: OperationColumns<'_> = serde_json::from_str(&json).unwrap();
        let sum = |column: &[i64]| -> Vec<i64> {
            let running = column.iter().scan(0, |sum, delta| {
                *sum += delta;
                Some(*sum)
            });
            running.collect()
        };
        let (id, from, line) = (sum(&columns.id), sum(&columns.from), sum(&columns.line));
        let outcomes: Vec<char> = columns.outcome.chars().collect();
        let optional =
            |number: usize, names: &[String]| (number > 0).then(|| names[number].clone());
        let us = |ticks: i64| u64::try_from(ticks).unwrap() * 1_000;
        let operation = |row: usize| OperationLine {
            id: OpId(u32::try_from(id[row]).unwrap()),
            process: columns.process[row],
            client: None,
            key: optional(columns.key[row], &columns.keys),
            f: columns.functions[columns.f[row]].clone(),
            label: columns.label[row].to_string(),
            node: optional(columns.node[row], &columns.nodes),
            outcome: match outcomes[row] {
                '0' => Outcome::Ok,
                '1' => Outcome::Fail,
                _ => Outcome::Info,
            },
            error: optional(columns.error[row], &columns.errors),
            from_ns: Some(us(from[row])),
            to_ns: (columns.took[row] >= 0).then(|| us(from[row] + columns.took[row])),
            call: 0,
            ret: None,
            line: u32::try_from(line[row]).unwrap(),
            end_line: 0,
        };
        (0..id.len()).map(operation).collect()
    }

    #[test]
    fn labels_are_truncated_and_sanitised() {
        for length in MAX_LABEL_CHARS - 3..MAX_LABEL_CHARS + 3 {
            for end in ["", "ü", "üü", "\u{7}"] {
                let text = "x".repeat(length) + end;
                assert_eq!(
                    sanitise_label(&text),
                    replace_unsafe_chars(&truncate_with_ellipsis(&text, MAX_LABEL_CHARS)),
                    "{length} {end:?}"
                );
            }
        }
    }

    #[test]
    fn operations_round_trip() {
        let line =
            |id: u32, process, key: Option<&str>, label: &str, outcome, from, to: Option<u64>| {
                OperationLine {
                    id: OpId(id),
                    process,
                    client: None,
                    key: key.map(str::to_owned),
                    f: label.split(' ').next().unwrap().to_owned(),
                    label: label.to_owned(),
                    node: (process > 0).then(|| format!("n{process}")),
                    outcome,
                    error: (outcome != Outcome::Ok).then(|| format!("timeout {id}")),
                    from_ns: Some(from),
                    to_ns: to,
                    call: 0,
                    ret: None,
                    line: 1 + id / 2,
                    end_line: 0,
                }
            };
        let operations = [
            line(0, 0, None, "write 1", Outcome::Ok, 5_000, Some(9_000)),
            line(7, 3, Some(""), "read -> \"</script>\"", Outcome::Ok, 6_000, Some(6_000)),
            line(3, (1 << 32) + 1, Some("x"), "cas 1 -> ü", Outcome::Info, 2_000, None),
            line(9, 1, Some("x"), "write", Outcome::Fail, 1 << 50, Some((1 << 50) + 4_096_000)),
        ];
        let mut expected = operations.to_vec();
        // The encoding has microsecond resolution.
        expected[3].from_ns = expected[3].from_ns.map(|ns| ns / 1_000 * 1_000);
        expected[3].to_ns = expected[3].to_ns.map(|ns| ns / 1_000 * 1_000);
        assert_eq!(
            decode_operations(&encode_operations(operations.iter(), &[], AxisUnit::Time)),
            expected
        );
        assert_eq!(decode_operations(&encode_operations([].iter(), &[], AxisUnit::Time)), []);
    }
}
