//! The SQL syntax tree. The parser is in the modules below, from `tokens` to `statements`.
//!
//! `sqlparser` 0.64 with a small dialect reads 96 % of real queries, but not `ON CONFLICT DO
//! DEDUPLICATE` and a quarter of the tables; its errors are texts without a range or a remedy, and
//! a long chain of `OR` overflows the stack. It would replace about 1,500 lines by a conversion of
//! an estimated 1,100, which does not make up for that.

use std::ops::Range;
use std::sync::Arc;

use stormglass_sim::settings::SettingsError;

use crate::description::TableOption;
use crate::types::{Arithmetic, SqlType};
use crate::user_function::UserFunction;

mod data_types;
mod definitions;
mod expressions;
mod grouping;
mod json_calls;
mod queries;
mod statements;
mod tokens;

pub(crate) use statements::{
    Definition, InsertInto, Modifiers, ObjectKind, ObjectName, ParsedStatement, Statement,
};

/// Byte range in the SQL text.
pub(crate) type TextRange = Range<usize>;

/// An identifier with its location.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Ident {
    pub(crate) name: String,
    pub(crate) location: TextRange,
}

/// An unbound expression with its location.
#[derive(Clone, Debug)]
pub(crate) struct Expr {
    pub(crate) kind: ExprKind,
    pub(crate) location: TextRange,
}

#[derive(Clone, Debug)]
pub(crate) enum ExprKind {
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
    /// A call of a function that the script has declared.
    UserCall(Ident, Vec<Expr>, Option<Arc<UserFunction>>),
}

#[derive(Clone, Debug)]
pub(crate) struct FunctionCall {
    pub(crate) name: Ident,
    /// Empty for `COUNT(*)`.
    pub(crate) args: Vec<Expr>,
    pub(crate) distinct: bool,
    pub(crate) filter: Option<Expr>,
    pub(crate) over: Option<Over>,
}

/// The window specification after `OVER`.
#[derive(Clone, Debug)]
pub(crate) struct Over {
    /// The named window that this one is, or extends.
    pub(crate) base: Option<Ident>,
    pub(crate) partition: Vec<Expr>,
    pub(crate) order: Vec<SortKey>,
    /// Whether the frame is `ROWS` rather than `RANGE`, and its start: `None` for `UNBOUNDED
    /// PRECEDING`, a null literal for `CURRENT ROW`.
    pub(crate) frame: Option<(bool, Option<Expr>)>,
}

/// An item of `ORDER BY`.
#[derive(Clone, Debug)]
pub(crate) struct SortKey {
    pub(crate) expr: Expr,
    pub(crate) descending: bool,
    pub(crate) nulls_first: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Query {
    /// Common table expressions: name, column aliases and query.
    pub(crate) with: Vec<(Ident, Vec<Ident>, Query)>,
    pub(crate) body: QueryBody,
    pub(crate) order: Vec<SortKey>,
    pub(crate) limit: Option<u32>,
    pub(crate) offset: u32,
    pub(crate) location: TextRange,
}

#[derive(Clone, Debug)]
pub(crate) enum QueryBody {
    Select(Box<Select>),
    Query(Box<Query>),
    Set { operator: SetOperator, all: bool, sides: Box<[QueryBody; 2]>, location: TextRange },
    Values(Vec<Vec<Expr>>),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum SetOperator {
    Union,
    Intersect,
    Except,
}

#[derive(Clone, Debug)]
pub(crate) struct Select {
    pub(crate) distinct: bool,
    pub(crate) items: Vec<SelectItem>,
    pub(crate) from: Vec<JoinClause>,
    pub(crate) filter: Option<Expr>,
    pub(crate) group: Vec<Expr>,
    /// The sets of `GROUPING SETS`, `ROLLUP` and `CUBE`, as indices into `group`.
    pub(crate) grouping_sets: Option<Vec<Vec<usize>>>,
    pub(crate) having: Option<Expr>,
    /// Definitions of the `WINDOW` clause.
    pub(crate) windows: Vec<(Ident, Over)>,
    pub(crate) qualify: Option<Expr>,
    /// Whether the query or one of its parts names `CURRENT_WATERMARK`.
    pub(crate) reads_watermark: bool,
    pub(crate) location: TextRange,
}

/// An item of the select list.
#[derive(Clone, Debug)]
pub(crate) enum SelectItem {
    /// `*` or `table.*`.
    Wildcard(Option<Ident>, TextRange),
    Expr(Expr, Option<Ident>),
}

/// An item of `FROM`, and how it is joined with the preceding items.
#[derive(Clone, Debug)]
pub(crate) struct JoinClause {
    pub(crate) source: TableRef,
    /// Whether unmatched rows of the left and of the right side are kept.
    pub(crate) outer: [bool; 2],
    pub(crate) on: Option<Expr>,
    /// The columns of `USING`; empty for a `NATURAL` join.
    pub(crate) using: Option<Vec<Ident>>,
}

/// A table reference in `FROM`, with optional table and column aliases.
#[derive(Clone, Debug)]
pub(crate) struct TableRef {
    pub(crate) kind: TableRefKind,
    pub(crate) alias: Option<Ident>,
    pub(crate) columns: Vec<Ident>,
    pub(crate) location: TextRange,
}

#[derive(Clone, Debug)]
pub(crate) enum TableRefKind {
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
}

/// A call of `TUMBLE`, `HOP`, `CUMULATE` or `SESSION`.
#[derive(Clone, Debug)]
pub(crate) struct WindowCall {
    pub(crate) name: Ident,
    pub(crate) partition: Vec<Expr>,
    pub(crate) time: Expr,
    /// Interval arguments, each with its optional parameter name.
    pub(crate) lengths: Vec<(Option<Ident>, Expr)>,
}

/// `MATCH_RECOGNIZE`.
#[derive(Clone, Debug)]
pub(crate) struct MatchRecognize {
    pub(crate) partition: Vec<Expr>,
    pub(crate) order: Vec<SortKey>,
    pub(crate) measures: Vec<(Expr, Ident)>,
    pub(crate) skip: SkipTo,
    pub(crate) pattern: Vec<Variable>,
    pub(crate) within: Option<Expr>,
    pub(crate) define: Vec<(Ident, Expr)>,
}

/// The `AFTER MATCH SKIP` strategy.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum SkipTo {
    NextRow,
    PastLastRow,
    First(Ident),
    Last(Ident),
}

/// A variable of a pattern.
#[derive(Clone, Debug)]
pub(crate) struct Variable {
    pub(crate) name: Ident,
    pub(crate) min: usize,
    pub(crate) max: Option<usize>,
    /// Whether the quantifier matches as few rows as possible.
    pub(crate) reluctant: bool,
}

/// The action after `ON CONFLICT DO`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OnConflict {
    Deduplicate,
    Nothing,
    Error,
}

