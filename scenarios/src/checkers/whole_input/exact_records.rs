//! Finds the records that certainly took effect exactly once, in a job whose delivery guarantee is
//! weaker. Rows that depend only on these records must be correct.

use std::sync::Arc;

use stormglass_api::ids::{Child, ComponentId, Generation, Root, Sender, TaskId};
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::queue::QueueBrokerEvent;
use stormglass_format::scenario::{Guarantee, RecoveryMechanism, Scenario};
use stormglass_reference::dataflow::Dataflow;
use stormglass_reference_sql::run_oracle::JobOracle;

use crate::checkers::checker::RunDescription;
use crate::checkers::delivery_guarantee::record_sets::{RecordSet, TupleSet};

#[derive(Clone, Debug)]
pub(crate) struct ExactRecords {
    dataflow: Arc<Dataflow>,
    /// Whether a restart loses the state of tasks, and perhaps tuples.
    is_lossy: bool,
    generation: Generation,
    /// By component: the records that the spout has read.
    read: Vec<RecordSet>,
    /// `read` at the last event that can have lost effects.
    read_before_loss: Vec<RecordSet>,
    /// By component: the tuples that the sink has written.
    written: Vec<TupleSet>,
    /// The records that were read or written twice, or read by a replaced task.
    uncertain: RecordSet,
}

impl ExactRecords {
    /// Returns `None` unless a SQL job can repeat or lose effects. Also returns `None` for a
    /// compacted input, because compaction renumbers records.
    pub(super) fn new(run: &RunDescription) -> Option<Self> {
        let Scenario { recovery, checkpoint, .. } = &*run.scenario;
        let is_inexact = recovery.uses_acking()
            || recovery.takes_checkpoints() && checkpoint.mode != Guarantee::ExactlyOnce;
        let is_sql = JobOracle::of(&run.dataflow.topology).is_some();
        let components = run.dataflow.topology.components().len();
        let empty = RecordSet::empty(run.log.partitions.len());
        (is_sql && is_inexact && run.uncompacted.is_none()).then(|| ExactRecords {
            dataflow: Arc::clone(&run.dataflow),
            is_lossy: matches!(recovery, RecoveryMechanism::Acking | RecoveryMechanism::Replay),
            generation: Generation(0),
            read: vec![empty.clone(); components],
            read_before_loss: vec![empty.clone(); components],
            written: vec![TupleSet::default(); components],
            uncertain: empty,
        })
    }

    /// Whether the record `root`, as read by `spout`, certainly took effect exactly once.
    pub(super) fn contains(&self, spout: ComponentId, root: Root) -> bool {
        let index = usize::from(spout.0);
        self.read[index].contains(root)
            && !self.read_before_loss[index].contains(root)
            && !self.uncertain.contains(root)
    }

    pub(crate) fn on_observation(&mut self, observation: &Observation) {
        match *observation {
            Observation::Executed { task, from, generation, root, child, .. }
                if from == Sender::BROKER && !child.is_tick() =>
            {
                self.on_read(task, generation, root);
            }
            Observation::Appended { task, root, child, .. }
            | Observation::Upserted { task, root, child, .. }
            | Observation::Queue(QueueBrokerEvent::Found { task, root, child, .. }) => {
                self.on_written(task, root, child);
            }
            Observation::Granted { generation, .. } => {
                self.generation = self.generation.max(generation);
            }
            Observation::Restored { .. } | Observation::ServiceReturned { .. } if self.is_lossy => {
                self.on_loss();
            }
            Observation::TransactionExpired { .. } | Observation::TransactionLost { .. } => {
                self.on_loss();
            }
            _ => {}
        }
    }

    fn on_read(&mut self, task: TaskId, generation: Generation, root: Root) {
        let Some(spout) = self.dataflow.component(task) else { return };
        let read = &mut self.read[usize::from(spout.id.0)];
        if read.contains(root) || self.is_lossy && generation < self.generation {
            self.uncertain.insert(root);
        }
        read.insert(root);
    }

