//! Relations: what a statement means, as a tree of operators.

use std::sync::Arc;

use stormglass_engine::api::value::Value;

use crate::aggregate::{Aggregate, Call};
use crate::expression::{EQUAL, Expression, Node, Operation};
use crate::recognition::Recognition;
use crate::syntax::Place;
use crate::types::SqlType;

/// What a column means besides its values.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Role {
    #[default]
    Plain,
    /// The event time, of which there are watermarks.
    Rowtime,
    /// The time at which a row is processed. It only orders rows, and is null.
    Proctime,
    WindowStart,
    WindowEnd,
}

/// A column of a relation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Column {
    pub(crate) name: String,
    pub(crate) ty: SqlType,
    pub(crate) role: Role,
}

/// Something that is done to each row alone.
#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Step {
    Filter(Expression),
    Project(Vec<Expression>),
    /// Adds columns.
    Extend(Vec<Expression>),
    /// Adds start, end and time of each window that contains the time in a column.
    Windows(usize, Windows),
    /// Gives the row as often as this number says.
    Repeat(Expression),
    /// Joins the row with rows that never change.
    LookUp {
        rows: Arc<[Vec<Value>]>,
        on: Option<Expression>,
        how: JoinType,
        width: usize,
    },
    /// Writes the kind and all values as people read them, in columns of these names and types.
    Present(Vec<(String, SqlType)>),
}

/// Windows of one length, in milliseconds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Windows {
    pub(crate) size: i64,
    /// From one window to the next one, or from the end of one to that of the next if they grow.
    pub(crate) step: i64,
    pub(crate) offset: i64,
    /// Whether windows begin together and grow (`CUMULATE`).
    pub(crate) grow: bool,
}

/// A column by which rows are sorted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Order {
    pub(crate) column: usize,
    pub(crate) ty: SqlType,
    pub(crate) descending: bool,
    pub(crate) nulls_first: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum JoinType {
    /// Whether rows without a partner stay: of the left side, of the right one.
    Both([bool; 2]),
    /// Left rows with a partner.
    Semi,
    /// Left rows without one.
    Anti,
}

/// The rows that `OVER` looks at: up to the current one, from the first one on or from this number
/// of rows or milliseconds before.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Frame {
    pub(crate) rows: bool,
    pub(crate) before: Option<i64>,
}

/// A temporal join: each left row meets the version that the right side had at its time.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct AsOf {
    /// The columns with the event times of both sides.
    pub(crate) times: [usize; 2],
    /// The conditions that find the versions of a key, by their positions among all conditions.
    /// The others decide whether the valid version is joined.
    pub(crate) keys: Vec<usize>,
}

/// An operator. Columns are given by their numbers.
#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Operator {
    /// A declared table.
    Table(usize),
    /// Rows that are written down.
    Values(Arc<[Vec<Value>]>),
    Step(Step),
    Union,
    Join {
        how: JoinType,
        /// Over the columns of both sides.
        on: Vec<Expression>,
        as_of: Option<AsOf>,
        place: Place,
    },
    Group {
        keys: Vec<usize>,
        calls: Vec<Call>,
    },
    Over {
        partition: Vec<usize>,
        order: Vec<Order>,
        calls: Vec<Call>,
        frame: Frame,
        place: Place,
    },
    /// The rows from a place to another one; adds the place as a column.
    Rank {
        partition: Vec<usize>,
        order: Vec<Order>,
        from: i64,
        to: i64,
        /// Whether somebody needs that column.
        numbered: bool,
    },
    /// In the order of event time.
    Sort(Vec<Order>),
    /// Rows that fit a pattern.
    Match(Arc<Recognition>),
    /// Windows that end after a gap: adds start, end and time.
    Sessions {
        partition: Vec<usize>,
        time: usize,
        gap: i64,
    },
}

/// An operator with its inputs and the columns of its rows.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Relation {
    pub(crate) operator: Operator,
    pub(crate) inputs: Vec<Relation>,
    pub(crate) columns: Vec<Column>,
}

impl Column {
    pub(crate) fn new(name: impl Into<String>, ty: SqlType) -> Column {
        Column { name: name.into(), ty, role: Role::Plain }
    }
    pub(crate) fn with(self, role: Role) -> Column {
        Column { role, ..self }
    }
}

