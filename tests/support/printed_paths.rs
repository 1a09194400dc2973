//! Checks, after every command of the tests, that the files which it names exist, and that the
//! local links of its pages resolve.

use std::fs;
use std::path::Path;

use super::CommandOutput;

/// The endings of the files that commands write and then name.
const WRITTEN_FILES: [&str; 4] = [".html", "/finding.md", "/known-issues.toml", "/scenario.toml"];

/// The notes with which a command says that a page's links may be dead.
const LINK_WARNINGS: [&str; 2] = ["work only from their own directory", "cannot rebuild"];

/// Panics if the `output` of a command that ran in `directory` names a result that does not exist.
pub(super) fn assert_all_exist(directory: &Path, output: &CommandOutput) {
    let CommandOutput { stdout, stderr, .. } = output;
    if stderr.contains("the earlier runs that passed were deleted") {
        return;
    }
    for line in stdout.lines().map(str::trim) {
        // A path may contain spaces, so it is the whole rest of its line.
        let after = |label: &str| line.rsplit_once(label).map(|(_, path)| path.trim());
        let labelled =
            ["report  ", "; see ", " are in ", " --scenario "].into_iter().find_map(after);
        let is_written = |path: &&str| {
            let is_minimised = path.contains("minimised/") && path.ends_with(".toml");
            is_minimised || WRITTEN_FILES.iter().any(|ending| path.ends_with(ending))
        };
        // Control characters are printed as escapes.
        let Some(printed) = labelled.filter(is_written).filter(|path| !path.contains('\\')) else {
            continue;
        };
        let path = directory.join(printed);
        assert!(path.is_file(), "the command names {printed}, which does not exist:\n{stdout}");
        if printed.ends_with(".html") && !LINK_WARNINGS.iter().any(|note| stderr.contains(note)) {
            assert_links_resolve(&path);
        }
    }
}

fn assert_links_resolve(page: &Path) {
    let html = String::from_utf8_lossy(&fs::read(page).unwrap()).into_owned();
    let markup = html.split("<script").next().unwrap();
    for link in markup.split(" href=\"").skip(1).map(|rest| rest.split('"').next().unwrap()) {
        let (file, fragment) = link.split_once('#').unwrap_or((link, ""));
        let resolves = match file {
            _ if link.starts_with("data:") || link.contains("://") => true,
            // A fragment with a value is an input of the page's script.
            "" => fragment.contains('=') || markup.contains(&format!("id=\"{fragment}\"")),
            _ => page
                .with_file_name("")
                .join(&*percent_encoding::percent_decode_str(file).decode_utf8_lossy())
                .exists(),
        };
        assert!(resolves, "{} has the dead link {link}", page.display());
    }
}
