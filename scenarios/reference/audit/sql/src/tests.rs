//! Tests that the fast paths of the specifications agree with the general code.

use std::sync::Arc;

use proptest::collection::vec;
use proptest::prelude::*;
use stormglass_api::ids::{ComponentId, Root};
use stormglass_api::operators::audit::Effects;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::topology::stream::Fields;
use stormglass_api::tuple::{MessageId, Tuple};
use stormglass_api::value::Value;
use stormglass_audit::edge_case::EdgeCaseProbe;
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
use crate::model::{AnyModel, Expectation, configured};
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
        let [fast, general] = [None, Some(&EdgeCaseProbe::default())].map(|probe| {
            let step = Step { cause: Cause::Tuple(&arrived), probe, ..step_with(&effects) };
            specification.check(&step, &mut Vec::new())
        });
        prop_assert_eq!(fast.is_ok(), is_right);
        prop_assert_eq!(fast, general);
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
