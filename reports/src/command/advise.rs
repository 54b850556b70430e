//! `advise`: recommends a checkpoint interval and a heartbeat timeout for a cluster.
//!
//! This file parses the arguments and computes the advice. `page` formats it as text, and `figure`
//! plots it.

use std::path::PathBuf;

use clap::Args;
use serde::Serialize;
use stormglass_scenarios::studies::advise::{
    BestInterval, ClusterProfile, RUNS, Sensitivity, SimulatedCosts,
};
use stormglass_sim::time::Span;
use stormglass_sim::units::{Bandwidth, Rate, Share, Size};
use stormglass_topologies::Registry;

use super::progress::Progress;
use crate::cli::values;
use crate::command::result::{CommandResult, Error, ExitStatus};
use crate::page::Terminal;
use crate::plot::{png, svg};

mod figure;
mod page;

/// Arguments of `advise`.
#[derive(Clone, Debug, Args)]
pub struct AdviseArgs {
    /// Size of the state of the whole job, e.g. 20GB
    #[arg(long, value_name = "SIZE", value_parser = values::unit::<Size>)]
    pub state: Size,
    /// Input rate in records, e.g. 50k/s
    #[arg(long, value_name = "RATE", value_parser = values::unit::<Rate>)]
    pub rate: Rate,
    /// Bandwidth of the links of workers and of the checkpoint store, e.g. 10Gbit/s
    #[arg(long, value_name = "BANDWIDTH", value_parser = values::unit::<Bandwidth>)]
    pub bandwidth: Bandwidth,
    /// Mean time between failures of the whole cluster, e.g. 2d
    #[arg(long, value_name = "TIME", value_parser = values::span)]
    pub mtbf: Span,
    /// Time for which a checkpoint stops processing, e.g. 1s [default: advise for both an
    /// asynchronous and a blocking checkpoint]
    #[arg(long, value_name = "TIME", value_parser = values::span)]
    pub standstill: Option<Span>,
    /// Number of worker machines
    #[arg(long, value_name = "N", default_value = "4")]
    pub workers: u16,
    /// Utilisation of the workers
    #[arg(long, value_name = "SHARE", default_value = "50%", value_parser = values::share)]
    pub load: Share,
    /// Longest pause of a live worker, e.g. by garbage collection
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = values::span)]
    pub pause: Span,
    /// Simulations that run in parallel [default: number of CPUs]
    #[arg(short, long, value_name = "N", value_parser = values::jobs)]
    pub jobs: Option<usize>,
    /// Write a figure and the numbers into a new folder
    #[arg(short, long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Print the results as JSON
    #[arg(long)]
    pub json: bool,
}

/// A cluster with its simulation results and recommendations.
struct Advice {
    cluster: ClusterProfile,
    simulated: SimulatedCosts,
    /// Best interval for each kind of checkpoint, with the kind's name. The first is the
    /// recommendation.
    answers: Vec<(&'static str, BestInterval)>,
}

/// Runs the `advise` command.
///
/// # Errors
/// If the arguments are invalid, or the output folder cannot be written.
pub fn advise(args: &AdviseArgs, registry: &Registry) -> Result<CommandResult, Error> {
    let &AdviseArgs { state, rate, bandwidth, mtbf, standstill, workers, load, pause, .. } = args;
    let cluster = ClusterProfile { state, rate, bandwidth, mtbf, standstill, workers, load, pause };
    cluster.check()?;
    if let Some(folder) = &args.out {
        super::create_output_folder(folder)?;
    }
    let mut progress = Progress::new("advise", RUNS);
    let step = &mut |seed| progress.record_run(seed, false, None);
    let simulated = cluster.simulate(registry, super::job_count(args.jobs), step)?;
    progress.finish();
    let advice = Advice::new(cluster, simulated);
    let text = match args.json {
        true => advice.to_json(),
        false => page::page(&advice, Terminal::of_stdout()),
    };
    let mut result = CommandResult::new(text, ExitStatus::Holds);
    if let Some(folder) = &args.out {
        let plot = figure::plot(&advice);
        let files = [
            ("figure.svg", svg(&plot).into_bytes()),
            ("figure.png", png(&plot)),
            ("advice.json", advice.to_json().into_bytes()),
        ];
        let write =
            |(name, bytes): &(&str, Vec<u8>)| crate::files::write(&folder.join(name), bytes);
        result.record_write_error(files.iter().try_for_each(write));
        if !args.json {
            let folder = folder.display();
            result.text += &format!("\nfigure.svg, figure.png and advice.json are in {folder}\n");
        }
    }
    Ok(result)
}

impl Advice {
    fn new(cluster: ClusterProfile, simulated: SimulatedCosts) -> Advice {
        let names: &[&str] = match cluster.standstill {
            Some(_) => &["checkpoint"],
            None => &["asynchronous", "blocking"],
        };
        let standstills = cluster.blocking_times(&simulated);
        let answers =
            standstills.iter().map(|standstill| cluster.best_interval(&simulated, *standstill));
        let answers = names.iter().copied().zip(answers).collect();
        Advice { cluster, simulated, answers }
    }

    /// Returns the simulated counterpart of an answer from the formulas.
    fn simulated_answer(&self, answer: &BestInterval) -> BestInterval {
        let BestInterval { standstill, interval, .. } = *answer;
        BestInterval {
            standstill,
            interval: self.simulated.best_interval(standstill, self.cluster.mtbf),
            recovery: self.simulated.recovery_time(interval),
            latency: interval / 2.0 + self.simulated.latency,
            lost: self.simulated.lost_per_day(interval, standstill, self.cluster.mtbf),
        }
    }

    fn to_json(&self) -> String {
        let answers = self.answers.iter().map(|(checkpoint, formula)| AnswerJson {
            checkpoint,
            formula: *formula,
            simulated: self.simulated_answer(formula),
        });
        super::to_json(&AdviceJson {
            title: figure::title(self),
            heartbeat_timeout: self.cluster.heartbeat_timeout(),
            answers: answers.collect(),
            doubled: self.cluster.sensitivities(&self.simulated),
            simulated: &self.simulated,
        })
    }
}

/// JSON output of `advise`. All times are in seconds.
#[derive(Serialize)]
struct AdviceJson<'a> {
    title: String,
    heartbeat_timeout: f64,
    answers: Vec<AnswerJson<'a>>,
    doubled: Vec<Sensitivity>,
    simulated: &'a SimulatedCosts,
}

#[derive(Serialize)]
struct AnswerJson<'a> {
    checkpoint: &'a str,
    formula: BestInterval,
    simulated: BestInterval,
}
