//! Assertions that must hold for arbitrary input bytes, shared by the fuzz targets and a seeded
//! test. Any panic is a bug.

use std::sync::Arc;

use arbitrary::{Arbitrary, Result, Unstructured};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::{Format, Mapping, Value};
use rashomon_checker::internal::engines::brute;
use rashomon_checker::internal::history::event::{Event, EventType, Process};
use rashomon_checker::internal::history::read::decode::read_text;
use rashomon_checker::internal::history::read::{
    ReadOptions, load_mapped, load_reader, read_bytes_with,
};
use rashomon_checker::internal::history::write::Writer;
use rashomon_checker::internal::linearizability::check;
use rashomon_checker::internal::model::built_in::Model;
use rashomon_checker::internal::model::problem::Engine;
use rashomon_checker::{History, Options};

use crate::judge::{hold, rule};
use crate::recording::{Operation, events};

/// Asserts that every reader returns either events or an error with a valid line number, and that
/// loading operations directly gives the same result as reading events first.
pub(crate) fn attack_readers(bytes: &[u8]) {
    fuzz_formats(bytes);
    fuzz_field_mappings(bytes);
    fuzz_encodings(bytes);
}

fn fuzz_formats(bytes: &[u8]) {
    let is_compressed = matches!(bytes, [0x1F, 0x8B, ..] | [0x28, 0xB5, ..] | [_, 0x2A, 0x4D, ..]);
    let lines = bytes.iter().filter(|byte| b"\r\n".contains(byte)).count() as u32 + 1;
    let lines = if is_compressed { u32::MAX } else { lines };
    for format in std::iter::once(None).chain(Format::ALL.map(Some)) {
        for keyed in [None, Some(true)] {
            let options = ReadOptions { format, keyed, share: None };
            let loaded = load_reader(bytes, "h", options);
            match read_bytes_with(bytes, "h", options) {
                Ok(recording) => {
                    assert!(!recording.events.is_empty());
                    let history = History::from_events(&recording.events);
                    // Skip files that have only completions: direct loading synthesises the missing
                    // invocations, whereas `History::from_events` rejects them.
                    let is_call = |it: &Event| {
                        it.kind == EventType::Invoke && matches!(it.process, Process::Client(_))
                    };
                    if history.is_err() && !recording.events.iter().any(is_call) {
                        continue;
                    }
                    let by_events = history.as_ref().map(History::len).map_err(ToString::to_string);
                    let loaded = loaded.map(|loaded| loaded.history.len());
                    let loaded = loaded.map_err(|error| error.to_string().replacen("h: ", "", 1));
                    assert_eq!(by_events, loaded);
                }
                Err(error) => {
                    let line = error.position.map_or(1, |position| position.line);
                    assert!((1..=lines).contains(&line), "{error}");
                    let loaded = loaded.err().map(|error| error.to_string());
                    assert_eq!(loaded, Some(error.to_string()));
                }
            }
        }
    }
}

/// Loads `bytes`, and returns the formatted operations and warnings, or the error.
fn loaded(bytes: &[u8], map: Option<&Mapping>) -> std::result::Result<Vec<String>, String> {
    let loaded = match map {
        Some(map) => load_mapped(bytes, "h.csv", ReadOptions::default(), map),
        None => load_reader(bytes, "h.csv", ReadOptions::default()),
    };
    let loaded = loaded.map_err(|error| error.to_string())?;
    let operations = loaded.history.operations().map(|it| {
        let (key, times) = (it.key(), (it.call_time(), it.return_time()));
        format!("{} {} {key:?} {} {} {times:?}", it.client(), it.f(), it.input(), it.output())
    });
    Ok(operations.chain(loaded.warnings.iter().map(ToString::to_string)).collect())
}

/// Parses `bytes` appended to a valid start of each text format, with and without a field mapping.
/// Also tries their first line as a field mapping for the remaining lines.
fn fuzz_field_mappings(bytes: &[u8]) {
    for (start, map) in [
        ("", "process=process|ClientId,time-unit=ms"),
        ("time,process,type,f,key,value\n", "value=key+value"),
        ("call;return;process;type;value;output\n", "f=type"),
        ("0\t:invoke\t:put\t[1 2]\n", "key=value.0,value=value.1,write=put"),
        ("{:type :ok :value [[:r 1 nil]]}\n", "time=none"),
    ] {
        let bytes = [start.as_bytes(), bytes].concat();
        let _ = loaded(&bytes, None);
        let _ = loaded(&bytes, Some(&map.parse().expect("a mapping")));
    }
    if let Some(end) = bytes.iter().position(|byte| *byte == b'\n')
        && let Ok(map) = String::from_utf8_lossy(&bytes[..end]).parse()
    {
        let _ = loaded(&bytes[end + 1..], Some(&map));
    }
}

