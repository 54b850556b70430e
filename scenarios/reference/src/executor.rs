//! Executes records, tuples and timers on the state of a component. The calling oracle chooses
//! their order, and routes the emitted tuples.

use std::ops::Range;
use std::sync::Arc;

use stormglass_api::component::Bolt;
use stormglass_api::ids::Root;
use stormglass_api::time::{TimeDomain, Timer};
use stormglass_api::topology::{Component, Topology};
use stormglass_api::value::Value;

use crate::dataflow::KeyGroupAssigner;
use crate::keyed_state::OracleTable;
use crate::user_code::{Execution, ExecutionHost, TaskInput, key_of};

/// The state of all tasks of a component.
#[derive(Clone, Debug)]
pub struct ComponentState {
    /// `None` unless the component is keyed.
    pub table: Option<Arc<OracleTable>>,
    /// Operator and broadcast state, by the index of the task.
    pub(crate) tasks: Vec<Vec<Value>>,
    /// The state of a spout, by partition.
    pub(crate) partitions: Vec<Value>,
}

impl ComponentState {
    /// Returns the empty state of each component.
    pub(crate) fn all(topology: &Topology) -> Vec<Self> {
        let empty = |component: &Component| {
            let table = component.is_keyed().then(|| {
                let table =
                    OracleTable::new(KeyGroupAssigner::new(topology), component.cells.len());
                Arc::new(table.with_timers(component.timing.timer_slot))
            });
            let cells = vec![Value::Null; component.operator_cells.len()];
            let tasks = vec![cells; component.parallelism.into()];
            ComponentState { table, tasks, partitions: Vec::new() }
        };
        topology.components().iter().map(empty).collect()
    }

    /// Returns the context in which a spout reads a record.
    #[inline(always)]
    pub(crate) fn read<'a, O: ExecutionHost>(
        &'a mut self,
        record: Root,
        out: &'a mut O,
    ) -> Execution<'a, O> {
        let partition_index = usize::from(record.partition().0);
        if self.partitions.len() <= partition_index {
            self.partitions.resize(partition_index + 1, Value::Null);
        }
        let mut execution =
            Execution::new(out, None, &mut self.partitions[partition_index..=partition_index]);
        execution.record = record;
        execution
    }

    pub(crate) fn task<'a>(&'a mut self, index: u16, bolt: &'a mut dyn Bolt) -> BoltTask<'a> {
        let table = self.table.as_mut().map(Arc::make_mut);
        BoltTask {
            bolt,
            table,
            operator_state: &mut self.tasks[usize::from(index)],
            key: Vec::new(),
        }
    }
}

/// One task of a bolt, with borrowed access to its state. `table` is the keyed state of the whole
/// component.
pub(crate) struct BoltTask<'a> {
    pub(crate) bolt: &'a mut dyn Bolt,
    pub(crate) table: Option<&'a mut OracleTable>,
    pub(crate) operator_state: &'a mut [Value],
    /// Buffer for the current key.
    key: Vec<Value>,
}

impl BoltTask<'_> {
    /// Calls `execute` with the state of a tuple, and with its key group if it has one. `hash` is
    /// that of its key.
    #[inline(always)]
    pub(crate) fn on_tuple<O: ExecutionHost, R>(
        &mut self,
        input: &TaskInput<'_>,
        hash: i32,
        values: &[Value],
        out: &mut O,
        execute: impl FnOnce(&mut dyn Bolt, &mut Execution<'_, O>, Option<u16>) -> R,
    ) -> R {
        let Some(table) = self.table.as_mut().filter(|_| input.is_keyed) else {
            return execute(self.bolt, &mut Execution::new(out, None, self.operator_state), None);
        };
        let key_entry = table.find(hash, key_of(values, input.key_fields, &mut self.key));
        table.change(key_entry, |row| {
            let mut execution = Execution::new(out, Some(row), self.operator_state);
            let result = execute(self.bolt, &mut execution, Some(key_entry.group));
            (execution.changed, result)
        })
    }

    /// Removes the earliest timer of these key groups, and calls `fire` with the state of its key.
    /// Returns `None` if no timer is due by `until`.
    #[inline]
    pub(crate) fn on_next_timer<O: ExecutionHost, R>(
        &mut self,
        domain: TimeDomain,
        until: i64,
        groups: Range<u16>,
        out: &mut O,
        fire: impl FnOnce(&mut dyn Bolt, &mut Execution<'_, O>, &Timer<'_>) -> R,
    ) -> Option<R> {
        let (table, slot) = (self.table.as_mut()?, out.component().timing.timer_slot?);
        let (at, key_entry) = table.pop_timer(domain, until, groups, &mut self.key)?;
        if domain == TimeDomain::Event && at <= table.lost_watermark {
            table.refired_timers.push((at, key_entry.key.to_vec()));
        }
        Some(table.change(key_entry, |mut row| {
            row.change_timer(slot.into(), domain, at, false);
            let mut execution = Execution::new(out, Some(row), self.operator_state);
            (true, fire(self.bolt, &mut execution, &Timer { domain, at, key: key_entry.key }))
        }))
    }
}
