//! Cluster dimensions that every generated job is combined with.

use stormglass_engine::api::topology::{Component, ComponentKind};

use super::draft::{Alternative, Draft};
use crate::problem::Diagnostic;

/// Builds a list of alternatives, each given as a list of settings or as a function that applies
/// them.
macro_rules! alternatives {
    (@apply [$($setting:expr),*]) => { |draft| draft.set_all(&[$($setting),*]) };
    (@apply ($apply:expr)) => { $apply };
    ($($name:literal, $weight:literal: $apply:tt,)*) => {
        &[$(($name, $weight, alternatives!(@apply $apply))),*]
    };
}

/// Dimensions in the order in which they are drawn. On a conflict, the earlier choice stays.
const DIMENSIONS: &[(&str, &[Alternative])] = &[
    ("recovery", RECOVERY),
    ("medium", MEDIUM),
    ("medium of the second topic", SECOND_MEDIUM),
    ("arrivals", ARRIVALS),
    ("sink", SINK),
    ("backend", BACKEND),
    ("storage", STORAGE),
    ("flow", FLOW),
    ("restart", RESTART),
    ("operation", OPERATION),
    ("fault", FAULT),
    ("other jobs", OTHER_JOBS),
    ("consensus", CONSENSUS),
    ("service fault", SERVICE_FAULT),
    ("chaos", CHAOS),
    ("rare events", RARE_EVENTS),
    ("extremes", EXTREMES),
    ("queries", QUERIES),
];

pub(super) fn draw(draft: &mut Draft<'_>) -> Result<(), Diagnostic> {
    let (workers, interval) = (draft.between(2, 4), *draft.pick(&["'300ms'", "'1s'"]));
    draft.set("cluster.workers", workers);
    draft.set("checkpoint.interval", interval);
    let coordinators = draft.weighted("coordinators", &[("one", 1, 1), ("three", 1, 3)]);
    draft.set("cluster.coordinators", coordinators);
    DIMENSIONS.iter().try_for_each(|(dimension, all)| draft.apply_accepted(dimension, all))?;
    match draft.has(("changes", "database")) {
        true => draft.apply_accepted("copy of a database", COPY),
        false => Ok(()),
    }
}

const COPY: &[Alternative] = alternatives! {
    "compared", 3: ["database.view = 'orders'"],
    "not compared", 1: [],
};

const AT_LEAST_ONCE: &str = "guarantee = 'at-least-once'";
const TIMEOUT: &str = "acking.message-timeout = '3s'";

const RECOVERY: &[Alternative] = alternatives! {
    "aligned", 3: [],
    "concurrent", 1: ["checkpoint.max-concurrent = 3", "checkpoint.interval = '100ms'"],
    "unaligned", 3: ["checkpoint.alignment = 'unaligned'"],
    "interruptible timers", 1:
        ["checkpoint.alignment = 'unaligned'", "checkpoint.interruptible-timers = true"],
    "unaligned after a timeout", 1:
        ["checkpoint.alignment = 'unaligned'", "checkpoint.aligned-timeout = '5ms'"],
    "at-least-once checkpoints", 2: ["checkpoint.mode = 'at-least-once'", AT_LEAST_ONCE],
    "micro-batches", 2: ["recovery = 'micro-batches'"],
    "transactional micro-batches", 1:
        ["recovery = 'micro-batches'", "micro-batches.spout = 'transactional'"],
    "changelog", 2: ["recovery = 'changelog'"],
    "standby replicas", 1: ["recovery = 'changelog'", "changelog.standby-replicas = 1"],
    "active replication", 2: ["recovery = 'active-replication'"],
    "stateful bolts", 3: ["recovery = 'stateful-bolts'", AT_LEAST_ONCE, TIMEOUT],
    "acking", 2: ["recovery = 'acking'", AT_LEAST_ONCE, TIMEOUT],
    "at-most-once", 1: ["recovery = 'acking'", "guarantee = 'at-most-once'"],
    "replay", 2: ["recovery = 'replay'", "replay.window = '2s'", AT_LEAST_ONCE, TIMEOUT],
};