/// Asserts that text gives the same result in UTF-16 and when compressed. Also reads `bytes` after
/// the header of each encoding.
fn fuzz_encodings(bytes: &[u8]) {
    // The headers of UTF-16, of a gzip member and of a zstd frame.
    for header in [&b"\xFF\xFE"[..], b"\x1F\x8B\x08\0\0\0\0\0\0\xFF", b"\x28\xB5\x2F\xFD\0\0"] {
        let _ = loaded(&[header, bytes].concat(), None);
    }
    let _ = read_text(bytes);
    // The byte order mark determines the encoding, whatever follows it.
    let text = format!("\u{FEFF}{}", String::from_utf8_lossy(bytes));
    let expected = loaded(text.as_bytes(), None);
    for unit in [u16::to_le_bytes, u16::to_be_bytes] {
        let utf16: Vec<u8> = text.encode_utf16().flat_map(unit).collect();
        assert_eq!(loaded(&utf16, None), expected);
    }
    #[cfg(feature = "packed")]
    {
        use ruzstd::encoding::{CompressionLevel, compress_to_vec};
        use std::io::Write;

        let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        gzip.write_all(text.as_bytes()).expect("writing to a Vec cannot fail");
        assert_eq!(loaded(&gzip.finish().expect("writing to a Vec cannot fail"), None), expected);
        let zstd = compress_to_vec(text.as_bytes(), CompressionLevel::Uncompressed);
        assert_eq!(loaded(&zstd, None), expected);
    }
}

/// Asserts that arbitrary events round-trip through each lossless format.
pub(crate) fn attack_writers(bytes: &[u8]) {
    let mut source = Unstructured::new(bytes);
    let Ok(events) = non_empty_vec(&mut source, 8, any_event) else { return };
    for format in [Format::Jsonl, Format::Json, Format::Rash] {
        let bytes = written(&events, format);
        let options =
            ReadOptions { format: Some(format), keyed: Some(false), ..ReadOptions::default() };
        let recording = read_bytes_with(&bytes, "h", options).expect("it was just written");
        let read = recording.events.into_iter().map(|event| Event { line: 0, ..event });
        assert_eq!(read.collect::<Vec<_>>(), events, "{format}");
    }
}

/// Encodes `events` in `format`, which must be able to represent them.
pub(crate) fn written(events: &[Event], format: Format) -> Vec<u8> {
    let mut writer = Writer::new(Vec::new(), format).expect("a format that can be written");
    events
        .iter()
        .for_each(|event| writer.write_event(event).expect("writing to a Vec cannot fail"));
    writer.finish().expect("writing to a Vec cannot fail")
}

/// Asserts that all engines agree with the oracle on a small history built from `bytes`. Returns
/// whether it is linearizable, or `None` if `bytes` give no valid history.
pub(crate) fn attack_engines(bytes: &[u8]) -> Option<bool> {
    let mut source = Unstructured::new(bytes);
    let (model, events) = small_history(&mut source).ok()?;
    let history =
        History::from_events(&events).expect("the operations of a process do not overlap");
    let model: Model = model.parse().expect("a model");
    // Skip histories with results that the model cannot decode.
    check(&history, &model, &Options::default()).ok()?;
    let expected = rule(&history, &model);
    for engine in std::iter::once(None).chain(Engine::ALL.map(Some)) {
        let options = Options { engine, ..Options::default() };
        hold(
            &history,
            &model,
            &options,
            &expected,
            &format!("{model} with {engine:?}: {events:#?}"),
        );
    }
    Some(expected.linearizable)
}

