//! Messages about runs that are inconclusive: unfinished work, and data that faults destroyed
//! permanently.
//!
//! Also formats warnings, assumptions and the reasons for skipped checks. `Names` turns ids into
//! the names that the user knows. Most messages come from `told()`, which returns a template and
//! the facts that fill it.

use stormglass_cluster::observation::fact::IsFact;
use stormglass_cluster::observation::{AbortReason, Suspicion};
use stormglass_format::budget::{DestroyedCopy, LossProof, quorum};
use stormglass_scenarios::outcome::assumptions::Assumed;
use stormglass_scenarios::outcome::{
    CodeFailure, InconclusiveReason, OutsideFault, Overload, RunOutcome, Verdict, Why,
};
use stormglass_sim::fault::DataLossKind;
use stormglass_verdict::checks::{CheckKind, Skipped, Warning};
use stormglass_verdict::excuse::Excused;
use stormglass_verdict::finding::{Finding, FindingTopology};
use stormglass_verdict::pending::{CrashLoop, Obstacle, Pending, StalledActivity, UnfinishedRun};

use crate::text::words::{Names, count, how_often, instant, plural, span};
use crate::text::{record_outcomes, script};

impl Names<'_> {
    pub(super) fn of_job(job: &FindingTopology) -> Names<'_> {
        Names { places: job.places.clone(), topology: &job.topology, trace: None, script: None }
    }

    /// Explains why a run is inconclusive, with the names of the job that the reason is about.
    pub fn inconclusive_reason(&self, reason: &InconclusiveReason) -> String {
        if let [proof @ LossProof::Core { .. }] = &reason.proofs[..] {
            return describe_proof(proof);
        }
        match &reason.job {
            Some(job) => {
                format!("{}: {}", job.name, Names::of_job(job).why_inconclusive(&reason.why))
            }
            None => self.why_inconclusive(&reason.why),
        }
    }

    fn code_failure(&self, failure: &CodeFailure) -> String {
        let mut sentence = self.title(self.component(failure.component)) + " fails";
        if let Some((root, text)) = &failure.record {
            let (topic, partition) = self.topology.topic_of(root.partition());
            let (topic, offset) = (self.topic(topic), root.offset());
            let text =
                script::hex_if_unreadable(text.0.as_bytes()).unwrap_or_else(|| text.0.clone());
            sentence += &format!(
                " on the record at offset {offset} of partition {partition} of topic {topic}, \
                 \"{text}\""
            );
        }
        sentence += &format!(": {}", failure.error);
        if failure.needs_replay {
            sentence += "; at-least-once recovery delivers records again, so use exactly-once \
                         checkpoints, or remove duplicates before it";
        }
        sentence
    }

    /// Explains a reason that is about this job.
    pub fn why_inconclusive(&self, why: &Why) -> String {
        if let Why::Overloaded { what } = why {
            return self.overload(what);
        }
        if let Why::Unfinished { what } = why {
            return self.unfinished_run(what);
        }
        if let Why::OutsideModel { finding, faults } = why {
            let faults = faults.iter().map(|OutsideFault { number, action, target, reason }| {
                format!("fault {number} ({action} on {target}), which is out of scope: {reason}")
            });
            return format!(
                "invariant `{}` is violated only with {}; {}",
                finding.invariant(),
                Vec::from_iter(faults).join("; and with "),
                self.finding(finding)
            );
        }
        if let Why::JobFailed { failures, strategy, last } = why {
            return format!(
                "the job failed: `restart-strategy.{strategy}` gave up after {}; the last one, at \
                 {}: {}",
                plural(*failures, "failure"),
                instant(last.at),
                self.observation(&last.observation)
            );
        }
        if let Why::CodeFails { failure } = why {
            return self.code_failure(failure);
        }
        if let Why::Application { .. } = why {
            return "the application was not checked; its own report says why".into();
        }
        if let Why::Gap { warning } = why {
            return self.serious_warning(warning);
        }
        let (template, facts) = why.told();
        self.fill(template, &facts, None)
    }

    /// Explains why a check did not run.
    pub fn skip_reason(&self, why: &Skipped) -> String {
        let mut why = why.clone();
        if let Skipped::UnknownState { bolt, .. } = &mut why {
            bolt.0 = self.title(&bolt.0);
        }
        let (template, facts) = why.told();
        self.fill(template, &facts, None)
    }

    /// Returns one message per kind of warning, by name, including a result that was not compared.
    /// Omits warnings about planted bugs. Empty unless the run passes.
    pub fn warnings(&self, outcome: &RunOutcome) -> Vec<(String, String)> {
        let job_warnings = outcome.warnings.iter().filter(|warning| {
            !matches!(warning, Warning::BugNotReached { .. } | Warning::BugNotNoticed { .. })
        });
        let job_messages = job_warnings.map(|warning| (warning.name(), self.warning(warning)));
        let uncompared = outcome.uncompared().map(|why| {
            (why.name(), format!("the result was not compared: {}", self.skip_reason(why)))
        });
        let fields = self.unchecked_fields(outcome).map(|text| ("fields-unchecked", text));
        let assumed = outcome.assumptions.iter().map(|assumed| self.assumption(assumed));
        let allowed = outcome.deviations().map(|deviation| {
            let cause = deviation.cause.name();
            match deviation.hazard() {
                Some(_) => ("hazard-allowed", format!("the allowed hazard {cause} occurred")),
                None => {
                    ("rows-differ", format!("visible rows differ for an allowed reason: {cause}"))
                }
            }
        });
        let harms = outcome
            .record_outcomes
            .harms()
            .map(|record_outcome| ("data-lost", record_outcomes::describe(record_outcome)));
        let limits =
            uncompared.into_iter().chain(fields).chain(allowed).chain(harms).chain(assumed);
        let named = job_messages.chain(limits.filter(|_| outcome.verdict == Verdict::Passed));
        named.map(|(name, sentence)| (name.to_string(), sentence)).collect()
    }

    /// Explains why state outside the declared one was not looked for, if a run needed that.
    pub fn unchecked_fields(&self, outcome: &RunOutcome) -> Option<String> {
        let (place, why) = match outcome.skipped(CheckKind::StateInFields) {
            Some(why) => ("a field", why),
            None => ("an `Arc` or a `static`", outcome.skipped(CheckKind::StateInMemory)?),
        };
        Some(format!("state in {place} would go undetected: {}", self.skip_reason(why)))
    }

    /// Returns the name of an assumption, and its sentence.
    pub fn assumption(&self, assumed: &Assumed) -> (&'static str, String) {
        match assumed {
            Assumed::Source { source } => (
                "untested-source",
                format!("{source} is replaced by a stub, so its recovery is untested"),
            ),
            Assumed::Sink { sink, reason } => {
                let reason = reason.as_deref().unwrap_or("it is replaced by a stub");
                ("untested-sink", format!("the guarantee ends at the input of {sink}: {reason}"))
            }
            Assumed::Setting { condition } => {
                ("setting-assumed", format!("on Flink the guarantee holds only if {condition}"))
            }
            Assumed::EndOfInput { sink, rows, all } => {
                let rows = format!("{rows} of {} of {}", plural(*all, "row"), self.title(sink));
                ("end-of-input", format!("only the end of the sample flushed {rows}"))
            }
            Assumed::Volatile { sink, parts } => {
                let parts = parts.join("`, `");
                let reason = "which is nondeterministic";
                ("volatile-parts", format!("{sink} is compared without `{parts}`, {reason}"))
            }
            Assumed::UnstableRows { sink } => (
                "unstable-rows",
                format!("the rows of {sink} differ even without faults, and are not compared"),
            ),
            Assumed::OpenRows { sink, cause } => (
                "open-rows",
                format!("the rows of {sink} differ from a run without faults, because {cause}"),
            ),
            Assumed::NoRows { remedy } => ("no-rows", format!("no sink received a row: {remedy}")),
        }
    }

    /// Describes a warning about the job.
    pub fn warning(&self, warning: &Warning) -> String {
        let mut warning = warning.clone();
        if let Warning::NothingPublished { sink: name, .. }
        | Warning::UserCode { component: name, .. }
        | Warning::WorkerEnds { component: name, .. }
        | Warning::StateExpires { sink: name, .. }
        | Warning::NothingToLookUp { bolt: name, .. }
        | Warning::WatermarkStood { bolt: name, .. }
        | Warning::WatermarkStands { bolt: name, .. } = &mut warning
        {
            name.0 = self.title(&name.0);
        }
        if let Warning::WatermarkStood { topic, .. } | Warning::WatermarkStands { topic, .. } =
            &mut warning
        {
            topic.0 = self.topic(&topic.0);
        }
        let (template, facts) = warning.told();
        self.fill(template, &facts, None)
    }

    /// Describes a warning that keeps a run from passing, and the option that accepts it.
    pub(super) fn serious_warning(&self, warning: &Warning) -> String {
        let name = warning.allowance().unwrap_or(warning.name());
        format!("{}; `--allow {name}` accepts that", self.warning(warning))
    }

    /// Describes the violations that an excuse has taken.
    pub fn excused(&self, Excused { excuse, violation, times }: &Excused) -> String {
        let sentence = match &violation.finding {
            Finding::Harm { warning } => self.warning(warning),
            finding => self.finding(finding),
        };
        format!("{} ({}): {sentence}", excuse.name, how_often(*times))
    }

    /// Names a script's only topic after its table, as is done when there are several topics.
    fn topic(&self, name: &str) -> String {
        match self.script.map(|parsed| parsed.script().sources()).as_deref() {
            Some([only]) => only.name.clone(),
            _ => name.to_string(),
        }
    }

    /// Describes the symptoms of an overload, and its remedy or else its bottleneck.
    fn overload(&self, overload: &Overload) -> String {
        let Overload { shortfall, exceeded, restarts, bottleneck, remedy } = overload;
        let mut text = if let Some(rates) = shortfall {
            let template = "more work than the cluster can do: even without faults the job manages \
                            about {most:milli} of {arrive:milli} records/s";
            self.fill(
                template,
                &[("most", rates.most.fact()), ("arrive", rates.arrive.fact())],
                None,
            )
        } else if exceeded.is_empty() {
            "the job is overloaded, and finishes only on a faster cluster".to_string()
        } else {
            format!("the job's work exceeds the limit of `{}`", exceeded.join("` and `"))
        };
        if *restarts > 0 && shortfall.is_none() {
            text += &format!(", with {}", plural(*restarts, "restart"));
        }
        if !remedy.is_empty() {
            text += &format!("; it finishes with `--set {}`", remedy.join(" --set "));
        } else if let Some(bottleneck) = bottleneck {
            text += &format!("; the bottleneck is {}", self.format_default(&bottleneck.fact()));
        }
        text
    }

    /// Describes a run that did not finish.
    pub(super) fn unfinished_run(&self, unfinished: &UnfinishedRun) -> String {
        let UnfinishedRun { after, pending, crash_loop, obstacle } = unfinished;
        let exits = crash_loop.as_ref().map(|failing| self.failing_processes(failing));
        let cause =
            exits.or_else(|| obstacle.as_ref().map(|obstacle| describe_obstacle(obstacle, self)));
        format!(
            "the job has not finished {after} after the last fault: {}{}",
            self.pending(pending),
            cause.map_or(String::new(), |cause| format!("; {cause}"))
        )
    }

    /// Describes the work that an unfinished job has left.
    fn pending(&self, pending: &Pending) -> String {
        let part = |done, records, partition| {
            let partition = self.topology.partition_name(partition);
            format!("{} of {} of {partition}", count(done), plural(records, "record"))
        };
        match *pending {
            Pending::Records { partition, covered, records } => {
                format!("completed checkpoints cover {}", part(covered, records, partition))
            }
            Pending::Acknowledgements { partition, done, records } => {
                part(done, records, partition) + " are acknowledged"
            }
            Pending::Committed { partition, committed, records } => {
                part(committed, records, partition) + " are committed"
            }
            Pending::HeldRows => "its tasks still hold rows".into(),
            Pending::Stop => "it has not stopped for its upgrade".into(),
            Pending::Waiting { batches } => {
                format!("{} in topics between tasks", plural(batches.into(), "batch"))
            }
            Pending::EndOfInput { task } => {
                format!("no completed checkpoint covers the last watermark of {}", self.task(task))
            }
            Pending::Writes { task } => {
                format!("no completed checkpoint covers the last writes of {}", self.task(task))
            }
            Pending::InFlight { tuples } => {
                plural(tuples, &self.terms("tuple"))
                    + " in flight in the last checkpoint remained unexecuted"
            }
            Pending::Outputs { task, outputs, checkpoint } => {
                let outputs = outputs.map_or("outputs".to_string(), |n| plural(n, "output"));
                let (task, checkpoint) = (self.task(task), checkpoint.0);
                format!("{task} has not published {outputs} of checkpoint {checkpoint}")
            }
            Pending::RecordsGone { next, records } => format!(
                "the source needs {}, but the broker has dropped it ({} in all)",
                self.topology.record_name(next),
                plural(records, "record")
            ),
            Pending::RecordFails { root, component, times } => format!(
                "{} fails on {} every time ({} so far)",
                self.title(self.component(component)),
                self.topology.record_name(root),
                how_often(times)
            ),
        }
    }

    fn failing_processes(&self, failing: &CrashLoop) -> String {
        let CrashLoop { role, processes, total, node, exits: times } = *failing;
        let subject = match node {
            Some(node) => self.node(node),
            None => format!("{processes} of {total} {role} processes"),
        };
        format!("{subject} exited {}", how_often(times.into()))
    }
}

