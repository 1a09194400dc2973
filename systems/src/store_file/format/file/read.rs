//! Reads and parses a store file.
//!
//! Every error names the file, the line where there is one, and what to write instead.

use std::path::Path;

use rashomon_checker::consistency::Clocks;
use rashomon_harness::internal::run_files::inputs::is_saved_copy;
use rashomon_harness::internal::run_files::redaction::credentials::withhold_from_file;
use rashomon_harness::internal::run_files::redaction::redact_output;
use rashomon_harness::internal::text::text_file;
use rashomon_harness::plan::WorkloadName;

use super::File;
use crate::store_file::format::environment;
use crate::store_file::format::settings::{self, CLOCKS_SETTING};
use crate::store_file::format::template::Template;
use crate::store_file::format::validation::place_of;

impl File {
    /// Reads a store file whose commands run in `directory`. `settings` override the values in its
    /// `[settings]` table. Returns it with its workloads of test commands.
    ///
    /// # Errors
    /// When the file cannot be read or is invalid.
    pub(crate) fn read(
        path: &Path,
        directory: &Path,
        settings: &[(String, String)],
    ) -> Result<(Self, Vec<WorkloadName>), String> {
        let name = path.display();
        let text = text_file::read(path).map_err(|error| {
            format!("cannot read {name}: {error}; `rashomon init store.toml` writes one")
        })?;
        if is_saved_copy(path) {
            // The copy has variables in place of the original's credentials.
            let original = directory.join(path.file_name().unwrap_or_default());
            withhold_from_file(&text_file::read(&original).unwrap_or_default());
        }
        let file = Self::of_text((path, &withhold_from_file(&text)), directory, settings);
        file.map_err(|FileError { line, message }| match line {
            Some(line) => format!("{name}, line {line}: {}", redact_output(&message)),
            None => format!("{name}: {}", redact_output(&message)),
        })
    }

    /// Like [`Self::read`], for a file at `path` that has the contents `text`.
    pub(crate) fn of_text(
        (path, text): (&Path, &str),
        directory: &Path,
        settings: &[(String, String)],
    ) -> Result<(Self, Vec<WorkloadName>), FileError> {
        let file =
            File { port_place: place_of("port", path, text), ..Self::parse(text, settings)? };
        file.check_files(path, text)?;
        let file = file.with_services(directory, settings, text)?;
        let workloads =
            file.command_workloads(directory).map_err(|mistake| mistake.locate(text))?;
        Ok((file, workloads))
    }

    pub(crate) fn parse(text: &str, settings: &[(String, String)]) -> Result<Self, FileError> {
        let file = Self::parse_values(text, settings)?;
        Ok(File { variations: file.read_variations(text, settings)?, ..file })
    }

    /// Like [`Self::parse`], but leaves `variations` empty.
    pub(crate) fn parse_values(
        text: &str,
        settings: &[(String, String)],
    ) -> Result<Self, FileError> {
        let (text, settings::Overrides { client, clocks, confine }) =
            settings::apply(text, settings)?;
        let mut file = environment::parse(&text)?;
        if let Some(client) = client {
            let client = environment::expand(client, &text).and_then(|it| Template::parse(&it));
            file.client = Some(client.map_err(|message| format!("client: {message}"))?);
        }
        file.confine = confine.or(file.confine);
        file.resolve_clocks(clocks, &text)?;
        file.faults.add_defaults();
        file.add_command_defaults(&text);
        file.resolve_tls(&text)?;
        file.topology = file.resolve_roles();
        file.check(&text)?;
        file.check_tables(&text)?;
        if let Some(errors) = file.definite_sql_errors.as_ref().filter(|_| file.sql.is_none()) {
            let message = "`definite_sql_errors` needs a URL, as in \
                           `sql = \"postgres://postgres@{address}/postgres\"`";
            return Err(FileError::at(errors.span().start, &text, message.to_owned()));
        }
        Ok(file)
    }

