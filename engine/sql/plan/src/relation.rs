//! The logical plan: a tree of relational operators.

use std::sync::Arc;

use stormglass_api::value::Value;
use stormglass_sim::time::Span;

use crate::aggregate::{Aggregate, AggregateCall};
use crate::constraints::{SinkConstraints, SinkEncoder};
use crate::datetime::zone::Zone;
use crate::expression::{EQUAL, Expression, Node, Operation};
use crate::match_recognize::MatchSpec;
use crate::syntax::TextRange;
use crate::types::SqlType;
use crate::unnest::Unnest;

/// The meaning of a column as a time attribute or window bound.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Role {
    #[default]
    Plain,
    /// Event time, covered by watermarks.
    Rowtime,
    /// Processing time. Used only to order rows; the value is always null.
    Proctime,
    /// The value of `CURRENT_WATERMARK`.
    Watermark,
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

/// A stateless operation on single rows.
#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Step {
    Filter(Expression),
    Project(Vec<Expression>),
    /// Appends columns.
    Extend(Vec<Expression>),
    /// Emits the row once per window that contains the time in this column, with window start, end
    /// and time appended.
    Windows(usize, WindowAssigner),
    /// Emits the row as many times as the expression specifies.
    Repeat(Expression),
    Unnest(Box<Unnest>),
    /// Joins the row with a constant set of rows.
    LookUp {
        rows: Arc<[Vec<Value>]>,
        on: Option<Expression>,
        join_type: JoinType,
        width: usize,
    },
    /// Drops `-U`. In a list of steps it also tells the planner that the consumer takes upserts.
    DropUpdateBefore,
    /// Checks the constraints of a sink.
    Enforce(Arc<SinkConstraints>),
    /// Formats the row kind and all values for display, as columns with these names and types.
    /// A change that the sink cannot encode fails the job.
    Format(Vec<(String, SqlType)>, Option<Arc<dyn SinkEncoder>>),
}

/// Assigner for `TUMBLE`, `HOP` and `CUMULATE` windows. Lengths are in milliseconds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct WindowAssigner {
    pub(crate) size: i64,
    /// Distance between the ends of consecutive windows.
    pub(crate) step: i64,
    pub(crate) offset: i64,
    /// Whether windows share their start and grow by `step` (`CUMULATE`).
    pub(crate) is_cumulative: bool,
    /// Whether the query has the older syntax, for which Flink has another operator.
    pub(crate) in_group_by: bool,
    /// The zone of the bounds, if the times are instants and the zone is not UTC.
    pub(crate) zone: Option<Zone>,
}

/// A sort column with its direction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Order {
    pub(crate) column: usize,
    pub(crate) ty: SqlType,
    pub(crate) descending: bool,
    pub(crate) nulls_first: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum JoinType {
    /// The flags select whether unmatched rows of the left and of the right side are kept.
    InnerOrOuter([bool; 2]),
    /// Left rows with a match.
    Semi,
    /// Left rows without a match.
    Anti,
}

/// The frame of an `OVER` window, which always ends at the current row.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Frame {
    /// Whether the frame is `ROWS` rather than `RANGE`.
    pub(crate) by_rows: bool,
    /// Number of preceding rows or milliseconds; `None` for `UNBOUNDED PRECEDING`.
    pub(crate) preceding: Option<i64>,
}

/// A temporal join: each left row is joined with the version of the right side at its event time.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct AsOf {
    /// The event-time column of each side.
    pub(crate) times: [usize; 2],
    /// Indices of the join conditions that compare the version key. The other conditions filter the
    /// version that is found.
    pub(crate) keys: Vec<usize>,
}

