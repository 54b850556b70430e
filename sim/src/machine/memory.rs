//! Memory accounting of a process: reservations, limits and injected allocation failures.
//!
//! A *site* is a place in the code that allocates memory, and a *part* is the piece of the process
//! that it is for, such as a task or a connection.

use alloc::vec::Vec;

use crate::fault::ArmedId;
use crate::sorted::SortedMap;
use crate::time::Instant;

#[cfg(test)]
mod tests;

/// Memory accounts of one address. Reservations end with each incarnation; limits and refusals
/// persist.
#[derive(Clone, Debug, Default)]
pub(crate) struct Memory {
    /// Reserved bytes by site and part. Invariant: no entry is zero.
    reserved: SortedMap<(u16, u32), u64>,
    /// Sum of all reservations.
    total: u64,
    limits: Vec<Limit>,
    refusals: Vec<Refusal>,
}

/// A memory limit. A process that exceeds it dies.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limit {
    pub(crate) bytes: u64,
    /// End time, exclusive.
    pub(crate) until: Instant,
    pub(crate) id: ArmedId,
}

/// An armed fault that refuses the next `remaining` requests at a site.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Refusal {
    pub(crate) site: u16,
    pub(crate) remaining: u32,
    pub(crate) id: ArmedId,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ReserveResult {
    Granted,
    /// The reservation is unchanged.
    Refused(ArmedId),
    /// The reservation is granted but exceeds a limit, so the process must die.
    Fatal(ArmedId),
}

impl Memory {
    /// Bytes that the current incarnation has reserved.
    pub(crate) fn total(&self) -> u64 {
        self.total
    }

    /// Returns the site of each reservation, in ascending order.
    pub(crate) fn sites(&self) -> impl Iterator<Item = u16> {
        self.reserved.keys().map(|(site, _)| *site)
    }

    pub(crate) fn total_at(&self, site: u16) -> u64 {
        self.reserved.iter().filter(|((other, _), _)| *other == site).map(|(_, bytes)| bytes).sum()
    }

    /// Sets the reservation of `part` at `site` to `bytes`.
    pub(crate) fn reserve(
        &mut self,
        now: Instant,
        site: u16,
        part: u32,
        bytes: u64,
    ) -> ReserveResult {
        let entry = self.reserved.entry((site, part));
        let previous = entry.get().copied().unwrap_or(0);
        if bytes == previous {
            return ReserveResult::Granted;
        }
        if bytes > previous
            && let Some(index) = self.refusals.iter().position(|refusal| refusal.site == site)
        {
            let Refusal { remaining: left, id, .. } = &mut self.refusals[index];
            let id = *id;
            *left -= 1;
            if *left == 0 {
                self.refusals.remove(index);
            }
            return ReserveResult::Refused(id);
        }
        match bytes {
            0 => entry.remove(),
            _ => *entry.or_default() = bytes,
        }
        self.total = self.total - previous + bytes;
        match self.exceeded(now).filter(|_| bytes > previous) {
            Some(id) => ReserveResult::Fatal(id),
            None => ReserveResult::Granted,
        }
    }

    /// Returns the lowest active limit if it is exceeded.
    pub(crate) fn exceeded(&self, now: Instant) -> Option<ArmedId> {
        let active = self.limits.iter().filter(|limit| limit.until > now);
        let tightest = active.min_by_key(|limit| (limit.bytes, limit.id))?;
        (self.total > tightest.bytes).then_some(tightest.id)
    }

    /// Adds a limit and removes expired ones.
    pub(crate) fn add_limit(&mut self, now: Instant, limit: Limit) {
        self.limits.retain(|limit| limit.until > now);
        self.limits.push(limit);
    }

    /// Queues a refusal behind the existing ones.
    pub(crate) fn add_refusal(&mut self, refusal: Refusal) {
        self.refusals.push(refusal);
    }

    /// Releases all reservations at the end of an incarnation.
    pub(crate) fn release_all(&mut self) {
        self.reserved.clear();
        self.total = 0;
    }
}