/// Describes the obstacle that keeps the job from finishing.
fn describe_obstacle(obstacle: &Obstacle, names: &Names<'_>) -> String {
    let in_a_row = |n: u64| format!("{} in a row", plural(n, "checkpoint"));
    match *obstacle {
        Obstacle::Inactive => "the topology is still deactivated".into(),
        Obstacle::Alignment { partition, by } => format!(
            "the spout of {} aligns watermarks, and waits for {}, which gets no more records: add \
             `.idle_after(..)` to the watermarks",
            names.topology.partition_name(partition),
            names.topology.partition_name(by)
        ),
        Obstacle::Aborted {
            times: n,
            reason: AbortReason::Expired,
            is_message_timeout,
            timeout,
        } => {
            let key =
                if is_message_timeout { "acking.message-timeout" } else { "checkpoint.timeout" };
            format!("{} took longer than `{key}` ({timeout})", in_a_row(n))
        }
        Obstacle::Aborted { times: n, reason, .. } => {
            format!("{} failed: {}", in_a_row(n), reason.text())
        }
        Obstacle::Stalled { activity, since } => {
            let since = instant(since);
            match activity {
                StalledActivity::Decision => {
                    format!(
                        "a decision that the leading coordinator made at {since} was never \
                             committed"
                    )
                }
                StalledActivity::Checkpoints => {
                    format!("no checkpoint has been triggered since {since}")
                }
                StalledActivity::Tasks => format!("no task has executed anything since {since}"),
            }
        }
        Obstacle::Restarted { times: n, reason: Suspicion::DeployTimeout, timeout } => format!(
            "the job restarted {}, because workers did not start their tasks within \
             `cluster.deploy-timeout` ({timeout})",
            how_often(n)
        ),
        Obstacle::Restarted { times: n, reason, .. } => {
            format!("the job restarted {}: {}", how_often(n), reason.text())
        }
    }
}