/// A relational operator. Columns are referenced by index.
#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Operator {
    /// Scan of the declared table with this index.
    Table(usize),
    /// Literal rows.
    Values(Arc<[Vec<Value>]>),
    Step(Step),
    Union,
    Join {
        join_type: JoinType,
        /// Conditions over the columns of both sides.
        on: Vec<Expression>,
        as_of: Option<AsOf>,
        /// Time to live of each side's state, from the hint `STATE_TTL`. Zero is for ever.
        ttl: [Option<Span>; 2],
        location: TextRange,
    },
    /// Joins each left row with the rows that a table has when the row is processed. The right
    /// input is the scan of that table.
    LookupJoin {
        /// Whether left rows without a match are kept.
        is_outer: bool,
        on: Vec<Expression>,
        location: TextRange,
    },
    Group {
        keys: Vec<usize>,
        calls: Vec<AggregateCall>,
        /// Time to live of the state, from the hint `STATE_TTL`. Zero is for ever.
        ttl: Option<Span>,
    },
    Over {
        partition: Vec<usize>,
        order: Vec<Order>,
        calls: Vec<AggregateCall>,
        frame: Frame,
        location: TextRange,
    },
    /// Top-N: keeps the rows ranked `from..=to`, counted from 1, and appends the row number.
    Rank {
        partition: Vec<usize>,
        order: Vec<Order>,
        from: i64,
        to: i64,
        /// Whether a downstream operator reads the row number.
        needs_row_number: bool,
        /// The columns that no downstream operator reads.
        unread: Vec<usize>,
    },
    /// Sort. On a stream, the first key is the event time.
    Sort(Vec<Order>),
    /// Appends the watermark at the time when a row is processed.
    CurrentWatermark,
    /// `MATCH_RECOGNIZE`.
    Match(Arc<MatchSpec>),
    /// Session windows: appends window start, end and time.
    Sessions {
        partition: Vec<usize>,
        time: usize,
        gap: i64,
    },
}

/// An operator with its inputs and output columns.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Relation {
    pub(crate) operator: Operator,
    pub(crate) inputs: Vec<Relation>,
    pub(crate) columns: Vec<Column>,
}

impl Step {
    /// Whether the step reads neither the clock nor random numbers.
    pub(crate) fn is_deterministic(&self) -> bool {
        match self {
            Step::Project(all) | Step::Extend(all) => all.iter().all(Expression::is_deterministic),
            Step::Filter(expr) | Step::Repeat(expr) | Step::LookUp { on: Some(expr), .. } => {
                expr.is_deterministic()
            }
            _ => true,
        }
    }
}

impl Column {
    pub(crate) fn new(name: impl Into<String>, ty: SqlType) -> Column {
        Column { name: name.into(), ty, role: Role::Plain }
    }
    pub(crate) fn with_role(self, role: Role) -> Column {
        Column { role, ..self }
    }
}

/// Whether the columns include both the start and the end of a window.
pub(crate) fn has_window(columns: &[Column]) -> bool {
    let has = |role| columns.iter().any(|column| column.role == role);
    has(Role::WindowStart) && has(Role::WindowEnd)
}

/// Whether a condition becomes huge if `exprs` replace the columns from `first` on. Through a chain
/// of views it could double with each.
fn outgrows(conditions: &[Expression], exprs: &[Expression], first: usize) -> bool {
    const MAX_GROWN_SIZE: usize = 1000;
    let replaced = |at: usize| at.checked_sub(first).map_or(1, |at| exprs[at].size());
    conditions
        .iter()
        .any(|condition| condition.size_with(&replaced) > condition.size().max(MAX_GROWN_SIZE))
}

/// Clears the time roles of grouping columns, unless they include a window.
pub(crate) fn clear_time_roles(columns: &mut [Column]) {
    if !has_window(columns) {
        columns.iter_mut().for_each(|column| column.role = Role::Plain);
    }
}

impl Relation {
    pub(crate) fn width(&self) -> usize {
        self.columns.len()
    }

    /// Whether `predicate` holds for any operator of the tree.
    pub(crate) fn any(&self, predicate: &dyn Fn(&Relation) -> bool) -> bool {
        predicate(self) || self.inputs.iter().any(|input| input.any(predicate))
    }

    /// Returns the indices of the tables that the tree reads.
    pub(crate) fn scanned_tables(&self) -> std::collections::BTreeSet<usize> {
        match self.operator {
            Operator::Table(at) => [at].into(),
            _ => self.inputs.iter().flat_map(Relation::scanned_tables).collect(),
        }
    }

