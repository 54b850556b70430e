//! Evaluates `TO_CHANGELOG` and `FROM_CHANGELOG`.
//!
//! Part of the reference evaluator. A `Grid` is a table of `Line`s: expected rows that are either
//! *certain* or optional, and whose cells are *open* if they allow several values. Lines have a
//! known order of arrival only within one *lane*, such as a Kafka partition.

use std::collections::BTreeMap;

use stormglass_api::component::ComponentError;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;
use stormglass_sql_functions::column::{Column, Role};
use stormglass_sql_functions::types::STRING;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_plan::relation::{Operator, Relation};
use stormglass_sql_syntax::{ChangelogCall, Direction, Ident, TableRef, TableRefKind, TextRange};

use super::context::{Context, Evaluated, Moment, unsupported};
use super::grid::Grid;
use crate::cell::{Cell, OpenCause};
use crate::line::Line;

/// Maximum number of intermediate rows that are bounded.
const MAX_CHANGES: u64 = 500_000;

fn position(grid: &Grid, name: &Ident) -> usize {
    grid.columns().position(|column| column.name == name.name).expect("the query is planned")
}

fn code_of(call: &ChangelogCall, kind: RowKind) -> Option<Value> {
    call.codes[kind as usize].first().map(|code| code.as_str().into())
}

/// Returns the input of the call at a location.
fn planned_input<'a>(query: &'a Relation, location: &TextRange) -> Option<&'a Relation> {
    match &query.operator {
        Operator::Changelog(_, call_location) if call_location == location => query.inputs.first(),
        _ => query.inputs.iter().find_map(|input| planned_input(input, location)),
    }
}

/// Whether the order of two lines in their grid is that of their arrival.
fn is_in_order(first: &Line, second: &Line) -> bool {
    let arrivals = first.arrival.zip(second.arrival);
    arrivals.is_some_and(|(first, second)| first.lane == second.lane && first <= second)
}

