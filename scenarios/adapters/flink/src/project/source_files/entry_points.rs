//! Finds the entry points in a project's source files, and interprets each.

use std::collections::BTreeSet;

use super::file::{EmbeddedSql, SourceFile, TABLE_API, uses_flink};
use super::interpreter::Interpreter;
use super::sources::{self, Sources};
use crate::project::regex;

/// Returns the statements of each entry point that starts a job, or whose SQL cannot be read.
pub(super) fn interpret(files: &[SourceFile]) -> Vec<EmbeddedSql> {
    let flink_file_stems =
        Vec::from_iter(files.iter().filter(|file| uses_flink(file)).map(SourceFile::stem));
    let trees = sources::parse(files);
    let (sources, api) = (Sources::new(files, &trees), regex(TABLE_API));
    // `entered` holds the indices of the functions that the interpreter has executed.
    let (mut embedded_sql, mut entered) = (Vec::new(), BTreeSet::new());
    let mut run = |file: usize, start, entered: &mut BTreeSet<usize>| {
        let mut interpreter = Interpreter::new(&sources, file);
        interpreter.start(start);
        entered.append(&mut interpreter.entered);
        embedded_sql.extend(interpreter.finish());
    };
    // First run each file that uses Flink, or mentions the name of a file that does.
    for (index, file) in files.iter().enumerate() {
        if uses_flink(file) || flink_file_stems.iter().any(|stem| file.text.contains(stem)) {
            run(index, sources.main_of(index), &mut entered);
        }
    }
    // Then take the files in which no function with SQL has run. Their functions that no source
    // file mentions are assumed to be called by a framework, and are run too.
    let has_sql = |index: &usize| {
        let function = &sources.functions[*index];
        uses_flink(&files[function.file])
            && api.is_match(sources.text(function.file, function.node))
    };
    let functions_with_sql = Vec::from_iter((0..sources.functions.len()).filter(has_sql));
    let file_of = |index: &usize| sources.functions[*index].file;
    let files_that_ran = BTreeSet::from_iter(
        functions_with_sql.iter().filter(|index| entered.contains(index)).map(file_of),
    );
    let idle_files = &BTreeSet::from_iter(functions_with_sql.iter().map(file_of)) - &files_that_ran;
    for index in (0..sources.functions.len()).filter(|index| idle_files.contains(&file_of(index))) {
        if !entered.contains(&index) && !sources.is_named(index) {
            run(file_of(&index), Some(index), &mut entered);
        }
    }
    // Finally, report as unread the functions with SQL that are mentioned but were never reached.
    for index in functions_with_sql
        .into_iter()
        .filter(|index| !entered.contains(index) && sources.is_named(*index))
    {
        let function = &sources.functions[index];
        let unread = [sources.place(function.file, function.node).to_string()].into();
        let path = files[function.file].path.clone();
        embedded_sql.push(EmbeddedSql { path, unread, ..EmbeddedSql::default() });
    }
    embedded_sql
}
