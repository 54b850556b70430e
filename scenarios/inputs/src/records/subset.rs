//! Restricts a topic to the records that its key `keep` lists, as `shrink` writes it.

use std::sync::Arc;

use stormglass_api::log::{InputLog, ProducerRetry};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Scenario;
use stormglass_sim::sorted::{ColdSort, ascending};

/// Removes the records that `keep` does not list, together with their duplicates.
///
/// # Errors
/// If `keep` lists a record that does not exist.
pub fn kept_subset(scenario: &Scenario, mut log: InputLog) -> Result<InputLog, Diagnostic> {
    for place in scenario.topic_places().filter(|place| !place.settings.keep.is_empty()) {
        let partitions = place.partitions.clone().map(usize::from);
        // `keep` numbers the records from 1, in order of arrival across all partitions.
        let mut arrival_order = Vec::new();
        for partition in partitions.clone() {
            let arrivals = log.partitions[partition].arrivals().zip(0_u64..);
            arrival_order.extend(arrivals.map(|(at, offset)| (at, partition, offset)));
        }
        arrival_order.cold_sort();
        let mut kept_offsets = vec![Vec::new(); log.partitions.len()];
        for number in place.settings.keep.iter().flat_map(|range| range.min..=range.max) {
            let Some(&(_, partition, offset)) =
                number.checked_sub(1).and_then(|index| arrival_order.get(index as usize))
            else {
                let problem = scenario
                    .origin
                    .error_at_value(&place.path("keep"), format!("there is no record {number}"));
                return Err(
                    problem.help(format!("write numbers from 1 to {}", arrival_order.len()))
                );
            };
            kept_offsets[partition].push(offset);
        }
        for partition in partitions {
            let offsets = ascending(std::mem::take(&mut kept_offsets[partition]));
            let records = &mut Arc::make_mut(&mut log.partitions)[partition];
            let with_offsets = records.records().zip(0_u64..);
            *records = with_offsets
                .filter_map(|(record, offset)| {
                    offsets.binary_search(&offset).is_ok().then_some(record)
                })
                .collect();
            // The remaining records have new offsets, so their producer retries are renumbered.
            if let Some(retries) = Arc::make_mut(&mut log.repeats).get_mut(partition) {
                let moved = |retry: &ProducerRetry| {
                    let offset = offsets.binary_search(&retry.offset).ok()? as u64;
                    Some(ProducerRetry { offset, ..*retry })
                };
                *retries = retries.iter().filter_map(moved).collect();
            }
        }
    }
    Ok(log)
}
