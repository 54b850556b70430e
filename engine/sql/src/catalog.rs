//! Declared tables.

use stormglass_engine::api::value::Value;
use stormglass_sim::settings::{Mistake, suggest};
use stormglass_sim::time::Span;
use stormglass_sim::units::Text as _;

use crate::binder::{Binder, LONGEST_WAIT, Scope};
use crate::expression::{Expression, Node, Operation};
use crate::relation::{Column, Role};
use crate::syntax::{Defined, Definition, Expr, Ident, Syntax, mistake};
use crate::types::{Arithmetic, SqlType};

/// Which kinds of rows a table has.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Mode {
    /// New rows only.
    Insert,
    /// The newest row of each key, or that it is gone.
    Upsert,
    /// All kinds: an updated row comes with the one that it takes the place of.
    All,
}

/// A declared table.
#[derive(Clone, Debug)]
pub(crate) struct Table {
    pub(crate) name: String,
    pub(crate) columns: Vec<Column>,
    /// Which columns the query reads; the others are null.
    pub(crate) needed: Vec<bool>,
    /// How a column follows from the others; none if records have it.
    pub(crate) computed: Vec<Option<Expression>>,
    /// The column with the event time, and by how many milliseconds the watermark is behind it.
    pub(crate) watermark: Option<(usize, i64)>,
    pub(crate) key: Vec<usize>,
    /// The columns that are declared `NOT NULL`. Those of the key cannot be null either.
    pub(crate) not_null: Vec<usize>,
    pub(crate) mode: Mode,
    /// None for the scenario's `input`.
    pub(crate) topic: Option<String>,
    /// A partition without a record for this time does not hold event time back.
    pub(crate) idle: Option<Span>,
    /// Whether records begin with the name of their table.
    pub(crate) shared: bool,
}

const OPTIONS: [&str; 3] = ["topic", "changelog-mode", "scan.watermark.idle-timeout"];

impl Table {
    pub(crate) fn declare(of: &Definition) -> Result<Table, Mistake> {
        let (mut columns, mut computed) = (Vec::new(), Vec::new());
        for (name, defined) in &of.columns {
            let known = columns.iter().any(|column: &Column| column.name == name.name);
            if known {
                let message = format!("`{}` has a column `{}` already", of.name.name, name.name);
                return Err(mistake(&name.place, message, "give it another name"));
            }
            match defined {
                Defined::Type(ty) => {
                    columns.push(Column::new(&name.name, *ty));
                    computed.push(None);
                }
                Defined::Computed(expr) if is_proctime(expr) => {
                    let column = Column::new(&name.name, SqlType::TimestampLtz(3));
                    columns.push(column.with(Role::Proctime));
                    computed.push(Some(Expression::literal(Value::Null, SqlType::Null)));
                }
                Defined::Computed(expr) => {
                    let read = read(expr, &columns)?;
                    columns.push(Column::new(&name.name, read.ty));
                    computed.push(Some(read));
                }
            }
        }
        let place = |name: &Ident| {
            let found = columns.iter().position(|column| column.name == name.name);
            found.ok_or_else(|| {
                let names = columns.iter().map(|column| column.name.as_str());
                let help = suggest(&name.name, names.collect::<Vec<_>>(), "columns");
                mistake(&name.place, format!("unknown column `{}`", name.name), help)
            })
        };
        let key = of.key.iter().map(place).collect::<Result<Vec<_>, _>>()?;
        let watermark = match &of.watermark {
            Some((name, expr)) => {
                let at = place(name)?;
                let Some(behind) = behind(&read(expr, &columns)?, at) else {
                    let help = format!("write {0} or {0} - INTERVAL '5' SECOND", name.name);
                    return Err(mistake(&expr.place, "this watermark is not supported", help));
                };
                if behind > LONGEST_WAIT {
                    let message = "this watermark is too far behind its time";
                    return Err(mistake(&expr.place, message, "write at most 100 years"));
                }
                Some((at, behind))
            }
            None => None,
        };
        if let Some((at, _)) = &watermark {
            let column = &mut columns[*at];
            if !column.ty.is_moment() {
                let message = format!("`{}` is {}, not a TIMESTAMP(3)", column.name, column.ty);
                let name = of.watermark.as_ref().map_or(&of.name, |(name, _)| name);
                return Err(mistake(&name.place, message, "event time is a TIMESTAMP(3)"));
            }
            column.role = Role::Rowtime;
        }
        let mut table = Table {
            name: of.name.name.clone(),
            needed: vec![true; columns.len()],
            columns,
            computed,
            watermark,
            key,
            not_null: of.not_null.clone(),
            mode: Mode::Insert,
            topic: None,
            idle: None,
            shared: false,
        };
        for (name, value, place) in &of.options {
            table.option(name, value).map_err(|(message, help)| mistake(place, message, help))?;
        }
        Ok(table)
    }

