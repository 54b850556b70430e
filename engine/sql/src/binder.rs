//! From what is written to expressions with types.

use stormglass_engine::api::value::Value;
use stormglass_sim::settings::{Mistake, suggest};

use crate::aggregate::Aggregate;
use crate::datetime::{DAY, Unit};
use crate::expression::{EQUAL, Expression, Node, Operation};
use crate::relation::{Column, Role};
use crate::syntax::{Expr, Function, Ident, Place, Syntax, mistake};
use crate::types::{Arithmetic, DIGITS, SqlType};
use crate::{cast, decimal, functions};

/// The columns that an expression can name, each with its table.
#[derive(Clone, Debug, Default)]
pub(crate) struct Scope(pub(crate) Vec<(Option<String>, Column)>);

/// An expression that the surroundings have an answer for, such as an aggregate.
pub(crate) type Special<'a> = dyn Fn(&Expr) -> Option<Result<Expression, Mistake>> + 'a;

/// Reads the expressions of a part of a query.
#[derive(Clone, Copy)]
pub(crate) struct Binder<'a> {
    pub(crate) scope: &'a Scope,
    /// The columns of the query around.
    pub(crate) outer: Option<&'a Scope>,
    pub(crate) special: &'a Special<'a>,
}

/// Functions that depend on the clock or on chance.
const CHANGING: [&str; 11] = [
    "NOW",
    "CURRENT_TIMESTAMP",
    "LOCALTIMESTAMP",
    "CURRENT_DATE",
    "CURRENT_TIME",
    "LOCALTIME",
    "PROCTIME",
    "RAND",
    "RAND_INTEGER",
    "UUID",
    "CURRENT_ROW_TIMESTAMP",
];
const CHANGES: &str = "is not supported: it gives something else in each run";

/// The remedy where two types do not fit.
const CAST: &str = "use CAST(... AS ...)";

const UNITS: &str = "units are SECOND, MINUTE, HOUR, DAY, WEEK, MONTH, QUARTER and YEAR";

/// Maximum length of an interval in years, as in Flink.
const MOST_YEARS: i64 = 10_000;

/// Maximum delay of a watermark and duration of a pattern in milliseconds: a hundred years. The
/// engine counts them in nanoseconds.
pub(crate) const LONGEST_WAIT: i64 = 36_525 * DAY;

impl Scope {
    /// The place of a column, or why there is none.
    fn find(&self, table: Option<&str>, name: &str) -> Result<Option<usize>, String> {
        let fits = |(of, column): &(Option<String>, Column)| {
            column.name == name && table.is_none_or(|table| of.as_deref() == Some(table))
        };
        let mut found = self.0.iter().enumerate().filter(|(_, column)| fits(column));
        match (found.next(), found.next()) {
            (Some(_), Some(_)) => Err(format!("`{name}` is a column of several tables")),
            (found, _) => Ok(found.map(|(at, _)| at)),
        }
    }
}

