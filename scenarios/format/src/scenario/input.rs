//! Settings of the input: a log of records that arrive at a rate.

use serde::{Deserialize, Serialize};
use stormglass_cluster::cluster::topics_between_jobs::Isolation;
use stormglass_sim::serde_as_tree;
use stormglass_sim::settings::{
    SettingsError, SettingsValue, TreeEntry, TreeForm, TreeNode, read_beside, settings,
};
use stormglass_sim::time::Span;
use stormglass_sim::units::{Between, Names, Rate, Share};

use self::pace::Pace;
use super::script::GENERATED_ROWS;

pub(super) mod pace;
pub(super) mod scale;
pub(super) mod topic;

/// The input: records that arrive evenly, round-robin over the partitions. Set `csv`, `jsonl`,
/// `words`, `generator` or `topic`.
#[settings]
#[derive(Clone, Debug, PartialEq)]
#[serde(remote = "Self")]
pub struct InputSettings {
    /// Number of partitions of the input log.
    #[setting(default = DEFAULT_PARTITIONS, range = 1..)]
    pub partitions: u16,
    /// Rate at which records arrive in virtual time.
    pub rate: Rate,
    /// Whether records arrive at the configured "rate", or at their "recorded" times: their
    /// timestamps, or else the event time of their table. All recorded topics share one clock. A
    /// file for a script's table defaults to "recorded" unless it has a `rate` or a `burst`.
    #[setting(default = Pace::Rate, structural)]
    pub pace: Pace,
    /// Source of the records. It is written under the name of its variant, such as `csv`.
    #[setting(skip, default = InputSource::words(1, 1, 0.0))]
    pub source: InputSource,
    /// Recurring periods with a higher rate. If absent, the rate is constant.
    #[setting(default)]
    pub burst: Option<Burst>,
    /// Share of records in which one character is corrupted, so that they cannot be parsed. If
    /// absent, none.
    #[setting(default)]
    pub poison: Option<Between<Share>>,
    /// Share of records that their producer publishes again within a second. If absent, none.
    #[setting(default)]
    pub repeats: Option<Between<Share>>,
    /// How long the broker keeps a record. If absent, forever. Only `input` can set it, for all
    /// topics of the broker.
    #[setting(default, range = MIN_DURATION..)]
    pub retention: Option<Between<Span>>,
    /// Relative numbers of records per partition, such as [4, 1, 0]; a partition with 0 stays
    /// empty. If empty, records are spread evenly.
    #[setting(default)]
    pub shares: Vec<u32>,
    /// Duration of the input; later records are left out. If absent, all records arrive. Without a
    /// source, every record is the same word, which is enough for `topology.vertices`.
    #[setting(default, key = "for", range = MIN_DURATION..)]
    pub duration: Option<Span>,
    /// Restricts the input to these records, numbered from 1 in order of arrival, such as [8,
    /// "20..25"]. They keep their times and partitions. `shrink` writes this key. If empty, all
    /// records arrive.
    #[setting(default)]
    pub keep: Vec<Between<u32>>,
    /// Initial backlog: the records of this first part of the input are already available when the
    /// job starts. Their latency is measured from the start. Only `input` can set it, for all
    /// topics. If absent, there is no backlog.
    #[setting(default, range = MIN_DURATION..)]
    pub backlog: Option<Span>,
    /// Whether the input is unbounded. Spouts then never see its end, and windows that event time
    /// has not closed stay open. Only `input` can set it, for all topics.
    #[setting(default, structural)]
    pub endless: bool,
    /// Where records are stored until a spout reads them: in a "topic" of the broker, in
    /// "local-files" on every worker machine, or in "stored-files" in the replicated store. With
    /// "spout", the spout generates them itself. A local or stored file holds 1,000 records of a
    /// partition, and can be read once the last of them has arrived. If absent, "topic" for
    /// `input`; other topics use the medium of `input`.
    #[setting(default, structural)]
    pub medium: Option<Medium>,
    /// Named service that stores the records, instead of a `medium`.
    #[setting(default)]
    pub service: Option<String>,
}

const MIN_DURATION: Span = Span::millis(1);
const DEFAULT_PARTITIONS: u16 = 4;

/// System that stores records until a spout reads them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a medium", plural = "media")]
pub enum Medium {
    /// The service `broker`.
    Topic,
    /// No storage: spouts generate the records, as Storm's spouts can.
    Spout,
    /// Files, of which every worker's machine has a copy.
    LocalFiles,
    /// Files in the replicated store.
    StoredFiles,
}

