//! Planning of time to live and mini-batch for operators with unbounded state.

use stormglass_sim::time::Span;
use stormglass_sql_formats::table::Table;
use stormglass_sql_formats::table::description::TableConnector;
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_operators::deduplicate::KeepLastRow;
use stormglass_sql_operators::definition::OperatorDefinition;
use stormglass_sql_operators::mini_batch::{BatchLimits, KeyResult};
use stormglass_sql_operators::state::expiry::{KeyTtl, Renewal};
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_syntax::TextRange;

use super::PhysicalPlanner;
use super::facts::{CaveatKind, ExpiringState, StateContent};
use crate::relation::{Operator, Relation};

/// A time to live that no run reaches, used when expiry is suspended.
const TEN_YEARS: Span = Span::secs(3_650 * 86_400);

/// Whether an operator would drop rows that a mini-batch delays past the watermark.
fn has_deadlines(relation: &Relation) -> bool {
    match &relation.operator {
        Operator::Step(step) => matches!(step, Step::Windows(..)),
        Operator::Join { as_of, .. } => as_of.is_some(),
        Operator::Sessions { .. } => true,
        _ => false,
    }
}

/// Gives all state of each key of an operator a time to live, if there is one.
pub(super) fn expiring(
    operator: OperatorDefinition,
    ttl: Option<Span>,
    renewal: Renewal,
) -> OperatorDefinition {
    OperatorDefinition { ttl: ttl.map(|after| KeyTtl { after, renewal }), ..operator }
}

impl PhysicalPlanner<'_> {
    /// Returns the time to live of some state, from its hint or else the settings. Records a
    /// caveat, since expiry can make the result differ from the batch result.
    pub(super) fn ttl(
        &mut self,
        hint: Option<Span>,
        location: Option<&TextRange>,
        content: StateContent,
    ) -> Option<Span> {
        let ttl = hint.or(self.insert.settings.state_ttl).filter(|ttl| ttl.0 > 0)?;
        let state = ExpiringState { bolt: String::new(), content, ttl, is_hint: hint.is_some() };
        self.add_caveat(CaveatKind::Expiry(state), location);
        self.is_order_sensitive = true;
        Some(if self.job.suspends_expiry { ttl.max(TEN_YEARS) } else { ttl })
    }

    /// Assigns `bolt` to the state that was given a time to live since the last bolt was added.
    pub(super) fn assign_expiring_state(&mut self, bolt: &str) {
        for caveat in &mut self.caveats {
            if let CaveatKind::Expiry(state) = &mut caveat.kind
                && state.bolt.is_empty()
            {
                state.bolt = bolt.to_string();
            }
        }
    }

    /// Whether the rows of a part of the query must not wait in a mini-batch. Flink ends a batch
    /// before each watermark.
    pub(super) fn feeds_deadline(&self, part: &Relation) -> bool {
        self.insert.settings.mini_batch().is_some()
            && self.insert.relation.any(&|above| {
                has_deadlines(above) && above.any(&|below| below.operator == part.operator)
            })
    }

    /// Lets an operator process mini-batches, if the settings enable them.
    pub(super) fn batched(
        &mut self,
        operator: OperatorDefinition,
        result: KeyResult,
    ) -> OperatorDefinition {
        let Some((latency, size)) = self.insert.settings.mini_batch() else { return operator };
        // The second phase counts partial results, each of up to `size` rows.
        let size = if operator.is_two_phase() { size.saturating_mul(size) } else { size };
        (self.has_mini_batch, self.is_order_sensitive) = (true, true);
        OperatorDefinition { batch: Some(BatchLimits { latency, size, result }), ..operator }
    }

    /// Returns which rows renew the state of a deduplication by event time. It writes state only
    /// for a row that it keeps, except in a mini-batch.
    pub(super) fn renewal_by_event_time(&self) -> Renewal {
        self.insert.settings.mini_batch().map_or(Renewal::Output, |_| Renewal::EachRow)
    }

    /// Returns the operator that keeps the latest row of each key. See [`KeepLastRow`].
    pub(super) fn keep_last_row(
        &mut self,
        time: Option<usize>,
        filter: Option<Expression>,
        upserts: Option<&Table>,
        location: Option<&TextRange>,
    ) -> OperatorDefinition {
        let ttl = self.ttl(None, location, StateContent::LatestRows);
        // With a time to live, unchanged rows are emitted again, so that downstream state is
        // renewed.
        let repeats = ttl.is_some();
        let flink_table =
            upserts.filter(|table| table.description.connector != TableConnector::Scenario);
        let ignored = flink_table.map_or_else(Vec::new, |table| table.irrelevant.clone());
        let repeats_after_update =
            upserts.is_none() && time.is_none() && !repeats && self.insert.target.is_some();
        let keep = KeepLastRow { time, filter, repeats, repeats_after_update, ignored };
        let renewal = time.map_or(Renewal::EachRow, |_| self.renewal_by_event_time());
        let operator = expiring(keep.into(), ttl, renewal);
        // By event time, Flink emits all changes of a mini-batch.
        match time.is_some() || self.insert.relation.any(&has_deadlines) {
            true => operator,
            false => self.batched(operator, KeyResult::OneRow { repeats }),
        }
    }
}
