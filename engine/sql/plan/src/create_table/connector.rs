//! Maps Flink's connectors and their options to the kinds of tables that can be simulated.
//!
//! A table's *place* says where its records are, such as `kafka:TOPIC`. Its *storage* is the place
//! together with its address, and tables with equal storage share their records. A table without a
//! connector reads the topics of the *scenario*, the file that describes a test. An unsupported
//! connector or format is replaced by a *stub*.

use stormglass_sim::settings::{nearest, suggest};
use stormglass_sim::time::Span;
use stormglass_sql_formats::table::description::ChangelogMode::{self, All, Insert, Upsert};
use stormglass_sql_formats::table::description::TableConnector::{
    self, Blackhole, Cdc, Filesystem, Generator, Jdbc, Kafka, Print, Scenario, Unknown, UpsertKafka,
};
use stormglass_sql_formats::table::description::{
    ColumnOrigin, TRANSACTION_TIMEOUT, TableDescription, TableFormat, TableOption,
};
use stormglass_sql_syntax::{SqlResult, TextRange, error_at, fail_at};

use crate::session::Session;
use crate::settings::{
    FlinkVersion, IgnoredInput, NoteTopic, ScriptNote, ScriptNoteKind, parse_duration,
};

const IDLE_TIMEOUT: &str = "scan.watermark.idle-timeout";
const TRANSACTION_PREFIX: &str = "sink.transactional-id-prefix";
/// Options of a table without a connector.
const SCENARIO_OPTIONS: [&str; 4] = ["topic", "format", "changelog-mode", IDLE_TIMEOUT];
/// The connector names of each family. A leading `*` matches any prefix.
pub const CONNECTORS: [(TableConnector, &[&str]); 9] = [
    (Kafka, &["kafka"]),
    (UpsertKafka, &["upsert-kafka"]),
    (Jdbc, &["jdbc"]),
    (Cdc, &["*-cdc"]),
    (Filesystem, &["filesystem"]),
    (
        TableConnector::TableFormat,
        &["paimon", "iceberg", "hudi", "delta", "fluss", "hive", "table-store"],
    ),
    (Generator, &["datagen", "faker"]),
    (Print, &["print"]),
    (Blackhole, &["blackhole"]),
];
/// The formats that need no substitute.
pub const FORMATS: [&str; 6] =
    ["csv", "json", "debezium-json", "canal-json", "maxwell-json", "raw"];

/// Hudi's option for the primary key.
pub const RECORD_KEY: &str = "hoodie.datasource.write.recordkey.field";
/// Options that take effect with any connector. A trailing `*` matches any suffix.
const TAKES_EFFECT: &str = "connector connector.type format format.type value.format update-mode \
    topic path table-name print-identifier scan.watermark.idle-timeout \
    lookup.partial-cache.* lookup.cache.max-rows lookup.cache.ttl \
    lookup.cache.caching-missing-key scan.watermark.emit.strategy";
const WATERMARK_OPTIONS: &str = "scan.watermark.idle-timeout scan.watermark.emit.strategy \
    scan.watermark.alignment.group scan.watermark.alignment.max-drift \
    scan.watermark.alignment.update-interval";
const FILE_OPTIONS: &str = "auto-compaction partition.default-name sink.rolling-policy.* \
    partition.time-extractor.timestamp-* sink.partition-commit.trigger sink.partition-commit.delay \
    sink.partition-commit.policy.kind sink.partition-commit.success-file.name \
    sink.partition-commit.watermark-time-zone";
const FIELD_OPTIONS: &str = "kind start end min max max-past length null-rate expression";
/// Options that tell tables with the same place apart.
const ADDRESS: &str = "url properties.bootstrap.servers hostname port database-name schema-name \
    table-name topic path fields.* number-of-rows";
/// Options by which the connectors that are replaced by stubs name their table.
const STUB_TABLE: &str = "table-name table.identifier connector.table index collection path";