const MEDIUM: &[Alternative] = alternatives! {
    "as it is", 5: [],
    "three brokers", 1: ["cluster.brokers = 3"],
    "spout", 1: (|draft| medium(draft, "spout")),
    "local files", 1: (|draft| medium(draft, "local-files")),
    "stored files", 1: (|draft| medium(draft, "stored-files")),
    "growing files", 1: (|draft| {
        medium(draft, "growing-files");
        draft.set_all(&["cluster.writers = 2", "files.records = 30"]);
    }),
    "queue", 2: (|draft| medium(draft, "queue")),
    "queue with dead letters", 1: (|draft| {
        medium(draft, "queue");
        draft.set_all(&["queue = { kind = 'quorum', delivery-limit = 1, max-length = 20 }"]);
    }),
    "named queue", 1: [QUEUES, "input.service = 'queues'"],
    "named kafka", 1:
        ["services.events = { kind = 'kafka', nodes = 3 }", "input.service = 'events'"],
    "consumer group", 3: (|draft| {
        let (nodes, rules) = (*draft.pick(&[1, 3]), *draft.pick(GROUP_RULES));
        let group = format!("{{ session-timeout = '2s', {rules} }}");
        let service = format!("{{ kind = 'kafka', nodes = {nodes}, group = {group} }}");
        draft.set("services.events", service);
        draft.set("input.service", "'events'");
    }),
};

const GROUP_RULES: &[&str] = &[
    "assignor = 'range'",
    "assignor = 'round-robin'",
    "assignor = 'cooperative-sticky'",
    "protocol = 'consumer'",
];

const QUEUES: &str = "services.queues.kind = 'rabbitmq'";

const SECOND_MEDIUM: &[Alternative] = alternatives! {
    "as the first", 3: [],
    "topic", 1: ["topics.second.medium = 'topic'"],
    "spout", 1: ["topics.second.medium = 'spout'"],
    "stored files", 1: ["topics.second.medium = 'stored-files'"],
    "named queue", 2: [QUEUES, "topics.second.service = 'queues'"],
};

fn medium(draft: &mut Draft<'_>, name: &str) {
    draft.set("input.medium", format!("'{name}'"));
}

const ARRIVALS: &[Alternative] = alternatives! {
    "even", 9: [],
    "bursts", 1: ["input.burst = { times = 5, every = '1s', for = '200ms' }"],
    "repeats", 1: ["input.repeats = '10%'"],
    "endless", 1: ["input.endless = true"],
};

const SINK: &[Alternative] = alternatives! {
    "as it is", 4: [],
    "transactional", 1: (|draft| sinks(draft, "transactional")),
    "aggregating", 4: (|draft| sinks(draft, "aggregating")),
    "plain", 2: (|draft| sinks(draft, "plain")),
    "idempotent", 2: (|draft| sinks(draft, "idempotent")),
    "kafka", 2: (|draft| sink_services(draft, KAFKAS)),
    "replicated kafka that compacts its log", 2: (|draft| {
        draft.set("services.east", "{ kind = 'kafka', nodes = 3 }");
        draft.set("sink.rewrite-after", "'4KiB'");
        for sink in components(draft, |of| matches!(of.kind, ComponentKind::Sink(_))) {
            draft.set(&format!("topology.services.{sink}"), "'east'");
        }
    }),
    "receiver that compacts its log", 1: ["sink.rewrite-after = '2KiB'"],
    "upserts into kafka", 1: (|draft| {
        sinks(draft, "idempotent");
        sink_services(draft, KAFKAS);
    }),
    "database", 1: ["sink.database = true"],
    "upserts into a database", 1: (|draft| {
        sinks(draft, "idempotent");
        draft.set("sink.database", true);
    }),
    "distributed table", 1: (|draft| {
        sinks(draft, "idempotent");
        draft.set("cluster.table-nodes", 3);
    }),
    "named databases", 2: (|draft| {
        let kind = *draft.pick(&["transactional", "idempotent", "plain"]);
        sinks(draft, kind);
        sink_services(draft, &["{ kind = 'postgres' }"]);
    }),
    "part files", 2: (|draft| {
        let kind = *draft.pick(&["transactional", "transactional", "plain"]);
        sinks(draft, kind);
        let rolling = "{ kind = 'file-sink', roll-size = '300B', roll-interval = '2s' }";
        sink_services(draft, &["{ kind = 'file-sink' }", rolling, rolling]);
    }),
    "table format", 2: (|draft| {
        sinks(draft, "transactional");
        let small_files = "{ kind = 'table-format', file-rows = 7 }";
        sink_services(draft, &["{ kind = 'table-format' }", small_files]);
    }),
    "mixed services", 1: (|draft| {
        let all = ["{ kind = 'postgres' }", "{ kind = 'file-sink' }", "{ kind = 'table-format' }"];
        sink_services(draft, &all);
    }),
    "named distributed tables", 1: (|draft| {
        sinks(draft, "idempotent");
        sink_services(draft, &["{ kind = 'cassandra', nodes = 3 }"]);
    }),
    "queue", 1: (|draft| {
        sinks(draft, "plain");
        draft.set_all(&["sink.queue = {}"]);
    }),
    "named queue without duplicates", 1: (|draft| {
        sinks(draft, "plain");
        draft.set_all(&[QUEUES, "services.queues.remove-duplicates = true"]);
        for sink in components(draft, |of| matches!(of.kind, ComponentKind::Sink(_))) {
            draft.set(&format!("topology.services.{sink}"), "'queues'");
        }
    }),
};

