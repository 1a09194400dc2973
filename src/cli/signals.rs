//! Ctrl-C and SIGTERM: the first asks a run to stop, heal and report; the second ends it at once.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::time::Duration;

use tokio::sync::watch;

use crate::exit::Exit;

/// Listens for signals as long as the runtime lives.
#[derive(Clone, Debug)]
pub(super) struct Signals(Arc<AtomicU8>);

const INTERRUPTED: u8 = 1;
const TERMINATED: u8 = 2;

/// A signal within this time of the first is a duplicate: `timeout` signals both the process and its group.
const ECHO: Duration = Duration::from_millis(250);

impl Signals {
    /// Begins to listen; the receiver turns true at the first signal.
    pub(super) fn listen() -> (Self, watch::Receiver<bool>) {
        let signals = Signals(Arc::default());
        let (stop, stopped) = watch::channel(false);
        tokio::spawn(signals.clone().handle(move || _ = stop.send_replace(true)));
        (signals, stopped)
    }

    /// Listens without a runtime of the caller's; turns `stop` true at the first signal.
    ///
    /// # Errors
    /// When no thread or runtime can be had.
    pub(super) fn listen_beside(stop: Arc<AtomicBool>) -> std::io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let signals = Signals(Arc::default());
        let handle = signals.clone().handle(move || stop.store(true, Ordering::Relaxed));
        std::thread::Builder::new().spawn(move || runtime.block_on(handle))?;
        Ok(signals)
    }

    /// Calls `stop` at the first signal, and exits at the second.
    async fn handle(self, stop: impl FnOnce()) {
        self.0.store(next_signal().await, Ordering::Relaxed);
        tell!("stopping, with a verdict on what was recorded; a second signal exits at once");
        stop();
        tokio::time::sleep(ECHO).await;
        next_signal().await;
        // The nodes hold the other end of a pipe to this process and end with it.
        std::process::exit(self.exit().unwrap_or(Exit::Interrupted).code().into());
    }

    /// The name of the signal received, if any.
    pub(super) fn received(&self) -> Option<&'static str> {
        match self.0.load(Ordering::Relaxed) {
            INTERRUPTED => Some("SIGINT"),
            TERMINATED => Some("SIGTERM"),
            _ => None,
        }
    }

    /// The exit code of the signal received, if any.
    pub(super) fn exit(&self) -> Option<Exit> {
        match self.0.load(Ordering::Relaxed) {
            INTERRUPTED => Some(Exit::Interrupted),
            TERMINATED => Some(Exit::Terminated),
            _ => None,
        }
    }
}

#[cfg(unix)]
pub(super) async fn next_signal() -> u8 {
    use tokio::signal::unix::{SignalKind, signal};
    let Ok(mut terminate) = signal(SignalKind::terminate()) else { return interrupted().await };
    tokio::select! {
        kind = interrupted() => kind,
        _ = terminate.recv() => TERMINATED,
    }
}

#[cfg(not(unix))]
pub(super) async fn next_signal() -> u8 {
    interrupted().await
}

async fn interrupted() -> u8 {
    if tokio::signal::ctrl_c().await.is_err() {
        // No signal can be received; then none ever is.
        std::future::pending::<()>().await;
    }
    INTERRUPTED
}
