//! `VALUES` as a stream. Only records start a stream, so the rows are joined with a generated
//! table of one record.

use std::sync::Arc;

use stormglass_sql_formats::table::description::TableOption;
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_operators::join::JoinType;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_syntax::{ColumnDef, CreateTable, Ident, TextRange};

use super::{Refusal, ScriptReader};
use crate::relation::constants::constant_rows;
use crate::relation::{Operator, Relation};

impl ScriptReader<'_> {
    /// Gives a source to all literal rows of a query, except those that a join holds as constants.
    pub(super) fn stream_values(
        &mut self,
        relation: &mut Relation,
        location: &TextRange,
    ) -> Result<(), Refusal> {
        let is_constant = |side: usize| constant_rows(&relation.inputs[side]).is_some();
        let streamed_inputs = match &relation.operator {
            Operator::Values(rows) => {
                let (rows, width) = (rows.clone(), relation.width());
                let (columns, start) = (relation.columns.clone(), self.one_record(location)?);
                let joined_columns = [&start.columns[..], &columns].concat();
                let join_type = JoinType::Inner;
                let join = Step::LookUp { rows, on: None, join_type, width };
                // Column 0 belongs to the generated record.
                let values =
                    (1..).zip(&columns).map(|(index, column)| Expression::column(index, column.ty));
                let values = Step::Project(values.collect());
                *relation = start.step(join, joined_columns).step(values, columns);
                return Ok(());
            }
            // A constant side needs no source, unless the join keeps its unmatched rows.
            Operator::Join { join_type, as_of: None, .. } => match join_type {
                _ if !join_type.keeps_right() && is_constant(1) => 0..1,
                JoinType::Inner | JoinType::Right if is_constant(0) => 1..2,
                _ => 0..2,
            },
            _ => 0..relation.inputs.len(),
        };
        relation.inputs[streamed_inputs]
            .iter_mut()
            .try_for_each(|input| self.stream_values(input, location))
    }

    /// Declares a table with one generated record, and returns its scan.
    fn one_record(&mut self, location: &TextRange) -> Result<Relation, Refusal> {
        let option = |(key, value): (&str, &str)| TableOption {
            key: key.into(),
            value: value.into(),
            location: location.clone(),
        };
        let table = CreateTable {
            columns: vec![(Ident::new("start", location), ColumnDef::Type(SqlType::Int))],
            options: [("connector", "datagen"), ("number-of-rows", "1")].map(option).into(),
            ..CreateTable::named(Ident::new("values", location))
        };
        let table_index = self.declare(table, None)?;
        Arc::make_mut(&mut self.tables[table_index].description).is_internal = true;
        Ok(Relation::scan(&self.tables[table_index], table_index))
    }
}
