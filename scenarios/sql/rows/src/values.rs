//! Generates the value of each column or extracted field (*slot*), within the constraints of the
//! queries.
//!
//! The constraints on a slot are its *demands*. Slots that must have matching values, such as the
//! two sides of a join condition, form a *class*. To *draw* a value is to generate it from the
//! seeded random source.

use std::cell::OnceCell;

use stormglass_api::value::Value;
use stormglass_sql_functions::cast::{self, list};
use stormglass_sql_functions::datetime::DAY;
use stormglass_sql_functions::datetime::pattern::{DatePattern, PatternUse};
use stormglass_sql_functions::dice::Dice;
use stormglass_sql_functions::types::{STRING, SqlType};
use stormglass_sql_plan::create_table::datagen::{FieldOptions, FieldRule, parse_regex};

use crate::patterns;
use crate::slots::{Access, Slots};

/// Number of different values of a grouping key, and of a text without demands.
const GROUPS: u64 = 6;
/// Number of different values of a column in a crowded history.
const CROWDED_VALUES: u64 = 3;
const CROWDED_NULL_PERCENT: u64 = 20;
/// Maximum number of databases or tables that match the pattern of a source.
const SHARDS: u64 = 3;

/// Maximum length of an array or a map. Nested ones have at most its square of elements in all.
const MAX_ELEMENTS: usize = 100;

/// The parameters for generating one row.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RowDraw {
    pub(super) position: usize,
    pub(super) time: i64,
    /// Maximum distance in milliseconds of a time that is a bound of another one.
    pub(super) period: u64,
    /// Number of the thing that the row is about, from 0. Rows with one entity meet in joins.
    pub(super) entity: u64,
    /// Whether the row should pass the filters.
    pub(super) passes: bool,
    /// Whether the value must not be null.
    pub(super) is_required: bool,
    /// Whether the value is a part of the table's key, and so follows from the entity.
    pub(super) is_key: bool,
    /// Number of further values that the enclosing arrays and maps have in the place of this one.
    pub(super) siblings: usize,
}

/// The values that the conditions on a slot suggest.
#[derive(Default, Debug)]
struct Choices {
    all: Vec<Value>,
    /// The values that pass most tests. Empty if an ordinary value does as well.
    passing: Vec<Value>,
}

/// Draws the values of all slots of a job.
pub(super) struct ValueSource<'a> {
    slots: &'a Slots,
    /// Per slot: its options, if it belongs to a `datagen` or `faker` table.
    options: Vec<Option<FieldOptions>>,
    /// Per slot, computed on first use: most cases of a search need only a few.
    choices: Vec<OnceCell<Choices>>,
    seed: u64,
    /// Per class: the lowest number that the options of all its slots allow.
    lowest: Vec<Option<i64>>,
    pub(super) random: Dice,
    /// Whether many values are equal or null.
    pub(super) is_crowded: bool,
}

/// Converts a value to the type of a slot. Returns null if that is not possible.
fn convert(value: &Value, from: SqlType, to: SqlType) -> Value {
    // A text keeps its length: `CHAR` is not padded in records.
    let to = if let SqlType::Char(length) = to { SqlType::Varchar(length) } else { to };
    let converted = cast::can_cast(from, to).then(|| cast::cast(value, from, to));
    converted.flatten().unwrap_or(Value::Null)
}

/// Returns the largest whole number that is drawn for a type.
fn largest(ty: SqlType) -> u64 {
    match ty {
        SqlType::TinyInt => i8::MAX as u64,
        SqlType::SmallInt => i16::MAX as u64,
        SqlType::Decimal(digits, scale) => 10_u64.pow(u32::from(digits - scale).min(18)) - 1,
        SqlType::Char(length) | SqlType::Varchar(length) => 10_u64.pow(length.min(18)) - 1,
        SqlType::Int => i32::MAX as u64,
        _ => i64::MAX as u64,
    }
}

