//! Derives the verdict of a campaign from its tallies, and renders the summary.
//!
//! A *tally* holds the counts of one job's runs. A failure is *new* unless the baseline has it.

use std::collections::BTreeMap;

use stormglass_runner::verdict::{Verdict, decide};
use stormglass_sim::units::Share;

use super::row::InconclusiveSummary;
use super::tally::{InconclusiveGroup, PinnedRun, PlantedBugCounts, Tally, WarningGroup};
use crate::report::obligation::{Policy, Untested};
use crate::report::{CiFinding, Page, PagePart, Urgency};
use crate::text::page::{Style, Table, Terminal};
use crate::text::words::{count, percent, plural};

/// Width of the label column below a scenario's name.
pub const LABEL_WIDTH: usize = 14;
/// With more scenarios than this, the summary lists only those that do not pass.
const MAX_LISTED_SCENARIOS: usize = 4;
/// Maximum number of reasons for inconclusive runs that the summary lists.
const MAX_REASONS: usize = 3;
/// Maximum number of warnings of one kind that the short summary lists.
const MAX_WARNINGS: usize = 3;

/// The results of all scenarios or protocols of a campaign.
#[derive(Clone, Debug, Default)]
pub struct CampaignSummary<'a> {
    /// One tally per job.
    pub tallies: Vec<&'a Tally>,
    /// Reason why the campaign stopped early, if it did.
    pub stop_reason: Option<String>,
    /// Maximum share of inconclusive runs with which the campaign still passes.
    pub max_inconclusive: Share,
    /// The user's exceptions for obligations.
    pub policy: Policy,
    /// Whether all warnings are listed, and not only the first of each kind.
    pub is_detailed: bool,
}

