//! Static part of the HTML page: the text and the tables.

use std::fmt::Write;

use stormglass_scenarios::outcome::recording::{CheckpointEnd, CheckpointHistory, RunHistory};
use stormglass_scenarios::outcome::{
    ComponentFacts, FaultOutcome, LoadFacts, RecoveryFacts, RestartFacts,
};
use stormglass_sim::time::Instant;

use super::data::ChartData;
use crate::page::{Align, escaped};
use crate::summary::{COMPONENT_COLUMNS, PHASES, Report};
use crate::text::recovery as text;
use crate::words::{self, count, plural};

const STYLE: &str = include_str!("style.css");
const SCRIPT: &str = include_str!("script.js");
/// Legend of the page: the style sheet's name for each colour, and its meaning.
const LEGEND: [(&str, &str); 12] = [
    ("fault", "fault or failure"),
    ("detection", "recovery: detection"),
    ("decision", "decision"),
    ("restore", "restore"),
    ("replay", "replay"),
    ("catch-up", "catch-up"),
    ("checkpoint", "checkpoint"),
    ("alignment", "barrier alignment"),
    ("election", "leader election"),
    ("records", "records: read, output, lag, p50"),
    ("records-2", "arrived, p99"),
    ("process", "process running"),
];
/// Minimum number of records for the top tiles to show rates and percentiles.
const MIN_RECORDS_FOR_STATS: u64 = 100;

/// Renders a run as an HTML page. The outcome needs its recorded history. Recorded observations and
/// causes, if present, are shown as well.
pub fn page(report: &Report<'_>) -> String {
    let empty = RunHistory::default();
    let history = report.outcome.recording.as_ref().unwrap_or(&empty);
    let data = ChartData::new(report, history);
    let title = format!("{}, seed {}", report.outcome.scenario, report.outcome.seed);
    let parts = [
        header(report),
        tiles(report),
        violations(report),
        labelled_section("checks", "Checks", &report.check_lines()),
        timeline_section(&data),
        faults(report, history),
        recoveries(report),
        restarts(report),
        checkpoints(report, history),
        labelled_section("flow", "Throughput and latency", &report.metric_lines()),
        components(report),
        plan(report),
    ];
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <title>{} - Stormglass</title>\n<style>\n{STYLE}</style>\n</head>\n<body>\n{}\
         <footer>Written by Stormglass {}. This file needs no network.</footer>\n\
         <script type=\"application/json\" id=\"data\">{}</script>\n\
         <script>\n{SCRIPT}</script>\n</body>\n</html>\n",
        escaped(&title),
        parts.concat(),
        env!("CARGO_PKG_VERSION"),
        data.json(),
    )
}

fn header(report: &Report<'_>) -> String {
    let outcome = report.outcome;
    let (_, sentence) = report.verdict_sentence();
    let name = outcome.verdict.name();
    let drawn_choices: String =
        outcome.drew.iter().map(|(what, label)| format!(", {what} {label}")).collect();
    let bugs: String = outcome.bugs.iter().map(|bug| format!(", planted bug {bug}")).collect();
    format!(
        "<header>\n<h1><span class=\"verdict {name}\">{}</span>: {}</h1>\n\
         <p>{}, seed <b>{}</b>{}, {}{}; {} of virtual time. \
         <span class=\"soft\">Digest <code>{}</code></span></p>\n\
         <div class=\"command\"><code id=\"repeat\">{}</code>\
         <button id=\"copy\" type=\"button\">copy</button></div>\n</header>\n",
        report.verdict_label(),
        escaped(&sentence),
        escaped(&outcome.scenario),
        outcome.seed,
        escaped(&drawn_choices),
        plural(outcome.coordinators.into(), "coordinator"),
        escaped(&bugs),
        words::instant(outcome.ended),
        outcome.digest,
        escaped(report.rerun_command),
    )
}