/// Options that Flink's connectors know, besides `connector` and those of formats.
const KNOWN: [(&[TableConnector], &str); 6] = [
    (
        &[Kafka, UpsertKafka],
        "topic format key.format value.format key.fields-prefix value.fields-include \
         sink.delivery-guarantee properties.* topic-pattern scan.bounded.mode \
         scan.bounded.specific-offsets scan.bounded.timestamp-millis scan.parallelism \
         sink.parallelism sink.transactional-id-prefix sink.transaction-naming-strategy",
    ),
    (&[Kafka, UpsertKafka], WATERMARK_OPTIONS),
    (
        &[Kafka],
        "scan.startup.mode scan.startup.specific-offsets scan.startup.timestamp-millis \
         scan.topic-partition-discovery.interval sink.partitioner key.fields sink.semantic",
    ),
    (&[UpsertKafka, Jdbc], "sink.buffer-flush.max-rows sink.buffer-flush.interval"),
    (
        &[Jdbc],
        "url driver username password compatible-mode connection.* scan.partition.* \
         scan.fetch-size scan.auto-commit sink.max-retries sink.parallelism filter.handling.policy \
         table-name lookup.cache lookup.max-retries lookup.full-cache.* lookup.cache.max-rows \
         lookup.cache.ttl lookup.cache.caching-missing-key lookup.partial-cache.max-rows \
         lookup.partial-cache.expire-after-write lookup.partial-cache.expire-after-access \
         lookup.partial-cache.cache-missing-key",
    ),
    (&[Print], "print-identifier standard-error sink.parallelism"),
];

/// Function from the name of a topic to the name of the format that its records have, if known.
pub type TopicFormats<'a> = dyn Fn(&str) -> Option<&'static str> + 'a;

/// The context in which a table is declared.
#[derive(Clone, Copy)]
pub struct Declaration<'a> {
    /// Unique name of the table in the topology.
    pub name: &'a str,
    /// Catalog and database.
    pub database: &'a str,
    /// Type of the table's catalog, if that catalog stores the rows of its tables.
    pub catalog_type: Option<&'a str>,
    /// Formats of a scenario's topics. `None` if the script runs without a scenario's topics.
    pub scenario: Option<&'a TopicFormats<'a>>,
    pub session: &'a Session,
}

/// Whether a space-separated list contains a key. A trailing `*` matches any suffix.
fn is_listed(list: &str, key: &str) -> bool {
    list.split(' ')
        .any(|entry| entry.strip_suffix('*').map_or(entry == key, |prefix| key.starts_with(prefix)))
}

fn is_format_option(table: &TableDescription, key: &str) -> bool {
    table.format.iter().chain(&table.key_format).any(|format| key.starts_with(&format.prefix))
}

fn kind_of(connector: &str) -> TableConnector {
    let fits = |name: &&str| {
        name.strip_prefix('*').map_or(*name == connector, |suffix| connector.ends_with(suffix))
    };
    CONNECTORS.iter().find(|(_, names)| names.iter().any(fits)).map_or(Unknown, |(kind, _)| *kind)
}

/// Returns the options that a connector of Flink knows, in lists that are separated by spaces.
/// Without a list, any option is accepted.
pub fn connector_options(connector: TableConnector) -> Vec<&'static str> {
    KNOWN.iter().filter(|(kinds, _)| kinds.contains(&connector)).map(|(_, list)| *list).collect()
}

/// Fills in the connector, the place, the formats and the changelog modes of a table.
pub(super) fn connect(
    table: &mut TableDescription,
    declaration: Declaration<'_>,
) -> SqlResult<Vec<ScriptNote>> {
    let written = table.option("connector").or(table.option("connector.type"));
    // The tables of a scenario's query read its topics.
    let connector = written.or(declaration.catalog_type).filter(|_| declaration.scenario.is_none());
    let connector = connector.map(str::to_ascii_lowercase);
    let is_scenario_option = |option: &TableOption| {
        let format = option.key.split('.').next().unwrap_or_default();
        SCENARIO_OPTIONS.contains(&option.key.as_str()) || FORMATS.contains(&format)
    };
    table.connector = match &connector {
        Some(_) if written.is_none() => TableConnector::TableFormat,
        Some(connector) => kind_of(connector),
        None if declaration.scenario.is_some() || table.options.iter().all(is_scenario_option) => {
            Scenario
        }
        None => Unknown,
    };
    let connector = connector.unwrap_or_else(|| "table".into());
    locate(table, &connector, declaration.database);
    choose_formats(table, declaration)?;
    choose_modes(table)?;
    check_rules(table)?;
    let role = match table.mode {
        Insert => "a log",
        Upsert => "an upsert table",
        All => "a log of changes",
    };
    if matches!(table.connector, Unknown | TableConnector::TableFormat | Cdc) {
        table.stubs.push(format!("{role} replaces the connector '{connector}'"));
    }
    for format in table.format.iter_mut().chain(&mut table.key_format) {
        format.trims_decimals = declaration.session.version == FlinkVersion::V1_20;
    }
    let mut notes = check_options(table, declaration.session.version)?;
    let stub = |text: &String| ScriptNote {
        topic: NoteTopic::TablePart(text.clone()),
        ..note(table, ScriptNoteKind::Stub, &table.location, text)
    };
    notes.extend(table.stubs.iter().map(stub));
    Ok(notes)
}

