//! Validates every combination of `draw` alternatives, and selects the combination of a seed.
//!
//! A `draw` lists alternatives, each a table of overrides, of which every seed picks one.

use stormglass_sim::draw::{Draw, RandomStream};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::settings::SettingsValue;
use stormglass_sim::units::{Between, Share};

use crate::host::JobLoader;
use crate::limits::MAX_COMBINATIONS;
use crate::problem::Diagnostic;
use crate::scenario::{Alternative, DrawSpec, Scenario};

/// Returns the alternatives without duplicates. A draw can repeat an alternative to give it more
/// weight.
fn distinct_alternatives(draw: &DrawSpec) -> Vec<&Alternative> {
    let mut distinct: Vec<&Alternative> = Vec::new();
    for alternative in &draw.one_of {
        if distinct.iter().all(|known| known.settings != alternative.settings) {
            distinct.push(alternative);
        }
    }
    distinct
}

impl Scenario {
    /// Returns the number from which the run of a seed draws its random values.
    pub fn offset_seed(&self, seed: u64) -> u64 {
        seed.wrapping_add(self.seed_offset)
    }

    /// Returns the scenario with the settings of a seed: one alternative per `draw`, and a fixed
    /// number of coordinators. It does not generate the job of a scenario with `generate`.
    #[must_use]
    pub fn with_drawn_settings(&self, seed: u64) -> Scenario {
        let seed = self.offset_seed(seed);
        let mut drawn = match self.draws_settings() {
            true => self.with_alternatives(seed),
            false => self.clone(),
        };
        let Between { min, max } = drawn.cluster.coordinators;
        let mut rng = RandomStream::new(seed, &[fingerprint(b"cluster.coordinators")]);
        let number = rng.between(min.into(), max.into()) as u16;
        drawn.cluster.coordinators = Between::just(number);
        drawn
    }

    /// Returns whether seeds differ in any setting other than the number of coordinators.
    pub fn draws_settings(&self) -> bool {
        self.generate.is_some() || !self.draws.is_empty() || self.random_knobs.0 > 0
    }

    /// Applies the alternatives and randomised knobs that `seed` draws, and lists them in `drew`.
    fn with_alternatives(&self, seed: u64) -> Scenario {
        let mut chosen: Vec<&Alternative> =
            self.draws.iter().map(|draw| draw.choose(seed)).collect();
        let mut names: Vec<&String> = self.draws.iter().map(|draw| &draw.name).collect();
        let mut drawn = self.combine(&chosen).expect("every combination was checked when read");
        let share = drawn.random_knobs;
        let knobs = if share.0 > 0 { DrawSpec::random_knobs() } else { Vec::new() };
        for draw in knobs.iter().filter(|draw| draw.is_enabled(seed, share)) {
            let mut paths = draw.one_of.iter().flat_map(Alternative::paths);
            if paths.any(|path| drawn.origin.has_key(path)) {
                continue;
            }
            chosen.push(draw.choose(seed));
            // A value that contradicts another setting is left out.
            match self.combine(&chosen) {
                Ok(combined) => {
                    drawn = combined;
                    names.push(&draw.name);
                }
                Err(_) => drop(chosen.pop()),
            }
        }
        let labels = chosen.iter().map(|alternative| alternative.label.clone());
        let drew = names.into_iter().cloned().zip(labels).collect();
        Scenario { drew, random_knobs: Share(0), ..drawn }
    }

    /// Returns the validated scenario with the `chosen` alternatives applied.
    fn combine(&self, chosen: &[&Alternative]) -> Result<Scenario, Diagnostic> {
        let mut scenario = Scenario::from_source(self.origin.with_drawn(chosen)?)?;
        scenario.draws.clear();
        scenario.check_values()?;
        Ok(scenario)
    }

    /// Checks that no field was changed after parsing. Drawn settings are applied to the scenario's
    /// text, so such a change would be lost.
    pub(super) fn check_unchanged(&self) -> Result<(), Diagnostic> {
        if !self.draws_settings() {
            return Ok(());
        }
        if self.origin.text_and_settings().is_none() {
            let message = "`draw` and `random-knobs` need a scenario that was read from a text";
            return Err(Diagnostic::new("", message).help("write the scenario in TOML"));
        }
        let written = Scenario::from_source(self.origin.clone())?;
        if written == *self {
            return Ok(());
        }
        let (written, changed) = (written.write(), self.write());
        let mut keys = changed.entries().iter().chain(written.entries()).map(|entry| &entry.key);
        // `draw` may differ: seeds read it from the field, not from the text.
        let differs = |key: &&String| *key != "draw" && written.get(key) != changed.get(key);
        let Some(key) = keys.find(differs) else { return Ok(()) };
        let message = format!(
            "`{key}` was changed in Rust, but each seed draws its settings into the scenario's text"
        );
        let help = "change it with `Scenario::set`, or change the result of `Scenario::drawn`";
        Err(Diagnostic::new(self.origin.source(), message).help(help))
    }

    /// Validates every combination of alternatives. The generator of jobs validates its own.
    pub(super) fn check_draws(&self, host: Option<&dyn JobLoader>) -> Result<(), Diagnostic> {
        if self.generate.is_some() || self.draws.is_empty() {
            return Ok(());
        }
        if let Some(at) = self.draws.iter().position(|draw| draw.one_of.is_empty()) {
            let problem =
                self.origin.error_at_value(&format!("draw.{}", at + 1), "`one-of` is empty");
            return Err(problem.help("add at least one table of keys"));
        }
        let draws = Vec::from_iter(self.draws.iter().map(distinct_alternatives));
        let combinations = draws.iter().try_fold(1usize, |count, one_of| {
            count.checked_mul(one_of.len()).filter(|count| *count <= MAX_COMBINATIONS)
        });
        let Some(combinations) = combinations else {
            let problem =
                self.origin.error_at_value("draw", "too many combinations of alternatives");
            let help = format!("at most {MAX_COMBINATIONS} are supported: remove some");
            return Err(problem.help(help));
        };
        // `number` is read as a mixed-radix number, with one digit for each draw.
        for mut number in 0..combinations {
            let mut chosen = Vec::new();
            for one_of in &draws {
                chosen.push(one_of[number % one_of.len()]);
                number /= one_of.len();
            }
            let validate = |drawn| host.map_or(Ok(()), |host| host.validate(&drawn));
            self.combine(&chosen).and_then(validate).map_err(|problem| {
                let labels: Vec<&str> =
                    chosen.iter().map(|alternative| alternative.label.as_str()).collect();
                let message = format!("drawing {}: {}", labels.join(", "), problem.message);
                match problem.location {
                    Some(_) => Diagnostic { message, ..problem },
                    None => Diagnostic {
                        help: problem.help,
                        ..self.origin.error_at_value("draw", message)
                    },
                }
            })?;
        }
        Ok(())
    }
}
