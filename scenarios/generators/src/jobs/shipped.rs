//! Generates jobs from the shipped topologies, and from `topology.vertices` and
//! `topology.components`, with small inputs.
//!
//! A shipped topology is one that is built into Stormglass. The constants are lists of scenario
//! settings, in which `<<a|b>>` is a random choice between texts. A `Draft` is the job being
//! generated.

use stormglass_api::topology::Delivery;
use stormglass_format::scenario::StormGrouping;

use super::draft::{AT_LEAST_ONCE, Draft, Weighted};

const WORDS: &[&str] =
    &["input.rate = '30/s'", "input.words.count = 180", "input.words.vocabulary = <<12|2000>>"];
const FLIGHTS: &[&str] = &[
    "input.rate = '30/s'",
    "input.csv = { file = 'flights.csv', limit = 180<<|, lenient = true, by-position = true, \
     key = 'origin', timestamp = 'departure', headers = ['destination']>> }",
];
const GENERATOR: &[&str] = &["input.rate = '30/s'", "input.generator.limit = 180"];
const ORDERS: &[&str] = &["input.generator.name = 'orders'"];
/// An input with gaps, as a shrunk case has.
const SOME_SENTENCES: &[&str] =
    &["input.generator.name = 'sentences'", "input.keep = [2, '5..80', '100..170']"];
const BALANCES: &[&str] = &[
    "input.topic.from = 'storm'",
    "input.topic.<<limit = 180|compacted-until = '60%'>>",
    "input.topic.sink = 'publish'",
    "input.topic.settings = ['topology.name=accounts', 'fault=[]', 'chaos=[]', \
     'input.words.count=180', 'input.rate=30/s']",
];
const VIEWS: &[&str] = &[
    "topology.settings.window = '2s'",
    "input.topic.from = 'page-views'",
    "input.topic.isolation = 'read-<<committed|committed|uncommitted>>'",
    "input.topic.sink = 'publish'",
    "input.topic.settings = ['topology.settings.window=1s', 'fault=[]', 'chaos=[]', \
     'input.words.count=180', 'input.rate=30/s']",
];
const SHORT_WINDOW: &[&str] =
    &["topology.settings.window = '1s'", "topology.settings.delay = '500ms'"];
const LOOKUPS: &[&str] =
    &["topology.settings.failing = 10", "topology.settings.ticks = <<false|true>>"];
const FEW_CUSTOMERS: &[&str] = &["topology.settings.customers = 4"];
/// Settings of the page-view topologies. Too few jobs use them to rely on random keys, and their
/// defaults suit only long inputs.
const VISITS: &[&str] = &[
    "topology.settings.stragglers = <<5|20>>",
    "topology.settings.disorder = '<<100ms|500ms>>'",
    "topology.settings.lateness = '<<300ms|2s>>'",
    "topology.settings.idle = '<<200ms|1s>>'",
    "topology.settings.visitors = <<3|20>>",
];
const POISON: &[&str] = &[
    "<<input.poison = '5%'|expected-rows.dead-letters = 'none'>>",
    "always = ['SELECT COUNT(*) >= 0 FROM `dead-letters`']",
];
const SCALED: &[&str] = &[
    "scale = 2",
    "audit = 'all'",
    "input.rate = '60/s'",
    "input.words.count = 360",
    "input.words.vocabulary = <<12|2000>>",
    "topology.parallelism.count = <<1|3>>",
];