impl<'a> ValueSource<'a> {
    pub(super) fn new(slots: &'a Slots, options: Vec<Option<FieldOptions>>, seed: u64) -> Self {
        let mut lowest = vec![None; slots.len()];
        for (slot, options) in options.iter().enumerate() {
            let min = match options.as_ref().and_then(|options| options.rule.as_ref()) {
                Some(FieldRule::Range(min, ..)) => Some(min.ceil() as i64),
                Some(FieldRule::Sequence(start, _)) => Some(*start),
                _ => None,
            };
            lowest[slots.class(slot)] = lowest[slots.class(slot)].max(min);
        }
        let random = Dice::new(seed, &[]);
        let choices = options.iter().map(|_| OnceCell::new()).collect();
        ValueSource { slots, options, choices, seed, lowest, random, is_crowded: false }
    }

    pub(super) fn chance(&mut self, percent: u64) -> bool {
        self.random.below(100) < percent
    }

    /// Draws whether an update leaves a value as it is. Times always change.
    pub(super) fn keeps(&mut self, slot: usize) -> bool {
        let slots = self.slots;
        let is_stable = slots.demands(slot).is_identifier || slots.demands(slot).is_grouped;
        !slots.any(slot, &|at| slots[at].ty.is_timestamp())
            && self.chance(if is_stable { 70 } else { 40 })
    }

    /// Whether a slot has a sort key, and its source can repeat a value.
    pub(super) fn can_tie(&self, slot: usize) -> bool {
        let slots = self.slots;
        slots.any(slot, &|at| slots[at].is_sort_key)
            && !slots.any(slot, &|at| matches!(self.rule(at), Some(FieldRule::Sequence(..))))
    }

    fn rule(&self, slot: usize) -> Option<&FieldRule> {
        self.options[slot].as_ref()?.rule.as_ref()
    }

    fn choices(&self, slot: usize) -> &Choices {
        self.choices[slot].get_or_init(|| self.collect_choices(slot))
    }

    /// Collects the candidate values of a slot, and finds those that satisfy most of the conditions
    /// on it.
    fn collect_choices(&self, slot: usize) -> Choices {
        let (ty, demands) = (self.slots[slot].ty, self.slots.demands(slot));
        let mut random = Dice::new(self.seed, &[0, self.slots.class(slot) as u64]);
        let mut values: Vec<Value> = Vec::new();
        let mut candidates = demands.candidates.clone();
        for pattern in demands.patterns.iter().filter_map(|regex| parse_regex(regex)) {
            let text = |_| (patterns::draw(&pattern, &mut random).into(), STRING);
            candidates.extend((0..4).map(text));
        }
        if ty == SqlType::Boolean {
            candidates.extend([false, true].map(|flag| (flag.into(), ty)));
        }
        let is_allowed = |value: &Value| match self.rule(slot) {
            Some(FieldRule::Range(min, max, _)) if ty.is_number() => {
                (*min..=*max).contains(&cast::to_float(value, ty))
            }
            rule => rule.is_none(),
        };
        for value in candidates.iter().map(|(value, from)| convert(value, *from, ty)) {
            if value != Value::Null && !values.contains(&value) && is_allowed(&value) {
                values.push(value);
            }
        }
        if demands.tests.is_empty() {
            return Choices { all: values, passing: Vec::new() };
        }
        let score = |value: &Value| {
            let satisfied = demands.tests.iter().filter(|(test, test_type, wanted)| {
                test.eval(&[convert(value, ty, *test_type)])
                    .is_ok_and(|result| result == Value::Bool(*wanted))
            });
            satisfied.count()
        };
        let best = values.iter().chain([&Value::Null]).map(score).max().unwrap_or(0);
        // The worst score among a spread of ordinary values.
        let ordinary = (0..GROUPS).map(|number| score(&self.numbered(slot, number * 17))).min();
        let passing = values.iter().chain([&Value::Null]).filter(|value| score(value) == best);
        let passing = passing.filter(|_| ordinary < Some(best)).cloned().collect();
        Choices { all: values, passing }
    }

