//! Inputs: the generated or loaded records of a run, each with its arrival time.
//!
//! The result is an `InputLog`, a partitioned log like a Kafka topic. A `Root` is the partition and
//! offset of a record in it.

use std::cell::Cell;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use smol_str::SmolStr;
use stormglass_api::component::{Record, Spout};
use stormglass_api::ids::{Partition, Root};
use stormglass_api::log::{InitialBacklog, InputLog, PartitionWriter, SegmentStore};
use stormglass_format::host::Hosting;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{InputSettings, InputSource, MAX_RECORDS, Pace, Scenario};
use stormglass_sim::draw::{RandomStream, Rng};
use stormglass_sim::hash::{Digest, Mixer, fingerprint};
use stormglass_sim::settings::suggest;
use stormglass_sim::time::{Instant, Span};
use stormglass_topologies::Registry;

use crate::file::fields::RecordFields;
use crate::file::{Batch, Loader};

mod irregularities;
mod pace;
pub(crate) mod sample;
mod stored;
mod subset;
mod tables;
#[cfg(test)]
mod tests;
mod zipf;

pub use irregularities::retention;
use irregularities::{Arrivals, Poison, RankRotation, WeightedRoundRobin};
pub use pace::keep_pace;
use sample::Sample;
pub use sample::dump::{ConsoleLayout, DumpFormat};
use sample::reader::{Batches, SampleReader};
pub use sample::whole_file::{measure, read_sample, split_headers};
pub use sample::{BinaryFormat, SampleFormat, has_plain_rows};
pub use subset::kept_subset;
use tables::TopicTable;
pub use zipf::{Zipf, word};

/// Builds the input log of a seed. The rows of a CSV file do not depend on the seed.
///
/// # Errors
/// If a file is missing, has no rows, or does not fit the spouts that read it.
pub fn for_input(
    scenario: &Scenario,
    seed: u64,
    loader: &Loader<'_>,
) -> Result<InputLog, Diagnostic> {
    let registry = Registry::default();
    for_topic(scenario, "input", &scenario.input, &[], &registry, seed, loader)
}

/// Builds the records of the topic whose settings are under `key`. `readers` are the topic's
/// spouts. Records to which they assign the same key go to the same partition.
///
/// # Errors
/// See [`for_input`].
pub fn for_topic(
    scenario: &Scenario,
    key: &str,
    input: &InputSettings,
    readers: &[&dyn Spout],
    registry: &Registry,
    seed: u64,
    loader: &Loader<'_>,
) -> Result<InputLog, Diagnostic> {
    // For a job that runs as a JVM application, its host supplies the generated rows.
    if let (Hosting::Job, InputSource::Rows { count, limit }) = (scenario.hosting(), &input.source)
        && let Some(host) = scenario.loader(registry)?
    {
        let elements = host.records(scenario, key)?.into_iter();
        let wanted = elements.take(limit.unwrap_or(*count).min(*count) as usize);
        let mut records = wanted.map(|text| Record::new(Instant::ZERO, text.as_str()));
        let input = InputSettings { backlog: scenario.input.backlog, ..input.clone() };
        return Ok(distribute(&input, &[], seed, |_, _| records.next()));
    }
    // Spouts read the changes that statements cause, not the statements.
    let mut captured = scenario.topic_places().filter(|place| scenario.is_captured(place));
    let is_captured = captured.any(|place| std::ptr::eq(place.settings, input));
    let readers = if is_captured { &[] } else { readers };
    let table = TopicTable::at(scenario, key);
    let mut simulated = scenario.simulated_input(input);
    if input.pace == Pace::Recorded {
        // `keep_pace` applies these to the final times.
        (simulated.duration, simulated.backlog, simulated.repeats) = (None, None, None);
    }
    // A table or the topic of a jar may be empty. Any other empty file is more likely an error.
    let needs_records = table.is_none() && scenario.hosting() != Hosting::Job;
    let log = build(&simulated, readers, table, needs_records, registry, seed, loader);
    // Point an error that has no location at the setting that names the source.
    log.map_err(|problem| {
        if problem.location.is_some() || !problem.source.is_empty() {
            return problem;
        }
        let path = match &input.source {
            InputSource::Generator { .. } => "generator.name",
            InputSource::Jsonl { .. } => "jsonl.file",
            InputSource::Rows { .. } => "rows",
            _ => "csv.file",
        };
        let located = scenario.origin.error_at_value(&format!("{key}.{path}"), problem.message);
        Diagnostic { help: problem.help, ..located }
    })
}

