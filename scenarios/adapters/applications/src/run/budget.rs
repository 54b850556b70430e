//! Charges what an application makes to the budget of its run.
//!
//! Requests, records and events are charged when they arrive, and stay charged. Partitions and
//! files can be deleted, so they are measured. PostgreSQL measures its tables itself.

use stormglass_connectors::kafka::model::record::{TopicPartition, TopicRecord};
use stormglass_format::limits::MAX_APPLICATION_MEMORY;
use stormglass_kafka_wire::events::Position;
use stormglass_services::budget::{Budget, ITEM_BYTES, footprint};

use super::Run;
use crate::input::InputRecord;
use crate::quiet::partitions_of;

/// Memory for a connection, a partition or a file, besides its contents.
pub(super) const RESOURCE_BYTES: u64 = 10_000;
/// Memory for an HTTP request, as a multiple of its footprint: the row of each item is an object
/// with the method, the path and the body.
pub(super) const HTTP_COPIES: u64 = 4;
/// The allowance for the input, as a multiple of its size. An application writes a record to
/// several topics, and again after a fault.
const INPUT_COPIES: u64 = 16;

fn record_footprint(record: &TopicRecord) -> u64 {
    let texts = [&record.key, &record.value].into_iter().flatten().map(|text| footprint(text));
    let headers = record.headers.iter().map(|(name, value)| (name.len() + value.len()) as u64);
    ITEM_BYTES + texts.chain(headers).sum::<u64>()
}

impl Run<'_> {
    /// Returns the budget of a run with this input.
    pub(super) fn budget_for(input: &[InputRecord]) -> Budget {
        let bytes: u64 = input.iter().map(|input| record_footprint(&input.record)).sum();
        Budget::new(MAX_APPLICATION_MEMORY + INPUT_COPIES * bytes)
    }

    /// Charges the records of an appended batch. Its request says little, as it can be compressed.
    pub(super) fn charge_batch(&mut self, first: &Position) {
        let place =
            TopicPartition { topic: first.topic.as_str().into(), partition: first.partition };
        let log = self.broker.topics().log(&place).expect("it has been written");
        for batch in log.batches_from(first.offset).flatten().take(1) {
            for stored in batch.records().iter() {
                self.budget.charge(record_footprint(&stored.record));
            }
        }
    }

    /// Returns the budget with the present partitions and files charged to it.
    pub(super) fn measured_budget(&self) -> Budget {
        let mut budget = self.budget;
        let topics = self.broker.topics();
        let partitions = topics.topic_names().flat_map(|topic| partitions_of(topics, topic));
        budget.charge(RESOURCE_BYTES * partitions.count() as u64);
        for size in self.files.sizes.values() {
            budget.charge(RESOURCE_BYTES + size);
        }
        budget
    }
}