fn tiles(report: &Report<'_>) -> String {
    let outcome = report.outcome;
    let (flow, checkpoints) = (&outcome.flow, &outcome.checkpoints);
    let mut tiles = vec![(count(outcome.input.records), "records".to_string())];
    let mut tile = |number: String, caption: String| tiles.push((number, caption));
    if outcome.input.records >= MIN_RECORDS_FOR_STATS {
        let rate = words::thousandths(flow.records_per_second_milli);
        tile(format!("{rate}/s"), format!("throughput; {} records replayed", count(flow.replayed)));
        let p99 = words::span(flow.latency.p99);
        tile(words::span(flow.latency.p50), format!("latency p50; p99 {p99}"));
        let baseline_lag = count(flow.calm_lag);
        tile(
            count(flow.max_lag),
            format!("max lag in records; {baseline_lag} (p99) without faults"),
        );
    }
    if !outcome.faults.is_empty() {
        let effective = outcome.effective_faults();
        tile(format!("{effective} of {}", outcome.faults.len()), "faults took effect".to_string());
    }
    let restarts = plural(outcome.restarts.len() as u64, "restart");
    if let Some(time) = text::format_time(outcome.recovery_time) {
        tile(time, format!("recovery time; {restarts}"));
    } else if !outcome.restarts.is_empty() {
        tile(restarts, "of the job".to_string());
    }
    if checkpoints.triggered > 0 {
        let (completed, triggered) = (count(checkpoints.completed), count(checkpoints.triggered));
        let p50 = words::span(checkpoints.duration.p50);
        tile(format!("{completed} of {triggered}"), format!("checkpoints completed; p50 {p50}"));
    }
    let tiles = tiles.iter().map(|(number, caption)| {
        format!("<div><b>{}</b><span>{}</span></div>", escaped(number), escaped(caption))
    });
    format!("<section class=\"facts\" id=\"tiles\">{}</section>\n", tiles.collect::<String>())
}

fn violations(report: &Report<'_>) -> String {
    let names = report.names();
    let mut out = String::new();
    for violation in report.outcome.violations() {
        let events = violation.events.iter().map(|event| {
            let (node, words) = (names.node(event.node), names.observation(&event.observation));
            let cells = [words::instant(event.at), node, words].map(|cell| escaped(&cell));
            format!("<tr><td class=\"n\">{}<td>{}<td>{}</tr>", cells[0], cells[1], cells[2])
        });
        let _ = writeln!(
            out,
            "<div class=\"broken-law\"><h3>{}</h3><p class=\"soft\">{}</p><p>At {}: {}</p>\
             <table><tbody>{}</tbody></table></div>",
            escaped(violation.invariant().name()),
            escaped(violation.invariant().statement()),
            words::instant(violation.at),
            escaped(&names.finding(&violation.finding)),
            events.collect::<String>(),
        );
    }
    match out.is_empty() {
        true => out,
        false => {
            let heading =
                if report.misses_thresholds() { "Missed thresholds" } else { "Broken invariants" };
            format!("<section id=\"broken\"><h2>{heading}</h2>\n{out}</section>\n")
        }
    }
}

fn timeline_section(data: &ChartData) -> String {
    let legend = LEGEND.map(|(colour, meaning)| {
        format!("<span><i style=\"background:var(--{colour})\"></i>{meaning}</span>")
    });
    let omitted_note = match data.omitted {
        0 => String::new(),
        n => {
            let events = plural(n as u64, "event");
            format!("<p>{events} of the most frequent kinds are not shown.</p>")
        }
    };
    let hidden = if data.focus.is_none() { " hidden" } else { "" };
    format!(
        "<section id=\"timeline\"><h2>Timeline<span class=\"soft\" id=\"range\"></span></h2>\n\
         <div class=\"bar\"><button id=\"violation\" type=\"button\"{hidden}>violation</button>\
         <button id=\"all\" type=\"button\">whole run</button>\
         <button id=\"in\" type=\"button\">zoom in</button>\
         <button id=\"out\" type=\"button\">zoom out</button>\
         <button id=\"theme\" type=\"button\">light / dark</button>\
         <span class=\"soft\">Drag to zoom, double-click for the whole run. Ctrl+wheel zooms, \
         Shift+wheel moves.</span></div>\n\
         <div class=\"stage\"><div><div class=\"drawn\">\
         <canvas id=\"drawing\" tabindex=\"0\" role=\"img\" aria-label=\"The run over time: \
         violations, faults, recovery, generations, checkpoints, events of each process, \
         throughput, latency and lag. The tables below have the same data.\"></canvas>\
         <div id=\"tip\" role=\"status\"></div></div>\n<div class=\"key\">{}</div></div>\n\
         <aside id=\"panel\"><h3>Details</h3><p>Click an event (a mark in the row of a process) \
         to see the chain of messages that caused it. Click a checkpoint to see what each task \
         did.</p><p class=\"soft\">Fault numbers are those of the table below. Zoom in to see the \
         kind of each event, and each task's part in a checkpoint.</p>{omitted_note}</aside></div>\
         </section>\n",
        legend.concat(),
    )
}

/// Renders a section with a heading and a table. A `#` before a column name marks a numeric column.
fn table_section(id: &str, title: &str, note: &str, columns: &[&str], rows: &[String]) -> String {
    let headings = columns.iter().map(|name| match name.strip_prefix('#') {
        Some(name) => format!("<th class=\"n\">{name}"),
        None => format!("<th>{name}"),
    });
    format!(
        "<section id=\"{id}\"><h2>{title}<span class=\"soft\">{}</span></h2>\n\
         <div class=\"scroll\"><table><thead><tr>{}</tr></thead>\n\
         <tbody>{}</tbody></table></div></section>\n",
        escaped(note),
        headings.collect::<String>(),
        rows.concat(),
    )
}

