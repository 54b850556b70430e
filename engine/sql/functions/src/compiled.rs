//! Expressions as closures over machine words, for which all types are resolved in advance.
//!
//! Integers, times, booleans, decimals of up to 64 bits and the bits of floats are words. A closure
//! gives up on a null, a NaN, an overflow or an error, and the interpreter of [`Expression`] then
//! evaluates the row.
//!
//! Short texts mostly come from a small set, so an expression of one such column has a memo.

use std::cell::Cell;
use std::fmt;
use std::sync::Arc;

use stormglass_api::component::Outcome;
use stormglass_api::value::{Value, fingerprint};

use crate::cast;
use crate::datetime::{DAY, MAX_TIME_MS};
use crate::environment::Environment;
use crate::expression::{Expression, Node, Operation, result_for};
use crate::types::{Arithmetic, SqlType};

/// Number of pairs of a text and its result in a memo.
const MEMO_ENTRIES: usize = 64;

#[derive(Clone)]
pub struct CompiledExpression {
    source: Expression,
    code: Option<Code>,
    /// The text column that determines the result, if there is no code.
    memo_column: Option<usize>,
}

impl fmt::Debug for CompiledExpression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.source.fmt(f)
    }
}

impl PartialEq for CompiledExpression {
    fn eq(&self, other: &Self) -> bool {
        self.source == other.source
    }
}

impl CompiledExpression {
    pub fn new(source: Expression) -> Self {
        let code = compile(&source).or_else(|| compile_float(&source));
        let memo_column = only_text_column(&source).filter(|_| code.is_none());
        CompiledExpression { source, code, memo_column }
    }

    pub fn source(&self) -> &Expression {
        &self.source
    }

    /// Returns the number of values in the memo, which are null at first.
    #[inline]
    pub fn memo_len(&self) -> usize {
        self.memo_column.map_or(0, |_| 2 * MEMO_ENTRIES)
    }

    /// Returns the result as a word, unless the row needs the interpreter.
    #[inline]
    pub fn word(&self, row: &[Value]) -> Option<i64> {
        self.code.as_ref()?.run(row)
    }

    /// As [`Expression::holds_in`].
    #[inline]
    pub fn holds(&self, row: &[Value], environment: &dyn Environment) -> Outcome<bool> {
        match self.word(row) {
            Some(word) => Ok(word != 0),
            None => self.source.holds_in(row, environment),
        }
    }

    /// As [`Expression::eval_in`], but overwrites `result`.
    #[inline]
    pub fn eval_into(
        &self,
        row: &[Value],
        environment: &dyn Environment,
        memo: &mut [Value],
        result: &mut Value,
    ) -> Outcome {
        match self.word(row) {
            Some(word) if is_boolean(&self.source) => result.set(Value::Bool(word != 0)),
            Some(word) if self.source.ty.is_float() => result.set(Value::Float(from_word(word))),
            Some(word) => result.set(Value::Int(word)),
            None if let Some(at) = self.memo_column
                && matches!(&row[at], Value::Str(text) if !text.is_heap_allocated()) =>
            {
                let entry = (fingerprint(&row[at..=at]) >> 32) as usize % MEMO_ENTRIES;
                let [text, known] = &mut memo.as_chunks_mut::<2>().0[entry];
                if *text != row[at] {
                    known.set(self.source.eval_in(row, environment)?);
                    text.clone_from(&row[at]);
                }
                result.clone_from(known);
            }
            None => result.set(self.source.eval_in(row, environment)?),
        }
        Ok(())
    }
}

/// Returns the text column, if the result depends on nothing else. A user's function may.
fn only_text_column(expression: &Expression) -> Option<usize> {
    let column = Cell::new(None);
    let reads_more = expression.any_part(&|part| match part.node {
        Node::Column(at) => {
            !part.ty.is_text() || column.replace(Some(at)).is_some_and(|other| other != at)
        }
        Node::Call(Operation::Read(_) | Operation::StandIn(_), _) => true,
        _ => false,
    });
    column.get().filter(|_| !reads_more)
}

type Closure = dyn Fn(&[Value]) -> Option<i64> + Send + Sync;

#[derive(Clone)]
enum Code {
    Column(usize),
    Constant(i64),
    Call(Arc<Closure>),
}

impl Code {
    #[inline]
    fn run(&self, row: &[Value]) -> Option<i64> {
        match self {
            Code::Column(at) => as_word(&row[*at]),
            Code::Constant(word) => Some(*word),
            Code::Call(closure) => closure(row),
        }
    }

    #[inline]
    fn run_float(&self, row: &[Value]) -> Option<f64> {
        self.run(row).map(from_word)
    }
}

