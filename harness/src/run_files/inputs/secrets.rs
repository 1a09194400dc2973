//! Guesses whether a file holds a secret, and so must stay out of a run's directory.

use std::ffi::OsStr;
use std::path::Path;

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
const SCRIPT_EXTENSIONS: [&str; 10] =
    ["bash", "go", "java", "js", "lua", "mjs", "pl", "py", "rb", "sh"];

/// Returns whether the file at `path`, which contains `bytes`, looks like a secret. The names of the
/// directories that it shares with `project` are ignored.
pub(crate) fn looks_secret(path: &Path, project: &Path, bytes: &[u8]) -> bool {
    let extension = path.extension().unwrap_or_default();
    let is_script = bytes.starts_with(b"#!") || SCRIPT_EXTENSIONS.iter().any(|it| extension == *it);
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
        || String::from_utf8_lossy(bytes).contains("PRIVATE KEY-----")
        || crate::run_files::redaction::has_secret(bytes)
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
