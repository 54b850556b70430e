//! Messages about an application's run: findings, their causes and remedies, and reasons for an
//! inconclusive verdict.

use stormglass_applications::cause::Cause;
use stormglass_applications::checker::{ApplicationFinding, InconclusiveKind, WrongSink};
use stormglass_applications::job::{ApplicationJob, Executable, Guarantee};
use stormglass_applications::ledger::Entry;
use stormglass_applications::outcome::{ApplicationOutcome, Ending, SESSION_EXPIRED};
use stormglass_applications::rows::{Parts, Row};
use stormglass_kafka_wire::events::{BrokerEvent, Position};

use super::{services, storm};
use crate::text::words::{how_often, instant, join_with_and, plural, span};

/// The note for a job whose input is fed one record at a time.
pub(super) const IN_STEP: &str = "its rows depend on the order of its input, so each record waits \
                                  until the earlier ones are committed; other orders, and batches, \
                                  are not tried";

pub(super) fn command(job: &ApplicationJob) -> String {
    let first = match &job.executable {
        // An option can start other code, so a request for consent must show it.
        Executable::Jar { class_path, jvm_options, .. } => {
            let words = jvm_options.iter().chain(class_path.first()).map(String::as_str);
            format!("`{}`", Vec::from_iter(words).join(" "))
        }
        Executable::Command { line, .. } => format!("`{line}`"),
    };
    let next = job.next.iter().map(|line| format!("`{line}`"));
    join_with_and(&Vec::from_iter([first].into_iter().chain(next)))
}

pub(super) fn engine(job: &ApplicationJob) -> &'static str {
    if job.is_repeatable() {
        "the virtual clock"
    } else {
        "the real clock, so runs are not deterministic, and only the addresses that it is given \
         are simulated"
    }
}

/// Returns the clause that qualifies a recovery time in real time; empty on the virtual clock.
pub(super) fn shortened(job: &ApplicationJob) -> &'static str {
    if job.is_repeatable() { "" } else { "; in real time, the broker shortens its timeouts" }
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

/// Lists field paths. If there are many, lists their parent paths instead.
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

/// Tells the life of an input record.
pub(super) fn record((position, entry): &(Position, Entry)) -> String {
    let mut steps = [
        ("fetched", "never fetched", &entry.fetches[..]),
        ("took effect", "no effect remains", &entry.effects[..]),
        ("committed", "never committed", entry.committed.as_slice()),
    ];
    // A zombie can fetch a record after its commit.
    if entry.committed.is_some_and(|at| entry.fetches.first().is_some_and(|first| at < *first)) {
        steps.rotate_right(1);
    }
    let steps = steps.map(|(verb, none, times)| match times {
        [] => none.to_string(),
        _ => {
            let times = Vec::from_iter(times.iter().copied().map(instant));
            format!("{verb} at {}", join_with_and(&times))
        }
    });
    let Position { topic, partition, offset } = position;
    format!("offset {offset} of {topic}-{partition}: {}", steps.join("; "))
}

