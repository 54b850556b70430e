//! Reads queries.

use stormglass_sim::settings::Mistake;

use super::tokens::{Parser, Token};
use super::{
    Body, Expr, Ident, Item, Joined, Matches, Query, Rows, Select, SetOperator, SkipTo, Source,
    Variable, WindowCall, mistake,
};

type Read<T> = Result<T, Mistake>;

impl Parser<'_> {
    /// Whether a query begins here.
    pub(super) fn is_query(&self) -> bool {
        self.is("SELECT") || self.is("WITH") || self.is("VALUES")
    }

    pub(super) fn query(&mut self) -> Read<Query> {
        self.nested(|parser| {
            let start = parser.place().start;
            let mut with = Vec::new();
            if parser.word("WITH") {
                with = parser.list(|parser| {
                    let name = parser.name()?;
                    let columns = parser.columns()?;
                    parser.expect_word("AS")?;
                    parser.expect_sign("(")?;
                    let query = parser.query()?;
                    parser.expect_sign(")")?;
                    Ok((name, columns, query))
                })?;
            }
            let body = parser.union()?;
            let order = match parser.word("ORDER BY") {
                true => parser.list(Self::sort_key)?,
                false => Vec::new(),
            };
            let (mut limit, mut offset) = (None, None);
            loop {
                let place = parser.place();
                if parser.word("LIMIT") {
                    Self::once(limit.is_some(), &place, "the limit")?;
                    limit = Some(parser.count()?);
                } else if parser.word("OFFSET") {
                    Self::once(offset.is_some(), &place, "OFFSET")?;
                    offset = Some(parser.count()?);
                    let _ = parser.word("ROWS") || parser.word("ROW");
                } else if parser.word("FETCH") {
                    Self::once(limit.is_some(), &place, "the limit")?;
                    let _ = parser.word("FIRST") || parser.word("NEXT");
                    limit = Some(parser.count()?);
                    let _ = parser.word("ROWS") || parser.word("ROW");
                    parser.expect_word("ONLY")?;
                } else {
                    break;
                }
            }
            let offset = offset.unwrap_or(0);
            Ok(Query { with, body, order, limit, offset, place: parser.since(start) })
        })
    }

    fn count(&mut self) -> Read<u32> {
        let found = match self.peek() {
            Token::Number(number) => number.parse().ok(),
            _ => None,
        };
        match found {
            Some(count) => {
                self.next();
                Ok(count)
            }
            None => self.expected("a number of rows"),
        }
    }

    fn union(&mut self) -> Read<Body> {
        let start = self.place().start;
        let mut left = self.intersection()?;
        loop {
            let operator = if self.word("UNION") {
                SetOperator::Union
            } else if self.word("EXCEPT") || self.word("MINUS") {
                SetOperator::Except
            } else {
                return Ok(left);
            };
            let all = self.quantifier();
            let sides = Box::new([left, self.intersection()?]);
            left = Body::Set { operator, all, sides, place: self.since(start) };
        }
    }

    fn intersection(&mut self) -> Read<Body> {
        let start = self.place().start;
        let mut left = self.body()?;
        while self.word("INTERSECT") {
            let all = self.quantifier();
            let (operator, sides) = (SetOperator::Intersect, Box::new([left, self.body()?]));
            left = Body::Set { operator, all, sides, place: self.since(start) };
        }
        Ok(left)
    }

    /// Whether equal rows stay.
    fn quantifier(&mut self) -> bool {
        let all = self.word("ALL");
        let _ = !all && self.word("DISTINCT");
        all
    }

    fn body(&mut self) -> Read<Body> {
        if self.sign("(") {
            let query = self.query()?;
            self.expect_sign(")")?;
            return Ok(Body::Query(Box::new(query)));
        }
        if self.word("VALUES") {
            let rows = self.list(|parser| match parser.is_sign("(") {
                true => parser.group(Self::expr),
                false => Ok(vec![parser.expr()?]),
            })?;
            return Ok(Body::Values(rows));
        }
        if !self.is("SELECT") {
            return self.expected("SELECT");
        }
        let start = self.place().start;
        self.next();
        let distinct = self.word("DISTINCT");
        let _ = !distinct && self.word("ALL");
        let items = self.list(Self::item)?;
        let from = if self.word("FROM") { self.from()? } else { Vec::new() };
        let filter = if self.word("WHERE") { Some(self.expr()?) } else { None };
        let group = if self.word("GROUP BY") { self.groups()? } else { Vec::new() };
        let having = if self.word("HAVING") { Some(self.expr()?) } else { None };
        for what in ["WINDOW", "QUALIFY"] {
            if self.is(what) {
                let help = "write the window behind OVER, and conditions on it in a query around";
                return Err(mistake(&self.place(), format!("{what} is not supported"), help));
            }
        }
        let place = self.since(start);
        Ok(Body::Select(Box::new(Select { distinct, items, from, filter, group, having, place })))
    }

    fn groups(&mut self) -> Read<Vec<Expr>> {
        let is_set = ["GROUPING SETS", "CUBE", "ROLLUP"].iter().find(|of| self.is(of));
        if let Some(what) = is_set {
            let help = "use UNION ALL of one query for each";
            return Err(mistake(&self.place(), format!("{what} is not supported"), help));
        }
        if self.is_sign("(") && matches!(self.second(), Token::Sign(")")) {
            self.next();
            self.next();
            return Ok(Vec::new());
        }
        self.list(Self::expr)
    }

    fn item(&mut self) -> Read<Item> {
        let start = self.place().start;
        if self.sign("*") {
            return Ok(Item::All(None, self.since(start)));
        }
        if let (Token::Word(_) | Token::Quoted(_), Token::Sign(".")) = (self.peek(), self.second())
            && self.is_all_of_table()
        {
            let table = self.name()?;
            self.next();
            self.next();
            return Ok(Item::All(Some(table), self.since(start)));
        }
        let expr = self.expr()?;
        let name = if self.word("AS") { Some(self.name()?) } else { self.maybe_name() };
        Ok(Item::One(expr, name))
    }

    /// Names of columns in parentheses, if there are any.
    fn columns(&mut self) -> Read<Vec<Ident>> {
        if self.is_sign("(") { self.group(Self::name) } else { Ok(Vec::new()) }
    }

    fn from(&mut self) -> Read<Vec<Joined>> {
        let mut all = vec![Joined { source: self.source()?, outer: [false; 2], on: None }];
        let mut has_comma = false;
        loop {
            if self.sign(",") {
                has_comma = true;
                all.push(Joined { source: self.source()?, outer: [false; 2], on: None });
                continue;
            }
            let start = self.place();
            if self.word("NATURAL") {
                let help = "write JOIN ... ON a.column = b.column";
                return Err(mistake(&start, "NATURAL JOIN is not supported", help));
            }
            let cross = self.word("CROSS");
            let outer = if cross {
                [false, false]
            } else if self.word("LEFT") {
                [true, false]
            } else if self.word("RIGHT") {
                [false, true]
            } else if self.word("FULL") {
                [true, true]
            } else {
                self.word("INNER");
                [false, false]
            };
            let _ = outer != [false, false] && self.word("OUTER");
            if !self.word("JOIN") {
                return match self.place() == start {
                    true => Ok(all),
                    false => self.expected("JOIN"),
                };
            }
            // Databases disagree on whether the comma or the join comes first.
            if has_comma && outer[1] {
                let message = "RIGHT JOIN and FULL JOIN are not supported after a comma";
                return Err(mistake(&start, message, "write CROSS JOIN, or join in a subquery"));
            }
            let source = self.source()?;
            if self.is("USING") {
                let help = "write ON a.column = b.column";
                return Err(mistake(&self.place(), "USING is not supported", help));
            }
            let on = match cross {
                true => None,
                false if self.word("ON") => Some(self.expr()?),
                false => return self.expected("ON"),
            };
            all.push(Joined { source, outer, on });
        }
    }

    fn source(&mut self) -> Read<Source> {
        let start = self.place().start;
        let mut source = self.nested(Self::unnamed)?;
        self.alias(&mut source, start)?;
        if self.word("MATCH_RECOGNIZE") {
            let matches = self.matches()?;
            let rows = Rows::Matches(Box::new(source), Box::new(matches));
            source = Source { rows, alias: None, columns: Vec::new(), place: self.since(start) };
            self.alias(&mut source, start)?;
        }
        Ok(source)
    }

    fn alias(&mut self, source: &mut Source, start: usize) -> Read<()> {
        source.alias = if self.word("AS") { Some(self.name()?) } else { self.maybe_name() };
        if source.alias.is_some() {
            source.columns = self.columns()?;
        }
        source.place = self.since(start);
        Ok(())
    }

    /// A table without the name that follows it.
    fn unnamed(&mut self) -> Read<Source> {
        let start = self.place().start;
        let lateral = self.word("LATERAL");
        let rows = if self.sign("(") {
            let rows = match self.is_query() || self.is_sign("(") {
                true => Rows::Query { query: Box::new(self.query()?), lateral },
                false => return self.expected("SELECT"),
            };
            self.expect_sign(")")?;
            rows
        } else if self.is("TABLE") && matches!(self.second(), Token::Sign("(")) {
            self.next();
            self.next();
            let windows = self.windows()?;
            self.expect_sign(")")?;
            windows
        } else if self.is("UNNEST") {
            let help = "there are no arrays: use one record for each element";
            return Err(mistake(&self.place(), "UNNEST is not supported", help));
        } else {
            let name = self.table_name()?;
            let as_of = match self.word("FOR SYSTEM_TIME AS OF") {
                true => Some(self.expr()?),
                false => None,
            };
            Rows::Table(name, as_of)
        };
        Ok(Source { rows, alias: None, columns: Vec::new(), place: self.since(start) })
    }

    /// `TUMBLE(TABLE t, DESCRIPTOR(time), INTERVAL '10' SECOND)`
    fn windows(&mut self) -> Read<Rows> {
        let name = self.name()?;
        let (mut table, mut time, mut partition) = (None, None, Vec::new());
        let mut lengths = Vec::new();
        self.expect_sign("(")?;
        loop {
            let mut label = None;
            if let (Token::Word(word), Token::Sign("=>")) = (self.peek().clone(), self.second()) {
                label = Some(Ident { name: word, place: self.next().1 });
                self.next();
            }
            let expect = |wanted: &str| match &label {
                Some(label) if !label.name.eq_ignore_ascii_case(wanted) => {
                    let message = format!("this argument is called {wanted}, not {}", label.name);
                    Err(mistake(&label.place, message, format!("write {wanted} =>")))
                }
                _ => Ok(()),
            };
            if self.is("DESCRIPTOR") {
                expect("TIMECOL")?;
                Self::once(time.is_some(), &self.place(), "DESCRIPTOR")?;
                self.next();
                self.expect_sign("(")?;
                time = Some(self.expr()?);
                self.expect_sign(")")?;
            } else if table.is_none() {
                expect("DATA")?;
                let _ = self.word("TABLE");
                table = Some(self.unnamed()?);
                if self.word("PARTITION BY") {
                    partition = match self.is_sign("(") {
                        true => self.group(Self::expr)?,
                        false => vec![self.expr()?],
                    };
                }
            } else {
                lengths.push((label, self.expr()?));
            }
            if !self.sign(",") {
                break;
            }
        }
        self.expect_sign(")")?;
        let (Some(table), Some(time)) = (table, time) else {
            let message = format!("{} takes a table and its event time", name.name);
            let help = "write TABLE(TUMBLE(TABLE t, DESCRIPTOR(time), INTERVAL '10' SECOND))";
            return Err(mistake(&name.place, message, help));
        };
        Ok(Rows::Windows(Box::new(table), WindowCall { name, partition, time, lengths }))
    }

    fn matches(&mut self) -> Read<Matches> {
        self.expect_sign("(")?;
        let partition = match self.word("PARTITION BY") {
            true => self.list(Self::expr)?,
            false => Vec::new(),
        };
        let order = match self.word("ORDER BY") {
            true => self.list(Self::sort_key)?,
            false => return self.expected("ORDER BY"),
        };
        let measure = |parser: &mut Self| {
            let expr = parser.expr()?;
            parser.expect_word("AS")?;
            Ok((expr, parser.name()?))
        };
        let measures = if self.word("MEASURES") { self.list(measure)? } else { Vec::new() };
        if self.is("ALL ROWS PER MATCH") {
            let help = "write ONE ROW PER MATCH";
            return Err(mistake(&self.place(), "ALL ROWS PER MATCH is not supported", help));
        }
        let _ = self.word("ONE ROW PER MATCH");
        let skip = match self.word("AFTER MATCH") {
            false => SkipTo::NextRow,
            true if self.word("SKIP PAST LAST ROW") => SkipTo::PastLastRow,
            true if self.word("SKIP TO NEXT ROW") => SkipTo::NextRow,
            true if self.word("SKIP TO FIRST") => SkipTo::First(self.name()?),
            true if self.word("SKIP TO LAST") => SkipTo::Last(self.name()?),
            true if self.word("SKIP TO") => SkipTo::Last(self.name()?),
            true => return self.expected("SKIP PAST LAST ROW or SKIP TO NEXT ROW"),
        };
        self.expect_word("PATTERN")?;
        self.expect_sign("(")?;
        let mut pattern = Vec::new();
        while pattern.is_empty() || !self.sign(")") {
            pattern.push(self.variable()?);
        }
        let within = if self.word("WITHIN") { Some(self.expr()?) } else { None };
        self.expect_word("DEFINE")?;
        let define: Vec<(Ident, Expr)> = self.list(|parser| {
            let name = parser.name()?;
            parser.expect_word("AS")?;
            Ok((name, parser.expr()?))
        })?;
        for (at, (name, _)) in define.iter().enumerate() {
            let is_given = define[..at].iter().any(|(other, _)| other.name == name.name);
            Self::once(is_given, &name.place, &format!("the condition of `{}`", name.name))?;
        }
        self.expect_sign(")")?;
        Ok(Matches { partition, order, measures, skip, pattern, within, define })
    }

    /// A variable of a pattern with its quantifier.
    fn variable(&mut self) -> Read<Variable> {
        for (sign, what) in [("(", "groups are"), ("|", "alternatives are"), ("{-", "`{-` is")] {
            if self.is_sign(sign) {
                let help = "use one query for each pattern";
                let message = format!("{what} not supported in a pattern");
                return Err(mistake(&self.place(), message, help));
            }
        }
        let name = self.name()?;
        let (least, most) = if self.sign("*") {
            (0, None)
        } else if self.sign("+") {
            (1, None)
        } else if self.sign("?") {
            (0, Some(1))
        } else if self.sign("{") {
            let least = if self.is_sign(",") { 0 } else { self.count()? as usize };
            let most = match self.sign(",") {
                false => Some(least),
                true if self.is_sign("}") => None,
                true => Some(self.count()? as usize),
            };
            self.expect_sign("}")?;
            (least, most)
        } else {
            (1, Some(1))
        };
        let reluctant = (least, most) != (1, Some(1)) && self.sign("?");
        Ok(Variable { name, least, most, reluctant })
    }
}
