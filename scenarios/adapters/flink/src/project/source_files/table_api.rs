//! Translates calls of Flink's Table API into the equivalent SQL client statements.
//!
//! A call whose SQL cannot be determined is recorded as unread. Method names are matched in lower
//! case and without underscores, so that one arm serves Java and Python.

use stormglass_flink_rules::options::table::{
    CHECKPOINT_INTERVAL, CHECKPOINT_MODE, PARALLELISM, RUNTIME_MODE, STATE_TTL, current_key,
};
use stormglass_flink_rules::unsimulated::has_effect;
use stormglass_format::problem::source_map::LINE_MARK;
use tree_sitter::Node;

use super::file::EmbeddedSql;
use super::interpreter::{Call, Interpreter};
use super::value::{ObjectKind, SourceLine, Value};
use crate::project::regex;

const TIME_ZONE: &str = "table.local-time-zone";
/// Pairs of space-separated names and a Flink option. The names are the methods that set the option
/// with their first argument, and the constants for its key.
const SETTERS: [(&str, &str); 9] = [
    ("enablecheckpointing setcheckpointinterval CHECKPOINTING_INTERVAL", CHECKPOINT_INTERVAL),
    ("setcheckpointingmode setcheckpointingconsistencymode CHECKPOINTING_MODE", CHECKPOINT_MODE),
    ("setcheckpointtimeout CHECKPOINTING_TIMEOUT", "execution.checkpointing.timeout"),
    (
        "setminpausebetweencheckpoints MIN_PAUSE_BETWEEN_CHECKPOINTS",
        "execution.checkpointing.min-pause",
    ),
    ("setparallelism DEFAULT_PARALLELISM", PARALLELISM),
    ("setruntimemode RUNTIME_MODE", RUNTIME_MODE),
    ("setidlestateretention setidlestateretentiontime IDLE_STATE_RETENTION", STATE_TTL),
    ("setlocaltimezone LOCAL_TIME_ZONE", TIME_ZONE),
    ("TABLE_EXEC_SOURCE_IDLE_TIMEOUT", "table.exec.source.idle-timeout"),
];
/// A constant for an option of the planner or of the operators.
const TABLE_OPTION: &str = r"\b(?:Execution|Table|Optimizer)ConfigOptions\.";
/// A call on the environment, and not on one of its streams.
const ON_ENVIRONMENT: &str = r"(?i)\A[\w.]*env\w*(?:\.get\w*\(\))?\s*\.\s*set";

#[derive(Clone, Debug, PartialEq)]
pub(super) struct PassedStatement<'a> {
    text: String,
    start: SourceLine<'a>,
    is_setting: bool,
}

fn option_of(name: &str) -> Option<&'static str> {
    SETTERS
        .iter()
        .find(|(names, _)| names.split(' ').any(|candidate| candidate == name))
        .map(|setter| setter.1)
}

impl<'a> Interpreter<'a> {
    /// Returns the statements, unless the source file has nothing to do with a job.
    pub(super) fn finish(self) -> Option<EmbeddedSql> {
        let mut embedded = self.embedded;
        for PassedStatement { text, start, is_setting } in &self.statements {
            let text = text.trim_end().trim_end_matches(';');
            let has_comment = text.lines().last().is_some_and(|line| line.contains("--"));
            let end = if has_comment { "\n;" } else { ";" };
            embedded.text += &format!("{LINE_MARK}{} {}\n{text}{end}\n", start.line, start.path);
            embedded.has_sql |= !is_setting;
        }
        // `launches` are calls with an unknown statement. If the program reads no file, such a
        // statement cannot come from a SQL file, so it counts as unread.
        if !self.reads_files {
            embedded.unread.append(&mut embedded.launches);
        }
        let is_read = embedded.unread.is_empty() && embedded.launches.is_empty();
        (embedded.has_sql || self.starts_job || !is_read).then_some(embedded)
    }

    pub(super) fn mark_unread(&mut self, node: Node<'_>) {
        self.embedded.unread.insert(self.place(node).to_string());
    }

