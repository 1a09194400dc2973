//! Builds Markdown from untrusted text. Such text cannot end its code block or become markup. Paths
//! of the test machine are shortened, and values that look like passwords are hidden.

use std::cmp::Reverse;
use std::path::Path;

use rashomon_checker::internal::common::sort;
use rashomon_checker::internal::common::text::{one_line, printable};

use super::Example;
use crate::document::escape::{code_span, escape_markdown};
use crate::document::markdown::to_markdown;
use crate::document::text::Text;
use crate::document::{Block, CodeKind};

/// Maximum number of lines in a code block.
const MAX_BLOCK_LINES: usize = 120;
/// Maximum number of characters in a line of a code block.
const MAX_LINE_CHARS: usize = 2_000;
/// Maximum number of characters in a log line, an operation or a description before it is shortened.
pub(super) const MAX_TEXT_CHARS: usize = 400;
/// Maximum number of characters in a block that is not folded.
const MAX_UNFOLDED_CHARS: usize = 1_000;
/// The directory under which each run keeps its nodes' data, in a subdirectory with a 16-digit name.
const DATA_ROOT: &str = "/run/rashomon/";
/// The endings of the names of settings, headers and flags whose values are hidden. An underscore
/// also stands for a hyphen.
const SECRET_NAMES: [&str; 15] = [
    "pass",
    "_pwd",
    "access_key",
    "api_key",
    "apikey",
    "authorization",
    "credentials",
    "masterauth",
    "passphrase",
    "passwd",
    "password",
    "private_key",
    "secret",
    "secret_key",
    "token",
];
/// The flags that take `USER:PASSWORD`.
const USER_FLAGS: [&str; 4] = [" -u ", " -u", " --user ", " --user="];
const HIDDEN: &str = "HIDDEN";

/// A Markdown document under construction.
pub(super) struct Page {
    blocks: Vec<Block>,
    /// Long paths and their replacements, longest first.
    short_names: Vec<(String, String)>,
}

impl Page {
    /// Starts a page about `store`, which is a store's name with its settings.
    pub(super) fn new(store: &str, example: Option<&Example<'_>>) -> Self {
        let in_store = store.split([':', ',', '=', '\'']).map(Path::new);
        let binaries = example.iter().flat_map(|it| &it.binaries).map(|it| &*it.path);
        let files = in_store.chain(binaries).filter(|path| path.is_absolute());
        let mut short_names: Vec<(String, String)> = files
            .filter_map(|path| Some((path.to_str()?.into(), path.file_name()?.to_str()?.into())))
            .collect();
        // The run may have moved since its commands were recorded.
        for path in example.iter().flat_map(|it| [&*it.results.run, it.directory.path()]) {
            let forms = [std::path::absolute(path).ok(), Some(path.to_owned())].into_iter();
            let long = forms.flatten().filter(|it| it.components().count() > 1);
            short_names.extend(long.map(|it| (format!("{}/", it.display()), String::new())));
        }
        sort::by(&mut short_names, |(long, _)| Reverse(long.len()));
        Page { blocks: Vec::new(), short_names }
    }

    pub(super) fn finish(self) -> String {
        to_markdown(&self.blocks)
    }

    /// Adds a heading with the untrusted `text`.
    pub(super) fn heading(&mut self, level: usize, text: &str) {
        self.blocks.push(Block::heading(level, Text::markdown(self.escape(text))));
    }

    /// Adds trusted Markdown after an empty line.
    pub(super) fn paragraph(&mut self, markdown: impl AsRef<str>) {
        self.blocks.push(Block::paragraph(Text::markdown(markdown.as_ref())));
    }

    /// Adds a line of trusted Markdown.
    pub(super) fn line(&mut self, markdown: impl AsRef<str>) {
        self.blocks.push(Block::line(Text::markdown(markdown.as_ref())));
    }

