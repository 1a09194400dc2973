//! Reads a proof back from the text of a terminal.

use std::sync::LazyLock;

use rashomon_checker::History;
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::operation::Outcome;
use rashomon_checker::internal::verdict::counterexample::OperationLine;

use regex::Regex;

macro_rules! regex {
    ($pattern:literal) => {{
        static REGEX: LazyLock<Regex> = LazyLock::new(|| Regex::new($pattern).unwrap());
        &*REGEX
    }};
}

/// An operation on the screen. Its ends are columns or times.
#[derive(Debug)]
struct Shown {
    process: u64,
    label: String,
    from: f64,
    to: f64,
    /// The line of its invocation, if it is listed.
    line: Option<u32>,
}

fn read_row(row: &str) -> Vec<Shown> {
    let row = row.split("  <-").next().unwrap();
    let list = regex!(
        r"^lines? (\d+)(?:, \d+)? +process (\d+) +(.*?) +#?([\d.]+)(?: ms)? \.\. #?([\d.]+|\?)"
    );
    if let Some(found) = list.captures(row) {
        let (_, [line, process, label, from, to]) = found.extract();
        let (from, to) = (from.parse().unwrap(), to.parse().unwrap_or(f64::INFINITY));
        return vec![Shown {
            process: process.parse().unwrap(),
            label: label.into(),
            from,
            to,
            line: line.parse().ok(),
        }];
    }
    let Some(lane) = regex!(r"^(?: *[\d.]+ s  )?process (\d+)(?: at \w+)? +\|").captures(row)
    else {
        return Vec::new();
    };
    let column = |byte: usize| row[..byte].chars().count() as f64;
    let bar = |shape: regex::Match, label: &str| Shown {
        process: lane[1].parse().unwrap(),
        label: label.into(),
        from: column(shape.start()),
        to: if shape.as_str().ends_with('?') { f64::INFINITY } else { column(shape.end() - 1) },
        line: None,
    };
    match regex!(r"^[^|]*(\|[-=]*[|?]) +(.*)").captures(row) {
        Some(narrow) => vec![bar(narrow.get(1).unwrap(), &narrow[2])],
        None => {
            let bars = regex!(r"\|[-=]+ (.*?) [-=]+[|?]").captures_iter(row);
            bars.map(|found| bar(found.get(0).unwrap(), &found[1])).collect()
        }
    }
}

/// Asserts that `text` shows exactly the operations `proof`, with the order, keys, values and
/// outcomes that they have in `history`.
pub(crate) fn assert_shows(text: &str, proof: &[&OperationLine], history: &History, case: &str) {
    let mut shown: Vec<Shown> = text.lines().flat_map(read_row).collect();
    shown.sort_by(|one, other| one.from.total_cmp(&other.from));
    let mut operations: Vec<_> = proof.iter().map(|line| history.operation(line.id)).collect();
    operations.sort_by_key(|operation| operation.call());
    assert_eq!(shown.len(), operations.len(), "{case}\n{text}");
    for (bar, operation) in shown.iter().zip(&operations) {
        assert_eq!(bar.process, operation.process(), "{case}\n{text}");
        assert_eq!(
            bar.label.ends_with("(failed)"),
            operation.outcome() == Outcome::Fail,
            "{case}\n{text}"
        );
        if shown.len() > 8 || bar.line.is_some() {
            assert_eq!(bar.line, Some(operation.call_place().line), "{case}\n{text}");
        }
        let result = Some(operation.output()).filter(|_| operation.outcome() == Outcome::Ok);
        for value in [operation.input()].into_iter().chain(result) {
            let is_scalar = matches!(value, Value::Int(_) | Value::Text(_));
            assert!(!is_scalar || bar.label.contains(&value.to_string()), "{case}\n{text}");
        }
        for (other_bar, other) in shown.iter().zip(&operations) {
            assert_eq!(bar.to < other_bar.from, operation.ret() < other.call(), "{case}\n{text}");
            if operation.key() != other.key() {
                assert!(bar.label.starts_with(&operation.key().unwrap().name()), "{case}\n{text}");
            }
        }
    }
}

/// Returns the numbers of the lines that `text` names.
pub(crate) fn lines_in(text: &str) -> Vec<u32> {
    regex!(r"line (\d+)").captures_iter(text).map(|found| found[1].parse().unwrap()).collect()
}

/// Asserts that each line in `sentence` is one of `proof`, and has the stated process and value.
pub(crate) fn assert_names(
    sentence: &str,
    proof: &[&OperationLine],
    history: &History,
    case: &str,
) {
    let at = |number: u32| {
        let line = proof.iter().find(|line| [line.line, line.end_line].contains(&number));
        history.operation(
            line.unwrap_or_else(|| panic!("{case}: line {number} is not shown: {sentence}")).id,
        )
    };
    lines_in(sentence).into_iter().for_each(|number| _ = at(number));
    let clause = regex!(
        r#"process (\d+) (read|got|wrote|put|appended|added|did cas) (\[[^\]]*\]|"\w*"|\d+|nil)(?: at \w+)? \(line (\d+)"#
    );
    for (_, [process, verb, value, line]) in
        clause.captures_iter(sentence).map(|found| found.extract())
    {
        let operation = at(line.parse().unwrap());
        let recorded =
            if matches!(verb, "read" | "got") { operation.output() } else { operation.input() };
        assert_eq!(process, operation.process().to_string(), "{case}: {sentence}");
        assert!(value.contains('…') || value == recorded.to_string(), "{case}: {sentence}");
    }
    if let Some(count) = regex!(r"the (\d+) operations involved").captures(sentence) {
        assert_eq!(count[1], proof.len().to_string(), "{case}: {sentence}");
    }
}

/// Returns the value, the number of pairs, the pairs, the number of writes and the writes of a count.
pub(crate) fn parts_of_count(sentence: &str) -> [&str; 5] {
    let pattern = regex!(
        r"the value (\d+) .* These (\d+) operations [^:]*: ([^.]*)\..* only (\d+) [^:]*: ([^.]*)\."
    );
    pattern.captures(sentence).expect(sentence).extract().1
}
