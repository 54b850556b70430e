//! Describes the stub that replaces each SQL connector: how it recovers, and how closely it was
//! checked against the real one.

use std::collections::BTreeSet;

use stormglass_sql_plan::TableConnector::{
    self, Blackhole, Cdc, Filesystem, Generator, Jdbc, Kafka, Print, TableFormat, Unknown,
    UpsertKafka,
};
use stormglass_sql_plan::create_table::takes_effect;
use stormglass_sql_plan::job::Job;
use stormglass_sql_plan::{TableDescription, TableOption};

use self::StubEvidence::{Modelled, Tested, Untested};
use super::connectors::{ICEBERG, ICEBERG_DEFECTS, JDBC, JDBC_DEFECTS};
use super::kind::DefectKind;

pub struct ConnectorStub {
    pub families: &'static [TableConnector],
    /// Set if the description is for one connector of its family.
    pub name: Option<&'static str>,
    pub evidence: StubEvidence,
    /// The behaviour of the stub after a failure.
    pub resumes: &'static str,
    /// Substrings of the option keys that affect recovery, separated by spaces. A value after `=`
    /// is the one that the stub simulates.
    pub recovery_options: &'static str,
    pub defects: &'static [DefectKind],
    /// Defects that cannot be detected in a script, and are only listed in the guide.
    pub unchecked_defects: &'static [&'static str],
}

pub enum StubEvidence {
    /// Tests replay recordings of this release.
    Tested(&'static str),
    /// The rules were taken from recordings of this release, which no test replays.
    Modelled(&'static str),
    Untested,
}

const FLINK: StubEvidence = Tested("Flink 2.3.0");

/// The stub of an unknown connector, and the defaults of all other stubs.
const OTHER: ConnectorStub = ConnectorStub {
    families: &[Unknown],
    name: None,
    evidence: Untested,
    resumes: "resumes reading at the checkpoint; writes the later rows again, unless it is \
              exactly-once",
    recovery_options: "2pc checkpoint commit consumer-id failure guarantee initpos label-prefix \
        offset retries retry semantic snapshot startup transaction",
    defects: &[],
    unchecked_defects: &[],
};

const LAKE: ConnectorStub = ConnectorStub {
    families: &[TableFormat],
    resumes: "resumes reading at the checkpoint; commits its pending files once",
    ..OTHER
};

const GENERATOR: ConnectorStub = ConnectorStub {
    families: &[Generator],
    resumes: "generates the same rows again, from the checkpoint",
    recovery_options: "",
    ..OTHER
};

const CONSOLE: ConnectorStub = ConnectorStub {
    families: &[Blackhole],
    resumes: "writes the rows after the checkpoint again",
    recovery_options: "",
    ..OTHER
};

/// The first description that fits a table applies.
pub static STUBS: &[ConnectorStub] = &[
    ConnectorStub {
        families: &[Kafka, UpsertKafka],
        evidence: Tested("the Kafka connector 5.1.0"),
        recovery_options: "scan.startup.mode=earliest-offset auto.offset.reset=earliest \
            enable.auto.commit=false auto.commit.interval commit.offsets isolation.level \
            acks=all idempotence retries guarantee semantic transaction",
        ..OTHER
    },
    ConnectorStub {
        families: &[Jdbc],
        evidence: Tested(JDBC),
        resumes: "continues a scan at the checkpoint; writes the later rows again",
        recovery_options: "scan.partition.num sink.buffer-flush max-retries max-retry-timeout",
        defects: JDBC_DEFECTS,
        unchecked_defects: &[
            "a flush applies its deletes last: if the key ignores case, \"delete ann, insert \
             Ann\" leaves no row",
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
    ConnectorStub {
        families: &[Cdc],
        resumes: "resumes the change log at the checkpoint, and takes no new snapshot",
        recovery_options: "scan.startup.mode=initial snapshot offset slot retries",
        ..OTHER
    },
    ConnectorStub { families: &[Filesystem], evidence: FLINK, recovery_options: "", ..LAKE },
    ConnectorStub {
        name: Some("iceberg"),
        evidence: Modelled(ICEBERG),
        defects: ICEBERG_DEFECTS,
        unchecked_defects: &[
            "`IcebergSink` writes NULL into a column after a failure, if it became a partition \
             field while the job ran",
            "`FlinkSink` commits nothing after a drained savepoint, until the job ends or is \
             resumed again",
            "after a column is added, the dynamic sink neither replaces nor deletes the earlier \
             rows of that checkpoint",
            "an upsert leaves two rows for its key after the number of buckets has changed",
            "in upsert mode, an update of the key leaves the old row (see the hazard `key-change`)",
            "the overwrite mode of a DataStream sink keeps only the last commit, and can fail \
             after empty checkpoints",
            "rows that are rolled back while the job runs are not rewritten",
        ],
        ..LAKE
    },
    ConnectorStub {
        name: Some("paimon"),
        evidence: Modelled("Paimon 2.1.0"),
        unchecked_defects: &[
            "after a start from an older savepoint, a restore before the first commit loses the \
             pending rows",
        ],
        ..LAKE
    },
    LAKE,
    ConnectorStub { name: Some("datagen"), evidence: FLINK, ..GENERATOR },
    GENERATOR,
    ConnectorStub { families: &[Print], evidence: FLINK, ..CONSOLE },
    CONSOLE,
    OTHER,
];

impl ConnectorStub {
    pub fn find(family: TableConnector, name: &str) -> Option<&'static ConnectorStub> {
        let mut stubs = STUBS.iter();
        stubs.find(|entry| {
            entry.families.contains(&family) && entry.name.is_none_or(|stub_name| stub_name == name)
        })
    }
}

/// Returns the entry of the stub's `recovery_options` that matches `key`: the substring, and the
/// value that the stub simulates (empty if there is none).
fn recovery_rule(table: &TableDescription, key: &str) -> Option<(&'static str, &'static str)> {
    let stub = ConnectorStub::find(table.connector, table.place.split(':').next()?)?;
    let entries = stub.recovery_options.split_whitespace();
    let mut rules = entries.map(|entry| entry.split_once('=').unwrap_or((entry, "")));
    rules.find(|(part, _)| key.contains(part))
}

/// Whether the value of an option decides if the stub recovers as the connector does.
pub(crate) fn decides_recovery(table: &TableDescription, key: &str) -> bool {
    recovery_rule(table, key).is_some_and(|(_, simulated)| !simulated.is_empty())
}

/// Returns the keys of the options that affect recovery but that the stubs ignore.
pub fn ignored_recovery_options(job: &Job) -> BTreeSet<&str> {
    let mut keys = BTreeSet::new();
    for index in (0..job.tables.len()).filter(|index| job.is_read(*index) || job.is_written(*index))
    {
        let table = &job.tables[index].description;
        for TableOption { key, value, .. } in &table.options {
            let differs = |(_, simulated)| !value.eq_ignore_ascii_case(simulated);
            if recovery_rule(table, key).is_some_and(differs) && !takes_effect(table, key) {
                keys.insert(key.as_str());
            }
        }
    }
    keys
}
