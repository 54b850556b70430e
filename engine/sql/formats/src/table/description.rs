//! Public descriptions of the tables of a script.

use std::ops::Range;

use stormglass_sim::settings::SettingsError;
use stormglass_sim::time::Span;
use stormglass_sim::units::Names;
use stormglass_sql_functions::column::Column;
use stormglass_sql_functions::types::SqlType;

/// The kinds of changes that a table contains or accepts.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum ChangelogMode {
    /// Only inserts: the table is append-only.
    #[default]
    Insert,
    /// Upserts and deletes by primary key.
    Upsert,
    /// All kinds of changes; an update includes the old row.
    All,
}

/// The family of a table's connector. No connector contacts the address in its options.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Names)]
pub enum TableConnector {
    /// No connector: the table reads a topic of the scenario.
    #[default]
    Scenario,
    /// A Kafka topic of inserts, or of changes if the format is a changelog format.
    Kafka,
    /// A topic of upserts and tombstones by primary key.
    UpsertKafka,
    /// A database table. It is scanned once, looked up, or written (as upserts, if it has a key).
    Jdbc,
    /// The change log of a database: `mysql-cdc`, `postgres-cdc` and others.
    Cdc,
    /// Files in a format, with a folder for each partition.
    Filesystem,
    /// Paimon, Iceberg, Hudi, Delta Lake, Fluss, or a table of a catalog.
    TableFormat,
    /// `datagen` or `faker`: rows are generated according to the `fields.*` options.
    Generator,
    /// A sink that shows each change as a line.
    Print,
    /// A sink that accepts all changes.
    Blackhole,
    /// Any other connector. A stub replaces it: an append-only log or, with a primary key, an
    /// upsert table.
    Unknown,
}

impl TableConnector {
    /// Whether this is `kafka` or `upsert-kafka`.
    pub fn is_kafka(self) -> bool {
        matches!(self, TableConnector::Kafka | TableConnector::UpsertKafka)
    }

    /// Whether a look-up join (`FOR SYSTEM_TIME AS OF` a processing time) can read such a table.
    pub fn supports_lookup(self) -> bool {
        use TableConnector::*;
        matches!(self, Scenario | Jdbc | TableFormat | Generator | Unknown)
    }
}

/// The source of a column's values.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ColumnOrigin {
    /// A field of the record's key or value.
    Physical,
    /// A property of the record, such as `timestamp`. A virtual one is not written.
    Metadata {
        /// The metadata key: the string after `FROM`, or else the name of the column.
        key: String,
        /// Whether the column is declared `VIRTUAL`, so that an `INSERT` does not write it.
        is_virtual: bool,
    },
    /// An expression over other columns.
    Computed,
}

/// A column of a declared table.
#[derive(Clone, PartialEq, Debug)]
pub struct ColumnDescription {
    /// The name as declared; case-sensitive.
    pub name: String,
    /// The declared type, or the type of the expression of a computed column.
    pub ty: SqlType,
    /// Whether the column is physical, metadata or computed.
    pub origin: ColumnOrigin,
    /// Whether the column is declared `NOT NULL`, or is in the primary key.
    pub is_not_null: bool,
}

impl ColumnDescription {
    /// Whether an `INSERT` gives this column a value.
    pub fn is_written(&self) -> bool {
        use ColumnOrigin::*;
        matches!(self.origin, Physical | Metadata { is_virtual: false, .. })
    }
}

/// The format of the keys or the values of a table's records.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TableFormat {
    /// `json`, `csv`, `raw`, `debezium-json`, `canal-json` or `maxwell-json`.
    pub name: &'static str,
    /// Prefix of the format's options, such as `value.json.`.
    pub prefix: String,
    /// Whether a plain decimal is written without trailing zeros, as in Flink 1.20.
    pub trims_decimals: bool,
}

/// An option in the `WITH` clause. The value of a secret is replaced by asterisks.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TableOption {
    /// The key, without quotes.
    pub key: String,
    /// The value, without quotes.
    pub value: String,
    /// Byte range of the key in the script.
    pub location: Range<usize>,
}

