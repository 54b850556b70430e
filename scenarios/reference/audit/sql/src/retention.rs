//! Wraps the model of any operator with time to live and mini-batches.
//!
//! A model is the plain reimplementation, for one key, with which the audit compares a running
//! operator. This wrapper clears the model when the key expires, and buffers changes until their
//! mini-batch ends.

use std::collections::BTreeMap;

use stormglass_api::component::Outcome;
use stormglass_audit::edge_case::EdgeCase;
use stormglass_audit::edge_cases;
use stormglass_audit::specification::{Due, KeyStatus, Rule};
use stormglass_sql_operators::bolt::InputChange;
use stormglass_sql_operators::definition::OperatorDefinition;
use stormglass_sql_operators::mini_batch::{BatchLimits, KeyResult};
use stormglass_sql_operators::state::expiry::{KeyTtl, Renewal};

use crate::changes::{Change, Row};
use crate::model::{AnyModel, Expectation};

/// The model of a key, with its deadline and its mini-batch.
#[derive(Clone, Debug)]
pub(crate) struct RetainedKey<M: ?Sized = dyn AnyModel> {
    /// The reading of the clock at which the model expires.
    deadline: Option<i64>,
    batch: Option<Box<Batch>>,
    pub(crate) model: M,
}

#[derive(Clone, Debug)]
struct Batch {
    /// Processing time in milliseconds.
    end: i64,
    changes: Vec<BatchedChange>,
}

#[derive(Clone, Debug)]
struct BatchedChange {
    side: usize,
    change: Change,
}

/// An arriving change, with the state of its key before batching and expiry are applied.
struct IncomingChange<'a> {
    operator: &'a OperatorDefinition,
    kept: &'a RetainedKey,
    input: InputChange<'a>,
    clock: i64,
}

impl IncomingChange<'_> {
    fn has_expired(&self) -> bool {
        self.kept.deadline.is_some_and(|deadline| deadline <= self.clock)
    }

    fn batched(&self) -> &[BatchedChange] {
        self.kept.batch.as_ref().map(|batch| &batch.changes[..]).unwrap_or_default()
    }
}

edge_cases! {
    "retention", new: IncomingChange<'_>;
    "row within the time to live" => new.kept.deadline.is_some() && !new.has_expired();
    "row after the time to live" => new.has_expired() && new.input.change.adds();
    "retraction after the time to live" => new.has_expired() && !new.input.change.adds();
    "row that fills a mini-batch" =>
        new.operator.batch.is_some_and(|limits| new.batched().len() as u64 + 1 == limits.size);
    "retraction of a row in its mini-batch" => !new.input.change.adds()
        && new.batched().iter().any(|old| *old.change.row == *new.input.row);
}

pub(crate) fn declared_edge_cases() -> Vec<EdgeCase> {
    EDGE_CASES.to_vec()
}

impl<M: AnyModel> RetainedKey<M> {
    pub(crate) fn new(model: M) -> Self {
        RetainedKey { model, deadline: None, batch: None }
    }

    pub(crate) fn status(&self, operator: &OperatorDefinition) -> KeyStatus {
        let mut status = self.model.status();
        if let Some(batch) = &self.batch {
            (status.due, status.is_empty) = (Some(Due::Clock(batch.end)), false);
        }
        // The deadline of a key outlives its rows.
        if operator.ttl.is_some() {
            status.is_empty &= self.deadline.is_none();
            (status.releases_state, status.max_state_items) = (false, None);
        }
        status
    }
}

impl RetainedKey {
    pub(crate) fn on_change(
        &mut self,
        operator: &OperatorDefinition,
        input: InputChange<'_>,
        cx: &mut Expectation<'_>,
    ) -> Outcome {
        if let Some(probe) = cx.probe() {
            note_edge_cases(
                &IncomingChange { operator, kept: self, input, clock: cx.clock },
                probe,
            );
        }
        let Some(BatchLimits { latency, size, .. }) = operator.batch else {
            return self.process(operator.ttl, input, cx);
        };
        let (now, latency) = (cx.clock_millis(), latency.as_millis().max(1));
        let end = now - now % latency + latency;
        let batch = self.batch.get_or_insert_with(|| Box::new(Batch { end, changes: Vec::new() }));
        batch.changes.push(BatchedChange { side: input.side, change: input.into() });
        if batch.changes.len() as u64 >= size { self.on_time(operator, cx) } else { Ok(()) }
    }

