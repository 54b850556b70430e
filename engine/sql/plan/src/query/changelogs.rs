//! Plans `TO_CHANGELOG` and `FROM_CHANGELOG`.

use stormglass_api::operators::changes::RowKind;
use stormglass_sql_functions::column::{Column, Role};
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_functions::types::STRING;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_operators::stateless::changelog::ChangeCodes;
use stormglass_sql_syntax::{ChangelogCall, Direction, SqlResult, TableRef, TextRange, fail_at};

use super::Planner;
use crate::create_table::column_index;
use crate::relation::{Operator, Relation};

impl Planner<'_> {
    pub(super) fn plan_changelog(
        &self,
        table: &TableRef,
        call: &ChangelogCall,
        location: &TextRange,
    ) -> SqlResult<Relation> {
        let ChangelogCall { direction, op, on_time, .. } = call;
        let (input, _) = self.plan_source(table)?;
        let (mut columns, mut selected) = (input.columns.clone(), Vec::from_iter(0..input.width()));
        let op_column = column_index(&columns, op);
        // `FROM_CHANGELOG` consumes the code column, and `TO_CHANGELOG` adds it as the first
        // column.
        let read_from = match direction {
            Direction::FromChangelog => Some(selected.remove(op_column?)),
            Direction::ToChangelog if op_column.is_ok() => {
                let message = format!("the table already has a column `{}`", op.name);
                return fail_at(&op.location, message, "write op => DESCRIPTOR(another_name)");
            }
            Direction::ToChangelog => {
                selected.insert(0, columns.len());
                columns.push(Column::new(&op.name, STRING));
                None
            }
        };
        if let Some(ty) = read_from.map(|index| columns[index].ty).filter(|ty| !ty.is_text()) {
            let message = format!("`{}` is {ty}, but an operation code must be a string", op.name);
            return fail_at(&op.location, message, "cast it to STRING in a view");
        }
        // After such a function, window bounds are ordinary columns.
        for column in &mut columns {
            if !matches!(column.role, Role::Rowtime | Role::Proctime) {
                column.role = Role::Plain;
            }
        }
        let mut output = Vec::from_iter(selected.iter().map(|index| columns[*index].clone()));
        if let Some(time) = on_time {
            let index = column_index(&columns, time)?;
            if columns[index].role != Role::Rowtime {
                let message = format!("`{}` is not an event-time column", time.name);
                return fail_at(&time.location, message, "name the column of a WATERMARK");
            }
            selected.push(index);
            output.push(Column { name: "rowtime".into(), ..columns[index].clone() });
        }
        let mut codes = Vec::new();
        for (kind, kind_codes) in RowKind::ALL.iter().zip(&call.codes) {
            codes.extend(kind_codes.iter().map(|code| (*kind, code.as_str().into())));
        }
        let row =
            selected.iter().map(|index| Expression::column(*index, columns[*index].ty)).collect();
        let codes = ChangeCodes { codes, read_from, has_time: on_time.is_some() };
        let operator = Operator::Changelog(codes, location.clone());
        Ok(Relation { operator, inputs: vec![input], columns }.step(Step::Project(row), output))
    }
}