/// Renders a table row. Clicking it zooms the timeline to `times`. Each cell's flag says whether it
/// is numeric.
fn row(times: Option<(Instant, Instant)>, attributes: &str, cells: &[(bool, String)]) -> String {
    let times = times.map_or(String::new(), |(from, to)| {
        let micros = |at: Instant| at.nanos() / 1_000;
        format!(" data-from=\"{}\" data-to=\"{}\"{attributes}", micros(from), micros(to))
    });
    let cells = cells.iter().map(|(is_numeric, cell)| match is_numeric {
        true => format!("<td class=\"n\">{cell}"),
        false => format!("<td>{cell}"),
    });
    format!("<tr{times}>{}</tr>\n", cells.collect::<String>())
}

fn faults(report: &Report<'_>, history: &RunHistory) -> String {
    let faults = &report.outcome.faults;
    if faults.is_empty() {
        return String::new();
    }
    let fault_row = |fault: &FaultOutcome| {
        let band = history.faults.iter().find(|band| band.fault == fault.number);
        let until = band.map(|band| band.until);
        let effect = match (fault.at, fault.took_effect, fault.messages_lost) {
            (None, ..) => "not triggered".to_string(),
            (_, false, _) => "none".to_string(),
            (_, _, 0) => "yes".to_string(),
            (_, _, n) => format!("yes, {} lost or delayed", plural(n, "message")),
        };
        let at = fault.at.map_or("-".to_string(), words::instant);
        let cells = [
            (true, fault.number.to_string()),
            (true, at),
            (false, escaped(&fault.planned.action.words())),
            (false, escaped(&fault.target.0)),
            (true, count(fault.in_flight)),
            (false, effect),
        ];
        row(fault.at.map(|at| (at, until.unwrap_or(at))), "", &cells)
    };
    let effective = report.outcome.effective_faults();
    let note = format!("{effective} of {} took effect", faults.len());
    let columns = ["##", "#at", "fault", "target", "#records in flight", "effect"];
    let rows: Vec<String> = faults.iter().map(fault_row).collect();
    table_section("faults", "Faults", &note, &columns, &rows)
}

fn restarts(report: &Report<'_>) -> String {
    let restarts = &report.outcome.restarts;
    if restarts.is_empty() {
        return String::new();
    }
    let restart_row = |restart: &RestartFacts| {
        let cells = [
            (true, text::fault_number(restart.fault)),
            (true, words::instant(restart.decided())),
            (false, text::restore_source(restart, report.scenario.recovery)),
            (true, words::span(restart.downtime())),
            (false, escaped(&text::restart_reason(restart))),
        ];
        row(Some((restart.began, restart.end())), "", &cells)
    };
    let columns = ["#fault", "#at", "from", "#downtime", "reason"];
    let rows: Vec<String> = restarts.iter().map(restart_row).collect();
    table_section("restarts", "Restarts", &plural(rows.len() as u64, "restart"), &columns, &rows)
}

fn recoveries(report: &Report<'_>) -> String {
    let (time, recoveries) = (report.outcome.recovery_time, &report.outcome.recoveries);
    let note = match (time.unknown(), text::format_time(time)) {
        (Some(why), _) => format!("unknown: {}", text::unknown_reason(why)),
        (None, Some(time)) if !recoveries.is_empty() => format!("longest: {time}"),
        _ => return String::new(),
    };
    let longest = recoveries.iter().map(RecoveryFacts::length).max().unwrap_or_default();
    let recovery_row = |recovery: &RecoveryFacts| {
        let bar: String = (recovery.phases().iter().zip(PHASES))
            .map(|(length, (name, _))| {
                let share = length.as_nanos() as f64 * 100.0 / longest.as_nanos().max(1) as f64;
                let title = format!("{name} {}", words::span(*length));
                let style = format!("width:{share:.2}%;background:var(--{name})");
                format!("<i title=\"{title}\" style=\"{style}\"></i>")
            })
            .collect();
        let mut cells = vec![
            (true, text::fault_number(recovery.fault)),
            (false, text::restarts_note(recovery)),
        ];
        cells.extend(recovery.phases().map(|length| (true, words::span(length))));
        cells.push((true, text::format_time(recovery.time()).unwrap_or_default()));
        cells.push((false, format!("<div class=\"phases\">{bar}</div>")));
        row(Some((recovery.began, recovery.began + recovery.length())), "", &cells)
    };
    let columns = [
        "#fault",
        "restarts",
        "#detection",
        "#decision",
        "#restore",
        "#replay",
        "#catch-up",
        "#total",
        "phases",
    ];
    let rows: Vec<String> = recoveries.iter().map(recovery_row).collect();
    table_section("recoveries", "Recovery time", &note, &columns, &rows)
}

