//! An input that another scenario publishes. Nothing flows back from a topic to its writers, so the
//! other run is made first, as a whole.

use std::borrow::Cow;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use stormglass_engine::api::component::Spout;
use stormglass_engine::api::topology::{Component, ComponentKind, Topology};
use stormglass_engine::connectors::kafka::model::error::{TopicError, TopicResult};
use stormglass_engine::model::log::InputLog;
use stormglass_engine::planted::Switches;
use stormglass_format::input::Loader;
use stormglass_format::problem::{Problem, suggest};
use stormglass_format::scenario::{InputSource, Scenario};
use stormglass_format::{catalog, generate, input};
use stormglass_sim::draw::{RandomStream, Rng};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::time::Instant;
use stormglass_topologies::Registry;

use super::{Run, Setup};
use crate::checkers::finding::UserText;
use crate::outcome::{RunOutcome, Verdict};
use crate::run::published_topic::{TopicFacts, TopicReader, compacted};

#[cfg(test)]
mod tests;

/// The records of a run, and the topic that they come from, if they do.
pub(super) type Input = (InputLog, Option<TopicFacts>);

/// The input of a seed. `readers` are the scenarios that read a topic of this one, directly or
/// through others, the last one first.
///
/// # Errors
/// If a file or a scenario is wrong, or the scenarios read each other in a cycle.
pub(super) fn input(
    scenario: &Scenario,
    topology: &Topology,
    registry: &Registry,
    seed: u64,
    loader: &Loader<'_>,
    readers: &[&Scenario],
) -> Result<Input, Problem> {
    let (mut log, facts) = first(scenario, topology, registry, seed, loader, readers)?;
    for (name, topic) in &scenario.topics {
        let seed = RandomStream::new(seed, &[fingerprint(name.as_bytes())]).next_u64();
        let path = format!("topics.{name}");
        let spouts = spouts_of(topology, log.partitions.len());
        log = log.beside(guarded(scenario, &path, || {
            scenario.records(&path, topic, &spouts, registry, seed, loader)
        })?);
    }
    Ok((InputLog { endless: scenario.input.endless, ..log }, facts))
}

/// Makes the records of the topic at `path`. That calls user code, whose panic is the user's error.
fn guarded(
    scenario: &Scenario,
    path: &str,
    records: impl FnOnce() -> Result<InputLog, Problem>,
) -> Result<InputLog, Problem> {
    catch_unwind(AssertUnwindSafe(records)).unwrap_or_else(|panic| {
        let UserText(message) = UserText::of_panic(&*panic);
        let message =
            format!("a panic occurred while the records of `{path}` were made: {message}");
        let help = "look at the topic's generator, and at `record_key` of the spouts that read it";
        Err(scenario.origin.problem(path, message).help(help))
    })
}

/// The spouts that read the topic whose partitions begin with this one.
fn spouts_of(topology: &Topology, first: usize) -> Vec<&dyn Spout> {
    let all = topology.components().iter();
    all.filter_map(|component| match &component.kind {
        ComponentKind::Spout(spout) if usize::from(component.partitions.start) == first => {
            Some(&**spout)
        }
        _ => None,
    })
    .collect()
}

/// The topic that is called `input`.
fn first(
    scenario: &Scenario,
    topology: &Topology,
    registry: &Registry,
    seed: u64,
    loader: &Loader<'_>,
    readers: &[&Scenario],
) -> Result<Input, Problem> {
    let InputSource::Topic { from, sink, isolation, settings, limit, .. } = &scenario.input.source
    else {
        let spouts = spouts_of(topology, 0);
        let log = guarded(scenario, "input", || {
            scenario.records("input", &scenario.input, &spouts, registry, seed, loader)
        })?;
        return Ok((log, None));
    };
    let wrong = |path: &str, message: String, help: String| {
        scenario.origin.problem(&format!("input.topic.{path}"), message).help(help)
    };
    let other = other(scenario, from, settings, "input.topic.from", loader)?;
    let readers = [&[scenario], readers].concat();
    let text = |of: &Scenario| of.origin.written().map(|(text, _)| text.to_string());
    if readers.iter().any(|reader| text(reader) == text(&other)) {
        let names = readers.iter().rev().map(|reader| reader.origin.source());
        let names = names.chain([from.as_str()]).collect::<Vec<_>>().join(" reads ");
        let help = "give one of them another input, such as `words`".to_string();
        return Err(wrong("from", format!("topics cannot form a cycle: {names}"), help));
    }
    let beside = beside(from, loader);
    let setup = Setup::make(&other, registry, seed, |other, topology| {
        let input = input(other, topology, registry, seed, &beside, &readers)?;
        let plan = generate::plan(other, seed, input::duration(&input.0))?;
        Ok((input, plan))
    })?
    .with_expected_rows(&beside)?;
    if setup.from.is_some() {
        let message = format!("`{from}` starts from a savepoint: its topic lacks what came before");
        let help = "read a scenario without `rescaled-from`".to_string();
        return Err(wrong("from", message, help));
    }
    let sink = find_sink(&setup.topology, sink.as_deref())
        .map_err(|(message, help)| wrong("sink", format!("`{from}` {message}"), help))?;
    let timeout = setup.scenario.sink.transaction_timeout;
    let wanted = (scenario.input.partitions, *isolation, *limit);
    let mut reader = TopicReader::new(&setup.topology, sink, timeout, wanted);
    if setup.scenario.sink.queue.is_some_and(|queue| queue.remove_duplicates) {
        reader = reader.once();
    }
    reader.facts.scenario.clone_from(&other.name);
    Run::new(setup).publish(reader).map_err(|why| {
        let message = format!("the broker refuses records of `{from}`: {why}");
        wrong("from", message, "publish smaller records".to_string())
    })
}

