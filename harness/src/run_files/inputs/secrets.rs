//! Recognises the files that must stay out of a run's directory, and finds the secrets that the user's
//! programs may print.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rashomon_checker::internal::history::read::decode::to_text_lossy;

use super::Inputs;
use super::project::has_source_extension;
use super::saving::{Selection, is_withheld, read_small, read_without_credentials};
use crate::run_files::redaction::files::is_secret_file;
use crate::run_files::redaction::recognition::{credentials_in, is_secret};
use crate::run_files::redaction::secret::Secret;
use crate::run_files::redaction::{has_secret, register_unless_public};

/// Parts of a name that mark any file as secret.
const SECRET_PARTS: [&str; 8] =
    ["api-key", "api_key", "apikey", "credential", "creds", "passphrase", "passw", "secret"];
/// Parts of a name that mark a file as secret, unless it is a script such as `token_bucket.py`.
const DATA_PARTS: [&str; 11] = [
    "cookie",
    "ecdsa",
    "ed25519",
    "jks",
    "key",
    "kubeconfig",
    "netrc",
    "p12",
    "pfx",
    "pgpass",
    "token",
];
/// Like [`DATA_PARTS`], but too common inside other words.
const DATA_WORDS: [&str; 4] = ["env", "pass", "pwd", "rsa"];
/// Ordinary words that contain one of [`DATA_PARTS`].
const HARMLESS_PARTS: [&str; 7] =
    ["key-value", "key_value", "keydb", "keyspace", "keyvalue", "tokenizer", "valkey"];
/// Directories whose files are secret, even if the project is inside them.
const SECRET_DIRECTORIES: [&str; 4] = [".aws", ".gnupg", ".kube", ".ssh"];
const PRIVATE_KEY_MARK: &str = "PRIVATE KEY-----";

impl Inputs {
    /// Hides the values of the inherited variables, and the secrets in the project's environment files
    /// and in the files that are withheld. What the saved files spell out stays visible.
    ///
    /// # Errors
    /// When the values are too long to search for.
    pub fn hide_secrets(&self) -> Result<(), String> {
        if *self == Inputs::default() {
            return Ok(());
        }
        let in_variable = |(name, value): (std::ffi::OsString, std::ffi::OsString)| {
            Secret::in_variable(&name.to_string_lossy(), &value.to_string_lossy())
        };
        let mut secrets: Vec<Secret> = std::env::vars_os().flat_map(in_variable).collect();
        for file in self.project_files().environment_files {
            secrets.extend(in_environment_file(&read_text(&file)));
        }
        let Selection { programs, mut contents, .. } = Selection::of(self);
        for program in programs.iter().filter(|program| program.is_secret) {
            secrets.extend(in_withheld_file(&program.path));
        }
        let is_store_file = self.project.is_some();
        for file in &self.files {
            if !is_withheld(file, self) {
                contents.extend(read_without_credentials(file, is_store_file));
            } else if !is_store_file {
                secrets.extend(in_withheld_file(file));
            }
        }
        let mut public: Vec<String> =
            contents.iter().map(|bytes| String::from_utf8_lossy(bytes).into_owned()).collect();
        public.push(self.project_directory().display().to_string());
        public.extend(self.commands.iter().cloned());
        register_unless_public(&secrets, &public.join("\n"))
    }
}

fn read_text(path: &Path) -> String {
    to_text_lossy(&read_small(path).unwrap_or_default())
}

/// Returns the secrets in the variables that `text` sets, as a shell and as Docker would read them.
fn in_environment_file(text: &str) -> Vec<Secret> {
    let mut secrets = Vec::new();
    for line in text.lines().map(str::trim).filter(|line| !line.starts_with('#')) {
        // A line without a name continues a value.
        let (name, value) = line.split_once('=').unwrap_or((".env", line));
        let name = name.split_whitespace().last().unwrap_or_default();
        let first_word = shlex::split(value).into_iter().flatten().take(1);
        for value in first_word.chain([value.trim_matches([' ', '"', '\'']).to_owned()]) {
            secrets.extend(Secret::in_variable(name, &value));
        }
    }
    secrets
}

