//! `FROM`: tables, sub-queries, windows, patterns and joins.

use stormglass_engine::api::value::Value;
use stormglass_sim::settings::{Mistake, suggest};

use super::{Nested, Planner, join, renamed};
use crate::binder::{Binder, Scope};
use crate::expression::{Expression, Node, Operation};
use crate::relation::{AsOf, Column, JoinType, Operator, Relation, Role, Step, Windows, equality};
use crate::syntax::{Expr, Ident, Joined, Place, Rows, Select, Source, WindowCall, mistake};
use crate::types::SqlType;

/// A part of `FROM`, the name of its table, and at which time its version counts.
struct Part<'q> {
    nested: Nested,
    name: Option<String>,
    as_of: Option<&'q Expr>,
}

impl Planner<'_> {
    /// The rows that a query reads, and their columns with the names of their tables.
    pub(super) fn sources(&self, select: &Select) -> Result<(Relation, Scope), Mistake> {
        let Some((first, others)) = select.from.split_first() else {
            return Err(mistake(&select.place, "FROM is missing", "name a table: FROM ..."));
        };
        let mut result = self.alone(&first.source)?;
        for other in others {
            let part = self.part(&other.source, Some(&result.1))?;
            result = self.joined(result, part, other)?;
        }
        Ok(result)
    }

    fn joined(
        &self,
        (left, scope): (Relation, Scope),
        part: Part<'_>,
        of: &Joined,
    ) -> Result<(Relation, Scope), Mistake> {
        let mut both = scope.clone();
        both.0.extend(named(&part.nested.relation, part.name.as_deref()).0);
        let binder = Binder { scope: &both, outer: None, special: &|_| None };
        let on = of.on.as_ref().map(|on| binder.condition(on)).transpose()?;
        if of.outer[1] && !part.nested.on.is_empty() {
            let message = "a LATERAL query has no rows without a row on its left";
            return Err(mistake(&of.source.place, message, "use JOIN or LEFT JOIN"));
        }
        let mut joined = join(left, part.nested, JoinType::Both(of.outer));
        if let Operator::Join { on: all, as_of, place, .. } = &mut joined.operator {
            all.extend(on.into_iter().flat_map(Expression::conditions));
            *place = of.on.as_ref().map_or(&of.source.place, |on| &on.place).clone();
            if let Some(expr) = part.as_of {
                let inner = Binder { scope: &scope, ..binder };
                let time = inner.read(expr)?;
                let Some(time) = time.as_column().filter(|_| inner.role(&time) == Role::Rowtime)
                else {
                    let help = "it is the column for which the left table has a WATERMARK";
                    let message = "FOR SYSTEM_TIME AS OF needs the event time of the left table";
                    return Err(mistake(&expr.place, message, help));
                };
                if of.outer[1] {
                    let message = "versions are joined only with the rows on their left";
                    return Err(mistake(&of.source.place, message, "use JOIN or LEFT JOIN"));
                }
                *as_of = Some(self.as_of(&joined.inputs, time, all, [&of.source.place, place])?);
            }
        }
        Ok((joined, both))
    }

    /// Finds the time and the key of the versions on the right side of a temporal join. The places
    /// are those of that side and of the conditions.
    fn as_of(
        &self,
        sides: &[Relation],
        time: usize,
        on: &[Expression],
        places: [&Place; 2],
    ) -> Result<AsOf, Mistake> {
        let right = &sides[1];
        let since = right.columns.iter().position(|column| column.role == Role::Rowtime);
        let (Some(since), Some(key)) = (since, self.version_key(right)) else {
            let help = "declare a WATERMARK and a PRIMARY KEY for it, or use a view that keeps the \
                        latest row of each key; a view selects both, and has no further WHERE";
            return Err(mistake(places[0], "this table has no versions", help));
        };
        let column = |of: &Expression| match &of.node {
            Node::Call(Operation::Cast { .. } | Operation::Coalesce, of) if of.len() == 1 => {
                of[0].as_column()
            }
            _ => of.as_column(),
        };
        let compared = |one: &Expression| column(&equality(one, sides[0].width())?.1);
        let find = |at: &usize| {
            on.iter().position(|one| compared(one) == Some(*at)).ok_or_else(|| {
                let name = &right.columns[*at].name;
                let message = format!("versions are found by their key, and ON lacks `{name}`");
                mistake(places[1], message, "compare each column of the key with `=`")
            })
        };
        Ok(AsOf { times: [time, since], keys: key.iter().map(find).collect::<Result<_, _>>()? })
    }

    /// The columns whose values have one version at a time, if a relation has versions.
    fn version_key(&self, relation: &Relation) -> Option<Vec<usize>> {
        match &relation.operator {
            Operator::Table(at) => Some(self.tables[*at].key.clone()).filter(|key| !key.is_empty()),
            Operator::Step(Step::Project(all)) => {
                let place = |at: &usize| all.iter().position(|one| one.as_column() == Some(*at));
                self.version_key(&relation.inputs[0])?.iter().map(place).collect()
            }
            Operator::Rank { partition, order, from: 1, to: 1, .. } => match order[..] {
                [by] if by.descending && relation.columns[by.column].role == Role::Rowtime => {
                    Some(partition.clone())
                }
                _ => None,
            },
            _ => None,
        }
    }

    fn part<'q>(&self, source: &'q Source, left: Option<&Scope>) -> Result<Part<'q>, Mistake> {
        let (nested, own, as_of) = match &source.rows {
            Rows::Table(name, as_of) => {
                (Nested::alone(self.table(name)?), Some(name.name.clone()), as_of.as_ref())
            }
            Rows::Query { query, lateral } => {
                (self.nested(query, left.filter(|_| *lateral))?, None, None)
            }
            Rows::Windows(table, call) => {
                let (relation, scope) = self.alone(table)?;
                if let Some(by) = call.partition.first()
                    && !call.name.name.eq_ignore_ascii_case("SESSION")
                {
                    let message = "only SESSION takes PARTITION BY";
                    return Err(mistake(&by.place, message, "add the column to GROUP BY instead"));
                }
                (Nested::alone(windows(call, relation, &scope, false)?), None, None)
            }
            Rows::Matches(table, matches) => {
                (Nested::alone(self.matches(table, matches)?), None, None)
            }
        };
        let name = source.alias.as_ref().map(|alias| alias.name.clone()).or(own);
        let relation = renamed(nested.relation, &source.columns)?;
        Ok(Part { nested: Nested { relation, ..nested }, name, as_of })
    }

    /// The rows of a source that stands alone, and its columns.
    pub(super) fn alone(&self, source: &Source) -> Result<(Relation, Scope), Mistake> {
        let part = self.part(source, None)?;
        if let Some(time) = part.as_of {
            let message = "FOR SYSTEM_TIME AS OF is supported only on the right side of a join";
            return Err(mistake(&time.place, message, "remove it, or join this table to another"));
        }
        let scope = named(&part.nested.relation, part.name.as_deref());
        Ok((part.nested.relation, scope))
    }

    /// A declared table, a view or a named query.
    fn table(&self, name: &Ident) -> Result<Relation, Mistake> {
        if let Some(relation) = self.named.get(&name.name) {
            return Ok(relation.clone());
        }
        let Some(at) = self.tables.iter().position(|table| table.name == name.name) else {
            let tables = self.tables.iter().map(|table| table.name.as_str());
            let known: Vec<&str> = tables.chain(self.named.keys().map(String::as_str)).collect();
            let help = suggest(&name.name, known, "tables");
            return Err(mistake(&name.place, format!("unknown table `{}`", name.name), help));
        };
        let columns = self.tables[at].columns.clone();
        Ok(Relation { operator: Operator::Table(at), inputs: Vec::new(), columns })
    }
}

