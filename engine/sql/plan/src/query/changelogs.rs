//! `TO_CHANGELOG` and `FROM_CHANGELOG`.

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
        let (mut columns, mut shown) = (input.columns.clone(), Vec::from_iter(0..input.width()));
        let found = column_index(&columns, op);
        let read_from = match direction {
            Direction::FromChangelog => Some(shown.remove(found?)),
            Direction::ToChangelog if found.is_ok() => {
                let message = format!("the table has a column `{}` already", op.name);
                return fail_at(&op.location, message, "write op => DESCRIPTOR(another_name)");
            }
            Direction::ToChangelog => {
                shown.insert(0, columns.len());
                columns.push(Column::new(&op.name, STRING));
                None
            }
        };
        if let Some(ty) = read_from.map(|at| columns[at].ty).filter(|ty| !ty.is_text()) {
            let message = format!("`{}` is {ty}, but a code is a text", op.name);
            return fail_at(&op.location, message, "cast it to STRING in a view");
        }
        // The bounds of a window are ordinary columns behind such a function.
        for column in &mut columns {
            if !matches!(column.role, Role::Rowtime | Role::Proctime) {
                column.role = Role::Plain;
            }
        }
        let mut output = Vec::from_iter(shown.iter().map(|at| columns[*at].clone()));
        if let Some(time) = on_time {
            let at = column_index(&columns, time)?;
            if columns[at].role != Role::Rowtime {
                let message = format!("`{}` is no event time", time.name);
                return fail_at(&time.location, message, "name the column of a WATERMARK");
            }
            shown.push(at);
            output.push(Column { name: "rowtime".into(), ..columns[at].clone() });
        }
        let mut codes = Vec::new();
        for (kind, own) in RowKind::ALL.iter().zip(&call.codes) {
            codes.extend(own.iter().map(|code| (*kind, code.as_str().into())));
        }
        let row = shown.iter().map(|at| Expression::column(*at, columns[*at].ty)).collect();
        let codes = ChangeCodes { codes, read_from, has_time: on_time.is_some() };
        let operator = Operator::Changelog(codes, location.clone());
        Ok(Relation { operator, inputs: vec![input], columns }.step(Step::Project(row), output))
    }
}
