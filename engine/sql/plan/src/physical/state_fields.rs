//! Describes each value in operator state by its type and by the expression that it stores (its
//! *meaning*). On restore, Flink compares only the types.

use stormglass_api::value::{Value, fingerprint};
use stormglass_sql_functions::aggregate::{Aggregate, AggregateCall};
use stormglass_sql_functions::cast;
use stormglass_sql_functions::expression::{Expression, Node, Operation};
use stormglass_sql_functions::types::{Arithmetic, SqlType};

/// Length above which a meaning is abbreviated. Each view in a chain could otherwise double it.
const MAX_MEANING: usize = 120;

/// The description of one value in operator state.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StateField {
    /// An expression over the columns of source tables.
    pub meaning: String,
    pub ty: String,
    pub is_not_null: bool,
}

impl StateField {
    pub fn new(meaning: impl Into<String>, ty: impl ToString) -> StateField {
        let mut meaning: String = meaning.into();
        if meaning.len() > MAX_MEANING {
            let hash = fingerprint(&[meaning.as_str().into()]) as u32;
            meaning = format!("{}...#{hash:x}", meaning.chars().take(40).collect::<String>());
        }
        StateField { meaning, ty: ty.to_string(), is_not_null: false }
    }

    pub fn not_null(self, is_not_null: bool) -> StateField {
        StateField { is_not_null, ..self }
    }

    /// Describes the value of an expression over `row`. Operands of commutative operations are
    /// sorted, so that `a + b` and `b + a` have the same meaning.
    pub fn of(expression: &Expression, row: &[StateField]) -> StateField {
        let ty = expression.ty;
        let (operation, args) = match &expression.node {
            Node::Column(at) => return row[*at].clone(),
            Node::Literal(Value::Null) | Node::Outer(_) => return StateField::new("NULL", ty),
            Node::Literal(Value::Int(length))
                if matches!(ty, SqlType::Interval | SqlType::Months) =>
            {
                let unit = if ty == SqlType::Months { "months" } else { "ms" };
                return StateField::new(format!("{length} {unit}"), ty).not_null(true);
            }
            Node::Literal(value) => {
                let (quote, text) = (if ty.is_text() { "'" } else { "" }, cast::to_text(value, ty));
                return StateField::new(format!("{quote}{text}{quote}"), ty).not_null(true);
            }
            Node::Call(operation, args) => (operation, args),
        };
        let fields: Vec<StateField> = args.iter().map(|arg| StateField::of(arg, row)).collect();
        let mut texts: Vec<&str> = fields.iter().map(|field| field.meaning.as_str()).collect();
        if is_commutative(operation) {
            // Literals come last.
            texts.sort_by_key(|text| {
                (!text.starts_with(|first: char| first.is_alphabetic() || first == '('), *text)
            });
        }
        let infix = |sign: &str| format!("({})", texts.join(&format!(" {sign} ")));
        let call = |name: &str| format!("{}({})", name.to_uppercase(), texts.join(", "));
        let meaning = match operation {
            Operation::Cast { .. } if !keeps_values(args[0].ty, ty) => {
                format!("CAST({} AS {ty})", texts[0])
            }
            Operation::Cast { .. } | Operation::TextAsNumber(_) => texts.concat(),
            Operation::And => infix("AND"),
            Operation::Or => infix("OR"),
            Operation::IsNull => format!("{} IS NULL", texts[0]),
            Operation::Compare([less, equal, greater]) => {
                let signs = [(less, "<"), (greater, ">"), (equal, "=")];
                let shown = signs.iter().filter(|(holds, _)| **holds).map(|(_, sign)| *sign);
                infix(&shown.collect::<String>())
            }
            Operation::Arithmetic(sign) => infix(match sign {
                Arithmetic::Plus => "+",
                Arithmetic::Minus => "-",
                Arithmetic::Times => "*",
                Arithmetic::Divide => "/",
                Arithmetic::Remainder => "%",
            }),
            Operation::Field(at) if let SqlType::Row(row) = args[0].ty => {
                format!("{}.{}", texts[0], row.fields[*at].0)
            }
            Operation::Function(function) => call(&name_of(function)),
            Operation::Stub(function) => call(&function.name),
            Operation::Shift { .. } => call("IN_ZONE"),
            other => call(&name_of(other)),
        };
        let is_not_null = match operation {
            // Each chunk ends with a result: that of a `WHEN`, or of the `ELSE`.
            Operation::Case => fields.chunks(2).all(|chunk| chunk[chunk.len() - 1].is_not_null),
            Operation::Coalesce => fields.iter().any(|field| field.is_not_null),
            Operation::IsNull | Operation::Is(_) | Operation::IsDistinct => true,
            Operation::Cast { is_try: true } | Operation::Stub(_) => false,
            _ => fields.iter().all(|field| field.is_not_null),
        };
        StateField::new(meaning, ty).not_null(is_not_null)
    }