/// Adds the windows of `TUMBLE`, `HOP`, `CUMULATE` or `SESSION` to the rows of a relation. In
/// `GROUP BY`, the size of `HOP` need not be a multiple of its slide.
pub(super) fn windows(
    call: &WindowCall,
    relation: Relation,
    scope: &Scope,
    in_group_by: bool,
) -> Result<Relation, Mistake> {
    let kind = call.name.name.to_ascii_uppercase();
    let refuse = |message: String, help: &str| Err(mistake(&call.name.place, message, help));
    let names: &[&str] = match kind.as_str() {
        "TUMBLE" => &["SIZE", "OFFSET"],
        "HOP" => &["SLIDE", "SIZE", "OFFSET"],
        "CUMULATE" => &["STEP", "SIZE", "OFFSET"],
        "SESSION" => &["GAP"],
        _ => {
            let help = "the functions are TUMBLE, HOP, CUMULATE and SESSION";
            return refuse(format!("{kind} is not supported in FROM"), help);
        }
    };
    let mut given: Vec<Option<&Expr>> = vec![None; names.len()];
    for (name, of) in &call.lengths {
        let place = match name {
            Some(name) => names.iter().position(|of| name.name.eq_ignore_ascii_case(of)),
            None => given.iter().position(Option::is_none),
        };
        let Some(place) = place else {
            let help = format!("it takes {}", names.join(", "));
            return Err(mistake(&of.place, format!("{kind} does not take this"), help));
        };
        if given[place].replace(of).is_some() {
            let message = format!("{} is given twice", names[place]);
            return Err(mistake(&of.place, message, "remove one of them"));
        }
    }
    let binder = Binder { scope, outer: None, special: &|_| None };
    let at = binder.read(&call.time)?;
    let Some(at) = at.as_column().filter(|_| binder.role(&at) == Role::Rowtime) else {
        let help = "declare WATERMARK FOR it in CREATE TABLE";
        return Err(mistake(&call.time.place, "this is no event time with watermarks", help));
    };
    let mut lengths = Vec::new();
    for (name, of) in names.iter().zip(&given) {
        let length = of.map(|of| binder.read(of)).transpose()?;
        if length.as_ref().is_some_and(|length| length.ty == SqlType::Months) {
            let message = format!("the {name} of {kind} is in months, whose lengths differ");
            return refuse(message, "write it in days, or group by FLOOR(time TO MONTH)");
        }
        let length = length.filter(|length| length.ty == SqlType::Interval);
        let length = length.as_ref().and_then(Expression::as_literal).and_then(Value::as_int);
        match length {
            Some(length) if length > 0 || *name == "OFFSET" => lengths.push(length),
            None if *name == "OFFSET" && of.is_none() => lengths.push(0),
            _ => {
                let help = "write one such as INTERVAL '10' SECOND";
                return refuse(format!("the {name} of {kind} is not an interval above 0"), help);
            }
        }
    }
    let partition =
        call.partition.iter().map(|of| binder.read(of)).collect::<Result<Vec<_>, _>>()?;
    let windows = match lengths[..] {
        [size, offset] => Windows { size, step: size, offset, grow: false },
        [step, size, offset] if size % step == 0 || in_group_by => {
            Windows { size, step, offset, grow: kind == "CUMULATE" }
        }
        [gap] => return Ok(sessions(relation, partition, at, gap)),
        _ => {
            let help = "the size has to be a multiple of the other length";
            return refuse(format!("these lengths of {kind} do not fit"), help);
        }
    };
    let columns = windowed(&relation, at);
    Ok(relation.step(Step::Windows(at, windows), columns))
}

/// Columns with the name of their table.
fn named(relation: &Relation, table: Option<&str>) -> Scope {
    let name = table.map(str::to_string);
    Scope(relation.columns.iter().map(|column| (name.clone(), column.clone())).collect())
}

/// The columns of a relation and of its windows. The event time is then that of the window.
fn windowed(relation: &Relation, time: usize) -> Vec<Column> {
    let mut columns = relation.columns.clone();
    columns[time].role = Role::Plain;
    let new = |name, role| Column::new(name, SqlType::Timestamp(3)).with(role);
    columns.extend([
        new("window_start", Role::WindowStart),
        new("window_end", Role::WindowEnd),
        new("window_time", Role::Rowtime),
    ]);
    columns
}

fn sessions(relation: Relation, partition: Vec<Expression>, time: usize, gap: i64) -> Relation {
    let (input, partition) = relation.keyed(partition);
    let columns = windowed(&input, time);
    Relation { operator: Operator::Sessions { partition, time, gap }, inputs: vec![input], columns }
}
