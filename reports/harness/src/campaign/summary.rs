//! Derives the verdict of a campaign from its tallies, and renders the summary.
//!
//! A *tally* holds the counts of one job's runs. A *coverage gap* means that the runs did not
//! exercise enough for a pass to be meaningful.

use std::collections::BTreeMap;

use stormglass_runner::verdict::{Verdict, decide};
use stormglass_sim::units::Share;

use super::tally::{InconclusiveGroup, PlantedBugCounts, Tally, WarningCount};
use crate::report::{Page, PagePart, Urgency};
use crate::text::page::{Style, Table, Terminal};
use crate::text::words::{count, percent, plural};

/// Width of the label column below a scenario's name.
pub const LABEL_WIDTH: usize = 14;
/// With more scenarios than this, the summary lists only those that do not pass.
const MAX_LISTED_SCENARIOS: usize = 4;
/// Maximum number of reasons for inconclusive runs that the summary lists.
const MAX_REASONS: usize = 3;

/// The results of all scenarios or protocols of a campaign.
#[derive(Debug)]
pub struct CampaignSummary<'a> {
    /// One tally per job.
    pub tallies: Vec<&'a Tally>,
    /// Reason why the campaign stopped early, if it did.
    pub stop_reason: Option<String>,
    /// Maximum share of inconclusive runs with which the campaign still passes.
    pub max_inconclusive: Share,
}

impl CampaignSummary<'_> {
    fn sum(&self, field: fn(&Tally) -> u64) -> u64 {
        self.tallies.iter().map(|tally| field(tally)).sum()
    }

    /// Returns the verdict, and the sentence that follows it on the first line of the report.
    pub fn verdict(&self) -> (Verdict, String) {
        let (runs, failed) = (self.sum(|tally| tally.runs), self.sum(|tally| tally.failed));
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
        for Tally { scenario, missing, failures, .. } in &self.tallies {
            let verdict = Verdict::of(failures.iter().map(|group| group.verdict));
            findings.push((verdict, part_of_scope(failed)));
            if !missing.is_empty() {
                findings.push((
                    Verdict::Inconclusive,
                    format!("{scenario} has no results for seeds {missing}"),
                ));
            }
        }
        let share = if runs == 0 { "nothing ran".into() } else { part_of_scope(inconclusive) };
        findings.push((Verdict::of_inconclusive(inconclusive, runs, self.max_inconclusive), share));
        // A coverage gap counts only if no run is missing or inconclusive, since such a run might
        // have closed it.
        if findings.iter().all(|(verdict, _)| *verdict == Verdict::Passed) {
            let gaps = self.tallies.iter().filter_map(|tally| tally.gap());
            findings.extend(gaps.map(|(verdict, gap)| (verdict, format!("{gap} in {scope}"))));
        }
        // Caveats qualify the sentence of a pass. Sum the runs of equal caveats over all jobs.
        let mut caveats: Vec<(u64, &str)> = Vec::new();
        for (runs, text) in self.tallies.iter().flat_map(|tally| tally.coverage.caveats(tally)) {
            match caveats.iter_mut().find(|(_, known)| *known == text) {
                Some((sum, _)) => *sum += runs,
                None => caveats.push((runs, text)),
            }
        }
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
        if let Some(why) = &self.stop_reason {
            let (runs, wanted) = (self.sum(|tally| tally.runs), self.sum(|tally| tally.wanted));
            page.lead.verbatim(format!("{} of {}, {why}\n", count(runs), plural(wanted, "seed")));
        }
        page.lead.each("assumed", tallies.iter().find_map(|tally| tally.coverage.assumption()));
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
        let reasons = || {
            tallies.iter().flat_map(|tally| {
                tally.inconclusive_reasons.iter().map(move |group| (tally, group))
            })
        };
        for (tally, group) in reasons().take(MAX_REASONS) {
            let InconclusiveGroup { seeds, first_seed, reason } = group;
            let runs = plural(*seeds, "run");
            let text =
                format!("{runs} of {}, first seed {first_seed}: {}", tally.scenario, reason.why);
            page.line(Urgency::Inconclusive, "inconclusive", text);
        }
        if let more @ 1.. = reasons().skip(MAX_REASONS).count() {
            page.line(
                Urgency::Inconclusive,
                "inconclusive",
                format!("{}; see --coverage", plural(more as u64, "more reason")),
            );
        }
        page
    }

    /// Adds one line per kind of warning, with the first seed that raised it.
    fn add_warnings(&self, page: &mut Page) {
        let mut by_kind = BTreeMap::<_, Vec<_>>::new();
        for tally in &self.tallies {
            for (kind, warning) in &tally.warnings {
                by_kind.entry(kind).or_default().push((&tally.scenario, warning));
            }
        }
        for warnings in by_kind.values() {
            let runs = plural(warnings.iter().map(|(_, warning)| warning.seeds).sum(), "run");
            let (scenario, WarningCount { first_seed, sentence, .. }) = warnings[0];
            let scope = match warnings.len() {
                1 => format!("{scenario}, first seed {first_seed}"),
                many => format!("{many} scenarios, first seed {first_seed} of {scenario}"),
            };
            page.line(Urgency::Warning, "warning", format!("{runs} of {scope}: {sentence}"));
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
