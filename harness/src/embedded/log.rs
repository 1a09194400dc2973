//! The log of a node: its `tracing` events and its panics, each with the run's time.
//!
//! A log is the subscriber of a thread only while that runs the node, so the test's own subscriber is
//! unaffected. It ignores spans, because their registry would have to be current wherever a task is
//! dropped.

use std::env;
use std::fmt::{self, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use rashomon_nemesis::Node;
use tracing::field::Field;
use tracing::level_filters::LevelFilter;
use tracing::subscriber::Interest;
use tracing::{Event, Level, Metadata, Subscriber, span};
use tracing_subscriber::filter::Targets;

use super::lock;
use super::signals::Signals;
use super::virtual_time::Simulation;
use crate::directory::run_dir::RunDir;
use crate::run_files::logs::TimedLog;

/// The environment variable that selects the events.
const VARIABLE: &str = "RUST_LOG";
/// The size at which a log is full, in bytes. A report reads no more than this.
const BYTES_MAX: usize = 8 << 20;

/// The most detailed level at which a line can trigger a fault, whatever [`VARIABLE`] selects.
const TRIGGER_LEVEL: Level = Level::INFO;

/// What the nodes of a run log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Logging {
    /// Only warnings and errors, so that a seed that passes pays nearly nothing.
    Warnings,
    /// Everything that [`VARIABLE`] selects.
    Full,
    /// The same, and each line is also printed at once.
    Printed,
}

/// What the logs of a cluster share.
#[derive(Debug)]
pub(super) struct LogSettings {
    directory: RunDir,
    logging: Logging,
    targets: Targets,
    /// Why [`VARIABLE`] is ignored, if it is.
    error: Option<String>,
    /// The clock, if time is virtual.
    simulation: Option<Arc<Simulation>>,
    /// The real time at which the workload began.
    origin: OnceLock<Instant>,
    signals: Arc<Signals>,
}

impl LogSettings {
    pub(super) fn new(
        directory: RunDir,
        logging: Logging,
        simulation: Option<Arc<Simulation>>,
        signals: Arc<Signals>,
    ) -> Self {
        let default = || Targets::new().with_default(Level::INFO);
        // `Targets` would read an empty entry as the level `error`.
        let text = env::var(VARIABLE).unwrap_or_default();
        let entries: Vec<_> = text.split(',').map(str::trim).filter(|it| !it.is_empty()).collect();
        let text = (!entries.is_empty()).then(|| entries.join(","));
        let (targets, error) = match text.map(|text| text.parse::<Targets>()) {
            Some(Ok(targets)) => (targets, None),
            Some(Err(error)) => (default(), Some(error.to_string())),
            None => (default(), None),
        };
        LogSettings {
            directory,
            logging,
            targets,
            error,
            simulation,
            origin: OnceLock::new(),
            signals,
        }
    }

    pub(super) fn begin_workload(&self, origin: Instant) {
        self.origin.get_or_init(|| origin);
    }

    /// Returns the time of the history, or `None` before the workload.
    fn time(&self) -> Option<Duration> {
        match &self.simulation {
            Some(simulation) => simulation.workload_time(),
            None => self.origin.get().map(Instant::elapsed),
        }
    }

    fn max_level(&self) -> LevelFilter {
        let levels = self.targets.iter().map(|(_, level)| level);
        let selected = levels.chain(self.targets.default_level()).max().unwrap_or(LevelFilter::OFF);
        if self.logging == Logging::Warnings { selected.min(LevelFilter::WARN) } else { selected }
    }
}

/// The log of one node, through all of its restarts.
#[derive(Debug)]
pub(super) struct NodeLog {
    node: Node,
    settings: Arc<LogSettings>,
    max_level: LevelFilter,
    lines: Mutex<TimedLog>,
    is_full: AtomicBool,
    is_saved: AtomicBool,
}

impl NodeLog {
    pub(super) fn new(node: Node, settings: &Arc<LogSettings>) -> Self {
        let log = NodeLog {
            node,
            settings: settings.clone(),
            max_level: settings.max_level(),
            lines: Mutex::default(),
            is_full: AtomicBool::new(false),
            is_saved: AtomicBool::new(false),
        };
        if let Some(error) = &settings.error {
            let remedy = "use a list such as `info,my_store=debug`";
            log.write(Level::WARN, format_args!("{VARIABLE} is ignored: {error}; {remedy}"));
        }
        log
    }

    /// Returns whether the log takes the events of `target` at `level`.
    pub(super) fn is_enabled(&self, target: &str, level: Level) -> bool {
        level <= self.max_level && self.settings.targets.would_enable(target, &level)
    }

