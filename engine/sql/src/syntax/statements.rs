//! Reads statements.

use stormglass_sim::settings::{Mistake, nearest};

use super::tokens::{Parser, Token};
use super::{Defined, Definition, Statement, mistake};

impl Parser<'_> {
    pub(super) fn statements(mut self) -> Result<Vec<Statement>, Mistake> {
        let mut all = Vec::new();
        loop {
            while self.sign(";") {}
            if *self.peek() == Token::End {
                return Ok(all);
            }
            all.push(self.statement()?);
            if !self.is_sign(";") && *self.peek() != Token::End {
                return self.unfinished();
            }
        }
    }

    /// Something follows that belongs to no statement: a mistyped word may stand before it, which
    /// was taken for a name.
    fn unfinished<T>(&self) -> Result<T, Mistake> {
        const CLAUSES: [&str; 8] =
            ["FROM", "WHERE", "GROUP", "HAVING", "ORDER", "LIMIT", "JOIN", "UNION"];
        let place = self.last();
        let before = self.text[place.clone()].to_ascii_uppercase();
        match nearest(&before, CLAUSES).filter(|_| !CLAUSES.contains(&before.as_str())) {
            Some(near) => {
                let message = format!("unexpected `{}`", &self.text[place.clone()]);
                Err(mistake(&place, message, format!("did you mean `{near}`?")))
            }
            None => self.expected("`;` or the end"),
        }
    }

    fn statement(&mut self) -> Result<Statement, Mistake> {
        if self.is_query() || self.is_sign("(") {
            return Ok(Statement::Query(self.query()?));
        }
        if !self.word("CREATE") {
            let place = self.place();
            let others = ["INSERT", "SET", "DROP", "ALTER", "EXECUTE", "USE", "SHOW", "EXPLAIN"];
            return match others.iter().find(|word| self.is(word)) {
                Some(word) => {
                    let help = match *word {
                        "INSERT" => "write the SELECT alone: its rows go to the sink `publish`",
                        "SET" => "settings are those of the scenario",
                        _ => "statements are CREATE TABLE, CREATE VIEW and SELECT",
                    };
                    Err(mistake(&place, format!("{word} is not supported"), help))
                }
                None => self.expected("CREATE TABLE, CREATE VIEW or SELECT"),
            };
        }
        let _ = self.word("TEMPORARY");
        if self.word("TABLE") {
            return Ok(Statement::Table(self.definition()?));
        }
        if !self.word("VIEW") {
            return self.expected("TABLE or VIEW");
        }
        let name = self.table_name()?;
        self.expect_word("AS")?;
        Ok(Statement::View(name, self.query()?))
    }

    fn definition(&mut self) -> Result<Definition, Mistake> {
        let _ = self.word("IF NOT EXISTS");
        let name = self.table_name()?;
        let mut of = Definition {
            name,
            columns: Vec::new(),
            watermark: None,
            key: Vec::new(),
            not_null: Vec::new(),
            options: Vec::new(),
        };
        self.expect_sign("(")?;
        loop {
            let place = self.place();
            if self.word("WATERMARK FOR") {
                Self::once(of.watermark.is_some(), &place, "WATERMARK")?;
                let column = self.name()?;
                self.expect_word("AS")?;
                of.watermark = Some((column, self.expr()?));
            } else if self.word("PRIMARY KEY") {
                Self::once(!of.key.is_empty(), &place, "PRIMARY KEY")?;
                of.key = self.group(Self::name)?;
                // Flink has no other kind of key.
                let _ = self.word("NOT ENFORCED");
            } else {
                let column = self.name()?;
                let defined = match self.word("AS") {
                    true => Defined::Computed(self.expr()?),
                    false => Defined::Type(self.ty()?),
                };
                if self.is("METADATA") {
                    let help = "records have only the columns that are declared";
                    return Err(mistake(&self.place(), "METADATA is not supported", help));
                }
                if self.word("NOT NULL") {
                    of.not_null.push(of.columns.len());
                } else {
                    self.word("NULL");
                }
                let place = self.place();
                if self.word("PRIMARY KEY") {
                    Self::once(!of.key.is_empty(), &place, "PRIMARY KEY")?;
                    of.key = vec![column.clone()];
                    let _ = self.word("NOT ENFORCED");
                }
                of.columns.push((column, defined));
            }
            if !self.sign(",") {
                break;
            }
        }
        self.expect_sign(")")?;
        if self.word("WITH") {
            of.options = self.group(|parser| {
                let (name, place) = parser.next();
                parser.expect_sign("=")?;
                match (name, parser.next()) {
                    (Token::Text(name), (Token::Text(value), _)) => Ok((name, value, place)),
                    _ => {
                        let help = "write 'topic' = 'prices'";
                        Err(mistake(&place, "an option and its value are texts", help))
                    }
                }
            })?;
        }
        for (at, (name, _, place)) in of.options.iter().enumerate() {
            let is_given = of.options[..at].iter().any(|(other, ..)| other == name);
            Self::once(is_given, place, &format!("the option `{name}`"))?;
        }
        Ok(of)
    }
}
