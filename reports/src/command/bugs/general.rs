//! Searches for all bugs at once in the general catalog, which is not tailored to any of them.

use std::time::{Duration, Instant};

use stormglass_studies::campaign::Next;
use stormglass_studies::failure::shrink::ShrinkBudget;
use stormglass_studies::planted_bugs::blind_search::{
    self, BugProgress, CpuTimes, SearchHooks, SeedRow,
};
use stormglass_studies::planted_bugs::worlds::{CorpusKind, SearchCorpus};
use stormglass_studies::planted_bugs::{Bug, canaries};

use super::folder::{Manifest, ResultLog};
use super::page::{self, SearchResults};
use super::prove;
use crate::command::bugs::args::{BugsArgs, select_bugs};
use crate::command::panics;
use crate::command::progress::is_quiet;
use crate::command::result::{CommandResult, Error, ExitStatus};
use crate::page::Terminal;
use crate::stderr::note;
use crate::text;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
const MAX_SHRINK_RUNS: u64 = 2_000;

/// A range of consecutive runs from one starting point, with the search progress for each bug.
pub(super) struct Block {
    pub(super) source: CorpusKind,
    pub(super) number: u64,
    pub(super) first_run: u64,
    pub(super) run_count: u64,
    pub(super) standings: Vec<BugProgress>,
    /// Runs in which the unmodified engine broke an invariant: number, scenario, invariant.
    pub(super) broken: Vec<(u64, String, String)>,
    completed: u64,
}

impl Block {
    fn new(source: CorpusKind, number: u64, run_count: u64, bugs: &[&'static Bug]) -> Block {
        let first_run = number * run_count;
        let standings = bugs.iter().map(|bug| BugProgress::new(bug)).collect();
        Block { source, number, first_run, run_count, standings, broken: Vec::new(), completed: 0 }
    }

    fn record(&mut self, row: &SeedRow) {
        self.completed = self.completed.max(row.number + 1 - self.first_run);
        if let Some(invariant) = &row.broke {
            self.broken.push((row.number, row.scenario.clone(), invariant.clone()));
        }
    }

    pub(super) fn standing(&self, bug: &Bug) -> Option<&BugProgress> {
        self.standings.iter().find(|standing| standing.bug.name == bug.name)
    }
}

pub(super) fn general(args: &BugsArgs) -> Result<CommandResult, Error> {
    let bugs = select_bugs(&args.bugs)?;
    let random = match &args.scenario {
        Some(name) => SearchCorpus::of_scenario(name)?,
        None => SearchCorpus::load(CorpusKind::Random)?,
    };
    let aimed = SearchCorpus::load(CorpusKind::Aimed)?;
    let names = bugs.iter().map(|bug| bug.name.to_string()).collect();
    let scenarios = random.names().map(str::to_string).collect();
    let out = args.resume.as_deref();
    out.map_or(Ok(()), |path| Manifest::new(names, scenarios, args.random).create_or_verify(path))?;
    let mut log = out.map(ResultLog::open).transpose()?;
    let stored = log.as_ref().map_or(Ok(Vec::new()), ResultLog::recover)?;

    let random_block = |number| Block::new(CorpusKind::Random, number, args.random, &bugs);
    let mut blocks = Vec::from_iter((0..args.blocks).map(random_block));
    if let Some(first) = blocks.first_mut() {
        first.standings.extend(canaries::ALL.iter().map(|canary| BugProgress::new(&canary.bug)));
    }
    blocks.push(Block::new(CorpusKind::Aimed, 0, args.aimed, &bugs));

    let jobs = crate::command::job_count(args.jobs);
    let corpus = |kind| if kind == CorpusKind::Aimed { &aimed } else { &random };
    for block in &mut blocks {
        for (row, times) in &stored {
            let is_own = (row.source, row.block) == (block.source, block.number);
            if is_own && row.number < block.first_run + block.run_count {
                block.record(row);
                block.standings.iter_mut().for_each(|standing| standing.record(row, times));
            }
        }
        complete_block(block, corpus(block.source), jobs, &mut log)?;
    }

    let mut results = SearchResults { bugs, blocks, proofs: None };
    if args.prove {
        let budget = ShrinkBudget { runs: MAX_SHRINK_RUNS, jobs };
        results.proofs = Some(prove::prove(&results, corpus, budget, out)?);
    }
    let _ = panics::take_last(); // Panics in runs are verdicts, and reported as such.
    let exit = if results.is_success() { ExitStatus::Holds } else { ExitStatus::Broken };
    let text = match args.json {
        true => super::super::to_json(&page::json_report(&results)),
        false => page::page(&results, Terminal::of_stdout()),
    };
    Ok(CommandResult::new(text, exit))
}

fn complete_block(
    block: &mut Block,
    corpus: &SearchCorpus,
    jobs: usize,
    log: &mut Option<ResultLog>,
) -> Result<(), Error> {
    let Block { number, first_run, run_count, completed, .. } = *block;
    let seeds = first_run + completed..first_run + run_count;
    let mut standings = std::mem::take(&mut block.standings);
    let (mut last_report, mut write_error) = (Instant::now(), None);
    let on_row = |row: &SeedRow, times: &CpuTimes, standings: &[BugProgress]| {
        block.record(row);
        write_error = log.as_mut().and_then(|log| log.append(row, times).err());
        if last_report.elapsed() >= PROGRESS_INTERVAL && !is_quiet() {
            last_report = Instant::now();
            note!("{}", progress_line(block, standings));
        }
        if write_error.is_some() { Next::Stop } else { Next::Continue }
    };
    let hooks = SearchHooks { stopwatch: &cpu_time, describe: &text::describe_detection };
    let result = blind_search::search(corpus, number, seeds, jobs, &mut standings, hooks, on_row);
    block.standings = standings;
    if !is_quiet() {
        note!("{}", progress_line(block, &block.standings));
    }
    result?;
    Ok(write_error.map_or(Ok(()), Err)?)
}

fn progress_line(block: &Block, standings: &[BugProgress]) -> String {
    let open = standings.iter().filter(|standing| standing.is_open());
    let open: Vec<&str> = open.map(|standing| standing.bug.name).collect();
    let names = match open.len() {
        0..=6 => format!(": {}", open.join(", ")),
        _ => String::new(),
    };
    let Block { source, number, completed: done, run_count: total, .. } = block;
    let source = page::source_name(*source);
    format!("{source} {number}: {done} of {total} runs, {} bugs not caught yet{names}", open.len())
}

/// Returns the CPU time of this thread in nanoseconds, or the elapsed time on systems that do not
/// report it.
pub(super) fn cpu_time() -> u64 {
    static START: std::sync::OnceLock<Instant> = std::sync::OnceLock::new();
    let schedstat = std::fs::read_to_string("/proc/thread-self/schedstat").ok();
    let nanos = schedstat.and_then(|text| text.split_whitespace().next()?.parse().ok());
    nanos.unwrap_or_else(|| START.get_or_init(Instant::now).elapsed().as_nanos() as u64)
}
