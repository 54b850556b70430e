//! The proof that two versions of a script define the same rows for a sink. Equal rows in a run
//! prove nothing: the input may have missed the edit.

use std::collections::BTreeSet;

use stormglass_sql_formats::table::Table;
use stormglass_sql_functions::expression::{Expression, Node, Operation};
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_plan::job::{Insert, WrittenQuery, WrittenSource};
use stormglass_sql_plan::relation::upsert_keys::{columns_read, projection};
use stormglass_sql_plan::relation::{Operator, Relation};
use stormglass_sql_plan::{Script, ScriptSettings};
use stormglass_sql_syntax::{ParsedStatement, Statement, parse, spelling};

/// A script with the user's text.
#[derive(Debug)]
pub struct ScriptVersion<'a> {
    pub(super) script: &'a Script,
    pub(super) statements: Vec<(ParsedStatement, Vec<&'a str>)>,
    /// Whether `script` is the plan of the text, and not a stand-in.
    is_planned: bool,
    words: Vec<&'a str>,
}

impl<'a> ScriptVersion<'a> {
    pub fn new(script: &'a Script, text: &'a str, is_planned: bool) -> Self {
        let statements = parse(text, Some(|_| true), &script.options.functions).into_iter();
        let statements = statements.map(|statement| {
            let words = spelling(text.get(statement.location.clone()).unwrap_or(text));
            let hints = statement.hints.iter().map(|hint| &text[hint.location.clone()]);
            let words = words.into_iter().chain(hints).collect();
            (statement, words)
        });
        ScriptVersion {
            script,
            statements: statements.collect(),
            is_planned,
            words: spelling(text),
        }
    }

    /// Whether the texts differ at most in comments and layout.
    pub fn is_spelt_like(&self, other: &Self) -> bool {
        self.words == other.words
    }

    /// Returns the words of the statement of a query, and those of its views.
    fn words_of(&self, written: &WrittenQuery) -> Vec<&'a str> {
        let start = written.query.location.start;
        let own = self.statements.iter().find(|(parsed, _)| parsed.location.contains(&start));
        let mut words = own.map_or(&self.words, |(_, words)| words).clone();
        for source in written.sources.values() {
            if let WrittenSource::View(view, _) | WrittenSource::Materialized(view, _) = source {
                words.extend(self.words_of(view));
            }
        }
        words
    }

    /// Returns a number that only the inserts of one statement set share.
    pub(super) fn job_number(&self, insert: &Insert) -> usize {
        let mut before = self.statements.iter().filter(|it| it.0.number < insert.statement);
        let delimiter = before.rfind(|it| matches!(it.0.statement, Ok(Statement::Delimiter)));
        delimiter
            .filter(|(_, words)| !words.contains(&"END"))
            .map_or(insert.statement, |it| it.0.number)
    }

    pub(super) fn inserts(&self, sink: &str) -> Vec<&'a Insert> {
        self.script.job.inserts.iter().filter(|insert| insert.sink == sink).collect()
    }
}

/// Removes names and places from a plan, and moves the indices of its tables to `scans`.
fn strip(relation: &mut Relation, scans: &mut Vec<usize>) {
    use Operator::*;
    match &mut relation.operator {
        Table(at) => scans.push(std::mem::take(at)),
        Over { location, view_path, .. } | Rank { location, view_path, .. } => {
            *location = 0..0;
            view_path.clear();
        }
        Join { location, .. }
        | LookupJoin { location, .. }
        | Group { location, .. }
        | Sessions { location, .. }
        | Changelog(_, location)
        | Match(_, location) => *location = 0..0,
        Values(_) | Step(_) | Union | Sort(_) | CurrentWatermark => {}
    }
    relation.columns.iter_mut().for_each(|column| column.name.clear());
    relation.inputs.iter_mut().for_each(|input| strip(input, scans));
}

pub(super) fn all_pairs<T>([old, new]: [&[T]; 2], is_same: impl Fn([&T; 2]) -> bool) -> bool {
    old.len() == new.len() && old.iter().zip(new).all(|pair| is_same(pair.into()))
}

