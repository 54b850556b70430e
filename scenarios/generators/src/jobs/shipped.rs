//! The shipped topologies, with small inputs.

use super::draft::{Draft, Weighted};

const WORDS: &[&str] =
    &["input.rate = '30/s'", "input.words.count = 180", "input.words.vocabulary = <<12|2000>>"];
const FLIGHTS: &[&str] =
    &["input.rate = '30/s'", "input.csv.file = 'flights.csv'", "input.csv.limit = 180"];
const GENERATOR: &[&str] = &["input.rate = '30/s'", "input.generator.limit = 180"];
const ORDERS: &[&str] = &["input.generator.name = 'orders'"];
const BALANCES: &[&str] = &[
    "input.topic.from = 'storm'",
    "input.topic.<<limit = 180|compacted-until = '60%'>>",
    "input.topic.sink = 'publish'",
    "input.topic.settings = ['topology.name=accounts', 'fault=[]', 'chaos=[]', \
     'input.words.count=180', 'input.rate=30/s']",
];
const VIEWS: &[&str] = &[
    "input.topic.from = 'page-views'",
    "input.topic.sink = 'publish'",
    "input.topic.settings = ['topology.settings.window=1s', 'fault=[]', 'chaos=[]', \
     'input.words.count=180', 'input.rate=30/s']",
];
const SHORT_WINDOW: &[&str] =
    &["topology.settings.window = '1s'", "topology.settings.delay = '500ms'"];
const FEW_CUSTOMERS: &[&str] = &["topology.settings.customers = 4"];

#[derive(Clone, Copy)]
struct ShippedJob {
    settings: &'static [&'static [&'static str]],
    repeats_keys: bool,
    draw_more: fn(&mut Draft<'_>),
}

/// A job whose replay writes the same keys to its sinks.
const fn same_keys(settings: &'static [&'static [&'static str]]) -> ShippedJob {
    ShippedJob { settings, repeats_keys: true, draw_more: |_| () }
}

const fn other_keys(settings: &'static [&'static [&'static str]]) -> ShippedJob {
    ShippedJob { repeats_keys: false, ..same_keys(settings) }
}

/// Topologies that alone reach some code of the engine have more weight.
const TOPOLOGIES: &[Weighted<ShippedJob>] = &[
    ("accounts", 1, other_keys(&[WORDS])),
    ("ad-clicks", 1, other_keys(&[WORDS, SHORT_WINDOW, FEW_CUSTOMERS])),
    ("balances", 3, other_keys(&[BALANCES])),
    ("card-fraud", 1, other_keys(&[WORDS, SHORT_WINDOW, FEW_CUSTOMERS])),
    ("checked-words", 1, same_keys(&[WORDS, &["input.poison = '5%'"]])),
    ("documents", 1, same_keys(&[WORDS, &["state.bytes-per-key = '10kB'"]])),
    ("editor-views", 1, other_keys(&[WORDS])),
    ("flight-board", 1, other_keys(&[FLIGHTS])),
    ("flight-delays", 1, other_keys(&[FLIGHTS])),
    ("known-words", 8, ShippedJob { draw_more: draw_table, ..same_keys(&[WORDS]) }),
    ("line-count", 1, same_keys(&[GENERATOR, &["input.generator.name = 'sentences'"]])),
    ("machine-load", 1, other_keys(&[WORDS, &["topology.settings.window = '1s'"]])),
    ("order-view", 8, ShippedJob { draw_more: draw_changes, ..other_keys(&[GENERATOR, ORDERS]) }),
    ("page-totals", 3, other_keys(&[VIEWS])),
    ("page-views", 1, other_keys(&[WORDS, SHORT_WINDOW])),
    ("strict-words", 1, same_keys(&[WORDS])),
    ("visitors", 1, other_keys(&[WORDS, SHORT_WINDOW])),
    ("word-count", 1, same_keys(&[WORDS])),
    ("word-initials", 3, other_keys(&[WORDS])),
    ("word-lookup", 3, same_keys(&[WORDS, &["topology.settings.failing = 10"]])),
    ("word-totals", 3, same_keys(&[WORDS])),
];

const WRITER: &str = "topology.services.publish = 'words'";
const READER: &str = "topology.services.known = 'words'";

/// The places in which `known-words` can look its words up.
const TABLES: &[(&str, u64, &[&str])] = &[
    ("distributed", 2, &["cluster.table-nodes = 3"]),
    ("with updates", 3, &["cluster.table-nodes = 3", "topology.settings.updates = true"]),
    ("database", 1, &["sink.database = true"]),
    ("cassandra", 1, &["services.words = { kind = 'cassandra', nodes = 3 }", WRITER, READER]),
    ("postgres", 1, &["services.words = { kind = 'postgres' }", WRITER, READER]),
];

/// Further settings of the job whose topic `page-totals` reads.
const WRITERS: &[(&str, u64, &str)] = &[
    ("without faults", 1, "'fault=[]'"),
    ("with crashes", 2, "'checkpoint.interval=1s'"),
    ("with a changelog", 1, "'recovery=changelog'"),
    ("with a named kafka", 1, "'services.bus.kind=kafka', 'topology.services.publish=bus'"),
];

pub(super) fn draw(draft: &mut Draft<'_>) {
    let all =
        Vec::from_iter(TOPOLOGIES.iter().map(|&(name, weight, job)| (name, weight, (name, job))));
    let (name, ShippedJob { settings, repeats_keys, draw_more }) =
        draft.weighted("shipped topology", &all);
    settings.iter().for_each(|settings| draft.set_all(settings));
    draft.set("topology.name", format!("'{name}'"));
    draft.repeats_keys = repeats_keys;
    if settings.contains(&VIEWS) {
        let writer = draft.weighted("job that publishes the input", WRITERS);
        let small = "'topology.settings.window=1s', 'input.words.count=180', 'input.rate=30/s'";
        draft.set("input.topic.settings", format!("[{small}, {writer}]"));
    }
    if settings.contains(&WORDS) {
        let seconds = if draft.has(("run", "long and calm")) { 40 } else { 6 };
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

/// Draws from where a topology reads the changes of a database.
fn draw_changes(draft: &mut Draft<'_>) {
    if draft.weighted("changes", &[("topic", 1, false), ("database", 2, true)]) {
        draft.set("input.medium", "'database'");
        let share = *draft.pick(&["'0%'", "'30%'"]);
        draft.set("database.snapshot-at", share);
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
