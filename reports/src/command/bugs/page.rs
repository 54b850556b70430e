//! The results of `self-test` as text and as JSON.

use serde::Serialize;
use stormglass_studies::planted_bugs::blind_search::{BugCatch, BugProgress};
use stormglass_studies::planted_bugs::canaries::{self, Canary, SearchVerdict};
use stormglass_studies::planted_bugs::worlds::CorpusKind;
use stormglass_studies::planted_bugs::{Bug, BugSite};

use super::directed::{expected_invariants, introduction};
use super::general::Block;
use super::prove::{self, Proof};
use crate::page::{Style, Table, Terminal, labelled};
use crate::shell;
use crate::text::words::plural;

pub(super) struct SearchResults {
    pub(super) bugs: Vec<&'static Bug>,
    pub(super) blocks: Vec<Block>,
    /// `None` without `--prove`.
    pub(super) proofs: Option<Vec<Proof>>,
}

/// Results for one bug from one source of runs: random seeds or enumerated plans.
#[derive(Serialize)]
struct SourceResult {
    end: SearchVerdict,
    /// Number of starting points from which the bug was caught.
    caught: usize,
    /// Total number of starting points.
    of: usize,
    /// Number of runs until the bug was caught, per starting point; `None` if it was not caught.
    worlds: Vec<Option<u64>>,
    median: Option<u64>,
    worst: Option<u64>,
    /// Number of runs that reached the bug's code.
    reached: u64,
    /// Number of simulator events until the bug was caught or the search ended, per starting point.
    events: Vec<u64>,
    /// The invariant that broke most often.
    by: Option<String>,
    /// An unexpected invariant that broke, if one did.
    other: Option<String>,
    /// Command that reproduces the detection.
    command: Option<String>,
    sentence: Option<String>,
    /// Median CPU time of the blocks, in seconds. Not serialized, because it depends on the
    /// machine.
    #[serde(skip)]
    cpu: f64,
}

impl SearchResults {
    fn source_result(&self, source: CorpusKind, bug: &Bug) -> Option<SourceResult> {
        let blocks =
            self.blocks.iter().filter(|block| block.source == source && block.run_count > 0);
        let standings = Vec::from_iter(blocks.filter_map(|block| block.standing(bug).cloned()));
        let catches = standings.iter().map(|standing| standing.caught.as_ref());
        let runs_needed = Vec::from_iter(catches.clone().map(|catch| Some(catch?.seeds_tried)));
        let caught: Vec<&BugCatch> = catches.flatten().collect();
        let others: Vec<&BugCatch> =
            standings.iter().filter_map(|standing| standing.caught_by_other.as_ref()).collect();
        let ends = standings.iter().map(BugProgress::verdict);
        let shown = caught.first().or(others.first());
        // Sort `None` after all numbers.
        let mut sorted = runs_needed.clone();
        sorted.sort_by_key(|runs| runs.unwrap_or(u64::MAX));
        let mut cpu: Vec<u64> = standings.iter().map(|standing| standing.cpu).collect();
        cpu.sort_unstable();
        Some(SourceResult {
            end: ends.min_by_key(|end| *end as u8)?, // Verdicts are declared best first.
            caught: caught.len(),
            of: standings.len(),
            median: sorted[sorted.len() / 2],
            worst: *sorted.last()?,
            worlds: runs_needed,
            reached: standings.iter().map(|standing| standing.reached).sum(),
            events: standings.iter().map(|standing| standing.events).collect(),
            by: most_frequent(caught.iter().map(|catch| catch.invariant.as_str())),
            other: most_frequent(others.iter().map(|catch| catch.invariant.as_str())),
            command: shown.map(|catch| repro_command(bug, catch)),
            sentence: shown.map(|catch| catch.description.clone()),
            cpu: cpu[cpu.len() / 2] as f64 / 1e9,
        })
    }

    /// Whether a bug was caught or is harmless, and no proof of it failed.
    fn is_as_expected(&self, bug: &Bug) -> bool {
        let mut ends = [CorpusKind::Random, CorpusKind::Aimed]
            .into_iter()
            .filter_map(|source| Some(self.source_result(source, bug)?.end));
        let ends_as_expected = match bug.harmless {
            Some(_) => {
                ends.all(|end| matches!(end, SearchVerdict::Missed | SearchVerdict::NotReached))
            }
            None => ends.any(|end| end == SearchVerdict::Caught),
        };
        let mut proofs = self.proofs.iter().flatten().filter(|proof| proof.bug == bug.name);
        ends_as_expected && proofs.all(Proof::is_success)
    }

    /// Whether all bugs and canaries are as expected, and the unmodified engine broke no invariant.
    pub(super) fn is_success(&self) -> bool {
        self.bugs.iter().all(|bug| self.is_as_expected(bug))
            && self.blocks.iter().all(|block| block.broken.is_empty())
            && canaries::ALL.iter().all(|canary| self.canary_passed(canary))
    }

