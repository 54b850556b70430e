//! Parser for statements. After an error it resumes at the next semicolon.

use stormglass_sim::settings::{SettingsError, nearest};
use stormglass_sql_formats::table::description::TableOption;

use crate::tokens::{Parser, Token};
use crate::{CreateTable, Expr, Hint, Ident, OnConflict, Query, SqlResult, TextRange, fail_at};

/// A name with its catalog and database, as far as these are written.
#[derive(Clone, Debug)]
pub struct ObjectName {
    pub qualifiers: Vec<Ident>,
    pub name: Ident,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ObjectKind {
    Table,
    View,
    Function,
    Database,
    Catalog,
}

/// The modifiers of `CREATE` and `DROP`.
#[derive(Clone, Copy, Debug, Default)]
pub struct Modifiers {
    pub is_temporary: bool,
    /// `IF NOT EXISTS` or `IF EXISTS`.
    pub is_conditional: bool,
    pub replaces: bool,
}

#[derive(Clone, Debug)]
pub enum Definition {
    Table {
        table: Box<CreateTable>,
        /// The table after `LIKE`, and the features after `EXCLUDING`.
        like: Option<(ObjectName, Vec<&'static str>)>,
        query: Option<Box<Query>>,
    },
    View(Vec<Ident>, Box<Query>),
    /// The class of a function.
    Function(String),
    Database,
    Catalog(Vec<TableOption>),
}

#[derive(Clone, Debug)]
pub struct InsertInto {
    pub target: ObjectName,
    /// The columns after `PARTITION` that have a value.
    pub partition: Vec<(Ident, Expr)>,
    pub columns: Vec<Ident>,
    pub query: Query,
    pub on_conflict: Option<OnConflict>,
}

#[derive(Clone, Debug)]
pub enum Statement {
    Create(ObjectName, Modifiers, Definition),
    Drop(ObjectKind, ObjectName, Modifiers),
    /// `ALTER TABLE` with the new name, and the parts that are added or replaced.
    Alter(ObjectName, Modifiers, Box<CreateTable>),
    UseCatalog(Ident),
    UseDatabase(ObjectName),
    Set(TableOption),
    /// `RESET` of one key, or of all.
    Reset(Option<String>),
    Insert(Box<InsertInto>),
    Query(Box<Query>),
    Describe(ObjectName),
    /// `SHOW TABLES` or `SHOW VIEWS`.
    Show(ObjectKind),
    /// A statement that does not affect the job, identified by its first words.
    PassedOver(&'static str),
    /// The beginning or the end of a statement set.
    Delimiter,
}

/// A statement or its first error, with the by-products of parsing it.
#[derive(Clone, Debug)]
pub struct ParsedStatement {
    /// Number from 1. The inserts of `EXECUTE STATEMENT SET` share one.
    pub number: usize,
    /// Number of the statement with which its statement set begins, or else its own.
    pub set_number: usize,
    pub location: TextRange,
    /// Offset after `EXPLAIN`, `EXECUTE` and `STATEMENT SET BEGIN`.
    pub own_start: usize,
    pub statement: SqlResult<Statement>,
    pub is_explained: bool,
    pub hints: Vec<Hint>,
    pub findings: ParserFindings,
}

/// The by-products of parsing a statement.
#[derive(Clone, Debug, Default)]
pub struct ParserFindings {
    /// Location of the keyword `OVERWRITE`.
    pub overwrite: Option<TextRange>,
    /// The table or view that is created.
    pub created: Option<ObjectName>,
    /// The tables and views that queries read.
    pub read: Vec<ObjectName>,
    /// The tables and views that are read with `FOR SYSTEM_TIME AS OF`.
    pub read_as_of: Vec<Ident>,
    /// The user-defined functions that are called without a declaration, in lower case.
    pub undeclared: Vec<String>,
    /// The calls of built-in functions that have no syntax of their own.
    pub calls: Vec<crate::FunctionCall>,
    /// The types `VARIANT` and `BITMAP`, which Flink 1.20 lacks.
    pub new_types: Vec<Ident>,
    /// Parts that have no effect.
    pub passed_over: Vec<(TextRange, String)>,
    /// Errors that only Flink's parser reports.
    pub refused_by_flink: Vec<SettingsError>,
    /// Constructs that came after Flink 1.20.
    pub refused_by_flink_1: Vec<SettingsError>,
    /// Errors that only Flink's validator reports.
    pub tolerated: Vec<SettingsError>,
}

/// The first words of the statements that do not affect the job.
const PASSED_OVER: [&str; 10] = [
    "ADD JAR",
    "REMOVE JAR",
    "LOAD MODULE",
    "UNLOAD MODULE",
    "USE MODULES",
    "ALTER DATABASE",
    "ALTER CATALOG",
    "ANALYZE TABLE",
    "SHOW",
    "HELP",
];
const EXPLAIN_DETAILS: [&str; 5] =
    ["PLAN FOR", "CHANGELOG_MODE", "ESTIMATED_COST", "JSON_EXECUTION_PLAN", "PLAN_ADVICE"];

impl Parser<'_> {
    /// Parses the whole text. Each statement has its own result, so one error hides no other.
    pub(super) fn statements(mut self) -> Vec<ParsedStatement> {
        let (mut statements, mut number) = (Vec::<ParsedStatement>::new(), 0);
        // Index of the statement that has begun a set, until its `END`.
        let mut open_set: Option<usize> = None;
        // `is_in_set` is only for `STATEMENT SET BEGIN`, whose inserts share one number.
        let (mut is_in_set, mut is_explained) = (false, false);
        loop {
            while self.eat_symbol(";") {}
            if *self.peek() == Token::End {
                if let Some(first) =
                    open_set.map(|at| &mut statements[at]).filter(|set| set.statement.is_ok())
                {
                    let help = "write `END;` after its last INSERT";
                    first.statement =
                        fail_at(&first.location, "this statement set has no END", help);
                }
                return statements;
            }
            let start = self.location().start;
            if !is_in_set {
                number += 1;
                is_explained = self.eat_keyword("EXPLAIN");
                while is_explained
                    && (EXPLAIN_DETAILS.iter().any(|detail| self.eat_keyword(detail))
                        || self.eat_symbol(","))
                {}
                self.eat_keyword("EXECUTE");
                is_in_set = self.eat_keyword("STATEMENT SET BEGIN");
            }
            if self.at_keyword("END") {
                (is_in_set, open_set) = (false, None);
            } else if is_in_set || self.at_keyword("BEGIN STATEMENT SET") {
                open_set.get_or_insert(statements.len());
            }
            let own_start = self.location().start;
            let statement = self.statement().and_then(|parsed| match self.at_statement_end() {
                true => Ok(parsed),
                false => self.trailing_tokens_error(),
            });
            self.skip_statement();
            let location = self.range_from(start);
            let statement = statement.or_else(|error| match self.lexical_error(start) {
                Some(lexical) => Err(lexical),
                None => self.name_error(start, error),
            });
            let (hints, findings) = (self.take_hints(), std::mem::take(&mut self.findings));
            let first_of_set = open_set.and_then(|at| statements.get(at));
            let set_number = first_of_set.map_or(number, |first: &ParsedStatement| first.number);
            statements.push(ParsedStatement {
                number,
                set_number,
                location,
                own_start,
                statement,
                is_explained,
                hints,
                findings,
            });
        }
    }

