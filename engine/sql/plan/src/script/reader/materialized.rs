//! Replaces reads of a materialized table by a view of its query, unless the script uses the table
//! in a way that needs its stored rows.

use std::sync::Arc;

use stormglass_sql_functions::expression::Expression;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_syntax::{ParsedStatement, Statement};

use super::{ScriptReader, is_options_of};
use crate::job::{WrittenQuery, WrittenSource};
use crate::relation::Relation;
use crate::script::namespace::SchemaObject;
use crate::settings::ScriptNoteKind;

impl ScriptReader<'_> {
    /// Notes the tables that a statement inserts into, looks up, or reads with other options.
    pub(in crate::script) fn note_uses_of_storage(&mut self, parsed: &ParsedStatement) {
        let read = parsed.findings.read.iter();
        let hinted = read.filter(|name| parsed.hints.iter().any(|hint| is_options_of(hint, name)));
        let names = hinted.map(|name| &name.name).chain(&parsed.findings.read_as_of);
        self.needs_storage.extend(names.map(|name| name.name.clone()));
        if let Ok(Statement::Insert(insert)) = &parsed.statement {
            self.needs_storage.push(insert.target.name.name.clone());
        }
    }

    /// Registers the view that replaces a materialized table, if the table adds neither a column
    /// nor a watermark to the `width` columns of its query. `rows` have the types of the table.
    /// Like stored rows, the view has no time attributes.
    pub(super) fn add_table_view(
        &mut self,
        table_index: usize,
        rows: &Relation,
        query: &Arc<WrittenQuery>,
        width: usize,
        parsed: &ParsedStatement,
    ) {
        let (table, columns) =
            (&self.tables[table_index].description, &self.tables[table_index].columns);
        if table.is_materialized
            && table.watermark.is_none()
            && columns.len() == width
            && !self.needs_storage.contains(&table.declared_name)
        {
            let values = Expression::columns(columns);
            let mut rows = rows.clone().step(Step::Project(values), columns.clone());
            rows.locate_joins(&parsed.location);
            let written = WrittenSource::Materialized(query.clone(), table_index);
            self.table_views.push((table_index, SchemaObject::View(Arc::new(rows), written)));
        }
    }

    /// Returns the view that replaces an object, or else the object.
    pub(super) fn through_table_view(&mut self, object: SchemaObject) -> SchemaObject {
        let SchemaObject::Table(table_index) = object else { return object };
        let Some((_, view)) = self.table_views.iter().find(|(table, _)| *table == table_index)
        else {
            return object;
        };
        let table = &self.tables[table_index].description;
        let text = format!("table `{}`: its readers compute its query again", table.declared_name);
        self.notes.push(ScriptNoteKind::Stub.at(&table.location, text));
        view.clone()
    }
}
