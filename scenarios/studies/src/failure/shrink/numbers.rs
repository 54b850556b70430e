//! Shrink passes that lower counts: records, machines and tasks.
//!
//! Each pass derives candidates from `search.best`, the smallest case so far, and accepts the first
//! one that still fails. A topic's `keep` setting lists the numbers of the records that arrive.

use stormglass_format::plan::Trigger;
use stormglass_format::scenario::{InputSource, Role, Target};
use stormglass_format::units::{Drawn, Pick, Quantum, rounded};
use stormglass_sim::settings::SettingsValue;
use stormglass_sim::sorted::ascending;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::{Between, Rate, Text as _};

use super::{Candidate, Shrinker};

/// Shorter gaps to try between consecutive faults or operations.
const GAPS: [Span; 5] =
    [Span::secs(1), Span::secs(2), Span::secs(3), Span::secs(5), Span::secs(10)];

/// The input rate is not lowered for a topic with at most this number of records.
const FEW_RECORDS: u64 = 20;
/// Maximum number of parts into which records are split. A failure that needs them all depends on
/// the amount of input, and each further split would double the runs.
const MAX_PARTS: usize = 32;
/// Rates, in percent, at which the last few records are also tried. A record can seem necessary
/// only because it shifts the others against a checkpoint or a fault.
const NEAR_RATES: [u64; 2] = [97, 103];
/// `NEAR_RATES` are tried once at most this many records remain.
const LAST_RECORDS: usize = 4;

/// One topic of the best candidate's input.
pub(super) struct Topic {
    /// Path of the topic's table: `input` or `topics.NAME`.
    pub(super) key: String,
    /// Path of the key that sets the number of records.
    count_key: String,
    records: u64,
    /// Numbers of the records that arrive, as in the key `keep`.
    kept: Vec<Between<u32>>,
    partitions: u16,
    /// `None` if another scenario publishes the topic.
    rate: Option<Rate>,
}

