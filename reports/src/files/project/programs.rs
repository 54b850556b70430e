//! The programs of a project.

use std::path::Path;

use stormglass_flink::project::programs::{
    ProgramFile, ProgramSql, calls_table_api, declaration_line, is_parsed, read_programs,
};
use stormglass_flink::project::{SqlFile, SqlRole};
use stormglass_format::problem::Diagnostic;

use super::checkout::{BUILD_FOLDERS, join, parent};
use super::sources::{ProjectSources, has_ending, is_within};

/// Endings of the programs and templates that can have SQL, and for which there is no parser.
const UNPARSED: [&str; 14] = [
    "scala", "kt", "groovy", "ipynb", "zpln", "js", "ts", "go", "j2", "jinja", "jinja2", "tpl",
    "tmpl", "template",
];
/// Phrases with which a program defines a function.
const FUNCTIONS: [&str; 6] =
    ["udf(", "udtf(", "udaf(", "ScalarFunction", "TableFunction", "AggregateFunction"];
const UNREAD: &str = "programs whose SQL is not read";

/// Whether a path below the folder of a project is that of a test, which is not deployed.
fn is_test(path: &Path) -> bool {
    let name = path.file_stem().unwrap_or_default().to_string_lossy();
    let mut folders = path.iter().take_while(|folder| *folder != "main");
    folders.any(|folder| folder == "test" || folder == "tests") || name.starts_with("test_")
}

impl ProjectSources {
    /// Returns the text of a file that a folder holds, or nothing if it is no text.
    pub(super) fn found_text(&self, folder: &str, path: &str) -> Result<String, Diagnostic> {
        self.checkout.confine(Path::new(folder), path)?;
        let bytes = std::fs::read(self.checkout.real(path)).unwrap_or_default();
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Reads the programs among the `paths` of a folder.
    pub(super) fn read_programs(
        &mut self,
        folder: &str,
        paths: &[String],
    ) -> Result<Vec<ProgramSql>, Diagnostic> {
        let mut files = Vec::new();
        let is_template = |path: &str| path.contains(".sql.") && !has_ending(path, &["sql", "gz"]);
        let is_code = |it: &&String| is_parsed(it) || has_ending(it, &UNPARSED) || is_template(it);
        for path in paths.iter().filter(is_code) {
            let inside = Path::new(path).strip_prefix(join(folder, "")).unwrap_or(Path::new(path));
            if is_test(inside) || is_within(path, &self.file.functions) {
                continue;
            }
            let (text, path) = (self.found_text(folder, path)?, path.clone());
            if is_parsed(&path) {
                files.push(ProgramFile { path, text });
            } else if calls_table_api(&text) || declaration_line(&text).is_some() {
                self.unread.push((path, declaration_line(&text), UNREAD));
            }
        }
        let has_function = |file: &&ProgramFile| {
            file.text.contains("flink.table") && FUNCTIONS.iter().any(|it| file.text.contains(it))
        };
        self.function_sources.extend(files.iter().filter(has_function).map(|it| it.path.clone()));
        read_programs(&files)
    }

    /// Adds a program that is named itself. The others of its folder can have its constants.
    pub(super) fn add_program(&mut self, path: &str) -> Result<(), Diagnostic> {
        let (folder, path) = (join(parent(path), ""), join("", path));
        let mut paths = self.checkout.walk(Path::new(&folder), &BUILD_FOLDERS).unwrap_or_default();
        paths.retain(|other| is_parsed(other) && *other != path && !is_test(Path::new(other)));
        let texts = paths.into_iter().filter_map(|path| {
            Some(ProgramFile { text: self.found_text(&folder, &path).ok()?, path })
        });
        let own = ProgramFile { text: self.checkout.read(&path)?, path: path.clone() };
        let mut programs = read_programs(&Vec::from_iter(texts.chain([own])))?;
        programs.retain(|program| program.path == path);
        if programs.iter().all(|it| !it.has_sql && it.unread.is_empty() && it.launches.is_empty()) {
            let problem = Diagnostic::new(&path, "this program passes no SQL to Flink");
            return Err(problem.help("name the folder of the project, or the job's jar"));
        }
        self.add_programs(programs, false);
        Ok(())
    }

    fn note_once(&mut self, note: String) {
        self.notes.extend((!self.notes.contains(&note)).then_some(note));
    }

    /// Adds the statements of programs. If the project `has_scripts`, a program that executes the
    /// contents of files is their launcher.
    pub(super) fn add_programs(&mut self, mut programs: Vec<ProgramSql>, has_scripts: bool) {
        let list = |places: &std::collections::BTreeSet<String>| {
            Vec::from_iter(places.iter().cloned()).join(", ")
        };
        for program in programs.iter_mut().filter(|_| !has_scripts) {
            program.unread.append(&mut program.launches);
        }
        for program in programs {
            let ProgramSql { path, text, has_sql, unread, launches, conditions, streams, .. } =
                program;
            if !unread.is_empty() {
                self.note_once(format!(
                    "SQL is built in a way that is not read: {}",
                    list(&unread)
                ));
                let line =
                    unread.iter().find_map(|it| it.strip_prefix(&format!("{path}:"))?.parse().ok());
                if self.unread.iter().all(|(other, ..)| *other != path) {
                    self.unread.push((path, line, UNREAD));
                }
            } else if has_sql || !launches.is_empty() {
                let remarks = [
                    ("the files of SQL are taken to run in", &launches),
                    ("statements are taken to run under the condition in", &conditions),
                    ("the operators of a stream are not tested, after", &streams),
                ];
                let remarks = remarks.iter().filter(|(_, places)| !places.is_empty());
                for note in remarks.map(|(what, places)| format!("{what} {}", list(places))) {
                    self.note_once(note);
                }
                self.code.push([program.code, program.unfollowed_code]);
                let role = if launches.is_empty() { SqlRole::Program } else { SqlRole::Found };
                self.sql.push(SqlFile { path, line: 1, text, role });
            } else {
                self.left_out.push((path, "jobs without SQL; name their jar"));
            }
        }
    }
}
