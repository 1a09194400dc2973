//! Example histories in every format, both valid and malformed.

use rashomon_checker::history::{Format, Value};
use rashomon_checker::internal::history::error::Warning;
use rashomon_checker::internal::history::event::{Event, EventType, Process};
use rashomon_checker::internal::history::formats::jsonl;
use rashomon_checker::internal::history::read::{
    ReadOptions, Recording, read_bytes, read_bytes_with, read_file,
};

#[test]
fn a_native_jsonl_line_round_trips_with_all_fields() {
    let line = r#"{"index":4,"time":123,"process":3,"type":"invoke","f":"write","key":"x","value":5,"node":"n1","error":["no",null]}"#;
    let recording = read_bytes(line.as_bytes(), "history.jsonl", None).unwrap();
    assert_eq!(recording.format, Format::Jsonl);
    assert_eq!(recording.warnings, []);
    let expected = Event {
        index: 4,
        time: Some(123),
        process: Process::Client(3),
        kind: EventType::Invoke,
        f: "write".into(),
        key: Some(Value::text("x")),
        value: Value::Int(5),
        node: Some("n1".into()),
        error: Some(Value::list([Value::text("no"), Value::Nil])),
        line: 1,
    };
    assert_eq!(recording.events, std::slice::from_ref(&expected));
    let mut written = Vec::new();
    jsonl::write_event(&mut written, &expected).unwrap();
    assert_eq!(String::from_utf8(written).unwrap(), format!("{line}\n"));
}

#[test]
fn jepsen_maps_may_be_a_stream_a_vector_or_a_list() {
    let maps = "{:process 0, :type :invoke, :f :cas, :value [0 3]}\n\
                ; done\n\
                {:process :nemesis, :type :info, :f :start, :value nil}\n";
    for text in [maps.to_owned(), format!("[{maps}]"), format!("; first\n({maps})\n")] {
        let recording = read_bytes(text.as_bytes(), "history", None).unwrap();
        assert_eq!(recording.format, Format::Edn);
        assert_eq!(recording.warnings, []);
        let [cas, nemesis] = &recording.events[..] else { panic!("{recording:?}") };
        assert_eq!(cas.process, Process::Client(0));
        assert_eq!(cas.value, Value::list([Value::Int(0), Value::Int(3)]));
        assert_eq!(nemesis.process, Process::nemesis());
        assert_eq!((cas.index, nemesis.index), (0, 1));
        assert_eq!(nemesis.line, cas.line + 2);
    }
}

fn read(text: &str) -> Recording {
    read_bytes(text.as_bytes(), "history", None).unwrap_or_else(|error| panic!("{error}"))
}

fn error(bytes: &[u8]) -> String {
    read_bytes(bytes, "history", None).unwrap_err().to_string()
}

#[test]
fn porcupine_logs_distinguish_values_from_errors() {
    let recording = read(
        "INFO  jepsen.util - 0\t:invoke\t:read\tnil\n\
         INFO  jepsen.util - 0\t:ok\t:read\tnil\n\
         INFO  jepsen.util - 3\t:invoke\t:cas\t[0 4]\n\
         INFO  jepsen.util - 3\t:info\t:cas\t:timed-out\n\
         INFO  jepsen.util - 2\t:invoke\t:write\t1\n\
         INFO  jepsen.util - 2\t:fail\t:write\t1\n",
    );
    assert_eq!(recording.format, Format::PorcupineEtcd);
    assert_eq!(recording.warnings, []);
    let fields: Vec<_> = recording.events.iter().map(|e| (e.line, &e.value, &e.error)).collect();
    let cas = Value::list([Value::Int(0), Value::Int(4)]);
    let timed_out = Some(Value::text("timed-out"));
    assert_eq!(
        fields,
        [
            (1, &Value::Nil, &None),
            (2, &Value::Nil, &None),
            (3, &cas, &None),
            (4, &Value::Nil, &timed_out),
            (5, &Value::Int(1), &None),
            (6, &Value::Int(1), &None),
        ]
    );
}