fn note(
    table: &TableDescription,
    kind: ScriptNoteKind,
    location: &TextRange,
    text: &str,
) -> ScriptNote {
    kind.at(location, format!("table `{}`: {text}", table.declared_name))
}

/// Returns a URL without its user and its parameters, which do not identify the database.
fn without_login(address: &str) -> String {
    let Some((scheme, rest)) = address.split_once("//") else { return address.into() };
    let rest = rest.split('?').next().unwrap_or(rest);
    format!("{scheme}//{}", rest.rsplit('@').next().unwrap_or(rest))
}

/// Fills in the place and the storage.
fn locate(table: &mut TableDescription, connector: &str, database: &str) {
    let (scheme, key) = match table.connector {
        Kafka | UpsertKafka | Scenario => ("kafka", "topic"),
        Filesystem => ("file", "path"),
        Jdbc => ("jdbc", "table-name"),
        Print => ("print", "print-identifier"),
        _ => (connector, ""),
    };
    let name = table.option(key).unwrap_or(&table.declared_name);
    table.place = format!("{scheme}:{}", name.strip_prefix("file://").unwrap_or(name));
    let is_address = |option: &&TableOption| option.key != key && is_address(&option.key);
    let entry = |option: &TableOption| format!("{}={}", option.key, without_login(&option.value));
    let mut address: Vec<_> = table.options.iter().filter(is_address).map(entry).collect();
    address.sort();
    if table.option(key).is_none() {
        address.push(database.to_string());
    }
    table.storage = format!("{} {}", table.place, address.join(" "));
}

/// Returns the format that an option names, or its substitute.
fn format_of(table: &mut TableDescription, key: &str) -> SqlResult<Option<TableFormat>> {
    let Some(written) = table.option(key).map(str::to_ascii_lowercase) else { return Ok(None) };
    let side = key.strip_suffix("format").unwrap_or_default();
    let format =
        |name| TableFormat { name, prefix: format!("{side}{name}."), trims_decimals: false };
    if let Some(name) = FORMATS.into_iter().find(|name| *name == written) {
        return Ok(Some(format(name)));
    }
    if table.connector == Scenario {
        let help = suggest(&written, FORMATS, "formats");
        return fail_at(table.location_of(key), format!("unknown format '{written}'"), help);
    }
    let change_formats = ["debezium", "canal", "maxwell", "ogg", "changelog", "cdc"];
    let has_changes = change_formats.iter().any(|word| written.contains(word));
    let name = if has_changes { "debezium-json" } else { "json" };
    let text = format!("{name} replaces the format '{written}'");
    if !table.stubs.contains(&text) {
        table.stubs.push(text);
    }
    Ok(Some(format(name)))
}

fn choose_formats(table: &mut TableDescription, declaration: Declaration<'_>) -> SqlResult {
    if matches!(table.connector, Scenario | Kafka | UpsertKafka | Filesystem | Unknown) {
        let keys = ["format", "value.format", "format.type"];
        if let Some(key) = keys.into_iter().find(|key| table.option(key).is_some()) {
            table.format = format_of(table, key)?;
        }
    }
    if table.connector.is_kafka() {
        table.key_format = format_of(table, "key.format")?;
    }
    let missing = match table.connector {
        UpsertKafka if table.key_format.is_none() => Some("key.format"),
        UpsertKafka if table.format.is_none() => Some("value.format"),
        Kafka | Filesystem if table.format.is_none() => Some("format"),
        _ => None,
    };
    if let Some(key) = missing {
        let message = format!("`{}` lacks the option `{key}`", table.declared_name);
        return fail_at(&table.location, message, format!("add '{key}' = 'json'"));
    }
    let default = match (table.connector, declaration.scenario) {
        (Scenario, Some(formats)) => formats(table.option("topic").unwrap_or("input")),
        (Cdc, _) => Some("debezium-json"),
        _ => Some("json"),
    };
    let default =
        default.map(|name| TableFormat { name, prefix: format!("{name}."), trims_decimals: false });
    table.format = table.format.take().or(default);
    Ok(())
}

