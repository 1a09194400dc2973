//! Runs code whose changes to its thread must not last.

/// Calls `run` on a short-lived thread, which may change its namespaces.
pub(crate) fn on_thread<T: Send>(run: impl FnOnce() -> T + Send) -> T {
    let runtime = tokio::runtime::Handle::current();
    let run = || {
        let _context = runtime.enter();
        run()
    };
    std::thread::scope(|scope| scope.spawn(run).join())
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
