//! What is to be compared, from the arguments.

use std::collections::BTreeSet;

use stormglass_format::problem::{Place, Problem};
use stormglass_format::scenario::{RecoveryMechanism, Scenario};
use stormglass_format::units::Text;
use stormglass_scenarios::studies::compare::{ScenarioComparison, Variant};
use stormglass_sim::settings::SettingsValue;
use stormglass_topologies::Registry;

use super::CompareArgs;
use crate::files::{self, Files};

/// Variants that can run.
pub(super) struct Variants {
    /// In what they differ: `recovery`, `scenario`, `settings`, or a key.
    pub(super) by: String,
    pub(super) comparison: ScenarioComparison,
    /// Where the input files of each variant are.
    pub(super) files: Vec<Files>,
    /// What could not be compared, and why.
    pub(super) left_out: Vec<String>,
}

/// Reads the arguments. All scenarios are checked before the first one runs.
pub(super) fn read(args: &CompareArgs, registry: &Registry) -> Result<Variants, Problem> {
    let all = args.scenarios.iter().map(|name| files::scenario(name, &args.settings));
    let mut all = all.collect::<Result<Vec<_>, _>>()?;
    for (scenario, _) in &all {
        scenario.topology(registry)?;
    }
    let varied = match (&args.recovery[..], &args.against[..]) {
        ([], []) if all.len() > 1 => return Ok(scenarios(args, all)),
        ([], []) => {
            let message = format!("nothing to compare `{}` with", args.scenarios[0]);
            let help = "add --recovery all, --against KEY=VALUE, or another scenario";
            return Err(Problem::new("", message).help(help));
        }
        ([], _) => "--against",
        _ => "--recovery",
    };
    if all.len() > 1 {
        let message = format!("{varied} compares variants of one scenario, not of {}", all.len());
        return Err(Problem::new("", message).help("name one scenario"));
    }
    let (scenario, files) = all.remove(0);
    let (by, variants, left_out) = match args.recovery.is_empty() {
        true => {
            let (by, variants) = against(args, &scenario, registry)?;
            (by, variants, Vec::new())
        }
        false => {
            let (variants, left_out) = mechanisms(&args.recovery, &scenario, registry)?;
            ("recovery".to_string(), variants, left_out)
        }
    };
    let files = vec![files; variants.len()];
    Ok(Variants { by, comparison: ScenarioComparison::new(scenario, variants), files, left_out })
}

/// Several scenarios, by their names or, if two have the same one, by their files.
fn scenarios(args: &CompareArgs, all: Vec<(Scenario, Files)>) -> Variants {
    let names: BTreeSet<&String> = all.iter().map(|(scenario, _)| &scenario.name).collect();
    let named = names.len() == all.len();
    let first = all[0].0.clone();
    let (mut variants, mut files) = (Vec::new(), Vec::new());
    for ((scenario, of), argument) in all.into_iter().zip(&args.scenarios) {
        let label = if named { scenario.name.clone() } else { argument.clone() };
        variants.push(Variant::new(&label, scenario, &first));
        files.push(of);
    }
    let comparison = ScenarioComparison::new(first, variants);
    Variants { by: "scenario".to_string(), comparison, files, left_out: Vec::new() }
}

/// The scenario as it is, and with other settings.
fn against(
    args: &CompareArgs,
    scenario: &Scenario,
    registry: &Registry,
) -> Result<(String, Vec<Variant>), Problem> {
    let settings: Vec<String> = args.settings.iter().chain(&args.against).cloned().collect();
    // The other settings were read without a mistake.
    let given = args.settings.len();
    let found = |problem: Problem| match (problem.source.as_str(), &problem.place) {
        ("--set", Some(place)) if place.line > given => {
            let place = Place { line: place.line - given, ..place.clone() };
            Problem { source: "--against".to_string(), ..problem }.at(place)
        }
        ("--set", None) => Problem { source: "--against".to_string(), ..problem },
        _ => problem,
    };
    let (other, _) = files::scenario(&args.scenarios[0], &settings).map_err(found)?;
    other.topology(registry).map_err(found)?;
    if other == *scenario {
        let message =
            format!("{} changes nothing: both variants are the same", args.against.join(", "));
        return Err(Problem::new("--against", message).help("write another value"));
    }
    let keys = args.against.iter().filter_map(|setting| setting.split_once('='));
    let keys: BTreeSet<&str> = keys.map(|(key, _)| key.trim()).collect();
    let label = |scenario: &Scenario| {
        let tree = scenario.write();
        let value = |key: &&str| match tree.find(key) {
            Some(value) => value.as_text().map_or_else(|| value.to_string(), str::to_string),
            None => "(default)".to_string(),
        };
        let settings = keys.iter().map(|key| format!("{key}={}", value(key)));
        settings.collect::<Vec<_>>().join(" + ")
    };
    let variants = [scenario, &other].map(|one| Variant::new(&label(one), one.clone(), scenario));
    let by = if let [key] = &Vec::from_iter(keys)[..] { key } else { "settings" };
    Ok((by.to_string(), variants.to_vec()))
}

/// The scenario with several recovery mechanisms. Of all, those are left out that cannot run it.
fn mechanisms(
    names: &[String],
    scenario: &Scenario,
    registry: &Registry,
) -> Result<(Vec<Variant>, Vec<String>), Problem> {
    let (mut variants, mut left_out) = (Vec::new(), Vec::new());
    if names.iter().any(|name| name == "all") {
        for mechanism in RecoveryMechanism::ALL {
            match Variant::recovery(scenario, *mechanism, registry) {
                Ok(variant) => variants.push(variant),
                Err(problem) => left_out.push(format!("{mechanism}: {}", problem.message)),
            }
        }
    } else {
        for name in names {
            let mechanism = RecoveryMechanism::parse(name)
                .map_err(|error| Problem::new("--recovery", error.message).help(error.help))?;
            if variants.iter().all(|variant: &Variant| variant.label != *name) {
                variants.push(Variant::recovery(scenario, mechanism, registry)?);
            }
        }
    }
    if variants.len() < 2 {
        let found = variants.first().map_or("no mechanism", |variant| &variant.label);
        let mut message = format!("there is only `{found}` to compare");
        left_out.iter().for_each(|why| message += &format!("; {why}"));
        let help = match left_out.is_empty() {
            true => "name two mechanisms, separated by a comma, or write --recovery all",
            false => "choose a scenario that several mechanisms can run",
        };
        return Err(Problem::new("--recovery", message).help(help));
    }
    Ok((variants, left_out))
}