fn checkpoints(report: &Report<'_>, run_history: &RunHistory) -> String {
    let checkpoint_row = |history: &CheckpointHistory| {
        let end = history.end.map(|(at, _)| at);
        let duration = end.map_or("-".to_string(), |at| words::span(at.since(history.triggered)));
        let (result, bytes) = match history.end {
            Some((_, CheckpointEnd::Completed { bytes })) => {
                ("completed".to_string(), words::bytes(bytes))
            }
            Some((_, CheckpointEnd::Aborted(reason))) => {
                (format!("<span class=\"aborted\">{}</span>", reason.text()), "-".to_string())
            }
            None => ("in progress".to_string(), "-".to_string()),
        };
        let acked = history.parts.iter().filter(|part| part.acked.is_some()).count();
        let slowest = history.parts.iter().filter_map(|part| part.acked.zip(Some(part.task))).max();
        let slowest = slowest.map_or("-".to_string(), |(_, task)| report.topology.task_name(task));
        let cells = [
            (true, history.checkpoint.0.to_string()),
            (false, history.kind.name().to_string()),
            (true, history.generation.0.to_string()),
            (true, words::instant(history.triggered)),
            (true, duration),
            (false, result),
            (true, bytes),
            (true, acked.to_string()),
            (false, escaped(&slowest)),
        ];
        let id = format!(" data-checkpoint=\"{}\"", history.checkpoint.0);
        row(Some((history.triggered, end.unwrap_or(report.outcome.ended))), &id, &cells)
    };
    if run_history.checkpoints.is_empty() {
        return String::new();
    }
    let facts = &report.outcome.checkpoints;
    let note = format!("{} of {} completed", count(facts.completed), count(facts.triggered));
    let columns = [
        "#id",
        "kind",
        "#generation",
        "#triggered",
        "#duration",
        "result",
        "#size",
        "#tasks acknowledged",
        "slowest task",
    ];
    let rows: Vec<String> = run_history.checkpoints.iter().map(checkpoint_row).collect();
    table_section("checkpoints", "Checkpoints", &note, &columns, &rows)
}

fn components(report: &Report<'_>) -> String {
    let columns = COMPONENT_COLUMNS.map(|(name, align)| match align {
        Align::Right => format!("#{name}"),
        Align::Left => name.to_string(),
    });
    let is_numeric = COMPONENT_COLUMNS.map(|(_, align)| align == Align::Right);
    let rows = report.component_rows().into_iter().zip(&report.outcome.components);
    let rows = rows.map(|(cells, component)| {
        let mut cells: Vec<(bool, String)> =
            is_numeric.into_iter().zip(cells.map(|cell| escaped(&cell))).collect();
        cells.push((false, task_load_strip(component)));
        row(None, "", &cells)
    });
    let mut columns: Vec<&str> = columns.iter().map(String::as_str).collect();
    columns.push("busy, by task");
    let note = "wait is an estimate: waiting tuples, divided by the throughput";
    table_section("components", "Components", note, &columns, &rows.collect::<Vec<_>>())
}

/// Renders a strip with one block per task of a component, darker for busier tasks. Hovering over a
/// block shows the task's numbers.
fn task_load_strip(component: &ComponentFacts) -> String {
    let block = |(number, task): (usize, &LoadFacts)| {
        let share = |ppm: u64| words::percent(ppm.min(1_000_000), 1_000_000);
        format!(
            "<i style=\"opacity:{:.2}\" title=\"{}[{number}]: busy {}, back-pressure {}, \
             {} waiting for {}, {}/s\"></i>",
            0.08 + 0.92 * task.busy.min(1_000_000) as f64 / 1e6,
            escaped(&component.component),
            share(task.busy),
            share(task.back_pressured),
            plural(task.waiting, "tuple"),
            words::span(task.wait),
            words::thousandths(task.throughput),
        )
    };
    let blocks = component.by_task.iter().enumerate().map(block);
    format!("<span class=\"strip\">{}</span>", blocks.collect::<String>())
}

/// Renders a section with a table of labels and texts.
fn labelled_section(id: &str, title: &str, lines: &[(&'static str, String)]) -> String {
    let rows: Vec<String> = lines
        .iter()
        .map(|(label, text)| {
            format!(
                "<tr><td class=\"soft\">{label}<td style=\"white-space:normal\">{}</tr>\n",
                escaped(text)
            )
        })
        .collect();
    table_section(id, title, "", &["", ""], &rows)
}

fn plan(report: &Report<'_>) -> String {
    let plan = escaped(&report.outcome.plan.to_json());
    format!("<details id=\"plan\"><summary>Fault plan</summary><pre>{plan}</pre></details>\n")
}