    /// Whether any operator in the tree may wait for the watermark.
    pub(crate) fn uses_event_time(&self) -> bool {
        let has_time = |relation: &Relation| {
            relation.columns.iter().any(|column| column.role == Role::Rowtime)
        };
        let waits = match &self.operator {
            Operator::Step(step) => matches!(step, Step::Windows(..)),
            Operator::Table(_) | Operator::Values(_) | Operator::Union => false,
            // For a window aggregate, the window operator in the input counts.
            Operator::Group { .. } | Operator::LookupJoin { .. } => false,
            Operator::Join { as_of, .. } => as_of.is_some() || self.inputs.iter().all(has_time),
            _ => true,
        };
        waits || self.inputs.iter().any(Relation::uses_event_time)
    }

    /// Returns the zone of the bounds of the nearest windows in the tree, unless it is UTC.
    pub(crate) fn window_zone(&self) -> Option<Zone> {
        match (&self.operator, self.inputs.first().map(|input| &input.operator)) {
            (Operator::Step(Step::Windows(_, windows)), _) => windows.zone,
            (Operator::Step(Step::Project(all)), Some(Operator::Sessions { .. })) => {
                all.iter().zip(&self.columns).find_map(|(bound, column)| match bound.node {
                    Node::Call(Operation::Shift { zone, .. }, _)
                        if column.role == Role::WindowEnd =>
                    {
                        Some(zone)
                    }
                    _ => None,
                })
            }
            _ => self.inputs.iter().find_map(Relation::window_zone),
        }
    }

    /// Whether a condition over the columns of all inputs reads a processing time.
    pub(crate) fn reads_proctime(&self, condition: &Expression) -> bool {
        let role = |at| {
            self.inputs.iter().flat_map(|input| &input.columns).nth(at).map(|column| column.role)
        };
        condition
            .any_leaf(&|node| matches!(node, Node::Column(at) if role(*at) == Some(Role::Proctime)))
    }

    /// Returns one row without columns, the input of a query without `FROM`.
    pub(crate) fn one_row() -> Relation {
        let operator = Operator::Values([Vec::new()].into());
        Relation { operator, inputs: Vec::new(), columns: Vec::new() }
    }

    /// Adds a stateless step with these output columns.
    pub(crate) fn step(self, step: Step, columns: Vec<Column>) -> Relation {
        Relation { operator: Operator::Step(step), inputs: vec![self], columns }
    }

    /// Appends unnamed columns.
    pub(crate) fn extend(self, exprs: Vec<Expression>) -> Relation {
        let mut columns = self.columns.clone();
        columns.extend(exprs.iter().map(|expr| Column::new("", expr.ty)));
        self.step(Step::Extend(exprs), columns)
    }

    /// Removes duplicate rows.
    pub(crate) fn distinct(self) -> Relation {
        let mut columns = self.columns.clone();
        clear_time_roles(&mut columns);
        let operator =
            Operator::Group { keys: (0..columns.len()).collect(), calls: Vec::new(), ttl: None };
        Relation { operator, inputs: vec![self], columns }
    }

    /// Projects to the first `count` columns.
    pub(crate) fn truncate(self, count: usize) -> Relation {
        if self.width() == count {
            return self;
        }
        let columns: Vec<Column> = self.columns[..count].to_vec();
        let exprs =
            columns.iter().enumerate().map(|(at, column)| Expression::column(at, column.ty));
        let project = Step::Project(exprs.collect());
        self.step(project, columns)
    }

    /// Returns the relation and the column index of each key, appending columns for computed keys.
    /// Without keys, a constant key is added so that all rows form one group.
    pub(crate) fn with_keys(self, keys: Vec<Expression>) -> (Relation, Vec<usize>) {
        let by = match keys.is_empty() {
            true => vec![Expression::literal(0_i64, SqlType::Int)],
            false => keys,
        };
        let (mut computed, mut indices) = (Vec::new(), Vec::new());
        for key in by {
            indices.push(key.as_column().unwrap_or(self.width() + computed.len()));
            if key.as_column().is_none() {
                computed.push(key);
            }
        }
        let keyed = if computed.is_empty() { self } else { self.extend(computed) };
        (keyed, indices)
    }

