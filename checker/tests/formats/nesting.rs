//! Deeply nested input is an error in every reader, and never overflows the stack.

use rashomon_checker::Spec;
use rashomon_checker::history::{Format, Mapping};

/// Each way to nest a value in JSON or EDN, as the text before and after the inner value.
const NESTINGS: [(&str, &str); 9] = [
    ("[", "]"),
    ("(", ")"),
    ("{\"a\":", "}"),
    ("{:a ", "}"),
    ("{", " 1}"),
    ("#{", "}"),
    ("#tag ", ""),
    ("#_", " 1"),
    ("#_ #tag [", "] 1"),
];

/// Records in each syntax, with `@` in place of the nested value.
const RECORDS: [&str; 9] = [
    "@",
    r#"{"process":0,"type":"invoke","f":"txn","value":@}"#,
    r#"{"process":0,"type":"invoke","f":"txn","value":[["w",1,1]],"extra":@}"#,
    r#"[{"process":"nemesis","type":"info","f":"kill","value":@}]"#,
    "{:process 0 :type :invoke :f :txn :value @}",
    "{:process 0 :type :invoke :f :txn :value [[:w 1 1]] :error @}",
    "0\t:invoke\t:write\t@",
    r#"[{"ClientId":0,"Input":@,"Call":1,"Output":1,"Return":2}]"#,
    r#"{"ClientID":0,"Input":@,"Call":1,"Output":{},"Return":2}"#,
];

#[test]
#[ignore = "gate"]
fn no_reader_follows_unlimited_nesting() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let mapped = Spec::new().map("process=process".parse::<Mapping>().unwrap());
    let specs = Format::ALL.map(|format| Spec::new().format(format));
    let specs = [&specs[..], &[Spec::new(), mapped]].concat();
    for (open, close) in NESTINGS {
        let nested = format!("{}1{}", open.repeat(10_000), close.repeat(10_000));
        for record in RECORDS {
            std::fs::write(&file, record.replace('@', &nested) + "\n").unwrap();
            for spec in &specs {
                // A reader may skip a line that is not an event, but cannot then find an operation.
                let operations = spec.check_file(&file).map_or(0, |report| report.operations);
                assert_eq!(operations, 0, "{open} in {record}: {spec:?}");
            }
        }
    }
}