#[test]
fn porcupine_key_values_have_keys() {
    let recording = read(
        "{:process 9, :type :invoke, :f :append, :key \"0\", :value \"x 9 0 y\"}\n\
         {:process 9, :type :ok, :f :append, :key \"0\", :value \"x 9 0 y\"}\n",
    );
    assert_eq!(recording.format, Format::PorcupineKv);
    assert_eq!(recording.events[1].key, Some(Value::text("0")));
    assert_eq!(recording.events[1].value, Value::text("x 9 0 y"));
    assert_eq!(recording.events[1].error, None);
}

#[test]
fn jepsen_logs_may_contain_other_lines() {
    let recording = read(
        "2021-02-26 23:38:59,100{GMT}\tINFO\t[main] jepsen.core: Starting\n\
         with a second line\n\
         \n\
         2021-02-26 23:39:01,300{GMT}\tINFO\t[jepsen worker 1] jepsen.util: 1\t:invoke\t:write\t\"a\tb\"\n\
         2021-02-26 23:39:01,301{GMT}\tINFO\t[jepsen nemesis] jepsen.util: :nemesis\t:info\t:start\tnil\n\
         2021-02-26 23:39:01,302{GMT}\tINFO\t[jepsen worker 1] jepsen.util: 1\t:fail\t:write\t\"a\tb\"\tconnection refused\n",
    );
    assert_eq!(recording.format, Format::JepsenLog);
    assert_eq!(recording.warnings, [Warning::Skipped { lines: 2, first: 1 }]);
    let [invoke, nemesis, fail] = &recording.events[..] else { panic!("{recording:?}") };
    assert_eq!((invoke.line, nemesis.line, fail.line), (4, 5, 6));
    assert_eq!(invoke.value, Value::text("a\tb"));
    assert_eq!(nemesis.process, Process::nemesis());
    assert_eq!(fail.error, Some(Value::text("connection refused")));
}

/// Field order, white space and unknown fields do not affect the parsed event.
#[test]
fn fields_may_come_in_any_order() {
    let native = r#"{"index":4,"time":9,"process":3,"type":"ok","f":"cas","key":"x","value":[0,[7,null]],"node":"n1"}
{"index":5,"time":9,"process":3,"type":"fail","f":"read","key":"x","value":null,"error":"gone"}
"#;
    let reordered = r#"{"type": "ok", "f": "cas", "value": [0, [7, null]], "retries": 3, "key": "x", "process": 3, "node": "n1", "time": 9, "index": 4}
{"error":"gone","f":"read","key":"x","was":"nothing","index":5,"process":3,"time":9,"type":"fail"}
"#;
    // The fast parser does not support fractions, so these lines use the general parser.
    let with_fraction = reordered.replace("\"process\"", "\"seconds\":1.5,\"process\"");
    assert_eq!(read(reordered).events, read(native).events);
    assert_eq!(read(&with_fraction).events, read(native).events);
    let twice = r#"{"type":"ok","f":"a","process":3,"f":"b"}"#.to_owned() + "\n";
    assert!(error(twice.as_bytes()).contains("two fields named f"), "{}", error(twice.as_bytes()));
    let numbered = reordered.replace(", \"index\": 4", "").replace("\"index\":5,", "");
    let indices: Vec<u64> = read(&numbered).events.iter().map(|event| event.index).collect();
    assert_eq!(indices, [0, 1]);
}

#[test]
fn log_columns_may_be_separated_by_spaces() {
    let tabs = "0\t:invoke\t:read\tnil\n:nemesis\t:info\t:start\tnil\n0\t:ok\t:read\t[1 2]\n";
    let spaces = "0 :invoke :read\n:nemesis  :info  :start  nil\n0   :ok   :read   [1 2]\n";
    let plain = "0 invoke read nil\n:nemesis :info :start nil\n0 ok read [1 2]\n";
    for text in [spaces, plain] {
        assert_eq!(read(text).format, Format::JepsenLog);
        assert_eq!(read(text).events, read(tabs).events);
    }
    let edn = "{:process 0\n :type :invoke\n :f :read}\n";
    assert_eq!(read(edn).format, Format::Edn);
}

