//! Makes the records of sample files arrive at their recorded times, on one clock for all topics.
//!
//! Each partition keeps its order. A record whose time is older than an earlier one's arrives right
//! after its predecessor, as a late record did in reality.
//!
//! `keep_pace` is the entry point. It takes the times of each topic from its record timestamps or
//! from a column, maps them to simulated time, and spreads the records that have no time among the
//! others.

use stormglass_api::component::Record;
use stormglass_api::log::{InitialBacklog, InputLog, PartitionLog, PartitionWriter};
use stormglass_flink_rules::is_bounded;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{
    BusyTime, Pace, PaceSource, RecordedPace, Scenario, ScenarioScript, TopicPlace,
};
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::{Rate, Text};
use stormglass_sql_plan::job::{Insert, Job};
use stormglass_sql_plan::{TableConnector, TableDescription, is_plausible_time};

use super::irregularities;

const HOUR_MS: i64 = 3_600_000;
const YEAR_MS: i64 = 365 * 24 * HOUR_MS;
/// Range of plausible times, which excludes placeholders such as 0 or the year 9999.
const REAL_TIMES: std::ops::Range<i64> = YEAR_MS..131 * YEAR_MS;
/// Maximum duration of the input. Reference runs use ten years for a time to live that never
/// expires.
const MAX_LENGTH_MS: u64 = 9 * YEAR_MS as u64;
/// Timestamps that span at most this time may come from a tool that copied a file into a topic.
const BULK_LOAD_MS: u64 = 20_000;
/// Gap between records that arrive at once.
const MIN_GAP: Span = Span::micros(1);
/// Longest gap before a record that does not advance the time.
const MAX_GAP: Span = Span::millis(250);
/// Number of records that are inspected to find a column of rising times.
const SEARCHED_RECORDS: usize = 1_000;

/// Milliseconds since 1970, by partition and offset.
#[derive(Default)]
struct Times(Vec<Vec<Option<i64>>>);

impl Times {
    fn read(logs: &[PartitionLog], time: &dyn Fn(&Record) -> Option<i64>) -> Times {
        Times(logs.iter().map(|log| log.records().map(|record| time(&record)).collect()).collect())
    }

    fn known(&self) -> impl Iterator<Item = i64> {
        self.0.iter().flatten().flatten().copied()
    }

    fn span_ms(&self) -> Option<u64> {
        Some(self.known().max()?.abs_diff(self.known().min()?))
    }

    /// Keeps only the times that advance the clock of their partition. Returns the number of times
    /// that are implausible or far out of order. Late records are counted only if such times are
    /// the majority.
    fn keep_advances(&mut self, has_dates: bool) -> u64 {
        let total = self.known().count() as u64;
        for time in self.0.iter_mut().flatten() {
            time.take_if(|time| has_dates && !REAL_TIMES.contains(&*time));
        }
        let (mut unused, mut late) = (total - self.known().count() as u64, 0);
        let far_behind_ms = self.span_ms().unwrap_or(0) / 10;
        for times in &mut self.0 {
            let mut newest = i64::MIN;
            for index in 0..times.len() {
                let Some(time) = times[index].take() else { continue };
                // The time is an outlier if the next three all lie more than an hour before it, but
                // not far before the newest earlier time.
                let usual = newest.saturating_sub(HOUR_MS)..time.saturating_sub(HOUR_MS);
                let is_usual = |next: &Option<i64>| next.is_some_and(|time| usual.contains(&time));
                if time <= newest {
                    late += u64::from(newest.abs_diff(time) > far_behind_ms);
                } else if times
                    .get(index + 1..index + 4)
                    .is_some_and(|next| next.iter().all(is_usual))
                {
                    // A single time far ahead of its successors comes from a wrong clock.
                    unused += 1;
                } else {
                    (times[index], newest) = (Some(time), time);
                }
            }
        }
        if (unused + late) * 2 >= total { unused + late } else { unused }
    }
}

/// A topic with [`Pace::Recorded`].
struct Sample<'a> {
    place: TopicPlace<'a>,
    table: Option<(&'a ScenarioScript, &'a TableDescription)>,
    /// The records, which arrive at `rate`.
    logs: &'a [PartitionLog],
    source: PaceSource,
    times: Times,
    /// The result of [`Times::keep_advances`].
    unused_times: u64,
    /// The new arrivals, by partition and offset.
    arrivals: Vec<Vec<Instant>>,
}