/// Describes data that was destroyed permanently, and the faults that destroyed it.
pub fn describe_proof(proof: &LossProof) -> String {
    match proof {
        LossProof::Quorum { voters, logs } => format!(
            "{} of {voters} coordinators cannot recover, and a quorum needs {}: {}",
            logs.len(),
            quorum(*voters),
            describe_destroyed(logs)
        ),
        LossProof::Core { part } => {
            format!("permanent faults have left the job too few working processes of `{part}`")
        }
        LossProof::Checkpoint { checkpoint, file, copies, .. } => format!(
            "no store has an undamaged copy of {file}, which checkpoint {checkpoint} needs: {}",
            describe_destroyed(copies)
        ),
        LossProof::Input { copies } => {
            format!("no store has an undamaged copy of the input: {}", describe_destroyed(copies))
        }
        LossProof::Outputs { log } => format!(
            "unpublished outputs were stored in {} only: {}",
            log.file,
            describe_destroyed(std::slice::from_ref(log))
        ),
        LossProof::Assumption { outage, timeout } => {
            format!("the outage lasted {}, the transaction timeout is {timeout}", span(*outage))
        }
    }
}

fn describe_destroyed(copies: &[DestroyedCopy]) -> String {
    let describe = |copy: &DestroyedCopy| {
        let how = match copy.how {
            DataLossKind::Rotted => "was corrupted",
            DataLossKind::Overwritten => "was overwritten",
            DataLossKind::NeverWritten => "was never written",
            DataLossKind::NeverSynced => "was never synced",
            DataLossKind::Wiped => "was wiped",
        };
        let cause = copy.fault.map_or(String::new(), |fault| format!(" (fault {fault})"));
        format!("the copy on {} {how} at {}{cause}", copy.who, instant(copy.at))
    };
    copies.iter().map(describe).collect::<Vec<_>>().join(", ")
}
