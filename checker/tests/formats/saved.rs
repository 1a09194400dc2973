//! Tests histories as users save them in practice. Each variant gives the same operations as the
//! clean file, or an error that names the cause.

use std::io::{self, Read};

use rashomon_checker::history::Value;
use rashomon_checker::internal::history::error::{Problem, Warning};
use rashomon_checker::internal::history::read::{
    LoadError, Loaded, ReadOptions, load_mapped, load_reader,
};
use rashomon_checker::internal::transactions::check::check;
use rashomon_checker::internal::transactions::input::read::read_bytes;
use rashomon_checker::internal::transactions::report;
use rashomon_checker::{Spec, VerdictKind};

const JSON: &str = r#"{"time":1000,"process":0,"type":"invoke","f":"write","key":"é😀","value":5}
{"time":2000,"process":0,"type":"ok","f":"write","key":"é😀","value":5}
{"time":3000,"process":1,"type":"invoke","f":"read","key":"é😀","value":null}
{"time":4000,"process":1,"type":"ok","f":"read","key":"é😀","value":5}
"#;
const EDN: &str = r#"{:time 1000, :process 0, :type :invoke, :f :write, :key "é😀", :value 5}
{:time 2000, :process 0, :type :ok, :f :write, :key "é😀", :value 5}
{:time 3000, :process 1, :type :invoke, :f :read, :key "é😀", :value nil}
{:time 4000, :process 1, :type :ok, :f :read, :key "é😀", :value 5}
"#;
const CSV: &str = "time,process,type,f,key,value\n1000,0,invoke,write,é😀,5\n2000,0,ok,write,é😀,5\n\
                   3000,1,invoke,read,é😀,\n4000,1,ok,read,é😀,5\n";

fn load(bytes: impl AsRef<[u8]>, map: Option<&str>) -> Result<Loaded, LoadError> {
    let (bytes, options) = (bytes.as_ref(), ReadOptions::default());
    match map {
        Some(map) => load_mapped(bytes, "h", options, &map.parse().unwrap()),
        None => load_reader(bytes, "h", options),
    }
}

fn error(bytes: impl AsRef<[u8]>, map: Option<&str>) -> String {
    load(bytes, map).map(|loaded| loaded.warnings).unwrap_err().to_string()
}

/// Asserts that `bytes` hold the sample's operations, with and without a mapping.
#[track_caller]
fn assert_sample(bytes: impl AsRef<[u8]>, warnings: &[Warning]) {
    let text = String::from_utf8_lossy(bytes.as_ref());
    for map in [None, Some("f=f")] {
        let loaded = load(&bytes, map).unwrap_or_else(|error| panic!("{error}\n{map:?}\n{text}"));
        let operations = loaded.history.operations().map(|it| {
            let (key, times) = (it.key().unwrap(), (it.call_time(), it.return_time()));
            format!("{} {} {key} {} {} {times:?}", it.process(), it.f(), it.input(), it.output())
        });
        let expected = [
            "0 write \"é😀\" 5 5 (Some(1000), Some(2000))",
            "1 read \"é😀\" nil 5 (Some(3000), Some(4000))",
        ];
        assert_eq!(operations.collect::<Vec<_>>(), expected, "{map:?}\n{text}");
        assert_eq!(loaded.warnings, warnings, "{map:?}\n{text}");
    }
}

fn array() -> String {
    format!("[{}]\n", JSON.trim_end().replace('\n', ",\n"))
}

#[test]
fn encodings_case_and_line_ends_do_not_matter() {
    for text in [
        JSON,
        EDN,
        CSV,
        &array(),
        &CSV.replace(',', ";"),
        &CSV.replace(',', "\t"),
        &CSV.replace(',', "|"),
    ] {
        assert_sample(text.replace('\n', "\r\n"), &[]);
        assert_sample(text.to_ascii_uppercase().replace("NULL", "null").replace("NIL", "nil"), &[]);
        assert_sample(text.replace("value", "Value").replace("key", "Key"), &[]);
        assert_sample(text.replace("write", "Write"), &[]);
        assert_sample(text.replacen('5', "5.0", 1).replace("5}", "0.5e1}"), &[]);
        assert_sample([text.as_bytes(), &[0; 300]].concat(), &[]);
        let marked = format!("\u{FEFF}{text}");
        assert_sample(&marked, &[]);
        for bytes in [u16::to_le_bytes, u16::to_be_bytes] {
            assert_sample(marked.encode_utf16().flat_map(bytes).collect::<Vec<_>>(), &[]);
        }
    }
    assert_sample(JSON.replace(',', ",\n  ").replace('{', "{\n  ").replace('}', "\n}"), &[]);
}

