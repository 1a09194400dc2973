//! HTTP clients that send the requests defined in a store file.
//!
//! A response that matches none of the file's conditions is indeterminate, never failed. Two rules
//! hold for every store: a request did not arrive if the connection could not be opened or its
//! TLS handshake failed, and a redirect sends the client to another node, unless it may follow a write.

mod absence;
mod acknowledgements;
mod body;
mod classify;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::parsing::exact_json;
use rashomon_harness::embedded::Attempt;
use rashomon_harness::internal::client::connection::{Connection, SessionKind};
use rashomon_harness::internal::client::status::NotServing;
use rashomon_harness::internal::client::{Endpoint, Endpoints};
use rashomon_harness::internal::events::final_readers::FINAL_READERS;
use rashomon_harness::internal::operation::error_code::ErrorCode;
use rashomon_harness::internal::run::live::with_causes;
use rashomon_harness::internal::run_files::{redaction, transcript};
use rashomon_harness::internal::system::client_state::ProblemKind;
use rashomon_harness::internal::system::client_state::{ClientProblem, ProblemEffect};
use rashomon_harness::operation::Operation;
use rashomon_harness::plan::WorkloadName;
use rashomon_harness::system::BoxFuture;
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::os::shortage::Shortage;
use reqwest::header::{
    ACCEPT, ACCEPT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, HOST, HeaderMap, HeaderValue, LOCATION,
};
use reqwest::redirect::Policy;
use reqwest::{Method, Url};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::client_program::MAX_FINAL_READ_ERRORS;
use super::outcome::returns_value;
use super::response::Response;
use super::response::body_form::BodyForm;
use super::smoke_test::{SMOKE_TEST_MESSAGE, is_smoke_test};
use super::tls::{RunCertificates, url_host};
use super::written_values::WrittenValues;
use crate::client::tls::HttpsClient;
use crate::client::tls_failure::SendError;
use crate::programs::message_limits::MAX_MESSAGE_BYTES;
use crate::store_file::format::file::File;
use crate::store_file::format::file::request::Request;
use crate::store_file::format::ports::owner_on_localhost;
use crate::store_file::format::template::{node_placeholder_value, operation_placeholder_value};
use absence::Absence;
use acknowledgements::Acknowledgements;
use classify::{Classified, Rules};

/// Timeout for connecting to a node.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(300);
/// Maximum number of characters of a body that a counterexample shows.
const MAX_SAVED_CHARS: usize = 300;

/// An HTTP client that adds the store file's common headers to every request.
#[derive(Clone)]
pub(crate) struct Http {
    client: reqwest::Client,
    file: Arc<File>,
    pub(crate) certificates: Option<Arc<RunCertificates>>,
    /// The clients for TLS, by server name.
    https: Arc<Mutex<BTreeMap<String, HttpsClient>>>,
    handshake_timeout: Duration,
    /// Whether any node has answered. Until then, a failure may be due to the settings for TLS.
    has_answered: Arc<AtomicBool>,
    /// The store's response for an absent key, once the smoke test has seen it.
    absent: Arc<OnceLock<Response>>,
    pub(crate) written: WrittenValues,
    acknowledgements: Acknowledgements,
}

