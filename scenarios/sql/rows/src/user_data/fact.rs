//! Facts that the user states about all records of a table, such as `orders: never deleted`.

use stormglass_api::value::Value;
use stormglass_sim::settings::{SettingsError, suggest};
use stormglass_sim::time::Span;
use stormglass_sim::units::Text;
use stormglass_sql_formats::table::Table;
use stormglass_sql_formats::table::description::ColumnOrigin;
use stormglass_sql_plan::job::Job;

const FORMS: &str = "write `TABLE: never deleted`, `TABLE: equal COLUMN, .. are equal rows` or \
                     `TABLE: at most 20s late`";

/// A parsed fact, with its original text and the name of its table.
#[derive(Clone, Debug)]
pub struct StatedFact {
    text: String,
    table: String,
    rule: FactRule,
}

#[derive(Clone, Debug)]
enum FactRule {
    NeverDeleted,
    /// Rows that are equal in these columns, or null in both, are equal in all physical columns.
    EqualRows(Vec<String>),
    /// No event time is further behind the highest earlier one of its partition.
    AtMostLate(Span),
}

fn error(message: String, help: impl Into<String>) -> SettingsError {
    SettingsError::new(0..0, message, help.into())
}

fn unquoted(name: &str) -> String {
    name.trim().trim_matches('`').to_string()
}

impl StatedFact {
    /// # Errors
    /// If the text has none of the three forms.
    pub fn parse(text: &str) -> Result<StatedFact, SettingsError> {
        let unknown = || error(format!("`{text}` is not a valid fact"), FORMS);
        let (table, rule) = text.split_once(':').ok_or_else(unknown)?;
        let rule = match &Vec::from_iter(rule.split_whitespace())[..] {
            ["never", "deleted"] => FactRule::NeverDeleted,
            ["equal", columns @ .., "are", "equal", "rows"] if !columns.is_empty() => {
                FactRule::EqualRows(columns.join(" ").split(',').map(unquoted).collect())
            }
            ["at", "most", time @ .., "late"] if !time.is_empty() => {
                let span = <Span as Text>::parse(&time.join(" "));
                FactRule::AtMostLate(span.map_err(|why| error(why.message, why.help))?)
            }
            _ => return Err(unknown()),
        };
        Ok(StatedFact { text: text.into(), table: unquoted(table), rule })
    }

    /// Returns the table that the fact names, and those with the same records and columns.
    pub(super) fn tables(&self, job: &Job) -> Result<Vec<usize>, SettingsError> {
        let read = (0..job.tables.len()).filter(|at| job.is_read(*at));
        let (sources, name) =
            (Vec::from_iter(read.map(|at| &job.tables[at].description)), &self.table);
        let by_name = sources.iter().find(|table| table.name == *name);
        let Some(named) = by_name.or(sources.iter().find(|table| table.declared_name == *name))
        else {
            let help = suggest(name, sources.iter().map(|table| table.name.as_str()), "tables");
            return Err(error(format!("the job reads no table `{name}`"), help));
        };
        let is_same = |at: &usize| {
            let other = &job.tables[*at].description;
            (&other.storage, &other.columns) == (&named.storage, &named.columns)
                && other.watermark.map(|(time, _)| time) == named.watermark.map(|(time, _)| time)
        };
        Ok((0..job.tables.len()).filter(is_same).collect())
    }
}

/// The facts of one table, each with its text.
#[derive(Debug, Default)]
pub(crate) struct TableFacts {
    pub(crate) never_deleted: Option<String>,
    /// Sets of columns that determine a row.
    pub(crate) identifiers: Vec<(Vec<usize>, String)>,
    /// The smallest stated bound on lateness, in milliseconds.
    pub(crate) lateness: Option<(i64, String)>,
}

impl TableFacts {
    pub(super) const NONE: &'static TableFacts =
        &TableFacts { never_deleted: None, identifiers: Vec::new(), lateness: None };

    /// Adds a fact about `table`. Fails if the table lacks a column or the event time that the fact
    /// needs.
    pub(super) fn add(&mut self, fact: &StatedFact, table: &Table) -> Result<(), SettingsError> {
        let text = fact.text.clone();
        match &fact.rule {
            FactRule::NeverDeleted => self.never_deleted = Some(text),
            FactRule::EqualRows(names) => {
                let physical = physical_columns(table);
                let name_of = |at: &usize| table.columns[*at].name.as_str();
                let find = |name: &String| {
                    physical.iter().copied().find(|at| name_of(at) == name).ok_or_else(|| {
                        let help = suggest(name, physical.iter().map(name_of), "physical columns");
                        error(format!("`{}` has no physical column `{name}`", fact.table), help)
                    })
                };
                self.identifiers.push((names.iter().map(find).collect::<Result<_, _>>()?, text));
            }
            FactRule::AtMostLate(_) if table.description.watermark.is_none() => {
                let message = format!("`{}` has no event time, so no row is late", fact.table);
                return Err(error(message, "declare its WATERMARK, or remove the fact"));
            }
            FactRule::AtMostLate(span) => {
                let bounds = self.lateness.take().into_iter().chain([(span.as_millis(), text)]);
                self.lateness = bounds.min();
            }
        }
        Ok(())
    }
}

pub(crate) fn physical_columns(table: &Table) -> Vec<usize> {
    let columns = &table.description.columns;
    (0..columns.len()).filter(|at| columns[*at].origin == ColumnOrigin::Physical).collect()
}

pub(crate) fn pick(row: &[Value], columns: &[usize]) -> Vec<Value> {
    columns.iter().map(|at| row[*at].clone()).collect()
}
