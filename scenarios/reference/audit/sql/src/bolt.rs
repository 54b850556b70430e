//! The specification of a bolt or spout, with the steps that are chained to it.

use std::any::Any;
use std::sync::Arc;

use stormglass_api::component::{ComponentError, Outcome};
use stormglass_api::operators::audit::Effects;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::{Value, prefetch_object, rows_equal};
use stormglass_audit::hard_input::HardInput;
use stormglass_audit::specification::{
    AppliedRule, Cause, KeyPart, KeyStatus, Mismatch, Rule, Specification, Step,
};
use stormglass_sql_functions::cast::format_value;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_operators::bolt::{InputChange, decode_kind};
use stormglass_sql_operators::definition::{BoltDefinition, SpoutDefinition, SqlOperator};

use crate::chain::{ChainReplay, types_after};
use crate::changes::{Change, concat};
use crate::model::{AnyModel, Comparison, Expectation, Model, OutputOrder, configured};
use crate::retention::RetainedKey;
use crate::{deduplications, groups, joins, over, rankings, sinks, stateless, windows};

/// Gives each operator the model of the first row that fits its settings.
macro_rules! models {
    ($settings:ident; $($operator:ident $(if $condition:expr)? => $model:ty,)*) => {
        fn model(operator: &SqlOperator) -> Box<dyn AnyModel> {
            match operator {
                $(SqlOperator::$operator($settings) $(if $condition)? => {
                    configured::<$model>($settings)
                })*
            }
        }

        pub(crate) fn declared_hard_inputs() -> Vec<HardInput> {
            [$(<$model as Model>::HARD_INPUTS),*].concat()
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

#[derive(Clone, Debug)]
pub(crate) struct BoltSpecification {
    definition: Arc<BoltDefinition>,
    key: RetainedKey,
}

impl BoltSpecification {
    pub(crate) fn new(definition: &BoltDefinition) -> Self {
        let key = RetainedKey::new(model(&definition.operator.kind));
        BoltSpecification { definition: Arc::new(definition.clone()), key }
    }
}

impl Specification for BoltSpecification {
    fn check(&mut self, step: &Step<'_>, rules: &mut Vec<AppliedRule>) -> Result<(), Mismatch> {
        let BoltDefinition { operator, sides, types, steps } = &*self.definition;
        let Step { watermark, clock, effects, probe, .. } = *step;
        let is_direct = operator.batch.is_none() && operator.ttl.is_none();
        let mut cx = Expectation {
            step,
            watermark,
            clock,
            changes: Vec::new(),
            comparison: if is_direct { Comparison::Immediate } else { Comparison::Deferred },
            late: Vec::new(),
            rules,
            chain: ChainReplay::new(steps, effects, clock, probe),
        };
        let outcome = match step.cause {
            Cause::Tuple(tuple) => {
                let (change, row) = (decode_kind(&tuple.values[0]), &tuple.values[1..]);
                // A change that must pass as it is, and did, needs no copy.
                if matches!(operator.kind, SqlOperator::PassThrough(_))
                    && is_direct
                    && probe.is_none()
                    && effects.intermediate().len() == 1
                    && intermediate_changes(effects)
                        .all(|(kind, passed)| kind == change && rows_equal(passed, row))
                {
                    check_chain(&mut cx.chain, types, cx.rules)?;
                    return step.check_late_reports(&[]);
                }
                let input = InputChange { side: sides[tuple.input], change, row };
                self.key.on_change(operator, input, &mut cx)
            }
            Cause::Watermark | Cause::Clock => self.key.on_time(operator, &mut cx),
            Cause::Record(_) => unreachable!("only spouts read records"),
        };
        if outcome.is_ok() && effects.is_empty() && cx.is_empty() {
            return Ok(());
        }
        let agrees = match cx.comparison {
            Comparison::Passed => cx.changes.is_empty(),
            _ => agree(&cx.changes, effects, &*self.key.model),
        };
        if outcome.is_err() || !agrees {
            let tuple =
                |change: &Change| concat(&[change.kind.name().into()], &change.row).to_vec();
            let expected = outcome.map(|()| cx.changes.iter().map(tuple).collect());
            return Err(mismatch(expected, &Vec::from_iter(effects.intermediate()), types));
        }
        check_chain(&mut cx.chain, types, cx.rules)?;
        step.check_late_reports(&cx.late)
    }

    fn status(&self) -> KeyStatus {
        self.key.status(&self.definition.operator)
    }

    fn prefetch(&self, part: KeyPart) {
        match part {
            KeyPart::Model => prefetch_object(&*self.key.model),
            inputs => self.key.model.prefetch(inputs),
        }
    }

    fn clear_cache(&mut self) {
        self.key.model.clear_cache();
    }

    /// Continues with the old inputs if only the chained steps have changed.
    fn adopt(&mut self, old: &dyn Any) -> bool {
        let Some(old) = old.downcast_ref::<Self>() else { return false };
        let (was, is) = (&old.definition, &self.definition);
        let is_same = was.operator == is.operator;
        if is_same {
            self.key.adopt(&old.key);
        }
        is_same
    }
}

#[derive(Clone, Debug)]
pub(crate) struct SpoutSpecification(pub(crate) SpoutDefinition);

impl Specification for SpoutSpecification {
    fn check(&mut self, step: &Step<'_>, rules: &mut Vec<AppliedRule>) -> Result<(), Mismatch> {
        let SpoutDefinition { types, steps } = &self.0;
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
