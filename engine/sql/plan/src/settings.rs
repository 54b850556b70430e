//! Planner settings, and notes about how a script is run.
//!
//! The planner does not interpret Flink's options itself. It passes each `SET` to an
//! [`OptionReader`].

use std::ops::Range;

use stormglass_sim::settings::SettingsError;
use stormglass_sim::time::Span;
use stormglass_sim::units::Text as _;
use stormglass_sql_formats::table::Table;
use stormglass_sql_formats::table::description::{ChangelogMode, TableOption};
use stormglass_sql_operators::stateless::constraints::LengthEnforcer;
use stormglass_sql_syntax::SqlResult;

/// Time since 1970 at which the clocks of a script's job start: 2026-01-01.
pub const SCRIPT_EPOCH: Span = Span::secs(20_454 * 86_400);
/// Maximum duration. A quarter of the range leaves room for sums of times.
const MAX_NANOS: u64 = u64::MAX / 4;

/// The Flink release whose validation rules apply.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum FlinkVersion {
    /// Accepts what either release accepts, with a note where 2.3 would refuse it.
    #[default]
    Any,
    V1_20,
    V2_3,
}

impl FlinkVersion {
    /// Handles an error that does not keep the job from running: it is only a note, unless a
    /// release is chosen.
    pub fn tolerate(self, error: SettingsError) -> SqlResult<ScriptNote> {
        if self != FlinkVersion::Any {
            return Err(error);
        }
        let text = format!("Flink refuses this: {}", error.message);
        Ok(ScriptNoteKind::Version.at(&error.span, text))
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ScriptNoteKind {
    /// A setting, option, hint or statement has no effect here.
    PassedOver,
    /// A connector, format or function is replaced.
    Stub,
    /// A value is capped at a limit of the simulated cluster.
    Cut,
    /// A release of Flink refuses this.
    Version,
}

impl ScriptNoteKind {
    pub(crate) fn at(self, location: &Range<usize>, text: String) -> ScriptNote {
        ScriptNote {
            kind: self,
            location: location.clone(),
            text,
            ignored: None,
            topic: NoteTopic::Other,
        }
    }
}

/// A difference between the script and the job that runs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ScriptNote {
    pub kind: ScriptNoteKind,
    /// Byte range in the script.
    pub location: Range<usize>,
    pub text: String,
    pub ignored: Option<IgnoredInput>,
    pub topic: NoteTopic,
}

/// The subject of a note, by which a short report merges it with others.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum NoteTopic {
    /// Options of one table that need no simulation, or that its real connector refuses.
    TableOptions,
    /// A stub for a part of a table, described without the table's name.
    TablePart(String),
    /// An insert that lacks `ON CONFLICT`.
    OnConflict,
    /// A setting that is misspelled or has no effect at its position, or columns that look swapped.
    LikelyError,
    Other,
}

/// A part of a script that is ignored here, but may affect Flink's result.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum IgnoredInput {
    Hint {
        name: String,
        options: Vec<TableOption>,
    },
    MisspeltOption {
        key: String,
        meant: String,
    },
    /// A user-defined function without code, by its name in lower case.
    Function(String),
    /// `INSERT OVERWRITE` after another insert into its table.
    Overwrite,
    /// Two sinks with unlike columns that write to the same keys of one table.
    SharedTable,
}

/// Whether a sink puts the changes of each key in order.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum UpsertMaterialize {
    None,
    #[default]
    Auto,
    Force,
}

/// Interprets the options that a script can `SET`.
pub trait OptionReader: std::fmt::Debug + Send + Sync {
    /// Validates a `SET` statement, and returns its effect.
    ///
    /// # Errors
    /// If the value is invalid.
    fn check_set(&self, set: &TableOption) -> SqlResult<SetEffect>;
    /// Returns the settings after these statements, which have been checked.
    fn settings(&self, sets: &[TableOption]) -> ScriptSettings;
    /// Returns the reason why `set` has no effect, if it is in force among these statements.
    fn why_void(&self, set: &TableOption, sets: &[TableOption]) -> Option<String>;
    /// Validates the settings for the query at `location`.
    ///
    /// # Errors
    /// If the settings are inconsistent.
    fn check_query(&self, settings: &ScriptSettings, location: &Range<usize>) -> SqlResult;
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SetEffect {
    Applied,
    /// Applied, but capped at this number.
    Cut(i64),
    /// Without effect on a run. `meant` is a key with nearly the same spelling.
    PassedOver {
        meant: Option<&'static str>,
    },
}

/// An option that takes effect, as it is written.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AppliedOption {
    pub key: String,
    pub value: String,
    /// Whether each insert of a job can have its own value.
    pub is_per_insert: bool,
}