/// Source of the input records.
#[settings]
#[derive(Clone, PartialEq, Debug)]
pub enum InputSource {
    /// The rows of a CSV file without its header line.
    Csv {
        /// The file, relative to the scenario.
        file: String,
        /// Maximum number of rows. If absent, all.
        #[setting(default, range = 1..)]
        limit: Option<u64>,
        /// The column that is the key of each record. Records with the same key go to the same
        /// partition. If absent, records have no key.
        #[setting(default)]
        key: Option<String>,
        /// The column that is the timestamp of each record: milliseconds since 1970, or a date and
        /// time. If absent, the time of arrival.
        #[setting(default)]
        timestamp: Option<String>,
        /// The columns that are the headers of each record.
        #[setting(default)]
        headers: Vec<String>,
        /// Whether rows reach the job even if they are ambiguous or do not fit it.
        #[setting(default)]
        lenient: bool,
        /// Whether columns are matched by position if the header lacks one of their names. A job
        /// without columns gets rows of any width.
        #[setting(default)]
        by_position: bool,
    },
    /// The lines of a file with one JSON object per line, or a sample from kcat, Kafka's console
    /// consumer, Avro, Parquet or Protobuf.
    Jsonl {
        /// The file, relative to the scenario.
        file: String,
        /// Maximum number of records. If absent, all.
        #[setting(default, range = 1..)]
        limit: Option<u64>,
        /// The field that is the key of each record. Records with the same key go to the same
        /// partition. If absent, records have no key.
        #[setting(default)]
        key: Option<String>,
        /// The field that is the timestamp of each record: milliseconds since 1970, or a date and
        /// time. If absent, the time of arrival.
        #[setting(default)]
        timestamp: Option<String>,
        /// The fields that are the headers of each record.
        #[setting(default)]
        headers: Vec<String>,
        /// Whether a line reaches the job even if it is ambiguous, or has text after its JSON.
        #[setting(default)]
        lenient: bool,
        /// Whether the records of a dump, and their copies in a case, keep their headers even if
        /// the script does not read them.
        #[setting(default)]
        unread_headers: bool,
    },
    /// Generated rows for a table of `topology.script`, or the records that a source of
    /// `topology.jar` generates itself.
    Rows {
        /// Approximate number of records. They arrive in the time that this number needs at `rate`.
        #[setting(default = GENERATED_ROWS)]
        count: u64,
        /// Number of these records after which the input ends. If absent, all arrive.
        #[setting(default, range = 1..)]
        limit: Option<u64>,
    },
    /// Words from a Zipf distribution: the word of rank r has a weight of 1 / r^skew.
    Words {
        /// Number of records.
        count: u64,
        /// Number of different words to draw from.
        #[setting(default = 5_000)]
        vocabulary: u32,
        /// Exponent of the Zipf distribution, 0 to 8. With 0 all words are equally frequent.
        #[setting(default = 1.0, draw = "0.0|2.0", when = "count", range = 0.0..=8.0)]
        skew: f64,
        /// Interval at which other words become the frequent ones. If absent, the ranks never
        /// change.
        #[setting(default, draw = "'1s..2s'", when = "count", range = MIN_DURATION..)]
        shift: Option<Between<Span>>,
    },
    /// Records from a generator function that is registered with the topologies.
    Generator {
        /// Name under which the generator is registered.
        name: String,
        /// Maximum number of records. If absent, there is no limit.
        #[setting(default, range = 1..)]
        limit: Option<u64>,
    },
    /// The records that a sink of another scenario publishes with the same seed. Both jobs run
    /// at the same time, on one cluster.
    Topic {
        /// A shipped scenario, or a `.toml` file, relative to this scenario.
        from: String,
        /// The sink whose output is read. If absent, the scenario's only sink.
        #[setting(default)]
        sink: Option<String>,
        /// Isolation level: "read-committed", or "read-uncommitted" to read the records of open and
        /// aborted transactions too.
        #[setting(default = Isolation::ReadCommitted)]
        isolation: Isolation,
        /// Settings that change the other scenario, such as "input.rate=5k/s".
        #[setting(default)]
        settings: Vec<String>,
        /// Maximum number of records. If absent, there is no limit.
        #[setting(default, range = 1..)]
        limit: Option<u64>,
        /// Compacts the topic: it keeps the last record of each key (the first value of a record).
        /// The job starts after this share of the input's duration, and reads the topic from its
        /// beginning. If absent, all records are kept and the job starts immediately.
        #[setting(default)]
        compacted_until: Option<Share>,
    },
}

