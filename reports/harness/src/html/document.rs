//! The layout common to all HTML reports: a headline, findings, and sections with tables, text or
//! figures. All text is escaped.

use std::fmt;

use minijinja::filters::urlencode;
use minijinja::syntax::SyntaxConfig;
use minijinja::value::{Serde, merge_maps};
use minijinja::{Environment, HtmlEscape, UndefinedBehavior, Value, context};
use serde::Serialize;
use stormglass_sim::time::Instant;

use crate::report::{Block, Page, PagePart, Urgency};
use crate::text::page::{Align, Style, Table, Terminal};

const TEMPLATES: [(&str, &str); 3] = [
    ("page.html", include_str!("../../web/page.html")),
    ("section.html", include_str!("../../web/section.html")),
    ("run.html", include_str!("../../web/run.html")),
];
const STYLE: &str =
    concat!(include_str!("../../web/vendor/uPlot.min.css"), include_str!("../../web/style.css"));

/// The colours of pages and figures: blue, vermillion, green, purple, orange, sky, ink and grey.
pub const PALETTE: [[u8; 3]; 8] = [
    [0, 114, 178],
    [213, 94, 0],
    [0, 158, 115],
    [204, 121, 167],
    [230, 159, 0],
    [86, 180, 233],
    [31, 41, 51],
    [123, 135, 148],
];

