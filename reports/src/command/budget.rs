//! `budget`: which faults a cluster must tolerate, as a table.

use stormglass_format::budget::{BudgetCell, Harm, Promise, Service, cell};
use stormglass_format::scenario::ActionKind;

use crate::cli::{CommandResult, ExitStatus};
use crate::page::{Align, Style, Table, Terminal, labelled};

/// Columns of the labels below the table.
const LABEL: usize = 15;

/// The table with its legend, the faults of each row, and the reasons for weaker promises.
pub fn budget() -> CommandResult {
    let terminal = Terminal::of_stdout();
    let mut columns = vec![("effect", Align::Left)];
    columns.extend(Service::ALL.iter().map(|service| (service.name(), Align::Left)));
    let (mut table, mut notes) = (Table::new(&columns), Vec::new());
    for &harm in Harm::ALL {
        let cells = Service::ALL.iter().map(|service| entry(harm, *service, &mut notes));
        let label = (harm.name().to_string(), Style::Bold);
        let cells: Vec<(String, Style)> = std::iter::once(label).chain(cells).collect();
        table.styled_row(cells);
    }
    let mut out = table.render(0, terminal) + "\n";
    let mut line = |label: &str, text: &str| {
        out.push_str(&labelled(label, text, 0, LABEL, terminal));
    };
    line(
        sign(Promise::Survives),
        "tolerated: the job completes within `phases.lull` after the fault, and all invariants \
         hold",
    );
    line(sign(Promise::MayStop), "the job may stop for good, but no safety invariant breaks");
    line(
        sign(Promise::Outside),
        "out of scope: nothing is promised, and no fault generator injects it",
    );
    line(
        "a/b",
        "a while enough others are intact (a quorum of coordinators, another copy of each file \
         or row), b otherwise",
    );
    for (number, why) in (1..).zip(&notes) {
        line(&format!("{number}"), why);
    }
    out.push('\n');
    for &of in Harm::ALL {
        let kinds = ActionKind::ALL.iter().filter(|kind| kind.harm() == of);
        let kinds: Vec<&str> = kinds.map(|kind| kind.name()).collect();
        let kinds = if kinds.is_empty() { "none".into() } else { kinds.join(", ") };
        let text = format!("{}: {kinds}", of.statement());
        out.push_str(&labelled(of.name(), &text, 0, LABEL, terminal));
    }
    CommandResult::new(out, ExitStatus::Holds)
}

/// A cell of the table: signs, and the number of the note with the reason.
fn entry(harm: Harm, service: Service, notes: &mut Vec<&'static str>) -> (String, Style) {
    let [spared, alone] = [true, false].map(|spared| cell(harm, service, spared));
    let mut text = sign(spared.promise).to_string();
    if alone.promise != spared.promise {
        text = format!("{text}/{}", sign(alone.promise));
    }
    for BudgetCell { why, .. } in [spared, alone] {
        if !why.is_empty() && !notes.contains(&why) {
            notes.push(why);
        }
    }
    if let Some(number) = notes.iter().position(|why| *why == alone.why) {
        text = format!("{text} {}", number + 1);
    }
    let style = match alone.promise {
        Promise::Survives => Style::Green,
        Promise::MayStop => Style::Yellow,
        Promise::Outside => Style::Red,
    };
    (text, style)
}

const fn sign(promise: Promise) -> &'static str {
    match promise {
        Promise::Survives => "●",
        Promise::MayStop => "○",
        Promise::Outside => "×",
    }
}