    /// Returns the value of a constant of Flink: the key of an option, or a mode.
    pub(super) fn flink_constant(&self, node: Node<'a>) -> Option<Value<'a>> {
        let (class, name) = self.source(node).rsplit_once('.')?;
        let key = option_of(name).filter(|_| class.ends_with("Options"));
        Some(self.literal(key.or(class.ends_with("Mode").then_some(name))?, node))
    }

    /// Records a SQL statement that the program passes to Flink.
    fn pass(&mut self, text: String, start: SourceLine<'a>) {
        if !text.trim().is_empty() {
            self.statements.push(PassedStatement { text, start, is_setting: false });
        }
    }

    /// Records a `SET` statement, if the option has an effect on the simulation.
    fn set(&mut self, key: &str, value: &Value<'a>, node: Node<'_>) {
        let value = self.text(value);
        if has_effect(key, &value) {
            let text = format!("SET '{key}' = '{}'", value.replace('\'', "''"));
            self.statements.push(PassedStatement {
                text,
                start: self.place(node),
                is_setting: true,
            });
        }
    }

    /// Returns a statement. One that begins with a placeholder is unknown as a whole.
    fn statement(&mut self, value: &Value<'a>, node: Node<'_>) -> Option<(String, SourceLine<'a>)> {
        match value {
            Value::Text(text, start) if !text.trim_start().starts_with("${") => {
                return Some((text.clone(), *start));
            }
            _ => self.embedded.launches.insert(self.place(node).to_string()),
        };
        None
    }

    /// Returns the query of a table after a `prefix`. A table from other calls is not read.
    fn query(
        &mut self,
        prefix: &str,
        table: &Value<'a>,
        node: Node<'_>,
    ) -> Option<(String, SourceLine<'a>)> {
        let Value::Table(query, start) = table else {
            self.mark_unread(node);
            return None;
        };
        Some((format!("{prefix}{query}"), *start))
    }

    /// Returns `None` if the call is not a Flink call.
    pub(super) fn call_flink(&mut self, call: &Call<'a>) -> Option<Value<'a>> {
        use Value::{Object, Table, Text};
        let (Call { node, name, receiver, .. }, values) = (call, call.values());
        let (node, here, source) = (*node, self.place(call.node), self.source(call.node));
        let first = values.first().map(|value| self.text(value)).unwrap_or_default();
        let set = match *receiver {
            Object(at) if self.heap[at].kind == ObjectKind::StatementSet => Some(at),
            _ => None,
        };
        let statement = match (name.as_str(), &values[..]) {
            _ if *receiver == Value::Owner("") => return None,
            ("executesql" | "sqlupdate" | "addinsertsql", [text]) => self.statement(text, node),
            ("sqlquery", [text]) => {
                let (query, start) = self.statement(text, node)?;
                return Some(Table(query.trim_end().trim_end_matches(';').into(), start));
            }
            ("frompath" | "from", [Text(..)]) => {
                return Some(Table(format!("SELECT * FROM {first}"), here));
            }
            ("executeinsert" | "insertinto", [_]) => {
                self.query(&format!("INSERT INTO {first} "), receiver, node)
            }
            ("addinsert", [_, table]) => self.query(&format!("INSERT INTO {first} "), table, node),
            ("createtemporaryview" | "registertable", [_, table]) => {
                self.query(&format!("CREATE TEMPORARY VIEW {first} AS "), table, node)
            }
            ("execute" | "topandas", []) if let Table(..) = receiver => {
                self.query("", receiver, node)
            }
            (
                "todatastream" | "tochangelogstream" | "toappendstream" | "toretractstream",
                [table, ..],
            ) => {
                self.embedded.streams.insert(here.to_string());
                self.note_unfollowed(std::iter::successors(Some(node), Node::parent).last()?);
                self.query("", table, node)
            }
            ("executeinsert" | "addinsert" | "createtemporaryview" | "createtemporarytable", _) => {
                self.query("", &Value::Null, node)
            }
            ("usecatalog", [_]) => Some((format!("USE CATALOG `{first}`"), here)),
            ("usedatabase", [_]) => Some((format!("USE `{first}`"), here)),
            (
                "createtemporaryfunction"
                | "createtemporarysystemfunction"
                | "registerfunction"
                | "createjavatemporaryfunction"
                | "createjavatemporarysystemfunction"
                | "registerjavafunction",
                [_, _],
            ) => Some((format!("CREATE TEMPORARY SYSTEM FUNCTION `{first}` AS '{first}'"), here)),
            ("createstatementset", []) => {
                return Some(self.allocate(ObjectKind::StatementSet, Vec::new()));
            }
            ("execute", [])
                if let Object(at) = receiver
                    && self.heap[*at].kind == ObjectKind::Unknown =>
            {
                self.query("", &Value::Null, node)
            }
            ("execute" | "attachasdatastream", []) if let Some(set) = set => {
                self.pass("BEGIN STATEMENT SET".into(), here);
                for (_, insert) in std::mem::take(&mut self.heap[set].entries) {
                    let Text(text, start) = insert else { continue };
                    self.pass(text, start);
                }
                Some(("END".into(), here))
            }
            ("getexecutionenvironment", _) => {
                self.starts_job = true;
                None
            }
            ("inbatchmode", []) => {
                self.set(RUNTIME_MODE, &self.literal("batch", node), node);
                None
            }
            // The parallelism of one operator is not that of the job.
            ("setparallelism", _) if !regex(ON_ENVIRONMENT).is_match(source) => None,
            ("frommap", [Object(at)]) => {
                for (key, value) in self.heap[*at].entries.clone() {
                    self.set(&key, &value, node);
                }
                None
            }
            (_, [value, more @ ..]) if let Some(key) = option_of(name) => {
                self.set(key, value, node);
                more.iter()
                    .take(1)
                    .filter(|_| key == CHECKPOINT_INTERVAL)
                    .for_each(|mode| self.set(CHECKPOINT_MODE, mode, node));
                None
            }
            (_, [key, value]) if name.starts_with("set") || name == "put" => {
                if current_key(&first).is_some() {
                    self.set(&first, value, node);
                } else if regex(TABLE_OPTION).is_match(source) {
                    self.mark_unread(node);
                } else if !key.is_constant()
                    && regex(r"(?i)get_?config").is_match(source)
                    && !source.contains("Options.")
                {
                    self.statement(key, node);
                }
                return None;
            }
            _ => return None,
        };
        match (statement, set) {
            (Some((text, start)), Some(set)) if name.starts_with("add") => {
                self.heap[set].entries.push((String::new(), Text(text, start)));
                return Some(receiver.clone());
            }
            (Some((text, start)), _) => self.pass(text, start),
            (None, _) => {}
        }
        Some(self.unknown(node))
    }
}