    /// Whether the canary had its expected result. A canary that was not run counts as failed.
    fn canary_passed(&self, canary: &Canary) -> bool {
        self.source_result(CorpusKind::Random, &canary.bug)
            .is_some_and(|cell| cell.end == canary.expected)
    }
}

fn most_frequent<'a>(names: impl Iterator<Item = &'a str> + Clone) -> Option<String> {
    let count = |name: &str| names.clone().filter(|other| *other == name).count();
    // Ties go to the first.
    names.clone().min_by_key(|name| std::cmp::Reverse(count(name))).map(str::to_string)
}

fn repro_command(bug: &Bug, catch: &BugCatch) -> String {
    let BugSite::Bug(planted) = bug.site else { return String::new() };
    let seed = catch.seed.to_string();
    let words = ["run", &catch.scenario, "--seed", &seed, "--bug", planted.name()];
    shell::command(&words.map(str::to_string))
}

pub(super) fn source_name(source: CorpusKind) -> &'static str {
    match source {
        CorpusKind::Random => "random",
        CorpusKind::Aimed => "aimed",
    }
}

/// JSON output of `self-test`. Contains nothing that depends on the machine.
#[derive(Serialize)]
pub(super) struct BugsJson {
    bugs: Vec<BugJson>,
    /// Runs in which the unmodified engine broke an invariant: number, scenario, invariant.
    clean_engine_broken: Vec<(u64, String, String)>,
    canaries: Vec<(&'static str, bool)>,
}

#[derive(Serialize)]
struct BugJson {
    bug: &'static str,
    due: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    harmless: Option<&'static str>,
    random: Option<SourceResult>,
    aimed: Option<SourceResult>,
}

pub(super) fn json_report(results: &SearchResults) -> BugsJson {
    let line = |bug: &&'static Bug| BugJson {
        bug: bug.name,
        due: expected_invariants(bug),
        harmless: bug.harmless,
        random: results.source_result(CorpusKind::Random, bug),
        aimed: results.source_result(CorpusKind::Aimed, bug),
    };
    let canary = |canary: &Canary| (canary.bug.name, results.canary_passed(canary));
    BugsJson {
        bugs: results.bugs.iter().map(line).collect(),
        clean_engine_broken: results.blocks.iter().flat_map(|b| b.broken.clone()).collect(),
        canaries: canaries::ALL.iter().map(canary).collect(),
    }
}

pub(super) fn page(results: &SearchResults, terminal: Terminal) -> String {
    let mut table = Table::default()
        .texts(&["planted bug", "caught by"])
        .numbers(&["median", "worst", "CPU s", "aimed", "CPU s"]);
    let runs = |runs: Option<u64>| runs.map_or("-".to_string(), |runs| runs.to_string());
    let cpu = |result: &SourceResult| format!("{:.1}", result.cpu);
    for bug in &results.bugs {
        let random = results.source_result(CorpusKind::Random, bug);
        let aimed = results.source_result(CorpusKind::Aimed, bug);
        let caught_by = caught_by_cell(bug, random.as_ref(), aimed.as_ref());
        let random = random.map(|result| [runs(result.median), runs(result.worst), cpu(&result)]);
        let aimed = aimed.map(|result| [runs(result.worst), cpu(&result)]);
        let numbers = random.unwrap_or_default().into_iter().chain(aimed.unwrap_or_default());
        let mut cells = vec![(bug.name.to_string(), Style::Plain), caught_by];
        cells.extend(numbers.map(|text| (text, Style::Plain)));
        table.styled_row(cells);
    }
    let mut out = summary(results, terminal) + "\n" + &table.render(0, terminal);
    let shown =
        results.bugs.iter().filter(|bug| terminal.is_verbose() || !results.is_as_expected(bug));
    out.extend(shown.map(|bug| detail(results, bug, terminal)));
    out
}

/// Returns the table cell that names the checker that caught the bug, in red if it is not the
/// expected one.
fn caught_by_cell(
    bug: &Bug,
    random: Option<&SourceResult>,
    aimed: Option<&SourceResult>,
) -> (String, Style) {
    let cells = [random, aimed].into_iter().flatten();
    let best = cells.min_by_key(|cell| cell.end as u8);
    match best.map(|cell| (cell.end, cell)) {
        Some((SearchVerdict::Caught, cell)) => (cell.by.clone().unwrap_or_default(), Style::Green),
        Some((SearchVerdict::Missed, _)) if bug.harmless.is_some() => {
            ("harmless".into(), Style::Yellow)
        }
        Some((SearchVerdict::CaughtByAnother, cell)) => {
            (format!("another: {}", cell.other.clone().unwrap_or_default()), Style::Red)
        }
        Some((SearchVerdict::Missed, _)) => ("missed".into(), Style::Red),
        Some((SearchVerdict::NotReached, _)) => ("not reached".into(), Style::Red),
        None => ("not searched".into(), Style::Yellow),
    }
}

