//! Separates the Flink jobs in a folder from its other SQL. An unclear file is kept, and so causes
//! an error.
//!
//! A file is foreign if it is meant for another database, such as the script that sets up
//! PostgreSQL.

use std::collections::BTreeSet;

use stormglass_sql_syntax::{Definition, ObjectKind, Statement};

use super::outline::{FileStatement, Outline, PartialName, StatementKind};
use super::{JoinedScript, ONLY_QUERIES, SqlRole, dbt, regex, source_files};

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
    for outline in files.iter_mut().filter(|outline| outline.file.role == SqlRole::SourceFile) {
        outline.file.role = if outline.is_job() { SqlRole::Found } else { SqlRole::Catalog };
    }
    let is_found = |outline: &Outline| outline.file.role == SqlRole::Found;
    for model in
        files.extract_if(.., |outline| is_found(outline) && dbt::is_template(&outline.file.text))
    {
        script.leave_out(&model.file.path, "templates of dbt");
    }
    let mut is_foreign = foreign_files(&files).into_iter();
    for foreign in files.extract_if(.., |_| is_foreign.next() == Some(true)) {
        script.foreign.push(foreign.file.path);
    }
    // If the project has a real insert, its plain queries are not run.
    if files.iter().any(|outline| outline.file.role != SqlRole::Catalog && computes(outline)) {
        for queries in files
            .iter_mut()
            .filter(|outline| is_found(outline) && outline.is_job() && !outline.writes())
        {
            script.leave_out(&queries.file.path, ONLY_QUERIES);
            queries.file.role = SqlRole::Catalog;
        }
        for Outline { file, statements } in files.iter_mut().filter(|outline| is_found(outline)) {
            let count = statements.len();
            statements.retain(|statement| {
                !matches!(statement.kind, StatementKind::Query) || !statement.targets.is_empty()
            });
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
    outline
        .statements
        .iter()
        .any(|statement| !statement.targets.is_empty() && !statement.inserts_literals())
}

/// Whether a file cannot affect any job: Flink parses none of its statements, none may be a
/// misspelt query or setting, and none has a name that another file declares or needs.
fn is_unrelated(index: usize, files: &[Outline]) -> bool {
    let others = files[..index].iter().chain(&files[index + 1..]).flat_map(|file| &file.statements);
    let names = others.flat_map(|statement| {
        let needs = statement.needs.iter().filter(|_| statement.parsed.is_some());
        needs.chain(statement.created()).map(PartialName::own)
    });
    let (names, setting) = (BTreeSet::from_iter(names), regex(r"(?i)\A\s*(?:RE)?SET\b"));
    let file = &files[index];
    let is_unknown = |statement: &FileStatement| {
        let mut used_names = statement.needs.iter().chain(statement.created());
        statement.parsed.is_none()
            && !setting.is_match(&statement.text)
            && !used_names.any(|name| names.contains(name.own()))
    };
    !file.is_job() && !file.statements.is_empty() && file.statements.iter().all(is_unknown)
}

/// Returns for each file whether it is meant for another database.
fn foreign_files(files: &[Outline]) -> Vec<bool> {
    let (flink, foreign) = (regex(FLINK), regex(FOREIGN));
    let has_catalog = (files.iter().flat_map(|outline| &outline.statements)).any(|statement| {
        matches!(statement.kind, StatementKind::Create(_, ObjectKind::Catalog, _))
    });
    let is_foreign = |statement: &FileStatement| match &statement.parsed {
        // Flink needs a catalog for a table without options.
        Some(Statement::Create(_, _, Definition::Table { like: None, query: None, .. })) => {
            !has_catalog || foreign.is_match(&statement.text)
        }
        Some(_) => false,
        None => foreign.is_match(&statement.text),
    };
    let is_certainly_flink = Vec::from_iter(files.iter().map(|Outline { file, statements }| {
        let is_source_file = source_files::is_parsed(&file.path);
        file.role != SqlRole::Found
            || is_source_file
            || statements.iter().any(|statement| flink.is_match(&statement.text))
    }));
    let has_foreign_syntax =
        Vec::from_iter((0..files.len()).map(|index| {
            !is_certainly_flink[index] && files[index].statements.iter().any(is_foreign)
        }));
    let is_declared = |table: &str, in_foreign_file: bool| {
        files
            .iter()
            .zip(&has_foreign_syntax)
            .any(|(file, flag)| *flag == in_foreign_file && file.declares(table))
    };
    let has_job = files.iter().zip(&is_certainly_flink).any(|(file, flag)| *flag && computes(file));
    // A file without telltale syntax is classified by where the tables that it writes or reads are
    // declared.
    let classify = |(index, file): (usize, &Outline)| {
        let mut inserts =
            file.statements.iter().filter_map(|insert| Some((insert.targets.first()?, insert)));
        let writes_for_flink = inserts.clone().any(|(table, insert)| {
            let is_seed = insert.inserts_literals() && is_declared(table, true);
            is_declared(table, false) && !is_seed && !file.declares(table)
        });
        let writes_foreign = inserts.all(|(table, insert)| {
            is_declared(table, true) && (insert.inserts_literals() || !is_declared(table, false))
        });
        let mut needs = file.statements.iter().flat_map(|statement| &statement.needs);
        let reads_foreign =
            has_job && file.is_job() && !needs.any(|needed| is_declared(needed.own(), false));
        let looks_foreign = has_foreign_syntax[index]
            || if file.writes() { writes_foreign } else { reads_foreign }
            || is_unrelated(index, files);
        !is_certainly_flink[index] && !writes_for_flink && looks_foreign
    };
    files.iter().enumerate().map(classify).collect()
}