    /// Adds a code block with shortened paths and a limited size.
    pub(super) fn block(&mut self, language: &'static str, text: &str) {
        let text = self.shorten(text);
        let clip = |line: &str| match line.char_indices().nth(MAX_LINE_CHARS) {
            Some((end, _)) => format!("{}…", &line[..end]),
            None => line.to_owned(),
        };
        let mut lines: Vec<String> = text.lines().take(MAX_BLOCK_LINES).map(clip).collect();
        let omitted = text.lines().count() - lines.len();
        lines.extend((omitted > 0).then(|| format!("… and {omitted} more lines")));
        self.verbatim(language, &lines.join("\n"));
    }

    /// Adds a code block that is meant to be copied, so its paths and length are kept.
    pub(super) fn verbatim(&mut self, language: &'static str, text: &str) {
        self.fenced(language, &hide_secrets(&printable(text.trim_end())));
    }

    /// Calls `write`, which adds `text`. If that is long, it is folded under `summary`.
    pub(super) fn fold_if_long(
        &mut self,
        summary: &str,
        text: &str,
        write: impl FnOnce(&mut Self),
    ) {
        if text.chars().count() <= MAX_UNFOLDED_CHARS {
            return write(self);
        }
        let start = self.blocks.len();
        write(self);
        let folded = self.blocks.split_off(start);
        self.blocks.push(Block::fold(summary, folded));
    }

    /// Replaces the directories of the store's files in `command` with `/path/to`. Files that share
    /// a name, such as the binaries of an upgrade, keep their paths.
    pub(super) fn with_placeholder_paths(&self, command: &str) -> String {
        let names = &self.short_names;
        let is_unique = |(long, short): &&(String, String)| {
            !short.is_empty() && names.iter().all(|it| it.1 != *short || it.0 == *long)
        };
        names.iter().filter(is_unique).fold(command.to_owned(), |text, (long, short)| {
            [" ", "=", "'"].iter().fold(text, |text, before| {
                text.replace(&format!("{before}{long}"), &format!("{before}/path/to/{short}"))
            })
        })
    }

    /// Adds a known-issue entry. Only its settings are masked, because its patterns must match logs.
    pub(super) fn known_issue(&mut self, entry: &str) {
        let mask = |line: &str| match line.starts_with("settings = ") || line.starts_with("name = ")
        {
            true => hide_secrets(line),
            false => line.to_owned(),
        };
        let lines: Vec<String> = printable(entry.trim_end()).lines().map(mask).collect();
        self.fenced("toml", &lines.join("\n"));
    }

    fn fenced(&mut self, language: &'static str, text: &str) {
        self.blocks.push(Block::code(CodeKind::Source(language), text));
    }

    /// Returns untrusted `text` as one line of Markdown. Pairs of backticks, which Rashomon's own
    /// messages put around names, become code spans.
    pub(super) fn escape(&self, text: &str) -> String {
        let text = one_line(hide_secrets(&self.shorten(text)));
        let parts: Vec<&str> = text.split('`').collect();
        let is_paired = parts.len() % 2 == 1 && !text.contains("``");
        // An invisible word joiner keeps trackers from notifying users or linking issues.
        let plain =
            |text: &str| escape_markdown(text).replace('#', "#&#8288;").replace('@', "@&#8288;");
        if !is_paired {
            return plain(&text);
        }
        let part = |(index, part): (usize, &&str)| match index % 2 {
            0 => plain(part),
            _ => format!("`{part}`"),
        };
        parts.iter().enumerate().map(part).collect()
    }

    /// Returns untrusted `text` as a code span.
    pub(super) fn code(&self, text: &str) -> String {
        code_span(&one_line(hide_secrets(&self.shorten(text))))
    }

    fn shorten(&self, text: &str) -> String {
        let replace = |text: String, (long, short): &(String, String)| text.replace(long, short);
        let mut text = self.short_names.iter().fold(text.to_owned(), replace);
        let mut from = 0;
        while let Some(start) = text[from..].find(DATA_ROOT).map(|it| from + it) {
            from = start + DATA_ROOT.len();
            if text.get(from..from + 16).is_some_and(|it| u64::from_str_radix(it, 16).is_ok()) {
                text.replace_range(start..from + 16, "/data");
                from = start;
            }
        }
        text
    }
}

