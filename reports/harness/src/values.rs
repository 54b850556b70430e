//! Parsers for command-line values, shared so that an option accepts the same syntax in all
//! commands.

use std::ops::Range;
use std::time::Duration;

use stormglass_runner::parallel::Shard;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::{Seed, Text};

stormglass_sim::limits! {
    /// `--jobs`.
    MAX_JOBS: usize = 1_024, "threads", Refused;
    /// `--shard`.
    MAX_SHARDS: u64 = 100_000, "shards", Refused;
}

/// Prefix of a seed that is derived from a commit hash.
const COMMIT_PREFIX: &str = "commit:";
/// Prefix of a seed that is derived from a date.
const DAY_PREFIX: &str = "day:";
/// Each commit or day has its own block of `2^SEED_BLOCK_BITS` seeds.
const SEED_BLOCK_BITS: u32 = 20;

/// Parses one seed: `7`, `0x2a`, `commit:HASH` or `day:2026-12-31`.
///
/// # Errors
/// If the text has none of these forms.
pub fn seed(text: &str) -> Result<u64, String> {
    if let Some(hash) = text.strip_prefix(COMMIT_PREFIX) {
        return commit_seed(hash);
    }
    if let Some(date) = text.strip_prefix(DAY_PREFIX) {
        return day_seed(date);
    }
    unit(text).map(|Seed(seed)| seed)
}

/// Returns the first seed of a commit. Only the first seven digits count, so the short and long
/// forms of a hash give the same seeds.
fn commit_seed(hash: &str) -> Result<u64, String> {
    let digits = hash.get(..7).filter(|_| hash.chars().all(|c| c.is_ascii_hexdigit()));
    let number = digits.and_then(|digits| u64::from_str_radix(digits, 16).ok());
    number.map(|number| number << SEED_BLOCK_BITS).ok_or_else(|| {
        format!("`{hash}` is not a commit hash; write at least seven hexadecimal digits")
    })
}

/// Returns the first seed of a day. The seeds of days and of commits never overlap.
fn day_seed(date: &str) -> Result<u64, String> {
    let parts: Option<Vec<u64>> = date.split('-').map(|part| part.parse().ok()).collect();
    match parts.as_deref() {
        Some([year @ 1000..=9999, month @ 1..=12, day @ 1..=31]) => {
            // The seven hexadecimal digits of a commit stay below 2^28.
            Ok(((1 << 28) + year * 10_000 + month * 100 + day) << SEED_BLOCK_BITS)
        }
        _ => Err(format!("`{date}` is not a date; write it as `date +%F` does: 2026-12-31")),
    }
}

/// Parses a range of seeds: `100` (0 to 99), `5..10`, `5..=9`, `commit:HASH+100` or
/// `day:2026-12-31+100`.
///
/// # Errors
/// If the text has none of these forms, or the range is empty.
pub fn seeds(text: &str) -> Result<Range<u64>, String> {
    let is_named = text.starts_with(COMMIT_PREFIX) || text.starts_with(DAY_PREFIX);
    if let Some((first, count)) = text.split_once('+')
        && is_named
    {
        let start = seed(first)?;
        let count = count.parse().ok().filter(|count| (1..=1 << SEED_BLOCK_BITS).contains(count));
        let count: u64 = count
            .ok_or(format!("the number after `+` must be from 1 to {}", 1u64 << SEED_BLOCK_BITS))?;
        return Ok(start..start + count);
    }
    let range = match text.split_once("..") {
        Some((from, to)) => match to.strip_prefix('=') {
            Some(last) => seed(from)?..seed(last)?.saturating_add(1),
            None => seed(from)?..seed(to)?,
        },
        None if is_named => {
            return Err(format!("write the number of seeds, too, e.g. {text}+100"));
        }
        None => match seed(text) {
            Ok(0) => return Err("at least 1 seed is needed".to_string()),
            Ok(count) => 0..count,
            Err(_) => {
                return Err("write a number of seeds, e.g. 100, or a range, e.g. 5..10".to_string());
            }
        },
    };
    match range.is_empty() {
        true if text.contains("..=") => Err(format!("empty range {text}")),
        true => Err(format!("empty range {text}: the end is excluded")),
        false => Ok(range),
    }
}

/// Parses a shard of a campaign or sweep, such as `2/5`.
///
/// # Errors
/// If the text is not `K/N` with K from 1 to N, or N exceeds [`MAX_SHARDS`].
pub fn shard(text: &str) -> Result<Shard, String> {
    let parts = text.split_once('/').and_then(|(k, n)| Some((k.parse().ok()?, n.parse().ok()?)));
    match parts {
        Some((_, total)) if total > MAX_SHARDS => Err(format!("write at most {MAX_SHARDS} shards")),
        Some((number, total)) if (1..=total).contains(&number) => Ok(Shard { number, total }),
        Some((_, total)) if total > 0 => {
            Err(format!("shards run from 1/{total} to {total}/{total}"))
        }
        _ => Err("write a shard as K/N, e.g. 2/5 for the second of five".to_string()),
    }
}

/// Parses a duration of virtual time. Also accepts `m` for minutes and `d` for days.
///
/// # Errors
/// If the number or the unit is invalid.
pub fn span(text: &str) -> Result<Span, String> {
    let number = |unit: char| {
        text.strip_suffix(unit).filter(|rest| rest.trim_end().ends_with(|c: char| c.is_numeric()))
    };
    let days = number('d').map(|days| {
        let hours = Span::parse(&format!("{days}h")).ok()?;
        Some(Span::nanos(hours.as_nanos().checked_mul(24)?))
    });
    if let Some(span) = days.flatten() {
        return Ok(span);
    }
    let minutes = number('m').map(|minutes| format!("{minutes}min"));
    unit(minutes.as_deref().unwrap_or(text))
}

/// Parses a virtual time, given as the duration since the start of the run.
///
/// # Errors
/// As [`span`].
pub fn instant(text: &str) -> Result<Instant, String> {
    span(text).map(|span| Instant::ZERO + span)
}

/// Parses a wall-clock duration.
///
/// # Errors
/// As [`span`].
pub fn wall(text: &str) -> Result<Duration, String> {
    span(text).map(|span| Duration::from_nanos(span.as_nanos()))
}

/// Parses the number of parallel runs.
///
/// # Errors
/// If the text is not an integer from 1 to [`MAX_JOBS`].
pub fn jobs(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(0) => Err("the number of jobs must be at least 1".to_string()),
        Ok(jobs) if jobs > MAX_JOBS => Err(format!("write at most {MAX_JOBS} jobs")),
        Ok(jobs) => Ok(jobs),
        Err(_) => Err("write a whole number".to_string()),
    }
}

/// Parses a number with a unit, in the syntax of scenario files.
///
/// # Errors
/// If the text is not a valid `T`. The message describes the valid form.
pub fn unit<T: Text>(text: &str) -> Result<T, String> {
    T::parse(text).map_err(|error| format!("{}; {}", error.message, error.help))
}

/// Parses `NAME=VALUE`.
///
/// # Errors
/// If the text contains no `=`.
pub fn pair(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("write a name, `=` and a value")?;
    Ok((name.into(), value.into()))
}