#[test]
fn log_lines_are_counted() {
    let skipped = |lines, first| [Warning::Skipped { lines, first }];
    for text in [JSON, EDN, CSV, &array()] {
        for title in ["# run 1", "// run 1", "running 1 test", "[INFO] started"] {
            assert_sample(format!("{title}\n{text}PASS\n"), &skipped(2, 1));
        }
    }
    for text in [JSON, EDN] {
        assert_sample(text.replacen('\n', "\n10:00 INFO connected\n", 1), &skipped(1, 2));
        assert_sample(format!("{text}PASS\nok  \texample.com/kv\t0.3s\n"), &skipped(2, 5));
        assert_sample(text.replace('{', "Dec 25 10:00:00 host kv[42]: {"), &[]);
        assert_sample(format!("{text}{}", &text[..30]), &[Warning::CutOff { line: 5 }]);
    }
    let record = r#"{"time":"2026-12-25T10:00:00Z","level":"info","msg":"starting"}"#;
    assert_sample(format!("{record}\n{JSON}"), &skipped(1, 1));
}

#[test]
fn a_damaged_event_is_never_skipped() {
    for text in [JSON, EDN] {
        let line = text.lines().next().unwrap();
        let mut damaged: Vec<String> = (1..50).map(|lost| line[lost..].to_owned()).collect();
        damaged.extend([format!("kv: {}", &line[..50]), format!("# {line}")]);
        damaged.push(format!("{}{line}", &line[..12]));
        for line in damaged {
            for map in [None, Some("f=f")] {
                let error = error(format!("{text}{line}\n{text}"), map);
                assert!(error.starts_with("h:5:") || error.starts_with("h:10:"), "{line}: {error}");
            }
        }
    }
    let wrapped = serde_json::json!({"message": JSON.lines().next()});
    assert!(error(format!("{JSON}{wrapped}\n"), None).contains("nested inside a field"));
    assert!(error(format!("{CSV}5000,1,invoke\n"), None).contains("h:6:1: not an event: the row"));
}

#[test]
fn other_files_are_unknown_or_fail_at_their_first_line() {
    for text in [
        "starting\nlistening on 80\n",
        "[INFO] starting\n[INFO] got {\"type\":\"read\",\"id\":1}\n",
        "{:valid? true,\n :stats {:count 3}}\n",
        "{\n  \"verdict\": \"valid\"\n}\n",
        "{\"level\":\"info\",\"msg\":\"a\"}\n{\"level\":\"info\",\"msg\":\"b\",\"f\":1}\n",
        "{\"boot\":1}\n{\"process\":{\"pid\":7}}\n",
        "name,age\nx,1\n",
    ] {
        let Err(LoadError::Read(error)) = load(text, None) else { panic!("{text}") };
        let is_unknown = matches!(error.problem, Problem::UnknownFormat);
        assert!(is_unknown || error.position.is_some_and(|it| it.line == 1), "{text}: {error}");
    }
}

