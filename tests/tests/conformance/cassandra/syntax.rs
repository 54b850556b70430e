//! Parser for the subset of CQL that the recorded cases use.

use serde_json::Value;

use super::types::{Literal, Type};
use super::{Refused, refuse};

#[derive(Clone, PartialEq, Debug)]
enum Token {
    /// A name or a keyword, in lower case unless it was quoted.
    Word(String),
    Number(String),
    Text(String),
    Symbol(String),
}

#[derive(Debug)]
pub(super) enum Statement {
    Select(Select),
    Write(Write),
    Batch(Batch, Vec<Write>),
    Truncate,
    /// `ALTER TABLE ... DROP column`
    DropColumn(String),
    /// `ALTER TABLE ... ADD column type`
    AddColumn(String, Type),
}

/// Options that apply to all statements of a batch.
#[derive(Debug)]
pub(super) struct Batch {
    /// "", "unlogged" or "counter".
    pub(super) kind: &'static str,
    pub(super) timestamp: Option<i64>,
}

#[derive(Debug, Default)]
pub(super) struct Select {
    pub(super) distinct: bool,
    /// Selectors with their result column names. Empty for `SELECT *`.
    pub(super) items: Vec<(Selector, String)>,
    pub(super) relations: Vec<Relation>,
    /// `ORDER BY` columns, each with a flag for descending order.
    pub(super) order: Vec<(String, bool)>,
    pub(super) per_partition_limit: Option<usize>,
    pub(super) limit: Option<usize>,
    pub(super) allows_filtering: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Selector {
    Column(String),
    /// `count(*)`.
    Count,
    Function(String, Vec<String>),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum WriteKind {
    Insert,
    Update,
    Delete,
}

#[derive(Debug)]
pub(super) struct Write {
    pub(super) kind: WriteKind,
    pub(super) changes: Vec<(String, Change)>,
    /// Row of an `INSERT ... JSON`, and whether omitted columns keep their values (`DEFAULT
    /// UNSET`).
    pub(super) json: Option<(Value, bool)>,
    pub(super) relations: Vec<Relation>,
    pub(super) timestamp: Option<i64>,
    pub(super) ttl: Option<i64>,
    pub(super) condition: Condition,
}

/// Modification of one column.
#[derive(Clone, PartialEq, Debug)]
pub(super) enum Change {
    Set(Literal),
    /// `v = v + x`
    Plus(Literal),
    /// `v = v - x`
    Minus(Literal),
    /// `v = x + v`
    Prepend(Literal),
    /// `v[x] = y`
    SetAt(Literal, Literal),
    Delete,
    DeleteAt(Literal),
}

#[derive(Clone, PartialEq, Debug)]
pub(super) enum Condition {
    None,
    Exists,
    NotExists,
    /// Conjunction of comparisons, each as (column, optional collection element, operator,
    /// operands).
    Columns(Vec<(String, Option<Literal>, Comparison, Vec<Literal>)>),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Comparison {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    In,
}

/// One restriction of a `WHERE` clause: `c > 1`, `(c, d) > (1, 2)`, `token(k) > 1`, `k IN (1, 2)`.
#[derive(Clone, Debug)]
pub(super) struct Relation {
    pub(super) columns: Vec<String>,
    pub(super) is_token: bool,
    pub(super) comparison: Comparison,
    /// Right-hand side: one value, or several for `IN`. Values are tuples if the relation has
    /// several columns.
    pub(super) values: Vec<Literal>,
}

pub(super) struct Parser {
    tokens: Vec<Token>,
    position: usize,
}

impl Parser {
    pub(super) fn new(text: &str) -> Result<Self, Refused> {
        let (mut tokens, mut rest) = (Vec::new(), text);
        while let Some(first) = rest.chars().next() {
            let is_word_char = |c: char| c.is_alphanumeric() || c == '_';
            let end = match first {
                _ if first.is_whitespace() => first.len_utf8(),
                '\'' | '"' => {
                    let mut end = 1;
                    let mut content = String::new();
                    loop {
                        let Some(quote) = rest[end..].find(first) else {
                            return refuse("a quote is not closed");
                        };
                        content += &rest[end..end + quote];
                        end += quote + 1;
                        if !rest[end..].starts_with(first) {
                            break;
                        }
                        content.push(first);
                        end += 1;
                    }
                    let quoted = if first == '"' { Token::Word } else { Token::Text };
                    tokens.push(quoted(content));
                    end
                }
                _ if first.is_ascii_digit() => {
                    let end = rest.find(|c| !is_word_char(c) && c != '.').unwrap_or(rest.len());
                    tokens.push(Token::Number(rest[..end].into()));
                    end
                }
                _ if is_word_char(first) => {
                    let end = rest.find(|c| !is_word_char(c)).unwrap_or(rest.len());
                    tokens.push(Token::Word(rest[..end].to_lowercase()));
                    end
                }
                _ => {
                    let double =
                        ["<=", ">=", "!=", "+=", "-="].iter().find(|s| rest.starts_with(**s));
                    let end = double.map_or(first.len_utf8(), |double| double.len());
                    tokens.push(Token::Symbol(rest[..end].into()));
                    end
                }
            };
            rest = &rest[end..];
        }
        Ok(Parser { tokens, position: 0 })
    }

    /// Consumes the next token if it is this keyword or symbol. Returns whether it was.
    pub(super) fn eat(&mut self, text: &str) -> bool {
        let is_next = self.is_next(text);
        self.position += usize::from(is_next);
        is_next
    }

    fn is_next(&self, text: &str) -> bool {
        let next = self.tokens.get(self.position);
        matches!(next, Some(Token::Word(next) | Token::Symbol(next)) if next == text)
    }

    pub(super) fn expect(&mut self, text: &str) -> Result<(), Refused> {
        if self.eat(text) {
            Ok(())
        } else {
            refuse(format!("no `{text}` before {:?}", self.peek()))
        }
    }

    fn peek(&self) -> Option<&Token> {
        self.tokens.get(self.position)
    }

    pub(super) fn name(&mut self) -> Result<String, Refused> {
        let Some(Token::Word(name)) = self.peek() else {
            return refuse(format!("{:?} is no name", self.peek()));
        };
        let name = name.clone();
        self.position += 1;
        Ok(name)
    }

    /// Parses comma-separated names up to and including `end`.
    pub(super) fn names(&mut self, end: &str) -> Result<Vec<String>, Refused> {
        self.list(end, Parser::name)
    }

    fn list<T>(
        &mut self,
        end: &str,
        mut parse_item: impl FnMut(&mut Parser) -> Result<T, Refused>,
    ) -> Result<Vec<T>, Refused> {
        let mut items = Vec::new();
        while !self.eat(end) {
            if !items.is_empty() {
                self.expect(",")?;
            }
            items.push(parse_item(self)?);
        }
        Ok(items)
    }

    pub(super) fn number(&mut self) -> Result<i64, Refused> {
        match self.literal()? {
            Literal::Number(text) => {
                text.parse().map_err(|_| Refused(format!("{text} is too large")))
            }
            other => refuse(format!("{other:?} is no number")),
        }
    }

    pub(super) fn cql_type(&mut self) -> Result<Type, Refused> {
        let name = self.name()?;
        if !self.eat("<") {
            return Type::from_name(&name);
        }
        let mut arguments = self.list(">", Parser::cql_type)?;
        let last = Box::new(arguments.pop().ok_or(Refused("a collection of nothing".into()))?);
        Ok(match (name.as_str(), arguments.pop()) {
            ("list", None) => Type::List(last),
            ("set", None) => Type::Set(last),
            ("frozen", None) => Type::Frozen(last),
            ("map", Some(key)) => Type::Map(Box::new(key), last),
            _ => return refuse(format!("unknown type {name}")),
        })
    }

    fn literal(&mut self) -> Result<Literal, Refused> {
        let sign = if self.eat("-") { "-" } else { "" };
        let Some(token) = self.peek().cloned() else { return refuse("a value is missing") };
        self.position += 1;
        Ok(match token {
            Token::Number(text) => Literal::Number(format!("{sign}{text}")),
            Token::Text(text) => Literal::Text(text),
            Token::Word(word) if word == "null" => Literal::Null,
            Token::Word(word) if word == "true" || word == "false" => {
                Literal::Boolean(word == "true")
            }
            Token::Symbol(open) if open == "[" => Literal::List(self.list("]", Parser::literal)?),
            Token::Symbol(open) if open == "(" => Literal::Tuple(self.list(")", Parser::literal)?),
            Token::Symbol(open) if open == "{" => {
                let entries = self.list("}", |parser| {
                    let key = parser.literal()?;
                    let value = if parser.eat(":") { Some(parser.literal()?) } else { None };
                    Ok((key, value))
                })?;
                if entries.iter().any(|(_, value)| value.is_some()) {
                    let entry = |(key, value): (Literal, Option<Literal>)| Some((key, value?));
                    Literal::Map(entries.into_iter().filter_map(entry).collect())
                } else {
                    Literal::Set(entries.into_iter().map(|(key, _)| key).collect())
                }
            }
            other => return refuse(format!("{other:?} is no value")),
        })
    }

    pub(super) fn statement(&mut self) -> Result<Statement, Refused> {
        let statement = if self.eat("select") {
            Statement::Select(self.select()?)
        } else if self.eat("begin") {
            let kind = ["unlogged", "counter"].into_iter().find(|kind| self.eat(kind));
            self.expect("batch")?;
            let (timestamp, _) = self.using()?;
            let mut writes = Vec::new();
            while !self.eat("apply") {
                writes.push(self.write()?);
                self.eat(";");
            }
            self.expect("batch")?;
            Statement::Batch(Batch { kind: kind.unwrap_or_default(), timestamp }, writes)
        } else if self.eat("truncate") {
            self.eat("table");
            self.name()?;
            Statement::Truncate
        } else if self.eat("alter") {
            self.expect("table")?;
            self.name()?;
            if self.eat("drop") {
                Statement::DropColumn(self.name()?)
            } else {
                self.expect("add")?;
                Statement::AddColumn(self.name()?, self.cql_type()?)
            }
        } else {
            Statement::Write(self.write()?)
        };
        self.eat(";");
        match self.peek() {
            None => Ok(statement),
            Some(more) => refuse(format!("{more:?} is one too many")),
        }
    }

    fn select(&mut self) -> Result<Select, Refused> {
        let mut select = Select { distinct: self.eat("distinct"), ..Select::default() };
        if self.eat("*") {
            self.expect("from")?;
        } else {
            select.items = self.list("from", Parser::selector)?;
        }
        self.name()?;
        select.relations = self.relations()?;
        if self.eat("order") {
            self.expect("by")?;
            loop {
                let name = self.name()?;
                let descending = !self.eat("asc") && self.eat("desc");
                select.order.push((name, descending));
                if !self.eat(",") {
                    break;
                }
            }
        }
        if self.eat("per") {
            self.expect("partition")?;
            self.expect("limit")?;
            select.per_partition_limit = Some(self.number()? as usize);
        }
        if self.eat("limit") {
            select.limit = Some(self.number()? as usize);
        }
        if self.eat("allow") {
            self.expect("filtering")?;
            select.allows_filtering = true;
        }
        Ok(select)
    }

    /// Parses a selector and returns it with its result column name: the alias, or the name that
    /// Cassandra generates.
    fn selector(&mut self) -> Result<(Selector, String), Refused> {
        let name = self.name()?;
        let (item, mut label) = if !self.eat("(") {
            (Selector::Column(name.clone()), name)
        } else if name == "count" && (self.eat("*") || self.eat_one()) {
            self.expect(")")?;
            (Selector::Count, name)
        } else {
            let arguments = self.names(")")?;
            let prefix = if name == "writetime" || name == "ttl" { "" } else { "system." };
            let called = format!("{prefix}{name}({})", arguments.join(", "));
            (Selector::Function(name, arguments), called)
        };
        if self.eat("as") {
            label = self.name()?;
        }
        Ok((item, label))
    }

    /// Consumes the `1` of `count(1)`, if it is next.
    fn eat_one(&mut self) -> bool {
        let is_one = self.peek() == Some(&Token::Number("1".into()));
        self.position += usize::from(is_one);
        is_one
    }

    fn relations(&mut self) -> Result<Vec<Relation>, Refused> {
        let mut relations = Vec::new();
        if !self.eat("where") {
            return Ok(relations);
        }
        loop {
            let is_token = self.eat("token");
            let columns = if self.eat("(") { self.names(")")? } else { vec![self.name()?] };
            let (comparison, values) = self.comparison()?;
            relations.push(Relation { columns, is_token, comparison, values });
            if !self.eat("and") {
                return Ok(relations);
            }
        }
    }

    fn comparison(&mut self) -> Result<(Comparison, Vec<Literal>), Refused> {
        if self.eat("in") {
            self.expect("(")?;
            return Ok((Comparison::In, self.list(")", Parser::literal)?));
        }
        let operators = [
            ("=", Comparison::Equal),
            ("!=", Comparison::NotEqual),
            ("<", Comparison::Less),
            ("<=", Comparison::LessOrEqual),
            (">", Comparison::Greater),
            (">=", Comparison::GreaterOrEqual),
        ];
        let Some((_, comparison)) = operators.into_iter().find(|(symbol, _)| self.eat(symbol))
        else {
            return refuse(format!("{:?} is no comparison", self.peek()));
        };
        Ok((comparison, vec![self.literal()?]))
    }

    /// Parses an optional `USING TIMESTAMP 1 AND TTL 2` into (timestamp, TTL).
    fn using(&mut self) -> Result<(Option<i64>, Option<i64>), Refused> {
        let (mut timestamp, mut ttl) = (None, None);
        if self.eat("using") {
            loop {
                if self.eat("timestamp") {
                    timestamp = Some(self.number()?);
                } else {
                    self.expect("ttl")?;
                    ttl = Some(self.number()?);
                }
                if !self.eat("and") {
                    break;
                }
            }
        }
        Ok((timestamp, ttl))
    }

    fn condition(&mut self) -> Result<Condition, Refused> {
        if !self.eat("if") {
            return Ok(Condition::None);
        }
        if self.eat("exists") {
            return Ok(Condition::Exists);
        }
        if self.eat("not") {
            self.expect("exists")?;
            return Ok(Condition::NotExists);
        }
        let mut comparisons = Vec::new();
        loop {
            let (name, element) = (self.name()?, self.element()?);
            let (comparison, values) = self.comparison()?;
            comparisons.push((name, element, comparison, values));
            if !self.eat("and") {
                return Ok(Condition::Columns(comparisons));
            }
        }
    }

    /// Parses an optional `[x]` after the name of a collection.
    fn element(&mut self) -> Result<Option<Literal>, Refused> {
        if !self.eat("[") {
            return Ok(None);
        }
        let element = self.literal()?;
        self.expect("]")?;
        Ok(Some(element))
    }

    fn write(&mut self) -> Result<Write, Refused> {
        let (mut changes, mut json, mut relations) = (Vec::new(), None, Vec::new());
        let (kind, timestamp, ttl, condition);
        if self.eat("insert") {
            kind = WriteKind::Insert;
            self.expect("into")?;
            self.name()?;
            if self.eat("json") {
                let Literal::Text(text) = self.literal()? else { return refuse("JSON is a text") };
                let row = serde_json::from_str(&text).map_err(|why| Refused(why.to_string()))?;
                let default_unset = self.eat("default") && !self.eat("null") && self.eat("unset");
                json = Some((row, default_unset));
            } else {
                self.expect("(")?;
                let names = self.names(")")?;
                self.expect("values")?;
                self.expect("(")?;
                let values = self.list(")", Parser::literal)?;
                if names.len() != values.len() {
                    return refuse("there is not one value for each name");
                }
                changes.extend(names.into_iter().zip(values.into_iter().map(Change::Set)));
            }
            condition = self.condition()?;
            (timestamp, ttl) = self.using()?;
        } else if self.eat("update") {
            kind = WriteKind::Update;
            self.name()?;
            (timestamp, ttl) = self.using()?;
            self.expect("set")?;
            loop {
                changes.push(self.assignment()?);
                if !self.eat(",") {
                    break;
                }
            }
            relations = self.relations()?;
            condition = self.condition()?;
        } else {
            kind = WriteKind::Delete;
            self.expect("delete")?;
            changes = self.list("from", |parser| {
                let (name, element) = (parser.name()?, parser.element()?);
                Ok((name, element.map_or(Change::Delete, Change::DeleteAt)))
            })?;
            self.name()?;
            (timestamp, ttl) = self.using()?;
            relations = self.relations()?;
            condition = self.condition()?;
        }
        Ok(Write { kind, changes, json, relations, timestamp, ttl, condition })
    }

    fn assignment(&mut self) -> Result<(String, Change), Refused> {
        let (name, element) = (self.name()?, self.element()?);
        let change = if self.eat("+=") {
            Change::Plus(self.literal()?)
        } else if self.eat("-=") {
            Change::Minus(self.literal()?)
        } else {
            self.expect("=")?;
            match element {
                Some(element) => Change::SetAt(element, self.literal()?),
                None if self.eat(&name) => {
                    let is_plus = self.eat("+");
                    if !is_plus {
                        self.expect("-")?;
                    }
                    let value = self.literal()?;
                    if is_plus { Change::Plus(value) } else { Change::Minus(value) }
                }
                None => {
                    let value = self.literal()?;
                    if self.eat("+") {
                        self.expect(&name)?;
                        Change::Prepend(value)
                    } else {
                        Change::Set(value)
                    }
                }
            }
        };
        Ok((name, change))
    }
}
