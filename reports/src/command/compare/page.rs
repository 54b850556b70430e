//! A comparison as a table, with its differences in words.

use stormglass_scenarios::studies::compare::{ASPECTS, Aspect};
use stormglass_scenarios::studies::sweep::statistics::Difference;

use super::figure;
use super::results::{Example, Results, Verdicts};
use crate::page::{Align, Style, Table, Terminal, columns, labelled, wrap};
use crate::plot::quantity;
use crate::text::recovery::unknown_in;
use crate::words::{count, plural};

/// Columns of the labels below the table.
const LABEL: usize = 15;
/// Maximum number of columns of a heading.
const HEAD: usize = 20;

pub(super) fn page(results: &Results, terminal: Terminal) -> String {
    let title = wrap(&figure::title(results), terminal.width());
    let mut out: String =
        title.iter().map(|line| terminal.text(Style::Bold, line) + "\n").collect();
    out += &format!("{}\n\n", scope(results));
    let heads = heads(results).unwrap_or_else(|| {
        let numbers = 1..=results.verdicts.len();
        let heads: Vec<String> = numbers.map(|number| format!("variant {number}")).collect();
        for (variant, head) in heads.iter().enumerate() {
            out += &labelled(head, results.label(variant), 0, LABEL, terminal);
        }
        out.push('\n');
        heads
    });
    out += &table(results, &heads, terminal);
    let notes = notes(results);
    if !notes.is_empty() {
        out.push('\n');
    }
    for (label, text) in notes {
        out += &labelled(label, &text, 0, LABEL, terminal);
    }
    // One line each, to be copied.
    for example in results.verdicts.iter().filter_map(|of| of.first_broken.as_ref()) {
        let label = terminal.text(Style::Dim, &format!("{:LABEL$}", "replay"));
        out += &format!("{label}{}\n", example.replay);
    }
    out
}

/// What ran: `word-count, 50 seeds`.
pub(super) fn scope(results: &Results) -> String {
    let (ran, wanted) = (results.verdicts[0].runs, results.seeds.end - results.seeds.start);
    let seeds = match results.stopped {
        Some(why) if ran < wanted => {
            format!("{} of {}, {why}", count(ran), plural(wanted, "seed"))
        }
        _ => plural(ran, "seed"),
    };
    format!("{}, {seeds}", results.name)
}

/// The names of the variants as headings, without the key that stands above the first column; none
/// if one is too long for that.
fn heads(results: &Results) -> Option<Vec<String>> {
    let by = &results.runs.grid.axes[0].name;
    let value = |label: &str| label.strip_prefix(by)?.strip_prefix('=').map(str::to_string);
    let head = |variant| {
        let label = results.label(variant);
        Some(value(label).unwrap_or_else(|| label.to_string())).filter(|head| columns(head) <= HEAD)
    };
    (0..results.verdicts.len()).map(head).collect()
}

