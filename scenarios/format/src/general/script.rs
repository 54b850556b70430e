//! Generated Flink SQL scripts: the views of `query` between connectors, with settings and hints.
//!
//! A script allows only the hazards that its drawn features have by Flink's design.

use super::draft::Draft;
use super::query::{self, Script};

/// A name, a text of SQL, and the hazard that it has, if any.
type Part = (&'static str, &'static str, &'static str);

const SETTINGS: &[Part] = &[
    ("none", "", ""),
    ("long time to live", "SET 'table.exec.state.ttl' = '3650 d';", ""),
    ("short time to live", "SET 'table.exec.state.ttl' = '2 s';", "ttl"),
    ("time zone", "SET 'table.local-time-zone' = 'Asia/Kolkata';", ""),
    ("parallelism", "SET 'parallelism.default' = '3';", ""),
    (
        "mini-batch",
        "SET 'table.exec.mini-batch.enabled' = 'true';
SET 'table.exec.mini-batch.allow-latency' = '400 ms';
SET 'table.exec.mini-batch.size' = '4';",
        "",
    ),
];

/// The rest of a declaration after `k`, `ts` and the watermark.
const SOURCES: &[Part] = &[
    ("kafka", "v INT) WITH ('connector' = 'kafka', 'format' = 'json'", ""),
    ("avro", "v INT) WITH ('connector' = 'kafka', 'format' = 'avro'", ""),
    ("files", "v INT) WITH ('connector' = 'filesystem', 'format' = 'csv'", ""),
    ("canal", "v INT) WITH ('connector' = 'kafka', 'format' = 'canal-json'", ""),
    ("cdc", "v INT, id INT PRIMARY KEY NOT ENFORCED) WITH ('connector' = 'mysql-cdc'", ""),
    (
        "datagen",
        "v INT) WITH ('connector' = 'datagen', 'fields.v.min' = '0', 'fields.v.max' = '9'",
        "",
    ),
    (
        "nested",
        "r ROW<l ARRAY<INT>, m MAP<STRING, INT>>, v AS COALESCE(r.l[1], r.m['a']))
    WITH ('connector' = 'kafka', 'format' = 'json'",
        "",
    ),
    (
        "metadata",
        "o BIGINT METADATA FROM 'offset' VIRTUAL, v AS CAST(o % 10 AS INT))
    WITH ('connector' = 'kafka', 'format' = 'json'",
        "",
    ),
    (
        "upserts",
        "v INT, id INT PRIMARY KEY NOT ENFORCED)
    WITH ('connector' = 'upsert-kafka', 'key.format' = 'json', 'value.format' = 'json'",
        "",
    ),
];

/// Queries from the view `r (k, v)` to rows `(k, v, note)`.
const RESULTS: &[Part] = &[
    ("as it is", "SELECT k, v, 'x' FROM r", ""),
    ("by key", "SELECT k, MAX(v), JSON_OBJECT('n' VALUE COUNT(*)) FROM r GROUP BY k", ""),
    ("hint", "SELECT /*+ STATE_TTL('r' = '1 s') */ k, MIN(v), 'x' FROM r GROUP BY k", "ttl"),
    (
        "latest arrival",
        "SELECT k, v, 'x' FROM r UNION ALL SELECT k, v, 'y' FROM arrivals WHERE k IS NOT NULL
    QUALIFY ROW_NUMBER() OVER (PARTITION BY k ORDER BY pt DESC) = 1",
        "",
    ),
    ("stand-in", "SELECT k, v, own(k, v) FROM r", ""),
    ("clock", "SELECT k, v, CAST(NOW() AS STRING) FROM r", "non-deterministic"),
    ("random", "SELECT k, SUM(v), UUID() FROM r GROUP BY k", "non-deterministic"),
    (
        "look-up",
        "SELECT p.k, p.v, n.name FROM (SELECT *, PROCTIME() AS pt FROM r) p
    LEFT JOIN names FOR SYSTEM_TIME AS OF p.pt AS n ON p.k = n.k",
        "",
    ),
    (
        "window in processing time",
        "SELECT k, MAX(v), 'x' FROM (SELECT *, PROCTIME() AS pt FROM a) WHERE k IS NOT NULL
    GROUP BY k, TUMBLE(pt, INTERVAL '1' SECOND) UNION ALL SELECT k, v, 'x' FROM r",
        "non-deterministic",
    ),
];

/// The rest of the declaration of a sink after its columns.
const SINKS: &[Part] = &[
    ("print", ") WITH ('connector' = 'print'", ""),
    ("maxwell", ") WITH ('connector' = 'kafka', 'format' = 'maxwell-json'", ""),
    ("jdbc", ", PRIMARY KEY (k) NOT ENFORCED) WITH ('connector' = 'jdbc'", "recovery"),
    (
        "buffered",
        ", PRIMARY KEY (k) NOT ENFORCED)
    WITH ('connector' = 'jdbc', 'sink.buffer-flush.interval' = '300 ms'",
        "recovery",
    ),
    ("table format", ", PRIMARY KEY (k) NOT ENFORCED) WITH ('connector' = 'paimon'", ""),
    (
        "upserts in transactions",
        ", PRIMARY KEY (k) NOT ENFORCED) WITH ('connector' = 'upsert-kafka', 'key.format' = 'json',
    'value.format' = 'json', 'sink.delivery-guarantee' = 'exactly-once'",
        "",
    ),
];

const CONFLICTS: &[Part] = &[
    ("none", "", ""),
    ("deduplicate", " ON CONFLICT DO DEDUPLICATE", ""),
    ("nothing", " ON CONFLICT DO NOTHING", "disorder"),
];

/// Draws a script with one or two sources, and one or two sinks.
pub(super) fn draw(draft: &mut Draft<'_>) {
    let mut hazards = Vec::new();
    let mut part = |draft: &mut Draft<'_>, dimension, all: &[Part]| {
        let all: Vec<_> = all.iter().map(|part| (part.0, 1, *part)).collect();
        let (_, text, hazard) = draft.weighted(dimension, &all);
        hazards.extend((!hazard.is_empty()).then_some(hazard));
        text
    };
    let mut script = Script::default();
    script.statements.push(part(draft, "setting", SETTINGS).to_string());
    for name in ["a", "b"].into_iter().take(draft.between(1, 2) as usize) {
        let rest = part(draft, "source table", SOURCES);
        script.statements.push(format!(
            "CREATE TABLE {name} (k INT, ts TIMESTAMP(3),
    WATERMARK FOR ts AS ts - INTERVAL '0.5' SECOND,\n    {rest});"
        ));
        script.timed.push(name.to_string());
        draft.set(&format!("topics.{name}.rate"), "'12/s'");
        draft.set(&format!("topics.{name}.rows.count"), 72);
    }
    let (mut text, query) = query::draw_views(draft, script);
    text += &format!(
        "\nCREATE VIEW r AS SELECT * FROM ({query}) WHERE k IS NOT NULL;
CREATE TABLE arrivals (pt AS PROCTIME()) WITH ('topic' = 'arrivals') LIKE a;
CREATE FUNCTION own AS 'org.example.Own';
CREATE TABLE names (k INT PRIMARY KEY NOT ENFORCED, name STRING) WITH ('connector' = 'jdbc');\n"
    );
    let mut inserts = String::new();
    for name in ["s", "t"].into_iter().take(draft.between(1, 2) as usize) {
        let (rest, result) = (part(draft, "sink table", SINKS), part(draft, "result", RESULTS));
        let clause = if rest.contains("KEY") { part(draft, "conflict", CONFLICTS) } else { "" };
        text += &format!("CREATE TABLE {name} (k INT, v INT, note STRING{rest});\n");
        inserts += &format!("INSERT INTO {name} {result}{clause};\n");
    }
    text += &format!("EXECUTE STATEMENT SET BEGIN\n{inserts}END;");
    draft.set("topology.script", "'job.sql'");
    draft.set("scripts.'job.sql'", format!("\"\"\"\n{text}\n\"\"\""));
    draft.set("allow-hazards", format!("{hazards:?}"));
}
