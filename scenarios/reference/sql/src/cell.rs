//! A cell of a batch result. It is *exact* if the query determines its value, and otherwise *open*:
//! a set or range of allowed values.
//!
//! An open cell carries its `Origin`: the reason why it is open, and the place in the script. The
//! variants of `OpenCause` are ordered, and when cells are combined the greatest one is kept.

use std::cmp::Ordering;
use std::fmt;
use std::rc::Rc;

use stormglass_api::component::{ComponentError, Outcome};
use stormglass_api::value::{Value, fingerprint};
use stormglass_sql_syntax::TextRange;

/// Maximum number of values that are tried one by one. Above it, only their bounds count.
pub(crate) const MAX_CHOICES: usize = 128;

/// The reason why a query does not determine a value or a row. Of several, the last is reported.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum OpenCause {
    Failure,
    InputGap,
    Rounding,
    Tie,
    ArrivalOrder,
    DroppedUpdate,
    ChangingLookup,
    Watermark,
    ProcessingTime,
    Clock,
    Random,
}

impl fmt::Display for OpenCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            OpenCause::Failure => "an expression fails on a row that need not exist",
            OpenCause::InputGap => "a row waits for event time, or a queue has removed it",
            OpenCause::Rounding => "floating-point numbers are rounded after each row",
            OpenCause::Tie => "different rows tie in an ORDER BY",
            OpenCause::ArrivalOrder => "the result depends on the order of arrival",
            OpenCause::DroppedUpdate => "the NOT NULL enforcer drops an update",
            OpenCause::ChangingLookup => "a table changes while it is looked up",
            OpenCause::Watermark => "the result depends on the progress of the watermark",
            OpenCause::ProcessingTime => "the query uses processing time",
            OpenCause::Clock => "the query reads the clock",
            OpenCause::Random => "the query reads random numbers",
        })
    }
}

/// A cause, with its byte range in the script.
#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct PlacedCause {
    pub(crate) cause: OpenCause,
    pub(crate) start: usize,
    pub(crate) end: usize,
    /// The message of a failure.
    pub(crate) error: Option<String>,
}

pub(crate) type Origin = Rc<PlacedCause>;

impl OpenCause {
    pub(crate) fn at(self, location: &TextRange) -> Origin {
        Rc::new(PlacedCause { cause: self, start: location.start, end: location.end, error: None })
    }
}

#[derive(Clone, Debug)]
pub(crate) enum Cell {
    Exact(Value),
    Open(Rc<OpenCell>),
}

pub(crate) const NULL: Cell = Cell::Exact(Value::Null);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct OpenCell {
    pub(crate) values: Possible,
    pub(crate) is_nullable: bool,
    pub(crate) origin: Origin,
    pub(crate) pick: Option<Pick>,
}

/// The values of an open cell, other than null.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Possible {
    /// Sorted, and not empty.
    OneOf(Vec<Value>),
    /// Inclusive bounds.
    Between([Value; 2]),
    /// The elements of an array, or the characters of a text, in any order.
    Permutation(Value),
    /// Any array or map with at most this number of elements.
    Collection(usize),
    Any,
}

/// The choice of one row among tied rows. Cells of the same tie come from the same row if they have
/// the same position, and from different rows otherwise.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Pick {
    pub(crate) tie: u64,
    pub(crate) position: usize,
    /// The value of this cell in each of the tied rows.
    pub(crate) by_row: Vec<Value>,
}

/// Returns a hash of values that need not lie in one row.
pub(crate) fn hash_values<'a>(values: impl Iterator<Item = &'a Value>) -> u64 {
    values
        .fold(0, |hash: u64, value| hash.rotate_left(5) ^ fingerprint(std::slice::from_ref(value)))
}

/// Whether the order of [`Value`] is that of SQL for this kind of value.
fn is_ordered(value: &Value) -> bool {
    match value {
        Value::Float(number) => number.is_finite(),
        other => matches!(other, Value::Int(_) | Value::Str(_) | Value::Bool(_)),
    }
}