impl<'a> Sample<'a> {
    fn new(scenario: &'a Scenario, place: TopicPlace<'a>, log: &'a InputLog) -> Self {
        let mut topics = scenario.script_topics().into_iter();
        let table = topics.find(|(_, topic)| std::ptr::eq(*topic, place.settings));
        let table = scenario.origin.script().zip(table.map(|(table, _)| table));
        let logs =
            &log.partitions[usize::from(place.partitions.start)..usize::from(place.partitions.end)];
        let (source, times) = (PaceSource::Timestamps, Times::default());
        let mut sample =
            Sample { place, table, logs, source, times, unused_times: 0, arrivals: Vec::new() };
        if !sample.is_scanned() {
            let codec = table.and_then(|(parsed, table)| parsed.script().codec(&table.name));
            sample.times = Times::read(logs, &|record| {
                record.producer_timestamp().or_else(|| codec?.0.change_time(record))
            });
        }
        sample
    }

    fn len(&self) -> u64 {
        self.logs.iter().map(PartitionLog::len).sum()
    }

    fn has_times(&self) -> bool {
        self.times.known().next().is_some()
    }

    /// Returns the script, if the topic is the file of one of its tables.
    fn script_of_file(&self) -> Option<&'a ScenarioScript> {
        self.place.settings.source.file().and(self.table).map(|(parsed, _)| parsed)
    }

    /// Whether the job reads the table as a stream, and the table satisfies `predicate`.
    fn is_streamed(&self, predicate: fn(&TableDescription) -> bool) -> bool {
        self.table.is_some_and(|(parsed, table)| {
            !parsed.script().is_looked_up(&table.name) && predicate(table)
        })
    }

    fn is_database_scan(&self) -> bool {
        self.is_streamed(|table| table.connector == TableConnector::Jdbc)
    }

    /// Whether the script also streams a table that is not scanned from a database.
    fn has_other_stream(&self) -> bool {
        let Some((parsed, _)) = self.table else { return false };
        parsed.script().sources().iter().any(|table| {
            table.connector != TableConnector::Jdbc
                && !table.is_internal
                && !parsed.script().is_looked_up(&table.name)
        })
    }

    /// Whether the rows are read in one pass, regardless of their times.
    fn is_scanned(&self) -> bool {
        self.is_database_scan()
            || self.table.is_some_and(|(parsed, _)| parsed.script().settings().is_batch)
    }

    /// Returns the name and the values of the event-time column. An unbounded table without one
    /// uses its first timestamp column whose values mostly rise.
    fn column_times(&self) -> Option<(String, Times)> {
        let (parsed, description) = self.table.filter(|_| !self.is_scanned())?;
        let mut table = parsed.script().codec(&description.name)?.0.clone();
        table.set_used_columns(vec![true; table.columns.len()]);
        let time = |column: usize, record: &Record| table.added_row(record)?[column].as_int();
        let rises = |column: &usize| {
            let records = self.logs.iter().flat_map(PartitionLog::records).take(SEARCHED_RECORDS);
            let times = Vec::from_iter(records.filter_map(|record| time(*column, &record)));
            let falls = times.windows(2).filter(|pair| pair[1] < pair[0]).count();
            times.first() < times.last() && falls * 4 <= times.len()
        };
        // The rows of a snapshot arrive at once, whenever they were created.
        let is_captured = table.format.has_changes() && self.has_times();
        let is_endless = self.is_streamed(|table| !is_bounded(table)) && !is_captured;
        let mut candidates = (0..table.columns.len())
            .filter(|column| is_endless && table.columns[*column].ty.is_timestamp());
        let column =
            description.watermark.map(|(column, _)| column).or_else(|| candidates.find(rises))?;
        let times = Times::read(self.logs, &|record| time(column, record));
        // A metadata column is constant if the records have no timestamps.
        let is_real = times.span_ms()? > 0 || times.known().any(is_plausible_time);
        is_real.then(|| (table.columns[column].name.clone(), times))
    }

    /// Returns the rate that the records have without any recorded time.
    fn even_rate(&self) -> Rate {
        self.script_of_file().map_or(self.place.settings.rate, |parsed| {
            Rate::parse(&parsed.rate_for(self.len().max(1))).expect("it is a rate")
        })
    }

    /// Sets the arrivals from the recorded times.
    fn follow(&mut self, arrival_of: &dyn Fn(i64) -> Instant) {
        let max_gap = match self.source {
            PaceSource::Timestamps => MIN_GAP,
            _ => self.even_rate().time_for(1).min(MAX_GAP),
        };
        for times in &self.times.0 {
            let mut arrivals = Vec::with_capacity(times.len());
            // A series is a record with a time and the following records without one. They arrive
            // evenly, at most `max_gap` apart, before the next record with a time.
            for series in times.chunk_by(|_, next| next.is_none()) {
                let next = times.get(arrivals.len() + series.len()).copied().flatten();
                let start = series[0]
                    .or(next)
                    .map_or(Instant::ZERO + RecordedPace::FIRST_ARRIVAL, arrival_of);
                let count = series.len() as u64;
                let room = next.map(|next| arrival_of(next).since(start).scale(1, count));
                let gap = room.map_or(max_gap, |room| room.min(max_gap));
                arrivals.extend((0..count).map(|number| start + gap * number));
            }
            self.arrivals.push(arrivals);
        }
    }

    /// Sets the arrival times of records that have no recorded time. `others` are the sorted
    /// arrivals of all records that do.
    fn spread(&mut self, others: &[Instant]) {
        // If all input came at the start, each fault would strike before the job runs.
        let is_at_start = self.is_database_scan() && self.has_other_stream()
            || !others.is_empty() && self.is_streamed(is_bounded);
        self.source = if is_at_start { PaceSource::Start } else { PaceSource::Spread };
        let order = sorted(&mut self.logs.iter().flat_map(PartitionLog::arrivals));
        let rate = self.even_rate();
        // `number` is the record's rank in the old order of arrival, across all partitions.
        let arrival = |old: Instant| match order.partition_point(|other| *other < old) {
            number if is_at_start => Instant::ZERO + MIN_GAP * (number as u64 + 1),
            number if others.is_empty() => Instant::ZERO + rate.time_for(number as u64 + 1),
            number => others[number * others.len() / order.len()],
        };
        self.arrivals = self.logs.iter().map(|log| log.arrivals().map(arrival).collect()).collect();
    }

    /// Returns the partitions with the new arrivals. `epoch` is the time since 1970 at their zero.
    fn rewritten(&self, epoch: Span, backlog: Option<Span>) -> Vec<PartitionLog> {
        let rewrite = |(log, arrivals): (&PartitionLog, &Vec<Instant>)| {
            let mut writer = PartitionWriter::beside(log);
            for (mut record, arrival) in log.records().zip(arrivals) {
                let written = arrival.since(Instant::ZERO);
                if self.place.settings.duration.is_some_and(|duration| written > duration) {
                    break;
                }
                if self.table.is_some() && record.producer_timestamp().is_none() {
                    record = record.with_timestamp((epoch + written).as_millis());
                }
                let arrival =
                    backlog.map_or(*arrival, |backlog| InitialBacklog(backlog).arrival(written));
                writer.push(&record, arrival);
            }
            writer.finish()
        };
        self.logs.iter().zip(&self.arrivals).map(rewrite).collect()
    }
}

