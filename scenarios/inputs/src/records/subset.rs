//! The key `keep` of a topic.

use std::sync::Arc;

use stormglass_api::log::{InputLog, ProducerRetry};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Scenario;
use stormglass_sim::sorted::{ColdSort, ascending};

/// Removes the records that their topic does not keep, and their retries.
///
/// # Errors
/// If a topic lacks a record that it is to keep.
pub fn kept_subset(scenario: &Scenario, mut log: InputLog) -> Result<InputLog, Diagnostic> {
    for place in scenario.topic_places().filter(|place| !place.settings.keep.is_empty()) {
        let partitions = place.partitions.clone().map(usize::from);
        let mut order = Vec::new();
        for partition in partitions.clone() {
            let arrivals = log.partitions[partition].arrivals().zip(0_u64..);
            order.extend(arrivals.map(|(at, offset)| (at, partition, offset)));
        }
        order.cold_sort();
        let mut kept = vec![Vec::new(); log.partitions.len()];
        for number in place.settings.keep.iter().flat_map(|range| range.min..=range.max) {
            let Some(&(_, partition, offset)) =
                number.checked_sub(1).and_then(|index| order.get(index as usize))
            else {
                let problem = scenario
                    .origin
                    .error_at_value(&place.path("keep"), format!("there is no record {number}"));
                return Err(problem.help(format!("write numbers from 1 to {}", order.len())));
            };
            kept[partition].push(offset);
        }
        for partition in partitions {
            let offsets = ascending(std::mem::take(&mut kept[partition]));
            let records = &mut Arc::make_mut(&mut log.partitions)[partition];
            let all = records.records().zip(0_u64..);
            *records = all
                .filter_map(|(record, offset)| {
                    offsets.binary_search(&offset).is_ok().then_some(record)
                })
                .collect();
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
