//! The answer as a page: a table with formulas and simulation side by side, and what it rests on.

use stormglass_format::scenario::{Guarantee, RecoveryMechanism};
use stormglass_format::units::Text;
use stormglass_scenarios::studies::advise::{
    BestInterval, COPY, ClusterNumbers, Doubled, HEARTBEAT, PAUSES, RUNS,
};
use stormglass_scenarios::studies::sweep::grid::Unit;

use super::{Advice, figure};
use crate::page::{Align, Style, Table, Terminal, labelled, wrap};
use crate::plot::quantity;
use crate::words;

/// Columns of the labels below the table.
const LABEL: usize = 19;

pub(super) fn page(advice: &Advice, terminal: Terminal) -> String {
    let (cluster, simulated) = (&advice.cluster, &advice.simulated);
    let (timeout, beat) = (time(cluster.timeout()), time(HEARTBEAT));
    let title = [
        figure::title(advice),
        format!(
            "Suspect a worker after {timeout} without a heartbeat, if it sends one every {beat}"
        ),
    ];
    let title = title.iter().flat_map(|sentence| wrap(sentence, terminal.width()));
    let mut out: String = title.map(|line| terminal.text(Style::Bold, &line) + "\n").collect();
    out += &wrap(&question(cluster), terminal.width()).join("\n");
    out += &format!("\n\n{}\n", answers(advice, terminal));
    let mut say = |label: &str, text: String| {
        out += &labelled(label, &text, 0, LABEL, terminal);
    };
    let (detection, restart) = (simulated.detection, simulated.restart);
    let (_, first) = &advice.answers[0];
    let share = detection / simulated.recovery(first.interval);
    say(
        "interval",
        format!(
            "the exact optimum, about √(2 * standstill * time between failures), and at least two \
             checkpoints long.{}",
            standstill(advice)
        ),
    );
    say(
        "recovery time",
        format!(
            "(downtime + load * (interval / 2 + checkpoint)) / (1 - load) on average. \
             Simulated: a checkpoint takes {}, detection {}, the restart with restored state {}.",
            time(simulated.checkpoint),
            time(detection),
            time(restart)
        ),
    );
    say(
        "latency",
        format!(
            "interval / 2 + checkpoint on average, with transactional sinks. Their \
             transactions must not time out within {} (interval + checkpoint + downtime). \
             Other sinks publish at once.",
            time(first.interval + simulated.checkpoint + detection + restart)
        ),
    );
    say(
        "heartbeat timeout",
        format!(
            "longest pause ({}) + 2 heartbeats of {} each, one of which may be lost. Simulated: {} \
             of {PAUSES} such pauses were taken for a failure. Detection is {} of the recovery \
             time.",
            time(cluster.pause.as_secs_f64()),
            time(HEARTBEAT),
            simulated.false_suspicions,
            quantity(share, Unit::Share),
        ),
    );
    say("time lost", "to checkpoints, downtime, and work that is repeated.".to_string());
    say("other mechanisms", others(advice));
    say("simulation", scale(advice));
    let matters = format!("The time lost depends most on {}.", matters(advice));
    out + "\n" + &wrap(&matters, terminal.width()).join("\n") + "\n" + &doubled(advice, terminal)
}

/// Where the standstills come from.
fn standstill(advice: &Advice) -> String {
    let cluster = &advice.cluster;
    if cluster.standstill.is_some() {
        return String::new();
    }
    let state = cluster.state.0 / u64::from(cluster.workers);
    format!(
        " An asynchronous checkpoint stops a worker while it copies its state in memory ({} at \
         {}), a blocking one until it is complete. Measure yours and set --standstill.",
        words::bytes(state),
        quantity(COPY, Unit::BytesPerSecond)
    )
}

/// The question: `20 GB of state, 50,000 records/s, links of 10 Gbit/s, ...`.
pub(super) fn question(cluster: &ClusterNumbers) -> String {
    let bits = cluster.bandwidth.0 as f64 * 8.0;
    let (bits, unit) = if bits < 1e9 { (bits / 1e6, "Mbit/s") } else { (bits / 1e9, "Gbit/s") };
    format!(
        "{} of state, {} records/s, links of {} {unit}, a failure every {}, {} workers at {} load",
        words::bytes(cluster.state.0),
        quantity(rate(cluster), Unit::Number),
        quantity(bits, Unit::Number),
        time(cluster.mtbf.as_secs_f64()),
        cluster.workers,
        cluster.load.print(),
    )
}