fn call(closure: impl Fn(&[Value]) -> Option<i64> + Send + Sync + 'static) -> Option<Code> {
    Some(Code::Call(Arc::new(closure)))
}

#[inline]
fn as_word(value: &Value) -> Option<i64> {
    match value {
        Value::Int(number) => Some(*number),
        Value::Bool(truth) => Some(i64::from(*truth)),
        _ => None,
    }
}

#[inline]
fn is_boolean(expression: &Expression) -> bool {
    matches!(expression.ty, SqlType::Boolean)
}

/// Compiles an expression whose result is no float.
fn compile(expression: &Expression) -> Option<Code> {
    let ty = expression.ty;
    let is_word = ty.precision_scale().is_some()
        || ty.is_timestamp()
        || matches!(ty, SqlType::Boolean | SqlType::Date | SqlType::Time(_) | SqlType::Interval);
    let (operation, args) = match &expression.node {
        _ if !is_word => return None,
        Node::Outer(_) => return None,
        Node::Column(at) => return Some(Code::Column(*at)),
        Node::Literal(value) => return as_word(value).map(Code::Constant),
        Node::Call(operation, args) => (operation, &args[..]),
    };
    let compile_all = || args.iter().map(compile).collect::<Option<Vec<Code>>>();
    match (operation, args) {
        (Operation::And | Operation::Or, _) => {
            let (parts, decisive) = (compile_all()?, i64::from(*operation == Operation::Or));
            call(move |row| {
                for part in &parts {
                    if part.run(row)? == decisive {
                        return Some(decisive);
                    }
                }
                Some(decisive ^ 1)
            })
        }
        (Operation::Not | Operation::Is(false), [arg]) => {
            let arg = compile(arg)?;
            call(move |row| Some(arg.run(row)? ^ 1))
        }
        (Operation::Is(true) | Operation::Coalesce, [first, ..]) => compile(first),
        (Operation::IsNull, [arg]) => {
            let at = arg.as_column()?;
            call(move |row| Some(matches!(row[at], Value::Null).into()))
        }
        (&Operation::Compare(results), [a, b]) if a.ty.is_float() => {
            let (a, b) = (compile_float(a)?, compile_float(b)?);
            call(move |row| {
                let order = a.run_float(row)?.partial_cmp(&b.run_float(row)?)?;
                Some(result_for(&results, order).into())
            })
        }
        (&Operation::Compare(results), [a, b]) if a.ty.is_text() && b.as_column().is_some() => {
            let (a, b) = (a.as_column()?, b.as_column()?);
            call(move |row| {
                Some(result_for(&results, row[a].as_str()?.cmp(row[b].as_str()?)).into())
            })
        }
        (&Operation::Compare(results), [a, b]) if a.ty.is_text() => {
            let (at, text) = (a.as_column()?, b.as_literal()?.as_str()?.to_owned());
            call(move |row| Some(result_for(&results, row[at].as_str()?.cmp(text.as_str())).into()))
        }
        (&Operation::Compare(results), [a, b]) => {
            let (a, b) = (compile(a)?, compile(b)?);
            call(move |row| Some(result_for(&results, a.run(row)?.cmp(&b.run(row)?)).into()))
        }
        (Operation::Case, _) => compile_case(args, compile),
        (Operation::Cast { .. }, [arg]) => {
            let (factor, max) = (factor(arg.ty, ty)?, max_magnitude(ty));
            let arg = compile(arg)?;
            call(move |row| fit(arg.run(row)?.checked_mul(factor)?, ty, max))
        }
        (Operation::Arithmetic(op), [a, b]) => compile_arithmetic(*op, a, b, ty),
        _ => None,
    }
}

fn compile_case(
    args: &[Expression],
    compile_result: fn(&Expression) -> Option<Code>,
) -> Option<Code> {
    let mut branches = Vec::new();
    for [condition, result] in args.as_chunks().0 {
        branches.push((compile(condition)?, compile_result(result)?));
    }
    let otherwise = compile_result(args.last()?)?;
    call(move |row| {
        for (condition, result) in &branches {
            if condition.run(row)? != 0 {
                return result.run(row);
            }
        }
        otherwise.run(row)
    })
}

