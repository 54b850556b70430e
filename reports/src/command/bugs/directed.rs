//! `self-test --directed`: searches for each bug in the scenario that is designed to reach it.

use stormglass_format::problem::Diagnostic;
use stormglass_studies::planted_bugs::hunt::{CleanRuns, Hunt, HuntResult};
use stormglass_studies::planted_bugs::{Bug, ExpectedCheck};

use super::super::progress::StatusLine;
use crate::command::bugs::args::{BugsArgs, select_bugs};
use crate::command::result::{CommandResult, ExitStatus};
use crate::page::{Style, Table, Terminal, labelled};
use crate::text;
use crate::text::words::plural;

pub(super) fn directed(args: &BugsArgs) -> Result<CommandResult, Diagnostic> {
    let jobs = super::super::job_count(args.jobs);
    let status = StatusLine::start();
    let (mut hunts, mut clean) = (Vec::new(), CleanRuns::default());
    for bug in select_bugs(&args.bugs)? {
        status.show(&format!("searching for {}", bug.name));
        let hunt = bug.hunt(args.seeds.clone(), jobs, &text::describe_detection, &mut clean)?;
        hunts.push((bug, hunt));
    }
    drop(status);
    let all_passed = hunts.iter().all(|(bug, hunt)| is_success(bug, hunt));
    let exit = if all_passed { ExitStatus::Holds } else { ExitStatus::Broken };
    if args.json {
        let hunts: Vec<&Hunt> = hunts.iter().map(|(_, hunt)| hunt).collect();
        return Ok(CommandResult::new(super::super::to_json(&hunts), exit));
    }
    Ok(CommandResult::new(render_report(&hunts, Terminal::of_stdout()), exit))
}

/// Whether the expected checker caught the bug, and the unmodified engine passes.
fn is_success(bug: &Bug, hunt: &Hunt) -> bool {
    let as_expected = match hunt.result {
        HuntResult::Caught { .. } => true,
        HuntResult::Missed => bug.harmless.is_some(),
        HuntResult::CaughtByAnother { .. } | HuntResult::NotReached => false,
    };
    as_expected && hunt.clean_passes
}

fn render_report(hunts: &[(&Bug, Hunt)], terminal: Terminal) -> String {
    let mut table = Table::default()
        .texts(&["planted bug", "caught by"])
        .numbers(&["seeds", "reached"])
        .texts(&["without bug"]);
    for (bug, hunt) in hunts {
        let (clean, style) =
            if hunt.clean_passes { ("passes", Style::Plain) } else { ("fails", Style::Red) };
        table.styled_row([
            (bug.name.to_string(), Style::Plain),
            caught_by_cell(bug, hunt),
            (hunt.seeds.to_string(), Style::Plain),
            (hunt.reached.to_string(), Style::Plain),
            (clean.to_string(), style),
        ]);
    }
    let mut out = summary_line(hunts) + "\n" + &table.render(0, terminal);
    for (bug, hunt) in
        hunts.iter().filter(|(bug, hunt)| terminal.is_verbose() || !is_success(bug, hunt))
    {
        out += &(introduction(bug, terminal) + &detail(bug, hunt, terminal));
    }
    out
}

pub(super) fn introduction(bug: &Bug, terminal: Terminal) -> String {
    let name = terminal.styled(Style::Bold, bug.name);
    format!("\n{name}, {}\n{}", bug.source, labelled("", bug.description, 2, 0, terminal))
}

/// Returns the table cell that names the checker that caught the bug, in red if it is not the
/// expected one.
fn caught_by_cell(bug: &Bug, hunt: &Hunt) -> (String, Style) {
    match &hunt.result {
        HuntResult::Caught { by, .. } => (by.clone(), Style::Green),
        HuntResult::CaughtByAnother { by, .. } => (format!("another: {by}"), Style::Red),
        HuntResult::Missed if bug.harmless.is_some() => ("none: harmless".into(), Style::Yellow),
        HuntResult::Missed => ("none".to_string(), Style::Red),
        HuntResult::NotReached => ("none: not reached".to_string(), Style::Red),
    }
}

/// Returns the summary line with the numbers of caught, harmless and missed bugs.
fn summary_line(hunts: &[(&Bug, Hunt)]) -> String {
    let count =
        |test: fn(&Bug, &Hunt) -> bool| hunts.iter().filter(|(bug, hunt)| test(bug, hunt)).count();
    let caught = count(|_, hunt| matches!(hunt.result, HuntResult::Caught { .. }));
    let harmless =
        count(|bug, hunt| bug.harmless.is_some() && matches!(hunt.result, HuntResult::Missed));
    let missed = hunts.len() - caught - harmless;
    let clean = match count(|_, hunt| !hunt.clean_passes) {
        0 => "the unmodified engine passes the same seeds".to_string(),
        fails => format!("the unmodified engine fails the seeds of {fails}"),
    };
    format!(
        "{}: {caught} caught, {harmless} harmless, {missed} missed; {clean}\n",
        plural(hunts.len() as u64, "planted bug")
    )
}

/// Describes the violation, with its scenario and seed.
fn detail(bug: &Bug, hunt: &Hunt, terminal: Terminal) -> String {
    let scenario = match bug.settings {
        [] => bug.scenario.to_string(),
        settings => format!("{} with {}", bug.scenario, settings.join(" ")),
    };
    let expected = expected_invariants(bug);
    let (label, text) = match &hunt.result {
        HuntResult::Caught { by, seed, sentence } => {
            (by.as_str(), format!("in seed {seed} of {scenario}: {sentence}"))
        }
        HuntResult::CaughtByAnother { by, seed, sentence } => {
            (by.as_str(), format!("(not {expected}) in seed {seed} of {scenario}: {sentence}"))
        }
        HuntResult::Missed => {
            let why = bug.harmless.map_or(String::new(), |why| format!(": {why}"));
            ("not caught", format!("{expected} holds in {} seeds of {scenario}{why}", hunt.seeds))
        }
        HuntResult::NotReached => ("not reached", format!("in {} seeds of {scenario}", hunt.seeds)),
    };
    labelled(label, &text, 2, label.len() + 2, terminal)
}

/// Returns the names of the invariants that the bug is expected to break.
pub(super) fn expected_invariants(bug: &Bug) -> String {
    match bug.checker {
        ExpectedCheck::Invariants(invariants) => {
            invariants.iter().map(|invariant| invariant.name()).collect::<Vec<_>>().join(" or ")
        }
        ExpectedCheck::CheckFork => "check-fork".to_string(),
    }
}
