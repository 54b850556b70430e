//! The record of retransmissions, with which a checker tells a slow network from a slow process.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

use crate::node::MachineId;
use crate::sorted::ColdSort;
use crate::time::{Instant, Span};

/// The periods in which a lost message of a connection waited to be sent again. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Retransmissions(Arc<Vec<Wait>>);

#[derive(Clone, Debug)]
struct Wait {
    from: MachineId,
    to: MachineId,
    period: Range<Instant>,
}

impl Retransmissions {
    /// Adds the period from the loss of a message to the next attempt.
    #[cold]
    pub fn record(&mut self, from: MachineId, to: MachineId, period: Range<Instant>) {
        Arc::make_mut(&mut self.0).push(Wait { from, to, period });
    }

    /// Returns how much of `period` some message waited between a machine of `these` and one of
    /// `those`, in either direction. Overlapping waits count once. Reads the whole record.
    ///
    /// On a busy link some message always waits. So the result is at most what an exchange of
    /// `messages` consecutive messages takes if each has the longest wait.
    pub fn delay(
        &self,
        these: &[MachineId],
        those: &[MachineId],
        period: Range<Instant>,
        messages: u64,
    ) -> Span {
        let links = |from, to| these.contains(&from) && those.contains(&to);
        let mut waits: Vec<_> = (self.0.iter())
            .filter(|wait| wait.period.end > period.start)
            .filter(|wait| links(wait.from, wait.to) || links(wait.to, wait.from))
            .map(|wait| (wait.period.start, wait.period.end))
            .collect();
        waits.cold_sort();
        let longest = waits.iter().map(|(start, end)| end.since(*start)).max().unwrap_or_default();
        let (mut delay, mut counted_until) = (Span::ZERO, period.start);
        for (start, end) in waits {
            let end = end.min(period.end);
            delay += end.since(start.max(counted_until));
            counted_until = counted_until.max(end);
        }
        // Timeouts double, so all attempts of a message take less than twice the last.
        delay.min(longest * 2 * messages)
    }
}
