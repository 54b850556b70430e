//! Text output of `advise`: a table that compares formulas and simulation, followed by the
//! assumptions.

use stormglass_format::scenario::{Guarantee, RecoveryMechanism};
use stormglass_scenarios::studies::advise::{
    BestInterval, COPY_BANDWIDTH, ClusterProfile, HEARTBEAT_SECS, PAUSES, RUNS, Sensitivity,
};
use stormglass_scenarios::studies::sweep::grid::Unit;
use stormglass_sim::units::Text;

use super::{Advice, figure};
use crate::page::{Align, Style, Table, Terminal, labelled, wrap};
use crate::plot::quantity;
use crate::words;

/// Width of the label column below the table.
const LABEL_WIDTH: usize = 19;

pub(super) fn page(advice: &Advice, terminal: Terminal) -> String {
    let (cluster, simulated) = (&advice.cluster, &advice.simulated);
    let (timeout, heartbeat) =
        (format_duration(cluster.heartbeat_timeout()), format_duration(HEARTBEAT_SECS));
    let title = [
        figure::title(advice),
        format!(
            "Suspect a worker after {timeout} without a heartbeat, if it sends one every \
             {heartbeat}"
        ),
    ];
    let title = title.iter().flat_map(|sentence| wrap(sentence, terminal.width()));
    let mut out: String = title.map(|line| terminal.styled(Style::Bold, &line) + "\n").collect();
    out += &wrap(&describe_cluster(cluster), terminal.width()).join("\n");
    out += &format!("\n\n{}\n", answer_table(advice, terminal));
    let mut add_entry = |label: &str, text: String| {
        out += &labelled(label, &text, 0, LABEL_WIDTH, terminal);
    };
    let (detection, restart) = (simulated.detection, simulated.restart);
    let (_, first) = &advice.answers[0];
    let share = detection / simulated.recovery_time(first.interval);
    add_entry(
        "interval",
        format!(
            "the exact optimum, about √(2 * standstill * time between failures), and at least two \
             checkpoints long.{}",
            standstill_note(advice)
        ),
    );
    add_entry(
        "recovery time",
        format!(
            "(downtime + load * (interval / 2 + checkpoint)) / (1 - load) on average. \
             Simulated: a checkpoint takes {}, detection {}, the restart with restored state {}.",
            format_duration(simulated.checkpoint),
            format_duration(detection),
            format_duration(restart)
        ),
    );
    add_entry(
        "latency",
        format!(
            "interval / 2 + checkpoint on average, with transactional sinks. Their \
             transactions must not time out within {} (interval + checkpoint + downtime). \
             Other sinks publish at once.",
            format_duration(first.interval + simulated.checkpoint + detection + restart)
        ),
    );
    add_entry(
        "heartbeat timeout",
        format!(
            "longest pause ({}) + 2 heartbeats of {} each, one of which may be lost. Simulated: {} \
             of {PAUSES} such pauses were taken for a failure. Detection is {} of the recovery \
             time.",
            format_duration(cluster.pause.as_secs_f64()),
            format_duration(HEARTBEAT_SECS),
            simulated.false_suspicions,
            quantity(share, Unit::Share),
        ),
    );
    add_entry("time lost", "to checkpoints, downtime, and work that is repeated.".to_string());
    add_entry("other mechanisms", faster_mechanisms(advice));
    add_entry("simulation", scaling_note(advice));
    let conclusion = format!("The time lost depends most on {}.", dominant_arguments(advice));
    out + "\n"
        + &wrap(&conclusion, terminal.width()).join("\n")
        + "\n"
        + &sensitivity_table(advice, terminal)
}

/// Explains how the standstill times were estimated; empty if `--standstill` was given.
fn standstill_note(advice: &Advice) -> String {
    let cluster = &advice.cluster;
    if cluster.standstill.is_some() {
        return String::new();
    }
    let state = cluster.state.0 / u64::from(cluster.workers);
    format!(
        " An asynchronous checkpoint stops a worker while it copies its state in memory ({} at \
         {}), a blocking one until it is complete. Measure yours and set --standstill.",
        words::bytes(state),
        quantity(COPY_BANDWIDTH, Unit::BytesPerSecond)
    )
}

/// Describes the cluster: `20 GB of state, 50,000 records/s, links of 10 Gbit/s, ...`.
pub(super) fn describe_cluster(cluster: &ClusterProfile) -> String {
    let bits = cluster.bandwidth.0 as f64 * 8.0;
    let (bits, unit) = if bits < 1e9 { (bits / 1e6, "Mbit/s") } else { (bits / 1e9, "Gbit/s") };
    format!(
        "{} of state, {} records/s, links of {} {unit}, a failure every {}, {} workers at {} load",
        words::bytes(cluster.state.0),
        quantity(records_per_second(cluster), Unit::Number),
        quantity(bits, Unit::Number),
        format_duration(cluster.mtbf.as_secs_f64()),
        cluster.workers,
        cluster.load.print(),
    )
}

