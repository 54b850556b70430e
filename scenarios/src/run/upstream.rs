//! Input read from a topic that another scenario publishes. Readers cannot affect a topic's
//! writers, so the upstream scenario is first run to completion.

use std::borrow::Cow;
use std::panic::{AssertUnwindSafe, catch_unwind};

use stormglass_engine::api::component::Spout;
use stormglass_engine::api::topology::{Component, ComponentKind, Topology};
use stormglass_engine::connectors::kafka::model::error::TopicError;
use stormglass_engine::model::log::InputLog;
use stormglass_format::input::Loader;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{InputSource, Scenario};
use stormglass_format::{generate, input};
use stormglass_sim::draw::{RandomStream, Rng};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::settings::suggest;
use stormglass_sim::time::Instant;
use stormglass_topologies::Registry;

use super::Run;
use super::setup::Setup;
use crate::catalog;
use crate::checkers::finding::UserText;
use crate::oracle::dataflow::queue_broker_of;
use crate::outcome::{RunOutcome, TopicFacts, Verdict};
use crate::run::published_topic::TopicReader;

#[cfg(test)]
mod tests;

/// The input records of a run, with facts about the upstream topic if they come from one.
pub(super) type Input = (InputLog, Option<TopicFacts>);

/// Builds the input of a seed. `readers` are the scenarios that read a topic of this scenario,
/// directly or indirectly, nearest first.
///
/// # Errors
/// If a file or a scenario is invalid, or the scenarios read each other in a cycle.
pub(super) fn build_input(
    scenario: &Scenario,
    topology: &Topology,
    registry: &Registry,
    seed: u64,
    loader: &Loader<'_>,
    readers: &[&Scenario],
) -> Result<Input, Diagnostic> {
    let (mut log, facts) = primary_input(scenario, topology, registry, seed, loader, readers)?;
    for (name, topic) in &scenario.topics {
        let seed = RandomStream::new(seed, &[fingerprint(name.as_bytes())]).next_u64();
        let path = format!("topics.{name}");
        let spouts = spouts_of(topology, log.partitions.len());
        log = log.concat(catch_user_panic(scenario, &path, || {
            scenario.records(&path, topic, &spouts, registry, seed, loader)
        })?);
    }
    Ok((InputLog { is_unbounded: scenario.input.endless, ..log }, facts))
}

/// Generates the records of the topic at `path`. A panic in user code is reported as a scenario
/// error.
fn catch_user_panic(
    scenario: &Scenario,
    path: &str,
    records: impl FnOnce() -> Result<InputLog, Diagnostic>,
) -> Result<InputLog, Diagnostic> {
    catch_unwind(AssertUnwindSafe(records)).unwrap_or_else(|panic| {
        let UserText(message) = UserText::from_panic(&*panic);
        let message =
            format!("a panic occurred while the records of `{path}` were made: {message}");
        let help = "look at the topic's generator, and at `record_key` of the spouts that read it";
        Err(scenario.origin.error_at_value(path, message).help(help))
    })
}

/// Returns the spouts that read the topic starting at `first_partition`.
fn spouts_of(topology: &Topology, first_partition: usize) -> Vec<&dyn Spout> {
    let components = topology.components().iter();
    components
        .filter_map(|component| match &component.kind {
            ComponentKind::Spout(spout)
                if usize::from(component.partitions.start) == first_partition =>
            {
                Some(&**spout)
            }
            _ => None,
        })
        .collect()
}

