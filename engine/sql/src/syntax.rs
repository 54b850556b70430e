//! What statements look like once they are read, by `tokens`, `expressions`, `queries` and
//! `statements`.

use std::ops::Range;

use stormglass_sim::settings::Mistake;

use crate::types::{Arithmetic, SqlType};

mod expressions;
mod queries;
mod statements;
mod tokens;

/// Bytes of the text.
pub(crate) type Place = Range<usize>;

/// A name, and where it stands.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Ident {
    pub(crate) name: String,
    pub(crate) place: Place,
}

/// An expression, and where it stands.
#[derive(Clone, Debug)]
pub(crate) struct Expr {
    pub(crate) what: Syntax,
    pub(crate) place: Place,
}

#[derive(Clone, Debug)]
pub(crate) enum Syntax {
    /// A column, with its table before it or alone.
    Name(Vec<Ident>),
    Null,
    Bool(bool),
    Number(String),
    Text(String),
    /// A text with its type, such as `DATE '2026-01-31'`.
    Typed(SqlType, String),
    /// Number and unit.
    Interval(String, Ident),
    Not(Box<Expr>),
    Negative(Box<Expr>),
    And(Box<[Expr; 2]>),
    Or(Box<[Expr; 2]>),
    /// Whether both are in one of these orders: less, equal, greater.
    Compare([bool; 3], Box<[Expr; 2]>),
    Arithmetic(Arithmetic, Box<[Expr; 2]>),
    IsNull(Box<Expr>),
    /// `IS TRUE` or `IS FALSE`.
    Is(bool, Box<Expr>),
    IsDistinct(Box<[Expr; 2]>),
    /// A text, a pattern, and perhaps what escapes its wildcards.
    Like(Vec<Expr>),
    Between(Box<[Expr; 3]>),
    In(Box<Expr>, Vec<Expr>),
    InQuery(Box<Expr>, Box<Query>),
    Exists(Box<Query>),
    /// A query in place of a value.
    Query(Box<Query>),
    Case {
        operand: Option<Box<Expr>>,
        when: Vec<(Expr, Expr)>,
        other: Option<Box<Expr>>,
    },
    Cast {
        of: Box<Expr>,
        to: SqlType,
        /// What does not fit is null instead of an error.
        tries: bool,
    },
    Call(Box<Function>),
}

/// A call of a function.
#[derive(Clone, Debug)]
pub(crate) struct Function {
    pub(crate) name: Ident,
    /// Empty for `COUNT(*)`.
    pub(crate) args: Vec<Expr>,
    pub(crate) distinct: bool,
    pub(crate) filter: Option<Expr>,
    pub(crate) over: Option<Over>,
}

/// What stands after `OVER`.
#[derive(Clone, Debug)]
pub(crate) struct Over {
    pub(crate) partition: Vec<Expr>,
    pub(crate) order: Vec<SortKey>,
    /// Whether it counts rows, not times, and how far back it begins; none from the first row on.
    pub(crate) frame: Option<(bool, Option<Expr>)>,
}