/// Describes a finding for the verdict line.
pub(super) fn finding(finding: &ApplicationFinding) -> String {
    let Some(sink @ WrongSink { name, guarantee: required, .. }) = &finding.sink else {
        return match &finding.cause {
            Cause::Storm(bug) => storm::describe_bug(bug).0,
            Cause::OffsetReset => "a spout has skipped records of its input".into(),
            Cause::RebalanceLoop { .. } => {
                "the application drops out of its group while it works".into()
            }
            Cause::FailedTuples { records } => format!("{} given up", were(*records, "record")),
            Cause::RefusedRecords { topic, records } => {
                format!("{} never written to `{topic}`", were(*records, "record"))
            }
            Cause::RuleViolated { rule, sink, values, lasts, .. } => {
                let time = if *lasts { "until the end" } else { "until a later one" };
                let values = values.as_ref().map_or(String::new(), |row| format!(", with {row}"));
                format!("`{rule}` is false after a commit to {sink}, {time}{values}")
            }
            Cause::UnexpectedRows { sink, difference } => {
                format!("`{sink}` has {}, compared with its query", difference.counts(0, |_| ()))
            }
            Cause::StuckInstance { .. } => "an instance runs, but has stopped working".into(),
            _ => "the application does not finish its input".into(),
        };
    };
    let numbers = sink.counts();
    match finding.cause {
        Cause::MissingRepartition => {
            format!("`{name}` has {numbers}, compared with a run on one partition")
        }
        _ => format!("`{name}` has {numbers}, but each row must arrive {}", guarantee(*required)),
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
                "the rows depend on earlier records, and that state was not restored with its \
                 partitions; {}",
                match changelogs.is_empty() {
                    true => "the application writes no changelog".to_string(),
                    false => format!("only {} can be restored", quoted(changelogs)),
                }
            ),
            "keep state in a store with logging, not in a field or a local file",
        ),
        Cause::OffsetReset => (
            "a consumer began after records whose work was not finished".into(),
            "without a committed offset, begin at the start (`auto.offset.reset=earliest`); an \
             application that seeks must resume at its first unfinished record",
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
        Cause::OffsetsWithoutGeneration => (
            "offsets were sent to a transaction without a member id and a generation, so a member \
             whose session had expired could still commit"
                .into(),
            "pass the consumer's current group metadata with each `sendOffsetsToTransaction`, or \
             use one transactional id for each partition",
        ),
        Cause::PendingOffsetsIgnored => (
            "probably a consumer did not wait for offsets that were pending in a transaction, and \
             began before the committed offset"
                .into(),
            "librdkafka can do that in a rebalance: fetch the committed offsets in the assignment \
             callback, until none has an error",
        ),
        Cause::ReadsUncommitted { topic } => (
            format!("a consumer of `{topic}` has read records of aborted transactions"),
            "set `isolation.level` to `read_committed`",
        ),
        Cause::AbortedInputProcessed => (
            "probably aborted records or transaction markers of the input were processed, although \
             the consumer asks for `read_committed`"
                .into(),
            "confirm with `run --fault none --aborted-input`, and use a client that skips them",
        ),
        Cause::LeaderOnlyAcks { records } => (
            format!(
                "{} lost in a leader change: the producer has `acks=1` or `acks=0`, and waits for \
                 no follower",
                were(*records, "record")
            ),
            "set `acks` to `all`",
        ),
        Cause::SequenceReused => (
            "an idempotent producer sent other records with a sequence number that it had used, \
             and the broker dropped them as a repetition"
                .into(),
            "this is a bug in the client: send one batch at a time, or use another client",
        ),
        Cause::IgnoredWriteError { topic } => (
            format!("a write to `{topic}` failed, and probably the application went on"),
            "check the result of each send before the commit, which `flush` does not; after an \
             abort, seek back to the committed offsets",
        ),
        Cause::RefusedRecords { .. } => (
            "even without faults, the producer refuses them as too large".into(),
            "raise `max.request.size`; if the application sets them aside or sends them in parts, \
             add `--allow refused-records`",
        ),
        Cause::IgnoredTransactionTimeout => (
            "probably the application went on after a transaction had timed out, without the rows \
             of that transaction"
                .into(),
            "after a failed commit, seek back to the committed offsets; check that the client \
             reports the failure",
        ),
        Cause::RetryWithoutIdempotence { records } => (
            format!(
                "{} sent again by a producer without idempotence, after a response was lost",
                were(*records, "record")
            ),
            "set `enable.idempotence` to `true`",
        ),
        Cause::RebalanceLoop { times, reason } if reason == SESSION_EXPIRED => (
            format!("rebalance loop: a running member's session expired {}", how_often(*times)),
            "send heartbeats while a record is handled, or raise `session.timeout.ms`",
        ),
        Cause::RebalanceLoop { times, reason } => (
            format!(
                "rebalance loop: a running member left its group {}; {}",
                how_often(*times),
                match reason.as_str() {
                    "" => "its client names no reason, as after `max.poll.interval.ms`".to_string(),
                    reason => format!("its reason is \"{reason}\""),
                }
            ),
            "do less work between two polls, or raise `max.poll.interval.ms`",
        ),
        Cause::EffectBeforeCommit { records, is_stateful } => (
            format!(
                "{} delivered again, and no transaction rolled back their first effects{}",
                were(*records, "record"),
                if *is_stateful { "; state that is lost at a restart can add to this" } else { "" }
            ),
            "write rows and offsets in one transaction (in Kafka Streams, with \
             `processing.guarantee=exactly_once_v2`), or make the effects idempotent",
        ),
        Cause::CrashLoop { times } => (
            format!("instances exited on their own {}", how_often(*times)),
            "see their last output",
        ),
        Cause::StuckInstance { instance } => (
            format!("instance-{} missed its poll timeout, and never returned", instance + 1),
            "look for a call without a timeout, or for a connection that an error has leaked",
        ),
        Cause::StaleChangelog => (
            "a member whose session had expired wrote old state to a changelog, so values are too \
             low"
            .into(),
            "only transactions prevent that: set `processing.guarantee=exactly_once_v2`; `--allow \
             changed-rows` accepts it",
        ),
        Cause::FailedTuples { .. } => (
            "a bolt fails them even without faults, and their spout gives them up".into(),
            "ack the records that you mean to drop; `--allow failed-tuples` accepts the loss",
        ),
        Cause::RuleViolated { lasts: false, .. } => (
            "readers can see a part of the changes that belong together".into(),
            "make them visible in one transaction",
        ),
        Cause::RuleViolated { .. } | Cause::UnexpectedRows { .. } => {
            ("the final rows break your rule".into(), "")
        }
        Cause::Call(bug) => services::describe_bug(bug),
        Cause::Storm(bug) => storm::describe_bug(bug),
        Cause::Unknown => ("unknown: its Kafka requests show no known bug".into(), ""),
    }
}