/// Whether columns are those of a window: both its start and its end are there.
pub(crate) fn of_window(columns: &[Column]) -> bool {
    let has = |role| columns.iter().any(|column| column.role == role);
    has(Role::WindowStart) && has(Role::WindowEnd)
}

/// Groups have an event time only if each is within a window.
pub(crate) fn without_time(columns: &mut [Column]) {
    if !of_window(columns) {
        columns.iter_mut().for_each(|column| column.role = Role::Plain);
    }
}

impl Relation {
    pub(crate) fn width(&self) -> usize {
        self.columns.len()
    }

    /// Whether an operator may wait for event time.
    pub(crate) fn is_timed(&self) -> bool {
        let has_time = |of: &Relation| of.columns.iter().any(|of| of.role == Role::Rowtime);
        let waits = match &self.operator {
            Operator::Step(step) => matches!(step, Step::Windows(..)),
            Operator::Table(_) | Operator::Values(_) | Operator::Union => false,
            // Windows have their time from below.
            Operator::Group { .. } => false,
            Operator::Join { as_of, .. } => as_of.is_some() || self.inputs.iter().all(has_time),
            _ => true,
        };
        waits || self.inputs.iter().any(Relation::is_timed)
    }

    /// Does something to each row.
    pub(crate) fn step(self, step: Step, columns: Vec<Column>) -> Relation {
        Relation { operator: Operator::Step(step), inputs: vec![self], columns }
    }

    /// Adds columns without names.
    pub(crate) fn extend(self, more: Vec<Expression>) -> Relation {
        let mut columns = self.columns.clone();
        columns.extend(more.iter().map(|one| Column::new("", one.ty)));
        self.step(Step::Extend(more), columns)
    }

    /// Each row once.
    pub(crate) fn distinct(self) -> Relation {
        let mut columns = self.columns.clone();
        without_time(&mut columns);
        let operator = Operator::Group { keys: (0..columns.len()).collect(), calls: Vec::new() };
        Relation { operator, inputs: vec![self], columns }
    }

    /// Keeps only the first columns.
    pub(crate) fn first(self, count: usize) -> Relation {
        if self.width() == count {
            return self;
        }
        let columns: Vec<Column> = self.columns[..count].to_vec();
        let all = columns.iter().enumerate().map(|(at, of)| Expression::column(at, of.ty));
        let project = Step::Project(all.collect());
        self.step(project, columns)
    }

    /// The columns in which these expressions stand. Those that are none yet are added; without any
    /// expression it is one with the same value everywhere, so that all rows come together.
    pub(crate) fn keyed(self, by: Vec<Expression>) -> (Relation, Vec<usize>) {
        let by = match by.is_empty() {
            true => vec![Expression::literal(0_i64, SqlType::Int)],
            false => by,
        };
        let (mut more, mut places) = (Vec::new(), Vec::new());
        for one in by {
            places.push(one.as_column().unwrap_or(self.width() + more.len()));
            if one.as_column().is_none() {
                more.push(one);
            }
        }
        let keyed = if more.is_empty() { self } else { self.extend(more) };
        (keyed, places)
    }

    /// Only the rows for which all conditions hold. They are tested as early as possible: what two
    /// sides of a join have to have in common becomes a part of the join.
    pub(crate) fn filter(mut self, conditions: Vec<Expression>) -> Relation {
        if conditions.is_empty() {
            return self;
        }
        match &mut self.operator {
            // The inner conditions stay first: they may keep a row from failing the outer ones.
            Operator::Step(Step::Filter(inner)) => {
                let all = [inner.clone().conditions(), conditions].concat();
                Relation { columns: self.columns, ..self.inputs.remove(0).filter(all) }
            }
            Operator::Step(step @ (Step::Project(_) | Step::Extend(_))) => {
                let below = self.inputs.remove(0);
                let conditions = match step {
                    Step::Project(row) => conditions.iter().map(|one| one.over(row)).collect(),
                    Step::Extend(more) => {
                        let kept = below.columns.iter().enumerate();
                        let kept = kept.map(|(at, of)| Expression::column(at, of.ty));
                        let row: Vec<Expression> = kept.chain(more.iter().cloned()).collect();
                        conditions.iter().map(|one| one.over(&row)).collect()
                    }
                    _ => conditions,
                };
                below.filter(conditions).step(step.clone(), self.columns)
            }
            Operator::Union => {
                let inputs = std::mem::take(&mut self.inputs).into_iter();
                self.inputs = inputs.map(|input| input.filter(conditions.clone())).collect();
                self
            }
            Operator::Join { how: JoinType::Both(_), as_of: None, .. } => self.joined(conditions),
            Operator::Over { .. } => self.ranked(conditions),
            _ => self.filtered(conditions),
        }
    }

