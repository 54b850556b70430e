//! Event time in the input partitions, and the partitions that hold back watermarks.

use stormglass_api::ids::{ComponentId, Partition, TaskId};
use stormglass_api::time::source_watermarks::PartitionTime;
use stormglass_api::time::{BEGINNING, WatermarkSource};
use stormglass_api::topology::Component;
use stormglass_reference::dataflow::Dataflow;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

/// A partition, as one spout reads it.
pub(crate) type SpoutPartition = (ComponentId, Partition);

/// Event time in the partitions, sampled about once a second.
#[derive(Clone, Debug, Default)]
pub(crate) struct EventTimes {
    last_sample: Instant,
    sources: SortedMap<SpoutPartition, SourceTime>,
    pub(crate) longest_stalls: SortedMap<ComponentId, WatermarkStall>,
}

/// A time during which a partition held back the watermark of a bolt.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct WatermarkStall {
    /// Number of samples in which other partitions advanced.
    pub(crate) advances: u64,
    pub(crate) length: Span,
    pub(crate) source: SpoutPartition,
    pub(crate) highest_time: Option<i64>,
    /// Time since the partition last advanced. Unlike `length`, it includes pauses of all sources.
    pub(crate) with_pauses: Span,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SourceTime {
    /// The highest event time so far; replays do not lower it.
    pub(crate) highest: Option<i64>,
    watermark: i64,
    /// Whether the partition can hold back a watermark: it is neither idle nor finished.
    is_active: bool,
    /// Last time at which `highest` increased.
    advanced_at: Instant,
    /// Time since `advanced_at` for which it held back a watermark while other sources advanced.
    stalled: Span,
    /// Number of samples that added to `stalled`.
    stalled_samples: u64,
    /// Last sample that added to `stalled`.
    stalled_at: Instant,
}

impl EventTimes {
    /// Samples the running source tasks, and records which partitions hold back watermarks.
    pub(crate) fn sample<'a>(
        &mut self,
        now: Instant,
        dataflow: &Dataflow,
        tasks: impl Iterator<Item = (TaskId, &'a [PartitionTime])>,
    ) {
        for (task, partitions) in tasks {
            let spout = dataflow.topology.component_of(task);
            let Some(WatermarkSource { strategy, .. }) = spout.timing.source else { continue };
            for read in partitions {
                let known = self.sources.entry((spout.id, read.partition)).or_default();
                if read.highest > known.highest {
                    known.highest = read.highest;
                    known.advanced_at = now;
                    (known.stalled, known.stalled_samples) = (Span::ZERO, 0);
                }
                let watermark_of =
                    |time: i64| time.saturating_sub(strategy.disorder.as_millis() + 1);
                known.watermark = known.highest.map_or(BEGINNING, watermark_of);
                known.is_active = !read.is_idle && !read.has_ended;
            }
        }
        let interval = now.since(std::mem::replace(&mut self.last_sample, now));
        for bolt in event_time_bolts(dataflow) {
            let Some((source, mut time)) = self.slowest(dataflow, bolt) else { continue };
            // A stall needs the slowest partition to stand still while another one advances.
            if time.advanced_at == now
                || self.sources_of(dataflow, bolt).all(|(_, other)| other.advanced_at < now)
            {
                continue;
            }
            // Count each sample once, even if the partition holds back several bolts.
            if time.stalled_at < now {
                time.stalled += interval;
                time.stalled_samples += 1;
                time.stalled_at = now;
                self.sources.insert(source, time);
            }
            let stall = WatermarkStall {
                advances: time.stalled_samples,
                length: time.stalled,
                source,
                highest_time: time.highest,
                with_pauses: now.since(time.advanced_at),
            };
            let longest = self.longest_stalls.entry(bolt.id).or_insert(stall);
            *longest = stall.max(*longest);
        }
    }

    /// Returns the partitions that determine a bolt's watermark.
    fn sources_of(
        &self,
        dataflow: &Dataflow,
        bolt: &Component,
    ) -> impl Iterator<Item = (SpoutPartition, SourceTime)> {
        let upstream = &dataflow.routing[usize::from(bolt.id.0)].upstream;
        let upstream_sources =
            self.sources.iter().filter(|((spout, _), _)| upstream[usize::from(spout.0)]);
        upstream_sources.map(|(source, time)| (*source, *time))
    }

    /// Returns the active partition with the lowest watermark among the sources of a bolt.
    pub(crate) fn slowest(
        &self,
        dataflow: &Dataflow,
        bolt: &Component,
    ) -> Option<(SpoutPartition, SourceTime)> {
        let active = self.sources_of(dataflow, bolt).filter(|(_, time)| time.is_active);
        active.min_by_key(|(_, time)| time.watermark)
    }
}

/// Returns the bolts with event-time timers, upstream ones first.
pub(crate) fn event_time_bolts(dataflow: &Dataflow) -> impl Iterator<Item = &Component> {
    let timed = |component: &&Component| {
        component.timing.timer_slot.is_some() && component.timing.watermark_slot.is_some()
    };
    dataflow.topology.in_order().filter(timed)
}
