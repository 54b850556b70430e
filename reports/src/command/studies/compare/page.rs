//! The report of a comparison: a table, and notes on the differences.

use stormglass_studies::sweep::facts::Measure;
use stormglass_studies::sweep::statistics::PairedDifference;

use super::figure;
use super::results::{COMPARED_MEASURES, ExampleRun, Results, VariantVerdicts};
use crate::figure::table::median_cell;
use crate::html::document::{Document, Section};
use crate::page::{Style, Table, Terminal, columns, labelled};
use crate::plot::{Plot, quantity};
use crate::text::recovery::unknown_runs_note;
use crate::text::words::{count, plural};

/// Width of the labels below the table, in columns.
const LABEL_WIDTH: usize = 15;
/// Maximum width of a column heading, in columns.
const MAX_HEADING_WIDTH: usize = 20;

pub(super) fn page(results: &Results, terminal: Terminal) -> String {
    let mut out = terminal.wrapped(Style::Bold, &figure::title(results));
    out += &format!("{}\n\n", describe_scope(results));
    let headings = short_names(results);
    if column_headings(results).is_none() {
        for (variant, head) in headings.iter().enumerate() {
            out += &labelled(head, results.label(variant), 0, LABEL_WIDTH, terminal);
        }
        out.push('\n');
    }
    out += &table(results, &headings, terminal).render(0, terminal);
    let notes = notes(results);
    if !notes.is_empty() {
        out.push('\n');
    }
    for (label, text) in notes {
        out += &labelled(label, &text, 0, LABEL_WIDTH, terminal);
    }
    // Replay commands are not wrapped, so that they can be copied.
    for example in results.verdicts.iter().filter_map(|verdict| verdict.first_broken.as_ref()) {
        let label = terminal.styled(Style::Dim, &format!("{:LABEL_WIDTH$}", "replay"));
        out += &format!("{label}{}\n", example.replay);
    }
    out
}

/// Renders the same for a browser, with the figure.
pub(super) fn html(results: &Results, plot: &Plot) -> String {
    let labels =
        Vec::from_iter((0..results.verdicts.len()).map(|at| results.label(at).to_string()));
    let mut notes = notes(results);
    let broken = results.verdicts.iter().filter_map(|verdict| verdict.first_broken.as_ref());
    notes.extend(broken.map(|example| ("replay", example.replay.clone())));
    let document = Document {
        title: plot.title.clone(),
        headline: format!("Comparison by {}", results.runs.grid.axes[0].name),
        lead: describe_scope(results),
        command: results.command.clone(),
        sections: vec![
            Section::figure(crate::plot::svg(plot)),
            Section::new("numbers", "Numbers", "medians").with_table(&table(
                results,
                &labels,
                Terminal::NONE,
            )),
            Section::new("notes", "Notes", "").with_labelled(&notes),
        ],
        verdict: None,
    };
    document.html()
}

/// Returns a short name for each variant: its value, or else its number.
pub(super) fn short_names(results: &Results) -> Vec<String> {
    column_headings(results).unwrap_or_else(|| {
        (1..=results.verdicts.len()).map(|number| format!("variant {number}")).collect()
    })
}

/// Describes the scenario and the seeds that ran: `word-count, 50 seeds`.
pub(super) fn describe_scope(results: &Results) -> String {
    let (ran, requested) = (results.verdicts[0].runs, results.seeds.end - results.seeds.start);
    let seeds = match results.stop_reason {
        Some(why) if ran < requested => {
            format!("{} of {}, {why}", count(ran), plural(requested, "seed"))
        }
        _ => plural(ran, "seed"),
    };
    format!("{}, {seeds}", results.name)
}

/// Returns the variant labels without their `key=` prefix, or `None` if one is too long for a
/// heading.
fn column_headings(results: &Results) -> Option<Vec<String>> {
    let varied_key = &results.runs.grid.axes[0].name;
    let value = |label: &str| label.strip_prefix(varied_key)?.strip_prefix('=').map(str::to_string);
    let head = |variant| {
        let label = results.label(variant);
        Some(value(label).unwrap_or_else(|| label.to_string()))
            .filter(|head| columns(head) <= MAX_HEADING_WIDTH)
    };
    (0..results.verdicts.len()).map(head).collect()
}