impl CampaignSummary<'_> {
    fn sum(&self, field: fn(&Tally) -> u64) -> u64 {
        self.tallies.iter().map(|tally| field(tally)).sum()
    }

    /// Returns the verdict, and the sentence that follows it on the first line of the report.
    fn verdict(&self) -> (Verdict, String) {
        let (runs, failed) = (self.sum(|tally| tally.runs), self.sum(Tally::newly_failed));
        let inconclusive = self.sum(|tally| tally.inconclusive);
        let scope = match &self.tallies[..] {
            [only] => format!("{} of {}", plural(runs, "run"), only.scenario),
            many => format!("{} of {} scenarios", plural(runs, "run"), many.len()),
        };
        let part_of_scope = |part: u64| match (part, runs) {
            (1, 1) => scope.clone(),
            _ => format!("{} of {scope}", count(part)),
        };
        let mut findings = Vec::new();
        for tally @ Tally { scenario, missing, .. } in &self.tallies {
            let new = tally.failures.iter().filter(|group| tally.is_new(group));
            let kind = if tally.known.is_empty() { "" } else { ", with a new failure" };
            findings
                .push((Verdict::of(new.map(|group| group.verdict)), part_of_scope(failed) + kind));
            for (path, run) in tally.pinned.iter().filter(|(_, run)| !tally.is_ongoing(run)) {
                findings.push((run.verdict, format!("the pinned case {path} does not pass")));
            }
            // A seed that does not end can be a bug, so no share of them is acceptable.
            let groups = tally.inconclusive_reasons.iter();
            for group in groups.filter(|group| group.reason.cause == InconclusiveSummary::TIMEOUT) {
                let text = format!("{} exceeded --seed-timeout", part_of_scope(group.seeds));
                findings.push((Verdict::Inconclusive, text));
            }
            for group in tally.inconclusive_reasons.iter().filter(|group| group.reason.gave_up) {
                let text = format!(
                    "the job gave up for good in {}; `--allow gives-up` accepts that",
                    part_of_scope(group.seeds)
                );
                findings.push((Verdict::Inconclusive, text));
            }
            if !missing.is_empty() {
                findings.push((
                    Verdict::Inconclusive,
                    format!("{scenario} has no results for seeds {missing}"),
                ));
            }
        }
        let share = if runs == 0 { "nothing ran".into() } else { part_of_scope(inconclusive) };
        findings.push((Verdict::of_inconclusive(inconclusive, runs, self.max_inconclusive), share));
        // Caveats qualify the sentence of a pass. Sum the runs of equal caveats over all jobs.
        let mut sums = BTreeMap::<&str, u64>::new();
        for (text, runs) in self.tallies.iter().flat_map(|tally| &tally.caveats) {
            *sums.entry(text).or_default() += runs;
        }
        let mut caveats = vec![(self.sum(|tally| tally.failed), "with a known failure")];
        caveats.extend(sums.into_iter().map(|(text, runs)| (runs, text)));
        caveats.push((inconclusive, "inconclusive, within --max-inconclusive"));
        let caveats = caveats.iter().filter(|(runs, _)| *runs > 0);
        let caveats: String =
            caveats.map(|(runs, text)| format!("; {} {text}", count(*runs))).collect();
        let faults = match self.sum(|tally| tally.disturbed) {
            0 => "without".to_string(),
            1 if runs == 1 => "with".to_string(),
            all if all == runs => "all with".to_string(),
            some => format!("{} of them with", percent(some, runs)),
        };
        decide(format!("{scope}, {faults} faults{caveats}"), findings)
    }

    /// Returns a report that consists of the verdict line.
    fn headline(&self) -> Page {
        let (verdict, mut text) = self.verdict();
        // Name the engines only if every job reports one.
        let mut engines = Vec::from_iter(self.tallies.iter().map(|tally| tally.coverage.engine()));
        engines.dedup();
        if let Some(engines) =
            engines.into_iter().collect::<Option<Vec<_>>>().filter(|names| !names.is_empty())
        {
            text += &format!("; on {}", engines.join(" and "));
        }
        Page::new(verdict, verdict.name(), text)
    }

    /// Returns the summary: the verdict, the table of scenarios, planted bugs, warnings, and the
    /// reasons why runs were inconclusive.
    pub fn page(&self) -> Page {
        let (tallies, mut page) = (&self.tallies, self.headline());
        self.untested().report_to(&mut page);
        if let Some(why) = &self.stop_reason {
            let (runs, wanted) = (self.sum(|tally| tally.runs), self.sum(|tally| tally.wanted));
            page.lead.verbatim(format!("{} of {}, {why}\n", count(runs), plural(wanted, "seed")));
        }
        page.lead
            .each("assumed", tallies.iter().find_map(|tally| tally.coverage.assumption(tally)));
        let mut shown = tallies.clone();
        if shown.len() > MAX_LISTED_SCENARIOS {
            shown.retain(|tally| tally.passed < tally.runs || tally.runs == 0);
        }
        if !shown.is_empty() {
            page.lead.gap();
            page.lead.table(scenario_table(&shown));
        }
        let mut planted: BTreeMap<&str, PlantedBugCounts> = BTreeMap::new();
        for (name, counts) in tallies.iter().flat_map(|tally| &tally.planted) {
            let total = planted.entry(name).or_default();
            total.reached += counts.reached;
            total.caught += counts.caught;
        }
        let runs = plural(self.sum(|tally| tally.runs), "run");
        for (name, PlantedBugCounts { reached, caught }) in planted {
            let seen = match (reached, caught) {
                (0, _) => format!("never reached in {runs}; `list --bugs` names a scenario"),
                (_, 0) => format!("its code ran in {reached} of {runs}, caught in none"),
                _ => format!("its code ran in {reached} of {runs}, caught in {caught}"),
            };
            page.lead.verbatim(format!("planted bug {name}: {seen}\n"));
        }
        self.add_warnings(&mut page);
        page.line(Urgency::Note, "excused", self.excuses());
        tallies.iter().for_each(|tally| add_history(tally, &mut page));
        let reasons = || {
            tallies.iter().flat_map(|tally| {
                tally.inconclusive_reasons.iter().map(move |group| (tally, group))
            })
        };
        let most = if self.is_detailed { usize::MAX } else { MAX_REASONS };
        for (tally, group) in reasons().take(most) {
            let InconclusiveGroup { seeds, first_seed, reason } = group;
            let runs = plural(*seeds, "run");
            let text =
                format!("{runs} of {}, first seed {first_seed}: {}", tally.scenario, reason.why);
            page.line(Urgency::Inconclusive, "inconclusive", text);
        }
        if let more @ 1.. = reasons().skip(most).count() {
            page.line(
                Urgency::Inconclusive,
                "inconclusive",
                format!("{}; see --coverage", plural(more as u64, "more reason")),
            );
        }
        page
    }

    /// Returns the obligations that no run exercised. A shard has none, because another may
    /// exercise them.
    pub(super) fn untested(&self) -> Untested {
        let mut all = Untested::default();
        for tally in self.tallies.iter().filter(|tally| !tally.is_shard) {
            // A requirement may be meant for another of the jobs.
            let mut policy = self.policy.clone();
            policy.require.retain(|entry| {
                tally.obligations.has(entry)
                    || !self.tallies.iter().any(|other| other.obligations.has(entry))
            });
            let Untested { gaps, acceptable, unknown, named } =
                tally.obligations.untested(Some(tally.runs), &policy);
            let job = &tally.scenario;
            all.gaps.extend(gaps.iter().map(|gap| format!("{job}: {gap}")));
            all.acceptable.extend(acceptable);
            match self.tallies.len() {
                1 => (all.named, all.unknown) = (named, unknown),
                _ if named.is_empty() => {}
                _ => all.named.push(format!("{job} ({})", named.join(", "))),
            }
        }
        all
    }

    /// Counts the runs in which each excuse has applied.
    fn excuses(&self) -> String {
        let mut sums = BTreeMap::<&str, u64>::new();
        for (excuse, runs) in self.tallies.iter().flat_map(|tally| &tally.excuses) {
            *sums.entry(excuse).or_default() += runs;
        }
        let entries = sums.iter().map(|(name, runs)| format!("{name} in {}", plural(*runs, "run")));
        Vec::from_iter(entries).join(", ")
    }

    /// Adds a line for each warning, with the first seed that raised it.
    fn add_warnings(&self, page: &mut Page) {
        let mut by_kind = BTreeMap::<_, Vec<_>>::new();
        for tally in &self.tallies {
            for warning in &tally.warnings {
                by_kind.entry(&warning.kind).or_default().push((&tally.scenario, warning));
            }
        }
        let most = if self.is_detailed { usize::MAX } else { MAX_WARNINGS };
        for warnings in by_kind.values() {
            for (job, WarningGroup { seeds, first_seed, sentence, .. }) in
                warnings.iter().take(most)
            {
                let runs = plural(*seeds, "run");
                let text = format!("{runs} of {job}, first seed {first_seed}: {sentence}");
                page.line(Urgency::Warning, "warning", text);
            }
            if let more @ 1.. = warnings.len().saturating_sub(most) {
                let text = format!("{more} more of this kind; see --coverage");
                page.line(Urgency::Warning, "warning", text);
            }
        }
    }

    /// Adds the `--coverage` section of each job to a report.
    pub fn add_coverage(&self, page: &mut Page, terminal: Terminal) {
        for tally in &self.tallies {
            let title = format!("{}, seeds {}", tally.scenario, tally.seeds);
            page.add(PagePart::of_text(title, tally.coverage.text(tally, terminal)));
        }
    }
}

