//! The frame of every page, and its sections. Templates escape all text.

use minijinja::value::merge_maps;
use minijinja::{Environment, UndefinedBehavior, Value, context};
use serde::Serialize;

use crate::page::{Align, Style, Table};
use crate::plot::{self, Plot, SeriesStyle};

const TEMPLATES: [(&str, &str); 4] = [
    ("page.html", include_str!("../../web/page.html")),
    ("section.html", include_str!("../../web/section.html")),
    ("run.html", include_str!("../../web/run.html")),
    ("job.html", include_str!("../../web/job.html")),
];
const STYLE: &str =
    concat!(include_str!("../../web/vendor/uPlot.min.css"), include_str!("../../web/style.css"));

/// A page. Empty parts are left out.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Document {
    /// Name of the browser's tab.
    pub(crate) title: String,
    /// The word before the headline, and its [`class`].
    pub(crate) verdict: Option<(String, &'static str)>,
    pub(crate) headline: String,
    pub(crate) lead: String,
    /// Command that repeats the work.
    pub(crate) command: String,
    pub(crate) sections: Vec<Section>,
}

/// A heading with a figure, a preformatted text or a table.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Section {
    id: String,
    title: String,
    note: String,
    svg: String,
    text: String,
    columns: Vec<TableCell>,
    rows: Vec<TableRow>,
}

#[derive(Debug, Default, Serialize)]
pub(crate) struct TableRow {
    pub(crate) cells: Vec<TableCell>,
    /// Attributes `data-NAME`, which tell the scripts what a click shows.
    pub(crate) data: Vec<(&'static str, u64)>,
}

#[derive(Debug, Default, Serialize)]
pub(crate) struct TableCell {
    pub(crate) text: String,
    pub(crate) class: String,
    /// Name of a file beside the page.
    pub(crate) link: String,
    /// Coloured blocks, each with its tooltip and its CSS.
    pub(crate) blocks: Vec<(String, String)>,
}

/// Returns the class of the style sheet for a style of the terminal.
pub(crate) const fn class(style: Style) -> &'static str {
    match style {
        Style::Plain | Style::Bold => "",
        Style::Dim => "soft",
        Style::Green => "green",
        Style::Red => "red",
        Style::Yellow => "yellow",
    }
}

impl TableCell {
    pub(crate) fn new(text: impl Into<String>, class: &str) -> TableCell {
        TableCell { text: text.into(), class: class.to_string(), ..TableCell::default() }
    }
}

impl FromIterator<String> for TableRow {
    fn from_iter<T: IntoIterator<Item = String>>(texts: T) -> TableRow {
        TableRow {
            cells: texts.into_iter().map(|text| TableCell::new(text, "")).collect(),
            data: Vec::new(),
        }
    }
}

impl Section {
    pub(crate) fn new(id: &str, title: &str, note: &str) -> Section {
        Section { id: id.into(), title: title.into(), note: note.into(), ..Section::default() }
    }

    pub(crate) fn figure(plot: &Plot) -> Section {
        Section { svg: plot::svg(plot), ..Section::new("figure", "", "") }
    }

    pub(crate) fn with_text(self, text: &str) -> Section {
        Section { text: text.to_string(), ..self }
    }

    pub(crate) fn with_rows(
        self,
        columns: &[(&str, Align)],
        rows: impl IntoIterator<Item = TableRow>,
    ) -> Section {
        let mut columns =
            Vec::from_iter(columns.iter().map(|(name, align)| (TableCell::new(*name, ""), *align)));
        let mut rows = Vec::from_iter(rows);
        for (at, (head, _)) in columns.iter_mut().enumerate().filter(|(_, of)| of.1 == Align::Right)
        {
            for cell in rows.iter_mut().filter_map(|row| row.cells.get_mut(at)).chain([head]) {
                cell.class += if cell.class.is_empty() { "n" } else { " n" };
            }
        }
        Section { columns: columns.into_iter().map(|of| of.0).collect(), rows, ..self }
    }

    /// Adds a table that the terminal shows, too.
    pub(crate) fn with_table(self, table: &Table) -> Section {
        let cell = |(text, style): &(String, Style)| TableCell::new(text, class(*style));
        let rows = table
            .rows
            .iter()
            .map(|row| TableRow { cells: row.iter().map(cell).collect(), data: Vec::new() });
        self.with_rows(
            &Vec::from_iter(table.columns.iter().map(|(name, align)| (name.as_str(), *align))),
            rows,
        )
    }

    /// Adds sentences, each with a label.
    pub(crate) fn with_labelled(self, lines: &[(&str, String)]) -> Section {
        let cells = |(label, text): &(&str, String)| {
            vec![TableCell::new(*label, "soft"), TableCell::new(text, "prose")]
        };
        self.with_rows(
            &[],
            lines.iter().map(|line| TableRow { cells: cells(line), data: Vec::new() }),
        )
    }
}

impl Document {
    /// Renders a page without scripts.
    pub(crate) fn html(self) -> String {
        self.render("page.html", context! {})
    }

    /// Renders a template that extends `page.html`, and needs `more` values.
    pub(super) fn render(mut self, template: &str, more: Value) -> String {
        self.sections.retain(|of| !(of.rows.is_empty() && of.text.is_empty() && of.svg.is_empty()));
        let colours = SeriesStyle::SERIES
            .iter()
            .enumerate()
            .map(|(at, of)| format!("--series-{at}: {}; ", of.colour.css()));
        let style =
            Value::from_safe_string(format!(":root {{ {}}}\n{STYLE}", String::from_iter(colours)));
        let common = context! { style, version => env!("CARGO_PKG_VERSION") };
        let values = merge_maps([common, Value::from_serialize(&self), more]);
        let mut templates = Environment::new();
        templates.set_undefined_behavior(UndefinedBehavior::Strict);
        templates.set_keep_trailing_newline(true);
        let added =
            TEMPLATES.iter().try_for_each(|(name, text)| templates.add_template(name, text));
        added
            .and_then(|()| templates.get_template(template)?.render(values))
            .expect("the templates fit their values")
    }
}