/// Returns the secrets in a file that is not saved because it may have some.
fn in_withheld_file(path: &Path) -> Vec<Secret> {
    let (text, name) = (read_text(path), path.file_name().unwrap_or_default().to_string_lossy());
    let mut secrets: Vec<Secret> = credentials_in(&text).flat_map(Secret::password).collect();
    if is_script(path, text.as_bytes()) {
        return secrets;
    }
    if text.split_whitespace().count() == 1 || text.contains(PRIVATE_KEY_MARK) {
        secrets.push(Secret::named(&name, &text));
    }
    for (key, value) in text.lines().filter_map(|line| line.trim().split_once(['=', ':', ' '])) {
        let [key, value] =
            [key, value].map(|word| word.trim_matches([' ', '=', '"', '\'', ',', '{', '}']));
        secrets.extend(is_secret(key, value).then(|| Secret::named(&name, value)));
    }
    if is_secret_file(path) {
        secrets.extend(in_environment_file(&text));
    }
    secrets
}

/// Returns whether other users cannot read the file at `path`. The modes of `project` and of the
/// directories above it do not count, as a home directory is often closed.
pub(crate) fn is_private(path: &Path, project: &Path) -> bool {
    let lacks = |path: &Path, bit| fs::metadata(path).is_ok_and(|found| found.mode() & bit == 0);
    let is_below_project =
        |directory: &&Path| directory.starts_with(project) && *directory != project;
    let mut directories = path.ancestors().skip(1).take_while(is_below_project);
    lacks(path, 0o004) || directories.any(|directory| lacks(directory, 0o001))
}

pub(super) fn is_script(path: &Path, bytes: &[u8]) -> bool {
    bytes.starts_with(b"#!") || has_source_extension(path)
}

/// Returns whether the file at `path`, which contains `bytes`, looks like a secret. The names of the
/// directories that it shares with `project` are ignored.
pub(crate) fn looks_secret(path: &Path, project: &Path, bytes: &[u8]) -> bool {
    let (is_script, text) = (is_script(path, bytes), String::from_utf8_lossy(bytes));
    let shared = path.iter().zip(project).take_while(|(a, b)| a == b).count();
    let lower = |name: &OsStr| name.to_string_lossy().to_ascii_lowercase();
    let name = Path::new(path.file_name().unwrap_or_default());
    // Outside the project, directories such as `.local` and `keydata` say little about a file.
    let own = path.strip_prefix(project).unwrap_or(name);
    lower(name.as_os_str()).starts_with('.')
        || path
            .iter()
            .skip(shared)
            .any(|name| SECRET_PARTS.iter().any(|it| lower(name).contains(it)))
        || !is_script && own.iter().map(lower).any(names_secret_data)
        || path.iter().any(|part| SECRET_DIRECTORIES.iter().any(|it| part == *it))
        || text.contains(PRIVATE_KEY_MARK)
        || spells_out_credential(&text)
        || has_secret(bytes)
}

/// Returns whether a URL or a header in `text` has a credential. One that is also a name, as in
/// `postgres://postgres:postgres@db`, is a well-known default.
fn spells_out_credential(text: &str) -> bool {
    let is_name = |word: &str| text.contains(&format!("{word}:{word}@"));
    credentials_in(text).any(|credential| !is_name(credential))
}

fn names_secret_data(name: String) -> bool {
    let name = HARMLESS_PARTS.iter().fold(name, |name, part| name.replace(part, "-"));
    name.starts_with('.') && name.contains(char::is_alphanumeric)
        || DATA_PARTS.iter().any(|it| name.contains(it))
        || name.split(|it: char| !it.is_ascii_alphanumeric()).any(|it| DATA_WORDS.contains(&it))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_recognised_by_their_path_below_the_project() {
        let secret = "passwords.txt tokens.json apikey.txt keyfile .erlang.cookie .my.cnf .env.sh \
                      sec/secrets/db secrets.sh secrets/load.py keys/n1 id_rsa prod.env Valkey.KEY \
                      .docker/config.json /srv/credentials/db /home/a/.ssh/run.sh";
        let harmless = "tokenizer.py token_bucket.py keys/range.py valkey.conf keyspace.cql seed.db \
                        universal.conf .venv/bin/run.py ../shared/a.conf /srv/.secret-store/a.conf \
                        /home/a/.local/a.conf";
        let project = Path::new("/srv/.secret-store/tokens");
        for (names, expected) in [(secret, true), (harmless, false)] {
            for name in names.split(' ') {
                assert_eq!(looks_secret(&project.join(name), project, b""), expected, "{name}");
            }
        }
    }
}
