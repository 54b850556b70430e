//! The stateless steps that follow an operator or a spout, compiled to stages.
//!
//! Consecutive steps that select, append or compute columns become one stage, as in Flink's `Calc`.
//! A stage keeps one output tuple per row kind, and overwrites only the values that depend on the
//! row, so a row needs no allocation and no destructor.

use std::sync::Arc;

use smol_str::SmolStr;
use stormglass_api::component::{Collector, ComponentError, Outcome};
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::{Value, clear_row, push_row};
use stormglass_sql_functions::cast::format_value;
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

/// Steps that are prepared for execution.
#[derive(Clone, Debug)]
pub struct Chain {
    /// The last one is a [`Calc`].
    stages: Arc<[Stage]>,
    /// Number of input columns.
    width: usize,
    pub(crate) drops_update_before: bool,
    /// Whether each change is emitted as it is.
    is_identity: bool,
    /// The last results of each stage. See [`Calc::prepare`].
    tuples: Vec<Vec<Value>>,
    times: TimestampFormatter,
}

#[derive(Debug)]
enum Stage {
    Calc(Calc),
    Filter(Expression),
    Repeat(Expression),
    Unnest(Box<Unnest>),
    LookUp { rows: Arc<[Vec<Value>]>, on: Option<Expression>, join_type: JoinType, width: usize },
}

/// Builds an output tuple from a row. It applies `windows`, `outputs`, `constraints` and `format`
/// in this order; `writes` is derived from them.
#[derive(Debug, Default)]
struct Calc {
    /// The time column and its windows, if each window gets a tuple.
    windows: Option<(usize, WindowAssigner)>,
    outputs: Vec<Output>,
    constraints: Option<Arc<SinkConstraints>>,
    format: Option<SinkFormat>,
    writes: Writes,
}

/// The outputs of a [`Calc`], grouped by kind, each with its position in the tuple. One loop per
/// kind avoids a jump table, which the processor predicts badly.
#[derive(Debug, Default)]
struct Writes {
    columns: Vec<(usize, usize)>,
    bounds: Vec<(usize, usize)>,
    literals: Vec<(usize, Value)>,
    computed: Vec<(usize, Arc<Expression>)>,
    /// Whether a tuple needs [`Calc::compute`].
    computes: bool,
    /// Number of values in an emitted tuple.
    len: usize,
}

