//! The stateless steps that follow an operator or a spout. They borrow their input, and build each
//! result in a buffer of their own, so a row needs no allocation.

use std::sync::Arc;

use smol_str::SmolStr;
use stormglass_api::component::{Collector, Outcome};
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::{Value, push_row};
use stormglass_sql_functions::cast::format_value;
use stormglass_sql_functions::environment::{Environment, TaskEnvironment};
use stormglass_sql_functions::expression::{Expression, Node};
use stormglass_sql_functions::types::SqlType;

use super::{Step, drops_update_before};
use crate::bolt::{decode_kind, encode_kind};
use crate::join::JoinType;

/// The first value of a sink's tuples, by [`RowKind`].
static KIND_NAMES: [Value; 4] = [kind_name(0), kind_name(1), kind_name(2), kind_name(3)];

const fn kind_name(at: usize) -> Value {
    Value::Str(SmolStr::new_inline(RowKind::ALL[at].name()))
}

/// Steps that are prepared for execution.
#[derive(Clone, Debug)]
pub struct Chain {
    steps: Arc<[Step]>,
    pub(crate) drops_update_before: bool,
    /// A tuple for each step, and one for the end.
    buffers: Vec<Vec<Value>>,
}

impl Chain {
    /// Fuses each step that only copies values into the projection after it. Input rows have
    /// `width` columns.
    pub fn new(width: usize, steps: Vec<Step>) -> Chain {
        let (drops_update_before, mut fused) = (drops_update_before(&steps), Vec::new());
        for mut step in steps.into_iter().filter(|step| *step != Step::DropUpdateBefore) {
            while let Step::Project(exprs) = &mut step
                && let Some((kept, added)) = copied_columns(&fused, width)
            {
                let source = |node: &Node, ty| match node {
                    Node::Column(at) => {
                        Some(Expression::new(added[at.checked_sub(kept)?].node.clone(), ty))
                    }
                    _ => None,
                };
                exprs.iter_mut().for_each(|expr| *expr = expr.transform(&source));
                fused.pop();
            }
            fused.push(step);
        }
        let buffers = vec![Vec::new(); fused.len() + 1];
        Chain { steps: fused.into(), drops_update_before, buffers }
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
        let mut pass =
            ChainPass { change, environment: &task, emit: &mut |tuple| task.emit(tuple) };
        pass.apply(&self.steps, row, &mut self.buffers)
    }

    /// Like [`Chain::emit`], for a change that is a tuple already.
    #[inline]
    pub fn forward(&mut self, tuple: &[Value], out: &mut (impl Collector + ?Sized)) -> Outcome {
        if self.steps.is_empty() && !self.drops_update_before {
            out.emit(tuple);
            return Ok(());
        }
        self.emit(decode_kind(&tuple[0]), &tuple[1..], out)
    }
}

/// Returns the number of columns that the last step keeps and those that it adds, if it computes
/// nothing.
fn copied_columns(steps: &[Step], width: usize) -> Option<(usize, &[Expression])> {
    match steps {
        [.., Step::Project(exprs)]
            if exprs.iter().all(|expr| !matches!(expr.node, Node::Call(..))) =>
        {
            Some((0, exprs))
        }
        [Step::Extend(more)] if more.iter().all(|expr| expr.as_literal().is_some()) => {
            Some((width, more))
        }
        _ => None,
    }
}

pub fn apply_steps(
    steps: &[Step],
    row: &[Value],
    environment: &dyn Environment,
) -> Outcome<Vec<Vec<Value>>> {
    let (mut rows, mut buffers) = (Vec::new(), vec![Vec::new(); steps.len() + 1]);
    let emit = &mut |tuple: &[Value]| rows.push(tuple[1..].to_vec());
    ChainPass { change: RowKind::Insert, environment, emit }.apply(steps, row, &mut buffers)?;
    Ok(rows)
}

/// The way of one change through the steps.
struct ChainPass<'a> {
    change: RowKind,
    environment: &'a dyn Environment,
    emit: &'a mut dyn FnMut(&[Value]),
}

