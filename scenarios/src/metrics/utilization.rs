//! The share of the time for which each resource is busy.

use stormglass_sim::time::Span;
use stormglass_verdict::bottleneck::Bottleneck;

/// Share of the time from which a resource is saturated, in percent.
const SATURATED_PERCENT: u64 = 90;
/// Share of the time from which a resource can be the bottleneck, in percent.
const BUSY_PERCENT: u64 = 50;

/// The busy time of resources in one period. All samples list the same resources.
#[derive(Clone, Debug, Default)]
pub(crate) struct Utilization {
    sampled: Span,
    busy: Vec<(Bottleneck, Span)>,
}

impl Utilization {
    pub(crate) fn add(&mut self, sampled: Span, busy: &[(Bottleneck, Span)]) {
        self.sampled += sampled;
        if self.busy.is_empty() {
            return self.busy.extend(busy);
        }
        self.busy.iter_mut().zip(busy).for_each(|((_, total), (_, more))| *total += *more);
    }

    /// Returns the busiest of the resources that are busy for more than a share of the time.
    fn busiest(&self, percent: u64, is_wanted: fn(&Bottleneck) -> bool) -> Option<Bottleneck> {
        let wanted = self.busy.iter().rev().filter(|(resource, _)| is_wanted(resource));
        let (resource, busy) = wanted.max_by_key(|(_, busy)| *busy)?;
        (*busy > self.sampled.scale(percent, 100)).then_some(*resource)
    }

    pub(crate) fn is_saturated(&self) -> bool {
        self.busiest(SATURATED_PERCENT, has_capacity).is_some()
    }

    /// Returns the most specific of the busy resources: a saturated task also keeps a core busy.
    pub(crate) fn bottleneck(&self) -> Option<Bottleneck> {
        self.busiest(SATURATED_PERCENT, |resource| matches!(resource, Bottleneck::Task(_)))
            .or_else(|| self.busiest(BUSY_PERCENT, has_capacity))
            .or_else(|| self.busiest(BUSY_PERCENT, |_| true))
    }
}

fn has_capacity(resource: &Bottleneck) -> bool {
    *resource != Bottleneck::StateTransfer
}