const KAFKAS: &[&str] =
    &["{ kind = 'kafka' }", "{ kind = 'kafka', partitions = 1 }", "{ kind = 'kafka', nodes = 3 }"];

/// Gives each sink one of two named services, whose settings are drawn from `tables`.
fn sink_services(draft: &mut Draft<'_>, tables: &[&str]) {
    for sink in components(draft, |of| matches!(of.kind, ComponentKind::Sink(_))) {
        let (service, table) = (draft.pick(&["east", "west"]), draft.pick(tables));
        draft.set(&format!("services.{service}"), table);
        draft.set(&format!("topology.services.{sink}"), format!("'{service}'"));
    }
}

/// Sets the kind of all sinks, and lowers the guarantee if that kind is not exactly-once.
fn sinks(draft: &mut Draft<'_>, kind: &str) {
    for sink in components(draft, |of| matches!(of.kind, ComponentKind::Sink(_))) {
        draft.set(&format!("topology.sinks.{sink}"), format!("'{kind}'"));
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

/// Returns the names of the components for which `test` holds.
fn components(draft: &Draft<'_>, test: fn(&Component) -> bool) -> Vec<String> {
    let all = draft.topology.iter().flat_map(|topology| topology.components());
    all.filter(|of| test(of)).map(|of| of.name.to_string()).collect()
}

const BACKEND: &[Alternative] = alternatives! {
    "file", 2: [],
    "incremental", 1: ["state.incremental = true"],
    "memory", 1: ["state.backend = 'memory'"],
    "log", 1: ["state.backend = 'log'"],
    "log with a cache", 1: ["state.backend = 'log'", "state.incremental = true", "state.cache = 2"],
    "embedded", 1: ["state.backend = 'embedded'"],
    "remote", 1: ["state.backend = 'remote'"],
    "remote with a cache", 1: ["state.backend = 'remote'", "state.cache = 2"],
};

const STORAGE: &[Alternative] = alternatives! {
    "as it is", 4: [],
    "replicated", 2: ["store.nodes = 3", "store.replication = 2", "store.lost-after = '2s'"],
    "objects", 1: ["store.objects = {}"],
};

const FLOW: &[Alternative] = alternatives! {
    "as it is", 4: [],
    "backpressure", 2: (|draft| {
        let bolts = components(draft, |of| !of.inputs.is_empty());
        let slow = draft.pick(&bolts).clone();
        draft.set(&format!("topology.cpu.{slow}"), "'5ms'");
        draft.set_all(&["flow.batch = 2", "flow.credits = 4"]);
    }),
    "slow network", 1: ["network.latency = '1ms..40ms'"],
    "thrift", 1: ["wire.thrift = 'compact'", "wire.compression = 'lz4'"],
    "encrypted", 1:
        ["wire.thrift = 'binary'", "wire.compression = 'zstd'", "wire.encryption = true"],
    "unusual settings", 1: ["unusual-settings = '30%'"],
};

const RESTART: &[Alternative] = alternatives! {
    "at once", 8: [],
    "with backoff", 1:
        ["restart-strategy.exponential-delay = { initial-backoff = '200ms', max-backoff = '2s' }"],
    "after a delay", 1: ["restart-strategy.fixed-delay = { attempts = 100, delay = '1s' }"],
    "without event time", 1: ["checkpoint.event-time = false"],
};

const OPERATION: &[Alternative] = alternatives! {
    "none", 3: [],
    "rebalance", 1: ["operation = [{ at = '20%..70%', rebalance = { workers = 1 } }]"],
    "one executor", 1: (|draft| {
        let all = components(draft, |_| true);
        let component = draft.pick(&all);
        let rebalance = format!("rebalance.executors = {{ {component} = 1 }}");
        draft.set("operation", format!("[{{ at = '20%..70%', {rebalance} }}]"));
    }),
    "leave", 1: ["operation = [{ at = '20%..70%', leave = { who = 'supervisor-2' } }]"],
    "savepoint", 1: ["operation = [{ at = '20%..70%', savepoint = {} }]"],
    "stop", 1: ["operation = [{ at = '85%..95%', stop-with-savepoint = {} }]"],
    "deactivate", 1:
        ["operation = [{ at = '20%..40%', deactivate = {} }, { at = '70%..90%', activate = {} }]"],
    "upgrade", 2: (upgrade),
    "rescale", 2: (|draft| {
        for component in components(draft, |of| of.is_keyed() || of.inputs.is_empty()) {
            let tasks = draft.between(1, 4);
            draft.set(&format!("rescaled-from.{component}"), tasks);
        }
    }),
};

/// Upgrades the job with another parallelism. A generated topology also gets one component renamed,
/// which loses its state or offsets.
fn upgrade(draft: &mut Draft<'_>) {
    let all = components(draft, |of| of.is_keyed() || of.inputs.is_empty());
    let (mut name, mut keys) = (draft.pick(&all).clone(), String::new());
    let graph = draft.job.settings.get("topology.settings.components");
    if let Some(graph) = graph {
        let rename = |graph: String, end| {
            graph.replace(&format!("'{name}{end}"), &format!("'z-{name}{end}"))
        };
        let graph = ['\'', ':'].into_iter().fold(graph.clone(), rename);
        keys = format!(", ignore-unclaimed-state = true, settings.components = {graph}");
        name.insert_str(0, "z-");
        draft.set("allow-hazards", "['upgrade']");
    }
    let upgrade = format!("{{ parallelism.{name} = {}{keys} }}", draft.between(1, 4));
    draft.set("operation", format!("[{{ at = '30%..60%', upgrade = {upgrade} }}]"));
}

const FAULT: &[Alternative] = alternatives! {
    "none", 3: [],
    "worker crashes", 4: ["fault = [{ at = '20%..80%', crash = { who = 'worker-1' } }]"],
    "workers crash", 2: ["fault = [{ at = '20%..80%', times = 3, crash = { who = 'worker' } }]"],
    "worker pauses", 1:
        ["fault = [{ at = '20%..70%', pause = { who = 'worker-1', for = '1s..15s' } }]"],
    "worker is isolated", 1:
        ["fault = [{ at = '20%..70%', isolate = { who = 'worker-1', for = '1s..15s' } }]"],
    "crash in a checkpoint", 2: (|draft| {
        let phase = draft.pick(&["pre-committed", "committing"]);
        let aimed = format!("on = {{ phase = '{phase}', since = '20%' }}");
        let crash = |when: &str| format!("    {{ {when}, crash = {{ who = 'worker-1' }} }},\n");
        draft.set("fault", format!("[\n{}{}]", crash(&aimed), crash("at = '70%..80%'")));
    }),
    "worker loses power", 2: [
        "fault = [{ at = '20%..80%', crash-machine = { who = 'worker-1', down = '200ms..2s' } }]"
    ],
    "crash in a recovery", 2: (|draft| {
        draft.add("fault", "{ at = '20%..50%', crash = { who = 'worker-1' } }");
        draft.add("fault", "{ on = { event = 'restored', since = '20%' }, crash.who = 'it' }");
    }),
    "leader crashes", 1: (|draft| crash_with_worker(draft, "leader")),
    "broker crashes", 1: (|draft| crash_with_worker(draft, "broker")),
    "service crashes", 3: (|draft| crash_with_worker(draft, "service")),
    "store crashes", 1: (|draft| crash_with_worker(draft, "store")),
    "receiver crashes", 1: (|draft| crash_with_worker(draft, "receiver")),
};

const OTHER_JOBS: &[Alternative] = alternatives! {
    "none", 9: [],
    "submitted", 1: (|draft| {
        let recovery = draft.pick(&["checkpoints", "micro-batches", "changelog"]);
        let settings = format!("'recovery={recovery}', 'input.words.count=90', 'input.rate=30/s'");
        let job = format!("scenario = 'word-count', at = '5%..40%', settings = [{settings}]");
        draft.set("submit", format!("[{{ {job} }}]"));
    }),
};

const CONSENSUS: &[Alternative] = alternatives! {
    "none", 4: [],
    "snapshots", 1: ["raft.snapshot-after = 5", "cluster.clients = 2", "raft.chunk = '200B'"],
    "lost packets", 1: ["network.loss = '2%'", "network.duplicate = '5%'", "cluster.clients = 2"],
    "transfer", 1: (|draft| {
        draft.set_all(&["raft.lease = true", "clock.drift = '2%'", "cluster.clients = 2"]);
        draft.add("operation", "{ at = '20%..70%', transfer = {} }");
    }),
    "member fails in a change", 2: (|draft| {
        draft.set_all(&["raft.snapshot-after = 10", "cluster.clients = 2"]);
        let members = draft.pick(&["voters = [1, 2]", "voters = [3], learners = [1, 2]"]);
        draft.add("operation", &format!("{{ at = '20%..30%', coordinators = {{ {members} }} }}"));
        draft.add("operation", "{ at = '50%..70%', coordinators.voters = [1, 2, 3] }");
        let on = "on = { event = 'raft-membership-changed', since = '20%', nth = '1..3' }";
        draft.add("fault", &format!("{{ {on}, crash-machine = {{ who = 'it', down = '1s' }} }}"));
    }),
};

const SERVICE_FAULT: &[Alternative] = alternatives! {
    "none", 8: [],
    "coordinators lose power", 1: (|draft| lose_power(draft, "coordinator")),
    "sources' systems lose power", 2: (|draft| {
        lose_power(draft, "broker");
        if draft.has(("medium", "growing files")) {
            lose_power(draft, "writer");
        }
    }),
    "stores lose power", 1: (|draft| lose_power(draft, "store")),
    "sinks' systems lose power", 2: (|draft| {
        let has_table = draft.job.settings.contains_key("cluster.table-nodes");
        lose_power(draft, if has_table { "table" } else { "receiver" });
    }),
    "services lose power", 16: (|draft| lose_power(draft, "service")),
};

/// Cuts the power of a role again and again. Disks are slow, so that it often strikes a write, and
/// some intervals are short, so that it strikes the recovery.
fn lose_power(draft: &mut Draft<'_>, role: &str) {
    let sync = draft.pick(&["'5ms'", "'20ms'", "'50ms'"]);
    draft.set("disk.sync", sync);
    let when = "at = '20%..40%', times = '2..5', every = '200ms..500ms'";
    let crash = format!("crash-machine = {{ who = '{role}', down = '100ms..400ms' }}");
    draft.add("fault", &format!("{{ {when}, {crash} }}"));
}

const SWARM: &str = "{ swarm = { kinds = '5%..20%', each = '1..2', triggered = '30%' } }";

const CHAOS: &[Alternative] = alternatives! {
    "none", 4: [],
    "swarm", 3: (|draft| draft.add("chaos", SWARM)),
    "handover", 2: ["chaos = [{ handover.times = '1..3' }]"],
    "swizzle", 1: ["chaos = [{ swizzle.window = '1s..4s' }]"],
};

const RARE_EVENTS: &[Alternative] = alternatives! {
    "none", 2: [],
    "some", 1: ["rare-events = '30%'"],
};

const EXTREMES: &[Alternative] = alternatives! {
    "none", 3: [],
    "unusual settings", 2: ["unusual-settings = '20%'"],
    "small packets", 1: ["store.packet = '1KiB'", "state.bytes-per-key = '2kB'"],
    "few pending", 1: ["acking.max-pending = 20"],
};

const QUERIES: &[Alternative] = alternatives! {
    "none", 5: [],
    "of state", 1: (|draft| {
        for component in components(draft, Component::is_keyed).iter().take(1) {
            draft.set("queries", format!("{{ clients = 2, component = '{component}' }}"));
        }
    }),
};

/// Crashes a service and, before or after it, a worker.
fn crash_with_worker(draft: &mut Draft<'_>, service: &str) {
    let first =
        format!("{{ at = '20%..80%', crash = {{ who = '{service}', down = '200ms..2s' }} }}");
    let second = "{ at = '20%..80%', crash = { who = 'worker-1' } }";
    draft.set("fault", format!("[\n    {first},\n    {second},\n]"));
}
