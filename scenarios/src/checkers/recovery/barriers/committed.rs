//! Verifies, of a database: that the table of each sink with transactions has exactly the rows in
//! the end that were committed (`output-equals-oracle`). `outputs` compares these with the
//! oracle's.
//!
//! Does not verify: the order of rows, or what is there in between.

use std::collections::BTreeMap;

use stormglass_engine::api::topology::{Component, ComponentKind};
use stormglass_engine::model::ids::{ComponentId, TaskId};
use stormglass_engine::observation::Observation;

use super::outputs::Output;
use crate::checkers::checker::Findings;
use crate::checkers::finding::{Finding, Witness};
use crate::oracle::dataflow::Dataflow;

/// Rows in any order: their number, and the sum of the fingerprints of their values.
type Rows = (u64, u64);

/// What sinks with transactions have committed, by component.
#[derive(Clone, Debug, Default)]
pub(super) struct CommittedRows(BTreeMap<ComponentId, Rows>);

fn add((rows, sum): &mut Rows, print: u64) {
    *rows += 1;
    *sum = sum.wrapping_add(print);
}

fn has_transactions(component: &&Component) -> bool {
    matches!(component.kind, ComponentKind::Sink(how) if how.waits())
}

impl CommittedRows {
    /// A transaction became visible.
    pub(super) fn published(&mut self, dataflow: &Dataflow, task: TaskId, outputs: &[Output]) {
        if let Some(component) = dataflow.component(task) {
            let rows = self.0.entry(component.id).or_default();
            outputs.iter().for_each(|(.., print)| add(rows, *print));
        }
    }

    /// Compares the tables with it.
    pub(super) fn compare(&self, dataflow: &Dataflow, rows: &[Witness], findings: &mut Findings) {
        let mut tables: BTreeMap<ComponentId, Rows> = BTreeMap::new();
        for row in rows {
            let Observation::RowKept { task, print, .. } = row.what else { continue };
            if let Some(component) = dataflow.component(task) {
                add(tables.entry(component.id).or_default(), print);
            }
        }
        for sink in dataflow.topology.components().iter().filter(has_transactions) {
            let of = |all: &BTreeMap<ComponentId, Rows>| all.get(&sink.id).copied();
            let (found, due) = (of(&tables).unwrap_or_default(), of(&self.0).unwrap_or_default());
            if found != due {
                let (component, rows, committed) = (sink.id, found.0, due.0);
                let what = Finding::CommittedRowsDiffer { component, rows, committed };
                findings.report(dataflow.subject_of(component), what, []);
            }
        }
    }
}