    /// For the implied store file `text`, whose `settings` are variables, lets the one called `clocks`
    /// state the clocks. It stays a variable if a Compose file uses it, or it has another meaning.
    pub(crate) fn take_clocks_from_variables(&mut self, settings: &[(String, String)], text: &str) {
        let Some((name, value)) = settings.iter().rfind(|(name, _)| name == CLOCKS_SETTING) else {
            return;
        };
        let is_used = self.project.as_ref().is_some_and(|project| project.uses_variable(name));
        if !is_used && self.resolve_clocks(Some(value), text).is_ok() {
            self.settings.remove(name);
        }
    }

    /// Gives the guarantees the clocks of the command line, if it has any, or else those of the file.
    fn resolve_clocks(&mut self, given: Option<&str>, text: &str) -> Result<(), FileError> {
        let of_suffix = self.guarantees.clocks;
        if let Some(written) = &self.clocks {
            let error = |why| FileError::at(written.span().start, text, format!("clocks: {why}"));
            self.guarantees.clocks = written.get_ref().parse().map_err(error)?;
            if ![Clocks::PERFECT, self.guarantees.clocks].contains(&of_suffix) {
                return Err(error("`guarantees` names other clocks; remove its `by …`".to_owned()));
            }
        }
        if let Some(given) = given {
            self.guarantees.clocks =
                given.parse().map_err(|why| format!("clocks={given}: {why}"))?;
        }
        self.states_clocks =
            given.is_some() || self.clocks.is_some() || of_suffix != Clocks::PERFECT;
        Ok(())
    }
}

/// An error in a store file, with its line if known.
#[derive(Debug)]
pub(crate) struct FileError {
    line: Option<usize>,
    pub(crate) message: String,
}

impl From<String> for FileError {
    fn from(message: String) -> Self {
        FileError { line: None, message }
    }
}

impl FileError {
    /// Creates an error with `message`, at the line of `text` that contains the byte `offset`.
    pub(crate) fn at(offset: usize, text: &str, message: String) -> Self {
        let line = text.bytes().take(offset).filter(|byte| *byte == b'\n').count() + 1;
        FileError { line: Some(line), message }
    }