fn were(count: u64, noun: &str) -> String {
    format!("{} {}", plural(count, noun), if count == 1 { "was" } else { "were" })
}

/// Returns the reason why a run is inconclusive, its remedy, and a name for its kind.
pub(super) fn inconclusive(
    kind: &InconclusiveKind,
    job: &ApplicationJob,
    run: &ApplicationOutcome,
) -> (String, String, &'static str) {
    let (sentence, remedy, name) = match (kind, &run.ending) {
        (_, Ending::Unserved { address, protocol }) => {
            let (sentence, remedy) = services::unserved(address, protocol.as_deref());
            return (sentence, remedy, "unserved");
        }
        (InconclusiveKind::NeverEvaluated(rule), _) => (
            format!("the rule `{rule}` was never true or false"),
            "it must read a sink that gets rows, and select a condition that is not null",
            "never-evaluated",
        ),
        (InconclusiveKind::StateOutlivesRun { rows }, _) => (
            format!(
                "the first run wrote {}, and the second none: its state has outlived the run",
                plural(*rows as u64, "row")
            ),
            "keep it in the run's database, or in a file in {files}; both are reset for each run",
            "outlived",
        ),
        (InconclusiveKind::NoOutput | InconclusiveKind::Incomplete, _)
            if services::lacks_table(run) =>
        {
            (
                "the application uses a table that its database lacks".into(),
                "create its tables with --database FILE, or let it run its migrations",
                "no-table",
            )
        }
        (InconclusiveKind::NoOutput, _) if run.trace.is_some() => (
            "no spout has emitted a tuple".into(),
            "check its input and its arguments",
            "no-output",
        ),
        (InconclusiveKind::Silenced, _) => (
            "a spout has emitted ten times its limit, and was stopped".into(),
            "raise --tuples, unless it replays a tuple for ever",
            "silenced",
        ),
        (InconclusiveKind::Pending(bolt), _) => (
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
        (InconclusiveKind::NoOutput, _) if job.only_produces() => (
            "the application has no input, and has written nothing".into(),
            "name a file for each topic that it reads, with --input TOPIC=FILE",
            "no-output",
        ),
        (InconclusiveKind::NoOutput, _) => (
            "the application has read its input, and has written nothing".into(),
            "check the format and the keys of the input; name other effects with --effects or \
             --printed",
            "no-output",
        ),
        (InconclusiveKind::DependsOnTiming(sink, parts), _) => {
            let sentence = format!(
                "without any fault, the rows of `{sink}` depend on timing or on random numbers"
            );
            let remedy = format!(
                "they differ in {}: exclude a field or the sink with --ignore, or give --table \
                 or --stream",
                if parts.is_empty() {
                    "how their fields are combined".into()
                } else {
                    named_parts(parts)
                }
            );
            return (sentence, services::errors_first(run) + &remedy, "depends-on-timing");
        }
        (InconclusiveKind::NewSink(sink), _) => (
            format!("`{sink}` receives rows only with faults"),
            "if they are dead letters, exclude it with --ignore; a restart that repeats its set-up \
             can also write them",
            "new-sink",
        ),
        (InconclusiveKind::UncomparedSink(sink), _) => (
            format!("the rows of `{sink}` cannot be compared"),
            "give the topology acks and an --input that determines them, or exclude the sink with \
             --ignore",
            "uncompared-sink",
        ),
        (InconclusiveKind::RowsAlike(sink), _) => (
            format!(
                "the compared fields of `{sink}` are equal in all rows, so a repeated row could \
                 hide a lost one"
            ),
            "give the rows a key, or a field or a word that names their record",
            "rows-alike",
        ),
        (InconclusiveKind::RepeatsUnknown, _) if job.only_produces() => (
            "values differ, and without an input it is unknown what a repeated record changes"
                .into(),
            "test the later applications with an --input",
            "repeats-unknown",
        ),
        (InconclusiveKind::RepeatsUnknown, _) => (
            "values differ after a second delivery, and a run with repeated records has not ended"
                .into(),
            "try a smaller input",
            "repeats-unknown",
        ),
        (InconclusiveKind::NoFaultTookEffect, _) => ("no fault took effect".into(), "", "no-fault"),
        (_, Ending::Failed(reason)) => (reason.clone(), "", "host"),
        (_, Ending::Unconnected) => (
            "the application has not connected to Kafka".into(),
            match job.is_repeatable() {
                true => {
                    "check its arguments (after `--`), --env and --property; --logs shows its \
                     output. A job for Flink needs `--flink auto`"
                }
                false if job.has_fixed_port() => {
                    "--port serves only localhost; let any other name of its broker resolve to that"
                }
                false => "let it read KAFKA_BOOTSTRAP_SERVERS, pass {broker}, or use --port",
            },
            "unconnected",
        ),
        (_, Ending::Unread(topics)) => (
            format!(
                "the application has not read {} within {}",
                quoted(topics),
                span(job.timing().startup)
            ),
            "give each of its source topics an --input, if need be an empty file, and check \
             --partitions",
            "unread",
        ),
        _ if let Some(request) = unsupported(run).first() => (
            format!("the application does not finish its input; {request}"),
            "the brokers answer as Kafka 4, which has dropped old versions; set or upgrade the \
             version of its client",
            "stalled",
        ),
        _ => ("the application does not finish its input".into(), "", "stalled"),
    };
    (sentence, remedy.to_string(), name)
}

/// Names a topic that the application has asked for, and that no request has then created.
pub(super) fn missing_topic(run: &ApplicationOutcome) -> Option<String> {
    let topic = run.missing_topics.first()?;
    Some(format!("it has asked for `{topic}`, which does not exist: add --input {topic}=/dev/null"))
}

/// Lists up to three features that the application requested and that are not simulated.
pub(super) fn unsupported(run: &ApplicationOutcome) -> Vec<String> {
    let mut features = Vec::from_iter(run.requests().filter_map(|event| match event {
        BrokerEvent::Unsupported { what, is_essential: false } => {
            Some(format!("not simulated: {what}"))
        }
        _ => None,
    }));
    features.sort();
    features.dedup();
    features.truncate(3);
    features
}
