//! The SQL syntax tree, and its parser.
//!
//! The parser reads `tokens`, and then `statements`: `definitions` with their `data_types`, and
//! `queries` with their `group_by`, `expressions`, `json_calls` and `changelog_calls`. It does not
//! resolve names. `unsupported` recognizes the rest of Flink's grammar, to report it by name.
//!
//! Why not `sqlparser`? Version 0.64 with a small dialect reads 96 % of real queries, but not
//! `ON CONFLICT DO DEDUPLICATE` and a quarter of the table definitions; its errors are strings
//! without a range or a remedy, and a long chain of `OR` overflows the stack. It would replace
//! about 1,500 lines by a conversion of an estimated 1,100, which does not make up for that.

use std::ops::Range;
use std::sync::Arc;

use stormglass_sim::settings::{SettingsError, suggest};
use stormglass_sim::time::Span;
use stormglass_sql_formats::table::description::TableOption;
use stormglass_sql_functions::types::{Arithmetic, SqlType};
use stormglass_sql_functions::user_function::UserFunction;

pub use crate::changelog_calls::{ChangelogCall, Direction};
pub use crate::statements::{
    Definition, InsertInto, Modifiers, ObjectKind, ObjectName, ParsedStatement, Statement,
};
pub use crate::tokens::{spelling, with_option_values};
pub use crate::unsupported::{USE_FLINK, or_use_flink, unsupported};

mod changelog_calls;
mod data_types;
mod definitions;
mod expressions;
mod group_by;
mod json_calls;
mod queries;
mod statements;
mod tokens;
mod unsupported;

/// Byte range in the SQL text.
pub type TextRange = Range<usize>;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Ident {
    pub name: String,
    pub location: TextRange,
}

/// An unbound expression with its location.
#[derive(Clone, Debug)]
pub struct Expr {
    pub kind: ExprKind,
    pub location: TextRange,
}

#[derive(Clone, Debug)]
pub enum ExprKind {
    /// A column name, optionally qualified by its table.
    Name(Vec<Ident>),
    Null,
    Bool(bool),
    Number(String),
    Text(String),
    /// A typed literal, such as `DATE '2026-01-31'`.
    Typed(SqlType, String),
    /// Number and unit.
    Interval(String, Ident),
    Not(Box<Expr>),
    Negative(Box<Expr>),
    And(Box<[Expr; 2]>),
    Or(Box<[Expr; 2]>),
    /// Comparison. The flags are its result for less, equal and greater.
    Compare([bool; 3], Box<[Expr; 2]>),
    Arithmetic(Arithmetic, Box<[Expr; 2]>),
    IsNull(Box<Expr>),
    /// `IS TRUE` or `IS FALSE`.
    Is(bool, Box<Expr>),
    IsDistinct(Box<[Expr; 2]>),
    /// Operands are the string, the pattern and an optional escape character.
    Like(Vec<Expr>),
    /// `SIMILAR TO`, with the same operands as `LIKE`.
    Similar(Vec<Expr>),
    Between(Box<[Expr; 3]>),
    In(Box<Expr>, Vec<Expr>),
    InQuery(Box<Expr>, Box<Query>),
    Exists(Box<Query>),
    /// A scalar subquery.
    Query(Box<Query>),
    Case {
        operand: Option<Box<Expr>>,
        when: Vec<(Expr, Expr)>,
        otherwise: Option<Box<Expr>>,
    },
    Cast {
        operand: Box<Expr>,
        to: SqlType,
        /// Whether this is `TRY_CAST`, which returns null instead of failing.
        is_try: bool,
    },
    Call(Box<FunctionCall>),
    /// A field of a row that is no plain column, as in `items[1].sku`.
    Field(Box<Expr>, Ident),
    /// A call of a user-defined function, with its implementation if one was supplied.
    UserCall(Ident, Vec<Expr>, Option<Arc<UserFunction>>),
}

