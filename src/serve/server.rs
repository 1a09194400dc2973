//! The web server of `rashomon serve`: the home page, live updates, and read-only access to run
//! files.
//!
//! It listens on 127.0.0.1 by default, never modifies a run, and serves nothing outside its
//! directory. Other users of the machine can connect too, so every path starts with a random token.
//! To prevent DNS rebinding, it responds only to requests for `localhost` or for the
//! host that it listens on.

use std::convert::Infallible;
use std::fs;
use std::net::IpAddr;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, Uri, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{Html, IntoResponse, Redirect, Response};
use axum::routing::get;
use futures_util::stream::{Stream, unfold};
use parking_lot::{Mutex, MutexGuard};
use percent_encoding::percent_decode_str;
use rashomon_report::internal::run::html::navigation::{CAMPAIGN_PAGE, COMPARISON_PAGE};
use rashomon_report::internal::summary::home_page::{render, render_files};
use tokio::net::TcpListener;
use tokio::sync::broadcast;

use super::index::{Changes, Index};
use super::links::Links;
use super::summaries;

/// Interval between checks for changes while a page is open.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Number of polls between full rescans of the runs, which happen even if nothing appears to have
/// changed.
const FULL_REFRESH_POLLS: u32 = 10;

/// File names served as HTML. Everything else is served as plain text, because the store under test
/// may have written it.
const HTML_FILE_NAMES: [&str; 5] =
    ["report.html", "history.html", CAMPAIGN_PAGE, COMPARISON_PAGE, summaries::PAGE_NAME];

/// Content security policy for reports, which may come from someone else's run. Their scripts run
/// in a separate origin, so they cannot read other runs, and they cannot load anything. Rashomon's
/// own pages add a stricter policy with the hashes of their scripts.
const PAGE_POLICY: &str = "sandbox allow-scripts; default-src 'none'; script-src 'unsafe-inline'; \
    style-src 'unsafe-inline'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

#[derive(Clone)]
struct ServerState {
    root: Arc<PathBuf>,
    index: Arc<Mutex<Index>>,
    updates: broadcast::Sender<String>,
}

impl ServerState {
    fn index(&self) -> MutexGuard<'_, Index> {
        self.index.lock()
    }
}

/// Serves `root` on a host name or address until the process exits. Calls `listening` with the URL of
/// the home page first.
///
/// # Errors
/// Fails if the host is unknown or the address cannot be bound.
pub(crate) async fn serve(
    root: &Path,
    host: &str,
    port: u16,
    listening: impl FnOnce(&str),
) -> std::io::Result<()> {
    let root = fs::canonicalize(root)?;
    let listener = TcpListener::bind((host, port)).await.map_err(|error| {
        std::io::Error::new(error.kind(), format!("cannot listen on {host}, port {port}: {error}"))
    })?;
    let address = listener.local_addr()?;
    let token: Arc<str> = format!("{:032x}", rand::random::<u128>()).into();
    listening(&format!("http://{address}/{token}/"));
    let bound = BoundHost { name: host.into(), address: address.ip() };
    let (updates, _) = broadcast::channel(64);
    let index = Arc::new(Mutex::new(Index::open(&root)));
    let shared = ServerState { root: Arc::new(root), index, updates };
    tokio::spawn(poll_for_changes(shared.clone()));
    let pages = Router::new()
        .route("/", get(serve_home_page))
        .route("/-/news", get(stream_updates))
        .fallback(get(serve_file))
        .with_state(shared);
    // The pages have their own router, because a layer runs after the route is chosen.
    let guarded = Router::new()
        .fallback_service(pages)
        .layer(from_fn_with_state(token, check_and_remove_token))
        .layer(from_fn_with_state(bound, check_host_and_add_headers));
    axum::serve(listener, guarded).await
}

/// Rejects a request whose path does not start with `token`, and passes on the rest of any other.
async fn check_and_remove_token(
    State(token): State<Arc<str>>,
    mut request: Request,
    next: Next,
) -> Response {
    let rest = request.uri().path().strip_prefix('/').and_then(|path| path.strip_prefix(&*token));
    match rest.map(|rest| (rest.is_empty(), rest.parse::<Uri>())) {
        Some((true, _)) => Redirect::temporary(&with_trailing_slash(&token)).into_response(),
        Some((_, Ok(uri))) if uri.path().starts_with('/') && uri.authority().is_none() => {
            *request.uri_mut() = uri;
            next.run(request).await
        }
        _ => (StatusCode::FORBIDDEN, "open the whole address that `rashomon serve` printed\n")
            .into_response(),
    }
}

