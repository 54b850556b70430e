//! Generated Flink SQL scripts: the views of `query` between connectors, with settings and hints.
//!
//! A script allows only the hazards that its drawn features have by Flink's design. Its sink
//! `wrong` gets the expressions and records whose values differ from those that Flink gave.

use stormglass_sql_functions::FLINK_EXPRESSIONS;

use super::draft::{Draft, Weighted};
use super::fragment::{Fragment, Property, fragments};
use super::query::Script;
use super::{GENERATED_SCRIPT, records};

const SETTINGS: &[Fragment] = fragments! {
    "none" => "";
    "long time to live" => "SET 'table.exec.state.ttl' = '3650 d';";
    "short time to live", hazard: "ttl" => "SET 'table.exec.state.ttl' = '2 s';";
    "reset" => "SET 'table.exec.state.ttl' = '1 ms'; RESET<<| 'table.exec.state.ttl'>>;";
    "time zone" => "SET 'table.local-time-zone' = '<<Asia/Kolkata|GMT-08:00>>';";
    "parallelism" => "SET 'parallelism.default' = '<<1|3>>';";
    "mini-batch" =>
        "SET 'table.exec.mini-batch.enabled' = 'true'; SET 'table.exec.mini-batch.allow-latency'
    = '400 ms'; SET 'table.exec.mini-batch.size' = '<<4|100>>'; SET
    'table.optimizer.agg-phase-strategy' = '<<ONE|TWO>>_PHASE';";
    "checkpoints" =>
        "SET 'execution.checkpointing.min-pause' = '100 ms'; SET
    'execution.checkpointing.timeout' = '20 s'; SET 'state.backend.type' =
    '<<hashmap|rocksdb>>';";
    "restarts" =>
        "SET 'restart-strategy.type' = 'exponential-delay'; SET
    'restart-strategy.exponential-delay.max-backoff' = '2 s';";
    "enforcers" =>
        "SET 'table.exec.sink.not-null-enforcer' = 'DROP'; SET
    'table.exec.sink.type-length-enforcer' = 'TRIM_PAD';";
    "materializer" =>
        "SET 'table.exec.sink.upsert-materialize' = 'FORCE'; SET
    'table.exec.source.cdc-events-duplicate' = 'false';";
};

/// Statements that leave the meaning of the script as it is.
const DEFINITIONS: &[Fragment] = fragments! {
    "none" => "";
    "database" =>
        "CREATE DATABASE old; CREATE VIEW old.a AS SELECT 1; DROP VIEW old.a; DROP DATABASE old;
    CREATE DATABASE IF NOT EXISTS shop; USE shop; SHOW TABLES;";
    "catalog" =>
        "CREATE CATALOG old WITH ('type' = 'generic_in_memory'); USE CATALOG old; CREATE VIEW a
    AS SELECT 1; USE CATALOG default_catalog; DROP CATALOG old;";
    "alter" =>
        "CREATE TABLE a (x INT) WITH ('connector' = 'datagen'); CREATE TABLE IF NOT EXISTS a (z
    INT); ALTER TABLE a ADD y INT; ALTER TABLE a MODIFY x STRING; ALTER TABLE a RENAME TO
    old; DESCRIBE old; CREATE VIEW new AS SELECT UPPER(x), y FROM old;";
    "drop" =>
        "CREATE TEMPORARY TABLE a (x INT); DROP TEMPORARY TABLE a; DROP VIEW IF EXISTS b; CREATE
    FUNCTION old AS 'Old'; DROP FUNCTION old;";
};