/// Name of the call that holds the values of `CASE x WHEN 1, 2`.
pub const WHEN_LIST: &str = "WHEN LIST";

#[derive(Clone, Debug)]
pub struct FunctionCall {
    pub name: Ident,
    /// Empty for `COUNT(*)`.
    pub args: Vec<Expr>,
    pub distinct: bool,
    pub filter: Option<Expr>,
    pub over: Option<Over>,
}

/// The window specification after `OVER`.
#[derive(Clone, Debug, Default)]
pub struct Over {
    /// The named window that this one is, or extends.
    pub base: Option<Ident>,
    pub partition: Vec<Expr>,
    pub order: Vec<SortKey>,
    /// Whether the frame is `ROWS` rather than `RANGE`, and its start: `None` for `UNBOUNDED
    /// PRECEDING`, a null literal for `CURRENT ROW`.
    pub frame: Option<(bool, Option<Expr>)>,
}

#[derive(Clone, Debug)]
pub struct SortKey {
    pub expr: Expr,
    pub descending: bool,
    pub nulls_first: bool,
}

#[derive(Clone, Debug)]
pub struct Query {
    /// Common table expressions: name, column aliases and query.
    pub with: Vec<(Ident, Vec<Ident>, Query)>,
    pub body: QueryBody,
    pub order: Vec<SortKey>,
    pub limit: Option<u32>,
    pub offset: u32,
    pub location: TextRange,
}

#[derive(Clone, Debug)]
pub enum QueryBody {
    Select(Box<Select>),
    Query(Box<Query>),
    Set { operator: SetOperator, all: bool, sides: Box<[QueryBody; 2]>, location: TextRange },
    Values(Vec<Vec<Expr>>),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SetOperator {
    Union,
    Intersect,
    Except,
}

#[derive(Clone, Debug)]
pub struct Select {
    pub distinct: bool,
    pub items: Vec<SelectItem>,
    pub from: Vec<JoinClause>,
    pub filter: Option<Expr>,
    pub group: Vec<Expr>,
    /// The sets of `GROUPING SETS`, `ROLLUP` and `CUBE`, as indices into `group`.
    pub grouping_sets: Option<Vec<Vec<usize>>>,
    pub having: Option<Expr>,
    /// Definitions of the `WINDOW` clause.
    pub windows: Vec<(Ident, Over)>,
    pub qualify: Option<Expr>,
    /// Whether the query or one of its parts names `CURRENT_WATERMARK`.
    pub reads_watermark: bool,
    pub location: TextRange,
}

#[derive(Clone, Debug)]
pub enum SelectItem {
    /// `*` or `table.*`.
    Wildcard(Option<Ident>, TextRange),
    Expr(Expr, Option<Ident>),
}

/// An item of `FROM`, and how it is joined with the preceding items.
#[derive(Clone, Debug)]
pub struct JoinClause {
    pub source: TableRef,
    /// Whether this is a `LEFT` or `FULL` join.
    pub keeps_left: bool,
    /// Whether this is a `RIGHT` or `FULL` join.
    pub keeps_right: bool,
    pub on: Option<Expr>,
    /// The columns of `USING`; empty for a `NATURAL` join.
    pub using: Option<Vec<Ident>>,
}

/// A table reference in `FROM`, with optional table and column aliases.
#[derive(Clone, Debug)]
pub struct TableRef {
    pub kind: TableRefKind,
    pub alias: Option<Ident>,
    pub columns: Vec<Ident>,
    pub location: TextRange,
}

#[derive(Clone, Debug)]
pub enum TableRefKind {
    /// A table name, with an optional `FOR SYSTEM_TIME AS OF` expression.
    Table(Ident, Option<Expr>),
    Query {
        query: Box<Query>,
        lateral: bool,
    },
    Windows(Box<TableRef>, WindowCall),
    Unnest {
        collection: Expr,
        has_ordinality: bool,
    },
    Matches(Box<TableRef>, Box<MatchRecognize>),
    Changelog(Box<TableRef>, Box<ChangelogCall>),
}

/// A call of `TUMBLE`, `HOP`, `CUMULATE` or `SESSION`.
#[derive(Clone, Debug)]
pub struct WindowCall {
    pub name: Ident,
    pub partition: Vec<Expr>,
    pub time: Expr,
    /// Interval arguments, each with its optional parameter name.
    pub lengths: Vec<(Option<Ident>, Expr)>,
}

#[derive(Clone, Debug)]
pub struct MatchRecognize {
    pub partition: Vec<Expr>,
    pub order: Vec<SortKey>,
    pub measures: Vec<(Expr, Ident)>,
    pub skip: SkipTo,
    pub pattern: Vec<Variable>,
    pub within: Option<Expr>,
    pub define: Vec<(Ident, Expr)>,
}

/// The `AFTER MATCH SKIP` strategy.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SkipTo {
    NextRow,
    PastLastRow,
    First(Ident),
    Last(Ident),
}