/// A table as `CREATE TABLE` declares it: columns, keys, watermark, connector and formats.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct TableDescription {
    /// Name of the table's spout and topic; unique in the script.
    pub name: String,
    /// Name in the script, without catalog and database.
    pub declared_name: String,
    /// Byte range of the name in the script.
    pub location: Range<usize>,
    /// All declared columns in order, including computed and metadata columns.
    pub columns: Vec<ColumnDescription>,
    /// Indices of the primary key columns; empty if there is no primary key.
    pub key: Vec<usize>,
    /// Indices of the `PARTITIONED BY` columns; empty if the table is not partitioned.
    pub partitioned_by: Vec<usize>,
    /// The event-time column, and the watermark delay in milliseconds.
    pub watermark: Option<(usize, i64)>,
    /// The family that the `connector` option belongs to.
    pub connector: TableConnector,
    /// Where the records are stored: `kafka:TOPIC`, `file:PATH`, `jdbc:TABLE`, `print:IDENTIFIER`,
    /// or else the connector name and the table name.
    pub place: String,
    /// `place` together with its address or database. Tables with equal `storage` share their
    /// records.
    pub storage: String,
    /// Format of the values. `None` only for a scenario's table that reads exported CSV.
    pub format: Option<TableFormat>,
    /// Format of the record keys (`key.format`); `None` if the keys hold no columns.
    pub key_format: Option<TableFormat>,
    /// The kinds of changes that the table produces as a source.
    pub mode: ChangelogMode,
    /// The kinds of changes that the table accepts as a sink.
    pub accepts: ChangelogMode,
    /// The options in the `WITH` clause.
    pub options: Vec<TableOption>,
    /// One note for the user about each part of the table that is replaced by a stub.
    pub stubs: Vec<String>,
    /// Whether the planner added this table. Its only record triggers the emission of literal rows.
    pub is_internal: bool,
    /// Whether it is a materialized table that its catalog stores. Each checkpoint refreshes it.
    pub is_materialized: bool,
}

/// The option that sets a Kafka sink's transaction timeout, in milliseconds.
pub const TRANSACTION_TIMEOUT: &str = "properties.transaction.timeout.ms";

impl TableDescription {
    /// Describes a table of physical columns without options.
    pub fn plain(name: &str, columns: &[Column]) -> TableDescription {
        let column = |column: &Column| ColumnDescription {
            name: column.name.clone(),
            ty: column.ty,
            origin: ColumnOrigin::Physical,
            is_not_null: false,
        };
        TableDescription {
            name: name.to_string(),
            declared_name: name.to_string(),
            columns: columns.iter().map(column).collect(),
            accepts: ChangelogMode::All,
            ..TableDescription::default()
        }
    }

    /// Returns the transaction timeout of an exactly-once Kafka sink. Returns `None` for any other
    /// table, and if the option is unset or invalid.
    pub fn transaction_timeout(&self) -> Option<Span> {
        let millis: u32 = self.option(TRANSACTION_TIMEOUT)?.trim().parse().ok()?;
        (self.connector.is_kafka() && self.is_transactional()).then(|| Span::millis(millis.into()))
    }

    /// Returns the value of the option with exactly this key, if it is set.
    pub fn option(&self, key: &str) -> Option<&str> {
        self.options.iter().find(|option| option.key == key).map(|option| option.value.as_str())
    }

    /// Whether the table supports look-up joins: through its connector, or as a CSV file declared
    /// with the legacy `connector.*` options of Flink 1.10.
    pub fn supports_lookup(&self) -> bool {
        self.connector.supports_lookup() || self.option("connector.type") == Some("filesystem")
    }

    /// Returns the options of a format, each with its key after the format's prefix.
    pub fn format_options<'a>(
        &'a self,
        format: &'a TableFormat,
    ) -> impl Iterator<Item = (&'a str, &'a TableOption)> {
        self.options
            .iter()
            .filter_map(|option| Some((option.key.strip_prefix(&format.prefix)?, option)))
    }

    /// Returns the location of an option, or else of the table's name.
    pub fn location_of(&self, key: &str) -> &Range<usize> {
        let option = self.options.iter().find(|option| option.key == key);
        option.map_or(&self.location, |option| &option.location)
    }

    /// Returns an error at an option, or else at the table's name.
    pub fn error_at(&self, key: &str, message: &str, help: &str) -> SettingsError {
        SettingsError::new(self.location_of(key).clone(), message, help)
    }

    /// Returns the error for an option with an invalid value. `help` says how to fix it.
    pub fn invalid(&self, key: &str, help: impl Into<String>) -> SettingsError {
        let message = format!("`{key}` cannot be '{}'", self.option(key).unwrap_or_default());
        self.error_at(key, &message, &help.into())
    }

    /// Whether the table, as a sink, asks for `'sink.delivery-guarantee' = 'exactly-once'`, or
    /// commits with checkpoints anyway.
    pub fn is_transactional(&self) -> bool {
        let guarantee = self.option("sink.delivery-guarantee").or(self.option("sink.semantic"));
        let is_asked = |name: &str| name.replace('_', "-").eq_ignore_ascii_case("exactly-once");
        matches!(self.connector, TableConnector::Filesystem | TableConnector::TableFormat)
            || self.is_materialized
            || guarantee.is_some_and(is_asked)
    }
}
