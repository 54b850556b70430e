//! Checks one group member's session: when the coordinator may expire it, and when it must.
//!
//! A member is *late* once the coordinator may have removed it, and its session is *over* once the
//! coordinator must have.

use alloc::vec::Vec;

use stormglass_api::ids::Partition;
use stormglass_sim::time::{Instant, Span};

use crate::kafka::group::ConsumerGroupSettings;

/// The coordinator counts whole milliseconds.
const ROUNDING: Span = Span::millis(1);

/// The coordinator's answer to a member's poll.
#[derive(Clone, Debug, Default)]
pub(crate) struct PollResult {
    pub(crate) lost: Vec<Partition>,
    pub(crate) revoked: Vec<Partition>,
    pub(crate) assigned: Vec<Partition>,
    pub(crate) generation: u32,
    /// Whether the member waits for a rebalance, during which it needs no heartbeats.
    pub(crate) is_joining: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct MemberSession {
    settings: ConsumerGroupSettings,
    heard_at: Instant,
    polled_at: Instant,
    last_poll: PollResult,
    owned: Vec<Partition>,
    /// Whether the group may have removed the member.
    was_late: bool,
    /// Whether the group must have removed the member.
    has_expired: bool,
}

impl MemberSession {
    pub(super) fn new(settings: ConsumerGroupSettings, now: Instant) -> Self {
        MemberSession { settings, heard_at: now, polled_at: now, ..MemberSession::default() }
    }

    pub(super) fn generation(&self) -> u32 {
        self.last_poll.generation
    }

    /// Whether the coordinator may have removed the member by `now`.
    fn is_late(&self, now: Instant) -> bool {
        // Rejoining takes up to two polls, and a rebalance waits one poll interval for them.
        self.was_late
            || now.since(self.heard_at) + ROUNDING > self.settings.session_timeout
            || (now.since(self.polled_at) + ROUNDING) * 2 > self.settings.max_poll_interval
    }

    /// Whether the coordinator must have removed the member by `now`.
    pub(super) fn is_over(&self, now: Instant) -> bool {
        let is_silent = now.since(self.heard_at) > self.settings.session_timeout + ROUNDING;
        self.has_expired || is_silent && !self.last_poll.is_joining
    }

    /// Whether the member owns `partition` and cannot have been removed.
    pub(super) fn is_entitled_to(&self, partition: Partition, now: Instant) -> bool {
        self.owned.contains(&partition) && !self.is_late(now)
    }

    /// Records a message from the member, and remembers whether it came too late.
    pub(super) fn on_heard(&mut self, now: Instant) {
        let is_idle = now.since(self.polled_at) > self.settings.max_poll_interval + ROUNDING;
        self.has_expired = self.is_over(now) || is_idle;
        self.was_late = self.is_late(now);
        self.heard_at = now;
    }

    /// Checks the answer to a poll. The error is a clause about the member.
    pub(super) fn on_polled(
        &mut self,
        now: Instant,
        result: &PollResult,
    ) -> Result<(), &'static str> {
        (self.polled_at, self.last_poll) = (now, result.clone());
        if !result.lost.is_empty() && !core::mem::take(&mut self.was_late) {
            return Err("lost its partitions, though it was never late");
        }
        self.owned.retain(|partition| !result.lost.contains(partition));
        if core::mem::take(&mut self.has_expired) && !self.owned.is_empty() {
            return Err("kept its partitions, though its session was over");
        }
        self.owned.retain(|partition| !result.revoked.contains(partition));
        if result.assigned.iter().any(|partition| self.owned.contains(partition)) {
            return Err("received a partition that it already owned");
        }
        self.owned.extend(&result.assigned);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;

    /// Whether the owner of a partition may get this answer after heartbeats at these seconds.
    fn allows(heartbeats: &[u64], result: &PollResult) -> bool {
        let mut session = MemberSession::new(ConsumerGroupSettings::default(), Instant::ZERO);
        let first = PollResult { assigned: vec![Partition(0)], ..PollResult::default() };
        session.on_polled(Instant::ZERO, &first).unwrap();
        heartbeats.iter().for_each(|second| session.on_heard(Instant::ZERO + Span::secs(*second)));
        session.on_polled(session.heard_at, result).is_ok()
    }

    #[test]
    fn a_member_loses_its_partitions_after_a_silence_or_without_polls() {
        let kept = PollResult::default();
        let lost = PollResult { lost: vec![Partition(0)], ..PollResult::default() };
        assert!(allows(&[5, 10], &kept) && !allows(&[5, 10], &lost));
        for late in [&[7, 8][..], &[5, 10, 15, 20, 25, 30, 35]] {
            assert!(allows(late, &lost) && !allows(late, &kept));
        }
    }
}
