//! The scripts and style sheets that are embedded in pages.
//!
//! The sources are plain ES modules. They are bundled into one script, because a page opened from
//! disk cannot import other files. Bundling only removes `import` lines and the `export` keyword.
//! This is correct if each import is by name, on one line and from an earlier module, and no two
//! modules declare the same top-level name. The tests enforce these rules.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use sha2::{Digest, Sha256};

/// JavaScript modules of a run's report, in dependency order.
const REPORT_MODULES: &[(&str, &str)] = &[
    ("format.js", include_str!("assets/format.js")),
    ("dom.js", include_str!("assets/dom.js")),
    ("decode.js", include_str!("assets/decode.js")),
    ("order.js", include_str!("assets/order.js")),
    ("lanes.js", include_str!("assets/lanes.js")),
    ("view.js", include_str!("assets/view.js")),
    ("link.js", include_str!("assets/link.js")),
    ("palette.js", include_str!("assets/palette.js")),
    ("layout.js", include_str!("assets/layout.js")),
    ("ink.js", include_str!("assets/ink.js")),
    ("lod.js", include_str!("assets/lod.js")),
    ("bars.js", include_str!("assets/bars.js")),
    ("charts.js", include_str!("assets/charts.js")),
    ("cluster.js", include_str!("assets/cluster.js")),
    ("filter.js", include_str!("assets/filter.js")),
    ("paint.js", include_str!("assets/paint.js")),
    ("overview.js", include_str!("assets/overview.js")),
    ("inspector.js", include_str!("assets/inspector.js")),
    ("screen.js", include_str!("assets/screen.js")),
    ("gestures.js", include_str!("assets/gestures.js")),
    ("state.js", include_str!("assets/state.js")),
    ("story.js", include_str!("assets/story.js")),
    ("controls.js", include_str!("assets/controls.js")),
    ("timeline.js", include_str!("assets/timeline.js")),
    ("folds.js", include_str!("assets/folds.js")),
    ("steps.js", include_str!("assets/steps.js")),
    ("logs.js", include_str!("assets/logs.js")),
    ("main.js", include_str!("assets/main.js")),
];

/// JavaScript modules of the index page, in dependency order.
const INDEX_PAGE_MODULES: &[(&str, &str)] = &[
    ("format.js", include_str!("assets/format.js")),
    ("dom.js", include_str!("assets/dom.js")),
    ("heat.js", include_str!("assets/heat.js")),
    ("pair.js", include_str!("assets/pair.js")),
    ("rows.js", include_str!("assets/rows.js")),
    ("trend.js", include_str!("assets/trend.js")),
    ("home.js", include_str!("assets/home.js")),
];

/// JavaScript modules of the page of a campaign or hunt, in dependency order.
const SUMMARY_MODULES: &[(&str, &str)] = &[
    ("format.js", include_str!("assets/format.js")),
    ("dom.js", include_str!("assets/dom.js")),
    ("heat.js", include_str!("assets/heat.js")),
    ("chosen.js", include_str!("assets/chosen.js")),
    ("reload.js", include_str!("assets/reload.js")),
    ("summary.js", include_str!("assets/summary.js")),
];

/// The style sheet of the grid of seeds.
const HEAT_STYLE: &str = include_str!("assets/heat.css");

/// The report's style sheet.
pub(crate) const STYLE: &str = include_str!("assets/report.css");

/// Returns the report's bundled script.
pub(crate) fn report_script() -> String {
    bundle_modules(REPORT_MODULES)
}

/// Returns the index page's bundled script.
pub(crate) fn index_page_script() -> String {
    bundle_modules(INDEX_PAGE_MODULES)
}

/// Returns the index page's style sheet, which extends the report's.
pub(crate) fn index_page_style() -> String {
    [STYLE, HEAT_STYLE, include_str!("assets/home.css")].concat()
}