/// A column for each variant. Two have a third one for their difference.
fn table(results: &Results, heads: &[String], terminal: Terminal) -> String {
    let two = results.verdicts.len() == 2;
    let more: &[&str] = if two { &["difference", "95 % interval"] } else { &[] };
    let by = results.runs.grid.axes[0].name.as_str();
    let numbers = heads.iter().map(String::as_str).chain(more.iter().copied());
    let numbers = numbers.map(|head| (head, Align::Right));
    let mut table = Table::new(&[(by, Align::Left)].into_iter().chain(numbers).collect::<Vec<_>>());
    let mut row = |label: &str, cells: &dyn Fn(&Verdicts) -> (String, Style)| {
        let label = (label.to_string(), Style::Plain);
        let rest = more.iter().map(|_| (String::new(), Style::Plain));
        table.styled_row([label].into_iter().chain(results.verdicts.iter().map(cells)).chain(rest));
    };
    row("guarantee", &|of| (of.guarantee.to_string(), Style::Plain));
    row("holds", &|of| {
        let style = if of.broken > 0 { Style::Red } else { Style::Green };
        (share(of.holds, of.runs - of.not_judged), style)
    });
    if results.verdicts.iter().any(|of| of.not_judged > 0) {
        row("not judged", &|of| (share(of.not_judged, of.runs), Style::Yellow));
    }
    row("faults with effect", &|of| (share(of.effective_faults, of.faults), Style::Plain));
    for aspect in &ASPECTS {
        let unit = aspect.measure.unit();
        let values = (0..results.verdicts.len()).map(|variant| {
            let summary = results.summary(aspect, variant);
            let unknown = results.runs.points[variant].unknown_recoveries();
            match (summary.samples, unknown.and(aspect.measure.phases())) {
                (0, Some(_)) => "unknown".to_string(),
                (0, None) => "-".to_string(),
                _ => quantity(summary.p50, unit),
            }
        });
        let mut cells = vec![aspect.label.to_string()];
        cells.extend(values);
        if two {
            let Difference { pairs, median, interval } = results.difference(aspect, 1, 0);
            cells.push(if pairs > 0 { signed(aspect, median) } else { "-".to_string() });
            cells.push(match interval {
                Some((low, high)) if low == high => signed(aspect, low),
                Some((low, high)) => format!("{} to {}", signed(aspect, low), signed(aspect, high)),
                None => "-".to_string(),
            });
        }
        table.row(cells);
    }
    table.render(0, terminal)
}

fn share(part: u64, whole: u64) -> String {
    format!("{} of {}", count(part), count(whole))
}

/// A difference with its sign.
fn signed(aspect: &Aspect, value: f64) -> String {
    let sign = match value {
        value if value > 0.0 => "+",
        value if value < 0.0 => "-",
        _ => "",
    };
    format!("{sign}{}", quantity(value.abs(), aspect.measure.unit()))
}

/// What the numbers mean, and what did not hold.
fn notes(results: &Results) -> Vec<(&'static str, String)> {
    let mut notes = Vec::new();
    if results.verdicts.len() == 2 {
        notes.push(("beyond chance", beyond_chance(results)));
    }
    for (variant, of) in results.verdicts.iter().enumerate() {
        let label = results.label(variant);
        if let Some(Example { seed, why, .. }) = &of.first_broken {
            notes.push(("broken", format!("{label}, first with seed {seed}: {why}")));
        }
        if let Some(Example { seed, why, .. }) = &of.first_not_judged {
            notes.push(("not judged", format!("{label}, first with seed {seed}: {why}")));
        }
        notes.extend(of.warnings.values().map(|text| ("warning", format!("{label}, {text}"))));
        if let Some(unknown) = results.runs.points[variant].unknown_recoveries() {
            notes.push(("unknown", format!("{label}: {}", unknown_in(unknown, of.runs))));
        }
        if !of.same_faults {
            let text = format!(
                "{label} has other input, faults or operations than {}, so its faults are its own",
                results.label(0)
            );
            notes.push(("faults", text));
        }
    }
    notes.extend(results.left_out.iter().map(|why| ("left out", why.clone())));
    notes
}

/// In what the second variant differs from the first one.
fn beyond_chance(results: &Results) -> String {
    let all = || ASPECTS.iter().map(|aspect| (aspect, results.difference(aspect, 1, 0)));
    if all().all(|(_, difference)| difference.interval.is_none()) {
        return format!("unknown: that takes at least {} seeds", figure::FEWEST);
    }
    let those = |fits: &dyn Fn(f64) -> bool| {
        let found = all().filter(|(_, of)| of.is_beyond_chance() && fits(of.median));
        let labels: Vec<&str> = found.map(|(aspect, _)| aspect.label).collect();
        Some(labels.join(", ")).filter(|labels| !labels.is_empty())
    };
    let (less, more) = (those(&|median| median < 0.0), those(&|median| median > 0.0));
    let (label, first) = (results.label(1), results.label(0));
    let told = match (less, more) {
        (None, None) => return format!("{label} and {first} do not differ"),
        (Some(less), None) => format!("lower in {less}"),
        (None, Some(more)) => format!("higher in {more}"),
        (Some(less), Some(more)) => format!("lower in {less}; higher in {more}"),
    };
    format!("compared with {first}, {label} is {told}")
}
