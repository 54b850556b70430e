//! Finds the settings, options and functions of a job that can affect its result but are not
//! simulated, and describes them for the verdict. The code calls them unsimulated *inputs*.

use std::collections::BTreeSet;

use stormglass_flink_rules::options::table::{CHECKPOINT_INTERVAL, CHECKPOINT_MODE};
use stormglass_flink_rules::unsimulated::{self, RowOrigin, UnsimulatedInput};
use stormglass_flink_rules::{HazardKind, auto_commit_interval};
use stormglass_sim::time::Span;
use stormglass_sql_plan::TableConnector;

use crate::host::Hosting;
use crate::scenario::{MAX_SCRIPT_INTERVAL, Medium, Operation, Role, Scenario, ScenarioScript};

impl Scenario {
    /// The name in `allow-hazards` that accepts a script that Flink would reject.
    pub const FLINK_REFUSAL: &str = "flink-refusal";

    /// Returns the reason why the job is inconclusive if Flink would reject the script, unless that
    /// is allowed.
    pub fn refusal_reason(&self) -> Option<String> {
        let name = Self::FLINK_REFUSAL;
        if self.allows(name) {
            return None;
        }
        Some(format!("{}; `--allow {name}` checks the job anyway", self.refusal()?))
    }

    /// Returns the location and the reason if Flink would reject the script.
    pub fn refusal(&self) -> Option<String> {
        self.origin.script()?.refusal(&self.allow_hazards)
    }

    /// Whether the user accepts the hazard, input or unaudited sink with this name.
    pub fn allows(&self, name: &str) -> bool {
        self.allow_hazards.iter().any(|allowed| allowed == name)
    }

    /// Whether the user accepts a hazard in this sink, or in all.
    pub fn allows_in(&self, kind: HazardKind, sink: &str) -> bool {
        kind.is_allowed(sink, &self.allow_hazards)
    }

    /// Returns the inputs that are not simulated, one per name, whether they are allowed or not.
    pub fn unsimulated(&self) -> Vec<UnsimulatedInput> {
        let has_files = self.script_topics().iter().any(|(_, topic)| topic.source.file().is_some());
        let has_rows = has_files || self.expected_files().next().is_some();
        self.unsimulated_with(if has_rows { RowOrigin::Given } else { RowOrigin::Generated })
    }

    pub(crate) fn unsimulated_with(&self, rows: RowOrigin) -> Vec<UnsimulatedInput> {
        let mut inputs = crate::storm_topology::conf::unsimulated(self);
        let cluster = &self.topology.flink_options;
        if let Some(parsed) = self.origin.script() {
            inputs.extend(unsimulated::of_script(parsed.script(), cluster, rows));
            inputs.extend(self.cut_interval(parsed));
            // An endless job without checkpoints is already reported as a hazard, which an
            // inconclusive verdict would hide.
            let is_hazard = parsed.is_endless() && !self.allows(HazardKind::NoCheckpoints.name());
            if self.checkpoint.are_off() && !self.has_default_restarts_of_flink() && !is_hazard {
                let mut tables = parsed.script().sources();
                tables.retain(|table| self.auto_commit(&table.name).is_none());
                inputs.extend(unsimulated::of_restart_without_state(tables));
            }
            if self.hosting() == Hosting::Script {
                let functions = unsimulated::functions_without_code(parsed.script());
                inputs
                    .retain(|input| !input.is_for_operators() && !functions.contains(&input.name));
                if parsed.options.is_at_least_once() {
                    inputs.push(UnsimulatedInput::new(
                        CHECKPOINT_MODE,
                        "with --flink, barriers are aligned",
                    ));
                }
            }
        } else {
            inputs.extend(cluster.iter().filter_map(|(key, to)| unsimulated::of_cluster(key, to)));
        }
        let mut names = BTreeSet::new();
        inputs.retain(|input| names.insert(input.name.clone()));
        inputs
    }

    /// Returns the auto-commit interval of a spout, if it restarts from auto-committed Kafka
    /// offsets because checkpoints are off.
    pub fn auto_commit(&self, spout: &str) -> Option<Span> {
        let script = self.origin.script().filter(|_| self.checkpoint.are_off())?.script();
        let table = script.sources().into_iter().find(|table| table.name == spout)?;
        let is_stopped = self.operations.iter().any(|spec| {
            matches!(
                spec.operation,
                Operation::Upgrade { .. }
                    | Operation::StopWithSavepoint { .. }
                    | Operation::Kill {}
            )
        });
        let mut places = self.topic_places().filter(|place| !self.starts_literal_rows(place));
        let is_kafka = self.cluster.is_kafka(Role::Broker)
            && places.all(|place| place.medium == Some(Medium::Topic));
        // The loss depends on the buffer of each sink.
        let mut sinks = script.outputs().into_iter().filter_map(|output| output.target);
        let is_known = is_kafka && sinks.all(|sink| sink.connector != TableConnector::Unknown);
        auto_commit_interval(table)
            .filter(|_| is_known && self.hosting() != Hosting::Script && !is_stopped)
    }