    fn filtered(self, conditions: Vec<Expression>) -> Relation {
        let columns = self.columns.clone();
        match Expression::all(conditions) {
            Some(condition) => self.step(Step::Filter(condition), columns),
            None => self,
        }
    }

    fn joined(mut self, conditions: Vec<Expression>) -> Relation {
        let Operator::Join { how: JoinType::Both(outer), on, .. } = &mut self.operator else {
            return self.filtered(conditions);
        };
        let left = self.inputs[0].width();
        // A row without a partner fails a condition on what the partner would have.
        for condition in &conditions {
            outer[0] &= !condition.cannot_be(true, &|at| at >= left);
            outer[1] &= !condition.cannot_be(true, &|at| at < left);
        }
        let (mut below, mut above) = ([Vec::new(), Vec::new()], Vec::new());
        for condition in conditions {
            let uses = |side: usize| {
                condition.any(
                    &|node| matches!(node, Node::Column(at) if usize::from(*at >= left) == side),
                )
            };
            match (uses(0), uses(1)) {
                (true, false) if !outer[1] => below[0].push(condition),
                (false, true) if !outer[0] => below[1].push(condition.moved(&|at| at - left)),
                _ if *outer == [false; 2] => on.push(condition),
                _ => above.push(condition),
            }
        }
        let inputs = std::mem::take(&mut self.inputs).into_iter().zip(below);
        self.inputs = inputs.map(|(input, conditions)| input.filter(conditions)).collect();
        self.filtered(above)
    }

    /// A limit on row numbers makes a ranking of them.
    fn ranked(self, conditions: Vec<Expression>) -> Relation {
        let Operator::Over { partition, order, calls, .. } = &self.operator else {
            return self.filtered(conditions);
        };
        let is_numbered = matches!(&calls[..], [call] if call.function == Aggregate::RowNumber);
        let number = self.width() - 1;
        let (mut from, mut to, mut rest) = (1, i64::MAX, Vec::new());
        for condition in conditions {
            match limits(&condition, number).filter(|_| is_numbered) {
                Some((least, most)) => (from, to) = (from.max(least), to.min(most)),
                None => rest.push(condition),
            }
        }
        if to == i64::MAX {
            let mut all = rest;
            if from > 1 {
                let least = Expression::literal(from, SqlType::BigInt);
                let number = Expression::column(number, SqlType::BigInt);
                let at_least = Operation::Compare([false, true, true]);
                all.push(Expression::test(at_least, vec![number, least]));
            }
            return self.filtered(all);
        }
        let operator = Operator::Rank {
            partition: partition.clone(),
            order: order.clone(),
            from,
            to,
            numbered: true,
        };
        Relation { operator, ..self }.filtered(rest)
    }
}