    /// Describes the result of an aggregate call over `row`.
    pub fn of_call(call: &AggregateCall, row: &[StateField]) -> StateField {
        let name = match call.function {
            Aggregate::Minimum | Aggregate::Maximum | Aggregate::Average => {
                call.function.accumulator_name().into()
            }
            other => name_of(&other),
        };
        let mut args: Vec<_> = call.args.iter().map(|arg| StateField::of(arg, row)).collect();
        let counts = call.function == Aggregate::Count;
        let has_values = args.iter().all(|arg| arg.is_not_null);
        // Counting a value that is never null is the same as `COUNT(*)`.
        if counts && has_values && !call.distinct {
            args = vec![StateField::new("*", "")];
        }
        let distinct = if call.distinct { "DISTINCT " } else { "" };
        let mut meaning = format!("{name}({distinct}{})", meanings(&args));
        if let Some(filter) = &call.filter {
            meaning += &format!(" FILTER {}", StateField::of(filter, row).meaning);
        }
        StateField::new(meaning, call.ty).not_null(counts || has_values && call.filter.is_none())
    }
}

fn is_commutative(operation: &Operation) -> bool {
    match operation {
        Operation::Compare([less, _, greater]) => less == greater,
        Operation::Arithmetic(sign) => matches!(sign, Arithmetic::Plus | Arithmetic::Times),
        other => matches!(other, Operation::And | Operation::Or),
    }
}

/// Whether a cast only widens a type.
fn keeps_values(from: SqlType, to: SqlType) -> bool {
    let family = |ty: SqlType| (ty.is_text(), ty.is_float());
    from == SqlType::Null || family(from) == family(to) && from.common_type(to) == Some(to)
}

/// Returns the name of a function with its parameters as one word: `LAG_2`.
fn name_of(function: &impl std::fmt::Debug) -> String {
    let text = format!("{function:?}").to_uppercase();
    let words =
        text.split(|letter: char| !letter.is_alphanumeric()).filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join("_")
}

pub fn meanings(fields: &[StateField]) -> String {
    fields.iter().map(|field| field.meaning.as_str()).collect::<Vec<_>>().join(", ")
}

pub fn row_type(fields: &[StateField]) -> String {
    let ty =
        |field: &StateField| field.ty.clone() + if field.is_not_null { " NOT NULL" } else { "" };
    format!("({})", fields.iter().map(ty).collect::<Vec<_>>().join(", "))
}

/// The part of a call's accumulator that corresponds to one field of Flink's accumulator row.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum AccumulatorPart {
    Whole,
    Count,
    Sum,
    DistinctValues,
}

/// Flink's row of accumulators.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct AccumulatorRow {
    pub fields: Vec<StateField>,
    /// Per field: the index of its call, or `None` for the hidden count of rows.
    parts: Vec<Option<(usize, AccumulatorPart)>>,
    distinct: Vec<bool>,
}