/// Recurring periods with a higher input rate.
#[settings]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Burst {
    /// Factor by which the rate rises.
    #[setting(range = 1..=1_000)]
    pub times: Between<u32>,
    /// Time from the start of the input, or from the end of a burst, to the next burst.
    #[setting(range = MIN_DURATION..)]
    pub every: Between<Span>,
    /// Duration of a burst.
    #[setting(key = "for", range = MIN_DURATION..)]
    pub duration: Between<Span>,
}

impl InputSource {
    /// Ending of a file whose lines are whole records, with key and value.
    pub const RECORDS_ENDING: &str = ".records.jsonl";

    /// Returns the name of the CSV or JSON lines file, if the records come from one.
    pub fn file(&self) -> Option<&str> {
        match self {
            InputSource::Csv { file, .. } | InputSource::Jsonl { file, .. } => Some(file),
            _ => None,
        }
    }

    /// Whether the records of a dump keep the headers that their script does not read.
    pub fn keeps_unread_headers(&self) -> bool {
        matches!(self, InputSource::Jsonl { unread_headers: true, .. })
    }

    /// Creates a source of the rows of a CSV file, without keys, timestamps and headers.
    pub fn csv(file: &str, limit: Option<u64>) -> InputSource {
        let file = file.to_string();
        InputSource::Csv {
            file,
            limit,
            key: None,
            timestamp: None,
            headers: Vec::new(),
            lenient: false,
            by_position: false,
        }
    }

    /// Creates a source of `count` words, drawn by the run's seed from a Zipf distribution.
    pub const fn words(count: u64, vocabulary: u32, skew: f64) -> InputSource {
        InputSource::Words { count, vocabulary, skew, shift: None }
    }
}

impl InputSettings {
    /// Creates an even input with the given rate.
    pub const fn new(rate: Rate, source: InputSource) -> InputSettings {
        InputSettings {
            partitions: DEFAULT_PARTITIONS,
            rate,
            pace: Pace::Rate,
            source,
            burst: None,
            poison: None,
            repeats: None,
            retention: None,
            shares: Vec::new(),
            duration: None,
            keep: Vec::new(),
            backlog: None,
            endless: false,
            medium: None,
            service: None,
        }
    }
}

/// Keys that only apply to records that are generated or read from a file.
const ARRIVAL_KEYS: [&str; 8] =
    ["backlog", "rate", "pace", "burst", "poison", "repeats", "shares", "for"];

/// Gives access to the derived serialization of `InputSettings`, which covers all keys except the
/// source.
#[derive(Serialize, Deserialize)]
struct DeclaredKeys(#[serde(with = "InputSettings")] InputSettings);

impl TreeForm for InputSettings {
    fn read_tree(from: &TreeNode) -> Result<Self, SettingsError> {
        let mut from = from.clone();
        if from.get("topic").is_some() {
            if let Some(entry) = ARRIVAL_KEYS.iter().find_map(|key| from.get(key)) {
                let message = format!("`{}` cannot be combined with `topic`", entry.key);
                let help = "remove it: records arrive when the other scenario publishes them";
                return Err(SettingsError::new(entry.key_span.clone(), message, help));
            }
            // `rate` is a required key, so a placeholder is supplied.
            from = from.with_defaults(&TreeNode::table(vec![TreeEntry::new("rate", "1/s")]));
        }
        let (DeclaredKeys(input), found) = read_beside(&from, InputSource::NAMES)?;
        let source = match found.as_slice() {
            [entry] => InputSource::read_variant(entry)?,
            [] if let Some(duration) = input.duration => {
                let count = libm::ceil(input.rate.as_per_second() * duration.as_secs_f64());
                InputSource::words(count.max(1.0) as u64, 1, 0.0)
            }
            [] => {
                let help = "add `csv`, `jsonl`, `words`, `generator` or `topic`, such as \
                    `words = { count = 1000 }`";
                return Err(from.error("the input has no source", help));
            }
            [first, second, ..] => {
                let message =
                    format!("the input has two sources: `{}` and `{}`", first.key, second.key);
                let help = "remove one of them";
                return Err(SettingsError::new(second.key_span.clone(), message, help));
            }
        };
        Ok(InputSettings { source, ..input })
    }
    fn write_tree(&self) -> TreeNode {
        let is_topic = matches!(self.source, InputSource::Topic { .. });
        let mut entries = DeclaredKeys(self.clone()).write().entries().to_vec();
        entries.retain(|entry| !(is_topic && ARRIVAL_KEYS.contains(&&*entry.key)));
        // In another topic, `endless = false` would contradict an endless `input`.
        entries.retain(|entry| entry.key != "endless" || self.endless);
        TreeNode::table(entries).concat(self.source.write())
    }
}
serde_as_tree!(InputSettings);
