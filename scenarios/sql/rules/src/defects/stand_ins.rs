//! The description of each stand-in for a connector of SQL.

use std::collections::BTreeSet;

use stormglass_sql_plan::TableConnector::{
    self, Blackhole, Cdc, Filesystem, Generator, Jdbc, Kafka, Print, TableFormat, Unknown,
    UpsertKafka,
};
use stormglass_sql_plan::create_table::takes_effect;
use stormglass_sql_plan::job::Job;
use stormglass_sql_plan::{TableDescription, TableOption};

use self::StandInEvidence::{Modelled, Tested, Untested};
use super::connectors::{ICEBERG, ICEBERG_DEFECTS, JDBC, JDBC_DEFECTS};
use super::kind::DefectKind;

pub struct ConnectorStandIn {
    pub families: &'static [TableConnector],
    /// Set if the description is for one connector of its family.
    pub name: Option<&'static str>,
    pub evidence: StandInEvidence,
    /// The behaviour of the stand-in after a failure.
    pub resumes: &'static str,
    /// Parts of the keys that bear on recovery, separated by spaces. A value after `=` is the one
    /// that the stand-in follows.
    pub recovery_options: &'static str,
    pub defects: &'static [DefectKind],
    /// Defects that a script does not show, so that only the guide has them.
    pub unchecked_defects: &'static [&'static str],
}

pub enum StandInEvidence {
    /// Tests replay recordings of this release.
    Tested(&'static str),
    /// The rules were taken from recordings of this release, which no test replays.
    Modelled(&'static str),
    Untested,
}

const FLINK: StandInEvidence = Tested("Flink 2.3.0");

const OTHER: ConnectorStandIn = ConnectorStandIn {
    families: &[Unknown],
    name: None,
    evidence: Untested,
    resumes: "reads from the checkpoint; writes the later rows again, unless it is exactly-once",
    recovery_options: "2pc checkpoint commit consumer-id failure guarantee initpos label-prefix \
        offset retries retry semantic snapshot startup transaction",
    defects: &[],
    unchecked_defects: &[],
};

const LAKE: ConnectorStandIn = ConnectorStandIn {
    families: &[TableFormat],
    resumes: "reads from the checkpoint; commits its pending files once",
    ..OTHER
};

const GENERATOR: ConnectorStandIn = ConnectorStandIn {
    families: &[Generator],
    resumes: "gives the same rows again, from the checkpoint",
    recovery_options: "",
    ..OTHER
};

const CONSOLE: ConnectorStandIn = ConnectorStandIn {
    families: &[Blackhole],
    resumes: "writes the rows after the checkpoint again",
    recovery_options: "",
    ..OTHER
};

/// The first description that fits a table applies.
pub static STAND_INS: &[ConnectorStandIn] = &[
    ConnectorStandIn {
        families: &[Kafka, UpsertKafka],
        evidence: Tested("the Kafka connector 5.1.0"),
        recovery_options: "scan.startup.mode=earliest-offset auto.offset.reset=earliest \
            enable.auto.commit=false auto.commit.interval commit.offsets isolation.level \
            acks=all idempotence retries guarantee semantic transaction",
        ..OTHER
    },
    ConnectorStandIn {
        families: &[Jdbc],
        evidence: Tested(JDBC),
        resumes: "continues a scan at the checkpoint; writes the later rows again",
        recovery_options: "scan.partition.num sink.buffer-flush max-retries max-retry-timeout",
        defects: JDBC_DEFECTS,
        unchecked_defects: &[
            "a flush has its deletes last: if the key ignores case, \"delete ann, insert Ann\" \
             leaves no row",
            "`JdbcSource` reads all splits again after a savepoint, also if it is exactly-once",
            "the XA sink commits at the barrier: rows come twice if that checkpoint fails, or a \
             failure follows a savepoint",
            "the XA sink leaves its rows in a prepared transaction in batch mode, or unchained \
             without checkpoints",
            "the XA sink cannot be restored with fewer writers",
            "two XA sinks of a job use the same transaction id, and can fail at a checkpoint",
        ],
        ..OTHER
    },
    ConnectorStandIn {
        families: &[Cdc],
        resumes: "reads the log of changes from the checkpoint, and takes no new snapshot",
        recovery_options: "scan.startup.mode=initial snapshot offset slot retries",
        ..OTHER
    },
    ConnectorStandIn { families: &[Filesystem], evidence: FLINK, recovery_options: "", ..LAKE },
    ConnectorStandIn {
        name: Some("iceberg"),
        evidence: Modelled(ICEBERG),
        defects: ICEBERG_DEFECTS,
        unchecked_defects: &[
            "`IcebergSink` writes NULL into a column after a failure, if that became a partition \
             field under the job",
            "`FlinkSink` commits nothing after a drained savepoint, until the job ends or is \
             resumed again",
            "after a column is added, the dynamic sink neither replaces nor deletes the earlier \
             rows of that checkpoint",
            "an upsert leaves two rows for its key after the number of buckets has changed",
            "in upsert mode, an update of the key leaves the old row (see the hazard `key-change`)",
            "the overwrite mode of a DataStream sink keeps only the last commit, and can fail \
             after empty checkpoints",
            "rows that are rolled back under the job do not come again",
        ],
        ..LAKE
    },
    ConnectorStandIn {
        name: Some("paimon"),
        evidence: Modelled("Paimon 2.1.0"),
        unchecked_defects: &[
            "after a start from an older savepoint, a restore before the first commit loses the \
             pending rows",
        ],
        ..LAKE
    },
    LAKE,
    ConnectorStandIn { name: Some("datagen"), evidence: FLINK, ..GENERATOR },
    GENERATOR,
    ConnectorStandIn { families: &[Print], evidence: FLINK, ..CONSOLE },
    CONSOLE,
    OTHER,
];

impl ConnectorStandIn {
    pub fn find(family: TableConnector, name: &str) -> Option<&'static ConnectorStandIn> {
        let mut all = STAND_INS.iter();
        all.find(|it| it.families.contains(&family) && it.name.is_none_or(|own| own == name))
    }
}

fn recovery_rule(table: &TableDescription, key: &str) -> Option<(&'static str, &'static str)> {
    let stand_in = ConnectorStandIn::find(table.connector, table.place.split(':').next()?)?;
    let entries = stand_in.recovery_options.split_whitespace();
    let mut rules = entries.map(|entry| entry.split_once('=').unwrap_or((entry, "")));
    rules.find(|(part, _)| key.contains(part))
}

/// Whether the value of an option decides if the stand-in recovers as the connector does.
pub(crate) fn decides_recovery(table: &TableDescription, key: &str) -> bool {
    recovery_rule(table, key).is_some_and(|(_, followed)| !followed.is_empty())
}

/// Returns the keys of the options that bear on recovery, and that the stand-ins do not follow.
pub fn ignored_recovery_options(job: &Job) -> BTreeSet<&str> {
    let mut keys = BTreeSet::new();
    for at in (0..job.tables.len()).filter(|at| job.is_read(*at) || job.is_written(*at)) {
        let table = &job.tables[at].description;
        for TableOption { key, value, .. } in &table.options {
            let differs = |(_, followed)| !value.eq_ignore_ascii_case(followed);
            if recovery_rule(table, key).is_some_and(differs) && !takes_effect(table, key) {
                keys.insert(key.as_str());
            }
        }
    }
    keys
}