    /// Notes which columns a query reads.
    pub(crate) fn need(&mut self, mut needed: Vec<bool>) {
        self.key.iter().chain(&self.not_null).for_each(|at| needed[*at] = true);
        self.watermark.iter().for_each(|(time, _)| needed[*time] = true);
        // What is calculated or taken back needs the others.
        let is_computed = |(needed, of): (&bool, &Option<Expression>)| *needed && of.is_some();
        if self.mode != Mode::Insert || needed.iter().zip(&self.computed).any(is_computed) {
            needed.fill(true);
        }
        self.needed = needed;
    }

    fn option(&mut self, name: &str, value: &str) -> Result<(), (String, String)> {
        let wrong = |help: &str| Err((format!("`{name}` cannot be '{value}'"), help.to_string()));
        match name {
            "topic" => self.topic = Some(value.to_string()).filter(|topic| topic != "input"),
            "changelog-mode" => {
                self.mode = match value {
                    "insert" => Mode::Insert,
                    "upsert" if self.key.is_empty() => return wrong("declare a PRIMARY KEY"),
                    "upsert" => Mode::Upsert,
                    "all" => Mode::All,
                    _ => return wrong("write insert, upsert or all"),
                }
            }
            "scan.watermark.idle-timeout" if self.watermark.is_none() => {
                let message = format!("`{name}` has no effect: `{}` has no WATERMARK", self.name);
                return Err((message, "declare WATERMARK FOR, or remove the option".into()));
            }
            "scan.watermark.idle-timeout" => match Span::parse(value) {
                Ok(span) => self.idle = Some(span),
                Err(_) => return wrong("write a duration such as '5s'"),
            },
            _ => {
                let help = "records come from the `input` of the scenario; ".to_string();
                let help = help + &suggest(name, OPTIONS, "options");
                return Err((format!("unknown option `{name}`"), help));
            }
        }
        Ok(())
    }
}

/// How long a watermark stays behind the time of a row; none if it is another expression than that
/// time, or the time less an interval.
fn behind(watermark: &Expression, time: usize) -> Option<i64> {
    match &watermark.node {
        Node::Column(at) if *at == time => Some(0),
        Node::Call(Operation::Arithmetic(Arithmetic::Minus), of)
            if of[0].as_column() == Some(time) =>
        {
            of[1].as_literal()?.as_int().filter(|behind| *behind >= 0)
        }
        _ => None,
    }
}

fn is_proctime(expr: &Expr) -> bool {
    matches!(&expr.what, Syntax::Call(call)
        if call.name.name.eq_ignore_ascii_case("PROCTIME") && call.args.is_empty())
}

/// An expression over the columns of a table.
fn read(expr: &Expr, columns: &[Column]) -> Result<Expression, Mistake> {
    let scope = Scope(columns.iter().map(|column| (None, column.clone())).collect());
    Binder { scope: &scope, outer: None, special: &|_| None }.read(expr)
}