    /// Returns the time as the next line would show it.
    pub(super) fn time_label(&self) -> String {
        label_of(self.settings.time())
    }

    /// Returns whether the log takes more than warnings.
    pub(super) fn has_details(&self) -> bool {
        self.settings.logging != Logging::Warnings
    }

    /// Logs `message`. If the log is full, it is at most printed.
    pub(super) fn write(&self, level: Level, message: fmt::Arguments<'_>) {
        let is_kept = !self.is_full.load(Ordering::Relaxed);
        if is_kept || self.settings.logging == Logging::Printed {
            self.emit(level, message, is_kept);
        }
        if is_kept && lock(&self.lines).size() >= BYTES_MAX {
            self.is_full.store(true, Ordering::Relaxed);
            let notice = format_args!("this log is full; select less with {VARIABLE}");
            self.emit(Level::WARN, notice, true);
        }
    }

    /// Logs the `description` of a crash, even if the log is full.
    pub(super) fn write_crash(&self, description: fmt::Arguments<'_>) {
        self.emit(Level::ERROR, description, true);
    }

    /// Formatting and printing may panic or log, so neither holds the lock.
    fn emit(&self, level: Level, message: fmt::Arguments<'_>, is_kept: bool) {
        if self.is_saved.load(Ordering::Relaxed) {
            return;
        }
        let text = message.to_string().trim_end().replace('\n', "\n    ");
        let mut lines = lock(&self.lines);
        let time = self.settings.time();
        let line = format!("{} {} {level} {text}", label_of(time), self.node);
        if is_kept {
            lines.push(time.unwrap_or_default(), &line);
        }
        drop(lines);
        if self.settings.logging == Logging::Printed {
            eprintln!("{line}");
        }
    }

    /// Ends the log, and writes it to the run's directory.
    pub(super) fn save(&self) {
        self.is_saved.store(true, Ordering::Relaxed);
        let lines = std::mem::take(&mut *lock(&self.lines));
        // An error must not cost the run its verdict.
        let _ = lines.save(&self.settings.directory, &self.node.to_string());
    }
}

/// Formats the `time` of a line, which has none before the workload.
fn label_of(time: Option<Duration>) -> String {
    time.map_or("start".into(), |time| format!("{:.3}s", time.as_secs_f64()))
}

impl Subscriber for NodeLog {
    fn register_callsite(&self, metadata: &'static Metadata<'static>) -> Interest {
        // This makes `enabled` see each event that can be a trigger, once and without formatting it.
        let is_wanted = *metadata.level() <= TRIGGER_LEVEL
            || self.is_enabled(metadata.target(), *metadata.level());
        if is_wanted && !metadata.is_span() { Interest::sometimes() } else { Interest::never() }
    }

    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        let signals = &self.settings.signals;
        if metadata.is_event() && *metadata.level() <= TRIGGER_LEVEL && signals.watches_lines() {
            // The bridge from the crate `log` asks twice, and gives the place only the second time.
            let Some((file, line)) = metadata.file().zip(metadata.line()) else { return true };
            signals.on_log_line(self.node, file, line);
        }
        !metadata.is_span() && self.is_enabled(metadata.target(), *metadata.level())
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        let triggers = self.settings.signals.watches_lines().then_some(TRIGGER_LEVEL);
        Some(self.max_level.max(triggers.into()))
    }

    fn event(&self, event: &Event<'_>) {
        self.write(*event.metadata().level(), format_args!("{}", EventText(event)));
    }

    fn new_span(&self, _span: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }

    fn record(&self, _span: &span::Id, _values: &span::Record<'_>) {}

    fn record_follows_from(&self, _span: &span::Id, _follows: &span::Id) {}

    fn enter(&self, _span: &span::Id) {}

    fn exit(&self, _span: &span::Id) {}
}

/// Displays an event as `target: message name=value`.
struct EventText<'a>(&'a Event<'a>);

impl fmt::Display for EventText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut target = self.0.metadata().target().to_owned();
        let mut fields = String::new();
        self.0.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            let _ = match field.name() {
                "message" => write!(fields, " {value:?}"),
                // The bridge from the crate `log` puts a record's metadata into fields.
                "log.target" => {
                    target = format!("{value:?}").replace('"', "");
                    Ok(())
                }
                name if name.starts_with("log.") => Ok(()),
                name => write!(fields, " {name}={value:?}"),
            };
        });
        write!(f, "{target}:{fields}")
    }
}