/// Another scenario that one names at a path: a shipped one or a file.
pub(super) fn other(
    scenario: &Scenario,
    from: &str,
    settings: &[String],
    path: &str,
    loader: &Loader<'_>,
) -> Result<Scenario, Problem> {
    let wrong = |message: String, help: String| scenario.origin.problem(path, message).help(help);
    let other = match from.ends_with(".toml") {
        true => {
            let text = loader(from).map_err(|why| wrong(why, String::new()))?;
            Scenario::parse_with(&text, from, settings)
        }
        false if catalog::find(from).is_some() => catalog::load(from, settings),
        false => {
            let names = catalog::list().iter().map(|entry| entry.name);
            let message = format!("`{from}` is neither a shipped scenario nor a `.toml` file");
            return Err(wrong(message, suggest(from, names, "scenarios")));
        }
    };
    let table = path.rsplit_once('.').map_or("", |(table, _)| table);
    other.map_err(|problem| match problem.source.as_str() {
        "--set" => Problem { source: format!("{table}.settings"), ..problem },
        _ => problem,
    })
}

/// Reads the files that another scenario names.
pub(super) fn beside<'a>(
    from: &'a str,
    loader: &'a Loader<'a>,
) -> impl Fn(&str) -> Result<Cow<'static, str>, String> + use<'a> {
    let folder = from.rfind('/').map_or("", |end| &from[..=end]);
    move |name| match from.ends_with(".toml") {
        true => loader(&format!("{folder}{name}")),
        false => catalog::file(name),
    }
}

/// The sink with a name, or the only one.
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

impl Setup {
    /// Compacts the topic that the input comes from, if it is to be compacted.
    ///
    /// # Panics
    /// If the broker refuses records that it has accepted before.
    pub(super) fn compact(&mut self) {
        let source = &self.scenario.input.source;
        let InputSource::Topic { compacted_until: Some(share), .. } = source else { return };
        let start = input::duration(&self.log).scale(share.0.into(), 1_000_000);
        let planted = Switches::of(|bug| self.bugs.contains(&bug));
        let partitions = (0..).zip(self.log.partitions.iter()).map(|(at, log)| {
            // Behind those of the topic are those of others.
            match at < self.scenario.input.partitions {
                true => compacted(log, Instant::ZERO + start, planted),
                false => Ok(log.records().to_vec()),
            }
        });
        let partitions = partitions.collect::<TopicResult<_>>().expect("they come from a topic");
        let (repeats, endless) = (Arc::clone(&self.log.repeats), self.log.endless);
        let left = InputLog { repeats, endless, ..InputLog::new(partitions) };
        if let Some(facts) = &mut self.topic {
            facts.compacted = self.log.len() - left.len();
        }
        self.published = Some(std::mem::replace(&mut self.log, left));
    }
}

impl Run {
    /// Runs to the end, and reads meanwhile what a sink publishes.
    fn publish(mut self, reader: TopicReader) -> Result<Input, TopicError> {
        self.world.watcher_mut().topic = Some(Box::new(reader));
        let panicked = catch_unwind(AssertUnwindSafe(|| while self.advance(Instant::FAR) {}));
        let reader = self.world.watcher_mut().topic.take().expect("it was put there");
        let (log, facts) = reader.finish(self.now())?;
        let (RunOutcome { verdict, duplicates, .. }, _) = self.ended(panicked.err());
        let held = verdict == Verdict::Holds;
        let verdict = verdict.words();
        Ok((log, Some(TopicFacts { held, verdict, repeated: duplicates.outputs, ..facts })))
    }
}
