//! Combines the files of a Flink SQL project into one script.
//!
//! * [`manifest`] finds the job of a `FlinkDeployment` or `FlinkSessionJob`.
//! * [`content`] detects the kind of a file from its text.
//! * [`deployment`] finds the release and the settings in Compose files, images and builds.
//! * [`source_files`] extracts statements from Python and Java.
//! * [`dbt`] turns compiled models into statements.
//! * [`placeholders`] fills in `${NAME}`.
//! * `outline` finds the names that each statement declares and needs.
//! * `selection` separates the jobs of a folder from its other SQL.
//! * `linker` puts the statements in order.
//! * `join` runs these steps.

use stormglass_format::problem::source_map::{LEFT_OUT_MARK, UNREAD_MARK};

use crate::regex;

pub mod content;
pub mod dbt;
pub mod deployment;
mod join;
mod linker;
pub mod manifest;
mod outline;
pub mod placeholders;
mod selection;
pub mod source_files;

/// The role of a file in a project.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SqlRole {
    /// Runs at the start of each session, as with `sql-client.sh -i`.
    Init,
    /// Runs in one session with the other named files, in their order.
    Named,
    /// Found in a folder. With an insert it runs in its own session; otherwise it sets up other
    /// files.
    Found,
    /// Comes from a source file. With an insert it has a session of its own; without, it is a
    /// catalog.
    SourceFile,
    /// Only supplies the declarations that other files need.
    Catalog,
}

/// Reasons for which a file of SQL is left out, although it is understood.
pub const ONLY_QUERIES: &str = "queries without INSERT";
pub const NOT_NEEDED: &str = "no job needs them";

/// A SQL file, or the SQL embedded in another file. Source-map marks can give its original lines.
#[derive(Clone, Debug)]
pub struct SqlFile {
    pub path: String,
    /// Number of the line in which the text begins.
    pub line: usize,
    pub text: String,
    pub role: SqlRole,
}

/// The script of a project.
#[derive(Clone, Debug, Default)]
pub struct JoinedScript {
    pub text: String,
    /// The files with inserts or queries that run.
    pub jobs: Vec<String>,
    /// The files that do not run, each with the reason.
    pub left_out: Vec<(String, &'static str)>,
    /// The files of SQL for other systems, on which no verdict depends.
    pub foreign: Vec<String>,
    pub notes: Vec<String>,
}

impl JoinedScript {
    /// Records that a file does not run. The verdict then says so.
    pub fn leave_out(&mut self, path: &str, reason: &'static str) {
        self.mark(LEFT_OUT_MARK, path);
        self.left_out.push((path.into(), reason));
    }

    /// Records that a file affects the job, but is not understood. The verdict is then
    /// inconclusive.
    pub fn leave_unread(&mut self, path: &str, line: Option<usize>, reason: &'static str) {
        self.mark(UNREAD_MARK, &line.map_or(path.into(), |line| format!("{path}:{line}")));
        self.leave_out(path, reason);
    }

    /// Appends a comment of the source map.
    pub fn mark(&mut self, mark: &str, rest: &str) {
        if !self.text.is_empty() && !self.text.ends_with('\n') {
            self.text.push('\n');
        }
        self.text += &format!("{mark}{}\n", rest.replace(char::is_control, " "));
    }
}

/// Whether a text begins with a statement, after any comments.
fn is_sql(text: &str) -> bool {
    let start = concat!(
        r"(?i)\A(?:\s|--.*\n|/\*(?s:.*?)\*/)*(?:(?:CREATE|INSERT|DROP|USE|BEGIN|EXECUTE|",
        r"EXPLAIN|WITH|LOAD)\s+[\w`]|SELECT\s+[^=]|SET\s+['\w]|ADD\s+JAR)"
    );
    regex(start).is_match(text)
}