/// A variable of a pattern.
#[derive(Clone, Debug)]
pub struct Variable {
    pub name: Ident,
    pub min: usize,
    pub max: Option<usize>,
    /// Whether the quantifier matches as few rows as possible.
    pub reluctant: bool,
}

/// The action after `ON CONFLICT DO`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OnConflict {
    Deduplicate,
    Nothing,
    Error,
}

#[derive(Clone, Debug, Default)]
pub struct CreateTable {
    /// Catalog and database, once they are resolved.
    pub database: String,
    pub name: Ident,
    pub columns: Vec<(Ident, ColumnDef)>,
    /// The event-time column and the watermark expression.
    pub watermark: Option<(Ident, Expr)>,
    pub key: Vec<Ident>,
    pub not_null: Vec<Ident>,
    pub partitioned_by: Vec<Ident>,
    /// Set for a materialized table.
    pub freshness: Option<Span>,
    pub options: Vec<TableOption>,
}

/// Definition of a physical or computed column.
#[derive(Clone, Debug)]
pub enum ColumnDef {
    Type(SqlType),
    Metadata {
        ty: SqlType,
        key: String,
        is_virtual: bool,
    },
    /// An expression over other columns.
    Computed(Expr),
}

/// A hint, which is a comment that begins with `/*+`.
#[derive(Clone, Debug)]
pub struct Hint {
    /// Name in upper case.
    pub name: String,
    pub options: SqlResult<Vec<TableOption>>,
    pub location: TextRange,
    /// Location of the token before the hint.
    pub anchor: TextRange,
    pub follows_select: bool,
}

impl Ident {
    pub fn new(name: &str, location: &TextRange) -> Ident {
        Ident { name: name.to_string(), location: location.clone() }
    }

    /// Returns the position of this name among `names`. The error calls it an unknown `noun`.
    pub fn position_in<'a>(
        &self,
        names: impl Iterator<Item = &'a str> + Clone,
        noun: &str,
    ) -> SqlResult<usize> {
        names.clone().position(|name| name == self.name).ok_or_else(|| {
            let help = suggest(&self.name, names, &format!("{noun}s"));
            error_at(&self.location, format!("unknown {noun} `{}`", self.name), help)
        })
    }
}

impl Expr {
    /// Whether this is a call of the function without arguments.
    pub fn is_call_of(&self, function: &str) -> bool {
        let ExprKind::Call(call) = &self.kind else { return false };
        call.name.name.eq_ignore_ascii_case(function) && call.args.is_empty()
    }
}

