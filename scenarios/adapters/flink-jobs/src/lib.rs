//! Connects scenarios to the Flink host, for Flink jars and for SQL scripts that run on the user's
//! Flink.
//! The host runs the job's real Flink operators in a JVM, while the cluster around them is
//! simulated.
//!
//! * `settings` declares the keys below `topology.jar`.
//! * `jar` loads a job, and builds its topology.
//! * [`script`] builds the topology of a script, and runs it without a cluster.
//! * `check` compares the results of the operators.

use std::any::Any;
use std::path::PathBuf;
use std::sync::Arc;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use stormglass_api::component::hosted::HostedCall;
use stormglass_api::ids::CheckpointId;
use stormglass_api::topology::Topology;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_flink_host::chain::job_of;
use stormglass_flink_host::cluster::ClusterHost;
use stormglass_flink_host::graph::JobSinkKind;
use stormglass_flink_host::session::Session;
use stormglass_format::host::{Hosting, JobLoader};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Scenario, SourceText};
use stormglass_scenarios::outcome::{RunOutcome, UpgradedState, Why};
use stormglass_scenarios::run::Setup;
use stormglass_scenarios::run::host::{EndedRun, Host, HostRun, HostedOperators};
use stormglass_scenarios::run::savepoint::Savepoint;
use stormglass_sim::watch::Stamp;
use stormglass_sql_plan::Script;
use stormglass_topologies::Registry;
use stormglass_verdict::finding::UserText;

mod check;
mod jar;
pub mod script;
mod settings;

pub use jar::survey::{SurveyedJar, survey_jar};
pub use jar::{jar_jobs, load_script, release_of};
pub use settings::JarSettings;

#[derive(Clone, Debug, Default)]
pub struct FlinkHost {
    /// Whether the user allows jobs to start a JVM.
    pub is_allowed: bool,
    /// The installation of Flink. If absent, it is searched for.
    pub folder: Option<PathBuf>,
}

impl JobLoader for FlinkHost {
    fn accepts(&self, hosting: Hosting) -> bool {
        hosting.is_complete()
    }

    fn schema(&self, generator: &mut SchemaGenerator) -> Option<(&'static str, Schema)> {
        Some(("jar", JarSettings::json_schema(generator)))
    }

    fn add_implied_keys(&self, source: SourceText) -> Result<SourceText, Diagnostic> {
        jar::implied::add_keys(source, self)
    }

    fn validate(&self, scenario: &Scenario) -> Result<(), Diagnostic> {
        if !self.accepts(scenario.hosting()) {
            return Ok(());
        }
        JarSettings::of(scenario)?
            .check(scenario)
            .map_err(|wrong| scenario.origin.locate_invalid(wrong))
    }

    fn build(
        &self,
        scenario: &Scenario,
        _: &Registry,
        loaded: Option<&Script>,
    ) -> Result<TopologyBuilder, Diagnostic> {
        jar::jar_topology(scenario, self, loaded)
    }

    fn records(&self, scenario: &Scenario, topic: &str) -> Result<Vec<String>, Diagnostic> {
        jar::recorded_elements(scenario, topic, self)
    }
}

impl Host for FlinkHost {
    fn start(&self, setup: &Setup) -> Box<dyn HostRun> {
        let mut host = ClusterHost::new(&setup.topology, &setup.log, setup.plan.seed)
            .expect("it has built the job");
        if let Some(loaded) = job_of(&setup.topology)
            && setup.suspends_expiry
        {
            let job = script::expiry::load_without_ttl(loaded, None);
            host.replace_job(&job.expect("`can_suspend_expiry` has loaded it"));
        }
        if let Some(session) = setup.savepoint.as_ref().and_then(|saved| session_of(saved)) {
            host.inherit(session);
        }
        Box::new(FlinkRun(host))
    }

    fn describe(&self, topology: &Topology) -> Option<HostedOperators> {
        let (graph, mut operators) = (&job_of(topology)?.graph, HostedOperators::default());
        for source in graph.chains.iter().filter_map(|chain| chain.source.as_ref()) {
            if source.has_moving_start {
                operators.with_moving_start.push(source.name.clone());
            }
            operators.is_endless |= source.is_truncated || !source.topics.is_empty();
        }
        for operator in graph.chains.iter().flat_map(|chain| &chain.operators) {
            if operator.retries_calls {
                operators.retrying.push(operator.label.clone());
            }
            if operator.compacts_files {
                operators.compacting.push(operator.label.clone());
            }
        }
        for sink in &graph.sinks {
            if matches!(sink.kind, JobSinkKind::Committing | JobSinkKind::KafkaExactlyOnce) {
                operators.committing.push(sink.name.clone());
            }
        }
        Some(operators)
    }
}

/// Returns the session from which a JVM rebuilds the savepoint. A start from offsets has none.
fn session_of(savepoint: &Savepoint) -> Option<&Session> {
    savepoint.host_state.as_ref()?.downcast_ref()
}

#[derive(Clone, Debug)]
struct FlinkRun(ClusterHost);

impl HostRun for FlinkRun {
    fn boxed_clone(&self) -> Box<dyn HostRun> {
        Box::new(self.clone())
    }

    fn on_call(&mut self, at: Stamp, call: &mut HostedCall) -> Option<String> {
        call.answer = self.0.answer(at.node, at.incarnation, call);
        self.0.session.fatal_failure().map(ToString::to_string)
    }

    fn save(&self, checkpoint: CheckpointId) -> Option<Arc<dyn Any + Send + Sync>> {
        Some(Arc::new(self.0.session.with_savepoint(checkpoint.0.into())))
    }

    fn match_states(
        &self,
        saved: &Savepoint,
        new: &Topology,
        ignores_unclaimed: bool,
    ) -> Result<Option<Vec<UpgradedState>>, Why> {
        let session = session_of(saved).filter(|_| saved.is_for_changed_job);
        let Some((session, job)) = session.zip(job_of(new)) else { return Ok(Some(Vec::new())) };
        let matches = session.match_states(job).map_err(|failure| Why::RowsNotComparable {
            why: UserText(format!("the states could not be matched: {}", failure.message)),
        })?;
        Ok(Some(
            matches
                .into_iter()
                .map(|state_match| check::hosted_state(state_match, ignores_unclaimed))
                .collect(),
        ))
    }

    fn table(&self, sink: &str) -> Option<Vec<String>> {
        self.0.table(sink)
    }

    fn check(&self, run: &mut EndedRun<'_>, outcome: &mut RunOutcome) {
        check::check_run(&self.0, run, outcome);
    }
}
