//! Inputs: the records of a run, made or read, each with its arrival.

use std::borrow::Cow;
use std::collections::BTreeMap;

use smol_str::SmolStr;
use stormglass_engine::api::component::{Record, Spout};
use stormglass_engine::model::ids::{Partition, Root};
use stormglass_engine::model::log::InputLog;
use stormglass_sim::draw::{RandomStream, Rng};
use stormglass_sim::hash::{Digest, Mixer, fingerprint};
use stormglass_sim::time::{Instant, Span};
use stormglass_topologies::Registry;

use crate::problem::{Problem, suggest};
use crate::scenario::{InputSettings, InputSource, Scenario};
use crate::units::Rate;

mod disorder;
#[cfg(test)]
mod tests;
mod zipf;

pub use disorder::retention;
use disorder::{Arrivals, Poison, Shifts, Turns};
pub use zipf::{Zipf, word};

/// Maximum number of records. A run holds all of them in memory.
pub(crate) const MOST_RECORDS: u64 = 50_000_000;

/// Finds the text of a file that a scenario names, or says in a sentence why it cannot.
/// [`catalog::file`](crate::catalog::file) is the one for the shipped scenarios.
pub type Loader<'a> = dyn Fn(&str) -> Result<Cow<'static, str>, String> + 'a;

impl Scenario {
    /// The input log of a seed. Records of a CSV file do not depend on the seed.
    ///
    /// # Errors
    /// If a file is missing or holds no row.
    pub fn input(&self, seed: u64, loader: &Loader<'_>) -> Result<InputLog, Problem> {
        let registry = Registry::default();
        self.records("input", &self.input, &[], &registry, seed, loader)
    }

    /// The records of one topic, whose settings stand under this key. `readers` are the spouts that
    /// read it: records to which they give the same key go to the same partition.
    ///
    /// # Errors
    /// As [`Scenario::input`].
    pub fn records(
        &self,
        key: &str,
        input: &InputSettings,
        readers: &[&dyn Spout],
        registry: &Registry,
        seed: u64,
        loader: &Loader<'_>,
    ) -> Result<InputLog, Problem> {
        build(input, readers, registry, seed, loader).map_err(|problem| {
            let path = match &input.source {
                InputSource::Generator { .. } => "generator.name",
                _ => "csv.file",
            };
            let here = self.origin.problem(&format!("{key}.{path}"), problem.message.clone());
            Problem { help: problem.help, ..here }
        })
    }
}

/// Makes the input log of a seed.
///
/// # Errors
/// If a file cannot be read or holds no row.
fn build(
    input: &InputSettings,
    readers: &[&dyn Spout],
    registry: &Registry,
    seed: u64,
    loader: &Loader<'_>,
) -> Result<InputLog, Problem> {
    match &input.source {
        InputSource::Csv { file, limit } => {
            let text = loader(file).map_err(|why| Problem::new("", why))?;
            let mut lines = text.lines();
            if lines.next().is_none() {
                let problem = Problem::new("", format!("`{file}` is empty"));
                return Err(problem.help("it needs a header line and at least one row"));
            }
            let limit =
                limit.map_or(usize::MAX, |limit| usize::try_from(limit).unwrap_or(usize::MAX));
            let mut rows = lines.take(limit);
            let log = spread(input, readers, seed, text.len() / 32, |_, _, text| {
                *text = rows.next()?.into();
                Some(())
            });
            if log.is_empty() {
                let problem = Problem::new("", format!("`{file}` has a header but no row"));
                return Err(problem.help("it needs at least one row"));
            }
            Ok(log)
        }
        InputSource::Words { count, vocabulary, skew, shift } => {
            let zipf = Zipf::new(*vocabulary, (skew * 1e6 + 0.5) as u32);
            let words: Vec<SmolStr> = (0..*vocabulary).map(word).collect();
            let mut draw = RandomStream::new(seed, &[fingerprint(b"words")]);
            let mut shifts = Shifts::new(*shift, *vocabulary, seed);
            let mut left = *count;
            let drawn = |nanos, _, text: &mut SmolStr| {
                left = left.checked_sub(1)?;
                let rank = shifts.shifted(zipf.rank(draw.next_u64()), nanos);
                text.clone_from(&words[rank as usize]);
                Some(())
            };
            Ok(spread(input, readers, seed, usize::try_from(*count).unwrap_or_default(), drawn))
        }
        InputSource::Generator { name, limit } => {
            let Some(make) = registry.generator(name) else {
                let problem = Problem::new("", format!("unknown generator `{name}`"));
                let names = registry.generators();
                return Err(problem.help(suggest(name, names, "generators")));
            };
            let most = limit.unwrap_or(MOST_RECORDS + 1);
            let mut left = most;
            let made = |_, at, text: &mut SmolStr| {
                left = left.checked_sub(1)?;
                *text = make(seed, at)?.into();
                Some(())
            };
            let log = spread(input, readers, seed, 0, made);
            if log.is_empty() || log.len() > MOST_RECORDS {
                let what = if log.is_empty() { "makes no record" } else { "does not end" };
                let problem = Problem::new("", format!("generator `{name}` {what}"));
                let help = format!("set `limit`: a run has 1 to {MOST_RECORDS} records");
                return Err(problem.help(help));
            }
            Ok(log)
        }
        InputSource::Topic { from, .. } => {
            Err(Problem::new("", format!("only a run of `{from}` has the records of its topic")))
        }
    }
}

