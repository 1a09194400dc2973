//! The table `[tls]` of a store file, and the certificates of one run.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rashomon_harness::internal::client::Endpoint;
use rashomon_harness::internal::operation::error_code::ErrorCode;
use serde::Deserialize;
use toml::de::DeTable;

use crate::client::tls::{Authority, Connector, Credentials};
use crate::store_file::format::environment::visit_strings;
use crate::store_file::format::file::{File, FileError};
use crate::store_file::format::template::{MemberScope, Template, node_placeholder_value};

/// Each placeholder, and the name of its file if Rashomon issues the certificates.
const FILES: [(&str, &str); 5] = [
    ("tls_ca", "ca.pem"),
    ("tls_certificate", "node.pem"),
    ("tls_key", "node.key"),
    ("tls_client_certificate", "client.pem"),
    ("tls_client_key", "client.key"),
];
/// The common name in the client certificate that Rashomon issues.
const CLIENT_NAME: &str = "rashomon";
/// Maximum size of a file of certificates or keys, in bytes.
const MAX_FILE_BYTES: u64 = 16 << 20;

/// The table `[tls]`. Its files are in PEM format, and relative to the store file.
#[derive(Clone, Debug, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "Tls"))]
#[serde(deny_unknown_fields)]
pub(crate) struct TlsSettings {
    /// The certificates to trust, available as `{tls_ca}`. Default: those that this machine trusts.
    ca: Option<PathBuf>,
    /// The client's certificate, followed by any intermediate ones. Available as
    /// `{tls_client_certificate}`. Requires `key`.
    certificate: Option<PathBuf>,
    /// The client's unencrypted private key, available as `{tls_client_key}`. Requires
    /// `certificate`.
    key: Option<PathBuf>,
    /// The name for which a node's certificate must be valid. Default: the host name in `nodes` or
    /// the name of the Compose service, or else the node's IP address.
    server_name: Option<Template<MemberScope>>,
    /// Whether any certificate is accepted from the nodes. Default: false.
    #[serde(default)]
    insecure: bool,
    /// Whether each run creates a CA, and certificates for the clients and for the nodes that it
    /// starts. A node's own are `{tls_certificate}` and `{tls_key}`. Default: false.
    #[serde(default)]
    issue: bool,
}

impl TlsSettings {
    /// Returns the user's files.
    pub(crate) fn files(&self) -> impl Iterator<Item = &PathBuf> {
        [&self.ca, &self.certificate, &self.key].into_iter().flatten()
    }

    /// Returns the value of the placeholder `name`, if it has one, for the node whose scratch
    /// directory is `scratch`.
    pub(crate) fn placeholder(&self, name: &str, scratch: &Path) -> Option<PathBuf> {
        let (_, file) = FILES.iter().find(|it| it.0 == name)?;
        match name {
            _ if self.issue => Some(scratch.join("tls").join(file)),
            "tls_ca" => self.ca.clone(),
            "tls_client_certificate" => self.certificate.clone(),
            "tls_client_key" => self.key.clone(),
            _ => None,
        }
    }

    /// Reads the user's files from `directory`. An error has the key that is at fault.
    fn load(&self, directory: &Path) -> Result<Credentials, (&'static str, String)> {
        let read = |key, path: &Option<PathBuf>| {
            let Some(path) = path else { return Ok(None) };
            let file = directory.join(path);
            let bytes =
                file.metadata().and_then(|it| match it.is_file() && it.len() <= MAX_FILE_BYTES {
                    true => std::fs::read(&file),
                    false => Err(std::io::Error::other("not a regular file of at most 16 MiB")),
                });
            let remedy = "give the path of a PEM file, relative to the store file";
            let failed = |error| (key, format!("names {}: {error}; {remedy}", path.display()));
            bytes.map(Some).map_err(failed)
        };
        let load = || {
            let identity = read("certificate", &self.certificate)?.zip(read("key", &self.key)?);
            Credentials::new(
                read("ca", &self.ca)?.as_deref(),
                identity.map(Into::into),
                self.insecure,
            )
        };
        load().map_err(|(key, why)| (key, format!("`{key}` in `[tls]` {why}")))
    }
}

/// Returns the error `message` at `key` of the table `[tls]` in `text`, or else at the table, or
/// else at `nodes`.
fn error_at(key: &str, text: &str, message: String) -> FileError {
    let document = DeTable::parse(text).ok();
    let top = |key| document.as_ref()?.get_ref().get(key);
    match top("tls").map(|it| it.get_ref().get(key).unwrap_or(it)).or(top("nodes")) {
        Some(value) => FileError::at(value.span().start, text, message),
        None => message.into(),
    }
}