    /// Filters by all `conditions`, pushing them down as far as possible. Conditions on both sides
    /// of an inner join become join conditions.
    pub(crate) fn filter(mut self, conditions: Vec<Expression>) -> Relation {
        if conditions.is_empty() {
            return self;
        }
        // The clock and random values are read where the query says, and only once.
        if !conditions.iter().all(Expression::is_deterministic) {
            let (pushed, kept) = conditions.into_iter().partition(Expression::is_deterministic);
            return self.filter(pushed).add_filter(kept);
        }
        match &mut self.operator {
            Operator::Step(step) if !step.is_deterministic() => self.add_filter(conditions),
            Operator::Step(Step::Project(row)) if outgrows(&conditions, row, 0) => {
                self.add_filter(conditions)
            }
            Operator::Step(Step::Extend(more))
                if outgrows(&conditions, more, self.inputs[0].width()) =>
            {
                self.add_filter(conditions)
            }
            // Inner conditions stay first: they may guard the outer ones against errors.
            Operator::Step(Step::Filter(inner)) => {
                let all = [inner.clone().conjuncts(), conditions].concat();
                Relation { columns: self.columns, ..self.inputs.remove(0).filter(all) }
            }
            Operator::Step(step @ (Step::Project(_) | Step::Extend(_))) => {
                let input = self.inputs.remove(0);
                let conditions = match step {
                    Step::Project(row) => {
                        conditions.iter().map(|condition| condition.substitute(row)).collect()
                    }
                    Step::Extend(more) => {
                        let kept = input.columns.iter().enumerate();
                        let kept = kept.map(|(at, column)| Expression::column(at, column.ty));
                        let row: Vec<Expression> = kept.chain(more.iter().cloned()).collect();
                        conditions.iter().map(|condition| condition.substitute(&row)).collect()
                    }
                    _ => conditions,
                };
                input.filter(conditions).step(step.clone(), self.columns)
            }
            Operator::Union => {
                let inputs = std::mem::take(&mut self.inputs).into_iter();
                self.inputs = inputs.map(|input| input.filter(conditions.clone())).collect();
                self
            }
            Operator::Join { join_type: JoinType::InnerOrOuter(_), as_of: None, .. } => {
                self.push_into_join(conditions)
            }
            Operator::Over { .. } => self.rewrite_as_top_n(conditions),
            _ => self.add_filter(conditions),
        }
    }

    fn add_filter(self, conditions: Vec<Expression>) -> Relation {
        let columns = self.columns.clone();
        match Expression::conjunction(conditions) {
            Some(condition) => self.step(Step::Filter(condition), columns),
            None => self,
        }
    }

    fn push_into_join(mut self, conditions: Vec<Expression>) -> Relation {
        let Operator::Join { join_type: JoinType::InnerOrOuter(outer), on, .. } =
            &mut self.operator
        else {
            return self.add_filter(conditions);
        };
        let left_width = self.inputs[0].width();
        // A condition that rejects null-padded rows removes that outer side of the join.
        for condition in &conditions {
            outer[0] &= !condition.cannot_be(true, &|at| at >= left_width);
            outer[1] &= !condition.cannot_be(true, &|at| at < left_width);
        }
        let (mut pushed, mut residual) = ([Vec::new(), Vec::new()], Vec::new());
        for condition in conditions {
            let uses = |side: usize| {
                condition.any_leaf(
                    &|n| matches!(n, Node::Column(at) if usize::from(*at >= left_width) == side),
                )
            };
            match (uses(0), uses(1)) {
                (true, false) if !outer[1] => pushed[0].push(condition),
                (false, true) if !outer[0] => {
                    pushed[1].push(condition.remap_columns(&|at| at - left_width))
                }
                _ if *outer == [false; 2] => on.push(condition),
                _ => residual.push(condition),
            }
        }
        let inputs = std::mem::take(&mut self.inputs).into_iter().zip(pushed);
        self.inputs = inputs.map(|(input, conditions)| input.filter(conditions)).collect();
        self.add_filter(residual)
    }