async fn poll_for_changes(shared: ServerState) {
    for poll in (0..FULL_REFRESH_POLLS).cycle() {
        tokio::time::sleep(POLL_INTERVAL).await;
        if shared.updates.receiver_count() == 0 {
            continue;
        }
        let state = shared.clone();
        let refresh = move || {
            let mut index = state.index();
            if poll == 0 || index.may_have_changed() { index.refresh() } else { Changes::default() }
        };
        let updates = tokio::task::spawn_blocking(refresh).await;
        if let Some(updates) = updates.ok().filter(|updates| !updates.is_empty()) {
            let text = serde_json::to_string(&updates).expect("all map keys are strings");
            let _ = shared.updates.send(text);
        }
    }
}

/// The host that the server listens on.
#[derive(Clone)]
struct BoundHost {
    name: Arc<str>,
    address: IpAddr,
}

impl BoundHost {
    /// Returns `true` if a request with this `Host` header should be served. IP addresses are safe
    /// to accept, because DNS rebinding only works with names.
    fn accepts(&self, host: &str) -> bool {
        let name = match host.strip_prefix('[') {
            Some(rest) => rest.split_once(']').map_or(rest, |(address, _)| address),
            None => host.rsplit_once(':').map_or(host, |(name, _)| name),
        };
        let is_ours = |address: IpAddr| self.address.is_unspecified() || address == self.address;
        matches!(name, "127.0.0.1" | "localhost")
            || name.eq_ignore_ascii_case(&self.name)
            || name.parse().is_ok_and(is_ours)
    }
}