    /// Returns the value with this number, from 0. Slots of one class agree on it.
    fn numbered(&self, slot: usize, number: u64) -> Value {
        let (class, ty) = (self.slots.class(slot), self.slots[slot].ty);
        let (min, max) = match self.rule(slot) {
            Some(FieldRule::Range(min, max, _)) => (min.ceil() as i64, *max as i64),
            _ => (i64::MIN, largest(ty) as i64),
        };
        let first = self.lowest[class].unwrap_or(1).min(max).max(min);
        let whole = first.saturating_add((number % max.abs_diff(first).saturating_add(1)) as i64);
        let length = self.options[slot].as_ref().and_then(|options| options.length);
        match ty {
            SqlType::Boolean => Value::Bool(number.is_multiple_of(2)),
            SqlType::Bytes => Value::Bytes(format!("bytes-{whole}").as_bytes().into()),
            SqlType::Char(max) | SqlType::Varchar(max) if !self.slots.demands(slot).has_number => {
                let name = self.slots[class].path.rsplit('.').next().unwrap_or_default();
                let text = format!("{name}-{whole}");
                match length {
                    Some(length) => {
                        let digits = format!("{whole:0length$x}");
                        digits[digits.len() - length..].into()
                    }
                    None if text.chars().count() <= max as usize => text.into(),
                    None => whole.to_string().into(),
                }
            }
            _ => convert(&whole.into(), SqlType::BigInt, ty),
        }
    }

    /// Draws the value of a slot for one row.
    pub(super) fn draw(&mut self, slot: usize, mut row: RowDraw) -> Value {
        let slots = self.slots;
        if let Some(code) = &slots.demands(slot).code
            && self.options[slot].is_none()
        {
            return code.clone();
        }
        let may_be_null = !row.is_required && !slots.any(slot, &|at| slots[at].is_required);
        let is_null = match &self.options[slot] {
            Some(options) => (self.random.below(1_000) as f64) < options.null_rate * 1_000.0,
            // One entity has a null for its key in all tables, so that nulls meet in joins.
            None if self.is_crowded
                && row.passes
                && row.entity == 1
                && slots.demands(slot).is_identifier =>
            {
                true
            }
            None if row.passes => match self.choices(slot).passing[..] {
                [] => self.is_crowded && self.chance(CROWDED_NULL_PERCENT),
                [Value::Null] => true,
                _ => false,
            },
            None => self.chance(8),
        };
        if is_null && may_be_null {
            return Value::Null;
        }
        let ty = slots[slot].ty;
        if ty.is_nested() {
            return self.nested(slot, row);
        }
        row.is_required = true;
        let is_identifier = slots.demands(slot).is_identifier || row.is_key;
        match self.options[slot].as_ref().and_then(|options| options.rule.as_ref()) {
            None => self.composed(slot, row).unwrap_or_else(|| self.scalar(slot, row)),
            Some(FieldRule::Range(..)) if is_identifier => self.scalar(slot, row),
            Some(FieldRule::Range(..)) if row.passes && self.can_pass(slot) => {
                self.scalar(slot, row)
            }
            Some(rule) => {
                let text = patterns::draw_by_rule(rule, row.position, row.time, &mut self.random);
                convert(&text.into(), STRING, ty)
            }
        }
    }

    /// Draws the name of a database or table: one that the queries ask for, or one that matches
    /// the `pattern` of the source.
    pub(super) fn shard(&mut self, slot: usize, row: RowDraw, pattern: Option<&str>) -> Value {
        match pattern.and_then(parse_regex).filter(|_| self.choices(slot).all.is_empty()) {
            Some(pattern) => {
                let name = patterns::draw(&pattern, &mut Dice::new(row.entity % SHARDS, &[]));
                convert(&name.into(), STRING, self.slots[slot].ty)
            }
            None => self.draw(slot, RowDraw { is_required: true, ..row }),
        }
    }