impl Shrinker<'_> {
    /// Reduces the input: ends it earlier, moves faults and operations earlier, and lowers its
    /// rate.
    pub(super) fn shrink_records(&mut self) {
        for topic in self.whole_topics() {
            // With `keep`, a job reads a copy of the topic that another job publishes. The first
            // records of that copy can differ, so check that it still fails.
            let mut copied = self.search.best.clone();
            copied.text.set(&format!("{}.keep", topic.key), topic.kept.write());
            if topic.rate.is_none() && self.search.accept_first(vec![copied]).is_some() {
                return self.remove_records();
            }
        }
        while !self.whole_topics().is_empty() {
            let before = self.search.accepted;
            self.whole_topics().iter().for_each(|topic| self.truncate_topic(topic));
            self.shorten_gaps();
            self.whole_topics().iter().for_each(|topic| self.lower_rate(topic));
            if self.search.accepted == before {
                return;
            }
        }
    }

    /// Returns the topics without `keep`, whose number of records tells their length.
    fn whole_topics(&self) -> Vec<Topic> {
        let mut topics = self.topics();
        topics.retain(|topic| self.search.best.text.get(&format!("{}.keep", topic.key)).is_none());
        topics
    }

    /// Removes halves of each topic, then quarters and so on, down to single records. One remains.
    pub(super) fn remove_records(&mut self) {
        for topic in self.topics() {
            let mut kept = ascending(topic.kept.iter().flat_map(|range| range.min..=range.max));
            let mut size = kept.len();
            while size > 1 && kept.len() <= MAX_PARTS * size.div_ceil(2) {
                size = size.div_ceil(2);
                for start in (0..kept.len()).step_by(size).rev() {
                    let mut rest = kept.clone();
                    rest.drain(start..kept.len().min(start + size));
                    let series = rest.chunk_by(|number, next| number + 1 == *next);
                    let ranges = Vec::from_iter(series.map(|consecutive| Between {
                        min: consecutive[0],
                        max: consecutive[consecutive.len() - 1],
                    }));
                    let mut next = self.search.best.clone();
                    next.text.set(&format!("{}.keep", topic.key), ranges.write());
                    let mut candidates = vec![next.clone()];
                    if let Some(rate) = topic.rate
                        && rest.len() <= LAST_RECORDS
                    {
                        for percent in NEAR_RATES {
                            let near = Rate { records: rate.records * percent / 100, ..rate };
                            next.text.set(&format!("{}.rate", topic.key), near.print());
                            candidates.push(next.clone());
                        }
                    }
                    if !rest.is_empty() && self.search.accept_first(candidates).is_some() {
                        kept = rest;
                    }
                }
            }
        }
    }

    fn truncate_topic(&mut self, topic: &Topic) {
        self.minimize(topic.records, |best, count| {
            Some(best.with_setting(&topic.count_key, count))
        });
    }

    /// Lowers the rate and the record count in proportion, unless there are few records already.
    fn lower_rate(&mut self, topic: &Topic) {
        let Some(rate) = topic.rate.filter(|_| topic.records > FEW_RECORDS) else { return };
        self.minimize(rate.records, |best, records| {
            let mut next = best.clone();
            let count = u128::from(topic.records) * u128::from(records) / u128::from(rate.records);
            next.text.set(&topic.count_key, u64::try_from(count).ok().filter(|less| *less > 0)?);
            next.text.set(&format!("{}.rate", topic.key), Rate { records, ..rate }.print());
            Some(next)
        });
    }

    /// Shortens the time before the first fault or operation, and the gaps between them.
    fn shorten_gaps(&mut self) {
        for number in 0.. {
            let times = self.search.best.times();
            let Some(&at) = times.get(number) else { return };
            let before = number.checked_sub(1).map_or(Instant::ZERO, |previous| times[previous]);
            let topics = self.whole_topics();
            // Move this and all later events earlier, and drop as many records as arrive in the
            // time saved.
            let candidates = GAPS.iter().filter_map(|gap| {
                let time_saved = at.since(before).as_nanos().checked_sub(gap.as_nanos())?;
                let time_saved = Some(Span::nanos(time_saved))
                    .filter(|time_saved| *time_saved >= Span::millis(500))?;
                let mut next = self.search.best.clone();
                next.shift_earlier(at, time_saved);
                for topic in &topics {
                    let Some(rate) = topic.rate else { continue };
                    let records = u128::from(rate.records) * u128::from(time_saved.as_nanos());
                    let skipped = records / u128::from(rate.per.as_nanos());
                    let left = topic.records.saturating_sub(u64::try_from(skipped).ok()?).max(1);
                    next.text.set(&topic.count_key, left);
                }
                Some(next)
            });
            self.search.accept_first(candidates.collect());
        }
    }

    /// Searches for a small number below `from` that still reproduces the failure. Each round
    /// continues between the largest rejected number and the accepted one.
    fn minimize(
        &mut self,
        from: u64,
        make_candidate: impl Fn(&Candidate, u64) -> Option<Candidate>,
    ) {
        let (mut floor, mut current) = (0, from);
        loop {
            let numbers = round_numbers_between(floor, current).into_iter();
            let tried = numbers.filter_map(|n| Some((n, make_candidate(&self.search.best, n)?)));
            let (numbers, candidates): (Vec<u64>, _) = tried.unzip();
            let Some(accepted) = self.search.accept_first(candidates) else { return };
            floor = accepted.checked_sub(1).map_or(floor, |before| numbers[before]);
            current = numbers[accepted];
        }
    }

    /// Reduces the number of processes and machines.
    pub(super) fn shrink_machines(&mut self) {
        let Ok(scenario) = self.search.failure.scenario(&self.search.best) else { return };
        let cluster = &scenario.cluster;
        let (stores, replication) = (cluster.stores, scenario.store.replication);
        self.lower_setting("cluster.clients", 0, cluster.clients);
        self.lower_setting("cluster.coordinators", 1, cluster.coordinators.min);
        let mut candidates = Vec::new();
        for nodes in 1..=stores {
            for copies in
                (1..=replication.min(nodes)).filter(|n| (nodes, *n) < (stores, replication))
            {
                let next = self.search.best.with_setting("cluster.stores", nodes.into());
                candidates.push(next.with_setting("store.replication", copies.into()));
            }
        }
        self.accept_first_clamped(candidates);
        self.lower_setting("cluster.workers", 1, cluster.workers);
        self.lower_setting("cluster.slots", 1, cluster.slots);
        self.lower_setting("cluster.racks", 1, cluster.racks);
        self.lower_setting("cluster.zones", 1, cluster.zones);
    }

    /// Reduces the parallelism of components and the number of partitions.
    pub(super) fn shrink_tasks(&mut self) {
        let Some(setup) = self.search.failure.setup(&self.search.best).ok() else { return };
        let components = setup.topology.components().iter();
        let parallel: Vec<(String, u16)> = components
            .map(|component| (component.name.to_string(), component.tasks().count() as u16))
            .filter(|(_, tasks)| *tasks > 1)
            .collect();
        let mut serial = self.search.best.clone();
        for (name, _) in &parallel {
            serial.text.set(&format!("topology.parallelism.{name}"), 1u64);
        }
        if self.search.accept_first(vec![serial]).is_none() {
            for (name, tasks) in &parallel {
                self.lower_setting(&format!("topology.parallelism.{name}"), 1, *tasks);
            }
        }
        for topic in self.topics() {
            self.lower_setting(&format!("{}.partitions", topic.key), 1, topic.partitions);
        }
    }

    /// Tries a few values in `min..current` for the key at `path`, smallest first.
    fn lower_setting(&mut self, path: &str, min: u16, current: u16) {
        let mut numbers: Vec<u16> = (min..current).take(3).collect();
        numbers.extend([current / 2, current.saturating_sub(1)]);
        numbers.retain(|number| (min..current).contains(number));
        let with_number = |number: u16| self.search.best.with_setting(path, number.into());
        self.accept_first_clamped(ascending(numbers).into_iter().map(with_number).collect());
    }

    /// Accepts the first candidate that reproduces the failure, after retargeting its faults from
    /// removed processes to remaining ones.
    fn accept_first_clamped(&mut self, candidates: Vec<Candidate>) {
        let mut retargeted = Vec::new();
        for mut candidate in candidates {
            let Ok(scenario) = self.search.failure.scenario(&candidate) else { continue };
            let members = |role| scenario.cluster.members(role);
            for fault in &mut candidate.plan.faults {
                clamp(&mut fault.target, &members);
                if let Some(mut to) = fault.action.to().cloned() {
                    clamp(&mut to, &members);
                    fault.action = fault.action.map(Some(&to), &mut Unchanged);
                }
            }
            retargeted.push(candidate);
        }
        self.search.accept_first(retargeted);
    }

    /// Returns the topics of the best candidate, in the order of their partitions in the input log.
    pub(super) fn topics(&self) -> Vec<Topic> {
        let Ok(setup) = self.search.failure.setup(&self.search.best) else { return Vec::new() };
        let others =
            setup.scenario.topics.iter().map(|(name, topic)| (format!("topics.{name}"), topic));
        let inputs = [("input".to_string(), &setup.scenario.input)].into_iter().chain(others);
        let log = setup.read_input();
        let mut logs = log.partitions.iter();
        inputs
            .map(|(key, input)| {
                let count = match input.source {
                    InputSource::Words { .. } => "words.count",
                    InputSource::Csv { .. } => "csv.limit",
                    InputSource::Jsonl { .. } => "jsonl.limit",
                    InputSource::Generator { .. } => "generator.limit",
                    InputSource::Rows { .. } => "rows.limit",
                    InputSource::Topic { .. } => "topic.limit",
                };
                let is_published = matches!(input.source, InputSource::Topic { .. });
                let rate = (!is_published).then_some(input.rate);
                let (count_key, partitions) = (format!("{key}.{count}"), input.partitions);
                let topic_logs = logs.by_ref().take(partitions.into());
                let records = topic_logs.map(|log| log.origin().len()).sum::<u64>();
                let scale = input.source.file().map_or(setup.scenario.effective_scale(), |_| 1);
                let all_records = Between { min: 1, max: records as u32 };
                let kept =
                    if input.keep.is_empty() { vec![all_records] } else { input.keep.clone() };
                Topic { key, count_key, kept, records: records * scale, partitions, rate }
            })
            .collect()
    }
}