impl File {
    /// Turns TLS on if `nodes` asks for it, and validates its use in the file's `text`.
    pub(crate) fn resolve_tls(&mut self, text: &str) -> Result<(), FileError> {
        if self.nodes.iter().any(|it| it.is_https) {
            self.tls.get_or_insert_default();
        }
        let mut document = DeTable::parse(text).map_err(|error| FileError::of(&error, text))?;
        visit_strings(document.get_mut(), &mut |keys, offset, string| {
            let problem = self.conflict_with_tls(keys, string);
            problem.map_or(Ok(()), |message| Err(FileError::at(offset, text, message.into())))
        })?;
        let Some(tls) = &self.tls else { return Ok(()) };
        let (key, message) = match () {
            () if !cfg!(feature = "tls") => (
                "",
                "TLS is not part of this build; build with `--features tls`, or without \
                 `--no-default-features`",
            ),
            () if tls.issue && !self.starts_nodes() => (
                "issue",
                "`issue` applies only to nodes that Rashomon starts: give their CA in `ca`",
            ),
            () if tls.issue && tls.files().next().is_some() => {
                ("issue", "`issue` creates all certificates: remove `ca`, `certificate` and `key`")
            }
            () if tls.insecure && (tls.issue || tls.ca.is_some()) => {
                ("insecure", "`insecure` turns verification off: remove it, or `ca` and `issue`")
            }
            () if tls.certificate.is_some() != tls.key.is_some() => {
                ("", "`[tls]` needs both `certificate` and `key`, or neither")
            }
            () => return Ok(()),
        };
        Err(error_at(key, text, message.into()))
    }

    /// Returns the remedy if `string`, at `keys`, contradicts the presence or absence of TLS.
    fn conflict_with_tls(&self, keys: &[&str], string: &str) -> Option<&'static str> {
        let is_https = string.split_once(' ').is_some_and(|it| it.1.starts_with("https://"));
        match keys {
            ["settings" | "vary", ..] => None,
            ["nodes"] if self.tls.is_some() && string.starts_with("http://") => {
                Some("TLS applies to all nodes or to none: write https:// for this node too")
            }
            [.., "request" | "ready"] if is_https && self.tls.is_none() => Some(
                "an https:// request needs the table `[tls]`, or https:// in `nodes`; the path \
                 alone, as in `GET /kv`, is then sent over TLS",
            ),
            ["sql"] => {
                let url = self.sql.as_ref()?.text();
                let mut parameters = url.split_once('?')?.1.split('&');
                parameters.find_map(|parameter| match parameter.split_once('=')? {
                    ("sslmode", "disable" | "prefer") | ("require_ssl", "false") => None,
                    ("sslmode", "require") | ("require_ssl", _) if self.tls.is_some() => None,
                    ("sslmode" | "sslrootcert" | "sslcert" | "sslkey", _)
                    | ("require_ssl" | "verify_ca" | "verify_identity" | "ssl-mode", _) => Some(
                        "the table `[tls]` configures TLS for `sql`: add it, and remove the URL's \
                         TLS parameters",
                    ),
                    _ => None,
                })
            }
            _ => None,
        }
    }

    /// Checks the files that `[tls]` names, which are relative to `directory`.
    pub(crate) fn check_tls_files(&self, directory: &Path, text: &str) -> Result<(), FileError> {
        let Some(tls) = self.tls.as_ref().filter(|it| it.files().next().is_some()) else {
            return Ok(());
        };
        tls.load(directory).map(drop).map_err(|(key, message)| error_at(key, text, message))
    }

    /// Returns each TLS placeholder that has no value in this file, with the remedy.
    pub(crate) fn tls_placeholders_without_value(
        &self,
    ) -> impl Iterator<Item = (&'static str, &'static str)> {
        let why = "has no value: set `issue = true` in `[tls]`, or give the file there as `ca`, \
                   or as the client's `certificate` and `key`";
        let value = |name| self.tls.as_ref()?.placeholder(name, Path::new(""));
        FILES.into_iter().filter(move |it| value(it.0).is_none()).map(move |it| (it.0, why))
    }

    /// Returns the host name of a node: the one in `nodes`, if it has one there.
    pub(crate) fn written_name(&self, endpoint: Endpoint) -> Option<&str> {
        self.nodes.get(usize::from(endpoint.node.0).checked_sub(1)?)?.name.as_deref()
    }

    /// Returns the name for which the certificate of a node must be valid.
    pub(crate) fn server_name(&self, endpoint: Endpoint) -> String {
        let written = self.written_name(endpoint).map(str::to_owned);
        let value = |name: &str| {
            let written = written.clone().filter(|_| name == "hostname");
            written.unwrap_or_else(|| node_placeholder_value(&endpoint, name))
        };
        let chosen = self.tls.as_ref().and_then(|it| it.server_name.as_ref());
        let name = chosen.map(|it| it.fill(value)).or(written);
        let description = self.topology.node(endpoint.node);
        let name = name.or_else(|| description.name.clone().filter(|_| description.is_service));
        name.unwrap_or_else(|| endpoint.address.ip().to_string())
    }
}