/// Finds out which rankings have to number their rows, given the columns that somebody needs. Notes
/// the columns of each table that are read.
pub(crate) fn trim(relation: &mut Relation, needed: &[bool], tables: &mut [Vec<bool>]) {
    let widths: Vec<usize> = relation.inputs.iter().map(Relation::width).collect();
    let mut below: Vec<Vec<bool>> = widths.iter().map(|width| vec![true; *width]).collect();
    let reads = |needed: &mut Vec<bool>, one: &Expression| {
        let read = std::cell::RefCell::new(needed);
        one.any(&|node| {
            if let Node::Column(at) = node {
                read.borrow_mut()[*at] = true;
            }
            false
        });
    };
    match &mut relation.operator {
        Operator::Step(step) => {
            let width = widths[0];
            let mut wanted = match step {
                Step::Project(_) => vec![false; width],
                _ => needed[..width].to_vec(),
            };
            match step {
                Step::Filter(one) | Step::Repeat(one) => reads(&mut wanted, one),
                Step::Project(all) | Step::Extend(all) => {
                    let needed = &needed[needed.len() - all.len()..];
                    for (one, needed) in all.iter_mut().zip(needed) {
                        if *needed {
                            reads(&mut wanted, one);
                        } else if matches!(one.node, Node::Call(..)) {
                            // Its columns may not be read, and it could fail without them.
                            one.node = Node::Literal(Value::Null);
                        }
                    }
                }
                Step::Windows(at, _) => wanted[*at] = true,
                Step::LookUp { .. } => wanted.fill(true),
                Step::Present(_) => {}
            }
            below[0] = wanted;
        }
        Operator::Union => below.iter_mut().for_each(|below| *below = needed.to_vec()),
        Operator::Group { keys, calls } => {
            let mut wanted = vec![false; widths[0]];
            keys.iter().for_each(|at| wanted[*at] = true);
            for call in calls {
                call.of.iter().chain(&call.filter).for_each(|one| reads(&mut wanted, one));
            }
            below[0] = wanted;
        }
        Operator::Rank { numbered, .. } => *numbered = needed[widths[0]],
        Operator::Table(at) => {
            tables[*at].iter_mut().zip(needed).for_each(|(read, needed)| *read |= needed);
        }
        Operator::Join { on, .. } => {
            let mut wanted = needed.to_vec();
            wanted.resize(widths[0] + widths[1], false);
            on.iter().for_each(|one| reads(&mut wanted, one));
            // How both are joined can depend on columns with a role.
            let columns = relation.inputs.iter().flat_map(|input| &input.columns);
            let roles = columns.map(|column| column.role != Role::Plain);
            wanted.iter_mut().zip(roles).for_each(|(wanted, role)| *wanted |= role);
            below = vec![wanted[..widths[0]].to_vec(), wanted[widths[0]..].to_vec()];
        }
        _ => {}
    }
    for (input, needed) in relation.inputs.iter_mut().zip(&below) {
        trim(input, needed, tables);
    }
}

/// Least and most number that a condition allows for a column.
fn limits(condition: &Expression, column: usize) -> Option<(i64, i64)> {
    let Node::Call(Operation::Compare(orders), of) = &condition.node else { return None };
    let (a, b) = (&of[0], &of[1]);
    if !a.ty.is_integer() {
        return None;
    }
    let (limit, orders) = match (a.as_column(), b.as_column()) {
        (Some(at), None) if at == column => (b.as_literal()?.as_int()?, *orders),
        (None, Some(at)) if at == column => {
            (a.as_literal()?.as_int()?, [orders[2], orders[1], orders[0]])
        }
        _ => return None,
    };
    Some(match orders {
        [false, true, false] => (limit, limit),
        [true, true, false] => (1, limit),
        [true, false, false] => (1, limit.saturating_sub(1)),
        [false, true, true] => (limit, i64::MAX),
        [false, false, true] => (limit.saturating_add(1), i64::MAX),
        _ => return None,
    })
}

/// Whether a condition says that a left and a right column are equal, and whether null equals null.
/// Returns the expressions of both sides, each over the columns of its own.
pub(crate) fn equality(
    condition: &Expression,
    left: usize,
) -> Option<(Expression, Expression, bool)> {
    let (of, nulls) = match &condition.node {
        Node::Call(operation, of) if *operation == EQUAL => (of, false),
        Node::Call(Operation::Not, of) => match &of[0].node {
            Node::Call(Operation::IsDistinct, of) => (of, true),
            _ => return None,
        },
        _ => return None,
    };
    let side = |one: &Expression| {
        let uses = |side: usize| {
            one.any(&|node| matches!(node, Node::Column(at) if usize::from(*at >= left) == side))
        };
        match (uses(0), uses(1)) {
            (true, false) => Some(0),
            (false, true) => Some(1),
            _ => None,
        }
    };
    let right = |one: &Expression| one.moved(&|at| at - left);
    match (side(&of[0])?, side(&of[1])?) {
        (0, 1) => Some((of[0].clone(), right(&of[1]), nulls)),
        (1, 0) => Some((of[1].clone(), right(&of[0]), nulls)),
        _ => None,
    }
}