#[derive(Clone, Copy)]
struct ShippedJob {
    settings: &'static [&'static [&'static str]],
    /// Whether a replay writes the same keys to each sink, whatever the order of its records.
    repeats_keys: bool,
    /// Makes further random choices after the settings are applied.
    draw_more: fn(&mut Draft<'_>),
}

/// A job whose replay writes the same keys to its sinks.
const fn same_keys(settings: &'static [&'static [&'static str]]) -> ShippedJob {
    ShippedJob { settings, repeats_keys: true, draw_more: |_| () }
}

/// A job whose replay may write different keys to its sinks.
const fn other_keys(settings: &'static [&'static [&'static str]]) -> ShippedJob {
    ShippedJob { repeats_keys: false, ..same_keys(settings) }
}

/// Topologies get more weight if no other job reaches some of the engine code that they use.
const TOPOLOGIES: &[Weighted<ShippedJob>] = &[
    ("accounts", 1, other_keys(&[WORDS])),
    ("ad-clicks", 2, other_keys(&[WORDS, SHORT_WINDOW, FEW_CUSTOMERS])),
    ("balances", 3, other_keys(&[BALANCES])),
    ("card-fraud", 1, other_keys(&[WORDS, SHORT_WINDOW, FEW_CUSTOMERS])),
    ("checked-words", 2, same_keys(&[WORDS, POISON, NAMED_STREAM])),
    ("documents", 1, same_keys(&[WORDS, &["state.bytes-per-key = '10kB'"]])),
    ("editor-views", 1, other_keys(&[WORDS])),
    ("flight-board", 2, other_keys(&[FLIGHTS])),
    ("flight-delays", 1, other_keys(&[FLIGHTS])),
    ("known-words", 12, ShippedJob { draw_more: draw_table, ..same_keys(&[WORDS]) }),
    ("line-count", 1, same_keys(&[GENERATOR, SOME_SENTENCES])),
    ("machine-load", 3, other_keys(&[WORDS, &["topology.settings.window = '1s'"]])),
    ("order-view", 8, ShippedJob { draw_more: draw_changes, ..other_keys(&[GENERATOR, ORDERS]) }),
    ("page-totals", 3, other_keys(&[VIEWS])),
    ("page-views", 2, other_keys(&[WORDS, SHORT_WINDOW, VISITS])),
    ("strict-words", 1, same_keys(&[WORDS, EXTENSION])),
    ("visitors", 1, other_keys(&[WORDS, SHORT_WINDOW])),
    ("word-count", 1, same_keys(&[SCALED])),
    ("word-initials", 5, other_keys(&[WORDS])),
    ("word-lookup", 3, same_keys(&[WORDS, LOOKUPS])),
    ("word-totals", 4, same_keys(&[WORDS])),
];

/// Jobs that need no code of their own.
const DESCRIBED: &[Weighted<ShippedJob>] = &[
    ("vertices", 8, ShippedJob { draw_more: draw_exchanges, ..other_keys(&[VERTICES]) }),
    ("components", 2, ShippedJob { draw_more: draw_subscribers, ..other_keys(&[FLIGHTS, KAFKA]) }),
    ("word-query", 3, ShippedJob { draw_more: draw_new_query, ..other_keys(&[WORDS, QUERY]) }),
    ("order-script", 2, ShippedJob { draw_more: draw_orders, ..other_keys(&[SCRIPT]) }),
];

/// Two pipelines that share no channel, so that the job has several failover regions.
const VERTICES: &[&str] = &[
    "input.rate = '20/s'",
    "input.for = '6s'",
    "topics.rates = { rate = '8/s', partitions = 2, for = '6s' }",
    "cluster.failover = 'region'",
    "topology.vertices.lines.tasks = 2",
    "topology.vertices.clean = { <<tasks = 2, inputs.lines = 'forward'|tasks = 3, \
     inputs.lines = 'rescale'>>, state = '600B', wait = '1ms..60ms' }",
    "topology.vertices.rates.tasks = <<1|2>>",
    "topology.vertices.total = { tasks = 2, inputs.rates = 'hash', skew = 1.5, state = '2kB' }",
];
const KAFKA: &[&str] = &[
    "topology.components.log = { kind = 'kafka-spout', tasks = 2, conf.topic = 'flights' }",
    AT_LEAST_ONCE,
];
const EXTENSION: &[&str] = &[
    "topology.extends = true",
    "topology.components.seen = { kind = 'sink', key = ['word'], inputs = [{ from = 'check', \
     grouping = 'fields', fields = ['word'] }] }",
];
const NAMED_STREAM: &[&str] = &[
    "topology.extends = true",
    "topology.components.rejected = { kind = 'sink', key = ['text'], inputs = [{ from = 'check', \
     stream = 'dead-letters', grouping = 'fields', fields = ['text'] }] }",
];
const QUERY: &[&str] = &[
    "topology.sql = 'CREATE TABLE input (word STRING);'",
    "topology.query = 'SELECT word, COUNT(*) AS n FROM input GROUP BY word'",
];
const SCRIPT: &[&str] = &[
    "topology.script = 'orders'",
    "topology.flink-version = '<<1.20|2.3>>'",
    "topology.flink-options = { 'parallelism.default' = '<<2|3>>' }",
    "scripts.orders = \"CREATE TABLE input (id BIGINT, region STRING) WITH ('connector' = 'kafka', \
     'topic' = 'orders', 'properties.bootstrap.servers' = 'kafka:9092', \
     'scan.startup.mode' = 'earliest-offset', 'format' = 'json'); \
     SELECT region, COUNT(*) FROM input GROUP BY region;\"",
];

/// Adds a vertex with any exchange and any kind of sink, and sometimes a backlog.
fn draw_exchanges(draft: &mut Draft<'_>) {
    let exchange = draft.choose("exchange", &["rebalance", "shuffle", "broadcast", "global"]);
    let sink = *draft.pick(Delivery::ALL);
    let vertex = format!("{{ tasks = 2, inputs.rates = '{exchange}', sink = '{}' }}", sink.name());
    draft.set("topology.vertices.copy", vertex);
    if draft.between(1, 2) == 1 {
        let interval = *draft.pick(&["'0s'", "'5s'"]);
        draft.set("checkpoint.interval-during-backlog", interval);
        draft.set("input.backlog", "'2s'");
    }
    if matches!(sink, Delivery::Plain | Delivery::Idempotent) {
        draft.set_all(&[AT_LEAST_ONCE]);
    }
}

/// Adds a sink for each grouping that a Kafka spout can feed.
fn draw_subscribers(draft: &mut Draft<'_>) {
    for grouping in StormGrouping::ALL {
        let fields = match grouping {
            StormGrouping::Direct => continue,
            StormGrouping::Fields | StormGrouping::PartialKey => "['key']",
            _ => "[]",
        };
        let input = format!("{{ from = 'log', grouping = '{grouping}', fields = {fields} }}");
        let sink = format!("{{ kind = 'sink', tasks = 2, inputs = [{input}] }}");
        draft.set(&format!("topology.components.by-{grouping}"), sink);
    }
}

/// Renames the job and adds a filter, which keeps the meaning of the state.
const NEW_QUERY: &[&str] = &["operation += { at = '75%..85%', upgrade = { name = 'filtered', \
    sql = 'CREATE TABLE input (word VARCHAR);', \
    query = 'SELECT word, COUNT(*) AS n FROM input WHERE word IS NOT NULL GROUP BY word' } }"];

fn draw_new_query(draft: &mut Draft<'_>) {
    if draft.has(("run", "any faults"))
        && draft.weighted("new query", &[("none", 1, false), ("filtered", 3, true)])
    {
        draft.set_all(NEW_QUERY);
    }
}

const ORDER_FILE: &[&str] = &[
    "input.rate = '2/s'",
    "input.jsonl = { file = 'example-orders.jsonl', limit = 11, key = 'region', timestamp = 'id', \
     headers = ['status']<<|, lenient = true, unread-headers = true>> }",
];
const ORDER_ROWS: &[&str] = &["input.rate = '15/s'", "input.rows = { count = 120, limit = 90 }"];

fn draw_orders(draft: &mut Draft<'_>) {
    let orders = draft.weighted("orders", &[("file", 1, ORDER_FILE), ("rows", 1, ORDER_ROWS)]);
    draft.set_all(orders);
}

const WRITER: &str = "topology.services.publish = 'words'";
const READER: &str = "topology.services.known = 'words'";
const UPDATER: &str = "topology.services.tally = 'words'";
const UPDATES: &str = "topology.settings.updates = true";
const TABLE: &str = "services.table.kind = 'cassandra'";
const THREE_NODES: &str = "services.table.nodes = 3";
const CASSANDRA: &str = "services.words = { kind = 'cassandra', nodes = 3 }";

/// The places in which `known-words` can look its words up.
const TABLES: &[(&str, u64, &[&str])] = &[
    ("distributed", 1, &[TABLE, THREE_NODES]),
    ("with updates", 5, &[TABLE, THREE_NODES, UPDATES]),
    ("only writes", 1, &[TABLE, THREE_NODES, "topology.settings.look-ups = false"]),
    ("database", 1, &["services.sink-system.kind = 'postgres'"]),
    ("cassandra", 1, &[CASSANDRA, WRITER, READER, UPDATER, UPDATES]),
    ("postgres", 1, &["services.words = { kind = 'postgres' }", WRITER, READER]),
];

/// Further settings of the upstream job, whose topic `page-totals` reads.
const WRITERS: &[(&str, u64, &str)] = &[
    ("without faults", 1, "'fault=[]'"),
    ("with crashes", 2, "'checkpoint.interval=1s'"),
    ("with a changelog", 1, "'recovery=changelog'"),
    ("with a named kafka", 1, "'services.bus.kind=kafka', 'topology.services.publish=bus'"),
    (
        "with three brokers",
        1,
        "'services.bus.kind=kafka', 'services.bus.nodes=3', 'topology.services.publish=bus', \
         \"fault=[{ at='fault-phase', times=2, crash={ who='bus', down='1s..4s' } }]\"",
    ),
];

/// Chooses one of the jobs, and applies its settings to `draft`.
pub(super) fn draw(draft: &mut Draft<'_>) {
    let jobs = TOPOLOGIES.iter().chain(DESCRIBED);
    let jobs = Vec::from_iter(jobs.map(|&(name, weight, job)| (name, weight, (name, job))));
    let (name, ShippedJob { settings, repeats_keys, draw_more }) =
        draft.weighted("shipped topology", &jobs);
    settings.iter().for_each(|settings| draft.set_all(settings));
    draft.set("topology.name", format!("'{name}'"));
    draft.repeats_keys = repeats_keys;
    if settings.contains(&VIEWS) {
        let writer = draft.weighted("job that publishes the input", WRITERS);
        let small = "'topology.settings.window=1s', 'input.words.count=180', 'input.rate=30/s'";
        draft.set("input.topic.settings", format!("[{small}, {writer}]"));
    }
    if settings.contains(&WORDS) {
        let seconds = if draft.has(("run", "long and fault-free")) { 40 } else { 6 };
        let rate = *draft.pick(&[30, 100]);
        draft.set("input.rate", format!("'{rate}/s'"));
        draft.set("input.words.count", rate * seconds);
    }
    if draft.between(0, 2) == 0 {
        draft.set("topology.max-parallelism", 4);
    }
    draw_more(draft);
}

fn draw_table(draft: &mut Draft<'_>) {
    let table = draft.weighted("table of look-ups", TABLES);
    draft.set_all(table);
}

/// The only generated faults outside the budget. They may make a run inconclusive, but the job must
/// not be blamed for them.
const LOST_CHANGES: &[&str] = &[
    "fault += { at = '20%..80%', repeat-snapshot = { who = 'broker', down = '100ms..1s' } }",
    "fault += { at = '20%..80%', restore-offsets = { who = 'broker', age = '100ms..1s' } }",
    "fault += { at = '20%..80%', cut-key-change = { who = 'broker' } }",
];

/// Draws the source from which a topology reads a database's changes.
fn draw_changes(draft: &mut Draft<'_>) {
    let is_database = draft.weighted("changes", &[("topic", 1, false), ("database", 2, true)]);
    if is_database {
        draft.set("services.broker.kind", "'debezium'");
    }
    if draft.between(0, 3) == 0 {
        draft.set_all(&[
            "topology.settings.look-ups = true",
            "services.sink-system.kind = 'postgres'",
        ]);
    }
    if is_database && draft.has(("run", "any faults")) && draft.between(0, 2) == 0 {
        draft.set_all(LOST_CHANGES);
    }
}

#[cfg(test)]
mod tests {
    use stormglass_topologies::Registry;

    #[test]
    fn every_shipped_topology_is_listed() {
        let listed = super::TOPOLOGIES.iter().map(|(name, ..)| *name);
        assert_eq!(
            listed.collect::<Vec<_>>(),
            Registry::default().names().filter(|name| *name != "generated").collect::<Vec<_>>()
        );
    }
}
