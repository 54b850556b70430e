//! Applies a chain to many rows at once, column by column.

use std::mem::{forget, replace, take};

use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::{Value, prefetch};
use stormglass_sql_functions::cast::format_value;
use stormglass_sql_functions::environment::FixedEnvironment;
use stormglass_sql_functions::types::SqlType;

use super::{Chain, Stage};
use crate::bolt::encode_kind;

/// Number of rows in a pass over the columns. Their values stay in the fastest CPU cache.
pub(crate) const PASS_ROWS: usize = 32;

/// Consecutive tuples of one width.
pub(crate) struct TupleBlock {
    pub(crate) values: Vec<Value>,
    pub(crate) width: usize,
    has_heap_values: bool,
}

impl TupleBlock {
    /// Only the values in `heap_columns` may own memory.
    pub(crate) fn new(
        values: Vec<Value>,
        width: usize,
        mut heap_columns: impl Iterator<Item = usize>,
    ) -> Self {
        let has_heap_values =
            heap_columns.any(|at| values.chunks_exact(width).any(|tuple| tuple[at].owns_memory()));
        TupleBlock { values, width, has_heap_values }
    }

    /// Returns a tuple, and prefetches one that comes a few later.
    #[inline(always)]
    pub(crate) fn get(&self, at: usize) -> Option<&[Value]> {
        let tuple = self.values.get(at * self.width..)?.get(..self.width)?;
        for bytes in [768, 832, 896] {
            prefetch(tuple.as_ptr().wrapping_byte_add(bytes));
        }
        Some(tuple)
    }
}

/// Skips the destructors of inline values, which have left the CPU cache by now.
impl Drop for TupleBlock {
    fn drop(&mut self) {
        if !self.has_heap_values {
            take(&mut self.values).into_iter().for_each(forget);
        }
    }
}

/// Replaces a null by a copy of a value.
#[inline(always)]
fn fill(null: &mut Value, value: &Value) {
    match value {
        Value::Int(number) => forget(replace(null, Value::Int(*number))),
        Value::Null => {}
        _ => null.clone_from(value),
    }
}

impl Chain {
    /// Whether the steps only arrange columns, literals and windows, and so have no memo.
    pub(crate) fn only_copies(&self) -> bool {
        matches!(&self.stages[..], [Stage::Calc(calc)] if !calc.writes.computes)
    }

    /// Returns the tuples that [`Chain::forward`] would emit. Returns `None` unless all changes
    /// are inserts with exactly one result, which depends only on the row.
    pub(crate) fn apply_all(&mut self, input: &TupleBlock) -> Option<TupleBlock> {
        let ([Stage::Calc(calc)], [own]) = (&self.stages[..], &mut self.tuples[..]) else {
            return None;
        };
        let (writes, format, width) = (&calc.writes, calc.format.as_ref(), 1 + calc.outputs.len());
        let is_pure = writes.computed.iter().all(|(_, expr)| expr.source().is_pure());
        if !is_pure || writes.len != width || input.width != 1 + self.width {
            return None;
        }
        let (last_tuples, memos) = own.split_at_mut(RowKind::ALL.len() * width);
        let kind = &last_tuples[RowKind::Insert as usize * width];
        let insert = encode_kind(RowKind::Insert).as_int();
        let encoder = format.and_then(|format| format.encoder.as_ref());
        let formatted = format.map_or(&[][..], |format| &format.formatted);
        let mut values = Vec::with_capacity(input.values.len() / input.width * width);
        for sources in input.values.chunks(PASS_ROWS * input.width) {
            let (start, sources) = (values.len(), sources.chunks_exact(input.width));
            values.resize_with(start + sources.len() * width, || Value::Null);
            let tuples = &mut values[start..];
            for (tuple, source) in tuples.chunks_exact_mut(width).zip(sources.clone()) {
                let window =
                    calc.only_window(&source[1..]).filter(|_| source[0].as_int() == insert)?;
                fill(&mut tuple[0], kind);
                for &(to, from) in &writes.bounds {
                    tuple[to].set(Value::Int(window[from]));
                }
            }
            for &(to, from) in &writes.columns {
                for (tuple, source) in tuples.chunks_exact_mut(width).zip(sources.clone()) {
                    fill(&mut tuple[to], &source[1 + from]);
                }
            }
            for (to, literal) in &writes.literals {
                tuples.chunks_exact_mut(width).for_each(|tuple| fill(&mut tuple[*to], literal));
            }
            let mut memos = &mut *memos;
            for (to, expr) in &writes.computed {
                let memo = memos.split_off_mut(..expr.memo_len())?;
                for (tuple, source) in tuples.chunks_exact_mut(width).zip(sources.clone()) {
                    expr.eval_into(&source[1..], &FixedEnvironment, memo, &mut tuple[*to]).ok()?;
                }
            }
            if let Some(constraints) = &calc.constraints {
                for tuple in tuples.chunks_exact_mut(width) {
                    constraints.enforce(&mut tuple[1..]).ok().filter(|is_kept| *is_kept)?;
                }
            }
            if let Some(encoder) = encoder {
                for tuple in tuples.chunks_exact(width) {
                    encoder.0.write(RowKind::Insert, &tuple[1..]).ok()?;
                }
            }
            for &(at, ty) in formatted {
                for value in tuples.chunks_exact_mut(width).map(|tuple| &mut tuple[1 + at]) {
                    match (value.as_int(), ty) {
                        (Some(time), SqlType::Timestamp(digits)) => {
                            self.times.format(time, digits, value)
                        }
                        _ => format_value(value, ty),
                    }
                }
            }
        }
        let may_own_memory = |column: &usize| {
            input.has_heap_values
                || calc.constraints.is_some()
                || writes.literals.iter().any(|(to, _)| to == column)
                || writes.computed.iter().any(|(to, _)| to == column)
                || formatted.iter().any(|(at, _)| 1 + at == *column)
        };
        Some(TupleBlock::new(values, width, (0..width).filter(may_own_memory)))
    }
}
