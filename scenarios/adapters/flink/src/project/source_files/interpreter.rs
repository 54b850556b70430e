//! An abstract interpreter that follows a source file from its entry point. It handles the node
//! kinds of both tree-sitter grammars, Python and Java.
//!
//! Its purpose is to find the SQL that a program passes to Flink's Table API, without running the
//! program. A value that cannot be computed is unknown, and becomes a placeholder in the SQL. An
//! owner is a class or module that is referred to by name.

use std::collections::BTreeSet;

use tree_sitter::Node;

use super::file::{EmbeddedSql, TABLE_API};
use super::sources::{Definition, Sources, children, field};
use super::table_api::PassedStatement;
use super::value::{Object, ObjectKind, SourceLine, Value};
use crate::project::regex;

/// Maximum number of nodes that are evaluated for one entry point, and of nested ones.
const MAX_STEPS: usize = 200_000;
const MAX_DEPTH: usize = 400;
/// Maximum length of a text, in bytes, and the bytes of a value that count as one step.
const MAX_TEXT: usize = 200_000;
const BYTES_PER_STEP: usize = 1_000;
/// A statement that ends an iteration of a loop.
const LEAVES_LOOP: &str = r"(?m)\b(?:break|continue)\b\s*(?:\w+\s*)?(?:;|#|$)";
/// The object with the variables of the entry file, and the constants of the others.
const GLOBALS: usize = 0;

/// The kinds of the parameters that take all other arguments.
const REST_PARAMETERS: [&str; 3] =
    ["list_splat_pattern", "dictionary_splat_pattern", "spread_parameter"];

/// Whether the last part of a dotted name is a method that takes SQL.
fn is_method_of_api(node: Node<'_>, source: &str) -> bool {
    let object = node.child(0).map_or(0, |object| object.byte_range().len());
    let method = source.get(object..).unwrap_or_default();
    method.to_lowercase().contains("sql") && regex(TABLE_API).is_match(method)
}

/// The state of a call.
#[derive(Clone)]
struct Frame<'a> {
    file: usize,
    /// The object that has its variables.
    locals: usize,
    /// The value of a `return` in a branch that may not have been taken.
    early_result: Value<'a>,
    result: Option<Value<'a>>,
}

/// A call whose receiver and arguments have been evaluated.
pub(super) struct Call<'a> {
    pub(super) node: Node<'a>,
    /// In lower case and without underscores, so that both languages have the same.
    pub(super) name: String,
    /// An owner without a name, if the call has none.
    pub(super) receiver: Value<'a>,
    /// Positional arguments have empty names.
    pub(super) arguments: Vec<(String, Value<'a>)>,
}

impl<'a> Call<'a> {
    pub(super) fn values(&self) -> Vec<Value<'a>> {
        self.arguments.iter().map(|(_, value)| value.clone()).collect()
    }
}

pub(super) struct Interpreter<'a> {
    sources: &'a Sources<'a>,
    entry: usize,
    frame: Frame<'a>,
    pub(super) heap: Vec<Object<'a>>,
    /// The functions and the constants that are being evaluated.
    active: Vec<Node<'a>>,
    steps: usize,
    depth: usize,
    pub(super) entered: BTreeSet<usize>,
    pub(super) statements: Vec<PassedStatement<'a>>,
    pub(super) embedded: EmbeddedSql,
    pub(super) reads_files: bool,
    pub(super) starts_job: bool,
}

impl<'a> Interpreter<'a> {
    pub(super) fn new(sources: &'a Sources<'a>, entry: usize) -> Self {
        Interpreter {
            sources,
            entry,
            frame: Frame { file: entry, locals: GLOBALS, early_result: Value::Null, result: None },
            heap: vec![Object { kind: ObjectKind::Map, entries: Vec::new() }],
            active: Vec::new(),
            steps: 0,
            depth: 0,
            entered: BTreeSet::new(),
            statements: Vec::new(),
            embedded: EmbeddedSql { path: sources.files[entry].path.clone(), ..Default::default() },
            reads_files: false,
            starts_job: false,
        }
    }

