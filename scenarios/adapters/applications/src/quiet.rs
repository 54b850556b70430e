//! Tracks an application's progress through its topics, to decide when a run is finished.
//!
//! An application never ends by itself. A run is finished once it has been quiet, with no write and
//! no new offset, for long enough. How long depends on the `Standing`: how the output so far
//! compares with the reference run.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use stormglass_connectors::kafka::model::broker::Topics;
use stormglass_connectors::kafka::model::record::TopicPartition;
use stormglass_kafka_wire::broker::WireBroker;
use stormglass_kafka_wire::events::{BrokerEvent, Position};
use stormglass_sim::time::Instant;

use crate::job::ApplicationJob;
use crate::outcome::{Deliveries, Ending, Standing};

pub(crate) const STREAMS_ASSIGNOR: &str = "stream";
/// The suffixes of the internal topics of Kafka Streams.
pub(crate) const CHANGELOG: &str = "-changelog";
const INTERNAL: [&str; 4] =
    [CHANGELOG, "-repartition", "-subscription-registration-topic", "-subscription-response-topic"];

pub(crate) fn partitions_of(topics: &Topics, topic: &str) -> impl Iterator<Item = TopicPartition> {
    let count = topics.topic(&topic.into()).map_or(0, |topic| topic.partitions());
    (0..count).map(move |partition| TopicPartition { topic: topic.into(), partition })
}

fn partition_at(position: &Position) -> TopicPartition {
    TopicPartition { topic: position.topic.as_str().into(), partition: position.partition }
}

#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// The partitions that the application consumes. A changelog is only restored.
    pub(crate) consumed: BTreeSet<TopicPartition>,
    /// The application ids of Kafka Streams, which prefix its internal topics.
    applications: BTreeSet<String>,
    fetched: BTreeMap<TopicPartition, Vec<Range<u64>>>,
    highest_commits: BTreeMap<TopicPartition, u64>,
    /// The last time at which a new offset was fetched or committed.
    pub(crate) advanced: Instant,
    pub(crate) wrote: Instant,
    pub(crate) rebalanced: Instant,
}

impl Progress {
    /// Whether a topic is an internal topic of Kafka Streams.
    pub(crate) fn is_internal(&self, topic: &str) -> bool {
        let is_of_join = topic.contains("-SUBSCRIPTION-") && topic.ends_with("-topic");
        self.applications.iter().any(|id| topic.starts_with(id))
            && (is_of_join || INTERNAL.iter().any(|ending| topic.ends_with(ending)))
    }

    pub(crate) fn on_event(&mut self, event: &BrokerEvent, now: Instant) {
        match event {
            BrokerEvent::Appended { .. } => self.wrote = now,
            BrokerEvent::Joining { .. } => self.rebalanced = now,
            BrokerEvent::Joined { group, protocol, .. } => {
                if protocol == STREAMS_ASSIGNOR {
                    self.applications.insert(group.clone());
                }
                self.rebalanced = now;
            }
            BrokerEvent::Fetched { first, end }
                if !(self.is_internal(&first.topic) && first.topic.ends_with(CHANGELOG)) =>
            {
                self.consumed.insert(partition_at(first));
                let ranges = self.fetched.entry(partition_at(first)).or_default();
                if ranges.iter().all(|range| range.end < *end) {
                    self.advanced = now;
                }
                match ranges.last_mut() {
                    Some(last) if last.end == first.offset => last.end = *end,
                    _ => ranges.push(first.offset..*end),
                }
            }
            BrokerEvent::Committed { next, .. } => {
                let highest = self.highest_commits.entry(partition_at(next)).or_default();
                if next.offset > *highest {
                    (*highest, self.advanced) = (next.offset, now);
                }
            }
            _ => {}
        }
    }

    /// Returns the number of records after the offset of the slowest group; `None` without one.
    fn lag(topics: &Topics, partition: &TopicPartition) -> Option<u64> {
        let commits = topics.groups().filter_map(|(_, group)| group.last_committed(partition));
        let next = commits.map(|commit| commit.offset).min()?;
        let batches = topics.log(partition).ok()?.committed_batches();
        Some(
            batches
                .map(|batch| (batch.last_offset + 1).saturating_sub(next.max(batch.base_offset)))
                .sum(),
        )
    }

