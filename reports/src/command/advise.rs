//! `advise`: which checkpoint interval and heartbeat timeout fit a cluster.
//!
//! This file reads the question; `page` is the answer in words and numbers, `figure` the plot with
//! its title.

use std::path::PathBuf;

use clap::Args;
use serde::Serialize;
use stormglass_format::units::{Bandwidth, Rate, Share, Size};
use stormglass_scenarios::studies::advise::{
    BestInterval, ClusterNumbers, Doubled, RUNS, Simulated,
};
use stormglass_sim::time::Span;
use stormglass_topologies::Registry;

use super::progress::Progress;
use crate::cli::{CommandResult, Error, ExitStatus, values};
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
    /// Records that arrive, e.g. 50k/s
    #[arg(long, value_name = "RATE", value_parser = values::unit::<Rate>)]
    pub rate: Rate,
    /// Bandwidth of the links of workers and of the checkpoint store, e.g. 10Gbit/s
    #[arg(long, value_name = "BANDWIDTH", value_parser = values::unit::<Bandwidth>)]
    pub bandwidth: Bandwidth,
    /// Mean time between failures of the whole cluster, e.g. 2d
    #[arg(long, value_name = "TIME", value_parser = values::span)]
    pub mtbf: Span,
    /// How long a checkpoint stops processing, e.g. 1s [default: answers for an asynchronous and
    /// for a blocking checkpoint]
    #[arg(long, value_name = "TIME", value_parser = values::span)]
    pub standstill: Option<Span>,
    /// Number of worker machines
    #[arg(long, value_name = "N", default_value = "4")]
    pub workers: u16,
    /// How busy the workers are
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

/// A cluster with all that is said about it.
struct Advice {
    cluster: ClusterNumbers,
    simulated: Simulated,
    /// Each with the name of its kind of checkpoint; the first one is recommended.
    answers: Vec<(&'static str, BestInterval)>,
}

/// Answers the question.
///
/// # Errors
/// What is wrong with the arguments, or that the folder cannot be written.
pub fn advise(args: &AdviseArgs, registry: &Registry) -> Result<CommandResult, Error> {
    let &AdviseArgs { state, rate, bandwidth, mtbf, standstill, workers, load, pause, .. } = args;
    let cluster = ClusterNumbers { state, rate, bandwidth, mtbf, standstill, workers, load, pause };
    cluster.check()?;
    if let Some(folder) = &args.out {
        super::new_folder(folder)?;
    }
    let mut progress = Progress::new("advise", RUNS);
    let step = &mut |seed| progress.step(seed, false, None);
    let simulated = cluster.simulate(registry, super::jobs(args.jobs), step)?;
    progress.finish();
    let advice = Advice::new(cluster, simulated);
    let text = match args.json {
        true => advice.json(),
        false => page::page(&advice, Terminal::of_stdout()),
    };
    let mut answer = CommandResult::new(text, ExitStatus::Holds);
    if let Some(folder) = &args.out {
        let plot = figure::plot(&advice);
        let files = [
            ("figure.svg", svg(&plot).into_bytes()),
            ("figure.png", png(&plot)),
            ("advice.json", advice.json().into_bytes()),
        ];
        let write =
            |(name, bytes): &(&str, Vec<u8>)| crate::files::write(&folder.join(name), bytes);
        answer.unwritten(files.iter().try_for_each(write));
        if !args.json {
            let folder = folder.display();
            answer.text += &format!("\nfigure.svg, figure.png and advice.json are in {folder}\n");
        }
    }
    Ok(answer)
}

impl Advice {
    fn new(cluster: ClusterNumbers, simulated: Simulated) -> Advice {
        let names: &[&str] = match cluster.standstill {
            Some(_) => &["checkpoint"],
            None => &["asynchronous", "blocking"],
        };
        let standstills = cluster.standstills(&simulated);
        let answers = standstills.iter().map(|standstill| cluster.answer(&simulated, *standstill));
        let answers = names.iter().copied().zip(answers).collect();
        Advice { cluster, simulated, answers }
    }

    /// What the simulation says in the place of the formulas.
    fn simulated(&self, answer: &BestInterval) -> BestInterval {
        let BestInterval { standstill, interval, .. } = *answer;
        BestInterval {
            standstill,
            interval: self.simulated.best(standstill, self.cluster.mtbf),
            recovery: self.simulated.recovery(interval),
            latency: interval / 2.0 + self.simulated.latency,
            lost: self.simulated.lost(interval, standstill, self.cluster.mtbf),
        }
    }

    fn json(&self) -> String {
        let answers = self.answers.iter().map(|(checkpoint, formula)| ToldAnswer {
            checkpoint,
            formula: *formula,
            simulated: self.simulated(formula),
        });
        super::json(&ToldAdvice {
            title: figure::title(self),
            heartbeat_timeout: self.cluster.timeout(),
            answers: answers.collect(),
            doubled: self.cluster.doubled(&self.simulated),
            simulated: &self.simulated,
        })
    }
}

/// All times are in seconds.
#[derive(Serialize)]
struct ToldAdvice<'a> {
    title: String,
    heartbeat_timeout: f64,
    answers: Vec<ToldAnswer<'a>>,
    doubled: Vec<Doubled>,
    simulated: &'a Simulated,
}

#[derive(Serialize)]
struct ToldAnswer<'a> {
    checkpoint: &'a str,
    formula: BestInterval,
    simulated: BestInterval,
}
