//! Tracks an application's progress through its topics, to decide when a run is finished.
//!
//! An application never ends by itself. A run is finished once it has been quiet, with no write and
//! no new offset, for long enough. How long depends on the `Standing`: how the output so far
//! compares with the reference run. Time in which the broker waits for a timeout does not count.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use stormglass_connectors::kafka::model::broker::Topics;
use stormglass_connectors::kafka::model::record::TopicPartition;
use stormglass_kafka_wire::broker::WireBroker;
use stormglass_kafka_wire::events::{BrokerEvent, Position};
use stormglass_sim::time::{Instant, Span};

use crate::job::ApplicationJob;
use crate::outcome::{Deliveries, Ending, Standing};

pub(crate) const STREAMS_ASSIGNOR: &str = "stream";
/// The suffixes of the internal topics of Kafka Streams.
const CHANGELOG: &str = "-changelog";
const INTERNAL: [&str; 4] =
    [CHANGELOG, "-repartition", "-subscription-registration-topic", "-subscription-response-topic"];
/// The prefixes of the internal topics of Quix Streams.
const QUIX_INTERNAL: [&str; 2] = ["changelog__", "repartition__"];
/// Milliseconds after its last fetch at which a partition no longer counts as being read. The
/// longest default wait of a fetch is kafka-go's 10 s.
const FETCH_MEMORY: i64 = 15_000;

/// Whether Kafka Streams or Quix Streams would give a changelog this name.
pub(crate) fn is_changelog(topic: &str) -> bool {
    topic.ends_with(CHANGELOG) || topic.starts_with(QUIX_INTERNAL[0])
}

pub(crate) fn partitions_of(topics: &Topics, topic: &str) -> impl Iterator<Item = TopicPartition> {
    let count = topics.topic(&topic.into()).map_or(0, |topic| topic.partitions());
    (0..count).map(move |partition| TopicPartition { topic: topic.into(), partition })
}

fn partition_at(position: &Position) -> TopicPartition {
    TopicPartition { topic: position.topic.as_str().into(), partition: position.partition }
}

#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// The partitions that the application has fetched, other than changelogs.
    pub(crate) consumed: BTreeSet<TopicPartition>,
    /// The topics that it has to read to their end: the inputs, and those with committed offsets.
    pub(crate) owed_topics: BTreeSet<String>,
    /// The application ids of Kafka Streams, which prefix its internal topics.
    applications: BTreeSet<String>,
    fetched: BTreeMap<TopicPartition, Vec<Range<u64>>>,
    /// The offsets that were fetched with `read_uncommitted`.
    uncommitted: Vec<(TopicPartition, Range<u64>)>,
    /// By group and partition.
    highest_commits: BTreeMap<(String, TopicPartition), u64>,
    /// The last time at which a new offset was fetched or committed.
    pub(crate) advanced: Instant,
    pub(crate) wrote: Instant,
    pub(crate) rebalanced: Instant,
    /// The last time at which a transaction ended.
    pub(crate) transacted: Instant,
    /// The last time at which the broker waited for the timeout of a session or a transaction.
    pub(crate) waited: Instant,
}

impl Progress {
    /// Whether a topic is an internal topic of Kafka Streams or Quix Streams.
    pub(crate) fn is_internal(&self, topic: &str) -> bool {
        let is_of_join = topic.contains("-SUBSCRIPTION-") && topic.ends_with("-topic");
        self.applications.iter().any(|id| topic.starts_with(id))
            && (is_of_join || INTERNAL.iter().any(|ending| topic.ends_with(ending)))
            || QUIX_INTERNAL.iter().any(|prefix| topic.starts_with(prefix))
    }