fn sorted(arrivals: &mut dyn Iterator<Item = Instant>) -> Vec<Instant> {
    let mut all = Vec::from_iter(arrivals);
    all.sort_unstable();
    all
}

/// Chooses the source of each sample's times. Returns all distinct times, sorted.
fn choose_times(samples: &mut [Sample<'_>]) -> Vec<i64> {
    let is_brief = |sample: &Sample<'_>| sample.times.span_ms() < Some(BULK_LOAD_MS);
    let columns = samples.iter().map(|sample| is_brief(sample).then(|| sample.column_times())?);
    let columns = Vec::from_iter(columns);
    // The timestamps of a file that was copied into a topic tell only when that happened.
    let is_bulk_load = samples.iter().zip(&columns).any(|(sample, column)| {
        let column_span = column.as_ref().and_then(|(_, times)| times.span_ms());
        sample
            .times
            .span_ms()
            .zip(column_span)
            .is_some_and(|(timestamp_span, column_span)| timestamp_span < column_span / 100)
    });
    for (sample, column) in samples.iter_mut().zip(columns) {
        if !sample.has_times() || is_bulk_load && is_brief(sample) {
            let (name, times) = column.unwrap_or_default();
            (sample.source, sample.times) = (PaceSource::Column(name), times);
        }
    }
    let has_dates = samples.iter().any(|sample| sample.times.known().any(is_plausible_time));
    for sample in samples.iter_mut() {
        sample.unused_times = sample.times.keep_advances(has_dates);
    }
    let mut distinct_times = Vec::from_iter(samples.iter().flat_map(|sample| sample.times.known()));
    distinct_times.sort_unstable();
    distinct_times.dedup();
    distinct_times
}

/// Returns the milliseconds from the first of the sorted times to each. The longest pauses are
/// shortened until all fit into a run.
fn offsets(times: &[i64]) -> Vec<u64> {
    let gaps = |max: u64| times.windows(2).map(move |pair| pair[1].abs_diff(pair[0]).min(max));
    let mut max_gap = MAX_LENGTH_MS;
    while gaps(max_gap).sum::<u64>() > MAX_LENGTH_MS {
        max_gap /= 2;
    }
    let mut offsets = vec![0];
    for gap in gaps(max_gap) {
        offsets.push(offsets[offsets.len() - 1] + gap);
    }
    offsets
}

/// Moves the records of all topics with [`Pace::Recorded`] to their times of arrival. `log` has the
/// results of [`for_topic`](super::for_topic) for all topics.
///
/// # Errors
/// If the job is not a script, and no such topic has timestamps.
pub fn keep_pace(
    scenario: &Scenario,
    log: &InputLog,
    seed: u64,
) -> Result<(InputLog, RecordedPace), Diagnostic> {
    let places = scenario.topic_places().filter(|place| place.settings.pace == Pace::Recorded);
    let mut samples = Vec::from_iter(places.map(|place| Sample::new(scenario, place, log)));
    let mut pace = RecordedPace::default();
    let lengths = samples.iter().map(|sample| match sample.script_of_file() {
        Some(parsed) => parsed.input_duration(),
        None => sample.even_rate().time_for(sample.len()),
    });
    let Some(min_length) = lengths.max() else { return Ok((log.clone(), pace)) };
    let times = choose_times(&mut samples);
    if let [first, .., last] = times[..] {
        let script = samples.iter().find_map(Sample::script_of_file).map(ScenarioScript::script);
        // Stretch a short input, if that cannot change the result, to leave time for faults and
        // checkpoints.
        let may_slow_down = match script {
            Some(script) => !script.job.depends_on_pace() && script.processing_window().is_none(),
            None => samples.iter().all(|sample| sample.place.settings.source.file().is_none()),
        };
        pace.recorded = Span::nanos(last.abs_diff(first).saturating_mul(1_000_000));
        let offsets = offsets(&times);
        let total = offsets[offsets.len() - 1];
        let length = Span::millis(total).max(if may_slow_down { min_length } else { Span::ZERO });
        let arrival_of = |time: i64| {
            let offset = offsets[times.partition_point(|other| *other < time)];
            Instant::ZERO + RecordedPace::FIRST_ARRIVAL + length.scale(offset, total)
        };
        samples
            .iter_mut()
            .filter(|sample| sample.has_times())
            .for_each(|sample| sample.follow(&arrival_of));
        pace.epoch = Some(match is_plausible_time(first) {
            true => Span::millis(first.unsigned_abs()) - RecordedPace::FIRST_ARRIVAL,
            false => scenario.clock_epoch(),
        });
    } else if scenario.origin.script().is_none() {
        let message = "the records have no rising timestamps, so they have no recorded pace";
        let problem = scenario.origin.error_at_value(&samples[0].place.path("pace"), message);
        return Err(problem.help("name their field in `jsonl.timestamp` or `csv.timestamp`"));
    }
    let timed =
        sorted(&mut samples.iter().flat_map(|sample| sample.arrivals.iter().flatten().copied()));
    let (mut partitions, mut repeats) = (log.partitions.to_vec(), log.repeats.to_vec());
    let mut arrivals = Vec::new();
    for sample in &mut samples {
        let is_timed = !sample.arrivals.is_empty();
        if !is_timed {
            sample.spread(&timed);
        }
        let logs =
            sample.rewritten(pace.epoch.unwrap_or(scenario.clock_epoch()), scenario.input.backlog);
        arrivals.extend(logs.iter().filter(|_| is_timed).flat_map(PartitionLog::arrivals));
        let first = usize::from(sample.place.partitions.start);
        if let Some(share) = sample.place.settings.repeats {
            repeats.resize(partitions.len(), Vec::new());
            let topic_repeats =
                irregularities::repeats(&logs, share, seed.wrapping_add(first as u64));
            repeats.splice(first..first + logs.len(), topic_repeats);
        }
        partitions.splice(first..first + logs.len(), logs);
        let name = sample.table.map_or(sample.place.name(), |(_, table)| &table.name);
        let job = sample.script_of_file().map(|parsed| &parsed.script().job);
        if !timed.is_empty() || job.is_some_and(|job| job.inserts.iter().any(Insert::has_ttl)) {
            pace.sources.push((name.to_string(), sample.source.clone()));
        }
        if sample.unused_times > 0 && job.is_none_or(Job::depends_on_pace) {
            pace.unused_times.push((name.to_string(), sample.unused_times));
        }
    }
    // A job with a backlog is busy without new records.
    if scenario.input.backlog.is_none() {
        pace.busy = BusyTime::new(&sorted(&mut arrivals.into_iter()), min_length);
    }
    let (partitions, repeats) = (partitions.into(), repeats.into());
    Ok((InputLog { partitions, repeats, is_unbounded: log.is_unbounded }, pace))
}
