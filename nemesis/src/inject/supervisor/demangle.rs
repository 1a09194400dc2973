//! Turns the symbols of Rust and C++ functions into the names that schedules use.

use cpp_demangle::{DemangleOptions, Symbol};

/// Returns the path of the function `symbol`, with its parts joined by dots: `_ZN3Log5flushEv`
/// becomes `Log.flush`. Hashes, parameters and type arguments are left out. Returns `None` if the
/// symbol is not mangled, as in C.
pub(super) fn demangle(symbol: &str) -> Option<String> {
    if !symbol.starts_with("_Z") && !symbol.starts_with("_R") {
        return None;
    }
    let name = match rustc_demangle::try_demangle(symbol) {
        Ok(name) => format!("{name:#}"),
        Err(_) => {
            let options = DemangleOptions::new().no_params().no_return_type();
            Symbol::new(symbol).ok()?.demangle_with_options(&options).ok()?
        }
    };
    let path = remove_brackets(&name);
    Some(path.split("::").filter(|part| !part.is_empty()).collect::<Vec<_>>().join("."))
}

/// Returns the identifiers at the start of a `_Z` symbol, undecoded and joined by dots. Stored plans
/// name functions in this way, or by the whole symbol if there are no such identifiers.
pub(super) fn leading_identifiers(symbol: &str) -> Option<String> {
    let mut rest = symbol.strip_prefix("_Z")?;
    let is_nested = rest.starts_with('N');
    rest = rest.trim_start_matches(['N', 'K', 'L']);
    let mut parts = Vec::new();
    while let Some(digits) = rest.find(|it: char| !it.is_ascii_digit())
        && let Ok(length) = rest[..digits].parse::<usize>()
        && let Some((part, after)) = rest[digits..].split_at_checked(length)
        && (is_nested || parts.is_empty())
    {
        let is_hash = length == 17 && part.starts_with('h');
        parts.extend((!is_hash).then_some(part));
        rest = after;
    }
    (!parts.is_empty()).then(|| parts.join("."))
}

/// Removes everything in brackets, except the type in a leading `<Type>` or `<Type as Trait>`.
fn remove_brackets(name: &str) -> String {
    // The signs in `operator<` and `fn() -> T` are not brackets.
    let name = name.replace("->", "");
    let name = name.split_once("::operator").map_or(name.clone(), |(class, rest)| {
        let is_identifier = rest.starts_with(|it: char| it.is_alphanumeric() || it == '_');
        if is_identifier { name.clone() } else { format!("{class}::operator") }
    });
    let mut rest = name.strip_prefix('<').unwrap_or(&name);
    let (mut kept, mut depth) = (String::new(), 0_usize);
    while let Some(character) = rest.chars().next() {
        match character {
            '<' | '(' | '[' => depth += 1,
            '>' | ')' | ']' => depth = depth.saturating_sub(1),
            // Skip the trait, up to the `>` that matches the leading `<`.
            _ if depth == 0 && rest.starts_with(" as ") => depth = 1,
            _ if depth == 0 && character != ' ' => kept.push(character),
            _ => {}
        }
        rest = &rest[character.len_utf8()..];
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rust_and_cpp_symbols_become_dotted_paths() {
        for (symbol, name) in [
            ("_ZN3Log5flushEv", "Log.flush"),
            ("_Z6commit3THD", "commit"),
            ("_ZL6commitv.cold", "commit"),
            ("_ZNK2db5TableIiE4sizeEv", "db.Table.size"),
            ("_ZN2db4saveIiEEvT_", "db.save"),
            ("_ZN12_GLOBAL__N_14syncEv", "sync"),
            ("_ZN3Log4nameB5cxx11Ev", "Log.name"),
            ("_ZN3LoglsEi", "Log.operator"),
            ("_ZN5store4save17h0123456789abcdefE", "store.save"),
            (
                "_ZN45_$LT$store..Log$u20$as$u20$std..io..Write$GT$5flush17h0123456789abcdefE",
                "store.Log.flush",
            ),
            ("_RNvCs1234_5store4save", "store.save"),
            ("_RINvCs1234_5store4saveyEB2_", "store.save"),
            ("_RNvMCs1234_5storeNtB2_3Log5flush", "store.Log.flush"),
        ] {
            assert_eq!(demangle(symbol).as_deref(), Some(name), "{symbol}");
        }
        for symbol in ["flushAppendOnlyFile", "i", "_ZN99", "_Reset"] {
            assert_eq!(demangle(symbol), None, "{symbol}");
        }
    }
}
