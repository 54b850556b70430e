//! Text output of `advise`: today's and the advised settings, the changes that were tried,
//! warnings, and the lines for Flink.
//!
//! *Today's* settings are those of the given scenario. A *lever* is one kind of change that the
//! search tries, such as incremental checkpoints. The *reserve* is the share of each goal that
//! advised settings must leave unused.

use std::path::Path;

use stormglass_flink::config::advised_options;
use stormglass_format::scenario::{Alignment, StateBackend};
use stormglass_format::vertices::CHANGED_BYTES;
use stormglass_runner::verdict::{Verdict, decide};
use stormglass_sim::time::Span;
use stormglass_studies::advise::{Advice, Goals, Lever, PAUSES, RESERVE, SAFE_LOAD};
use stormglass_studies::failover::{
    Failure, FailureKind, MAX_LOAD, MOMENTS, NoRecovery, TriedSettings, bottleneck,
    recovers_locally,
};
use stormglass_studies::sweep::grid::Unit;

use crate::command::studies::failure::describe_duration;
use crate::page::{Table, Terminal};
use crate::plot::quantity;
use crate::report::{Page, PagePart, Urgency};
use crate::text::words::{self, plural};

/// Default of the Kafka broker's `transaction.max.timeout.ms` (see
/// `TransactionStateManagerConfig`).
pub(super) const KAFKA_TRANSACTION_LIMIT: Span = Span::mins(15);

pub(super) struct AdvicePage<'a> {
    pub(super) advice: &'a Advice,
    pub(super) goals: Goals,
    pub(super) failure: Failure,
    /// Whether the vertices were measured in a run of the job's code.
    pub(super) is_measured: bool,
    pub(super) has_operations: bool,
    pub(super) out: Option<&'a Path>,
}

