//! The stateless steps that follow an operator or a spout, compiled to stages.
//!
//! Consecutive steps that select, append or compute columns become one stage, as in Flink's `Calc`.
//! It overwrites the values of its previous tuple, so a row needs no allocation and no destructor.

use std::sync::Arc;

use smol_str::SmolStr;
use stormglass_api::component::{Collector, Outcome};
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::{Value, clear_row, push_row};
use stormglass_sql_functions::cast::format_value;
use stormglass_sql_functions::compiled::CompiledExpression;
use stormglass_sql_functions::datetime::TimestampFormatter;
use stormglass_sql_functions::environment::{Environment, TaskEnvironment};
use stormglass_sql_functions::expression::{Expression, Node};
use stormglass_sql_functions::types::SqlType;

use super::constraints::SinkConstraints;
use super::unnest::Unnest;
use super::{SinkEncoder, Step, drops_update_before};
use crate::bolt::{decode_kind, encode_kind};
use crate::join::JoinType;
use crate::window::WindowAssigner;

/// The first value of a sink's tuples, by [`RowKind`].
static KIND_NAMES: [Value; 4] = [kind_name(0), kind_name(1), kind_name(2), kind_name(3)];

const fn kind_name(at: usize) -> Value {
    Value::Str(SmolStr::new_inline(RowKind::ALL[at].name()))
}

/// Steps that are prepared for execution.
#[derive(Clone, Debug)]
pub struct Chain {
    /// The last one is a [`Calc`].
    stages: Arc<[Stage]>,
    pub(crate) drops_update_before: bool,
    /// Whether each change is emitted as it is.
    is_identity: bool,
    /// The last result of each stage. That of a [`Calc`] is followed by the memos of its outputs.
    tuples: Vec<Vec<Value>>,
    times: TimestampFormatter,
}

#[derive(Debug)]
enum Stage {
    Calc(Calc),
    Filter(CompiledExpression),
    Repeat(Expression),
    Unnest(Box<Unnest>),
    LookUp {
        rows: Arc<[Vec<Value>]>,
        on: Option<CompiledExpression>,
        join_type: JoinType,
        width: usize,
    },
}

/// Builds a tuple from a row. The fields take effect in their order.
#[derive(Debug, Default)]
struct Calc {
    /// The time column and its windows, if each window gets a tuple.
    windows: Option<(usize, WindowAssigner)>,
    outputs: Vec<Output>,
    constraints: Option<Arc<SinkConstraints>>,
    format: Option<SinkFormat>,
}

#[derive(Clone, Debug)]
enum Output {
    Column(usize),
    Literal(Value),
    Computed(Arc<CompiledExpression>),
    /// An index into start, end and time of the window.
    Window(usize),
}

#[derive(Debug)]
struct SinkFormat {
    encoder: Option<SinkEncoder>,
    /// Number of columns that the sink gets.
    width: usize,
    /// The columns that are not displayed as they are.
    formatted: Vec<(usize, SqlType)>,
}

impl Output {
    fn new(expr: Expression) -> Output {
        match expr.node {
            Node::Column(at) => Output::Column(at),
            Node::Literal(value) => Output::Literal(value),
            _ => Output::Computed(Arc::new(CompiledExpression::new(expr))),
        }
    }

    /// Writes an output that does not read the row.
    #[inline(never)]
    fn write_constant(&self, window: &[i64], value: &mut Value) {
        match self {
            Output::Literal(literal) => value.clone_from(literal),
            Output::Window(at) => value.set(Value::Int(window[*at])),
            Output::Column(_) | Output::Computed(_) => unreachable!("it needs the row"),
        }
    }

    fn memo_len(&self) -> usize {
        if let Output::Computed(expr) = self { expr.memo_len() } else { 0 }
    }

    fn as_leaf(&self) -> Option<Node> {
        match self {
            Output::Column(at) => Some(Node::Column(*at)),
            Output::Literal(value) => Some(Node::Literal(value.clone())),
            _ => None,
        }
    }
}