/// How a column changes when the row of a key is updated.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Trend {
    Constant,
    /// Never null.
    Counts,
    /// Null at first, perhaps.
    Rises,
    /// Null at first, perhaps.
    Falls,
    Unknown,
}

/// What is known of the changes of a relation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Changes {
    /// Whether rows are updated or deleted.
    pub(crate) updates: bool,
    /// Whether a row can go without another one of the same `key` taking its place.
    pub(crate) deletes: bool,
    /// Whether rows come in step with the watermark. Those of a join without a limit of time, or of
    /// a ranking, come whenever another row causes them: no operator may drop them as late.
    pub(crate) timely: bool,
    /// Columns of which each row has other values, by which it can be updated.
    pub(crate) key: Option<Vec<usize>>,
    pub(crate) trends: Vec<Trend>,
}

impl Changes {
    /// Changes of which nothing is known but whether rows are updated.
    pub(crate) fn unknown(width: usize, updates: bool, timely: bool) -> Changes {
        let trends = vec![Trend::Unknown; width];
        Changes { updates, deletes: updates, timely, key: None, trends }
    }

    /// Notes a condition that rows have to meet: an update can make a row fail it.
    fn filter(&mut self, condition: &Expression) {
        let changes = |at: &usize| self.trends.get(*at).is_some_and(|of| *of != Trend::Constant);
        let can_change = condition.any(&|node| matches!(node, Node::Column(at) if changes(at)));
        self.deletes |= self.updates && can_change;
    }
}

/// How the changes of steps follow from those below.
pub(crate) fn after_steps(mut changes: Changes, steps: &[Step]) -> Changes {
    for step in steps {
        match step {
            Step::Present(_) => {}
            Step::Filter(condition) => changes.filter(condition),
            Step::Extend(more) => changes.trends.extend(more.iter().map(|_| Trend::Unknown)),
            Step::Windows(..) => changes.trends.extend([Trend::Unknown; 3]),
            Step::Repeat(_) => changes.key = None,
            Step::LookUp { how: JoinType::Both(_), width, .. } => {
                changes.key = None;
                changes.trends.resize(changes.trends.len() + width, Trend::Unknown);
            }
            Step::LookUp { on, .. } => on.iter().for_each(|on| changes.filter(on)),
            Step::Project(row) => {
                let trend = |one: &Expression| {
                    let at = one.as_column().and_then(|at| changes.trends.get(at).copied());
                    at.unwrap_or(Trend::Unknown)
                };
                let trends = row.iter().map(trend).collect();
                let place = |at: &usize| row.iter().position(|one| one.as_column() == Some(*at));
                let key = changes.key.as_ref().and_then(|key| key.iter().map(place).collect());
                changes = Changes { trends, key, ..changes };
            }
        }
    }
    changes
}

impl Windows {
    /// The windows that contain a moment: start and end of each.
    pub(crate) fn of(&self, moment: i64) -> impl Iterator<Item = (i64, i64)> + use<> {
        let Windows { size, step, offset, grow } = *self;
        let unit = if grow { size } else { step };
        let last = moment - (moment - offset).rem_euclid(unit);
        let (first, count) = match grow {
            true => ((moment - last) / step, size / step),
            false => (0, (size - (moment - last) - 1).div_euclid(step) + 1),
        };
        (first..count).map(move |n| match grow {
            true => (last, last + (n + 1) * step),
            false => (last - n * step, last - n * step + size),
        })
    }
}

/// The order of two rows.
pub(crate) fn compare(order: &[Order], a: &[Value], b: &[Value]) -> std::cmp::Ordering {
    for by in order {
        let (a, b) = (&a[by.column], &b[by.column]);
        let found = match (a == &Value::Null, b == &Value::Null) {
            (false, false) => {
                let found = crate::cast::compare(a, b, by.ty);
                if by.descending { found.reverse() } else { found }
            }
            (a, b) if by.nulls_first => b.cmp(&a),
            (a, b) => a.cmp(&b),
        };
        if found.is_ne() {
            return found;
        }
    }
    std::cmp::Ordering::Equal
}
