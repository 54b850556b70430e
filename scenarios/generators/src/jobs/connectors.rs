//! The systems that a generated job reads from and writes to.

use stormglass_api::topology::ComponentKind;

use super::draft::{AT_LEAST_ONCE, ClusterOption, Draft, components, options};

const EVENTS: &str = "input.service = 'events'";
const KAFKA: &str = "services.events.kind = 'kafka'";
const NODES: &str = "services.events.nodes = <<1|3>>";
const SESSION: &str = "services.events.group.session-timeout = '2s'";
const QUEUES: &str = "services.queues.kind = 'rabbitmq'";

pub(super) const GROUP: &[ClusterOption] = options! {
    "none", 3: [],
    "eager", 1, "partitions-revoked":
        [EVENTS, KAFKA, NODES, SESSION, "services.events.group.assignor = '<<range|round-robin>>'"],
    "cooperative", 1, "partitions-revoked":
        [EVENTS, KAFKA, NODES, SESSION, "services.events.group.assignor = 'cooperative-sticky'"],
    "consumer protocol", 1, "partitions-revoked":
        [EVENTS, KAFKA, NODES, SESSION, "services.events.group.protocol = 'consumer'"],
};

pub(super) const MEDIUM: &[ClusterOption] = options! {
    "as it is", 3: [],
    "three brokers", 2, "partition-taken-over": ["cluster.brokers = 3"],
    "short retention", 1: ["input.retention = '40s'"],
    "spout", 1: ["input.medium = 'spout'"],
    "local files", 1: ["input.medium = 'local-files'"],
    "stored files", 1: ["input.medium = 'stored-files'"],
    "growing files", 2, "rename-not-synced": [
        "input.medium = 'growing-files'",
        "cluster.writers = 2",
        "files = { records = <<10|30>>, lease = '2s', rename = <<true|false>> }",
    ],
    "queue", 6, "returned-behind-others": ["input.medium = 'queue'"],
    "named queue", 1, "held-records-dropped": [QUEUES, "input.service = 'queues'"],
    "named kafka", 1, "partition-taken-over": [EVENTS, KAFKA, "services.events.nodes = 3"],
};

pub(super) const SECOND_MEDIUM: &[ClusterOption] = options! {
    "as the first", 3: [],
    "topic", 1: ["topics.second.medium = 'topic'"],
    "spout", 1: ["topics.second.medium = 'spout'"],
    "stored files", 1: ["topics.second.medium = 'stored-files'"],
    "named queue", 2, "held-records-dropped": [QUEUES, "topics.second.service = 'queues'"],
};

pub(super) const QUEUE: &[ClusterOption] = options! {
    "unlimited", 1: ["queue.kind = '<<classic|quorum>>'"],
    "one consumer", 1: ["queue.single-active-consumer = true"],
    "dead letters", 1: ["queue = { kind = 'quorum', delivery-limit = 1 }"],
    "short", 1: [
        "queue.<<max-length = 10|max-bytes = '300B'|message-ttl = '1s'>>",
        "queue.overflow = '<<drop-head|reject-publish|reject-publish-dlx>>'",
    ],
};

pub(super) const ARRIVALS: &[ClusterOption] = options! {
    "even", 5: [],
    "bursts", 4, "credit-exhausted": ["input.burst = { times = 20, every = '1s', for = '50ms' }"],
    "repeats", 1: ["input.repeats = '10%'"],
    "endless", 1: ["input.endless = true"],
};

pub(super) const TABLE: &[ClusterOption] = options! {
    "quorums", 2, "read-repair-skipped":
        ["table.timestamps = '<<number|clock>>'", "clock.offset = '<<0s|1s>>'"],
    "one replica", 1: ["table.write = '<<all|one>>'", "table.read = 'one'"],
    "two zones", 1: [
        "cluster.table-nodes = 6",
        "cluster.racks = 2",
        "cluster.zones = 2",
        "table.write = '<<quorum|local-quorum>>'",
    ],
};

pub(super) const COPY: &[ClusterOption] = options! {
    "compared", 5, "read-before-commit": ["database.view = 'orders'"],
    "not compared", 1: [],
};

const REWRITES: &str = "sink.rewrite-after = '<<2KiB|4MiB>>'";