fn answers(advice: &Advice, terminal: Terminal) -> String {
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
    for (number, (label, of)) in rows.iter().enumerate() {
        let cells = advice.answers.iter().flat_map(|(_, answer)| {
            let simulated = time(of(&advice.simulated(answer)));
            [time(of(answer)), if number == 0 { String::new() } else { simulated }]
        });
        table.row([label.to_string()].into_iter().chain(cells));
    }
    table.render(0, terminal)
}

/// Records a second.
fn rate(cluster: &ClusterNumbers) -> f64 {
    cluster.rate.records as f64 / cluster.rate.per.as_secs_f64()
}

/// Which other recovery mechanism is faster, and what it costs.
fn others(advice: &Advice) -> String {
    let simulated = &advice.simulated;
    let own = simulated.recovery(simulated.others[0].interval);
    let others = simulated.others.iter().filter_map(|of| Some((of.recovery, of.seconds?)));
    let mut others: Vec<_> = others.filter(|(_, seconds)| *seconds < own * 0.95).collect();
    others.sort_by(|a, b| a.1.total_cmp(&b.1));
    let told = |exactly_once: bool| {
        let others = others
            .iter()
            .filter(move |(of, _)| (of.promises() == Guarantee::ExactlyOnce) == exactly_once);
        others.map(move |(recovery, seconds)| {
            let but = match recovery {
                RecoveryMechanism::Acking => ", but the state of the failed worker is lost",
                RecoveryMechanism::ActiveReplication => {
                    ", exactly-once as well, and outputs are on time meanwhile, but each tuple \
                     takes twice the CPU time"
                }
                _ if exactly_once => ", exactly-once as well",
                _ => ", but some records count twice",
            };
            let (name, seconds) = (recovery.name(), time(*seconds));
            let own = time(own);
            format!(
                "With recovery = \"{name}\" the job recovers in {seconds} instead of {own}{but}."
            )
        })
    };
    // Of those that guarantee less, the fastest is enough.
    let mut all: Vec<String> = told(true).chain(told(false).take(1)).collect();
    if told(true).next().is_none() {
        all.insert(0, "None recovers faster and is exactly-once.".to_string());
    }
    all.join(" ")
}

fn scale(advice: &Advice) -> String {
    let (cluster, records) = (&advice.cluster, advice.cluster.records());
    let real = rate(cluster) * advice.answers[0].1.interval;
    format!(
        "{RUNS} runs with {} records per interval instead of {}. Each takes as much more CPU time, \
         so load and recovery time are the same. All checkpoints pass one link to the store, and \
         the remaining workers have room for the tasks of a failed one.",
        quantity(records, Unit::Number),
        quantity(real, Unit::Number),
    )
}

/// The numbers that matter most: `--state and --mtbf`.
fn matters(advice: &Advice) -> String {
    let (_, first) = &advice.answers[0];
    let all = advice.cluster.doubled(&advice.simulated);
    let change = |doubled: &Doubled| {
        let answer = doubled.answers.first()?;
        Some((doubled.argument, libm::fabs(libm::log(answer.lost / first.lost))))
    };
    let changes: Vec<(&str, f64)> = all.iter().filter_map(change).collect();
    let most = changes.iter().map(|(_, change)| *change).fold(0.0, f64::max);
    let most = changes.iter().filter(|(_, change)| *change > most * 0.9);
    most.map(|(argument, _)| *argument).collect::<Vec<_>>().join(" and ")
}

/// What each given number, doubled, does to the answers.
fn doubled(advice: &Advice, terminal: Terminal) -> String {
    let mut columns = vec![("if doubled", Align::Left)];
    for (name, _) in &advice.answers {
        columns.extend([(*name, Align::Right), ("lost per day", Align::Right)]);
    }
    let mut table = Table::new(&columns);
    let cells = |answer: &BestInterval| [time(answer.interval), time(answer.lost)];
    let given: Vec<BestInterval> = advice.answers.iter().map(|(_, answer)| *answer).collect();
    let mut row = |label: &str, answers: &[BestInterval]| {
        let mut row = vec![label.to_string()];
        row.extend(answers.iter().flat_map(cells));
        row.resize(columns.len(), "overload".to_string());
        table.row(row);
    };
    row("nothing", &given);
    for doubled in advice.cluster.doubled(&advice.simulated) {
        row(doubled.argument, &doubled.answers);
    }
    table.render(0, terminal)
}

/// A duration in three digits: `1.2 s`, `9.82 min`, `48 h`.
pub(super) fn time(seconds: f64) -> String {
    match seconds {
        172_800.0.. => format!("{} days", quantity(seconds / 86_400.0, Unit::Number)),
        120.0..7_200.0 => format!("{} min", quantity(seconds / 60.0, Unit::Number)),
        _ => quantity(seconds, Unit::Seconds),
    }
}
