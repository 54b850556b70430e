//! The rows after an upgrade. Three runs stop half way, and continue from their savepoint: the old
//! job, the new job, and the old one as the new one. All have the same order and the same times. If
//! the first two agree, a difference of the third is the upgrade's. Otherwise the contents of
//! states tell.

use std::sync::Arc;

use serde_json::Value;
use stormglass_jvm::row_parts::{CLOCK_SHIFT, Parts, from_text, of_row};

use super::reference::{CALM, arrivals};
use super::replay::OperatorAt;
use super::results::Results;
use super::{Diagnosis, Mistake};
use crate::cluster::ClusterHost;
use crate::graph::Chain;
use crate::input::InputPartition;
use crate::job::LoadedJob;
use crate::local_run::LocalRun;
use crate::protocol::HostFailure;

/// A job, and the input as its sources read it.
type Version<'a> = (&'a Arc<LoadedJob>, &'a [InputPartition]);

/// Judges the last upgrade of a host. Each sink that is not compared gets a remark.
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
        let reason = "the jobs have other sources";
        return Ok(sinks.iter().map(|sink| uncompared(&sink.name, reason)).collect());
    };
    let (old, new): (Version<'_>, Version<'_>) =
        ((old_job, &old_input), (new_job, &host.partitions));
    let (old_alone, new_alone) = (run(host, [old, old], 0)?, run(host, [new, new], 0)?);
    let (upgraded, shifted) = (run(host, [old, new], 0)?, run(host, [new, new], CLOCK_SHIFT)?);
    let (resets, mut all) = (resets(host, [old_job, new_job])?, Vec::new());
    for (index, sink) in sinks.iter().enumerate() {
        let earlier = old_sinks.iter().position(|old| old.name == sink.name);
        let agrees = |left_out: &Parts| {
            earlier
                .is_some_and(|at| old_alone.table(at, left_out) == new_alone.table(index, left_out))
        };
        // Another graph draws other random numbers.
        let agreed =
            [Parts::new(), new_alone.volatile_parts(&shifted, index)].into_iter().find(agrees);
        let left_out = agreed.clone().unwrap_or_default();
        let [found, right] = [&upgraded, &new_alone].map(|run| run.table(index, &left_out));
        if upgraded.rows(index).chain(new_alone.rows(index)).next().is_none() {
            all.push(uncompared(&sink.name, "it has none by the end of the input"));
        } else if found == right {
            let sink = sink.name.clone();
            all.extend(
                (!left_out.is_empty()).then_some(Diagnosis::Volatile { sink, parts: left_out }),
            );
        } else if agreed.is_none() && !resets.iter().any(|reset| reset.is_renamed) {
            let dropped = String::from_iter(resets.iter().map(|reset| format!("; {}", reset.text)));
            let reason = format!("the jobs also differ when each runs alone{dropped}");
            all.push(uncompared(&sink.name, &reason));
        } else {
            let (difference, rows) = found.difference_from(&right);
            let seen = match &resets[..] {
                [] => "both jobs give it the same rows, unless the new one starts from the old \
                       one's savepoint"
                    .into(),
                some => Vec::from_iter(some.iter().map(|reset| &*reset.text)).join("; "),
            };
            let cause = seen + "; keep the names, units and keys of all that is in state";
            let effect = format!("Rows of {} after the savepoint: {difference}", sink.name);
            let at = OperatorAt { chain: sink.chain, index: sink.operator };
            let mistake = new_job.graph.mistake(at, cause, effect);
            all.push(Diagnosis::Mistake(Mistake { rows, ..mistake }));
        }
    }
    Ok(all)
}

/// Fields in a state that the new job does not find as the old one has left them.
struct Reset {
    text: String,
    /// Whether other fields start empty in their place.
    is_renamed: bool,
}

/// Restores the savepoint in both jobs, and compares the contents of each state.
fn resets(host: &ClusterHost, jobs: [&Arc<LoadedJob>; 2]) -> Result<Vec<Reset>, HostFailure> {
    let (before, after) =
        (host.session.match_states(jobs[0])?, host.session.match_states(jobs[1])?);
    let mut all = Vec::new();
    for new in after.iter().filter(|state| !state.contents.is_empty()) {
        let Some(old) = before.iter().find(|old| old.id == new.id && old.state == new.state) else {
            continue;
        };
        let [old_fields, new_fields] = [old, new].map(|state| fields(&state.contents));
        let only = |one: &Parts, other| Vec::from_iter(one.difference(other).cloned()).join("`, `");
        let (lost, added) = (only(&old_fields, &new_fields), only(&new_fields, &old_fields));
        let mut text = format!("the state `{}` of {} loses `{lost}`", new.state, new.operator);
        if !added.is_empty() {
            text += &format!(", and `{added}` starts empty");
        }
        all.extend((!lost.is_empty()).then_some(Reset { text, is_renamed: !added.is_empty() }));
    }
    Ok(all)
}

/// Returns the innermost names of the fields in these values.
fn fields(values: &[String]) -> Parts {
    let parts = values.iter().flat_map(|text| of_row(&Value::Null, &from_text(text)));
    let is_name = |word: &&str| word.parse::<usize>().is_err();
    let innermost = |path: &str| Some(path.split_once('.')?.1.rsplit('.').find(is_name)?.into());
    parts.filter_map(|(path, _)| innermost(&path)).collect()
}

/// Returns the partitions of a host with the chains of another job; `None` if its sources differ.
fn input_of(job: &LoadedJob, host: &ClusterHost) -> Option<Vec<InputPartition>> {
    let sources = |chains: &[Chain]| {
        let all = chains.iter().enumerate().filter(|(_, chain)| chain.source.is_some());
        let mut all = Vec::from_iter(all.map(|(index, chain)| (chain.topics().to_vec(), index)));
        all.sort();
        all.into_iter().unzip::<_, _, Vec<_>, Vec<_>>()
    };
    let (topics, chains) = sources(&job.graph.chains);
    let (own_topics, own_chains) = sources(&host.session.job().graph.chains);
    let moved = |partition: &InputPartition| {
        let rank = own_chains.iter().position(|chain| *chain == partition.chain)?;
        Some(InputPartition { chain: chains[rank], ..partition.clone() })
    };
    (topics == own_topics).then(|| host.partitions.iter().map(moved).collect())?
}

/// Returns the results after the savepoint. `shift` is added to the clock, in milliseconds.
fn run(host: &ClusterHost, versions: [Version<'_>; 2], shift: i64) -> Result<Results, HostFailure> {
    let [(first, first_input), (second, second_input)] = versions;
    let (arrivals, epoch) = (arrivals(first_input), host.epoch + shift);
    let (before, after) = arrivals.split_at(arrivals.len() / 2);
    let mut run = LocalRun::new(first, CALM, epoch);
    run.read(host, first_input, before, epoch)?;
    run.upgrade_to(second, run.now)?;
    run.read(host, second_input, after, epoch)?;
    run.finish()
}
