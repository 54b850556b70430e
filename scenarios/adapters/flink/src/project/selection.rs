//! Tells the jobs of a folder from its other SQL. In doubt a file is kept, and so gives an error.

use std::collections::BTreeSet;

use stormglass_sql_syntax::{Definition, ObjectKind, Statement};

use super::outline::{FileStatement, Outline, PartialName, StatementKind};
use super::{JoinedScript, ONLY_QUERIES, SqlRole, dbt, programs, regex};

/// Phrases that only Flink's SQL has.
const FLINK: &str = concat!(
    r"(?i)\bWITH\s*\((?:\s|--.*)*'|\bSET\s+'|\bWATERMARK\s+FOR\b|\bNOT\s+ENFORCED\b|",
    r"\b(?:CREATE|USE)\s+CATALOG\b|\bSTATEMENT\s+SET\b",
);
/// Phrases of other databases.
const FOREIGN: &str = concat!(
    r"(?i)\A\s*(?:\\|(?:GRANT|REVOKE|COPY|DO|FLUSH|DELIMITER|TRUNCATE|UPDATE|DELETE|COMMIT)\b|",
    r"(?:CREATE|ALTER|DROP)\s+(?:OR\s+REPLACE\s+)?(?:USER|ROLE|SCHEMA|EXTENSION|PUBLICATION|INDEX|",
    r"UNIQUE|TRIGGER|SEQUENCE|SYSTEM|EXTERNAL|PROCEDURE|STREAM|TYPE|KEYSPACE|ROUTINE|",
    r"MATERIALIZED\s+VIEW)\b)|\$\$|::|",
    r"\b(?:AUTO_INCREMENT|(?:BIG)?SERIAL|PRIMARY\s+KEY|REPLICA\s+IDENTITY|DEFAULT\s|ENGINE\s*=)|",
    r#"\b(?:TABLE|INTO|FROM)\s+"\w"#,
);

pub(super) fn is_for_flink(sql: &str) -> bool {
    regex(FLINK).is_match(sql)
}

/// Returns the files that the script may use, and records the others in it.
pub(super) fn select(mut files: Vec<Outline>, script: &mut JoinedScript) -> Vec<Outline> {
    for program in files.iter_mut().filter(|it| it.file.role == SqlRole::Program) {
        program.file.role = if program.is_job() { SqlRole::Found } else { SqlRole::Catalog };
    }
    let is_found = |outline: &Outline| outline.file.role == SqlRole::Found;
    for model in files.extract_if(.., |it| is_found(it) && dbt::is_template(&it.file.text)) {
        script.leave_out(&model.file.path, "templates of dbt");
    }
    let mut is_foreign = foreign_files(&files).into_iter();
    for foreign in files.extract_if(.., |_| is_foreign.next() == Some(true)) {
        script.foreign.push(foreign.file.path);
    }
    if files.iter().any(|outline| outline.file.role != SqlRole::Catalog && computes(outline)) {
        for queries in files.iter_mut().filter(|it| is_found(it) && it.is_job() && !it.writes()) {
            script.leave_out(&queries.file.path, ONLY_QUERIES);
            queries.file.role = SqlRole::Catalog;
        }
        for Outline { file, statements } in files.iter_mut().filter(|it| is_found(it)) {
            let count = statements.len();
            statements
                .retain(|it| !matches!(it.kind, StatementKind::Query) || !it.targets.is_empty());
            if statements.len() < count {
                script
                    .notes
                    .push(format!("only the inserts of {} run, not its queries", file.path));
            }
        }
    }
    files
}

/// Whether a file writes other rows than literal ones.
fn computes(outline: &Outline) -> bool {
    outline.statements.iter().any(|it| !it.targets.is_empty() && !it.inserts_literals())
}

/// Whether a file can bear on no job: Flink parses none of its statements, none may be a misspelt
/// query or setting, and none has a name that another file declares or needs.
fn is_unrelated(at: usize, files: &[Outline]) -> bool {
    let others = files[..at].iter().chain(&files[at + 1..]).flat_map(|file| &file.statements);
    let names = others.flat_map(|statement| {
        let needs = statement.needs.iter().filter(|_| statement.parsed.is_some());
        needs.chain(statement.created()).map(PartialName::own)
    });
    let (names, setting) = (BTreeSet::from_iter(names), regex(r"(?i)\A\s*(?:RE)?SET\b"));
    let file = &files[at];
    let is_unknown = |statement: &FileStatement| {
        let mut own = statement.needs.iter().chain(statement.created());
        statement.parsed.is_none()
            && !setting.is_match(&statement.text)
            && !own.any(|name| names.contains(name.own()))
    };
    !file.is_job() && !file.statements.is_empty() && file.statements.iter().all(is_unknown)
}

/// Returns for each file whether it is meant for another database.
fn foreign_files(files: &[Outline]) -> Vec<bool> {
    let (flink, foreign) = (regex(FLINK), regex(FOREIGN));
    let has_catalog = (files.iter().flat_map(|outline| &outline.statements))
        .any(|it| matches!(it.kind, StatementKind::Create(_, ObjectKind::Catalog, _)));
    let is_foreign = |statement: &FileStatement| match &statement.parsed {
        // Flink needs a catalog for a table without options.
        Some(Statement::Create(_, _, Definition::Table { like: None, query: None, .. })) => {
            !has_catalog || foreign.is_match(&statement.text)
        }
        Some(_) => false,
        None => foreign.is_match(&statement.text),
    };
    let is_certain = Vec::from_iter(files.iter().map(|Outline { file, statements }| {
        let is_of_program = programs::is_parsed(&file.path);
        file.role != SqlRole::Found
            || is_of_program
            || statements.iter().any(|it| flink.is_match(&it.text))
    }));
    let by_dialect = Vec::from_iter(
        (0..files.len()).map(|at| !is_certain[at] && files[at].statements.iter().any(is_foreign)),
    );
    let is_declared = |table: &str, abroad: bool| {
        files.iter().zip(&by_dialect).any(|(file, is)| *is == abroad && file.declares(table))
    };
    let has_job = files.iter().zip(&is_certain).any(|(file, is)| *is && computes(file));
    let judge = |(at, file): (usize, &Outline)| {
        let mut inserts = file.statements.iter().filter_map(|it| Some((it.targets.first()?, it)));
        let writes_for_flink = inserts.clone().any(|(table, insert)| {
            let is_seed = insert.inserts_literals() && is_declared(table, true);
            is_declared(table, false) && !is_seed && !file.declares(table)
        });
        let writes_abroad = inserts.all(|(table, insert)| {
            is_declared(table, true) && (insert.inserts_literals() || !is_declared(table, false))
        });
        let mut needs = file.statements.iter().flat_map(|statement| &statement.needs);
        let reads_abroad =
            has_job && file.is_job() && !needs.any(|it| is_declared(it.own(), false));
        let is_abroad = by_dialect[at]
            || if file.writes() { writes_abroad } else { reads_abroad }
            || is_unrelated(at, files);
        !is_certain[at] && !writes_for_flink && is_abroad
    };
    files.iter().enumerate().map(judge).collect()
}
