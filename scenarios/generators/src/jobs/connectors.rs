//! The systems that a generated job reads from and writes to.
//!
//! Each table lists the alternatives of one dimension of `cluster`, as `name, weight, probe if
//! predicate: [settings] => function` (see `ClusterOption`). `<<a|b>>` is a random choice.

use stormglass_api::topology::stream::TableAccess;
use stormglass_api::topology::{Component, ComponentKind, Delivery};
use stormglass_format::scenario::RecoveryMechanism;

use super::draft::{AT_LEAST_ONCE, ClusterOption, Draft, components, options};

const EVENTS: &str = "input.service = 'events'";
const KAFKA: &str = "services.events.kind = 'kafka'";
const NODES: &str = "services.events.nodes = <<1|3>>";
const SESSION: &str = "services.events.group.session-timeout = '2s'";
const EAGER: &str = "services.events.group.assignor = '<<range|round-robin|sticky>>'";
const QUEUES: &str = "services.queues.kind = 'rabbitmq'";

/// Kafka consumer groups for the spouts of a job with acking.
pub(super) const GROUP: &[ClusterOption] = options! {
    "none", 1: [],
    "eager", 1, "partitions-revoked": [EVENTS, KAFKA, NODES, SESSION, EAGER],
    "cooperative", 1, "partitions-revoked":
        [EVENTS, KAFKA, NODES, SESSION, "services.events.group.assignor = 'cooperative-sticky'"],
    "consumer protocol", 1, "partitions-revoked":
        [EVENTS, KAFKA, NODES, SESSION, "services.events.group.protocol = 'consumer'"],
};

/// Kafka consumer groups for a job that recovers from changelogs.
pub(super) const THREAD_GROUP: &[ClusterOption] = options! {
    "none", 3: [],
    "short sessions", 1, "zombie-refused": [EVENTS, KAFKA, NODES, SESSION],
    "short polls", 2, "lost-task-keeps-state":
        [EVENTS, KAFKA, NODES, "services.events.group.max-poll-interval = '1s'"],
};

fn has_short_polls(draft: &Draft<'_>) -> bool {
    draft.has(("group of threads", "short polls"))
}

/// Faults that make a consumer group member stale. The pause is longer than the session timeout,
/// and usually too short for the worker to be replaced.
pub(super) const STALE_MEMBERS: &[ClusterOption] = options! {
    "none", 1: [],
    "paused", 4, "partitions-lost":
        ["fault += { at = '20%..60%', times = 2, pause = { who = 'worker', for = '2100ms..3s' } }"],
    "paused within a poll", 15, "partitions-lost" if has_short_polls: [
        "fault += { on = { event = 'executed', since = 'fault-phase', nth = '1..30' }, times = 3, \
         pause = { who = 'it', for = '1100ms..1700ms' } }",
    ],
};

/// Where the input is stored.
pub(super) const MEDIUM: &[ClusterOption] = options! {
    "as it is", 3: [],
    "three brokers", 2, "partition-taken-over": ["cluster.brokers = 3"],
    "short retention", 1: ["input.retention = '40s'"],
    "expiring segments", 3, "segment-expires-early" if never_rewinds:
        ["input.retention = '10s'", "cluster.brokers = <<1|3>>"],
    "spout", 1: ["input.medium = 'spout'"],
    "local files", 1: ["input.medium = 'local-files'"],
    "stored files", 1: ["input.medium = 'stored-files'"],
    "growing files", 2, "rename-not-synced": [
        "services.broker.kind = 'hdfs'",
        "cluster.writers = 2",
        "services.broker.records = <<10|30>>",
        "services.broker.lease = '2s'",
        "services.broker.rename = <<true|false>>",
    ],
    "queue", 6, "returned-behind-others" if tolerates_silence:
        ["services.broker.kind = 'rabbitmq'"],
    "named queue", 1, "held-records-dropped" if tolerates_silence:
        [QUEUES, "input.service = 'queues'"],
    "named kafka", 1, "partition-taken-over": [EVENTS, KAFKA, "services.events.nodes = 3"],
};