/// A `CREATE TABLE` statement.
#[derive(Clone, Debug)]
pub(crate) struct CreateTable {
    /// Catalog and database, once they are resolved.
    pub(crate) database: String,
    pub(crate) name: Ident,
    pub(crate) columns: Vec<(Ident, ColumnDef)>,
    /// The event-time column and the watermark expression.
    pub(crate) watermark: Option<(Ident, Expr)>,
    pub(crate) key: Vec<Ident>,
    /// The columns that are declared `NOT NULL`.
    pub(crate) not_null: Vec<Ident>,
    pub(crate) partitioned_by: Vec<Ident>,
    pub(crate) options: Vec<TableOption>,
}

/// Definition of a physical or computed column.
#[derive(Clone, Debug)]
pub(crate) enum ColumnDef {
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
pub(crate) struct Hint {
    /// Name in upper case.
    pub(crate) name: String,
    pub(crate) options: Result<Vec<TableOption>, SettingsError>,
    pub(crate) location: TextRange,
    /// Location of the token before the hint.
    pub(crate) anchor: TextRange,
    pub(crate) follows_select: bool,
}

impl CreateTable {
    pub(crate) fn named(name: Ident) -> CreateTable {
        CreateTable {
            database: String::new(),
            name,
            columns: Vec::new(),
            watermark: None,
            key: Vec::new(),
            not_null: Vec::new(),
            partitioned_by: Vec::new(),
            options: Vec::new(),
        }
    }
}

/// Parses statements separated by semicolons. `is_user_function` tells the names of user-defined
/// functions that need no declaration.
pub(crate) fn parse(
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
pub fn parse_type(text: &str) -> Result<SqlType, SettingsError> {
    tokens::Parser::new(text).data_type()
}

/// Parses one query over tables that are in no database.
pub(crate) fn parse_query(text: &str) -> Result<Query, SettingsError> {
    let mut statements = Vec::new();
    for parsed in parse(text, None, &[]) {
        statements.push(parsed.statement?);
        if let Some(part) = parsed.findings.read.iter().find_map(|name| name.qualifiers.first()) {
            let message = format!("unknown catalog or database `{}`", part.name);
            return Err(error_at(&part.location, message, "write the name of the table alone"));
        }
    }
    match <[Statement; 1]>::try_from(statements) {
        Ok([Statement::Query(query)]) => Ok(*query),
        _ => Err(error_at(&(0..text.len()), "expected one query", "write SELECT ... FROM ...")),
    }
}

/// Builds an error at a location in the SQL text.
pub(crate) fn error_at(
    location: &TextRange,
    message: impl Into<String>,
    help: impl Into<String>,
) -> SettingsError {
    SettingsError::new(location.clone(), message, help)
}

/// Splits a condition into the operands of its top-level `AND`s.
pub(crate) fn conjuncts(expr: &Expr) -> Vec<&Expr> {
    match &expr.kind {
        ExprKind::And(both) => [conjuncts(&both[0]), conjuncts(&both[1])].concat(),
        _ => vec![expr],
    }
}
