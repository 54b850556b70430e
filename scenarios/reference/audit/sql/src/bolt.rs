//! The specification of a bolt or spout, with the steps that are chained to it.
//!
//! A specification checks each step of one key (a tuple, a watermark or a timer) in two parts. The
//! `Model` of the operator predicts its changes, the *intermediate* tuples. The *chain*, the
//! stateless steps such as filters and projections that follow in the same bolt, must turn those
//! into the emitted tuples.

use std::any::Any;
use std::sync::Arc;

use stormglass_api::component::{ComponentError, Outcome};
use stormglass_api::operators::audit::Effects;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;
use stormglass_audit::edge_case::EdgeCase;
use stormglass_audit::specification::{
    AppliedRule, Cause, KeyStatus, Mismatch, Rule, Specification, Step,
};
use stormglass_sql_functions::cast::format_value;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_operators::bolt::{InputChange, decode_kind};
use stormglass_sql_operators::definition::{BoltDefinition, SpoutDefinition, SqlOperator};

use crate::chain::{ChainReplay, types_after};
use crate::changes::{Change, concat};
use crate::model::{AnyModel, Configured, Expectation, Model, OutputOrder, configured};
use crate::retention::RetainedKey;
use crate::{deduplications, groups, joins, over, rankings, sinks, stateless, windows};

/// Maps each operator to its model: the first entry that matches the operator's settings.
macro_rules! models {
    ($settings:ident; $($operator:ident $(if $condition:expr)? => $model:ty,)*) => {
        pub(crate) fn specification(definition: &BoltDefinition) -> Box<dyn Specification> {
            let bolt = Arc::new(definition.clone());
            match &definition.operator.kind {
                $(SqlOperator::$operator($settings) $(if $condition)? => {
                    let key = RetainedKey::new(configured::<$model>($settings));
                    Box::new(BoltSpecification { bolt, key })
                })*
            }
        }

        pub(crate) fn declared_edge_cases() -> Vec<EdgeCase> {
            [$(<$model as Model>::EDGE_CASES),*].concat()
        }
    };
}

models! {
    settings;
    PassThrough => stateless::Unchanged,
    CurrentWatermark => stateless::WithWatermark,
    ChangeCodes => stateless::Coded,
    MatchMeasures => stateless::Measures,
    GroupAggregate if settings.window_end.is_some() => groups::WindowGroup,
    GroupAggregate => groups::UpdatingGroup,
    SliceAggregate if settings.slicing.windows.size == settings.slicing.windows.step
        => windows::Tumbling,
    SliceAggregate if windows::hopping::is_short(settings) => windows::hopping::ShortHop,
    SliceAggregate => windows::Overlapping,
    ClockAggregate => windows::clock::Arrivals,
    SessionWindows => windows::sessions::OpenSessions,
    OverTime => over::ByTime,
    OverValue => over::ByValue,
    RegularJoin => joins::unbounded::Regular,
    SemiJoin => joins::unbounded::Semi,
    WindowJoin => joins::timed::Windowed,
    IntervalJoin => joins::timed::Interval,
    TemporalJoin => joins::timed::Temporal,
    LookupJoin => joins::lookup::Lookup,
    TopN => rankings::Ranking,
    EventTimeSort => rankings::Sort,
    KeepFirstRow => deduplications::FirstRow,
    KeepLastRow => deduplications::LastRow,
    Upserts => sinks::NewestWins,
    FirstRowWins => sinks::OldestWins,
}

/// Feeds one step to the model of a key, and compares the operator's changes, the chain's output
/// and the late-row reports with the expected ones.
fn check_bolt(
    definition: &BoltDefinition,
    key: &mut RetainedKey,
    step: &Step<'_>,
    rules: &mut Vec<AppliedRule>,
) -> Result<(), Mismatch> {
    let BoltDefinition { operator, sides, types, steps } = definition;
    let Step { watermark, clock, effects, probe, .. } = *step;
    let mut cx = Expectation {
        step,
        watermark,
        clock,
        changes: Vec::new(),
        late: Vec::new(),
        rules,
        chain: ChainReplay::new(steps, effects, clock, probe),
    };
    let outcome = match step.cause {
        Cause::Tuple(tuple) => {
            let (change, row) = (decode_kind(&tuple.values[0]), &tuple.values[1..]);
            let input = InputChange { side: sides[tuple.input], change, row };
            key.on_change(operator, input, &mut cx)
        }
        Cause::Watermark | Cause::Clock => key.on_time(operator, &mut cx),
        Cause::Record(_) => unreachable!("only spouts read records"),
    };
    if outcome.is_ok() && effects.is_empty() && cx.is_empty() {
        return Ok(());
    }
    if outcome.is_err() || !agree(&cx.changes, effects, &key.model) {
        let tuple = |change: &Change| concat(&[change.kind.name().into()], &change.row).to_vec();
        let expected = outcome.map(|()| cx.changes.iter().map(tuple).collect());
        return Err(mismatch(expected, &Vec::from_iter(effects.intermediate()), types));
    }
    check_chain(&mut cx.chain, types, cx.rules)?;
    step.check_late_reports(&cx.late)
}

