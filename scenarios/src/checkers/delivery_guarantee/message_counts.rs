//! Finds queue messages that became durable just before a broker crash, and so were never reported.

use stormglass_sim::sorted::SortedMap;

/// Numbers of messages, by sink.
#[derive(Clone, Debug, Default)]
pub(super) struct MessageCounts {
    known: SortedMap<u16, u64>,
    /// Messages that a restarted broker has listed so far, oldest first.
    listed: SortedMap<u16, u64>,
}

impl MessageCounts {
    pub(super) fn on_reported(&mut self, sink: u16) {
        *self.known.entry(sink).or_default() += 1;
    }

    /// Counts the next message that a restarted broker lists, and returns whether it is new.
    pub(super) fn on_listed(&mut self, sink: u16) -> bool {
        let listed = self.listed.entry(sink).or_default();
        *listed += 1;
        let known = self.known.entry(sink).or_default();
        let is_new = *listed > *known;
        *known += u64::from(is_new);
        is_new
    }

    pub(super) fn on_recovered(&mut self) {
        self.listed.clear();
    }
}