/// An HTML report. Empty parts are left out.
#[derive(Debug, Default, Serialize)]
pub struct Document {
    /// Name of the browser's tab.
    pub title: String,
    /// The verdict label before the headline, and its CSS [`class`].
    pub verdict: Option<(String, &'static str)>,
    /// The main heading: the sentence that follows the verdict.
    pub headline: String,
    /// Introductory text below the headline.
    pub lead: String,
    /// Command line that reproduces the report.
    pub command: String,
    /// The failures, as HTML.
    pub findings: Vec<String>,
    /// The sections, in display order.
    pub sections: Vec<Section>,
}

/// A heading with a figure, a preformatted text or a table.
#[derive(Debug, Default, Serialize)]
pub struct Section {
    id: String,
    title: String,
    note: String,
    svg: String,
    text: String,
    columns: Vec<TableCell>,
    /// Each row as HTML, without its end tag.
    rows: Vec<String>,
}

/// A row of an HTML table.
#[derive(Debug, Default)]
pub struct TableRow {
    /// One cell per column.
    pub cells: Vec<TableCell>,
    /// Attributes `data-NAME`, which tell the scripts what a click shows.
    pub data: Vec<(&'static str, u64)>,
}

/// A cell of an HTML table.
#[derive(Debug, Default, Serialize)]
pub struct TableCell {
    /// Plain text, which is escaped on output.
    pub text: String,
    /// CSS classes; may be empty.
    pub class: String,
    /// Name of a file in the same folder that the text links to; empty for no link.
    pub link: String,
    /// Coloured blocks, each with its tooltip and its CSS.
    pub blocks: Vec<(String, String)>,
}

/// Returns the CSS class for a terminal style.
pub const fn class(style: Style) -> &'static str {
    match style {
        Style::Plain | Style::Bold => "",
        Style::Dim => "soft",
        Style::Green => "green",
        Style::Red => "red",
        Style::Yellow => "yellow",
    }
}

impl TableCell {
    /// Creates a cell with a text and a CSS class.
    pub fn new(text: impl Into<String>, class: &str) -> TableCell {
        TableCell { text: text.into(), class: class.to_string(), ..TableCell::default() }
    }
}

impl TableRow {
    /// Lets a click on the row zoom the timeline.
    #[must_use]
    pub fn zooming(mut self, times: Option<[Instant; 2]>) -> TableRow {
        let micros = times.into_iter().flatten().map(|at| at.nanos() / 1_000);
        self.data.extend(["from", "to"].into_iter().zip(micros));
        self
    }
}

impl FromIterator<TableCell> for TableRow {
    fn from_iter<T: IntoIterator<Item = TableCell>>(cells: T) -> TableRow {
        TableRow { cells: Vec::from_iter(cells), data: Vec::new() }
    }
}

impl FromIterator<String> for TableRow {
    fn from_iter<T: IntoIterator<Item = String>>(texts: T) -> TableRow {
        texts.into_iter().map(|text| TableCell::new(text, "")).collect()
    }
}

/// Writes the row as HTML. With thousands of cells, a template would take longer than the run
/// itself.
impl fmt::Display for TableRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("<tr")?;
        self.data.iter().try_for_each(|(name, value)| write!(f, r#" data-{name}="{value}""#))?;
        f.write_str(if self.data.is_empty() { ">" } else { r#" tabindex="0">"# })?;
        self.cells.iter().try_for_each(|cell| write!(f, "{cell}"))
    }
}

impl fmt::Display for TableCell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let TableCell { text, class, link, blocks } = self;
        match class.is_empty() {
            true => f.write_str("<td>")?,
            false => write!(f, r#"<td class="{}">"#, HtmlEscape(class))?,
        }
        if link.is_empty() {
            write!(f, "{}", HtmlEscape(text))?;
        } else {
            let url = urlencode(&Value::from(link.as_str())).map_err(|_| fmt::Error)?;
            write!(f, r#"<a href="./{}">{}</a>"#, HtmlEscape(&url), HtmlEscape(text))?;
        }
        if !blocks.is_empty() {
            f.write_str("<span>")?;
            for (title, style) in blocks {
                let (title, style) = (HtmlEscape(title), HtmlEscape(style));
                write!(f, r#"<i title="{title}" style="{style}"></i>"#)?;
            }
            f.write_str("</span>")?;
        }
        Ok(())
    }
}

impl Section {
    /// Creates an empty section. `id` is its HTML anchor, and `note` a remark on its title.
    pub fn new(id: &str, title: &str, note: &str) -> Section {
        Section { id: id.into(), title: title.into(), note: note.into(), ..Section::default() }
    }

    /// Renders a part of a report that has a table or labelled lines.
    pub fn of_part(id: &str, part: &PagePart) -> Section {
        let (mut section, mut lines) = (Section::new(id, &part.title, ""), Vec::new());
        for block in &part.blocks {
            match block {
                Block::Line { label, text } => lines.push((*label, text.clone())),
                Block::Paragraph(text) => section.note += &format!("{text}. "),
                Block::Table(table) => section = section.with_table(table),
                Block::Verbatim(text) => section.text += text,
            }
        }
        if section.rows.is_empty() {
            section.text += &std::mem::take(&mut section.note);
        }
        if lines.is_empty() { section } else { section.with_labelled(&lines) }
    }

    /// Creates an untitled section that shows an SVG figure.
    pub fn figure(svg: String) -> Section {
        Section { svg, ..Section::new("figure", "", "") }
    }

    /// Sets the preformatted text.
    pub fn with_text(self, text: &str) -> Section {
        Section { text: text.to_string(), ..self }
    }

    /// Sets the table from column headings and rows.
    pub fn with_rows(
        self,
        columns: &[(&str, Align)],
        rows: impl IntoIterator<Item = TableRow>,
    ) -> Section {
        let mut heads = Vec::from_iter(columns.iter().map(|(name, _)| TableCell::new(*name, "")));
        let mut rows = Vec::from_iter(rows);
        for cells in rows.iter_mut().map(|row| &mut row.cells).chain([&mut heads]) {
            for (cell, (_, align)) in cells.iter_mut().zip(columns) {
                if *align == Align::Right {
                    // `n` is the style sheet's class for numbers.
                    cell.class += if cell.class.is_empty() { "n" } else { " n" };
                }
            }
        }
        Section { columns: heads, rows: rows.iter().map(TableRow::to_string).collect(), ..self }
    }

    /// Sets the table from one that is also printed on the terminal.
    pub fn with_table(self, table: &Table) -> Section {
        let cell = |(text, style): &(String, Style)| TableCell::new(text, class(*style));
        let columns = Vec::from_iter(table.columns.iter().map(|(name, align)| (&**name, *align)));
        let rows = table.rows.iter().enumerate().map(|(index, row)| {
            TableRow::from_iter(row.iter().map(cell))
                .zooming(table.times.get(index).copied().flatten())
        });
        self.with_rows(&columns, rows)
    }

    /// Adds a last column to the table, for figures that a terminal cannot show.
    pub fn with_column(mut self, name: &str, cells: impl Iterator<Item = TableCell>) -> Section {
        self.columns.push(TableCell::new(name, ""));
        self.rows.iter_mut().zip(cells).for_each(|(row, cell)| *row += &cell.to_string());
        self
    }

    /// Adds sentences, each with a label.
    pub fn with_labelled(self, lines: &[(&str, String)]) -> Section {
        let row = |(label, text): &(&str, String)| {
            TableRow::from_iter([TableCell::new(*label, "soft"), TableCell::new(text, "prose")])
        };
        self.with_rows(&[], lines.iter().map(row))
    }
}

/// Renders a failure as HTML.
fn finding(part: &PagePart) -> String {
    let element = |tag: &str, text: &str| match text.trim() {
        "" => String::new(),
        _ => format!("<{tag}>{}</{tag}>", HtmlEscape(text)),
    };
    let blocks = part.blocks.iter().map(|block| match block {
        Block::Line { label, text } => {
            format!(r#"<dl class="pair"><dt>{label}</dt>{}</dl>"#, element("dd", text))
        }
        Block::Paragraph(text) => element("p", text),
        Block::Table(table) => element("pre", &table.render(0, Terminal::NONE)),
        Block::Verbatim(text) => element("pre", text),
    });
    element("h3", &part.title) + &String::from_iter(blocks)
}

impl Document {
    /// Creates the HTML version of a report, with its verdict, its failures and its rerun command.
    pub fn new(title: String, page: Page, lead: String, sections: Vec<Section>) -> Document {
        let verdict = Some((page.label.to_string(), class(page.style)));
        let failures = page
            .parts
            .iter()
            .filter(|part| part.urgency == Urgency::Failure && !part.blocks.is_empty());
        let findings = failures.map(finding).collect();
        let command = page.rerun.unwrap_or_default().1;
        Document { title, verdict, headline: page.sentence, lead, command, findings, sections }
    }

    /// Renders a page without scripts.
    pub fn html(self) -> String {
        self.render("{% extends 'page.html' %}", context! {})
    }

    /// Renders the source `template`, which must extend `page.html`, with `more` template
    /// variables.
    pub fn render(mut self, template: &str, more: Value) -> String {
        self.sections.retain(|section| {
            !(section.rows.is_empty() && section.text.is_empty() && section.svg.is_empty())
        });
        let colours = PALETTE
            .iter()
            .enumerate()
            .map(|(index, [r, g, b])| format!("--series-{index}: #{r:02x}{g:02x}{b:02x}; "));
        let style =
            Value::from_safe_string(format!(":root {{ {}}}\n{STYLE}", String::from_iter(colours)));
        let common = context! { style, version => env!("CARGO_PKG_VERSION") };
        let values = merge_maps([common, Value::from(Serde(&self)), more]);
        let mut templates = Environment::new();
        templates.set_undefined_behavior(UndefinedBehavior::Strict);
        let syntax = SyntaxConfig::builder().keep_trailing_newline(true).build();
        templates.set_syntax(syntax.expect("the delimiters are the default ones"));
        let added =
            TEMPLATES.iter().try_for_each(|(name, text)| templates.add_template(name, text));
        added
            .and_then(|()| templates.render_named_str("own.html", template, values))
            .expect("the templates fit their values")
    }
}