    fn on_written(&mut self, task: TaskId, root: Root, child: Child) {
        let Some(sink) = self.dataflow.component(task) else { return };
        if !self.written[usize::from(sink.id.0)].insert(root, child) {
            self.uncertain.insert(root);
        }
    }

    /// Notes that the effects of all records read so far may be lost.
    fn on_loss(&mut self) {
        self.read_before_loss.clone_from(&self.read);
    }
}

#[cfg(test)]
mod tests {
    use stormglass_api::ids::{Attempt, Partition};
    use stormglass_sim::time::Span;
    use stormglass_topologies::Registry;

    use super::*;
    use crate::checkers::tests::{conditions_of, topologies};

    const RECORDS: u64 = 3;
    const KEEPS_STATE: &str = "checkpoint.mode=at-least-once";
    const LOSES_STATE: &str = "recovery=acking";

    #[derive(Clone, Copy)]
    enum Event {
        /// A task of the first generation reads an offset.
        Read(u64),
        Write(u64),
        Grant,
        Restore,
        Expire,
    }
    use Event::{Expire, Grant, Read, Restore, Write};

    fn root(offset: u64) -> Root {
        Root::new(Partition(0), offset)
    }

    fn observation(event: Event, spout: TaskId, sink: TaskId) -> Observation {
        let (generation, child, checkpoint) = (Generation(1), Child::ROOT, None);
        match event {
            Read(offset) => {
                let (from, root) = (Sender::BROKER, root(offset));
                Observation::Executed { task: spout, from, generation, root, child, group: None }
            }
            Write(offset) => {
                let root = root(offset);
                Observation::Appended { task: sink, generation, root, child, print: 0 }
            }
            Grant => Observation::Granted { generation: Generation(2), workers: 1, restore: None },
            Restore => {
                Observation::Restored { task: sink, generation, attempt: Attempt(1), checkpoint }
            }
            Expire => {
                let (task, age) = (sink, Span::ZERO);
                Observation::TransactionExpired { task, generation, checkpoint, records: 1, age }
            }
        }
    }

    fn exact_offsets(setting: &str, history: &[Event]) -> Vec<u64> {
        let text = "name = 'q'
            guarantee = 'at-least-once'
            topology = { name = 'q', sql = 'CREATE TABLE t (word STRING); SELECT * FROM t' }
            input = { rate = '1/s', partitions = 1, words.count = 3 }";
        let settings: &[&str] = &[setting];
        let scenario = Arc::new(Scenario::parse_with(text, "", settings).unwrap());
        let topology = scenario.topology(&Registry::default()).unwrap();
        let log = topologies::log(1, RECORDS);
        let run = RunDescription { scenario, ..conditions_of(&topology, &log) };
        let (spout, sink) = (topology.spouts().next().unwrap(), topology.sinks().next().unwrap());
        let mut exact = ExactRecords::new(&run).unwrap();
        for event in history {
            exact.on_observation(&observation(*event, spout.first_task, sink.first_task));
        }
        (0..RECORDS).filter(|offset| exact.contains(spout.id, root(*offset))).collect()
    }

    #[test]
    fn an_exact_record_is_read_once_and_not_written_again() {
        for setting in [KEEPS_STATE, LOSES_STATE] {
            assert_eq!(exact_offsets(setting, &[Read(0), Read(1), Read(0)]), [1]);
            let writes = [Read(0), Read(1), Write(0), Write(1), Write(1)];
            assert_eq!(exact_offsets(setting, &writes), [0]);
        }
    }

    #[test]
    fn a_restart_loses_earlier_records_only_with_the_state() {
        let history = [Read(0), Restore, Read(1)];
        assert_eq!(exact_offsets(KEEPS_STATE, &history), [0, 1]);
        assert_eq!(exact_offsets(LOSES_STATE, &history), [1]);
    }

    #[test]
    fn a_replaced_task_can_lose_its_records() {
        assert_eq!(exact_offsets(LOSES_STATE, &[Read(0), Grant, Read(1)]), [0]);
    }

    #[test]
    fn an_expired_transaction_loses_earlier_records() {
        assert_eq!(exact_offsets(KEEPS_STATE, &[Read(0), Expire, Read(1)]), [1]);
    }
}