/// Returns the sorted elements of an array, or characters of a text, for comparing permutations.
fn sorted_parts(value: &Value) -> Vec<Value> {
    let characters = value.as_str().unwrap_or_default().chars();
    let mut parts = value.items().to_vec();
    parts.extend(characters.map(|character| Value::Int(character as i64)));
    parts.sort();
    parts
}

impl Cell {
    pub(crate) fn open(values: Possible, origin: &Origin) -> Cell {
        let origin = origin.clone();
        Cell::Open(Rc::new(OpenCell { values, is_nullable: false, origin, pick: None }))
    }

    pub(crate) fn any(origin: &Origin) -> Cell {
        Cell::open(Possible::Any, origin).or_null(origin)
    }

    /// Returns a cell that fails the query only if the result needs it: SQL does not say whether
    /// a value is computed for a row that a later filter removes.
    pub(crate) fn failed(ComponentError(message): ComponentError, location: &TextRange) -> Cell {
        let (cause, &TextRange { start, end }) = (OpenCause::Failure, location);
        Cell::any(&Rc::new(PlacedCause { cause, start, end, error: Some(message) }))
    }

    /// Returns a cell with these values: exact if there is only one, and unrestricted if there are
    /// none.
    pub(crate) fn one_of(mut values: Vec<Value>, origin: &Origin) -> Cell {
        values.sort();
        values.dedup();
        let count = values.len();
        if count < 2 {
            return values.pop().map_or_else(|| Cell::any(origin), Cell::Exact);
        }
        values.retain(|value| *value != Value::Null);
        let is_nullable = values.len() < count;
        let (values, origin) = (Possible::OneOf(values), origin.clone());
        Cell::Open(Rc::new(OpenCell { values, is_nullable, origin, pick: None }))
    }

    /// Returns a cell with an inclusive range of values. A short range of integers becomes a list,
    /// which is more precise in later computations.
    pub(crate) fn between(low: impl Into<Value>, high: impl Into<Value>, origin: &Origin) -> Cell {
        match [low.into(), high.into()] {
            bounds if !bounds.iter().all(is_ordered) => Cell::any(origin),
            [low, high] if low == high => Cell::Exact(low),
            [Value::Int(low), Value::Int(high)] if high.abs_diff(low) < 8 => {
                Cell::one_of((low..=high).map(Value::Int).collect(), origin)
            }
            // A bound of zero includes both of its signs.
            [Value::Float(low), Value::Float(high)] => {
                Cell::open(Possible::Between([-(0.0 - low), high + 0.0].map(Value::Float)), origin)
            }
            bounds => Cell::open(Possible::Between(bounds), origin),
        }
    }