/// Renders one column per variant. With exactly two variants, adds columns for their difference.
fn table(results: &Results, headings: &[String], terminal: Terminal) -> Table {
    let is_pair = results.verdicts.len() == 2;
    let extra_columns: &[&str] = match is_pair {
        true if terminal.is_verbose() => &["difference", "95 % interval"],
        true => &["difference"],
        false => &[],
    };
    let varied_key = results.runs.grid.axes[0].name.as_str();
    let headings = Vec::from_iter(headings.iter().map(String::as_str));
    let mut table = Table::default().texts(&[varied_key]).numbers(&headings).numbers(extra_columns);
    let mut row = |label: &str, cells: &dyn Fn(&VariantVerdicts) -> (String, Style)| {
        let label = (label.to_string(), Style::Plain);
        let rest = extra_columns.iter().map(|_| (String::new(), Style::Plain));
        table.styled_row([label].into_iter().chain(results.verdicts.iter().map(cells)).chain(rest));
    };
    row("guarantee", &|verdict| (verdict.guarantee.to_string(), Style::Plain));
    row("holds", &|verdict| {
        let style = if verdict.broken > 0 { Style::Red } else { Style::Green };
        (format_fraction(verdict.holds, verdict.runs - verdict.not_judged), style)
    });
    if results.verdicts.iter().any(|verdict| verdict.not_judged > 0) {
        row("not judged", &|verdict| {
            (format_fraction(verdict.not_judged, verdict.runs), Style::Yellow)
        });
    }
    row("faults with effect", &|verdict| {
        (format_fraction(verdict.effective_faults, verdict.faults), Style::Plain)
    });
    for measure in COMPARED_MEASURES {
        let values =
            results.runs.points.iter().enumerate().map(|(variant, runs)| {
                median_cell(measure, &results.summary(measure, variant), runs)
            });
        let mut cells = vec![measure.label().to_string()];
        cells.extend(values);
        if is_pair {
            let PairedDifference { pairs, median, interval } = results.difference(measure, 1, 0);
            cells.push(if pairs > 0 { format_signed(measure, median) } else { "-".to_string() });
            cells.push(match interval {
                Some((low, high)) if low == high => format_signed(measure, low),
                Some((low, high)) => {
                    format!("{} to {}", format_signed(measure, low), format_signed(measure, high))
                }
                None => "-".to_string(),
            });
        }
        cells.truncate(table.columns.len());
        table.row(cells);
    }
    table
}

fn format_fraction(part: u64, whole: u64) -> String {
    format!("{} of {}", count(part), count(whole))
}

fn format_signed(measure: Measure, value: f64) -> String {
    let sign = match value {
        value if value > 0.0 => "+",
        value if value < 0.0 => "-",
        _ => "",
    };
    format!("{sign}{}", quantity(value.abs(), measure.unit()))
}

/// Returns the labelled notes below the table: significant differences, failures and warnings.
fn notes(results: &Results) -> Vec<(&'static str, String)> {
    let mut notes = Vec::new();
    if results.verdicts.len() == 2 {
        notes.push(("beyond chance", significant_differences(results)));
    }
    for (variant, verdicts) in results.verdicts.iter().enumerate() {
        let label = results.label(variant);
        if let Some(ExampleRun { seed, why, .. }) = &verdicts.first_broken {
            notes.push(("broken", format!("{label}, first with seed {seed}: {why}")));
        }
        if let Some(ExampleRun { seed, why, .. }) = &verdicts.first_not_judged {
            notes.push(("not judged", format!("{label}, first with seed {seed}: {why}")));
        }
        notes
            .extend(verdicts.warnings.values().map(|text| ("warning", format!("{label}, {text}"))));
        if let Some(unknown) = results.runs.points[variant].unknown_recoveries() {
            notes.push((
                "unknown",
                format!("{label}: {}", unknown_runs_note(unknown, verdicts.runs)),
            ));
        }
        if !verdicts.same_faults {
            let text = format!(
                "{label} has other input, faults or operations than {}, so its faults are its own",
                results.label(0)
            );
            notes.push(("faults", text));
        }
    }
    notes.extend(results.skipped.iter().map(|why| ("left out", why.clone())));
    notes
}

/// Describes the statistically significant differences of the second variant from the first.
fn significant_differences(results: &Results) -> String {
    let differences = || {
        COMPARED_MEASURES.into_iter().map(|measure| (measure, results.difference(measure, 1, 0)))
    };
    if differences().all(|(_, difference)| difference.interval.is_none()) {
        return format!("unknown: that takes at least {} seeds", figure::MIN_PAIRS);
    }
    let significant = |matches: &dyn Fn(f64) -> bool| {
        let selected = differences()
            .filter(|(_, difference)| difference.is_significant() && matches(difference.median));
        let labels: Vec<&str> = selected.map(|(measure, _)| measure.label()).collect();
        Some(labels.join(", ")).filter(|labels| !labels.is_empty())
    };
    let lower = significant(&|median| median < 0.0);
    let higher = significant(&|median| median > 0.0);
    let (label, first) = (results.label(1), results.label(0));
    let direction = match (lower, higher) {
        (None, None) => return format!("{label} and {first} do not differ"),
        (Some(lower), None) => format!("lower in {lower}"),
        (None, Some(higher)) => format!("higher in {higher}"),
        (Some(lower), Some(higher)) => format!("lower in {lower}; higher in {higher}"),
    };
    format!("compared with {first}, {label} is {direction}")
}