    pub(crate) fn on_event(&mut self, event: &BrokerEvent, now: Instant) {
        match event {
            BrokerEvent::Appended { .. } => self.wrote = now,
            BrokerEvent::TransactionEnded { .. } | BrokerEvent::TransactionExpired { .. } => {
                self.transacted = now;
            }
            BrokerEvent::Joining { .. } => self.rebalanced = now,
            BrokerEvent::Joined { group, protocol, .. } => {
                if protocol == STREAMS_ASSIGNOR {
                    self.applications.insert(group.clone());
                }
                self.rebalanced = now;
            }
            BrokerEvent::Fetched { first, end, is_uncommitted }
                if !(self.is_internal(&first.topic) && is_changelog(&first.topic)) =>
            {
                self.consumed.insert(partition_at(first));
                if *is_uncommitted {
                    self.uncommitted.push((partition_at(first), first.offset..*end));
                }
                let ranges = self.fetched.entry(partition_at(first)).or_default();
                if ranges.iter().all(|range| range.end < *end) {
                    self.advanced = now;
                }
                match ranges.last_mut() {
                    Some(last) if last.end == first.offset => last.end = *end,
                    _ => ranges.push(first.offset..*end),
                }
            }
            BrokerEvent::Committed { group, next, .. } => {
                self.owed_topics.insert(next.topic.clone());
                let highest =
                    self.highest_commits.entry((group.clone(), partition_at(next))).or_default();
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
        let next =
            commits.map(|commit| commit.offset).filter(|next| next.cast_signed() >= 0).min()?;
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

    /// Returns the partitions that the application still has to read to their end. One that it has
    /// read only to restore its state is not among them. `clock` is the broker's.
    fn owed(&self, broker: &WireBroker, clock: i64) -> impl Iterator<Item = &TopicPartition> {
        self.consumed.iter().filter(move |partition| {
            self.owed_topics.contains(partition.topic.as_str())
                || broker.readers(partition, clock - FETCH_MEMORY).next().is_some()
        })
    }

    /// Returns the time for which the application has neither advanced nor had to wait.
    pub(crate) fn stalled_for(&self, now: Instant) -> Span {
        now.since(self.advanced.max(self.waited))
    }

    /// Whether each owed partition is fully committed, or has a reader at its end.
    pub(crate) fn has_read_all(&self, broker: &WireBroker, clock: i64) -> bool {
        broker.has_committed_all()
            && self.owed(broker, clock).all(|partition| {
                Progress::is_done(broker.topics(), partition)
                    || broker.readers(partition, i64::MIN).any(|at_end| at_end)
            })
    }

    /// Whether a stale commit has moved an offset back, and each group was at the end before that.
    fn is_only_rewound(&self, topics: &Topics) -> bool {
        let mut is_rewound = false;
        let was_at_end = |((group, partition), highest): (&(String, TopicPartition), &u64)| {
            let mut groups = topics.groups().filter(|(name, _)| *name == group);
            let last = groups.find_map(|(_, group)| group.last_committed(partition));
            is_rewound |= last.is_some_and(|commit| commit.offset < *highest);
            let batches = topics.log(partition).into_iter().flat_map(|log| log.committed_batches());
            batches.last().is_none_or(|batch| batch.last_offset < *highest)
        };
        self.highest_commits.iter().all(was_at_end) && is_rewound
    }

    /// Whether no group reads an owed partition, and each has been fetched to its end at some time.
    fn has_fetched_all_without_group(&self, broker: &WireBroker, clock: i64) -> bool {
        self.owed(broker, clock).all(|partition| {
            let fetched =
                self.fetched.get(partition).into_iter().flatten().map(|range| range.end).max();
            !broker.is_of_group(&partition.topic)
                && broker.topics().log(partition).is_ok_and(|log| fetched.unwrap_or(0) >= log.end())
        })
    }

    /// Whether no record can be delivered again, and each reader without a group has seen all.
    pub(crate) fn has_caught_up(&self, broker: &WireBroker, clock: i64) -> bool {
        let topics = broker.topics();
        let is_read = |partition: &TopicPartition| match broker.is_of_group(&partition.topic) {
            true => Progress::is_done(topics, partition),
            false => broker.readers(partition, clock - FETCH_MEMORY).min() == Some(true),
        };
        broker.has_committed_all()
            && !topics.transactions.has_ongoing()
            && topics.groups().all(|(_, group)| group.members.is_stable())
            && self.owed(broker, clock).all(is_read)
    }

    /// Returns how the run ends now, if it does. The input and the faults must be over.
    pub(crate) fn ending(
        &self,
        job: &ApplicationJob,
        broker: &WireBroker,
        (now, clock): (Instant, i64),
        standing: impl FnOnce() -> Standing,
    ) -> Option<Ending> {
        let (topics, timing) = (broker.topics(), job.timing());
        let is_done = |partition: &TopicPartition| Progress::is_done(topics, partition);
        let has_committed_all = self.owed(broker, clock).all(is_done);
        let mut last_activity = self.wrote.max(self.advanced);
        if !has_committed_all {
            last_activity = last_activity.max(self.rebalanced);
        }
        let is_stable =
            has_committed_all || topics.groups().all(|(_, group)| group.members.is_stable());
        let (short, long) = (timing.quiet.scale(1, 4), timing.quiet.scale(2, 1));
        let quiet = now.since(last_activity);
        let has_read_all = self.has_read_all(broker, clock);
        if quiet >= short
            && is_stable
            && !topics.transactions.has_ongoing()
            && (has_read_all || self.has_fetched_all_without_group(broker, clock))
        {
            // Correct and fully committed output needs the shortest wait.
            let standing = standing();
            // Missing rows may come when another member takes over from a dead one.
            let quiet = match standing {
                Standing::AsExpected => quiet,
                _ => quiet.min(now.since(self.waited)),
            };
            let required_quiet = match standing {
                Standing::AsExpected if has_committed_all => Some(short),
                Standing::Unknown if has_committed_all => Some(timing.quiet),
                Standing::Pending if !(has_read_all && self.is_only_rewound(topics)) => None,
                // A restarted application that keeps its own offsets need not fetch again.
                Standing::Different if !has_read_all => None,
                _ => Some(long),
            };
            if let Some(required_quiet) = required_quiet {
                return (quiet >= required_quiet).then_some(Ending::Quiet);
            }
        }
        let ending = if has_committed_all { Ending::Endless } else { Ending::Stalled };
        (self.stalled_for(now) >= timing.progress_timeout).then_some(ending)
    }

    /// Counts the records that were fetched more than once or never, and collects the final lags.
    pub(crate) fn count(
        &self,
        deliveries: &mut Deliveries,
        arrivals: &[(Instant, Position)],
        topics: &Topics,
    ) {
        for partition in &self.consumed {
            let mut ranges = self.fetched.get(partition).cloned().unwrap_or_default();
            ranges.sort_by_key(|range| range.start);
            let (mut repeated, mut end) = (0, 0);
            for range in ranges {
                let new = range.end.saturating_sub(range.start.max(end));
                end = end.max(range.end);
                repeated += range.end - range.start - new;
            }
            let lag = Progress::lag(topics, partition);
            // Without its first commit, a partition lags by all that has been fetched from it.
            let mut committed = self.highest_commits.keys();
            let is_owed = end > 0 && committed.any(|(_, other)| other.topic == partition.topic);
            deliveries.lags.extend(lag.or(is_owed.then_some(end)));
            // Each instance reads a global table, for which it commits no offset.
            if lag.is_some() || self.highest_commits.is_empty() {
                deliveries.repeated += repeated;
            }
        }
        for (_, record) in arrivals {
            let partition = partition_at(record);
            let mut ranges = self.fetched.get(&partition).into_iter().flatten();
            let is_fetched = ranges.any(|range| range.contains(&record.offset));
            deliveries.skipped += u64::from(!is_fetched && self.consumed.contains(&partition));
        }
        for (partition, offsets) in &self.uncommitted {
            if topics
                .log(partition)
                .is_ok_and(|log| log.aborted_in(offsets.clone()).next().is_some())
            {
                deliveries.aborted_reads.insert(partition.topic.to_string());
            }
        }
    }
}