/// The certificates of one run.
pub(crate) struct RunCertificates {
    credentials: Arc<Credentials>,
    /// With `issue`, the CA and the client's certificate and key.
    issued: Option<(Authority, [Vec<u8>; 2])>,
}

impl RunCertificates {
    /// Creates the certificates, or reads them from the store file's `directory`.
    pub(crate) fn new(settings: &TlsSettings, directory: &Path) -> Result<Self, String> {
        if !settings.issue {
            let credentials = settings.load(directory).map_err(|(_, message)| message)?.into();
            return Ok(RunCertificates { credentials, issued: None });
        }
        let authority = Authority::new()?;
        let client = authority.issue(CLIENT_NAME, vec![CLIENT_NAME.into()])?;
        let credentials =
            Credentials::new(Some(&authority.certificate()), Some(client.clone()), false);
        let credentials =
            credentials.map_err(|(key, why)| format!("the issued {key} {why}"))?.into();
        Ok(RunCertificates { credentials, issued: Some((authority, client)) })
    }

    /// Returns a connector for the server called `name`.
    pub(crate) fn connector(&self, name: String) -> Connector {
        Connector::new(self.credentials.clone(), name)
    }
}

impl crate::store_file::nodes::cluster::StoreFileCluster {
    /// With `issue`, writes the files of a node to `tls/` in the scratch directory that belongs to
    /// `data`. Its certificate is also valid for `extra_names`. Only the owner can read the keys, as
    /// some servers require.
    #[cfg(target_os = "linux")]
    pub(crate) fn issue_certificate(
        &self,
        endpoint: Endpoint,
        data: &Path,
        extra_names: &[String],
    ) -> std::io::Result<()> {
        use std::io::Write;
        use std::os::unix::fs::OpenOptionsExt;

        let issued = self.http.certificates.as_ref().and_then(|it| it.issued.as_ref());
        let Some((authority, [client, client_key])) = issued else { return Ok(()) };
        let own = ["node", "hostname", "host"].map(|it| node_placeholder_value(&endpoint, it));
        let local = ["localhost", "127.0.0.1", "::1"].map(str::to_owned);
        let mut names = [&own, &local, extra_names, &[self.file.server_name(endpoint)]].concat();
        names.sort_unstable();
        names.dedup();
        let [certificate, key] = authority.issue(&own[0], names).map_err(std::io::Error::other)?;
        let directory = crate::cluster::managed_cluster::scratch_directory(data).join("tls");
        std::fs::create_dir_all(&directory)?;
        let contents = [&authority.certificate(), &certificate, &key, client, client_key];
        for ((_, name), bytes) in FILES.into_iter().zip(contents) {
            let mode = if name.ends_with(".key") { 0o600 } else { 0o644 };
            let mut options = std::fs::File::options();
            let options = options.write(true).create(true).truncate(true).mode(mode);
            options.open(directory.join(name))?.write_all(bytes)?;
        }
        Ok(())
    }

    /// Returns the connector for a node, if the file uses TLS.
    pub(crate) fn connector(&self, endpoint: Endpoint) -> Option<Connector> {
        Some(self.http.certificates.as_ref()?.connector(self.file.server_name(endpoint)))
    }

    /// Checks that the built-in clients and a node accept each other's certificates. Other failures
    /// are left to the smoke test.
    pub(crate) async fn check_tls(&self, endpoint: Endpoint) -> Result<(), String> {
        let connector = self.connector(endpoint).filter(|_| self.file.client.is_none());
        let Some(connector) = connector else { return Ok(()) };
        if self.file.sql.is_some() {
            let query = self.query(endpoint, "SELECT 1");
            return match tokio::time::timeout(std::time::Duration::from_secs(5), query).await {
                Ok(Err(why)) if ErrorCode::Tls.is_cause_of(&why) => Err(why),
                _ => Ok(()),
            };
        }
        let mut requests = self.file.write_requests().chain(self.file.read_request());
        match requests.any(|it| it.request.target.text().starts_with('/')) {
            true => connector.check(endpoint.address).await,
            false => Ok(()),
        }
    }
}

