//! Human-readable formatting of numbers, durations, sizes and lists.

use stormglass_sim::time::{Instant, Span};

#[cfg(test)]
mod tests;

/// Formats a number with thousands separators: `20,000`.
pub fn count(n: u64) -> String {
    let digits = n.to_string();
    let mut out = String::with_capacity(digits.len() + digits.len() / 3);
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            out.push(',');
        }
        out.push(digit);
    }
    out
}

/// Formats a count with its noun: `1 record`, `3 records`, `3 batches`.
pub fn plural(n: u64, singular: &str) -> String {
    let ending = match n {
        1 => "",
        _ if singular.ends_with("ch") => "es",
        _ => "s",
    };
    format!("{} {singular}{ending}", count(n))
}

/// Formats a share to a tenth of a percent: `96.2%`. `0%` and `100%` are exact, never the result of
/// rounding.
pub fn percent(part: u64, whole: u64) -> String {
    match part {
        0 => "0%".to_string(),
        part if part == whole => "100%".to_string(),
        part if part < whole / 2_000 => "<0.1%".to_string(),
        part => {
            let whole = u128::from(whole.max(1));
            let tenths = (u128::from(part) * 1_000 + whole / 2) / whole;
            let tenths = tenths.clamp(1, 999);
            format!("{}.{}%", tenths / 10, tenths % 10)
        }
    }
}

/// Formats a duration with three to four digits: `1.006 s`, `16.9 ms`, `850 us`.
pub fn span(span: Span) -> String {
    // Each threshold is the first value that would round up to the next format.
    match span.as_nanos() {
        0 => "0".to_string(),
        n if n >= LONG_TIME.as_nanos() => {
            clock_time(n.saturating_add(500_000_000) / 1_000_000_000 * 1_000, 0)
        }
        n if n >= 99_999_500_000 => decimal(n, 1_000_000_000, 1, "s"),
        n if n >= 999_950_000 => decimal(n, 1_000_000_000, 3, "s"),
        n if n >= 999_500 => decimal(n, 1_000_000, 1, "ms"),
        n if n >= 1_000 => decimal(n, 1_000, 0, "us"),
        n => format!("{n} ns"),
    }
}

/// Formats a time since the start of the run, to the millisecond.
pub fn instant(at: Instant) -> String {
    match at.nanos() {
        // The second term rounds half a millisecond up, without overflow.
        n if n >= LONG_TIME.as_nanos() => clock_time(n / 1_000_000 + n / 500_000 % 2, 3),
        n => decimal(n, 1_000_000_000, 3, "s"),
    }
}

/// Times from this one on are written in minutes and hours.
const LONG_TIME: Span = Span::secs(600);

/// Formats milliseconds as `1 h 2 min 59.571 s`, without the parts that are zero.
fn clock_time(millis: u64, digits: u32) -> String {
    let (hours, minutes, rest) = (millis / 3_600_000, millis / 60_000 % 60, millis % 60_000);
    let parts = [
        (hours, decimal(hours, 1, 0, "h")),
        (minutes, format!("{minutes} min")),
        (rest, decimal(rest, 1_000, digits, "s")),
    ];
    let non_zero = parts.into_iter().filter(|(amount, _)| *amount > 0);
    Vec::from_iter(non_zero.map(|(_, text)| text)).join(" ")
}

/// Formats a size: `812 B`, `41.2 kB`. Exact multiples of a unit have no decimals: `4 MB`.
pub fn bytes(n: u64) -> String {
    match n {
        n if n >= 1_000_000_000 && n % 1_000_000_000 == 0 => {
            format!("{} GB", count(n / 1_000_000_000))
        }
        n if n >= 1_000_000 && n % 1_000_000 == 0 => format!("{} MB", n / 1_000_000),
        n if n >= 1_000 && n % 1_000 == 0 => format!("{} kB", n / 1_000),
        n if n >= 999_950_000 => decimal(n, 1_000_000_000, 2, "GB"),
        n if n >= 999_950 => decimal(n, 1_000_000, 1, "MB"),
        n if n >= 1_000 => decimal(n, 1_000, 1, "kB"),
        n => format!("{n} B"),
    }
}

/// Formats a number given in thousandths, with one decimal: `1,000.0`.
pub fn thousandths(n: u64) -> String {
    let tenths = (u128::from(n) + 50) / 100;
    let whole = u64::try_from(tenths / 10).unwrap_or(u64::MAX);
    format!("{}.{}", count(whole), tenths % 10)
}

/// Formats `n / unit`, rounded to `digits` decimals and followed by `name`.
fn decimal(n: u64, unit: u64, digits: u32, name: &str) -> String {
    let scale = 10u128.pow(digits);
    let scaled = (u128::from(n) * scale + u128::from(unit) / 2) / u128::from(unit);
    let whole = count(u64::try_from(scaled / scale).unwrap_or(u64::MAX));
    match digits {
        0 => format!("{whole} {name}"),
        _ => format!("{whole}.{:0width$} {name}", scaled % scale, width = digits as usize),
    }
}

/// Joins words as in `1, 2 and 4`.
pub fn join_with_and(words: &[String]) -> String {
    match words {
        [] => String::new(),
        [only] => only.clone(),
        [many @ .., last] => format!("{} and {last}", many.join(", ")),
    }
}

/// Surrounds a text with a prefix and a suffix. An empty text stays empty.
pub fn unless_empty(before: &str, text: &str, after: &str) -> String {
    if text.is_empty() { String::new() } else { format!("{before}{text}{after}") }
}
