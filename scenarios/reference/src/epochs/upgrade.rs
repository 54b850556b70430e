//! Computes the state that a changed job must have after it has restored a savepoint.
//!
//! The result is the oracle for the new deployment. Its *reference run* evaluates the input in
//! another order. A *cell* is one declared piece of a component's state.

use std::collections::BTreeSet;
use std::sync::Arc;

use stormglass_api::ids::{Partition, Root};
use stormglass_api::log::InputLog;
use stormglass_api::state::cell::{Cell, CellKind};
use stormglass_api::topology::{Component, SourceKind};
use stormglass_api::value::Value;

use super::{Oracle, redistribute};
use crate::dataflow::Dataflow;
use crate::order_free::{ReferenceStart, ReorderedEvaluator};
use crate::results::SinkResults;

impl Oracle {
    /// Returns the records of a spout that the job's reference run must omit: those before the
    /// job's start offsets, and those after its stop.
    pub fn records_outside_deployments(&self, spout: &Component) -> BTreeSet<Root> {
        let (id, mut outside) = (usize::from(spout.id.0), BTreeSet::new());
        let positions = (0..=u16::MAX).zip(&self.positions[id]);
        for (partition, next) in positions.filter(|(index, _)| spout.partitions.contains(index)) {
            let index = usize::from(partition);
            let first = self.first_positions.get(id).map_or(0, |offsets| offsets[index]);
            let end = if self.is_cut_at_stop { self.log.partitions[index].len() } else { *next };
            let offsets = (0..first).chain(*next..end);
            outside.extend(offsets.map(|offset| Root::new(Partition(partition), offset)));
        }
        outside
    }

    /// Whether the restored state and tables of a changed query equal those that it would have
    /// computed itself. If so, the new query on the whole input serves as its reference run.
    pub fn has_own_state(&self) -> bool {
        let topology = &self.dataflow.topology;
        let is_plain = |component: &Component| {
            !component.is_hosted()
                && component.timing.timer_slot.is_none()
                && component.operator_cells.is_empty()
        };
        if self.is_disabled || !topology.is_sql() || !topology.components().iter().all(is_plain) {
            return false;
        }
        let reordered = ReorderedEvaluator::new(&self.dataflow).with_sinks();
        reordered.leads_to(&self.log, &self.max_offsets(), &self.states, &self.results)
    }

    /// Makes the current state the starting point of the reordered evaluation, because no input of
    /// this job would produce that state.
    pub fn start_reference(&mut self) {
        let mut states = self.states.clone();
        for (component, state) in self.dataflow.topology.components().iter().zip(&mut states) {
            state.tasks = vec![redistribute(component, &state.tasks, 0, 1)];
        }
        self.reference_start =
            Some(Arc::new(ReferenceStart { states, positions: self.positions.clone() }));
        self.results.iter_mut().for_each(SinkResults::clear_outputs);
        self.watermarks.iter_mut().for_each(Vec::clear);
        if let Some(reversed) = &mut self.reversed {
            **reversed =
                ReorderedEvaluator::starting_at(&self.dataflow, self.reference_start.clone());
        }
    }

    /// Records the input that queues removed during the previous deployment: dead letters, and
    /// records that its checkpoints covered beyond this deployment's start offsets.
    pub fn take_over_queues(&mut self, old: &Oracle) {
        for spout in self.dataflow.topology.spouts() {
            let reads_queue = |other: &&Component| {
                spout.source.kind != SourceKind::Log && other.name == spout.name
            };
            let Some(before) = old.dataflow.topology.spouts().find(reads_queue) else { continue };
            let (from, to) = (usize::from(before.id.0), usize::from(spout.id.0));
            self.removed[to].extend(&old.removed[from]);
            for partition in spout.partitions.clone() {
                let index = usize::from(partition);
                let covered = self.positions[to][index]..old.positions[from][index];
                self.removed[to]
                    .extend(covered.map(|offset| Root::new(Partition(partition), offset)));
            }
        }
    }

    /// Converts the state for a changed job. `saved` has the old version of each component.
    pub fn upgraded(
        &self,
        job: &Arc<Dataflow>,
        log: &InputLog,
        saved: &[Option<&Component>],
    ) -> Self {
        let mut new = Oracle::new(Arc::clone(job), log.clone());
        new.is_disabled = self.is_disabled;
        for (component, old) in job.topology.components().iter().zip(saved) {
            let Some(old) = old else { continue };
            let (from, to) = (usize::from(old.id.0), usize::from(component.id.0));
            new.positions[to].clone_from(&self.positions[from]);
            new.results[to].clone_from(&self.results[from]);
            new.removed[to].clone_from(&self.removed[from]);
            new.spout_watermarks[to].clone_from(&self.spout_watermarks[from]);
            let (state, saved) = (&mut new.states[to], &self.states[from]);
            state.partitions.clone_from(&saved.partitions);
            state.tasks = saved
                .tasks
                .iter()
                .map(|row| convert(row, &old.operator_cells, &component.operator_cells))
                .collect();
            let schema = |cell: &Cell| (cell.name, cell.version);
            if old.cells.iter().map(schema).eq(component.cells.iter().map(schema)) {
                state.table.clone_from(&saved.table);
            } else if let (Some(table), Some(rows)) = (&mut state.table, &saved.table) {
                Arc::make_mut(table)
                    .fill_from(rows, |row| convert(row, &old.cells, &component.cells));
            }
        }
        new
    }
}

/// Returns a row with the `declared` cells, taken by name from a row with the `stored` ones. A cell
/// whose version has changed is migrated, entry by entry if it is a collection.
fn convert(row: &[Value], stored: &[Cell], declared: &[Cell]) -> Vec<Value> {
    let contents = |cell: &Cell| {
        let (old, value) = stored.iter().zip(row).find(|(old, _)| old.name == cell.name)?;
        let migration = cell
            .migrations
            .iter()
            .find(|migration| migration.from == old.version && migration.from != cell.version);
        let Some(migration) = migration.filter(|_| *value != Value::Null) else {
            return Some(value.clone());
        };
        // An entry has a write time if it expires, a key if it is in a map, and then its value.
        let is_map = matches!(cell.kind, CellKind::Map | CellKind::Broadcast);
        let width = usize::from(cell.ttl.is_some()) + usize::from(is_map) + 1;
        Some(match value {
            Value::List(items) if cell.stride() > 0 => {
                let mut items = items.to_vec();
                for last in items.chunks_mut(width).filter_map(<[Value]>::last_mut) {
                    *last = (migration.change)(last.clone());
                }
                Value::List(Arc::new(items))
            }
            single => (migration.change)(single.clone()),
        })
    };
    declared.iter().map(|cell| contents(cell).unwrap_or(Value::Null)).collect()
}