    /// Returns the reason why the batch result of a script that runs on Flink is unknown, as a
    /// clause.
    pub fn why_no_batch_result(&self) -> Option<String> {
        let parsed = self.origin.script().filter(|_| self.hosting() == Hosting::Script)?;
        if let Some(problem) = &parsed.unplanned {
            let line = problem.location.as_ref().map(|at| match problem.source == parsed.file {
                true => format!("line {}", at.line),
                false => format!("line {} of {}", at.line, problem.source),
            });
            return Some(format!("only Flink plans {}", line.as_deref().unwrap_or("the script")));
        }
        let (script, cluster) = (parsed.script(), &self.topology.flink_options);
        if let Some(function) = unsimulated::functions_without_code(script).first() {
            return Some(format!("only Flink computes `{function}`"));
        }
        let mut inputs = unsimulated::of_script(script, cluster, RowOrigin::Generated).into_iter();
        Some(format!(
            "only Flink knows `{}`",
            inputs.find(UnsimulatedInput::can_change_result)?.name
        ))
    }

    /// Finds a checkpoint interval that is below a transaction timeout only because the simulation
    /// caps it.
    fn cut_interval(&self, parsed: &ScenarioScript) -> Option<UnsimulatedInput> {
        let outputs = parsed.script().outputs();
        let timeout = outputs.iter().filter_map(|sink| sink.target?.transaction_timeout()).min()?;
        let (asked, used) = (parsed.options.checkpoint_interval()?, self.checkpoint.interval);
        (used == MAX_SCRIPT_INTERVAL && used < timeout && timeout <= asked).then(|| {
            let difference = format!(
                "it is capped at {used}; with {asked}, transactions expire after {timeout}"
            );
            UnsimulatedInput::new(CHECKPOINT_INTERVAL, difference)
        })
    }

    /// Returns the reason why the job is inconclusive if Flink would reject it or run it
    /// differently, unless that is allowed.
    pub fn unsimulated_reason(&self) -> Option<String> {
        if let Some(reason) = self.origin.script().and_then(ScenarioScript::unread_reason) {
            return Some(reason);
        }
        let mut inputs = self.unsimulated();
        inputs.retain(|input| !self.allows(&input.name));
        if inputs.is_empty() {
            return self.refusal_reason();
        }
        let first = self.describe_input(inputs.first()?);
        let names = Vec::from_iter(inputs.iter().map(|input| input.name.as_str()));
        let accepted = if names.len() == 1 { "it" } else { "these" };
        Some(format!("{first}; `--allow {}` checks the job without {accepted}", names.join(",")))
    }

    /// Returns the names of the functions that are replaced by stubs, because their code is not
    /// available.
    pub fn functions_without_code(&self) -> BTreeSet<String> {
        let script = self
            .origin
            .script()
            .filter(|_| self.hosting() != Hosting::Script)
            .map(ScenarioScript::script);
        script.map(unsimulated::functions_without_code).unwrap_or_default()
    }

    /// Returns the caveats of a verdict: unsimulated inputs that the user has allowed, or that
    /// would matter only with real rows.
    pub fn input_caveat(&self) -> Option<String> {
        let script = self
            .origin
            .script()
            .filter(|_| self.hosting() != Hosting::Script)
            .map(ScenarioScript::script);
        let functions = unsimulated::function_caveat(script.as_slice());
        let files = self.origin.script().and_then(ScenarioScript::left_out_caveat);
        let jobs = script.iter().flat_map(|script| script.job.inserts.windows(2));
        let mut jobs = jobs.filter(|pair| !pair[0].has_cluster_settings_of(&pair[1]));
        functions
            .into_iter()
            .chain(jobs.next().map(|_| "all jobs with the cluster settings of the last".into()))
            .chain(self.option_caveat())
            .chain(files)
            .chain(self.refusal().map(|_| "Flink refuses the script".into()))
            .reduce(|a, b| format!("{a}; {b}"))
    }

    fn option_caveat(&self) -> Option<String> {
        const MAX_NAMES: usize = 3;
        let functions = self.functions_without_code();
        let mut inputs = self.unsimulated_with(RowOrigin::Given);
        inputs.retain(|input| !functions.contains(&input.name));
        let names = Vec::from_iter(inputs.iter().take(MAX_NAMES).map(|input| input.name.as_str()));
        let text = format!("not simulated: {}", names.join(", "));
        match inputs.len() {
            0 => None,
            1..=MAX_NAMES => Some(text),
            count => Some(format!("{text} and {} more", count - MAX_NAMES)),
        }
    }

    /// Describes an unsimulated input: its name, its line in the script, and how the simulation
    /// differs.
    pub fn describe_input(&self, input: &UnsimulatedInput) -> String {
        let place = self.origin.script().zip(input.location.as_ref());
        let line = place.map(|(parsed, location)| format!(" in {}", parsed.place(location)));
        let UnsimulatedInput { name, difference, .. } = input;
        format!("`{name}`{} is not simulated: {difference}", line.unwrap_or_default())
    }
}
