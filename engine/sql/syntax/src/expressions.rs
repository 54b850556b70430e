//! Parser for expressions.
//!
//! It is a recursive descent parser with one method per precedence level, loosest first: `expr`
//! (`OR`), `and_expr`, `not_expr` with `comparison`, `sum`, `product`, `unary` and `primary`.
//! Special syntax, such as `a || b`, often becomes a plain function call. `nested` and `chain`
//! limit the depth of the tree.

use stormglass_sql_functions::types::{Arithmetic, SqlType};

use crate::tokens::{Parser, Token};
use crate::{
    Expr, ExprKind, FunctionCall, Ident, Over, SortKey, SqlResult, TextRange, error_at, fail_at,
};

/// Function names that are also reserved words.
const RESERVED_FUNCTIONS: [&str; 3] = ["LEFT", "RIGHT", "CAST"];

pub(super) fn plain_call(name: &str, location: &TextRange, args: Vec<Expr>) -> ExprKind {
    let name = Ident::new(name, location);
    ExprKind::Call(Box::new(FunctionCall { name, args, distinct: false, filter: None, over: None }))
}

/// Converts an interval of several units, such as `'1 02:30' DAY TO MINUTE`, to the last unit.
fn in_last_unit(text: &str, first: &str, last: &str) -> Option<String> {
    // Each unit, with how many of it make up the unit before it.
    const UNITS: [(&str, u64); 6] =
        [("YEAR", 0), ("MONTH", 12), ("DAY", 0), ("HOUR", 24), ("MINUTE", 60), ("SECOND", 60)];
    let index = |name: &str| UNITS.iter().position(|unit| unit.0.eq_ignore_ascii_case(name));
    let smaller = UNITS.get(index(first)? + 1..=index(last)?)?;
    let (sign, text) = text.strip_prefix('-').map_or(("", text), |rest| ("-", rest));
    let (whole, fraction) = text.split_at(text.find('.').unwrap_or(text.len()));
    let mut parts = whole.split([' ', ':', '-']).map(|part| part.parse::<u64>().ok());
    let mut total = parts.next()??;
    for (_, count) in smaller {
        let part = parts.next()?.filter(|part| part < count)?;
        total = total.checked_mul(*count)?.checked_add(part)?;
    }
    parts.next().is_none().then(|| format!("{sign}{total}{fraction}"))
}

/// Returns both parts of an operand of `OVERLAPS`.
fn period(expr: &Expr) -> SqlResult<&[Expr]> {
    match &expr.kind {
        ExprKind::Call(row) if row.name.name.eq_ignore_ascii_case("ROW") && row.args.len() == 2 => {
            Ok(&row.args)
        }
        _ => fail_at(
            &expr.location,
            "this is not a time period",
            "write (start, end) or (start, interval)",
        ),
    }
}