/// Stores its model inline, which saves a cache miss per step and an allocation per clone.
#[derive(Clone, Debug)]
struct BoltSpecification<C> {
    bolt: Arc<BoltDefinition>,
    key: RetainedKey<C>,
}

impl<M: Model> Specification for BoltSpecification<Configured<M>> {
    fn check(&mut self, step: &Step<'_>, rules: &mut Vec<AppliedRule>) -> Result<(), Mismatch> {
        check_bolt(&self.bolt, &mut self.key, step, rules)
    }

    fn status(&self) -> KeyStatus {
        self.key.status(&self.bolt.operator)
    }

    fn clear_cache(&mut self) {
        self.key.model.model.clear_cache();
    }

    /// Keeps the old job's inputs if only the chained steps have changed. The settings stay this
    /// job's, because they call its functions.
    fn adopt(&mut self, old: &dyn Any) -> bool {
        let Some(old) = old.downcast_ref::<Self>() else { return false };
        let is_same = old.bolt.operator == self.bolt.operator;
        if is_same {
            let settings = Arc::clone(&self.key.model.settings);
            self.key = old.key.clone();
            self.key.model.settings = settings;
        }
        is_same
    }
}

#[derive(Clone, Debug)]
pub(crate) struct SpoutSpecification {
    definition: SpoutDefinition,
}

impl SpoutSpecification {
    pub(crate) fn new(definition: &SpoutDefinition) -> Self {
        SpoutSpecification { definition: definition.clone() }
    }
}

impl Specification for SpoutSpecification {
    fn check(&mut self, step: &Step<'_>, rules: &mut Vec<AppliedRule>) -> Result<(), Mismatch> {
        let SpoutDefinition { types, steps } = &self.definition;
        let mut chain = ChainReplay::new(steps, step.effects, step.clock, step.probe);
        check_chain(&mut chain, types, rules)
    }

    fn status(&self) -> KeyStatus {
        KeyStatus::EMPTY
    }
}

/// Compares the emitted tuples with the results of a chain, whose inputs have these types.
fn check_chain(
    chain: &mut ChainReplay<'_>,
    types: &[SqlType],
    rules: &mut Vec<AppliedRule>,
) -> Result<(), Mismatch> {
    let outcome = chain.advance_to(usize::MAX);
    if chain.environment.dropped.get() > 0 {
        rules.push(AppliedRule { rule: Rule::DroppedChange, side: 0 });
    }
    if outcome.is_ok() && chain.agrees() {
        return Ok(());
    }
    let types = types_after(chain.steps, types.to_vec());
    let emitted = chain.effects.emitted().map(|(_, tuple)| tuple);
    Err(mismatch(outcome.map(|()| chain.outputs()), &Vec::from_iter(emitted), &types))
}

fn intermediate_changes(effects: &Effects) -> impl Iterator<Item = (RowKind, &[Value])> + Clone {
    effects.intermediate().map(|tuple| (decode_kind(&tuple[0]), &tuple[1..]))
}

/// Whether the intermediate tuples are the expected changes, in an order that Flink allows.
fn agree(expected: &[Change], effects: &Effects, model: &dyn AnyModel) -> bool {
    let expected = expected.iter().map(|change| (change.kind, &change.row[..]));
    let actual = intermediate_changes(effects);
    if expected.clone().eq(actual.clone()) {
        return true;
    }
    let may_be_reordered = match model.order() {
        OutputOrder::Exact => false,
        OutputOrder::Kinds => expected.clone().zip(actual.clone()).all(|((a, _), (b, _))| a == b),
        OutputOrder::PerRow => true,
    };
    // The sort is stable, so the changes of each row keep their order.
    let mut both = [Vec::from_iter(expected), Vec::from_iter(actual)];
    both.iter_mut().for_each(|changes| changes.sort_by_key(|(_, row)| *row));
    may_be_reordered && both[0] == both[1]
}

#[cold]
fn mismatch(
    expected: Outcome<Vec<Vec<Value>>>,
    actual: &[&[Value]],
    types: &[SqlType],
) -> Mismatch {
    let expected = match expected {
        Ok(tuples) => tuples.iter().map(|tuple| readable(tuple, types)).collect(),
        Err(ComponentError(cause)) => vec![vec![format!("a failure: {cause}").into()]],
    };
    Mismatch::Rows { expected, actual: actual.iter().map(|tuple| readable(tuple, types)).collect() }
}

/// Turns the kind, the times and the decimals of a tuple into text.
fn readable(tuple: &[Value], types: &[SqlType]) -> Vec<Value> {
    let mut tuple = tuple.to_vec();
    if let Value::Int(_) = tuple[0] {
        tuple[0] = decode_kind(&tuple[0]).name().into();
    }
    let typed = tuple[1..].iter_mut().zip(types).filter(|(_, ty)| **ty != SqlType::Null);
    typed.for_each(|(value, ty)| format_value(value, *ty));
    tuple
}