impl Calc {
    fn identity(width: usize) -> Calc {
        Calc { outputs: (0..width).map(Output::Column).collect(), ..Calc::default() }
    }

    fn ends_with_outputs(&self) -> bool {
        self.constraints.is_none() && self.format.is_none()
    }

    /// Returns the outputs that also apply a projection. Expressions can fail or draw random
    /// numbers, so this is `None` unless each would still be evaluated once, in the same order.
    fn fused(&self, exprs: &[Expression]) -> Option<Vec<Output>> {
        let is_computed = |at: &usize| matches!(self.outputs[*at], Output::Computed(_));
        let (mut pending, mut fused) = ((0..self.outputs.len()).filter(is_computed), Vec::new());
        let source = |node: &Node, ty| match node {
            Node::Column(at) => Some(Expression::new(self.outputs[*at].as_leaf()?, ty)),
            _ => None,
        };
        for expr in exprs {
            fused.push(match expr.node {
                Node::Column(at) if is_computed(&at) && pending.next() != Some(at) => return None,
                Node::Column(at) => self.outputs[at].clone(),
                Node::Call(..) if pending.next().is_some() => return None,
                _ if expr.reads_column(&|at| self.outputs[at].as_leaf().is_none()) => return None,
                _ => Output::new(expr.transform(&source)),
            });
        }
        (self.ends_with_outputs() && pending.next().is_none()).then_some(fused)
    }
}

/// Turns steps into stages.
struct StageBuilder {
    stages: Vec<Stage>,
    /// Number of columns after the stages.
    width: usize,
}

impl StageBuilder {
    fn add(&mut self, step: Step) {
        let stage = match step {
            Step::DropUpdateBefore => return,
            Step::Project(exprs) => return self.project(exprs),
            Step::Extend(more) => {
                for expr in more {
                    let kept = (0..self.width).map(|at| Expression::column(at, SqlType::Null));
                    self.project(kept.chain([expr]).collect());
                }
                return;
            }
            Step::Windows(time, windows) => {
                let copies = |calc: &Calc| {
                    calc.windows.is_none()
                        && calc.ends_with_outputs()
                        && calc.outputs.iter().all(|output| output.as_leaf().is_some())
                        && matches!(calc.outputs[time], Output::Column(_))
                };
                let mut calc = self.take_calc(&copies);
                let Output::Column(time) = calc.outputs[time] else { unreachable!("it is copied") };
                calc.outputs.extend((0..3).map(Output::Window));
                self.width += 3;
                Stage::Calc(Calc { windows: Some((time, windows)), ..calc })
            }
            Step::Enforce(constraints) => {
                let calc = self.take_calc(&Calc::ends_with_outputs);
                Stage::Calc(Calc { constraints: Some(constraints), ..calc })
            }
            Step::Format(columns, encoder) => {
                let calc = self.take_calc(&|calc| calc.format.is_none());
                self.width = self.width.min(columns.len());
                let types = columns[..self.width].iter().map(|(_, ty)| *ty).enumerate();
                let formatted = types.filter(|(_, ty)| needs_format(*ty)).collect();
                let format = Some(SinkFormat { encoder, width: self.width, formatted });
                Stage::Calc(Calc { format, ..calc })
            }
            Step::Filter(condition) => Stage::Filter(CompiledExpression::new(condition)),
            Step::Repeat(times) => Stage::Repeat(times),
            Step::Unnest(unnest) => {
                self.width += unnest.width;
                Stage::Unnest(unnest)
            }
            Step::LookUp { rows, on, join_type, width } => {
                self.width += if join_type.has_right_columns() { width } else { 0 };
                Stage::LookUp { rows, on: on.map(CompiledExpression::new), join_type, width }
            }
        };
        self.stages.push(stage);
    }