    /// Rewrites `ROW_NUMBER` with an upper bound into a top-N.
    fn rewrite_as_top_n(self, conditions: Vec<Expression>) -> Relation {
        let Operator::Over { partition, order, calls, .. } = &self.operator else {
            return self.add_filter(conditions);
        };
        let is_row_number = matches!(&calls[..], [call] if call.function == Aggregate::RowNumber);
        let number = self.width() - 1;
        let (mut from, mut to, mut residual) = (1, i64::MAX, Vec::new());
        for condition in conditions {
            match row_number_bounds(&condition, number).filter(|_| is_row_number) {
                Some((least, most)) => (from, to) = (from.max(least), to.min(most)),
                None => residual.push(condition),
            }
        }
        if to == i64::MAX {
            let mut filters = residual;
            if from > 1 {
                let least = Expression::literal(from, SqlType::BigInt);
                let number = Expression::column(number, SqlType::BigInt);
                let at_least = Operation::Compare([false, true, true]);
                filters.push(Expression::predicate(at_least, vec![number, least]));
            }
            return self.add_filter(filters);
        }
        let operator = Operator::Rank {
            partition: partition.clone(),
            order: order.clone(),
            from,
            to,
            needs_row_number: true,
            unread: Vec::new(),
        };
        Relation { operator, ..self }.add_filter(residual)
    }
}

/// Prunes unused columns, given the output columns that are `needed`. Decides which top-Ns must
/// output row numbers, and marks the columns read from each table in `tables`.
pub(crate) fn prune_columns(relation: &mut Relation, needed: &[bool], tables: &mut [Vec<bool>]) {
    let widths: Vec<usize> = relation.inputs.iter().map(Relation::width).collect();
    let mut input_needed: Vec<Vec<bool>> = widths.iter().map(|width| vec![true; *width]).collect();
    let mark_used = |needed: &mut Vec<bool>, expr: &Expression| {
        let read = std::cell::RefCell::new(needed);
        expr.any_leaf(&|node| {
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
                Step::Filter(expr) | Step::Repeat(expr) => mark_used(&mut wanted, expr),
                Step::Project(exprs) | Step::Extend(exprs) => {
                    let needed = &needed[needed.len() - exprs.len()..];
                    for (expr, needed) in exprs.iter_mut().zip(needed) {
                        if *needed {
                            mark_used(&mut wanted, expr);
                        } else if matches!(expr.node, Node::Call(..)) {
                            // The call's inputs may be pruned, which could make it fail.
                            expr.node = Node::Literal(Value::Null);
                        }
                    }
                }
                Step::Windows(at, _) => wanted[*at] = true,
                Step::LookUp { .. } => wanted.fill(true),
                Step::Unnest(unnest) => {
                    wanted.resize(width + unnest.width, false);
                    mark_used(&mut wanted, &unnest.collection);
                    unnest.on.iter().for_each(|on| mark_used(&mut wanted, on));
                    wanted.truncate(width);
                }
                Step::Format(..) | Step::DropUpdateBefore | Step::Enforce(_) => {}
            }
            input_needed[0] = wanted;
        }
        Operator::Union => input_needed.iter_mut().for_each(|below| *below = needed.to_vec()),
        Operator::Group { keys, calls, .. } => {
            let mut wanted = vec![false; widths[0]];
            keys.iter().for_each(|at| wanted[*at] = true);
            for call in calls {
                call.args.iter().chain(&call.filter).for_each(|expr| mark_used(&mut wanted, expr));
            }
            input_needed[0] = wanted;
        }
        Operator::Sessions { partition, time, .. } => {
            input_needed[0] = needed[..widths[0]].to_vec();
            partition.iter().chain([&*time]).for_each(|at| input_needed[0][*at] = true);
        }
        Operator::Rank { needs_row_number, unread, .. } => {
            *needs_row_number = needed[widths[0]];
            *unread = (0..widths[0]).filter(|at| !needed[*at]).collect();
        }
        Operator::Table(at) => {
            tables[*at].iter_mut().zip(needed).for_each(|(read, needed)| *read |= needed);
        }
        Operator::Join { on, .. } => {
            let mut wanted = needed.to_vec();
            wanted.resize(widths[0] + widths[1], false);
            on.iter().for_each(|condition| mark_used(&mut wanted, condition));
            // The join strategy can depend on time and window columns.
            let columns = relation.inputs.iter().flat_map(|input| &input.columns);
            let roles = columns.map(|column| column.role != Role::Plain);
            wanted.iter_mut().zip(roles).for_each(|(wanted, role)| *wanted |= role);
            input_needed = vec![wanted[..widths[0]].to_vec(), wanted[widths[0]..].to_vec()];
        }
        _ => {}
    }
    for (input, needed) in relation.inputs.iter_mut().zip(&input_needed) {
        prune_columns(input, needed, tables);
    }
}

