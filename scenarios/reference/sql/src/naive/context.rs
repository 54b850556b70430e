//! The context in which the reference evaluator evaluates a part of a query: inputs, common table
//! expressions, and the point in time.
//!
//! The evaluator computes *lines*: expected rows that may be optional, and whose cells may allow
//! several values. `Moment` selects whether it computes the final result or covers the intermediate
//! ones.

use std::cell::RefCell;
use std::rc::Rc;

use stormglass_sql_formats::table::Table;
use stormglass_sql_functions::datetime::zone::Zone;
use stormglass_sql_functions::expression::{Expression, Node, Operation};
use stormglass_sql_functions::limits::MAX_BATCH_ROWS;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_plan::job::{Insert, WrittenQuery};
use stormglass_sql_plan::physical::facts::OverCallSite;
use stormglass_sql_plan::query::resolve::resolve_scalar;
use stormglass_sql_syntax::{Ident, Query, TextRange, error_at};

use super::formula::Formula;
use crate::batch_result::{ClockRange, NoBatchResult, QueryLosses};
use crate::cell::{Cell, OpenCause};
use crate::line::Line;
use crate::overflow::OnOverflow;
use crate::table_input::{TableInput, TableRecords};

pub(super) type Evaluated<T> = Result<T, NoBatchResult>;

pub(super) fn unsupported<T>(location: &TextRange, message: &str, help: &str) -> Evaluated<T> {
    Err(error_at(location, message, help).into())
}

pub(super) fn check_size(lines: usize, location: &TextRange) -> Evaluated<()> {
    if lines <= MAX_BATCH_ROWS {
        return Ok(());
    }
    let message = format!("a part of the query can have more than {MAX_BATCH_ROWS} rows");
    unsupported(location, &message, "use fewer records")
}

/// Whether a row may still wait for the watermark. `due` is `None` if that time is unknown.
pub(super) fn can_wait(due: Option<i64>, watermark: Option<i64>) -> bool {
    watermark.is_some_and(|reached| due.is_none_or(|due| due > reached))
}

/// The shared context of one evaluation: the tables, their input, and facts about the run.
pub(super) struct Database<'a> {
    pub(super) tables: &'a [Table],
    pub(super) inputs: Inputs<'a>,
    pub(super) clock: Option<ClockRange>,
    /// A watermark that all operators have reached, unless they have got the final one.
    pub(super) watermark: Option<i64>,
    /// Whether the input lacks one of the records that start literal rows.
    pub(super) lacks_literals: bool,
    pub(super) event_time_calls: &'a [OverCallSite],
    pub(super) losses: Rc<RefCell<QueryLosses>>,
    pub(super) on_overflow: OnOverflow,
    ties: std::cell::Cell<u64>,
}

/// The input of each table.
#[derive(Clone, Copy)]
pub(super) enum Inputs<'a> {
    Decoded(&'a [TableInput]),
    Records(&'a [TableRecords<'a>]),
}

impl<'a> Inputs<'a> {
    pub(super) fn of(self, table: usize) -> Evaluated<&'a TableInput> {
        match self {
            Inputs::Decoded(inputs) => Ok(&inputs[table]),
            Inputs::Records(records) => Ok(records[table].all()?),
        }
    }

    /// Returns 0 if a record does not fit the table, which fails the query where it is read.
    pub(super) fn change_count(self, table: usize) -> usize {
        self.of(table).map_or(0, |input| input.changes.len())
    }
}

impl<'a> Database<'a> {
    pub(super) fn new(tables: &'a [Table], inputs: Inputs<'a>, clock: Option<ClockRange>) -> Self {
        let losses = Rc::default();
        Database {
            tables,
            inputs,
            clock,
            watermark: None,
            lacks_literals: false,
            event_time_calls: &[],
            on_overflow: OnOverflow::Note(Rc::clone(&losses)),
            losses,
            ties: 0.into(),
        }
    }

    /// Returns a new number for a set of tied rows.
    pub(super) fn next_tie(&self) -> u64 {
        self.ties.replace(self.ties.get() + 1)
    }
}