impl Parser<'_> {
    pub(super) fn finish_expr(&self, start: usize, kind: ExprKind) -> Expr {
        Expr { kind, location: self.range_from(start) }
    }

    pub(super) fn expr(&mut self) -> SqlResult<Expr> {
        self.nested(|parser| {
            let start = parser.location().start;
            let mut left = parser.and_expr()?;
            while parser.eat_keyword("OR") {
                parser.chain()?;
                let right = parser.and_expr()?;
                left = parser.finish_expr(start, ExprKind::Or(Box::new([left, right])));
            }
            Ok(left)
        })
    }

    fn and_expr(&mut self) -> SqlResult<Expr> {
        let start = self.location().start;
        let mut left = self.not_expr()?;
        while self.eat_keyword("AND") {
            self.chain()?;
            let right = self.not_expr()?;
            left = self.finish_expr(start, ExprKind::And(Box::new([left, right])));
        }
        Ok(left)
    }

    fn not_expr(&mut self) -> SqlResult<Expr> {
        let start = self.location().start;
        if self.eat_keyword("NOT") {
            let operand = self.nested(Self::not_expr)?;
            return Ok(self.finish_expr(start, ExprKind::Not(Box::new(operand))));
        }
        let mut left = self.sum()?;
        let mut is_chained = false;
        while let Some(kind) = self.comparison(&left)? {
            if std::mem::replace(&mut is_chained, true) {
                self.chain()?;
            }
            left = self.finish_expr(start, kind);
        }
        Ok(left)
    }

    /// Parses the comparison or predicate that follows `left`, if there is one.
    fn comparison(&mut self, left: &Expr) -> SqlResult<Option<ExprKind>> {
        // Each operator with its result for less, equal and greater.
        let operators = [
            ("=", [false, true, false]),
            ("<>", [true, false, true]),
            ("!=", [true, false, true]),
            ("<=", [true, true, false]),
            (">=", [false, true, true]),
            ("<", [true, false, false]),
            (">", [false, false, true]),
        ];
        let location = self.range_from(left.location.start);
        let negated = |kind: ExprKind, is_negated: bool| match is_negated {
            true => ExprKind::Not(Box::new(Expr { kind, location: location.clone() })),
            false => kind,
        };
        if let Some((_, orders)) = operators.iter().find(|(sign, _)| self.eat_symbol(sign)) {
            return Ok(Some(ExprKind::Compare(*orders, Box::new([left.clone(), self.sum()?]))));
        }
        if self.eat_keyword("IS") {
            let has_not = self.eat_keyword("NOT");
            let operand = || Box::new(left.clone());
            let kind = if self.eat_keyword("NULL") || self.eat_keyword("UNKNOWN") {
                ExprKind::IsNull(operand())
            } else if self.eat_keyword("TRUE") {
                ExprKind::Is(true, operand())
            } else if self.eat_keyword("FALSE") {
                ExprKind::Is(false, operand())
            } else if self.eat_keyword("DISTINCT FROM") {
                ExprKind::IsDistinct(Box::new([left.clone(), self.sum()?]))
            } else if self.eat_keyword("JSON") {
                let kinds = ["VALUE", "SCALAR", "ARRAY", "OBJECT"];
                let kind = kinds.into_iter().find(|kind| self.eat_keyword(kind)).unwrap_or("VALUE");
                let kind = self.finish_expr(location.start, ExprKind::Text(kind.into()));
                plain_call("IS JSON", &location, vec![left.clone(), kind])
            } else {
                return self.expected("NULL, TRUE, FALSE or DISTINCT FROM");
            };
            return Ok(Some(negated(kind, has_not)));
        }
        let negations = ["NOT BETWEEN", "NOT IN", "NOT LIKE", "NOT SIMILAR"];
        let has_not =
            negations.iter().any(|words| self.at_keyword(words)) && self.eat_keyword("NOT");
        let kind = if self.eat_keyword("BETWEEN") {
            self.between(left)?
        } else if self.eat_keyword("OVERLAPS") {
            let periods = [period(left)?, period(&self.sum()?)?].concat();
            plain_call("OVERLAPS", &location, periods)
        } else if self.eat_keyword("IN") {
            self.expect_symbol("(")?;
            let kind = if self.at_query() {
                ExprKind::InQuery(Box::new(left.clone()), Box::new(self.query()?))
            } else {
                ExprKind::In(Box::new(left.clone()), self.list(Self::expr)?)
            };
            self.expect_symbol(")")?;
            kind
        } else if self.eat_keyword("LIKE") {
            ExprKind::Like(self.pattern_operands(left)?)
        } else if self.eat_keyword("SIMILAR") {
            self.expect_keyword("TO")?;
            ExprKind::Similar(self.pattern_operands(left)?)
        } else {
            return Ok(None);
        };
        Ok(Some(negated(kind, has_not)))
    }

    fn between(&mut self, value: &Expr) -> SqlResult<ExprKind> {
        let is_symmetric = !self.eat_keyword("ASYMMETRIC") && self.eat_keyword("SYMMETRIC");
        let low = self.sum()?;
        self.expect_keyword("AND")?;
        let operands = [value.clone(), low, self.sum()?];
        Ok(match is_symmetric {
            true => plain_call("BETWEEN SYMMETRIC", &value.location, operands.into()),
            false => ExprKind::Between(Box::new(operands)),
        })
    }

    /// Returns `text`, followed by a pattern and its optional escape character.
    fn pattern_operands(&mut self, text: &Expr) -> SqlResult<Vec<Expr>> {
        let mut operands = vec![text.clone(), self.sum()?];
        operands.extend(self.clause("ESCAPE", Self::sum)?);
        Ok(operands)
    }

    fn sum(&mut self) -> SqlResult<Expr> {
        let start = self.location().start;
        let mut left = self.product()?;
        loop {
            let location = self.location();
            let kind = if self.eat_symbol("+") {
                ExprKind::Arithmetic(Arithmetic::Plus, Box::new([left, self.product()?]))
            } else if self.eat_symbol("-") {
                ExprKind::Arithmetic(Arithmetic::Minus, Box::new([left, self.product()?]))
            } else if self.eat_symbol("||") {
                plain_call("CONCAT", &location, vec![left, self.product()?])
            } else {
                return Ok(left);
            };
            self.chain()?;
            left = self.finish_expr(start, kind);
        }
    }

    fn product(&mut self) -> SqlResult<Expr> {
        let start = self.location().start;
        let mut left = self.unary()?;
        loop {
            let op = if self.eat_symbol("*") {
                Arithmetic::Times
            } else if self.eat_symbol("/") {
                Arithmetic::Divide
            } else if self.eat_symbol("%") {
                Arithmetic::Remainder
            } else {
                return Ok(left);
            };
            self.chain()?;
            let right = self.unary()?;
            left = self.finish_expr(start, ExprKind::Arithmetic(op, Box::new([left, right])));
        }
    }

    fn unary(&mut self) -> SqlResult<Expr> {
        let start = self.location().start;
        if self.eat_symbol("-") {
            let operand = self.nested(Self::unary)?;
            return Ok(self.finish_expr(start, ExprKind::Negative(Box::new(operand))));
        }
        let _ = self.eat_symbol("+");
        let operand = self.primary()?;
        self.accessors(operand)
    }

    /// Parses any `[index]` and `.field` after an operand.
    fn accessors(&mut self, operand: Expr) -> SqlResult<Expr> {
        let location = operand.location.clone();
        let kind = if self.eat_symbol("[") {
            let index = self.expr()?;
            self.expect_symbol("]")?;
            plain_call("[]", &location, vec![operand, index])
        } else if self.eat_symbol(".") {
            ExprKind::Field(Box::new(operand), self.expect_ident()?)
        } else {
            return Ok(operand);
        };
        let accessed = self.finish_expr(location.start, kind);
        self.nested(|parser| parser.accessors(accessed))
    }

    fn primary(&mut self) -> SqlResult<Expr> {
        let location = self.location();
        let kind = match self.peek().clone() {
            Token::Number(number) => {
                self.next();
                ExprKind::Number(number)
            }
            Token::Text(text) => {
                self.next();
                ExprKind::Text(text)
            }
            Token::Symbol("(") => {
                self.next();
                let kind = match self.at_query() {
                    true => ExprKind::Query(Box::new(self.query()?)),
                    false => match self.list(Self::expr)? {
                        mut values if values.len() == 1 => values.remove(0).kind,
                        values => plain_call("ROW", &location, values),
                    },
                };
                self.expect_symbol(")")?;
                kind
            }
            Token::Word(_) | Token::Quoted(_) => self.keyword_or_name()?,
            _ => return self.expected("an expression"),
        };
        Ok(self.finish_expr(location.start, kind))
    }

    /// Parses a primary expression that begins with a keyword or identifier.
    fn keyword_or_name(&mut self) -> SqlResult<ExprKind> {
        if self.eat_keyword("NULL") {
            return Ok(ExprKind::Null);
        }
        if !matches!(self.peek_second(), Token::Symbol("(" | ".")) {
            if self.eat_keyword("TRUE") {
                return Ok(ExprKind::Bool(true));
            }
            if self.eat_keyword("FALSE") {
                return Ok(ExprKind::Bool(false));
            }
        }
        if self.eat_keyword("CASE") {
            return self.case();
        }
        if matches!(self.peek_second(), Token::Symbol("["))
            && let Some(name) =
                ["ARRAY", "MAP", "MULTISET"].into_iter().find(|name| self.at_keyword(name))
        {
            let location = self.next().1;
            self.next();
            let values = self.list(Self::expr)?;
            self.expect_symbol("]")?;
            return Ok(plain_call(name, &location, values));
        }
        if self.eat_keyword("EXISTS") {
            return Ok(ExprKind::Exists(Box::new(self.in_parens(Self::query)?)));
        }
        if let Token::Text(text) = self.peek_second().clone() {
            // A typed literal. Its fractional digits give the precision of a time.
            let digits = text.trim().split_once('.').map_or(0, |(_, rest)| rest.len().min(9) as u8);
            for (word, ty) in [
                ("X", SqlType::Bytes),
                ("DATE", SqlType::Date),
                ("TIME", SqlType::Time(digits)),
                ("TIMESTAMP", SqlType::Timestamp(digits)),
            ] {
                if self.eat_keyword(word) {
                    self.next();
                    return Ok(ExprKind::Typed(ty, text));
                }
            }
        }
        if matches!(self.peek_second(), Token::Text(_) | Token::Number(_))
            && self.eat_keyword("INTERVAL")
        {
            return self.interval();
        }
        if matches!(self.peek_second(), Token::Symbol("(")) {
            let location = self.location();
            let name = match RESERVED_FUNCTIONS.iter().find(|name| self.at_keyword(name)) {
                Some(name) => Ident { name: name.to_string(), location: self.next().1 },
                None => self.expect_ident()?,
            };
            self.next();
            return self.call(name, location);
        }
        let mut parts = vec![self.expect_ident()?];
        while self.eat_symbol(".") {
            parts.push(self.expect_ident()?);
        }
        Ok(ExprKind::Name(parts))
    }

    fn interval(&mut self) -> SqlResult<ExprKind> {
        let (token, location) = self.next();
        let (Token::Text(number) | Token::Number(number)) = &token else {
            return self.expected("a number");
        };
        let (number, (unit, precision)) = (number.trim(), self.interval_unit()?);
        let leading = number.trim_start_matches(['+', '-', '0']);
        let digits = leading.bytes().take_while(u8::is_ascii_digit).count();
        // SQL allows two leading digits unless a precision is given.
        let precision = precision.unwrap_or(2);
        if digits > precision && matches!(token, Token::Text(_)) {
            let name = &unit.name;
            let message = format!("'{number}' has more digits than {name}({precision})");
            let help = format!("write {name}({digits}), or use a longer unit");
            self.findings.tolerated.push(error_at(&location, message, help));
        }
        if !self.eat_keyword("TO") {
            return Ok(ExprKind::Interval(number.to_string(), unit));
        }
        let (last, _) = self.interval_unit()?;
        match in_last_unit(number, &unit.name, &last.name) {
            Some(number) => Ok(ExprKind::Interval(number, last)),
            None => {
                let message = format!("'{number}' is not a valid {} TO {}", unit.name, last.name);
                let help = "write, for example, '1 02:30:00' DAY TO SECOND or '1-6' YEAR TO MONTH";
                fail_at(&location, message, help)
            }
        }
    }

    /// Parses a unit and its optional number of digits.
    fn interval_unit(&mut self) -> SqlResult<(Ident, Option<usize>)> {
        let unit = self.expect_ident()?;
        if !self.at_symbol("(") {
            return Ok((unit, None));
        }
        let digits = self.paren_list(|parser| match parser.peek().clone() {
            Token::Number(digits) => {
                parser.next();
                Ok(digits.parse().ok())
            }
            _ => parser.expected("a number of digits"),
        })?;
        Ok((unit, digits[0]))
    }

    fn case(&mut self) -> SqlResult<ExprKind> {
        let operand = if self.at_keyword("WHEN") { None } else { Some(Box::new(self.expr()?)) };
        let mut when = Vec::new();
        while self.eat_keyword("WHEN") {
            let values =
                if operand.is_some() { self.list(Self::expr)? } else { vec![self.expr()?] };
            let condition = match &values[..] {
                [only] => only.clone(),
                _ => {
                    let location = self.range_from(values[0].location.start);
                    Expr { kind: plain_call(crate::WHEN_LIST, &location, values), location }
                }
            };
            self.expect_keyword("THEN")?;
            when.push((condition, self.expr()?));
        }
        if when.is_empty() {
            return self.expected("WHEN");
        }
        let otherwise = self.clause("ELSE", Self::expr)?.map(Box::new);
        self.expect_keyword("END")?;
        Ok(ExprKind::Case { operand, when, otherwise })
    }

    /// Parses the rest of a call after its `(`.
    fn call(&mut self, name: Ident, location: TextRange) -> SqlResult<ExprKind> {
        if !self.is_user_call(&name) {
            return self.built_in_call(name, location);
        }
        // The arguments are parsed as those of `COUNT`. With `DISTINCT`, `FILTER` or `OVER`, the
        // function must be an aggregate, and its stub receives the count of its first argument.
        let count = Ident { name: "COUNT".into(), ..name.clone() };
        let args = match self.built_in_call(count, location.clone())? {
            ExprKind::Call(mut call)
                if call.distinct || call.filter.is_some() || call.over.is_some() =>
            {
                call.args.truncate(1);
                vec![self.finish_expr(location.start, ExprKind::Call(call))]
            }
            ExprKind::Call(call) => call.args,
            other => vec![self.finish_expr(location.start, other)],
        };
        let code = self.given_function(&name.name);
        Ok(ExprKind::UserCall(name, args, code))
    }

    fn built_in_call(&mut self, name: Ident, location: TextRange) -> SqlResult<ExprKind> {
        let upper = name.name.to_ascii_uppercase();
        if let Some(call) = self.json_call(&upper, &location)? {
            return Ok(call);
        }
        let kind = match upper.as_str() {
            "CAST" | "TRY_CAST" => self.cast_arguments(upper == "TRY_CAST", &location)?,
            "EXTRACT" => {
                let unit = self.expect_ident()?;
                self.expect_keyword("FROM")?;
                let function = match unit.name.to_ascii_uppercase().as_str() {
                    "DAY" => "DAYOFMONTH".to_string(),
                    "DOY" => "DAYOFYEAR".to_string(),
                    "DOW" => "DAYOFWEEK".to_string(),
                    other => other.to_string(),
                };
                plain_call(&function, &unit.location, vec![self.expr()?])
            }
            "ANY" | "SOME" if self.at_query() => {
                let query = ExprKind::Query(Box::new(self.query()?));
                plain_call(&upper, &location, vec![self.finish_expr(location.start, query)])
            }
            "POSITION" => {
                let needle = self.sum()?;
                self.expect_keyword("IN")?;
                let mut args = vec![needle, self.expr()?];
                args.extend(self.clause("FROM", Self::expr)?);
                plain_call(&upper, &location, args)
            }
            "TRIM" => {
                let sides = [("LEADING", "LTRIM"), ("TRAILING", "RTRIM"), ("BOTH", "BTRIM")];
                let side = sides.iter().find(|(side, _)| self.eat_keyword(side));
                let name = side.map_or("BTRIM", |(_, name)| name);
                let has_only_text = self.eat_keyword("FROM");
                let mut args = vec![self.expr()?];
                if !has_only_text && self.eat_keyword("FROM") {
                    args.insert(0, self.expr()?);
                }
                plain_call(name, &location, args)
            }
            _ => return self.ordinary_call(name, location),
        };
        self.expect_symbol(")").map(|()| kind)
    }

    /// Parses a list of arguments, and the clauses of aggregates.
    fn ordinary_call(&mut self, name: Ident, location: TextRange) -> SqlResult<ExprKind> {
        let upper = name.name.to_ascii_uppercase();
        let mut function =
            FunctionCall { name, args: Vec::new(), distinct: false, filter: None, over: None };
        if upper == "COUNT" && self.eat_symbol("*") {
            self.expect_symbol(")")?;
        } else if !self.eat_symbol(")") {
            function.distinct = !self.eat_keyword("ALL") && self.eat_keyword("DISTINCT");
            function.args.push(self.expr()?);
            // The keywords that can separate this function's arguments in place of commas.
            let words: &[&str] = match upper.as_str() {
                "SUBSTRING" | "SUBSTR" => &["FROM", "FOR"],
                "FLOOR" | "CEIL" | "CEILING" => &["TO"],
                "OVERLAY" => &["PLACING", "FROM", "FOR"],
                _ => &[],
            };
            while self.eat_symbol(",")
                || words.get(function.args.len() - 1).is_some_and(|word| self.eat_keyword(word))
            {
                function.args.push(self.expr()?);
            }
            // `IGNORE NULLS` becomes a filter on the argument.
            if upper == "ARRAY_AGG"
                && !self.eat_keyword("RESPECT NULLS")
                && self.eat_keyword("IGNORE NULLS")
            {
                let is_null = ExprKind::IsNull(Box::new(function.args[0].clone()));
                let is_null = Box::new(self.finish_expr(location.start, is_null));
                function.filter = Some(self.finish_expr(location.start, ExprKind::Not(is_null)));
            }
            if self.at_keyword("ORDER") || self.at_keyword("ON") {
                let message = format!("{upper} supports no ORDER BY or ON clause");
                return fail_at(&self.location(), message, "remove the clause");
            }
            self.expect_symbol(")")?;
        }
        if self.at_keyword("WITHIN GROUP") {
            let help = "sort in a subquery";
            return fail_at(&self.location(), "WITHIN GROUP is not supported", help);
        }
        if self.at_keyword("FILTER") && matches!(self.peek_second(), Token::Symbol("(")) {
            self.next();
            self.next();
            self.expect_keyword("WHERE")?;
            let condition = self.expr()?;
            function.filter = Some(match function.filter.take() {
                Some(other) => {
                    self.finish_expr(location.start, ExprKind::And(Box::new([other, condition])))
                }
                None => condition,
            });
            self.expect_symbol(")")?;
        }
        function.over = self.clause("OVER", Self::over)?;
        self.findings.calls.push(function.clone());
        Ok(ExprKind::Call(Box::new(function)))
    }

    pub(super) fn over(&mut self) -> SqlResult<Over> {
        let mut over = Over::default();
        if !self.eat_symbol("(") {
            return Ok(Over { base: Some(self.expect_ident()?), ..over });
        }
        if !["PARTITION BY", "ROWS", "RANGE"].iter().any(|word| self.at_keyword(word)) {
            over.base = self.eat_ident();
        }
        over.partition = self.list_after("PARTITION BY", Self::expr)?;
        over.order = self.list_after("ORDER BY", Self::sort_key)?;
        let rows = self.eat_keyword("ROWS");
        if rows || self.eat_keyword("RANGE") {
            let between = self.eat_keyword("BETWEEN");
            let preceding = if self.eat_keyword("UNBOUNDED PRECEDING") {
                None
            } else if self.eat_keyword("CURRENT ROW") {
                self.needs_flink_2(!rows, "RANGE that begins at CURRENT ROW");
                Some(self.finish_expr(self.location().start, ExprKind::Null))
            } else {
                let bound = self.sum()?;
                self.expect_keyword("PRECEDING")?;
                Some(bound)
            };
            if between {
                self.expect_keyword("AND")?;
                self.expect_keyword("CURRENT ROW")?;
            }
            over.frame = Some((rows, preceding));
        }
        self.expect_symbol(")")?;
        Ok(over)
    }

    pub(super) fn sort_key(&mut self) -> SqlResult<SortKey> {
        let key = self.expr()?;
        let descending = self.eat_keyword("DESC");
        let _ = !descending && self.eat_keyword("ASC");
        // By default, null is the smallest value.
        let nulls_first =
            self.eat_keyword("NULLS FIRST") || !self.eat_keyword("NULLS LAST") && !descending;
        Ok(SortKey { expr: key, descending, nulls_first })
    }
}