fn is_same_expression(tables: [&Table; 2], [old, new]: [&Expression; 2]) -> bool {
    old.ty == new.ty
        && match (&old.node, &new.node) {
            (Node::Column(was), Node::Column(is)) => {
                tables[0].description.columns.get(*was) == tables[1].description.columns.get(*is)
            }
            (Node::Call(was, before), Node::Call(is, after)) => {
                was == is && all_pairs([before, after], |pair| is_same_expression(tables, pair))
            }
            (was, is) => was == is,
        }
}

/// Whether two tables make the same values from a record, for the columns that are `read`.
fn is_same_scan(tables @ [old, new]: [&Table; 2], read: [&[bool]; 2]) -> bool {
    let is_same_column = |[was, is]: [&usize; 2]| {
        old.description.columns.get(*was) == new.description.columns.get(*is)
            && match (&old.computed[*was], &new.computed[*is]) {
                (Some(was), Some(is)) => is_same_expression(tables, [was, is]),
                (was, is) => was == is,
            }
    };
    let read = read.map(|flags| Vec::from_iter((0..flags.len()).filter(|at| flags[*at])));
    (old.mode, old.idle_timeout) == (new.mode, new.idle_timeout)
        && (old.description.storage == new.description.storage || old.name == new.name)
        && all_pairs([&read[0], &read[1]], is_same_column)
        && all_pairs([&old.key, &new.key], is_same_column)
        && all_pairs([old.watermark.as_slice(), new.watermark.as_slice()], |[was, is]| {
            was.1 == is.1 && is_same_column([&was.0, &is.0])
        })
}

/// Returns the settings that bear on the final rows. The others can only add hazards.
fn row_settings(insert: &Insert) -> ScriptSettings {
    ScriptSettings {
        parallelism: None,
        has_mini_batch: false,
        mini_batch_latency: None,
        mini_batch_size: None,
        is_one_phase: false,
        applied: Vec::new(),
        sets: Vec::new(),
        ..insert.settings.clone()
    }
}

/// Whether an old and a new insert have the same plan or words, over the same columns.
pub(super) fn is_same_insert([old, new]: [&ScriptVersion<'_>; 2], [was, is]: [&Insert; 2]) -> bool {
    if !old.is_planned || !new.is_planned {
        return old.words == new.words && row_settings(was) == row_settings(is);
    }
    let [(old_plan, old_scans), (new_plan, new_scans)] = [was, is].map(|insert| {
        let (mut plan, mut scans) = (insert.relation.clone(), Vec::new());
        strip(&mut plan, &mut scans);
        (plan, scans)
    });
    let jobs = [&old.script.job, &new.script.job];
    let read = [jobs[0].columns_read_by(was), jobs[1].columns_read_by(is)];
    let names = [was, is].map(|insert| {
        Vec::from_iter(insert.relation.columns.iter().map(|column| (&column.name, column.ty)))
    });
    (old_plan == new_plan || old.words_of(&was.written.query) == new.words_of(&is.written.query))
        && names[0] == names[1]
        && was.on_conflict == is.on_conflict
        && row_settings(was) == row_settings(is)
        && all_pairs([&old_scans, &new_scans], |[&before, &after]| {
            let tables = [&jobs[0].tables[before], &jobs[1].tables[after]];
            is_same_scan(tables, [&read[0][before], &read[1][after]])
        })
}

/// Returns the columns whose text is cast outside the branches of any `CASE`. Generated rows have
/// only texts that a cast accepts, so they miss one that has lost its guard.
pub(super) fn unguarded_casts(relation: &Relation) -> BTreeSet<String> {
    let mut names = BTreeSet::from_iter(relation.inputs.iter().flat_map(unguarded_casts));
    let mut unvisited = match &relation.operator {
        Operator::Step(Step::Filter(condition)) => vec![condition.clone()],
        Operator::Step(_) => projection(relation).unwrap_or_default(),
        _ => Vec::new(),
    };
    while let Some(Expression { node, ty }) = unvisited.pop() {
        let Node::Call(operation, mut args) = node else { continue };
        match operation {
            Operation::Case => args.truncate(1),
            Operation::Cast { is_try: false } if args[0].ty.is_text() && !ty.is_text() => {
                let read = columns_read(&args[0]).into_iter();
                let columns = read.filter_map(|at| relation.inputs[0].columns.get(at));
                names.extend(columns.map(|column| column.name.clone()));
            }
            _ => {}
        }
        unvisited.extend(args);
    }
    names
}