/// Summarizes the numbers of caught bugs and the self-checks of the search.
fn summary(results: &SearchResults, terminal: Terminal) -> String {
    let harmful: Vec<&&Bug> = results.bugs.iter().filter(|bug| bug.harmless.is_none()).collect();
    let total = harmful.len();
    let harmless = results.bugs.len() - total;
    let random: Vec<SourceResult> =
        harmful.iter().filter_map(|bug| results.source_result(CorpusKind::Random, bug)).collect();
    let in_most = random.iter().filter(|result| result.median.is_some()).count();
    let in_all = random.iter().filter(|result| result.worst.is_some()).count();
    let mut medians: Vec<u64> = random.iter().map(|c| c.median.unwrap_or(u64::MAX)).collect();
    medians.sort_unstable();
    let blocks = results.blocks.iter().filter(|block| block.source == CorpusKind::Random);
    let seeds = blocks.clone().map(|block| block.run_count).max().unwrap_or_default();
    let percent = in_most * 100 / total.max(1);
    let mut out = format!(
        "random     {in_most} of {total} bugs ({percent}%) within {seeds} seeds from most of {} \
         starting points, {in_all} from all of them",
        blocks.count()
    );
    if let Some(median) = medians.get(medians.len() / 2).filter(|runs| **runs < u64::MAX) {
        out.push_str(&format!("; median {}", plural(*median, "seed")));
    }
    out.push('\n');
    let aimed = harmful.iter().filter_map(|bug| results.source_result(CorpusKind::Aimed, bug));
    let aimed = aimed.filter(|result| result.worst.is_some()).count();
    out.push_str(&format!("enumerated {aimed} of {total}\n"));
    if let Some(proofs) = &results.proofs {
        let small = proofs.iter().filter(|proof| proof.after <= prove::MAX_PROOF_FAULTS).count();
        let replay = proofs.iter().filter(|proof| proof.replays).count();
        out.push_str(&format!(
            "proved     of {} failures, {small} shrink to at most {} faults and {replay} replay to \
             the byte\n",
            proofs.len(),
            prove::MAX_PROOF_FAULTS
        ));
    }
    if harmless > 0 {
        out.push_str(&format!("harmless   {harmless} (no checker is expected to report them)\n"));
    }
    let broken: Vec<_> = results.blocks.iter().flat_map(|block| &block.broken).collect();
    let clean = match broken.first() {
        None => "all invariants hold without a planted bug".to_string(),
        Some((seed, scenario, invariant)) => {
            let text =
                format!("broken in {}: {invariant} in {scenario}, seed {seed}", broken.len());
            terminal.styled(Style::Red, &text)
        }
    };
    out.push_str(&format!("clean      {clean}\n"));
    let failed = canaries::ALL.iter().filter(|canary| !results.canary_passed(canary));
    let wrong: Vec<&str> = failed.map(|canary| canary.bug.name).collect();
    let canaries = match wrong.len() {
        0 => "all behave as expected".to_string(),
        _ => terminal.styled(Style::Red, &format!("unexpected: {}", wrong.join(", "))),
    };
    out.push_str(&format!("canaries   {canaries}\n"));
    out
}

/// Describes the violation that a bug causes, with the command that reproduces it.
fn detail(results: &SearchResults, bug: &Bug, terminal: Terminal) -> String {
    let mut out = introduction(bug, terminal);
    for run_source in [CorpusKind::Random, CorpusKind::Aimed] {
        let Some(result) = results.source_result(run_source, bug) else { continue };
        let label = source_name(run_source);
        let text = match (result.end, &result.sentence) {
            (SearchVerdict::Caught, Some(sentence)) => sentence.clone(),
            (SearchVerdict::CaughtByAnother, Some(sentence)) => {
                let other = result.other.clone().unwrap_or_default();
                format!("{other} instead of {}: {sentence}", expected_invariants(bug))
            }
            (SearchVerdict::NotReached, _) => "no run reached it".to_string(),
            _ => {
                let why = bug.harmless.map_or(String::new(), |why| format!(": {why}"));
                format!("reached in {}, not caught{why}", plural(result.reached, "run"))
            }
        };
        out.push_str(&labelled(label, &text, 2, 8, terminal));
        if let Some(command) = result.command.as_ref().filter(|command| !command.is_empty()) {
            out.push_str(&format!("          {command}\n"));
        }
    }
    let proof = results.proofs.iter().flatten().find(|proof| proof.bug == bug.name);
    if let Some(Proof { before, after, replays, command, .. }) = proof {
        let caveat = if *replays { "" } else { "; it does not replay" };
        out.push_str(&format!("  shrunk  from {before} to {after} faults{caveat}\n"));
        out.push_str(&format!("          {command}\n"));
    }
    out
}
