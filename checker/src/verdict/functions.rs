//! Functions that nothing knows, and what may have been meant.

use crate::history::History;
use crate::model::known_functions;

/// Less alike than this are not taken for a slip of the pen.
const ALIKE: f64 = 0.7;

/// Why no model has all operations of a history; nothing if it has none.
pub(super) fn why_no_model(history: &History) -> Option<String> {
    let known = known_functions();
    let mut functions: Vec<&str> = history.functions().collect();
    functions.sort_unstable();
    let unknown: Vec<&str> = functions.iter().copied().filter(|f| !known.contains(f)).collect();
    let told = |f: &&str| match similar(f) {
        Some(similar) => format!("`{f}` (did you mean `{similar}`?)"),
        None => format!("`{f}`"),
    };
    let why = match (functions.as_slice(), unknown.as_slice()) {
        ([], _) => return None,
        (_, []) => {
            let names: Vec<String> = functions.iter().map(|f| format!("`{f}`")).collect();
            format!("no model has {} together", names.join(" and "))
        }
        (_, [f]) => format!("no model has the operation {}", told(f)),
        (_, unknown) => {
            let names: Vec<String> = unknown.iter().map(told).collect();
            format!("no model has the operations {}", names.join(", "))
        }
    };
    Some(format!(
        "{why}; see `rashomon list models`, and if your recorder has other names, say so: --map read=fetch; \
         for operations of your own, give --model-program"
    ))
}

/// The known function that is most like this one, if it is one misspelt.
pub(super) fn similar(f: &str) -> Option<&'static str> {
    let likeness = |known: &&str| strsim::normalized_damerau_levenshtein(f, known);
    let known =
        known_functions().into_iter().filter(|known| known.len() > 2 && likeness(known) >= ALIKE);
    known.max_by(|one, other| likeness(one).total_cmp(&likeness(other)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::read_bytes;

    fn why(functions: &[&str]) -> String {
        let event = |f: &&str| format!("0 :invoke :{f} nil\n0 :ok :{f} nil\n");
        let log: String = functions.iter().map(event).collect();
        let recording = read_bytes(log.as_bytes(), "history", None).expect("a log");
        let history = History::from_events(&recording.events).expect("a history");
        why_no_model(&history).expect("a reason")
    }

    #[test]
    fn only_what_nothing_has_is_named() {
        let told = why(&["write", "raed"]);
        assert!(told.contains("the operation `raed` (did you mean `read`?);"), "{told}");
        let told = why(&["read", "frobnicate", "xyz"]);
        assert!(told.contains("the operations `frobnicate`, `xyz`;"), "{told}");
        let told = why(&["transfer", "acquire"]);
        assert!(told.contains("no model has `acquire` and `transfer` together"), "{told}");
    }

    /// Each function that something has, with two letters in the wrong order.
    #[test]
    fn every_function_is_recognised_when_it_is_misspelt() {
        for f in known_functions().into_iter().filter(|f| f.len() > 3) {
            let mut letters: Vec<char> = f.chars().collect();
            letters.swap(1, 2);
            let misspelt: String = letters.iter().collect();
            if misspelt != f {
                assert_eq!(similar(&misspelt), Some(f));
            }
        }
    }
}