/// An item of `ORDER BY`.
#[derive(Clone, Debug)]
pub(crate) struct SortKey {
    pub(crate) by: Expr,
    pub(crate) descending: bool,
    pub(crate) nulls_first: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Query {
    /// Named queries, with the names of their columns.
    pub(crate) with: Vec<(Ident, Vec<Ident>, Query)>,
    pub(crate) body: Body,
    pub(crate) order: Vec<SortKey>,
    pub(crate) limit: Option<u32>,
    pub(crate) offset: u32,
    pub(crate) place: Place,
}

#[derive(Clone, Debug)]
pub(crate) enum Body {
    Select(Box<Select>),
    Query(Box<Query>),
    Set { operator: SetOperator, all: bool, sides: Box<[Body; 2]>, place: Place },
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
    pub(crate) items: Vec<Item>,
    pub(crate) from: Vec<Joined>,
    pub(crate) filter: Option<Expr>,
    pub(crate) group: Vec<Expr>,
    pub(crate) having: Option<Expr>,
    pub(crate) place: Place,
}

/// What is selected.
#[derive(Clone, Debug)]
pub(crate) enum Item {
    /// All columns, perhaps of one table.
    All(Option<Ident>, Place),
    One(Expr, Option<Ident>),
}

/// A part of `FROM`, and how it is joined with those before it: whether rows without a partner
/// stay, on the left and on the right.
#[derive(Clone, Debug)]
pub(crate) struct Joined {
    pub(crate) source: Source,
    pub(crate) outer: [bool; 2],
    pub(crate) on: Option<Expr>,
}

/// A table in `FROM`.
#[derive(Clone, Debug)]
pub(crate) struct Source {
    pub(crate) rows: Rows,
    pub(crate) alias: Option<Ident>,
    pub(crate) columns: Vec<Ident>,
    pub(crate) place: Place,
}

#[derive(Clone, Debug)]
pub(crate) enum Rows {
    /// A table; its version at a time, if one is given.
    Table(Ident, Option<Expr>),
    Query {
        query: Box<Query>,
        lateral: bool,
    },
    Windows(Box<Source>, WindowCall),
    Matches(Box<Source>, Box<Matches>),
}

/// `TUMBLE` and the like.
#[derive(Clone, Debug)]
pub(crate) struct WindowCall {
    pub(crate) name: Ident,
    pub(crate) partition: Vec<Expr>,
    pub(crate) time: Expr,
    /// Lengths, with their names if they are given.
    pub(crate) lengths: Vec<(Option<Ident>, Expr)>,
}

/// `MATCH_RECOGNIZE`.
#[derive(Clone, Debug)]
pub(crate) struct Matches {
    pub(crate) partition: Vec<Expr>,
    pub(crate) order: Vec<SortKey>,
    pub(crate) measures: Vec<(Expr, Ident)>,
    pub(crate) skip: SkipTo,
    pub(crate) pattern: Vec<Variable>,
    pub(crate) within: Option<Expr>,
    pub(crate) define: Vec<(Ident, Expr)>,
}

/// Where the next match can begin.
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
    pub(crate) least: usize,
    pub(crate) most: Option<usize>,
    /// Whether it takes as few rows as possible.
    pub(crate) reluctant: bool,
}

/// A declared table.
#[derive(Clone, Debug)]
pub(crate) struct Definition {
    pub(crate) name: Ident,
    pub(crate) columns: Vec<(Ident, Defined)>,
    /// The column with the event time, and the watermark that follows from a row.
    pub(crate) watermark: Option<(Ident, Expr)>,
    pub(crate) key: Vec<Ident>,
    /// Positions of the columns that are declared `NOT NULL`.
    pub(crate) not_null: Vec<usize>,
    /// Name and value of each option, and where it stands.
    pub(crate) options: Vec<(String, String, Place)>,
}

/// How a column is declared.
#[derive(Clone, Debug)]
pub(crate) enum Defined {
    Type(SqlType),
    /// By an expression over other columns.
    Computed(Expr),
}

#[derive(Clone, Debug)]
pub(crate) enum Statement {
    Table(Definition),
    View(Ident, Query),
    Query(Query),
}

/// Reads statements, which end with semicolons.
pub(crate) fn read(text: &str) -> Result<Vec<Statement>, Mistake> {
    tokens::Parser::new(text)?.statements()
}

/// A mistake at a place.
pub(crate) fn mistake(
    place: &Place,
    message: impl Into<String>,
    help: impl Into<String>,
) -> Mistake {
    Mistake::new(place.clone(), message, help)
}

/// The conditions that `AND` connects.
pub(crate) fn conditions(expr: &Expr) -> Vec<&Expr> {
    match &expr.what {
        Syntax::And(both) => [conditions(&both[0]), conditions(&both[1])].concat(),
        _ => vec![expr],
    }
}
