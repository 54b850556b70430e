//! Parses a YAML document into a tree. Scalars stay text, because Flink reads them as YAML 1.2 and
//! Storm's Flux as YAML 1.1. Errors name a line but do not quote it, since it may contain a secret.

use std::collections::BTreeMap;

use saphyr_parser::{Event, Parser, ScalarStyle};

use crate::problem::Diagnostic;

const MAX_DEPTH: usize = 50;
/// Maximum number of nodes and bytes of text that aliases may copy.
const MAX_COPIED: usize = 1_000_000;

/// A value with its line, counted from 1.
#[derive(Clone, Debug, PartialEq)]
pub struct YamlNode {
    /// Line number, counted from 1.
    pub line: usize,
    /// The scalar or collection.
    pub value: YamlValue,
}

/// The content of a [`YamlNode`].
#[derive(Clone, Debug, PartialEq)]
pub enum YamlValue {
    /// A scalar without quotes, whose type depends on its text.
    Plain(String),
    /// A scalar that is a string.
    Quoted(String),
    /// A sequence.
    List(Vec<YamlNode>),
    /// Entries as they are written, so keys may repeat. Each value has the line of its key.
    Map(Vec<(String, YamlNode)>),
}

/// Creates a diagnostic that names a line of `source` without quoting it.
pub fn error_at(source: &str, line: usize, message: impl Into<String>) -> Diagnostic {
    Diagnostic::new(&format!("{source}:{line}"), message)
}

impl YamlNode {
    /// Returns the value at a path of keys with dots between them.
    pub fn find(&self, path: &str) -> Option<&YamlNode> {
        path.split('.').try_fold(self, |node, wanted| {
            let YamlValue::Map(entries) = &node.value else { return None };
            entries.iter().find(|(key, _)| key == wanted).map(|(_, value)| value)
        })
    }

    /// Returns the `kind` if the document is a Kubernetes manifest.
    pub fn kubernetes_kind(&self) -> Option<&YamlNode> {
        self.find("apiVersion").and(self.find("kind"))
    }

    /// Parses a text with one document, and expands its aliases. An empty text is an empty map.
    ///
    /// # Errors
    /// If the text is not YAML, has several documents or a non-scalar key, or is too large.
    pub fn parse(text: &str, source: &str) -> Result<YamlNode, Diagnostic> {
        let documents = YamlNode::parse_all(text, source)?;
        match &documents[..] {
            [_, second, ..] => {
                Err(error_at(source, second.line, "this is a second document").help("remove `---`"))
            }
            [document] if !document.is_null() => Ok(document.clone()),
            _ => Ok(YamlNode { line: 1, value: YamlValue::Map(Vec::new()) }),
        }
    }

    /// Parses a text with any number of documents.
    ///
    /// # Errors
    /// If the text is not YAML, has a non-scalar key, or is too large.
    pub fn parse_all(text: &str, source: &str) -> Result<Vec<YamlNode>, Diagnostic> {
        // The collections that have not ended, each with its line, anchor and children.
        // The first is the stream of documents. Anchor 0 stands for none.
        let mut open = vec![(0, 0, Vec::<YamlNode>::new())];
        let (mut anchors, mut copied) = (BTreeMap::<usize, YamlNode>::new(), 0);
        for event in Parser::new_from_str(text) {
            let (event, span) = event.map_err(|error| {
                let message = format!("this is not YAML: {}", error.info());
                error_at(source, error.marker().line(), message)
            })?;
            let line = span.start.line();
            let too_large = || {
                error_at(source, line, "the document is too deep or too large")
                    .help("use fewer levels and aliases")
            };
            let (line, anchor, value) = match event {
                Event::Scalar(text, ScalarStyle::Plain, anchor, tag)
                    if tag.as_ref().is_none_or(|tag| tag.suffix != "str") =>
                {
                    (line, anchor, YamlValue::Plain(text.into()))
                }
                Event::Scalar(text, _, anchor, _) => (line, anchor, YamlValue::Quoted(text.into())),
                Event::Alias(anchor) => {
                    let node = anchors.get(&anchor).ok_or_else(too_large)?;
                    copied += node.size(open.len()).ok_or_else(too_large)?;
                    (line, 0, node.value.clone())
                }
                Event::SequenceStart(anchor, _) | Event::MappingStart(anchor, _) => {
                    open.push((line, anchor, Vec::new()));
                    continue;
                }
                Event::SequenceEnd | Event::MappingEnd => {
                    let (line, anchor, children) =
                        open.pop().expect("the parser has seen its start");
                    match event {
                        Event::SequenceEnd => (line, anchor, YamlValue::List(children)),
                        _ => (line, anchor, map(&children, source)?),
                    }
                }
                _ => continue,
            };
            if copied > MAX_COPIED || open.len() > MAX_DEPTH {
                return Err(too_large());
            }
            let node = YamlNode { line, value };
            if anchor > 0 {
                anchors.insert(anchor, node.clone());
            }
            let (.., siblings) = open.last_mut().expect("the stream is open");
            siblings.push(node);
        }
        Ok(open.swap_remove(0).2)
    }

    /// Returns the number of nodes and bytes; `None` if the node is too deep to stand at `depth`.
    fn size(&self, depth: usize) -> Option<usize> {
        let add = |sum: usize, child: &YamlNode| Some(sum + child.size(depth + 1)?);
        match &self.value {
            _ if depth > MAX_DEPTH => None,
            YamlValue::Plain(text) | YamlValue::Quoted(text) => Some(1 + text.len()),
            YamlValue::List(items) => items.iter().try_fold(1, add),
            YamlValue::Map(entries) => {
                entries.iter().try_fold(1, |sum, (key, value)| add(sum + key.len(), value))
            }
        }
    }

    /// Returns the text of a scalar, or `None` for a collection.
    pub fn text(&self) -> Option<&str> {
        match &self.value {
            YamlValue::Plain(text) | YamlValue::Quoted(text) => Some(text),
            _ => None,
        }
    }

    /// Whether the node is an unquoted null: empty, `~` or `null`.
    pub fn is_null(&self) -> bool {
        let nulls = ["", "~", "null", "Null", "NULL"];
        matches!(&self.value, YamlValue::Plain(text) if nulls.contains(&text.as_str()))
    }
}

/// Builds a map from alternating keys and values.
fn map(children: &[YamlNode], source: &str) -> Result<YamlValue, Diagnostic> {
    let entries = children.as_chunks().0.iter().map(|[key, node]| {
        let text = key.text().ok_or_else(|| {
            error_at(source, key.line, "a key is a list or a map").help("put it in quotes")
        })?;
        Ok((text.to_string(), YamlNode { line: key.line, value: node.value.clone() }))
    });
    entries.collect::<Result<_, _>>().map(YamlValue::Map)
}