/// Returns the inclusive bounds that a comparison with a literal puts on a row number column.
fn row_number_bounds(condition: &Expression, column: usize) -> Option<(i64, i64)> {
    let Node::Call(Operation::Compare(orders), args) = &condition.node else { return None };
    let (a, b) = (&args[0], &args[1]);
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

/// Matches an equi-join condition. Returns the left and right key, each over the columns of its own
/// side, and whether null equals null.
pub(crate) fn as_equi_join(
    condition: &Expression,
    left_width: usize,
) -> Option<(Expression, Expression, bool)> {
    let (args, null_safe) = match &condition.node {
        Node::Call(operation, args) if *operation == EQUAL => (args, false),
        Node::Call(Operation::Not, args) => match &args[0].node {
            Node::Call(Operation::IsDistinct, args) => (args, true),
            _ => return None,
        },
        _ => return None,
    };
    let side = |expr: &Expression| {
        let uses = |side: usize| {
            expr.any_leaf(
                &|node| matches!(node, Node::Column(at) if usize::from(*at >= left_width) == side),
            )
        };
        match (uses(0), uses(1)) {
            (true, false) => Some(0),
            (false, true) => Some(1),
            _ => None,
        }
    };
    let right = |expr: &Expression| expr.remap_columns(&|at| at - left_width);
    match (side(&args[0])?, side(&args[1])?) {
        (0, 1) => Some((args[0].clone(), right(&args[1]), null_safe)),
        (1, 0) => Some((args[1].clone(), right(&args[0]), null_safe)),
        _ => None,
    }
}

/// Monotonicity of a column across the updates of one key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Monotonicity {
    Constant,
    /// Increasing and never null.
    Count,
    /// Increasing, but possibly null at first.
    Increasing,
    /// Decreasing, but possibly null at first.
    Decreasing,
    Unknown,
}

/// Static properties of a relation's changelog.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct ChangelogTraits {
    /// Whether rows are updated or deleted.
    pub(crate) has_updates: bool,
    /// Whether a row can be removed without being replaced by a row with the same `key`.
    pub(crate) has_deletes: bool,
    /// Whether each `-U` is followed by a `+U` with the same `key`, so that only `-D` removes rows.
    pub(crate) pairs_updates: bool,
    /// Whether rows are emitted in step with the watermark. An unbounded join or a top-N emits a
    /// row whenever another row triggers it, so no operator may drop its output as late.
    pub(crate) follows_watermark: bool,
    /// The upsert key: columns that identify a row across updates.
    pub(crate) key: Option<Vec<usize>>,
    pub(crate) monotonicity: Vec<Monotonicity>,
}

impl ChangelogTraits {
    /// Returns traits with no key and unknown monotonicity.
    pub(crate) fn unknown(
        width: usize,
        has_updates: bool,
        follows_watermark: bool,
    ) -> ChangelogTraits {
        let monotonicity = vec![Monotonicity::Unknown; width];
        ChangelogTraits {
            has_updates,
            has_deletes: has_updates,
            pairs_updates: false,
            follows_watermark,
            key: None,
            monotonicity,
        }
    }