/// Sources without updates: the declaration after `k`, `ts` and the watermark.
const SOURCES: &[Fragment] = fragments! {
    "json", generator: "json-nulls" => "v INT) WITH ('connector' = 'kafka', 'format' = 'json'";
    "range of offsets", generator: "json", property: Property::SkipsOffsets =>
        "v INT) WITH ('connector' = 'kafka', 'format' = 'json', 'scan.startup.mode' =
    <<'specific-offsets', 'scan.startup.specific-offsets' =
    'partition:0,offset:3'|'timestamp', 'scan.startup.timestamp-millis' = '1'>>";
    "avro" => "v INT) WITH ('connector' = 'kafka', 'format' = 'avro'";
    "files" => "v INT) WITH ('connector' = 'filesystem', 'format' = '<<csv|json|parquet>>'";
    "datagen" => "v INT) WITH ('connector' = 'datagen', 'fields.v.min' = '0', 'fields.v.max' = '9'";
    "nested" =>
        "r ROW<l ARRAY<INT>, m MAP<STRING, INT>>, v AS COALESCE(r.l[1], r.m['a'])) WITH
    ('connector' = 'kafka', 'format' = 'json'";
    "metadata" =>
        "o BIGINT METADATA FROM '<<offset|partition>>' VIRTUAL, v AS CAST(o % 10 AS INT), sent
    TIMESTAMP_LTZ(3) METADATA FROM 'timestamp', topic STRING METADATA VIRTUAL, headers
    MAP<STRING, BYTES> METADATA) WITH ('connector' = 'kafka', 'format' = 'json'";
    "key" =>
        "v INT, key_id <<INT|STRING|DOUBLE|BOOLEAN|BYTES>>) WITH ('connector' = 'kafka',
    'value.format' = 'json', 'key.format' = 'raw', 'key.fields' = 'key_id',
    'key.fields-prefix' = 'key_', 'value.fields-include' = 'EXCEPT_KEY'";
};

/// As [`SOURCES`], with updates.
const CHANGES: &[Fragment] = fragments! {
    "debezium", generator: "debezium-json" =>
        "v INT) WITH ('connector' = 'kafka', 'format' = 'debezium-json'";
    "binlog" =>
        "v INT, db STRING METADATA FROM 'value.database' VIRTUAL) WITH ('connector' = 'kafka',
    'format' = '<<canal|maxwell>>-json'";
    "envelope" =>
        "v INT, made TIMESTAMP_LTZ(3) METADATA FROM 'value.source.timestamp' VIRTUAL, origin
    MAP<STRING, STRING> METADATA FROM 'value.source.properties' VIRTUAL) WITH ('connector'
    = 'kafka', 'format' = 'debezium-json', 'debezium-json.schema-include' = 'true'";
    "cdc" => "v INT, id INT PRIMARY KEY NOT ENFORCED) WITH ('connector' = 'mysql-cdc'";
    "upserts" =>
        "v INT, id INT PRIMARY KEY NOT ENFORCED) WITH ('connector' = 'upsert-kafka',
    'key.format' = '<<json|csv|raw>>', 'value.format' = 'json'";
};

/// Queries from a view `{r} (k, v)` to rows `(k, v, note)`.
const RESULTS: &[Fragment] = fragments! {
    "by key" => "SELECT k, MAX(v), JSON_OBJECT('n' VALUE COUNT(*)) FROM {r} GROUP BY k";
    "hint", hazard: "ttl" =>
        "SELECT /*+ STATE_TTL('{r}' = '1 s') */ k, MIN(v), 'x' FROM {r} GROUP BY k";
    "stand-in" => "SELECT k, <<v|own(v)>>, own(k, v) FROM {r}";
    "clock", hazard: "non-deterministic" =>
        "SELECT k, v, CAST(<<NOW()|CURRENT_DATE|LOCALTIME|UNIX_TIMESTAMP()>> AS STRING) FROM {r}";
    "random", hazard: "non-deterministic" =>
        "SELECT k, SUM(v), <<UUID()|CAST(RAND() + RAND_INTEGER(3) AS STRING)>> FROM {r} GROUP BY
    k";
    "look-up", property: Property::NoWatermarks =>
        "SELECT p.k, p.v, n.name FROM (SELECT *, PROCTIME() AS pt FROM {r}) p <<LEFT |>>JOIN
    names FOR SYSTEM_TIME AS OF p.pt AS n ON p.k = n.k";
    "table function" => "SELECT k, v, w FROM {r}, LATERAL TABLE(own(k)) AS t (w)";
    "changing look-up", hazard: "non-deterministic", property: Property::NoWatermarks =>
        "SELECT p.k, p.v, n.name FROM (SELECT *, PROCTIME() AS pt FROM {r}) p LEFT JOIN labels
    FOR SYSTEM_TIME AS OF p.pt AS n ON p.k = n.k";
};

/// Queries to rows `(k, v, note)` from the table `arrivals`, which has one partition and no nulls.
const ARRIVALS: &[Fragment] = fragments! {
    "latest" =>
        "SELECT k, v, 'y' FROM arrivals QUALIFY ROW_NUMBER() OVER (PARTITION BY k ORDER BY pt
    <<ASC|DESC>>) = 1";
    "over", hazard: "non-deterministic" =>
        "SELECT k, SUM(v) OVER (PARTITION BY k ORDER BY pt <<|ROWS 2 PRECEDING|RANGE INTERVAL
    '1' SECOND PRECEDING>>), 'y' FROM arrivals";
    "window", hazard: "non-deterministic" =>
        "SELECT k, MAX(v), 'x' FROM arrivals GROUP BY k, <<TUMBLE(pt|SESSION(pt|HOP(pt, INTERVAL
    '0.5' SECOND>>, INTERVAL '1' SECOND)";
    "join", hazard: "non-deterministic" =>
        "SELECT x.k, y.v, 'x' FROM arrivals x LEFT JOIN arrivals y ON x.k = y.v AND y.pt BETWEEN
    x.pt AND x.pt + INTERVAL '1' SECOND";
    "pattern" =>
        "SELECT k, v, 'x' FROM arrivals MATCH_RECOGNIZE (PARTITION BY k ORDER BY pt MEASURES B.v
    AS v PATTERN (A B) DEFINE B AS B.v > A.v)";
    "sort" => "SELECT k, v, 'x' FROM arrivals ORDER BY ts, v";
    "watermark", hazard: "non-deterministic" =>
        "SELECT k, v, 'x' FROM arrivals WHERE CURRENT_WATERMARK(ts) IS NULL OR ts >
    CURRENT_WATERMARK(ts)";
    "local time" =>
        "SELECT k, SUM(v), CAST(window_end AS STRING) FROM TABLE(<<TUMBLE(TABLE
    instants|SESSION(TABLE instants PARTITION BY k>>, DESCRIPTOR(lt), INTERVAL '1' SECOND))
    GROUP BY k, window_start, window_end";
    "ordered aggregates" =>
        "SELECT k, <<FIRST|LAST>>_VALUE(v), <<JSON_ARRAYAGG(v)|JSON_OBJECTAGG(CAST(ts AS STRING)
    VALUE v)>> FROM arrivals GROUP BY k";
    "versions" =>
        "SELECT x.k, y.v, 'x' FROM arrivals x JOIN versions FOR SYSTEM_TIME AS OF x.ts y ON x.k
    = y.k";
    "cached look-up", property: Property::NoWatermarks =>
        "SELECT p.k, v, name FROM arrivals p LEFT JOIN names /*+ OPTIONS('lookup.cache' =
    'PARTIAL', 'lookup.partial-cache.max-rows' = '2',
    'lookup.partial-cache.expire-after-<<write|access>>' = '1 s') */ FOR SYSTEM_TIME AS OF
    p.pt AS n ON p.k = n.k";
    "values", property: Property::NoWatermarks => "VALUES (1, 2, 'x'), (3, NULL, 'yz')";
};

