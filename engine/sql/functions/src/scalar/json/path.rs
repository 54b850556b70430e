//! JSON paths as in Jayway's JsonPath, which Flink uses. RFC 9535 paths have no strict mode.

use super::text::{MAX_LEVELS, document, elements, is_scalar, member, members, normalize};

/// One step of a path. Positions count from 0, or from the end if negative.
enum PathStep {
    Member(String),
    Indices(Vec<i64>),
    /// The elements from the first position, and before the second.
    Slice(i64, i64),
    /// All members or elements.
    Wildcard,
    /// `..`: the value, and all values within it.
    Descendants,
}

/// A path such as `lax $.items[0].sku`.
pub(super) struct JsonPath {
    /// Whether a path that leads nowhere gives an empty result rather than an error.
    is_lax: bool,
    steps: Vec<PathStep>,
    /// Whether the path ends in `.length()`.
    is_length: bool,
}

/// Why a path has no result. Each discriminant is the index of the argument that holds the result
/// for `ON EMPTY` or `ON ERROR`. The argument after it says whether the behavior is `ERROR`.
#[derive(Clone, Copy)]
pub(super) enum PathMiss {
    Empty = 2,
    Error = 4,
}

impl JsonPath {
    pub(super) fn new(path: &str) -> Result<JsonPath, String> {
        JsonPath::parse(path.trim()).ok_or_else(|| {
            format!(
                "'{path}' is not a supported JSON path: write `$`, then .name, ..name, [0], [0:2] \
                 or [*]; filters need --flink"
            )
        })
    }

    fn parse(text: &str) -> Option<JsonPath> {
        let (is_lax, path) = match text.split_once(' ') {
            Some((mode, path)) if mode.eq_ignore_ascii_case("lax") => (true, path.trim()),
            Some((mode, path)) if mode.eq_ignore_ascii_case("strict") => (false, path.trim()),
            _ => (false, text),
        };
        let path = path.strip_prefix('$').map_or_else(|| format!(".{path}"), str::to_string);
        let measured = path.strip_suffix(".length()");
        let (mut steps, mut rest) = (Vec::new(), measured.unwrap_or(&path));
        while !rest.is_empty() {
            let step;
            if rest.starts_with("..") {
                steps.push(PathStep::Descendants);
                rest = &rest[1..];
            }
            if let Some(inner) = rest.strip_prefix(".[").or(rest.strip_prefix('[')) {
                (step, rest) = inner.split_once(']')?;
                steps.push(PathStep::in_brackets(step.trim())?);
            } else {
                let inner = rest.strip_prefix('.')?;
                (step, rest) = inner.split_at(inner.find(['.', '[']).unwrap_or(inner.len()));
                steps.push(match step {
                    "*" => PathStep::Wildcard,
                    name if name.is_empty() || name.contains(['(', ' ']) => return None,
                    name => PathStep::Member(name.to_string()),
                });
            }
        }
        let is_length = measured.is_some();
        let is_supported = !is_length || steps.iter().all(PathStep::is_definite);
        is_supported.then_some(JsonPath { is_lax, steps, is_length })
    }

    /// Returns how a path that finds nothing is reported in this mode.
    pub(super) fn miss(&self) -> PathMiss {
        if self.is_lax { PathMiss::Empty } else { PathMiss::Error }
    }

    /// Returns the JSON text at the path. If that can lead to several values, they form an array.
    pub(super) fn find(&self, text: &str) -> Result<String, PathMiss> {
        let (mut values, mut is_definite) = (vec![document(text).ok_or(self.miss())?], true);
        if values == ["null"] {
            return Err(PathMiss::Error);
        }
        for step in &self.steps {
            let next = Vec::from_iter(values.iter().flat_map(|json| step.apply(json)));
            // In strict mode, finding nothing is an error until a step has selected several values,
            // unless the step allows that.
            let is_error = |json: &&str| next.is_empty() && !step.may_find_nothing(json);
            if is_definite && !self.is_lax && values.iter().any(is_error) {
                return Err(PathMiss::Error);
            }
            is_definite &= step.is_definite();
            values = next;
        }
        match values[..] {
            _ if !is_definite => Ok(normalize(&format!("[{}]", values.join(",")))),
            [json] if self.is_length && !is_scalar(json) => Ok(children(json).len().to_string()),
            [json] if !self.is_length && json != "null" => Ok(normalize(json)),
            _ => Err(self.miss()),
        }
    }
}

/// Returns the elements of an array, or the last value of each key of an object.
fn children(json: &str) -> Vec<&str> {
    let (mut keys, mut values) = (Vec::new(), elements(json));
    for (key, value) in members(json) {
        match keys.iter().position(|other| *other == key) {
            Some(index) => values[index] = value,
            None => {
                keys.push(key);
                values.push(value);
            }
        }
    }
    values
}

fn descendants(json: &str, levels: u32) -> Vec<&str> {
    let inner = children(json).into_iter().filter(|_| levels > 0);
    [json].into_iter().chain(inner.flat_map(|child| descendants(child, levels - 1))).collect()
}

impl PathStep {
    /// Parses the text between `[` and `]`.
    fn in_brackets(text: &str) -> Option<PathStep> {
        let unquote = |quote: char| {
            text.strip_prefix(quote)?.strip_suffix(quote).filter(|name| !name.contains(quote))
        };
        let number = |text: &str| text.trim().parse::<i64>().ok();
        let bound = |text: &str, open| if text.is_empty() { Some(open) } else { number(text) };
        Some(match (unquote('\'').or(unquote('"')), text.split_once(':')) {
            (Some(name), _) => PathStep::Member(name.to_string()),
            _ if text == "*" => PathStep::Wildcard,
            // Jayway has its own rules for a negative bound beside another one.
            (_, Some((from, to))) if text.contains('-') && ![from, to].contains(&"") => {
                return None;
            }
            (_, Some((from, to))) => PathStep::Slice(bound(from, 0)?, bound(to, i64::MAX)?),
            _ => PathStep::Indices(text.split(',').map(number).collect::<Option<_>>()?),
        })
    }

    /// Whether the step leads to at most one value.
    fn is_definite(&self) -> bool {
        matches!(self, PathStep::Member(_))
            || matches!(self, PathStep::Indices(indices) if indices.len() == 1)
    }

    /// Whether the strict mode allows that the step finds nothing in this value.
    fn may_find_nothing(&self, json: &str) -> bool {
        match self {
            PathStep::Member(_) => false,
            PathStep::Indices(_) | PathStep::Slice(..) => json.starts_with('['),
            PathStep::Wildcard | PathStep::Descendants => true,
        }
    }

    fn apply<'a>(&self, json: &'a str) -> Vec<&'a str> {
        let items = if json.starts_with('[') { elements(json) } else { Vec::new() };
        let count = items.len() as i64;
        let position = |index: &i64| if *index < 0 { index + count } else { *index };
        let item = |index: i64| items.get(usize::try_from(index).ok()?).copied();
        match self {
            PathStep::Member(name) => member(json, name).into_iter().collect(),
            PathStep::Indices(indices) => indices.iter().map(position).filter_map(item).collect(),
            PathStep::Slice(from, to) => {
                (position(from).max(0)..position(to).min(count)).filter_map(item).collect()
            }
            PathStep::Wildcard => children(json),
            PathStep::Descendants => descendants(json, MAX_LEVELS),
        }
    }
}