#[test]
fn jepsen_history_txt_parses_as_a_log_without_line_prefixes() {
    let recording = read(
        "1\t:invoke\t:write\t[0 2]\n\
         :nemesis\t:info\t:start\tnil\n\
         1\t:info\t:write\t[0 2]\t:net-timeout\n",
    );
    assert_eq!(recording.format, Format::JepsenLog);
    assert_eq!(recording.events[2].error, Some(Value::text("net-timeout")));
    assert_eq!(recording.events[2].index, 2);
}

#[test]
fn a_json_array_is_supported() {
    let recording = read(
        "[{\"process\": 0, \"type\": \"invoke\", \"f\": \"read\"},\n\
         \n {\"process\": \"nemesis\", \"type\": \"info\",\n \"f\": \"kill\", \"extra\": [1]}]\n",
    );
    assert_eq!(recording.format, Format::Json);
    let lines: Vec<_> = recording.events.iter().map(|event| (event.index, event.line)).collect();
    assert_eq!(lines, [(0, 1), (1, 3)]);
}

#[test]
fn all_edn_value_syntax_is_supported() {
    let value = |text: &str| {
        let text = format!("{{:process 0, :type :ok, :f :f, :value {text}}}");
        read(&text).events[0].value.clone()
    };
    let number = |spelling: &str| Value::Number(spelling.into());
    for (text, expected) in [
        ("#{3 1 2}", Value::list([1, 2, 3].map(Value::Int))),
        ("{:b 1, :a 2}", Value::map([("a", 2), ("b", 1)].map(|(k, v)| (k.into(), v.into())))),
        ("#:x{:a 1}", Value::map([(Value::text("x/a"), Value::Int(1))])),
        ("#inst \"2020-01-01\"", Value::text("2020-01-01")),
        ("#jepsen.Thing [1]", Value::list([Value::Int(1)])),
        ("#_ #_ 1 2 3", Value::Int(3)),
        (
            "[\\a \\newline \\( \\u00e9 \\o101]",
            Value::list(["a", "\n", "(", "é", "A"].map(Value::text)),
        ),
        ("\"\\u00e9 \\ud83d\\ude00 \\t\\\\ \\101\"", Value::text("é 😀 \t\\ A")),
        ("[12N -0x1F +7 -0]", Value::list([12, -31, 7, 0].map(Value::Int))),
        ("99999999999999999999N", number("99999999999999999999")),
        ("1.50M", number("1.5")),
        ("+1/3", number("1/3")),
        ("##-Inf", number("##-Inf")),
        ("[+ - a/b <= .x]", Value::list(["+", "-", "a/b", "<=", ".x"].map(Value::text))),
        ("(true, nil false)", Value::list([Value::Bool(true), Value::Nil, Value::Bool(false)])),
    ] {
        assert_eq!(value(text), expected, "{text}");
    }
}

#[test]
fn jepsen_placeholders_and_missing_fields_get_defaults() {
    let recording = read("#jepsen.history.Op{:index -1 :time -1 :process 0 :type :ok :f :read}");
    let [event] = &recording.events[..] else { panic!("{recording:?}") };
    assert_eq!((event.index, event.time, &event.value), (0, None, &Value::Nil));
}

const KEYED: &str = "{:process 0, :type :invoke, :f :read, :value [7 nil]}\n\
                     {:process :nemesis, :type :info, :f :start, :value [1 2]}\n\
                     {:process 1, :type :invoke, :f :cas, :value [8 [0 1]]}\n\
                     {:process 0, :type :ok, :f :read, :value [7 5]}\n\
                     {:process 1, :type :info, :f :cas, :value :timed-out}\n";

