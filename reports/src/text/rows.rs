//! Renders the rows that sinks published, as text tables and as JSON lines.

use std::ops::Range;

use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;
use stormglass_inputs::rows::{PublishedRow, RowField};
use stormglass_runner::difference::RowDifference;
use stormglass_scenarios::outcome::rows::{FIRST_ROWS, SinkRows};
use stormglass_sim::time::Instant;

use crate::page::{self, Align, Table, Terminal};
use crate::report::PagePart;
use crate::summary::report::Report;
use crate::text::script;
use crate::text::words::{self, plural};

/// Maximum width of a value in the report of a run, in columns.
const MAX_VALUE_WIDTH: usize = 32;

/// Renders the first rows of each sink that published any.
pub fn preview(report: &Report<'_>) -> Vec<PagePart> {
    let sinks = report.outcome.rows.iter().filter(|rows| !rows.changes.is_empty());
    sinks.map(|rows| sink_preview(report, rows)).collect()
}

fn sink_preview(report: &Report<'_>, rows: &SinkRows) -> PagePart {
    let shown = &rows.changes[..rows.changes.len().min(FIRST_ROWS)];
    let published = report.outcome.published.get(&rows.sink).copied();
    let shows_all = shown.len() < FIRST_ROWS || published == Some(shown.len() as u64);
    let heading = match shows_all {
        true => format!("Rows of sink `{}`", rows.sink),
        false => format!("First rows of sink `{}` (--rows FILE writes all)", rows.sink),
    };
    let times = shown.iter().map(|change| words::instant(change.at)).collect();
    let mut columns =
        vec![Column { name: "visible at".to_string(), align: Align::Right, cells: times }];
    if shown.iter().any(|change| change.kind != RowKind::Insert) {
        let cells = shown.iter().map(|change| change.kind.name().to_string()).collect();
        columns.push(Column { name: "change".to_string(), align: Align::Left, cells });
    }
    let values: Vec<PublishedRow> = shown.iter().map(|change| change.row.clone()).collect();
    columns.extend(
        rows.fields.iter().map(|field| Column::from_field(field, &values, MAX_VALUE_WIDTH)),
    );
    PagePart::of_text(heading, render_folded(&columns, 2, report.terminal))
}

/// Renders columns as a table. Those that do not fit continue in a table below.
fn render_folded(columns: &[Column], margin: usize, terminal: Terminal) -> String {
    let (mut out, mut rest) = (String::new(), columns);
    while !rest.is_empty() {
        let (indent, mut end) = (if rest.len() == columns.len() { margin } else { margin + 2 }, 0);
        let fits = |column: &&Column| {
            end += column.width() + 2;
            indent + end - 2 <= page::WIDTH
        };
        let (fitting, overflow) = rest.split_at(rest.iter().take_while(fits).count().max(1));
        out.push_str(&render(fitting, indent, terminal));
        rest = overflow;
    }
    out
}

/// Renders the sinks in the fullest form that fits into `lines`: a table each, a line each, or only
/// their sizes.
pub(crate) fn brief(report: &Report<'_>, lines: usize) -> String {
    let terminal = report.terminal;
    let sinks = report.outcome.rows.iter().filter(|rows| !rows.changes.is_empty());
    let samples = Vec::from_iter(sinks.map(|rows| SinkSample::new(report, rows)));
    let tables = |rows| String::from_iter(samples.iter().map(|sink| sink.table(rows, terminal)));
    let single_lines = String::from_iter(samples.iter().map(|sink| sink.line(terminal)));
    let mut forms = (2..=FIRST_ROWS).rev().map(tables).chain([single_lines]);
    forms.find(|text| text.lines().count() <= lines).unwrap_or_else(|| {
        let sizes = Vec::from_iter(samples.iter().map(|sink| sink.title.as_str()));
        terminal.line("result", &sizes.join("; "))
    })
}

/// The start of the final table of a sink, or its first rows if the run has kept only those.
struct SinkSample<'a> {
    /// The size and the name of the sink.
    title: String,
    fields: &'a [RowField],
    rows: Vec<PublishedRow>,
    /// Whether the sink has more rows than `rows`.
    is_partial: bool,
}

impl<'a> SinkSample<'a> {
    fn new(report: &Report<'_>, sink: &'a SinkRows) -> Self {
        let name = report.names().title_with_noun("sink", &sink.sink);
        let published = report.outcome.published.get(&sink.sink).copied();
        let first = SinkRows {
            changes: sink.changes.iter().take(FIRST_ROWS).cloned().collect(),
            ..SinkRows::default()
        };
        let has_updates =
            sink.changes.iter().any(|change| change.key.is_some() || !change.kind.adds());
        // Appended rows are final, so outside SQL the report shows the same ones whether or not an
        // export needs all rows.
        let sampled = if report.names().topology.is_sql() || has_updates { sink } else { &first };
        let is_truncated = (sink.is_truncated || sampled.changes.len() < sink.changes.len())
            && published != Some(FIRST_ROWS as u64);
        let mut rows = sampled.table();
        let size = rows.len();
        // Rows with nulls sort first but make poor examples, so prefer the others.
        if size > FIRST_ROWS {
            let has_null = |row: &&PublishedRow| row.values.contains(&Value::Null);
            let full = rows.iter().filter(|row| !has_null(row));
            rows = full.chain(rows.iter().filter(has_null)).take(FIRST_ROWS).cloned().collect();
        }
        let title = match (is_truncated, published) {
            (false, _) => format!("{} of {name}", plural(size as u64, "row")),
            (true, _) if has_updates => format!("early rows of {name}, not its final ones"),
            (true, Some(outputs)) => format!("{} of {name}", plural(outputs, "row")),
            (true, None) => format!("rows of {name}"),
        };
        SinkSample {
            title,
            fields: &sink.fields,
            rows,
            is_partial: is_truncated || size > FIRST_ROWS,
        }
    }