impl AdvicePage<'_> {
    pub(super) fn page(&self, terminal: Terminal) -> Page {
        let remedies = self.remedies();
        let (verdict, label) = decide("", remedies.as_ref().map(|_| (Verdict::Failed, "missed")));
        let mut page = Page::new(verdict, label, self.title());
        page.lead.line("job", self.job());
        page.lead.line("failure", self.failure());
        page.lead.lines(self.causes());
        page.lead.table_apart(self.comparison());
        page.line(Urgency::Failure, "change", remedies.unwrap_or_default());
        self.warnings().iter().for_each(|text| page.line(Urgency::Warning, "warning", text));
        if terminal.is_verbose() {
            page.add(PagePart::of_table("Search", self.tried()));
            page.line(Urgency::Note, "method", self.method());
        }
        if let Some(folder) = self.out.map(Path::display) {
            let text = format!(
                "{folder} has scenario.toml and today.toml for `run` and `sweep`, \
                 and {}config.yaml and advice.json",
                if self.advice.advised.worst.is_ok() { "figure.svg, figure.png, " } else { "" }
            );
            page.line(Urgency::Note, "files", text);
        }
        page.add(PagePart::of_text("Flink options", self.config_lines()));
        page
    }

    pub(super) fn advised_label(&self) -> &'static str {
        if self.goals.are_met(&self.advice.advised) { "advised" } else { "nearest" }
    }

    /// Returns the recommendation as one sentence.
    pub(super) fn title(&self) -> String {
        let advised = &self.advice.advised;
        if let Err(why) = advised.worst {
            return format!(
                "No settings were found with which the job recovers: {}",
                no_recovery(why)
            );
        }
        let ratios = self.goals.ratios(advised);
        let named = ratios.into_iter().zip(["--max-recovery", "--max-latency"]);
        let missed: Vec<String> =
            named.filter(|(ratio, _)| *ratio > 1.0).map(|(_, goal)| goal.into()).collect();
        if !missed.is_empty() {
            // The goals are met, but not with the reserve.
            let is_narrow = ratios.iter().all(|ratio| ratio * (1.0 - RESERVE) <= 1.0);
            let reserve = format!(" with a reserve of {}", quantity(RESERVE, Unit::Share));
            return format!(
                "No settings were found that meet {}{}",
                words::join_with_and(&missed),
                if is_narrow { reserve.as_str() } else { "" }
            );
        }
        if !advised.checkpoints_fit() {
            return "No settings were found with which checkpoints leave a reserve".into();
        }
        let with = words::unless_empty(", with ", &words::join_with_and(&self.changes()), "");
        format!("Take a checkpoint every {}{with}", format_duration(advised.interval()))
    }

    /// Returns each difference between today's and the advised settings, except the interval.
    pub(super) fn changes(&self) -> Vec<String> {
        let Advice { today, advised, tried, with_transactions, .. } = self.advice;
        let (old, new) = (&today.scenario, &advised.scenario);
        let mut changes =
            Vec::from_iter(with_transactions.as_ref().map(|_| "an idempotent sink".to_string()));
        let kept = tried
            .iter()
            .filter(|trial| trial.is_kept && !matches!(trial.lever, Lever::Machines(..)));
        changes.extend(kept.map(|trial| change(trial.lever, advised)));
        let mut add = |applies: bool, text: String| {
            if applies {
                changes.push(text);
            }
        };
        add(recovers_locally(old) && !recovers_locally(new), "no local recovery".into());
        for (name, old, new) in [
            ("checkpoint timeout", old.checkpoint.timeout, new.checkpoint.timeout),
            ("minimum pause", old.checkpoint.min_pause, new.checkpoint.min_pause),
        ] {
            add(old != new, format!("a {name} of {}", format_duration(new.as_secs_f64())));
        }
        add(parallelism(today) != parallelism(advised), parallelism(advised));
        let spares = new.cluster.spares - old.cluster.spares;
        add(spares > 0, plural(spares.into(), "spare worker"));
        changes
    }

    /// Summarizes the job's state size, input rate and failure rate in one line.
    pub(super) fn job(&self) -> String {
        let scenario = &self.advice.today.scenario;
        format!(
            "{} of state, {} records/s, a {} every {}",
            words::bytes(scenario.topology.vertices.values().map(|vertex| vertex.state.0).sum()),
            quantity(
                scenario.topic_places().map(|topic| topic.settings.rate.as_per_second()).sum(),
                Unit::Number
            ),
            self.failure.kind.noun(),
            format_duration(self.goals.mtbf.as_secs_f64()),
        )
    }

    /// Says how long the failure lasts today, and with the advised settings if that differs.
    pub(super) fn failure(&self) -> String {
        let [today, advised] = [&self.advice.today, &self.advice.advised]
            .map(|settings| describe_duration(&self.failure, &settings.scenario));
        if today == advised { today } else { format!("{today} With the new settings: {advised}") }
    }

    /// Returns the table that compares today's settings, the advised ones and the goals.
    fn comparison(&self) -> Table {
        let has_goals = self.goals.max_recovery.or(self.goals.max_latency).is_some();
        let columns = ["baseline", self.advised_label(), if has_goals { "goal" } else { "" }];
        let mut table = Table::default().texts(&[""]).numbers(&columns);
        let mut row = |label: &str, goal: Option<Span>, cell: &dyn Fn(&TriedSettings) -> String| {
            let goal = goal.map_or(String::new(), |goal| format_duration(goal.as_secs_f64()));
            let Advice { today, advised, .. } = self.advice;
            table.row([label.to_string(), cell(today), cell(advised), goal]);
        };
        let known = |seconds: Option<f64>| format_duration(seconds.unwrap_or(f64::INFINITY));
        row("checkpoint interval", None, &|settings| match settings.interval() {
            0.0 => "off".into(),
            interval => format_duration(interval),
        });
        row("checkpoints", None, &|settings| {
            if settings.interval() == 0.0 {
                return "none".into();
            }
            let is_incremental = settings.scenario.state.incremental
                || settings.scenario.state.backend == StateBackend::Remote;
            let is_unaligned = settings.scenario.checkpoint.alignment == Alignment::Unaligned;
            format!(
                "{}{}",
                if is_incremental { "incremental" } else { "full" },
                if is_unaligned { ", unaligned" } else { "" }
            )
        });
        row("heartbeat timeout", None, &|settings| {
            format_duration(settings.scenario.cluster.heartbeat_timeout.as_secs_f64())
        });
        row("workers", None, &|settings| match settings.scenario.cluster.spares {
            0 => working(settings).to_string(),
            spares => format!("{} + {spares} spare", working(settings)),
        });
        row("busiest task, utilization", None, &|settings| quantity(settings.load(), Unit::Share));
        row("checkpoint duration", None, &|settings| format_duration(settings.checkpoint_time()));
        row("latency", self.goals.max_latency, &|settings| match settings.shortfall {
            Some(_) => "grows".into(),
            None => format_duration(settings.latency()),
        });
        if let Some(backlog) = self.advice.today.scenario.input.backlog {
            row("backlog at the start lasts", None, &|settings| match settings.load() {
                1.0.. => "forever".into(),
                _ => format_duration(settings.time_to_drain(backlog)),
            });
        }
        row("downtime, mean", None, &|settings| {
            known(settings.outages.map(|outages| outages.resumed))
        });
        row("recovery time, median", None, &|settings| {
            known(settings.outages.map(|outages| outages.typical.recovery))
        });
        row("recovery time, worst", self.goals.max_recovery, &|settings| {
            format_duration(settings.worst_recovery())
        });
        if !self.advice.today.transactional_sinks().is_empty() {
            row("incl. wait for sink commit", None, &|settings| {
                known(settings.worst.ok().map(|worst| worst.commit_wait))
            });
        }
        let [today, advised] = self.advice.lost_per_day.map(known);
        table.row(["processing time lost daily".into(), today, advised, String::new()]);
        table
    }

    /// Returns the table of the changes that the search has tried.
    fn tried(&self) -> Table {
        let numbers = ["interval", "worst recovery", "latency", "checkpoint"];
        let mut table =
            Table::default().texts(&["change tried"]).numbers(&numbers).texts(&["", ""]);
        let mut row = |label: String, settings: &TriedSettings, is_kept: bool| {
            table.row([
                label,
                format_duration(settings.interval()),
                format_duration(settings.worst_recovery()),
                format_duration(settings.latency()),
                format_duration(settings.checkpoint_time()),
                if settings.is_estimate { "estimated" } else { "simulated" }.into(),
                if is_kept { "kept" } else { "" }.into(),
            ]);
        };
        row(machines(&self.advice.reference), &self.advice.reference, false);
        self.advice.tried.iter().for_each(|trial| {
            row(change(trial.lever, &trial.result), &trial.result, trial.is_kept)
        });
        table
    }

    /// Says which numbers have to change, if the goals are missed.
    fn remedies(&self) -> Option<String> {
        let nearest = &self.advice.advised;
        if self.goals.are_met(nearest) {
            return None;
        }
        let (vertex, load) = bottleneck(&nearest.scenario);
        let worst = match nearest.worst {
            Ok(worst) => worst,
            Err(NoRecovery::Overloaded) if load <= MAX_LOAD => {
                return Some(
                    "Lower the input rate, or remove the bottleneck: more workers do not help \
                     enough."
                        .into(),
                );
            }
            Err(NoRecovery::Overloaded) => {
                return Some(format!(
                    "Lower the input rate, or the time per record in `{vertex}`: its busiest task \
                     has a load of {}, and more tasks do not help enough \
                     (`topology.max-parallelism` limits them).",
                    quantity(load, Unit::Share)
                ));
            }
            Err(NoRecovery::InvariantViolated) => {
                return Some(
                    "Raise the transaction timeout: it must exceed an interval, a checkpoint and \
                     the downtime."
                        .into(),
                );
            }
            Err(_) => {
                return Some(
                    "Reduce the state or the load, or raise the bandwidth to the store.".into(),
                );
            }
        };
        let [is_slow, is_late] = self.goals.ratios(nearest).map(|ratio| ratio > 1.0);
        let usable = 1.0 - RESERVE;
        let [recovery, latency, checkpoint] =
            [worst.recovery / usable, nearest.latency() / usable, nearest.checkpoint_time()]
                .map(format_duration);
        let [waiting, restore, catch_up] =
            [worst.scheduled, worst.resumed - worst.scheduled, worst.caught_up() - worst.resumed]
                .map(format_duration);
        let commit_wait = match worst.commit_wait > 0.0 {
            true => format!(", {} until a commit (sink)", format_duration(worst.commit_wait)),
            false => String::new(),
        };
        let trials = || self.advice.tried.iter();
        let bandwidth_suffices = trials()
            .any(|trial| trial.lever == Lever::Bandwidth && self.goals.are_met(&trial.result));
        // If recovery is too slow, find the simulated cluster size that improves it most.
        let larger = trials()
            .filter(|trial| matches!(trial.lever, Lever::Machines(..)))
            .map(|trial| &trial.result)
            .filter(|larger| !larger.is_estimate)
            .filter(|larger| is_slow && larger.worst_recovery() < worst.recovery)
            .min_by(|a, b| a.worst_recovery().total_cmp(&b.worst_recovery()));
        let sentences = [
            is_slow.then(|| {
                format!(
                    "Raise --max-recovery above {recovery}, or shorten a part of it: {waiting} \
                     until there is a new worker (--pause, a spare one), {restore} to start and \
                     restore (state, bandwidth), {catch_up} to catch up (load){commit_wait}."
                )
            }),
            is_late.then(|| match nearest.transaction_age() {
                Some(_) => format!(
                    "Raise --max-latency above {latency}, or publish without transactions: a \
                     checkpoint alone takes {checkpoint}."
                ),
                None => format!(
                    "Raise --max-latency above {latency}: the sinks do not wait for checkpoints, \
                     so this is time in buffers (`flow.flush`), tasks and calls."
                ),
            }),
            (!nearest.checkpoints_fit()).then(|| {
                format!(
                    "A checkpoint takes {checkpoint}, over half of its interval. Shorten it \
                     (state, bandwidth)."
                )
            }),
            larger.map(|larger| {
                let recovery = format_duration(larger.worst_recovery());
                format!("With {}, the worst recovery takes {recovery}.", machines(larger))
            }),
            bandwidth_suffices.then(|| "Twice the bandwidth would meet the goals.".to_string()),
        ];
        Some(sentences.into_iter().flatten().collect::<Vec<_>>().join(" "))
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        let Advice { today, advised, false_suspicions, .. } = self.advice;
        let (old, new, limit) =
            (&today.scenario, &advised.scenario, self.goals.transaction_timeout);
        let timeout = format_duration(limit.as_secs_f64());
        let mut sentences = Vec::new();
        if let (Err(why), None) = (today.worst, today.shortfall) {
            sentences.push(format!("Today the job does not recover: {}.", no_recovery(why)));
        }
        for (label, settings) in [("today's", today), ("the new", advised)] {
            let age = settings
                .transaction_age()
                .filter(|age| *age > limit.as_secs_f64() / 2.0)
                .map(format_duration);
            sentences.extend(age.map(|age| {
                format!(
                    "With {label} settings a transaction can be open for {age}. After {timeout} \
                     it is aborted, and its records are lost. Allow twice that age in \
                     transaction.timeout.ms, and in transaction.max.timeout.ms of the Kafka \
                     brokers."
                )
            }));
        }
        let mut warn = |applies: bool, text: String| {
            if applies {
                sentences.push(text);
            }
        };
        warn(
            self.has_operations,
            "The advice ignores the scenario's operations; `run` simulates them.".into(),
        );
        warn(
            limit > KAFKA_TRANSACTION_LIMIT && advised.transaction_age().is_some(),
            format!(
                "By default, Kafka refuses a transaction timeout of {timeout}: raise \
                 transaction.max.timeout.ms."
            ),
        );
        warn(
            advised.worst.is_ok() && advised.load() > SAFE_LOAD + 0.005,
            format!(
                "The load leaves little reserve: with {} more input, the job never catches up.",
                quantity(1.0 / advised.load() - 1.0, Unit::Share)
            ),
        );
        warn(
            *false_suspicions > 0,
            format!(
                "{false_suspicions} of {PAUSES} pauses of {} were mistaken for failures.",
                self.goals.pause
            ),
        );
        warn(
            new.cluster.heartbeat_timeout < old.cluster.heartbeat_timeout,
            format!(
                "The heartbeat timeout allows pauses of {} (--pause). A longer one restarts the \
                 job.",
                self.goals.pause
            ),
        );
        warn(
            old.state.backend != new.state.backend && old.state.backend != StateBackend::Log,
            "The simulation ignores that RocksDB is slower per record than the heap backend. \
             Switch backends via a savepoint, then measure again."
                .into(),
        );
        let mut stateful = new.topology.vertices.values().filter(|vertex| vertex.state.0 > 0);
        warn(
            new.state.incremental && stateful.any(|vertex| vertex.changes.is_none()),
            format!(
                "Each record is assumed to change {CHANGED_BYTES} bytes of state; set the real \
                     rate with --changes, or `changes` in a scenario."
            ),
        );
        warn(
            old.topology.parallelism != new.topology.parallelism,
            format!(
                "More tasks are assumed to have the same skew, but one hot key does not spread. \
                 The input needs {}.",
                plural(new.input.partitions.into(), "partition")
            ),
        );
        warn(
            recovers_locally(new),
            "Local state is assumed to survive a failure during a checkpoint, as in Flink. \
             `stormglass run` downloads it instead, and so reports a longer recovery."
                .into(),
        );
        warn(
            recovers_locally(new) && self.failure.kind == FailureKind::Process,
            format!(
                "Local recovery helps only if the killed task manager is back after {}, before \
                 its tasks move, with the same taskmanager.resource-id and process.working-dir. \
                 Also try --failure machine.",
                new.cluster.restart_delay
            ),
        );
        warn(
            advised
                .outages
                .is_some_and(|outages| outages.mean > self.goals.mtbf.as_secs_f64() / 2.0),
            "The next failure often comes before the job has recovered (--mtbf); that is not \
             simulated."
                .into(),
        );
        sentences
    }

    /// Explains how the numbers were obtained, for the verbose report.
    fn method(&self) -> String {
        let advised = &self.advice.advised;
        let scale = advised.worst.map_or(advised.scenario.effective_scale(), |worst| worst.scale);
        let job = if self.is_measured {
            "The job is modelled by the rates, costs and state of one run, without its services. "
        } else {
            ""
        };
        let latency = if advised.transaction_age().is_some() {
            "the longest time from a record to its commit"
        } else {
            "the 99th percentile; the sinks do not wait for checkpoints"
        };
        format!(
            "{job}Of {} failure times within an interval, the worst and the median are simulated \
             at a scale of 1:{}; the others only if these two contradict the formula. Latency is \
             {latency}. Time is lost to checkpoints, downtime and repeated work; the interval is \
             the one that loses least within the goals and a third of the transaction timeout; it \
             is raised only if checkpoints are costly. The reserve is {} of each goal, and half of \
             the interval.",
            MOMENTS + 1,
            words::count(scale),
            quantity(RESERVE, Unit::Share)
        )
    }

    /// Returns the interval and the options that change, as lines for `config.yaml`.
    pub(super) fn config_lines(&self) -> String {
        let Advice { today, advised, .. } = self.advice;
        let old = advised_options(&today.scenario);
        // The first option is the interval, which is always shown.
        let changed = advised_options(&advised.scenario)
            .into_iter()
            .filter(|option| !old[1..].contains(option));
        let mut text =
            "# For config.yaml. Settings in the job's code or SQL take precedence.\n".to_string();
        text.extend(changed.map(|(option, value)| format!("{option}: {value}\n")));
        if self.advice.with_transactions.is_some() {
            text += "# The kind of sink is set in the job.\n";
        }
        if tasks(advised) != tasks(today) {
            text += &format!("parallelism.default: {}\n", tasks(advised));
            for (name, flow) in advised.scenario.vertex_flows() {
                if flow.tasks != tasks(advised) {
                    text += &format!("# {name}: {}\n", plural(flow.tasks.into(), "task"));
                }
            }
        }
        if advised.scenario.cluster.spares > today.scenario.cluster.spares {
            text += "slotmanager.redundant-taskmanager-num: 1 # standalone: start one more\n";
        }
        text
    }
}

