//! The options, the findings and the account of a topology of Storm.

use std::path::{Path, PathBuf};
use std::str::Chars;

use stormglass_harness::exit::CommandError;
use stormglass_programs::job::{Guarantee, ProgramJob};
use stormglass_programs::platform::Platform;
use stormglass_programs::reference::{Reference, names_part};
use stormglass_programs::storm::account::Account;
use stormglass_programs::storm::mistake::{Mistake, MistakeKind};
use stormglass_sim::settings::nearest;

use super::sentences::quoted;
use crate::cli::program::ProgramArgs;
use crate::files::jars::{has_entry, jars_in};
use crate::report::PagePart;
use crate::text::words::{instant, join_with_and, plural};

pub(super) const FLUX: &str = "org.apache.storm.flux.Flux";
const WORKER: &str = "org/apache/storm/daemon/worker/Worker.class";
const DEFAULT_TUPLES: u64 = 200;

/// Finds the user's Storm, and adds it to the class path.
pub(super) fn platform(
    class_path: &mut Vec<String>,
    args: &ProgramArgs,
) -> Result<Platform, CommandError> {
    let is_client = |jar: &String| {
        Path::new(jar)
            .file_name()
            .is_some_and(|name| name.to_string_lossy().starts_with("storm-client"))
    };
    let home = std::env::var_os("STORM_HOME").filter(|_| !class_path.iter().any(is_client));
    if let Some(folder) = args.storm.clone().or(home.map(PathBuf::from)) {
        let jars = [folder.join("lib-worker"), folder.clone()].map(|folder| jars_in(&folder));
        let libraries = jars.into_iter().find(|jars| jars.iter().any(is_client)).ok_or(format!(
            "{} has no `storm-client` jar\nhelp: name a release of Storm 2, or a folder of jars",
            folder.display()
        ))?;
        class_path.extend(libraries);
    } else if !class_path.iter().any(is_client) && !has_entry(&class_path[0], &[], &[WORKER]) {
        let help = "name a release of Storm 2 or a folder of its jars with --storm DIR";
        return Err(format!("{} needs Storm\nhelp: {help}", class_path[0]).into());
    }
    Ok(Platform::Storm { tuples: args.tuples.unwrap_or(DEFAULT_TUPLES) })
}

/// Refuses a misspelt name to ignore. Any other can be that of a topic for dead letters, which a
/// topology neither declares nor writes without faults.
pub(super) fn check_ignored(job: &ProgramJob, reference: &Reference) -> Result<(), CommandError> {
    for name in unseen_ignored(job, reference) {
        if let Some(meant) = seen_names(reference).find(|seen| is_misspelling(name, seen)) {
            let help = format!("did you mean `{meant}`?");
            return Err(format!("--ignore {name} matches nothing\nhelp: {help}").into());
        }
    }
    Ok(())
}

/// Returns the components and the sinks of the run without faults.
fn seen_names(reference: &Reference) -> impl Iterator<Item = &String> {
    let traces = reference.run.trace.iter();
    traces.flat_map(|trace| trace.topology.components.iter().chain(reference.run.sinks.keys()))
}

fn unseen_ignored<'a>(job: &'a ProgramJob, reference: &Reference) -> Vec<&'a String> {
    let is_seen = |name: &String| seen_names(reference).any(|seen| seen == name);
    job.ignored.iter().filter(|name| !names_part(name) && !is_seen(name)).collect()
}

/// Compares two names without their common start and end, which related topics share.
fn is_misspelling(name: &str, known: &str) -> bool {
    let (mut name, mut known) = (name.chars(), known.chars());
    for step in [Chars::next, Chars::next_back] {
        while step(&mut name.clone()).is_some_and(|own| step(&mut known.clone()) == Some(own)) {
            step(&mut name);
            step(&mut known);
        }
    }
    nearest(name.as_str(), [known.as_str()]).is_some()
}

/// Refuses a promise that nothing would check.
pub(super) fn check_promise(job: &ProgramJob, reference: &Reference) -> Result<(), CommandError> {
    let Some(trace) = reference.run.trace.as_ref().filter(|it| !it.topology.is_trident) else {
        return Ok(());
    };
    let forbids_repeats = job.guarantee == Some(Guarantee::ExactlyOnce)
        || job.guarantee == Some(Guarantee::AtMostOnce) && trace.replays();
    if forbids_repeats && (reference.rules.is_empty() || !reference.unstable.is_empty()) {
        let help = "state at-least-once, or give it an --input that decides its rows in Kafka";
        return Err(format!("Storm's replays reach a bolt twice\nhelp: {help}").into());
    }
    Ok(())
}