#[test]
fn a_misnamed_field_is_reported() {
    for text in [JSON, EDN, CSV, &array()] {
        for (field, name) in [("value", "val"), ("key", "k"), ("time", "timestamp")] {
            let text = text.replace(field, name);
            for map in [None, Some("f=f")] {
                assert!(error(&text, map).contains(&format!("--map {field}={name},")), "{text}");
            }
            assert_sample_with(&text, &format!("{field}={name}"));
            assert_eq!(load(&text, Some(&format!("{field}=none"))).unwrap().history.len(), 2);
            assert!(error(&text, Some(&format!("{field}=a.b"))).contains("no record has `a.b`"));
        }
    }
    assert_sample(JSON.replace('{', r#"{"ts":1,"val":2,"VALUE":3,"#), &[]);
    let lock = "{:process 0 :type :invoke :f :acquire :owner 1}\n\
                {:process 0 :type :info :f :acquire :exception {:via []}}\n";
    assert_eq!(load(lock, None).unwrap().history.len(), 1);
    assert!(error("0\tinvoke\twrite\talpha\t1\n", None).contains("fifth column"));
}

fn assert_sample_with(text: &str, map: &str) {
    let history = load(text, Some(map)).unwrap().history;
    let read = history.operations().last().unwrap();
    let expected = (Some("é😀".into()), Value::Int(5), Some(3000));
    assert_eq!((read.key(), read.output(), read.call_time()), expected);
}

#[test]
fn numbers_have_one_spelling_and_stay_exact() {
    for (spellings, expected) in [
        ("5 5.0 5e0 50e-1 0.5E+1", "5"),
        ("0 -0.0 0e9", "0"),
        ("-1.5 -1.50 -15e-1", "-1.5"),
        ("0.000015 1.5e-05", "0.000015"),
        ("0.00000015 15e-8", "1.5e-7"),
        ("9007199254740993 9007199254740993.0", "9007199254740993"),
        ("100000000000000000000 1e20", "100000000000000000000"),
        ("18446744073709551617 18446744073709551617.00", "18446744073709551617"),
        ("1e999999999 10e999999998", "1e999999999"),
    ] {
        for spelling in spellings.split(' ') {
            let json = JSON.replace(":5}", &format!(":{{\"a\":[{spelling}]}}}}"));
            let edn = EDN.replace(" 5}", &format!(" {{:a [{spelling}]}}}}"));
            for text in [json, edn] {
                let input = load(text, None).unwrap().history.operations().next().unwrap().input();
                assert_eq!(input.to_string(), format!("{{\"a\" [{expected}]}}"), "{spelling}");
            }
        }
    }
}

#[test]
fn times_may_be_dates_or_seconds() {
    for (time, expected) in [
        ("1.5e-05", 15_000),
        ("1.7600000001234568e+18", 1_760_000_000_123_456_800),
        ("1760000000000000000.0", 1_760_000_000_000_000_000),
        ("\"1 500 000\"", 1_500_000),
        ("\"2024/02/29 23:00:00.25\"", 1_709_247_600_250_000_000),
        ("\"1970-01-01T00:00:01Z\"", 1_000_000_000),
        ("\"2024-02-29 23:00:00.25\"", 1_709_247_600_250_000_000),
        ("\"2024-03-01T00:30:00,25+01:30\"", 1_709_247_600_250_000_000),
    ] {
        for text in [JSON, EDN] {
            let text = text.lines().next().unwrap().replace("1000", time);
            let history = load(text, None).unwrap().history;
            assert_eq!(history.operations().next().unwrap().call_time(), Some(expected), "{time}");
        }
    }
}

#[test]
fn jepsen_logs_may_have_long_errors_and_a_new_logger() {
    let text = "0\t:invoke\t:write\t5\n0\t:info\t:write\t5\tERROR: no primary\n  Hint: wait\n\
                1\t:invoke\t:read\tnil\n1\t:ok\t:read\t5\n";
    let logged = text.replace("0\t:i", "12:00\tINFO\t[worker] jepsen.print: 0\t:i");
    for text in [text, &logged] {
        let loaded = load(text, None).unwrap();
        let inputs: Vec<_> = loaded.history.operations().map(|it| it.input()).collect();
        assert_eq!(inputs, [Value::Int(5), Value::Nil]);
        assert_eq!(loaded.warnings, [Warning::Skipped { lines: 1, first: 3 }]);
    }
    assert!(error(format!("{text}\t:ok\t:read\t5\n"), None).starts_with("h:6:1"));
}

#[test]
fn transactions_are_read_like_other_histories() {
    let text = "{:process 0 :type :invoke :f :txn :value [[:w 1 5] [:r 1 nil]]}\n\
                {:process 0 :type :ok :f :txn :value [[:w 1 5] [:r 1 5]]}\n";
    let read = |text: &str| read_bytes(text.as_bytes(), "h");
    let report = |text: &str| check(&read(text).unwrap(), &report::Options::default()).to_string();
    let bare = text.replace(":process 0 ", "").replace(":f :txn ", "");
    for other in [text.replace("r 1 5", "r 1.0 5e0"), text.replace(":w", ":W"), bare] {
        assert_eq!(report(&other), report(text), "{other}");
    }
    let error = read(&text.replace(":f ", ":timestamp 1 :f ")).unwrap_err();
    assert!(error.to_string().contains("--map time=timestamp"), "{error}");
}

#[test]
fn a_comment_does_not_change_the_format_of_a_list() {
    let commented = load(format!("// run 1\n{}", array()), None).unwrap();
    assert_eq!(commented.format, load(array(), None).unwrap().format);
}

#[test]
fn the_first_skipped_line_is_quoted() {
    let log = "0\t:invoke\t:write\t5\n0\t:ok\t:write\t5\n";
    for text in [JSON, EDN, CSV, log] {
        let text = format!("run 7 \u{1b}\n{text}PASS\n");
        let warnings = Spec::new().check_reader(text.as_bytes(), "h").unwrap().warnings;
        assert!(warnings[0].ends_with(r#"the first is line 1: "run 7 \u{1b}""#), "{warnings:?}");
    }
}

#[test]
fn damage_by_a_spreadsheet_is_reported() {
    for (from, to, cause) in [
        ("1000", "1.76E+18", "h:2:1: not an event: the time is 1.76E+18, which has lost its last"),
        ("1000", "\"1,000\"", "comma may separate thousands or decimals"),
        ("1000", "1760000000123.5", "--map time-unit=ms"),
        (
            "write,é😀,5\n3000,1,invoke,read,é😀",
            "write,1.1,5\n3000,1,invoke,read,1.10",
            "1.10 and 1.1 (line 3)",
        ),
    ] {
        let error = error(CSV.replacen(from, to, 1), None);
        assert!(error.contains(cause), "{error}");
    }
    assert_eq!(load(CSV.replace("é😀", "1.10"), None).unwrap().history.len(), 2);
    let error = load_reader(&b"who,what\n1,2\n"[..], "h.CSV", ReadOptions::default()).unwrap_err();
    assert!(error.to_string().contains("begins with \"who,what\"; add a first line"), "{error}");
}

#[test]
fn times_may_have_a_named_unit() {
    assert_sample_with(&JSON.replace("000,", ","), "time-unit=us");
    assert_sample_with(&CSV.replace("000,", "e-3,"), "time-unit=ms");
    assert!("time-unit=days".parse::<rashomon_checker::history::Mapping>().is_err());
}

#[test]
fn a_type_or_call_column_may_hold_the_function() {
    let whole =
        "process,type,key,value,output,call,return\n0,write,é😀,5,,1,2\n1,read,é😀,,5,3,4\n";
    assert!(error(whole, None).contains("holds the operation name, add --map f=type"));
    let history = load(whole, Some("f=type")).unwrap().history;
    let operations: Vec<_> = history.operations().map(|it| (it.f(), it.output())).collect();
    assert_eq!(operations, [("write", Value::Nil), ("read", Value::Int(5))]);
    assert_sample_with(&CSV.replace(",f,", ",call,"), "f=call");
    let both = JSON.replace('{', r#"{"call":1,"return":2,"#);
    assert!(error(&both, Some("f=f")).contains("--map call=none"));
    assert_sample_with(&both, "call=none");
}

#[test]
fn a_mapping_applies_to_jepsen_logs() {
    let text = "0\t:invoke\t:store\t{:k 1 :v 5}\n0\t:ok\t:store\t{:k 1 :v 5}\n\
                :nemesis\t:info\t:start\tnil\nPASS\n";
    let loaded = load(text, Some("write=store,key=value.k,value=value.v")).unwrap();
    let operations = loaded.history.operations().map(|it| (it.f(), it.key(), it.input()));
    assert_eq!(operations.collect::<Vec<_>>(), [("write", Some(Value::Int(1)), Value::Int(5))]);
    assert_eq!(loaded.warnings, [Warning::Skipped { lines: 1, first: 4 }]);
    assert!(error(text, Some("key=value.id")).contains("no record has `value.id`"));
}

#[test]
fn transactions_without_invocations_are_concurrent() {
    let verdict = |steps: [&str; 2], process: &str, is_json: bool| {
        let line = |steps| match is_json {
            true => format!("{{{process}\"type\":\"ok\",\"value\":[{steps}]}}\n"),
            false => format!("{{{process}:type :ok :value [{steps}]}}\n"),
        };
        let report = Spec::new().check_reader(steps.map(line).concat().as_bytes(), "h").unwrap();
        assert!(report.warnings.iter().any(|it| it.contains("no invocations")));
        report.verdict()
    };
    // The history has no invocations, so the empty read may have started before the append, unless
    // both are by one process.
    let stale = [r#"["append",1,7]"#, r#"["r",1,[]]"#];
    let cycle = [r#"["append",1,7],["r",2,[8]]"#, r#"["append",2,8],["r",1,[7]]"#];
    for (process, is_json) in
        [("", false), (":process 0 ", false), ("", true), ("\"process\":0,", true)]
    {
        let expected =
            if process.is_empty() { VerdictKind::Unknown } else { VerdictKind::Violation };
        assert_eq!(verdict(stale, process, is_json), expected);
        assert_eq!(verdict(cycle, process, is_json), VerdictKind::Violation);
    }
    let mixed = "{:process 0 :type :ok :value [[:r 1 nil]]}\n{:process 0 :type :invoke :value [[:r 1 nil]]}\n";
    assert!(error(mixed, None).contains("an invocation is missing"));
}

#[test]
fn merged_files_keep_their_times_and_client_names() {
    let directory = tempfile::tempdir().unwrap();
    let merged = |rows: [&str; 2]| {
        let paths = [0, 1].map(|file| directory.path().join(format!("{file}.csv")));
        for (path, rows) in paths.iter().zip(rows) {
            std::fs::write(path, format!("who,op,value,output,call,return\n{rows}")).unwrap();
        }
        Spec::new().map(Some("process=who,f=op".parse().unwrap())).check_merged(&paths).unwrap()
    };
    let writes = "ann,write,1,,100,110\nann,write,2,,200,210\n";
    assert_eq!(merged([writes, "bob,read,,2,300,310\n"]).verdict(), VerdictKind::Valid);
    let stale = merged([writes, "bob,read,,1,300,310\n"]);
    assert_eq!(stale.verdict(), VerdictKind::Violation);
    let clients: Vec<_> = stale.history.operations().map(|it| it.client()).collect();
    assert_eq!(clients, ["ann", "ann", "bob"]);
}

#[test]
fn pairs_are_not_merged_as_keys_in_one_file_and_values_in_another() {
    let directory = tempfile::tempdir().unwrap();
    let paths = [(1, "write", "5"), (3, "read", "nil")].map(|(time, f, input)| {
        let text = format!(
            "{{:time {time} :process 0 :type :invoke :f :{f} :value [1 {input}]}}\n\
             {{:time {} :process 0 :type :ok :f :{f} :value [1 5]}}\n",
            time + 1
        );
        let path = directory.path().join(format!("{f}.edn"));
        std::fs::write(&path, text).unwrap();
        path
    });
    let error = Spec::new().check_merged(&paths).unwrap_err().to_string();
    assert!(error.contains("write.edn") && error.contains("--keyed true"), "{error}");
    let report = Spec::new().keyed(Some(true)).check_merged(&paths).unwrap();
    assert_eq!(report.verdict(), VerdictKind::Valid);
}

#[test]
#[ignore = "gate"]
fn endless_input_is_rejected() {
    for (text, byte, limit) in
        [(JSON, b'a', "line 5 exceeds the limit of 256 MiB"), (EDN, b'\n', "16 MiB")]
    {
        let stream = text.as_bytes().chain(io::repeat(byte));
        let error = load_reader(stream, "h", ReadOptions::default()).unwrap_err().to_string();
        assert!(error.contains(limit), "{error}");
    }
}

#[cfg(feature = "packed")]
mod compressed {
    use std::io::Write;

    use flate2::{Compression, write::GzEncoder};
    use rashomon_checker::Spec;
    use rashomon_checker::internal::history::error::Warning;
    use rashomon_checker::internal::history::read::read_bytes;
    use ruzstd::encoding::{CompressionLevel, compress_to_vec};

    use super::*;

    #[test]
    fn gzip_may_be_padded_and_every_truncation_is_reported() {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(JSON.as_bytes()).unwrap();
        let member = encoder.finish().unwrap();
        assert_sample([&member[..], &[0; 500]].concat(), &[]);
        let file = tempfile::NamedTempFile::new().unwrap();
        let cuts = (1..12).map(|kept| [&member, &member[..kept]].concat());
        for cut in cuts.chain([member[..member.len() - 8].to_vec()]) {
            assert_sample(&cut, &[]);
            assert_eq!(
                read_bytes(&cut, "h", None).unwrap().warnings,
                [Warning::CutOff { line: 5 }]
            );
            std::fs::write(file.path(), cut).unwrap();
            let warnings = Spec::new().check_file(file.path()).unwrap().warnings;
            assert!(warnings.iter().any(|it| it.contains("truncated")), "{warnings:?}");
        }
    }

    #[test]
    fn a_decompression_bomb_is_rejected() {
        let lines = "{\"f\":1}\n".repeat(100_000);
        let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
        encoder.write_all(lines.as_bytes()).unwrap();
        let frame = compress_to_vec(lines.as_bytes(), CompressionLevel::Fastest);
        for part in [encoder.finish().unwrap(), frame] {
            assert!(error(part.repeat(1000), None).contains("decompress it first"));
        }
    }

    #[test]
    fn zstd_may_have_skippable_frames_and_its_checksum_is_verified() {
        let mut frame = compress_to_vec(JSON.as_bytes(), CompressionLevel::Uncompressed);
        let skippable = b"\x53\x2A\x4D\x18\x02\0\0\0ab";
        assert_sample([skippable, &frame[..], skippable].concat(), &[]);
        let digit = frame.iter().rposition(|byte| *byte == b'5').unwrap();
        frame[digit] = b'6';
        assert!(error(frame, None).contains("checksum"));
    }
}
