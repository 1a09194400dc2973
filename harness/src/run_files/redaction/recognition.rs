//! Recognises secrets by the names of their variables, and by their place in a URL or a header.

use std::path::Path;
use std::sync::LazyLock;

use base64::prelude::{BASE64_STANDARD, Engine};
use regex::Regex;

use super::secret::MIN_BYTES;

/// The endings of the last word of a password's name.
const PASSWORD_ENDINGS: [&str; 7] =
    ["apikey", "masterauth", "passphrase", "passwd", "password", "requirepass", "secret"];
/// The endings of the last word of other secrets' names.
const SECRET_ENDINGS: [&str; 8] = [
    "accesskey",
    "authorization",
    "credential",
    "credentials",
    "privatekey",
    "pwd",
    "secretkey",
    "token",
];
/// Like [`SECRET_ENDINGS`], but too common at the end of other words.
const SECRET_WORDS: [&str; 8] = ["auth", "cookie", "creds", "key", "pass", "pin", "pw", "salt"];
/// Words that may follow the name of a secret, as in `SECRET_KEY_BASE` or `JWT_SECRET_V2`.
const SECRET_QUALIFIERS: [&str; 7] = ["base", "dev", "prod", "production", "staging", "test", "v"];
/// The shell's variables for directories, whose names only look secret.
const DIRECTORY_VARIABLES: [&str; 2] = ["PWD", "OLDPWD"];
/// Words before `key` that make it a store's key, as in `sort_key`.
const KINDS_OF_KEY: [&str; 7] =
    ["cache", "hot", "idempotency", "partition", "per", "shard", "sort"];
/// Values that switch a feature such as `AUTH` on or off, or choose its method.
const SWITCH_VALUES: [&str; 17] = [
    "", "basic", "md5", "scram", "tls", "trust", "disabled", "enabled", "false", "no", "none",
    "off", "on", "optional", "required", "true", "yes",
];
/// The variables that describe the user's terminal, language and account, or how much to log.
const HARMLESS_VARIABLES: [&str; 10] = [
    "COLORTERM",
    "HOSTNAME",
    "LANG",
    "LANGUAGE",
    "LOGNAME",
    "NO_PROXY",
    "RUST_LOG",
    "TERM",
    "TZ",
    "USER",
];

/// Returns whether the variable, setting or header `name` sounds like a secret.
pub fn is_secret(name: &str, value: &str) -> bool {
    if is_switch(value) || DIRECTORY_VARIABLES.contains(&name) {
        return false;
    }
    let (before, word) = split_last_word(name);
    if word == "key" && KINDS_OF_KEY.contains(&&*split_last_word(before).1) {
        return false;
    }
    PASSWORD_ENDINGS.iter().chain(&SECRET_ENDINGS).any(|ending| word.ends_with(ending))
        || SECRET_WORDS.contains(&&*word)
        || SECRET_QUALIFIERS.contains(&&*word) && is_secret(before, value)
}

/// Returns whether the number `digits` of the setting `name` is a secret. In a test, a numeric key or
/// token is the store's.
pub(super) fn is_secret_number(name: &str, digits: &str) -> bool {
    is_secret(name, digits) && !matches!(&*split_last_word(name).1, "key" | "token")
}

/// Returns the last word of `name` in lower case, without a number, and the text before it.
fn split_last_word(name: &str) -> (&str, String) {
    let unnumbered = name.trim_end_matches(|last: char| !last.is_alphabetic());
    let word = unnumbered.rsplit(['_', '.', '-']).next().unwrap_or(unnumbered);
    (&unnumbered[..unnumbered.len() - word.len()], word.to_ascii_lowercase())
}

fn is_switch(value: &str) -> bool {
    SWITCH_VALUES.iter().any(|switch| value.eq_ignore_ascii_case(switch))
}

/// Returns whether a variable with an ordinary `name` is known to hold no secret.
pub(super) fn is_harmless(name: &str, value: &str) -> bool {
    HARMLESS_VARIABLES.iter().any(|harmless| name.eq_ignore_ascii_case(harmless))
        || name.starts_with("LC_")
        || is_switch(value)
        || is_path(value)
}