/// The tables of [`RESULTS`] and [`ARRIVALS`]. Each is declared if a query names it.
const TABLES: &[Fragment] = fragments! {
    "arrivals", generator: "ordered" =>
        "CREATE TABLE arrivals (k INT, v INT, ts TIMESTAMP(3), pt AS PROCTIME(), WATERMARK FOR
    ts AS ts - INTERVAL '0.5' SECOND) WITH ('connector' = 'kafka', 'format' = 'csv');";
    "instants", generator: "disordered" =>
        "CREATE TABLE instants (k INT, v INT, ts TIMESTAMP(3), lt AS CAST(ts AS
    TIMESTAMP_LTZ(3)), WATERMARK FOR lt AS lt - INTERVAL '0.5' SECOND) WITH ('connector' =
    'kafka', 'format' = 'csv');";
    "versions" =>
        "CREATE TABLE versions (k INT PRIMARY KEY NOT ENFORCED, v INT, ts TIMESTAMP(3),
    WATERMARK FOR ts AS ts) WITH ('connector' = 'upsert-kafka', 'key.format' = 'json',
    'value.format' = 'json');";
    "names" =>
        "CREATE TABLE names (k INT PRIMARY KEY NOT ENFORCED, name STRING) WITH ('connector' =
    'jdbc');";
    "own" => "CREATE FUNCTION own AS 'org.example.Own';";
    "labels", generator: "labels" =>
        "CREATE TABLE labels (k INT PRIMARY KEY NOT ENFORCED, name STRING) WITH ('connector' =
    'jdbc');";
};

