//! `TO_CHANGELOG` and `FROM_CHANGELOG`.

use std::collections::BTreeMap;

use stormglass_api::component::ComponentError;
use stormglass_api::operators::changes::RowKind;
use stormglass_sql_functions::column::{Column, Role};
use stormglass_sql_functions::types::STRING;
use stormglass_sql_syntax::{ChangelogCall, Direction, Ident, TableRef, TableRefKind, TextRange};

use super::context::{Context, Evaluated, Moment, unsupported};
use super::grid::Grid;
use crate::cell::{Cell, OpenCause};
use crate::line::Line;

fn position(grid: &Grid, name: &Ident) -> usize {
    grid.columns().position(|column| column.name == name.name).expect("the query is planned")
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
            grid.lines = grid.lines.into_iter().map(|line| line.doubted(&origin)).collect();
        }
        Ok(grid)
    }

    fn list_changes(
        &self,
        grid: &mut Grid,
        input: &TableRef,
        call: &ChangelogCall,
        location: &TextRange,
    ) -> Evaluated<()> {
        let lines = std::mem::take(&mut grid.lines).into_iter();
        let history = match &input.kind {
            _ if !grid.has_updates => Some(lines.map(|line| (RowKind::Insert, line)).collect()),
            TableRefKind::Table(name, _)
                if self.with.iter().all(|(other, ..)| other.name != name.name) =>
            {
                self.reader(name).ok().and_then(|table| table.history())
            }
            _ => None,
        };
        let Some(history) = history else {
            let message = "TO_CHANGELOG shows intermediate rows, which a query does not determine";
            return unsupported(location, message, "also write its input to a sink");
        };
        for (kind, mut line) in history {
            let Some(code) = call.codes[kind as usize].first() else { continue };
            line.cells.insert(0, Cell::Exact(code.as_str().into()));
            grid.lines.push(line);
        }
        grid.scope.0.insert(0, (None, Column::new(&call.op.name, STRING)));
        grid.has_updates = false;
        Ok(())
    }

    fn apply_changes(
        &self,
        grid: &mut Grid,
        call: &ChangelogCall,
        location: &TextRange,
    ) -> Evaluated<()> {
        let undetermined = || {
            let message = "a retraction in FROM_CHANGELOG need not follow an equal row";
            unsupported(location, message, "give it all values and the partition of its row")
        };
        let op = position(grid, &call.op);
        grid.scope.0.remove(op);
        let compared =
            Vec::from_iter((0..grid.width()).filter(|at| grid.column(*at).role != Role::Proctime));
        let mut live = BTreeMap::<Vec<Cell>, Vec<Line>>::new();
        for mut line in std::mem::take(&mut grid.lines) {
            let Cell::Exact(code) = line.cells.remove(op) else { return undetermined() };
            let has_code = |own: &Vec<String>| own.iter().any(|own| code.as_str() == Some(own));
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
                    Some(row) => grid.lines.extend((self.moment == Moment::AnyTime).then_some(row)),
                    None => return undetermined(),
                },
            }
        }
        grid.lines.extend(live.into_values().flatten());
        grid.has_updates = true;
        Ok(())
    }
}