/// Returns `name` as the host of a URL.
pub(crate) fn url_host(name: &str) -> String {
    match name.parse() {
        Ok(IpAddr::V6(address)) => format!("[{address}]"),
        _ => name.to_owned(),
    }
}

#[cfg(all(test, feature = "tls"))]
mod tests {
    use super::*;
    use crate::store_file::format::file::tests::file;
    use crate::store_file::format::template::tests::endpoints;

    #[test]
    fn contradictory_settings_are_rejected_with_their_line() {
        for (first, second, words) in [
            ("start = 'x'", "tls.isue = true", "unknown field `isue`"),
            ("nodes = ['[::1]:1']", "tls.issue = true", "nodes that Rashomon starts"),
            ("start = 'x'", "tls = { issue = true, ca = 'a' }", "remove `ca`"),
            ("start = 'x'", "tls = { insecure = true, ca = 'a' }", "turns verification off"),
            ("start = 'x'", "tls = { key = 'a' }", "both `certificate` and `key`"),
            ("start = 'x'", "ready = 'GET https://{address}/'", "needs the table `[tls]`"),
            ("start = 'x'", "read.request = 'GET https://{address}/'", "needs the table `[tls]`"),
            ("nodes = ['https://[::1]',", "'http://[::1]']", "all nodes or to none"),
            ("", "nodes = ['https://[::1]:1/v1']", "a host and a port"),
            ("", "nodes = ['https://me@[::1]:1']", "a host and a port"),
            ("", "nodes = ['tcp://[::1]:1']", "a host and a port"),
            ("start = 'x'", "sql = 'postgres://{address}?sslmode=require'", "configures TLS"),
            ("start = 'x'", "sql = 'mysql://{address}?require_ssl=true'", "configures TLS"),
            ("", "start = 'x {tls_ca}'", "has no value"),
            ("tls = { certificate = 'a', key = 'b' }", "start = 'x {tls_key}'", "has no value"),
        ] {
            let error =
                format!("{:?}", File::parse(&format!("{first}\n{second}"), &[]).unwrap_err());
            assert!(error.contains("Some(2)") && error.contains(words), "{second}: {error}");
        }
    }

    #[test]
    fn unusable_files_are_rejected_with_their_line_and_are_not_quoted() {
        let (directory, authority) = (tempfile::tempdir().unwrap(), Authority::new().unwrap());
        let [[certificate, key], [_, other]] =
            [(); 2].map(|()| authority.issue("a", vec![]).unwrap());
        let cut = key[..key.len() / 2].to_vec();
        let files = [("ca", authority.certificate()), ("certificate", certificate), ("key", key)];
        for (name, bytes) in files.into_iter().chain([("other", other), ("cut", cut)]) {
            std::fs::write(directory.path().join(name), bytes).unwrap();
        }
        let valid = "start = 'x'\n[tls]\nca = 'ca'\ncertificate = 'certificate'\nkey = 'key'";
        file(valid).check_tls_files(directory.path(), valid).unwrap();
        for (line, key, swapped) in [(3, "ca", "key"), (4, "certificate", "key"), (5, "key", "ca")]
        {
            for name in ["missing", ".", "cut", "other", swapped] {
                let text = valid.replace(&format!("'{key}'"), &format!("'{name}'"));
                let error = file(&text).check_tls_files(directory.path(), &text).unwrap_err();
                let error = format!("{error:?}");
                let is_located = error.contains(&format!("Some({line}), message: \"`{key}` in"));
                assert!(is_located && !error.contains("MIG"), "{key} = {name}: {error}");
            }
        }
    }

    #[test]
    fn the_server_name_is_the_chosen_one_or_the_written_one_or_the_address() {
        for (text, expected) in [
            ("nodes = ['https://localhost']", "localhost"),
            ("nodes = ['localhost:1']\n[tls]", "localhost"),
            ("nodes = ['https://[::1]:1']", "10.77.0.1"),
            ("nodes = ['localhost:1']\ntls.server_name = '{node}.{hostname}'", "n1.localhost"),
            ("start = 'x'\ntls.server_name = '{hostname}.db'", "n1.db"),
            ("start = 'x'\ntls.issue = true", "10.77.0.1"),
        ] {
            assert!(file(text).tls.is_some(), "{text}");
            assert_eq!(file(text).server_name(endpoints()[0]), expected, "{text}");
        }
    }
}