/// The reason why a request has no usable response.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ExchangeError {
    #[error(transparent)]
    Http(#[from] reqwest::Error),
    #[error(transparent)]
    Https(#[from] SendError),
    #[error("{}", ErrorCode::Timeout)]
    Timeout,
    #[error("{0}; if the node expects TLS, add the table `[tls]`")]
    MayExpectTls(String),
    #[error("the response is longer than {} MiB", MAX_MESSAGE_BYTES >> 20)]
    TooLong,
}

impl ExchangeError {
    /// Converts the error without shortening it, because a remedy may follow the reason.
    pub(crate) fn into_status(self) -> NotServing {
        match self {
            ExchangeError::Http(error) => error.into(),
            error => NotServing::Silent(redaction::redact(&error.to_string())),
        }
    }
}

impl Http {
    pub(crate) fn new(
        file: Arc<File>,
        certificates: Option<RunCertificates>,
        operation_timeout: Duration,
    ) -> reqwest::Result<Self> {
        // Following a redirect could turn a write into a `GET`.
        let client = reqwest::Client::builder().no_proxy().redirect(Policy::none());
        Ok(Http {
            client: client.connect_timeout(CONNECT_TIMEOUT).build()?,
            file,
            certificates: certificates.map(Arc::new),
            https: Arc::default(),
            // An operation definitely fails if its handshake times out before the operation does.
            handshake_timeout: (operation_timeout * 3 / 4).max(CONNECT_TIMEOUT),
            has_answered: Arc::default(),
            absent: Arc::default(),
            acknowledgements: Acknowledgements::default(),
            written: WrittenValues::default(),
        })
    }

    /// Sends `request`, which is meant for the node `endpoint`, with the protocol of its URL.
    async fn send(
        &self,
        endpoint: Endpoint,
        mut request: reqwest::Request,
    ) -> Result<reqwest::Response, ExchangeError> {
        // Without this header, a server may use any coding (RFC 9110, section 12.5.3).
        request
            .headers_mut()
            .entry(ACCEPT_ENCODING)
            .or_insert(HeaderValue::from_static("identity"));
        let url = request.url().clone();
        let Some(certificates) = self.certificates.as_ref().filter(|_| url.scheme() == "https")
        else {
            return self.client.execute(request).await.inspect_err(Shortage::note).map_err(
                |error| match error.is_request() && !error.is_connect() && self.may_expect_tls() {
                    true => ExchangeError::MayExpectTls(with_causes(&error)),
                    false => error.into(),
                },
            );
        };
        let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
        let is_node = host.parse() == Ok(endpoint.address.ip());
        let name = if is_node { self.file.server_name(endpoint) } else { host.to_owned() };
        let port = url.port().map(|port| format!(":{port}")).unwrap_or_default();
        for (header, value) in [(HOST, url_host(&name) + &port), (ACCEPT, "*/*".into())] {
            if let Ok(value) = value.parse() {
                request.headers_mut().entry(header).or_insert(value);
            }
        }
        let create = |name: &String| {
            let connector = certificates.connector(name.clone());
            HttpsClient::new(connector, CONNECT_TIMEOUT, self.handshake_timeout)
        };
        let client = (self.https.lock()).entry(name.clone()).or_insert_with_key(create).clone();
        let response = client.send(request).await;
        // In TLS 1.3, a node rejects the client's certificate after the handshake, and the closed
        // connection may be noticed before the reason.
        if matches!(response, Err(SendError::Interrupted(_)))
            && is_node
            && !self.has_answered.load(Ordering::Relaxed)
            && let Some(port) = url.port_or_known_default()
            && let Err(why) =
                certificates.connector(name).check((endpoint.address.ip(), port).into()).await
            && ErrorCode::Tls.matches(&why)
        {
            return Err(SendError::Interrupted(why).into());
        }
        Ok(response?)
    }

    fn may_expect_tls(&self) -> bool {
        self.certificates.is_none() && !self.has_answered.load(Ordering::Relaxed)
    }

    /// Sends a request. Returns the response and, for a redirect, its `Location`.
    pub(crate) async fn exchange(
        &self,
        endpoint: Endpoint,
        (method, target): (&Method, String),
        body: Option<String>,
        timeout: Duration,
    ) -> Result<(Response, Option<String>), ExchangeError> {
        self.exchange_with_headers(endpoint, (method, target), (HeaderMap::new(), body), timeout)
            .await
    }

    /// Like [`Self::exchange`], with extra `headers` that override the store file's common headers.
    async fn exchange_with_headers(
        &self,
        endpoint: Endpoint,
        (method, target): (&Method, String),
        (headers, body): (HeaderMap, Option<String>),
        timeout: Duration,
    ) -> Result<(Response, Option<String>), ExchangeError> {
        let scheme = if self.certificates.is_some() { "https" } else { "http" };
        let url = match target.starts_with('/') {
            true => format!("{scheme}://{}{target}", endpoint.address),
            false => target,
        };
        let values = headers.iter().map(|(name, value)| (name, value.to_str().unwrap_or_default()));
        let own: String = values.map(|(name, value)| format!("\n  {name}: {value}")).collect();
        let (separator, text) = body.as_deref().map_or(("", ""), |text| ("\n  ", text));
        transcript::note(format_args!("{method} {url}{own}{separator}{text}"));
        let mut request = self.client.request(method.clone(), url);
        for (name, value) in &self.file.headers {
            request = request.header(name, value);
        }
        let deadline = tokio::time::Instant::now() + timeout;
        let mut request = request.headers(headers).build()?;
        set_body(&mut request, body);
        let receive = async {
            let (mut response, mut body) = (self.send(endpoint, request).await?, Vec::new());
            while let Some(chunk) = response.chunk().await? {
                if body.len() + chunk.len() > MAX_MESSAGE_BYTES {
                    return Err(ExchangeError::TooLong);
                }
                body.extend_from_slice(&chunk);
            }
            Ok((response.remote_addr(), response.status(), response.headers().clone(), body))
        };
        let received = tokio::time::timeout_at(deadline, receive).await;
        let (server, status, headers, body) = received.map_err(|_| ExchangeError::Timeout)??;
        // Go's servers and nginx answer plain HTTP on a TLS port in this way.
        if status == 400
            && self.may_expect_tls()
            && String::from_utf8_lossy(&body).contains("HTTPS")
        {
            let why = ErrorCode::Tls.because("the node rejects plain HTTP");
            return Err(ExchangeError::MayExpectTls(why));
        }
        self.has_answered.store(true, Ordering::Relaxed);
        let location = headers.get(LOCATION).and_then(|it| it.to_str().ok()).map(str::to_owned);
        let mut response = match *method {
            Method::HEAD => Response::new(status.as_u16(), ""),
            _ => body::decode(status.as_u16(), &headers, body),
        };
        if let Some(server) = server.filter(|_| body::is_ambiguous(&response))
            && let Ok(Ok(())) = tokio::time::timeout_at(deadline, probe(server)).await
        {
            response.doubt = None;
        }
        for (name, value) in &headers {
            response
                .headers
                .insert(name.to_string(), String::from_utf8_lossy(value.as_bytes()).into());
        }
        Ok((response, location.filter(|_| status.is_redirection())))
    }
}

/// Gives `request` its `body`, and the headers for it that the store file has not set.
fn set_body(request: &mut reqwest::Request, body: Option<String>) {
    // Some servers require a length for these methods (RFC 9110, section 8.6).
    let expects_body = [Method::POST, Method::PUT, Method::PATCH].contains(request.method());
    let headers = request.headers_mut();
    if expects_body && body.as_ref().is_none_or(String::is_empty) {
        headers.entry(CONTENT_LENGTH).or_insert(HeaderValue::from(0));
    }
    if body.is_some() {
        headers.entry(CONTENT_TYPE).or_insert(HeaderValue::from_static("application/json"));
    }
    *request.body_mut() = body.map(Into::into);
}

/// Checks that `server` is still running, so that no crash cut its last response. The server must
/// close an empty connection, because a dying process can still have a listening socket. Its
/// pending connections are then reset.
async fn probe(server: SocketAddr) -> std::io::Result<()> {
    let mut stream = TcpStream::connect(server).await?;
    stream.shutdown().await?;
    stream.read(&mut [0]).await.map(drop)
}

/// The HTTP connection of one client.
pub(crate) struct HttpConnection {
    http: Http,
    endpoints: Endpoints,
    workload: WorkloadName,
    /// The shared counter of request ids, by which the store can deduplicate retries.
    next_id: Arc<AtomicU64>,
    request_id: u64,
    /// The key version that an indeterminate attempt of the current conditional write sent. Retries
    /// send the same version, because reading it again could return the version of the operation's
    /// own write.
    pending_version: Option<String>,
    /// The expected value of the smoke test's last compare-and-set, and the key version that was
    /// sent with that request.
    smoke_test_version: Option<(Value, String)>,
    /// The target of the last redirect that left a write indeterminate.
    redirect: Option<Node>,
    smoke_test_response: Option<String>,
    /// Whether a write has been sent, so that the smoke test's key is no longer absent.
    has_written: bool,
    is_final_reader: bool,
    /// Number of answers that could not be used since the last successful attempt.
    unused_answers: u32,
    problems: Vec<ClientProblem>,
}

impl HttpConnection {
    pub(crate) fn new(
        http: Http,
        endpoints: Endpoints,
        workload: WorkloadName,
        next_id: Arc<AtomicU64>,
    ) -> Self {
        HttpConnection {
            http,
            endpoints,
            workload,
            next_id,
            request_id: 0,
            pending_version: None,
            smoke_test_version: None,
            redirect: None,
            smoke_test_response: None,
            has_written: false,
            is_final_reader: false,
            unused_answers: 0,
            problems: Vec::new(),
        }
    }

    async fn perform(
        &mut self,
        endpoint: Endpoint,
        operation: &Operation,
        timeout: Duration,
    ) -> Attempt {
        let file = Arc::clone(&self.http.file);
        let started = Instant::now();
        self.http.written.record(self.workload, operation);
        let mut version = String::new();
        if file.request(operation).is_some_and(|request| request.uses_placeholder("version")) {
            match self.version_to_send(endpoint, operation, timeout).await {
                Ok(found) => version = found,
                Err(attempt) => return attempt,
            }
        }
        let remaining = timeout.saturating_sub(started.elapsed());
        self.has_written |= !self.workload.is_read(operation);
        let attempt = match self.send_as_known(endpoint, operation, &version, remaining).await {
            Ok((_, attempt)) | Err(attempt) => attempt,
        };
        if matches!(attempt, Attempt::Unsure(_)) {
            self.pending_version = Some(version);
        }
        attempt
    }

    /// Returns the key version to send with a conditional write. If the smoke test repeats a
    /// compare-and-set with the same expected value, returns the stale version of the first
    /// attempt. That tests whether the store itself rejects the write.
    async fn version_to_send(
        &mut self,
        endpoint: Endpoint,
        operation: &Operation,
        timeout: Duration,
    ) -> Result<String, Attempt> {
        if let Some(version) = &self.pending_version {
            return Ok(version.clone());
        }
        let is_smoke_test = operation.key_name().ends_with(super::smoke_test::SMOKE_TEST_KEY);
        let old = operation.expected_and_new().filter(|_| is_smoke_test).map(|(old, _)| old);
        if let Some((_, version)) = self.smoke_test_version.as_ref().filter(|it| Some(&it.0) == old)
        {
            return Ok(version.clone());
        }
        let version = self.read_key_version(endpoint, operation, timeout).await?;
        self.smoke_test_version = old.map(|old| (old.clone(), version.clone()));
        Ok(version)
    }

    /// Reads the key's current version for a conditional write. Nothing has been written yet, so
    /// the operation definitely did not happen if this fails.
    async fn read_key_version(
        &mut self,
        endpoint: Endpoint,
        operation: &Operation,
        timeout: Duration,
    ) -> Result<String, Attempt> {
        let not_executed = |why: String| {
            let why = if ErrorCode::Timeout.matches(&why) {
                why
            } else {
                ErrorCode::NoVersion.because(why)
            };
            Attempt::Elsewhere { leader: None, why }
        };
        let key = operation.key.clone().unwrap_or_default();
        let read = Operation::read("read", key);
        let file = Arc::clone(&self.http.file);
        let Some(request) = file.read_request() else {
            return Err(Attempt::Refused("the store file has no [read]".into()));
        };
        let (response, found) = match self.send_as_known(endpoint, &read, "", timeout).await {
            Ok((response, Attempt::Done(found))) => (response, found),
            Ok((_, Attempt::Unsure(why))) | Err(Attempt::Unsure(why)) => {
                return Err(not_executed(why));
            }
            Ok((_, attempt)) | Err(attempt) => return Err(attempt),
        };
        if operation
            .expected_and_new()
            .is_some_and(|(old, _)| exact_json::canonical(old) != exact_json::canonical(&found))
        {
            return Err(Attempt::Mismatch { found: Some(found) });
        }
        let version = request.version.as_ref().and_then(|version| version.text(&response));
        // A key that does not exist yet has version 0.
        let version = version.or_else(|| found.is_nil().then(|| "0".into()));
        version.ok_or_else(|| {
            Attempt::Refused(format!("`version` of [read] is not in {}", response.summary()))
        })
    }

    /// Like [`Self::send_and_classify`], with what the smoke test has learnt about absent keys.
    async fn send_as_known(
        &mut self,
        endpoint: Endpoint,
        operation: &Operation,
        version: &str,
        timeout: Duration,
    ) -> Result<(Response, Attempt), Attempt> {
        let sample = Arc::clone(&self.http.absent);
        let absence = match (is_smoke_test(operation), self.has_written) {
            (true, false) => Absence::Certain,
            (true, true) => Absence::Impossible,
            (false, _) => sample.get().map_or(Absence::Unknown, Absence::Like),
        };
        let (response, classified) =
            self.send_and_classify(endpoint, operation, (version, absence), timeout).await?;
        Ok((response, classified.attempt))
    }

    /// Sends the request of `operation`, and returns the response with its meaning. Fails with the
    /// outcome if there is no response.
    async fn send_and_classify(
        &mut self,
        endpoint: Endpoint,
        operation: &Operation,
        (version, absence): (&str, Absence<'_>),
        timeout: Duration,
    ) -> Result<(Response, Classified), Attempt> {
        let file = Arc::clone(&self.http.file);
        let missing = || Attempt::Refused(format!("the store file has no [{}]", operation.f));
        let request = file.request(operation).ok_or_else(missing)?;
        let (mut response, location) =
            self.send_once(endpoint, (operation, request), version, timeout).await?;
        let name = |name: &str| {
            operation_placeholder_value(&endpoint, operation, (version, self.request_id), name)
        };
        let leader = location.and_then(|it| self.redirect_target(&it));
        let (table, key) = (file.table_name(operation), operation.key_name());
        let known = &self.http.acknowledgements;
        // A single word, such as `OK`, is the store's own answer.
        let is_message = response.form == BodyForm::PlainText && response.text.trim().contains(' ');
        if is_message && response.status < 300 && known.are_json_objects(&table) {
            response.form = BodyForm::Malformed;
        }
        let is_custom = self.workload.custom().is_some();
        let is_sample = is_smoke_test(operation) || operation.value == SMOKE_TEST_MESSAGE;
        let rules = Rules {
            file: &file,
            workload: self.workload,
            request,
            absence,
            written: &self.http.written,
            has_usual_form: is_sample
                || returns_value(self.workload, operation)
                || known.resemble(&table, &key, &response),
        };
        let mut classified = rules.classify(operation, (&response, &name), leader);
        let is_acknowledged =
            matches!(classified.attempt, Attempt::Done(_)) && !self.workload.is_read(operation);
        // The smoke test of a custom workload may not reach every operation.
        if is_acknowledged && (is_sample || is_custom && !known.has_sample(&table)) {
            known.learn(&table, &key, &response);
        }
        let excerpt = response.excerpt(MAX_SAVED_CHARS);
        transcript::note_response(format_args!("{excerpt}, which matches {}", classified.rule));
        if is_smoke_test(operation) {
            self.smoke_test_response = Some(response.summary());
        }
        let mut problem = classified.problem.take();
        if matches!(classified.attempt, Attempt::Done(_)) {
            self.unused_answers = 0;
        }
        if let Some(problem) =
            problem.as_mut().filter(|problem| classify::UNUSED_ANSWERS.contains(&problem.kind))
        {
            self.unused_answers += 1;
            // Otherwise the store would be accused of not recovering.
            if self.is_final_reader && self.unused_answers >= MAX_FINAL_READ_ERRORS {
                problem.effect = ProblemEffect::Inconclusive;
            }
        }
        self.redirect = leader.filter(|_| {
            problem.as_ref().is_some_and(|problem| problem.kind == ProblemKind::AmbiguousRedirect)
        });
        self.problems.extend(problem);
        Ok((response, classified))
    }

    async fn send_once(
        &mut self,
        endpoint: Endpoint,
        (operation, request): (&Operation, &Request),
        version: &str,
        timeout: Duration,
    ) -> Result<(Response, Option<String>), Attempt> {
        let name = |name: &str| {
            operation_placeholder_value(&endpoint, operation, (version, self.request_id), name)
        };
        let Some(target) = request.request.target.fill_url(name) else {
            let kind = ProblemKind::UnsendableKey;
            let detail = format!(
                "the path of a URL cannot carry the key {:?}; use other keys, or put `{{key}}` into the query or the body",
                operation.key_name()
            );
            let refusal = Attempt::Refused(detail.clone());
            self.problems.push(ClientProblem { kind, detail, effect: ProblemEffect::Inconclusive });
            return Err(refusal);
        };
        let line = (&request.request.method, target);
        let padded = |word: &str| match (word, name(word), self.workload.value_size()) {
            // Pad the value to the configured size with spaces, which JSON parsers skip.
            ("value" | "old" | "new", json, Some(size)) if !operation.value.is_nil() => {
                json.clone() + &" ".repeat(size.saturating_sub(json.len()))
            }
            (_, text, _) => text,
        };
        let body = request.body.as_ref().map(|body| body.fill_body(padded));
        let headers = request.headers.fill(name).map_err(Attempt::Refused)?;
        let received =
            self.http.exchange_with_headers(endpoint, line, (headers, body), timeout).await;
        if received.as_ref().is_ok_and(|(response, _)| !response.has_length) {
            self.problems.push(classify::missing_length());
        }
        received.map_err(|error| {
            match error {
                // Without a connection, the request cannot have reached the node.
                ExchangeError::Http(error) if error.is_connect() => {
                    Attempt::Elsewhere { leader: None, why: ErrorCode::NoConnection.into() }
                }
                ExchangeError::Https(SendError::NotConnected(_)) => {
                    Attempt::Elsewhere { leader: None, why: ErrorCode::NoConnection.into() }
                }
                ExchangeError::Https(SendError::NotSent(why)) => {
                    Attempt::Elsewhere { leader: None, why: ErrorCode::NoConnection.because(why) }
                }
                ExchangeError::Http(error) if error.is_timeout() => {
                    Attempt::Unsure(ErrorCode::Timeout.into())
                }
                error => Attempt::Unsure(error.to_string()),
            }
        })
    }

    /// Returns the node that a redirect points to.
    fn redirect_target(&self, location: &str) -> Option<Node> {
        let url = Url::parse(location).ok()?;
        let (host, port) = (url.host_str()?, url.port_or_known_default()?);
        let file = &self.http.file;
        let mut named = self.endpoints.iter().filter(|it| {
            let own = ["host", "hostname"].map(|name| node_placeholder_value(it, name));
            let mut names = own
                .into_iter()
                .chain(file.written_name(**it).map(str::to_owned))
                .chain(crate::store_file::nodes::host_names::of(it.address.ip()))
                .chain([file.server_name(**it)]);
            it.address.port() == port && names.any(|name| url_host(&name) == host)
        });
        // A name that several nodes share identifies none of them.
        let Some(first) = named.next() else {
            return owner_on_localhost(host, port, &self.endpoints);
        };
        named.all(|it| it.address == first.address).then_some(first.node)
    }
}

impl Connection for HttpConnection {
    fn begin(&mut self) {
        self.request_id = self.next_id.fetch_add(1, Ordering::Relaxed);
        self.pending_version = None;
    }

    fn send<'a>(
        &'a mut self,
        endpoint: Endpoint,
        operation: &'a Operation,
        timeout: Duration,
    ) -> BoxFuture<'a, Attempt> {
        Box::pin(self.perform(endpoint, operation, timeout))
    }

    fn set_client_number(&mut self, number: u64) {
        self.is_final_reader = number >= FINAL_READERS;
    }

    fn session(&mut self, _endpoint: Endpoint) -> SessionKind {
        SessionKind::AtNode
    }

    fn compares_versions(&mut self) -> bool {
        self.http.file.cas.as_ref().is_some_and(|request| request.uses_placeholder("version"))
    }

    fn smoke_test_response(&mut self) -> Option<String> {
        self.smoke_test_response.clone()
    }

    fn take_redirect(&mut self) -> Option<Node> {
        self.redirect.take()
    }

    fn take_problems(&mut self) -> Vec<ClientProblem> {
        std::mem::take(&mut self.problems)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store_file::format::file::tests::file;
    use crate::store_file::format::template::tests::endpoints;

    #[tokio::test]
    async fn an_endless_response_is_cut_off() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/x", listener.local_addr().unwrap());
        tokio::spawn(async move {
            let (mut socket, _) = listener.accept().await?;
            socket.read_u8().await?;
            socket.write_all(b"HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n").await?;
            tokio::io::copy(&mut tokio::io::repeat(b'x'), &mut socket).await
        });
        let http = Http::new(Arc::new(file("start = './store'")), None, Duration::ZERO).unwrap();
        let response =
            http.exchange(endpoints()[0], (&Method::GET, url), None, Duration::from_secs(120));
        assert_eq!(response.await.unwrap_err().to_string(), "the response is longer than 64 MiB");
    }

    #[tokio::test]
    async fn a_number_without_a_length_is_used_only_if_the_server_survives() {
        for (body, survives, is_used) in [
            ("12", true, true),
            ("", true, true),
            ("[12", true, false),
            ("12", false, false),
            ("", false, false),
            ("[12]", false, true),
        ] {
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
            let url = format!("http://{}/x", listener.local_addr().unwrap());
            tokio::spawn(async move {
                let (mut socket, _) = listener.accept().await?;
                socket.read_u8().await?;
                socket.write_all(format!("HTTP/1.0 200 OK\r\n\r\n{body}").as_bytes()).await?;
                socket.shutdown().await?;
                socket.read_to_end(&mut Vec::new()).await?;
                if survives {
                    listener.accept().await?;
                }
                std::io::Result::Ok(())
            });
            let http =
                Http::new(Arc::new(file("start = './store'")), None, Duration::ZERO).unwrap();
            let response =
                http.exchange(endpoints()[0], (&Method::GET, url), None, Duration::from_secs(120));
            assert_eq!(response.await.unwrap().0.doubt.is_none(), is_used, "{body} {survives}");
        }
    }
}
