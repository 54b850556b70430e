//! A Python or Java source file, and the statements that are found in it.

use std::collections::BTreeSet;

use crate::project::regex;

/// Calls of Flink's Table API that take SQL or settings, in Java, Scala, Kotlin and Python.
pub(super) const TABLE_API: &str = concat!(
    r"(?i)(?:\.|::)\s*(?:execute_?(?:sql|insert)|sql_?(?:query|update)|add_?insert(?:_?sql)?)\b|",
    r"\.\s*get_?config\b[\s()]*\.\s*(?:set_?idle|get_?configuration|add_?configuration|set\b)",
);

#[derive(Clone, Debug)]
pub struct SourceFile {
    pub path: String,
    pub text: String,
}

/// Whether a file has a language for which there is a parser.
pub fn is_parsed(path: &str) -> bool {
    path.ends_with(".py") || path.ends_with(".java")
}

/// The statements of one entry point.
#[derive(Clone, Debug, Default)]
pub struct EmbeddedSql {
    pub path: String,
    /// The statements, each after a mark of its line.
    pub text: String,
    /// Whether it has a statement besides `SET`.
    pub has_sql: bool,
    /// The places, as `file:line`, at which a statement is built in a way that is not read.
    pub unread: BTreeSet<String>,
    /// The places that execute an unknown text, in a source file that reads files.
    pub launches: BTreeSet<String>,
    /// The locations of unknown conditions that guard statements. Those statements are assumed to
    /// run.
    pub conditions: BTreeSet<String>,
    /// The places at which a table becomes a stream, whose operators are not read.
    pub streams: BTreeSet<String>,
    /// The tokens of the entry file, without its comments and its SQL.
    pub code: String,
    /// The tokens of code that affects the job but is not interpreted: these conditions, and the
    /// whole of a file that uses a stream.
    pub unfollowed_code: String,
}

pub(super) fn mentions_flink(source: &str) -> bool {
    source.contains("org.apache.flink") || source.contains("pyflink")
}

/// Whether a source file passes SQL or settings to Flink.
pub fn calls_table_api(source: &str) -> bool {
    (mentions_flink(source) || source.contains("'connector'")) && regex(TABLE_API).is_match(source)
}

pub(super) fn uses_flink(file: &SourceFile) -> bool {
    mentions_flink(&file.text) || calls_table_api(&file.text)
}