/// Which rows of the tables an evaluation reads.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Moment {
    /// The rows after the last change.
    End,
    /// Any subset of the rows that ever existed. The result covers each intermediate result.
    AnyTime,
    /// All versions of the rows, each with its validity in event time.
    Versions,
}

/// A common table expression: its name, the names of its columns, and its query.
pub(super) type CommonTable = (Ident, Vec<Ident>, Query);

#[derive(Clone, Copy)]
pub(super) struct Context<'a> {
    pub(super) database: &'a Database<'a>,
    /// `None` for a query over static tables.
    pub(super) insert: Option<&'a Insert>,
    pub(super) zone: Option<Zone>,
    /// The current statement or view.
    pub(super) written: &'a WrittenQuery,
    /// The innermost is last.
    pub(super) with: &'a [&'a CommonTable],
    /// Positions of the names that led to the current view or common table, outermost first.
    pub(super) view_path: &'a [usize],
    pub(super) moment: Moment,
}

impl<'a> Context<'a> {
    pub(super) fn of_static_query(database: &'a Database<'a>, written: &'a WrittenQuery) -> Self {
        Context {
            database,
            insert: None,
            zone: None,
            written,
            with: &[],
            view_path: &[],
            moment: Moment::End,
        }
    }

    pub(super) fn of_insert(database: &'a Database<'a>, insert: &'a Insert) -> Self {
        let zone = insert.settings.time_zone.as_deref().filter(|name| *name != "UTC");
        let plain = Context::of_static_query(database, &insert.written.query);
        Context { insert: Some(insert), zone: zone.and_then(Zone::find), ..plain }
    }

    /// Returns the counter of losses. Only those of the final result are kept.
    pub(super) fn losses(&self) -> Rc<RefCell<QueryLosses>> {
        if self.moment == Moment::End { Rc::clone(&self.database.losses) } else { Rc::default() }
    }

    /// Returns a literal row of the query. It reaches the job as a record, so it can be missing.
    pub(super) fn literal_line(&self, cells: Vec<Cell>) -> Line {
        let insert = self.insert.filter(|_| self.database.lacks_literals);
        let uncertainty = insert.map(|insert| OpenCause::InputGap.at(&insert.location));
        Line { uncertainty, ..Line::new(cells) }
    }

    pub(super) fn is_static(&self) -> bool {
        self.insert.is_none()
    }

    /// Returns the common table expressions that the body of a query sees.
    pub(super) fn common_tables(&self, query: &'a Query) -> Vec<&'a CommonTable> {
        self.with.iter().copied().chain(&query.with).collect()
    }

    pub(super) fn formula(&self, expression: &Expression, location: &TextRange) -> Formula {
        let on_overflow = self.database.on_overflow.clone();
        if self.is_static() {
            return Formula::new(expression, location, None, on_overflow);
        }
        let mut expression = resolve_scalar(expression, self.zone);
        self.type_stubs(&mut expression);
        Formula::new(&expression, location, self.database.clock, on_overflow)
    }

    pub(super) fn formulas(
        &self,
        expressions: &[Expression],
        location: &TextRange,
    ) -> Vec<Formula> {
        expressions.iter().map(|expression| self.formula(expression, location)).collect()
    }

    /// Gives a type to each untyped call of a stub (a user-defined function without code). The
    /// planner has inferred these types from uses in other clauses.
    fn type_stubs(&self, expression: &mut Expression) {
        let Node::Call(operation, args) = &mut expression.node else { return };
        args.iter_mut().for_each(|arg| self.type_stubs(arg));
        let is_typed = |ty: &SqlType| *ty != SqlType::Null;
        let ty = match operation {
            _ if is_typed(&expression.ty) => return,
            Operation::Stub(call) => {
                let name = Ident::new(&call.name, &call.location);
                let known = self.insert.iter().flat_map(|insert| &insert.stub_types);
                known.filter(|(other, _)| *other == name).map(|(_, ty)| *ty).find(is_typed)
            }
            _ => args.iter().map(|arg| arg.ty).rfind(is_typed),
        };
        expression.ty = ty.unwrap_or(SqlType::Null);
    }
}