/// Builds the topic named `input`, running the upstream scenario if there is one.
fn primary_input(
    scenario: &Scenario,
    topology: &Topology,
    registry: &Registry,
    seed: u64,
    loader: &Loader<'_>,
    readers: &[&Scenario],
) -> Result<Input, Diagnostic> {
    let InputSource::Topic { from, sink, isolation, settings, limit, .. } = &scenario.input.source
    else {
        let spouts = spouts_of(topology, 0);
        let log = catch_user_panic(scenario, "input", || {
            scenario.records("input", &scenario.input, &spouts, registry, seed, loader)
        })?;
        return Ok((log, None));
    };
    let error_at = |path: &str, message: String, help: String| {
        scenario.origin.error_at_value(&format!("input.topic.{path}"), message).help(help)
    };
    let upstream = load_scenario(scenario, from, settings, "input.topic.from", loader)?;
    let readers = [&[scenario], readers].concat();
    let text = |of: &Scenario| of.origin.text_and_settings().map(|(text, _)| text.to_string());
    if readers.iter().any(|reader| text(reader) == text(&upstream)) {
        let names = readers.iter().rev().map(|reader| reader.origin.source());
        let names = names.chain([from.as_str()]).collect::<Vec<_>>().join(" reads ");
        let help = "give one of them another input, such as `words`".to_string();
        return Err(error_at("from", format!("topics cannot form a cycle: {names}"), help));
    }
    let upstream_loader = relative_loader(from, loader);
    let setup = Setup::build(&upstream, registry, seed, |other, topology| {
        let input = build_input(other, topology, registry, seed, &upstream_loader, &readers)?;
        let plan = generate::plan(other, seed, input::duration(&input.0))?;
        Ok((input, plan))
    })?
    .with_expected_rows(&upstream_loader)?;
    if setup.savepoint.is_some() {
        let message = format!("`{from}` starts from a savepoint: its topic lacks what came before");
        let help = "read a scenario without `rescaled-from`".to_string();
        return Err(error_at("from", message, help));
    }
    let sink = find_sink(&setup.topology, sink.as_deref())
        .map_err(|(message, help)| error_at("sink", format!("`{from}` {message}"), help))?;
    let service = sink.service.map(|id| setup.topology.service(id));
    if let Some(service) = service.filter(|service| !["rabbitmq", "kafka"].contains(&service.kind))
    {
        let message =
            format!("`{}` writes to `{}`, which no other job can read", sink.name, service.name);
        let help = "let it publish to the default receiver, or to a queue".to_string();
        return Err(error_at("from", message, help));
    }
    let timeout = setup.scenario.sink.transaction_timeout;
    let read_options = (scenario.input.partitions, *isolation, *limit);
    let mut reader = TopicReader::new(&setup.topology, sink, timeout, read_options);
    if queue_broker_of(&setup.topology, sink).is_some_and(|broker| broker.remove_duplicates) {
        reader = reader.with_deduplication();
    }
    reader.facts.scenario.clone_from(&upstream.name);
    run_upstream(Run::new(setup), reader).map_err(|why| {
        let message = format!("the broker refuses records of `{from}`: {why}");
        error_at("from", message, "publish smaller records".to_string())
    })
}

/// Loads the shipped scenario or `.toml` file named `from`. Errors refer to the setting at `path`.
pub(super) fn load_scenario(
    scenario: &Scenario,
    from: &str,
    settings: &[String],
    path: &str,
    loader: &Loader<'_>,
) -> Result<Scenario, Diagnostic> {
    let error =
        |message: String, help: String| scenario.origin.error_at_value(path, message).help(help);
    let loaded = match from.ends_with(".toml") {
        true => {
            let text = loader(from).map_err(|why| error(why, String::new()))?;
            Scenario::parse_with(&text, from, settings)
        }
        false if catalog::find(from).is_some() => catalog::load(from, settings),
        false => {
            let names = catalog::list().iter().map(|entry| entry.name);
            let message = format!("`{from}` is neither a shipped scenario nor a `.toml` file");
            return Err(error(message, suggest(from, names, "scenarios")));
        }
    };
    let table = path.rsplit_once('.').map_or("", |(table, _)| table);
    loaded.map_err(|problem| match problem.source.as_str() {
        "--set" => Diagnostic { source: format!("{table}.settings"), ..problem },
        _ => problem,
    })
}

/// Returns a loader that resolves file names relative to the scenario `from`.
pub(super) fn relative_loader<'a>(
    from: &'a str,
    loader: &'a Loader<'a>,
) -> impl Fn(&str) -> Result<Cow<'static, str>, String> + use<'a> {
    let folder = from.rfind('/').map_or("", |end| &from[..=end]);
    move |name| match from.ends_with(".toml") {
        true => loader(&format!("{folder}{name}")),
        false => catalog::file(name),
    }
}

/// Returns the sink with this name, or the only sink if no name is given.
fn find_sink<'a>(
    topology: &'a Topology,
    name: Option<&str>,
) -> Result<&'a Component, (String, String)> {
    let sinks: Vec<&Component> = topology.sinks().collect();
    let names = || sinks.iter().map(|sink| sink.name.as_str());
    match (name, &sinks[..]) {
        (None, [only]) => Ok(only),
        (None, _) => {
            let message = format!("has {} sinks", sinks.len());
            Err((message, format!("name one: {}", names().collect::<Vec<_>>().join(", "))))
        }
        (Some(name), _) => sinks
            .iter()
            .find(|sink| sink.name == name)
            .copied()
            .ok_or_else(|| (format!("has no sink `{name}`"), suggest(name, names(), "sinks"))),
    }
}

/// Runs to completion while `reader` reads the sink's output.
fn run_upstream(mut run: Run, reader: TopicReader) -> Result<Input, TopicError> {
    run.observer_mut().topic = Some(Box::new(reader));
    let panicked = catch_unwind(AssertUnwindSafe(|| while run.advance(Instant::FAR) {}));
    let reader = run.observer_mut().topic.take().expect("it was put there");
    let (log, facts) = reader.finish(run.now())?;
    let (RunOutcome { verdict, duplicates, .. }, _) = run.conclude(panicked.err());
    let held = verdict == Verdict::Holds;
    let verdict = verdict.summary();
    Ok((log, Some(TopicFacts { held, verdict, repeated: duplicates.outputs, ..facts })))
}
