//! Sparklines of throughput, latency and lag over time, with the faults marked below.
//!
//! ```text
//! line   = label, signs, 2 blanks, "max " the largest value
//! sign   = blank for nothing, or one of 8 blocks: its height grows with the square root of the
//!          value, so that a burst of replay does not flatten all the rest
//! faults = "!" where a fault takes effect, "," where it has none, "-" while it lasts
//! ```

use stormglass_scenarios::outcome::recording::{Bucket, RunHistory, TimeSeries};
use stormglass_sim::time::{Instant, Span};

use crate::page::Style;
use crate::report::PagePart;
use crate::summary::report::Report;
use crate::text::words::{self, count};

#[cfg(test)]
mod tests;

const FAULT_LEGEND: &str = "!  takes effect    ,  has no effect    -  is active";
/// Maximum length of a sparkline, in characters.
const MAX_LENGTH: usize = 56;
/// Width of the labels, in columns.
const LABEL_WIDTH: usize = 14;
/// Width reserved on the right for the maximum value, in columns.
const MAX_VALUE_WIDTH: usize = 24;
/// Blocks from lowest to highest. Zero is drawn as a space.
const BLOCKS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

/// Renders the sparklines; empty if the run's history was not recorded.
pub fn section(report: &Report<'_>) -> PagePart {
    let Some(history) = &report.outcome.recording else { return PagePart::default() };
    let series = &history.series;
    let available =
        report.terminal.width().saturating_sub(2 + LABEL_WIDTH + 2 + MAX_VALUE_WIDTH).max(8);
    let length = series.buckets.len().min(MAX_LENGTH).min(available);
    if length < 2 {
        return PagePart::default();
    }
    let duration = series.width * series.buckets.len() as u64;
    let column_span = Span::nanos(duration.as_nanos() / length as u64);
    let mut out = String::new();
    let mut row = |label: &str, values: &[u64], max_text: String| {
        let label =
            report.terminal.styled(Style::Dim, label) + &" ".repeat(LABEL_WIDTH - label.len());
        out.push_str(&format!("  {label}{}  {max_text}\n", sparkline(values)));
    };
    let rate = |metric: fn(&Bucket) -> u64| rates(series, length, metric);
    let peak = |values: &[u64]| values.iter().copied().max().unwrap_or(0);
    let per_second = |values: &[u64], unit: &str| {
        let peak_text = match peak(values) {
            small if small < 1_000_000 => words::thousandths(small),
            large => count(large / 1_000),
        };
        format!("max {peak_text} {unit}/s")
    };
    let read = rate(|bucket| bucket.read + bucket.replayed);
    row("read", &read, per_second(&read, "records"));
    let visible = rate(|bucket| bucket.visible);
    row("visible", &visible, per_second(&visible, "outputs"));
    let latency = peaks(series, length, |bucket| bucket.latency.p99.as_nanos());
    row("latency p99", &latency, format!("max {}", words::span(Span::nanos(peak(&latency)))));
    let lag = peaks(series, length, |bucket| bucket.lag);
    row("lag", &lag, format!("max {} records", count(peak(&lag))));
    let marks = fault_marks(report, history, length, duration);
    if !marks.is_empty() {
        let label = report.terminal.styled(Style::Dim, "faults")
            + &" ".repeat(LABEL_WIDTH - "faults".len());
        out.push_str(&format!("  {label}{}\n", report.terminal.styled(Style::Yellow, &marks)));
        let legend = report.terminal.styled(Style::Dim, FAULT_LEGEND);
        out.push_str(&format!("  {:LABEL_WIDTH$}{legend}\n", ""));
    }
    PagePart::of_text(format!("Over time ({} per column)", words::span(column_span)), out)
}

/// Splits the buckets into `length` groups, one per sparkline column.
fn column_buckets(series: &TimeSeries, length: usize) -> impl Iterator<Item = &[Bucket]> {
    let buckets = &series.buckets;
    let start = move |column: usize| column * buckets.len() / length;
    (0..length).map(move |column| &buckets[start(column)..start(column + 1)])
}

/// Returns the average rate of each column, in thousandths per second.
fn rates(series: &TimeSeries, length: usize, metric: impl Fn(&Bucket) -> u64) -> Vec<u64> {
    let rate = |buckets: &[Bucket]| {
        let sum: u128 = buckets.iter().map(|bucket| u128::from(metric(bucket))).sum();
        let nanos = u128::from(series.width.as_nanos()) * buckets.len() as u128;
        u64::try_from(sum * 1_000_000_000_000 / nanos).unwrap_or(u64::MAX)
    };
    column_buckets(series, length).map(rate).collect()
}

/// Returns the maximum of each column.
fn peaks(series: &TimeSeries, length: usize, metric: impl Fn(&Bucket) -> u64) -> Vec<u64> {
    column_buckets(series, length)
        .map(|buckets| buckets.iter().map(&metric).max().unwrap_or(0))
        .collect()
}

/// Draws values as blocks. Heights are proportional to the square root, scaled to the maximum.
pub fn sparkline(values: &[u64]) -> String {
    let max = u128::from(values.iter().copied().max().unwrap_or(0).max(1));
    let block = |value: &u64| match *value {
        0 => ' ',
        // The height in eighths is 8 * sqrt(value / max), computed in integers as sqrt(64 * value /
        // max).
        value => BLOCKS[((u128::from(value) * 64).div_ceil(max) - 1).isqrt() as usize],
    };
    values.iter().map(block).collect()
}

/// Draws the fault line: `!` where a fault takes effect, `,` where it has none, `-` while it lasts.
fn fault_marks(report: &Report<'_>, history: &RunHistory, length: usize, duration: Span) -> String {
    let column_at = |at: Instant| {
        let column =
            u128::from(at.nanos()) * length as u128 / u128::from(duration.as_nanos().max(1));
        (column as usize).min(length - 1)
    };
    let mut marks = vec![' '; length];
    for band in &history.faults {
        marks[column_at(band.from)..=column_at(band.until)].fill('-');
    }
    for fault in &report.outcome.faults {
        if let Some(at) = fault.at {
            let mark = &mut marks[column_at(at)];
            if *mark != '!' {
                *mark = if fault.took_effect { '!' } else { ',' };
            }
        }
    }
    marks.iter().collect::<String>().trim_end().to_string()
}