    fn project(&mut self, exprs: Vec<Expression>) {
        self.width = exprs.len();
        if let Some(Stage::Calc(calc)) = self.stages.last_mut()
            && let Some(outputs) = calc.fused(&exprs)
        {
            calc.outputs = outputs;
        } else {
            let outputs = exprs.into_iter().map(Output::new).collect();
            self.stages.push(Stage::Calc(Calc { outputs, ..Calc::default() }));
        }
    }

    /// Removes and returns the last stage if it `fits`. Otherwise returns one that only copies.
    fn take_calc(&mut self, fits: &dyn Fn(&Calc) -> bool) -> Calc {
        match self.stages.pop_if(|stage| matches!(&*stage, Stage::Calc(calc) if fits(calc))) {
            Some(Stage::Calc(calc)) => calc,
            _ => Calc::identity(self.width),
        }
    }
}

impl Chain {
    /// Compiles steps for input rows of `width` columns.
    pub fn new(width: usize, steps: Vec<Step>) -> Chain {
        let (drops_update_before, is_identity) = (drops_update_before(&steps), steps.is_empty());
        let mut builder = StageBuilder { stages: Vec::new(), width };
        steps.into_iter().for_each(|step| builder.add(step));
        let last = builder.take_calc(&|_| true);
        builder.stages.push(Stage::Calc(last));
        let tuples = Vec::from_iter(builder.stages.iter().map(|stage| match stage {
            Stage::Calc(calc) => {
                vec![
                    Value::Null;
                    calc.outputs.iter().fold(1, |len, output| len + 1 + output.memo_len())
                ]
            }
            _ => Vec::new(),
        }));
        Chain {
            stages: builder.stages.into(),
            drops_update_before,
            is_identity,
            tuples,
            times: TimestampFormatter::default(),
        }
    }

    /// Applies the steps to a change, and emits each result as a tuple: its kind, then its row.
    #[inline]
    pub fn emit(
        &mut self,
        change: RowKind,
        row: &[Value],
        out: &mut (impl Collector + ?Sized),
    ) -> Outcome {
        if change == RowKind::UpdateBefore && self.drops_update_before {
            return Ok(());
        }
        let task = TaskEnvironment::new(out);
        let mut pass = ChainPass {
            change,
            times: &mut self.times,
            environment: &task,
            emit: &mut |tuple| task.emit(tuple),
        };
        pass.apply(&self.stages, row, &mut self.tuples)
    }

    /// Like [`Chain::emit`], for a change that is a tuple already.
    #[inline]
    pub fn forward(&mut self, tuple: &[Value], out: &mut (impl Collector + ?Sized)) -> Outcome {
        if self.is_identity {
            out.emit(tuple);
            return Ok(());
        }
        self.emit(decode_kind(&tuple[0]), &tuple[1..], out)
    }

    /// Returns the rows that the steps make of an inserted row.
    pub fn rows(
        &mut self,
        row: &[Value],
        environment: &dyn Environment,
    ) -> Outcome<Vec<Vec<Value>>> {
        let mut rows = Vec::new();
        let emit = &mut |tuple: &[Value]| rows.push(tuple[1..].to_vec());
        let mut pass =
            ChainPass { change: RowKind::Insert, times: &mut self.times, environment, emit };
        pass.apply(&self.stages, row, &mut self.tuples)?;
        Ok(rows)
    }
}

/// The way of one change through the stages.
struct ChainPass<'a> {
    change: RowKind,
    times: &'a mut TimestampFormatter,
    environment: &'a dyn Environment,
    emit: &'a mut dyn FnMut(&[Value]),
}