    pub(crate) fn of(error: &toml::de::Error, text: &str) -> Self {
        let mut message = error.message().replace('\n', ", ");
        let key = message.strip_prefix("unknown field `").and_then(|rest| rest.split('`').next());
        let is_top_level = |key: &str| {
            let error = toml::from_str::<File>(&format!("{key} = 0")).err();
            error.is_none_or(|error| !error.message().starts_with("unknown field"))
        };
        let is_table =
            |key: &str| text.lines().any(|line| line.trim_start().starts_with(&format!("[{key}]")));
        let advice = match key {
            Some(key) if message.contains(&format!("`{key}s`")) => format!("; write `{key}s`"),
            Some(key) if is_top_level(key) => "; move it above the first `[table]`".to_owned(),
            Some(key) if is_table(key) => {
                format!("; declare a custom operation as `[operations.{key}]`")
            }
            _ => String::new(),
        };
        message += &advice;
        match error.span() {
            Some(span) => FileError::at(span.start, text, message),
            None => message.into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store_file::format::file::tests::file;
    use crate::store_file::format::ports::Ports;

    const STORE: &str = r#"
start = "./store {address}"
[settings]
stale = false
[read]
request = "GET /{key}?stale={stale}"
[write]
request = "PUT /{key}"
"#;

    #[test]
    fn a_store_supports_the_operations_in_its_file() {
        let store = file(STORE);
        assert_eq!(store.functions(), ["cas", "get", "read", "write"]);
        assert_eq!(store.port, Ports::Same(8080));
        assert!(store.guarantees.linearizable);
        let program = file("nodes = [\"localhost:7001\"]\nclient = \"./client {address}\"");
        assert!(program.functions().len() > 5, "{:?}", program.functions());
        assert!(program.nodes[0].socket.ip().is_loopback());
    }

    #[test]
    fn settings_replace_their_placeholders() {
        let parse = |name: &str, value: &str| File::parse(STORE, &[(name.into(), value.into())]);
        let target = |file: &File| {
            file.read_request().expect("the file has [read]").request.target.fill(|_| "x".into())
        };
        assert_eq!(target(&file(STORE)), "/x?stale=false");
        assert_eq!(target(&parse("stale", "true").expect("a setting")), "/x?stale=true");
        assert!(
            parse("client", "./client.py {address}")
                .expect("`client` is always a setting")
                .client
                .is_some()
        );
        let error = parse("stael", "true").unwrap_err();
        assert_eq!(
            error.message,
            "unknown setting \"stael\"; known: stale, client, clocks, confine"
        );
    }

    #[test]
    fn errors_include_the_line_number_and_a_fix() {
        let read = "[read]\nrequest = \"GET /{key}\"\n";
        for (text, line, words) in [
            ("start = 5", Some(1), "string"),
            ("\nstrat = \"./store\"", Some(2), "unknown field `strat`, expected one of"),
            ("port = 80\nstart = \"./store {adress}\"", Some(2), "{address}"),
            ("nodes = [\"127.0.0.1\"]", Some(1), "write 127.0.0.1:7001"),
            ("start = \"./store\"\n[read]\nrequest = \"/{key}\"", Some(3), "`GET /kv`"),
            (
                "start = \"./store\"\nfail = [\"never\"]",
                Some(2),
                "expected an HTTP status such as `409`",
            ),
            ("guarantees = \"speed\"", Some(1), "expected linearizable"),
            ("port = ", Some(1), ""),
            ("log_patterns = ['(']", Some(1), "is not a regular expression: unclosed group"),
            ("log_patterns = ['panic|']", Some(1), "matches an empty line"),
            ("expected_exits = [{ signal = 'ABORT' }]", Some(1), "SIGABRT"),
            ("expected_exits = [{ during = 'rain' }]", Some(1), "`full-disk`"),
            (&format!("start = 'x'\nexpected_exits = [{{}}]\n{read}"), None, "needs `status`"),
            (&format!("nodes = ['[::1]:1']\nlog_patterns = ['x']\n{read}"), None, "started by"),
            (
                &format!("nodes = [\"[::1]:1\"]\n{read}[faults]\nkill = \"x\""),
                None,
                "needs `start`",
            ),
            (&format!("start = \"x\"\n{read}[faults]\nlogs = \"x\""), None, "already running"),
            (
                &format!("nodes = [\"[::1]:1\"]\n{read}[faults]\ncut = \"{{to}}\""),
                Some(5),
                "{from}",
            ),
            ("start = 'x'\n[admin]\n'a b' = [{ run = 'x' }]", None, "lower-case letters"),
            ("start = 'x'\n[admin]\na = [{ run = 'x', for = 'all' }]", None, "remove `for`"),
            ("start = 'x'\n[admin]\na = [{}]", None, "exactly one of"),
            (read, None, "the command that starts a node"),
            (&format!("start = \"./store\"\nnodes = [\"[::1]:1\"]\n{read}"), None, "exclusive"),
            (&format!("start = \"./store\"\nsetup = [{{}}]\n{read}"), None, "exactly one of"),
            (
                &format!("start = \"x\"\nretries_safe = true\n{read}[add]\nrequest = \"PUT /\""),
                None,
                "{id}",
            ),
            (
                &format!("start = \"x\"\n{read}[cas]\nrequest = \"PUT /{{key}}?cas={{version}}\""),
                None,
                "version = \"/version\"",
            ),
        ] {
            let error = File::parse(text, &[]).expect_err(text);
            assert_eq!(error.line, line, "{text}\n{error:?}");
            assert!(error.message.contains(words), "{text}\n{error:?}");
        }
    }
}
