//! The rows that sinks published: as tables for people, and as JSON lines for programs.

use std::ops::Range;

use stormglass_engine::api::value::Value;
use stormglass_engine::operators::changes::RowKind;
use stormglass_scenarios::outcome::rows::{
    FIRST_ROWS, PublishedRow, RowDifference, RowField, SinkRows,
};
use stormglass_sim::time::Instant;

use crate::page::{self, Align, Table, Terminal};
use crate::summary::Report;
use crate::words::{self, count, plural};

/// Maximum width of a value in the report of a run, in columns.
const VALUE_WIDTH: usize = 32;
/// Maximum number of missing rows that are listed, and of unexpected ones.
const LISTED: usize = 10;

/// The first rows of each sink that has published any.
pub fn first(report: &Report<'_>) -> String {
    let sinks = report.outcome.rows.iter().filter(|rows| rows.changes.len() > rows.inherited);
    sinks.map(|rows| first_of(report, rows)).collect::<Vec<_>>().join("\n")
}

fn first_of(report: &Report<'_>, rows: &SinkRows) -> String {
    let own = &rows.changes[rows.inherited..];
    let shown = &own[..own.len().min(FIRST_ROWS)];
    let published = report.outcome.published.get(&rows.sink).copied();
    let is_all = shown.len() < FIRST_ROWS || published == Some(shown.len() as u64);
    let heading = match is_all {
        true => format!("Rows of {}", rows.sink),
        false => format!("First rows of {} (--rows FILE writes all)", rows.sink),
    };
    let times = shown.iter().map(|change| words::instant(change.at)).collect();
    let mut columns =
        vec![Column { name: "visible at".to_string(), align: Align::Right, cells: times }];
    if shown.iter().any(|change| change.kind != RowKind::Insert) {
        let cells = shown.iter().map(|change| change.kind.name().to_string()).collect();
        columns.push(Column { name: "change".to_string(), align: Align::Left, cells });
    }
    let values: Vec<PublishedRow> = shown.iter().map(|change| change.row.clone()).collect();
    columns.extend(rows.fields.iter().map(|field| Column::of(field, &values, VALUE_WIDTH)));
    // Columns that do not fit continue in a table below.
    let (mut out, mut rest) = (report.heading(&heading), &columns[..]);
    while !rest.is_empty() {
        let (indent, mut end) = (if rest.len() == columns.len() { 2 } else { 4 }, 0);
        let fits = |column: &&Column| {
            end += column.width() + 2;
            indent + end - 2 <= page::WIDTH
        };
        let (now, later) = rest.split_at(rest.iter().take_while(fits).count().max(1));
        out.push_str(&render(now, indent, report.terminal));
        rest = later;
    }
    out
}

/// Rows as a table with all their fields and whole values. No line begins with padding, so that
/// scripts can cut it at blanks.
pub fn table(fields: &[RowField], rows: &[PublishedRow], indent: usize, to: Terminal) -> String {
    let column = |field| Column { align: Align::Left, ..Column::of(field, rows, usize::MAX) };
    let columns: Vec<_> = fields.iter().map(column).collect();
    render(&columns, indent, to)
}

struct Column {
    name: String,
    align: Align,
    cells: Vec<String>,
}

impl Column {
    /// The values of a field, each cut to a width. A row without the field has an empty cell.
    fn of(field: &RowField, rows: &[PublishedRow], width: usize) -> Column {
        let values = || rows.iter().map(|row| row.get(&field.name));
        let cell = |value: Option<&Value>| {
            let text = match value {
                Some(Value::Str(text)) => page::printable(text).replace(['\n', '\t'], " "),
                other => other.map_or(String::new(), Value::to_string),
            };
            match page::columns(&text) > width {
                true => text.chars().take(width - 1).chain(['…']).collect(),
                false => text,
            }
        };
        let is_number = |value: &Value| matches!(value, Value::Int(_) | Value::Float(_));
        let is_numeric = field.is_decimal() || values().flatten().any(is_number);
        let align = if is_numeric { Align::Right } else { Align::Left };
        Column { name: field.name.clone(), align, cells: values().map(cell).collect() }
    }

    fn width(&self) -> usize {
        self.cells.iter().chain([&self.name]).map(|cell| page::columns(cell)).max().unwrap_or(0)
    }
}

fn render(columns: &[Column], indent: usize, terminal: Terminal) -> String {
    let heads: Vec<_> = columns.iter().map(|column| (column.name.as_str(), column.align)).collect();
    let mut table = Table::new(&heads);
    for row in 0..columns.first().map_or(0, |column| column.cells.len()) {
        table.row(columns.iter().map(|column| column.cells[row].clone()));
    }
    table.render(indent, terminal)
}

/// The changes of all sinks in a time window as JSON lines, in the order of their times.
pub fn change_lines(all: &[SinkRows], window: &Range<Instant>) -> impl Iterator<Item = String> {
    let mut changes = Vec::new();
    for rows in all {
        let within = rows.changes.iter().enumerate().filter(|(_, of)| window.contains(&of.at));
        changes.extend(within.map(|(at, change)| (at >= rows.inherited, &rows.sink, change)));
    }
    // Times begin anew after a savepoint: the earlier run comes first.
    changes.sort_by_key(|(is_own, _, change)| (*is_own, change.at));
    changes.into_iter().map(|(_, sink, of)| of.row.change_line(sink, of.at, of.kind))
}

/// A note if the changes of a sink do not add up to a table.
pub fn unmatched(rows: &SinkRows) -> String {
    match rows.unmatched_retractions() {
        0 => String::new(),
        n => format!(
            "note: `{}` published {} of rows that its table does not have; the table leaves them \
             out\n",
            rows.sink,
            plural(n, "retraction")
        ),
    }
}

/// The three kinds of wrong rows, each with its label.
fn kinds(difference: &RowDifference) -> impl Iterator<Item = (&str, &[(String, u64)])> {
    let RowDifference { missing, unexpected, repeated } = difference;
    let all = [("missing", missing), ("unexpected", unexpected), ("repeated", repeated)];
    all.into_iter().filter(|(_, rows)| !rows.is_empty()).map(|(label, rows)| (label, &rows[..]))
}

/// The numbers of wrong rows: `2 rows missing, 1 row unexpected`.
pub fn difference_in_numbers(difference: &RowDifference) -> String {
    let number = |(label, rows): (&str, &[(String, u64)])| {
        format!("{} {label}", plural(rows.iter().map(|(_, times)| times).sum(), "row"))
    };
    kinds(difference).map(number).collect::<Vec<_>>().join(", ")
}

/// The first wrong rows of each kind, one per line.
pub fn difference_in_lines(difference: &RowDifference) -> String {
    let mut out = String::new();
    for (label, rows) in kinds(difference) {
        for (row, times) in rows.iter().take(LISTED) {
            let times =
                if *times > 1 { format!(" ({} times)", count(*times)) } else { String::new() };
            out.push_str(&format!("    {label:<12}{}{times}\n", page::printable(row)));
        }
        if let Some(more) = rows.len().checked_sub(LISTED).filter(|more| *more > 0) {
            out.push_str(&format!("    {label:<12}and {} more\n", count(more as u64)));
        }
    }
    out
}
