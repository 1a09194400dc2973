//! Clients that speak HTTP, by the requests in the store's file.
//!
//! What the file does not say is unknown, and never a failure. That nothing can have arrived without a
//! connection, and that a redirection sends the client elsewhere, is true of every store.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use rashomon_checker::consistency::MISMATCH;
use rashomon_checker::history::Value;
use rashomon_harness::operation::{Operation, TRANSACTION};
use rashomon_harness::pursuit::Attempt;
use rashomon_harness::system::BoxFuture;
use rashomon_harness::workload::WorkloadName;
use rashomon_nemesis::Node;
use reqwest::header::{CONTENT_TYPE, HeaderMap, LOCATION};
use reqwest::redirect::Policy;
use reqwest::{Method, StatusCode, Url};

use super::answer::{Answer, Condition};
use super::file::{File, Request};
use super::outcome::done;
use super::template::of_operation;
use crate::api::{Connection, Place, Places, TIMEOUT};
use crate::limit::MESSAGE_MAX;

/// How long it may take to connect to a node.
const CONNECT_LIMIT: Duration = Duration::from_millis(300);

/// An HTTP client with what the file says of every request.
#[derive(Clone, Debug)]
pub(super) struct Http {
    client: reqwest::Client,
    file: Arc<File>,
}

/// Why a request has no usable answer.
#[derive(Debug, thiserror::Error)]
pub(super) enum ExchangeError {
    #[error(transparent)]
    Http(#[from] reqwest::Error),
    #[error("the answer is longer than {} MiB", MESSAGE_MAX >> 20)]
    TooLong,
}

impl Http {
    pub(super) fn new(file: Arc<File>) -> reqwest::Result<Self> {
        // A client that follows a redirection may turn a write into a read.
        let client = reqwest::Client::builder().no_proxy().redirect(Policy::none());
        Ok(Http { client: client.connect_timeout(CONNECT_LIMIT).build()?, file })
    }

    /// Sends a request, and gives the answer and the place that it points to, if it does.
    pub(super) async fn exchange(
        &self,
        place: Place,
        (method, target): (&Method, String),
        body: Option<String>,
        within: Duration,
    ) -> Result<(Answer, Option<String>), ExchangeError> {
        self.exchange_with(place, (method, target), (HeaderMap::new(), body), within).await
    }

    /// Like [`Self::exchange`], with `headers` that replace those of the same names.
    async fn exchange_with(
        &self,
        place: Place,
        (method, target): (&Method, String),
        (headers, body): (HeaderMap, Option<String>),
        within: Duration,
    ) -> Result<(Answer, Option<String>), ExchangeError> {
        let url = match target.starts_with('/') {
            true => format!("http://{}{target}", place.address),
            false => target,
        };
        let mut request = self.client.request(method.clone(), url).timeout(within);
        if let Some(body) = body {
            request = request.header(CONTENT_TYPE, "application/json").body(body);
        }
        for (name, value) in &self.file.headers {
            request = request.header(name, value);
        }
        let mut answer = request.headers(headers).send().await?;
        let (status, headers) = (answer.status(), answer.headers().clone());
        let location = headers.get(LOCATION).and_then(|it| it.to_str().ok()).map(str::to_owned);
        let mut body = Vec::new();
        while let Some(chunk) = answer.chunk().await? {
            if body.len() + chunk.len() > MESSAGE_MAX {
                return Err(ExchangeError::TooLong);
            }
            body.extend_from_slice(&chunk);
        }
        let mut answer = Answer::new(status.as_u16(), &String::from_utf8_lossy(&body));
        for (name, value) in &headers {
            answer
                .headers
                .insert(name.to_string(), String::from_utf8_lossy(value.as_bytes()).into());
        }
        Ok((answer, location.filter(|_| is_elsewhere(status))))
    }
}

/// Whether a status says that nothing was done, and that another place is to be asked.
fn is_elsewhere(status: StatusCode) -> bool {
    matches!(status.as_u16(), 301 | 302 | 307 | 308)
}

/// One client's requests.
pub(super) struct Requests {
    http: Http,
    places: Places,
    workload: WorkloadName,
    /// Numbers for operations, so that the store can know one again.
    numbers: Arc<AtomicU64>,
    number: u64,
    /// The version that an indeterminate attempt of the current operation sent. Retries send it again: a new
    /// read could return the operation's own write.
    pending_version: Option<String>,
    /// The value that the rehearsal has replaced, and its version.
    rehearsed: Option<(Value, String)>,
}

impl Requests {
    pub(super) fn new(
        http: Http,
        places: Places,
        workload: WorkloadName,
        numbers: Arc<AtomicU64>,
    ) -> Self {
        Requests {
            http,
            places,
            workload,
            numbers,
            number: 0,
            pending_version: None,
            rehearsed: None,
        }
    }