/// Returns the number of slots that are not spare.
fn working(candidate: &TriedSettings) -> u64 {
    let cluster = &candidate.scenario.cluster;
    u64::from(cluster.workers) * u64::from(cluster.slots) - u64::from(cluster.spares)
}

/// Returns the parallelism of the widest vertex.
fn tasks(candidate: &TriedSettings) -> u16 {
    candidate.scenario.vertex_flows().values().map(|flow| flow.tasks).max().unwrap_or(0)
}

fn parallelism(settings: &TriedSettings) -> String {
    format!("parallelism {} on {}", tasks(settings), plural(working(settings), "worker"))
}

fn machines(settings: &TriedSettings) -> String {
    let spares = match settings.scenario.cluster.spares {
        0 => String::new(),
        count => format!(" + {count} spare"),
    };
    parallelism(settings) + &spares
}

fn change(lever: Lever, result: &TriedSettings) -> String {
    match lever {
        Lever::Restarts => "quick restarts without a limit".into(),
        Lever::Incremental => "incremental checkpoints".into(),
        Lever::LocalRecovery => "local recovery".into(),
        Lever::Heartbeats => format!(
            "a heartbeat timeout of {}",
            format_duration(result.scenario.cluster.heartbeat_timeout.as_secs_f64())
        ),
        Lever::Unaligned => "unaligned checkpoints".into(),
        Lever::Machines(..) => machines(result),
        Lever::Bandwidth => "twice the bandwidth".into(),
    }
}

pub(in crate::command) const fn no_recovery(why: NoRecovery) -> &'static str {
    match why {
        NoRecovery::Overloaded => "it has no time to catch up",
        NoRecovery::NoCheckpoints => "its checkpoints do not complete in time",
        NoRecovery::CheckpointsOff => "it takes no checkpoints, so a failure loses its state",
        NoRecovery::GivesUp => {
            "its restart strategy gives up, because restarts on the dead worker use up its attempts"
        }
        NoRecovery::InvariantViolated => "a failure violates its guarantee",
        NoRecovery::TooSlow => "it does not catch up within the simulated time",
    }
}

/// Formats a duration with three significant digits: `1.2 s`, `9.82 min`, `2 days`.
pub(in crate::command) fn format_duration(seconds: f64) -> String {
    match seconds {
        f64::INFINITY => "unknown".into(),
        172_800.0.. => format!("{} days", quantity(seconds / 86_400.0, Unit::Number)),
        120.0..7_200.0 => format!("{} min", quantity(seconds / 60.0, Unit::Number)),
        _ => quantity(seconds, Unit::Seconds),
    }
}
