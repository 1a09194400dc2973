//! Formats verdicts for continuous integration, as JUnit XML or Markdown.

use std::fmt::Write;

use crate::document::Block;
use crate::document::escape::escape_xml;
use crate::document::markdown::to_markdown;
use crate::document::table::{Column, Table};

/// A test case: one history, run or campaign, and its result.
#[derive(Clone, Debug)]
pub struct Case {
    /// Name of the case, usually a file name.
    pub name: String,
    /// Outcome of the case.
    pub ending: CaseOutcome,
    /// One sentence that explains the verdict.
    pub why: String,
    /// The counterexample as text. Empty if there is none.
    pub details: String,
    /// Number of operations in the history.
    pub operations: usize,
    /// Time taken to reach the verdict, in seconds.
    pub seconds: f64,
}

/// The outcome of a test case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CaseOutcome {
    /// No violation was found.
    Valid,
    /// A violation was found.
    Violation,
    /// The check hit a limit, or nothing was tested.
    Unknown,
    /// The input is invalid, so it could not be checked.
    Error,
    /// The run tested nothing, but another run with the same configuration was valid.
    Skipped,
}

impl CaseOutcome {
    /// Returns the outcome in capitals, as printed on the terminal.
    fn as_str(self) -> &'static str {
        match self {
            CaseOutcome::Valid => "VALID",
            CaseOutcome::Violation => "VIOLATION",
            CaseOutcome::Unknown => "UNKNOWN",
            CaseOutcome::Error => "ERROR",
            CaseOutcome::Skipped => "SKIPPED",
        }
    }
}

/// A named group of test cases.
#[derive(Clone, Copy, Debug)]
pub struct Suite<'a> {
    /// Name of the suite.
    pub name: &'a str,
    /// The suite's test cases.
    pub cases: &'a [Case],
}

/// Returns the totals of `cases` as XML attributes, and the number of skipped cases. That number is
/// separate because the xUnit schema forbids it on `<testsuites>`.
fn count_attributes<'a>(cases: impl Iterator<Item = &'a Case>) -> (String, u32) {
    let (mut tests, mut failures, mut errors, mut skipped, mut seconds) = (0, 0, 0, 0, 0.0);
    for case in cases {
        tests += 1;
        failures += u32::from(case.ending == CaseOutcome::Violation);
        errors += u32::from(matches!(case.ending, CaseOutcome::Unknown | CaseOutcome::Error));
        skipped += u32::from(case.ending == CaseOutcome::Skipped);
        seconds += case.seconds;
    }
    let counts = format!("tests=\"{tests}\" failures=\"{failures}\" errors=\"{errors}\"");
    (format!("{counts} time=\"{seconds:.3}\""), skipped)
}

