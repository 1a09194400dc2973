//! Formats numbers, times and sizes for display.

/// Formats a time since the start of the run: `4.102 s`.
pub fn instant(ns: u64) -> String {
    format!("{:.3} s", ns as f64 / 1e9)
}

/// Formats a duration in a suitable unit: `120 µs`, `3.1 ms`, `1.20 s`.
pub fn span(ns: u64) -> String {
    let ns_f64 = ns as f64;
    match ns {
        0 => "0".into(),
        1..1_000_000 => format!("{:.0} µs", ns_f64 / 1e3),
        1_000_000..1_000_000_000 => format!("{:.1} ms", ns_f64 / 1e6),
        _ => format!("{:.2} s", ns_f64 / 1e9),
    }
}

/// Formats a count with thousands separators: `96,412`.
pub fn count(number: usize) -> String {
    let digits = number.to_string();
    let mut text = String::with_capacity(digits.len() + digits.len() / 3);
    for (position, digit) in digits.chars().enumerate() {
        if position > 0 && (digits.len() - position).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Formats a count followed by a singular or plural noun: `1 election`, `3 elections`.
pub fn many(number: usize, noun: &str) -> String {
    format!("{} {noun}{}", count(number), if number == 1 { "" } else { "s" })
}

/// Formats a number of bytes in binary units: `1.5 KiB`.
pub fn size(bytes: usize) -> String {
    let units = ["KiB", "MiB", "GiB", "TiB"];
    let mut size = bytes as f64 / 1024.0;
    let mut unit = 0;
    while size >= 1024.0 && unit + 1 < units.len() {
        size /= 1024.0;
        unit += 1;
    }
    match bytes < 1024 {
        true => format!("{bytes} B"),
        false => format!("{size:.1} {}", units[unit]),
    }
}

/// Formats the start of a message about something that happened at `time`: `at 1.2 s`.
pub(crate) fn at_time(time: std::time::Duration) -> String {
    format!("at {:.1} s", time.as_secs_f64())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_have_units() {
        assert_eq!([0, 1023].map(size), ["0 B", "1023 B"]);
        assert_eq!([1024, 1536, 5 << 20].map(size), ["1.0 KiB", "1.5 KiB", "5.0 MiB"]);
    }

    #[test]
    fn formats_counts_and_times() {
        assert_eq!(
            [0, 999, 1000, 96_412, 1_234_567].map(count).join(" "),
            "0 999 1,000 96,412 1,234,567"
        );
        assert_eq!(many(1, "election"), "1 election");
        assert_eq!(many(0, "election"), "0 elections");
        assert_eq!(instant(4_102_400_000), "4.102 s");
        assert_eq!(
            [120_000, 3_140_000, 1_204_000_000].map(span).join(", "),
            "120 µs, 3.1 ms, 1.20 s"
        );
    }
}
