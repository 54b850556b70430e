//! The planner for Flink SQL, and the entry point of the SQL engine.
//!
//! A [`Script`] declares tables and inserts into them. It becomes one topology: each table that is
//! read is a spout, each operator with state a bolt, and each target a sink. A sink receives a
//! changelog: `+I` for a new row, `-U` and `+U` for a row before and after an update, and `-D` for
//! a deleted row. A [`SqlPlan`] (in `scenario_query`) is one query over the topics of a scenario.
//!
//! ```
//! let query = stormglass_sql_plan::SqlPlan::read(
//!     "CREATE TABLE words (word STRING);
//!      SELECT word, COUNT(*) AS n FROM words GROUP BY word",
//! ).unwrap();
//! let columns = query.columns();
//! assert_eq!(format!("{columns:?}"), r#"[("word", "STRING"), ("n", "BIGINT")]"#);
//! let topology = query.plan("word-count").unwrap().build().unwrap();
//! assert!(topology.find("group").is_some());
//! ```
//!
//! No code in this crate runs per row or checks results. The steps from text to topology are:
//!
//! * `script` executes parsed statements in a `session` with `settings`.
//! * [`create_table`] reads the declaration of a table.
//! * [`query`] reads queries, and `binder` resolves the names and types in their expressions.
//! * A [`job`] holds one tree of operators ([`relation`]) per insert.
//! * [`built_in`] lists Flink's built-in functions.
//! * [`physical`] turns the trees into spouts and bolts.

pub use stormglass_sql_formats::table::description::{
    ChangelogMode, ColumnDescription, ColumnOrigin, TableConnector, TableDescription, TableFormat,
    TableOption,
};
pub use stormglass_sql_formats::table::files::is_hidden;
pub use stormglass_sql_formats::table::{TableCodec, is_plausible_time};
pub use stormglass_sql_functions::datetime::{fine_times, timestamp_millis, timestamp_text};
pub use stormglass_sql_functions::types::SqlType;
pub use stormglass_sql_functions::user_function::UserFunction;
pub use stormglass_sql_operators::stateless::constraints::LengthEnforcer;
pub use stormglass_sql_syntax::{OnConflict, parse_type};

pub use crate::create_table::datagen::{generator_rows, is_bounded};
pub use crate::physical::facts::PlannedJob;
pub use crate::scenario_query::SqlPlan;
pub use crate::script::{
    Explanation, HINTS, Script, ScriptError, ScriptOptions, ScriptOutput, ScriptPhase,
    is_secret_name, is_secret_variable, may_have_secret, redact_secrets, secrets_in_value,
};
pub use crate::settings::{
    AppliedOption, FlinkVersion, IgnoredInput, NoteTopic, OptionReader, SCRIPT_EPOCH, ScriptNote,
    ScriptNoteKind, ScriptSettings, SetEffect, UpsertMaterialize, duration_text, flink_duration,
    flink_size, parse_duration,
};

pub mod binder;
pub mod built_in;
pub mod create_table;
pub mod job;
pub mod physical;
pub mod query;
pub mod relation;
mod scenario_query;
mod script;
mod session;
mod settings;