impl ChainPass<'_> {
    #[inline]
    fn apply(&mut self, stages: &[Stage], row: &[Value], tuples: &mut [Vec<Value>]) -> Outcome {
        match stages {
            [Stage::Calc(calc), rest @ ..] if calc.windows.is_none() => {
                self.calculate(calc, &[], rest, row, tuples)
            }
            _ => self.expand(stages, row, tuples),
        }
    }

    /// Builds the first of the `tuples`, and passes it to the `rest` of the stages.
    #[inline(never)]
    fn calculate(
        &mut self,
        calc: &Calc,
        window: &[i64],
        rest: &[Stage],
        row: &[Value],
        tuples: &mut [Vec<Value>],
    ) -> Outcome {
        let (tuple, tuples) = tuples.split_first_mut().expect("each stage has a tuple");
        let (kind, values) = tuple.split_first_mut().expect("a tuple has a kind");
        let (values, mut memos) = values.split_at_mut(calc.outputs.len());
        for (value, output) in values.iter_mut().zip(&calc.outputs) {
            // With a fourth case this would be a jump table, which is predicted badly.
            match output {
                Output::Column(at) => value.clone_from(&row[*at]),
                Output::Computed(expr) => {
                    let memo =
                        memos.split_off_mut(..expr.memo_len()).expect("each output has its memo");
                    expr.eval_into(row, self.environment, memo, value)?;
                }
                other => other.write_constant(window, value),
            }
        }
        if let Some(constraints) = &calc.constraints
            && !constraints.enforce(values)?
        {
            return Ok(());
        }
        let width = match &calc.format {
            Some(SinkFormat { encoder, width, formatted }) => {
                if let Some(encoder) = encoder {
                    encoder.0.write(self.change, values)?;
                }
                kind.clone_from(&KIND_NAMES[self.change as usize]);
                for &(at, ty) in formatted {
                    match (values[at].as_int(), ty) {
                        (Some(time), SqlType::Timestamp(digits)) => {
                            self.times.format(time, digits, &mut values[at])
                        }
                        _ => format_value(&mut values[at], ty),
                    }
                }
                *width
            }
            None => {
                kind.set(encode_kind(self.change));
                values.len()
            }
        };
        if !rest.is_empty() {
            return self.apply(rest, &values[..width], tuples);
        }
        (self.emit)(&tuple[..1 + width]);
        Ok(())
    }

    /// Applies stages of which the first has any number of results.
    #[inline(never)]
    fn expand(&mut self, stages: &[Stage], row: &[Value], tuples: &mut [Vec<Value>]) -> Outcome {
        let (rest, environment) = (&stages[1..], self.environment);
        match &stages[0] {
            Stage::Calc(calc) => {
                let (time, windows) = calc.windows.as_ref().expect("others have one result");
                let Some(time) = row[*time].as_int() else { return Ok(()) };
                for (start, end) in windows.assign(time) {
                    let last = windows.zone.map_or(end - 1, |zone| zone.to_instant(end - 1));
                    self.calculate(calc, &[start, end, last], rest, row, tuples)?;
                }
                Ok(())
            }
            Stage::Filter(condition) => match condition.holds(row, environment)? {
                true => self.apply(rest, row, &mut tuples[1..]),
                false => Ok(()),
            },
            Stage::Repeat(times) => {
                let times = times.eval_in(row, environment)?.as_int().unwrap_or(0);
                (0..times).try_for_each(|_| self.apply(rest, row, &mut tuples[1..]))
            }
            Stage::Unnest(unnest) => {
                let collection = unnest.collection.eval_in(row, environment)?;
                let tuples = &mut tuples[1..];
                unnest.join(row.to_vec(), &collection, &mut |row| self.apply(rest, &row, tuples))
            }
            Stage::LookUp { rows, on, join_type, width } => {
                let (joined, tuples) = tuples.split_first_mut().expect("each stage has a tuple");
                let mut has_match = false;
                clear_row(joined);
                push_row(joined, row);
                for other in rows.iter() {
                    push_row(joined, other);
                    if on.as_ref().map_or(Ok(true), |on| on.holds(joined, environment))? {
                        has_match = true;
                        if join_type.has_right_columns() {
                            self.apply(rest, joined, tuples)?;
                        }
                    }
                    joined.truncate(row.len());
                }
                match (join_type, has_match) {
                    (JoinType::Left | JoinType::Full, false) => {
                        joined.resize(row.len() + width, Value::Null);
                        self.apply(rest, joined, tuples)
                    }
                    (JoinType::Semi, true) | (JoinType::Anti, false) => {
                        self.apply(rest, row, tuples)
                    }
                    _ => Ok(()),
                }
            }
        }
    }
}

