//! The state of a running topology as tables, for inspection.

use std::panic::{AssertUnwindSafe, catch_unwind};

use stormglass_engine::api::topology::{Component, Grouping, Topology};
use stormglass_engine::api::value::Value;
use stormglass_sim::time::Instant;

use super::Run;
use crate::checkers::recovery::Recovery;
use crate::outcome::RunOutcome;
use crate::outcome::rows::SinkRows;

/// The state of a component: a row for each key.
#[derive(Clone, Debug, PartialEq)]
pub struct ComponentTable {
    /// Name of the component.
    pub name: String,
    /// Names of the columns: those of the key, then those of the states.
    pub columns: Vec<String>,
    /// The rows, in the order of their keys.
    pub rows: Vec<Vec<Value>>,
}

/// Returns the names of the fields by which a component's inputs are grouped.
fn key_columns(topology: &Topology, component: &Component) -> Vec<String> {
    let keyed_input = component.inputs.iter().find_map(|input| match &input.grouping {
        Grouping::Fields(fields) => Some((input, fields)),
        _ => None,
    });
    let Some((input, fields)) = keyed_input else { return Vec::new() };
    let stream = &topology.component(input.from).streams[usize::from(input.stream.0)];
    fields.iter().map(|at| stream.fields.0[usize::from(*at)].to_string()).collect()
}

/// The state of all components, if there are checkpoints, and the changes that sinks made visible.
pub type TablesAndRows = (Option<Vec<ComponentTable>>, Vec<SinkRows>);

impl Run {
    /// Like [`Run::finish`], but also returns [`Run::tables`] and [`Run::rows`] as of `at`, or as
    /// of the end if that comes first.
    pub fn finish_with_tables(mut self, at: Instant) -> (RunOutcome, TablesAndRows) {
        let panicked = catch_unwind(AssertUnwindSafe(|| self.advance(at))).err();
        let tables = (self.tables(), self.rows());
        (if panicked.is_some() { self.conclude(panicked).0 } else { self.finish() }, tables)
    }

    /// Returns the state of all keyed components at the last completed checkpoint, or `None` if the
    /// topology recovers without checkpoints.
    pub fn tables(&self) -> Option<Vec<ComponentTable>> {
        let (Recovery::Checkpoints(checker) | Recovery::MicroBatches(checker)) =
            &self.world.watcher().checkers.recovery
        else {
            return None;
        };
        let topology = &*self.setup.topology;
        let mut all = Vec::new();
        for component in topology.components() {
            let (at, name) = (usize::from(component.id.0), component.name.to_string());
            if let Some(table) = &checker.oracle.tables[at] {
                let timers = component.timing.timer_slot.map(usize::from);
                let is_state = |(at, _): &(usize, &Value)| Some(*at) != timers;
                let cells = component.cells.iter().enumerate();
                let cells = cells.filter(|(at, _)| Some(*at) != timers);
                let cells = cells.map(|(_, cell)| cell.name.to_string());
                let columns = key_columns(topology, component).into_iter().chain(cells).collect();
                let row = |(key, cells): (&[Value], &[Value])| {
                    let cells = cells.iter().enumerate().filter(is_state).map(|(_, cell)| cell);
                    key.iter().chain(cells).cloned().collect()
                };
                all.push(ComponentTable { name, columns, rows: table.rows().map(row).collect() });
            }
        }
        Some(all)
    }
}
