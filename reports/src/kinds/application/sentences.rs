//! The findings and doubts of a program, in words.

use stormglass_kafka_wire::events::BrokerEvent;
use stormglass_programs::cause::Cause;
use stormglass_programs::job::{Executable, Guarantee, ProgramJob};
use stormglass_programs::judge::{Doubt, ProgramFinding, WrongSink};
use stormglass_programs::outcome::{Ending, ProgramOutcome};
use stormglass_programs::rows::{Parts, Row, Shape};

use super::storm;
use crate::text::words::{join_with_and, plural, span};

pub(super) const IN_STEP: &str = "its rows depend on the order of its input, so each record waits \
                                  until the earlier ones are committed; other orders, and batches, \
                                  are not tried";

pub(super) fn command(job: &ProgramJob) -> String {
    match &job.executable {
        Executable::Jar { class_path, .. } => {
            format!("`{}`", class_path.first().map_or("", |jar| jar))
        }
        Executable::Command { line, .. } => format!("`{line}`"),
    }
}

pub(super) fn engine(job: &ProgramJob) -> &'static str {
    if job.is_repeatable() {
        "the virtual clock"
    } else {
        "the real clock, where a seed need not repeat"
    }
}

pub(super) fn guarantee(guarantee: Guarantee) -> &'static str {
    match guarantee {
        Guarantee::AtMostOnce => "at most once",
        Guarantee::AtLeastOnce => "at least once",
        Guarantee::ExactlyOnce => "exactly once",
    }
}

pub(super) fn quoted<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    join_with_and(&Vec::from_iter(names.into_iter().map(|name| format!("`{name}`"))))
}

/// Names parts, and many by the parts that contain them.
pub(super) fn named_parts(parts: &Parts) -> String {
    const MAX_NAMES: usize = 5;
    let cut = |depth| {
        Parts::from_iter(
            parts.iter().map(|part| Vec::from_iter(part.split('.').take(depth)).join(".")),
        )
    };
    let mut depths = [usize::MAX, 3, 2].into_iter().map(cut);
    quoted(&depths.find(|names| names.len() <= MAX_NAMES).unwrap_or_else(|| cut(1)))
}

pub(super) fn row(row: &Row) -> String {
    if row.key.is_null() { row.value.to_string() } else { format!("{} -> {}", row.key, row.value) }
}

/// Says what is wrong.
pub(super) fn finding(finding: &ProgramFinding) -> String {
    let Some(WrongSink { name, shape, guarantee: promise, difference }) = &finding.sink else {
        return match &finding.cause {
            Cause::Storm(mistake) => storm::mistake(mistake).0,
            Cause::OffsetReset => "a spout has skipped records of its input".into(),
            Cause::RebalanceLoop { .. } => {
                "the program drops out of its group while it works".into()
            }
            _ => "the program does not get through its input".into(),
        };
    };
    let (missing, repeated, unexpected) =
        (&difference.missing, &difference.repeated, &difference.unexpected);
    let has_key = |row: &&Row| unexpected.iter().any(|other| other.key == row.key);
    let changed = if *shape == Shape::Table { missing.iter().filter(has_key).count() } else { 0 };
    let numbers = [
        (changed, "wrong value"),
        (missing.len() - changed, "missing row"),
        (repeated.len(), "repeated row"),
        (unexpected.len() - changed, "unexpected row"),
    ];
    let numbers = numbers.iter().filter(|(count, _)| *count > 0);
    let numbers =
        join_with_and(&Vec::from_iter(numbers.map(|(count, noun)| plural(*count as u64, noun))));
    match finding.cause {
        Cause::MissingRepartition => {
            format!("`{name}` has {numbers}, compared with a run on one partition")
        }
        _ => format!("`{name}` has {numbers}; the promise is {}", guarantee(*promise)),
    }
}

/// Returns the cause and its remedy.
pub(super) fn cause(cause: &Cause) -> (String, &'static str) {
    match cause {
        Cause::MissingRepartition => (
            "the result depends on the partitions: records that belong together reach different \
             tasks"
                .into(),
            "call `repartition()` after the key has changed, before the processor with state",
        ),
        Cause::StateWithoutChangelog { changelogs } => (
            format!(
                "the rows depend on earlier records, and that state did not move or come back \
                 with its partitions; {}",
                match changelogs.is_empty() {
                    true => "the program writes no changelog".to_string(),
                    false => format!("only {} can be restored", quoted(changelogs)),
                }
            ),
            "keep state in a store with logging, not in a field or a local file",
        ),
        Cause::OffsetReset => (
            "a consumer began after records that were not processed, as one without a committed \
             offset does"
                .into(),
            "set `auto.offset.reset` to `earliest`",
        ),
        Cause::CommitBeforeEffect => (
            "an offset was committed before its effect: the group has committed all records, and \
             these rows were not written"
                .into(),
            "commit a record, or mark it as seen, only when its work is done and its output is \
             acknowledged; auto-commit does not wait for other threads",
        ),
        Cause::LastOffsetCommitted => (
            "the committed offset is that of the last record, not of the next one".into(),
            "commit `offset + 1`",
        ),
        Cause::OffsetsOutsideTransaction => (
            "rows are written in a transaction, but offsets are committed outside it".into(),
            "use `sendOffsetsToTransaction`, and switch auto-commit off",
        ),
        Cause::RetryWithoutIdempotence { records } => (
            format!(
                "{} sent again by a producer without idempotence, after an answer was lost",
                were(*records, "record")
            ),
            "set `enable.idempotence` to `true`",
        ),
        Cause::RebalanceLoop { times, reason } => (
            format!(
                "a loop of rebalances: a running member left its group {}; {}",
                plural(*times, "time"),
                match reason.as_str() {
                    "" => "its client names no reason, as after `max.poll.interval.ms`".to_string(),
                    reason => format!("its reason is \"{reason}\""),
                }
            ),
            "do less work between two polls, or raise `max.poll.interval.ms`",
        ),
        Cause::EffectBeforeCommit { records, is_stateful } => (
            format!(
                "{} delivered again, and no transaction took their first effects back{}",
                were(*records, "record"),
                if *is_stateful { "; state that is lost at a restart can add to this" } else { "" }
            ),
            "write rows and offsets in one transaction, or make the effects idempotent",
        ),
        Cause::CrashLoop { times } => (
            format!("instances have ended by themselves {}", plural(*times, "time")),
            "see their last output",
        ),
        Cause::Storm(mistake) => storm::mistake(mistake),
        Cause::Unknown => ("not found in the requests".into(), ""),
    }
}