/// Whether the job tolerates a partition that goes silent without ending. Aligned watermarks then
/// need an idleness timeout.
pub(super) fn tolerates_silence(draft: &Draft<'_>) -> bool {
    let spouts = draft.topology.iter().flat_map(|topology| topology.spouts());
    let mut sources = spouts.filter_map(|spout| spout.timing.source);
    sources.all(|source| source.strategy.drift.is_none() || source.strategy.idle.is_some())
}

fn has_kafka_broker(draft: &Draft<'_>) -> bool {
    !draft.sets("services.broker")
}

fn never_rewinds(draft: &Draft<'_>) -> bool {
    draft.has(("run", "long and fault-free"))
}

pub(super) const SECOND_MEDIUM: &[ClusterOption] = options! {
    "as the first", 3: [],
    "topic", 1 if has_kafka_broker: ["topics.second.medium = 'topic'"],
    "spout", 1: ["topics.second.medium = 'spout'"],
    "stored files", 1: ["topics.second.medium = 'stored-files'"],
    "named queue", 2, "held-records-dropped" if tolerates_silence:
        [QUEUES, "topics.second.service = 'queues'"],
};

const ANY_KIND: &str = "kind = '<<classic|quorum>>'";
const LENGTH: &str = "<<max-length = 3|max-length = 10|max-bytes = '300B'>>";

pub(super) const QUEUE: &[ClusterOption] = options! {
    "unlimited", 2: [] => |draft| set_queue(draft, &[ANY_KIND]),
    "one consumer", 2: [] => |draft| set_queue(draft, &[ANY_KIND, "single-active-consumer = true"]),
    "dead letters", 2: [] => |draft| set_queue(draft, &["kind = 'quorum'", "delivery-limit = 1"]),
    "drops", 1: [] => |draft| set_queue(draft, &[ANY_KIND, LENGTH, "overflow = 'drop-head'"]),
    "refuses", 2: [] => |draft| {
        set_queue(draft, &[ANY_KIND, LENGTH, "overflow = 'reject-publish<<|-dlx>>'"]);
    },
    "few bytes", 1: [] => |draft| {
        let overflow = "overflow = '<<drop-head|reject-publish>>'";
        set_queue(draft, &[ANY_KIND, "max-bytes = '60B'", overflow]);
    },
    "expires", 1: [] => |draft| set_queue(draft, &[ANY_KIND, "message-ttl = '<<300ms|1s>>'"]),
};

