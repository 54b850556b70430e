//! Extracts the SQL and the settings that Python and Java source files pass to Flink, without
//! executing them.
//!
//! `sources` parses each `file`. The `interpreter` follows each of the `entry_points` through
//! constants, string formatting, loops over lists, and calls of the project's own functions. Any
//! other `value` becomes a placeholder. `library` implements the methods of strings and
//! collections, and `table_api` those of Flink. All modules but `file` need the feature
//! `tree-sitter`.

use stormglass_format::problem::Diagnostic;

pub use self::file::{EmbeddedSql, SourceFile, calls_table_api, is_parsed};
use self::file::{mentions_flink, uses_flink};
use super::regex;

#[cfg(feature = "tree-sitter")]
mod entry_points;
mod file;
#[cfg(feature = "tree-sitter")]
mod interpreter;
#[cfg(feature = "tree-sitter")]
mod library;
#[cfg(feature = "tree-sitter")]
mod sources;
#[cfg(feature = "tree-sitter")]
mod table_api;
#[cfg(feature = "tree-sitter")]
mod value;

/// Other ways to pass a text on: to a process, a server or a file.
const OUTPUT: &str = concat!(
    r"(?i)subprocess|os\.system|process_?builder|",
    r"requests|urllib|http_?(?:x|client)|Operator\(|\.write",
);

/// Reads the source files of a project. Returns an entry for each that starts a job of Flink, also
/// for one without SQL.
///
/// # Errors
/// If a source file passes SQL to Flink, and the build lacks the feature `tree-sitter`.
pub fn read_embedded_sql(files: &[SourceFile]) -> Result<Vec<EmbeddedSql>, Diagnostic> {
    if !files.iter().any(uses_flink) {
        return Ok(unfollowed(files, &[]));
    }
    #[cfg(feature = "tree-sitter")]
    let mut embedded_sql = entry_points::interpret(files);
    #[cfg(not(feature = "tree-sitter"))]
    let mut embedded_sql = jobs_without_sql(files)?;
    embedded_sql.extend(unfollowed(files, &embedded_sql));
    Ok(embedded_sql)
}

/// Returns the files that start a job, or an error for one whose SQL only a parser could read.
#[cfg(not(feature = "tree-sitter"))]
fn jobs_without_sql(files: &[SourceFile]) -> Result<Vec<EmbeddedSql>, Diagnostic> {
    let (table_api, starts_job) =
        (regex(file::TABLE_API), regex("(?i)get_?execution_?environment"));
    let mut embedded_sql = Vec::new();
    for SourceFile { path, text } in files {
        if table_api.is_match(text) {
            let message =
                "SQL in Python or Java needs the feature `tree-sitter`, which this build lacks";
            return Err(Diagnostic::new(path, message)
                .help("use a release binary, or build it with `--features tree-sitter`"));
        }
        if starts_job.is_match(text) {
            embedded_sql.push(EmbeddedSql { path: path.clone(), ..EmbeddedSql::default() });
        }
    }
    Ok(embedded_sql)
}

/// Returns the files that declare a table of Flink, but pass it on in another way than by its API.
fn unfollowed(files: &[SourceFile], embedded_sql: &[EmbeddedSql]) -> Vec<EmbeddedSql> {
    let unread = |SourceFile { path, text }: &SourceFile| {
        let is_used = mentions_flink(text)
            || embedded_sql
                .iter()
                .any(|embedded| embedded.path == *path || embedded.text.contains(path));
        let line = declaration_line(text).filter(|_| !is_used && regex(OUTPUT).is_match(text))?;
        Some(EmbeddedSql {
            path: path.clone(),
            unread: [format!("{path}:{line}")].into(),
            ..EmbeddedSql::default()
        })
    };
    files.iter().filter_map(unread).collect()
}

/// Returns the first line of any text in which it declares a table of Flink.
pub fn declaration_line(text: &str) -> Option<usize> {
    text.find("'connector")?;
    let table =
        regex(r"(?i)\bCREATE\s+(?:TEMPORARY\s+)?TABLE\b[^;]*?'connector\\?'\s*=").find(text)?;
    Some(text[..table.start()].matches('\n').count() + 1)
}