/// The rest of the declaration of a sink after its columns.
const SINKS: &[Fragment] = fragments! {
    "print" => ") WITH ('connector' = '<<print|blackhole>>'";
    "change events" =>
        ") WITH ('connector' = 'kafka', 'format' = '<<maxwell|canal|debezium>>-json'";
    "changes in transactions" =>
        ") WITH ('connector' = 'kafka', 'format' = 'debezium-json', 'sink.delivery-guarantee' =
    'exactly-once', 'properties.transaction.timeout.ms' = '900000'";
    "jdbc", hazard: "recovery", property: Property::HasKey =>
        ", PRIMARY KEY (k) NOT ENFORCED) WITH ('connector' = 'jdbc'<<|,
    'sink.buffer-flush.interval' = '300 ms'>>";
    "table format", property: Property::HasKey =>
        ", PRIMARY KEY (k) NOT ENFORCED) WITH ('connector' = 'paimon'";
    "upserts in transactions", property: Property::HasKey =>
        ", PRIMARY KEY (k) NOT ENFORCED) WITH ('connector' = 'upsert-kafka', 'key.format' =
    '<<json|raw>>', 'value.format' = '<<json|csv>>', 'sink.delivery-guarantee' =
    'exactly-once'";
};

const CONFLICTS: &[Fragment] = fragments! {
    "none" => "";
    "deduplicate" => "ON CONFLICT DO DEDUPLICATE";
    "nothing", hazard: "disorder" => "ON CONFLICT DO NOTHING";
};

/// Number of recorded expressions that one script checks.
const EXPRESSIONS: usize = 30;

/// Draws a fragment with equal weights. Also returns its text with all choices made.
fn part(draft: &mut Draft<'_>, dimension: &'static str, all: &[Fragment]) -> (String, Fragment) {
    let all = Vec::from_iter(all.iter().map(|fragment| (fragment.name, 1, *fragment)));
    let fragment = draft.weighted(dimension, &all);
    (draft.expand(fragment.sql), fragment)
}