    fn can_pass(&self, slot: usize) -> bool {
        self.choices(slot).passing.iter().any(|value| *value != Value::Null)
    }

    /// Draws a non-nested value: an entity's identifier, a value that the conditions suggest, or an
    /// ordinary value of the type.
    fn scalar(&mut self, slot: usize, row: RowDraw) -> Value {
        let (definition, demands) = (&self.slots[slot], self.slots.demands(slot));
        let (choice_count, can_pass) = (self.choices(slot).all.len(), self.can_pass(slot));
        if row.is_key && !definition.ty.is_timestamp() && definition.ty != SqlType::Date {
            return self.identifier(slot, row.entity);
        }
        if !definition.is_event_time
            && (row.passes && can_pass || choice_count > 0 && self.chance(40))
        {
            let choices = self.choices[slot].get().expect("they were counted above");
            let values = if row.passes && can_pass { &choices.passing } else { &choices.all };
            let value = self.random.pick(values).clone();
            if value != Value::Null {
                return value;
            }
        }
        match definition.ty {
            SqlType::Timestamp(_) | SqlType::TimestampLtz(_) | SqlType::Time(_) => {
                let distance =
                    if definition.is_event_time { 0 } else { self.random.below(row.period) };
                let time = row.time + demands.bound.signum() * distance as i64;
                convert(&time.into(), SqlType::Timestamp(3), definition.ty)
            }
            SqlType::Date => Value::Int(row.time.div_euclid(DAY) - self.random.below(3) as i64),
            _ if demands.is_identifier => {
                let entity_offset = if self.chance(20) { self.random.below(4) } else { 0 };
                self.identifier(slot, row.entity + entity_offset)
            }
            _ if self.is_crowded => {
                let number = self.random.below(CROWDED_VALUES);
                self.numbered(slot, number)
            }
            ty if demands.is_grouped || !ty.is_number() => {
                let number = self.random.below(GROUPS);
                self.numbered(slot, number)
            }
            ty if ty.is_integer() => {
                let number = self.random.below(100);
                self.numbered(slot, number)
            }
            // Quarters add up exactly in any order, also as floats.
            ty => {
                let quarters = self.random.between(1, largest(ty).min(100) * 4 + 3);
                cast::from_float(quarters as f64 / 4.0, ty)
            }
        }
    }

    /// Returns the identifier of an entity. The first entities have the literals of the script.
    fn identifier(&self, slot: usize, entity: u64) -> Value {
        let literal = self.choices(slot).all.get(entity as usize).cloned();
        literal.unwrap_or_else(|| self.numbered(slot, entity))
    }

    /// Draws a row, an array or a map.
    fn nested(&mut self, slot: usize, row: RowDraw) -> Value {
        let definition = &self.slots[slot];
        if let SqlType::Row(_) = definition.ty {
            let row = RowDraw { is_required: row.is_required || definition.is_required, ..row };
            return list(definition.parts.iter().map(|(_, field)| self.draw(*field, row)));
        }
        let length = self.options[slot].as_ref().and_then(|options| options.length);
        let length = length.unwrap_or_else(|| {
            self.random.between((row.passes || definition.is_required).into(), 3) as usize
        });
        // The lengths of nested collections multiply.
        let copies = row.siblings + 1;
        let length = length.min(MAX_ELEMENTS).min(MAX_ELEMENTS * MAX_ELEMENTS / copies);
        let row = RowDraw { is_required: true, siblings: copies * length.max(1) - 1, ..row };
        // The parts are an array's element, or a map's key and value.
        let first = definition.parts[0].1;
        let Some((_, value)) = definition.parts.get(1) else {
            return list((0..length).map(|_| self.draw(first, row)));
        };
        // A map has the keys that the queries ask for.
        let has_all = row.passes || self.slots.any(*value, &|at| self.slots[at].is_required);
        let mut keys = if has_all { self.choices(first).all.clone() } else { Vec::new() };
        for _ in keys.len()..length {
            let key = self.draw(first, row);
            if !keys.contains(&key) {
                keys.push(key);
            }
        }
        list(keys.into_iter().map(|key| list(vec![key, self.draw(*value, row)])))
    }

