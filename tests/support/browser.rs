//! Drives a headless Chromium over two pipes with the Chrome DevTools Protocol, whose messages are
//! NUL-terminated JSON. This needs neither a port nor an extra dependency.

use std::fs::{File, OpenOptions};
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

/// Timeout for a response from the browser. Only a hang reaches this limit.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Width and height of the viewport, in pixels.
pub(crate) const VIEWPORT: (u32, u32) = (1280, 800);
/// The widths of a phone and of a laptop, in pixels.
pub(crate) const WIDTHS: [u32; 2] = [390, VIEWPORT.0];

/// A browser with one page. The process is killed on drop.
pub(crate) struct Browser {
    child: Child,
    to_browser: File,
    messages: Receiver<Value>,
    session: Option<String>,
    last_request_id: u64,
    /// Console messages, exceptions and network requests seen so far.
    problems: Vec<String>,
    _profile: tempfile::TempDir,
}

/// Returns the path of Chromium: `RASHOMON_CHROMIUM`, or the first known binary name on the `PATH`.
pub(crate) fn find() -> Option<PathBuf> {
    if let Some(configured) = std::env::var_os("RASHOMON_CHROMIUM") {
        return Some(configured.into());
    }
    let path = std::env::var_os("PATH")?;
    let names = ["chromium", "chromium-browser", "google-chrome", "google-chrome-stable"];
    std::env::split_paths(&path)
        .flat_map(|directory| names.map(|name| directory.join(name)))
        .find(|binary| binary.is_file())
}

/// Starts the browser, or reports the missing prerequisite and returns `None`.
pub(crate) fn start_browser() -> Option<Browser> {
    match find() {
        Some(binary) => Some(Browser::start(&binary)),
        None => {
            rashomon_prerequisite::missing("no Chromium on the PATH or in RASHOMON_CHROMIUM");
            None
        }
    }
}