/// Returns the contents of a file for `stored-rows`: the generated rows of all tables of a script.
///
/// # Errors
/// If the rows cannot be generated or read.
pub fn rows_to_store(
    scenario: &Scenario,
    seed: u64,
    loader: &Loader<'_>,
) -> Result<String, Diagnostic> {
    let mut text = String::new();
    for (table, input) in scenario.script_topics() {
        let input = scenario.simulated_input(input);
        if let Some(table) = TopicTable::at(scenario, &format!("topics.{}", table.name))
            && let InputSource::Rows { count, .. } = input.source
        {
            text += &stored::write(table, &table.rows(&input, count as usize, seed, loader)?);
        }
    }
    Ok(text)
}

/// Reads or generates the records of one topic. `table` is the SQL table that reads it, if any.
/// With `needs_records`, an empty file is an error.
fn build(
    input: &InputSettings,
    readers: &[&dyn Spout],
    table: Option<TopicTable<'_>>,
    needs_records: bool,
    registry: &Registry,
    seed: u64,
    loader: &Loader<'_>,
) -> Result<InputLog, Diagnostic> {
    let max_rows = |limit: &Option<u64>| {
        limit.map_or(usize::MAX, |limit| usize::try_from(limit).unwrap_or(usize::MAX))
    };
    match &input.source {
        InputSource::Csv { file: name, limit, key, timestamp, headers, lenient, .. }
        | InputSource::Jsonl { file: name, limit, key, timestamp, headers, lenient, .. } => {
            // A file is opened once, because it can be a pipe.
            let mut file = loader(name).map_err(|why| Diagnostic::new("", why))?;
            if let Some(table) = table.filter(|table| file.entries.is_some() && table.has_files()) {
                let mut records = table.read_files(name, "", readers, loader)?;
                records.truncate(max_rows(limit));
                let batches = Box::new([Ok(Batch { records, ..Batch::default() })].into_iter());
                return distribute_sample(input, readers, seed, None, true, batches);
            }
            let is_csv = matches!(input.source, InputSource::Csv { .. });
            let sample = Sample { name, is_csv, table: table.map(|topic| topic.table), loader };
            let line_reader = table.map(|table| table.line_reader(name));
            let reader = SampleReader {
                sample,
                topic: table,
                readers,
                named: RecordFields {
                    key: key.as_deref(),
                    timestamp: timestamp.as_deref(),
                    headers,
                },
                read_line: &|line| match &line_reader {
                    Some(read) => read(line),
                    None => Ok(line),
                },
                partitions: input.partitions,
                may_be_empty: !needs_records,
                is_for_avro: false,
                is_lenient: *lenient,
                is_by_position: matches!(input.source, InputSource::Csv { by_position: true, .. }),
                keeps_unread_headers: input.source.keeps_unread_headers(),
            };
            let format = sample.format(&mut file)?;
            let store = file.store.take();
            let batches = reader.batches(format, file, max_rows(limit))?;
            let log = distribute_sample(input, readers, seed, store, table.is_some(), batches)?;
            if log.is_empty() && needs_records {
                let problem = Diagnostic::new("", format!("`{name}` has no records"));
                return Err(problem.help("it needs at least one"));
            }
            Ok(log)
        }
        InputSource::Rows { count, limit } => {
            let Some(table) = table else {
                let problem = Diagnostic::new("", "only the tables of a script get generated rows");
                return Err(problem.help("set `topology.script`, or use `generator`"));
            };
            let rows = table.rows(input, *count as usize, seed, loader)?;
            let mut rows = rows.into_iter().take(max_rows(limit));
            Ok(distribute(input, readers, seed, |_, _| rows.next()))
        }
        InputSource::Words { count, vocabulary, skew, shift } => {
            let skew_ppm = (skew * 1e6 + 0.5) as u32;
            let zipf = Zipf::new(*vocabulary, skew_ppm);
            let words: Vec<SmolStr> = (0..*vocabulary).map(word).collect();
            let mut rng = RandomStream::new(seed, &[fingerprint(b"words")]);
            let mut shifts = RankRotation::new(*shift, *vocabulary, seed);
            let mut remaining = *count;
            let next_word = |nanos: u64, _: Root| {
                remaining = remaining.checked_sub(1)?;
                let rank = shifts.word_index(zipf.rank(rng.next_u64()), nanos);
                Some(Record::new(Instant::ZERO, words[rank as usize].clone()))
            };
            Ok(distribute(input, readers, seed, next_word))
        }
        InputSource::Generator { name, limit } => {
            let Some(generate) = registry.generator(name) else {
                let problem = Diagnostic::new("", format!("unknown generator `{name}`"));
                let names = registry.generators();
                return Err(problem.help(suggest(name, names, "generators")));
            };
            let max_records = limit.unwrap_or(MAX_RECORDS + 1);
            let mut remaining = max_records;
            let next_record = |_: u64, at: Root| {
                remaining = remaining.checked_sub(1)?;
                Some(Record::new(Instant::ZERO, generate(seed, at)?))
            };
            let log = distribute(input, readers, seed, next_record);
            if log.is_empty() || log.len() > MAX_RECORDS {
                let what = if log.is_empty() { "produces no records" } else { "does not end" };
                let problem = Diagnostic::new("", format!("generator `{name}` {what}"));
                let help = format!("set `limit`: a run has 1 to {MAX_RECORDS} records");
                return Err(problem.help(help));
            }
            Ok(log)
        }
        InputSource::Topic { from, .. } => Err(Diagnostic::new(
            "",
            format!("the records of this topic exist only in a run of `{from}`"),
        )),
    }
}

