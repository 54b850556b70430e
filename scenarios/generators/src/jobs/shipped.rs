//! The shipped topologies, with small inputs.

use super::draft::Draft;

const WORDS: &[&str] =
    &["input.rate = '30/s'", "input.words.count = 180", "input.words.vocabulary = <<12|2000>>"];
const FLIGHTS: &[&str] =
    &["input.rate = '30/s'", "input.csv.file = 'flights.csv'", "input.csv.limit = 180"];
const GENERATOR: &[&str] = &["input.rate = '30/s'", "input.generator.limit = 180"];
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

/// Each topology with its settings, and whether a replay writes the same keys to its sinks.
pub(super) const TOPOLOGIES: &[(&str, &[&[&str]], bool)] = &[
    ("accounts", &[WORDS], false),
    ("ad-clicks", &[WORDS, SHORT_WINDOW, FEW_CUSTOMERS], false),
    ("balances", &[BALANCES], false),
    ("card-fraud", &[WORDS, SHORT_WINDOW, FEW_CUSTOMERS], false),
    ("checked-words", &[WORDS, &["input.poison = '5%'"]], true),
    ("documents", &[WORDS, &["state.bytes-per-key = '10kB'"]], true),
    ("editor-views", &[WORDS], false),
    ("flight-board", &[FLIGHTS], false),
    ("flight-delays", &[FLIGHTS], false),
    ("known-words", &[WORDS], true),
    ("line-count", &[GENERATOR, &["input.generator.name = 'sentences'"]], true),
    ("machine-load", &[WORDS, &["topology.settings.window = '1s'"]], false),
    ("order-view", &[GENERATOR, &["input.generator.name = 'orders'"]], false),
    ("page-totals", &[VIEWS], false),
    ("page-views", &[WORDS, SHORT_WINDOW], false),
    ("strict-words", &[WORDS], true),
    ("visitors", &[WORDS, SHORT_WINDOW], false),
    ("word-count", &[WORDS], true),
    ("word-initials", &[WORDS], false),
    ("word-lookup", &[WORDS, &["topology.settings.failing = 10"]], true),
    ("word-totals", &[WORDS], true),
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
    // These alone reach some code of the engine.
    let weight = |name| match name {
        "order-view" | "known-words" => 8,
        "page-totals" | "balances" | "word-lookup" | "word-totals" | "word-initials" => 3,
        _ => 1,
    };
    let all: Vec<_> = TOPOLOGIES.iter().map(|entry| (entry.0, weight(entry.0), entry)).collect();
    let &(name, settings, repeats_keys) = draft.weighted("shipped topology", &all);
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
    if name == "known-words" {
        let table = draft.weighted("table of look-ups", TABLES);
        draft.set_all(table);
    }
    // The records of this topology are changes of a database.
    if name == "order-view"
        && draft.weighted("changes", &[("topic", 1, false), ("database", 2, true)])
    {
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
