//! `MATCH_RECOGNIZE` without an automaton. It gives up where a row fits two variables, because
//! Flink's quantifiers then differ from the standard's.

use stormglass_sql_syntax::{Expr, ExprKind, MatchRecognize, SkipTo, Variable};

use super::values::{ANY_TABLE, Datum, has_aggregate, operands};
use super::{Env, Grid, Known, Line, unknown};

/// Rows with their variables.
type Matched<'a> = Vec<(&'a str, &'a Line)>;

enum MatchAttempt<'a> {
    Complete(Matched<'a>),
    Failed,
    /// The input has ended first.
    Open,
}

/// Returns the variable that qualifies the columns of an expression.
fn variable_of(expr: &Expr) -> Option<&str> {
    match &expr.kind {
        ExprKind::Name(path) if path.len() == 2 => Some(&path[0].name),
        _ => operands(expr).into_iter().find_map(variable_of),
    }
}

impl Env<'_> {
    pub(super) fn matches(&self, input: &Grid, clause: &MatchRecognize) -> Known<Grid> {
        let labels = Vec::from_iter(
            input.labels.iter().map(|(_, name)| (ANY_TABLE.to_string(), name.clone())),
        );
        let (env, mut result) = (self.at(&labels, &[]), Grid::default());
        for key in &clause.partition {
            let Some(at) = env.column(key) else { return unknown("this PARTITION BY") };
            result.labels.push((String::new(), labels[at].1.clone()));
        }
        for (_, alias) in &clause.measures {
            result.labels.push((String::new(), alias.name.clone()));
        }
        for partition in env.partitions(&input.rows, &clause.partition)? {
            let order = env.sorted(&input.rows, partition, &clause.order, true)?;
            let rows = Vec::from_iter(order.iter().map(|(_, at)| &input.rows[*at]));
            let (mut start, mut is_open) = (0, false);
            while start < rows.len() {
                let matched = match env.attempt(&rows[start..], clause)? {
                    MatchAttempt::Complete(_) if is_open => {
                        return unknown("a match that waits for an earlier one");
                    }
                    MatchAttempt::Complete(matched) => matched,
                    other => {
                        is_open |= matches!(other, MatchAttempt::Open);
                        start += 1;
                        continue;
                    }
                };
                let shown =
                    clause.partition.iter().chain(clause.measures.iter().map(|(expr, _)| expr));
                result.rows.push(Env { matched: Some(&matched), ..env }.values(shown)?);
                let skip = match &clause.skip {
                    SkipTo::NextRow => Some(1),
                    SkipTo::PastLastRow => Some(matched.len()),
                    SkipTo::First(to) => matched.iter().position(|(name, _)| *name == to.name),
                    SkipTo::Last(to) => matched.iter().rposition(|(name, _)| *name == to.name),
                };
                start += skip.filter(|rows| *rows > 0).map_or_else(|| unknown("this SKIP"), Ok)?;
            }
        }
        Ok(result)
    }

    /// Tries a match that begins with the first row.
    fn attempt<'m>(
        &self,
        rows: &[&'m Line],
        clause: &'m MatchRecognize,
    ) -> Known<MatchAttempt<'m>> {
        let (pattern, last) = (&clause.pattern, clause.pattern.len() - 1);
        let is_fixed = |variable: &Variable| variable.max == Some(variable.min);
        if pattern[0].min == 0 || !is_fixed(&pattern[last]) {
            return unknown("quantifiers at the ends of this pattern");
        }
        let limit = clause.within.as_ref().map_or(Ok(i64::MAX), |within| self.millis(within))?;
        let time = |row: &Line| self.at(self.labels, row).millis(&clause.order[0].expr);
        let (mut matched, mut current) = (Matched::new(), 0);
        let taken = |matched: &Matched<'_>, variable: &Variable| {
            matched.iter().filter(|(name, _)| *name == variable.name.name).count()
        };
        for row in rows {
            // The variables that the row fits, and whether each already has its maximum of rows.
            let mut fitting = Vec::new();
            for (at, variable) in pattern.iter().enumerate().skip(current) {
                let count = taken(&matched, variable);
                let with = [&matched[..], &[(variable.name.name.as_str(), *row)]].concat();
                let condition =
                    clause.define.iter().find(|(defined, _)| defined.name == variable.name.name);
                if !(is_fixed(variable) && count == variable.min)
                    && (Env { matched: Some(&with), ..*self })
                        .holds(condition.map(|(_, expr)| expr))?
                {
                    fitting.push((at, Some(count) == variable.max));
                }
                if count < variable.min {
                    break;
                }
            }
            current = match fitting[..] {
                _ if time(row)? - time(rows[0])? >= limit => return Ok(MatchAttempt::Failed),
                [] | [(_, true)] => return Ok(MatchAttempt::Failed),
                [(at, false)] => at,
                _ => return unknown("rows that fit two variables of a pattern"),
            };
            matched.push((&pattern[current].name.name, row));
            if current == last && taken(&matched, &pattern[last]) == pattern[last].min {
                return Ok(MatchAttempt::Complete(matched));
            }
        }
        Ok(MatchAttempt::Open)
    }

    /// Returns the value of a column, of `FIRST`, `LAST` or an aggregate over the rows of a match.
    pub(super) fn navigate(&self, expr: &Expr, matched: &[(&str, &Line)]) -> Option<Known<Datum>> {
        let is_meant = |row: &&(&str, &Line)| variable_of(expr).is_none_or(|name| name == row.0);
        let mut rows = Vec::from_iter(matched.iter().filter(is_meant).map(|(_, row)| *row));
        let (is_first, arguments) = match &expr.kind {
            ExprKind::Name(_) => (false, std::slice::from_ref(expr)),
            ExprKind::Call(call) => match call.name.name.to_ascii_uppercase().as_str() {
                name @ ("FIRST" | "LAST") => (name == "FIRST", &call.args[..]),
                _ if has_aggregate(expr) && !call.args.iter().any(has_aggregate) => {
                    return Some(self.aggregate(call, &rows));
                }
                _ => return None,
            },
            _ => return None,
        };
        if !is_first {
            rows.reverse();
        }
        let Ok(Datum::Int(skipped)) =
            arguments.get(1).map_or(Ok(Datum::Int(0)), |arg| self.value(arg))
        else {
            return None;
        };
        let row = rows.get(skipped as usize);
        Some(row.map_or(Ok(Datum::Null), |row| self.at(self.labels, row).value(&arguments[0])))
    }
}