/// Returns the bundled script of the page of a campaign or hunt.
pub(crate) fn summary_script() -> String {
    bundle_modules(SUMMARY_MODULES)
}

/// Returns the style sheet of the page of a campaign or hunt, which extends the report's.
pub(crate) fn summary_style() -> String {
    [STYLE, HEAT_STYLE, include_str!("assets/summary.css")].concat()
}

/// Bundles `modules`, dropping indentation and comment lines to keep pages small.
fn bundle_modules(modules: &[(&str, &str)]) -> String {
    let mut script = String::new();
    for line in modules.iter().flat_map(|(_, source)| source.lines().map(str::trim_start)) {
        if !line.starts_with("import ") && !line.starts_with("//") {
            script.push_str(line.strip_prefix("export ").unwrap_or(line));
            script.push('\n');
        }
    }
    script
}

/// Returns a Content Security Policy that allows only `script` and `style`, and no network access.
pub(crate) fn content_security_policy(script: &str, style: &str) -> String {
    let hash = |source: &str| STANDARD.encode(Sha256::digest(source));
    format!(
        "default-src 'none'; script-src 'sha256-{}'; style-src 'sha256-{}'; img-src data:; \
         base-uri 'none'; form-action 'none'",
        hash(script),
        hash(style),
    )
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};
    use std::path::Path;
    use std::process::Command;

    use super::*;

    /// Returns a module's top-level names, each with whether it is exported.
    fn top_level_names(source: &str) -> BTreeMap<&str, bool> {
        let mut names = BTreeMap::new();
        for line in source.lines() {
            let (exported, line) = match line.strip_prefix("export ") {
                Some(rest) => (true, rest),
                None => (false, line),
            };
            let keywords = ["async function ", "function ", "const ", "let ", "class "];
            if let Some(rest) = keywords.iter().find_map(|word| line.strip_prefix(word)) {
                let end = rest.find(|c: char| !c.is_alphanumeric() && c != '_' && c != '$');
                names.insert(&rest[..end.unwrap_or(rest.len())], exported);
            } else {
                assert!(!exported, "only declarations are exported: {line}");
            }
        }
        names
    }

    #[test]
    fn modules_can_be_bundled() {
        [REPORT_MODULES, INDEX_PAGE_MODULES, SUMMARY_MODULES]
            .into_iter()
            .for_each(assert_can_be_bundled);
    }

    fn assert_can_be_bundled(modules: &'static [(&str, &str)]) {
        let mut before: BTreeMap<&str, BTreeMap<&str, bool>> = BTreeMap::new();
        let mut all = BTreeSet::new();
        for (file, source) in modules {
            assert!(source.starts_with("// "), "{file} has no header comment");
            assert!(source.lines().count() <= 200, "{file} is too long");
            for line in source.lines().filter(|line| line.starts_with("import")) {
                let parts =
                    line.strip_prefix("import { ").and_then(|rest| rest.split_once(" } from \"./"));
                let (names, from) = parts.unwrap_or_else(|| panic!("{file}: {line}"));
                let from = from.strip_suffix("\";").unwrap_or_else(|| panic!("{file}: {line}"));
                let exports =
                    before.get(from).unwrap_or_else(|| panic!("{file}: {from} comes later"));
                for name in names.split(", ") {
                    assert_eq!(exports.get(name), Some(&true), "{file}: {from} exports no {name}");
                }
            }
            let names = top_level_names(source);
            for name in names.keys() {
                assert!(all.insert(*name), "{file}: {name} is declared in another module too");
            }
            before.insert(file, names);
        }
    }

    #[test]
    fn bundles_are_complete_small_and_safe_to_inline() {
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/run/html/assets");
        let files = std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().file_name());
        let files: BTreeSet<_> = files
            .filter_map(|name| name.into_string().ok())
            .filter(|name| name.ends_with(".js"))
            .collect();
        let listed = REPORT_MODULES.iter().chain(INDEX_PAGE_MODULES).chain(SUMMARY_MODULES);
        let listed: BTreeSet<_> = listed.map(|(file, _)| (*file).to_owned()).collect();
        assert_eq!(files, listed);
        for (script, style) in [
            (report_script(), STYLE.to_owned()),
            (index_page_script(), index_page_style()),
            (summary_script(), summary_style()),
        ] {
            assert!(script.len() + style.len() <= 109_000, "{}", script.len() + style.len());
            for source in [&script, &style] {
                assert!(!source.contains("</") && !source.contains("<!--"));
            }
            assert!(!script.contains("\nimport ") && !script.contains("\nexport "));
        }
    }

    #[test]
    fn content_security_policy_allows_sources_by_hash() {
        let policy = content_security_policy("", "a");
        assert!(policy.starts_with("default-src 'none'; "), "{policy}");
        // The well-known SHA-256 digests of the empty string and of `a`.
        assert!(
            policy.contains("script-src 'sha256-47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU='")
        );
        assert!(policy.contains("style-src 'sha256-ypeBEsobvcr6wjGzmiPcTaeG7/gUfE5yuYB3ha/uSLs='"));
        assert!(!policy.contains("unsafe") && !policy.contains("connect-src"), "{policy}");
    }

    /// Parses the colours in a `:root` block, as linear RGB.
    fn parse_colours(block: &str) -> BTreeMap<&str, [f64; 3]> {
        let declared =
            block.lines().filter_map(|line| line.trim().strip_prefix("--")?.split_once(": #"));
        let channel = |hex: &str, index: usize| {
            let value = u8::from_str_radix(&hex[2 * index..2 * index + 2], 16).unwrap();
            let share = f64::from(value) / 255.0;
            if share <= 0.04045 { share / 12.92 } else { ((share + 0.055) / 1.055).powf(2.4) }
        };
        declared.map(|(name, hex)| (name, [0, 1, 2].map(|index| channel(hex, index)))).collect()
    }

    /// WCAG 2.2, criterion 1.4.3, requires a contrast ratio of at least 4.5:1 for text.
    #[test]
    fn text_has_enough_contrast_in_both_colour_schemes() {
        let luminance =
            |[red, green, blue]: [f64; 3]| 0.2126 * red + 0.7152 * green + 0.0722 * blue;
        let blocks: Vec<&str> = STYLE.split(":root {").skip(1).take(2).collect();
        for block in blocks {
            let colours = parse_colours(block.split('}').next().unwrap());
            let pairs = [
                ("ink", "paper"),
                ("ink", "panel"),
                ("ink", "culprit-pale"),
                ("ink", "ok-pale"),
                ("ink", "info-pale"),
                ("muted", "paper"),
                ("muted", "panel"),
                ("ok", "paper"),
                ("culprit", "paper"),
                ("culprit", "panel"),
                ("info", "paper"),
                ("ok-ink", "ok"),
                ("info-ink", "info"),
                ("culprit-ink", "culprit"),
            ];
            for (foreground, background) in pairs {
                let [a, b] = [foreground, background].map(|name| luminance(colours[name]) + 0.05);
                let contrast = (a / b).max(b / a);
                assert!(contrast >= 4.5, "{foreground} on {background}: {contrast:.2}");
            }
        }
    }

    /// Runs the JavaScript unit tests with Node.js.
    #[test]
    fn javascript_unit_tests_pass() {
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/run/html/assets/tests");
        let files = std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
        let files: Vec<_> = files.collect();
        assert!(!files.is_empty());
        if !rashomon_prerequisite::has(&[rashomon_prerequisite::Need::Script(
            "node -e 'require(`node:test`)'",
        )]) {
            return;
        }
        let output = Command::new("node").arg("--test").args(&files).output().unwrap();
        let [stdout, stderr] =
            [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
        assert!(output.status.success(), "{stdout}{stderr}");
    }
}
