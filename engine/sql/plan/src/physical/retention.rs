//! Planning of time to live and mini-batch for operators with unbounded state.

use stormglass_api::state::cell::Ttl;
use stormglass_sim::time::Span;

use super::BoltOutput;
use super::{PhysicalPlanner, Retention, Stream};
use crate::hazards::{ExpiringState, HazardKind};
use crate::operators::expiry::Expiring;
use crate::operators::join::{JoinSide, JoinSpec, RegularJoin, SemiJoin};
use crate::operators::mini_batch::{KeyResult, MiniBatch};
use crate::operators::{StreamOperator, drops_update_before};
use crate::relation::{JoinType, Operator, Relation, Step};
use crate::settings::duration_text;
use crate::syntax::TextRange;

/// Whether an operator of the query can drop rows that a mini-batch holds behind the watermark.
fn has_deadlines(relation: &Relation) -> bool {
    let has_own = match &relation.operator {
        Operator::Step(step) => matches!(step, Step::Windows(..)),
        Operator::Join { as_of, .. } => as_of.is_some(),
        Operator::Sessions { .. } => true,
        _ => false,
    };
    has_own || relation.inputs.iter().any(has_deadlines)
}

impl PhysicalPlanner<'_> {
    /// Returns the time to live of some state, and records its hazard. `effect` completes the
    /// sentence "after 1 h, ...".
    pub(super) fn ttl(
        &mut self,
        hint: Option<Span>,
        location: Option<&TextRange>,
        effect: &str,
    ) -> Option<Span> {
        let ttl = hint.or(self.insert.settings.state_ttl).filter(|ttl| ttl.0 > 0)?;
        let source = if hint.is_some() { "the hint STATE_TTL" } else { "'table.exec.state.ttl'" };
        let message =
            format!("after a time to live of {}, {effect}", duration_text(ttl.as_millis()));
        let remedy = format!("raise {source} above the longest time for which rows matter");
        self.add_hazard(HazardKind::Ttl, location, message, &remedy);
        if let Some(hazard) = self.hazards.last_mut() {
            hazard.state = Some(ExpiringState { bolt: String::new(), side: 0, ttl });
        }
        self.is_order_sensitive = true;
        Some(ttl)
    }

    /// Returns the retention of an operator that keeps the latest row of each key.
    pub(super) fn latest_row_retention(&mut self, location: Option<&TextRange>) -> Retention {
        let effect = "the latest row of a key is forgotten: an update counts twice, and a delete \
                      is lost";
        let retention = Retention::one_row(self.ttl(None, location, effect));
        let batches = retention.batches.filter(|_| !has_deadlines(&self.insert.relation));
        Retention { batches, ..retention }
    }

    /// Adds the bolt of a join that stores all rows of both sides.
    pub(super) fn add_unbounded_join(
        &mut self,
        relation: &Relation,
        spec: JoinSpec,
        inputs: &[(&Stream, &[usize])],
        output: BoltOutput<'_>,
    ) -> String {
        let Operator::Join { join_type, on, ttl, location, .. } = &relation.operator else {
            unreachable!("the relation is a join")
        };
        let takes_upserts = drops_update_before(&output.steps);
        let mut keys = self.upsert_keys().of_join_sides(&relation.inputs, on);
        let sides = [0, 1].map(|side| {
            let input = &relation.inputs[side];
            let effect = format!("a join forgets the rows of its {} side", ["left", "right"][side]);
            let ttl = self.ttl(ttl[side], Some(location), &effect);
            if let Some(state) =
                ttl.and(self.hazards.last_mut()).and_then(|hazard| hazard.state.as_mut())
            {
                state.side = side;
            }
            // The search by key is slower than that by the whole row, which finds the same unless
            // a retraction is left out, is lost, or differs from its row.
            let needs_key = |_: &Vec<usize>| {
                let all = (0..input.width()).collect();
                inputs[side].0.changes.has_updates
                    && (takes_upserts
                        || self.insert.settings.state_ttl.is_some()
                        || !self.unstable_values(input, &all, false).is_empty())
            };
            JoinSide::new(side, ttl.map(Ttl::new), keys[side].take().filter(needs_key))
        });
        let JoinType::InnerOrOuter(outer) = *join_type else {
            let operator = SemiJoin { spec, is_anti: *join_type == JoinType::Anti, sides };
            return self.add_bolt("join", operator, inputs, output);
        };
        let operator = RegularJoin { spec, outer, sides, takes_upserts };
        // The delete of an upsert also removes the versions before it, so the two cannot cancel.
        let batches = (!takes_upserts).then_some(KeyResult::Rows);
        let retention = Retention { ttl: None, batches };
        self.add_retaining("join", operator, retention, inputs, output)
    }

    /// Like [`PhysicalPlanner::add_bolt`], with time to live and mini-batch.
    pub(super) fn add_retaining<W: StreamOperator>(
        &mut self,
        name: &str,
        operator: W,
        retention: Retention,
        inputs: &[(&Stream, &[usize])],
        output: BoltOutput<'_>,
    ) -> String {
        let batch = self.insert.settings.mini_batch().zip(retention.batches);
        self.has_mini_batch |= batch.is_some();
        self.is_order_sensitive |= batch.is_some();
        match (retention.ttl, batch) {
            (None, None) => self.add_bolt(name, operator, inputs, output),
            (Some((ttl, renewal)), None) => {
                self.add_bolt(name, Expiring::new(operator, ttl, renewal), inputs, output)
            }
            (None, Some(((latency, size), result))) => {
                self.add_bolt(name, MiniBatch::new(operator, latency, size, result), inputs, output)
            }
            (Some((ttl, renewal)), Some(((latency, size), result))) => {
                let operator = Expiring::new(operator, ttl, renewal);
                self.add_bolt(name, MiniBatch::new(operator, latency, size, result), inputs, output)
            }
        }
    }
}
