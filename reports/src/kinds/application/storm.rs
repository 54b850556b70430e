//! The Storm-specific parts of an application job: options, findings, and tuple accounting.
//!
//! *Tuple accounting* follows each spout record through the topology, and determines whether it was
//! completed, failed or lost. The *reference* is the run without faults.

use std::path::{Path, PathBuf};
use std::str::Chars;

use stormglass_applications::job::{ApplicationJob, Guarantee};
use stormglass_applications::platform::Platform;
use stormglass_applications::reference::{Reference, names_part};
use stormglass_applications::storm::account::Account;
use stormglass_applications::storm::bug::{TopologyBug, TopologyBugKind};
use stormglass_harness::exit::CommandError;
use stormglass_sim::settings::nearest;

use super::sentences::quoted;
use crate::cli::application::ApplicationArgs;
use crate::files::jars::{has_entry, jars_in};
use crate::report::PagePart;
use crate::text::words::{instant, join_with_and, plural};

/// The main class that runs a Flux file.
pub(super) const FLUX: &str = "org.apache.storm.flux.Flux";
/// A class whose presence shows that a jar bundles Storm.
const WORKER: &str = "org/apache/storm/daemon/worker/Worker.class";
/// Default of `--tuples`.
const DEFAULT_TUPLES: u64 = 200;

/// Finds the user's Storm, and adds it to the class path.
pub(super) fn platform(
    class_path: &mut Vec<String>,
    args: &ApplicationArgs,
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
            "{} has no `storm-client` jar\nhelp: name a Storm 2 release, or a folder of jars",
            folder.display()
        ))?;
        class_path.extend(libraries);
    } else if !class_path.iter().any(is_client) && !has_entry(&class_path[0], &[], &[WORKER]) {
        let help = "name a Storm 2 release or a folder of its jars with --storm DIR";
        return Err(format!("{} needs Storm\nhelp: {help}", class_path[0]).into());
    }
    Ok(Platform::Storm { tuples: args.tuples.unwrap_or(DEFAULT_TUPLES) })
}

/// Refuses a misspelt name in `--ignore`. Other unknown names are accepted: they may be dead-letter
/// topics, which a topology neither declares nor writes without faults.
pub(super) fn check_ignored(
    job: &ApplicationJob,
    reference: &Reference,
) -> Result<(), CommandError> {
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

fn unseen_ignored<'a>(job: &'a ApplicationJob, reference: &Reference) -> Vec<&'a String> {
    let is_seen = |name: &String| seen_names(reference).any(|seen| seen == name);
    job.ignored.iter().filter(|name| !names_part(name) && !is_seen(name)).collect()
}

/// Whether `name` looks like a typo of `known`. Their common prefix and suffix are ignored, because
/// related topics share those.
fn is_misspelling(name: &str, known: &str) -> bool {
    let (mut name, mut known) = (name.chars(), known.chars());
    for step in [Chars::next, Chars::next_back] {
        while step(&mut name.clone()).is_some_and(|letter| step(&mut known.clone()) == Some(letter))
        {
            step(&mut name);
            step(&mut known);
        }
    }
    nearest(name.as_str(), [known.as_str()]).is_some()
}

/// Refuses a guarantee that forbids duplicates if no sink is compared, because nothing could then
/// verify it.
pub(super) fn check_guarantee(
    job: &ApplicationJob,
    reference: &Reference,
) -> Result<(), CommandError> {
    let Some(trace) = reference.run.trace.as_ref().filter(|trace| !trace.topology.is_trident)
    else {
        return Ok(());
    };
    let forbids_repeats = job.guarantee == Some(Guarantee::ExactlyOnce)
        || job.guarantee == Some(Guarantee::AtMostOnce) && trace.replays();
    if forbids_repeats && (reference.rules.is_empty() || !reference.unstable.is_empty()) {
        let help =
            "use --guarantee at-least-once, or give an --input that determines its Kafka output";
        return Err(format!(
            "this guarantee cannot hold: Storm's replays reach a bolt twice\nhelp: {help}"
        )
        .into());
    }
    Ok(())
}

