//! Tests that every size, rate, cost or time key either changes the run under each recovery
//! mechanism, or gets a diagnostic.
//!
//! The keys come from their declarations. `KEYS=flow.,disk.` tries only some of them.

use std::fs::read_to_string;
use std::sync::Arc;

use serde_json::Value as Json;
use stormglass::prelude::Hosts;
use stormglass_format::scenario::{RecoveryMechanism, Scenario};
use stormglass_format::schema::scenario_schema;
use stormglass_scenarios::catalog;
use stormglass_scenarios::run::Setup;
use stormglass_studies::sweep::Sweep;
use stormglass_studies::sweep::grid::{Grid, GridAxis};
use stormglass_tests::runs::setup;
use stormglass_topologies::Registry;

const JOB: &str = include_str!("../../../cases/keys/job.toml");

/// Keys that are not tried, each with the reason.
const EXEMPT: [(&str, &str); 8] = [
    ("fault", "a report says of each fault whether it took effect"),
    ("chaos", "it draws faults"),
    ("topics", "they have the keys of `input`"),
    ("submit", "it has the keys of `operation`"),
    ("phases.recovery", "it is the deadline of the verdict, which the job does not see"),
    ("topology.settings", "they belong to the code of a job"),
    ("topology.jar", "it needs Flink"),
    ("topology.storm", "it limits the real time of subprocesses"),
];

type Values = &'static [&'static str];

/// Returns very different values for a key that has a unit, or counts records, buffers or files.
fn values_of(path: &str, schema: &Json) -> Option<Values> {
    let is_count =
        path.starts_with("flow.") || path.starts_with("acking.") || path == "state.max-files";
    match schema["examples"][0].as_str() {
        Some("2s") => Some(&["1s", "30ms", "500ms", "5s", "1ms", "30s", "400ms..1s", "3s..4s"]),
        Some("64MiB") => Some(&["1MB", "4KiB", "100B"]),
        Some("1Gbit/s") => Some(&["10MB/s", "100kB/s"]),
        Some("200/s") => Some(&["50/s", "1/s"]),
        None if is_count && schema["type"] == "integer" => Some(&["1", "100"]),
        _ => None,
    }
}

fn collect_keys(path: &str, schema: &Json, keys: &mut Vec<(String, Values)>) {
    let path = path.trim_start_matches('.');
    if !schema.is_object() || EXEMPT.iter().any(|(exempt, _)| *exempt == path) {
        return;
    }
    keys.extend(values_of(path, schema).map(|values| (path.to_string(), values)));
    for (key, member) in schema["properties"].as_object().into_iter().flatten() {
        collect_keys(&format!("{path}.{key}"), member, keys);
    }
    collect_keys(&format!("{path}.1"), &schema["items"], keys);
    collect_keys(&format!("{path}.count"), &schema["additionalProperties"], keys);
    for variant in schema["allOf"].as_array().into_iter().flatten() {
        let is_hdfs = variant["if"]["properties"]["kind"]["const"] == "hdfs";
        collect_keys(if is_hdfs { "services.broker" } else { path }, &variant["then"], keys);
    }
}

/// Returns the settings of each mechanism.
fn mechanisms() -> Vec<String> {
    let mut all = vec!["recovery=acking guarantee=at-most-once".to_string()];
    for mechanism in RecoveryMechanism::ALL {
        let mut settings = format!("recovery={}", mechanism.name());
        if mechanism.uses_acking() {
            settings += " acking.message-timeout=3s";
        }
        if *mechanism == RecoveryMechanism::Replay {
            settings += " replay.window=500ms";
        }
        all.push(settings);
    }
    all
}

#[derive(Clone, Copy, PartialEq, Debug)]
enum Effect {
    Acts,
    Refused,
    Warned,
    IgnoredInSilence,
    ActsDespiteWarning,
}

