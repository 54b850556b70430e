//! The logical plan: a tree of relational operators.
//!
//! Two rewrites apply to it: `filters` pushes conditions towards the tables, and `pruning` drops
//! unread columns. `redundancy` removes aggregates whose results are unread. In batch mode,
//! `totals` gives a global aggregate a row for an empty input, and `final_rows` finds the operators
//! that wait for the end of the input. The other modules derive properties of the plan, find its
//! windows, and compute its `constants`.

use std::sync::Arc;

use stormglass_api::value::Value;
use stormglass_sim::time::Span;
use stormglass_sql_formats::table::Table;
use stormglass_sql_functions::aggregate::AggregateCall;
use stormglass_sql_functions::column::{Column, Role, has_window};
use stormglass_sql_functions::datetime::zone::Zone;
use stormglass_sql_functions::expression::{EQUAL, Expression, Node, Operation};
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_operators::join::JoinType;
use stormglass_sql_operators::over::Frame;
use stormglass_sql_operators::pattern::MatchSpec;
use stormglass_sql_operators::sort::Order;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_operators::stateless::changelog::ChangeCodes;
use stormglass_sql_syntax::TextRange;

pub mod changelog_mode;
pub mod clock_windows;
pub mod constants;
pub mod determinism;
mod filters;
mod final_rows;
pub mod pruning;
mod redundancy;
pub mod slicing;
pub mod time_attributes;
pub(crate) mod totals;
pub mod upsert_keys;

/// A temporal join: each left row is joined with the version of the right side at its event time.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AsOf {
    /// The event-time column of each side.
    pub times: [usize; 2],
    /// Indices of the join conditions that compare the version key. The other conditions filter the
    /// version that is found.
    pub keys: Vec<usize>,
}

/// Positions in the script of the names of the views and common table expressions through which a
/// query reaches an operator, outermost first. Each use of a view can have another plan.
pub type ViewPath = Vec<usize>;

/// A relational operator. Columns are referenced by index.
#[derive(Clone, PartialEq, Debug)]
pub enum Operator {
    /// Scan of the declared table with this index.
    Table(usize),
    Values(Arc<[Vec<Value>]>),
    /// A stateless operation, such as a filter or a projection.
    Step(Step),
    Union,
    Join {
        join_type: JoinType,
        /// Conditions over the columns of both sides.
        on: Vec<Expression>,
        as_of: Option<AsOf>,
        /// Whether the right side is written as a subquery that reads columns of the left.
        is_correlated: bool,
        /// Time to live of each side's state, from the `STATE_TTL` hint. Zero means no expiry.
        ttl: [Option<Span>; 2],
        /// The columns of both sides that the conditions or later operators read. Set by `pruning`.
        read: Vec<usize>,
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
        /// Time to live of the state, from the `STATE_TTL` hint. Zero means no expiry.
        ttl: Option<Span>,
        /// The keys of the groups that aggregate all rows: one for each empty grouping set.
        total_keys: Vec<Vec<Value>>,
        /// The input columns of the calls that `pruning` has removed. In Flink, the input still has
        /// these columns.
        unused_args: Vec<usize>,
        location: TextRange,
    },
    Over {
        partition: Vec<usize>,
        order: Vec<Order>,
        calls: Vec<AggregateCall>,
        frame: Frame,
        location: TextRange,
        view_path: ViewPath,
    },
    /// Top-N: keeps the rows ranked `from..=to`, counted from 1, and appends the row number.
    Rank {
        partition: Vec<usize>,
        order: Vec<Order>,
        from: i64,
        to: i64,
        /// Whether a downstream operator reads the row number.
        needs_row_number: bool,
        /// Whether the query has `LIMIT`, and not `ROW_NUMBER`.
        is_limit: bool,
        location: TextRange,
        view_path: ViewPath,
    },
    /// Sort. On a stream, the first key is the event time.
    Sort(Vec<Order>),
    /// Appends the watermark at the time when a row is processed.
    CurrentWatermark,
    /// `TO_CHANGELOG` or `FROM_CHANGELOG`. Keeps all columns.
    Changelog(ChangeCodes, TextRange),
    /// `MATCH_RECOGNIZE`.
    Match(Arc<MatchSpec>, TextRange),
    /// Session windows: appends window start, end and time.
    Sessions {
        partition: Vec<usize>,
        time: usize,
        gap: i64,
        /// Whether the query uses the older `GROUP BY` window syntax.
        in_group_by: bool,
        location: TextRange,
    },
}