fn were(count: u64, noun: &str) -> String {
    format!("{} {}", plural(count, noun), if count == 1 { "was" } else { "were" })
}

/// Returns the reason why a run is not judged, its remedy, and a name for its kind.
pub(super) fn doubt(
    doubt: &Doubt,
    job: &ProgramJob,
    run: &ProgramOutcome,
) -> (String, String, &'static str) {
    let (sentence, remedy, name) = match (doubt, &run.ending) {
        (Doubt::NoOutput, _) if run.trace.is_some() => (
            "no spout has emitted a tuple".into(),
            "check its input and its arguments",
            "no-output",
        ),
        (Doubt::Silenced, _) => (
            "a spout has emitted ten times its limit, and was stopped".into(),
            "raise --tuples, unless it replays a tuple for ever",
            "silenced",
        ),
        (Doubt::Pending(bolt), _) => (
            match bolt {
                Some(bolt) => format!("`{bolt}` still has tuples that it has not acked"),
                None => "no record is complete, even without faults".into(),
            },
            "if a bolt waits for more tuples or for a timer, raise --tuples or --quiet-time",
            "pending",
        ),
        (_, Ending::Unconnected) if run.trace.is_some() => (
            "`main` has submitted no topology".into(),
            "check --class and its arguments (after `--`); --logs shows its output",
            "unconnected",
        ),
        (Doubt::NoOutput, _) => (
            "the program has read its input, and has written nothing".into(),
            "check the format and the keys of the input; name other effects with --effects or \
             --printed",
            "no-output",
        ),
        (Doubt::DependsOnTiming(sink, parts), _) => {
            let sentence = format!("without any fault, the rows of `{sink}` depend on timing");
            let remedy = format!(
                "they differ in {}: leave a part or the sink out with --ignore, or state --table \
                 or --stream",
                if parts.is_empty() {
                    "how their parts are combined".into()
                } else {
                    named_parts(parts)
                }
            );
            return (sentence, remedy, "depends-on-timing");
        }
        (Doubt::NewSink(sink), _) => (
            format!("`{sink}` has rows, and has none without faults"),
            "if it may, leave it out with --ignore",
            "new-sink",
        ),
        (Doubt::RowsAlike(sink), _) => (
            format!(
                "the compared parts of `{sink}` are equal in all rows, so a repeated row could \
                 hide a lost one"
            ),
            "give the rows a key, or a field or a word that names their record",
            "rows-alike",
        ),
        (Doubt::RepeatsUnknown, _) => (
            "values differ after a second delivery, and a run with repeated records has not ended"
                .into(),
            "try a smaller input",
            "repeats-unknown",
        ),
        (Doubt::NoFaultTookEffect, _) => ("no fault took effect".into(), "", "no-fault"),
        (_, Ending::Failed(reason)) => (reason.clone(), "", "host"),
        (_, Ending::Unconnected) => (
            "the program has not connected to Kafka".into(),
            match job.is_repeatable() {
                true => {
                    "check its arguments (after `--`), --env and --property; --logs shows its \
                     output. A job for Flink needs `--flink auto`"
                }
                false => "let it read KAFKA_BOOTSTRAP_SERVERS, pass {broker}, or use --port",
            },
            "unconnected",
        ),
        (_, Ending::Unread(topics)) => (
            format!(
                "the program has not read {} within {}",
                quoted(topics),
                span(job.timing().startup)
            ),
            "give each of its source topics an --input, if need be an empty file, and check \
             --partitions",
            "unread",
        ),
        _ => ("the program does not get through its input".into(), "", "stalled"),
    };
    (sentence, remedy.to_string(), name)
}

/// Names a topic that the program has asked for, and that no request has then created.
pub(super) fn missing_topic(run: &ProgramOutcome) -> Option<String> {
    let topic = run.missing_topics.first()?;
    Some(format!("it has asked for `{topic}`, which does not exist: add --input {topic}=/dev/null"))
}

/// Lists what the program has asked for that is not simulated.
pub(super) fn unsupported(run: &ProgramOutcome) -> Vec<String> {
    let mut all = Vec::from_iter(run.requests().filter_map(|event| match event {
        BrokerEvent::Unsupported { what } => Some(format!("not simulated: {what}")),
        _ => None,
    }));
    all.sort();
    all.dedup();
    all.truncate(3);
    all
}
