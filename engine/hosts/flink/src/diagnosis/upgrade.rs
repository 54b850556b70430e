//! Checks the output after an upgrade. Three runs stop halfway with a savepoint and continue from
//! it: old job to old job, new to new, and old to new. All use the same record order and times. If
//! the first two agree, any difference in the third is caused by the upgrade. Otherwise the
//! restored state contents are compared.

use std::sync::Arc;

use serde_json::Value;
use stormglass_jvm::row_parts::{CLOCK_SHIFT, Parts, from_text, of_row};

use super::reference::{UNTRACED, arrivals};
use super::replay::OperatorAt;
use super::results::Results;
use super::{Diagnosis, RootCause};
use crate::cluster::ClusterHost;
use crate::graph::Chain;
use crate::input::InputPartition;
use crate::job::LoadedJob;
use crate::local_run::LocalRun;
use crate::protocol::HostFailure;

/// A job, and the input as its sources read it.
type Version<'a> = (&'a Arc<LoadedJob>, &'a [InputPartition]);

/// Checks the last upgrade of a host. Each sink that is not compared gets a remark.
pub fn of_upgrade(host: &ClusterHost) -> Vec<Diagnosis> {
    compare(host).unwrap_or_else(|failure| vec![Diagnosis::Undecided(failure.to_string())])
}

fn uncompared(sink: &str, reason: &str) -> Diagnosis {
    let text = format!("its rows after the upgrade are not compared, because {reason}");
    Diagnosis::Remark { sink: sink.into(), text }
}

fn compare(host: &ClusterHost) -> Result<Vec<Diagnosis>, HostFailure> {
    let [.., old_job, new_job] = &host.session.jobs[..] else { return Ok(Vec::new()) };
    let (old_sinks, sinks) = (&old_job.graph.sinks, &new_job.graph.sinks);
    let Some(old_input) = input_of(old_job, host) else {
        let reason = "the jobs have different sources";
        return Ok(sinks.iter().map(|sink| uncompared(&sink.name, reason)).collect());
    };
    let (old, new): (Version<'_>, Version<'_>) =
        ((old_job, &old_input), (new_job, &host.partitions));
    let (old_alone, new_alone) = (run(host, [old, old], 0)?, run(host, [new, new], 0)?);
    let (upgraded, shifted) = (run(host, [old, new], 0)?, run(host, [new, new], CLOCK_SHIFT)?);
    let (resets, mut findings) = (resets(host, [old_job, new_job])?, Vec::new());
    for (index, sink) in sinks.iter().enumerate() {
        let old_index = old_sinks.iter().position(|old| old.name == sink.name);
        let agrees = |left_out: &Parts| {
            old_index.is_some_and(|position| {
                old_alone.table(position, left_out) == new_alone.table(index, left_out)
            })
        };
        // Find the fields to ignore so that the two jobs agree when each runs alone: none, or else
        // the nondeterministic ones, because a different graph draws different random numbers.
        let agreed =
            [Parts::new(), new_alone.volatile_parts(&shifted, index)].into_iter().find(agrees);
        let left_out = agreed.clone().unwrap_or_default();
        let [found, expected] = [&upgraded, &new_alone].map(|run| run.table(index, &left_out));
        if upgraded.rows(index).chain(new_alone.rows(index)).next().is_none() {
            findings.push(uncompared(&sink.name, "it has no rows by the end of the input"));
        } else if found == expected {
            let sink = sink.name.clone();
            if !left_out.is_empty() {
                findings.push(Diagnosis::Volatile { sink, parts: left_out });
            }
        } else if agreed.is_none() && !resets.iter().any(|reset| reset.is_renamed) {
            let dropped = String::from_iter(resets.iter().map(|reset| format!("; {}", reset.text)));
            let reason = format!("the jobs also differ when each runs alone{dropped}");
            findings.push(uncompared(&sink.name, &reason));
        } else {
            let difference = found.anomalies(&expected);
            let rows = found.examples(&expected);
            let seen = match &resets[..] {
                [] => {
                    "its rows differ only if the new job starts from the old job's savepoint".into()
                }
                some => Vec::from_iter(some.iter().map(|reset| &*reset.text)).join("; "),
            };
            let cause = seen + "; keep the field names, units and keys of all state";
            let effect = format!("Rows of {} after the savepoint: {difference}", sink.name);
            let position = OperatorAt { chain: sink.chain, index: sink.operator };
            let root_cause = new_job.graph.root_cause(position, cause, effect);
            findings.push(Diagnosis::Bug(RootCause { rows, ..root_cause }));
        }
    }
    Ok(findings)
}

