//! Forwards the records that a task's transaction writes to other request logs.
//!
//! The leader of the task's log coordinates its transactions. It logs each transaction as a whole,
//! and then sends the numbered records to the other leaders until their answers are logged too.
//! Kafka writes the records first and a marker afterwards, which looks the same with
//! `read_committed`.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::codec::{Decode, Encode};
use stormglass_cluster::message::Data;
use stormglass_cluster::message::topics::TaskTransaction;
use stormglass_cluster::model::sink_output::TextRecord;
use stormglass_sim::sorted::SortedMap;

use crate::kafka::layout::LogLayout;

/// Maximum number of records in one request.
const MAX_RECORDS: usize = 256;

#[derive(Clone, Debug, Encode, Decode)]
pub(crate) enum ForwardedRecord {
    /// A batch for the input topic of another task.
    ToInbox(Arc<Data>),
    /// A record for the topic that another job reads.
    ToReader(TextRecord),
}

impl ForwardedRecord {
    pub(super) fn size(&self) -> u64 {
        match self {
            ForwardedRecord::ToInbox(data) => data.batch.size(),
            ForwardedRecord::ToReader(record) => record.text.len() as u64,
        }
    }
}

#[derive(Clone, Debug, Default, Encode, Decode)]
pub(crate) struct Forwards {
    /// For each receiving log: the number of records that it has confirmed, and the later ones.
    outgoing: SortedMap<u16, (u64, Vec<ForwardedRecord>)>,
    /// Number of records from each sending log.
    pub(super) received: SortedMap<u16, u64>,
}

impl Forwards {
    pub(super) fn add(&mut self, transaction: &TaskTransaction, layout: &LogLayout) {
        for data in &transaction.emitted {
            self.push(layout.log_of(data.to), ForwardedRecord::ToInbox(Arc::clone(data)));
        }
        for text in &transaction.records.texts {
            let log = layout.read.start + text.partition as u16;
            self.push(log, ForwardedRecord::ToReader(text.clone()));
        }
    }

    fn push(&mut self, log: u16, record: ForwardedRecord) {
        let (_, unconfirmed) = self.outgoing.entry(log).or_default();
        unconfirmed.push(record);
    }

    /// Returns, for each log with unconfirmed records: the log, the number of the first such
    /// record, and the next records to send.
    pub(crate) fn unconfirmed(&self) -> impl Iterator<Item = (u16, u64, &[ForwardedRecord])> {
        self.outgoing.iter().filter_map(|(log, (first, records))| {
            Some((*log, *first, records.chunks(MAX_RECORDS).next()?))
        })
    }

    /// Drops the records numbered below `end`, which `log` has confirmed.
    pub(super) fn on_confirmed(&mut self, log: u16, end: u64) {
        let (confirmed, records) = self.outgoing.entry(log).or_default();
        let count = records.len().min(end.saturating_sub(*confirmed) as usize);
        records.drain(..count);
        *confirmed += count as u64;
    }

    /// Returns whether record `number` is the next one expected from `log`, and counts it if so.
    pub(super) fn accept(&mut self, log: u16, number: u64) -> bool {
        let received = self.received.entry(log).or_default();
        let is_next = number == *received;
        *received += u64::from(is_next);
        is_next
    }
}