    pub(super) fn at_statement_end(&self) -> bool {
        self.at_symbol(";") || *self.peek() == Token::End
    }

    /// Skips to the end of the statement, and returns the text that was skipped.
    pub(super) fn skip_statement(&mut self) -> &str {
        let start = self.location().start;
        while !self.at_statement_end() {
            self.next();
        }
        self.text.get(self.range_from(start)).unwrap_or_default()
    }

    /// Reports unexpected tokens after a statement. The cause may be a misspelled keyword that was
    /// parsed as an alias.
    fn trailing_tokens_error<T>(&self) -> SqlResult<T> {
        const CLAUSES: [&str; 8] =
            ["FROM", "WHERE", "GROUP", "HAVING", "ORDER", "LIMIT", "JOIN", "UNION"];
        let location = self.last_location();
        let previous = self.text[location.clone()].to_ascii_uppercase();
        match nearest(&previous, CLAUSES).filter(|_| !CLAUSES.contains(&previous.as_str())) {
            _ if ["CREATE", "INSERT", "DROP"].iter().any(|word| self.at_keyword(word)) => {
                let help = "end the statement before it with `;`";
                fail_at(&self.location(), "another statement begins here", help)
            }
            Some(near) => {
                let message = format!("unexpected `{}`", &self.text[location.clone()]);
                fail_at(&location, message, format!("did you mean `{near}`?"))
            }
            None => self.expected("`;` or the end"),
        }
    }