/// Returns a digest of all records, without their times of arrival.
pub fn digest(log: &InputLog) -> Digest {
    let mut hasher = Mixer::new();
    for (number, partition) in (0..).zip(log.partitions.iter()) {
        hasher.word(number);
        for records in partition.origin().read(0..partition.origin().len()) {
            for record in &*records {
                // The numbers 0 to 4 keep the parts of a record apart.
                hasher.text(0, record.text.as_bytes());
                if let Some(key) = record.key() {
                    hasher.text(1, key);
                }
                if let Some(timestamp) = record.producer_timestamp()
                    && timestamp != (record.arrival.nanos() / 1_000_000) as i64
                {
                    hasher.text(2, &timestamp.to_le_bytes());
                }
                for (name, value) in record.headers() {
                    hasher.text(3, name.as_bytes());
                    hasher.text(4, value);
                }
            }
        }
    }
    Digest(hasher.finish())
}

/// Returns the time from the start of the run until the last record arrives.
pub fn duration(log: &InputLog) -> Span {
    let ends = log.partitions.iter().filter_map(|partition| partition.arrivals().next_back());
    ends.map(|last| last.since(Instant::ZERO)).max().unwrap_or_default()
}

/// The partition, if any, that a file names for the latest record.
type NamedPartition = Cell<Option<u16>>;

/// Distributes the records of a sample. Those of a table that arrive at a fixed rate get their
/// arrival time as timestamp.
fn distribute_sample(
    input: &InputSettings,
    readers: &[&dyn Spout],
    seed: u64,
    store: Option<Arc<dyn SegmentStore>>,
    is_table: bool,
    batches: Batches<'_>,
) -> Result<InputLog, Diagnostic> {
    let mut error = None;
    let mut batches = batches.map_while(|next| next.map_err(|why| error = Some(why)).ok()).fuse();
    let partition = NamedPartition::default();
    let mut unread = VecDeque::new();
    let mut refill = |at, _, records: &mut Vec<Record>| {
        while unread.is_empty()
            && let Some(batch) = batches.next()
        {
            partition.set(batch.partition);
            unread = batch.records.into();
        }
        if is_table && input.pace == Pace::Rate {
            records.extend(unread.pop_front().map(|record| tables::stamped(record, Instant(at))));
        } else {
            *records = std::mem::take(&mut unread).into();
        }
    };
    let log = distribute_batches(input, readers, seed, store, Some(&partition), &mut refill);
    // Read the rest, so that errors are also reported for rows that `input.for` leaves out.
    batches.for_each(drop);
    error.map_or(Ok(log), Err)
}