/// Digest of the texts of all records.
pub fn digest(log: &InputLog) -> Digest {
    let mut mixer = Mixer::new();
    for (number, partition) in (0..).zip(log.partitions.iter()) {
        mixer.word(number);
        partition.records().iter().for_each(|record| mixer.text(0, record.text.as_bytes()));
    }
    Digest(mixer.finish())
}

/// When the last record arrives.
pub fn duration(log: &InputLog) -> Span {
    let ends = log.partitions.iter().filter_map(|partition| partition.records().last());
    ends.map(|record| record.arrival.since(Instant::ZERO)).max().unwrap_or_default()
}

/// When the `i`-th record arrives, counted from 0.
pub fn arrival(rate: Rate, i: u64) -> Instant {
    Instant::ZERO + rate.time_for(i + 1)
}

/// Deals records out to the partitions. `next` writes the text of each, given the nanosecond of its
/// arrival and its place. A partition ends when there is no text for it. A record with a key goes
/// to the partition in which the first record with that key lies.
#[inline(never)]
fn spread(
    input: &InputSettings,
    readers: &[&dyn Spout],
    seed: u64,
    hint: usize,
    mut next: impl FnMut(u64, Root, &mut SmolStr) -> Option<()>,
) -> InputLog {
    let partitions = usize::from(input.partitions).max(1);
    let room = hint.min(1 << 24) / partitions + 1;
    let mut logs: Vec<Vec<Record>> = (0..partitions).map(|_| Vec::with_capacity(room)).collect();
    let mut arrivals = Arrivals::new(input.rate, input.burst, seed);
    let mut poison = input.poison.map(|share| Poison::new(share, seed));
    let mut turns = Turns::new(partitions, &input.shares);
    let until = input.lasting.map_or(u64::MAX, Span::as_nanos);
    // By partition: the number of its turns so far.
    let mut dealt = vec![0_u64; partitions];
    let mut homes = BTreeMap::new();
    while let Some(partition) = turns.next() {
        let (nanos, mut text) = (arrivals.next(), SmolStr::default());
        let place = Root::new(Partition(partition as u16), dealt[partition]);
        if next(nanos, place, &mut text).is_none() || nanos > until {
            turns.end(partition);
            continue;
        }
        dealt[partition] += 1;
        let key = (0..).zip(readers).find_map(|(at, spout)| Some((at, spout.record_key(&text)?)));
        let home = key.map_or(partition, |key: (u32, _)| *homes.entry(key).or_insert(partition));
        if let Some(poison) = &mut poison {
            poison.spoil(&mut text);
        }
        logs[home].push(Record { arrival: Instant(nanos), text });
    }
    let log = match input.repeats {
        None => InputLog::new(logs),
        Some(share) => {
            let repeats = disorder::repeats(&logs, share, seed);
            InputLog::new(logs).with_repeats(repeats)
        }
    };
    InputLog { endless: input.endless, ..log }
}

/// The sentence for a file that is not there, given those that are.
pub fn no_such_file<'a>(name: &str, known: impl IntoIterator<Item = &'a str> + Clone) -> String {
    format!("there is no file `{name}`; {}", suggest(name, known, "files"))
}
