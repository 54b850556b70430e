//! Splits a file into statements, each with the names that it declares and needs.

use std::collections::BTreeSet;

use stormglass_format::problem::source_map::ScriptPlace;
use stormglass_sql_plan::built_in::is_user_function;
use stormglass_sql_plan::{UserFunction, parse_type};
use stormglass_sql_syntax::{
    Definition, Modifiers, ObjectKind, ObjectName, ParsedStatement, Statement, parse,
};

use super::{SqlFile, regex};

/// The name of an object, as far as it is written.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct PartialName {
    pub(super) parts: Vec<String>,
    /// Number of leading parts that the current catalog and database supply.
    pub(super) omitted: usize,
}

impl PartialName {
    /// Creates an unqualified name. A function's ends with `()`, to keep it apart from a catalog's.
    fn bare(kind: ObjectKind, name: &str) -> PartialName {
        let (last_part, omitted) = match kind {
            ObjectKind::Function => (format!("{}()", name.to_lowercase()), 0),
            ObjectKind::Catalog => (name.into(), 0),
            ObjectKind::Database => (name.into(), 1),
            ObjectKind::Table | ObjectKind::View => (name.into(), 2),
        };
        PartialName { parts: vec![last_part], omitted }
    }

    fn new(kind: ObjectKind, name: &ObjectName) -> PartialName {
        let mut written = PartialName::bare(kind, &name.name.name);
        for qualifier in name.qualifiers.iter().rev().take(written.omitted) {
            written.parts.insert(0, qualifier.name.clone());
            written.omitted -= 1;
        }
        written
    }

    /// Returns the last part: the object's name without catalog and database.
    pub(super) fn own(&self) -> &str {
        self.parts.last().map_or("", String::as_str)
    }
}

pub(super) enum StatementKind {
    Create(PartialName, ObjectKind, Modifiers),
    Alter(PartialName),
    Drop(PartialName),
    Use(PartialName),
    /// A statement that may change the session, such as `SET`.
    Setting,
    Query,
    Other,
}

/// A statement, or a whole statement set.
pub(super) struct FileStatement {
    /// Its line and its file, as a mark of the source map has them.
    pub(super) place: String,
    /// The text with its semicolon, indented to its column.
    pub(super) text: String,
    pub(super) kind: StatementKind,
    pub(super) needs: Vec<PartialName>,
    /// The catalog and database that earlier statements of the file have chosen.
    pub(super) scope: [Option<String>; 2],
    /// The tables into which it writes rows.
    pub(super) targets: Vec<String>,
    pub(super) parsed: Option<Statement>,
}

impl FileStatement {
    pub(super) fn created(&self) -> Option<&PartialName> {
        if let StatementKind::Create(name, ..) = &self.kind { Some(name) } else { None }
    }

    pub(super) fn inserts_literals(&self) -> bool {
        let has = |keyword: &str| words(&self.text).any(|word| word.eq_ignore_ascii_case(keyword));
        has("VALUES") && !has("SELECT")
    }
}

/// A SQL file with its statements, from which the linker joins a project into one script.
pub(super) struct Outline {
    pub(super) file: SqlFile,
    pub(super) statements: Vec<FileStatement>,
}

impl Outline {
    pub(super) fn writes(&self) -> bool {
        self.statements.iter().any(|statement| !statement.targets.is_empty())
    }

    pub(super) fn is_job(&self) -> bool {
        self.writes()
            || self
                .statements
                .iter()
                .any(|statement| matches!(statement.kind, StatementKind::Query))
    }

    pub(super) fn declares(&self, name: &str) -> bool {
        self.statements
            .iter()
            .filter_map(FileStatement::created)
            .any(|created| created.own() == name)
    }
}

pub(super) fn outlines(files: Vec<SqlFile>) -> Vec<Outline> {
    // The parser must know the functions of the other files. Their types do not matter.
    let declaration = regex(r"(?i)\bFUNCTION\s+(?:IF\s+NOT\s+EXISTS\s+)?[\w.`]*?(\w+)`?\s+AS\s+'");
    let result = parse_type("STRING").expect("it is a type");
    let declarations = files.iter().flat_map(|file| declaration.captures_iter(&file.text));
    let functions = Vec::from_iter(declarations.map(|captures| UserFunction {
        name: captures[1].into(),
        result,
        code: None,
    }));
    files
        .into_iter()
        .map(|file| Outline { statements: statements(&file, &functions), file })
        .collect()
}

