//! Handles Ctrl-C, SIGTERM and SIGHUP. The first signal makes a run stop, heal its faults and report.
//! A second Ctrl-C or SIGTERM exits immediately.

use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use tokio::sync::watch;

use crate::exit::Exit;

/// Handle to a signal listener that runs for as long as its runtime does.
#[derive(Clone, Debug)]
pub(crate) struct Signals(Arc<AtomicU8>);

const INTERRUPTED: u8 = 1;
const TERMINATED: u8 = 2;

/// A second signal within this time of the first is ignored as a duplicate, because `timeout(1)`
/// signals both the process and its group.
const DUPLICATE_SIGNAL_WINDOW: Duration = Duration::from_millis(250);

impl Signals {
    /// Starts listening on the current runtime. The receiver becomes `true` at the first signal.
    pub(crate) fn listen() -> (Self, watch::Receiver<bool>) {
        let signals = Signals(Arc::default());
        let (stop, stopped) = watch::channel(false);
        tokio::spawn(signals.clone().handle_signals(move || _ = stop.send_replace(true)));
        (signals, stopped)
    }

    /// Starts listening on a dedicated thread, and sets `stop` at the first signal.
    ///
    /// # Errors
    /// Fails if the thread or its runtime cannot be created.
    pub(crate) fn listen_on_thread(stop: Arc<AtomicBool>) -> std::io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let signals = Signals(Arc::default());
        let handle = signals.clone().handle_signals(move || stop.store(true, Ordering::Relaxed));
        std::thread::Builder::new().spawn(move || runtime.block_on(handle))?;
        Ok(signals)
    }

    /// Calls `stop` at the first signal, and exits at the second.
    async fn handle_signals(self, stop: impl FnOnce()) {
        self.0.store(first_signal().await, Ordering::Relaxed);
        print_stderr!("stopping and checking the history so far; a second signal exits at once");
        stop();
        tokio::time::sleep(DUPLICATE_SIGNAL_WINDOW).await;
        next_signal().await;
        // The nodes exit too, because their pipe to this process closes.
        std::process::exit(self.exit().unwrap_or(Exit::Interrupted).code().into());
    }

    /// Returns the name of the received signal, if any.
    pub(crate) fn received(&self) -> Option<&'static str> {
        match self.0.load(Ordering::Relaxed) {
            INTERRUPTED => Some("SIGINT"),
            TERMINATED => Some("SIGTERM"),
            _ => None,
        }
    }

    /// Returns the exit code for the received signal, if any.
    pub(crate) fn exit(&self) -> Option<Exit> {
        match self.0.load(Ordering::Relaxed) {
            INTERRUPTED => Some(Exit::Interrupted),
            TERMINATED => Some(Exit::Terminated),
            _ => None,
        }
    }
}

/// Waits for a request to stop. A closed terminal counts as SIGTERM.
pub(crate) async fn first_signal() -> u8 {
    tokio::select! {
        kind = next_signal() => kind,
        () = first_hangup() => TERMINATED,
    }
}

/// Handles SIGHUP from now on, and returns a future that waits for it. Later ones are ignored, because
/// both the kernel and the shell send one. Under `nohup`, the future never completes.
pub(super) fn first_hangup() -> impl Future<Output = ()> {
    use tokio::signal::unix::{SignalKind, signal};
    // A shell inherits an ignored signal. Asking the kernel would need unsafe code.
    static IS_IGNORED: LazyLock<bool> = LazyLock::new(|| {
        let shell = Command::new("/bin/sh").args(["-c", "kill -HUP $$"]).output();
        shell.is_ok_and(|shell| shell.status.success())
    });
    let hangups = (!*IS_IGNORED).then(|| signal(SignalKind::hangup()).ok()).flatten();
    async {
        match hangups {
            Some(mut hangups) => _ = hangups.recv().await,
            None => std::future::pending().await,
        }
    }
}

#[cfg(unix)]
async fn next_signal() -> u8 {
    use tokio::signal::unix::{SignalKind, signal};
    let Ok(mut terminate) = signal(SignalKind::terminate()) else { return wait_for_ctrl_c().await };
    tokio::select! {
        kind = wait_for_ctrl_c() => kind,
        _ = terminate.recv() => TERMINATED,
    }
}

#[cfg(not(unix))]
async fn next_signal() -> u8 {
    wait_for_ctrl_c().await
}

async fn wait_for_ctrl_c() -> u8 {
    if tokio::signal::ctrl_c().await.is_err() {
        // The handler could not be installed, so wait forever.
        std::future::pending::<()>().await;
    }
    INTERRUPTED
}
