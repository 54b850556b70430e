//! `list --fault-budget`: which faults a cluster must tolerate, as a table.

use stormglass_format::budget::{BudgetCell, BudgetGuarantee, Service, cell};
use stormglass_format::scenario::{ActionKind, Harm};

use crate::command::result::CommandResult;
use crate::page::{Style, Table, Terminal, labelled};

/// Width of the label column below the table.
const LABEL_WIDTH: usize = 15;

/// Renders the fault budget table with its legend, the reasons for weaker guarantees, and the
/// faults of each row.
pub fn budget() -> CommandResult {
    let terminal = Terminal::of_stdout();
    let services = Vec::from_iter(Service::ALL.iter().map(|service| service.name()));
    let mut table = Table::default().texts(&["effect"]).texts(&services);
    let mut notes = Vec::new();
    for &harm in Harm::ALL {
        let cells = Service::ALL.iter().map(|service| format_cell(harm, *service, &mut notes));
        table.styled_row(std::iter::once((harm.name().to_string(), Style::Bold)).chain(cells));
    }
    let mut out = table.render(0, terminal) + "\n";
    let mut line = |label: &str, text: &str| {
        out.push_str(&labelled(label, text, 0, LABEL_WIDTH, terminal));
    };
    line(
        symbol(BudgetGuarantee::Survives),
        "tolerated: the job completes within `phases.recovery` after the fault, and all invariants \
         hold",
    );
    line(
        symbol(BudgetGuarantee::MayStop),
        "the job may stop permanently, but no safety invariant is violated",
    );
    line(
        symbol(BudgetGuarantee::Outside),
        "out of scope: nothing is guaranteed, and no fault generator injects it",
    );
    line(
        "a/b",
        "a while enough others are intact (a quorum of coordinators, another copy of each file \
         or row), b otherwise",
    );
    for (number, reason) in (1..).zip(&notes) {
        line(&format!("{number}"), reason);
    }
    out.push('\n');
    for &harm in Harm::ALL {
        let kinds = ActionKind::ALL.iter().filter(|kind| kind.harm() == harm);
        let kinds: Vec<&str> = kinds.map(|kind| kind.name()).collect();
        let kinds = if kinds.is_empty() { "none".into() } else { kinds.join(", ") };
        let text = format!("{}: {kinds}", harm.description());
        out.push_str(&labelled(harm.name(), &text, 0, LABEL_WIDTH, terminal));
    }
    CommandResult::plain(out)
}

/// Formats a table cell: its symbols, and the number of the footnote with the reason. Adds new
/// footnotes to `notes`.
fn format_cell(harm: Harm, service: Service, notes: &mut Vec<&'static str>) -> (String, Style) {
    // Spared: enough other replicas are intact.
    let [spared, unspared] = [true, false].map(|spared| cell(harm, service, spared));
    let mut text = symbol(spared.guarantee).to_string();
    if unspared.guarantee != spared.guarantee {
        text = format!("{text}/{}", symbol(unspared.guarantee));
    }
    for BudgetCell { reason: why, .. } in [spared, unspared] {
        if !why.is_empty() && !notes.contains(&why) {
            notes.push(why);
        }
    }
    if let Some(number) = notes.iter().position(|why| *why == unspared.reason) {
        text = format!("{text} {}", number + 1);
    }
    let style = match unspared.guarantee {
        BudgetGuarantee::Survives => Style::Green,
        BudgetGuarantee::MayStop => Style::Yellow,
        BudgetGuarantee::Outside => Style::Red,
    };
    (text, style)
}

const fn symbol(guarantee: BudgetGuarantee) -> &'static str {
    match guarantee {
        BudgetGuarantee::Survives => "●",
        BudgetGuarantee::MayStop => "○",
        BudgetGuarantee::Outside => "×",
    }
}
