//! Parser for the JSON functions. Their clauses become plain arguments and calls.

use stormglass_sql_functions::types::SqlType;

use crate::expressions::plain_call;
use crate::tokens::Parser;
use crate::{Expr, ExprKind, SqlResult, TextRange, fail_at};

fn call(name: &str, location: &TextRange, args: Vec<Expr>) -> Expr {
    Expr { kind: plain_call(name, location, args), location: location.clone() }
}

/// Converts a value to its JSON text. A null becomes the text `null` if `keeps_null` is set, and
/// otherwise stays null.
fn to_json(value: Expr, keeps_null: bool) -> Expr {
    let location = value.location.clone();
    let builds_json = |name: &str| {
        let builders = ["JSON", "JSON_OBJECT", "JSON_ARRAY", "JSON_OBJECTAGG", "JSON_ARRAYAGG"];
        builders.iter().any(|builder| builder.eq_ignore_ascii_case(name))
    };
    let json = match &value.kind {
        ExprKind::Call(inner) if builds_json(&inner.name.name) => value,
        _ => call("JSON_STRING", &location, vec![value]),
    };
    let null = Expr { kind: ExprKind::Text("null".into()), location: location.clone() };
    if keeps_null { call("COALESCE", &location, vec![json, null]) } else { json }
}

impl Parser<'_> {
    /// Parses the rest of a call after its `(`, if the function is one with clauses for JSON.
    pub(super) fn json_call(
        &mut self,
        name: &str,
        location: &TextRange,
    ) -> SqlResult<Option<ExprKind>> {
        let kind = match name {
            "JSON_VALUE" | "JSON_QUERY" | "JSON_EXISTS" => self.json_path_call(name, location)?,
            "JSON_OBJECT" | "JSON_OBJECTAGG" => {
                let members = self.list_before_end(Self::json_member)?;
                let keeps_null = self.on_null().unwrap_or(true);
                let pair = |(key, value)| vec![key, to_json(value, keeps_null)];
                let pairs = members.into_iter().map(pair);
                let args = match name {
                    "JSON_OBJECT" => pairs.flatten().collect(),
                    _ => pairs.map(|pair| call("ARRAY", location, pair)).collect(),
                };
                plain_call(name, location, args)
            }
            "JSON_ARRAY" | "JSON_ARRAYAGG" => {
                let values = self.list_before_end(Self::expr)?;
                let keeps_null = self.on_null().unwrap_or(false);
                let args = values.into_iter().map(|value| to_json(value, keeps_null));
                plain_call(name, location, args.collect())
            }
            _ => return Ok(None),
        };
        self.expect_symbol(")")?;
        Ok(Some(kind))
    }

    /// Parses a list that may be empty.
    fn list_before_end<T>(&mut self, item: fn(&mut Self) -> SqlResult<T>) -> SqlResult<Vec<T>> {
        if self.at_symbol(")") { Ok(Vec::new()) } else { self.list(item) }
    }

    fn json_member(&mut self) -> SqlResult<(Expr, Expr)> {
        self.eat_keyword("KEY");
        let key = self.expr()?;
        if !self.eat_symbol(",") && !self.eat_symbol(":") {
            self.expect_keyword("VALUE")?;
        }
        Ok((key, self.expr()?))
    }

    /// Parses `NULL ON NULL` (true) or `ABSENT ON NULL` (false).
    fn on_null(&mut self) -> Option<bool> {
        let keeps = self.eat_keyword("NULL ON NULL");
        (keeps || self.eat_keyword("ABSENT ON NULL")).then_some(keeps)
    }

    /// Parses the arguments of `JSON_VALUE`, `JSON_QUERY` or `JSON_EXISTS`.
    fn json_path_call(&mut self, name: &str, location: &TextRange) -> SqlResult<ExprKind> {
        let expr = |kind| Expr { kind, location: location.clone() };
        let text = |text: &str| ExprKind::Text(text.into());
        let cast = |operand, to| ExprKind::Cast { operand: Box::new(operand), to, is_try: false };
        let mut args = vec![self.expr()?];
        self.expect_symbol(",")?;
        args.push(self.expr()?);
        let default = if name == "JSON_EXISTS" { ExprKind::Bool(false) } else { ExprKind::Null };
        // `ON EMPTY` and `ON ERROR` each become two arguments: the result, and whether the call
        // fails instead.
        let mut on_empty = [default, ExprKind::Bool(false)];
        let mut on_error = on_empty.clone();
        let returned = self.clause("RETURNING", Self::data_type)?;
        if name == "JSON_QUERY" {
            let forms = ["WITH CONDITIONAL", "WITH UNCONDITIONAL", "WITHOUT", "WITH"];
            let form = forms.into_iter().find(|form| self.eat_keyword(form));
            if form.is_some() {
                self.eat_keyword("ARRAY");
                self.expect_keyword("WRAPPER")?;
            }
            args.push(expr(text(form.unwrap_or("WITHOUT").trim_start_matches("WITH "))));
        }
        while !self.at_symbol(")") {
            let results = match name {
                "JSON_EXISTS" => vec![
                    ("TRUE", ExprKind::Bool(true)),
                    ("FALSE", ExprKind::Bool(false)),
                    ("UNKNOWN", ExprKind::Null),
                ],
                _ => vec![
                    ("NULL", ExprKind::Null),
                    ("EMPTY ARRAY", text("[]")),
                    ("EMPTY OBJECT", text("{}")),
                ],
            };
            let fails = self.eat_keyword("ERROR");
            let result =
                match results.into_iter().find(|(words, _)| !fails && self.eat_keyword(words)) {
                    Some((_, result)) => result,
                    None if fails => ExprKind::Null,
                    None if name == "JSON_VALUE" && self.eat_keyword("DEFAULT") => {
                        cast(self.expr()?, SqlType::STRING)
                    }
                    None => return self.expected("`)`"),
                };
            let case = match self.eat_keyword("ON EMPTY") {
                true => &mut on_empty,
                false => self.expect_keyword("ON ERROR").map(|()| &mut on_error)?,
            };
            *case = [result, ExprKind::Bool(fails)];
        }
        // Both cases go after the JSON text and the path, before any wrapper.
        args.splice(2..2, on_empty.into_iter().chain(on_error).map(expr));
        let extracted = call(name, location, args);
        match (name, returned) {
            (_, None | Some(SqlType::STRING)) => Ok(extracted.kind),
            ("JSON_VALUE", Some(ty)) => {
                Ok(cast(call("RETURNING SCALAR", location, vec![extracted]), ty))
            }
            ("JSON_QUERY", Some(SqlType::Array(&SqlType::STRING))) => {
                Ok(plain_call("RETURNING ARRAY", location, vec![extracted]))
            }
            (_, Some(ty)) => {
                let help = "JSON_QUERY returns STRING or ARRAY<STRING>";
                fail_at(location, format!("{name} cannot return {ty}"), help)
            }
        }
    }
}
