//! Event time in the partitions of the input, and the partitions that hold watermarks.

use std::collections::BTreeMap;

use stormglass_engine::api::time::BEGINNING;
use stormglass_engine::api::topology::Component;
use stormglass_engine::event_time::progress::PartitionTime;
use stormglass_engine::model::ids::{ComponentId, Partition, TaskId};
use stormglass_sim::time::{Instant, Span};

use crate::oracle::dataflow::Dataflow;

/// A partition, as one spout reads it.
pub(crate) type Source = (ComponentId, Partition);

/// Event time in the partitions, sampled about once a second.
#[derive(Clone, Debug, Default)]
pub(crate) struct EventTimes {
    sampled: Instant,
    sources: BTreeMap<Source, SourceTime>,
    /// By bolt: the longest standstill, its source, and the highest event time there.
    pub(crate) longest: BTreeMap<ComponentId, (Span, Source, Option<i64>)>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SourceTime {
    /// The highest event time so far; replays do not lower it.
    pub(crate) highest: Option<i64>,
    watermark: i64,
    /// Whether it can hold a watermark: it is neither idle nor at its end.
    is_active: bool,
    /// When `highest` rose last.
    rose: Instant,
    /// Time since then in which it held a watermark while other sources advanced, and when that
    /// was counted last.
    held: (Span, Instant),
}

impl EventTimes {
    /// Takes a sample of the source tasks that run, and notes which partitions hold watermarks.
    pub(crate) fn sample<'a>(
        &mut self,
        now: Instant,
        dataflow: &Dataflow,
        tasks: impl Iterator<Item = (TaskId, &'a [PartitionTime])>,
    ) {
        for (task, partitions) in tasks {
            let spout = dataflow.topology.component_of(task);
            let Some((.., strategy)) = spout.timing.source else { continue };
            for read in partitions {
                let known = self.sources.entry((spout.id, read.partition)).or_default();
                if read.highest > known.highest {
                    (known.highest, known.rose, known.held.0) = (read.highest, now, Span::ZERO);
                }
                let behind = |time: i64| time.saturating_sub(strategy.disorder.as_millis() + 1);
                known.watermark = known.highest.map_or(BEGINNING, behind);
                known.is_active = !read.idle && !read.ended;
            }
        }
        let interval = now.since(std::mem::replace(&mut self.sampled, now));
        for bolt in timed_bolts(dataflow) {
            let Some((source, mut time)) = self.slowest(dataflow, bolt) else { continue };
            if time.rose == now || self.of(dataflow, bolt).all(|(_, other)| other.rose < now) {
                continue;
            }
            if time.held.1 < now {
                time.held = (time.held.0 + interval, now);
                self.sources.insert(source, time);
            }
            let stood = (time.held.0, source, time.highest);
            let longest = self.longest.entry(bolt.id).or_insert(stood);
            *longest = stood.max(*longest);
        }
    }

    /// The sources of a bolt's watermarks.
    fn of(
        &self,
        dataflow: &Dataflow,
        bolt: &Component,
    ) -> impl Iterator<Item = (Source, SourceTime)> {
        let upstream = &dataflow.parts[usize::from(bolt.id.0)].upstream;
        let own = self.sources.iter().filter(|((spout, _), _)| upstream[usize::from(spout.0)]);
        own.map(|(source, time)| (*source, *time))
    }

    /// The source with the lowest watermark among those of a bolt.
    pub(crate) fn slowest(
        &self,
        dataflow: &Dataflow,
        bolt: &Component,
    ) -> Option<(Source, SourceTime)> {
        let active = self.of(dataflow, bolt).filter(|(_, time)| time.is_active);
        active.min_by_key(|(_, time)| time.watermark)
    }
}

/// The bolts with timers in event time, upstream ones first.
pub(crate) fn timed_bolts(dataflow: &Dataflow) -> impl Iterator<Item = &Component> {
    let timed = |of: &&Component| of.timing.timers.is_some() && of.timing.clock.is_some();
    dataflow.topology.in_order().filter(timed)
}