impl Binder<'_> {
    fn name(&self, parts: &[Ident], place: &Place) -> Result<Expression, Mistake> {
        let [before @ .., last] = parts else {
            return Err(mistake(place, "a name is missing", "write the name of a column"));
        };
        if before.len() > 1 {
            let message = "a column has one name before it: that of its table";
            return Err(mistake(place, message, format!("write TABLE.{}", last.name)));
        }
        let (last, table) = (&last.name, before.last().map(|table| table.name.as_str()));
        let find = |scope: &Scope| {
            let help = format!("name the table, too: TABLE.{last}");
            scope.find(table, last).map_err(|why| mistake(place, why, help))
        };
        if let Some(at) = find(self.scope)? {
            return Ok(Expression::column(at, self.scope.0[at].1.ty));
        }
        if let Some(outer) = self.outer
            && let Some(at) = find(outer)?
        {
            return Ok(Expression::new(Node::Outer(at), outer.0[at].1.ty));
        }
        if CHANGING.contains(&last.to_ascii_uppercase().as_str()) {
            return Err(mistake(place, format!("{last} {CHANGES}"), "use event time"));
        }
        let columns = self.scope.0.iter().chain(self.outer.iter().flat_map(|outer| &outer.0));
        let mut tables: Vec<&str> = columns.filter_map(|(table, _)| table.as_deref()).collect();
        tables.dedup();
        if let Some(table) = table.filter(|table| !tables.contains(table)) {
            let help = match tables.is_empty() {
                true => format!("write `{last}` alone"),
                false => suggest(table, tables, "tables"),
            };
            return Err(mistake(place, format!("there is no table `{table}` here"), help));
        }
        let own = |(of, _): &&(Option<String>, Column)| table.is_none() || of.as_deref() == table;
        let names = self.scope.0.iter().filter(own).map(|(_, column)| column.name.as_str());
        let names: Vec<&str> = names.filter(|name| !name.is_empty()).collect();
        let help = suggest(last, names, "columns");
        Err(mistake(place, format!("unknown column `{last}`"), help))
    }

    /// The role of the column that an expression names.
    pub(crate) fn role(&self, of: &Expression) -> Role {
        let column = of.as_column().and_then(|at| self.scope.0.get(at));
        column.map_or(Role::Plain, |(_, column)| column.role)
    }

    fn all(&self, all: &[Expr]) -> Result<Vec<Expression>, Mistake> {
        all.iter().map(|one| self.read(one)).collect()
    }

    /// Reads an expression that has a value.
    pub(crate) fn read(&self, expr: &Expr) -> Result<Expression, Mistake> {
        let read = self.read_or_clock(expr)?;
        let role = match (&read.node, self.outer) {
            (Node::Outer(at), Some(outer)) => outer.0[*at].1.role,
            _ => self.role(&read),
        };
        if role == Role::Proctime {
            let help = "use event time; processing time can only order the rows of OVER and LIMIT";
            return Err(mistake(
                &expr.place,
                format!("processing time as a value {CHANGES}"),
                help,
            ));
        }
        Ok(read)
    }

    /// Reads an expression, or the name of a column with processing time.
    pub(crate) fn read_or_clock(&self, expr: &Expr) -> Result<Expression, Mistake> {
        match (self.special)(expr) {
            Some(answer) => answer,
            None => folded(self.bind(expr)?, &expr.place),
        }
    }

    fn bind(&self, expr: &Expr) -> Result<Expression, Mistake> {
        let place = &expr.place;
        let test = |operation, of| Ok(Expression::test(operation, of));
        match &expr.what {
            Syntax::Name(parts) => self.name(parts, place),
            Syntax::Null => Ok(Expression::literal(Value::Null, SqlType::Null)),
            Syntax::Bool(is) => Ok(Expression::literal(*is, SqlType::Boolean)),
            Syntax::Text(text) => {
                let length = text.chars().count() as u32;
                Ok(Expression::literal(text.as_str(), SqlType::Char(length)))
            }
            Syntax::Number(text) => number(text, place),
            Syntax::Typed(ty, text) => match cast::read(text, *ty) {
                Some(value) => Ok(Expression::literal(value, *ty)),
                None => {
                    let help = "write 2026-01-31, 12:30:00 or 2026-01-31 12:30:00";
                    Err(mistake(place, format!("'{text}' is no {ty}"), help))
                }
            },
            Syntax::Interval(text, unit) => interval(text, unit, place),
            Syntax::Not(of) => test(Operation::Not, vec![self.condition(of)?]),
            Syntax::Negative(of) => {
                if let Syntax::Number(text) = &of.what {
                    return number(&format!("-{text}"), place);
                }
                let of = self.read(of)?;
                let ty = of.ty;
                let is_length = matches!(ty, SqlType::Interval | SqlType::Months);
                if !(ty.is_number() || is_length || ty == SqlType::Null) {
                    return Err(mistake(place, format!("{ty} has no sign"), CAST));
                }
                Ok(Expression::call(Operation::Negate, vec![of], ty))
            }
            Syntax::And(both) | Syntax::Or(both) => {
                let is_and = matches!(expr.what, Syntax::And(_));
                let operation = if is_and { Operation::And } else { Operation::Or };
                test(operation, vec![self.condition(&both[0])?, self.condition(&both[1])?])
            }
            Syntax::Compare(orders, both) => {
                test(Operation::Compare(*orders), self.alike(&[&both[0], &both[1]], place)?)
            }
            Syntax::IsDistinct(both) => {
                test(Operation::IsDistinct, self.alike(&[&both[0], &both[1]], place)?)
            }
            Syntax::Arithmetic(op, both) => {
                self.arithmetic(*op, self.read(&both[0])?, self.read(&both[1])?, place)
            }
            Syntax::IsNull(of) => test(Operation::IsNull, vec![self.read(of)?]),
            Syntax::Is(what, of) => test(Operation::Is(*what), vec![self.condition(of)?]),
            Syntax::Like(all) => {
                let all = self.all(all)?;
                match all.iter().find(|one| !one.ty.is_text() && one.ty != SqlType::Null) {
                    Some(one) => Err(mistake(place, format!("LIKE cannot take {}", one.ty), CAST)),
                    None => test(Operation::Like, all),
                }
            }
            Syntax::Between(all) => {
                let [of, low, high] = &**all;
                let at_least = Operation::Compare([false, true, true]);
                let at_most = Operation::Compare([true, true, false]);
                let both = vec![
                    Expression::test(at_least, self.alike(&[of, low], place)?),
                    Expression::test(at_most, self.alike(&[of, high], place)?),
                ];
                test(Operation::And, both)
            }
            Syntax::In(of, list) => {
                let one =
                    |other: &Expr| Ok(Expression::test(EQUAL, self.alike(&[of, other], place)?));
                let all = list.iter().map(one).collect::<Result<Vec<_>, Mistake>>()?;
                test(Operation::Or, all)
            }
            Syntax::InQuery(..) | Syntax::Exists(_) => {
                let help = "connect it with others by AND, in WHERE";
                Err(mistake(place, "IN and EXISTS with a query have to stand alone", help))
            }
            Syntax::Query(_) => {
                let help = "join the query instead";
                Err(mistake(place, "a query is no value here", help))
            }
            Syntax::Cast { of, to, tries } => {
                let of = self.read(of)?;
                if !cast::is_possible(of.ty, *to) {
                    let message = format!("{} cannot become {to}", of.ty);
                    return Err(mistake(place, message, "cast it to STRING first"));
                }
                if of.ty == SqlType::Null {
                    return Ok(of.cast(*to));
                }
                Ok(Expression::call(Operation::Cast { tries: *tries }, vec![of], *to))
            }
            Syntax::Case { operand, when, other } => {
                let mut all = Vec::new();
                for (condition, result) in when {
                    all.push(match operand {
                        Some(of) => Expression::test(EQUAL, self.alike(&[of, condition], place)?),
                        None => self.condition(condition)?,
                    });
                    all.push(self.read(result)?);
                }
                all.push(match other {
                    Some(of) => self.read(of)?,
                    None => Expression::literal(Value::Null, SqlType::Null),
                });
                self.case(all, place)
            }
            Syntax::Call(function) => self.call(function, place),
        }
    }

    /// Reads something that is true or false.
    pub(crate) fn condition(&self, expr: &Expr) -> Result<Expression, Mistake> {
        let read = self.read(expr)?;
        match read.ty {
            SqlType::Boolean | SqlType::Null => Ok(read.cast(SqlType::Boolean)),
            ty => {
                let message = format!("expected a condition, found {ty}");
                Err(mistake(&expr.place, message, "compare it with something"))
            }
        }
    }

    /// Reads expressions, and brings them to one type.
    fn alike(&self, all: &[&Expr], place: &Place) -> Result<Vec<Expression>, Mistake> {
        let all = all.iter().map(|one| self.read(one)).collect::<Result<Vec<_>, _>>()?;
        self.unite(all, place)
    }

    fn unite(&self, all: Vec<Expression>, place: &Place) -> Result<Vec<Expression>, Mistake> {
        let mut ty = SqlType::Null;
        // A text that is written down becomes what it is compared with.
        let is_text = |one: &Expression| one.ty.is_text() && one.as_literal().is_some();
        for one in
            all.iter().filter(|one| !is_text(one)).chain(all.iter().filter(|one| is_text(one)))
        {
            ty = match ty.common(one.ty) {
                Some(ty) => ty,
                None if is_text(one) && cast::is_possible(one.ty, ty) => ty,
                None => {
                    let message = format!("{ty} and {} have no common type", one.ty);
                    return Err(mistake(place, message, CAST));
                }
            };
        }
        // A literal keeps the digits of its seconds.
        let ty = match ty {
            SqlType::Timestamp(..3) if all.iter().any(is_text) => SqlType::Timestamp(3),
            SqlType::TimestampLtz(..3) if all.iter().any(is_text) => SqlType::TimestampLtz(3),
            ty => ty,
        };
        all.into_iter().map(|one| folded(one.cast(ty), place)).collect()
    }

    /// Conditions with their results, and the last result, in one type.
    fn case(&self, all: Vec<Expression>, place: &Place) -> Result<Expression, Mistake> {
        let last = all.len() - 1;
        let is_result = |at: usize| at % 2 == 1 || at == last;
        let results = all.iter().enumerate().filter(|(at, _)| is_result(*at));
        let results = self.unite(results.map(|(_, one)| one.clone()).collect(), place)?;
        let ty = results[0].ty;
        let mut results = results.into_iter();
        let all = all.into_iter().enumerate().map(|(at, one)| match is_result(at) {
            true => results.next().unwrap_or(one),
            false => one,
        });
        Ok(Expression::call(Operation::Case, all.collect(), ty))
    }

    fn arithmetic(
        &self,
        op: Arithmetic,
        a: Expression,
        b: Expression,
        place: &Place,
    ) -> Result<Expression, Mistake> {
        let operation = Operation::Arithmetic(op);
        let sums = matches!(op, Arithmetic::Plus | Arithmetic::Minus);
        let ty = match (a.ty, b.ty) {
            (SqlType::Null, ty) | (ty, SqlType::Null) => Some(ty),
            (SqlType::Interval, SqlType::Interval) if sums => Some(SqlType::Interval),
            (SqlType::Interval, ty) if ty.is_moment() && op == Arithmetic::Plus => Some(ty),
            (ty, SqlType::Interval) if ty.is_moment() && sums => Some(ty),
            (SqlType::Date, SqlType::Interval) if sums => {
                let days = b.as_literal().and_then(Value::as_int).filter(|ms| ms % DAY == 0);
                let Some(ms) = days else {
                    let help = "cast the date to TIMESTAMP(3)";
                    return Err(mistake(place, "a date has whole days", help));
                };
                let days = Expression::literal(ms / DAY, SqlType::Interval);
                return Ok(Expression::call(operation, vec![a, days], SqlType::Date));
            }
            (ty, SqlType::Months) if sums && (ty.is_moment() || ty == SqlType::Date) => {
                let months = match op {
                    Arithmetic::Plus => b,
                    _ => Expression::call(Operation::Negate, vec![b], SqlType::Months),
                };
                return Ok(Expression::call(Operation::AddMonths, vec![a, months], ty));
            }
            (a, b) => a.arithmetic(op, b),
        };
        let Some(ty) = ty else {
            let message = format!("{} and {} cannot be calculated with", a.ty, b.ty);
            let help = match a.ty.is_moment() && b.ty.is_moment() {
                true => "use TIMESTAMPDIFF(SECOND, ..., ...)",
                false => CAST,
            };
            return Err(mistake(place, message, help));
        };
        Ok(Expression::call(operation, vec![a, b], ty))
    }

    fn call(&self, call: &Function, place: &Place) -> Result<Expression, Mistake> {
        let name = call.name.name.to_ascii_uppercase();
        let refuse =
            |message: &str, help: &str| Err(mistake(place, format!("{name} {message}"), help));
        if let Some((function, ..)) = Aggregate::find(&name) {
            return match (&call.over, function.is_ranking()) {
                (Some(_), _) => refuse(
                    "with OVER cannot stand here",
                    "select it in a query below, and use its column",
                ),
                (None, true) => refuse("needs OVER", "add OVER (ORDER BY ...)"),
                (None, false) => refuse(
                    "is an aggregate and cannot stand here",
                    "aggregates stand in SELECT, HAVING and ORDER BY, and are not nested",
                ),
            };
        }
        if call.over.is_some() || call.filter.is_some() || call.distinct {
            return refuse("is not an aggregate function", "remove OVER, FILTER and DISTINCT");
        }
        let unit = |of: &Expr| match &of.what {
            Syntax::Name(parts) if parts.len() == 1 => Unit::parse(&parts[0].name),
            _ => None,
        };
        let time = |of: &Expr| {
            let read = self.read(of)?;
            match read.ty.is_moment() || read.ty == SqlType::Date {
                true => Ok(read),
                false => {
                    let message = format!("{name} takes a TIMESTAMP or a DATE, not {}", read.ty);
                    Err(mistake(&of.place, message, CAST))
                }
            }
        };
        match (name.as_str(), &call.args[..]) {
            ("TIMESTAMPDIFF" | "TIMESTAMPADD", [of, a, b]) => {
                let Some(unit) = unit(of) else { return refuse("begins with a unit", UNITS) };
                if name == "TIMESTAMPDIFF" {
                    return Ok(units_between(unit, time(a)?, time(b)?));
                }
                let count = self.read(a)?;
                if !count.ty.is_integer() {
                    return refuse(&format!("adds a whole number, not {}", count.ty), CAST);
                }
                return add_units(unit, count, time(b)?, place);
            }
            ("TIMESTAMPDIFF" | "TIMESTAMPADD", _) => {
                return refuse("takes 3 arguments", "write TIMESTAMPDIFF(SECOND, from, to)");
            }
            ("FLOOR" | "CEIL" | "CEILING", [of, to]) => {
                let Some(unit) = unit(to) else { return refuse("rounds a time to a unit", UNITS) };
                let of = time(of)?;
                let (ty, round) = (of.ty, Operation::RoundTime { unit, up: name != "FLOOR" });
                let of = if ty == SqlType::Date { of.cast(SqlType::Timestamp(3)) } else { of };
                let moment = of.ty;
                return Ok(Expression::call(round, vec![of], moment).cast(ty));
            }
            ("IF", [condition, yes, no]) => {
                let all = vec![self.condition(condition)?, self.read(yes)?, self.read(no)?];
                return self.case(all, place);
            }
            _ => {}
        }
        let all = self.all(&call.args)?;
        let null = || Expression::literal(Value::Null, SqlType::Null);
        match (name.as_str(), &all[..]) {
            ("MOD", [a, b]) => self.arithmetic(Arithmetic::Remainder, a.clone(), b.clone(), place),
            ("NULLIF", [a, b]) => {
                let same = Expression::test(EQUAL, self.unite(vec![a.clone(), b.clone()], place)?);
                self.case(vec![same, null(), a.clone()], place)
            }
            ("COALESCE", [_, ..]) | ("IFNULL", [_, _]) => {
                let all = self.unite(all, place)?;
                let ty = all[0].ty;
                Ok(Expression::call(Operation::Coalesce, all, ty))
            }
            ("MOD" | "IF" | "NULLIF" | "IFNULL" | "COALESCE", _) => {
                let takes = match name.as_str() {
                    "IF" => "it takes 3",
                    "COALESCE" => "it takes at least 1",
                    _ => "it takes 2",
                };
                refuse(&format!("has {} arguments", all.len()), takes)
            }
            (name, _) if CHANGING.contains(&name) => refuse(CHANGES, "use event time"),
            _ => self.function(&name, all, place),
        }
    }

    /// Calls a scalar function.
    fn function(
        &self,
        name: &str,
        all: Vec<Expression>,
        place: &Place,
    ) -> Result<Expression, Mistake> {
        let Some(function) = functions::find(name) else {
            let help = match name {
                "TUMBLE" | "HOP" | "SESSION" | "CUMULATE" => {
                    "write FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(time), INTERVAL '10' SECOND))"
                        .into()
                }
                _ => suggest(name, functions::names(), "functions"),
            };
            return Err(mistake(place, format!("the function {name} is not supported"), help));
        };
        let (least, most) = function.takes;
        if !(least..=most).contains(&all.len()) {
            let message = format!("{name} has {} arguments", all.len());
            let help = match least == most {
                true => format!("it takes {least}"),
                false => format!("it takes {least} to {most}"),
            };
            return Err(mistake(place, message, help));
        }
        let all = if function.alike { self.unite(all, place)? } else { all };
        // Null has whatever type is asked for.
        let types: Vec<SqlType> = all.iter().map(|one| one.ty).collect();
        let Some(mut ty) = (function.gives)(&types) else {
            let types: Vec<String> = types.iter().map(ToString::to_string).collect();
            let message = format!("{name} cannot take ({})", types.join(", "));
            return Err(mistake(place, message, CAST));
        };
        let digits_wanted = all.get(1).and_then(Expression::as_literal).and_then(Value::as_int);
        match (name, types[0], digits_wanted) {
            ("ROUND" | "TRUNCATE", SqlType::Decimal(digits, scale), Some(places))
                if places < i64::from(scale) =>
            {
                let places = places.max(0) as u8;
                ty = SqlType::Decimal((digits - scale + places + 1).min(DIGITS), places);
            }
            ("TO_TIMESTAMP_LTZ", _, Some(digits @ 4..=9)) => {
                ty = SqlType::TimestampLtz(digits as u8);
            }
            _ => {}
        }
        Ok(Expression::call(Operation::Function(function), all, ty))
    }
}