    fn statement(&mut self) -> SqlResult<Statement> {
        if self.at_query() || self.at_symbol("(") {
            Ok(Statement::Query(Box::new(self.query()?)))
        } else if self.eat_keyword("INSERT") {
            self.insert()
        } else if self.eat_keyword("CREATE MATERIALIZED TABLE") {
            self.materialized_table(Modifiers::default())
        } else if self.eat_keyword("CREATE OR ALTER MATERIALIZED TABLE") {
            self.needs_flink_2(true, "CREATE OR ALTER");
            self.materialized_table(Modifiers { replaces: true, ..Modifiers::default() })
        } else if self.eat_keyword("CREATE") || self.at_keyword("REPLACE TABLE") {
            self.create()
        } else if self.eat_keyword("DROP") {
            self.eat_keyword("MATERIALIZED");
            let (kind, mut modifiers) = self.object_kind()?;
            modifiers.is_conditional = self.eat_keyword("IF EXISTS");
            let name = self.object_name()?;
            let _ = self.eat_keyword("CASCADE") || self.eat_keyword("RESTRICT");
            Ok(Statement::Drop(kind, name, modifiers))
        } else if self.eat_keyword("ALTER TABLE") {
            self.alter_table()
        } else if self.eat_keyword("SET") {
            self.set()
        } else if self.eat_keyword("RESET") {
            let key = self.skip_statement().trim_matches('\'').to_string();
            Ok(Statement::Reset(Some(key).filter(|key| !key.is_empty())))
        } else if self.eat_keyword("BEGIN STATEMENT SET") || self.eat_keyword("END") {
            Ok(Statement::Delimiter)
        } else if self.eat_keyword("DESCRIBE") || self.eat_keyword("DESC") {
            self.eat_keyword("EXTENDED");
            Ok(Statement::Describe(self.object_name()?))
        } else if let Some(words) = PASSED_OVER.iter().find(|words| self.eat_keyword(words)) {
            Ok(match (*words, self.skip_statement().to_ascii_uppercase().as_str()) {
                ("SHOW", "TABLES") => Statement::Show(ObjectKind::Table),
                ("SHOW", "VIEWS") => Statement::Show(ObjectKind::View),
                _ => Statement::PassedOver(words),
            })
        } else if self.eat_keyword("QUIT") || self.eat_keyword("EXIT") {
            while self.next().0 != Token::End {}
            Ok(Statement::PassedOver("the rest of the script, after QUIT or EXIT"))
        } else if self.eat_keyword("USE CATALOG") {
            Ok(Statement::UseCatalog(self.expect_ident()?))
        } else if self.eat_keyword("USE") {
            Ok(Statement::UseDatabase(self.object_name()?))
        } else {
            self.expected("CREATE, INSERT, SELECT or SET")
        }
    }

    /// Parses the rest of `SET 'key' = 'value'`. Older releases accept both without quotes.
    fn set(&mut self) -> SqlResult<Statement> {
        if self.at_statement_end() {
            return Ok(Statement::PassedOver("SET"));
        }
        let start = self.location().start;
        while !self.at_symbol("=") && !self.at_statement_end() {
            self.next();
        }
        let location = self.range_from(start);
        let key = self.text[location.clone()].trim_matches(['\'', '"', '`']).to_string();
        self.expect_symbol("=")?;
        let value = match self.eat_text() {
            Some(value) => value,
            None => self.skip_statement().trim_matches('"').to_string(),
        };
        Ok(Statement::Set(TableOption { key, value, location }))
    }

    fn insert(&mut self) -> SqlResult<Statement> {
        if self.eat_keyword("OVERWRITE") {
            self.findings.overwrite = Some(self.last_location());
        } else {
            self.expect_keyword("INTO")?;
        }
        self.eat_keyword("TABLE");
        let target = self.object_name()?;
        let mut columns = self.insert_columns()?;
        let mut partition = Vec::new();
        if self.eat_keyword("PARTITION") {
            let assigned = self.paren_list(|parser| {
                let column = parser.expect_ident()?;
                Ok(if parser.eat_symbol("=") { Some((column, parser.expr()?)) } else { None })
            })?;
            partition.extend(assigned.into_iter().flatten());
            columns.extend(self.insert_columns()?);
        }
        let query = self.query()?;
        let on_conflict = match self.eat_keyword("ON CONFLICT") {
            false => None,
            true if self.eat_keyword("DO DEDUPLICATE") => Some(OnConflict::Deduplicate),
            true if self.eat_keyword("DO NOTHING") => Some(OnConflict::Nothing),
            true if self.eat_keyword("DO ERROR") => Some(OnConflict::Error),
            true => return self.expected("DO DEDUPLICATE, DO NOTHING or DO ERROR"),
        };
        let insert = InsertInto { target, partition, columns, query, on_conflict };
        Ok(Statement::Insert(Box::new(insert)))
    }

    /// Parses a list of columns, unless the parenthesis begins the query.
    fn insert_columns(&mut self) -> SqlResult<Vec<Ident>> {
        let second = self.peek_second();
        let begins_query = *second == Token::Symbol("(")
            || ["SELECT", "WITH", "VALUES"].iter().any(|word| second.is_word(word));
        if begins_query { Ok(Vec::new()) } else { self.column_list() }
    }
}
