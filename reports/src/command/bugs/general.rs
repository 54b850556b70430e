//! Searches for all bugs at once in the general catalog, which is not tailored to any of them.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use stormglass_scenarios::campaign::Next;
use stormglass_scenarios::failure::shrink::Budget;
use stormglass_scenarios::studies::planted_bugs::search::{Help, Standing, Times, WorldRow};
use stormglass_scenarios::studies::planted_bugs::worlds::{Source, Worlds};
use stormglass_scenarios::studies::planted_bugs::{canaries, search};

use super::folder::{Log, Manifest};
use super::page::{self, Found};
use super::{BugsArgs, chosen, prove};
use crate::cli::{CommandResult, Error, ExitStatus};
use crate::command::progress::quiet;
use crate::page::Terminal;
use crate::stderr::note;
use crate::text;

/// Interval of progress lines.
const EVERY: Duration = Duration::from_secs(10);

/// Consecutive runs, and the progress of each search.
pub(super) struct Block {
    pub(super) source: Source,
    pub(super) number: u64,
    /// The first run.
    pub(super) from: u64,
    /// Number of runs.
    pub(super) worlds: u64,
    pub(super) standings: Vec<Standing>,
    /// Runs in which the unmodified engine broke an invariant: number, scenario, invariant.
    pub(super) broken: Vec<(u64, String, String)>,
    /// Rows so far.
    done: u64,
}

impl Block {
    fn take(&mut self, row: &WorldRow) {
        self.done = self.done.max(row.number + 1 - self.from);
        if let Some(law) = &row.broke {
            self.broken.push((row.number, row.scenario.clone(), law.clone()));
        }
    }
}

/// Searches for planted bugs.
///
/// # Errors
/// If a bug does not exist, or the folder has another request or cannot be written.
pub(super) fn general(args: &BugsArgs) -> Result<CommandResult, Error> {
    let bugs = chosen(&args.bugs)?;
    let (random, aimed) = (Worlds::of(Source::Random)?, Worlds::of(Source::Aimed)?);
    let names = bugs.iter().map(|bug| bug.name.to_string()).collect();
    let scenarios = random.names().map(str::to_string).collect();
    let out = args.resume.as_deref();
    out.map_or(Ok(()), |path| Manifest::new(names, scenarios, args.random).begin(path))?;
    let (mut log, there) = Log::<WorldRow, Times>::open(out, "worlds")?;
    let standings = || bugs.iter().map(|bug| Standing::new(bug)).collect::<Vec<_>>();
    let mut blocks = Vec::new();
    for number in 0..args.blocks {
        let from = number * args.random;
        let mut standings = standings();
        if number == 0 {
            standings.extend(canaries::ALL.iter().map(|canary| Standing::new(&canary.bug)));
        }
        blocks.push(Block::new(Source::Random, number, from, args.random, standings));
    }
    blocks.push(Block::new(Source::Aimed, 0, 0, args.aimed, standings()));
    let mut rows: BTreeMap<(Source, u64), Vec<(WorldRow, Times)>> = BTreeMap::new();
    for (row, times) in there {
        rows.entry((row.source, row.block)).or_default().push((row, times));
    }
    for block in &mut blocks {
        for (row, times) in rows.remove(&(block.source, block.number)).unwrap_or_default() {
            if row.number < block.from + block.worlds {
                block.take(&row);
                block.standings.iter_mut().for_each(|standing| standing.note(&row, &times));
            }
        }
        let worlds = if block.source == Source::Aimed { &aimed } else { &random };
        fill(block, worlds, super::super::jobs(args.jobs), &mut log)?;
    }
    let mut found = Found { bugs, blocks, proofs: None };
    if args.prove {
        /// Maximum number of runs to shrink one case.
        const RUNS: u64 = 2_000;
        let budget = Budget { runs: RUNS, jobs: super::super::jobs(args.jobs) };
        found.proofs = Some(prove::prove(&found, [&random, &aimed], budget, out)?);
    }
    let _ = crate::cli::last_panic();
    let exit = if found.is_well() { ExitStatus::Holds } else { ExitStatus::Broken };
    let text = match args.json {
        true => super::super::json(&page::data(&found)),
        false => page::page(&found, Terminal::of_stdout()),
    };
    Ok(CommandResult::new(text, exit))
}

impl Block {
    fn new(source: Source, number: u64, from: u64, worlds: u64, standings: Vec<Standing>) -> Block {
        Block { source, number, from, worlds, standings, broken: Vec::new(), done: 0 }
    }
}

/// Runs what is missing of a block.
fn fill(
    block: &mut Block,
    worlds: &Worlds,
    jobs: usize,
    log: &mut Log<WorldRow, Times>,
) -> Result<(), Error> {
    let numbers = block.from + block.done..block.from + block.worlds;
    let mut standings = std::mem::take(&mut block.standings);
    let (mut told, mut wrong) = (Instant::now(), None);
    let found = search::search(
        worlds,
        block.number,
        numbers,
        jobs,
        &mut standings,
        Help { stopwatch: &cpu_time, wording: &text::noticed },
        |row, times, standings| {
            block.take(row);
            wrong = log.add(row, times).err();
            if told.elapsed() >= EVERY && !quiet() {
                told = Instant::now();
                note!("{}", progress(block, standings));
            }
            if wrong.is_some() { Next::Stop } else { Next::Continue }
        },
    );
    block.standings = standings;
    if !quiet() {
        note!("{}", progress(block, &block.standings));
    }
    found?;
    wrong.map_or(Ok(()), Err)
}

fn progress(block: &Block, standings: &[Standing]) -> String {
    let open = standings.iter().filter(|standing| standing.is_open());
    let open: Vec<&str> = open.map(|standing| standing.bug.name).collect();
    let few = match open.len() {
        0..=6 => format!(": {}", open.join(", ")),
        _ => String::new(),
    };
    let Block { source, number, done, worlds, .. } = block;
    let source = page::source(*source);
    format!("{source} {number}: {done} of {worlds} runs, {} bugs not caught yet{few}", open.len())
}

/// The CPU time of this thread in nanoseconds; the elapsed time where it is not available.
pub(super) fn cpu_time() -> u64 {
    static BEGAN: std::sync::OnceLock<Instant> = std::sync::OnceLock::new();
    let counted = std::fs::read_to_string("/proc/thread-self/schedstat").ok();
    let counted = counted.and_then(|text| text.split_whitespace().next()?.parse().ok());
    counted.unwrap_or_else(|| BEGAN.get_or_init(Instant::now).elapsed().as_nanos() as u64)
}