    /// Flushes the mini-batch or, for an operator without mini-batches, expires the key and fires
    /// its timers.
    pub(crate) fn on_time(
        &mut self,
        operator: &OperatorDefinition,
        cx: &mut Expectation<'_>,
    ) -> Outcome {
        let Some(limits) = operator.batch else {
            self.expire(cx);
            if let Some(ttl @ KeyTtl { renewal: Renewal::CleanupTimer, .. }) = operator.ttl
                && self.deadline.is_some()
            {
                self.renew(ttl, cx);
            }
            self.model.on_time(cx)?;
            if let Some(ttl @ KeyTtl { renewal: Renewal::Output, .. }) = operator.ttl {
                self.renew(ttl, cx);
            }
            return Ok(());
        };
        let Some(batch) = self.batch.take() else { return Ok(()) };
        for BatchedChange { side, change } in folded(batch.changes, limits.result) {
            let input = InputChange { side, change: change.kind, row: &change.row };
            self.process(operator.ttl, input, cx)?;
        }
        keep_net_effect(limits.result, cx);
        Ok(())
    }

    #[inline(always)]
    fn process(
        &mut self,
        ttl: Option<KeyTtl>,
        input: InputChange<'_>,
        cx: &mut Expectation<'_>,
    ) -> Outcome {
        let Some(ttl) = ttl else { return self.model.on_change(input, cx) };
        self.expire(cx);
        self.model.on_change(input, cx)?;
        self.renew(ttl, cx);
        Ok(())
    }

    fn renew(&mut self, KeyTtl { after, renewal }: KeyTtl, cx: &Expectation<'_>) {
        let earliest = cx.deadline(after);
        self.deadline = match renewal {
            Renewal::EachRow => (!self.model.is_empty()).then_some(earliest),
            Renewal::Output if cx.changes.is_empty() => self.deadline,
            Renewal::Output => Some(earliest),
            // Like Flink's cleanup timer: set to 1.5 times the time to live, and moved only if it
            // would fire too early.
            Renewal::CleanupTimer if self.deadline >= Some(earliest) => self.deadline,
            Renewal::CleanupTimer => Some(earliest.saturating_add_unsigned(after.0 / 2)),
        };
    }

    fn expire(&mut self, cx: &mut Expectation<'_>) {
        let has_expired = self
            .deadline
            .take_if(|deadline| *deadline <= cx.clock && !self.model.defers_expiry())
            .is_some();
        if has_expired && !self.model.is_empty() {
            self.model.clear();
            cx.report(Rule::Expiry, 0);
        }
    }
}

/// Leaves out the pairs of opposite changes of a row, on the sides of a join that fold them.
fn folded(batch: Vec<BatchedChange>, result: KeyResult) -> Vec<BatchedChange> {
    let KeyResult::Rows { folds } = result else { return batch };
    let mut by_row = [BTreeMap::<&Row, Vec<usize>>::new(), BTreeMap::new()];
    for (index, BatchedChange { side, change }) in batch.iter().enumerate() {
        let remaining = by_row[*side].entry(&change.row).or_default();
        let is_opposite = |last: &mut usize| batch[*last].change.kind.adds() != change.kind.adds();
        if !folds[*side] || remaining.pop_if(is_opposite).is_none() {
            remaining.push(index);
        }
    }
    let mut remaining =
        Vec::from_iter(by_row.into_iter().flat_map(BTreeMap::into_values).flatten());
    remaining.sort_unstable();
    remaining.into_iter().map(|index| batch[index].clone()).collect()
}

/// Replaces the expected changes of a mini-batch by their net effect.
fn keep_net_effect(result: KeyResult, cx: &mut Expectation<'_>) {
    let mut changes = std::mem::take(&mut cx.changes);
    match result {
        KeyResult::LastChange => cx.changes.extend(changes.pop()),
        KeyResult::OneRow { repeats } => {
            let row = |change: &Change| change.row.clone();
            let before = changes.first().filter(|first| !first.kind.adds()).map(row);
            let after = changes.last().filter(|last| last.kind.adds()).map(row);
            if repeats || before != after {
                cx.replace(before, after);
            }
        }
        KeyResult::Rows { .. } => cx.changes = without_transient_rows(&changes),
    }
}

/// Leaves out the rows that are added and then retracted.
fn without_transient_rows(changes: &[Change]) -> Vec<Change> {
    let mut by_row = BTreeMap::<&Row, Vec<usize>>::new();
    for (index, change) in changes.iter().enumerate() {
        let remaining = by_row.entry(&change.row).or_default();
        if change.kind.adds() || remaining.pop_if(|last| changes[*last].kind.adds()).is_none() {
            remaining.push(index);
        }
    }
    let mut remaining = Vec::from_iter(by_row.into_values().flatten());
    remaining.sort_unstable();
    remaining.into_iter().map(|index| changes[index].clone()).collect()
}