/// Whether a format is one of the changelog formats, whose names all end in `-json`.
fn has_changes(format: Option<&TableFormat>) -> bool {
    format.is_some_and(|format| format.name.ends_with("-json"))
}

/// Sets the kinds of changes that the table produces as a source, and accepts as a sink.
fn choose_modes(table: &mut TableDescription) -> SqlResult {
    let by_format = if has_changes(table.format.as_ref()) { All } else { Insert };
    let by_key = if table.key.is_empty() || by_format == All { by_format } else { Upsert };
    (table.mode, table.accepts) = match table.connector {
        Scenario => {
            (scenario_mode(table, by_format == All)?, if by_key == Upsert { Upsert } else { All })
        }
        Kafka | Filesystem | Cdc => (by_format, by_format),
        UpsertKafka => (Upsert, Upsert),
        // A scan of a database reads its rows once.
        Jdbc => (Insert, by_key),
        TableConnector::TableFormat | Unknown => (by_key, by_key),
        Generator | Print | Blackhole => (Insert, All),
    };
    // Without a key, nothing says which changes an unknown system accepts. Iceberg accepts all.
    if (table.connector == Unknown || table.place.starts_with("iceberg:")) && table.key.is_empty() {
        table.accepts = All;
    }
    Ok(())
}

fn scenario_mode(table: &TableDescription, has_changes: bool) -> SqlResult<ChangelogMode> {
    let help = match table.option("changelog-mode") {
        None => return Ok(if has_changes { All } else { Insert }),
        Some("insert") if has_changes => "the format has updates and deletes: write upsert or all",
        Some("insert") => return Ok(Insert),
        Some("upsert") if table.key.is_empty() => "declare a PRIMARY KEY",
        Some("upsert") => return Ok(Upsert),
        Some("all") => return Ok(All),
        Some(_) => "write insert, upsert or all",
    };
    Err(table.invalid("changelog-mode", help))
}

/// Checks the rules that Flink's connectors have for keys and options.
fn check_rules(table: &TableDescription) -> SqlResult {
    let name = &table.declared_name;
    let refuse = |message: String, help: &str| fail_at(&table.location, message, help);
    let is_derived = |position: &&usize| table.columns[**position].origin != ColumnOrigin::Physical;
    if let Some(position) = table.key.iter().find(is_derived)
        && table.connector != Scenario
    {
        let column = &table.columns[*position].name;
        let message = format!("the PRIMARY KEY of `{name}` has `{column}`, which is not stored");
        return refuse(message, "use physical columns, not computed or metadata columns");
    }
    let interval = "sink.buffer-flush.interval";
    if table.option(interval).is_some_and(|value| parse_duration(value).is_none()) {
        return Err(table.invalid(interval, "write a duration such as '1 s'"));
    }
    let is_positive = |key: &str| {
        table.option(key).and_then(parse_duration).is_some_and(|amount| !amount.is_zero())
    };
    match table.connector {
        Kafka if !table.key.is_empty() && table.mode == Insert => refuse(
            format!("`{name}` has a PRIMARY KEY, which 'kafka' does not support with this format"),
            "remove the key, or use 'upsert-kafka' or a changelog format, like 'debezium-json'",
        ),
        UpsertKafka if table.key.is_empty() => refuse(
            format!("`{name}` has no PRIMARY KEY, which 'upsert-kafka' needs"),
            "add PRIMARY KEY (column) NOT ENFORCED",
        ),
        UpsertKafka if has_changes(table.format.as_ref()) => {
            Err(table.invalid("value.format", "'upsert-kafka' needs an insert-only format"))
        }
        Kafka | UpsertKafka if has_changes(table.key_format.as_ref()) => {
            Err(table.invalid("key.format", "a key needs an insert-only format"))
        }
        UpsertKafka if is_positive("sink.buffer-flush.max-rows") != is_positive(interval) => {
            refuse(
                format!("`{name}` sets only one of the two sink buffer options"),
                "set both `sink.buffer-flush.max-rows` and `sink.buffer-flush.interval` above 0",
            )
        }
        Kafka | UpsertKafka => match table.option("sink.delivery-guarantee") {
            Some(value) if !is_listed("none at-least-once exactly-once", &value.to_lowercase()) => {
                let help = "write 'none', 'at-least-once' or 'exactly-once'";
                Err(table.invalid("sink.delivery-guarantee", help))
            }
            _ => Ok(()),
        },
        _ => Ok(()),
    }
}

