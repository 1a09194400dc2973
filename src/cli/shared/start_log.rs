//! Shows why the start of a store takes long. With `--verbose`, shows each of its requests and responses.

use std::fmt;

use rashomon_harness::internal::run_files::start_watch::LOG_TARGET;
use rashomon_report::internal::document::look::Detail;
use tracing::field::Field;
use tracing::level_filters::LevelFilter;
use tracing::{Event, Subscriber};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;

use crate::cli::verbosity;

/// Prints the events of all later starts to standard error.
pub(crate) fn show() {
    let level = match verbosity() {
        Detail::Quiet => return,
        Detail::Normal => LevelFilter::INFO,
        Detail::Verbose => LevelFilter::DEBUG,
    };
    let filter = Targets::new().with_target(LOG_TARGET, level);
    // An earlier run of this process may have done so.
    let _ = tracing_subscriber::registry().with(Printer.with_filter(filter)).try_init();
}

struct Printer;

impl<S: Subscriber> Layer<S> for Printer {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        event.record(&mut |_: &Field, message: &dyn fmt::Debug| print_stderr!("{message:?}"));
    }
}