/// Returns whether `value` is a path or a list of paths. A token in base64 may start with a slash
/// too, so the first directory must exist.
fn is_path(value: &str) -> bool {
    let starts_at_directory = |entry: &str| {
        let start: Vec<_> = Path::new(entry).iter().take(2).collect();
        entry.starts_with('/') && std::path::PathBuf::from_iter(start).exists()
    };
    let is_relative = |entry: &str| ["./", "../", "~/"].iter().any(|dots| entry.starts_with(dots));
    let is_entry = |entry: &str| starts_at_directory(entry) || is_relative(entry);
    // A list may also have plain directories such as `bin`, but no token beside its paths.
    let is_directory = |entry: &str| {
        entry.len() < MIN_BYTES || entry.starts_with(['/', '.', '~']) || Path::new(entry).exists()
    };
    !value.contains("://") && value.split(':').any(is_entry) && value.split(':').all(is_directory)
}

/// Returns the passwords of the URLs and connection strings in `text`.
pub(super) fn passwords_in(text: &str) -> impl Iterator<Item = &str> {
    let in_parameters = text.split(['?', '&', ';', ' ', '\t', '\n']).filter_map(|parameter| {
        let (name, value) = parameter.split_once('=')?;
        (name != "key" && is_secret(name, value)).then(|| value.trim_matches(['"', '\'']))
    });
    let in_addresses = text.split_whitespace().filter_map(password_in_address);
    passwords_in_logins(text).chain(in_addresses).chain(in_parameters)
}

/// Returns the secrets that a program finds when it parses the secret `value` of `name`: the password of
/// a basic authorisation, the value of each cookie, and the secret fields of a JSON object.
pub(super) fn parsed_secrets(name: &str, value: &str) -> Vec<String> {
    let mut secrets = Vec::new();
    if let Ok(decoded) = BASE64_STANDARD.decode(value.trim_start_matches("Basic "))
        && let Ok(login) = String::from_utf8(decoded)
    {
        secrets.extend(login.split_once(':').map(|(_user, password)| password.to_owned()));
    }
    if name.to_ascii_lowercase().contains("cookie") {
        let cookies = value.split(';').filter_map(|cookie| cookie.split_once('='));
        secrets.extend(cookies.map(|(_name, value)| value.trim().to_owned()));
    }
    let mut pending = Vec::from_iter(serde_json::from_str(value));
    while let Some(json) = pending.pop() {
        let serde_json::Value::Object(fields) = json else { continue };
        for (name, field) in fields {
            match field {
                serde_json::Value::String(text) if is_secret(&name, &text) => secrets.push(text),
                other => pending.push(other),
            }
        }
    }
    secrets
}

/// Returns the credentials that the URLs and the `Authorization` headers in `text` spell out. Unlike
/// [`passwords_in`], this is precise enough for source code.
pub(crate) fn credentials_in(text: &str) -> impl Iterator<Item = &str> {
    static PARAMETER: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r#"[?&]([\w.-]+)=([^&#\s"'`\\]+)"#).expect("the pattern is valid")
    });
    static HEADER: LazyLock<Regex> = LazyLock::new(|| {
        let pattern = r#"(?i-u)authorization["':=, ]+(?:basic|bearer|token) +((?u)[^\s"'`\\]+)"#;
        Regex::new(pattern).expect("the pattern is valid")
    });
    let in_queries = PARAMETER.captures_iter(text).filter_map(|found| {
        let (_, [name, value]) = found.extract();
        (name != "key" && is_secret(name, value)).then_some(value)
    });
    let in_headers = HEADER.captures_iter(text).map(|found| found.extract::<1>().1[0]);
    passwords_in_logins(text).chain(in_queries).chain(in_headers).filter(|text| is_literal(text))
}