impl Operator {
    /// Returns the input columns in which two rows must be equal to tie in the operator.
    pub fn sort_columns(&self) -> Vec<usize> {
        match self {
            Operator::Rank { partition, order, .. } | Operator::Over { partition, order, .. } => {
                partition.iter().copied().chain(order.iter().map(|by| by.column)).collect()
            }
            Operator::Sort(order) => order.iter().map(|by| by.column).collect(),
            Operator::Match(spec, _) => {
                spec.partition.iter().copied().chain([spec.time_column]).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Returns the place of the operator's clause in the script, if it has one.
    pub fn location(&self) -> Option<&TextRange> {
        match self {
            Operator::Join { location, .. }
            | Operator::LookupJoin { location, .. }
            | Operator::Group { location, .. }
            | Operator::Over { location, .. }
            | Operator::Rank { location, .. }
            | Operator::Sessions { location, .. }
            | Operator::Changelog(_, location)
            | Operator::Match(_, location) => (!location.is_empty()).then_some(location),
            _ => None,
        }
    }
}

/// An operator with its inputs and output columns.
#[derive(Clone, PartialEq, Debug)]
pub struct Relation {
    pub operator: Operator,
    pub inputs: Vec<Relation>,
    pub columns: Vec<Column>,
}

/// Clears the time roles of the `columns` that group `input` by `keys`, except those of a window.
pub(crate) fn clear_time_roles(columns: &mut [Column], input: &mut Relation, keys: &[usize]) {
    let is_windowed = has_window(columns);
    for (column, at) in columns.iter_mut().zip(keys) {
        if !is_windowed {
            column.role = Role::Plain;
        } else if column.role == Role::Rowtime && !input.is_window_time(*at) {
            (column.role, input.columns[*at].role) = (Role::Plain, Role::Plain);
        }
    }
}

impl Relation {
    pub fn scan(table: &Table, index: usize) -> Relation {
        let columns = table.columns.clone();
        Relation { operator: Operator::Table(index), inputs: Vec::new(), columns }
    }

    #[inline]
    pub fn width(&self) -> usize {
        self.columns.len()
    }

    /// Whether `predicate` holds for any operator of the tree.
    pub fn any(&self, predicate: &dyn Fn(&Relation) -> bool) -> bool {
        predicate(self) || self.inputs.iter().any(|input| input.any(predicate))
    }

    /// Gives joins without a clause of their own, such as those for subqueries, the location of
    /// `statement`.
    pub(crate) fn locate_joins(&mut self, statement: &TextRange) {
        if let Operator::Join { location, .. } = &mut self.operator
            && location.start == location.end
        {
            location.clone_from(statement);
        }
        self.inputs.iter_mut().for_each(|input| input.locate_joins(statement));
    }

    /// Removes the sort of a query that ends in `ORDER BY` without a limit. The sort lies directly
    /// below the final projection.
    pub(crate) fn remove_final_sort(&mut self) {
        if let [input] = &mut self.inputs[..]
            && matches!(input.operator, Operator::Sort(_))
        {
            *input = input.inputs.remove(0);
        }
    }

    /// Records that a query reads this tree by the name at `position`.
    pub(crate) fn extend_view_paths(&mut self, position: usize) {
        if let Operator::Over { view_path, .. } | Operator::Rank { view_path, .. } =
            &mut self.operator
        {
            view_path.insert(0, position);
        }
        self.inputs.iter_mut().for_each(|input| input.extend_view_paths(position));
    }

    /// Returns the indices of the tables that the tree reads.
    pub fn scanned_tables(&self) -> std::collections::BTreeSet<usize> {
        let (mut tables, mut unvisited) = (std::collections::BTreeSet::new(), vec![self]);
        while let Some(relation) = unvisited.pop() {
            match relation.operator {
                Operator::Table(at) => _ = tables.insert(at),
                _ => unvisited.extend(&relation.inputs),
            }
        }
        tables
    }

    /// Whether any operator in the tree may wait for the watermark.
    pub fn uses_event_time(&self) -> bool {
        let has_time = |relation: &Relation| {
            relation.columns.iter().any(|column| column.role == Role::Rowtime)
        };
        let waits = match &self.operator {
            Operator::Step(step) => matches!(step, Step::Windows(..)),
            Operator::Table(_)
            | Operator::Values(_)
            | Operator::Union
            | Operator::Changelog(..) => false,
            // For a window aggregate, the window operator in the input counts.
            Operator::Group { .. } | Operator::LookupJoin { .. } => false,
            Operator::Join { as_of, .. } => as_of.is_some() || self.inputs.iter().all(has_time),
            _ => true,
        };
        waits || self.inputs.iter().any(Relation::uses_event_time)
    }

    /// Returns the time zone in which the nearest windows in the tree are bounded, or `None` for
    /// UTC.
    pub fn window_zone(&self) -> Option<Zone> {
        match (&self.operator, self.inputs.first().map(|input| &input.operator)) {
            (Operator::Step(Step::Windows(_, windows)), _) => windows.zone,
            // Sessions store no zone. It is found in the projection that converts their bounds.
            (Operator::Step(Step::Project(exprs)), Some(Operator::Sessions { .. })) => {
                exprs.iter().zip(&self.columns).find_map(|(bound, column)| match bound.node {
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
    pub fn reads_proctime(&self, condition: &Expression) -> bool {
        let role = |at| {
            self.inputs.iter().flat_map(|input| &input.columns).nth(at).map(|column| column.role)
        };
        condition.reads_column(&|at| role(at) == Some(Role::Proctime))
    }

    /// Returns one row without columns, the input of a query without `FROM`.
    pub fn one_row() -> Relation {
        let operator = Operator::Values([Vec::new()].into());
        Relation { operator, inputs: Vec::new(), columns: Vec::new() }
    }

    /// Adds a stateless step with these output columns.
    pub fn step(self, step: Step, columns: Vec<Column>) -> Relation {
        Relation { operator: Operator::Step(step), inputs: vec![self], columns }
    }

    /// Appends unnamed columns.
    pub fn extend(self, exprs: Vec<Expression>) -> Relation {
        let mut columns = self.columns.clone();
        columns.extend(exprs.iter().map(|expr| Column::new("", expr.ty)));
        self.step(Step::Extend(exprs), columns)
    }

    /// Removes duplicate rows.
    pub fn distinct(mut self, location: &TextRange) -> Relation {
        let (mut columns, keys) = (self.columns.clone(), Vec::from_iter(0..self.width()));
        clear_time_roles(&mut columns, &mut self, &keys);
        let operator = Operator::Group {
            keys,
            calls: Vec::new(),
            ttl: None,
            total_keys: Vec::new(),
            unused_args: Vec::new(),
            location: location.clone(),
        };
        Relation { operator, inputs: vec![self], columns }
    }

    /// Projects to the first `count` columns.
    pub fn truncate(self, count: usize) -> Relation {
        if self.width() == count {
            return self;
        }
        let columns: Vec<Column> = self.columns[..count].to_vec();
        self.step(Step::Project(Expression::columns(&columns)), columns)
    }

    /// Returns the relation and the column index of each key, appending columns for computed keys.
    /// Without keys, a constant key is added so that all rows form one group.
    pub fn with_keys(self, keys: Vec<Expression>) -> (Relation, Vec<usize>) {
        let keys = match keys.is_empty() {
            true => vec![Expression::literal(0_i64, SqlType::Int)],
            false => keys,
        };
        let (mut computed, mut indices) = (Vec::new(), Vec::new());
        for key in keys {
            indices.push(key.as_column().unwrap_or(self.width() + computed.len()));
            if key.as_column().is_none() {
                computed.push(key);
            }
        }
        let keyed = if computed.is_empty() { self } else { self.extend(computed) };
        (keyed, indices)
    }
}

/// Matches an equi-join condition. Returns the left and right key, each over the columns of its own
/// side, and whether null equals null.
pub fn as_equi_join(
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
    let reads_left = |expr: &Expression| expr.reads_column(&|at| at < left_width);
    let reads_right = |expr: &Expression| expr.reads_column(&|at| at >= left_width);
    let (left, right) =
        if reads_left(&args[0]) { (&args[0], &args[1]) } else { (&args[1], &args[0]) };
    let is_key = reads_left(left) && !reads_right(left) && reads_right(right) && !reads_left(right);
    is_key.then(|| (left.clone(), right.remap_columns(&|at| at - left_width), null_safe))
}

/// Whether a query reads a table as a stream, and not only by look-ups.
pub fn is_streamed(relation: &Relation, table: usize) -> bool {
    match relation.operator {
        Operator::Table(at) => at == table,
        Operator::LookupJoin { .. } => is_streamed(&relation.inputs[0], table),
        _ => relation.inputs.iter().any(|input| is_streamed(input, table)),
    }
}

/// Whether `TO_CHANGELOG` or `FROM_CHANGELOG` reads a table, so that its single changes matter.
pub fn is_below_changelog(relation: &Relation, table: usize) -> bool {
    relation
        .any(&|part| matches!(part.operator, Operator::Changelog(..)) && is_streamed(part, table))
}

pub fn count_scans(relation: &Relation, table: usize) -> usize {
    let scans_here = usize::from(relation.operator == Operator::Table(table));
    scans_here + relation.inputs.iter().map(|input| count_scans(input, table)).sum::<usize>()
}
