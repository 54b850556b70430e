//! Tables declared by `CREATE TABLE`.

use std::sync::Arc;

use stormglass_engine::api::value::Value;
use stormglass_sim::settings::{SettingsError, suggest};
use stormglass_sim::time::Span;
use stormglass_sim::units::Text as _;

use crate::binder::{Binder, MAX_DELAY_MS, Scope};
use crate::expression::{Expression, Node, Operation};
use crate::formats::options::{FormatOptions, OptionError};
use crate::formats::{FormatColumn, RowFormat};
use crate::relation::{Column, Role};
use crate::syntax::{ColumnDef, CreateTable, Expr, ExprKind, Ident, TextRange, error_at};
use crate::types::{Arithmetic, SqlType};

/// The kinds of changes that a table contains.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ChangelogMode {
    /// Inserts only.
    Insert,
    /// Upserts and deletes by primary key.
    Upsert,
    /// All kinds of changes; an update includes the old row.
    All,
}

/// A declared table.
#[derive(Clone, Debug)]
pub(crate) struct Table {
    pub(crate) name: String,
    pub(crate) columns: Vec<Column>,
    /// Per column: whether the query reads it. Unused columns are null.
    pub(crate) used: Vec<bool>,
    /// Per column: its expression, or `None` for a physical column.
    pub(crate) computed: Vec<Option<Expression>>,
    /// The event-time column, and the watermark delay in milliseconds.
    pub(crate) watermark: Option<(usize, i64)>,
    pub(crate) key: Vec<usize>,
    /// The columns declared `NOT NULL`. Primary key columns cannot be null either.
    pub(crate) not_null: Vec<usize>,
    pub(crate) mode: ChangelogMode,
    /// Name of the topic; `None` for the scenario's `input`.
    pub(crate) topic: Option<String>,
    /// Location of the option `'topic'`.
    pub(crate) topic_location: TextRange,
    /// Time without records after which a partition no longer holds back the watermark.
    pub(crate) idle_timeout: Option<Span>,
    /// Names of all tables without a format that read the topic, if this is one of them. If there
    /// are several, each record begins with one.
    pub(crate) topic_tables: Vec<String>,
    pub(crate) format: Arc<dyn RowFormat>,
    /// `None` if neither the table nor its input names a format.
    pub(crate) format_name: Option<&'static str>,
    /// The columns that the records have.
    pub(crate) stored: Vec<FormatColumn>,
}

const OPTIONS: [&str; 4] = ["topic", "format", "changelog-mode", "scan.watermark.idle-timeout"];
/// Name of the column that has the kind of each change, such as `+I`, if the format has none.
const KIND_COLUMN: &str = "row_kind";

/// Function from the name of a topic to the name of the format that its records have, if known.
pub(crate) type TopicFormats<'a> = dyn Fn(&str) -> Option<&'static str> + 'a;

impl Table {
    pub(crate) fn declare(
        definition: &CreateTable,
        formats: &TopicFormats<'_>,
    ) -> Result<Table, SettingsError> {
        let (mut columns, mut computed) = (Vec::new(), Vec::new());
        for (name, column_def) in &definition.columns {
            let is_duplicate = columns.iter().any(|column: &Column| column.name == name.name);
            if is_duplicate {
                let message =
                    format!("`{}` has a column `{}` already", definition.name.name, name.name);
                return Err(error_at(&name.location, message, "give it another name"));
            }
            match column_def {
                ColumnDef::Type(ty) => {
                    columns.push(Column::new(&name.name, *ty));
                    computed.push(None);
                }
                ColumnDef::Computed(expr) if is_proctime(expr) => {
                    let column = Column::new(&name.name, SqlType::TimestampLtz(3));
                    columns.push(column.with_role(Role::Proctime));
                    computed.push(Some(Expression::literal(Value::Null, SqlType::Null)));
                }
                ColumnDef::Computed(expr) => {
                    let bound = bind_over_columns(expr, &columns)?;
                    columns.push(Column::new(&name.name, bound.ty));
                    computed.push(Some(bound));
                }
            }
        }
        let column_index = |name: &Ident| {
            let found = columns.iter().position(|column| column.name == name.name);
            found.ok_or_else(|| {
                let names = columns.iter().map(|column| column.name.as_str());
                let help = suggest(&name.name, names.collect::<Vec<_>>(), "columns");
                error_at(&name.location, format!("unknown column `{}`", name.name), help)
            })
        };
        let key = definition.key.iter().map(column_index).collect::<Result<Vec<_>, _>>()?;
        let watermark = match &definition.watermark {
            Some((name, expr)) => {
                let at = column_index(name)?;
                let Some(delay) = watermark_delay(&bind_over_columns(expr, &columns)?, at) else {
                    let help = format!("write {0} or {0} - INTERVAL '5' SECOND", name.name);
                    return Err(error_at(&expr.location, "this watermark is not supported", help));
                };
                if delay > MAX_DELAY_MS {
                    let message = "this watermark is too far behind its time";
                    return Err(error_at(&expr.location, message, "write at most 100 years"));
                }
                Some((at, delay))
            }
            None => None,
        };
        if let Some((at, _)) = &watermark {
            let column = &mut columns[*at];
            if !column.ty.is_timestamp() {
                let message = format!("`{}` is {}, not a TIMESTAMP(3)", column.name, column.ty);
                let name = definition.watermark.as_ref().map_or(&definition.name, |(name, _)| name);
                return Err(error_at(&name.location, message, "event time is a TIMESTAMP(3)"));
            }
            column.role = Role::Rowtime;
        }
        let option = |key: &str| definition.options.iter().rfind(|(name, ..)| name == key);
        let of_topic = formats(option("topic").map_or("input", |(_, topic, _)| topic.as_str()));
        let declared = option("format").map(|(_, name, _)| name.as_str());
        let place = option("format").map_or(&definition.name.location, |(.., place)| place);
        let format_error = |(message, help): OptionError| error_at(place, message, help);
        let format = declared.or(of_topic).map(FormatOptions::named).transpose();
        let mut format = format.map_err(format_error)?.unwrap_or_default();
        let has_changes = format.build().has_changes();
        let mut table = Table {
            name: definition.name.name.clone(),
            used: vec![true; columns.len()],
            columns,
            computed,
            watermark,
            key,
            not_null: definition.not_null.clone(),
            mode: if has_changes { ChangelogMode::All } else { ChangelogMode::Insert },
            topic: None,
            topic_location: option("topic").map_or(0..0, |(.., place)| place.clone()),
            idle_timeout: None,
            topic_tables: Vec::new(),
            format: format.build(),
            format_name: format.name(),
            stored: Vec::new(),
        };
        for (name, value, place) in &definition.options {
            table
                .set_option(name, value, &mut format)
                .map_err(|(message, help)| error_at(place, message, help))?;
        }
        (table.format, table.stored) = (format.build(), table.stored_columns());
        format.check(&table.stored).map_err(format_error)?;
        Ok(table)
    }

