//! The results of many seeds of a protocol.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_runner::fault::FaultKind;
use stormglass_runner::outcome::{CheckCounts, ProtocolOutcome};

use crate::exit::ExitStatus;
use crate::protocol::report::{ProtocolReport, check_lines, facts, verdict_word};
use crate::text::page::Terminal;
use crate::text::words::{count, percent, plural};

/// The sum of the runs of a campaign.
#[derive(Clone, Debug, Default)]
pub struct SeedTally {
    pub runs: u64,
    pub broken: u64,
    /// By reason: the first run that failed, and the number of all.
    pub failures: BTreeMap<String, (ProtocolOutcome, u64)>,
    /// The first run without a verdict, and the number of all.
    pub unjudged: Option<(ProtocolOutcome, u64)>,
    pub counts: CheckCounts,
    /// Number of runs in which each kind of fault took effect.
    pub faults: BTreeMap<FaultKind, u64>,
    runs_with_faults: u64,
}

impl SeedTally {
    pub fn add(&mut self, outcome: ProtocolOutcome) {
        self.runs += 1;
        self.counts.exits += outcome.counts.exits;
        self.counts.operations += outcome.counts.operations;
        for (sum, own) in [
            (&mut self.counts.checks, &outcome.counts.checks),
            (&mut self.counts.sometimes, &outcome.counts.sometimes),
        ] {
            own.iter().for_each(|(name, count)| *sum.entry(name).or_default() += count);
        }
        let faults = outcome.case.plan().iter().zip(&outcome.effects);
        let kinds =
            BTreeSet::from_iter(faults.filter(|pair| pair.1.took_effect).map(|pair| pair.0.kind));
        self.runs_with_faults += u64::from(!kinds.is_empty());
        kinds.into_iter().for_each(|kind| *self.faults.entry(kind).or_default() += 1);
        if let Some(reason) = outcome.reason() {
            self.broken += 1;
            self.failures.entry(reason).or_insert((outcome, 0)).1 += 1;
        } else if !outcome.holds() {
            self.unjudged.get_or_insert((outcome, 0)).1 += 1;
        }
    }

    /// Returns the verdict and its text. A campaign also fails if no run has reached a `sometimes`,
    /// or has given a monitor or a history anything to check.
    pub fn verdict(&self, name: &str, terminal: Terminal) -> (ExitStatus, String) {
        let runs = format!("{} of {name}", plural(self.runs, "run"));
        let unused = |counts: &BTreeMap<&'static str, u64>| {
            counts.iter().find(|entry| *entry.1 == 0).map(|entry| *entry.0)
        };
        let (status, headline) =
            match (&self.unjudged, unused(&self.counts.sometimes), unused(&self.counts.checks)) {
                _ if self.broken > 0 => {
                    (ExitStatus::Broken, format!("{} of {runs}", count(self.broken)))
                }
                (Some((_, number)), ..) => {
                    (ExitStatus::CouldNotJudge, format!("{} of {runs}", count(*number)))
                }
                (_, Some(name), _) => {
                    (ExitStatus::Broken, format!("`{name}` is not reached in {runs}"))
                }
                (.., Some(name)) => (
                    ExitStatus::CouldNotJudge,
                    format!("`{name}` gets nothing of its type in {runs}"),
                ),
                _ => (
                    ExitStatus::Holds,
                    format!(
                        "{runs}, {} of them with faults",
                        percent(self.runs_with_faults, self.runs)
                    ),
                ),
            };
        let faults = Vec::from_iter(
            self.faults.iter().map(|(kind, runs)| format!("{kind} {}", count(*runs))),
        );
        let mut lines =
            vec![("operations", count(self.counts.operations)), ("runs with", faults.join(", "))];
        lines.extend(check_lines(&self.counts).into_iter().filter(|_| self.broken == 0));
        for (reason, (first, runs)) in &self.failures {
            lines.push((
                "broken",
                format!("{reason}: {}, first seed {}", plural(*runs, "run"), first.case.seed),
            ));
        }
        if let Some((outcome, _)) = &self.unjudged {
            let why = ProtocolReport { name, outcome, terminal }.verdict().1;
            lines.push(("not judged", format!("first seed {}: {why}", outcome.case.seed)));
        }
        let (word, style) = verdict_word(status);
        (
            status,
            format!("{}: {headline}\n{}", terminal.styled(style, word), facts(&lines, terminal)),
        )
    }
}