    /// Returns the columns of the first `rows` rows, without fields that none of them has.
    fn columns(&self, rows: usize) -> Vec<Column> {
        let shown = &self.rows[..rows.min(self.rows.len())];
        let fields = self
            .fields
            .iter()
            .filter(|field| shown.iter().any(|row| row.get(&field.name).is_some()));
        fields.map(|field| Column::from_field(field, shown, MAX_VALUE_WIDTH)).collect()
    }

    fn table(&self, rows: usize, terminal: Terminal) -> String {
        let has_more = self.is_partial || rows < self.rows.len();
        let examples = if has_more { ", such as these" } else { "" };
        terminal.line("result", &format!("{}{examples} (--rows FILE writes all)", self.title))
            + &render_folded(&self.columns(rows), page::LABEL_WIDTH, terminal)
    }

    fn line(&self, terminal: Terminal) -> String {
        let cells = self
            .columns(1)
            .into_iter()
            .map(|column| format!("{}={}", column.name, column.cells[0]));
        let example = words::unless_empty(", such as ", &Vec::from_iter(cells).join(", "), "");
        let width = terminal.width() - page::LABEL_WIDTH;
        terminal.line("result", &truncated(self.title.clone() + &example, width))
    }
}

/// Renders rows as a table with all fields and untruncated values. Columns are left-aligned, so
/// that scripts can split lines at spaces.
pub fn table(
    fields: &[RowField],
    rows: &[PublishedRow],
    indent: usize,
    terminal: Terminal,
) -> String {
    let column =
        |field| Column { align: Align::Left, ..Column::from_field(field, rows, usize::MAX) };
    let columns: Vec<_> = fields.iter().map(column).collect();
    render(&columns, indent, terminal)
}

/// Shortens a text to `width` terminal columns, ending it with an ellipsis if it was longer.
fn truncated(text: String, width: usize) -> String {
    if page::columns(&text) <= width {
        return text;
    }
    let ends = text.char_indices().map(|(at, _)| at);
    let end = ends.take_while(|at| page::columns(&text[..*at]) < width).last();
    format!("{}…", &text[..end.unwrap_or(0)])
}

struct Column {
    name: String,
    align: Align,
    cells: Vec<String>,
}

impl Column {
    /// Builds the column of a field, with values truncated to `width`. A row without the field gets
    /// an empty cell.
    fn from_field(field: &RowField, rows: &[PublishedRow], width: usize) -> Column {
        let values = || rows.iter().map(|row| row.get(&field.name));
        let cell = |value: Option<&Value>| {
            let text = match value {
                _ if let Some(literal) = value.and_then(script::hex_if_binary) => literal,
                Some(Value::Str(text)) => page::printable(text).replace(['\n', '\t'], " "),
                other => other.map_or(String::new(), Value::to_string),
            };
            truncated(text, width)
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
    let headings: Vec<_> =
        columns.iter().map(|column| (column.name.as_str(), column.align)).collect();
    let mut table = Table::new(&headings);
    for row in 0..columns.first().map_or(0, |column| column.cells.len()) {
        table.row(columns.iter().map(|column| column.cells[row].clone()));
    }
    table.render(indent, terminal)
}

/// Returns the changes of all sinks in a time window as JSON lines, in time order.
pub fn change_lines(sinks: &[SinkRows], window: &Range<Instant>) -> impl Iterator<Item = String> {
    let mut changes = Vec::new();
    for rows in sinks {
        let within = rows.changes.iter().filter(|change| window.contains(&change.at));
        changes.extend(within.map(|change| (&rows.sink, change)));
    }
    changes.sort_by_key(|(_, change)| change.at);
    changes.into_iter().map(|(sink, change)| change.row.change_line(sink, change.at, change.kind))
}

/// Returns the changes of all sinks as the keys and values of their records. A sink that cannot be
/// encoded keeps its fields, and gets a note.
pub(crate) fn encoded(report: &Report<'_>, notes: &mut String) -> Vec<SinkRows> {
    let script = report.scenario.origin.script().map(|parsed| parsed.script());
    let encode = |rows: &SinkRows| {
        rows.encoded(script).map(SinkRows::in_files).unwrap_or_else(|why| {
            notes.push_str(&format!("note: the rows of `{}` are not encoded: {why}\n", rows.sink));
            rows.clone()
        })
    };
    report.outcome.rows.iter().map(encode).collect()
}

/// Returns a note if a sink retracted rows that its table does not have; otherwise an empty string.
pub fn unmatched_note(rows: &SinkRows) -> String {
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

/// Summarises a difference: `2 rows missing, 1 row unexpected`.
pub fn summarise_difference(difference: &RowDifference<String>) -> String {
    let RowDifference { missing, unexpected, repeated } = difference;
    let groups = [("missing", missing), ("unexpected", unexpected), ("repeated", repeated)];
    let numbers = groups
        .iter()
        .filter(|(_, rows)| !rows.is_empty())
        .map(|(label, rows)| format!("{} {label}", plural(rows.len() as u64, "row")));
    Vec::from_iter(numbers).join(", ")
}