/// Calculates what literals decide, so that a wrong one is refused before the run.
fn folded(expression: Expression, place: &Place) -> Result<Expression, Mistake> {
    let help = "correct the value that is written here: it would fail the job";
    expression.folded().map_err(|error| mistake(place, error.0, help))
}

/// `TIMESTAMPDIFF`.
fn units_between(unit: Unit, from: Expression, to: Expression) -> Expression {
    let (from, to) = (from.cast(SqlType::Timestamp(3)), to.cast(SqlType::Timestamp(3)));
    let (operation, of, length) = match unit.length() {
        Some(length) => (Operation::Arithmetic(Arithmetic::Minus), vec![to, from], length),
        None => (Operation::MonthsBetween, vec![from, to], unit.months().unwrap_or(1)),
    };
    let between = Expression::call(operation, of, SqlType::BigInt);
    let parts = vec![between, Expression::literal(length, SqlType::BigInt)];
    Expression::call(Operation::Arithmetic(Arithmetic::Divide), parts, SqlType::Int)
}

/// `TIMESTAMPADD`. A date becomes a timestamp if the unit is shorter than a day.
fn add_units(
    unit: Unit,
    count: Expression,
    mut time: Expression,
    place: &Place,
) -> Result<Expression, Mistake> {
    let plus = Operation::Arithmetic(Arithmetic::Plus);
    let (operation, length, ty) = match (unit.length(), time.ty) {
        (None, _) => (Operation::AddMonths, unit.months().unwrap_or(1), SqlType::Months),
        (Some(length), SqlType::Date) if length >= DAY => (plus, length / DAY, SqlType::Interval),
        (Some(length), ty) => {
            time = time.cast(if ty == SqlType::Date { SqlType::Timestamp(6) } else { ty });
            (plus, length, SqlType::Interval)
        }
    };
    let factors = vec![count, Expression::literal(length, SqlType::BigInt)];
    let by = Expression::call(Operation::Arithmetic(Arithmetic::Times), factors, ty);
    let ty = time.ty;
    Ok(Expression::call(operation, vec![time, folded(by, place)?], ty))
}