/// Generates between 1 and `max_len` items.
fn non_empty_vec<T>(
    source: &mut Unstructured<'_>,
    max_len: usize,
    mut generate: impl FnMut(&mut Unstructured<'_>) -> Result<T>,
) -> Result<Vec<T>> {
    let count = source.int_in_range(1..=max_len)?;
    (0..count).map(|_| generate(source)).collect()
}

fn any_event(source: &mut Unstructured<'_>) -> Result<Event> {
    let kinds = [EventType::Invoke, EventType::Ok, EventType::Fail, EventType::Info];
    let present = |value: Value| (!value.is_nil()).then_some(value);
    Ok(Event {
        index: source.arbitrary()?,
        time: source.arbitrary()?,
        process: match source.arbitrary()? {
            true => Process::Client(source.arbitrary()?),
            false => Process::Named(Arc::from(<&str>::arbitrary(source)?)),
        },
        kind: *source.choose(&kinds)?,
        f: Arc::from(<&str>::arbitrary(source)?),
        key: present(any_value(source, 2)?),
        value: any_value(source, 4)?,
        node: Option::<&str>::arbitrary(source)?.map(Arc::from),
        error: present(any_value(source, 2)?),
        line: 0,
    })
}

/// Generates a number in the canonical spelling, which is the one that readers return.
fn any_number(source: &mut Unstructured<'_>) -> Result<String> {
    let int: i64 = source.arbitrary()?;
    Ok(match source.int_in_range(0..=3)? {
        0 => format!("{int}.25"),
        1 => (i128::from(int) + (1 << 64)).to_string(),
        2 => format!("-1.5e-{}", source.int_in_range(6..=400)?),
        _ => "NaN".to_owned(),
    })
}

/// Generates a value that is nested at most `depth` levels deep.
fn any_value(source: &mut Unstructured<'_>, depth: usize) -> Result<Value> {
    let inner = |source: &mut Unstructured<'_>| any_value(source, depth - 1);
    Ok(match source.int_in_range(0..=if depth == 0 { 4 } else { 6 })? {
        0 => Value::Nil,
        1 => Value::Bool(source.arbitrary()?),
        2 => Value::Int(source.arbitrary()?),
        3 => Value::Number(Arc::from(any_number(source)?)),
        4 => Value::text(<&str>::arbitrary(source)?),
        5 => Value::list(non_empty_vec(source, 3, inner)?),
        _ => Value::map(non_empty_vec(source, 3, |source| Ok((inner(source)?, inner(source)?)))?),
    })
}

/// Type of an argument or a result.
#[derive(Clone, Copy, Debug)]
enum ValueType {
    Nil,
    Int,
    MaybeInt,
    Bool,
    Pair,
    List,
    Text,
    Transaction,
}

impl ValueType {
    /// Generates a value from a small domain, so that operations often use the same values.
    fn value(self, source: &mut Unstructured<'_>) -> Result<Value> {
        let small = |source: &mut Unstructured<'_>| Ok(Value::Int(source.int_in_range(0..=3)?));
        Ok(match self {
            ValueType::Nil => Value::Nil,
            ValueType::MaybeInt if source.ratio(1, 4)? => Value::Nil,
            ValueType::Int | ValueType::MaybeInt => small(source)?,
            ValueType::Bool => Value::Bool(source.arbitrary()?),
            ValueType::Pair => Value::list([small(source)?, small(source)?]),
            ValueType::List => Value::list(non_empty_vec(source, 4, small)?.into_iter().skip(1)),
            ValueType::Text => {
                Value::text(*source.choose(&["", "a", "b", "ab", "ba", "aa", "abb"])?)
            }
            ValueType::Transaction => Value::list(non_empty_vec(source, 3, |source| {
                let f = Value::from(*source.choose(&["read", "write"])?);
                Ok(Value::list([f, Value::Int(source.int_in_range(0..=1)?), small(source)?]))
            })?),
        })
    }
}

/// A function name with the types of its argument and its result.
type FunctionSignature = (&'static str, ValueType, ValueType);

/// Models with their functions.
const MODELS: [(&str, &[FunctionSignature]); 15] = {
    use ValueType::{Bool, Int, List, MaybeInt, Nil, Pair, Text, Transaction};
    [
        ("register", &[("read", Nil, MaybeInt), ("write", Int, Nil)]),
        ("register(0)", &[("read", Nil, MaybeInt), ("write", Int, Nil)]),
        (
            "cas-register",
            &[
                ("read", Nil, MaybeInt),
                ("write", Int, Nil),
                ("cas", Pair, Nil),
                ("cas", Pair, Bool),
            ],
        ),
        ("multi-register", &[("txn", Transaction, Transaction)]),
        ("kv", &[("get", Nil, MaybeInt), ("put", Int, Nil)]),
        ("kv", &[("get", Nil, List), ("append", Int, Nil), ("put", List, Nil)]),
        ("kv", &[("get", Nil, Text), ("append", Text, Nil), ("put", Text, Nil)]),
        ("set", &[("add", Int, Bool), ("remove", Int, Bool), ("contains", Int, Bool)]),
        ("grow-only-set", &[("add", Int, Nil), ("read", Nil, List)]),
        ("counter", &[("add", Int, Nil), ("read", Nil, Int)]),
        ("queue", &[("enqueue", Int, Nil), ("dequeue", Nil, MaybeInt)]),
        ("stack", &[("push", Int, Nil), ("pop", Nil, MaybeInt)]),
        ("priority-queue", &[("insert", Int, Nil), ("poll", Nil, MaybeInt)]),
        ("owner-lock", &[("acquire", Nil, Nil), ("renew", Nil, Nil), ("release", Nil, Nil)]),
        ("fencing-token", &[("acquire", Nil, Int), ("acquire", Nil, Int)]),
    ]
};

/// Builds a model name and a small history from the bytes in `source`.
pub(crate) fn small_history(source: &mut Unstructured<'_>) -> Result<(&'static str, Vec<Event>)> {
    let (model, functions) = *source.choose(&MODELS)?;
    let mut rng = ChaCha8Rng::seed_from_u64(source.arbitrary()?);
    let operations = non_empty_vec(source, brute::LIMIT, |source| {
        let (f, input, output) = *source.choose(functions)?;
        let call = source.int_in_range(0..=2 * brute::LIMIT as u32)?;
        let kinds = [EventType::Ok, EventType::Ok, EventType::Ok, EventType::Info, EventType::Fail];
        Ok(Operation {
            f,
            key: None,
            input: input.value(source)?,
            output: output.value(source)?,
            kind: *source.choose(&kinds)?,
            call,
            ret: call + source.int_in_range(0..=brute::LIMIT as u32)?,
        })
    })?;
    Ok((model, events(&operations, &mut rng)))
}
