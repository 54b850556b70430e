//! Obligations: what the runs of a job must exercise before their pass means something.
//!
//! Each kind of job lists the obligations of a run, and a campaign sums them over its seeds and
//! shards. One that the user declared and no run exercised makes the result inconclusive. One that
//! the guarantee rests on is only named, unless the user requires it.

use std::collections::BTreeMap;

use stormglass_runner::verdict::Verdict;
use stormglass_sim::settings::suggest;

use crate::report::{Page, Urgency};
use crate::text::words::{plural, unless_empty};

#[cfg(test)]
mod tests;

/// An obligation that only some seeds declare can be missed by chance, so it counts only once this
/// many runs have declared it.
const ENOUGH_RUNS: u64 = 100;

/// The origin of an obligation, which decides what follows if no run exercises it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "cli", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "cli", serde(rename_all = "kebab-case"))]
pub enum Level {
    /// The user declared it, such as a fault or a threshold. The result is inconclusive.
    Declared,
    /// As `Declared`, but the seed drew a time or target that missed, so a single run only names
    /// it.
    Drawn,
    /// As `Declared`, but only some seeds can exercise it, as a `sometimes`. Only a campaign owes
    /// it.
    Sometimes,
    /// A fault with a `chance`. Only a campaign of several runs owes it.
    Chance,
    /// The guarantee rests on it, as on a sink or the check for losses. The report names it.
    Guarantee,
    /// Any other invariant. Only the full list shows it.
    Supporting,
}

/// One thing that runs should exercise, with the number of runs that did.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "cli", derive(serde::Serialize, serde::Deserialize))]
pub struct Obligation {
    /// The consequence if no run exercises it.
    pub level: Level,
    /// A few words that say what it is; may be empty.
    pub subject: String,
    /// Number of runs to which it applied.
    pub runs: u64,
    /// Number of runs that exercised it.
    pub exercised: u64,
    /// Number of runs that violated it, also as the symptom of another failure.
    #[cfg_attr(feature = "cli", serde(default, skip_serializing_if = "is_zero"))]
    pub violated: u64,
    /// The reason why a run did not exercise it; empty if all did.
    pub why: String,
}

#[cfg(feature = "cli")]
const fn is_zero(runs: &u64) -> bool {
    *runs == 0
}

/// The obligations of one or more runs by name, such as `fault:2` or `no-loss`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "cli", derive(serde::Serialize, serde::Deserialize))]
pub struct Obligations(pub BTreeMap<String, Obligation>);

/// The user's exceptions to the levels of obligations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "cli", derive(clap::Args, serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "cli", command(about = None, long_about = None))]
pub struct Policy {
    /// Accept that no run exercised an obligation, e.g. fault:2 or rows; may be repeated
    ///
    /// Each declared fault, expected result, threshold and `sometimes` is an obligation. If no run
    /// exercises one, the result is inconclusive.
    #[cfg_attr(feature = "cli", arg(long, value_name = "NAME", value_delimiter = ','))]
    #[cfg_attr(feature = "cli", arg(help_heading = crate::help::heading::VERDICT))]
    #[cfg_attr(feature = "cli", arg(hide_short_help = true))]
    pub allow_untested: Vec<String>,
    /// Be inconclusive unless a run exercises an invariant or sink:NAME; may be repeated
    ///
    /// `sink` stands for all sinks, and `guarantee` for all that the guarantee rests on.
    #[cfg_attr(feature = "cli", arg(long, value_name = "NAME", value_delimiter = ','))]
    #[cfg_attr(feature = "cli", arg(help_heading = crate::help::heading::VERDICT))]
    #[cfg_attr(feature = "cli", arg(hide_short_help = true))]
    pub require: Vec<String>,
}

/// The obligations that no run exercised, as a report states them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Untested {
    /// One sentence for each that makes the result inconclusive.
    pub gaps: Vec<String>,
    /// The names of the gaps that the user can accept.
    pub acceptable: Vec<String>,
    /// The entries of `--allow-untested` that select nothing.
    pub unknown: Vec<String>,
    /// The names of those that leave the verdict as it is.
    pub named: Vec<String>,
}

#[cfg(feature = "cli")]
impl Policy {
    /// Returns the policy of a command line; the default if its command has none.
    pub fn of(options: &crate::command::options::Options) -> Policy {
        Policy {
            allow_untested: options.values("allow_untested"),
            require: options.values("require"),
        }
    }
}

impl Obligation {
    /// Whether an entry of a [`Policy`] selects this obligation, which is called `name`.
    fn is_selected(&self, name: &str, entry: &str) -> bool {
        entry == name
            || name.split(':').next() == Some(entry)
            || entry == "guarantee" && self.level == Level::Guarantee
    }
}

/// Returns the name of the obligation to check an invariant at a component.
pub fn name_of_check(invariant: &str, component: &str) -> String {
    match invariant {
        "expected-rows" => format!("expect:{component}"),
        "threshold" | "always" => format!("{invariant}:{component}"),
        _ => invariant.into(),
    }
}

impl Obligations {
    /// Adds an obligation of a single run. `result` has the reason if the run did not exercise it.
    pub fn add(&mut self, name: &str, level: Level, subject: &str, result: Result<(), &str>) {
        let (exercised, why) = (result.is_ok().into(), result.err().unwrap_or_default().into());
        let new =
            Obligation { level, subject: subject.into(), runs: 1, exercised, violated: 0, why };
        if self.0.get(name).is_none_or(|known| known.exercised == 0) {
            self.0.insert(name.into(), new);
        }
    }

