//! `bugs --directed`: searches for each bug in the scenario that reaches it soon.

use stormglass_format::catalog;
use stormglass_format::problem::Problem;
use stormglass_scenarios::campaign::SharedLoader;
use stormglass_scenarios::studies::planted_bugs::hunt::{CleanRuns, Hunt, HuntResult};
use stormglass_scenarios::studies::planted_bugs::{Bug, Checker};

use super::super::progress::Status;
use super::{BugsArgs, chosen};
use crate::cli::{CommandResult, ExitStatus};
use crate::page::{Align, Style, Table, Terminal, labelled};
use crate::text;
use crate::words::plural;

/// Searches for planted bugs.
///
/// # Errors
/// If a bug does not exist.
pub(super) fn directed(args: &BugsArgs) -> Result<CommandResult, Problem> {
    let jobs = super::super::jobs(args.jobs);
    let loader: &SharedLoader<'_> = &|name| catalog::file(name);
    let status = Status::new();
    let (mut hunts, mut clean) = (Vec::new(), CleanRuns::default());
    for bug in chosen(&args.bugs)? {
        status.show(&format!("searching for {}", bug.name));
        let hunt = bug.hunt(args.seeds.clone(), jobs, loader, &text::noticed, &mut clean)?;
        hunts.push((bug, hunt));
    }
    drop(status);
    let well = hunts.iter().all(|(bug, hunt)| is_well(bug, hunt));
    let exit = if well { ExitStatus::Holds } else { ExitStatus::Broken };
    if args.json {
        let hunts: Vec<&Hunt> = hunts.iter().map(|(_, hunt)| hunt).collect();
        return Ok(CommandResult::new(super::super::json(&hunts), exit));
    }
    Ok(CommandResult::new(matrix(&hunts, Terminal::of_stdout()), exit))
}

/// Whether the expected checker caught the bug, and the unmodified engine passes.
fn is_well(bug: &Bug, hunt: &Hunt) -> bool {
    let noticed = match hunt.result {
        HuntResult::Caught { .. } => true,
        HuntResult::Missed => bug.harmless.is_some(),
        HuntResult::CaughtByAnother { .. } | HuntResult::NotReached => false,
    };
    noticed && hunt.clean_passes
}

fn matrix(hunts: &[(&Bug, Hunt)], terminal: Terminal) -> String {
    let mut table = Table::new(&[
        ("planted bug", Align::Left),
        ("caught by", Align::Left),
        ("seeds", Align::Right),
        ("reached", Align::Right),
        ("without bug", Align::Left),
    ]);
    for (bug, hunt) in hunts {
        let clean = match hunt.clean_passes {
            true => ("passes", Style::Plain),
            false => ("fails", Style::Red),
        };
        table.styled_row([
            (bug.name.to_string(), Style::Plain),
            result(bug, hunt),
            (hunt.seeds.to_string(), Style::Plain),
            (hunt.reached.to_string(), Style::Plain),
            (clean.0.to_string(), clean.1),
        ]);
    }
    let mut out = table.render(0, terminal);
    out.push('\n');
    out.push_str(&sum(hunts));
    for (bug, hunt) in hunts {
        out.push('\n');
        let name = terminal.text(Style::Bold, bug.name);
        out.push_str(&format!("{name}, {}\n", bug.source));
        out.push_str(&labelled("", bug.story, 2, 0, terminal));
        out.push_str(&detail(bug, hunt, terminal));
    }
    out
}

/// The checker that caught the bug; in red if it is not the expected one.
fn result(bug: &Bug, hunt: &Hunt) -> (String, Style) {
    match &hunt.result {
        HuntResult::Caught { by, .. } => (by.clone(), Style::Green),
        HuntResult::CaughtByAnother { by, .. } => (format!("another: {by}"), Style::Red),
        HuntResult::Missed if bug.harmless.is_some() => ("none: harmless".into(), Style::Yellow),
        HuntResult::Missed => ("none".to_string(), Style::Red),
        HuntResult::NotReached => ("none: not reached".to_string(), Style::Red),
    }
}

/// The number of bugs that were caught.
fn sum(hunts: &[(&Bug, Hunt)]) -> String {
    let count = |is: fn(&Bug, &Hunt) -> bool| hunts.iter().filter(|(b, h)| is(b, h)).count();
    let caught = count(|_, hunt| matches!(hunt.result, HuntResult::Caught { .. }));
    let harmless =
        count(|bug, hunt| bug.harmless.is_some() && matches!(hunt.result, HuntResult::Missed));
    let others = hunts.len() - caught - harmless;
    let clean = match count(|_, hunt| !hunt.clean_passes) {
        0 => "the unmodified engine passes the same seeds".to_string(),
        fails => format!("the unmodified engine fails the seeds of {fails}"),
    };
    format!(
        "{}: {caught} caught, {harmless} harmless, {others} missed; {clean}\n",
        plural(hunts.len() as u64, "planted bug")
    )
}

/// The violation, and where it occurred.
fn detail(bug: &Bug, hunt: &Hunt, terminal: Terminal) -> String {
    let place = match bug.settings {
        [] => bug.scenario.to_string(),
        settings => format!("{} with {}", bug.scenario, settings.join(" ")),
    };
    let (label, text) = match &hunt.result {
        HuntResult::Caught { by, seed, sentence } => {
            (by.as_str(), format!("in seed {seed} of {place}: {sentence}"))
        }
        HuntResult::CaughtByAnother { by, seed, sentence } => {
            let due = expected(bug);
            (by.as_str(), format!("(not {due}) in seed {seed} of {place}: {sentence}"))
        }
        HuntResult::Missed => {
            let why = bug.harmless.map_or(String::new(), |why| format!(": {why}"));
            let noticed = format!("{} holds in {} seeds of {place}", expected(bug), hunt.seeds);
            ("not caught", format!("{noticed}{why}"))
        }
        HuntResult::NotReached => ("not reached", format!("in {} seeds of {place}", hunt.seeds)),
    };
    labelled(label, &text, 2, label.len() + 2, terminal)
}

/// The invariants that are expected to break.
pub(super) fn expected(bug: &Bug) -> String {
    match bug.checker {
        Checker::Invariants(laws) => laws.iter().map(|l| l.name()).collect::<Vec<_>>().join(" or "),
        Checker::CheckFork => "check-fork".to_string(),
    }
}