impl Candidate {
    /// Returns the sorted, distinct times of operations and of faults with a fixed time.
    fn times(&self) -> Vec<Instant> {
        let faults = self.plan.faults.iter().filter_map(|fault| fault.at());
        let operations = self.plan.operations.iter().map(|operation| operation.at);
        ascending(faults.chain(operations))
    }

    /// Moves all faults, trigger start times and operations at or after `from` earlier by `by`.
    fn shift_earlier(&mut self, from: Instant, by: Span) {
        let shift = |at: &mut Instant| {
            if *at >= from {
                *at = Instant(at.nanos().saturating_sub(by.as_nanos()));
            }
        };
        for fault in &mut self.plan.faults {
            match &mut fault.trigger {
                Trigger::At(at) => shift(at),
                Trigger::On(on) => {
                    let mut on = Some(on);
                    while let Some(current) = on {
                        if let Some(since) = &mut current.since {
                            let mut at = Instant::ZERO + *since;
                            shift(&mut at);
                            *since = at.since(Instant::ZERO);
                        }
                        on = current.after.as_deref_mut();
                    }
                }
            }
        }
        self.plan.operations.iter_mut().for_each(|operation| shift(&mut operation.at));
    }
}

/// Identity mapping of quantities.
struct Unchanged;

impl Pick<Drawn, Drawn> for Unchanged {
    fn pick<T: Quantum>(&mut self, _: &'static str, from: &T) -> T {
        *from
    }
}

/// Replaces a target that no longer exists with the last remaining member of its role.
fn clamp(target: &mut Target, members: &dyn Fn(Role) -> u32) {
    match target {
        Target::Member(role @ (Role::Store | Role::Broker), _) if members(*role) == 1 => {
            *target = Target::Any(*role);
        }
        Target::Member(role, number) => *number = (*number).min(members(*role).max(1)),
        Target::SupervisorOf(inner) => clamp(inner, members),
        _ => {}
    }
}

/// Returns round numbers strictly between `floor` and `current`, in ascending order.
pub(super) fn round_numbers_between(floor: u64, current: u64) -> Vec<u64> {
    let span = current.saturating_sub(floor);
    let steps = [span / 64, span / 16, span / 6, span / 3, span / 2, span * 3 / 4];
    let mut numbers = steps.map(|step| rounded(floor + step, 1)).to_vec();
    numbers.retain(|n| *n > floor && *n < current);
    ascending(numbers)
}
