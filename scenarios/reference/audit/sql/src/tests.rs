//! The fast paths have the results of the general ones.

use std::sync::Arc;

use proptest::collection::vec;
use proptest::prelude::*;
use stormglass_api::ids::{ComponentId, Root};
use stormglass_api::operators::audit::Effects;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::topology::stream::Fields;
use stormglass_api::tuple::{MessageId, Tuple};
use stormglass_api::value::Value;
use stormglass_audit::hard_input::HardInputProbe;
use stormglass_audit::specification::{Cause, Step};
use stormglass_sql_functions::aggregate::{Accumulators, Aggregate, AggregateCall};
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_functions::types::{STRING, SqlType};
use stormglass_sql_operators::bolt::{InputChange, PassThrough};
use stormglass_sql_operators::definition::{BoltDefinition, OperatorDefinition, SqlOperator};
use stormglass_sql_operators::sort::Order;
use stormglass_sql_operators::stateless::Step as ChainStep;
use stormglass_sql_operators::window::WindowAssigner;
use stormglass_sql_operators::window::slices::SliceAggregate;
use stormglass_sql_operators::window::slicing::{Bound, Slicing};

use crate::aggregates::{Calls, Group};
use crate::bolt::specification;
use crate::chain::ChainReplay;
use crate::changes::{compare, project};
use crate::model::{AnyModel, Comparison, Expectation, Model, configured};
use crate::selection::Selection;
use crate::windows::Overlapping;
use crate::windows::hopping::{ShortHop, is_short};

const TYPES: [SqlType; 3] = [SqlType::BigInt, STRING, SqlType::Boolean];
const SLIDE: i64 = 10;

fn nullable<T: Into<Value> + std::fmt::Debug>(
    values: impl Strategy<Value = T>,
) -> impl Strategy<Value = Value> {
    prop::option::weighted(0.8, values).prop_map(|value| value.map_or(Value::Null, Into::into))
}

/// Rows of the [`TYPES`].
fn rows() -> impl Strategy<Value = Vec<Value>> {
    (nullable(-3..4_i64), nullable("[a-c]"), nullable(any::<bool>()))
        .prop_map(|(a, b, c)| vec![a, b, c])
}

fn column(at: usize) -> Expression {
    Expression::column(at, TYPES[at])
}

fn calls() -> impl Strategy<Value = Vec<AggregateCall>> {
    use Aggregate::{Count, Maximum, Minimum, Sum};
    let shapes = vec![(Count, 0), (Sum, 0), (Minimum, 0), (Minimum, 1), (Maximum, 0), (Maximum, 1)];
    let parts = (prop::sample::select(shapes), prop::bool::weighted(0.2), any::<bool>());
    let call = parts.prop_map(|((function, at), distinct, has_filter)| AggregateCall {
        distinct,
        filter: has_filter.then(|| column(2)),
        ..AggregateCall::new(function, column(at), TYPES[at])
    });
    vec(call, 0..4)
}

/// The end of an input's slice follows its other columns.
fn hop(slices: i64, calls: &[AggregateCall], has_retractions: bool) -> Arc<SliceAggregate> {
    let windows = WindowAssigner {
        size: slices * SLIDE,
        step: SLIDE,
        offset: 0,
        is_cumulative: false,
        in_group_by: false,
        zone: None,
    };
    let key_bounds = vec![Some(Bound::Start), Some(Bound::End)];
    Arc::new(SliceAggregate {
        slicing: Slicing { windows, partition: Vec::new(), key_bounds, end_column: TYPES.len() },
        calls: Accumulators { calls: calls.into(), has_retractions },
    })
}

fn step_with(effects: &Effects) -> Step<'_> {
    Step { key: &[], cause: Cause::Watermark, watermark: 0, clock: 0, effects, probe: None }
}

fn tuple(kind: i64, row: &[Value]) -> Vec<Value> {
    [&[Value::Int(kind)], row].concat()
}

