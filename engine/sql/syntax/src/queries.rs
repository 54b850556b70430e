//! Parser for queries.

use crate::tokens::{Parser, Token};
use crate::{
    Direction, Expr, ExprKind, Ident, JoinClause, MatchRecognize, Query, QueryBody, Select,
    SelectItem, SetOperator, SkipTo, SqlResult, TableRef, TableRefKind, Variable, WindowCall,
    error_at, fail_at, or_use_flink, unsupported,
};

impl Parser<'_> {
    /// Whether the next token begins a query.
    pub(super) fn at_query(&self) -> bool {
        self.at_keyword("SELECT") || self.at_keyword("WITH") || self.at_keyword("VALUES")
    }

    pub(super) fn query(&mut self) -> SqlResult<Query> {
        self.nested(|parser| {
            let start = parser.location().start;
            let with = parser.list_after("WITH", |parser| {
                let name = parser.expect_ident()?;
                let columns = parser.column_list()?;
                parser.expect_keyword("AS")?;
                Ok((name, columns, parser.in_parens(Self::query)?))
            })?;
            let body = parser.union()?;
            let order = parser.list_after("ORDER BY", Self::sort_key)?;
            let (mut limit, mut offset) = (None, None);
            loop {
                let location = parser.location();
                if parser.eat_keyword("LIMIT") {
                    Self::reject_duplicate(limit.is_some(), &location, "the limit")?;
                    limit = Some(parser.count()?);
                } else if parser.eat_keyword("OFFSET") {
                    Self::reject_duplicate(offset.is_some(), &location, "OFFSET")?;
                    offset = Some(parser.count()?);
                    let _ = parser.eat_keyword("ROWS") || parser.eat_keyword("ROW");
                } else if parser.eat_keyword("FETCH") {
                    Self::reject_duplicate(limit.is_some(), &location, "the limit")?;
                    let _ = parser.eat_keyword("FIRST") || parser.eat_keyword("NEXT");
                    limit = Some(parser.count()?);
                    let _ = parser.eat_keyword("ROWS") || parser.eat_keyword("ROW");
                    parser.expect_keyword("ONLY")?;
                } else {
                    break;
                }
            }
            let offset = offset.unwrap_or(0);
            Ok(Query { with, body, order, limit, offset, location: parser.range_from(start) })
        })
    }

    fn count(&mut self) -> SqlResult<u32> {
        if let Token::Number(number) = self.peek()
            && let Ok(count) = number.parse()
        {
            self.next();
            return Ok(count);
        }
        self.expected("a number of rows")
    }

    fn union(&mut self) -> SqlResult<QueryBody> {
        let start = self.location().start;
        let mut left = self.intersection()?;
        loop {
            let operator = if self.eat_keyword("UNION") {
                SetOperator::Union
            } else if self.eat_keyword("EXCEPT") || self.eat_keyword("MINUS") {
                SetOperator::Except
            } else {
                return Ok(left);
            };
            self.chain()?;
            let all = self.set_quantifier();
            let sides = Box::new([left, self.intersection()?]);
            left = QueryBody::Set { operator, all, sides, location: self.range_from(start) };
        }
    }

    fn intersection(&mut self) -> SqlResult<QueryBody> {
        let start = self.location().start;
        let mut left = self.body()?;
        while self.eat_keyword("INTERSECT") {
            self.chain()?;
            let all = self.set_quantifier();
            let (operator, sides) = (SetOperator::Intersect, Box::new([left, self.body()?]));
            left = QueryBody::Set { operator, all, sides, location: self.range_from(start) };
        }
        Ok(left)
    }

    /// Parses an optional `ALL` or `DISTINCT`. Returns true for `ALL`.
    fn set_quantifier(&mut self) -> bool {
        let all = self.eat_keyword("ALL");
        let _ = !all && self.eat_keyword("DISTINCT");
        all
    }

    fn body(&mut self) -> SqlResult<QueryBody> {
        if self.at_symbol("(") {
            return Ok(QueryBody::Query(Box::new(self.in_parens(Self::query)?)));
        }
        if self.eat_keyword("VALUES") {
            let rows = self.list(|parser| match parser.at_symbol("(") {
                true => parser.paren_list(Self::expr),
                false if parser.eat_keyword("ROW") => parser.paren_list(Self::expr),
                false => Ok(vec![parser.expr()?]),
            })?;
            return Ok(QueryBody::Values(rows));
        }
        let start = self.location().start;
        self.expect_keyword("SELECT")?;
        let distinct = self.eat_keyword("DISTINCT");
        let _ = !distinct && self.eat_keyword("ALL");
        let items = self.list(Self::select_item)?;
        let from = if self.eat_keyword("FROM") { self.join_clauses()? } else { Vec::new() };
        let filter = self.clause("WHERE", Self::expr)?;
        let (group, grouping_sets) = self.clause("GROUP BY", Self::group_by)?.unwrap_or_default();
        let having = self.clause("HAVING", Self::expr)?;
        let window = |parser: &mut Self| {
            let name = parser.expect_ident()?;
            parser.expect_keyword("AS")?;
            Ok((name, parser.over()?))
        };
        let windows = self.list_after("WINDOW", window)?;
        self.needs_flink_2(self.at_keyword("QUALIFY"), "QUALIFY");
        let qualify = self.clause("QUALIFY", Self::expr)?;
        let location = self.range_from(start);
        Ok(QueryBody::Select(Box::new(Select {
            distinct,
            items,
            from,
            filter,
            group,
            grouping_sets,
            having,
            windows,
            qualify,
            reads_watermark: self.has_read("CURRENT_WATERMARK", start),
            location,
        })))
    }

    fn select_item(&mut self) -> SqlResult<SelectItem> {
        let start = self.location().start;
        if self.eat_symbol("*") {
            return Ok(SelectItem::Wildcard(None, self.range_from(start)));
        }
        if self.at_table_wildcard() {
            let table = self.expect_ident()?;
            self.next();
            self.next();
            return Ok(SelectItem::Wildcard(Some(table), self.range_from(start)));
        }
        Ok(SelectItem::Expr(self.expr()?, self.alias_name()?))
    }

    fn alias_name(&mut self) -> SqlResult<Option<Ident>> {
        Ok(self.clause("AS", Self::new_name)?.or_else(|| self.eat_ident()))
    }

    /// Parses an optional list of column names in parentheses.
    pub(super) fn column_list(&mut self) -> SqlResult<Vec<Ident>> {
        if self.at_symbol("(") { self.paren_list(Self::expect_ident) } else { Ok(Vec::new()) }
    }

    /// Reads the kind of a join. Returns whether it keeps unmatched left rows, and right rows.
    fn kept_sides(&mut self) -> (bool, bool) {
        for (keyword, kept) in
            [("LEFT", (true, false)), ("RIGHT", (false, true)), ("FULL", (true, true))]
        {
            if self.eat_keyword(keyword) {
                self.eat_keyword("OUTER");
                return kept;
            }
        }
        self.eat_keyword("INNER");
        (false, false)
    }

    fn join_clauses(&mut self) -> SqlResult<Vec<JoinClause>> {
        let cross_join = |source| JoinClause {
            source,
            keeps_left: false,
            keeps_right: false,
            on: None,
            using: None,
        };
        let mut clauses = vec![cross_join(self.table_ref()?)];
        let mut has_comma = false;
        loop {
            if clauses.len() > 1 {
                self.chain()?;
            }
            if self.eat_symbol(",") {
                has_comma = true;
                clauses.push(cross_join(self.table_ref()?));
                continue;
            }
            let start = self.location();
            let is_natural = self.eat_keyword("NATURAL");
            let cross = self.eat_keyword("CROSS");
            let (keeps_left, keeps_right) = if cross { (false, false) } else { self.kept_sides() };
            if !self.eat_keyword("JOIN") {
                // Without `JOIN`, the list ends here, unless a word such as `LEFT` was consumed.
                return match self.location() == start {
                    true => Ok(clauses),
                    false => self.expected("JOIN"),
                };
            }
            // Databases disagree on whether the comma or the join binds more tightly.
            if has_comma && keeps_right {
                let message = "RIGHT JOIN and FULL JOIN are not supported after a comma";
                return fail_at(
                    &start,
                    message,
                    or_use_flink("write CROSS JOIN, or join in a subquery"),
                );
            }
            let source = self.table_ref()?;
            let using = match !is_natural && !cross && self.eat_keyword("USING") {
                true => Some(self.paren_list(Self::expect_ident)?),
                false => is_natural.then(Vec::new),
            };
            if cross && self.at_keyword("ON CONFLICT") {
                let message = "ON CONFLICT directly follows a CROSS JOIN";
                let error = error_at(&self.location(), message, "put WHERE TRUE between them");
                self.findings.refused_by_flink.push(error);
            }
            let on = match cross || using.is_some() {
                true => None,
                false if self.eat_keyword("ON") => Some(self.expr()?),
                false => return self.expected("ON"),
            };
            clauses.push(JoinClause { source, keeps_left, keeps_right, on, using });
        }
    }

    fn table_ref(&mut self) -> SqlResult<TableRef> {
        let start = self.location().start;
        let kind = self.nested(Self::table_primary)?.kind;
        let source = self.with_alias(kind, start)?;
        let Some(matches) = self.clause("MATCH_RECOGNIZE", Self::match_recognize)? else {
            return Ok(source);
        };
        self.with_alias(TableRefKind::Matches(Box::new(source), Box::new(matches)), start)
    }

    fn with_alias(&mut self, kind: TableRefKind, start: usize) -> SqlResult<TableRef> {
        let alias = self.alias_name()?;
        let columns = if alias.is_some() { self.column_list()? } else { Vec::new() };
        Ok(TableRef { kind, alias, columns, location: self.range_from(start) })
    }

    fn table_primary(&mut self) -> SqlResult<TableRef> {
        let start = self.location().start;
        let lateral = self.eat_keyword("LATERAL");
        let kind = if self.eat_symbol("(") {
            let rows = match self.at_query() || self.at_symbol("(") {
                true => TableRefKind::Query { query: Box::new(self.query()?), lateral },
                false => return self.expected("SELECT"),
            };
            self.expect_symbol(")")?;
            rows
        } else if self.at_keyword("TABLE") && matches!(self.peek_second(), Token::Symbol("(")) {
            self.next();
            self.in_parens(Self::table_function)?
        } else if self.eat_keyword("UNNEST") {
            let Ok([collection]) = <[Expr; 1]>::try_from(self.paren_list(Self::expr)?) else {
                return unsupported(&self.range_from(start), "UNNEST of several collections");
            };
            self.needs_flink_2(self.at_keyword("WITH ORDINALITY"), "WITH ORDINALITY");
            TableRefKind::Unnest { collection, has_ordinality: self.eat_keyword("WITH ORDINALITY") }
        } else if !lateral && matches!(self.peek_second(), Token::Symbol("(")) {
            let call = self.table_function()?;
            self.needs_flink_2(true, "table function without TABLE(...) around it");
            call
        } else {
            let name = self.table_name()?;
            let time = self.clause("FOR SYSTEM_TIME AS OF", Self::expr)?;
            if time.is_some() {
                self.findings.read_as_of.push(name.clone());
            }
            TableRefKind::Table(name, time)
        };
        Ok(TableRef { kind, alias: None, columns: Vec::new(), location: self.range_from(start) })
    }

    /// Parses a window function, a changelog function or a user-defined table function. The last is
    /// represented as an `UNNEST` of its call.
    fn table_function(&mut self) -> SqlResult<TableRefKind> {
        let name = self.expect_ident()?;
        let (function, location) = (name.name.to_ascii_uppercase(), name.location.clone());
        if ["TUMBLE", "HOP", "CUMULATE", "SESSION"].contains(&&*function) {
            return self.window_arguments(name);
        }
        if let Some(&direction) =
            Direction::ALL.iter().find(|direction| direction.name() == function)
        {
            return self.changelog_arguments(direction);
        }
        if !self.is_user_call(&name) {
            return unsupported(&location, &format!("the table function {}", name.name));
        }
        let args = self.paren_list(Self::expr);
        if args.is_err() && (self.at_keyword("TABLE") || self.peek_second().is_word("TABLE")) {
            return unsupported(&location, &format!("the process table function {}", name.name));
        }
        let code = self.given_function(&name.name);
        let collection = Expr { kind: ExprKind::UserCall(name, args?, code), location };
        Ok(TableRefKind::Unnest { collection, has_ordinality: false })
    }

    /// Parses the arguments of a call like `TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' HOUR)`.
    fn window_arguments(&mut self, name: Ident) -> SqlResult<TableRefKind> {
        let (mut table, mut time, mut partition) = (None, None, Vec::new());
        let mut lengths = Vec::new();
        self.expect_symbol("(")?;
        loop {
            let mut label = None;
            if let (Token::Word(word), Token::Symbol("=>")) =
                (self.peek().clone(), self.peek_second())
            {
                label = Some(Ident { name: word, location: self.next().1 });
                self.next();
            }
            let expect = |wanted: &str| match &label {
                Some(label) if !label.name.eq_ignore_ascii_case(wanted) => {
                    let message = format!("this argument is called {wanted}, not {}", label.name);
                    fail_at(&label.location, message, format!("write {wanted} =>"))
                }
                _ => Ok(()),
            };
            if self.at_keyword("DESCRIPTOR") {
                expect("TIMECOL")?;
                Self::reject_duplicate(time.is_some(), &self.location(), "DESCRIPTOR")?;
                self.next();
                time = Some(self.in_parens(Self::expr)?);
            } else if table.is_none() {
                expect("DATA")?;
                let _ = self.eat_keyword("TABLE");
                table = Some(self.table_primary()?);
                if self.eat_keyword("PARTITION BY") {
                    partition = match self.at_symbol("(") {
                        true => self.paren_list(Self::expr)?,
                        false => vec![self.expr()?],
                    };
                }
            } else {
                lengths.push((label, self.expr()?));
            }
            if !self.eat_symbol(",") {
                break;
            }
        }
        self.expect_symbol(")")?;
        let (Some(table), Some(time)) = (table, time) else {
            let message = format!("{} takes a table and its event time", name.name);
            let help = "write TABLE(TUMBLE(TABLE t, DESCRIPTOR(time), INTERVAL '10' SECOND))";
            return fail_at(&name.location, message, help);
        };
        Ok(TableRefKind::Windows(Box::new(table), WindowCall { name, partition, time, lengths }))
    }

    fn match_recognize(&mut self) -> SqlResult<MatchRecognize> {
        self.expect_symbol("(")?;
        let partition = self.list_after("PARTITION BY", Self::expr)?;
        self.expect_keyword("ORDER BY")?;
        let order = self.list(Self::sort_key)?;
        let measure = |parser: &mut Self| {
            let expr = parser.expr()?;
            parser.expect_keyword("AS")?;
            Ok((expr, parser.expect_ident()?))
        };
        let measures = self.list_after("MEASURES", measure)?;
        if self.at_keyword("ALL ROWS PER MATCH") {
            let help = "write ONE ROW PER MATCH";
            return fail_at(&self.location(), "ALL ROWS PER MATCH is not supported", help);
        }
        let _ = self.eat_keyword("ONE ROW PER MATCH");
        let skip = match self.eat_keyword("AFTER MATCH") {
            false => SkipTo::NextRow,
            true if self.eat_keyword("SKIP PAST LAST ROW") => SkipTo::PastLastRow,
            true if self.eat_keyword("SKIP TO NEXT ROW") => SkipTo::NextRow,
            true if self.eat_keyword("SKIP TO FIRST") => SkipTo::First(self.expect_ident()?),
            true if self.eat_keyword("SKIP TO LAST") => SkipTo::Last(self.expect_ident()?),
            true if self.eat_keyword("SKIP TO") => SkipTo::Last(self.expect_ident()?),
            true => return self.expected("SKIP PAST LAST ROW or SKIP TO NEXT ROW"),
        };
        self.expect_keyword("PATTERN")?;
        self.expect_symbol("(")?;
        let mut pattern = Vec::new();
        while pattern.is_empty() || !self.eat_symbol(")") {
            pattern.push(self.variable()?);
        }
        let within = self.clause("WITHIN", Self::expr)?;
        self.expect_keyword("DEFINE")?;
        let define: Vec<(Ident, Expr)> = self.list(|parser| {
            let name = parser.expect_ident()?;
            parser.expect_keyword("AS")?;
            Ok((name, parser.expr()?))
        })?;
        for (at, (name, _)) in define.iter().enumerate() {
            let is_given = define[..at].iter().any(|(other, _)| other.name == name.name);
            let clause = format!("the condition of `{}`", name.name);
            Self::reject_duplicate(is_given, &name.location, &clause)?;
        }
        self.expect_symbol(")")?;
        Ok(MatchRecognize { partition, order, measures, skip, pattern, within, define })
    }

    /// Parses a pattern variable with its quantifier, such as `A`, `B+?` or `C{1,3}`.
    fn variable(&mut self) -> SqlResult<Variable> {
        for (symbol, construct) in
            [("(", "groups are"), ("|", "alternatives are"), ("{-", "`{-` is")]
        {
            if self.at_symbol(symbol) {
                let help = "use one query for each pattern";
                let message = format!("{construct} not supported in a pattern");
                return fail_at(&self.location(), message, help);
            }
        }
        let name = self.expect_ident()?;
        let (min, max) = if self.eat_symbol("*") {
            (0, None)
        } else if self.eat_symbol("+") {
            (1, None)
        } else if self.eat_symbol("?") {
            (0, Some(1))
        } else if self.eat_symbol("{") {
            let least = if self.at_symbol(",") { 0 } else { self.count()? as usize };
            let most = match self.eat_symbol(",") {
                false => Some(least),
                true if self.at_symbol("}") => None,
                true => Some(self.count()? as usize),
            };
            self.expect_symbol("}")?;
            (least, most)
        } else {
            (1, Some(1))
        };
        let reluctant = (min, max) != (1, Some(1)) && self.eat_symbol("?");
        Ok(Variable { name, min, max, reluctant })
    }
}
