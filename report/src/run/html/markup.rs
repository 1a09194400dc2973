//! Prepares values for a page: JSON for its scripts, and coordinates for its drawings.

use maud::{Html, html};
use serde::Serialize;

/// Formats a coordinate in pixels.
pub(crate) fn pixels(coordinate: f64) -> String {
    format!("{coordinate:.1}")
}

/// Formats a `share` of a drawing's width, from 0 to 1, as a percentage.
pub(crate) fn percentage(share: f64) -> String {
    format!("{:.2}%", 100.0 * share.clamp(0.0, 1.0))
}

/// Writes `value` as the data block `id`, which browsers never execute.
pub(crate) fn json_block(id: &str, value: &impl Serialize) -> Html {
    html! { script type="application/json" id=(id) { (Html::from_already_escaped(script_safe_json(value))) } }
}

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
