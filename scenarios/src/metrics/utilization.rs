//! Measures the share of time for which each resource is busy, to find the bottleneck.

use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Span;
use stormglass_verdict::bottleneck::Bottleneck;

/// Share of the time from which a resource is saturated, in percent.
const SATURATED_PERCENT: u64 = 90;
/// Share of the time from which a resource can be the bottleneck, in percent.
const BUSY_PERCENT: u64 = 50;

/// The busy times in one sample. Each sample must push all resources, in the same order.
#[derive(Debug, Default)]
pub(crate) struct BusyTimes {
    /// Number of resources that were pushed or skipped so far.
    listed: usize,
    /// The resources that were busy, each with its position in the list.
    busy: Vec<(usize, Bottleneck, Span)>,
}

impl BusyTimes {
    #[inline]
    pub(crate) fn push(&mut self, resource: Bottleneck, time: Span) {
        if !time.is_zero() {
            self.busy.push((self.listed, resource, time));
        }
        self.listed += 1;
    }

    /// Lists a number of idle resources.
    pub(crate) fn skip(&mut self, resources: usize) {
        self.listed += resources;
    }
}

/// The busy time of resources in one period.
#[derive(Clone, Debug, Default)]
pub(crate) struct Utilization {
    sampled: Span,
    /// By position in the samples.
    busy: SortedMap<usize, (Bottleneck, Span)>,
}

impl Utilization {
    pub(crate) fn add(&mut self, sampled: Span, times: &BusyTimes) {
        self.sampled += sampled;
        for &(position, resource, time) in &times.busy {
            self.busy.entry(position).or_insert((resource, Span::ZERO)).1 += time;
        }
    }

    pub(crate) fn add_idle(&mut self, time: Span) {
        self.sampled += time;
    }

    /// Returns the busiest of the resources that are busy for more than a share of the time.
    fn busiest(&self, percent: u64, is_wanted: fn(&Bottleneck) -> bool) -> Option<Bottleneck> {
        let totals = self.busy.iter().rev().map(|(_, total)| total);
        let wanted = totals.filter(|(resource, _)| is_wanted(resource));
        let (resource, busy) = wanted.max_by_key(|(_, busy)| *busy)?;
        (*busy > self.sampled.scale(percent, 100)).then_some(*resource)
    }

    pub(crate) fn is_saturated(&self) -> bool {
        self.busiest(SATURATED_PERCENT, |_| true).is_some()
    }

    /// Returns the most specific of the busy resources: a saturated task also keeps a core busy.
    pub(crate) fn bottleneck(&self) -> Option<Bottleneck> {
        self.busiest(SATURATED_PERCENT, |resource| matches!(resource, Bottleneck::Task(_)))
            .or_else(|| self.busiest(BUSY_PERCENT, |_| true))
    }
}