fn answer_table(advice: &Advice, terminal: Terminal) -> String {
    let mut columns = vec![("", Align::Left)];
    for (name, _) in &advice.answers {
        columns.extend([(*name, Align::Right), ("simulated", Align::Right)]);
    }
    let mut table = Table::new(&columns);
    type Row = (&'static str, fn(&BestInterval) -> f64);
    let rows: [Row; 5] = [
        ("standstill of a checkpoint", |answer| answer.standstill),
        ("checkpoint interval", |answer| answer.interval),
        ("recovery time", |answer| answer.recovery),
        ("transactional latency", |answer| answer.latency),
        ("time lost per day", |answer| answer.lost),
    ];
    for (number, (label, value_of)) in rows.iter().enumerate() {
        let cells = advice.answers.iter().flat_map(|(_, answer)| {
            let simulated = format_duration(value_of(&advice.simulated_answer(answer)));
            [format_duration(value_of(answer)), if number == 0 { String::new() } else { simulated }]
        });
        table.row([label.to_string()].into_iter().chain(cells));
    }
    table.render(0, terminal)
}

fn records_per_second(cluster: &ClusterProfile) -> f64 {
    cluster.rate.records as f64 / cluster.rate.per.as_secs_f64()
}

/// Describes the other recovery mechanisms that recover faster, and their drawbacks.
fn faster_mechanisms(advice: &Advice) -> String {
    let simulated = &advice.simulated;
    let baseline = simulated.recovery_time(simulated.others[0].interval);
    let others = simulated.others.iter().filter_map(|of| Some((of.recovery, of.seconds?)));
    let mut others: Vec<_> = others.filter(|(_, seconds)| *seconds < baseline * 0.95).collect();
    others.sort_by(|a, b| a.1.total_cmp(&b.1));
    let sentences = |exactly_once: bool| {
        let others = others
            .iter()
            .filter(move |(of, _)| (of.max_guarantee() == Guarantee::ExactlyOnce) == exactly_once);
        others.map(move |(recovery, seconds)| {
            let caveat = match recovery {
                RecoveryMechanism::Acking => ", but the state of the failed worker is lost",
                RecoveryMechanism::ActiveReplication => {
                    ", exactly-once as well, and outputs are on time meanwhile, but each tuple \
                     takes twice the CPU time"
                }
                _ if exactly_once => ", exactly-once as well",
                _ => ", but some records count twice",
            };
            let (name, seconds) = (recovery.name(), format_duration(*seconds));
            let own = format_duration(baseline);
            format!(
                "With recovery = \"{name}\" the job recovers in {seconds} instead of {own}{caveat}."
            )
        })
    };
    // Of the mechanisms with a weaker guarantee, mention only the fastest.
    let mut all: Vec<String> = sentences(true).chain(sentences(false).take(1)).collect();
    if sentences(true).next().is_none() {
        all.insert(0, "None recovers faster and is exactly-once.".to_string());
    }
    all.join(" ")
}

fn scaling_note(advice: &Advice) -> String {
    let (cluster, records) = (&advice.cluster, advice.cluster.records_per_interval());
    let real = records_per_second(cluster) * advice.answers[0].1.interval;
    format!(
        "{RUNS} runs with {} records per interval instead of {}. Each takes as much more CPU time, \
         so load and recovery time are the same. All checkpoints pass one link to the store, and \
         the remaining workers have room for the tasks of a failed one.",
        quantity(records, Unit::Number),
        quantity(real, Unit::Number),
    )
}

/// Returns the arguments on which the time lost depends most, such as `--state and --mtbf`.
fn dominant_arguments(advice: &Advice) -> String {
    let (_, first) = &advice.answers[0];
    let all = advice.cluster.sensitivities(&advice.simulated);
    let change = |doubled: &Sensitivity| {
        let answer = doubled.answers.first()?;
        Some((doubled.argument, libm::fabs(libm::log(answer.lost / first.lost))))
    };
    let changes: Vec<(&str, f64)> = all.iter().filter_map(change).collect();
    let max_change = changes.iter().map(|(_, change)| *change).fold(0.0, f64::max);
    let dominant = changes.iter().filter(|(_, change)| *change > max_change * 0.9);
    dominant.map(|(argument, _)| *argument).collect::<Vec<_>>().join(" and ")
}

/// Renders a table of how the answers change when each argument is doubled.
fn sensitivity_table(advice: &Advice, terminal: Terminal) -> String {
    let mut columns = vec![("if doubled", Align::Left)];
    for (name, _) in &advice.answers {
        columns.extend([(*name, Align::Right), ("lost per day", Align::Right)]);
    }
    let mut table = Table::new(&columns);
    let cells =
        |answer: &BestInterval| [format_duration(answer.interval), format_duration(answer.lost)];
    let given: Vec<BestInterval> = advice.answers.iter().map(|(_, answer)| *answer).collect();
    let mut row = |label: &str, answers: &[BestInterval]| {
        let mut row = vec![label.to_string()];
        row.extend(answers.iter().flat_map(cells));
        row.resize(columns.len(), "overload".to_string());
        table.row(row);
    };
    row("nothing", &given);
    for doubled in advice.cluster.sensitivities(&advice.simulated) {
        row(doubled.argument, &doubled.answers);
    }
    table.render(0, terminal)
}

/// Formats a duration with three significant digits: `1.2 s`, `9.82 min`, `2 days`.
pub(super) fn format_duration(seconds: f64) -> String {
    match seconds {
        172_800.0.. => format!("{} days", quantity(seconds / 86_400.0, Unit::Number)),
        120.0..7_200.0 => format!("{} min", quantity(seconds / 60.0, Unit::Number)),
        _ => quantity(seconds, Unit::Seconds),
    }
}
