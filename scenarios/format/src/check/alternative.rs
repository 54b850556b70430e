//! Checks every combination of alternatives, and draws the one of a seed.

use stormglass_sim::draw::{Draw, RandomStream};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::settings::{SettingsValue, TreeNode};

use crate::problem::Problem;
use crate::scenario::{Alternative, DrawSpec, Scenario};
use crate::units::{Between, Share};

/// Maximum number of combinations of one scenario: each is checked when it is read.
const MOST_COMBINATIONS: usize = 512;

impl Scenario {
    /// The scenario of a seed: with one of the alternatives of each choice, and with a certain
    /// number of coordinators. Runs, plans and summaries use this one.
    #[must_use]
    pub fn drawn(&self, seed: u64) -> Scenario {
        let mut drawn = match self.draws_settings() {
            true => self.with_alternatives(seed),
            false => self.clone(),
        };
        let Between { min, max } = drawn.cluster.coordinators;
        let mut draw = RandomStream::new(seed, &[fingerprint(b"cluster.coordinators")]);
        let number = draw.between(min.into(), max.into()) as u16;
        drawn.cluster.coordinators = Between::just(number);
        drawn
    }

    /// Whether seeds differ in other settings than the number of coordinators.
    pub fn draws_settings(&self) -> bool {
        !self.draws.is_empty() || self.unusual_settings.0 > 0
    }

    /// The scenario with the alternatives and unusual settings that a seed draws, which are listed
    /// in `drew`.
    fn with_alternatives(&self, seed: u64) -> Scenario {
        let mut chosen: Vec<&Alternative> =
            self.draws.iter().map(|draw| draw.of_seed(seed)).collect();
        let mut names: Vec<&String> = self.draws.iter().map(|draw| &draw.name).collect();
        let mut drawn = self.combined(&chosen).expect("every combination was checked when read");
        let share = drawn.unusual_settings;
        let unusual = if share.0 > 0 { DrawSpec::unusual() } else { Vec::new() };
        for draw in unusual.iter().filter(|draw| draw.is_in(seed, share)) {
            let mut paths = draw.one_of.iter().flat_map(Alternative::paths);
            if paths.any(|path| drawn.origin.states(path)) {
                continue;
            }
            chosen.push(draw.of_seed(seed));
            // A value that contradicts another setting is left out.
            match self.combined(&chosen) {
                Ok(with) => {
                    drawn = with;
                    names.push(&draw.name);
                }
                Err(_) => drop(chosen.pop()),
            }
        }
        let labels = chosen.iter().map(|one| one.label.clone());
        let drew = names.into_iter().cloned().zip(labels).collect();
        Scenario { drew, unusual_settings: Share(0), ..drawn }
    }

    fn combined(&self, chosen: &[&Alternative]) -> Result<Scenario, Problem> {
        let over: Vec<&TreeNode> = chosen.iter().map(|alternative| &alternative.over).collect();
        let settings = chosen.iter().flat_map(|alternative| alternative.settings.iter().cloned());
        let mut scenario = Scenario::of(self.origin.with_drawn(&over, settings.collect())?)?;
        scenario.draws.clear();
        scenario.check_values()?;
        Ok(scenario)
    }

    /// Seeds draw settings into the scenario's text: checks that the text still says all of it.
    pub(super) fn check_unchanged(&self) -> Result<(), Problem> {
        if !self.draws_settings() {
            return Ok(());
        }
        if self.origin.written().is_none() {
            let message = "`draw` and `unusual-settings` need a scenario that was read from a text";
            return Err(Problem::new("", message).help("write the scenario in TOML"));
        }
        let written = Scenario::of(self.origin.clone())?;
        if written == *self {
            return Ok(());
        }
        let (written, changed) = (written.write(), self.write());
        let mut keys = changed.entries().iter().chain(written.entries()).map(|entry| &entry.key);
        // Seeds take their choices from the field.
        let differs = |key: &&String| *key != "draw" && written.get(key) != changed.get(key);
        let Some(key) = keys.find(differs) else { return Ok(()) };
        let message = format!(
            "`{key}` was changed in Rust, but each seed draws its settings into the scenario's text"
        );
        let help = "change it with `Scenario::set`, or change the result of `Scenario::drawn`";
        Err(Problem::new(self.origin.source(), message).help(help))
    }

    /// Checks every combination of alternatives.
    pub(super) fn check_draws(&self) -> Result<(), Problem> {
        if let Some(at) = self.draws.iter().position(|draw| draw.one_of.is_empty()) {
            let problem = self.origin.problem(&format!("draw.{}", at + 1), "`one-of` is empty");
            return Err(problem.help("add at least one table of keys"));
        }
        let combinations = self.draws.iter().try_fold(1usize, |all, draw| {
            all.checked_mul(draw.one_of.len()).filter(|all| *all <= MOST_COMBINATIONS)
        });
        let Some(combinations) = combinations else {
            let problem = self.origin.problem("draw", "too many combinations of alternatives");
            let help = format!("at most {MOST_COMBINATIONS} are supported: remove some");
            return Err(problem.help(help));
        };
        for mut number in 0..combinations {
            let mut chosen = Vec::new();
            for draw in &self.draws {
                chosen.push(&draw.one_of[number % draw.one_of.len()]);
                number /= draw.one_of.len();
            }
            self.combined(&chosen).map_err(|problem| {
                let labels: Vec<&str> = chosen.iter().map(|one| one.label.as_str()).collect();
                let message = format!("drawing {}: {}", labels.join(", "), problem.message);
                match problem.place {
                    Some(_) => Problem { message, ..problem },
                    None => Problem { help: problem.help, ..self.origin.problem("draw", message) },
                }
            })?;
        }
        Ok(())
    }
}
