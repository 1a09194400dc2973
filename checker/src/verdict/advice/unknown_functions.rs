//! Error messages and spelling suggestions for operation names (the `f` field) that no model
//! supports.

use crate::common::text::quote;
use crate::history::fields::vocabulary::is_named;
use crate::history::operation::History;
use crate::model::known_functions;

/// Minimum normalised Damerau-Levenshtein similarity for a name to count as a typo.
const MIN_SIMILARITY: f64 = 0.7;

/// Explains why no model supports all operations of `history`. Returns `None` if it has no
/// operations.
pub(crate) fn why_no_model(history: &History) -> Option<String> {
    let known = known_functions();
    let mut functions: Vec<&str> = history.functions().collect();
    functions.sort_unstable();
    let unknown: Vec<&str> = functions.iter().copied().filter(|f| !known.contains(f)).collect();
    let with_suggestion = |f: &&str| match closest_known_function(f) {
        Some(similar) => format!("`{f}` (did you mean `{similar}`?)"),
        None => format!("`{f}`"),
    };
    let why = match (functions.as_slice(), unknown.as_slice()) {
        ([], _) => return None,
        (_, []) => {
            let names: Vec<String> = functions.iter().map(|f| format!("`{f}`")).collect();
            format!("no single model supports all of {}", names.join(" and "))
        }
        (_, [f]) => format!("no model has the operation {}", with_suggestion(f)),
        (_, unknown) => {
            let names: Vec<String> = unknown.iter().map(with_suggestion).collect();
            format!("no model has the operations {}", names.join(", "))
        }
    };
    let renaming = match suggest_aliases(&unknown, &functions) {
        Some(entries) => format!("to use the standard names, add --map {}", quote(entries)),
        None => {
            "if your recorder uses other names, translate each, as in --map read=NAME".to_owned()
        }
    };
    Some(format!(
        "{why}; see `rashomon list models`; {renaming}; for custom operations, use --model-program"
    ))
}

/// Returns the entries of a `--map` that renames all `unknown` functions, if each is a common
/// synonym or a misspelling. `functions` holds all those of the history.
fn suggest_aliases(unknown: &[&str], functions: &[&str]) -> Option<String> {
    let is_register = functions.iter().any(|f| matches!(*f, "read" | "write" | "cas"));
    let [read, write] = if is_register { ["read", "write"] } else { ["get", "put"] };
    let delete = if functions.contains(&"add") { "remove" } else { "delete" };
    let synonyms = [
        (read, "load lookup select query"),
        (write, "set store update save upsert"),
        (delete, "del erase unset"),
        ("cas", "compareandset compareandswap"),
        ("acquire", "lock trylock"),
        ("release", "unlock"),
    ];
    let entry = |f: &&str| {
        let synonym = synonyms.iter().find(|(_, names)| is_named(f, names));
        let standard = synonym.map(|(standard, _)| *standard).or_else(|| closest_known_function(f));
        Some(format!("{}={f}", standard?))
    };
    let entries: Vec<String> = unknown.iter().map(entry).collect::<Option<_>>()?;
    (!entries.is_empty()).then(|| entries.join(","))
}

/// Returns the known operation name that `f` is most likely a misspelling of, if any. A known
/// name is no misspelling.
pub(crate) fn closest_known_function(f: &str) -> Option<&'static str> {
    if known_functions().contains(f) {
        return None;
    }
    let similarity = |known: &&str| strsim::normalized_damerau_levenshtein(f, known);
    let known = known_functions()
        .into_iter()
        .filter(|known| known.len() > 2 && similarity(known) >= MIN_SIMILARITY);
    known.max_by(|one, other| similarity(one).total_cmp(&similarity(other)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::operation::History;
    use crate::history::read::read_bytes;

    fn error_message_for(functions: &[&str]) -> String {
        let event = |f: &&str| format!("0 :invoke :{f} nil\n0 :ok :{f} nil\n");
        let log: String = functions.iter().map(event).collect();
        let recording = read_bytes(log.as_bytes(), "history", None).expect("a log");
        let history = History::from_events(&recording.events).expect("a history");
        why_no_model(&history).expect("a reason")
    }

    #[test]
    fn only_unknown_functions_are_listed() {
        let message = error_message_for(&["write", "raed"]);
        assert!(message.contains("the operation `raed` (did you mean `read`?);"), "{message}");
        let message = error_message_for(&["read", "frobnicate", "xyz"]);
        assert!(message.contains("the operations `frobnicate`, `xyz`;"), "{message}");
        let message = error_message_for(&["transfer", "acquire"]);
        assert!(message.contains("supports all of `acquire` and `transfer`"), "{message}");
    }

    /// Swaps two letters in the name of each known function.
    #[test]
    fn every_function_is_recognised_when_it_is_misspelt() {
        for f in known_functions().into_iter().filter(|f| f.len() > 3) {
            let mut letters: Vec<char> = f.chars().collect();
            letters.swap(1, 2);
            let misspelt: String = letters.iter().collect();
            assert_eq!(closest_known_function(f), None);
            if misspelt != f {
                assert_eq!(closest_known_function(&misspelt), Some(f));
            }
        }
    }
}
