//! Follows the requests with which a store's start is checked: `ready`, `[leader]` and the smoke test.
//!
//! They are retried until they succeed, so a mistake in a store file looks like a slow store. The last
//! exchange shows the difference.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustc_hash::FxHashMap;

/// The target of the `tracing` events. Each exchange has the level `debug`, and one that keeps
/// repeating has `info`.
pub const LOG_TARGET: &str = "rashomon::start";
/// The time for which a request must get the same response before that is reported.
const REPORTED_AFTER: Duration = Duration::from_secs(5);

tokio::task_local! {
    static WATCH: Arc<Mutex<Watch>>;
}

#[derive(Default)]
struct Watch {
    request: Option<String>,
    response: Option<String>,
    /// The latest response to each request, and since when it has been the same.
    responses: FxHashMap<String, (String, Instant)>,
    has_reported: bool,
}

/// Runs `future`. Also returns the lines that describe its last request, and any response to that.
pub async fn watch<T>(future: impl Future<Output = T>) -> (T, Option<String>) {
    let watch = Arc::<Mutex<Watch>>::default();
    let output = WATCH.scope(watch.clone(), future).await;
    let Watch { request, response, .. } = std::mem::take(&mut *watch.lock());
    let response =
        response.map(|response| format!("\nits response: {response}")).unwrap_or_default();
    (output, request.map(|request| format!("last request: {request}{response}")))
}

/// Notes a request, if the current task is being watched.
pub(super) fn on_request(request: impl FnOnce() -> String) {
    let _ = WATCH.try_with(|watch| {
        let request = request();
        tracing::debug!(target: LOG_TARGET, "request   {request}");
        let mut watch = watch.lock();
        watch.request = Some(request);
        watch.response = None;
    });
}

/// Notes the response to the latest request, if the current task is being watched.
pub(super) fn on_response(response: impl FnOnce() -> String) {
    let _ = WATCH.try_with(|watch| {
        let response = response();
        tracing::debug!(target: LOG_TARGET, "response  {response}");
        let watch = &mut *watch.lock();
        let Some(request) = &watch.request else { return };
        match watch.responses.get(request) {
            Some((earlier, since)) if *earlier == response => {
                if since.elapsed() >= REPORTED_AFTER && !watch.has_reported {
                    watch.has_reported = true;
                    tracing::info!(target: LOG_TARGET, "still waiting: {request} keeps getting {response}");
                }
            }
            _ => _ = watch.responses.insert(request.clone(), (response.clone(), Instant::now())),
        }
        watch.response = Some(response);
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run_files::transcript::{note, note_response};

    #[tokio::test]
    async fn a_response_is_shown_only_with_its_own_request() {
        assert_eq!(watch(async {}).await.1, None);
        let answered = async {
            note("GET /a");
            note_response("404");
        };
        assert_eq!(watch(answered).await.1.unwrap(), "last request: GET /a\nits response: 404");
        let unanswered = async {
            note("GET /a");
            note_response("404");
            note("PUT /a");
        };
        assert_eq!(watch(unanswered).await.1.unwrap(), "last request: PUT /a");
    }
}
