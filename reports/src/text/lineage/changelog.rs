//! Finds the first edge of a SQL job whose changelog contradicts itself or the plan. In that case
//! every operator may still meet its specification, and the bug is in the plan, the query or the
//! input.

use std::collections::BTreeMap;

use stormglass_api::operators::changes::RowKind;
use stormglass_api::topology::Component;
use stormglass_api::value::Value;
use stormglass_reference_sql::run_oracle::JobOracle;
use stormglass_scenarios::trace::difference::shown_values;
use stormglass_sql_plan::physical::{self, facts::TracedOperator};
use stormglass_studies::failure::explain::record_lineage::wrong_tables;

use super::LineageWriter;
use super::difference::Difference;

impl LineageWriter<'_> {
    /// Returns the first edge with a wrong changelog upstream of the first wrong sink table, and
    /// the indexes of the trace steps that show it. Returns `None` if the oracle or the operator
    /// audit has already found the wrong step, or if the trace is incomplete.
    pub(crate) fn wrong_edge(&self) -> Option<(Difference, Vec<usize>)> {
        let topology = &self.trace.topology;
        let job = &JobOracle::of(topology).filter(|oracle| oracle.hosted.is_none())?.job;
        let is_cause_known = self.trace.divergence.is_some() || self.wrong_operator().is_some();
        let is_trace_complete = !self.trace.is_resumed && self.trace.full_at.is_none();
        if is_cause_known || !is_trace_complete || !self.has_one_history {
            return None;
        }
        let sink = wrong_tables(self.trace, self.outcome).first()?.component;
        let plans = physical::trace(job).into_iter().zip(&job.inserts);
        let sink_plans = plans.filter(|(_, insert)| insert.sink == self.names.component(sink));
        let operators = Vec::from_iter(sink_plans.flat_map(|((operators, _), _)| operators));
        topology.in_order().find_map(|from| {
            let plan = operators.iter().find(|operator| from.name == operator.component)?;
            let (defect, steps) = self.first_defect(from, plan)?;
            let (to, _) = topology.subscribers(from.id).next()?;
            let [sender, receiver] = [from, to].map(|end| self.names.title(&end.name));
            let sentence =
                format!("The first wrong changelog is that from {sender} to {receiver}: {defect}.");
            let component = from.name.to_string();
            Some((Difference { component, sentence, lines: Vec::new() }, steps))
        })
    }

    /// Applies the changelog that `from` emitted to a table, and describes its first defect: a
    /// retraction in an insert-only stream, a retraction of an absent row, or two remaining rows
    /// with the same upsert key. Also returns the steps that emitted those rows.
    fn first_defect(
        &self,
        from: &Component,
        plan: &TracedOperator,
    ) -> Option<(String, Vec<usize>)> {
        let stream = from.default_stream?;
        let text = |tuple: &[Value]| self.tuple(from, stream, tuple, true);
        // By row: the step and the tuple of each copy that is not retracted.
        let mut table = BTreeMap::<&[Value], Vec<(usize, &[Value])>>::new();
        for index in self.finder.lineage.surviving_steps(from.id) {
            for (_, tuple) in self.trace.step(index)?.emitted.iter().filter(|(id, _)| *id == stream)
            {
                // The first field is the row kind, and the others are the row.
                let (change, _) =
                    RowKind::count(&shown_values(&self.trace.topology, from, &tuple[..1]));
                let copies = table.entry(&tuple[1..]).or_default();
                if change > 0 {
                    copies.push((index, &tuple[..]));
                } else if !plan.changes.has_updates {
                    return Some((
                        format!("it has {}, but the plan expects only inserts", text(tuple)),
                        vec![index],
                    ));
                } else if copies.pop().is_none() && !plan.omits_before {
                    return Some((
                        format!("{} retracts a row that was never inserted", text(tuple)),
                        vec![index],
                    ));
                }
            }
        }
        let key = plan.changes.key.as_ref().filter(|_| !plan.omits_before)?;
        let mut by_key = BTreeMap::new();
        table.into_values().flatten().find_map(|(index, tuple)| {
            let key: Option<Vec<_>> = key.iter().map(|column| tuple.get(column + 1)).collect();
            let (other_index, other) = by_key.insert(key?, (index, tuple))?;
            let defect =
                format!("{} and {} remain with the same upsert key", text(other), text(tuple));
            Some((defect, vec![other_index, index]))
        })
    }
}