fn statements(file: &SqlFile, functions: &[UserFunction]) -> Vec<FileStatement> {
    let begins_set = regex(r"(?i)\A[\w\s,]*\bSTATEMENT\s+SET\b");
    let insert = regex(r#"(?i)\bINSERT\s+(?:INTO|OVERWRITE)\s+(?:\S*\.)?[`"]?([^\s(`"]+)"#);
    let text = &file.text;
    let parsed_statements = parse(text, Some(is_user_function), functions);
    let written = |parsed: &ParsedStatement| text.get(parsed.location.clone()).unwrap_or_default();
    let (mut statements, mut rest) = (Vec::new(), &parsed_statements[..]);
    let mut scope = [None, None];
    while let Some(first) = rest.first() {
        let first_word = words(written(first)).next().unwrap_or_default().to_uppercase();
        if ["QUIT", "EXIT"].contains(&first_word.as_str()) {
            break;
        }
        let is_end = |parsed: &ParsedStatement| written(parsed).eq_ignore_ascii_case("END");
        // A statement set is kept together up to its `END`.
        let last = match begins_set.is_match(written(first)) {
            true => rest.iter().position(is_end).unwrap_or(rest.len() - 1),
            false => 0,
        };
        let group;
        (group, rest) = rest.split_at(last + 1);
        let (start, end) = (first.location.start, group[last].location.end);
        let body = text.get(start..end).unwrap_or_default();
        let next = rest.first().map_or(text.len(), |next| next.location.start);
        // A hint can follow the last token.
        let hints = text.get(end..next).filter(|tail| tail.contains("/*+"));
        let hints = hints.map(|tail| format!("{}\n", tail.trim_end().trim_end_matches(';')));
        let indent = text[..start].chars().rev().take_while(|letter| *letter != '\n').count();
        let place = ScriptPlace::new(&file.path, text, start);
        let place = format!("{} {}", place.line + file.line - 1, place.file);
        let mut needs = Vec::from_iter(group.iter().flat_map(needed_names));
        let mut targets = Vec::from_iter(group.iter().filter_map(written_table));
        if group.iter().any(|parsed| parsed.statement.is_err()) {
            // Flink may accept a statement that does not parse here, so any word may name a table.
            let names = BTreeSet::from_iter(words(body)).into_iter();
            needs.extend(names.map(|word| PartialName::bare(ObjectKind::Table, word)));
            targets.extend(insert.captures(body).map(|found| found[1].to_string()));
        }
        for UserFunction { name, .. } in functions {
            let is_called = words(body).any(|word| word.eq_ignore_ascii_case(name));
            if is_called {
                needs.push(PartialName::bare(ObjectKind::Function, name));
            }
        }
        let kind = kind_of(first, &first_word);
        match &kind {
            StatementKind::Use(name) => {
                scope[1] = None;
                for (part, chosen) in scope[name.omitted..].iter_mut().zip(&name.parts) {
                    *part = Some(chosen.clone());
                }
                needs.push(name.clone());
            }
            StatementKind::Create(name, ..) => needs.retain(|needed| needed != name),
            _ => {}
        }
        let text = format!("{}{body}{};", " ".repeat(indent), hints.unwrap_or_default());
        let parsed = first.statement.clone().ok();
        statements.push(FileStatement {
            place,
            text,
            kind,
            needs,
            scope: scope.clone(),
            targets,
            parsed,
        });
    }
    statements
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_alphanumeric() && letter != '_')
        .filter(|word| !word.is_empty())
}

fn written_table(parsed: &ParsedStatement) -> Option<String> {
    match parsed.statement.as_ref().ok().filter(|_| !parsed.is_explained)? {
        Statement::Insert(insert) => Some(insert.target.name.name.clone()),
        Statement::Create(name, _, Definition::Table { query: Some(_), .. }) => {
            Some(name.name.name.clone())
        }
        _ => None,
    }
}

fn needed_names(parsed: &ParsedStatement) -> Vec<PartialName> {
    let other = match &parsed.statement {
        Ok(Statement::Insert(insert)) => Some(&insert.target),
        Ok(
            Statement::Alter(name, ..)
            | Statement::Describe(name)
            | Statement::Create(_, _, Definition::Table { like: Some((name, _)), .. }),
        ) => Some(name),
        _ => None,
    };
    let names = parsed.findings.read.iter().chain(other);
    names.map(|name| PartialName::new(ObjectKind::Table, name)).collect()
}

fn kind_of(parsed: &ParsedStatement, first_word: &str) -> StatementKind {
    let create = |name, kind, modifiers| {
        StatementKind::Create(PartialName::new(kind, name), kind, modifiers)
    };
    let Ok(statement) = &parsed.statement else {
        return match &parsed.findings.created {
            Some(name) => create(name, ObjectKind::Table, Modifiers::default()),
            None if ["SELECT", "WITH"].contains(&first_word) => StatementKind::Query,
            None => StatementKind::Setting,
        };
    };
    match statement {
        Statement::Create(name, modifiers, definition) => {
            let kind = match definition {
                Definition::Table { .. } => ObjectKind::Table,
                Definition::View(..) => ObjectKind::View,
                Definition::Function(_) => ObjectKind::Function,
                Definition::Database => ObjectKind::Database,
                Definition::Catalog(_) => ObjectKind::Catalog,
            };
            create(name, kind, *modifiers)
        }
        Statement::Alter(name, ..) => {
            StatementKind::Alter(PartialName::new(ObjectKind::Table, name))
        }
        Statement::Drop(kind, name, _) => StatementKind::Drop(PartialName::new(*kind, name)),
        Statement::UseCatalog(name) => {
            StatementKind::Use(PartialName::bare(ObjectKind::Catalog, &name.name))
        }
        Statement::UseDatabase(name) => {
            StatementKind::Use(PartialName::new(ObjectKind::Database, name))
        }
        Statement::Set(_) | Statement::Reset(_) | Statement::PassedOver(_) => {
            StatementKind::Setting
        }
        Statement::Query(_) if !parsed.is_explained => StatementKind::Query,
        _ => StatementKind::Other,
    }
}
