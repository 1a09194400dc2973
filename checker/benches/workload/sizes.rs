//! History sizes for the benchmarks.

/// Returns the powers of ten from 10,000 up to `default_limit`, or up to `RASHOMON_BENCH_MAX` if
/// that is set.
pub(crate) fn sizes(default_limit: usize) -> impl Iterator<Item = usize> {
    let limit = std::env::var("RASHOMON_BENCH_MAX").ok().and_then(|limit| limit.parse().ok());
    let limit = limit.unwrap_or(default_limit);
    (4..=7).map(|power| 10usize.pow(power)).filter(move |&size| size <= limit)
}
