//! Property tests for all histories: writing and reading round-trips, a truncated file yields a
//! prefix, and no input makes a reader panic.

use proptest::collection::vec;
use proptest::prelude::*;
use rashomon_checker::history::{Format, Value};
use rashomon_checker::internal::history::error::Warning;
use rashomon_checker::internal::history::read::{
    ReadOptions, Recording, read_bytes, read_bytes_with,
};

use crate::formats::strategies::{
    SYNTAX_BYTES, config, edn_history, edn_value, event, file_warnings, history, log_history,
    mutated, mutations, read_unkeyed, value, without_lines, written,
};

proptest! {
    #![proptest_config(config(2_000))]

    #[test]
    fn events_written_are_read_back(events in vec(event(), 1..6)) {
        let recording = read_bytes(&written(&events), "h", Some(Format::Jsonl)).unwrap();
        prop_assert_eq!(file_warnings(&recording), &[]);
        prop_assert_eq!(without_lines(&recording.events), events);
        for (line, event) in (1..).zip(&recording.events) {
            prop_assert_eq!(event.line, line);
        }
    }

    #[test]
    fn values_round_trip_through_serde(value in value()) {
        let json = serde_json::to_string(&value).unwrap();
        prop_assert_eq!(serde_json::from_str::<Value>(&json).unwrap(), value);
    }
}

