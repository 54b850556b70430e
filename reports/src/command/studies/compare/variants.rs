//! Builds the variants to compare from the command-line arguments.

use std::collections::BTreeSet;

use stormglass_format::problem::{Diagnostic, SourceLocation};
use stormglass_format::scenario::{RecoveryMechanism, Scenario};
use stormglass_sim::settings::SettingsValue;
use stormglass_sim::units::Text;
use stormglass_studies::compare::{ScenarioComparison, Variant};
use stormglass_topologies::Registry;

use crate::command::studies::compare::args::CompareArgs;
use crate::files::{self, Files};

pub(super) struct Variants {
    /// Dimension in which the variants differ: `recovery`, `scenario`, `settings`, or a key.
    pub(super) dimension: String,
    pub(super) comparison: ScenarioComparison,
    /// Location of each variant's input files.
    pub(super) files: Vec<Files>,
    /// Variants that could not be compared, each with the reason.
    pub(super) skipped: Vec<String>,
}

/// Builds the variants from the arguments. All scenarios are validated before the first one runs.
pub(super) fn read(args: &CompareArgs, registry: &Registry) -> Result<Variants, Diagnostic> {
    let loaded = args.scenarios.iter().map(|name| files::load_job(name, &args.settings, registry));
    let mut scenarios = loaded.collect::<Result<Vec<_>, _>>()?;
    for (scenario, _) in &scenarios {
        scenario.topology(registry)?;
    }
    let option = match (&args.recovery[..], &args.against[..]) {
        ([], []) if scenarios.len() > 1 => return Ok(scenario_variants(args, scenarios)),
        ([], []) => {
            let message = format!("nothing to compare `{}` with", args.scenarios[0]);
            let help = "add --recovery all, --against KEY=VALUE, or another scenario";
            return Err(Diagnostic::new("", message).help(help));
        }
        ([], _) => "--against",
        _ => "--recovery",
    };
    if scenarios.len() > 1 {
        let message =
            format!("{option} compares variants of one scenario, not of {}", scenarios.len());
        return Err(Diagnostic::new("", message).help("name one scenario"));
    }
    let (scenario, files) = scenarios.remove(0);
    let mut skipped = Vec::new();
    let (dimension, variants) = match &args.recovery[..] {
        [] => setting_variants(args, &scenario, registry)?,
        names => ("recovery".into(), recovery_variants(names, &scenario, registry, &mut skipped)?),
    };
    let files = vec![files; variants.len()];
    let comparison = ScenarioComparison::new(scenario, variants);
    Ok(Variants { dimension, comparison, files, skipped })
}

/// Builds one variant per scenario, labelled by scenario name, or by file if two names are equal.
fn scenario_variants(args: &CompareArgs, loaded: Vec<(Scenario, Files)>) -> Variants {
    let names: BTreeSet<&String> = loaded.iter().map(|(scenario, _)| &scenario.name).collect();
    let has_unique_names = names.len() == loaded.len();
    let first = loaded[0].0.clone();
    let (mut variants, mut files) = (Vec::new(), Vec::new());
    for ((scenario, input_files), argument) in loaded.into_iter().zip(&args.scenarios) {
        let label = if has_unique_names { scenario.name.clone() } else { argument.clone() };
        variants.push(Variant::new(&label, scenario, &first));
        files.push(input_files);
    }
    let comparison = ScenarioComparison::new(first, variants);
    Variants { dimension: "scenario".to_string(), comparison, files, skipped: Vec::new() }
}

/// Builds two variants: the scenario without and with the `--against` settings.
fn setting_variants(
    args: &CompareArgs,
    scenario: &Scenario,
    registry: &Registry,
) -> Result<(String, Vec<Variant>), Diagnostic> {
    let against = args.against.iter().cloned();
    let settings = Vec::from_iter(args.settings.iter().cloned().chain(against));
    // The `--set` values have already been validated, so an error is due to `--against`.
    let set_count = args.settings.len();
    let blame_against = |problem: Diagnostic| match (problem.source.as_str(), &problem.location) {
        ("--set", Some(place)) if place.line > set_count => {
            let place = SourceLocation { line: place.line - set_count, ..(**place).clone() };
            Diagnostic { source: "--against".to_string(), ..problem }.at(place)
        }
        ("--set", None) => Diagnostic { source: "--against".to_string(), ..problem },
        _ => problem,
    };
    let (other, _) =
        files::load_job(&args.scenarios[0], &settings, registry).map_err(blame_against)?;
    other.topology(registry).map_err(blame_against)?;
    if other == *scenario {
        let message = format!(
            "{} changes nothing: both variants are the same",
            Vec::from_iter(args.against.iter().map(ToString::to_string)).join(", ")
        );
        return Err(Diagnostic::new("--against", message).help("write another value"));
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
    let variants =
        [scenario, &other].map(|variant| Variant::new(&label(variant), variant.clone(), scenario));
    let dimension = if let [key] = &Vec::from_iter(keys)[..] { key } else { "settings" };
    Ok((dimension.to_string(), variants.to_vec()))
}

/// Builds one variant per recovery mechanism. With `all`, skips the mechanisms that cannot run the
/// scenario.
fn recovery_variants(
    names: &[String],
    scenario: &Scenario,
    registry: &Registry,
    skipped: &mut Vec<String>,
) -> Result<Vec<Variant>, Diagnostic> {
    let mut variants = Vec::new();
    if names.iter().any(|name| name == "all") {
        for mechanism in RecoveryMechanism::ALL {
            match Variant::recovery(scenario, *mechanism, registry) {
                Ok(variant) => variants.push(variant),
                Err(problem) => skipped.push(format!("{mechanism}: {}", problem.message)),
            }
        }
    } else {
        for name in names {
            let mechanism = RecoveryMechanism::parse(name)
                .map_err(|error| Diagnostic::new("--recovery", error.message).help(error.help))?;
            if variants.iter().all(|variant: &Variant| variant.label != *name) {
                variants.push(Variant::recovery(scenario, mechanism, registry)?);
            }
        }
    }
    if variants.len() < 2 {
        let only = variants.first().map_or("no mechanism", |variant| &variant.label);
        let mut message = format!("there is only `{only}` to compare");
        skipped.iter().for_each(|why| message += &format!("; {why}"));
        let help = match skipped.is_empty() {
            true => "name two mechanisms, separated by a comma, or write --recovery all",
            false => "choose a scenario that several mechanisms can run",
        };
        return Err(Diagnostic::new("--recovery", message).help(help));
    }
    Ok(variants)
}