    /// Runs the top level of the entry file, and then a function with unknown arguments.
    pub(super) fn start(&mut self, function: Option<usize>) {
        let root = self.sources.trees[self.entry].root_node();
        let name = self.literal(if function.is_none() { "__main__" } else { "" }, root);
        self.heap[GLOBALS].set("__name__", name);
        self.embedded.code = self.sources.tokens(self.entry, root);
        self.eval(root);
        if let Some(at) = function {
            let receiver = Value::Owner(self.sources.functions[at].owner);
            self.invoke(at, receiver, Vec::new());
        }
    }

    pub(super) fn place(&self, node: Node<'_>) -> SourceLine<'a> {
        self.sources.place(self.frame.file, node)
    }

    pub(super) fn source(&self, node: Node<'_>) -> &'a str {
        self.sources.text(self.frame.file, node)
    }

    pub(super) fn literal(&self, text: impl Into<String>, node: Node<'_>) -> Value<'a> {
        Value::Text(text.into(), self.place(node))
    }

    /// Returns an unknown value that is named after the last words of its expression.
    pub(super) fn unknown(&self, node: Node<'_>) -> Value<'a> {
        let words = self.source(node).rsplit(|letter: char| !letter.is_ascii_alphanumeric());
        let mut words = Vec::from_iter(words.filter(|word| !word.is_empty()).take(6));
        words.reverse();
        Value::Unknown(words.join("_"))
    }

    /// Returns a value as a part of a text. Each source file has its own placeholders.
    pub(super) fn text(&self, value: &Value<'a>) -> String {
        match value {
            Value::Flag(flag) => flag.to_string(),
            Value::Number(number) => number.to_string(),
            Value::Text(text, _) => text.clone(),
            Value::Table(query, _) => format!("({query}\n)"),
            Value::Object(at) if self.heap[*at].kind == ObjectKind::StringBuilder => {
                self.heap[*at].entries.iter().map(|(_, part)| self.text(part)).collect()
            }
            Value::Unknown(name) => {
                let stem = self.sources.files[self.entry].stem();
                let stem = stem.trim_start_matches(|letter: char| !letter.is_ascii_alphabetic());
                format!("${{{}.{name}}}", stem.replace([' ', '\''], "_")).replace("{.", "{")
            }
            _ => self.text(&Value::Unknown("value".into())),
        }
    }

    /// Joins values. The text begins in the line of the first that is not blank.
    pub(super) fn concatenate(&self, parts: &[Value<'a>], node: Node<'_>) -> Value<'a> {
        let start = parts.iter().find_map(|part| match part {
            Value::Text(text, start) if !text.trim().is_empty() => Some(*start),
            _ => None,
        });
        let text = String::from_iter(parts.iter().map(|part| self.text(part)));
        Value::Text(text, start.unwrap_or(self.place(node)))
    }

    /// Returns about the number of bytes of a value.
    fn size(&self, value: &Value<'a>) -> usize {
        let shallow_size = |value: &Value<'a>| match value {
            Value::Text(text, _) | Value::Table(text, _) => text.len() + 1,
            _ => 1,
        };
        let Value::Object(at) = value else { return shallow_size(value) };
        self.heap[*at].entries.iter().map(|(_, part)| shallow_size(part)).sum()
    }

    /// Whether substituting `parts` into `template` stays within the size limit, even in the worst
    /// case.
    pub(super) fn can_combine(&self, template: &Value<'a>, parts: &[Value<'a>]) -> bool {
        let sizes = parts.iter().map(|part| self.size(part));
        self.size(template).saturating_mul(sizes.sum()) < MAX_TEXT * BYTES_PER_STEP
    }

    /// Records code that affects the job, but is not interpreted.
    pub(super) fn note_unfollowed(&mut self, node: Node<'_>) {
        self.embedded.unfollowed_code += &self.sources.tokens(self.frame.file, node);
    }

    /// Records that statements depend on the unknown condition of a branch or a loop.
    fn note_condition(&mut self, node: Node<'_>) {
        self.embedded.conditions.insert(self.place(node).to_string());
        self.note_unfollowed(field(node, &["condition", "right", "value"]).unwrap_or(node));
    }

    pub(super) fn allocate(
        &mut self,
        kind: ObjectKind<'a>,
        entries: Vec<(String, Value<'a>)>,
    ) -> Value<'a> {
        self.heap.push(Object { kind, entries });
        Value::Object(self.heap.len() - 1)
    }

    pub(super) fn list(&mut self, items: impl IntoIterator<Item = Value<'a>>) -> Value<'a> {
        self.allocate(
            ObjectKind::List,
            items.into_iter().map(|item| (String::new(), item)).collect(),
        )
    }

    /// Returns the items of a list, or the keys of a map.
    pub(super) fn items(&self, value: &Value<'a>, node: Node<'_>) -> Option<Vec<Value<'a>>> {
        let Value::Object(at) = value else { return None };
        let entries = self.heap[*at].entries.iter();
        match self.heap[*at].kind {
            ObjectKind::List => Some(entries.map(|(_, item)| item.clone()).collect()),
            ObjectKind::Map => Some(entries.map(|(key, _)| self.literal(key, node)).collect()),
            _ => None,
        }
    }

    fn eval_field(&mut self, node: Node<'a>, names: &[&str]) -> Value<'a> {
        field(node, names).map_or(Value::Null, |child| self.eval(child))
    }

    fn eval_all(&mut self, nodes: &[Node<'a>]) -> Vec<Value<'a>> {
        nodes.iter().map(|node| self.eval(*node)).collect()
    }

    fn eval(&mut self, node: Node<'a>) -> Value<'a> {
        self.steps += 1;
        if self.frame.result.is_some() {
            return Value::Null;
        } else if self.steps > MAX_STEPS || self.depth > MAX_DEPTH {
            if self.embedded.unread.is_empty() {
                self.mark_unread(node);
            }
            return self.unknown(node);
        }
        self.depth += 1;
        let value = self.eval_node(node).unwrap_or_else(|| self.unknown(node));
        self.depth -= 1;
        let size = self.size(&value);
        self.steps += size / BYTES_PER_STEP;
        if size > MAX_TEXT { self.unknown(node) } else { value }
    }

    /// Returns `None` if the value is unknown.
    fn eval_node(&mut self, node: Node<'a>) -> Option<Value<'a>> {
        let (source, parts) = (self.source(node), children(node));
        Some(match node.kind() {
            "none" | "null_literal" => Value::Null,
            "true" | "false" => Value::Flag(node.kind() == "true"),
            "integer" | "decimal_integer_literal" => {
                Value::Number(source.replace(['_', 'L', 'l'], "").parse().ok()?)
            }
            "float" | "decimal_floating_point_literal" => self.literal(source, node),
            "string" | "string_literal" | "character_literal" => self.string(node, Self::eval),
            "concatenated_string" => {
                let parts = self.eval_all(&parts);
                self.concatenate(&parts, node)
            }
            "identifier" | "this" => self.variable(source)?,
            // A method that is not called here may be called anywhere.
            "attribute" | "method_reference" if is_method_of_api(node, source) => {
                self.mark_unread(node);
                return None;
            }
            "attribute" | "field_access" => {
                let owner = self.eval_field(node, &["object"]);
                let name = self.source(field(node, &["attribute", "field"])?);
                self.member(&owner, name).or_else(|| self.flink_constant(node))?
            }
            "subscript" | "array_access" => {
                let [container, key] = &self.eval_all(&parts)[..] else { return None };
                self.element(container, key, node)?
            }
            "list" | "tuple" | "expression_list" | "array_initializer" => {
                let items = self.eval_all(&parts);
                self.list(items)
            }
            "dictionary" => {
                let entries = self.arguments(node);
                let is_known = entries.iter().all(|(key, _)| !key.is_empty());
                is_known.then(|| self.allocate(ObjectKind::Map, entries))?
            }
            "binary_operator"
            | "binary_expression"
            | "boolean_operator"
            | "comparison_operator" => {
                let [left, right] = &self.eval_all(&parts)[..] else { return None };
                let operator =
                    field(node, &["operator", "operators"]).map(|token| self.source(token))?;
                self.operate(left, operator, right, node)?
            }
            "not_operator" | "unary_expression" if source.starts_with(['n', '!']) => {
                Value::Flag(!self.eval(*parts.last()?).truth()?)
            }
            "assignment"
            | "variable_declarator"
            | "assignment_expression"
            | "augmented_assignment" => {
                let target = field(node, &["left", "name"])?;
                let mut value = self.eval_field(node, &["right", "value"]);
                if let Some(operator) = field(node, &["operator"]).map(|token| self.source(token))
                    && operator != "="
                {
                    let old = self.eval(target);
                    let new = self.operate(&old, operator.trim_end_matches('='), &value, node);
                    value = new.unwrap_or_else(|| self.unknown(target));
                }
                self.assign(target, value.clone(), node.kind() == "assignment_expression");
                value
            }
            "call" | "method_invocation" | "object_creation_expression" => self.call(node)?,
            "return_statement" => {
                self.frame.result = Some(self.eval_all(&parts).pop().unwrap_or(Value::Null));
                Value::Null
            }
            "global_statement" => {
                for name in parts.iter().map(|name| self.sources.text(self.frame.file, *name)) {
                    self.heap[self.frame.locals].set(&format!("global {name}"), Value::Null);
                }
                Value::Null
            }
            "raise_statement" | "throw_statement" => {
                self.frame.result = Some(Value::Null);
                Value::Null
            }
            "if_statement" | "ternary_expression" => {
                let others =
                    Vec::from_iter(node.children_by_field_name("alternative", &mut node.walk()));
                self.choose(node, &others)
            }
            "conditional_expression" => {
                let [then, condition, otherwise] = parts[..] else { return None };
                let holds = self.eval(condition).truth();
                self.branch(holds, node, &|interpreter| interpreter.eval(then), &|interpreter| {
                    interpreter.eval(otherwise)
                })
            }
            "for_statement" | "enhanced_for_statement"
                if field(node, &["right", "value"]).is_some() =>
            {
                self.for_each(node, field(node, &["body"])?)?
            }
            "list_comprehension" | "set_comprehension" | "generator_expression" => {
                match parts[..] {
                    [body, clause] => self.for_each(clause, body)?,
                    _ => self.repeat(node, &parts)?,
                }
            }
            "for_statement" | "while_statement" | "do_statement" | "switch_expression"
            | "match_statement" | "lambda" | "lambda_expression" => self.repeat(node, &parts)?,
            // A handler runs when the job has failed.
            "except_clause" | "catch_clause" => {
                if regex(TABLE_API).is_match(source) {
                    self.embedded.unfollowed_code += source;
                }
                return None;
            }
            // Functions run when they are called.
            "function_definition"
            | "class_definition"
            | "decorated_definition"
            | "method_declaration"
            | "constructor_declaration"
            | "field_declaration" => return None,
            "parenthesized_expression"
            | "cast_expression"
            | "array_creation_expression"
            | "await" => self.eval(*parts.last()?),
            _ => self.eval_all(&parts).pop().and(None)?,
        })
    }

    /// Runs an `if`, whose `others` are any `elif` and an `else`.
    fn choose(&mut self, node: Node<'a>, others: &[Node<'a>]) -> Value<'a> {
        let holds = self.eval_field(node, &["condition"]).truth();
        self.branch(
            holds,
            node,
            &|interpreter| interpreter.eval_field(node, &["consequence"]),
            &|interpreter| match others {
                [next, rest @ ..] if next.kind() == "elif_clause" => {
                    interpreter.choose(*next, rest)
                }
                _ => interpreter.eval_all(others).pop().unwrap_or(Value::Null),
            },
        )
    }

    /// Runs one branch, or both if the condition is unknown. Values in which they differ become
    /// unknown. If both pass statements, and not the same, the source file is not read.
    fn branch(
        &mut self,
        holds: Option<bool>,
        node: Node<'a>,
        then: &dyn Fn(&mut Self) -> Value<'a>,
        otherwise: &dyn Fn(&mut Self) -> Value<'a>,
    ) -> Value<'a> {
        if let Some(holds) = holds {
            return if holds { then(self) } else { otherwise(self) };
        }
        // Run `then`, swap the saved heap back in, and run `otherwise` from the same state. `heap`
        // then holds the state after `then`.
        let (mut heap, statements_before) = (self.heap.clone(), self.statements.len());
        self.steps += heap.len() / 8;
        let value = then(self);
        let (result, statements) =
            (self.frame.result.take(), self.statements.split_off(statements_before));
        self.heap[..heap.len()].swap_with_slice(&mut heap);
        let other_value = otherwise(self);
        if self.statements[statements_before..] != statements {
            let both_pass_statements =
                self.statements.len() > statements_before && !statements.is_empty();
            if both_pass_statements {
                self.mark_unread(node)
            } else {
                self.note_condition(node)
            }
            self.statements.extend(statements);
        }
        // The function continues with the state of the branches that have not returned.
        let returned = match (result, self.frame.result.take()) {
            (Some(result), Some(other)) => {
                self.frame.result = Some(result.or(other, "result"));
                Value::Null
            }
            (Some(result), None) => result,
            (None, Some(result)) => {
                self.heap[..heap.len()].swap_with_slice(&mut heap);
                result
            }
            (None, None) => {
                let is_if = ["if_statement", "elif_clause"].contains(&node.kind());
                let mut has_appended = false;
                for (object, other) in self.heap.iter_mut().zip(heap) {
                    has_appended |= object.merge(other, is_if);
                }
                if has_appended {
                    self.note_condition(node);
                }
                Value::Null
            }
        };
        self.frame.early_result = returned.or(self.frame.early_result.clone(), "result");
        value.or(other_value, "choice")
    }

    /// Runs code once that can run any number of times. The values that it changes become unknown.
    fn repeat(&mut self, node: Node<'a>, body: &[Node<'a>]) -> Option<Value<'a>> {
        let once = |interpreter: &mut Self| interpreter.eval_all(body).pop().unwrap_or(Value::Null);
        self.branch(None, node, &once, &|_| Value::Null);
        None
    }

    /// Runs a loop over a collection, and returns the values of its body.
    fn for_each(&mut self, head: Node<'a>, body: Node<'a>) -> Option<Value<'a>> {
        let target = field(head, &["left", "name"])?;
        let collection = self.eval_field(head, &["right", "value"]);
        let leaves_early = regex(LEAVES_LOOP).is_match(self.source(body));
        let Some(items) = self.items(&collection, head).filter(|_| !leaves_early) else {
            self.assign(target, self.unknown(target), false);
            return self.repeat(head, &[body]);
        };
        let mut values = Vec::new();
        for item in items {
            self.assign(target, item, false);
            values.push(self.eval(body));
        }
        Some(self.list(values))
    }

    /// Returns the object that has the fields of `this`, in Java.
    fn instance(&self) -> Option<usize> {
        let Value::Object(at) = self.heap[self.frame.locals].get("this")? else { return None };
        Some(*at)
    }

    /// Assigns a value to a variable, field, element or tuple pattern. With `can_be_field` (Java),
    /// a name that the method has not declared is a field.
    fn assign(&mut self, target: Node<'a>, mut value: Value<'a>, can_be_field: bool) {
        let (name, locals) = (
            self.source(field(target, &["attribute", "field"]).unwrap_or(target)),
            self.frame.locals,
        );
        if let Value::Unknown(_) = value {
            value = self.unknown(target);
        }
        match target.kind() {
            "identifier" if can_be_field && self.heap[locals].get(name).is_none() => {
                let owner = self.instance().unwrap_or(GLOBALS);
                self.heap[owner].set(name, value);
            }
            "identifier" if self.heap[locals].get(&format!("global {name}")).is_some() => {
                self.heap[GLOBALS].set(name, value);
            }
            "identifier" => self.heap[locals].set(name, value),
            "attribute" | "field_access" => match self.eval_field(target, &["object"]) {
                Value::Object(at) => self.heap[at].set(name, value),
                _ => self.heap[GLOBALS].set(&format!(".{name}"), value),
            },
            "subscript" | "array_access" => {
                if let [Value::Object(at), key] = &self.eval_all(&children(target))[..] {
                    self.put(*at, key, value);
                }
            }
            _ => {
                let items = self.items(&value, target).unwrap_or_default();
                for (at, part) in children(target).into_iter().enumerate() {
                    self.assign(part, items.get(at).cloned().unwrap_or(self.unknown(part)), false);
                }
            }
        }
    }

    fn variable(&mut self, name: &'a str) -> Option<Value<'a>> {
        let is_global = self.frame.file == self.entry || self.sources.files[self.entry].is_java();
        let scopes = [Some(self.frame.locals), self.instance(), is_global.then_some(GLOBALS)];
        let assigned = scopes.into_iter().flatten().find_map(|at| self.heap[at].get(name).cloned());
        let owner = || self.sources.is_owner(name).then_some(Value::Owner(name));
        assigned.or_else(|| self.constant(name, None)).or_else(owner)
    }

    fn class_of(&self, value: &Value<'a>) -> Option<&'a str> {
        match *value {
            Value::Owner(name) => Some(name),
            Value::Object(at) if let ObjectKind::Instance(class) = self.heap[at].kind => {
                Some(class)
            }
            _ => None,
        }
    }

    fn member(&mut self, owner: &Value<'a>, name: &'a str) -> Option<Value<'a>> {
        let assigned = match owner {
            Value::Object(at) => self.heap[*at].get(name),
            _ => self.heap[GLOBALS].get(&format!(".{name}")),
        };
        let nested = || self.sources.classes.contains(&name).then_some(Value::Owner(name));
        let known = assigned.cloned().or_else(nested);
        known.or_else(|| self.constant(name, Some(self.class_of(owner)?)))
    }

    /// Evaluates the only definition of a constant, once.
    fn constant(&mut self, name: &str, owner: Option<&str>) -> Option<Value<'a>> {
        let constants = &self.sources.constants;
        let [at] = self.sources.resolve(constants, name, owner, self.frame.file)[..] else {
            return None;
        };
        let key = at.to_string();
        if self.heap[GLOBALS].get(&key).is_none() {
            let value = match self.enter(&constants[at], Vec::new(), constants[at].node)? {
                Value::Unknown(_) => Value::Unknown(name.into()),
                value => value,
            };
            self.heap[GLOBALS].set(&key, value);
        }
        self.heap[GLOBALS].get(&key).cloned()
    }

    /// Evaluates the `body` of a definition in a new frame, unless that is a recursion.
    fn enter(
        &mut self,
        definition: &Definition<'a>,
        variables: Vec<(String, Value<'a>)>,
        body: Node<'a>,
    ) -> Option<Value<'a>> {
        if self.active.contains(&body) {
            return None;
        }
        let locals = self.heap.len();
        self.allocate(ObjectKind::Map, variables);
        let frame =
            Frame { file: definition.file, locals, early_result: Value::Null, result: None };
        let caller = std::mem::replace(&mut self.frame, frame);
        self.active.push(body);
        let value = self.eval(body);
        self.active.pop();
        self.heap[locals].entries.clear();
        let Frame { result, early_result, .. } = std::mem::replace(&mut self.frame, caller);
        let is_constant = body == definition.node;
        Some(if is_constant {
            value
        } else {
            result.unwrap_or(Value::Null).or(early_result, definition.name)
        })
    }

    /// Returns the arguments of a call, or the entries of a dictionary.
    fn arguments(&mut self, list: Node<'a>) -> Vec<(String, Value<'a>)> {
        let mut arguments = Vec::new();
        let parts = if list.kind() == "generator_expression" { vec![list] } else { children(list) };
        for part in parts {
            let name = match part.kind() {
                "keyword_argument" => {
                    field(part, &["name"]).map_or("", |name| self.source(name)).into()
                }
                "pair" => {
                    let key = self.eval_field(part, &["key"]);
                    if key.is_constant() { self.text(&key) } else { String::new() }
                }
                "list_splat" | "dictionary_splat" => {
                    match self.eval_all(&children(part)).pop() {
                        Some(Value::Object(at)) if self.heap[at].kind != ObjectKind::Unknown => {
                            arguments.extend_from_slice(&self.heap[at].entries);
                        }
                        _ => arguments.push((String::new(), self.unknown(part))),
                    }
                    continue;
                }
                _ => {
                    arguments.push((String::new(), self.eval(part)));
                    continue;
                }
            };
            arguments.push((name, self.eval_field(part, &["value"])));
        }
        arguments
    }

    /// Evaluates a call to a constructor or function of the project, or else to Flink or a library.
    fn call(&mut self, node: Node<'a>) -> Option<Value<'a>> {
        let callee = field(node, &["function"]).unwrap_or(node);
        let name = self.source(field(callee, &["attribute", "name", "type"]).unwrap_or(callee));
        let (name, sources) = (name.split('<').next()?, self.sources);
        let receiver = field(callee, &["object"]).map(|object| self.eval(object));
        let arguments = self.arguments(field(node, &["arguments"])?);
        let (count, file) = (arguments.len(), self.frame.file);
        // Among overloads, choose the one whose number of parameters is nearest.
        let find = |name: &str, owner: Option<&str>| {
            let candidates = sources.resolve(&sources.functions, name, owner, file);
            let parameters = |at: &usize| field(sources.functions[*at].node, &["parameters"]);
            candidates
                .into_iter()
                .min_by_key(|at| parameters(at).map(|list| children(list).len().abs_diff(count)))
        };
        if sources.classes.contains(&name) {
            let fields = arguments.iter().filter(|(name, _)| !name.is_empty()).cloned().collect();
            let instance = self.allocate(ObjectKind::Instance(name), fields);
            if let Some(constructor) = find("__init__", Some(name)).or(find(name, Some(name))) {
                self.invoke(constructor, instance.clone(), arguments);
            }
            return Some(instance);
        }
        let function = match &receiver {
            Some(instance @ Value::Object(_)) => self.class_of(instance).and_then(|class| {
                let inherited = sources.classes.iter().filter_map(|base| find(name, Some(base)));
                find(name, Some(class)).or(match Vec::from_iter(inherited)[..] {
                    [only] if !class.is_empty() => Some(only),
                    _ => None,
                })
            }),
            Some(receiver) => self.class_of(receiver).and_then(|class| find(name, Some(class))),
            None => find(name, None),
        };
        let receiver = receiver.or(self.instance().map(Value::Object)).unwrap_or(Value::Owner(""));
        let invoked = function.map(|at| self.invoke(at, receiver.clone(), arguments.clone()));
        let call = Call { node, name: name.replace('_', "").to_lowercase(), receiver, arguments };
        match invoked {
            // A function of the project can look up an option that has a default.
            Some(None | Some(Value::Unknown(_))) => self.option_lookup(&call),
            Some(value) => value,
            None => self.call_flink(&call).or_else(|| self.call_library(&call)),
        }
    }

    /// Binds the arguments to the parameters of the function with index `at`, and runs its body.
    fn invoke(
        &mut self,
        at: usize,
        receiver: Value<'a>,
        mut arguments: Vec<(String, Value<'a>)>,
    ) -> Option<Value<'a>> {
        let function = &self.sources.functions[at];
        self.entered.insert(at);
        let mut variables = vec![("this".to_string(), receiver.clone())];
        variables.retain(|_| self.sources.files[function.file].is_java());
        for parameter in children(field(function.node, &["parameters"])?) {
            let name =
                field(parameter, &["name"]).or(parameter.named_child(0)).unwrap_or(parameter);
            let name = self.sources.text(function.file, name);
            let position = |name: &str| arguments.iter().position(|(given, _)| given == name);
            let value = match position(name).or(position("")) {
                _ if ["self", "cls"].contains(&name) => Some(receiver.clone()),
                _ if REST_PARAMETERS.contains(&parameter.kind()) => None,
                Some(given) => Some(arguments.remove(given).1),
                None => field(parameter, &["value"]).and_then(|node| {
                    self.enter(&Definition { node, ..*function }, Vec::new(), node)
                }),
            };
            variables.push((name.into(), value.unwrap_or(Value::Unknown(name.into()))));
        }
        self.enter(function, variables, field(function.node, &["body"])?)
    }
}