/// The source of one output column.
#[derive(Clone, Debug)]
enum Output {
    Column(usize),
    Literal(Value),
    Computed(Arc<Expression>),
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
            _ => Output::Computed(Arc::new(expr)),
        }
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

    /// Whether no constraint or format follows the outputs, so that more steps can still be merged
    /// in.
    fn ends_with_outputs(&self) -> bool {
        self.constraints.is_none() && self.format.is_none()
    }

    /// Merges a following projection into this stage, and returns the combined outputs. Expressions
    /// can fail or draw random numbers, so this is `None` unless each would still be evaluated
    /// once, in the same order.
    fn fused(&self, exprs: &[Expression]) -> Option<Vec<Output>> {
        let is_computed = |at: &usize| matches!(self.outputs[*at], Output::Computed(_));
        // `pending` yields the computed outputs that the projection has not used yet.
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

    /// Fills in `writes`. Returns a tuple for each kind of change.
    fn prepare(&mut self) -> Vec<Value> {
        let (writes, format) = (&mut self.writes, self.format.as_ref());
        let mut tuple = vec![Value::Null; 1 + self.outputs.len()];
        for (to, output) in (1..).zip(&self.outputs) {
            match output {
                Output::Column(from) => writes.columns.push((to, *from)),
                Output::Window(from) => writes.bounds.push((to, *from)),
                Output::Computed(expr) => writes.computed.push((to, Arc::clone(expr))),
                Output::Literal(value) => {
                    tuple[to] = value.clone();
                    writes.literals.push((to, value.clone()));
                }
            }
        }
        writes.len = format.map_or(tuple.len(), |format| 1 + format.width);
        writes.computes = !writes.computed.is_empty()
            || self.constraints.is_some()
            || format
                .is_some_and(|format| format.encoder.is_some() || !format.formatted.is_empty());
        let mut tuples = Vec::new();
        for change in RowKind::ALL.iter().copied() {
            tuple[0] = match format {
                Some(_) => Value::Str(SmolStr::new_inline(change.name())),
                None => encode_kind(change),
            };
            tuples.extend_from_slice(&tuple);
        }
        tuples
    }

    /// Returns the tuple for a change in a window, unless a constraint drops it.
    #[inline(always)]
    fn build<'a>(
        &self,
        pass: &mut ChainPass<'_>,
        row: &[Value],
        window: &[i64],
        tuples: &'a mut [Value],
    ) -> Outcome<Option<&'a [Value]>> {
        let len = 1 + self.outputs.len();
        let tuple = &mut tuples[pass.change as usize * len..][..len];
        for &(to, from) in &self.writes.columns {
            tuple[to].clone_from(&row[from]);
        }
        for &(to, from) in &self.writes.bounds {
            match &mut tuple[to] {
                Value::Int(bound) => *bound = window[from],
                other => other.set(Value::Int(window[from])),
            }
        }
        let is_kept = !self.writes.computes || self.compute(pass, row, tuple)?;
        Ok(is_kept.then_some(&tuple[..self.writes.len]))
    }

    /// Applies expressions, constraints and the format. Returns whether the tuple is kept.
    #[inline(never)]
    fn compute(
        &self,
        pass: &mut ChainPass<'_>,
        row: &[Value],
        tuple: &mut [Value],
    ) -> Outcome<bool> {
        for (to, expr) in &self.writes.computed {
            tuple[*to].set(expr.eval_in(row, pass.environment)?);
        }
        // Write the literals again, because constraints and formats change values in place.
        for (to, literal) in &self.writes.literals {
            tuple[*to].clone_from(literal);
        }
        let values = &mut tuple[1..];
        if let Some(constraints) = &self.constraints
            && !constraints.enforce(values)?
        {
            return Ok(false);
        }
        let Some(SinkFormat { encoder, formatted, .. }) = &self.format else { return Ok(true) };
        if let Some(encoder) = encoder {
            encoder.0.write(pass.change, values)?;
        }
        for &(column, ty) in formatted {
            match (values[column].as_int(), ty) {
                (Some(time), SqlType::Timestamp(digits)) => {
                    pass.times.format(time, digits, &mut values[column])
                }
                _ => format_value(&mut values[column], ty),
            }
        }
        Ok(true)
    }

    /// Returns the window for [`Calc::build`], if a row is known to need exactly one call.
    #[inline(always)]
    fn only_window(&self, row: &[Value]) -> Option<[i64; 3]> {
        let Some((time, windows)) = &self.windows else { return Some([0; 3]) };
        let (start, end) = windows.tumbling_in_utc(row[*time].as_int()?)?;
        Some([start, end, end - 1])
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
                    let existing = (0..self.width).map(|at| Expression::column(at, SqlType::Null));
                    self.project(existing.chain([expr]).collect());
                }
                return;
            }
            Step::Windows(time, windows) => {
                // Windows can join the previous stage only if that stage just copies values,
                // including the time column.
                let only_copies = |calc: &Calc| {
                    calc.windows.is_none()
                        && calc.ends_with_outputs()
                        && calc.outputs.iter().all(|output| output.as_leaf().is_some())
                        && matches!(calc.outputs[time], Output::Column(_))
                };
                let mut calc = self.take_calc(&only_copies);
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
            Step::Filter(condition) => Stage::Filter(condition),
            Step::Repeat(times) => Stage::Repeat(times),
            Step::Unnest(unnest) => {
                self.width += unnest.width;
                Stage::Unnest(unnest)
            }
            Step::LookUp { rows, on, join_type, width } => {
                self.width += if join_type.has_right_columns() { width } else { 0 };
                Stage::LookUp { rows, on, join_type, width }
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
        let tuples = Vec::from_iter(builder.stages.iter_mut().map(|stage| match stage {
            Stage::Calc(calc) => calc.prepare(),
            _ => Vec::new(),
        }));
        Chain {
            stages: builder.stages.into(),
            width,
            drops_update_before,
            is_identity,
            tuples,
            times: TimestampFormatter::default(),
        }
    }

    /// Applies the steps to a change, and emits each result as a tuple: its kind, then its row.
    ///
    /// # Errors
    /// If a step fails, or the row has more columns than the steps were compiled for.
    #[inline(always)]
    pub fn emit(
        &mut self,
        change: RowKind,
        row: &[Value],
        out: &mut (impl Collector + ?Sized),
    ) -> Outcome {
        if change == RowKind::UpdateBefore && self.drops_update_before {
            return Ok(());
        }
        self.check_width(row)?;
        let task = TaskEnvironment::new(out);
        let mut pass = ChainPass { change, times: &mut self.times, environment: &task };
        // Most chains have one stage with one result.
        if let ([Stage::Calc(calc)], [tuples]) = (&self.stages[..], &mut self.tuples[..])
            && let Some(window) = calc.only_window(row)
        {
            if let Some(tuple) = calc.build(&mut pass, row, &window, tuples)? {
                out.emit(tuple);
            }
            return Ok(());
        }
        pass.apply(&self.stages, row, &mut self.tuples, &mut |tuple| task.emit(tuple))
    }

    #[inline(always)]
    fn check_width(&self, row: &[Value]) -> Outcome {
        if row.len() > self.width { Err(too_wide(row, self.width)) } else { Ok(()) }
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

    /// Returns the rows that the steps produce from an inserted row.
    pub fn rows(
        &mut self,
        row: &[Value],
        environment: &dyn Environment,
    ) -> Outcome<Vec<Vec<Value>>> {
        self.check_width(row)?;
        let mut rows = Vec::new();
        let emit = &mut |tuple: &[Value]| rows.push(tuple[1..].to_vec());
        let mut pass = ChainPass { change: RowKind::Insert, times: &mut self.times, environment };
        pass.apply(&self.stages, row, &mut self.tuples, emit)?;
        Ok(rows)
    }
}

#[cold]
fn too_wide(row: &[Value], width: usize) -> ComponentError {
    ComponentError(format!(
        "the row {row:?} has {} columns, but the steps after its operator take {width}: \
         if it was saved by another query, start without that state",
        row.len()
    ))
}

/// The context of one change while the stages process it.
struct ChainPass<'a> {
    change: RowKind,
    times: &'a mut TimestampFormatter,
    environment: &'a dyn Environment,
}

