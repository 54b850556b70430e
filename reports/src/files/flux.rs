//! Loads a Flux file, the YAML definition of a Storm topology, in place of a scenario.

use std::path::Path;

use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{
    ComponentRole, InputSource, Override, Scenario, default_faults, folder_of,
};
use stormglass_inputs::file::Loader;
use stormglass_inputs::records::measure;
use stormglass_multilang_jobs::flux::{FluxFiles, FluxTopology};

use crate::stderr::note;

/// The settings for which `--filter` and `--env-filter` stand.
pub(crate) const FILTER: &str = "flux.filter";
pub(crate) const ENV_FILTER: &str = "flux.env-filter";

/// Returns the scenario of a Flux file. `storm.yaml` and the folder `resources` are used
/// if they lie beside it.
pub(super) fn implied_scenario(
    file: &str,
    settings: &[Override],
    read: &dyn Fn(&str) -> Result<String, Diagnostic>,
    load: &Loader<'_>,
) -> Result<Scenario, Diagnostic> {
    let value =
        |key| settings.iter().rfind(|given| given.key() == key).map(Override::written_value);
    let variables = std::env::vars_os()
        .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    let environment = (value(ENV_FILTER) == Some("true")).then(|| variables.collect());
    let mut flux =
        FluxTopology::read(file, &FluxFiles { read, filter: value(FILTER), environment })?;
    let defaults = folder_of(file).join("storm.yaml").display().to_string();
    if Path::new(&defaults).exists() {
        flux.add_defaults(&read(&defaults)?, &defaults)?;
    }
    let mut keys = flux.scenario().concat(default_faults());
    if folder_of(file).join("resources").is_dir() {
        keys.set("topology.storm.folder", "resources");
    }
    // The user's settings follow those of the Flux file. Settings for the first spout's topic move
    // to `input`.
    let given = settings.iter().filter(|setting| ![FILTER, ENV_FILTER].contains(&setting.key()));
    let overrides = flux.settings().chain(given.cloned());
    let overrides =
        overrides.map(|setting| setting.moved(&["topics", flux.first_spout()], "input"));
    let mut overrides = Vec::from_iter(overrides);
    let mut scenario = Scenario::from_tree(keys.clone(), file, &overrides)?;
    // A dump can name more partitions than its spout has tasks.
    for (id, _) in flux.components.iter().filter(|(_, part)| part.kind == ComponentRole::KafkaSpout)
    {
        let topic = scenario.topic_of(id);
        if let Some(name) = topic.source.file().filter(|name| folder_of(file).join(name).is_file())
            && let Some(count) = measure(name, None, load).partitions
            && count > topic.partitions
        {
            let setting = Override::at(&["topics", id, "partitions"], u64::from(count));
            overrides.insert(0, setting.moved(&["topics", flux.first_spout()], "input"));
            scenario = Scenario::from_tree(keys.clone(), file, &overrides)?;
        }
    }
    scenario.origin.add_secrets(&flux.secrets);
    flux.notes.iter().for_each(|text| note!("note: {text}"));
    for (id, _) in
        flux.components.iter().filter(|(_, component)| component.kind == ComponentRole::KafkaSpout)
    {
        if let InputSource::Words { .. } = scenario.topic_of(id).source {
            note!("note: `{id}` reads generated words; `--input {id}=FILE` gives it your records");
        }
    }
    Ok(scenario)
}