/// Fields of a state that the new job does not restore from the old job's savepoint.
struct Reset {
    text: String,
    /// Whether other fields start empty in their place.
    is_renamed: bool,
}

/// Restores the savepoint in both jobs, and compares the contents of each state.
fn resets(host: &ClusterHost, jobs: [&Arc<LoadedJob>; 2]) -> Result<Vec<Reset>, HostFailure> {
    let (before, after) =
        (host.session.match_states(jobs[0])?, host.session.match_states(jobs[1])?);
    let mut resets = Vec::new();
    for new in after.iter().filter(|state| !state.contents.is_empty()) {
        let Some(old) = before.iter().find(|old| old.id == new.id && old.state == new.state) else {
            continue;
        };
        let [old_fields, new_fields] = [old, new].map(|state| fields(&state.contents));
        let names_only_in =
            |names: &Parts, other| Vec::from_iter(names.difference(other).cloned()).join("`, `");
        let (lost, added) =
            (names_only_in(&old_fields, &new_fields), names_only_in(&new_fields, &old_fields));
        let mut text = format!("the state `{}` of {} loses `{lost}`", new.state, new.operator);
        if !added.is_empty() {
            text += &format!(", and `{added}` starts empty");
        }
        if !lost.is_empty() {
            resets.push(Reset { text, is_renamed: !added.is_empty() });
        }
    }
    Ok(resets)
}

/// Returns the innermost names of the fields in these values.
fn fields(values: &[String]) -> Parts {
    let parts = values.iter().flat_map(|text| of_row(&Value::Null, &from_text(text)));
    let is_name = |word: &&str| word.parse::<usize>().is_err();
    let innermost = |path: &str| Some(path.split_once('.')?.1.rsplit('.').find(is_name)?.into());
    parts.filter_map(|(path, _)| innermost(&path)).collect()
}

/// Maps a host's partitions to the chains of another job; `None` if its sources differ.
fn input_of(job: &LoadedJob, host: &ClusterHost) -> Option<Vec<InputPartition>> {
    let sources = |chains: &[Chain]| {
        let by_topics = chains.iter().enumerate().filter(|(_, chain)| chain.source.is_some());
        let mut by_topics =
            Vec::from_iter(by_topics.map(|(index, chain)| (chain.topics().to_vec(), index)));
        by_topics.sort();
        by_topics.into_iter().unzip::<_, _, Vec<_>, Vec<_>>()
    };
    let (topics, chains) = sources(&job.graph.chains);
    let (host_topics, host_chains) = sources(&host.session.job().graph.chains);
    let moved = |partition: &InputPartition| {
        let rank = host_chains.iter().position(|chain| *chain == partition.chain)?;
        Some(InputPartition { chain: chains[rank], ..partition.clone() })
    };
    (topics == host_topics).then(|| host.partitions.iter().map(moved).collect())?
}

/// Returns the results after the savepoint. `shift` is added to the clock, in milliseconds.
fn run(host: &ClusterHost, versions: [Version<'_>; 2], shift: i64) -> Result<Results, HostFailure> {
    let [(first, first_input), (second, second_input)] = versions;
    let (arrivals, epoch) = (arrivals(first_input), host.epoch + shift);
    let (before, after) = arrivals.split_at(arrivals.len() / 2);
    let mut run = LocalRun::new(first, UNTRACED, epoch);
    run.read(host, first_input, before, epoch)?;
    run.upgrade_to(second, run.now)?;
    run.read(host, second_input, after, epoch)?;
    run.finish()
}