impl ChainPass<'_> {
    /// Passes each result of the first stage to the others, and those of the last to `emit`.
    fn apply(
        &mut self,
        stages: &[Stage],
        row: &[Value],
        tuples: &mut [Vec<Value>],
        emit: &mut dyn FnMut(&[Value]),
    ) -> Outcome {
        let (rest, environment) = (&stages[1..], self.environment);
        let (stage_tuples, tuples) = tuples.split_first_mut().expect("each stage has tuples");
        match &stages[0] {
            Stage::Calc(calc) => {
                let mut calculate = |window: &[i64]| -> Outcome {
                    match calc.build(self, row, window, stage_tuples)? {
                        Some(tuple) if rest.is_empty() => emit(tuple),
                        Some(tuple) => self.apply(rest, &tuple[1..], tuples, emit)?,
                        None => {}
                    }
                    Ok(())
                };
                let Some((time, windows)) = &calc.windows else { return calculate(&[]) };
                let Some(time) = row[*time].as_int() else { return Ok(()) };
                windows.assign(time).try_for_each(|(start, end)| {
                    environment.count_row();
                    let last = windows.zone.map_or(end - 1, |zone| zone.to_instant(end - 1));
                    calculate(&[start, end, last])
                })
            }
            Stage::Filter(condition) => match condition.holds_in(row, environment)? {
                true => self.apply(rest, row, tuples, emit),
                false => Ok(()),
            },
            Stage::Repeat(times) => {
                let times = times.eval_in(row, environment)?.as_int().unwrap_or(0);
                (0..times).try_for_each(|_| self.apply(rest, row, tuples, emit))
            }
            Stage::Unnest(unnest) => {
                let collection = unnest.collection.eval_in(row, environment)?;
                unnest.join(row.to_vec(), &collection, &mut |row| {
                    environment.count_row();
                    self.apply(rest, &row, tuples, emit)
                })
            }
            Stage::LookUp { rows, on, join_type, width } => {
                let (joined, mut has_match) = (stage_tuples, false);
                clear_row(joined);
                push_row(joined, row);
                for other in rows.iter() {
                    push_row(joined, other);
                    if on.as_ref().map_or(Ok(true), |on| on.holds_in(joined, environment))? {
                        has_match = true;
                        if join_type.has_right_columns() {
                            self.apply(rest, joined, tuples, emit)?;
                        }
                    }
                    joined.truncate(row.len());
                }
                match (join_type, has_match) {
                    (JoinType::Left | JoinType::Full, false) => {
                        joined.resize(row.len() + width, Value::Null);
                        self.apply(rest, joined, tuples, emit)
                    }
                    (JoinType::Semi, true) | (JoinType::Anti, false) => {
                        self.apply(rest, row, tuples, emit)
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
    fn a_row_with_too_many_columns_is_an_error() {
        let rows = Chain::new(1, Vec::new()).rows(&[1.into(), 2.into()], &CountingClock::default());
        assert!(rows.unwrap_err().0.contains("[1, 2] has 2 columns"));
    }

    #[test]
    fn a_literal_is_formatted_once_for_each_row() {
        let ty = SqlType::Decimal(5, 2);
        let project = Step::Project(vec![Expression::literal(150_i64, ty)]);
        let mut chain = Chain::new(0, vec![project, Step::Format(vec![("a".into(), ty)], None)]);
        for _ in 0..2 {
            assert_eq!(
                chain.rows(&[], &CountingClock::default()).unwrap(),
                [[Value::from("1.50")]]
            );
        }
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