/// Returns the credentials that `command` gives to options such as `--password`, to variables such as
/// `API_TOKEN`, to the headers and the login of `curl`, to `redis-cli`, and in the fields of JSON.
pub(super) fn credentials_in_command(command: &str) -> impl Iterator<Item = &str> {
    const VALUE: &str = r#"([^\s"'`\\;&-][^\s"'`\\;&]*)"#;
    static OPTION: LazyLock<Regex> = LazyLock::new(|| {
        // Other names, such as `--tls-key`, often take a path.
        const SEPARATED: &str = "api[-_]key|master[-_]auth|pass[-_]phrase|require[-_]pass";
        let name = format!(r"[\w-]*(?i-u:{}|{SEPARATED}|token)", PASSWORD_ENDINGS.join("|"));
        let pattern = format!(r#"(?:(--{name}) +|({name})=)["']?{VALUE}"#);
        Regex::new(&pattern).expect("the pattern is valid")
    });
    static HEADER: LazyLock<Regex> = LazyLock::new(|| {
        let pattern = format!(r#"(?:-H|--header) *["']([\w-]+): *(?:[A-Za-z]+ +)?{VALUE}"#);
        Regex::new(&pattern).expect("the pattern is valid")
    });
    static LOGIN: LazyLock<Regex> = LazyLock::new(|| {
        // These short options mean other things to other programs.
        let same_command = r"(?:[^;|&\n]|&[^&\s])*?";
        let curl = format!(r#"\bcurl\b{same_command} (?:-u|--user)[ =]*["']?[^\s:]*:"#);
        let redis = format!(r#"\b(?:redis|valkey)-cli\b{same_command} (?:-a|--pass) +["']?"#);
        Regex::new(&format!("(?:{curl}|{redis}){VALUE}")).expect("the pattern is valid")
    });
    static FIELD: LazyLock<Regex> = LazyLock::new(|| {
        let name = format!(r"[\w-]*(?i-u:{}|api[-_]key|token)", PASSWORD_ENDINGS.join("|"));
        Regex::new(&format!(r#""({name})" *: *"([^"\\]+)""#)).expect("the pattern is valid")
    });
    let named = OPTION.captures_iter(command).chain(FIELD.captures_iter(command));
    let named = named.filter_map(|found| {
        let (_, [name, value]) = found.extract();
        // A cluster's token only names it.
        let name = name.to_ascii_lowercase().replace(['-', '_'], "");
        (!name.ends_with("clustertoken")).then_some(value)
    });
    let in_headers = HEADER.captures_iter(command).filter_map(|found| {
        let (_, [name, value]) = found.extract();
        is_secret(name, value).then_some(value)
    });
    let in_logins = LOGIN.captures_iter(command).map(|found| found.extract::<1>().1[0]);
    named.chain(in_headers).chain(in_logins).filter(|value| is_literal(value) && !is_path(value))
}

/// Returns whether `value` is spelt out, and is more than a switch. A placeholder or a shell's
/// variable stands for another text.
pub(super) fn is_literal(value: &str) -> bool {
    !is_switch(value)
        && !value.contains(['{', '}'])
        && !value.starts_with(['$', '<'])
        && value != "%s"
}

fn passwords_in_logins(text: &str) -> impl Iterator<Item = &str> {
    text.split("://").skip(1).filter_map(|rest| {
        let authority = rest.split(['/', ' ', '\t', '\n']).next()?;
        let (login, _host) = authority.rsplit_once('@')?;
        login.split_once(':').map(|(_user, password)| password)
    })
}

/// Returns the password in a `word` such as `app:password@tcp(db)/app`.
fn password_in_address(word: &str) -> Option<&str> {
    let (login, host) = word.rsplit_once('@').filter(|_| !word.contains("://"))?;
    let (before, password) = login.split_once(':')?;
    let user = before.rsplit(['=', '"', '\'']).next()?;
    // Lists of paths or peers, and images with a digest, have the same punctuation.
    (!user.contains(['/', '@'])
        && user != "mailto"
        && (!password.starts_with('/') || host.contains('('))
        && !host.starts_with("sha256:"))
    .then_some(password)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_common_names_of_secrets_are_recognised() {
        let secret = "SMTP_PWD DBPWD pwd DB_PW DB_PASS PASSWD KEY_PASSPHRASE AWS_CREDENTIALS \
                      COSMOS_PRIMARY_KEY JWT_SECRET_V2 NEO4J_AUTH ERLANG_COOKIE SESSION_SALT SECRETKEY SECRET_KEY_BASE DB_PASSWORD_PROD PASSWORD_2 db.password1";
        for name in secret.split(' ') {
            assert!(is_secret(name, "made-up"), "{name}");
        }
        for name in
            "SORT_KEY PWD OLDPWD BYPASS MONKEY AUTHOR AUTH_METHOD PASSWORD_FILE _1".split(' ')
        {
            assert!(!is_secret(name, "made-up"), "{name}");
        }
        assert!(!is_secret("DB_AUTH", "Enabled"));
    }

    #[test]
    fn passwords_are_found_in_addresses_and_not_in_similar_text() {
        for text in [
            "db://app:made-up@db/app",
            "app:made-up@tcp(db:3306)/app",
            "--dsn=app:made-up@db",
            "Uid=app;Pwd=made-up;",
            "db/?token=made-up",
        ] {
            assert_eq!(passwords_in(text).collect::<Vec<_>>(), ["made-up"], "{text}");
        }
        for text in
            ["redis:7.2.41@sha256:00ff", "1@a:9093,2@b:9093", "bin:/opt/node@18", "git@host:a/b"]
        {
            assert_eq!(passwords_in(text).next(), None, "{text}");
        }
    }

    #[test]
    fn only_credentials_that_source_code_spells_out_are_found() {
        for code in [
            "connect('db://app:made-up@db')",
            "get(\"/a?x=1&api_key=made-up\")",
            "{\"Authorization\": \"Bearer made-up\"}",
            "curl -H 'authorization: Basic made-up' db",
        ] {
            assert_eq!(credentials_in(code).collect::<Vec<_>>(), ["made-up"], "{code}");
        }
        let code = "f'db://{user}:{word}@db' \"db://app:$WORD@db\" connect(password=word) /a?key=x";
        assert_eq!(credentials_in(code).next(), None);
    }

    #[test]
    fn a_credential_in_a_command_is_found_inside_any_other_option() {
        for command in [
            "db --password made-up",
            "db --api-key=made-up",
            "db --master-auth made-up",
            "db --env PGPASSWORD=made-up",
            "db --set auth.password=made-up",
            "db --dsn 'password=made-up host=db'",
            "db --options=user=app,password=made-up",
            "curl -s -u app:made-up db",
            "redis-cli -h db -a made-up ping",
            r#"{"user": "app", "password": "made-up", "key": "x"}"#,
        ] {
            assert_eq!(Vec::from_iter(credentials_in_command(command)), ["made-up"], "{command}");
        }
        for command in [
            "db --initial-cluster-token first --tls-key node.key --password {password}",
            "curl db/?a=1&b=2 && docker run -u 1000:1000",
            "redis-cli save && cp -a dump.rdb saved",
            r#"{"initial-cluster-token": "first"}"#,
        ] {
            assert_eq!(credentials_in_command(command).next(), None, "{command}");
        }
        let twice = "curl -u app:first db && curl db/?a=1&b=2 -u app:second";
        assert_eq!(credentials_in_command(twice).collect::<Vec<_>>(), ["first", "second"]);
    }

    #[test]
    fn the_parts_of_a_structured_secret_are_secrets() {
        for (name, value) in [
            ("AUTHORIZATION", "Basic Ym9iOm1hZGUtdXA="),
            ("COOKIE", "session=made-up"),
            ("CREDENTIALS", r#"{"type": "account", "login": {"private_key": "made-up"}}"#),
        ] {
            assert_eq!(parsed_secrets(name, value), ["made-up"], "{name}");
        }
    }

    #[test]
    fn a_token_that_starts_with_a_slash_is_no_path() {
        assert!(is_harmless("A", "/tmp/not/there") && is_harmless("A", "bin:./lib"));
        assert!(!is_harmless("A", "/k3Jx/9w+Qz") && !is_harmless("A", "https://host/tmp"));
        assert!(!is_harmless("A", "k3Jx9wQz:/tmp/a"));
    }
}