impl ChainPass<'_> {
    /// Makes `tuple` the change with this row.
    #[inline(always)]
    fn begin(&self, tuple: &mut Vec<Value>, row: &[Value]) {
        tuple.clear();
        encode_kind(self.change).push_to(tuple);
        push_row(tuple, row);
    }

    fn apply(&mut self, steps: &[Step], row: &[Value], buffers: &mut [Vec<Value>]) -> Outcome {
        let (tuple, buffers) = buffers.split_first_mut().expect("each step has a buffer");
        let (rest, environment) = (steps.get(1..).unwrap_or_default(), self.environment);
        match steps.first() {
            Some(Step::Filter(condition)) if !condition.holds_in(row, environment)? => Ok(()),
            Some(Step::Filter(_) | Step::DropUpdateBefore) => self.apply(rest, row, buffers),
            Some(Step::Project(exprs)) => {
                self.begin(tuple, &[]);
                for expr in exprs {
                    expr.eval_onto(row, environment, tuple)?;
                }
                self.apply_in_place(rest, tuple, buffers)
            }
            None | Some(Step::Extend(_) | Step::Enforce(_) | Step::Format(..)) => {
                self.begin(tuple, row);
                self.apply_in_place(steps, tuple, buffers)
            }
            Some(Step::Windows(time, windows)) => {
                let Some(time) = row[*time].as_int() else { return Ok(()) };
                for (start, end) in windows.assign(time) {
                    let last = windows.zone.map_or(end - 1, |zone| zone.to_instant(end - 1));
                    self.begin(tuple, row);
                    tuple.extend([start, end, last].into_iter().map(Value::Int));
                    self.apply_in_place(rest, tuple, buffers)?;
                }
                Ok(())
            }
            Some(Step::Repeat(times)) => {
                let times = times.eval_in(row, environment)?.as_int().unwrap_or(0);
                (0..times).try_for_each(|_| self.apply(rest, row, buffers))
            }
            Some(Step::Unnest(unnest)) => {
                let collection = unnest.collection.eval_in(row, environment)?;
                unnest.join(row.to_vec(), &collection, &mut |row| self.apply(rest, &row, buffers))
            }
            Some(Step::LookUp { rows, on, join_type, width }) => {
                let mut has_match = false;
                for other in rows.iter() {
                    self.begin(tuple, row);
                    push_row(tuple, other);
                    if on.as_ref().map_or(Ok(true), |on| on.holds_in(&tuple[1..], environment))? {
                        has_match = true;
                        if join_type.has_right_columns() {
                            self.apply_in_place(rest, tuple, buffers)?;
                        }
                    }
                }
                match (join_type, has_match) {
                    (JoinType::Left | JoinType::Full, false) => {
                        self.begin(tuple, row);
                        tuple.resize(tuple.len() + width, Value::Null);
                        self.apply_in_place(rest, tuple, buffers)
                    }
                    (JoinType::Semi, true) | (JoinType::Anti, false) => {
                        self.apply(rest, row, buffers)
                    }
                    _ => Ok(()),
                }
            }
        }
    }

    /// Applies the leading steps that can change a tuple in place, and then the others.
    fn apply_in_place(
        &mut self,
        steps: &[Step],
        tuple: &mut Vec<Value>,
        buffers: &mut [Vec<Value>],
    ) -> Outcome {
        for (at, step) in steps.iter().enumerate() {
            match step {
                Step::Extend(more) => {
                    for expr in more {
                        match expr.as_literal() {
                            Some(value) => value.push_to(tuple),
                            None => tuple.push(expr.eval_in(&tuple[1..], self.environment)?),
                        }
                    }
                }
                Step::Enforce(constraints) => {
                    if !constraints.enforce(&mut tuple[1..])? {
                        return Ok(());
                    }
                }
                Step::Format(types, encoder) => {
                    if let Some(encoder) = encoder {
                        encoder.0.write(self.change, &tuple[1..])?;
                    }
                    tuple.truncate(1 + types.len());
                    tuple[0] = KIND_NAMES[self.change as usize].clone();
                    format_row(&mut tuple[1..], types);
                }
                _ => return self.apply(&steps[at..], &tuple[1..], buffers),
            }
        }
        (self.emit)(tuple);
        Ok(())
    }
}

/// Formats the values of a sink's row for display.
#[inline]
pub fn format_row(row: &mut [Value], types: &[(String, SqlType)]) {
    for (value, (_, ty)) in row.iter_mut().zip(types) {
        if !ty.is_integer() && !ty.is_text() {
            format_value(value, *ty);
        }
    }
}