/// Compiles an expression whose result is a float.
fn compile_float(expression: &Expression) -> Option<Code> {
    let ty = expression.ty;
    let (operation, args) = match &expression.node {
        _ if !ty.is_float() => return None,
        Node::Outer(_) => return None,
        &Node::Column(at) => return call(move |row| to_word(row[at].as_float()?)),
        Node::Literal(value) => return to_word(value.as_float()?).map(Code::Constant),
        Node::Call(operation, args) => (operation, &args[..]),
    };
    match (operation, args) {
        (Operation::Coalesce, [first, ..]) => compile_float(first),
        (Operation::Case, _) => compile_case(args, compile_float),
        (Operation::Cast { .. }, [arg]) if arg.ty != ty => compile_as_float(arg, ty),
        (&Operation::Arithmetic(op), [a, b]) => {
            let (a, b) = (compile_as_float(a, ty)?, compile_as_float(b, ty)?);
            call(move |row| {
                let (a, b) = (a.run_float(row)?, b.run_float(row)?);
                let result = match op {
                    Arithmetic::Plus => a + b,
                    Arithmetic::Minus => a - b,
                    Arithmetic::Times => a * b,
                    Arithmetic::Divide => a / b,
                    Arithmetic::Remainder => a % b,
                };
                to_word(narrow(result, ty))
            })
        }
        _ => None,
    }
}

/// Compiles a number, and its conversion to the float type `to`.
fn compile_as_float(number: &Expression, to: SqlType) -> Option<Code> {
    let from = number.ty;
    if from.is_float() {
        let code = compile_float(number)?;
        return match to {
            SqlType::Double => Some(code),
            _ => call(move |row| to_word(narrow(code.run_float(row)?, to))),
        };
    }
    let convert = move |word| to_word(narrow(cast::to_float(&Value::Int(word), from), to));
    match compile(number).filter(|_| from.is_number())? {
        Code::Constant(word) => convert(word).map(Code::Constant),
        code => call(move |row| convert(code.run(row)?)),
    }
}

#[inline]
fn narrow(number: f64, ty: SqlType) -> f64 {
    if matches!(ty, SqlType::Float) { f64::from(number as f32) } else { number }
}

#[inline]
fn to_word(number: f64) -> Option<i64> {
    (!number.is_nan()).then_some(number.to_bits() as i64)
}

#[inline]
fn from_word(word: i64) -> f64 {
    f64::from_bits(word as u64)
}

fn compile_arithmetic(op: Arithmetic, a: &Expression, b: &Expression, ty: SqlType) -> Option<Code> {
    let [a_factor, b_factor] = match (op, ty) {
        (Arithmetic::Plus | Arithmetic::Minus, SqlType::Decimal(..)) => {
            [factor(a.ty, ty)?, factor(b.ty, ty)?]
        }
        (Arithmetic::Times, SqlType::Decimal(_, to)) if scale(a.ty)? + scale(b.ty)? != to => {
            return None;
        }
        (Arithmetic::Divide | Arithmetic::Remainder, _) if !ty.is_integer() => return None,
        _ => [1, 1],
    };
    let (a, b, max) = (compile(a)?, compile(b)?, max_magnitude(ty));
    match op {
        Arithmetic::Plus | Arithmetic::Minus => {
            let b_factor = if op == Arithmetic::Minus { -b_factor } else { b_factor };
            call(move |row| {
                let a = a.run(row)?.checked_mul(a_factor)?;
                fit(a.checked_add(b.run(row)?.checked_mul(b_factor)?)?, ty, max)
            })
        }
        Arithmetic::Times => call(move |row| fit(a.run(row)?.checked_mul(b.run(row)?)?, ty, max)),
        Arithmetic::Divide => call(move |row| fit(a.run(row)?.checked_div(b.run(row)?)?, ty, max)),
        Arithmetic::Remainder => {
            call(move |row| fit(a.run(row)?.checked_rem(b.run(row)?)?, ty, max))
        }
    }
}

fn scale(ty: SqlType) -> Option<u8> {
    ty.precision_scale().map(|(_, scale)| scale)
}

/// Returns the factor between the units of two exact types, unless the conversion rounds.
fn factor(from: SqlType, to: SqlType) -> Option<i64> {
    10_i64.checked_pow(scale(to)?.checked_sub(scale(from)?)?.into())
}

/// Returns the maximum absolute result of a type. Integers have none, because they wrap around.
fn max_magnitude(ty: SqlType) -> u64 {
    match ty {
        SqlType::Decimal(digits, _) => 10_u64.saturating_pow(digits.into()) - 1,
        SqlType::Date => (MAX_TIME_MS / DAY) as u64,
        _ if ty.is_integer() => u64::MAX,
        _ => MAX_TIME_MS as u64,
    }
}

#[inline]
fn fit(word: i64, ty: SqlType, max: u64) -> Option<i64> {
    (word.unsigned_abs() <= max).then(|| ty.wrap(word))
}