#[inline]
fn needs_format(ty: SqlType) -> bool {
    !ty.is_integer() && !ty.is_text()
}

/// Formats the values of a sink's row for display.
#[inline]
pub fn format_row(row: &mut [Value], types: &[(String, SqlType)]) {
    for (value, (_, ty)) in row.iter_mut().zip(types) {
        if needs_format(*ty) {
            format_value(value, *ty);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use stormglass_sql_functions::dice::Dice;
    use stormglass_sql_functions::environment::Reading;
    use stormglass_sql_functions::expression::{AT_MOST, Operation};
    use stormglass_sql_functions::types::Arithmetic;

    use super::*;

    /// A clock that counts its readings, so that results show their number and order.
    #[derive(Default)]
    struct CountingClock(Cell<i64>);

    impl Environment for CountingClock {
        fn now(&self) -> i64 {
            self.0.replace(self.0.get() + 1)
        }
        fn random(&self) -> u64 {
            0
        }
    }

    fn expression(width: usize, dice: &mut Dice) -> Expression {
        let ty = SqlType::BigInt;
        match dice.below(7) {
            0 => Expression::literal(7_i64, ty),
            1 => Expression::call(Operation::Read(Reading::Now), Vec::new(), ty),
            2 => {
                let args = vec![expression(width, dice), expression(width, dice)];
                Expression::call(Operation::Arithmetic(Arithmetic::Divide), args, ty)
            }
            _ => Expression::column(dice.below(width as u64) as usize, ty),
        }
    }

    /// Returns a step and the width of its rows.
    fn step(width: usize, dice: &mut Dice) -> (Step, usize) {
        let pair = vec![expression(width, dice), expression(width, dice)];
        let windows = WindowAssigner {
            size: 4,
            step: 2,
            offset: 0,
            is_cumulative: false,
            in_group_by: false,
            zone: None,
        };
        match dice.below(5) {
            0 => (Step::Filter(Expression::predicate(AT_MOST, pair)), width),
            1 => (Step::Windows(width - 1, windows), width + 3),
            2 => (Step::Extend(pair), width + 2),
            _ => (Step::Project(pair), 2),
        }
    }

    fn one_by_one(steps: &[Step], row: &[Value], clock: &CountingClock) -> Option<Vec<Vec<Value>>> {
        let Some((first, rest)) = steps.split_first() else { return Some(vec![row.to_vec()]) };
        let eval = |exprs: &[Expression]| {
            exprs.iter().map(|expr| expr.eval_in(row, clock).ok()).collect::<Option<Vec<_>>>()
        };
        let rows = match first {
            Step::Project(exprs) => vec![eval(exprs)?],
            Step::Extend(exprs) => vec![[row, &eval(exprs)?].concat()],
            _ => Chain::new(row.len(), vec![first.clone()]).rows(row, clock).ok()?,
        };
        let results = rows.iter().map(|row| one_by_one(rest, row, clock));
        Some(results.collect::<Option<Vec<_>>>()?.concat())
    }

    #[test]
    fn fused_steps_have_the_rows_errors_and_readings_of_single_ones() {
        for seed in 0..2_000 {
            let (mut dice, mut width, mut steps) = (Dice::new(seed, &[]), 2, Vec::new());
            for _ in 0..dice.below(5) {
                let (next, after) = step(width, &mut dice);
                steps.push(next);
                width = after;
            }
            let mut chain = Chain::new(2, steps.clone());
            let [fused, single]: [CountingClock; 2] = Default::default();
            for row in [[9.into(), 2.into()], [Value::Null, 0.into()], [3.into(), Value::Null]] {
                let expected = one_by_one(&steps, &row, &single);
                assert_eq!(chain.rows(&row, &fused).ok(), expected, "{steps:?}");
            }
        }
    }
}