impl Browser {
    /// Starts a browser with networking disabled.
    pub(crate) fn start(binary: &Path) -> Self {
        let profile = tempfile::tempdir().expect("a temporary directory");
        let [to_browser, from_browser] = ["to", "from"].map(|name| profile.path().join(name));
        let mkfifo = Command::new("mkfifo").args([&to_browser, &from_browser]).status();
        assert!(mkfifo.expect("`mkfifo` is installed").success());
        // Chromium reads file descriptor 3 and writes 4, so a shell sets up the redirections.
        let child = Command::new("sh")
            .args(["-c", r#"exec "$0" "$@" 3<"$TO_BROWSER" 4>"$FROM_BROWSER""#])
            .arg(binary)
            .args([
                "--headless",
                "--no-sandbox",
                "--disable-gpu",
                "--disable-quic",
                "--no-first-run",
            ])
            .args([
                "--disable-background-networking",
                "--disable-component-update",
                "--disable-sync",
            ])
            // Reduced motion disables smooth scrolling, which would move elements while they are
            // measured.
            .args(["--disable-dev-shm-usage", "--force-prefers-reduced-motion"])
            .arg("--remote-debugging-pipe")
            .arg(format!("--user-data-dir={}", profile.path().join("profile").display()))
            .env("TO_BROWSER", &to_browser)
            .env("FROM_BROWSER", &from_browser)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("a shell starts");
        // Opening a FIFO for both reading and writing does not block until the other end opens.
        let to_browser = OpenOptions::new().read(true).write(true).open(to_browser);
        let mut browser = Browser {
            child,
            to_browser: to_browser.expect("the FIFO exists"),
            messages: read_messages(from_browser),
            session: None,
            last_request_id: 0,
            problems: Vec::new(),
            _profile: profile,
        };
        browser.attach();
        browser
    }

    fn attach(&mut self) {
        let target = self.call("Target.createTarget", &json!({"url": "about:blank"}));
        let attached = json!({"targetId": target["targetId"], "flatten": true});
        let attached = self.call("Target.attachToTarget", &attached);
        self.session = attached["sessionId"].as_str().map(str::to_owned);
        for domain in ["Runtime", "Log", "Network", "Page"] {
            self.call(&format!("{domain}.enable"), &json!({}));
        }
        self.set_width(VIEWPORT.0);
        self.set_offline(true);
    }

    fn set_offline(&mut self, is_offline: bool) {
        let network = json!({
            "offline": is_offline, "latency": 0, "downloadThroughput": -1, "uploadThroughput": -1,
        });
        self.call("Network.emulateNetworkConditions", &network);
    }

    pub(crate) fn set_width(&mut self, width: u32) {
        let screen =
            json!({"width": width, "height": VIEWPORT.1, "deviceScaleFactor": 1, "mobile": false});
        self.call("Emulation.setDeviceMetricsOverride", &screen);
    }

    /// Asserts that no labels of `page` overlap and no tick is repeated, on a phone and on a laptop.
    #[track_caller]
    pub(crate) fn assert_legible(&mut self, page: &Path) {
        for width in WIDTHS {
            self.set_width(width);
            self.show(&page.canonicalize().expect("the page exists"));
            let defects = self.label_defects();
            assert_eq!(defects, [] as [&str; 0], "{} at {width} pixels", page.display());
        }
    }

    /// Describes the labels that overlap or repeat on the open page, and whether it is too wide.
    pub(crate) fn label_defects(&mut self) -> Vec<String> {
        serde_json::from_value(self.evaluate(include_str!("labels.js"))).expect("a list of defects")
    }

    /// Waits until the page has replaced itself.
    pub(crate) fn wait_for_reload(&mut self) {
        loop {
            let message = self.messages.recv_timeout(TIMEOUT).expect("the page reloads");
            if message["method"] == "Page.frameNavigated" {
                return;
            }
            self.record_problem(&message);
        }
    }

    /// Opens a report and waits until its scripts have initialised the timeline.
    pub(crate) fn open(&mut self, page: &Path) {
        self.show(page);
        self.wait_for("document.querySelector('.situation')?.textContent");
    }

    /// Opens a file and waits until it has loaded.
    pub(crate) fn show(&mut self, page: &Path) {
        self.navigate(&format!("file://{}", page.display()));
    }

    /// Opens `path` at a server on this machine, and waits until it has loaded.
    pub(crate) fn visit(&mut self, port: u16, path: &str) {
        self.set_offline(false);
        self.navigate("about:blank");
        self.navigate(&format!("http://127.0.0.1:{port}/{path}"));
    }

    fn navigate(&mut self, url: &str) {
        let response = self.call("Page.navigate", &json!({"url": url}));
        assert!(response.get("errorText").is_none(), "{response}");
        self.wait_for("document.readyState === 'complete'");
    }

    /// Switches between the dark and the light colour scheme.
    pub(crate) fn set_dark(&mut self, dark: bool) {
        let scheme = if dark { "dark" } else { "light" };
        let features = json!([{"name": "prefers-color-scheme", "value": scheme}]);
        self.call("Emulation.setEmulatedMedia", &json!({"features": features}));
    }

    /// Prints the page to PDF and discards the result.
    pub(crate) fn print(&mut self) {
        self.call("Page.printToPDF", &json!({}));
    }

    /// Evaluates a JavaScript expression on the page and returns its value. Promises are awaited.
    pub(crate) fn evaluate(&mut self, expression: &str) -> Value {
        let parameters =
            json!({"expression": expression, "returnByValue": true, "awaitPromise": true});
        let mut response = self.call("Runtime.evaluate", &parameters);
        assert!(response.get("exceptionDetails").is_none(), "{expression}: {response}");
        response["result"]["value"].take()
    }

    /// Waits until `expression` is not null, false or an empty string, and returns its value.
    pub(crate) fn wait_for(&mut self, expression: &str) -> Value {
        let started = Instant::now();
        loop {
            let value = self.evaluate(expression);
            if !matches!(&value, Value::Null | Value::Bool(false)) && value != "" {
                return value;
            }
            let problems = &self.problems;
            assert!(
                started.elapsed() < TIMEOUT,
                "timed out waiting for {expression}: {problems:?}"
            );
            thread::sleep(Duration::from_millis(20));
        }
    }

    /// Replaces the text of the input `selector`, as typing does.
    pub(crate) fn fill(&mut self, selector: &str, text: &str) {
        self.evaluate(&format!(
            "(() => {{ const input = document.querySelector({selector:?}); input.value = {text:?}; \
             input.dispatchEvent(new Event('input')); }})()"
        ));
        self.wait_for_frame();
    }

    /// Returns the text of the first element that matches `selector`.
    pub(crate) fn text(&mut self, selector: &str) -> String {
        let text = self.evaluate(&format!("document.querySelector({selector:?}).textContent"));
        text.as_str().expect("text").to_owned()
    }

    /// Presses and releases a key, given by name, such as `Escape`.
    pub(crate) fn press(&mut self, key: &str) {
        for kind in ["keyDown", "keyUp"] {
            self.call("Input.dispatchKeyEvent", &json!({"type": kind, "key": key, "code": key}));
        }
    }

    /// Scrolls to the first element that matches `selector`, and clicks it at `share` of its width.
    pub(crate) fn click(&mut self, selector: &str, share: f64) {
        let element = format!("document.querySelector({selector:?})");
        self.evaluate(&format!("{element}.scrollIntoView()"));
        // Hit testing uses the painted frame, not the DOM.
        self.wait_for_frame();
        let position = self.evaluate(&format!(
            "(() => {{ const box = {element}.getBoundingClientRect(); \
             return [box.left + {share} * box.width, box.top + box.height / 2]; }})()"
        ));
        for kind in ["mousePressed", "mouseReleased"] {
            let event = json!({
                "type": kind, "x": position[0], "y": position[1], "button": "left", "clickCount": 1,
            });
            self.call("Input.dispatchMouseEvent", &event);
        }
    }

    /// Returns the text that a reader sees without scrolling or opening a fold.
    pub(crate) fn visible_text(&mut self) -> String {
        self.evaluate(include_str!("visible.js")).as_str().expect("text").to_owned()
    }

    /// Waits until all pending changes have been painted.
    pub(crate) fn wait_for_frame(&mut self) {
        self.evaluate(
            "new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))",
        );
    }

    /// Scrolls the mouse wheel near the top edge of an element. Negative `pixels` scroll up.
    pub(crate) fn wheel(&mut self, selector: &str, pixels: f64, with_control: bool) {
        // Hit testing uses the painted frame, not the DOM.
        self.wait_for_frame();
        let position = self.evaluate(&format!(
            "(() => {{ const box = document.querySelector({selector:?}).getBoundingClientRect(); \
             return [box.left + box.width / 2, box.top + 20]; }})()"
        ));
        let [x, y] = [0, 1].map(|i| position[i].as_f64().expect("a pixel coordinate"));
        assert!(
            (0.0..f64::from(VIEWPORT.1)).contains(&y),
            "{selector} is outside the viewport: {position}"
        );
        let event = json!({
            "type": "mouseWheel", "x": x, "y": y, "deltaX": 0, "deltaY": pixels,
            "modifiers": if with_control { 2 } else { 0 },
        });
        self.call("Input.dispatchMouseEvent", &event);
    }

    /// Returns the exceptions, console messages and network requests seen so far.
    pub(crate) fn problems(&mut self) -> &[String] {
        while let Ok(message) = self.messages.try_recv() {
            self.record_problem(&message);
        }
        &self.problems
    }

    fn call(&mut self, method: &str, parameters: &Value) -> Value {
        self.last_request_id += 1;
        let mut message =
            json!({"id": self.last_request_id, "method": method, "params": parameters});
        if let Some(session) = &self.session {
            message["sessionId"] = json!(session);
        }
        let bytes = [message.to_string().as_bytes(), &[0]].concat();
        self.to_browser.write_all(&bytes).expect("the pipe to the browser is open");
        loop {
            let message = self.messages.recv_timeout(TIMEOUT);
            let mut message = message.unwrap_or_else(|error| panic!("{method}: {error}"));
            if message["id"] == json!(self.last_request_id) {
                assert!(message.get("error").is_none(), "{method}: {message}");
                return message["result"].take();
            }
            self.record_problem(&message);
        }
    }

    fn record_problem(&mut self, message: &Value) {
        let parameters = &message["params"];
        let problem = match message["method"].as_str() {
            Some("Runtime.exceptionThrown") => &parameters["exceptionDetails"],
            Some("Runtime.consoleAPICalled") => &parameters["args"],
            Some("Log.entryAdded") => &parameters["entry"],
            Some("Network.requestWillBeSent") => &parameters["request"]["url"],
            _ => return,
        };
        let local = ["file:", "data:", "about:", "http://127.0.0.1:"];
        let is_local = |url: &str| local.iter().any(|scheme| url.starts_with(scheme));
        if !problem.as_str().is_some_and(is_local) {
            self.problems.push(problem.to_string());
        }
    }
}

/// Returns `true` if the whole element is inside the viewport.
pub(crate) fn is_in_viewport(browser: &mut Browser, selector: &str) -> bool {
    let visible = browser.evaluate(&format!(
        "(() => {{ const box = document.querySelector({selector:?}).getBoundingClientRect(); \
         return box.width > 0 && box.left >= 0 && box.top >= 0 && box.right <= innerWidth && box.bottom <= innerHeight; }})()"
    ));
    visible == true
}

impl Drop for Browser {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn read_messages(pipe: PathBuf) -> Receiver<Value> {
    let (send, receive) = channel();
    thread::spawn(move || {
        let Ok(pipe) = File::open(pipe) else { return };
        let mut pipe = BufReader::new(pipe);
        let mut bytes = Vec::new();
        while pipe.read_until(0, &mut bytes).is_ok_and(|read| read > 0) {
            bytes.pop();
            let message = serde_json::from_slice(&bytes).expect("the browser sends JSON");
            if send.send(message).is_err() {
                return;
            }
            bytes.clear();
        }
    });
    receive
}
