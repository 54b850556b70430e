//! The specifications of the operators that store no rows.
//!
//! The audit compares each step of a running operator with a `Model`, a plain reimplementation that
//! tracks one key and records the expected output in `cx`. In `edge_cases!`, `new` is the arriving
//! change and `new.kept` the model before it.

use stormglass_api::component::{ComponentError, Outcome};
use stormglass_api::operators::changes::RowKind;
use stormglass_api::time::BEGINNING;
use stormglass_api::value::Value;
use stormglass_audit::edge_cases;
use stormglass_sql_functions::datetime::MAX_TIME_MS;
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_operators::bolt::{CurrentWatermark, InputChange, PassThrough};
use stormglass_sql_operators::match_recognize::MatchMeasures;
use stormglass_sql_operators::pattern::MatchSelector;
use stormglass_sql_operators::stateless::changelog::ChangeCodes;

use crate::aggregates::{Calls, Group};
use crate::changes::{concat, nulls};
use crate::model::{Expectation, Incoming, Model};

#[derive(Clone, Debug, Default)]
pub(crate) struct Unchanged;

impl Model for Unchanged {
    type Settings = PassThrough;

    edge_cases! {
        "stateless steps", new: Incoming<'_, Self>;
        "null value" => new.has_null_value();
        "retraction" => new.retracts();
    }

    fn on_change(
        &mut self,
        _: &PassThrough,
        input: InputChange<'_>,
        cx: &mut Expectation<'_>,
    ) -> Outcome {
        cx.emit(input.change, input.row);
        Ok(())
    }

    fn is_empty(&self) -> bool {
        true
    }
}

/// `CURRENT_WATERMARK`: writes the watermark into the last column.
#[derive(Clone, Debug, Default)]
pub(crate) struct WithWatermark;

impl Model for WithWatermark {
    type Settings = CurrentWatermark;

    edge_cases! {
        "CURRENT_WATERMARK", new: Incoming<'_, Self>;
        "row before the first watermark" => new.watermark == BEGINNING;
    }

    fn on_change(
        &mut self,
        _: &CurrentWatermark,
        input: InputChange<'_>,
        cx: &mut Expectation<'_>,
    ) -> Outcome {
        let mut row = input.row.to_vec();
        row[input.row.len() - 1] = match cx.watermark {
            BEGINNING => Value::Null,
            time => time.min(MAX_TIME_MS).into(),
        };
        cx.emit(input.change, row);
        Ok(())
    }

    fn is_empty(&self) -> bool {
        true
    }
}

/// Converts between change kinds and codes in a column. With `read_from`, the code in that column
/// gives the kind. Otherwise each change becomes an insert with its code appended.
#[derive(Clone, Debug, Default)]
pub(crate) struct Coded;

impl Model for Coded {
    type Settings = ChangeCodes;

    edge_cases! {
        "codes of changes", new: Incoming<'_, Self>;
        "retraction" => new.retracts();
    }

    fn on_change(
        &mut self,
        call: &ChangeCodes,
        input: InputChange<'_>,
        cx: &mut Expectation<'_>,
    ) -> Outcome {
        for (kind, code) in &call.codes {
            if call.read_from.is_some_and(|at| input.row[at] == *code) {
                cx.emit(*kind, input.row);
                return Ok(());
            } else if call.read_from.is_none() && *kind == input.change {
                cx.emit(RowKind::Insert, concat(input.row, std::slice::from_ref(code)));
            }
        }
        call.read_from.map_or(Ok(()), |_| Err(ComponentError("the code is unknown".into())))
    }

    fn is_empty(&self) -> bool {
        true
    }
}

/// `MEASURES`. An input has the partition, the time of a match, and the rows of each variable.
#[derive(Clone, Debug, Default)]
pub(crate) struct Measures;

impl Incoming<'_, Measures> {
    fn variables(&self) -> &[Value] {
        &self.row[self.settings.spec.partition.len() + 1..]
    }
}

impl Model for Measures {
    type Settings = MatchMeasures;

    edge_cases! {
        "MEASURES", new: Incoming<'_, Self>;
        "variable without rows" => new.variables().iter().any(|rows| rows.items().is_empty());
        "variable with several rows" => new.variables().iter().any(|rows| rows.items().len() > 1);
    }

    fn on_change(
        &mut self,
        pattern: &MatchMeasures,
        input: InputChange<'_>,
        cx: &mut Expectation<'_>,
    ) -> Outcome {
        let (partition, matched) = input.row.split_at(pattern.spec.partition.len());
        let (time, variables) = (&matched[0], &matched[1..]);
        let mut output = partition.to_vec();
        for measure in &pattern.spec.measures {
            let mut operands = nulls(pattern.width);
            for reference in &measure.refs {
                let lists = reference.variable.map_or(variables, |at| &variables[at..=at]);
                let rows = lists.iter().flat_map(Value::items).map(|event| match pattern.width {
                    1 => std::slice::from_ref(event),
                    _ => event.items(),
                });
                operands.push(select(&reference.selector, &Vec::from_iter(rows), time)?);
            }
            output.push(measure.expression.eval(&operands)?);
        }
        cx.emit(input.change, output);
        Ok(())
    }

    fn is_empty(&self) -> bool {
        true
    }
}

/// Evaluates one operand of a measure over the matched rows of its variable.
fn select(selector: &MatchSelector, rows: &[&[Value]], time: &Value) -> Outcome<Value> {
    let eval = |expr: &Expression, row: Option<&&[Value]>| {
        row.map_or(Ok(Value::Null), |row| expr.eval(row))
    };
    match selector {
        MatchSelector::First(offset, expr) => eval(expr, rows.get(*offset)),
        MatchSelector::Last(offset, expr) => eval(expr, rows.iter().nth_back(*offset)),
        MatchSelector::Time => Ok(time.clone()),
        MatchSelector::Aggregate(call) => {
            let calls = Calls { list: std::slice::from_ref(call), retracts: false };
            let mut group = Group::default();
            rows.iter().try_for_each(|row| group.add(calls, row, 1))?;
            Ok(group.result(calls, 0))
        }
    }
}
