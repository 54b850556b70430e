//! Resolves the names of columns and fields.

use stormglass_sim::settings::{SettingsError, suggest};
use stormglass_sql_functions::column::Column;
use stormglass_sql_functions::expression::{Expression, Node};
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_syntax::{Ident, SqlResult, TextRange, error_at, fail_at, or_use_flink};

use super::{Binder, Scope, special_calls};

impl Binder<'_> {
    /// Binds a column, which may follow its table and be followed by fields.
    pub(super) fn bind_name(&self, parts: &[Ident], location: &TextRange) -> SqlResult<Expression> {
        let columns = || self.scope.0.iter().chain(self.outer.iter().flat_map(|outer| &outer.0));
        // Whether the part at this index names a column: of the table before it, if any, and of
        // type `ROW` if more parts follow.
        let is_column = |index: usize| {
            let table = index.checked_sub(1).map(|before| &parts[before].name);
            columns().any(|(qualifier, column)| {
                column.name == parts[index].name
                    && table.is_none_or(|table| qualifier.as_ref() == Some(table))
                    && (index + 1 == parts.len() || matches!(column.ty, SqlType::Row(_)))
            })
        };
        // `a.b` is the column `b` of a table if possible, and else a field of the column `a`.
        let column = [1, 0].into_iter().find(|index| *index < parts.len() && is_column(*index));
        let (name, fields) = parts.split_at(column.map_or(parts.len(), |index| index + 1));
        fields.iter().try_fold(self.bind_column(name, location)?, special_calls::field)
    }

    /// Resolves `column` or `table.column`. Tries this query's columns, the outer query's, a
    /// function without parentheses, and a unique field of a `ROW` column.
    fn bind_column(&self, parts: &[Ident], location: &TextRange) -> SqlResult<Expression> {
        let (last, qualifiers) = parts.split_last().expect("a name has a part");
        if qualifiers.len() > 1 {
            let message = "a column can be qualified only by its table";
            return fail_at(location, message, or_use_flink(&format!("write TABLE.{}", last.name)));
        }
        let (name, table) = (&last.name, qualifiers.last().map(|table| table.name.as_str()));
        let find = |scope: &Scope| {
            let help = format!("qualify it with its table: TABLE.{name}");
            scope.find(table, name).map_err(|why| error_at(location, why, help))
        };
        if let Some(index) = find(self.scope)? {
            return Ok(self.scope.column(index));
        }
        if let Some(outer) = self.outer
            && let Some(index) = find(outer)?
        {
            return Ok(Expression::new(Node::Outer(index), outer.0[index].1.ty));
        }
        if let Some(call) = special_calls::bare_function(name)
            && table.is_none()
        {
            return Ok(call);
        }
        // As in Flink, a field of a `ROW` column is found without the name of that column.
        let mut fields =
            self.scope.0.iter().enumerate().filter_map(|(index, (qualifier, column))| {
                let field =
                    special_calls::field(Expression::column(index, column.ty), parts.last()?);
                field.ok().filter(|_| table.is_none() || qualifier.as_deref() == table)
            });
        if let (Some(field), None) = (fields.next(), fields.next()) {
            return Ok(field);
        }
        Err(self.unknown_column(table, name, location))
    }

    /// Returns the error for a column that does not exist, or whose table does not.
    fn unknown_column(
        &self,
        table: Option<&str>,
        name: &str,
        location: &TextRange,
    ) -> SettingsError {
        let columns = self.scope.0.iter().chain(self.outer.iter().flat_map(|outer| &outer.0));
        let mut tables: Vec<&str> = columns.filter_map(|(table, _)| table.as_deref()).collect();
        tables.dedup();
        if let Some(table) = table.filter(|table| !tables.contains(table)) {
            let help = match tables.is_empty() {
                true => format!("write `{name}` alone"),
                false => suggest(table, tables, "tables"),
            };
            return error_at(location, format!("there is no table `{table}` here"), help);
        }
        let in_table = |(qualifier, _): &&(Option<String>, Column)| {
            table.is_none() || qualifier.as_deref() == table
        };
        let names = self.scope.0.iter().filter(in_table).map(|(_, column)| column.name.as_str());
        let names: Vec<&str> = names.filter(|name| !name.is_empty()).collect();
        let help = suggest(name, names, "columns");
        error_at(location, format!("unknown column `{name}`"), help)
    }
}