    /// Composes a text or a number of the parts that the queries extract, if there are any.
    fn composed(&mut self, slot: usize, row: RowDraw) -> Option<Value> {
        let slots = self.slots;
        let has_time = |part: usize| slots.any(part, &|at| slots[at].ty.is_timestamp());
        let is_tested = |part: usize| !slots.demands(part).tests.is_empty();
        let mut parts = slots[slot].parts.iter();
        // Choose the part that decides the form of the value. A part that holds a time takes
        // precedence.
        let timed = parts.clone().find(|(_, part)| has_time(*part));
        let (access, part) = timed.or_else(|| {
            parts.find(|(_, part)| slots[slot].ty.is_text() || row.passes && is_tested(*part))
        })?;
        let text_of = |source: &mut Self, part: usize| {
            let ty = match slots[part].ty {
                SqlType::TimestampLtz(_) => SqlType::Timestamp(3),
                ty => ty,
            };
            cast::to_text(&source.draw(part, row), ty)
        };
        let text = match access {
            Access::Parsed => text_of(self, *part),
            Access::Dated(pattern) => {
                let pattern = DatePattern::new(pattern, PatternUse::Format).ok()?;
                pattern.format(self.draw(*part, row).as_int()?)
            }
            Access::Json(_) => {
                let mut document = serde_json::Value::Null;
                for (access, part) in &slots[slot].parts {
                    if let Access::Json(path) = access {
                        let (text, ty) = (text_of(self, *part), slots[*part].ty);
                        let bare = text.to_ascii_lowercase().parse().ok().filter(|_| !ty.is_text());
                        set_json(&mut document, path, bare.unwrap_or(text.into()));
                    }
                }
                document.to_string()
            }
            Access::Split(separator, _) => {
                let mut pieces = Vec::new();
                for (access, part) in &slots[slot].parts {
                    if let Access::Split(_, at) = access {
                        pieces.resize(pieces.len().max(at + 1), "x".to_string());
                        pieces[*at] = text_of(self, *part);
                    }
                }
                pieces.join(separator)
            }
            _ => {
                // The queries derive the part by arithmetic, so apply the inverse operation.
                let number = i128::from(self.draw(*part, row).as_int()?);
                let whole = match *access {
                    Access::Epoch(unit) => number * 1_000_000 / i128::from(unit),
                    Access::Quotient(operand) => number * i128::from(operand),
                    Access::Product(operand) => number / i128::from(operand),
                    Access::Remainder(operand) => {
                        number + i128::from(operand) * i128::from(row.entity)
                    }
                    _ => return None,
                };
                whole.to_string()
            }
        };
        Some(convert(&text.into(), STRING, slots[slot].ty)).filter(|value| *value != Value::Null)
    }
}

/// Sets the member of a JSON document at a path such as `$.items[0].id`, unless it has a value.
fn set_json(mut node: &mut serde_json::Value, path: &str, value: serde_json::Value) {
    use serde_json::Value as Json;
    let steps = path.split_once('$').map_or("", |(_, steps)| steps).split(['.', '[']);
    for step in steps.filter(|step| !step.is_empty()) {
        let inside = step.strip_suffix(']');
        let index =
            inside.and_then(|index| if index == "*" { Some(0) } else { index.parse::<u8>().ok() });
        node = match index.map(usize::from) {
            Some(index) => {
                let mut elements = node.as_array().cloned().unwrap_or_default();
                elements.resize(elements.len().max(index + 1), Json::Null);
                *node = Json::Array(elements);
                &mut node[index]
            }
            None => {
                if !node.is_object() {
                    *node = Json::Null;
                }
                &mut node[inside.unwrap_or(step).trim_matches(['\'', '"'])]
            }
        };
    }
    if node.is_null() {
        *node = value;
    }
}
