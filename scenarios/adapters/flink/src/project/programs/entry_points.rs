//! Finds the functions at which the programs of a project start, and interprets each.

use std::collections::BTreeSet;

use super::file::{ProgramFile, ProgramSql, TABLE_API, uses_flink};
use super::interpreter::Interpreter;
use super::sources::{self, Sources};
use crate::project::regex;

/// Returns the statements of each entry point that starts a job, or whose SQL cannot be read.
pub(super) fn interpret(files: &[ProgramFile]) -> Vec<ProgramSql> {
    let of_flink =
        Vec::from_iter(files.iter().filter(|file| uses_flink(file)).map(ProgramFile::stem));
    let trees = sources::parse(files);
    let (sources, api) = (Sources::new(files, &trees), regex(TABLE_API));
    let (mut programs, mut entered) = (Vec::new(), BTreeSet::new());
    let mut run = |file: usize, start, entered: &mut BTreeSet<usize>| {
        let mut interpreter = Interpreter::new(&sources, file);
        interpreter.start(start);
        entered.append(&mut interpreter.entered);
        programs.extend(interpreter.finish());
    };
    for (at, file) in files.iter().enumerate() {
        if uses_flink(file) || of_flink.iter().any(|stem| file.text.contains(stem)) {
            run(at, sources.main_of(at), &mut entered);
        }
    }
    // A framework calls the functions that no program names, unless their file has run.
    let has_sql = |at: &usize| {
        let function = &sources.functions[*at];
        uses_flink(&files[function.file])
            && api.is_match(sources.text(function.file, function.node))
    };
    let with_sql = Vec::from_iter((0..sources.functions.len()).filter(has_sql));
    let file_of = |at: &usize| sources.functions[*at].file;
    let has_run =
        BTreeSet::from_iter(with_sql.iter().filter(|at| entered.contains(at)).map(file_of));
    let idle = &BTreeSet::from_iter(with_sql.iter().map(file_of)) - &has_run;
    for at in (0..sources.functions.len()).filter(|at| idle.contains(&file_of(at))) {
        if !entered.contains(&at) && !sources.is_named(at) {
            run(file_of(&at), Some(at), &mut entered);
        }
    }
    for at in with_sql.into_iter().filter(|at| !entered.contains(at) && sources.is_named(*at)) {
        let function = &sources.functions[at];
        let unread = [sources.place(function.file, function.node).to_string()].into();
        let path = files[function.file].path.clone();
        programs.push(ProgramSql { path, unread, ..ProgramSql::default() });
    }
    programs
}