/// Distributes records over the partitions.
///
/// `next` returns each record, given its arrival in nanoseconds and its position. A partition ends
/// when `next` returns `None` for it. A keyed record goes to the partition of the first record with
/// that key. The record's own key takes precedence over one that a spout assigns, and so does
/// its own time of arrival, unless that is zero.
fn distribute(
    input: &InputSettings,
    readers: &[&dyn Spout],
    seed: u64,
    mut next: impl FnMut(u64, Root) -> Option<Record>,
) -> InputLog {
    let refill =
        &mut |nanos, position, batch: &mut Vec<Record>| batch.extend(next(nanos, position));
    distribute_batches(input, readers, seed, None, None, refill)
}

/// As [`distribute`], but `refill` may append further records, which are then not moved again.
fn distribute_batches(
    input: &InputSettings,
    readers: &[&dyn Spout],
    seed: u64,
    store: Option<Arc<dyn SegmentStore>>,
    named_partition: Option<&NamedPartition>,
    refill: &mut dyn FnMut(u64, Root, &mut Vec<Record>),
) -> InputLog {
    let partitions = usize::from(input.partitions).max(1);
    let mut logs = Vec::from_iter((0..partitions).map(|_| PartitionWriter::new(store.clone())));
    let mut arrivals = Arrivals::new(input.rate, input.burst, seed);
    let mut poison = input.poison.map(|share| Poison::new(share, seed));
    let mut partitioner = WeightedRoundRobin::new(partitions, &input.shares);
    let until = input.duration.map_or(u64::MAX, Span::as_nanos);
    // Number of records generated so far, per partition.
    let mut generated = vec![0_u64; partitions];
    let mut partition_by_key = BTreeMap::new();
    let mut partition_by_own_key: BTreeMap<Vec<u8>, usize> = BTreeMap::new();
    let (mut batch, mut named) = (Vec::new(), None);
    let mut unread = batch.iter_mut();
    while let Some(partition) = partitioner.next() {
        let nanos = arrivals.next();
        if unread.as_slice().is_empty() {
            batch.clear();
            refill(nanos, Root::new(Partition(partition as u16), generated[partition]), &mut batch);
            unread = batch.iter_mut();
            named = named_partition.and_then(Cell::take).map(usize::from);
        }
        let arrival = |record: &Record| {
            if record.arrival == Instant::ZERO { nanos } else { record.arrival.0 }
        };
        let Some(record) = unread.next().filter(|record| arrival(record) <= until) else {
            partitioner.end(partition);
            continue;
        };
        let arrival = match input.backlog {
            Some(backlog) => InitialBacklog(backlog).arrival(Span::nanos(arrival(record))),
            None => Instant(arrival(record)),
        };
        generated[partition] += 1;
        let partition = named.unwrap_or(partition);
        // Keep records with the same key in one partition, unless the file names the partition.
        let destination = match record.key() {
            Some(key) => *partition_by_own_key.entry(key.to_vec()).or_insert(partition),
            None => {
                let mut spouts = (0_u32..).zip(readers);
                let key = spouts.find_map(|(spout_index, spout)| {
                    Some((spout_index, spout.record_key(&record.text)?))
                });
                key.map_or(partition, |key| *partition_by_key.entry(key).or_insert(partition))
            }
        };
        if let Some(poison) = &mut poison {
            poison.maybe_corrupt(&mut record.text);
        }
        logs[named.unwrap_or(destination)].push(record, arrival);
    }
    let log = InputLog::from_iter(logs.into_iter().map(PartitionWriter::finish));
    let repeats = input.repeats.map(|share| irregularities::repeats(&log.partitions, share, seed));
    InputLog { is_unbounded: input.endless, ..log.with_repeats(repeats.unwrap_or_default()) }
}