#[test]
fn unambiguous_key_value_pairs_are_split() {
    let recording = read(KEYED);
    let keys: Vec<_> = recording.events.iter().map(|event| event.key.clone()).collect();
    let key = |key| Some(Value::Int(key));
    assert_eq!(keys, [key(7), None, key(8), key(7), key(8)]);
    assert_eq!(recording.events[0].value, Value::Nil);
    assert_eq!(recording.events[2].value, Value::list([Value::Int(0), Value::Int(1)]));
    assert_eq!(recording.events[3].value, Value::Int(5));
    assert_eq!(recording.events[4].error, Some(Value::text("timed-out")));
    assert_eq!(recording.events[1].value, Value::list([Value::Int(1), Value::Int(2)]));
}

#[test]
fn keys_are_not_guessed() {
    // After any of these replacements the values may or may not be `[key value]` pairs, so the
    // reader must not extract keys from them.
    for (unambiguous, ambiguous) in [
        ("[7 nil]", "nil"),
        ("[8 [0 1]]", "[0 1]"),
        ("[7 5]", "[6 5]"),
        (":read, :value [7 nil]", ":pop, :value [7 nil]"),
    ] {
        let text = KEYED.replace(unambiguous, ambiguous);
        assert_ne!(text, KEYED);
        let recording = read(&text);
        assert!(recording.events.iter().all(|event| event.key.is_none()), "{text}");
    }
}

#[test]
fn the_keyed_option_overrides_detection() {
    let keyed = |keyed| ReadOptions { keyed: Some(keyed), ..ReadOptions::default() };
    let text = "{:process 0, :type :invoke, :f :acquire, :value [7 nil]}\n\
                {:process 0, :type :ok, :f :acquire, :value nil}\n";
    let recording = read_bytes_with(text.as_bytes(), "h", keyed(true)).unwrap();
    assert!(recording.events.iter().all(|event| event.key == Some(Value::Int(7))));
    assert!(recording.events.iter().all(|event| event.value.is_nil()));
    let native = r#"{"process":0,"type":"invoke","f":"cas","key":"x","value":[1,2]}"#;
    let recording = read_bytes_with(native.as_bytes(), "h", keyed(true)).unwrap();
    assert_eq!(recording.events[0].key, Some(Value::text("x")));
    assert_eq!(recording.events[0].value, Value::list([1, 2].map(Value::Int)));
    let unkeyed = read_bytes_with(KEYED.as_bytes(), "h", keyed(false)).unwrap();
    assert!(unkeyed.events.iter().all(|event| event.key.is_none()));
    let text = KEYED.replace("[7 nil]", "nil");
    let error = read_bytes_with(text.as_bytes(), "h", keyed(true)).unwrap_err();
    assert_eq!(
        error.to_string(),
        "h:1: the values were declared to be [key value] pairs, but read nil is not a [key value] pair; read the \
         file without the option for independent keys"
    );
}

#[test]
fn a_truncated_last_line_is_a_warning() {
    let line = "{\"process\":0,\"type\":\"invoke\",\"f\":\"read\"}\n";
    // The file may even end in the middle of a character.
    for rest in [&b"{\"proc"[..], b"{", b"{\"f\":\"\xE2\x82", b"{\"f\":\"\\u00"] {
        let bytes = [line.as_bytes(), rest].concat();
        let recording = read_bytes(&bytes, "h", None).unwrap();
        assert_eq!(recording.events.len(), 1);
        assert_eq!(recording.warnings, [Warning::CutOff { line: 2 }]);
    }
    let warning = Warning::CutOff { line: 2 };
    assert_eq!(
        warning.to_string(),
        "line 2 is cut off and was left out; the recorder was probably killed"
    );
    let edn = "{:process 0, :type :invoke, :f :read}\n{:process 0, :type :o";
    assert_eq!(read(edn).warnings, [Warning::CutOff { line: 2 }]);
    let log = "0\t:invoke\t:read\tnil\n0\t:ok\t:re";
    assert_eq!(read(log).warnings, [Warning::CutOff { line: 2 }]);
    let log = "0\t:invoke\t:write\t1\n0\t:ok\t:write\t1";
    assert_eq!(read(log).warnings, []);
}

