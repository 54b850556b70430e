//! `UNNEST`: joins a row with the elements of an array or the entries of a map.

use stormglass_api::component::Outcome;
use stormglass_api::value::Value;
use stormglass_sql_functions::expression::Expression;

/// A bound `UNNEST` with its join.
#[derive(Clone, PartialEq, Debug)]
pub struct Unnest {
    pub collection: Expression,
    /// Whether an element is a row or an entry of a map, whose parts become columns.
    pub flattens: bool,
    /// Whether the last column is the position of the element, counted from 1.
    pub has_ordinality: bool,
    /// Number of appended columns.
    pub width: usize,
    pub on: Option<Expression>,
    /// Whether a row without a matching element is kept, padded with nulls.
    pub is_outer: bool,
}

impl Unnest {
    /// Passes each joined row to `emit`. `collection` is the value of [`Unnest::collection`].
    pub(crate) fn join(
        &self,
        mut row: Vec<Value>,
        collection: &Value,
        emit: &mut dyn FnMut(Vec<Value>) -> Outcome,
    ) -> Outcome {
        let (width, mut has_match) = (row.len() + self.width, false);
        for (position, element) in (1..).zip(collection.items()) {
            let mut joined = row.clone();
            match element {
                Value::List(parts) if self.flattens => joined.extend_from_slice(parts),
                other => joined.push(other.clone()),
            }
            joined.resize(width - usize::from(self.has_ordinality), Value::Null);
            if self.has_ordinality {
                joined.push(Value::Int(position));
            }
            if self.on.as_ref().map_or(Ok(true), |on| on.holds(&joined))? {
                has_match = true;
                emit(joined)?;
            }
        }
        row.resize(width, Value::Null);
        if self.is_outer && !has_match { emit(row) } else { Ok(()) }
    }
}