impl CreateTable {
    /// Removes the features that `LIKE` excludes.
    pub fn without(mut self, excluded: &[&str]) -> CreateTable {
        let keeps = |feature| !excluded.contains(&feature);
        self.columns.retain(|(_, column)| match column {
            ColumnDef::Type(_) => true,
            ColumnDef::Metadata { .. } => keeps("METADATA"),
            ColumnDef::Computed(_) => keeps("GENERATED"),
        });
        self.not_null
            .retain(|name| self.columns.iter().any(|(column, _)| column.name == name.name));
        self.key.retain(|_| keeps("CONSTRAINTS"));
        self.partitioned_by.retain(|_| keeps("PARTITIONS"));
        self.options.retain(|_| keeps("OPTIONS"));
        self.watermark = self.watermark.filter(|_| keeps("WATERMARKS"));
        self
    }

    /// Adds the parts of this definition to `base`, where they replace those of the same name.
    pub fn over(self, mut base: CreateTable) -> CreateTable {
        for (name, column) in self.columns {
            match base.columns.iter_mut().find(|(other, _)| other.name == name.name) {
                Some(old) => *old = (name, column),
                None => base.columns.push((name, column)),
            }
        }
        base.options.retain(|old| self.options.iter().all(|new| new.key != old.key));
        let or = |new: Vec<Ident>, old| if new.is_empty() { old } else { new };
        CreateTable {
            name: self.name,
            database: base.database,
            freshness: None,
            columns: base.columns,
            watermark: self.watermark.or(base.watermark),
            key: or(self.key, base.key),
            not_null: [base.not_null, self.not_null].concat(),
            partitioned_by: or(self.partitioned_by, base.partitioned_by),
            options: [base.options, self.options].concat(),
        }
    }

    pub fn named(name: Ident) -> CreateTable {
        CreateTable { name, ..CreateTable::default() }
    }
}

/// Parses statements separated by semicolons. `is_user_function` recognizes the names of
/// user-defined functions that need no declaration. `given` are the functions whose implementation
/// is available.
pub fn parse(
    text: &str,
    is_user_function: Option<fn(&str) -> bool>,
    given: &[UserFunction],
) -> Vec<ParsedStatement> {
    let mut parser = tokens::Parser::new(text);
    parser.is_user_function = is_user_function;
    parser.given =
        given.iter().map(|function| (function.name.clone(), Arc::new(function.clone()))).collect();
    parser.statements()
}

/// Parses a type such as `ARRAY<ROW<word STRING>>`.
///
/// # Errors
/// If the text does not begin with a type.
pub fn parse_type(text: &str) -> SqlResult<SqlType> {
    tokens::Parser::new(text).data_type()
}

/// Parses one query over tables that are in no database.
pub fn parse_query(text: &str) -> SqlResult<Query> {
    let mut statements = Vec::new();
    for parsed in parse(text, None, &[]) {
        statements.push(parsed.statement?);
        if let Some(part) = parsed.findings.read.iter().find_map(|name| name.qualifiers.first()) {
            let message = format!("unknown catalog or database `{}`", part.name);
            return fail_at(&part.location, message, "write the name of the table alone");
        }
    }
    match <[Statement; 1]>::try_from(statements) {
        Ok([Statement::Query(query)]) => Ok(*query),
        _ => fail_at(&(0..text.len()), "expected one query", "write SELECT ... FROM ..."),
    }
}

pub type SqlResult<T = ()> = Result<T, SettingsError>;

pub fn fail_at<T>(
    at: &TextRange,
    message: impl Into<String>,
    help: impl Into<String>,
) -> SqlResult<T> {
    Err(SettingsError::new(at.clone(), message, help))
}

/// Builds an error at a location in the SQL text.
pub fn error_at(
    location: &TextRange,
    message: impl Into<String>,
    help: impl Into<String>,
) -> SettingsError {
    SettingsError::new(location.clone(), message, help)
}

/// Splits a condition into the operands of its top-level `AND`s.
pub fn conjuncts(expr: &Expr) -> Vec<&Expr> {
    match &expr.kind {
        ExprKind::And(both) => [conjuncts(&both[0]), conjuncts(&both[1])].concat(),
        _ => vec![expr],
    }
}