    /// Returns a cell with the values of all `cells`. `origin` is the reason for the choice.
    pub(crate) fn union<'a>(cells: impl IntoIterator<Item = &'a Cell>, origin: &Origin) -> Cell {
        let mut cells = Vec::from_iter(cells);
        cells.dedup();
        if let [only] = cells[..] {
            return only.clone();
        }
        let origin = cells.iter().filter_map(|cell| cell.origin()).fold(origin, Ord::max);
        if let Some(sets) = cells.iter().map(|cell| cell.choices()).collect::<Option<Vec<_>>>() {
            return Cell::one_of(sets.concat(), origin);
        }
        let is_nullable = cells.iter().any(|cell| cell.is_nullable());
        let bounds = cells.iter().filter(|cell| !cell.is_null()).map(|cell| cell.bounds());
        let bounds = bounds.collect::<Option<Vec<_>>>().unwrap_or_default().concat();
        let hull = match bounds.iter().copied().min().zip(bounds.iter().copied().max()) {
            Some((low, high)) => Cell::between(low.clone(), high.clone(), origin),
            None => {
                let longest =
                    cells.iter().try_fold(0, |most, cell| Some(cell.max_length()?.max(most)));
                Cell::open(longest.map_or(Possible::Any, Possible::Collection), origin)
            }
        };
        if is_nullable { hull.or_null(origin) } else { hull }
    }

    pub(crate) fn or_null(self, origin: &Origin) -> Cell {
        match self {
            Cell::Exact(value) => Cell::one_of(vec![value, Value::Null], origin),
            Cell::Open(open) => {
                let origin = origin.max(&open.origin).clone();
                let values = Rc::unwrap_or_clone(open).values;
                Cell::Open(Rc::new(OpenCell { values, is_nullable: true, origin, pick: None }))
            }
        }
    }

    /// Removes null from an open cell.
    pub(crate) fn without_null(&self) -> Cell {
        match self.as_open().filter(|open| open.is_nullable) {
            Some(OpenCell { values: Possible::OneOf(values), origin, .. }) => {
                Cell::one_of(values.clone(), origin)
            }
            Some(open) => Cell::open(open.values.clone(), &open.origin),
            None => self.clone(),
        }
    }

    pub(crate) fn picked(pick: Pick, origin: &Origin) -> Cell {
        let mut cell = Cell::one_of(pick.by_row.clone(), origin);
        if let Cell::Open(open) = &mut cell {
            Rc::make_mut(open).pick = Some(pick);
        }
        cell
    }

    /// Converts each value of a cell that lists them. `None` for other cells, and on an error.
    pub(crate) fn map(&self, convert: &dyn Fn(&Value) -> Outcome<Value>) -> Option<Cell> {
        let convert_all =
            |values: &[Value]| values.iter().map(convert).collect::<Outcome<Vec<_>>>().ok();
        let Some(open) = self.as_open() else {
            return convert(self.exact()?).ok().map(Cell::Exact);
        };
        if let Some(pick) = &open.pick {
            return Some(Cell::picked(
                Pick { by_row: convert_all(&pick.by_row)?, ..*pick },
                &open.origin,
            ));
        }
        let Possible::OneOf(values) = &open.values else { return None };
        let mut values = convert_all(values)?;
        if open.is_nullable {
            values.push(convert(&Value::Null).ok()?);
        }
        Some(Cell::one_of(values, &open.origin))
    }

    pub(crate) fn exact(&self) -> Option<&Value> {
        if let Cell::Exact(value) = self { Some(value) } else { None }
    }

    pub(crate) fn as_int(&self) -> Option<i64> {
        self.exact()?.as_int()
    }

    /// Returns the highest value of a cell of times, if it has one.
    pub(crate) fn latest_time(&self) -> Option<i64> {
        self.bounds().and_then(|[_, high]| high.as_int())
    }

    pub(crate) fn as_open(&self) -> Option<&OpenCell> {
        if let Cell::Open(open) = self { Some(open) } else { None }
    }

    pub(crate) fn pick(&self) -> Option<&Pick> {
        self.as_open()?.pick.as_ref()
    }

    pub(crate) fn possible(&self) -> Option<&Possible> {
        self.as_open().map(|open| &open.values)
    }

    pub(crate) fn origin(&self) -> Option<&Origin> {
        self.as_open().map(|open| &open.origin)
    }

    pub(crate) fn is_null(&self) -> bool {
        matches!(self, Cell::Exact(Value::Null))
    }

    pub(crate) fn is_nullable(&self) -> bool {
        self.as_open().map_or(self.is_null(), |open| open.is_nullable)
    }

    /// Returns all values, if they are few.
    pub(crate) fn choices(&self) -> Option<Vec<Value>> {
        match self.possible() {
            None => Some(vec![self.example()]),
            Some(Possible::OneOf(values)) if values.len() <= MAX_CHOICES => {
                let null = self.is_nullable().then_some(Value::Null);
                Some(values.iter().cloned().chain(null).collect())
            }
            _ => None,
        }
    }

    /// Returns the minimum and the maximum of the values other than null, if they are known.
    pub(crate) fn bounds(&self) -> Option<[&Value; 2]> {
        let bounds = match self.possible() {
            None => [self.exact()?; 2],
            Some(Possible::OneOf(values)) => [values.first()?, values.last()?],
            Some(Possible::Between(bounds)) => bounds.each_ref(),
            _ => return None,
        };
        bounds.into_iter().all(is_ordered).then_some(bounds)
    }

    /// Returns the maximum number of elements of a collection, if it is known.
    pub(crate) fn max_length(&self) -> Option<usize> {
        let length = |value: &Value| {
            matches!(value, Value::List(_) | Value::Null).then(|| value.items().len())
        };
        match self.possible() {
            None => length(self.exact()?),
            Some(Possible::OneOf(values)) => values.iter().map(length).max()?,
            Some(Possible::Permutation(value)) => length(value),
            Some(Possible::Collection(length)) => Some(*length),
            Some(Possible::Between(_) | Possible::Any) => None,
        }
    }

    pub(crate) fn contains(&self, value: &Value) -> bool {
        match self.possible() {
            None => self.exact() == Some(value),
            _ if *value == Value::Null => self.is_nullable(),
            Some(Possible::OneOf(values)) => values.binary_search(value).is_ok(),
            Some(Possible::Between([low, high])) => low <= value && value <= high,
            Some(Possible::Permutation(other)) => sorted_parts(other) == sorted_parts(value),
            Some(Possible::Collection(_) | Possible::Any) => true,
        }
    }

    /// Returns one of the values, or null if none is known.
    pub(crate) fn example(&self) -> Value {
        let open = match self {
            Cell::Exact(value) => return value.clone(),
            Cell::Open(open) => open,
        };
        match (&open.pick, &open.values) {
            (Some(Pick { by_row, position, .. }), _) => by_row[position % by_row.len()].clone(),
            (_, Possible::OneOf(values)) => values[0].clone(),
            (_, Possible::Between([Value::Float(low), Value::Float(high)])) => {
                low.midpoint(*high).into()
            }
            (_, Possible::Between([value, _]) | Possible::Permutation(value)) => value.clone(),
            (_, Possible::Collection(_) | Possible::Any) => Value::Null,
        }
    }
}