/// Draws a script with two sources, and seven queries over them.
pub(super) fn draw(draft: &mut Draft<'_>) {
    records::draw_times(draft);
    let (mut script, mut hazards) = (Script::default(), Vec::new());
    for (dimension, all) in [("setting", SETTINGS), ("definitions", DEFINITIONS)] {
        let (text, fragment) = part(draft, dimension, all);
        script.statements.push(text);
        hazards.push(fragment.hazard);
    }
    let kinds = [("events", 1, &[][..]), ("others", 2, SOURCES), ("changes", 2, CHANGES)];
    add_source(draft, &mut script, "a", &kinds[..1]);
    add_source(draft, &mut script, "b", &kinds);
    let mut inserts = String::new();
    // The first four queries write to sinks without a key, which are the first three of `SINKS`.
    for number in 1..=7 {
        let (rest, sink) = part(draft, "sink table", if number < 5 { &SINKS[..3] } else { SINKS });
        let (mut query, result) = match number {
            6 if draft.between(0, 2) > 0 => part(draft, "result", RESULTS),
            7 => part(draft, "order of arrival", ARRIVALS),
            _ => ("SELECT k, v, 'x' FROM {r}".to_string(), Fragment::NONE),
        };
        let has_key = sink.property == Property::HasKey;
        // Only with one row for each key does a sink with a key have one result.
        let is_grouped = has_key && result == Fragment::NONE && draft.between(0, 2) > 0;
        if is_grouped {
            query = draft
                .expand("SELECT <<k, MAX(v)|MOD(k, 1000000), SUM(v)>>, 'x' FROM {r} GROUP BY k");
        }
        if query.contains("{r}") {
            let view = script.draw_views(draft);
            let filter = if has_key { " WHERE k IS NOT NULL" } else { "" };
            script
                .statements
                .push(format!("CREATE VIEW r{number} AS SELECT k, v FROM {view}{filter};"));
            query = query.replace("{r}", &format!("r{number}"));
        }
        let (clause, conflict) = match has_key && result.property != Property::NoWatermarks {
            true => part(draft, "conflict", CONFLICTS),
            false => (String::new(), Fragment::NONE),
        };
        hazards.extend([sink.hazard, result.hazard, conflict.hazard]);
        hazards.extend((has_key && !is_grouped && clause.is_empty()).then_some("sink-key"));
        let columns = draft.expand("k INT, v <<INT|BIGINT>>, note <<STRING|VARCHAR(99)>>");
        script.statements.push(format!("CREATE TABLE s{number} ({columns}{rest});"));
        inserts += &format!("INSERT INTO s{number} {};\n", [query, clause].join(" ").trim_end());
    }
    for table in TABLES.iter().filter(|table| inserts.contains(table.name)) {
        script.statements.push(table.sql.to_string());
        if !table.generator.is_empty() {
            draft.set(&format!("topics.{}", table.name), topic(table.generator, 60));
        }
    }
    let text = format!("{}\n{inserts}{}", script.statements.join("\n"), recorded_values(draft));
    // As in Flink, it refuses a key that comes twice.
    draft.fails_on_replays = inserts.contains("JSON_OBJECTAGG");
    // The function has no code: its stand-in is what the job tests.
    hazards.extend(inserts.contains("own(").then_some("own"));
    hazards.retain(|hazard| !hazard.is_empty());
    hazards.sort_unstable();
    hazards.dedup();
    draft.set("topology.script", format!("'{GENERATED_SCRIPT}'"));
    draft.set(
        &format!("scripts.{GENERATED_SCRIPT}"),
        format!("\"\"\"\n{}\n\"\"\"", text.replace('\\', r"\\").replace("\"\"", r#""\""#)),
    );
    draft.set("allow-hazards", format!("{hazards:?}"));
}

fn topic(generator: &str, records: u64) -> String {
    let generator = format!("generator = {{ name = '{generator}', limit = {records} }}");
    format!("{{ {generator}, rate = '10/s', partitions = 1 }}")
}

/// Declares a table `(k, v, ts)`, and draws its records.
fn add_source(
    draft: &mut Draft<'_>,
    script: &mut Script,
    name: &str,
    kinds: &[Weighted<&'static [Fragment]>],
) {
    let (fragments, key) = (draft.weighted("source", kinds), format!("topics.{name}"));
    let time = "ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '0.5' SECOND";
    let columns = if fragments.is_empty() {
        records::draw_topic(draft, &key, None);
        let options = "'connector' = 'kafka', 'format' = 'csv', 'csv.null-literal' = ''";
        format!("v INT, {time})\n    WITH ({options}")
    } else {
        let (rest, Fragment { generator, property, .. }) = part(draft, "source table", fragments);
        match generator {
            "" => draft.set(&key, "{ rate = '12/s', rows.count = 72 }"),
            _ if property == Property::SkipsOffsets => draft.set(&key, topic(generator, 60)),
            _ => records::draw_topic(draft, &key, Some(generator)),
        }
        format!("{time},\n    {rest}")
    };
    script.statements.push(format!("CREATE TABLE {name} (k INT, {columns});"));
    script.add_table(name, fragments == CHANGES);
}

/// Columns of all types. `shown` has their values as Flink casts them to strings.
const TYPED: &str = "shown STRING, b BOOLEAN, t TINYINT, l BIGINT, f FLOAT, x DOUBLE,
    n DECIMAL(5, 2), s STRING, y BYTES, d DATE, h TIME, p TIMESTAMP(3), z TIMESTAMP_LTZ(3),
    a ARRAY<INT>, r ROW<i INT, j STRING>";

/// A format with its further columns and options.
const TYPED_FORMATS: &[(&str, &str, &str)] = &[
    (
        "json",
        ", m MAP<STRING, DOUBLE>",
        "'json.encode.<<decimal-as-plain-number|ignore-null-fields>>' = 'true'",
    ),
    (
        "csv",
        ", m AS CAST(NULL AS STRING)",
        r"'csv.field-delimiter' = '|', 'csv.quote-character' = '''', 'csv.null-literal' = '-',
    'csv.array-element-delimiter' = ':', 'csv.escape-character' = '\'",
    ),
];

/// Returns the statements that compare formats and expressions with Flink's recorded values.
/// Consecutive seeds move through the expressions.
fn recorded_values(draft: &mut Draft<'_>) -> String {
    let is_usable =
        |line: &&str| !line.starts_with('#') && !line.contains("U&'") && !line.contains("error: ");
    let recorded = Vec::from_iter(
        FLINK_EXPRESSIONS.lines().filter(is_usable).filter_map(|line| line.split_once(" => ")),
    );
    let first = (draft.job.seed % recorded.len() as u64) as usize * 4;
    let quoted = |text: &str| format!("'{}'", text.replace('\'', "''"));
    let mut cases = String::new();
    for (number, (expression, value)) in
        (1..).zip(recorded.iter().cycle().skip(first).take(EXPRESSIONS))
    {
        let found = format!("COALESCE(CAST(({expression}) AS STRING), 'NULL')");
        cases += &format!("    WHEN {found} <> {} THEN 'expression {number}'\n", quoted(value));
    }
    let (format, more, options) = *draft.pick(TYPED_FORMATS);
    // Each letter is a column of the table `typed`.
    let casts = "btlfxnsydhpzarm".chars().map(|name| format!("CAST({name} AS STRING)"));
    let fields = Vec::from_iter(casts).join(", ");
    draft.set("topics.typed", topic(&format!("typed-{format}"), 9));
    draft.set("expected-rows.wrong", "'none'");
    let options = draft.expand(options);
    let copy = draft.expand(
        "<<CREATE TABLE copied WITH ('topic' = 'copied') LIKE typed (EXCLUDING GENERATED);
INSERT INTO copied (b, t, l, f, x, n, s, y, d, h, p, z, a)
    SELECT b, t, t, f, f, n, s, y, d, h, p, z, a|CREATE TABLE copied WITH ('connector' = 'print')
    AS SELECT *>> FROM typed;",
    );
    format!(
        "SET 'table.local-time-zone' = 'UTC';
CREATE TABLE typed ({TYPED}{more})
    WITH ('connector' = 'kafka', 'format' = '{format}', '{format}.ignore-parse-errors' = 'true',
    {options});
{copy}
CREATE TABLE wrong (what STRING) WITH ('connector' = 'paimon');
INSERT INTO wrong SELECT * FROM (SELECT CASE
{cases}    WHEN found IS DISTINCT FROM shown THEN found || ' instead of ' || COALESCE(shown, '')
    END AS what FROM (SELECT shown, SIGN(CHAR_LENGTH(shown)) AS one,
    CONCAT_WS(';', {fields}) AS found FROM typed))
    WHERE what IS NOT NULL;"
    )
}
