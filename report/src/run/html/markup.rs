//! Prepares values for a page: JSON for its scripts, and labels of limited length.

use serde::Serialize;

/// Serialises `value` as JSON that is safe inside a `<script>` element. Every `<` is escaped, so
/// that a string containing `</script>` cannot close the element.
pub(crate) fn script_safe_json<T: Serialize>(value: &T) -> String {
    let json = serde_json::to_string(value).expect("keys are strings");
    json.replace('<', "\\u003c")
}

#[cfg(test)]
mod tests {
    use rashomon_checker::internal::common::text::truncate_with_ellipsis;

    use super::*;

    #[test]
    fn json_is_safe_in_a_script_element_and_round_trips() {
        let hostile = ["</script>", "<!--", "]]>", "\u{2028}", "\"\\"];
        let json = script_safe_json(&hostile);
        assert!(!json.contains('<'), "{json}");
        assert_eq!(serde_json::from_str::<Vec<String>>(&json).unwrap(), hostile);
    }

    #[test]
    fn truncation_counts_characters_not_bytes() {
        assert_eq!(truncate_with_ellipsis("größer", 6), "größer");
        assert_eq!(truncate_with_ellipsis("größer", 4), "grö…");
        assert_eq!(truncate_with_ellipsis("", 4), "");
    }
}