/// Replaces the middle of a long `line` with a remark. Passwords are hidden first, because the cut
/// could make them unrecognisable.
pub(super) fn abbreviate(line: &str) -> String {
    let chars: Vec<char> = hide_secrets(line).chars().collect();
    if chars.len() <= MAX_TEXT_CHARS {
        return line.to_owned();
    }
    let (head, rest) = chars.split_at(MAX_TEXT_CHARS / 2);
    let (omitted, tail) = rest.split_at(rest.len() - MAX_TEXT_CHARS / 3);
    let [head, tail] = [head, tail].map(String::from_iter);
    format!("{head} …({} characters)… {tail}", omitted.len())
}

/// Hides the passwords in URLs and after [`USER_FLAGS`], and the values of settings with one of [`SECRET_NAMES`].
pub(super) fn hide_secrets(text: &str) -> String {
    let lower = text.to_ascii_lowercase().replace('-', "_");
    let in_urls = lower.match_indices("://").filter_map(|(at, _)| {
        let authority = text[at + 3..].split(|it: char| it == '/' || it.is_whitespace()).next()?;
        let (user, password) = authority.rsplit_once('@')?.0.split_once(':')?;
        let start = at + 3 + user.len() + 1;
        Some(start..start + password.len())
    });
    let flags = USER_FLAGS.iter().flat_map(|flag| text.match_indices(flag));
    let in_logins = flags.filter_map(|(at, flag)| {
        let rest = text[at + flag.len()..].trim_start_matches(['"', '\'']);
        let login = rest.split(|it: char| it.is_whitespace() || "\"'".contains(it)).next()?;
        let (user, password) = login.split_once(':').filter(|it| !it.1.starts_with("//"))?;
        let start = text.len() - rest.len() + user.len() + 1;
        Some(start..start + password.len())
    });
    let names = SECRET_NAMES.iter().flat_map(|name| lower.match_indices(name));
    let in_settings = names.filter_map(|(at, name)| secret_value(text, at, name));
    let mut ranges: Vec<_> =
        in_urls.chain(in_logins).chain(in_settings).filter(|it| !it.is_empty()).collect();
    sort::by(&mut ranges, |range| range.start);
    let (mut hidden, mut end) = (String::new(), 0);
    for range in ranges {
        if range.start >= end {
            hidden.extend([&text[end..range.start], HIDDEN]);
        }
        end = end.max(range.end);
    }
    hidden + &text[end..]
}

/// Returns the position of the value after the `name` at `at`, if that is the name of a setting and
/// not a word in a sentence.
fn secret_value(text: &str, at: usize, name: &str) -> Option<std::ops::Range<usize>> {
    let rest = text[at + name.len()..].trim_start_matches(['"', '\'']);
    let word = text[..at].rsplit(char::is_whitespace).next().unwrap_or_default();
    let takes_argument = word.starts_with('-') || word.ends_with("require") || name == "masterauth";
    if name == "pass" && word.to_ascii_lowercase().ends_with("by") {
        return None;
    }
    // In `unexpected token: EOF`, the colon follows a word of a sentence.
    let before = text[..at].trim_end_matches(|it: char| it.is_alphanumeric() || "_-.".contains(it));
    let in_line = before.rsplit('\n').next().unwrap_or_default();
    let is_key =
        name != "token" || in_line.ends_with(['"', '\'']) || ["", "-"].contains(&in_line.trim());
    let separators: &[char] = if is_key { &['=', ':'] } else { &['='] };
    let value = match rest.trim_start_matches(' ').strip_prefix(separators) {
        Some(value) => value,
        None => rest.strip_prefix(' ').filter(|_| takes_argument)?,
    };
    let value = value.trim_start_matches(' ');
    let (value, ends): (_, &[char]) = match value.strip_prefix(['"', '\'']) {
        Some(quoted) => (quoted, &['"', '\'', '\n']),
        None if name == "authorization" => (value, &['"', '\'', '\n']),
        None => (value, &['"', '\'', '\n', ' ', ',', ';', '&']),
    };
    let start = text.len() - value.len();
    Some(start..start + value.find(ends).unwrap_or(value.len()))
}