fn try_key(key: &str, values: Values, mechanism: &str, trials: &str) -> Effect {
    let mut settings = Vec::from_iter(mechanism.split(' '));
    for line in trials.lines().filter(|line| !line.starts_with('#')) {
        let (starts, more) = line.split_once(": ").unwrap();
        if starts.split(' ').any(|start| key.starts_with(start)) {
            settings.extend(more.split("; "));
        }
    }
    let job = if settings.contains(&"CODE") { JOB.split_once("vertices.").unwrap().0 } else { JOB };
    let uses_digest = settings.contains(&"DIGEST");
    settings.retain(|setting| setting.contains('='));
    let mut runs = Vec::new();
    for value in values {
        let setting = format!("{key}={value}");
        let mut settings = settings.clone();
        settings.push(&setting);
        let Ok(scenario) = Scenario::parse_with(job, "job.toml", &settings) else { continue };
        let is_warned = scenario.unused_keys().iter().any(|unused| unused.contains(key));
        let Ok(setup) = Setup::new(&Arc::new(scenario), &Registry::default(), &catalog::file, 0)
        else {
            continue;
        };
        let outcome = setup.run();
        // A digest also changes if a number is merely passed along without effect.
        let digest = uses_digest.then_some(outcome.digest);
        runs.push((outcome.flow, outcome.resources, outcome.ended, digest));
        if runs.first() != runs.last() {
            return if is_warned { Effect::ActsDespiteWarning } else { Effect::Acts };
        }
        if is_warned && runs.len() > 1 {
            return Effect::Warned;
        }
    }
    if runs.len() > 1 { Effect::IgnoredInSilence } else { Effect::Refused }
}

#[test]
#[ignore = "slow: about 1,500 short runs"]
fn each_key_acts_or_its_user_is_told() {
    let mut keys = Vec::new();
    collect_keys("", &scenario_schema(&Registry::default().with_hosts()), &mut keys);
    assert!(keys.len() > 90, "the schema shows the units of only {} keys", keys.len());
    if let Ok(starts) = std::env::var("KEYS") {
        keys.retain(|(key, _)| starts.split(',').any(|start| key.starts_with(start)));
    }
    let trials = read_to_string("cases/keys/trials.txt").unwrap();
    let mut problems = Vec::new();
    for (key, values) in keys {
        let mut effects = Vec::new();
        for mechanism in mechanisms() {
            let mut effect = try_key(&key, values, &mechanism, &trials);
            if effect == Effect::Refused {
                // The mechanism may have refused another setting of the trial.
                effect = try_key(&key, values, &mechanism, "");
            }
            if matches!(effect, Effect::IgnoredInSilence | Effect::ActsDespiteWarning) {
                problems.push(format!("{key} with {mechanism}: {effect:?}"));
            }
            effects.push(effect);
        }
        println!("{key}: {effects:?}");
        if !effects.contains(&Effect::Acts) {
            problems.push(format!("{key} acts under no mechanism"));
        }
    }
    assert!(problems.is_empty(), "see `unused_keys.rs` and `trials.txt`: {problems:#?}");
}

#[test]
fn a_run_warns_of_a_key_without_effect() {
    for (mechanism, count) in [("recovery=changelog", 1), ("recovery=checkpoints", 0)] {
        let settings = [mechanism, "checkpoint.interval=1s", "topology.snapshot-cpu.count=5ms"];
        let scenario = Scenario::parse_with(JOB, "job.toml", &settings).unwrap();
        let warnings = setup(&Arc::new(scenario), 0).run().warnings;
        assert_eq!(warnings.len(), count, "{warnings:?}");
    }
}

#[test]
fn a_sweep_refuses_an_axis_that_acts_in_no_cell() {
    let job = Scenario::parse(JOB, "job.toml").unwrap();
    let sweep = |mechanisms: &str| {
        let axes = [mechanisms, "checkpoint.interval=1s,2s"];
        let axes = Vec::from(axes.map(|axis| GridAxis::parse(axis).unwrap()));
        Sweep::new(&job, Grid { axes }, 0..1)
    };
    assert!(sweep("recovery=changelog,checkpoints").is_ok());
    let refusal = sweep("recovery=changelog,acking").unwrap_err();
    assert!(refusal.message.starts_with("`checkpoint.interval` has no effect"), "{refusal}");
}