    /// Accounts for a filter, which can turn an update into a delete.
    fn apply_filter(&mut self, condition: &Expression) {
        let changes = |at: &usize| {
            self.monotonicity.get(*at).is_some_and(|trend| *trend != Monotonicity::Constant)
        };
        let can_change =
            condition.any_leaf(&|node| matches!(node, Node::Column(at) if changes(at)));
        let is_key = |at: &usize| self.key.as_ref().is_some_and(|key| key.contains(at));
        let splits_updates = condition
            .any_leaf(&|node| matches!(node, Node::Column(at) if changes(at) && !is_key(at)));
        self.has_deletes |= self.has_updates && can_change;
        self.pairs_updates &= !splits_updates;
    }
}

/// Derives the changelog traits after `steps` from those of the input.
pub(crate) fn traits_after(mut changes: ChangelogTraits, steps: &[Step]) -> ChangelogTraits {
    for step in steps {
        match step {
            Step::Format(..) | Step::DropUpdateBefore | Step::Enforce(_) => {}
            Step::Filter(condition) => changes.apply_filter(condition),
            Step::Extend(more) => {
                changes.monotonicity.extend(more.iter().map(|_| Monotonicity::Unknown))
            }
            Step::Windows(..) => {
                changes.pairs_updates = false;
                changes.monotonicity.extend([Monotonicity::Unknown; 3]);
            }
            Step::Repeat(_) => changes.key = None,
            Step::Unnest(unnest) => {
                (changes.key, changes.has_deletes) = (None, changes.has_updates);
                changes.monotonicity.extend(vec![Monotonicity::Unknown; unnest.width]);
            }
            Step::LookUp { join_type: JoinType::InnerOrOuter(_), width, .. } => {
                changes.key = None;
                changes
                    .monotonicity
                    .resize(changes.monotonicity.len() + width, Monotonicity::Unknown);
            }
            Step::LookUp { on, .. } => on.iter().for_each(|on| changes.apply_filter(on)),
            Step::Project(row) => {
                let trend = |expr: &Expression| {
                    let at = expr.as_column().and_then(|at| changes.monotonicity.get(at).copied());
                    at.unwrap_or(Monotonicity::Unknown)
                };
                let monotonicity = row.iter().map(trend).collect();
                let projected_index =
                    |at: &usize| row.iter().position(|expr| expr.as_column() == Some(*at));
                let key =
                    changes.key.as_ref().and_then(|key| key.iter().map(projected_index).collect());
                changes = ChangelogTraits { monotonicity, key, ..changes };
            }
        }
    }
    changes
}

impl WindowAssigner {
    /// Returns start and end of each window that contains `timestamp`.
    pub(crate) fn assign(&self, timestamp: i64) -> impl Iterator<Item = (i64, i64)> + use<> {
        let WindowAssigner { size, step, offset, is_cumulative: grow, zone, .. } = *self;
        let timestamp = zone.map_or(timestamp, |zone| zone.to_local(timestamp));
        let unit = if grow { size } else { step };
        let last_start = timestamp - (timestamp - offset).rem_euclid(unit);
        let (first, count) = match grow {
            true => ((timestamp - last_start) / step, size / step),
            false => (0, (size - (timestamp - last_start) - 1).div_euclid(step) + 1),
        };
        (first..count).map(move |n| match grow {
            true => (last_start, last_start + (n + 1) * step),
            false => (last_start - n * step, last_start - n * step + size),
        })
    }
}

/// Compares two rows by the sort keys in `order`.
#[inline]
pub(crate) fn compare_rows(order: &[Order], a: &[Value], b: &[Value]) -> std::cmp::Ordering {
    for by in order {
        let (a, b) = (&a[by.column], &b[by.column]);
        let ordering = match (a == &Value::Null, b == &Value::Null) {
            (false, false) => {
                let found = crate::cast::compare(a, b, by.ty);
                if by.descending { found.reverse() } else { found }
            }
            (a, b) if by.nulls_first => b.cmp(&a),
            (a, b) => a.cmp(&b),
        };
        if ordering.is_ne() {
            return ordering;
        }
    }
    std::cmp::Ordering::Equal
}
