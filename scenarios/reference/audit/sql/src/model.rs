//! The interface of an operator model, which computes the changes that one key must emit.
//!
//! The audit feeds each *step* of a running SQL operator (a change, a watermark or a timer) to the
//! model of its key. The model records what must happen in an `Expectation`, and `bolt` compares
//! that with what did happen.

use std::fmt::Debug;
use std::sync::Arc;

use stormglass_api::component::Outcome;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::time::LateKind;
use stormglass_api::value::Value;
use stormglass_audit::edge_case::{EdgeCase, EdgeCaseProbe};
use stormglass_audit::specification::{AppliedRule, Due, KeyStatus, Rule, Step};
use stormglass_sim::time::Span;
use stormglass_sql_functions::datetime::zone::{Zone, window_deadline};
use stormglass_sql_operators::bolt::InputChange;

use crate::chain::{ChainReplay, RecordedEnvironment};
use crate::changes::{Change, Row};

/// A plain reimplementation of an operator for one key. It keeps the inputs that can still affect
/// the output, and derives the expected changes from them.
///
/// A model evaluates an expression only for rows for which the operator must. A user-defined
/// function can then be answered from its earlier calls, so its process gets no extra request.
pub(crate) trait Model: Clone + Default + Debug + Send + Sync + 'static {
    type Settings: Debug + Send + Sync;
    const ORDER: OutputOrder = OutputOrder::Exact;

    /// Defined by [`stormglass_audit::edge_cases!`], as is the next function.
    const EDGE_CASES: &[EdgeCase];
    fn note_edge_cases(new: &Incoming<'_, Self>, probe: &EdgeCaseProbe);

    fn on_change(
        &mut self,
        settings: &Self::Settings,
        input: InputChange<'_>,
        cx: &mut Expectation<'_>,
    ) -> Outcome;

    /// Called after the watermark or the clock has advanced, at the latest when the key is due.
    fn on_time(&mut self, _: &Self::Settings, _: &mut Expectation<'_>) -> Outcome {
        Ok(())
    }

    /// Returns the next time at which the key has work to do.
    fn due(&self, _: &Self::Settings) -> Option<Due> {
        None
    }

    fn is_empty(&self) -> bool;

    fn clear_cache(&mut self) {}

    /// Whether pending rows keep the key from expiring.
    fn defers_expiry(&self) -> bool {
        false
    }

    /// See [`KeyStatus::max_state_items`].
    fn max_state_items(&self, _: &Self::Settings) -> Option<usize> {
        None
    }
}

/// A change that arrives at an operator, and the earlier inputs of its key.
pub(crate) struct Incoming<'a, M: Model> {
    pub(crate) settings: &'a M::Settings,
    /// The model before the change.
    pub(crate) kept: &'a M,
    pub(crate) key: &'a [Value],
    pub(crate) side: usize,
    pub(crate) kind: RowKind,
    pub(crate) row: &'a [Value],
    pub(crate) watermark: i64,
}

impl<M: Model> Incoming<'_, M> {
    pub(crate) fn has_null_key(&self) -> bool {
        self.key.contains(&Value::Null)
    }

    pub(crate) fn has_null_value(&self) -> bool {
        !self.has_null_key() && self.row.contains(&Value::Null)
    }

    pub(crate) fn retracts(&self) -> bool {
        !self.kind.adds()
    }

    pub(crate) fn is_behind_watermark(&self, time: Option<i64>) -> bool {
        time.is_some_and(|time| time < self.watermark)
    }

    /// Returns the watermark that closes the window whose end is in this column.
    pub(crate) fn closes(&self, end_column: Option<usize>, zone: Option<Zone>) -> Option<i64> {
        Some(window_deadline(self.row[end_column?].as_int()?, zone))
    }
}

/// A [`Model`] of any type, with its settings.
pub(crate) trait AnyModel: Debug + Send + Sync + 'static {
    fn on_change(&mut self, input: InputChange<'_>, cx: &mut Expectation<'_>) -> Outcome;
    fn on_time(&mut self, cx: &mut Expectation<'_>) -> Outcome;
    fn is_empty(&self) -> bool;
    fn status(&self) -> KeyStatus;
    fn clear(&mut self);
    fn defers_expiry(&self) -> bool;
    fn order(&self) -> OutputOrder;
}

#[derive(Debug)]
pub(crate) struct Configured<M: Model> {
    pub(crate) model: M,
    pub(crate) settings: Arc<M::Settings>,
}

impl<M: Model> Clone for Configured<M> {
    fn clone(&self) -> Self {
        Configured { model: self.model.clone(), settings: Arc::clone(&self.settings) }
    }
}

pub(crate) fn configured<M: Model>(settings: &Arc<M::Settings>) -> Configured<M> {
    Configured { model: M::default(), settings: Arc::clone(settings) }
}