/// Returns all rows that the cells can be, if they are few.
pub(crate) fn combinations(cells: &[Cell]) -> Option<Vec<Vec<Value>>> {
    let mut rows = vec![Vec::from_iter(cells.iter().map(Cell::example))];
    for (column, cell) in cells.iter().enumerate().filter(|(_, cell)| cell.exact().is_none()) {
        let choices =
            cell.choices().filter(|values| values.len() * rows.len() <= 2 * MAX_CHOICES)?;
        for mut row in std::mem::take(&mut rows) {
            for value in &choices {
                row[column] = value.clone();
                rows.push(row.clone());
            }
        }
    }
    Some(rows)
}

/// Implemented by hand, so that a large set that many rows share is not compared with itself.
impl Ord for Cell {
    fn cmp(&self, other: &Cell) -> Ordering {
        match (self, other) {
            (Cell::Exact(a), Cell::Exact(b)) => a.cmp(b),
            (Cell::Open(a), Cell::Open(b)) if Rc::ptr_eq(a, b) => Ordering::Equal,
            _ => self.as_open().cmp(&other.as_open()),
        }
    }
}

impl PartialOrd for Cell {
    fn partial_cmp(&self, other: &Cell) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Cell {
    #[inline]
    fn eq(&self, other: &Cell) -> bool {
        match (self, other) {
            (Cell::Exact(a), Cell::Exact(b)) => a == b,
            _ => self.cmp(other).is_eq(),
        }
    }
}

impl Eq for Cell {}