    async fn perform(&mut self, place: Place, operation: &Operation, within: Duration) -> Attempt {
        let file = Arc::clone(&self.http.file);
        let Some(request) = file.request(operation) else {
            return Attempt::Refused(format!("the store's file has no [{}]", operation.f));
        };
        let began = Instant::now();
        let mut version = String::new();
        if request.has("version") {
            match self.version_to_send(place, operation, within).await {
                Ok(found) => version = found,
                Err(attempt) => return attempt,
            }
        }
        let left = within.saturating_sub(began.elapsed());
        let attempt = match self.send_once(place, (operation, request), &version, left).await {
            Ok((answer, location)) => {
                let name =
                    |name: &str| of_operation(&place, operation, (&version, self.number), name);
                understand((&self.http.file, self.workload), request, operation, (&answer, &name))
                    .unwrap_or_else(|| match location {
                        Some(location) => Attempt::Elsewhere {
                            leader: self.node_at(&location),
                            why: answer.sketch(),
                        },
                        None => Attempt::Unsure(answer.sketch()),
                    })
            }
            Err(attempt) => attempt,
        };
        if matches!(attempt, Attempt::Unsure(_)) {
            self.pending_version = Some(version);
        }
        attempt
    }

    /// The rehearsal expects a value twice, and sends the same version twice: only so does it see the store refuse.
    async fn version_to_send(
        &mut self,
        place: Place,
        operation: &Operation,
        within: Duration,
    ) -> Result<String, Attempt> {
        if let Some(version) = &self.pending_version {
            return Ok(version.clone());
        }
        let is_rehearsed = operation.key_name().ends_with(super::rehearsal::KEY);
        let old = operation.expected_and_new().filter(|_| is_rehearsed).map(|(old, _)| old);
        if let Some((_, version)) = self.rehearsed.as_ref().filter(|it| Some(&it.0) == old) {
            return Ok(version.clone());
        }
        let version = self.version(place, operation, within).await?;
        self.rehearsed = old.map(|old| (old.clone(), version.clone()));
        Ok(version)
    }

    /// The version of what a key has now, for a write that depends on it. Until then nothing is written, so
    /// the operation certainly did not happen if this fails.
    async fn version(
        &self,
        place: Place,
        operation: &Operation,
        within: Duration,
    ) -> Result<String, Attempt> {
        let nothing_happened = |why: String| Attempt::Elsewhere { leader: None, why };
        let key = operation.key.clone().unwrap_or_default();
        let read = Operation::read("read", key);
        let Some(request) = self.http.file.reads() else {
            return Err(Attempt::Refused("the store's file has no [read]".into()));
        };
        let (answer, _) = match self.send_once(place, (&read, request), "", within).await {
            Ok(answered) => answered,
            Err(Attempt::Unsure(why)) => return Err(nothing_happened(why)),
            Err(attempt) => return Err(attempt),
        };
        let name = |name: &str| of_operation(&place, &read, ("", self.number), name);
        let found = match understand(
            (&self.http.file, WorkloadName::default()),
            request,
            &read,
            (&answer, &name),
        ) {
            Some(Attempt::Done(found)) => found,
            Some(Attempt::Unsure(why)) => return Err(nothing_happened(why)),
            Some(attempt) => return Err(attempt),
            None => return Err(nothing_happened(answer.sketch())),
        };
        if operation.expected_and_new().is_some_and(|(old, _)| *old != found) {
            return Err(Attempt::Refused(format!("{MISMATCH}{found}")));
        }
        let version = request.version.as_ref().and_then(|version| version.text(&answer));
        // What is not there yet has none.
        Ok(version.unwrap_or_else(|| "0".into()))
    }