/// A number, which has the narrowest type that holds it.
fn number(text: &str, place: &Place) -> Result<Expression, Mistake> {
    let wrong = |help: &str| Err(mistake(place, format!("`{text}` is no number"), help));
    if text.contains(['e', 'E']) {
        return match text.parse::<f64>() {
            Ok(number) if number.is_finite() => Ok(Expression::literal(number, SqlType::Double)),
            _ => wrong("a DOUBLE has one point, and is at most 1.7e308"),
        };
    }
    // A zero before the point counts.
    let digits = text.bytes().filter(u8::is_ascii_digit).count();
    let Some((units, scale)) = decimal::parse(text).filter(|_| digits <= DIGITS.into()) else {
        return wrong("a number has at most 38 digits and one point");
    };
    let ty = match (i32::try_from(units), i64::try_from(units)) {
        (Ok(_), _) if scale == 0 => SqlType::Int,
        (_, Ok(_)) if scale == 0 => SqlType::BigInt,
        _ => SqlType::Decimal(digits as u8, scale),
    };
    Ok(Expression::literal(decimal::pack(units), ty))
}

fn interval(text: &str, name: &Ident, place: &Place) -> Result<Expression, Mistake> {
    let Some((units, scale)) = decimal::parse(text) else {
        let help = "write a number and a unit, such as INTERVAL '10' SECOND";
        return Err(mistake(place, format!("'{text}' is no number"), help));
    };
    let Some(unit) = Unit::parse(&name.name) else {
        return Err(mistake(&name.place, format!("`{}` is no unit of time", name.name), UNITS));
    };
    let (length, ty, most, smallest) = match (unit.length(), unit.months()) {
        (Some(length), _) => (length, SqlType::Interval, MOST_YEARS * 366 * DAY, "milliseconds"),
        (None, months) => (months.unwrap_or(1), SqlType::Months, MOST_YEARS * 12, "months"),
    };
    let one = decimal::power(scale).unwrap_or(i128::MAX);
    let all = units.checked_mul(length.into());
    let Some(all) = all.filter(|all| (all / one).unsigned_abs() <= most as u128) else {
        let message = format!("the interval of {text} {} is too long", name.name);
        return Err(mistake(place, message, format!("write at most {MOST_YEARS} years")));
    };
    if all % one != 0 {
        let message = format!("{text} {} is no whole number of {smallest}", name.name);
        return Err(mistake(place, message, "write fewer digits after the point"));
    }
    Ok(Expression::literal((all / one) as i64, ty))
}