/// The settings of the planner. `None` and `false` are Flink's defaults.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct ScriptSettings {
    pub parallelism: Option<u16>,
    pub is_batch: bool,
    /// The session's time zone. `None` is UTC.
    pub time_zone: Option<String>,
    /// Time to live of operator state; never zero.
    pub state_ttl: Option<Span>,
    /// Time after which a quiet partition no longer holds back the watermark; never zero.
    pub idle_timeout: Option<Span>,
    /// Whether change events may repeat.
    pub cdc_events_duplicate: bool,
    /// The raw option. [`ScriptSettings::mini_batch`] tells whether mini-batches take effect.
    pub has_mini_batch: bool,
    pub mini_batch_latency: Option<Span>,
    pub mini_batch_size: Option<u64>,
    /// Whether aggregates are never split into a local and a global phase.
    pub is_one_phase: bool,
    /// Whether non-deterministic updates are made safe, or else refused.
    pub try_resolve: bool,
    pub upsert_materialize: UpsertMaterialize,
    pub allows_missing_on_conflict: bool,
    /// Whether a sink drops a row with a null in a `NOT NULL` column, instead of failing.
    pub drops_nulls: bool,
    pub length_enforcer: LengthEnforcer,
    /// The options that take effect, including those of the cluster and of checkpoints.
    pub applied: Vec<AppliedOption>,
    /// The `SET` statements in force, whether or not they have an effect.
    pub sets: Vec<TableOption>,
}

impl ScriptSettings {
    /// Whether a change of a table replaces the row of its key, whatever old row the record has.
    pub fn normalizes(&self, table: &Table) -> bool {
        let may_repeat = self.cdc_events_duplicate && !table.key.is_empty();
        table.mode == ChangelogMode::Upsert || table.mode == ChangelogMode::All && may_repeat
    }

    /// Returns the maximum latency and number of rows of a mini-batch, if these are enabled.
    pub fn mini_batch(&self) -> Option<(Span, u64)> {
        self.mini_batch_latency
            .zip(self.mini_batch_size)
            .filter(|_| self.has_mini_batch && !self.is_batch)
    }
}

/// Parses a duration of a script, which may also be written as in a scenario.
pub fn parse_duration(text: &str) -> Option<Span> {
    let lenient = text.trim().to_ascii_lowercase().replace("mins", "min").replace("us", "µs");
    flink_duration(&lenient, FlinkVersion::Any)
        .or_else(|| Span::parse(text.trim()).ok().filter(|span| span.0 <= MAX_NANOS))
}

/// Parses a number of bytes as Flink does: `512`, `64 kb` or `128MB`.
pub fn flink_size(text: &str) -> Option<i64> {
    let text = text.trim().to_ascii_lowercase();
    let unit = text.trim_start_matches(|letter: char| letter.is_ascii_digit());
    let units = [
        ["", "b", "bytes"],
        ["k", "kb", "kibibytes"],
        ["m", "mb", "mebibytes"],
        ["g", "gb", "gibibytes"],
        ["t", "tb", "tebibytes"],
    ];
    let power = units.iter().position(|names| names.contains(&unit.trim()))?;
    text.strip_suffix(unit)?.parse::<i64>().ok()?.checked_mul(1 << (10 * power))
}

/// Parses a duration as Flink does: `3s`, `10 s`, `60sec`, `5 min`, or milliseconds. Since Flink 2
/// also `PT1H30M`.
pub fn flink_duration(text: &str, version: FlinkVersion) -> Option<Span> {
    let text = text.trim().to_ascii_lowercase();
    if text.starts_with('p') && version != FlinkVersion::V1_20 {
        let days = jiff::SpanRelativeTo::days_are_24_hours();
        let nanos = text.parse::<jiff::Span>().ok()?.to_duration(days).ok()?.as_nanos();
        return u64::try_from(nanos).ok().filter(|nanos| *nanos <= MAX_NANOS).map(Span::nanos);
    }
    let digits = text.find(|letter: char| !letter.is_ascii_digit()).unwrap_or(text.len());
    let unit_nanos: u64 = match text[digits..].trim() {
        "ns" | "nano" | "nanos" | "nanosecond" | "nanoseconds" => 1,
        "µs" | "micro" | "micros" | "microsecond" | "microseconds" => 1_000,
        "" | "ms" | "milli" | "millis" | "millisecond" | "milliseconds" => 1_000_000,
        "s" | "sec" | "secs" | "second" | "seconds" => 1_000_000_000,
        "m" | "min" | "minute" | "minutes" => 60_000_000_000,
        "h" | "hour" | "hours" => 3_600_000_000_000,
        "d" | "day" | "days" => 86_400_000_000_000,
        _ => return None,
    };
    let nanos = text[..digits].parse::<u64>().ok()?.checked_mul(unit_nanos)?;
    (nanos <= MAX_NANOS).then_some(Span::nanos(nanos))
}

/// Formats milliseconds in the largest unit that fits, with at most one decimal: `1.5 d`.
pub fn duration_text(millis: i64) -> String {
    let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "min"), (1_000, "s")];
    let (length, unit) = units.into_iter().find(|unit| millis >= unit.0).unwrap_or((1, "ms"));
    format!("{} {unit}", (millis as f64 * 10.0 / length as f64).round() / 10.0)
}