impl AccumulatorRow {
    /// Lays out the accumulators of the calls whose indices are in `used`. As in Flink, the sets of
    /// `DISTINCT` calls come last, and `retracts` or `counts_rows` adds a hidden `COUNT(*)` unless
    /// a call already provides one.
    pub fn new(
        calls: &[AggregateCall],
        used: &[usize],
        row: &[StateField],
        retracts: bool,
        counts_rows: bool,
    ) -> AccumulatorRow {
        use AccumulatorPart::{Count, DistinctValues, Sum, Whole};
        let (mut layout, mut maps) = (Vec::new(), Vec::new());
        for &at in used {
            let call = &calls[at];
            let field = |function, ty: &dyn ToString, part| {
                let result = StateField::of_call(&AggregateCall { function, ..call.clone() }, row);
                (StateField::new(result.meaning, ty.to_string()), Some((at, part)))
            };
            match call.function {
                Aggregate::Sum | Aggregate::Average => {
                    layout.push(field(Aggregate::Sum, &call.sum_type(), Sum));
                    if retracts || call.function == Aggregate::Average {
                        layout.push(field(Aggregate::Count, &SqlType::BigInt, Count));
                    }
                }
                Aggregate::Count => layout.push(field(call.function, &call.ty, Whole)),
                Aggregate::Minimum | Aggregate::Maximum if !retracts => {
                    layout.push(field(call.function, &call.ty, Whole));
                }
                other => {
                    let kind = if retracts { "RETRACTING_" } else { "" };
                    let ty = format!("{kind}{}<{}>", name_of(&other), call.ty);
                    layout.push(field(other, &ty, Whole));
                }
            }
            if let Some(arg) = call.args.first()
                && call.distinct
            {
                let meaning = format!("DISTINCT {}", StateField::of(arg, row).meaning);
                let map = StateField::new(meaning, format!("SET<{}>", arg.ty));
                maps.push((map, Some((at, DistinctValues))));
            }
        }
        let rows = StateField::new("COUNT(*)", SqlType::BigInt);
        let is_count =
            |(field, part): &(StateField, _)| *field == rows && matches!(*part, Some((_, Whole)));
        if (retracts || counts_rows) && !layout.iter().any(is_count) {
            layout.push((rows, None));
        }
        let (fields, parts) = layout.into_iter().chain(maps).unzip();
        AccumulatorRow { fields, parts, distinct: calls.iter().map(|call| call.distinct).collect() }
    }

    pub fn call_count(&self) -> usize {
        self.distinct.len()
    }

    /// Converts the accumulator `states` of a group from this layout to `new`. Fields are matched
    /// by position, as when Flink restores them. `rows` is the group's row count.
    pub fn convert(&self, new: &Self, rows: &Value, states: &[Value]) -> Vec<Value> {
        use AccumulatorPart::{Count, DistinctValues, Sum, Whole};
        if (&self.parts, &self.distinct) == (&new.parts, &new.distinct) {
            return states.to_vec();
        }
        // The state of a sum is `[count, sum]`; that of a distinct call is `[own state, values]`.
        let item = |value: &Value, at: usize| value.items().get(at).cloned().unwrap_or(Value::Null);
        let read = |(at, part): (usize, AccumulatorPart)| {
            let call_state =
                if self.distinct[at] { item(&states[at], 0) } else { states[at].clone() };
            match part {
                Whole => call_state,
                Count => item(&call_state, 0).as_int().unwrap_or(0).into(),
                Sum => item(&call_state, 1),
                DistinctValues => item(&states[at], 1),
            }
        };
        let mut converted = vec![Value::Null; new.distinct.len()];
        for (from, to) in self.parts.iter().zip(&new.parts) {
            let (value, Some((at, part))) = (from.map_or(rows.clone(), read), *to) else {
                continue;
            };
            let assembled = converted[at].clone();
            converted[at] = match part {
                Whole => value,
                Sum if value != Value::Null => cast::list([1.into(), value]),
                Count if assembled != Value::Null => cast::list([value, item(&assembled, 1)]),
                Sum | Count => Value::Null,
                DistinctValues => cast::list([assembled, value]),
            };
        }
        converted
    }
}