    /// Whether the first stored column is the kind of each change.
    pub(crate) fn has_kind_column(&self) -> bool {
        self.mode != ChangelogMode::Insert && !self.format.has_changes()
    }

    fn stored_columns(&self) -> Vec<FormatColumn> {
        let kind = self.has_kind_column().then(|| FormatColumn::new(KIND_COLUMN, SqlType::STRING));
        let physical = (0..self.columns.len()).filter(|at| self.computed[*at].is_none());
        let column = |at: usize| {
            let Column { name, ty, .. } = &self.columns[at];
            FormatColumn { is_read: self.used[at], ..FormatColumn::new(name, *ty) }
        };
        kind.into_iter().chain(physical.map(column)).collect()
    }

    /// Records which columns the query reads.
    pub(crate) fn set_used_columns(&mut self, mut used: Vec<bool>) {
        self.key.iter().chain(&self.not_null).for_each(|at| used[*at] = true);
        self.watermark.iter().for_each(|(time, _)| used[*time] = true);
        // Computed columns and retractions need the whole row.
        let is_computed = |(needed, of): (&bool, &Option<Expression>)| *needed && of.is_some();
        if self.mode != ChangelogMode::Insert || used.iter().zip(&self.computed).any(is_computed) {
            used.fill(true);
        }
        self.used = used;
        self.stored = self.stored_columns();
    }

    fn set_option(
        &mut self,
        name: &str,
        value: &str,
        format: &mut FormatOptions,
    ) -> Result<(), OptionError> {
        let invalid = |help: &str| Err((format!("`{name}` cannot be '{value}'"), help.to_string()));
        let known = format.known();
        match name {
            "format" => {}
            _ if known.iter().any(|option| option == name) => {
                return format.set(name, value).or_else(invalid);
            }
            "topic" => self.topic = Some(value.to_string()).filter(|topic| topic != "input"),
            "changelog-mode" => {
                self.mode = match value {
                    "insert" if self.format.has_changes() => {
                        return invalid("the format has updates and deletes: write upsert or all");
                    }
                    "insert" => ChangelogMode::Insert,
                    "upsert" if self.key.is_empty() => return invalid("declare a PRIMARY KEY"),
                    "upsert" => ChangelogMode::Upsert,
                    "all" => ChangelogMode::All,
                    _ => return invalid("write insert, upsert or all"),
                }
            }
            "scan.watermark.idle-timeout" if self.watermark.is_none() => {
                let message = format!("`{name}` has no effect: `{}` has no WATERMARK", self.name);
                return Err((message, "declare WATERMARK FOR, or remove the option".into()));
            }
            "scan.watermark.idle-timeout" => match Span::parse(value) {
                Ok(span) => self.idle_timeout = Some(span),
                Err(_) => return invalid("write a duration such as '5s'"),
            },
            _ => {
                let help = "records come from the `input` of the scenario; ".to_string();
                let options: Vec<&str> = known.iter().map(String::as_str).chain(OPTIONS).collect();
                let help = help + &suggest(name, options, "options");
                return Err((format!("unknown option `{name}`"), help));
            }
        }
        Ok(())
    }
}

/// Returns the watermark delay in milliseconds, or `None` unless the expression is the column
/// `time`, optionally minus an interval.
fn watermark_delay(watermark: &Expression, time: usize) -> Option<i64> {
    match &watermark.node {
        Node::Column(at) if *at == time => Some(0),
        Node::Call(Operation::Arithmetic(Arithmetic::Minus), of)
            if of[0].as_column() == Some(time) =>
        {
            of[1].as_literal()?.as_int().filter(|behind| *behind >= 0)
        }
        _ => None,
    }
}

fn is_proctime(expr: &Expr) -> bool {
    matches!(&expr.kind, ExprKind::Call(call)
        if call.name.name.eq_ignore_ascii_case("PROCTIME") && call.args.is_empty())
}

/// Binds an expression over the columns of a table.
fn bind_over_columns(expr: &Expr, columns: &[Column]) -> Result<Expression, SettingsError> {
    let scope = Scope(columns.iter().map(|column| (None, column.clone())).collect());
    Binder { scope: &scope, outer: None, hook: &|_| None }.bind_expr(expr)
}
