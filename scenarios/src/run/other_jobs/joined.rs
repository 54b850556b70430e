//! Runs two jobs that a topic connects: the reader fetches from the writer's brokers while both
//! run.
//!
//! The reader's checkers need its whole input in advance, so the same deterministic world runs
//! twice. In the first run, the *rehearsal*, the reader is not checked, and the driver collects the
//! topic's records when it seals the topic. Nothing that influences the world may depend on these
//! records. A chain of jobs needs one rehearsal per topic.
//!
//! A reader that needs the records in its own service gets a copy instead, from a run of the writer
//! alone.
//!
//! To *seal* a topic is to end it once its writer has finished.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use stormglass_api::component::Record;
use stormglass_api::log::{InputLog, PartitionEnd};
use stormglass_cluster::cluster::topics_between_jobs::PublishedTopic;
use stormglass_connectors::kafka::joined::TopicContents;
use stormglass_sim::time::Span;
use stormglass_verdict::finding::UserText;

use crate::outcome::{Cause, RunOutcome, TopicFacts, Why};
use crate::run::setup::{RecordOptions, Seal, Setup, Upstream, with_topic};
use crate::run::{Run, checks};

/// The records that a job reads from another.
pub(crate) struct TopicInput {
    pub(crate) records: Vec<Vec<Record>>,
    /// All published records, if the topic is compacted.
    pub(crate) uncompacted: Option<Vec<Vec<Record>>>,
    pub(crate) facts: TopicFacts,
    seal: Option<Seal>,
}

impl Upstream {
    /// Runs the job without its reader, and returns a copy of the topic.
    pub(crate) fn copy(&self) -> TopicInput {
        let mut input = Run::start_publishing(self.setup.clone(), Some(self.topic)).read(0, self);
        input.facts.is_copy = true;
        input
    }
}

impl Setup {
    fn set_input(&mut self, input: TopicInput) {
        let end = PartitionEnd::Sealed;
        self.published = input.uncompacted.map(|records| with_topic(&self.log, records, end));
        self.log = with_topic(&self.log, input.records, end);
        self.topic = Some(input.facts);
    }

    /// Returns the input. If another job publishes it during the run, this rehearses the run.
    pub fn read_input(&self) -> InputLog {
        match self.upstream {
            Some(_) => Run::start(self.clone()).first.cluster.setup.log.clone(),
            None => self.log.clone(),
        }
    }
}

impl Run {
    /// Creates a run at time zero, after the rehearsals. Another run reads `published`.
    pub(crate) fn start_publishing(setup: Setup, published: Option<PublishedTopic>) -> Run {
        // Each job reads the topic of the next one.
        let mut chain = vec![setup];
        while let Some(upstream) = chain.last().and_then(|reader| reader.upstream.clone()) {
            chain.push(upstream.setup.clone());
        }
        for reader in (0..chain.len() - 1).rev() {
            let mut rehearsed = chain.clone();
            (rehearsed[0].record, rehearsed[0].fail_fast) = (RecordOptions::default(), false);
            let upstream = chain[reader].upstream.as_mut().expect("it has a successor");
            let input = Run::build(rehearsed, published).read(reader + 1, upstream);
            Arc::make_mut(upstream).seal = input.seal;
            chain[reader].set_input(input);
        }
        Run::build(chain, published)
    }

    /// Runs until the job at `index` of the chain is over, and returns what it has published.
    fn read(mut self, index: usize, upstream: &Upstream) -> TopicInput {
        // Job 0 is `first`. The others are in `submitted`, at their index minus one.
        let is_over = |run: &Run| index > 0 && run.submitted.has_ended(index - 1);
        // A trigger can stop the world at the very time of a sample, which is then still due.
        let next_stop = |run: &Run| run.next_sample.max(run.now() + Span::nanos(1));
        let panicked = catch_unwind(AssertUnwindSafe(|| {
            while !is_over(&self) && self.advance(next_stop(&self)) {}
        }));
        let (sealed, queue) = match index {
            0 => (self.first.sealer.sealed.clone(), self.observer_mut().queue.take()),
            _ => (self.submitted.run(index - 1).sealer.sealed.clone(), None),
        };
        let is_cut_short = panicked.is_err() || self.first.cluster.world.exceeded().is_some();
        let (job, outcome) = if index == 0 || is_cut_short {
            (self.first.cluster.job(), Ok(self.conclude(panicked.err())))
        } else {
            let checked = catch_unwind(AssertUnwindSafe(|| {
                self.submitted.with_run(&mut self.first.cluster, index - 1, checks::of_other_job)
            }));
            let job = self.submitted.run(index - 1).cluster.job();
            (job, checked.map_err(|payload| self.check_panicked(&*payload)))
        };
        let Upstream { setup: Setup { scenario, topology, .. }, topic, .. } = upstream;
        let mut facts = TopicFacts {
            scenario: scenario.name.clone(),
            verdict: "failed, because a check panicked".to_string(),
            sink: topology.component(topic.sink).name.to_string(),
            isolation: topic.isolation.name(),
            ..TopicFacts::default()
        };
        match outcome {
            Ok(outcome) => {
                facts.set_outcome(&outcome);
                facts.findings.adopt(outcome.findings, &job);
            }
            Err(panic) => facts.findings.violations.push(panic),
        }
        // Without a sealed topic, use the records of the queue. If there is no queue either, the
        // topic is lost.
        let Some((seal, contents)) = sealed else {
            if queue.is_none() && std::mem::take(&mut facts.held) {
                let why = UserText(format!(
                    "no broker has the topic of {} at the end of the run",
                    job.name
                ));
                facts.findings.mark_inconclusive(Cause::Undecided, Why::RowsNotComparable { why });
            }
            let records =
                queue.map_or(vec![Vec::new(); topic.partitions.into()], |queue| queue.records);
            return TopicInput { records, uncompacted: None, facts, seal: None };
        };
        let TopicContents { records, uncompacted, counts } = Arc::unwrap_or_clone(contents);
        let len = |partitions: &Vec<Vec<Record>>| {
            partitions.iter().map(|records| records.len() as u64).sum::<u64>()
        };
        let facts = TopicFacts {
            aborted: counts.aborted,
            lost: counts.lost,
            late: counts.late,
            longest_wait: counts.longest_wait,
            waited_for: counts.waited_for.map_or(String::new(), |task| topology.task_name(task)),
            compacted: uncompacted
                .as_ref()
                .map_or(0, |partitions| len(partitions).saturating_sub(len(&records))),
            ..facts
        };
        TopicInput { records, uncompacted, facts, seal: Some(seal) }
    }
}

impl TopicFacts {
    /// Sets the facts that follow from the outcome of the job that publishes the topic.
    pub(crate) fn set_outcome(&mut self, outcome: &RunOutcome) {
        self.held = outcome.findings.is_empty();
        self.verdict = outcome.summary();
        self.assumptions = outcome.assumptions_as(&self.scenario);
        self.record_outcomes.clone_from(&outcome.record_outcomes);
        self.subprocesses.add_run(&outcome.subprocesses);
        self.repeated = outcome.duplicates.outputs;
    }
}