/// Says what the account of a topology checks, and which sinks are not compared.
pub(super) fn claims(job: &ProgramJob, reference: &Reference) -> Vec<String> {
    let Some(trace) = &reference.run.trace else { return Vec::new() };
    let (topology, bolts) = (&trace.topology, quoted(&trace.topology.last_bolts));
    let at_least_once = format!("at least once in the tuples for {bolts}");
    let mut claims = vec![match job.guarantee {
        None | Some(Guarantee::ExactlyOnce) if !trace.states().is_empty() => {
            "each batch is committed, and counts once in the values that `persistentAggregate` \
             reads back"
                .to_string()
        }
        _ if topology.is_trident => "each batch is committed".into(),
        Some(Guarantee::AtLeastOnce | Guarantee::ExactlyOnce) => at_least_once,
        None if trace.tracking().all(|is_tracked| is_tracked) => at_least_once,
        None if trace.replays() => at_least_once + ", except those of spouts without ids",
        _ => format!("no error in the tuples for {bolts}, whose loss is permitted without acks"),
    }];
    if let Some(provider) = &topology.replaced_provider {
        claims.push(format!("a simulated store stands for `{provider}`"));
    }
    claims.extend(trace.buffering_bolts().iter().map(|bolt| {
        format!("`{bolt}` emits tuples that stem from no record: the account misses their loss")
    }));
    let sinks = reference.run.sinks.keys();
    let uncompared =
        sinks.filter(|sink| !reference.rules.contains_key(*sink) || !reference.unstable.is_empty());
    claims.extend(uncompared.map(|sink| {
        format!(
            "the rows of `{sink}` are not compared: that needs acks, and an --input that \
             decides them"
        )
    }));
    claims.extend(unseen_ignored(job, reference).iter().map(|name| {
        format!("you leave out `{name}`, which is no component and has no rows without faults")
    }));
    claims
}

pub(super) fn account(account: &Account) -> String {
    let mut parts = vec![match account.replayed {
        0 => format!("{} complete", account.complete),
        again => format!("{} complete ({again} with a replay)", account.complete),
    }];
    let numbers = [(account.rejected, "failed by a bolt"), (account.lost, "lost")];
    parts.extend(
        numbers.iter().filter(|it| it.0 > 0).map(|(count, fate)| format!("{count} {fate}")),
    );
    parts
        .extend(account.pending.iter().map(|(bolt, count)| format!("{count} pending in `{bolt}`")));
    let updates =
        (account.updates > 0).then(|| format!("; {} of state", plural(account.updates, "update")));
    join_with_and(&parts) + &updates.unwrap_or_default()
}

/// Returns what the component does, and the remedy.
pub(super) fn mistake(Mistake { kind, component, .. }: &Mistake) -> (String, &'static str) {
    let (deed, remedy) = match kind {
        MistakeKind::NotSerializable => (
            "has a value that cannot be serialized for another worker or for its state",
            "register its class with `Config.registerSerialization`; one worker would hide this",
        ),
        MistakeKind::ChangedAfterEmit => (
            "emits a value that changes before a bolt of the same worker receives it",
            "emit a new list and new objects each time",
        ),
        MistakeKind::WindowOutlastsTimeout => (
            "has a window that keeps tuples for longer than the message timeout",
            "raise `topology.message.timeout.secs` above the window's length and slide",
        ),
        MistakeKind::NoAck => (
            "drops a tuple without an ack, so that it times out",
            "call `ack` or `fail` on each path of `execute`, or extend `BaseBasicBolt`",
        ),
        MistakeKind::NoAnchor => (
            "emits a tuple without an anchor: that was lost, and nothing replays its record",
            "pass the input to `emit`, as in `emit(input, values)`",
        ),
        MistakeKind::AckBeforeWork => (
            "acks a tuple before its work is done: that was lost, and nothing replays its record",
            "ack after the last `emit`, and after each write is confirmed",
        ),
        MistakeKind::FailsAgainAndAgain => {
            ("has not completed a record in any of its replays", "see its errors with --logs")
        }
        MistakeKind::NoReplay => (
            "does not emit a lost tuple again",
            "give each tuple an id, emit it again after `fail`, and resume from the last acked \
             one after a restart",
        ),
        MistakeKind::StateInField => (
            "has lost state of acked tuples with its worker",
            "keep it in a durable state provider or a database, not in a field or in memory",
        ),
        MistakeKind::BatchCountedTwice => (
            "has a state that counts a failed attempt of a batch, and also its replay",
            "use a transactional spout and state; an opaque state needs a replay with all keys of \
             the failed attempt, and an aggregator that does not change its arguments",
        ),
        MistakeKind::BatchChanged => (
            "has a state that skips a replayed batch, although that has other tuples",
            "use an opaque state, or a spout that replays the same batch",
        ),
    };
    (format!("`{component}` {deed}"), remedy)
}

pub(super) fn describe_evidence(mistake: &Mistake, part: &mut PagePart) {
    let hops = mistake.path.iter().map(|hop| {
        format!("{} `{}` to `{}`: [{}]", instant(hop.at), hop.from, hop.to, hop.values.join(", "))
    });
    part.each("tuple", hops);
    let labels = match mistake.kind {
        MistakeKind::ChangedAfterEmit => ["emitted", "received"],
        MistakeKind::StateInField => ["before", "after"],
        MistakeKind::BatchCountedTwice | MistakeKind::BatchChanged => ["expected", "found"],
        _ => ["error", "error"],
    };
    labels.into_iter().zip(&mistake.evidence).for_each(|(label, text)| part.line(label, text));
}

#[cfg(test)]
mod tests {
    use super::is_misspelling;

    #[test]
    fn a_topic_for_dead_letters_is_no_misspelling() {
        for name in ["valid-order", "vaild-orders", "Valid_Orders", "valid-orderss"] {
            assert!(is_misspelling(name, "valid-orders"), "{name}");
        }
        for name in ["dead-letters", "valid-orders-dlq", "invalid-orders", "failed-orders"] {
            assert!(!is_misspelling(name, "valid-orders"), "{name}");
        }
    }
}