impl<M: Model> AnyModel for Configured<M> {
    fn on_change(&mut self, input: InputChange<'_>, cx: &mut Expectation<'_>) -> Outcome {
        if let Some(probe) = cx.probe() {
            let new = Incoming::<M> {
                settings: &self.settings,
                kept: &self.model,
                key: cx.step.key,
                side: input.side,
                kind: input.change,
                row: input.row,
                watermark: cx.watermark,
            };
            M::note_edge_cases(&new, probe);
        }
        self.model.on_change(&self.settings, input, cx)
    }
    fn on_time(&mut self, cx: &mut Expectation<'_>) -> Outcome {
        self.model.on_time(&self.settings, cx)
    }
    fn status(&self) -> KeyStatus {
        let Configured { model, settings } = self;
        let (due, max_state_items) = (model.due(settings), model.max_state_items(settings));
        KeyStatus { due, is_empty: model.is_empty(), releases_state: true, max_state_items }
    }
    fn is_empty(&self) -> bool {
        self.model.is_empty()
    }
    fn defers_expiry(&self) -> bool {
        self.model.defers_expiry()
    }
    fn clear(&mut self) {
        self.model = M::default();
    }
    fn order(&self) -> OutputOrder {
        M::ORDER
    }
}

/// The part of the order of a step's changes that Flink defines.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum OutputOrder {
    Exact,
    /// The order of the changes of each row, and the sequence of the kinds of all changes.
    Kinds,
    /// Only the order of the changes of each row.
    PerRow,
}

/// The facts of one step, and the changes that a model expects from it.
pub(crate) struct Expectation<'a> {
    pub(crate) step: &'a Step<'a>,
    /// Rows up to this time are late.
    pub(crate) watermark: i64,
    /// The wall clock in nanoseconds.
    pub(crate) clock: i64,
    pub(crate) changes: Vec<Change>,
    /// The late rows that the operator must report.
    pub(crate) late: Vec<LateKind>,
    pub(crate) rules: &'a mut Vec<AppliedRule>,
    pub(crate) chain: ChainReplay<'a>,
}

impl<'a> Expectation<'a> {
    /// Whether the step must have no output and no report.
    pub(crate) fn is_empty(&self) -> bool {
        self.changes.is_empty() && self.late.is_empty() && self.chain.environment.dropped.get() == 0
    }

    pub(crate) fn emit(&mut self, kind: RowKind, row: impl Into<Row>) {
        self.changes.push(Change { kind, row: row.into() });
    }

    /// Expects the insert, update or delete that turns one version of a row into the next.
    pub(crate) fn replace(&mut self, before: Option<Row>, after: Option<Row>) {
        match (before, after) {
            (None, None) => {}
            (None, Some(after)) => self.emit(RowKind::Insert, after),
            (Some(before), None) => self.emit(RowKind::Delete, before),
            (Some(before), Some(after)) => {
                self.emit(RowKind::UpdateBefore, before);
                self.emit(RowKind::UpdateAfter, after);
            }
        }
    }

    /// Records that a rule which can make the output differ from the batch result, such as expiry,
    /// has applied to the input `side`.
    pub(crate) fn report(&mut self, rule: Rule, side: usize) {
        self.rules.push(AppliedRule { rule, side: side as u8 });
    }

    pub(crate) fn drop_late(&mut self, side: usize) {
        self.report(Rule::LateRow, side);
        self.late.push(LateKind::Dropped);
    }

    /// Reports the input row as late and dropped if the watermark has reached `time`. Returns
    /// whether it has.
    pub(crate) fn report_if_late(&mut self, time: i64, side: usize) -> bool {
        let is_late = time <= self.watermark;
        if is_late {
            self.drop_late(side);
        }
        is_late
    }

    pub(crate) fn probe(&self) -> Option<&'a EdgeCaseProbe> {
        self.chain.environment.probe
    }

    pub(crate) fn clock_millis(&self) -> i64 {
        self.clock.div_euclid(1_000_000)
    }

    /// Returns the clock time at which state that is written now expires.
    pub(crate) fn deadline(&self, ttl: Span) -> i64 {
        self.clock.saturating_add_unsigned(ttl.0)
    }

    /// Returns the row that the operator has emitted in the place of the next expected one.
    pub(crate) fn next_observed(&self) -> &'a [Value] {
        self.chain.effects.intermediate_at(self.changes.len()).map_or(&[], |tuple| &tuple[1..])
    }

    /// Returns the recorded clock and random numbers. The chain first processes the changes
    /// expected so far, so that the numbers are consumed in the bolt's order.
    pub(crate) fn environment(&mut self) -> Outcome<&RecordedEnvironment<'a>> {
        self.chain.advance_to(self.changes.len())?;
        Ok(&self.chain.environment)
    }
}