/// Says what the tuple accounting of a topology checks, and which sinks are not compared.
pub(super) fn claims(job: &ApplicationJob, reference: &Reference) -> Vec<String> {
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
        claims.push(format!("a simulated store replaces `{provider}`"));
    }
    claims.extend(trace.buffering_bolts().iter().map(|bolt| {
        format!("`{bolt}` emits tuples that derive from no record, so their loss goes undetected")
    }));
    let sinks = reference.run.sinks.keys();
    let uncompared =
        sinks.filter(|sink| !reference.rules.contains_key(*sink) || !reference.unstable.is_empty());
    claims.extend(uncompared.map(|sink| {
        format!(
            "the rows of `{sink}` are not compared: that needs acks, and an --input that \
             determines them"
        )
    }));
    claims.extend(unseen_ignored(job, reference).iter().map(|name| {
        format!(
            "--ignore excludes `{name}`, which is not a component and has no rows without faults"
        )
    }));
    claims
}

/// Formats the number of records with each outcome.
pub(super) fn account(account: &Account) -> String {
    let mut parts = vec![match account.replayed {
        0 => format!("{} complete", account.complete),
        again => format!("{} complete ({again} with a replay)", account.complete),
    }];
    let numbers = [(account.rejected, "failed by a bolt"), (account.lost, "lost")];
    parts.extend(
        numbers
            .iter()
            .filter(|number| number.0 > 0)
            .map(|(count, status)| format!("{count} {status}")),
    );
    parts
        .extend(account.pending.iter().map(|(bolt, count)| format!("{count} pending in `{bolt}`")));
    let updates =
        (account.updates > 0).then(|| format!("; {} of state", plural(account.updates, "update")));
    join_with_and(&parts) + &updates.unwrap_or_default()
}

/// Returns a sentence that says what the component does wrong, and the remedy.
pub(super) fn describe_bug(
    TopologyBug { kind, component, .. }: &TopologyBug,
) -> (String, &'static str) {
    let (behaviour, remedy) = match kind {
        TopologyBugKind::NotSerializable => (
            "has a value that cannot be serialized for another worker or for its state",
            "register its class with `Config.registerSerialization`; one worker would hide this",
        ),
        TopologyBugKind::ChangedAfterEmit => (
            "emits a value that changes before a bolt of the same worker receives it",
            "emit a new list and new objects each time",
        ),
        TopologyBugKind::WindowOutlastsTimeout => (
            "has a window that keeps tuples for longer than the message timeout",
            "raise `topology.message.timeout.secs` above the window's length and slide",
        ),
        TopologyBugKind::NoAck => (
            "drops a tuple without an ack, so that it times out",
            "call `ack` or `fail` on each path of `execute`, or extend `BaseBasicBolt`",
        ),
        TopologyBugKind::NoAnchor => (
            "emits a tuple without an anchor, so the lost tuple was not replayed",
            "pass the input to `emit`, as in `emit(input, values)`",
        ),
        TopologyBugKind::AckBeforeWork => (
            "acks a tuple before its work is done, so the lost work was not replayed",
            "ack after the last `emit`, and after each write is confirmed",
        ),
        TopologyBugKind::FailsAgainAndAgain => {
            ("has not completed a record in any of its replays", "see its errors with --logs")
        }
        TopologyBugKind::NoReplay => (
            "does not emit a lost tuple again",
            "give each tuple an id, emit it again after `fail`, and resume from the last acked \
             one after a restart; `topology.acker.executors` must not be 0",
        ),
        TopologyBugKind::StateInField => (
            "lost the state of acked tuples when its worker died",
            "keep it in a durable state provider or a database, not in a field or in memory",
        ),
        TopologyBugKind::BatchCountedTwice => (
            "has a state that counts a failed attempt of a batch, and also its replay",
            "use a transactional spout and state; an opaque state needs a replay with all keys of \
             the failed attempt, and an aggregator that does not change its arguments",
        ),
        TopologyBugKind::BatchChanged => (
            "has a state that skips a replayed batch, although its tuples differ",
            "use an opaque state, or a spout that replays the same batch",
        ),
    };
    (format!("`{component}` {behaviour}"), remedy)
}

pub(super) fn describe_evidence(bug: &TopologyBug, part: &mut PagePart) {
    let hops = bug.path.iter().map(|hop| {
        format!("{} `{}` to `{}`: [{}]", instant(hop.at), hop.from, hop.to, hop.values.join(", "))
    });
    part.each("tuple", hops);
    let labels = match bug.kind {
        TopologyBugKind::ChangedAfterEmit => ["emitted", "received"],
        TopologyBugKind::StateInField => ["before", "after"],
        TopologyBugKind::BatchCountedTwice | TopologyBugKind::BatchChanged => ["expected", "found"],
        _ => ["error", "error"],
    };
    labels.into_iter().zip(&bug.evidence).for_each(|(label, text)| part.line(label, text));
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