/// Returns the path of the settings of the job's input queues, if it has any.
pub(super) fn queue_table(draft: &Draft<'_>) -> Option<&'static str> {
    let default = draft.has(("medium", "queue")).then_some("services.broker.queue");
    default.or(draft.sets("services.queues").then_some("services.queues.queue"))
}

pub(super) fn set_queue(draft: &mut Draft<'_>, settings: &[&str]) {
    let table = queue_table(draft).expect("the job reads a queue");
    settings.iter().for_each(|setting| draft.set_all(&[&format!("{table}.{setting}")]));
}

pub(super) const ARRIVALS: &[ClusterOption] = options! {
    "even", 5: [],
    "bursts", 4, "credit-exhausted": ["input.burst = { times = 20, every = '1s', for = '50ms' }"],
    "repeats", 1: ["input.repeats = '10%'"],
    "endless", 1 if tolerates_silence: ["input.endless = true"],
};

pub(super) const TABLE: &[ClusterOption] = options! {
    "quorums", 2, "read-repair-skipped":
        ["services.table.timestamps = '<<number|clock>>'", "clock.offset = '<<0s|1s>>'"],
    "one replica", 1: ["services.table.write = '<<all|one>>'", "services.table.read = 'one'"],
    "two zones", 1: [
        "services.table.nodes = 6",
        "cluster.racks = 2",
        "cluster.zones = 2",
        "services.table.write = '<<quorum|local-quorum>>'",
    ],
};

/// Whether the job's copy of a captured database is compared with the original at the end of a run.
pub(super) const COPY: &[ClusterOption] = options! {
    "compared", 5, "read-before-commit": ["services.broker.view = 'orders'"],
    "in a named service", 3, "read-before-commit":
        ["input.service = 'changes'", "services.changes = { kind = 'debezium', view = 'orders' }"]
            => |draft| _ = draft.job.settings.remove("services.broker.kind"),
    "not compared", 1: [],
};

const REWRITES: &str = "sink.rewrite-after = '<<2KiB|4MiB>>'";

pub(super) const SINK: &[ClusterOption] = options! {
    "as it is", 5, "log-rewritten": [REWRITES],
    "transactional", 8, "commit-recovered":
        [REWRITES] => |draft| set_delivery(draft, Delivery::Transactional),
    "idempotent", 6, "flush-not-awaited":
        [REWRITES] => |draft| set_delivery(draft, Delivery::Idempotent),
    "plain", 4, "flush-not-awaited": [REWRITES] => |draft| set_delivery(draft, Delivery::Plain),
    "aggregating", 30 if can_aggregate: [REWRITES] => aggregate_results,
};

const TOPICS: &str = "{ kind = 'kafka'<<|, partitions = 1|, partitions = 3>>, nodes = <<1|3>> }";
const BROKERS: &str = "{ kind = 'kafka'<<|, partitions = 2|, partitions = 5>>, nodes = <<2|3|3>> }";
const REPEATING_BROKERS: &str = "{ kind = 'kafka', nodes = 3, idempotence = false }";
const UNREPLICATED_ACKS: &str = "{ kind = 'kafka', nodes = 3, acks = '<<1|0>>' }";
const POSTGRES: &str = "{ kind = 'postgres' }";
const FILES: &str =
    "{ kind = 'file-sink', roll-size = '<<60B|300B|1MB>>', roll-interval = '<<0s|1s|4s>>' }";
const TABLE_FORMAT: &str = "{ kind = 'table-format'<<|, file-rows = 2|, file-rows = 7>> }";
const CASSANDRA: &str = "{ kind = 'cassandra', nodes = <<3|4>> }";
const RABBITMQ: &str = "{ kind = 'rabbitmq', remove-duplicates = <<true|false>> }";

const CASSANDRA_AS_TABLE: &[&str] =
    &["services.table.kind = 'cassandra'", "services.table.nodes = <<3|5>>"];
const RABBITMQ_AS_SINK_SYSTEM: &[&str] = &[
    "services.sink-system.kind = 'rabbitmq'",
    "services.sink-system.remove-duplicates = <<true|false>>",
];

pub(super) const SINK_SERVICE: &[ClusterOption] = options! {
    "sink system", 3: [],
    "kafka", 3, "commit-recovered" if can_move: [] => |draft| write_to(draft, &[TOPICS]),
    "several brokers", 2, "retry-appended-again" if can_move:
        [] => |draft| write_to(draft, &[BROKERS]),
    "no idempotence", 2, "partition-taken-over" if permits_repeats:
        [] => |draft| {
            // Without `acks=all`, a fault would rightly lose records.
            let services = [REPEATING_BROKERS, UNREPLICATED_ACKS];
            write_to(draft, &services[usize::from(never_rewinds(draft))..][..1]);
        },
    "postgres", 2, "prepared-forgotten" if can_move:
        [] => |draft| write_to_either(draft, POSTGRES, &["services.sink-system.kind = 'postgres'"]),
    "files", 3, "part-not-truncated" if fits_files: [] => |draft| write_to(draft, &[FILES]),
    "table format", 4 if fits_table_format: [] => |draft| write_to(draft, &[TABLE_FORMAT]),
    "merged table", 4, "deletes-not-merged" if fits_cassandra:
        [] => |draft| write_to(draft, &[TABLE_FORMAT]),
    "upserts in transactions", 5, "files-merged-backwards" if fits_table_format: [] => upsert,
    "cassandra", 5, "hint-stamped-anew" if fits_cassandra:
        [] => |draft| write_to_either(draft, CASSANDRA, CASSANDRA_AS_TABLE),
    "rabbitmq", 5, "published-again" if fits_rabbitmq: [] => |draft| {
        write_to_either(draft, RABBITMQ, RABBITMQ_AS_SINK_SYSTEM);
    },
    "mixed", 1: [] => write_to_any,
};

/// Whether the sinks can move to another service without emptying a table that a bolt looks up.
fn can_move(draft: &Draft<'_>) -> bool {
    !draft.has(("sink", "aggregating"))
        && components(draft, |component| component.table != TableAccess::None).is_empty()
}

fn fits_files(draft: &Draft<'_>) -> bool {
    can_move(draft) && (draft.has(("sink", "transactional")) || draft.has(("sink", "plain")))
}

fn fits_table_format(draft: &Draft<'_>) -> bool {
    can_move(draft) && draft.has(("sink", "transactional"))
}

fn fits_cassandra(draft: &Draft<'_>) -> bool {
    can_move(draft) && draft.has(("sink", "idempotent"))
}

fn permits_repeats(draft: &Draft<'_>) -> bool {
    let guarantee = draft.job.settings.get("guarantee");
    fits_rabbitmq(draft) && guarantee.is_some_and(|name| name.contains("at-least-once"))
}

fn fits_rabbitmq(draft: &Draft<'_>) -> bool {
    can_move(draft) && draft.has(("sink", "plain"))
}

fn sinks(draft: &Draft<'_>) -> Vec<String> {
    components(draft, |component| component.is_sink())
}

/// Gives each sink one of `services`, which it may share with others.
fn write_to(draft: &mut Draft<'_>, services: &[&str]) {
    for sink in sinks(draft) {
        let name = *draft.pick(&["east", "west"]);
        let service = format!("services.{name} = {}", draft.pick(services));
        draft.set_all(&[&service, &format!("topology.services.{sink} = '{name}'")]);
    }
}

/// Makes the sinks write to `service`, or applies `as_default`, which gives the default sink system
/// the same kind.
fn write_to_either(draft: &mut Draft<'_>, service: &str, as_default: &[&str]) {
    match draft.between(0, 1) {
        0 => write_to(draft, &[service]),
        _ => draft.set_all(as_default),
    }
}

/// Turns the sinks that have a key into upsert sinks. For a query, the planner derives the key.
fn upsert(draft: &mut Draft<'_>) {
    write_to(draft, &[TABLE_FORMAT, TABLE_FORMAT, POSTGRES]);
    let mut keyed = components(draft, |component| {
        component.is_sink() && component.inputs.iter().all(|input| !input.key.is_empty())
    });
    if keyed.is_empty() {
        keyed = sinks(draft);
    }
    draft.set("topology.upserts", format!("['{}']", keyed.join("', '")));
}

fn write_to_any(draft: &mut Draft<'_>) {
    let mut services = vec![TOPICS, POSTGRES];
    if fits_files(draft) {
        services.push(FILES);
    }
    if fits_table_format(draft) {
        services.push(TABLE_FORMAT);
    }
    if fits_cassandra(draft) {
        services.push(CASSANDRA);
    }
    if fits_rabbitmq(draft) {
        services.push(RABBITMQ);
    }
    write_to(draft, &services);
}

/// Gives each sink this delivery. Lowers the guarantee if that is not exactly-once.
fn set_delivery(draft: &mut Draft<'_>, delivery: Delivery) {
    for sink in sinks(draft) {
        draft.set(&format!("topology.sinks.{sink}"), format!("'{}'", delivery.name()));
    }
    // An upsert sink without transactions can keep rows of a failed attempt.
    if let Some(allowed) = draft.job.settings.get_mut("allow-hazards")
        && delivery == Delivery::Idempotent
    {
        allowed.insert_str(1, "'recovery', ");
    }
    let is_exact = match delivery {
        Delivery::Plain => false,
        Delivery::Idempotent => draft.repeats_keys,
        _ => true,
    };
    if !is_exact && !draft.job.settings.contains_key("guarantee") {
        draft.set_all(&[AT_LEAST_ONCE]);
    }
}

/// Makes all sinks aggregating, except the dead-letter sink, whose tuples are strings.
fn aggregate_results(draft: &mut Draft<'_>) {
    set_delivery(draft, Delivery::Aggregating);
    draft.job.settings.remove("topology.sinks.dead-letters");
}

pub(super) fn has_aggregating_sink(draft: &Draft<'_>) -> bool {
    let mut sinks = draft.topology.iter().flat_map(|topology| topology.sinks());
    sinks.any(|sink| matches!(sink.kind, ComponentKind::Sink(Delivery::Aggregating)))
}

/// Whether a replayed batch gives the sinks the same tuples, whatever the order of its records.
/// Otherwise a transactional state, which keeps the first attempt, has no guarantee at all.
pub(super) fn repeats_batches(draft: &Draft<'_>) -> bool {
    let remembers = |component: &Component| {
        component.has_state()
            || component.timing.timer_slot.is_some()
            || component.table != TableAccess::None
    };
    let components = draft.topology.iter().flat_map(|topology| topology.components());
    let mut consumers = components.filter(|component| !component.inputs.is_empty());
    draft.repeats_keys && !consumers.any(remembers)
}

fn can_aggregate(draft: &Draft<'_>) -> bool {
    let recovery = draft.scenario.as_ref().map(|scenario| scenario.recovery);
    recovery == Some(RecoveryMechanism::MicroBatches) && has_integer_results(draft)
}

/// Whether the last field of each result is an integer, which an aggregating sink can add.
fn has_integer_results(draft: &Draft<'_>) -> bool {
    let Some(topology) = &draft.topology else { return false };
    topology.sinks().flat_map(|sink| &sink.inputs).all(|input| {
        let stream = &topology.component(input.from).streams[usize::from(input.stream.0)];
        match &stream.fields.0[..] {
            [] | [_] => false,
            _ if draft.has(("job", "topology")) => draft.has(("operators", "untimed")),
            // Fields have no types, so only names that are known to be counts qualify.
            [.., last] => ["count", "total", "views", "clicks"].contains(&last.as_str()),
        }
    })
}

/// Returns the name and the kind of a service of the job that has tables with locks.
fn locking_service(draft: &Draft<'_>) -> Option<(String, &'static str)> {
    let mut services = draft.topology.iter().flat_map(|topology| topology.services());
    let service = services.find(|service| ["postgres", "table-format"].contains(&service.kind))?;
    Some((service.name.to_string(), service.kind))
}

/// Whether other jobs can write to a table of this job. Not if it prepares upserts: if it were
/// killed, its locks would rightly block the others forever.
pub(super) fn can_share_table(draft: &Draft<'_>) -> bool {
    locking_service(draft).is_some() && !draft.sets("topology.upserts")
}

/// Submits two jobs that write the same rows in a service of the job.
pub(super) fn share_table(draft: &mut Draft<'_>) {
    let Some((name, kind)) = locking_service(draft) else { return };
    // Only a database answers the look-ups of `known-words`.
    // The two submitted jobs differ in one setting, which is appended to the key `topology`.
    let second = match kind {
        "postgres" => format!("={{ name = \"known-words\", services.known = \"{name}\" }}"),
        _ => ".sinks.publish=idempotent".to_string(),
    };
    for sink in [".upserts=[\"publish\"]", &second] {
        submit_writer(draft, &name, kind, &format!("topology{sink}"));
    }
}

/// Returns the name and the node count of a named Kafka service in which the job has no topic
/// `publish`. If the job wrote that topic and were killed, its open transaction would hide the
/// records of other jobs until it timed out.
fn kafka_service(draft: &Draft<'_>) -> Option<(String, u16)> {
    let mut services = draft.scenario.as_ref()?.cluster.named_services();
    let (name, service) = services.find(|(_, service)| service.kind == "kafka")?;
    let is_taken = draft.accepted().topology.services.get("publish") == Some(name);
    (!is_taken).then(|| (name.clone(), service.nodes))
}

pub(super) fn can_share_topic(draft: &Draft<'_>) -> bool {
    kafka_service(draft).is_some()
}

/// Submits two jobs that write one topic in a service of the job.
pub(super) fn share_topic(draft: &mut Draft<'_>) {
    let Some((name, nodes)) = kafka_service(draft) else { return };
    for _ in 0..2 {
        submit_writer(draft, &name, "kafka", &format!("services.{name}.nodes={nodes}"));
    }
}

/// Submits a small word count that writes to the service `name`, with one further `setting`.
fn submit_writer(draft: &mut Draft<'_>, name: &str, kind: &str, setting: &str) {
    draft.set_all(&[&format!(
        "submit += {{ scenario = 'word-count', at = '10%..20%', settings = ['{setting}', \
         'services.{name}.kind={kind}', 'topology.services.publish={name}', \
         'input={{ rate = \"20/s\", words = {{ count = 80, vocabulary = 9 }} }}', \
         'checkpoint.interval=<<300ms|1s>>', 'cluster.heartbeat-interval=200ms'] }}"
    )]);
}