    async fn send_once(
        &self,
        place: Place,
        (operation, request): (&Operation, &Request),
        version: &str,
        within: Duration,
    ) -> Result<(Answer, Option<String>), Attempt> {
        let name = |name: &str| of_operation(&place, operation, (version, self.number), name);
        let line = (&request.request.method, request.request.target.fill_url(name));
        let padded = |word: &str| match (word, name(word), self.workload.value_size()) {
            // JSON parsers skip the spaces.
            ("value" | "old" | "new", json, Some(size)) if !operation.value.is_nil() => {
                json.clone() + &" ".repeat(size.saturating_sub(json.len()))
            }
            (_, text, _) => text,
        };
        let body = request.body.as_ref().map(|body| body.fill(padded));
        let headers = request.headers.fill(name).map_err(Attempt::Refused)?;
        self.http.exchange_with(place, line, (headers, body), within).await.map_err(|error| {
            match error {
                // Without a connection nothing can have arrived.
                ExchangeError::Http(error) if error.is_connect() => {
                    Attempt::Elsewhere { leader: None, why: "no connection".into() }
                }
                ExchangeError::Http(error) if error.is_timeout() => Attempt::Unsure(TIMEOUT.into()),
                error => Attempt::Unsure(error.to_string()),
            }
        })
    }

    /// The node that a redirection points to.
    fn node_at(&self, location: &str) -> Option<Node> {
        let url = Url::parse(location).ok()?;
        let address = format!("{}:{}", url.host_str()?, url.port_or_known_default()?);
        self.places.iter().find(|it| it.address.to_string() == address).map(|it| it.node)
    }
}

/// What an answer means by the store's file; `None` if that does not say.
fn understand(
    (file, workload): (&File, WorkloadName),
    request: &Request,
    operation: &Operation,
    (answer, name): (&Answer, &dyn Fn(&str) -> String),
) -> Option<Attempt> {
    let is = |conditions: &[Condition]| conditions.iter().any(|it| it.holds(answer, name));
    let is_custom = workload.custom().is_some();
    let returns_value =
        operation.is_read() && &*operation.f != TRANSACTION || &*operation.f == "dequeue";
    if (is_custom || returns_value) && is(&request.nil) {
        return Some(Attempt::Done(Value::Nil));
    }
    if is(&request.elsewhere) || is(&file.elsewhere) {
        return Some(Attempt::Elsewhere { leader: None, why: answer.sketch() });
    }
    if is(&request.fail) || is(&file.fail) {
        let is_mismatch = operation.expected_and_new().is_some() && is(&request.fail);
        let why = if is_mismatch { format!("{MISMATCH}another one") } else { answer.sketch() };
        return Some(Attempt::Refused(why));
    }
    let is_done = match request.ok.as_slice() {
        [] => (200..300).contains(&answer.status),
        conditions => is(conditions),
    };
    if !is_done {
        return None;
    }
    let unclear = |why| Attempt::Unsure(format!("an answer to {why}: {}", answer.sketch()));
    let mut value = request.value.value(answer);
    if is_custom && !workload.is_read(operation) {
        if value.is_none() {
            return Some(unclear("an operation without its `value`"));
        }
        value.take_if(|it| request.value.is_whole() && it.as_text() == Some(""));
    }
    Some(done(workload, operation, value).unwrap_or_else(unclear))
}

impl Connection for Requests {
    fn begin(&mut self) {
        self.number = self.numbers.fetch_add(1, Ordering::Relaxed);
        self.pending_version = None;
    }

    fn send<'a>(
        &'a mut self,
        place: Place,
        operation: &'a Operation,
        within: Duration,
    ) -> BoxFuture<'a, Attempt> {
        Box::pin(self.perform(place, operation, within))
    }
}