impl Context<'_> {
    pub(super) fn changelog(
        &self,
        input: &TableRef,
        call: &ChangelogCall,
        location: &TextRange,
    ) -> Evaluated<Grid> {
        let mut grid = Context { moment: Moment::End, ..*self }.source(input)?;
        for (_, column) in &mut grid.scope.0 {
            if !matches!(column.role, Role::Rowtime | Role::Proctime) {
                column.role = Role::Plain;
            }
        }
        match call.direction {
            Direction::ToChangelog => self.list_changes(&mut grid, input, call, location)?,
            Direction::FromChangelog => self.apply_changes(&mut grid, call, location)?,
        }
        if let Some(time) = call.on_time.as_ref().map(|name| position(&grid, name)) {
            let column = Column { name: "rowtime".into(), ..grid.column(time).clone() };
            let at = grid.append(column.ty, |line| line.cells[time].clone());
            grid.scope.0[at] = (None, column);
        }
        if self.moment == Moment::AnyTime {
            let origin = OpenCause::ArrivalOrder.at(location);
            grid.lines =
                grid.lines.into_iter().map(|line| line.with_uncertainty(&origin)).collect();
        }
        Ok(grid)
    }

    /// `TO_CHANGELOG`: turns each change into a row with its code. The changes are exact for an
    /// insert-only input or a table with a known history, and are bounded otherwise.
    fn list_changes(
        &self,
        grid: &mut Grid,
        input: &TableRef,
        call: &ChangelogCall,
        location: &TextRange,
    ) -> Evaluated<()> {
        let history = match &input.kind {
            _ if !grid.has_updates => {
                Some(grid.lines.drain(..).map(|line| (RowKind::Insert, line)).collect())
            }
            TableRefKind::Table(name, _)
                if self.with.iter().all(|(other, ..)| other.name != name.name) =>
            {
                self.reader(name).ok().and_then(|table| table.history())
            }
            _ => None,
        };
        let coded = |(kind, mut line): (RowKind, Line)| {
            line.cells.insert(0, Cell::Exact(code_of(call, kind)?));
            Some(line)
        };
        grid.lines = match history {
            Some(history) => history.into_iter().filter_map(coded).collect(),
            None => self.bound_changes(&grid.lines, input, call, location)?,
        };
        grid.scope.0.insert(0, (None, Column::new(&call.op.name, STRING)));
        grid.has_updates = false;
        Ok(())
    }

    /// Returns lines that cover the changes of a query in any order of arrival: one change that
    /// adds each of its final (`last`) rows, and optional changes with the values of any
    /// intermediate result.
    fn bound_changes(
        &self,
        last: &[Line],
        input: &TableRef,
        call: &ChangelogCall,
        location: &TextRange,
    ) -> Evaluated<Vec<Line>> {
        let planned = self.insert.and_then(|insert| planned_input(&insert.relation, location));
        let Some(count) = planned.and_then(|input| self.max_changes(input)) else {
            let message = "the number of rows of TO_CHANGELOG has no known bound";
            return unsupported(
                location,
                message,
                "use fewer records, joins and UNNESTs before it",
            );
        };
        let origin = OpenCause::ArrivalOrder.at(location);
        // Prepends the code of one of `kinds`. A kind without a code is not emitted, so the line is
        // optional if some kind lacks one, and absent if all do.
        let coded = |mut line: Line, kinds: &[RowKind]| {
            let codes = Vec::from_iter(kinds.iter().filter_map(|kind| code_of(call, *kind)));
            let is_shown = codes.first().map(|_| codes.len() == kinds.len())?;
            line.cells.insert(0, Cell::one_of(codes, &origin));
            line.arrival = None;
            Some(if is_shown { line } else { line.with_uncertainty(&origin) })
        };
        let added = |line: &Line| coded(line.clone(), &[RowKind::Insert, RowKind::UpdateAfter]);
        let mut lines = Vec::from_iter(last.iter().filter_map(added));
        let earlier = Context { moment: Moment::AnyTime, ..*self }.source(input)?.lines;
        if !earlier.is_empty()
            && let Some(any) = coded(Line::merged(&earlier, &origin), RowKind::ALL)
        {
            lines.extend(vec![any.with_uncertainty(&origin); count as usize]);
        }
        Ok(lines)
    }

    /// Returns a bound of the number of changes of a relation, if it is at most [`MAX_CHANGES`].
    fn max_changes(&self, relation: &Relation) -> Option<u64> {
        let inputs = relation.inputs.iter().map(|input| self.max_changes(input));
        let inputs = inputs.collect::<Option<Vec<u64>>>()?;
        let read: u64 = inputs.iter().sum();
        let count = match &relation.operator {
            Operator::Table(table) => {
                let adds_old_rows = self.insert?.settings.normalizes(&self.database.tables[*table]);
                self.database.inputs.change_count(*table) as u64 * if adds_old_rows { 2 } else { 1 }
            }
            Operator::Values(rows) => rows.len() as u64,
            Operator::Step(Step::Windows(_, windows)) => {
                read.checked_mul((windows.size as u64).div_ceil(windows.step as u64))?
            }
            Operator::Step(Step::LookUp { rows, .. }) => read * (rows.len() as u64).max(1),
            Operator::Step(Step::Unnest(_) | Step::Repeat(_)) => return None,
            // A change can replace each row that depends on it.
            Operator::Group { .. } => 2 * read,
            Operator::Rank { to, .. } => 2 * read * read.min(*to as u64),
            Operator::Over { .. } | Operator::Sessions { .. } | Operator::Match(..) => {
                2 * read * read
            }
            Operator::Join { as_of: Some(_), .. } => inputs[0],
            Operator::Join { .. } | Operator::LookupJoin { .. } => 2 * inputs[0] * inputs[1] + read,
            Operator::Step(_)
            | Operator::Union
            | Operator::Sort(_)
            | Operator::CurrentWatermark
            | Operator::Changelog(..) => read,
        };
        (count <= MAX_CHANGES).then_some(count)
    }

    /// `FROM_CHANGELOG`: applies rows as changes, and leaves those that are not retracted. Gives up
    /// unless each retraction certainly matches an earlier row.
    fn apply_changes(
        &self,
        grid: &mut Grid,
        call: &ChangelogCall,
        location: &TextRange,
    ) -> Evaluated<()> {
        let undetermined = || {
            let message = "a retraction in FROM_CHANGELOG may not match an earlier row";
            unsupported(location, message, "give it the same values and partition as its row")
        };
        let op = position(grid, &call.op);
        grid.scope.0.remove(op);
        let compared =
            Vec::from_iter((0..grid.width()).filter(|at| grid.column(*at).role != Role::Proctime));
        let mut live = BTreeMap::<Vec<Cell>, Vec<Line>>::new();
        for mut line in std::mem::take(&mut grid.lines) {
            let Cell::Exact(code) = line.cells.remove(op) else { return undetermined() };
            let has_code =
                |codes: &Vec<String>| codes.iter().any(|codes| code.as_str() == Some(codes));
            let kind = call.codes.iter().position(has_code).map(|at| RowKind::ALL[at]);
            let copies = live.entry(line.cells_at(&compared)).or_default();
            match kind {
                Some(kind) if kind.adds() => copies.push(line),
                _ if !line.is_certain() || line.origin_at(&compared).is_some() => {
                    return undetermined();
                }
                None => {
                    return Err(ComponentError(format!("FROM_CHANGELOG has no code {code}")).into());
                }
                Some(_) => match copies.pop_if(|row| row.is_certain() && is_in_order(row, &line)) {
                    Some(row) => {
                        if self.moment == Moment::AnyTime {
                            grid.lines.push(row);
                        }
                    }
                    None => return undetermined(),
                },
            }
        }
        grid.lines.extend(live.into_values().flatten());
        grid.has_updates = true;
        Ok(())
    }
}
