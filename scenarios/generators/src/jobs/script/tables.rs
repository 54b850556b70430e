//! The sources and sinks of scripts.
//!
//! Each entry of a `fragments!` table is a name, optional fields of `Fragment`, and SQL. In the
//! SQL, `<<a|b>>` is a random choice between texts, and `{name}` is expanded by a rule of the
//! grammar.

use crate::jobs::fragment::{Fragment, Property, fragments};

/// Sources without updates: the declaration after `k`, `ts` and the watermark.
pub(super) const SOURCES: &[Fragment] = fragments! {
    "json", generator: "grid-json", weight: 2 =>
        "v INT) WITH ('connector' = 'kafka', 'format' = 'json', 'scan.watermark.<<idle-timeout' =
    '1 s|emit.strategy' = 'on-event>>'";
    "range of offsets", generator: "grid-json", property: Property::SkipsOffsets =>
        "v INT) WITH ('connector' = 'kafka', 'format' = 'json', 'scan.startup.mode' =
    <<'specific-offsets', 'scan.startup.specific-offsets' =
    'partition:0,offset:3'|'timestamp', 'scan.startup.timestamp-millis' = '1'>>";
    "avro" => "v INT) WITH ('connector' = 'kafka', 'format' = 'avro'";
    "files" => "v INT) WITH ('connector' = 'filesystem', 'format' = '<<csv|json|parquet>>'";
    "datagen" =>
        "v INT) WITH ('connector' = 'datagen', 'fields.v.min' = '0', 'fields.v.max' = '9',
    'fields.k.<<null-rate' = '0.2|kind' = 'sequence', 'fields.k.start' = '0', 'fields.k.end' =
    '60>>'";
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
    "faker" =>
        "v INT) WITH ('connector' = 'faker',
    'fields.k.expression' = '#{Options.option ''0'',''1''}',
    'fields.v.expression' = '#{number.numberBetween ''0'',''9''}'";
};

/// As [`SOURCES`], with updates.
pub(super) const CHANGES: &[Fragment] = fragments! {
    "debezium", generator: "grid-debezium", weight: 6 =>
        "v INT) WITH ('connector' = 'kafka', 'format' = 'debezium-json'";
    "binlog" =>
        "v INT, db STRING METADATA FROM 'value.database' VIRTUAL) WITH ('connector' = 'kafka',
    'format' = '<<canal|maxwell>>-json'";
    "envelope", property: Property::UnstableMetadata =>
        "v INT, made TIMESTAMP_LTZ(3) METADATA FROM 'value.source.timestamp' VIRTUAL, origin
    MAP<STRING, STRING> METADATA FROM 'value.source.properties' VIRTUAL) WITH ('connector'
    = 'kafka', 'format' = 'debezium-json', 'debezium-json.schema-include' = 'true'";
    "cdc" => "v INT, id INT PRIMARY KEY NOT ENFORCED) WITH ('connector' = 'mysql-cdc'";
    "upserts" =>
        "v INT, id INT PRIMARY KEY NOT ENFORCED) WITH ('connector' = 'upsert-kafka',
    'key.format' = '<<json|csv|raw>>', 'value.format' = 'json'";
    "upserts by the key of queries", weight: 2 =>
        "v INT, PRIMARY KEY (k) NOT ENFORCED) WITH ('connector' = <<'upsert-kafka', 'key.format' =
    'json', 'value.format' = 'csv', 'value.fields-include' = 'EXCEPT_KEY'|'paimon'>>";
};

/// The tables of `inserts`. Each is declared if a query names it.
pub(super) const TABLES: &[Fragment] = fragments! {
    "arrivals", generator: "grid-sequence" =>
        "CREATE TABLE arrivals (k INT, v INT, ts TIMESTAMP(3), pt AS PROCTIME(), WATERMARK FOR
    ts AS ts - INTERVAL '0.5' SECOND) WITH ('connector' = 'kafka', 'format' = 'csv');";
    "orders" =>
        "CREATE TABLE orders (k INT NOT NULL, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - {span}) WITH
    ('connector' = 'kafka', 'format' = 'json');";
    "versions" =>
        "CREATE TABLE versions (k INT PRIMARY KEY NOT ENFORCED, v INT, ts TIMESTAMP(3),
    WATERMARK FOR ts AS ts) WITH ('connector' = 'upsert-kafka', 'key.format' = 'json',
    'value.format' = 'json');";
    "names" =>
        "CREATE TABLE names (k INT PRIMARY KEY NOT ENFORCED, name STRING) WITH ('connector' =
    'jdbc', 'table-name' = 'names');";
    // The function has no code, because the job tests its stub.
    "own", hazard: "own", property: Property::Function =>
        "CREATE FUNCTION own AS 'org.example.Own';";
    "labels", generator: "labels" =>
        "CREATE TABLE labels (k INT<< PRIMARY KEY NOT ENFORCED|>>, name STRING) WITH
    ('connector' = 'jdbc');";
};

/// The rest of the declaration of a sink after its columns `k` and `v`.
pub(super) const SINKS: &[Fragment] = fragments! {
    "print", weight: 2 => ", note STRING) WITH ('connector' = '<<print|blackhole>>'";
    "change events", weight: 2 =>
        ", note STRING) WITH ('connector' = 'kafka', 'format' = '<<maxwell|canal|debezium>>-json'";
    "changes in transactions", weight: 3 =>
        ", note VARCHAR(99)) WITH ('connector' = 'kafka', 'format' = 'debezium-json',
    'sink.<<delivery-guarantee|semantic>>' = 'exactly-once', 'properties.transaction.timeout.ms' =
    '900000'";
    "constraints", setting: "SET 'table.exec.sink.not-null-enforcer' = 'DROP';" =>
        " NOT NULL, note STRING) WITH ('connector' = 'print'";
};

/// As [`SINKS`], with the primary key `k`.
pub(super) const KEYED_SINKS: &[Fragment] = fragments! {
    "jdbc", hazard: "recovery" =>
        ", note STRING, PRIMARY KEY (k) NOT ENFORCED) WITH ('connector' = 'jdbc'<<|,
    'sink.buffer-flush.interval' = '300 ms'|, 'sink.buffer-flush.max-rows' = '{n}'>>";
    "table format" => ", note STRING, PRIMARY KEY (k) NOT ENFORCED) WITH ('connector' = 'paimon'";
    "upserts in transactions" =>
        ", note STRING, PRIMARY KEY (k) NOT ENFORCED) WITH ('connector' = 'upsert-kafka',
    'key.format' = '<<json|raw>>', 'value.format' = '<<json|csv>>', 'sink.delivery-guarantee' =
    'exactly-once'";
};
