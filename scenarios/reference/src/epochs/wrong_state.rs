//! Finds the key and the values behind a state fingerprint that differs from the oracle's.
//!
//! This only explains a violation and never affects the verdict, so it may decode snapshots with
//! the engine's code.
//!
//! The oracle computes the state that each checkpoint must contain. A row is the state of one key,
//! with one cell per declared state.

use std::collections::BTreeMap;

use stormglass_api::grouping::java;
use stormglass_api::ids::CheckpointId;
use stormglass_api::state_table::KeyedState;
use stormglass_api::value::{Value, fingerprint};
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::detail::SavedState;
use stormglass_verdict::expectations::WrongState;
use stormglass_verdict::finding::{Finding, Violation};
use stormglass_verdict::report::Findings;

use super::Oracle;
use crate::dataflow::owner;

impl Oracle {
    /// Explains a violation that this checkpoint has revealed, if the run is traced.
    pub(super) fn explain_state(&self, checkpoint: CheckpointId, findings: &mut Findings) {
        let Some(mut expected) = findings.expected.take() else { return };
        for violation in findings.violations() {
            if violation.at == findings.now && expected.wrong_state.is_none() {
                expected.wrong_state =
                    expected.saved.iter().find_map(|saved| self.wrong_state(violation, saved));
            }
        }
        expected.saved.retain(|saved| saved.checkpoint > checkpoint);
        findings.expected = Some(expected);
    }

    /// Returns the first cell in which the snapshot `saved` differs from the oracle's state.
    /// Returns `None` unless the violation is about this snapshot.
    fn wrong_state(&self, violation: &Violation, saved: &SavedState) -> Option<WrongState> {
        let topology = &self.dataflow.topology;
        let (bolt, groups) = (topology.component_of(saved.task), topology.groups());
        let mut expected_rows = self.states[usize::from(bolt.id.0)].table.as_ref()?.rows();
        // Finds the first cell that differs between the expected and the saved row of a key.
        let compare = |key: &[Value], rows: [&[Value]; 2]| {
            bolt.cells.iter().find_map(|cell| {
                let slot = usize::from(cell.slot);
                let [expected, found] =
                    rows.map(|row| row.get(slot).cloned().unwrap_or(Value::Null));
                let (task, checkpoint, key) = (saved.task, saved.checkpoint, key.to_vec());
                (expected != found).then_some(WrongState {
                    task,
                    checkpoint,
                    key,
                    cell: cell.name,
                    expected,
                    found,
                })
            })
        };
        let (task, checkpoint, group) = match violation.finding {
            Finding::KeyGroupDiffers { task, checkpoint, group, .. } => (task, checkpoint, group),
            Finding::KeyGroupMissing { component, checkpoint, group, .. }
                if component == bolt.id =>
            {
                let index = owner(group, bolt.parallelism, groups.count);
                (bolt.tasks().nth(index.into())?, checkpoint, group)
            }
            Finding::SavedRowDiffers { task, .. } if task == saved.task => {
                let Observation::RowSaved { key, row, .. } = violation.events.first()?.observation
                else {
                    return None;
                };
                let (key, found) = saved.rows.iter().find(|(row_key, cells)| {
                    (fingerprint(row_key), fingerprint(cells)) == (key, row)
                })?;
                let (_, expected) = expected_rows
                    .find(|(row_key, _)| *row_key == key.as_slice())
                    .unwrap_or_default();
                return compare(key, [expected, &found[..]]);
            }
            _ => return None,
        };
        // A whole key group differs: decode it, and pair its rows with the expected ones by key.
        let mut decoded = KeyedState::new(0..groups.count, groups, bolt.cells.len() as u16);
        let mut encoded = saved.groups.iter().filter(|encoded| encoded.group.0 == group);
        if (saved.task, saved.checkpoint) != (task, checkpoint)
            || !encoded.all(|encoded| decoded.restore(encoded))
        {
            return None;
        }
        let mut rows_by_key = BTreeMap::<&[Value], [&[Value]; 2]>::new();
        for (key, row) in expected_rows
            .filter(|(key, _)| groups.group_of(java::deep_hash_code(key.iter())) == group)
        {
            rows_by_key.entry(key).or_default()[0] = row;
        }
        for (_, key, row) in decoded.all_rows() {
            rows_by_key.entry(key).or_default()[1] = row;
        }
        rows_by_key.into_iter().find_map(|(key, rows)| compare(key, rows))
    }
}
