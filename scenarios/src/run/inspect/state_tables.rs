//! The state of a running topology as tables, for inspection.

use stormglass_api::topology::Component;
use stormglass_api::value::Value;

use crate::checkers::delivery_guarantee::Recovery;
use crate::outcome::rows::{ComponentTable, SinkRows};
use crate::run::cluster::SimulatedCluster;
use crate::run::savepoint::state_match::key_fields;

/// The state of all components, if there are checkpoints, and the changes that sinks made visible.
pub type TablesAndRows = (Option<Vec<ComponentTable>>, Vec<SinkRows>);

/// Returns the state of all keyed components, as the oracle has computed it.
pub(crate) fn tables(cluster: &SimulatedCluster) -> Option<Vec<ComponentTable>> {
    let (Recovery::Checkpoints(checker) | Recovery::MicroBatches(checker)) =
        &cluster.world.watcher().checkers.recovery
    else {
        return None;
    };
    let topology = &*cluster.setup.topology;
    let mut tables = Vec::new();
    for component in topology.components() {
        let Some(table) = &checker.oracle.states[usize::from(component.id.0)].table else {
            continue;
        };
        let mut columns =
            Vec::from_iter(key_fields(topology, component).into_iter().map(String::from));
        let states = without_timers(component, component.cells.iter());
        columns.extend(states.map(|state| state.name.to_string()));
        let row = |(key, cells): (&[Value], &[Value])| -> Vec<Value> {
            key.iter().chain(without_timers(component, cells.iter())).cloned().collect()
        };
        let rows = table.rows().map(row).collect();
        tables.push(ComponentTable { name: component.name.to_string(), columns, rows });
    }
    Some(tables)
}

/// Leaves out the cell in which a component keeps its timers.
fn without_timers<I: Iterator>(component: &Component, cells: I) -> impl Iterator<Item = I::Item> {
    let timer_slot = component.timing.timer_slot.map(usize::from);
    cells.enumerate().filter(move |(slot, _)| Some(*slot) != timer_slot).map(|(_, cell)| cell)
}
