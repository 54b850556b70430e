//! Renders a sweep as one self-contained HTML page: the figure, its numbers, and its command.

use stormglass_scenarios::studies::sweep::SweepResults;
use stormglass_scenarios::studies::sweep::facts::Measure;

use crate::page::escaped;
use crate::plot::{Plot, quantity, svg};

const STYLE: &str = "\
:root { color-scheme: light; }
body { font: 15px/1.5 system-ui, sans-serif; color: #1f2933; background: #f5f7fa; margin: 0; }
main { max-width: 1064px; margin: 0 auto; padding: 24px 16px 64px; }
figure { margin: 0; background: #fff; border: 1px solid #e4e7eb; border-radius: 6px; }
figure svg { display: block; width: 100%; height: auto; }
h2 { font-size: 17px; margin: 32px 0 8px; }
pre, code { font: 13px/1.5 ui-monospace, monospace; }
pre { background: #1f2933; color: #e4e7eb; padding: 12px 16px; border-radius: 6px; \
overflow-x: auto; }
.scroll { overflow-x: auto; background: #fff; border: 1px solid #e4e7eb; border-radius: 6px; }
table { border-collapse: collapse; width: 100%; font-size: 13px; }
th, td { padding: 4px 12px; text-align: right; white-space: nowrap; }
th { color: #616e7c; font-weight: 600; border-bottom: 1px solid #e4e7eb; }
td { border-bottom: 1px solid #f0f2f5; font-variant-numeric: tabular-nums; }
th.at, td.at { text-align: left; }
p.quiet { color: #616e7c; font-size: 13px; }
";

/// Contents of the page.
#[derive(Clone, Copy, Debug)]
pub struct Page<'a> {
    /// Question that the figure answers, if it is a shipped figure.
    pub question: Option<&'a str>,
    pub plot: &'a Plot,
    /// Results of the sweep.
    pub swept: &'a SweepResults,
    /// Columns of the table.
    pub measures: &'a [Measure],
    /// Comparison with the formulas, as text; may be empty.
    pub formula_comparison: &'a str,
    /// Command that repeats the sweep.
    pub command: &'a str,
}

pub fn html(page: &Page<'_>) -> String {
    let title = escaped(&page.plot.title);
    let question =
        page.question.map_or(String::new(), |asks| format!("<p>{}</p>\n", escaped(asks)));
    let comparison = match page.formula_comparison {
        "" => String::new(),
        text => format!("<h2>Comparison with the formulas</h2>\n<pre>{}</pre>\n", escaped(text)),
    };
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width\">\n<title>{title}</title>\n\
         <style>\n{STYLE}</style>\n</head>\n<body>\n<main>\n\
         {question}<figure>\n{}</figure>\n{comparison}\
         <h2>Numbers</h2>\n{}<p class=\"quiet\">Median (5th to 95th percentile). Also in \
         points.csv; each run is in runs.csv.</p>\n<h2>Command</h2>\n<pre>{}</pre>\n\
         </main>\n</body>\n</html>\n",
        svg(page.plot),
        table(page.swept, page.measures),
        escaped(page.command),
    )
}

fn table(swept: &SweepResults, measures: &[Measure]) -> String {
    let axes =
        swept.grid.axes.iter().map(|axis| format!("<th class=\"at\">{}", escaped(&axis.name)));
    let names = measures.iter().map(|measure| format!("<th>{}", escaped(measure.label())));
    let head: String = axes.chain(["<th>runs".to_string()]).chain(names).collect();
    let mut rows = String::new();
    for (cell, point) in swept.points.iter().enumerate() {
        let labels = swept.grid.cell(cell).into_iter();
        let at = labels.map(|point| format!("<td class=\"at\">{}", escaped(&point.label)));
        let runs = match point.failed() {
            0 => format!("<td>{}", point.runs.len()),
            failed => format!("<td>{}, {failed} failed", point.runs.len()),
        };
        let values = measures.iter().map(|measure| {
            let summary = point.summary(*measure);
            let with_unit = |value| quantity(value, measure.unit());
            match summary.samples {
                0 => "<td>".to_string(),
                1 => format!("<td>{}", with_unit(summary.p50)),
                _ => format!(
                    "<td>{} ({} to {})",
                    with_unit(summary.p50),
                    with_unit(summary.p5),
                    with_unit(summary.p95)
                ),
            }
        });
        let cells: String = at.chain([runs]).chain(values).collect();
        rows += &format!("<tr>{cells}\n");
    }
    format!("<div class=\"scroll\"><table>\n<tr>{head}\n{rows}</table></div>\n")
}