proptest! {
    #[test]
    fn an_update_passes_at_once_only_if_its_copies_would(
        (before, after, tail) in (rows(), rows(), rows()),
        (damage, at, column) in (0..6, 0..2_usize, 0..6_usize),
    ) {
        let right = [(RowKind::UpdateBefore, &before), (RowKind::UpdateAfter, &after)]
            .map(|(kind, row)| (kind, [&row[..], &tail[..]].concat()));
        let mut actual = right.to_vec();
        match damage {
            0 => actual[at].0 = RowKind::Insert,
            1 => actual[at].1[column] = Value::Int(9),
            2 => actual[at].1.truncate(column),
            3 => actual.truncate(at),
            4 => actual.push(right[at].clone()),
            _ => {}
        }
        let mut effects = Effects::default();
        for (kind, row) in &actual {
            let code = RowKind::ALL.iter().position(|other| other == kind).unwrap();
            effects.push_intermediate(Value::Int(code as i64), row);
        }
        let mut cx = Expectation {
            step: &step_with(&effects),
            watermark: 0,
            clock: 0,
            changes: Vec::new(),
            comparison: Comparison::Immediate,
            late: Vec::new(),
            rules: &mut Vec::new(),
            chain: ChainReplay::new(&[], &effects, 0, None),
        };
        cx.emit_only_update(&before, &after, &tail);
        prop_assert_eq!(cx.comparison == Comparison::Passed, actual == right);
        let copies = cx.changes.iter().map(|change| (change.kind, change.row.to_vec()));
        prop_assert!(actual == right || copies.eq(right));
    }

    /// An event without a row moves the watermark, also backwards as a restart does.
    #[test]
    fn summaries_of_slices_give_the_windows_of_their_rows(
        slices in 2..6_i64,
        calls in calls(),
        events in vec((prop::option::weighted(0.7, rows()), -15..40_i64), 0..60),
    ) {
        // A model that expects retractions keeps each row.
        let [by_row, by_slice] = [true, false].map(|retracts| hop(slices, &calls, retracts));
        let [rows, slices] = [&by_row, &by_slice].map(configured::<Overlapping>);
        let mut models: Vec<Box<dyn AnyModel>> = vec![Box::new(rows), Box::new(slices)];
        if is_short(&by_slice) {
            models.push(Box::new(configured::<ShortHop>(&by_slice)));
        }
        let (effects, mut watermark) = (Effects::default(), 0);
        for (mut row, distance) in events.into_iter().chain([(None, 10_000)]) {
            match &mut row {
                Some(row) => row.push(Value::Int((watermark + 2 * distance) / SLIDE * SLIDE)),
                None => watermark += distance,
            }
            let answers = Vec::from_iter(models.iter_mut().map(|model| {
                let mut cx = Expectation {
                    comparison: Comparison::Deferred,
                    step: &step_with(&effects),
                    watermark,
                    clock: 0,
                    changes: Vec::new(),
                    late: Vec::new(),
                    rules: &mut Vec::new(),
                    chain: ChainReplay::new(&[], &effects, 0, None),
                };
                let insert = |row| InputChange { side: 0, change: RowKind::Insert, row };
                match row.as_deref() {
                    Some(row) => model.on_change(insert(row), &mut cx).unwrap(),
                    None => model.on_time(&mut cx).unwrap(),
                }
                (cx.changes, cx.late, model.status().due, model.is_empty())
            }));
            prop_assert!(answers.iter().all(|answer| *answer == answers[0]), "{answers:?}");
        }
    }

    #[test]
    fn a_group_of_inserts_forgets_no_result(list in calls(), rows in vec(rows(), 0..12)) {
        let results = |retracts| {
            let (calls, mut group) = (Calls { list: &list, retracts }, Group::default());
            rows.iter().for_each(|row| group.add(calls, row, 1).unwrap());
            group.results(calls)
        };
        prop_assert_eq!(results(false), results(true));
    }

    /// A change passes in any number of copies, and may be altered before or in the chain.
    #[test]
    fn a_projection_is_accepted_only_if_it_is_right(
        input in (0..4_i64, rows()),
        columns in vec(0..3_usize, 0..4),
        copies in vec(prop::array::uniform2(prop::option::weighted(0.3, (0..4_i64, rows()))), 0..3),
    ) {
        let projected = |(kind, row): &(i64, Vec<Value>)| tuple(*kind, &project(row, &columns));
        let (mut effects, mut is_right) = (Effects::default(), copies.len() == 1);
        for [passed, emitted] in &copies {
            let passed = passed.as_ref().unwrap_or(&input);
            let emitted = projected(emitted.as_ref().unwrap_or(passed));
            effects.push_intermediate(Value::Int(passed.0), &passed.1);
            effects.push_emitted("default", &emitted);
            is_right &= *passed == input && emitted == projected(&input);
        }
        let kind = SqlOperator::PassThrough(Arc::new(PassThrough));
        let mut specification = specification(&BoltDefinition {
            operator: OperatorDefinition { kind, ttl: None, batch: None, saves_watermark: false },
            sides: [0].into(),
            types: TYPES.into(),
            steps: vec![ChainStep::Project(columns.iter().copied().map(column).collect())],
        });
        let arrived = Tuple {
            values: &tuple(input.0, &input.1),
            fields: &Fields(Vec::new()),
            source: ComponentId(0),
            stream: "default",
            input: 0,
            root: Root(0),
            id: MessageId::default(),
        };
        // With a probe, the change goes through the model.
        let [fast, general] = [None, Some(&HardInputProbe::default())].map(|probe| {
            let step = Step { cause: Cause::Tuple(&arrived), probe, ..step_with(&effects) };
            specification.check(&step, &mut Vec::new())
        });
        prop_assert_eq!(fast.is_ok(), is_right);
        prop_assert_eq!(fast, general);
    }

    /// One value of the last emitted tuple may be wrong, or surplus.
    #[test]
    fn windows_at_the_end_of_a_chain_are_compared_as_others_are(
        slices in 1..4_i64,
        row in rows(),
        wrong in prop::option::of(0..8_usize),
    ) {
        let windows = hop(slices, &[], false).slicing.windows;
        let steps = [ChainStep::Windows(0, windows), ChainStep::DropUpdateBefore];
        let replay = |steps: &[ChainStep], effects: &Effects| {
            let mut chain = ChainReplay::new(steps, effects, 0, None);
            chain.advance_to(usize::MAX).unwrap();
            (chain.agrees(), chain.outputs())
        };
        let mut effects = Effects::default();
        effects.push_intermediate(Value::Int(0), &row);
        let (_, expected) = replay(&steps, &effects);
        let mut emitted = expected.clone();
        if let (Some(last), Some(at)) = (emitted.last_mut(), wrong) {
            last.resize(last.len().max(at + 1), Value::Null);
            last[at] = Value::Int(99);
        }
        emitted.iter().for_each(|tuple| effects.push_emitted("default", tuple));
        prop_assert_eq!(replay(&steps[..1], &effects), (emitted == expected, expected));
    }

    #[test]
    fn a_selection_accepts_only_the_results_of_its_steps(
        steps in vec((0..3, prop::array::uniform3(0..4_usize)), 0..4),
        is_formatted in any::<bool>(),
        changes in vec((0..4_i64, rows()), 0..3),
        (damage, at) in (0..5, 0..5_usize),
    ) {
        let leaf = |at| if at < 3 { column(at) } else { Expression::literal(7_i64, TYPES[0]) };
        let mut steps = Vec::from_iter(steps.into_iter().map(|(kind, leaves)| match kind {
            0 => ChainStep::Project(leaves.map(leaf).into()),
            1 => ChainStep::Extend(leaves.map(leaf).into()),
            _ => ChainStep::DropUpdateBefore,
        }));
        steps.extend(is_formatted.then(|| ChainStep::Format(vec![("a".into(), STRING); 2], None)));
        let mut effects = Effects::default();
        changes.iter().for_each(|(kind, row)| effects.push_intermediate(Value::Int(*kind), row));
        let mut chain = ChainReplay::new(&steps, &effects, 0, None);
        chain.advance_to(usize::MAX).unwrap();
        let (expected, mut emitted) = (chain.outputs(), chain.outputs());
        match (damage, emitted.last_mut()) {
            (0, Some(last)) if at < last.len() => last[at] = Value::Int(99),
            (1, Some(last)) => last.resize(at, Value::Null),
            (2, _) => emitted.truncate(at),
            (3, _) => emitted.extend_from_within(..),
            _ => {}
        }
        emitted.iter().for_each(|tuple| effects.push_emitted("default", tuple));
        prop_assert_eq!(Selection::new(3, &steps).unwrap().agrees(&effects), emitted == expected);
    }


    #[test]
    fn integers_are_ordered_as_floats_are(
        numbers in prop::array::uniform2(prop::option::of(-2..3_i64)),
        (descending, nulls_first) in any::<(bool, bool)>(),
    ) {
        let order = |ty, value: fn(i64) -> Value| {
            let [a, b] = numbers.map(|number| [number.map_or(Value::Null, value)]);
            compare(&[Order { column: 0, ty, descending, nulls_first }], &a, &b)
        };
        let of_floats = order(SqlType::Double, |number| Value::Float(number as f64));
        prop_assert_eq!(order(SqlType::BigInt, Value::Int), of_floats);
    }
}