#[cfg(test)]
mod tests {
    use super::super::file::tests::file;
    use super::super::template::tests::places;
    use super::*;

    const STORE: &str = r#"
start = "./store"
fail = ["/error = full"]
elsewhere = ["503 /error = not leader"]
[read]
request = "GET /{key}"
value = "/value"
nil = ["404"]
[write]
request = "PUT /{key}"
[cas]
request = "POST /{key}"
ok = ["/done = true"]
fail = ["/done = false"]
[txn]
request = "POST /txn"
value = "/steps"
"#;

    #[tokio::test]
    async fn an_endless_answer_is_cut_off() {
        use tokio::io::{AsyncReadExt, AsyncWriteExt};

        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/x", listener.local_addr().unwrap());
        tokio::spawn(async move {
            let (mut socket, _) = listener.accept().await?;
            socket.read_u8().await?;
            socket.write_all(b"HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n").await?;
            tokio::io::copy(&mut tokio::io::repeat(b'x'), &mut socket).await
        });
        let http = Http::new(Arc::new(file(STORE))).unwrap();
        let answer =
            http.exchange(places()[0], (&Method::GET, url), None, Duration::from_secs(120));
        assert_eq!(answer.await.unwrap_err().to_string(), "the answer is longer than 64 MiB");
    }

    fn understood(operation: &str, status: u16, body: &str) -> Option<Attempt> {
        let file = file(STORE);
        let operation: Operation = operation.parse().expect(operation);
        let request = file.request(&operation).expect("the file has it");
        let (answer, place) = (Answer::new(status, body), places()[0]);
        let name = |name: &str| of_operation(&place, &operation, ("", 0), name);
        understand((&file, WorkloadName::default()), request, &operation, (&answer, &name))
    }

    #[test]
    fn what_a_file_does_not_say_is_unknown() {
        for (operation, status, body) in [
            ("write x 5", 500, "oops"),
            ("write x 5", 404, ""),
            ("write x 5", 503, r#"{"error":"no quorum"}"#),
            ("cas x 5 6", 200, "{}"),
            ("cas x 5 6", 200, "not JSON"),
            ("read x", 500, r#"{"value":5}"#),
        ] {
            assert_eq!(understood(operation, status, body), None, "{operation} {status} {body}");
        }
        for (operation, body) in [("read x", r#"{"val":5}"#), ("txn r x", r#"{"steps":[5]}"#)] {
            let unclear = understood(operation, 200, body);
            assert!(matches!(unclear, Some(Attempt::Unsure(_))), "{unclear:?}");
        }
    }

    #[test]
    fn answers_mean_what_the_file_says() {
        let done = |value| Some(Attempt::Done(value));
        assert_eq!(understood("read x", 200, r#"{"value":5}"#), done(Value::Int(5)));
        assert_eq!(understood("read x", 200, r#"{"value":null}"#), done(Value::Nil));
        assert_eq!(understood("read x", 404, "no such key"), done(Value::Nil));
        assert_eq!(understood("write x 5", 204, ""), done(Value::Int(5)));
        let pair = Value::list([Value::Int(5), Value::Int(6)]);
        assert_eq!(understood("cas x 5 6", 200, r#"{"done":true}"#), done(pair));
        let steps: Value = serde_json::from_str(r#"[["r","x",5]]"#).expect("a value");
        assert_eq!(understood("txn r x", 200, r#"{"steps":[["r","x",5]]}"#), done(steps));
        let refused = understood("cas x 5 6", 200, r#"{"done":false}"#);
        assert!(matches!(refused, Some(Attempt::Refused(why)) if why.starts_with(MISMATCH)));
        let full = understood("write x 5", 200, r#"{"error":"full"}"#);
        assert!(matches!(full, Some(Attempt::Refused(why)) if why.contains("full")));
        let elsewhere = understood("write x 5", 503, r#"{"error":"not leader"}"#);
        assert!(matches!(elsewhere, Some(Attempt::Elsewhere { .. })));
    }
}
