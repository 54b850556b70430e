//! Validates the rate, the size and the partition shares of an input topic.

use stormglass_sim::settings::check_range;

use crate::limits::{MAX_RECORDS, MAX_VOCABULARY};
use crate::problem::{InvalidValue, invalid};
use crate::scenario::{InputSettings, InputSource, Pace};

/// Checks one input topic, as it is simulated. Error paths are relative to the topic's key.
pub(super) fn check(input: &InputSettings) -> Result<(), InvalidValue> {
    let mut used = input.shares.iter().take(input.partitions.into());
    if !input.shares.is_empty() && used.all(|share| *share == 0) {
        return invalid("shares", "all partitions are empty", "write a share above 0");
    }
    if input.rate.records == 0 || input.rate.per.is_zero() {
        return invalid("rate", "a rate of 0: no record would ever arrive", "");
    }
    if input.pace == Pace::Recorded && input.burst.is_some() {
        let message = "`burst` changes the rate, but records arrive at their recorded times";
        return invalid("burst", message, "remove it, or `pace`");
    }
    match input.source {
        InputSource::Words { count, vocabulary, .. } => {
            check_range("words.count", count, 1..=MAX_RECORDS)?;
            check_range("words.vocabulary", vocabulary, 1..=MAX_VOCABULARY)
        }
        InputSource::Rows { count, .. } => check_range("rows.count", count, 1..=MAX_RECORDS),
        InputSource::Topic { compacted_until: Some(_), .. } if !input.keep.is_empty() => {
            invalid("keep", "compaction decides which records remain", "remove it")
        }
        _ => Ok(()),
    }
}
