//! Builds the variants to compare from the command-line arguments.

use std::collections::BTreeSet;

use stormglass_format::problem::{Diagnostic, SourceLocation};
use stormglass_format::scenario::{RecoveryMechanism, Scenario};
use stormglass_sim::settings::SettingsValue;
use stormglass_sim::units::Text;
use stormglass_studies::sweep::Sweep;
use stormglass_studies::sweep::variant::Variant;
use stormglass_topologies::Registry;

use crate::command::studies::sweep::args::SweepArgs;
use crate::files::{self, Files};

const DEFAULT_SEEDS: u64 = 50;

pub(super) struct Variants {
    /// The axis is `recovery`, `scenario`, `settings`, or a key.
    pub(super) sweep: Sweep,
    /// Location of each variant's input files.
    pub(super) files: Vec<Files>,
    /// Variants that could not be compared, each with the reason.
    pub(super) skipped: Vec<String>,
}

/// Builds the variants from the arguments. All scenarios are validated before the first one runs.
pub(super) fn read(args: &SweepArgs, registry: &Registry) -> Result<Variants, Diagnostic> {
    let (mut scenarios, mut files, mut skipped) = (Vec::new(), Vec::new(), Vec::new());
    for name in &args.scenarios {
        let (scenario, its_files) = files::load_job(name, &args.settings, registry)?;
        scenario.topology(registry)?;
        scenarios.push(scenario);
        files.push(its_files);
    }
    let (axis, variants) = match (&scenarios[..], &args.recovery[..], &args.against[..]) {
        (_, [], []) => ("scenario".into(), scenario_variants(args, &scenarios)),
        ([only], [], _) => setting_variants(args, only, registry)?,
        ([only], names, _) => {
            ("recovery".into(), recovery_variants(names, only, registry, &mut skipped)?)
        }
        _ => {
            let option = if args.recovery.is_empty() { "--against" } else { "--recovery" };
            let message =
                format!("{option} compares variants of one scenario, not of {}", scenarios.len());
            return Err(Diagnostic::new("", message).help("name one scenario"));
        }
    };
    files.resize(variants.len(), files[0].clone());
    let seeds = args.seeds.clone().unwrap_or(0..DEFAULT_SEEDS);
    let sweep = Sweep::with_shared_faults(scenarios.remove(0), &axis, variants, seeds);
    Ok(Variants { sweep, files, skipped })
}

/// Builds one variant per scenario, labelled by scenario name, or by file if two names are equal.
fn scenario_variants(args: &SweepArgs, scenarios: &[Scenario]) -> Vec<Variant> {
    let names = BTreeSet::from_iter(scenarios.iter().map(|scenario| &scenario.name));
    let mut variants = Vec::new();
    for (scenario, argument) in scenarios.iter().zip(&args.scenarios) {
        let label = if names.len() == scenarios.len() { &scenario.name } else { argument };
        variants.push(Variant::new(label, scenario.clone(), &scenarios[0]));
    }
    variants
}

/// Builds two variants: the scenario without and with the `--against` settings.
fn setting_variants(
    args: &SweepArgs,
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