#[test]
fn errors_name_the_position_and_the_problem() {
    let good = "{\"process\":0,\"type\":\"invoke\",\"f\":\"read\"}\n";
    let edn = "{:process 0, :type :invoke, :f :read}\n";
    let log = "0\t:invoke\t:read\tnil\n";
    let cases: &[(String, &str)] = &[
        (String::new(), "history: the file has no complete event; was anything recorded?"),
        (" \n\n".into(), "history: the file has no complete event; was anything recorded?"),
        ("[]".into(), "history: the file has no complete event; was anything recorded?"),
        ("{\"pro".into(), "history: the file has no complete event; was anything recorded?"),
        (
            "hello\n".into(),
            "history: not a history in any known format (jsonl, json, edn, porcupine-kv, \
             porcupine-etcd, jepsen-log, rash, operations, etcd-watch); if it is one of these, specify the \
             format",
        ),
        (
            format!("{good}{{\"f\":1}}\n"),
            "history:2:6: not an event: the `f` field is 1, which is not an operation name",
        ),
        (
            format!("{good}{{\"f\":\"a\"}}\n"),
            "history:2:1: not an event: the record has no `process` field",
        ),
        (
            format!("{good}\n  {{\"f\":\n{good}"),
            "history:3:8: not jsonl: expected a value, found the end",
        ),
        (format!("{good}{{\"é\":01}}"), "history:2:7: not jsonl: expected `,` or `}`, found '1'"),
        (
            "{\"process\":-1,\"type\":\"ok\",\"f\":\"f\"}\n".into(),
            "history:1:12: not an event: the process is -1, which is neither a non-negative \
             integer nor a name",
        ),
        (
            "{\"process\":1,\"type\":\"maybe\",\"f\":\"f\"}\n".into(),
            "history:1:21: not an event: the event type is \"maybe\", which is not one of invoke, ok, \
             fail, info",
        ),
        (
            "{\"process\":1,\"process\":1,\"type\":\"ok\"}\n".into(),
            "history:1:24: not an event: the record has two fields named process",
        ),
        (
            format!("{}{{\"time\":1.5,\"f\":\"a\"}}\n", good.repeat(20)),
            "history:21:9: not an event: the field time is 1.5, which is not a non-negative integer; if \
             the times are seconds or dates, add --map time=time",
        ),
        (
            format!("{edn}{{:process 1\n{edn}{edn}"),
            "history:2:1: not edn: this map has no closing brace",
        ),
        (format!("[{edn}"), "history:1:1: not edn: this `[` is never closed"),
        (format!("{edn}{{:a ]}}"), "history:2:5: not edn: expected a value, found ']'"),
        (format!("{edn}{{:value 0x}}\n"), "history:2:9: not edn: \"0x\" is not a valid number"),
        (format!("{edn}{{:value 010}}\n"), "history:2:9: not edn: \"010\" is not a valid number"),
        (
            format!("{edn}{{:value {{:a}}}}"),
            "history:2:9: not edn: the last key of this map has no value",
        ),
        (
            format!("{log}oops :ok\n{log}"),
            "history:2:1: not jepsen-log: expected a process, a type, an f and a value, separated \
             by spaces",
        ),
        (
            format!("{log}0\t:ok\t:read\t]\n"),
            "history:2:13: not jepsen-log: expected a value, found ']'",
        ),
    ];
    for (text, expected) in cases {
        assert_eq!(error(text.as_bytes()), *expected, "{text:?}");
    }
}

#[test]
fn an_archive_is_named_as_one() {
    let tar = [&[b'x'; 257][..], b"ustar\x0000"].concat();
    for (bytes, kind) in
        [(&b"PK\x03\x04\x00\xff\xfe"[..], "a zip archive"), (&tar, "a tar archive")]
    {
        assert!(error(bytes).contains(kind), "{}", error(bytes));
    }
}

