//! Checks the input.

use stormglass_sim::time::Span;
use stormglass_sim::units::Between;

use crate::problem::{InvalidValue, invalid, require_positive};
use crate::scenario::MAX_RECORDS;
use crate::scenario::{InputSettings, InputSource, Medium, Pace};

/// Maximum size of the vocabulary. Its table has 8 bytes per word.
const MAX_VOCABULARY: u32 = 1_000_000;
/// Maximum factor by which a burst multiplies the input rate.
const MAX_BURST_FACTOR: u32 = 1_000;

/// Checks one input topic. Error paths are relative to the topic's key.
pub(super) fn check(input: &InputSettings) -> Result<(), InvalidValue> {
    if input.partitions == 0 {
        return invalid("partitions", "the input needs at least 1 partition", "");
    }
    let mut used = input.shares.iter().take(input.partitions.into());
    if !input.shares.is_empty() && used.all(|share| *share == 0) {
        return invalid("shares", "all partitions are empty", "write a share above 0");
    }
    if input.rate.records == 0 || input.rate.per.is_zero() {
        return invalid("rate", "a rate of 0: no record would ever arrive", "");
    }
    check_source(input)?;
    if input.pace == Pace::Recorded && input.burst.is_some() {
        let message = "`burst` changes the rate, but records arrive at their recorded times";
        return invalid("burst", message, "remove it, or `pace`");
    }
    let shift = match input.source {
        InputSource::Words { shift, .. } => shift,
        _ => None,
    };
    // An absent duration counts as 1 s, which passes the checks.
    let shortest = |span: Option<Between<Span>>| span.map_or(Span::secs(1), |span| span.min);
    let spans = [
        ("burst.every", shortest(input.burst.map(|burst| burst.every))),
        ("burst.for", shortest(input.burst.map(|burst| burst.lasting))),
        ("words.shift", shortest(shift)),
        ("retention", shortest(input.retention)),
        ("for", input.lasting.unwrap_or(Span::secs(1))),
        ("backlog", input.backlog.unwrap_or(Span::secs(1))),
    ];
    require_positive(&spans, "10s")?;
    if let Some((path, span)) = spans.iter().find(|(_, span)| *span < Span::millis(1)) {
        return invalid(*path, format!("{span} is too short"), "write at least 1ms");
    }
    let Some(Between { min, max }) = input.burst.map(|burst| burst.times) else { return Ok(()) };
    if min == 0 || max > MAX_BURST_FACTOR {
        let times = if min == 0 { min } else { max };
        let message = format!("{times} times the rate is out of range");
        let help = format!("write a number from 1 to {MAX_BURST_FACTOR}");
        return invalid("burst.times", message, help);
    }
    Ok(())
}

fn check_source(input: &InputSettings) -> Result<(), InvalidValue> {
    let empty = |path: &str, item: &str| {
        let help = format!("remove it for all {item}s");
        invalid(path, format!("a limit of 0 leaves no {item}"), help)
    };
    let out_of_range = |path: &str| {
        invalid(path, "`count` is out of range", format!("write a count from 1 to {MAX_RECORDS}"))
    };
    match &input.source {
        InputSource::Words { count, .. } if !(1..=MAX_RECORDS).contains(count) => {
            out_of_range("words.count")
        }
        InputSource::Rows { count, .. } if !(1..=MAX_RECORDS).contains(count) => {
            out_of_range("rows.count")
        }
        InputSource::Csv { limit: Some(0), .. } => empty("csv.limit", "row"),
        InputSource::Jsonl { limit: Some(0), .. } => empty("jsonl.limit", "record"),
        InputSource::Topic { limit: Some(0), .. } => empty("topic.limit", "record"),
        InputSource::Generator { limit: Some(0), .. } => empty("generator.limit", "record"),
        InputSource::Rows { limit: Some(0), .. } => empty("rows.limit", "record"),
        InputSource::Words { vocabulary, .. } if !(1..=MAX_VOCABULARY).contains(vocabulary) => {
            let help = format!("write a number from 1 to {MAX_VOCABULARY}");
            invalid("words.vocabulary", "`vocabulary` is out of range", help)
        }
        InputSource::Words { skew, .. } if !(0.0..=8.0).contains(skew) => {
            let help = "write a number from 0 (all words equally frequent) to 8";
            invalid("words.skew", format!("a skew of {skew} is out of range"), help)
        }
        InputSource::Topic { .. }
            if !matches!(input.medium, None | Some(Medium::Topic | Medium::Queue)) =>
        {
            let message = "a sink publishes to a topic or to a queue";
            invalid("medium", message, "write \"queue\", or remove it")
        }
        InputSource::Topic { compacted_until: Some(_), .. }
            if input.medium.is_some_and(|medium| medium != Medium::Topic)
                || input.service.is_some() =>
        {
            let help = "remove it, or `medium`";
            invalid("topic.compacted-until", "only a topic can be compacted", help)
        }
        _ => Ok(()),
    }
}