/// Adds the pinned cases of a job, and its resolved failures.
fn add_history(tally: &Tally, page: &mut Page) {
    let (job, mut passed) = (&tally.scenario, 0);
    for (path, run @ PinnedRun { verdict, reason, .. }) in &tally.pinned {
        match verdict {
            Verdict::Passed => passed += 1,
            _ if tally.is_ongoing(run) => {
                page.line(
                    Urgency::Accepted,
                    "ongoing",
                    format!("{path}: {}", run.signatures.join(", ")),
                );
            }
            _ => page.add(pinned_part(path, *verdict, reason)),
        }
    }
    if !tally.pinned.is_empty() {
        let cases = plural(tally.pinned.len() as u64, "case");
        page.line(Urgency::Note, "pinned", format!("{passed} of {cases} of {job} passed"));
    }
    for id in &tally.resolved {
        let advice =
            if tally.known.contains_key(id) { "; --update-baseline removes it" } else { "" };
        let text = format!("{job}: {id}, in none of {}{advice}", plural(tally.runs, "run"));
        page.line(Urgency::Accepted, "resolved", text);
    }
}

/// Returns the section of a report about a pinned case that does not pass.
pub(crate) fn pinned_part(path: &str, verdict: Verdict, reason: &str) -> PagePart {
    let mut part = PagePart::titled(path);
    reason.lines().for_each(|line| part.paragraph(line));
    part.urgency = if verdict.is_failure() { Urgency::Failure } else { Urgency::Error };
    let (name, message) = (path.into(), reason.into());
    part.finding = Some(CiFinding { name, message, ..CiFinding::default() });
    part
}

pub(super) fn scenario_table(tallies: &[&Tally]) -> Table {
    let mut table = Table::default()
        .texts(&["scenario"])
        .numbers(&["runs", "passed", "failed", "inconclusive"])
        .numbers(&["with faults", "faults per run (median)"]);
    for tally in tallies {
        let style = |n: u64, style| if n > 0 { style } else { Style::Plain };
        let median = tally.effective_faults.median();
        table.styled_row([
            (tally.scenario.clone(), Style::Plain),
            (count(tally.runs), Style::Plain),
            (count(tally.passed), style(tally.passed, Style::Green)),
            (count(tally.failed), style(tally.failed, Style::Red)),
            (count(tally.inconclusive), style(tally.inconclusive, Style::Yellow)),
            (percent(tally.disturbed, tally.runs), Style::Plain),
            (median.map_or("-".to_string(), count), Style::Plain),
        ]);
    }
    table
}