proptest! {
    #![proptest_config(config(4_000))]

    /// Uses serde_json as the oracle: both parsers accept the same texts and produce the same
    /// values.
    #[test]
    fn the_json_parser_agrees_with_serde_json(value in value(), mutations in mutations()) {
        let plain = serde_json::to_vec(&value).unwrap();
        let bytes = mutated(plain, &mutations);
        let Ok(text) = std::str::from_utf8(&bytes) else { return Ok(()) };
        let array = format!(r#"[{{"process":0,"type":"ok","f":"f","value":{text}}}]"#);
        let ours = read_bytes(array.as_bytes(), "h", Some(Format::Json));
        match serde_json::from_str::<Value>(text) {
            // Mutated text such as `1,"x":2` is not a single JSON value, but is valid once it is
            // embedded in the event object.
            Err(error) if error.to_string().contains("trailing characters") => {}
            Err(error) if error.to_string().contains("out of range") => {}
            Err(error) => prop_assert!(ours.is_err(), "{:?} but {}", ours, error),
            Ok(theirs) => {
                let ours = &ours.unwrap().events[0].value;
                prop_assert!(equals_up_to_rounding(&theirs, ours), "{} but {}", ours, theirs);
            }
        }
    }
}

/// Returns whether serde_json's value equals ours, apart from rounding.
fn equals_up_to_rounding(theirs: &Value, ours: &Value) -> bool {
    match (theirs, ours) {
        // serde_json rounds numbers when it parses them, so allow a small error.
        (Value::Number(theirs), Value::Number(ours)) => {
            let is_close =
                |(a, b): (f64, f64)| a == b || (a - b).abs() <= a.abs() * 1e-15 + f64::MIN_POSITIVE;
            theirs == ours || theirs.parse().ok().zip(ours.parse().ok()).is_some_and(is_close)
        }
        // Our parser reads every whole number as an integer, however it is spelt.
        (Value::Number(theirs), Value::Int(ours)) => {
            theirs.parse::<f64>().is_ok_and(|it| (it - *ours as f64).abs() <= it.abs() * 1e-15)
        }
        (Value::List(theirs), Value::List(ours)) => {
            theirs.len() == ours.len()
                && theirs
                    .iter()
                    .zip(ours.iter())
                    .all(|(theirs, ours)| equals_up_to_rounding(theirs, ours))
        }
        // Rounding numeric keys may change their sort order, so compare the entries in any order.
        (Value::Map(theirs), Value::Map(ours)) => {
            theirs.len() == ours.len()
                && theirs.iter().all(|theirs| {
                    let is_same = |ours: &(Value, Value)| {
                        equals_up_to_rounding(&theirs.0, &ours.0)
                            && equals_up_to_rounding(&theirs.1, &ours.1)
                    };
                    ours.iter().any(is_same)
                })
        }
        _ => theirs == ours,
    }
}

proptest! {
    #![proptest_config(config(2_000))]

    #[test]
    fn edn_values_are_parsed_correctly(
        values in vec(edn_value(), 1..5),
        noise in vec(0..12u8, 1..40),
        shape in 0..3usize,
    ) {
        let maps = edn_history(&values, &noise);
        let text = [maps.clone(), format!("[{maps}]"), format!(" ({maps} ) ; end")][shape].clone();
        let recording = read_unkeyed(text.as_bytes(), Format::Edn).unwrap();
        let read: Vec<Value> = recording.events.iter().map(|event| event.value.clone()).collect();
        prop_assert_eq!(read, values);
    }
}

proptest! {
    #![proptest_config(config(200))]

    /// A file left by a killed recorder yields a prefix of the complete history.
    #[test]
    #[ignore = "gate"]
    fn a_truncated_stream_yields_a_prefix(events in vec(event(), 1..4), values in vec(edn_value(), 1..4)) {
        let one_line = |text: &String| !text.trim_end().contains('\n') || text.lines().count() == values.len();
        let edn = edn_history(&values, &[9]);
        let mut files = vec![(written(&events), Format::Jsonl)];
        if one_line(&edn) {
            files.push((edn.into_bytes(), Format::Edn));
        }
        for (bytes, format) in files {
            let whole = read_unkeyed(&bytes, format).unwrap();
            for end in 0..bytes.len() {
                check_truncated(&whole, &bytes[..end], format)?;
            }
        }
    }

    #[test]
    fn a_truncated_log_yields_a_prefix(values in vec((0..5000i64).prop_map(Value::Int), 1..6)) {
        let text = log_history(&values);
        let whole = read_unkeyed(text.as_bytes(), Format::JepsenLog).unwrap();
        for end in 0..text.len() {
            let Ok(truncated) = read_unkeyed(&text.as_bytes()[..end], Format::JepsenLog) else {
                prop_assert!(!text[..end].contains('\n'));
                continue;
            };
            let lines = text[..end].matches('\n').count();
            prop_assert_eq!(&truncated.events[..lines], &whole.events[..lines]);
            prop_assert!(truncated.events.len() <= lines + 1);
        }
    }
}

fn check_truncated(whole: &Recording, bytes: &[u8], format: Format) -> Result<(), TestCaseError> {
    let complete = bytes.iter().filter(|byte| **byte == b'\n').count();
    let rest = bytes.rsplit(|byte| *byte == b'\n').next().unwrap_or_default();
    let Ok(truncated) = read_unkeyed(bytes, format) else {
        prop_assert_eq!(complete, 0, "{:?}", String::from_utf8_lossy(bytes));
        return Ok(());
    };
    // The last line may be complete except for its newline.
    let is_whole = truncated.events.len() > complete;
    prop_assert_eq!(&truncated.events[..], &whole.events[..complete + usize::from(is_whole)]);
    let warning = Warning::CutOff { line: complete as u32 + 1 };
    let expected = if rest.is_empty() || is_whole { vec![] } else { vec![warning] };
    prop_assert_eq!(file_warnings(&truncated), expected);
    Ok(())
}

fn check_all_readers(bytes: &[u8]) -> Result<(), TestCaseError> {
    for format in std::iter::once(None).chain(Format::ALL.map(Some)) {
        for keyed in [None, Some(true)] {
            let result = read_bytes_with(bytes, "h", ReadOptions { format, keyed, share: None });
            let lines = bytes.iter().filter(|byte| b"\r\n".contains(byte)).count() + 1;
            match result {
                Ok(recording) => prop_assert!(!recording.events.is_empty()),
                Err(error) => {
                    let line = error.position.map_or(1, |position| position.line);
                    prop_assert!((1..=lines).contains(&(line as usize)), "{}", error);
                }
            }
        }
    }
    Ok(())
}

proptest! {
    #![proptest_config(config(1_000))]

    #[test]
    fn readers_do_not_panic_on_random_bytes(bytes in vec(any::<u8>(), 0..200)) {
        check_all_readers(&bytes)?;
    }

    #[test]
    fn readers_do_not_panic_on_random_syntax_bytes(
        bytes in vec(proptest::sample::select(SYNTAX_BYTES), 0..60),
    ) {
        check_all_readers(&bytes)?;
    }

    #[test]
    #[ignore = "gate"]
    fn readers_do_not_panic_on_mutated_histories(
        events in vec(event(), 1..4),
        values in vec(edn_value(), 1..4),
        noise in vec(0..12u8, 1..20),
        mutations in mutations(),
    ) {
        for valid in [
            written(&events),
            edn_history(&values, &noise).into_bytes(),
            log_history(&values).into_bytes(),
        ] {
            check_all_readers(&mutated(valid, &mutations))?;
        }
    }
}

/// Parses `line`, dropping the position from any error.
fn parse_line(line: &[u8]) -> Result<Recording, String> {
    match read_bytes(line, "h", Some(Format::Jsonl)) {
        Ok(recording) => Ok(recording),
        Err(error) => Err(error.problem.to_string()),
    }
}

proptest! {
    #![proptest_config(config(800))]

    /// Lines in the native layout use the fast parser. A leading space forces the general parser.
    #[test]
    #[ignore = "gate"]
    fn the_fast_and_general_parsers_agree(
        events in history(),
        mutations in mutations(),
    ) {
        for event in &events {
            let line = written(std::slice::from_ref(event));
            for line in [line.clone(), mutated(line, &mutations)] {
                let spaced = [b" ", &line[..]].concat();
                // `parse_line` drops error positions, which the leading space would shift.
                prop_assert_eq!(parse_line(&line), parse_line(&spaced));
            }
        }
    }
}
