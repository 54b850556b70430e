//! Evaluates `UNNEST` and table functions.
//!
//! Part of the reference evaluator. A `Grid` is a table of `Line`s: expected rows that are either
//! *certain* or optional, and whose cells are *open* if they allow several values.

use stormglass_api::component::ComponentError;
use stormglass_api::value::Value;
use stormglass_sql_functions::column::Column;
use stormglass_sql_functions::expression::{Expression, Node, Operation, UserCall};
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_plan::binder::Scope;
use stormglass_sql_syntax::{Ident, JoinClause, TableRef, TableRefKind};

use super::context::{Context, Evaluated, unsupported};
use super::formula::eval_all;
use super::from::aliased;
use super::grid::Grid;
use super::joins::Join;
use crate::cell::{Cell, Possible};
use crate::line::Line;

fn element_columns(collection: SqlType, source: &TableRef) -> Vec<Column> {
    match collection {
        SqlType::Array(SqlType::Row(row)) => {
            row.fields.iter().map(|(name, ty)| Column::new(name, *ty)).collect()
        }
        SqlType::Array(element) => {
            vec![Column::new(source.alias.as_ref().map_or("EXPR$0", |alias| &alias.name), *element)]
        }
        SqlType::Map((key, value)) => vec![Column::new("KEY", *key), Column::new("VALUE", *value)],
        _ => vec![Column::new("", SqlType::Null); source.columns.len()],
    }
}

fn exact_elements(collection: &Value, ty: SqlType) -> Vec<Line> {
    let line = |element: &Value| match ty {
        SqlType::Array(SqlType::Row(row)) if *element == Value::Null => {
            Line::exact(&vec![Value::Null; row.fields.len()])
        }
        SqlType::Array(SqlType::Row(_)) | SqlType::Map(_) => Line::exact(element.items()),
        _ => Line::exact(std::slice::from_ref(element)),
    };
    collection.items().iter().map(line).collect()
}

/// Returns a line for each position of a collection, if its length is bounded.
fn elements(collection: &Cell, ty: SqlType, width: usize) -> Option<Vec<Line>> {
    let Some(open) = collection.as_open() else {
        return Some(exact_elements(collection.exact()?, ty));
    };
    let mut lists = match &open.values {
        Possible::OneOf(values) => values.iter().map(|value| exact_elements(value, ty)).collect(),
        Possible::Permutation(value) => vec![exact_elements(value, ty)],
        Possible::Collection(length) => {
            let element = Line::new(vec![Cell::any(&open.origin); width]);
            return Some(vec![element.with_uncertainty(&open.origin); *length]);
        }
        _ => return None,
    };
    if open.is_nullable {
        lists.push(Vec::new());
    }
    Some(Line::of_any_list(&lists, &open.origin))
}

/// Returns the arguments if the expression is a call of `function`.
fn arguments<'e>(expression: &'e Expression, function: &str) -> Option<&'e [Expression]> {
    let Node::Call(Operation::Function(called), args) = &expression.node else { return None };
    (called.name() == function).then_some(args)
}

/// Returns the expressions of each element if the script lists them, as in `ARRAY[a, b]`.
/// Evaluating them one by one keeps the number of rows exact even if their values are open.
fn written_elements(collection: &Expression, names: &[Ident]) -> Option<Vec<Vec<Expression>>> {
    if let (Node::Call(Operation::Stub(call), args), SqlType::Null) =
        (&collection.node, collection.ty)
    {
        // The stub of a table function has one row.
        let column = |name: &Ident| {
            let call =
                UserCall { name: format!("{}.{}", call.name, name.name), ..(**call).clone() };
            Expression::call(Operation::Stub(Box::new(call)), args.clone(), SqlType::Null)
        };
        return Some(vec![names.iter().map(column).collect()]);
    }
    if let Some([keys, values]) = arguments(collection, "MAP_FROM_ARRAYS") {
        let (ty, keys, values) =
            (keys.ty.item_type(0), keys.as_literal()?.items(), arguments(values, "ARRAY")?);
        let is_plain =
            keys.len() == values.len() && (0..keys.len()).all(|at| !keys[..at].contains(&keys[at]));
        let entry = |at: usize| vec![Expression::literal(keys[at].clone(), ty), values[at].clone()];
        return is_plain.then(|| (0..keys.len()).map(entry).collect());
    }
    let columns = |element: &Expression| match element.ty {
        SqlType::Row(_) => arguments(element, "ROW").map(<[_]>::to_vec),
        _ => Some(vec![element.clone()]),
    };
    arguments(collection, "ARRAY")?.iter().map(columns).collect()
}

/// Appends the position of each element, which can be any if their order is unknown.
fn add_ordinality(lines: &mut [Line], collection: &Cell) {
    let is_shuffled = matches!(collection.possible(), Some(Possible::Permutation(_)));
    let count = lines.len() as i64;
    for (line, number) in lines.iter_mut().zip(1..) {
        line.cells.push(match collection.origin().filter(|_| is_shuffled) {
            Some(origin) => Cell::between(1, count, origin),
            None => Cell::Exact(Value::Int(number)),
        });
    }
}

impl Context<'_> {
    pub(super) fn unnest(&self, left: Grid, clause: &JoinClause) -> Evaluated<Grid> {
        let (source, location) = (&clause.source, &clause.source.location);
        let TableRefKind::Unnest { collection, has_ordinality } = &source.kind else {
            unreachable!("the source is an UNNEST");
        };
        let bound = left.scope.binder().bind_expr(collection)?;
        let mut columns = element_columns(bound.ty, source);
        let width = columns.len();
        if *has_ordinality {
            columns.push(Column::new("ORDINALITY", SqlType::Int));
        }
        let header = aliased(Grid { scope: Scope::new(&columns, None), ..Grid::default() }, source);
        let written = written_elements(&bound, &source.columns);
        let written =
            written.map(|rows| Vec::from_iter(rows.iter().map(|row| self.formulas(row, location))));
        let formula = self.formula(&bound, location);
        Join::new(*self, clause, left, &header)?.lateral(&mut |line| {
            let collection = formula.eval(&line.cells);
            let lines = match &written {
                Some(rows) => {
                    Some(rows.iter().map(|row| Line::new(eval_all(row, &line.cells))).collect())
                }
                None => elements(&collection, bound.ty, width),
            };
            let Some(mut lines) = lines else {
                if let Some(error) = collection.origin().and_then(|origin| origin.error.clone()) {
                    return Err(ComponentError(error).into());
                }
                let message = "the query does not determine the number of elements in an UNNEST";
                return unsupported(
                    location,
                    message,
                    "unnest the values before they are combined",
                );
            };
            if *has_ordinality {
                add_ordinality(&mut lines, &collection);
            }
            Ok(lines)
        })
    }
}