pub(super) const SINK: &[ClusterOption] = options! {
    "as it is", 3, "log-rewritten": [REWRITES],
    "slow receiver", 1: ["sink.service = '200us'"],
    "aggregating", 5 if has_integer_results: [REWRITES] => aggregate_results,
    "plain", 1, "flush-not-awaited": [REWRITES]
            => |draft| sinks(draft, "plain", &[]),
    "idempotent", 1, "flush-not-awaited": [REWRITES] => |draft| sinks(draft, "idempotent", &[]),
    "kafka", 2, "commit-recovered": [REWRITES] => |draft| sinks(draft, "", &[TOPICS]),
    "database", 1, "prepared-forgotten": ["sink.database = true", REWRITES],
    "distributed table", 1, "hint-stamped-anew":
        ["cluster.table-nodes = <<3|5>>"] => |draft| sinks(draft, "idempotent", &[]),
    "queue", 1, "published-again":
        ["sink.queue.remove-duplicates = <<true|false>>", REWRITES]
            => |draft| sinks(draft, "plain", &[]),
    "transactions in services", 6, "part-not-truncated":
        [REWRITES] => |draft| sinks(draft, "transactional", TRANSACTIONS),
    "upserts in services", 3, "hint-counts":
        [REWRITES] => |draft| sinks(draft, "idempotent", UPSERTS),
    "appends in services", 2, "published-again":
        [REWRITES] => |draft| sinks(draft, "plain", APPENDS),
};

const TOPICS: &str = "{ kind = 'kafka'<<|, partitions = 1|, nodes = 3>> }";
const POSTGRES: &str = "{ kind = 'postgres' }";
const FILES: &str =
    "{ kind = 'file-sink', roll-size = '<<300B|1MB>>', roll-interval = '<<0s|2s|4s>>' }";
const TRANSACTIONS: &[&str] =
    &[TOPICS, POSTGRES, FILES, "{ kind = 'table-format'<<|, file-rows = 7>> }"];
const UPSERTS: &[&str] = &[TOPICS, POSTGRES, "{ kind = 'cassandra', nodes = 3 }"];
const APPENDS: &[&str] =
    &[POSTGRES, FILES, "{ kind = 'rabbitmq', remove-duplicates = <<true|false>> }"];

/// Gives each sink one of `services`, if there are any, and this kind, unless it is empty. Lowers
/// the guarantee if that kind is not exactly-once.
fn sinks(draft: &mut Draft<'_>, kind: &str, services: &[&str]) {
    for sink in components(draft, |component| matches!(component.kind, ComponentKind::Sink(_))) {
        if !kind.is_empty() {
            draft.set(&format!("topology.sinks.{sink}"), format!("'{kind}'"));
        }
        if !services.is_empty() {
            let name = *draft.pick(&["east", "west", "north"]);
            let service = format!("services.{name} = {}", draft.pick(services));
            draft.set_all(&[&service, &format!("topology.services.{sink} = '{name}'")]);
        }
    }
    // An upsert sink without transactions can keep rows of a failed attempt.
    if let Some(allowed) = draft.job.settings.get_mut("allow-hazards")
        && kind == "idempotent"
    {
        allowed.insert_str(1, "'recovery', ");
    }
    let is_exact = match kind {
        "plain" => false,
        "idempotent" => draft.repeats_keys,
        _ => true,
    };
    if !is_exact && !draft.job.settings.contains_key("guarantee") {
        draft.set_all(&[AT_LEAST_ONCE]);
    }
}

/// Makes all sinks add up their results, except that for dead letters, which are texts.
fn aggregate_results(draft: &mut Draft<'_>) {
    sinks(draft, "aggregating", &[]);
    draft.job.settings.remove("topology.sinks.dead-letters");
}

/// Whether the last field of each result is an integer, which an aggregating sink can add.
fn has_integer_results(draft: &Draft<'_>) -> bool {
    let has_only_a_key = draft.topology.iter().any(|topology| {
        topology.sinks().flat_map(|sink| &sink.inputs).any(|input| {
            let stream = &topology.component(input.from).streams[usize::from(input.stream.0)];
            stream.fields.0.len() == 1
        })
    });
    if draft.has(("job", "topology")) {
        draft.has(("operators", "untimed")) && !has_only_a_key
    } else {
        let others = ["card-fraud", "machine-load", "strict-words"];
        !others.iter().any(|name| draft.has(("shipped topology", name)))
    }
}
