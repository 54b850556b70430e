//! The verdict of a campaign, and its summary.

use std::collections::BTreeMap;

use stormglass_sim::units::Share;

use super::tally::{PlantedBugCounts, Tally, UnjudgedGroup, WarningCount};
use crate::exit::ExitStatus;
use crate::text::page::{Style, Table, Terminal, labelled};
use crate::text::words::{count, percent, plural};

/// Width of the label column below a scenario's name.
pub const LABEL_WIDTH: usize = 14;
/// With more scenarios than this, the summary lists only those that do not hold.
const MAX_LISTED_SCENARIOS: usize = 4;
/// Maximum number of reasons for missing verdicts in the summary.
const MAX_REASONS: usize = 3;

/// The results of all scenarios or protocols of a campaign.
#[derive(Debug)]
pub struct CampaignSummary<'a> {
    pub tallies: Vec<&'a Tally>,
    /// Reason why the campaign stopped early, if it did.
    pub stop_reason: Option<String>,
    /// Maximum share of runs without a verdict.
    pub max_unjudged: Share,
}

impl CampaignSummary<'_> {
    fn sum(&self, field: fn(&Tally) -> u64) -> u64 {
        self.tallies.iter().map(|tally| field(tally)).sum()
    }

    /// Returns the verdict, and the words that follow it.
    pub fn verdict(&self) -> (ExitStatus, String) {
        let (runs, broken) = (self.sum(|tally| tally.runs), self.sum(|tally| tally.broken));
        let unjudged = self.sum(|tally| tally.could_not_judge);
        let scope = match &self.tallies[..] {
            [one] => format!("{} of {}", plural(runs, "run"), one.scenario),
            many => format!("{} of {} scenarios", plural(runs, "run"), many.len()),
        };
        if broken > 0 {
            return (ExitStatus::Broken, format!("{} of {scope}", count(broken)));
        }
        let not_judged = |why| (ExitStatus::CouldNotJudge, why);
        if let Some(Tally { scenario, missing, .. }) =
            self.tallies.iter().find(|tally| !tally.missing.is_empty())
        {
            return not_judged(format!("{scenario} has no result of seeds {missing}"));
        }
        if runs == 0 {
            return not_judged("nothing ran".to_string());
        }
        let max_per_million = u64::from(self.max_unjudged.0);
        if unjudged * 1_000_000 > runs * max_per_million {
            return not_judged(format!("{} of {scope}", count(unjudged)));
        }
        if let Some((status, gap)) = self.tallies.iter().find_map(|tally| tally.gap()) {
            return (status, format!("{gap} in {scope}"));
        }
        let mut caveats: Vec<(u64, &str)> = Vec::new();
        for (runs, text) in self.tallies.iter().flat_map(|tally| tally.coverage.caveats(tally)) {
            match caveats.iter_mut().find(|(_, known)| *known == text) {
                Some((sum, _)) => *sum += runs,
                None => caveats.push((runs, text)),
            }
        }
        caveats.push((unjudged, "not judged, within --max-unjudged"));
        let caveats = caveats.iter().filter(|(runs, _)| *runs > 0);
        let caveats: String =
            caveats.map(|(runs, text)| format!("; {} {text}", count(*runs))).collect();
        let faults = percent(self.sum(|tally| tally.disturbed), runs);
        (ExitStatus::Holds, format!("{scope}, {faults} of them with faults{caveats}"))
    }

    /// Returns the word for the verdict with its style, and the text that follows it: one line,
    /// and a second if the campaign stopped early.
    pub(super) fn headline(&self) -> (&'static str, Style, String) {
        let (status, mut text) = self.verdict();
        let mut engines = Vec::from_iter(self.tallies.iter().map(|tally| tally.coverage.engine()));
        engines.dedup();
        if let Some(engines) =
            engines.into_iter().collect::<Option<Vec<_>>>().filter(|all| !all.is_empty())
        {
            text += &format!("; on {}", engines.join(" and "));
        }
        if let Some(why) = &self.stop_reason {
            let (runs, wanted) = (self.sum(|tally| tally.runs), self.sum(|tally| tally.wanted));
            text += &format!("\n{} of {}, {why}", count(runs), plural(wanted, "seed"));
        }
        let has_only_hazards = |tally: &&Tally| {
            tally.failures.iter().all(|group| tally.coverage.is_hazard(&group.signature))
        };
        let is_hazard = self.tallies.iter().any(|tally| !tally.failures.is_empty())
            && self.tallies.iter().all(has_only_hazards);
        (if is_hazard { "hazard" } else { status.label() }, status.style(), text)
    }

    /// Renders the verdict, the table of scenarios, planted bugs, warnings, and the reasons why
    /// runs were not judged.
    pub fn text(&self, terminal: Terminal) -> String {
        let tallies = &self.tallies;
        let (name, style, text) = self.headline();
        let mut out = format!("{}: {text}\n", terminal.styled(style, name));
        let assumed = tallies.iter().find_map(|tally| tally.coverage.assumption());
        out.extend(assumed.map(|text| terminal.line("assumed", text)));
        let mut shown = tallies.clone();
        if shown.len() > MAX_LISTED_SCENARIOS {
            shown.retain(|tally| tally.holds < tally.runs || tally.runs == 0);
        }
        if !shown.is_empty() {
            out.push('\n');
            out.push_str(&scenario_table(&shown).render(0, terminal));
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
                (_, 0) => format!("reached in {reached} of {runs}, caught in none"),
                _ => format!("reached in {reached} of {runs}, caught in {caught}"),
            };
            out.push_str(&format!("planted {name}: {seen}\n"));
        }
        out += &self.warnings(terminal);
        let reasons = || {
            tallies.iter().flat_map(|tally| tally.unjudged.iter().map(move |group| (tally, group)))
        };
        for (tally, group) in reasons().take(MAX_REASONS) {
            let UnjudgedGroup { seeds, first_seed, reason } = group;
            let runs = plural(*seeds, "run");
            let text =
                format!("{runs} of {}, first seed {first_seed}: {}", tally.scenario, reason.why);
            out.push_str(&labelled("not judged", &text, 0, LABEL_WIDTH, terminal));
        }
        if let more @ 1.. = reasons().skip(MAX_REASONS).count() {
            out.push_str(&format!("{more} more reasons: --coverage\n"));
        }
        out
    }

    /// Renders each kind of warning once, with its first run.
    fn warnings(&self, terminal: Terminal) -> String {
        let mut by_kind = BTreeMap::<_, Vec<_>>::new();
        for tally in &self.tallies {
            for (kind, warning) in &tally.warnings {
                by_kind.entry(kind).or_default().push((&tally.scenario, warning));
            }
        }
        let mut out = String::new();
        for warnings in by_kind.values() {
            let runs = plural(warnings.iter().map(|(_, warning)| warning.seeds).sum(), "run");
            let (scenario, WarningCount { first_seed, sentence, .. }) = warnings[0];
            let scope = match warnings.len() {
                1 => format!("{scenario}, first seed {first_seed}"),
                many => format!("{many} scenarios, first seed {first_seed} of {scenario}"),
            };
            let text = format!("{runs} of {scope}: {sentence}");
            out += &labelled("warning", &text, 0, LABEL_WIDTH, terminal);
        }
        out
    }

    pub fn coverage(&self, terminal: Terminal) -> String {
        let section = |tally: &&Tally| {
            let name = terminal.styled(Style::Bold, &tally.scenario);
            format!("\n{name}, seeds {}\n{}", tally.seeds, tally.coverage.text(tally, terminal))
        };
        self.tallies.iter().map(section).collect()
    }
}

pub(super) fn scenario_table(tallies: &[&Tally]) -> Table {
    let mut table = Table::default()
        .texts(&["scenario"])
        .numbers(&["runs", "holds", "broken", "not judged"])
        .numbers(&["with faults", "faults per run (median)"]);
    for tally in tallies {
        let style = |n: u64, style| if n > 0 { style } else { Style::Plain };
        let median = tally.effective_faults.median();
        table.styled_row([
            (tally.scenario.clone(), Style::Plain),
            (count(tally.runs), Style::Plain),
            (count(tally.holds), style(tally.holds, Style::Green)),
            (count(tally.broken), style(tally.broken, Style::Red)),
            (count(tally.could_not_judge), style(tally.could_not_judge, Style::Yellow)),
            (percent(tally.disturbed, tally.runs), Style::Plain),
            (median.map_or("-".to_string(), count), Style::Plain),
        ]);
    }
    table
}