/// Returns notes on the options that have no effect. An option that Flink's connector does not know
/// is an error if a release of Flink is chosen.
fn check_options(table: &TableDescription, version: FlinkVersion) -> SqlResult<Vec<ScriptNote>> {
    let known = connector_options(table.connector);
    let (mut notes, mut passed_over) = (Vec::new(), Vec::new());
    for option in &table.options {
        let key = option.key.as_str();
        // The planner knows the watermark options even if the connector's own options are unknown.
        let is_of_planner = known.is_empty() && key.starts_with("scan.watermark.");
        let known = if is_of_planner { &[WATERMARK_OPTIONS] } else { &known[..] };
        if is_format_option(table, key) {
            continue;
        }
        let unknown = |help| error_at(&option.location, format!("unknown option `{key}`"), help);
        if table.connector == Scenario && !SCENARIO_OPTIONS.contains(&key) {
            let help = "records come from the `input` of the scenario; ".to_string();
            return Err(unknown(help + &suggest(key, SCENARIO_OPTIONS, "options")));
        }
        // The options of a format that is replaced are not known.
        let is_of_format = ["", "key.", "value."].iter().any(|side| {
            let format = table.option(&format!("{side}format"));
            format.is_some_and(|format| key.starts_with(&format!("{side}{format}.")))
        });
        // Any option is accepted for a connector without a list, and for the legacy
        // `connector.type` syntax unless Flink 2.3 is chosen.
        let is_known = known.is_empty()
            || version != FlinkVersion::V2_3 && table.option("connector.type").is_some()
            || key == "connector"
            || is_of_format
            || known.iter().any(|list| is_listed(list, key));
        if !is_known {
            let names = Vec::from_iter(known.iter().flat_map(|list| list.split(' ')));
            let ignored = misspelling(table, key, &names);
            let refusal = version.tolerate(unknown(suggest(key, names, "options")))?;
            notes.push(ScriptNote { ignored, topic: NoteTopic::TableOptions, ..refusal });
        } else if !takes_effect(table, key) {
            passed_over.push(option);
        }
    }
    let is_kafka = table.connector.is_kafka();
    if is_kafka && table.is_transactional() && table.option(TRANSACTION_PREFIX).is_none() {
        let message = format!("exactly-once delivery needs the option `{TRANSACTION_PREFIX}`");
        let location = table.location_of("sink.delivery-guarantee");
        notes.push(version.tolerate(error_at(location, message, "add it, with a unique value"))?);
    }
    if let Some(first) = passed_over.first() {
        let keys: Vec<&str> = passed_over.iter().map(|option| option.key.as_str()).collect();
        let listed = note(table, ScriptNoteKind::PassedOver, &first.location, &keys.join(", "));
        notes.push(ScriptNote { topic: NoteTopic::TableOptions, ..listed });
    }
    Ok(notes)
}

/// Finds the option that an unknown key probably means: a format option under another prefix, or
/// one of the `known` options that can change the result.
fn misspelling(table: &TableDescription, key: &str, known: &[&str]) -> Option<IgnoredInput> {
    let of_format = table.format.as_ref().and_then(|format| {
        let (_, option) = key.split_once(&format!("{}.", format.name))?;
        Some(format!("{}{option}", format.prefix))
    });
    let near = nearest(key, known.iter().copied()).filter(|near| !near.ends_with(".parallelism"));
    let meant = of_format.or(near.map(String::from))?;
    Some(IgnoredInput::MisspeltOption { key: key.into(), meant })
}