    /// Whether a partition is empty, or the groups that read it have committed all of it.
    fn is_done(topics: &Topics, partition: &TopicPartition) -> bool {
        let is_empty = topics.log(partition).is_ok_and(|log| log.end() == 0);
        is_empty || Progress::lag(topics, partition) == Some(0)
    }

    /// Whether each consumed partition is fully committed, or has a reader at its end.
    pub(crate) fn has_read_all(&self, broker: &WireBroker) -> bool {
        self.consumed.iter().all(|partition| {
            Progress::is_done(broker.topics(), partition)
                || broker.readers(partition).any(|at_end| at_end)
        })
    }

    /// Whether no record can be delivered again, and each reader without a group has seen all.
    pub(crate) fn has_caught_up(&self, broker: &WireBroker) -> bool {
        let topics = broker.topics();
        let is_read = |partition: &TopicPartition| match broker.is_of_group(&partition.topic) {
            true => Progress::is_done(topics, partition),
            false => broker.readers(partition).min() == Some(true),
        };
        !topics.transactions.has_ongoing()
            && topics.groups().all(|(_, group)| group.members.is_stable())
            && self.consumed.iter().all(is_read)
    }

    /// Returns how the run ends now, if it does. The input and the faults must be over.
    pub(crate) fn ending(
        &self,
        job: &ApplicationJob,
        broker: &WireBroker,
        now: Instant,
        standing: impl FnOnce() -> Standing,
    ) -> Option<Ending> {
        let (topics, timing) = (broker.topics(), job.timing());
        let is_done = |partition: &TopicPartition| Progress::is_done(topics, partition);
        let has_committed_all = self.consumed.iter().all(is_done);
        let mut last_activity = self.wrote.max(self.advanced);
        if !has_committed_all {
            last_activity = last_activity.max(self.rebalanced);
        }
        let is_stable =
            has_committed_all || topics.groups().all(|(_, group)| group.members.is_stable());
        let (short, long) = (timing.quiet.scale(1, 4), timing.quiet.scale(2, 1));
        let quiet = now.since(last_activity);
        if quiet >= short
            && is_stable
            && !topics.transactions.has_ongoing()
            && self.has_read_all(broker)
        {
            // Correct and fully committed output needs the shortest wait.
            let required_quiet = match standing() {
                Standing::AsExpected if has_committed_all => Some(short),
                Standing::Unknown if has_committed_all => Some(timing.quiet),
                Standing::Pending => None,
                _ => Some(long),
            };
            if let Some(required_quiet) = required_quiet {
                return (quiet >= required_quiet).then_some(Ending::Quiet);
            }
        }
        let ending = if has_committed_all { Ending::Endless } else { Ending::Stalled };
        (now.since(self.advanced) >= timing.progress_timeout).then_some(ending)
    }

    /// Counts the records that were fetched more than once or never, and collects the final lags.
    pub(crate) fn deliveries(&self, job: &ApplicationJob, topics: &Topics) -> Deliveries {
        let mut deliveries = Deliveries::default();
        for partition in &self.consumed {
            let mut ranges = self.fetched.get(partition).cloned().unwrap_or_default();
            ranges.sort_by_key(|range| range.start);
            let (mut distinct, mut repeated, mut end) = (0, 0, 0);
            for range in ranges {
                let new = range.end.saturating_sub(range.start.max(end));
                (distinct, end) = (distinct + new, end.max(range.end));
                repeated += range.end - range.start - new;
            }
            let lag = Progress::lag(topics, partition);
            deliveries.lags.extend(lag);
            // Each instance reads a global table, for which it commits no offset.
            if lag.is_some() || self.highest_commits.is_empty() {
                deliveries.repeated += repeated;
            }
            if job.inputs.iter().any(|input| input.topic == partition.topic) {
                let total = topics.log(partition).map_or(0, |log| log.end());
                deliveries.skipped += total.saturating_sub(distinct);
            }
        }
        deliveries
    }
}
