//! Tests the guide's example sink, with and without bugs.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stormglass::connector::*;
use stormglass::format::scenario::Scenario;
use stormglass::prelude::untyped::*;

#[allow(unreachable_pub, reason = "the guide shows this file as the root of a crate")]
pub(crate) mod key_value;

use key_value::{Request, Store, Writer};

const SCENARIO: &str = "tests/it/api/own_sink/key-value.toml";
const GUIDE: &str = include_str!("../../../guide/write-a-sink.md");

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
enum Bug {
    RepeatedCommit,
    IncompleteSnapshot,
    EarlyCommit,
    Panic,
    Forgetting,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
struct Buggy {
    bug: Bug,
}

impl Connector for Buggy {
    fn process(&self, setup: &ServiceSetup<'_>) -> Box<dyn ServiceProcess> {
        DurableService::new(setup, With(self.bug, Store::default()))
    }
    fn sink(&self, _: &SinkSetup<'_>) -> Result<Box<dyn SinkWriter>, String> {
        Ok(Box::new(With(self.bug, Writer::default())))
    }
}

/// The store or the writer of the guide, with a bug.
#[derive(Clone, Debug)]
struct With<T>(Bug, T);

impl ExternalSystem for With<Store> {
    type Request = Request;
    type Reply = SinkProgress;

    fn apply(&mut self, request: Request, cx: &mut SystemContext) -> Option<SinkProgress> {
        assert!(self.0 != Bug::Panic, "the store is broken");
        let keeps = self.0 == Bug::RepeatedCommit && matches!(request, Request::Commit { .. });
        let prepared = keeps.then(|| self.1.prepared.clone());
        let reply = self.1.apply(request, cx);
        self.1.prepared.extend(prepared.unwrap_or_default());
        reply
    }

    fn rows(&self) -> Option<Vec<SinkRecord>> {
        (self.0 == Bug::Forgetting).then(Vec::new)
    }
}

impl SinkWriter for With<Writer> {
    fn write(&mut self, batch: &SinkBatch, cx: &mut SinkContext) {
        self.1.write(batch, cx);
    }
    fn committer(&mut self) -> Option<&mut dyn SinkCommitter> {
        Some(self)
    }
}

impl SinkCommitter for With<Writer> {
    fn prepare_commit(&mut self, id: CheckpointId, cx: &mut SinkContext) -> Vec<Committable> {
        let prepared = self.1.prepare_commit(id, cx);
        if self.0 == Bug::EarlyCommit {
            self.1.commit(id, &prepared, cx);
        }
        prepared
    }
    fn snapshot(&self, pending: &[Committable]) -> Vec<Committable> {
        let left_out = usize::from(self.0 == Bug::IncompleteSnapshot);
        self.1.snapshot(&pending[..pending.len() - left_out])
    }
    fn commit(&mut self, checkpoint: CheckpointId, due: &[Committable], cx: &mut SinkContext) {
        self.1.commit(checkpoint, due, cx);
    }
    fn recover(&mut self, restored: &[Committable], cx: &mut SinkContext) {
        self.1.recover(restored, cx);
    }
}

#[test]
fn the_guide_shows_the_sink_that_is_tested() {
    let code = include_str!("own_sink/key_value.rs");
    assert!(code.lines().count() <= 150);
    assert!(GUIDE.contains(code) && GUIDE.contains(include_str!("own_sink/key-value.toml")));
}

#[test]
fn the_sink_of_the_guide_passes() {
    let simulation = Simulation::load(SCENARIO).with(key_value::registry());
    simulation.passes(1..4);
    let run = simulation.run(0);
    assert_eq!((run.rows("publish").len(), run.outcome.effective_faults()), (300, 2));
}

#[test]
fn each_bug_is_found_as_the_guide_says() {
    for (bug, invariant, words) in [
        ("RepeatedCommit", "no-duplicate", "twice; the second time with checkpoint"),
        ("IncompleteSnapshot", "no-loss", "never published"),
        ("EarlyCommit", "visible-only-when-complete", "before checkpoint"),
    ] {
        let setting = format!("services.counts.bug={bug}");
        let simulation = Simulation::set(SCENARIO, &[&setting])
            .with(Registry::default().with_connector::<Buggy>("key-value"))
            .cases_into(std::path::Path::new(env!("CARGO_TARGET_TMPDIR")).join(bug));
        let mut runs = (0..100).map(|seed| simulation.run(seed));
        let run = runs.find(|run| !run.outcome.violations().is_empty()).expect(bug);
        println!("{}", run.page);
        let page = run.page.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!([invariant, words].iter().all(|text| page.contains(text) && GUIDE.contains(text)));
    }
}

/// Returns the report of a run with a bug, in one line.
fn report_of(bug: &str) -> String {
    let setting = format!("services.counts.bug={bug}");
    let simulation = Simulation::set(SCENARIO, &[&setting])
        .with(Registry::default().with_connector::<Buggy>("key-value"))
        .cases_into(std::path::Path::new(env!("CARGO_TARGET_TMPDIR")).join(bug));
    simulation.run(0).page.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn a_panic_in_the_store_is_one_of_user_code() {
    let page = report_of("Panic");
    assert!(page.contains("user code panicked: the store is broken"), "{page}");
}

#[test]
fn a_store_that_forgets_its_rows_is_found() {
    let page = report_of("Forgetting");
    assert!(page.contains("and does not match its"), "{page}");
}

#[test]
fn errors_about_services_are_explained() {
    let text = include_str!("own_sink/key-value.toml");
    for (setting, expected) in [
        ("services.counts.kind=key-vaule", "did you mean `key-value`?"),
        ("services.counts.colour=red", "unknown key `colour`"),
        ("services.counts.nodes=3", "it is a single process, not 3"),
        ("services.worker.kind=key-value", "`worker` cannot be the name of a service"),
        ("services.spare.kind=key-value", "no component uses `spare`"),
        ("topology.services.publish=conts", "did you mean `counts`?"),
        ("topology.services.count=counts", "`count` is not a sink"),
        ("topology.sinks.publish=idempotent", "it supports transactional sinks"),
        ("fault.1.crash.who=counts-2", "`counts-2` does not exist"),
        ("fault.1.crash.who=conts", "did you mean `counts`?"),
    ] {
        let scenario = Scenario::parse_with(text, "key-value.toml", &[setting]);
        let topology = scenario.and_then(|scenario| scenario.topology(&key_value::registry()));
        let error = topology.expect_err(setting).to_string();
        assert!(error.contains(expected), "{error}");
    }
}
