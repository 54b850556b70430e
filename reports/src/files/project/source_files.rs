//! Extracts the SQL that is embedded in the Python and Java source files of a project. A file whose
//! SQL cannot be extracted is recorded as *unread*.

use std::path::Path;

use stormglass_flink::project::source_files::{
    EmbeddedSql, SourceFile, calls_table_api, declaration_line, is_parsed, read_embedded_sql,
};
use stormglass_flink::project::{SqlFile, SqlRole};
use stormglass_format::problem::Diagnostic;

use super::checkout::{BUILD_FOLDERS, join, parent};
use super::sources::{ProjectSources, has_ending, is_within};

/// Extensions of the source files and templates that can have SQL, and for which there is no
/// parser.
const UNPARSED: [&str; 14] = [
    "scala", "kt", "groovy", "ipynb", "zpln", "js", "ts", "go", "j2", "jinja", "jinja2", "tpl",
    "tmpl", "template",
];
/// Phrases with which a source file defines a function.
const FUNCTIONS: [&str; 6] =
    ["udf(", "udtf(", "udaf(", "ScalarFunction", "TableFunction", "AggregateFunction"];
const UNREAD: &str = "source files whose SQL is not read";

/// Whether a path below the folder of a project is that of a test, which is not deployed.
fn is_test(path: &Path) -> bool {
    let name = path.file_stem().unwrap_or_default().to_string_lossy();
    let mut folders = path.iter().take_while(|folder| *folder != "main");
    folders.any(|folder| folder == "test" || folder == "tests") || name.starts_with("test_")
}

impl ProjectSources {
    /// Returns the text of a file that was found in `folder`; empty if it cannot be opened. A file
    /// outside the repository is an error. So is one that is not text, if it concerns Flink.
    pub(super) fn found_text(&self, folder: &str, path: &str) -> Result<String, Diagnostic> {
        self.checkout.confine(Path::new(folder), path)?;
        let bytes = std::fs::read(self.checkout.real(path)).unwrap_or_default();
        stormglass_text::decode(&bytes).or_else(|error| {
            let legible = stormglass_text::preview(&bytes);
            if legible.contains("flink")
                || calls_table_api(&legible)
                || declaration_line(&legible).is_some()
            {
                return Err(Diagnostic::new(path, error.to_string()));
            }
            Ok(String::new())
        })
    }

    /// Reads the source files among the `paths` of a folder.
    pub(super) fn read_embedded_sql(
        &mut self,
        folder: &str,
        paths: &[String],
    ) -> Result<Vec<EmbeddedSql>, Diagnostic> {
        let mut files = Vec::new();
        let is_template = |path: &str| path.contains(".sql.") && !has_ending(path, &["sql", "gz"]);
        let is_code =
            |path: &&String| is_parsed(path) || has_ending(path, &UNPARSED) || is_template(path);
        for path in paths.iter().filter(is_code) {
            let inside = Path::new(path).strip_prefix(join(folder, "")).unwrap_or(Path::new(path));
            if is_test(inside) || is_within(path, &self.file.functions) {
                continue;
            }
            let (text, path) = (self.found_text(folder, path)?, path.clone());
            if is_parsed(&path) {
                files.push(SourceFile { path, text });
            } else if calls_table_api(&text) || declaration_line(&text).is_some() {
                self.unread.push((path, declaration_line(&text), UNREAD));
            }
        }
        let has_function = |file: &&SourceFile| {
            file.text.contains("flink.table")
                && FUNCTIONS.iter().any(|marker| file.text.contains(marker))
        };
        self.function_sources
            .extend(files.iter().filter(has_function).map(|file| file.path.clone()));
        read_embedded_sql(&files)
    }

    /// Adds a source file that the user named directly. Other files in its folder may define its
    /// constants.
    pub(super) fn add_source_file(&mut self, path: &str) -> Result<(), Diagnostic> {
        let (folder, path) = (join(parent(path), ""), join("", path));
        let mut paths = self.checkout.walk(Path::new(&folder), &BUILD_FOLDERS).unwrap_or_default();
        paths.retain(|other| is_parsed(other) && *other != path && !is_test(Path::new(other)));
        let texts = paths.into_iter().filter_map(|path| {
            Some(SourceFile { text: self.found_text(&folder, &path).ok()?, path })
        });
        let named_file = SourceFile { text: self.checkout.read(&path)?, path: path.clone() };
        let mut embedded_sql = read_embedded_sql(&Vec::from_iter(texts.chain([named_file])))?;
        embedded_sql.retain(|embedded| embedded.path == path);
        if embedded_sql.iter().all(|embedded| {
            !embedded.has_sql && embedded.unread.is_empty() && embedded.launches.is_empty()
        }) {
            let problem = Diagnostic::new(&path, "this file passes no SQL to Flink");
            return Err(problem.help("name the folder of the project, or the job's jar"));
        }
        self.add_embedded_sql(embedded_sql, false);
        Ok(())
    }

    fn note_once(&mut self, note: String) {
        if !self.notes.contains(&note) {
            self.notes.push(note);
        }
    }

    /// Adds the statements of source files. If the project `has_scripts`, a source file that
    /// executes the contents of files is their launcher.
    pub(super) fn add_embedded_sql(
        &mut self,
        mut embedded_sql: Vec<EmbeddedSql>,
        has_scripts: bool,
    ) {
        let list = |places: &std::collections::BTreeSet<String>| {
            Vec::from_iter(places.iter().cloned()).join(", ")
        };
        // Without SQL files, it is unknown what a launcher executes, so its SQL counts as
        // unreadable.
        if !has_scripts {
            for embedded in embedded_sql.iter_mut() {
                embedded.unread.append(&mut embedded.launches);
            }
        }
        for embedded in embedded_sql {
            let EmbeddedSql { path, text, has_sql, unread, launches, conditions, streams, .. } =
                embedded;
            if !unread.is_empty() {
                self.note_once(format!(
                    "SQL is built dynamically, and cannot be read: {}",
                    list(&unread)
                ));
                let line = unread
                    .iter()
                    .find_map(|place| place.strip_prefix(&format!("{path}:"))?.parse().ok());
                if self.unread.iter().all(|(other, ..)| *other != path) {
                    self.unread.push((path, line, UNREAD));
                }
            } else if has_sql || !launches.is_empty() {
                let remarks = [
                    ("the SQL files are assumed to be executed by", &launches),
                    ("statements are assumed to run despite the condition in", &conditions),
                    ("DataStream operators are not tested, after", &streams),
                ];
                let remarks = remarks.iter().filter(|(_, places)| !places.is_empty());
                for note in remarks.map(|(what, places)| format!("{what} {}", list(places))) {
                    self.note_once(note);
                }
                self.code.push([embedded.code, embedded.unfollowed_code]);
                let role = if launches.is_empty() { SqlRole::SourceFile } else { SqlRole::Found };
                self.sql.push(SqlFile { path, line: 1, text, role });
            } else {
                self.left_out.push((path, "jobs without SQL; name their jar"));
            }
        }
    }
}