/// Formats `suites` as JUnit XML. A violation is a failure. An UNKNOWN verdict or invalid input is
/// an error, never a success.
pub fn junit(suites: &[Suite<'_>]) -> String {
    let (all, _) = count_attributes(suites.iter().flat_map(|suite| suite.cases));
    let mut xml = format!("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites {all}>\n");
    for suite in suites {
        let (name, (counts, skipped)) =
            (escape_xml(suite.name), count_attributes(suite.cases.iter()));
        // Writing to a string cannot fail.
        let _ = writeln!(xml, "  <testsuite name=\"{name}\" {counts} skipped=\"{skipped}\">");
        suite.cases.iter().for_each(|case| write_testcase(&mut xml, &name, case));
        xml += "  </testsuite>\n";
    }
    xml + "</testsuites>\n"
}

fn write_testcase(xml: &mut String, suite: &str, case: &Case) {
    let (name, seconds) = (escape_xml(&case.name), case.seconds);
    let _ =
        write!(xml, "    <testcase classname=\"{suite}\" name=\"{name}\" time=\"{seconds:.3}\"");
    let element = match case.ending {
        CaseOutcome::Valid if case.details.is_empty() => {
            *xml += "/>\n";
            return;
        }
        CaseOutcome::Valid => {
            let details = escape_xml(&case.details);
            let _ = writeln!(xml, ">\n      <system-out>{details}</system-out>\n    </testcase>");
            return;
        }
        CaseOutcome::Violation => "failure",
        CaseOutcome::Unknown | CaseOutcome::Error => "error",
        CaseOutcome::Skipped => "skipped",
    };
    let _ = write!(
        xml,
        ">\n      <{element} type=\"{}\" message=\"{}\">{}</{element}>\n    </testcase>\n",
        case.ending.as_str().to_lowercase(),
        escape_xml(&case.why),
        escape_xml(&case.details),
    );
}

/// Formats `cases` as a Markdown table for a CI job summary, followed by their counterexamples.
pub fn markdown(cases: &[Case]) -> String {
    let mut table = Table::new([
        Column::new("Verdict"),
        Column::new("History"),
        Column::numeric("Operations"),
        Column::new("Why"),
    ]);
    for case in cases {
        let operations = case.operations.to_string();
        table.push([case.ending.as_str(), &*case.name, &*operations, &*case.why]);
    }
    let mut blocks = vec![Block::Table(table)];
    for case in cases.iter().filter(|case| !case.details.trim().is_empty()) {
        blocks.push(Block::fold(&case.name, [Block::preformatted(&case.details)]));
    }
    to_markdown(&blocks)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample_cases() -> [Case; 3] {
        let case = |name: &str, ending, why: &str, details: &str| Case {
            name: name.into(),
            ending,
            why: why.into(),
            details: details.into(),
            operations: 7,
            seconds: 0.25,
        };
        [
            case("a.edn", CaseOutcome::Valid, "linearizable", ""),
            case("b|<b>.edn", CaseOutcome::Violation, "read \"1\" & 2", "|- read -|\n```\u{1b}"),
            case("c.edn", CaseOutcome::Unknown, "nothing was observed", ""),
        ]
    }

    #[test]
    fn junit_counts_an_unknown_verdict_as_an_error() {
        let xml = junit(&[Suite { name: "rashomon check", cases: &sample_cases() }]);
        assert!(
            xml.contains("<testsuites tests=\"3\" failures=\"1\" errors=\"1\" time=\"0.750\">"),
            "{xml}"
        );
        assert!(xml.contains("name=\"a.edn\" time=\"0.250\"/>"), "{xml}");
        let failure = "<failure type=\"violation\" message=\"read &quot;1&quot; &amp; 2\">|- read -|\n```\\u{1b}</failure>";
        assert!(xml.contains(failure), "{xml}");
        assert!(xml.contains("name=\"b|&lt;b&gt;.edn\""), "{xml}");
    }

    /// The allowed elements and attributes come from `junit-10.xsd` in Jenkins's xUnit plugin.
    #[test]
    fn junit_conforms_to_the_xunit_schema() {
        // Each entry is an element, its parent, its required attributes and its optional
        // attributes.
        const ALLOWED_ELEMENTS: [(&str, &str, &str, &str); 6] = [
            ("testsuites", "", "", "name time tests failures errors"),
            ("testsuite", "testsuites", "name tests failures errors", "time skipped"),
            ("testcase", "testsuite", "name", "time classname"),
            ("failure", "testcase", "", "type message"),
            ("error", "testcase", "", "type message"),
            ("skipped", "testcase", "", "type message"),
        ];
        let mut cases = sample_cases().to_vec();
        cases.extend(
            [CaseOutcome::Error, CaseOutcome::Skipped]
                .map(|ending| Case { ending, ..cases[1].clone() }),
        );
        let xml =
            junit(&[Suite { name: "<a>", cases: &cases }, Suite { name: "empty", cases: &[] }]);
        let (mut open, mut seen) = (vec![""], std::collections::BTreeSet::new());
        for tag in xml.split('<').skip(2).map(|rest| rest.split_once('>').expect("a tag").0) {
            if let Some(name) = tag.strip_prefix('/') {
                assert_eq!(open.pop(), Some(name));
                continue;
            }
            let (name, attributes) = tag.split_once(' ').expect("every element has attributes");
            let (_, parent, required, optional) =
                ALLOWED_ELEMENTS.iter().find(|it| it.0 == name).expect(name);
            assert_eq!(open.last(), Some(parent), "{tag}");
            let parts: Vec<&str> = attributes.split('"').collect();
            let pairs: Vec<(&str, &str)> =
                parts.chunks_exact(2).map(|it| (it[0].trim_matches([' ', '=']), it[1])).collect();
            assert!(
                required.split_whitespace().all(|it| pairs.iter().any(|pair| pair.0 == it)),
                "{tag}"
            );
            for (key, value) in pairs {
                assert!(
                    required.split(' ').chain(optional.split(' ')).any(|it| it == key),
                    "{tag}"
                );
                assert!(
                    key != "time" || value.chars().all(|it| it.is_ascii_digit() || it == '.'),
                    "{tag}"
                );
            }
            open.extend((!tag.ends_with('/')).then_some(name));
            seen.insert(name);
        }
        assert_eq!((open, seen.len()), (vec![""], ALLOWED_ELEMENTS.len()));
    }

    #[test]
    fn markdown_escapes_text_from_histories() {
        let text = markdown(&sample_cases());
        assert!(text.contains("| VALID | a.edn | 7 | linearizable |"), "{text}");
        assert!(text.contains("| VIOLATION | b\\|&lt;b>.edn | 7 |"), "{text}");
        assert!(text.contains("\n````text\n|- read -|\n```"), "{text}");
        assert_eq!(text.matches("<details>").count(), 1, "{text}");
    }
}