/// Rejects requests for unknown host names, which may be DNS rebinding attacks, and adds security
/// headers to responses.
async fn check_host_and_add_headers(
    State(bound): State<BoundHost>,
    request: Request,
    next: Next,
) -> Response {
    let host = request.headers().get(header::HOST).and_then(|host| host.to_str().ok());
    if !host.is_some_and(|host| bound.accepts(host)) {
        return (
            StatusCode::FORBIDDEN,
            "unknown host name; use the server's IP address, as in http://127.0.0.1:PORT\n",
        )
            .into_response();
    }
    let mut response = next.run(request).await;
    for (name, value) in [
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
        (header::CACHE_CONTROL, "no-cache"),
    ] {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    // The home page and the directory listings declare the rest of their policy in their HTML.
    let policy = HeaderValue::from_static("frame-ancestors 'none'");
    response.headers_mut().entry(header::CONTENT_SECURITY_POLICY).or_insert(policy);
    response
}

async fn serve_home_page(State(shared): State<ServerState>) -> Html<String> {
    let page = tokio::task::spawn_blocking(move || {
        let mut index = shared.index();
        let updates = index.refresh();
        if !updates.is_empty() {
            // Forward the changes to open pages, which would otherwise miss them.
            let _ = serde_json::to_string(&updates).map(|text| shared.updates.send(text));
        }
        render(&index.home(), true)
    });
    Html(page.await.unwrap_or_default())
}

async fn stream_updates(
    State(shared): State<ServerState>,
) -> Sse<impl Stream<Item = Result<Event, Infallible>>> {
    let updates = unfold(shared.updates.subscribe(), async |mut updates| {
        loop {
            match updates.recv().await {
                Ok(text) => return Some((Ok(Event::default().data(text)), updates)),
                Err(broadcast::error::RecvError::Lagged(_)) => {}
                Err(broadcast::error::RecvError::Closed) => return None,
            }
        }
    });
    Sse::new(updates).keep_alive(KeepAlive::default())
}

async fn serve_file(State(shared): State<ServerState>, uri: Uri) -> Response {
    let read = move || {
        let respond = |name: &Path, page: String| {
            Some(
                (content_headers(name), Links::new(&shared.root, "").add(page, name.parent()?))
                    .into_response(),
            )
        };
        // A campaign's own page is out of date if the campaign was killed.
        if let Some((parent, name @ (summaries::PAGE_NAME | CAMPAIGN_PAGE))) =
            uri.path().rsplit_once('/')
        {
            let directory = if parent.is_empty() {
                shared.root.to_path_buf()
            } else {
                resolve_url_path(&shared.root, parent)?
            };
            if let Some(page) = summaries::page(&directory) {
                return respond(&directory.strip_prefix(&*shared.root).ok()?.join(name), page);
            }
        }
        let path = resolve_url_path(&shared.root, uri.path())?;
        if path.is_dir() {
            // A listing has relative links, so its URL must end in a slash.
            let address = uri.path().strip_suffix('/');
            return match address {
                Some(_) => {
                    Some(Html(render_directory_listing(&shared.root, &path)?).into_response())
                }
                None => Some(Redirect::temporary(&with_trailing_slash(uri.path())).into_response()),
            };
        }
        let name = path.strip_prefix(&*shared.root).ok()?;
        if is_page(name) {
            return respond(name, String::from_utf8_lossy(&fs::read(&path).ok()?).into_owned());
        }
        Some((content_headers(name), fs::read(&path).ok()?).into_response())
    };
    match tokio::task::spawn_blocking(read).await {
        Ok(Some(response)) => response,
        _ => (StatusCode::NOT_FOUND, "file not found\n").into_response(),
    }
}

/// Returns the relative URL that leads from `path` to the same path with a final slash.
fn with_trailing_slash(path: &str) -> String {
    format!("./{}/", path.rsplit('/').next().unwrap_or_default().replace('\\', "%5C"))
}

/// Renders the file listing of `directory`.
fn render_directory_listing(root: &Path, directory: &Path) -> Option<String> {
    let entry = |entry: fs::DirEntry| {
        let file = entry.metadata().ok()?;
        let name = entry.file_name().to_string_lossy().into_owned();
        Some((name, file.is_file().then_some(file.len())))
    };
    let mut files: Vec<(String, Option<u64>)> =
        fs::read_dir(directory).ok()?.flatten().filter_map(entry).collect();
    files.sort();
    let place = directory.strip_prefix(root).ok()?;
    Some(Links::new(root, "").add(render_files(&place.to_string_lossy(), &files), place))
}

/// Resolves the URL `path` to a file or directory inside `root`. Returns `None` if it lies outside,
/// even through symlinks.
fn resolve_url_path(root: &Path, path: &str) -> Option<PathBuf> {
    let path = percent_decode_str(path.trim_start_matches('/')).decode_utf8().ok()?;
    let path = Path::new(&*path);
    if path.components().any(|part| !matches!(part, Component::Normal(_))) {
        return None;
    }
    let real = fs::canonicalize(root.join(path)).ok()?;
    (real.starts_with(root) && real != root).then_some(real)
}

/// Returns whether to serve `path` as HTML. It is relative to the served directory.
fn is_page(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let is_node_file = path.components().any(|part| part.as_os_str() == "nodes");
    HTML_FILE_NAMES.contains(&&*name) && !is_node_file
}

/// Returns the content type and security policy headers for `path`, which is relative to the served
/// directory.
fn content_headers(path: &Path) -> HeaderMap {
    let (kind, policy) = match is_page(path) {
        true => ("text/html; charset=utf-8", PAGE_POLICY),
        false => ("text/plain; charset=utf-8", "default-src 'none'"),
    };
    let headers = [(header::CONTENT_TYPE, kind), (header::CONTENT_SECURITY_POLICY, policy)];
    headers.map(|(name, value)| (name, HeaderValue::from_static(value))).into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_bound_host_is_accepted() {
        for (name, address, host, is_accepted) in [
            ("127.0.0.1", "127.0.0.1", "192.0.2.1:80", false),
            ("0.0.0.0", "0.0.0.0", "192.0.2.1:80", true),
            ("0.0.0.0", "0.0.0.0", "other.invalid:80", false),
            ("::1", "::1", "[::1]:80", true),
            ("lab.invalid", "192.0.2.1", "LAB.invalid", true),
        ] {
            let bound =
                BoundHost { name: name.into(), address: address.parse().expect("an address") };
            assert_eq!(bound.accepts(host), is_accepted, "{host} on {name}");
        }
    }

    #[test]
    fn no_path_escapes_the_root() {
        let parent = tempfile::tempdir().expect("a directory");
        let root = parent.path().join("runs");
        fs::create_dir_all(root.join("a b")).expect("the directory is writable");
        fs::write(root.join("a b/history.jsonl"), "inside").expect("the directory is writable");
        fs::write(parent.path().join("secret"), "outside").expect("the directory is writable");
        let root = fs::canonicalize(root).expect("the directory exists");
        assert!(resolve_url_path(&root, "/a%20b/history.jsonl").is_some());
        #[cfg(unix)]
        std::os::unix::fs::symlink(parent.path().join("secret"), root.join("link"))
            .expect("a link");
        assert!(
            render_directory_listing(&root, &root.join("a b"))
                .is_some_and(|it| it.contains("history.jsonl"))
        );
        for path in [
            "/../secret",
            "/%2e%2e/secret",
            "/a%20b/../../secret",
            "/a%20b/%2E%2E%2F%2e%2e/secret",
            "//etc/passwd",
            "/%2fetc/passwd",
            "/link",
            "/a%20b/history.jsonl%00",
            "/%zz",
            "/%2",
            "/",
        ] {
            assert_eq!(resolve_url_path(&root, path), None, "{path}");
        }
    }

    #[test]
    fn no_redirect_leads_to_another_host() {
        assert_eq!(
            ["/a", "//a", "///a/b", "/\\a"].map(with_trailing_slash),
            ["./a/", "./a/", "./b/", "./%5Ca/"]
        );
    }

    #[test]
    fn only_reports_are_served_as_html() {
        let of = |name: &str| content_headers(Path::new(name))[header::CONTENT_TYPE].clone();
        assert_eq!(of("x/report.html"), "text/html; charset=utf-8");
        for untrusted in ["x/evil.html", "x/nodes/n1/report.html"] {
            assert_eq!(of(untrusted), "text/plain; charset=utf-8");
        }
    }
}
