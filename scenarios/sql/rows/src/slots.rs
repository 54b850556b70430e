//! The constraints (*demands*) that a job's queries put on the generated values of its tables.
//!
//! A *slot* is a column, or a part of one that a query extracts: a field, an element, a number in a
//! string, or a time in a number. A value is composed from the values of its parts, so that the
//! extraction succeeds. Slots that a join compares form a *class*, which shares one set of values.

use stormglass_api::value::Value;
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_functions::types::SqlType;

/// How a query extracts a part from a value.
#[derive(Clone, PartialEq, Debug)]
pub(super) enum Access {
    Field(usize),
    /// Any element of an array, or any value of a map.
    Element,
    MapKey,
    /// A text is cast to the type of the part.
    Parsed,
    /// A text is read as a time with this pattern.
    Dated(String),
    /// A number counts units since 1970. Holds the number of nanoseconds of a unit.
    Epoch(i64),
    /// A number is divided by this constant.
    Quotient(i64),
    /// A number is multiplied by this constant.
    Product(i64),
    /// A number is taken modulo this constant.
    Remainder(i64),
    /// A text is JSON, and the part is at this path.
    Json(String),
    /// A text is split at a separator, and the part has this index.
    Split(String, usize),
}

#[derive(Debug)]
pub(super) struct Slot {
    /// Names of the column and its fields, joined by dots.
    pub(super) path: String,
    pub(super) ty: SqlType,
    /// Each part: how it is extracted, and the index of its slot.
    pub(super) parts: Vec<(Access, usize)>,
    /// Another slot of the class, or this one if it holds the demands of the class.
    leader: usize,
    /// Whether a null would fail the job.
    pub(super) is_required: bool,
    /// Whether this is the time of a table's watermark.
    pub(super) is_event_time: bool,
    /// Whether rows are sorted by it, or partitioned by it for a sort.
    pub(super) is_sort_key: bool,
    demands: Demands,
}

/// The demands on the values of a class.
#[derive(Default, Debug)]
pub(super) struct Demands {
    /// Values at and near the literals of conditions.
    pub(super) candidates: Vec<(Value, SqlType)>,
    /// The code of an insert, if `FROM_CHANGELOG` reads the values.
    pub(super) code: Option<Value>,
    /// Regular expressions that texts are matched against.
    pub(super) patterns: Vec<String>,
    /// Conditions of filters over column 0, each with the result that lets a row pass.
    pub(super) tests: Vec<(Expression, SqlType, bool)>,
    /// Whether the values identify things: keys of joins and of deduplication.
    pub(super) is_identifier: bool,
    pub(super) is_grouped: bool,
    /// Whether a number is among the slots, so that the texts have to be numbers too.
    pub(super) has_number: bool,
    /// Positive if conditions want a value above that of other slots, negative if below.
    pub(super) bound: i64,
}

/// All slots, addressed by index. Their classes are a union-find structure over `Slot::leader`.
#[derive(Default, Debug)]
pub(super) struct Slots(Vec<Slot>);

impl std::ops::Index<usize> for Slots {
    type Output = Slot;
    fn index(&self, slot: usize) -> &Slot {
        &self.0[slot]
    }
}

impl Slots {
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// Adds a slot, with parts for the members of a nested type, and returns its index.
    pub(super) fn add(&mut self, path: String, ty: SqlType) -> usize {
        let members: Vec<(Access, &str, SqlType)> = match ty {
            SqlType::Row(row) => {
                let fields = row.fields.iter().enumerate();
                fields.map(|(at, (name, ty))| (Access::Field(at), name.as_str(), *ty)).collect()
            }
            SqlType::Array(element) => vec![(Access::Element, "element", *element)],
            SqlType::Map((key, value)) => {
                vec![(Access::MapKey, "key", *key), (Access::Element, "value", *value)]
            }
            _ => Vec::new(),
        };
        let add = |(access, name, ty)| (access, self.add(format!("{path}.{name}"), ty));
        let parts = members.into_iter().map(add).collect();
        let demands = Demands { has_number: ty.is_number(), ..Demands::default() };
        let leader = self.0.len();
        let [is_required, is_event_time, is_sort_key] = [false; 3];
        self.0.push(Slot {
            path,
            ty,
            parts,
            leader,
            is_required,
            is_event_time,
            is_sort_key,
            demands,
        });
        leader
    }

    pub(super) fn mark_sort_key(&mut self, slot: usize) {
        self.0[slot].is_sort_key = true;
    }

    /// Returns a member of a value of a nested type.
    pub(super) fn member(&self, slot: usize, access: &Access) -> Option<usize> {
        self.0[slot].parts.iter().find(|(known, _)| known == access).map(|(_, part)| *part)
    }

    /// Returns a part of a slot, which is added if it is new.
    pub(super) fn part(&mut self, slot: usize, access: Access, ty: SqlType) -> usize {
        self.member(slot, &access).unwrap_or_else(|| {
            let part = self.add(self.0[slot].path.clone(), ty);
            self.0[slot].parts.push((access, part));
            part
        })
    }

    /// Returns the slot that represents the class of `slot`, and holds its demands.
    pub(super) fn class(&self, mut slot: usize) -> usize {
        while self.0[slot].leader != slot {
            slot = self.0[slot].leader;
        }
        slot
    }

    pub(super) fn demands(&self, slot: usize) -> &Demands {
        &self.0[self.class(slot)].demands
    }

    pub(super) fn demands_mut(&mut self, slot: usize) -> &mut Demands {
        let class = self.class(slot);
        &mut self.0[class].demands
    }

    /// Puts two slots into one class.
    pub(super) fn unite(&mut self, a: usize, b: usize) {
        let (a, b) = (self.class(a), self.class(b));
        if a != b {
            let mut other = std::mem::take(&mut self.0[b].demands);
            self.0[b].leader = a;
            let demands = &mut self.0[a].demands;
            demands.candidates.append(&mut other.candidates);
            demands.patterns.append(&mut other.patterns);
            demands.tests.append(&mut other.tests);
            demands.is_identifier |= other.is_identifier;
            demands.is_grouped |= other.is_grouped;
            demands.code = demands.code.take().or(other.code);
            demands.has_number |= other.has_number;
        }
    }

    pub(super) fn require(&mut self, slot: usize) {
        self.0[slot].is_required = true;
    }

    pub(super) fn mark_event_time(&mut self, slot: usize) {
        self.0[slot].is_event_time = true;
        self.require(slot);
    }

    /// Whether `predicate` holds for a slot or for any of its parts.
    pub(super) fn any(&self, slot: usize, predicate: &dyn Fn(usize) -> bool) -> bool {
        predicate(slot) || self.0[slot].parts.iter().any(|(_, part)| self.any(*part, predicate))
    }
}