#[test]
fn binary_files_are_rejected() {
    let good = "{\"process\":0,\"type\":\"invoke\",\"f\":\"read\"}\n".repeat(3);
    let edn = "{:process 0, :type :invoke, :f :read}\n".repeat(3);
    let not_text = "not a text file (a NUL byte, or bytes that are not UTF-8), and not a .rash \
                    file; a history is JSON lines, EDN, a Jepsen or Porcupine log, or history.rash; \
                    save text as UTF-8";
    for (bytes, place) in [
        (b"\x7fELF\x02\x01\x01\0\0\0".to_vec(), "history"),
        ([good.as_bytes(), b"{\"f\":\"\xff\xfe\"}\n"].concat(), "history:4:7"),
        ([good.as_bytes(), b"\0\0\0\0\n"].concat(), "history:4:1"),
        ([good.as_bytes(), b"{\"f\":\"\0\n"].concat(), "history:4:7"),
        ([edn.as_bytes(), b"{:f \"\xff\xfe\"}\n"].concat(), "history:4:6"),
        ([edn.as_bytes(), b"{:f \0\n"].concat(), "history:4:5"),
    ] {
        assert_eq!(error(&bytes), format!("{place}: {not_text}"), "{}", bytes.escape_ascii());
    }
}

#[test]
fn non_numeric_clients_cause_a_warning() {
    let text = "{:process 0, :type :invoke, :f :read}\n{:process 0, :type :ok, :f :read}\n";
    assert_eq!(read(text).warnings, []);
    let named = text.replace(":process 0", ":process \"0\"");
    let [warning] = &read(&named).warnings[..] else { panic!("no warning") };
    assert_eq!(
        warning.to_string(),
        "the history has no client events, because clients need numeric process IDs and no event has one; the process on line 1 is \
         named \"0\""
    );
    let nemesis = "{:process :nemesis, :type :info, :f :start}\n";
    assert_eq!(read(nemesis).warnings, []);
}

#[test]
fn the_file_name_selects_the_format_if_the_content_does_not() {
    let error = read_bytes(b"!\n", "history.jsonl", None).unwrap_err();
    assert_eq!(error.to_string(), "history.jsonl:1:1: not jsonl: expected `{`, found '!'");
    let missing = read_file(std::path::Path::new("no/such/history.edn")).unwrap_err();
    assert!(missing.to_string().starts_with("no/such/history.edn: cannot be read: "), "{missing}");
    let bom = "\u{FEFF}{\"process\":0,\"type\":\"invoke\",\"f\":\"read\"}\r\n";
    assert_eq!(read(bom).format, Format::Jsonl);
    assert_eq!("edn".parse::<Format>().unwrap(), Format::Edn);
    assert!("yaml".parse::<Format>().unwrap_err().to_string().contains("jepsen-log"));
}

#[test]
#[ignore = "gate"]
fn deep_nesting_is_an_error() {
    let deep = 1_000_000;
    let event = |open: &str| format!("{{:process 0 :type :ok :f :f :value {}", open.repeat(deep));
    let line = |open: &str| format!("{{\"value\":{}", open.repeat(deep));
    for text in ["[", "{", "#{", "(", "#_", "#a ", "#_{", "#a[", "{1 "].map(event) {
        assert!(error(text.as_bytes()).contains("nested more than 128 deep"));
    }
    for text in ["[", "{\"a\":"].map(line) {
        assert!(error(text.as_bytes()).contains("nested more than 128 deep"));
    }
    for text in ["[", "#_", "#a "].map(|open| format!("0\t:ok\t:f\t{}\n", open.repeat(deep))) {
        assert!(error(text.as_bytes()).contains("nested more than 128 deep"));
    }
    for text in ["(", "[", "{{", "#{"].map(|open| open.repeat(deep)) {
        assert!(read_bytes(text.as_bytes(), "h", None).is_err());
    }
    let nested = (0..200).fold(Value::Nil, |inner, _| Value::list([inner]));
    let event = Event { value: nested, ..read(KEYED).events[0].clone() };
    let error = jsonl::write_event(&mut Vec::new(), &event).unwrap_err();
    assert_eq!(error.to_string(), "a value is nested more than 128 deep");
}