    /// Records that a single run has violated an obligation, if it has one of this name.
    pub fn mark_violated(&mut self, name: &str) {
        if let Some(obligation) = self.0.get_mut(name) {
            obligation.violated = 1;
        }
    }

    /// Adds the counts of other runs. The result does not depend on the order of the calls.
    pub fn merge(&mut self, other: Obligations) {
        for (name, new) in other.0 {
            let Some(known) = self.0.get_mut(&name) else {
                self.0.insert(name, new);
                continue;
            };
            known.runs += new.runs;
            known.exercised += new.exercised;
            known.violated += new.violated;
            known.level = known.level.min(new.level);
            for (text, other) in [(&mut known.why, new.why), (&mut known.subject, new.subject)] {
                if text.is_empty() || !other.is_empty() && other < *text {
                    *text = other;
                }
            }
        }
    }

    /// Returns the obligations that an entry of a [`Policy`] selects.
    pub fn selected<'a>(&'a self, entry: &'a str) -> impl Iterator<Item = &'a Obligation> {
        let all = self.0.iter().filter(|(name, obligation)| obligation.is_selected(name, entry));
        all.map(|(_, obligation)| obligation)
    }

    /// Whether an entry of a [`Policy`] selects any obligation.
    pub fn has(&self, entry: &str) -> bool {
        self.selected(entry).next().is_some()
    }

    /// Whether a run has exercised any obligation that an entry of a [`Policy`] selects.
    pub fn is_exercised(&self, entry: &str) -> bool {
        self.selected(entry).any(|obligation| obligation.exercised > 0)
    }

    /// Whether a run could have shown a failure, such as `no-loss at publish`. `has_faults` says
    /// whether any fault took effect.
    pub fn has_checked(&self, signature: &str, has_faults: bool) -> bool {
        let (invariant, place) = signature.split_once(" at ").unwrap_or((signature, ""));
        let component = place.split(" (").next().unwrap_or_default();
        let name = name_of_check(invariant, component);
        if name != invariant {
            return self.is_exercised(&name);
        }
        // The other invariants are about what faults do to a job.
        let can_show = has_faults || ["hazard", "no-panic"].contains(&invariant);
        // Some kinds of job list an invariant only when it is violated.
        can_show && (self.is_exercised(invariant) || !self.has(invariant))
    }

    /// Returns the obligations that were not exercised: by any of a number of `runs`, or for `None`
    /// by a single run that is no campaign.
    pub fn untested(&self, runs: Option<u64>, policy: &Policy) -> Untested {
        let mut untested = Untested::default();
        for (name, obligation) in self.0.iter().filter(|(_, entry)| entry.exercised == 0) {
            let is_in =
                |list: &[String]| list.iter().any(|entry| obligation.is_selected(name, entry));
            let is_due = match obligation.level {
                _ if is_in(&policy.require) => true,
                Level::Supporting => continue,
                Level::Sometimes if runs.is_none() => continue,
                Level::Chance if runs <= Some(1) => continue,
                Level::Drawn if runs <= Some(1) => false,
                Level::Guarantee => false,
                _ => obligation.runs >= runs.unwrap_or(1).min(ENOUGH_RUNS),
            };
            if !is_due || is_in(&policy.allow_untested) {
                untested.named.push(name.clone());
                continue;
            }
            let Obligation { subject, why, .. } = obligation;
            let subject = unless_empty(" (", subject, ")");
            let scope = match runs {
                None | Some(1) => "not tested".into(),
                Some(runs) => format!("tested in none of {}", plural(runs, "run")),
            };
            untested.gaps.push(format!("`{name}`{subject} was {scope}: {why}"));
            if !is_in(&policy.require) {
                untested.acceptable.push(name.clone());
            }
        }
        for entry in &policy.require {
            if !self.has(entry) {
                let help = suggest(entry, self.0.keys().map(String::as_str), "obligations");
                untested.gaps.push(format!("`--require {entry}` applies to no run; {help}"));
            }
        }
        untested.unknown = policy.allow_untested.clone();
        untested.unknown.retain(|entry| !self.has(entry));
        untested
    }
}

impl Untested {
    /// Adds the obligations to a report that passes so far. The first gap becomes its first line.
    pub fn report_to(&self, page: &mut Page) {
        if page.verdict != Verdict::Passed {
            return;
        }
        if let [first, others @ ..] = &self.gaps[..] {
            let mut headline = Page::new(Verdict::Inconclusive, "inconclusive", first);
            headline.lead.each("also", others);
            if !self.acceptable.is_empty() {
                let names = crate::shell::quote(&self.acceptable.join(",")).to_string();
                let remedy = format!("if that is intended, add `--allow-untested {names}`");
                headline.lead.line("remedy", remedy);
            }
            headline.lead.line("checked", &page.sentence);
            headline.lead.blocks.append(&mut page.lead.blocks);
            *page = Page { parts: std::mem::take(&mut page.parts), ..headline };
        }
        page.line(Urgency::Note, "untested", self.named.join(", "));
        let unknown = self.unknown.join(",");
        let text =
            unless_empty("`--allow-untested ", &unknown, "` names no obligation of this job");
        page.line(Urgency::Note, "unused", text);
    }
}