/// Returns the time without records after which a partition no longer holds back the watermark.
pub(super) fn idle_timeout(table: &TableDescription) -> SqlResult<Option<Span>> {
    let Some(value) = table.option(IDLE_TIMEOUT) else { return Ok(None) };
    if table.watermark.is_none() && table.connector == Scenario {
        let name = &table.declared_name;
        let message = format!("`{IDLE_TIMEOUT}` has no effect: `{name}` has no WATERMARK");
        let help = "declare WATERMARK FOR, or remove the option";
        return fail_at(table.location_of(IDLE_TIMEOUT), message, help);
    }
    let span = parse_duration(value);
    span.map(Some).ok_or_else(|| table.invalid(IDLE_TIMEOUT, "write a duration such as '5s'"))
}

/// Whether an option only tells tables with the same place apart.
pub fn is_address(key: &str) -> bool {
    is_listed(ADDRESS, key)
}

/// Whether an option changes the job.
pub fn takes_effect(table: &TableDescription, key: &str) -> bool {
    let is_kafka = table.connector.is_kafka();
    let mode = |bound: &str| {
        table.option(&format!("scan.{bound}.mode")).unwrap_or_default().to_lowercase()
    };
    match key.split('.').collect::<Vec<_>>()[..] {
        _ if is_format_option(table, key) => true,
        _ if key == TRANSACTION_TIMEOUT => table.transaction_timeout().is_some(),
        ["sink", "delivery-guarantee" | "semantic"] => {
            !table.option(key).is_some_and(|guarantee| guarantee.eq_ignore_ascii_case("none"))
        }
        _ if table.connector == Filesystem && is_listed(FILE_OPTIONS, key) => true,
        ["changelog-mode"] => table.connector == Scenario,
        ["number-of-rows"] => table.connector == Generator,
        ["fields", .., last] => table.connector == Generator && is_listed(FIELD_OPTIONS, last),
        ["sink", "buffer-flush", "max-rows" | "interval"] => table.accepts == Upsert,
        ["scan", bound @ ("startup" | "bounded"), last] => {
            is_kafka
                && matches!(
                    (&*mode(bound), last),
                    ("timestamp", "mode" | "timestamp-millis")
                        | ("specific-offsets", "mode" | "specific-offsets")
                )
        }
        ["key", _] | ["value", "fields-include"] => is_kafka,
        ["lookup", "cache"] => {
            !table.option(key).is_some_and(|kind| kind.eq_ignore_ascii_case("FULL"))
        }
        _ => key == RECORD_KEY || is_listed(TAKES_EFFECT, key),
    }
}

/// Whether two declarations write upserts to one physical table.
pub(crate) fn share_upserts(table: &TableDescription, other: &TableDescription) -> bool {
    // The address options of an unknown connector are unknown, so all but its tuning must agree.
    let mut keys = table.options.iter().chain(&other.options).map(|option| &option.key);
    let has_same_options = keys.clone().any(|key| is_listed(STUB_TABLE, key))
        && keys.all(|key| key.starts_with("sink.") || table.option(key) == other.option(key));
    [table.accepts, other.accepts] == [Upsert; 2]
        && (table.storage == other.storage || has_same_options)
}

/// Whether two declarations write rows of one form in the same way, so that one sink can take both.
pub(crate) fn have_same_rows(table: &TableDescription, other: &TableDescription) -> bool {
    let [form, other] = [table, other].map(|table| {
        let written = table.columns.iter().filter(|column| column.is_written());
        let columns = Vec::from_iter(written.map(|column| (&column.name, column.ty)));
        let key = Vec::from_iter(table.key.iter().map(|at| &table.columns[*at].name));
        (columns, key, &table.format, &table.key_format, table.is_transactional())
    });
    form == other
}

/// Whether two declarations differ only in ignored options.
pub fn is_equivalent(table: &TableDescription, other: &TableDescription) -> bool {
    let mut keys = table.options.iter().chain(&other.options).map(|option| &option.key);
    (&table.declared_name, &table.storage, &table.columns, &table.key)
        == (&other.declared_name, &other.storage, &other.columns, &other.key)
        && keys.all(|key| {
            table.option(key) == other.option(key)
                || !takes_effect(table, key) && !takes_effect(other, key)
        })
}
