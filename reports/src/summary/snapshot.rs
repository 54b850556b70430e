//! The two snapshots of a run: its rows, and the history of its faults and recoveries.
//!
//! A small change to a job should change few lines. Therefore column widths do not depend on the
//! data, the history is ordered but has no timestamps, and its durations are rounded.

use stormglass_inputs::rows::PublishedRow;
use stormglass_scenarios::outcome::{FaultOutcome, RecoveryFacts, RunOutcome};
use stormglass_scenarios::run::Setup;
use stormglass_sim::time::{Instant, Span};

use super::recovery::PHASES;
use super::report::Report;
use crate::text::words::{count, unless_empty};
use crate::text::{partition, recovery};

/// Returns each row of the final table of each sink as one line, sorted by value.
pub(crate) fn rows(outcome: &RunOutcome) -> String {
    outcome.rows.iter().map(|sink| table_lines(&sink.sink, &sink.table())).collect()
}

/// As [`rows`], with the rows and fields on which runs without faults agree, if the job has such
/// runs.
pub(crate) fn stable_rows(setup: &Setup, outcome: &RunOutcome) -> String {
    let Some(tables) = setup.stable_tables() else { return rows(outcome) };
    let mut out = String::new();
    for table in tables {
        if table.is_unstable {
            out += &format!("{} differs between runs without faults\n", table.sink);
            continue;
        }
        if !table.left_out.is_empty() {
            let fields = table.left_out.join(", ");
            out += &format!("{} is without {fields}, which differ between runs\n", table.sink);
        }
        if !table.last_values.is_empty() {
            out += &table_lines(&format!("{} ends with", table.sink), &table.last_values);
        }
        out += &table_lines(&table.sink, &table.rows());
    }
    out
}

fn table_lines(sink: &str, table: &[PublishedRow]) -> String {
    if table.is_empty() {
        return format!("{sink} has no rows\n");
    }
    // A value that is JSON itself can have line breaks between its tokens.
    let line = |row: &PublishedRow| format!("{sink} {}\n", row.json().replace(['\n', '\r'], " "));
    table.iter().map(line).collect()
}

/// Returns the faults, operations, elections, restarts and recoveries in order, and the verdict.
pub(crate) fn history(report: &Report<'_>) -> String {
    let (outcome, names) = (report.outcome, report.names());
    let mut events = Vec::new();
    // The sort below is stable, so this order decides ties: an election can trigger a fault at the
    // same instant, and a restart is the effect of one.
    for leader in &outcome.leaders.terms {
        let text = format!("{} leads in term {}", names.node(leader.node), leader.term.0);
        events.push((leader.elected, line("election", &text)));
    }
    for fault in &outcome.faults {
        events.push((fault.at.unwrap_or(Instant::FAR), fault_line(report, fault)));
    }
    for planned in outcome.plan.operations.iter().filter(|planned| planned.at <= outcome.ended) {
        events.push((planned.at, line("operation", &planned.operation.describe())));
    }
    for restart in &outcome.restarts {
        let checkpoint = restart.checkpoint.map(|_| "a checkpoint".to_string());
        let source = recovery::named_restore_source(restart, report.scenario.recovery, checkpoint);
        let text = format!("{}; from {source}", recovery::restart_reason(restart));
        events.push((restart.decided(), line("restart", &text)));
    }
    for recovery in &outcome.recoveries {
        events.push((recovery.began + recovery.length(), recovery_line(recovery)));
    }
    events.sort_by_key(|(at, _)| *at);
    let mut out = String::from_iter(events.into_iter().map(|(_, line)| line));
    if let Some(why) = outcome.recovery_time.unknown() {
        out += &line("recovery", &format!("time unknown: {}", recovery::unknown_reason(why)));
    }
    if outcome.checkpoints.triggered > 0 {
        out += &checkpoints_line(outcome);
    }
    out + &line("verdict", &outcome.summary())
}

fn line(label: &str, text: &str) -> String {
    format!("{label:<11} {text}\n")
}

fn fault_line(report: &Report<'_>, fault: &FaultOutcome) -> String {
    let mut text = format!("{}: {}", fault.target, partition::action_with_sides(report, fault));
    if fault.at.is_none() {
        text += "; never triggered";
    } else if !fault.took_effect {
        text += "; no effect";
    }
    line(&format!("fault {}", fault.number), &text)
}

fn recovery_line(recovery: &RecoveryFacts) -> String {
    let cause = recovery.fault.map_or("the restart".into(), |number| format!("fault {number}"));
    if recovery.unknown.is_some() {
        return line("recovery", &format!("from {cause} has no known end"));
    }
    let time = rounded(recovery.length()).unwrap_or("under 0.1 s".into());
    let phases = PHASES.iter().zip(recovery.phases());
    let phases = phases.filter_map(|((name, _), time)| Some(format!("{name} {}", rounded(time)?)));
    let phases = unless_empty(": ", &Vec::from_iter(phases).join(", "), "");
    line("recovery", &format!("from {cause} in {time}{phases}"))
}

/// Puts all checkpoint counts and ids on one line, because one additional checkpoint changes all
/// later ids.
fn checkpoints_line(outcome: &RunOutcome) -> String {
    let restored = outcome.restarts.iter().filter_map(|restart| restart.checkpoint);
    let restored = Vec::from_iter(restored.map(|id| format!("chk{id}"))).join(", ");
    let text = format!(
        "{} completed, {} aborted{}",
        count(outcome.checkpoints.completed),
        count(outcome.aborted_checkpoints()),
        unless_empty("; the restarts restored ", &restored, "")
    );
    line("checkpoints", &text)
}

/// Rounds to tenths below a second, and above to whole seconds with at most two significant digits.
/// Returns `None` in place of zero.
fn rounded(time: Span) -> Option<String> {
    let millis = time.as_millis().unsigned_abs();
    let step = if millis < 1_000 { 100 } else { 10u64.pow(millis.ilog10() - 1).max(1_000) };
    let millis = (millis + step / 2) / step * step;
    (millis > 0).then(|| format!("{} s", millis as f64 / 1_000.0))
}
