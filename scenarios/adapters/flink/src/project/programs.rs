//! The SQL and the settings that programs in Python and Java pass to Flink. No program runs.
//!
//! `sources` parses the files. The `interpreter` follows each of the `entry_points` through
//! constants, formatting, loops over lists and calls of the project's own functions. Any other
//! `value` is a placeholder. `library` has the methods of texts and collections, and `table_api`
//! those of Flink. All these modules need the feature `tree-sitter`.

use std::collections::BTreeSet;

use stormglass_format::problem::Diagnostic;

use super::regex;

#[cfg(feature = "tree-sitter")]
mod entry_points;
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

/// Calls of Flink's Table API that take SQL or settings, in Java, Scala, Kotlin and Python.
const TABLE_API: &str = concat!(
    r"(?i)(?:\.|::)\s*(?:execute_?(?:sql|insert)|sql_?(?:query|update)|add_?insert(?:_?sql)?)\b|",
    r"\.\s*get_?config\b[\s()]*\.\s*(?:set_?idle|get_?configuration|add_?configuration|set\b)",
);

/// Other ways to pass a text on: to a process, a server or a file.
const OUTPUT: &str = concat!(
    r"(?i)subprocess|os\.system|process_?builder|",
    r"requests|urllib|http_?(?:x|client)|Operator\(|\.write",
);

#[derive(Clone, Debug)]
pub struct ProgramFile {
    pub path: String,
    pub text: String,
}

/// Whether a file has a language for which there is a parser.
pub fn is_parsed(path: &str) -> bool {
    path.ends_with(".py") || path.ends_with(".java")
}

/// The statements of one entry point.
#[derive(Clone, Debug, Default)]
pub struct ProgramSql {
    pub path: String,
    /// The statements, each after a mark of its line.
    pub text: String,
    /// Whether it has a statement besides `SET`.
    pub has_sql: bool,
    /// The places, as `file:line`, at which a statement is built in a way that is not read.
    pub unread: BTreeSet<String>,
    /// The places that execute an unknown text, in a program that reads files.
    pub launches: BTreeSet<String>,
    /// The places of unknown conditions on which statements depend. These are taken to run.
    pub conditions: BTreeSet<String>,
    /// The places at which a table becomes a stream, whose operators are not read.
    pub streams: BTreeSet<String>,
    /// The tokens of the entry file, without its comments and its SQL.
    pub code: String,
    /// The tokens of the code that is not followed, but bears on the job: these conditions, and all
    /// of a file with a stream.
    pub unfollowed_code: String,
}

fn mentions_flink(source: &str) -> bool {
    source.contains("org.apache.flink") || source.contains("pyflink")
}

/// Whether the source of a program passes SQL or settings to Flink.
pub fn calls_table_api(source: &str) -> bool {
    (mentions_flink(source) || source.contains("'connector'")) && regex(TABLE_API).is_match(source)
}

/// Reads the programs of a project. Returns an entry for each that starts a job of Flink, also for
/// one without SQL.
///
/// # Errors
/// If a program passes SQL to Flink, and the build lacks the feature `tree-sitter`.
pub fn read_programs(files: &[ProgramFile]) -> Result<Vec<ProgramSql>, Diagnostic> {
    if !files.iter().any(uses_flink) {
        return Ok(unfollowed(files, &[]));
    }
    #[cfg(feature = "tree-sitter")]
    let mut programs = entry_points::interpret(files);
    #[cfg(not(feature = "tree-sitter"))]
    let mut programs = jobs_without_sql(files)?;
    programs.extend(unfollowed(files, &programs));
    Ok(programs)
}

fn uses_flink(file: &ProgramFile) -> bool {
    mentions_flink(&file.text) || calls_table_api(&file.text)
}

/// Returns the files that start a job, or an error for one whose SQL only a parser could read.
#[cfg(not(feature = "tree-sitter"))]
fn jobs_without_sql(files: &[ProgramFile]) -> Result<Vec<ProgramSql>, Diagnostic> {
    let (table_api, starts_job) = (regex(TABLE_API), regex("(?i)get_?execution_?environment"));
    let mut programs = Vec::new();
    for ProgramFile { path, text } in files {
        if table_api.is_match(text) {
            let message =
                "SQL in Python or Java needs the feature `tree-sitter`, which this build lacks";
            return Err(Diagnostic::new(path, message)
                .help("use a released program, or build it with `--features tree-sitter`"));
        }
        if starts_job.is_match(text) {
            programs.push(ProgramSql { path: path.clone(), ..ProgramSql::default() });
        }
    }
    Ok(programs)
}

/// Returns the files that declare a table of Flink, but pass it on in another way than by its API.
fn unfollowed(files: &[ProgramFile], programs: &[ProgramSql]) -> Vec<ProgramSql> {
    let unread = |ProgramFile { path, text }: &ProgramFile| {
        let is_used = mentions_flink(text)
            || programs.iter().any(|it| it.path == *path || it.text.contains(path));
        let line = declaration_line(text).filter(|_| !is_used && regex(OUTPUT).is_match(text))?;
        Some(ProgramSql {
            path: path.clone(),
            unread: [format!("{path}:{line}")].into(),
            ..ProgramSql::default()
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
