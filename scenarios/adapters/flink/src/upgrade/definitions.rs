//! Proves that two versions of a script define the same rows for a sink. Equal rows in a run are no
//! proof, since the input may not exercise the edit.
//!
//! If the definitions differ, mutants of the edited conditions and branches show whether an input
//! exercises them. In pairs, side 0 is the old version and side 1 the new one.

use std::collections::BTreeSet;

use stormglass_sql_formats::table::Table;
use stormglass_sql_functions::expression::{Expression, Node, Operation};
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_plan::job::Insert;
use stormglass_sql_plan::relation::upsert_keys::{columns_read, projection};
use stormglass_sql_plan::relation::{Operator, Relation};
use stormglass_sql_plan::{Script, ScriptSettings};
use stormglass_sql_syntax::{ParsedStatement, parse, spelling};

use super::edits::source_pairs;
use super::normal_form::{Mutation, NormalPlan, Normalizer, Terms};

/// A script with the user's text.
#[derive(Debug)]
pub struct ScriptVersion<'a> {
    pub(super) script: &'a Script,
    pub(super) statements: Vec<(ParsedStatement, Vec<&'a str>)>,
    /// Whether `script` is the plan of the text, and not a stub.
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

    pub(super) fn inserts(&self, sink: &str) -> Vec<&'a Insert> {
        self.script.job.inserts.iter().filter(|insert| insert.sink == sink).collect()
    }
}

/// Returns the settings that affect the final rows. The others can only add hazards.
fn row_settings(insert: &Insert) -> ScriptSettings {
    ScriptSettings {
        parallelism: None,
        // The idle timeout is compared as a property of the tables that use it.
        idle_timeout: None,
        has_mini_batch: false,
        mini_batch_latency: None,
        mini_batch_size: None,
        is_one_phase: false,
        applied: Vec::new(),
        sets: Vec::new(),
        ..insert.settings.clone()
    }
}

/// The plans of two versions of a script.
pub(super) struct PlanComparison<'a> {
    scripts: [&'a Script; 2],
    identities: [Vec<String>; 2],
    terms: Terms,
}

impl<'a> PlanComparison<'a> {
    pub(super) fn new(scripts: [&'a Script; 2]) -> Self {
        let pairs = source_pairs(scripts);
        let identities = [0, 1].map(|side| {
            let identity = |table: &Table| {
                let pair = pairs.iter().find(|pair| side == 1 && pair[1].name == table.name);
                let old = pair.map_or(&*table.description, |[was, _]| was);
                format!("{} {}", old.declared_name, old.storage)
            };
            scripts[side].job.tables.iter().map(identity).collect()
        });
        PlanComparison { scripts, identities, terms: Terms::default() }
    }

    /// Returns the normal form of a query of one side, and its possible mutations. If `mutation` is
    /// given, it is applied to `query`.
    fn normalize(
        &mut self,
        side: usize,
        query: &mut Relation,
        mutation: Option<Mutation>,
    ) -> (NormalPlan, BTreeSet<Mutation>) {
        let (terms, tables) = (&mut self.terms, &self.scripts[side].job.tables[..]);
        let (identities, mutations) = (&self.identities[side][..], BTreeSet::new());
        let mut normalizer = Normalizer { terms, tables, identities, mutation, mutations };
        (normalizer.normalize(query), normalizer.mutations)
    }

    /// Whether two inserts have the same rows in the columns that both have.
    fn has_same_shared_columns(&mut self, both: [&Insert; 2]) -> bool {
        let position = |side: usize, name: &str| {
            both[side].relation.columns.iter().position(|column| column.name == name)
        };
        let names = both[0].relation.columns.iter().map(|column| &*column.name);
        let shared =
            Vec::from_iter(names.filter_map(|name| Some([position(0, name)?, position(1, name)?])));
        let [old_plan, new_plan] = [0, 1].map(|side| {
            let (plan, _) = self.normalize(side, &mut both[side].relation.clone(), None);
            plan.select(shared.iter().map(|positions| positions[side]))
        });
        old_plan == new_plan
    }

    /// Whether an old and a new insert give the same rows for any input.
    pub(super) fn is_same_insert(
        &mut self,
        [old, new]: [&ScriptVersion<'_>; 2],
        both @ [old_insert, new_insert]: [&Insert; 2],
    ) -> bool {
        if !old.is_planned || !new.is_planned {
            return old.words == new.words && row_settings(old_insert) == row_settings(new_insert);
        }
        let names = both.map(|insert| {
            Vec::from_iter(insert.relation.columns.iter().map(|column| (&column.name, column.ty)))
        });
        names[0] == names[1]
            && self.has_same_shared_columns(both)
            && old_insert.on_conflict == new_insert.on_conflict
            && row_settings(old_insert) == row_settings(new_insert)
    }

    /// Returns a side and a mutated script for each condition or branch that only that side has.
    /// Returns `None` if the settings or `ON CONFLICT` differ, which no mutation can test.
    pub(super) fn mutants(&mut self, sinks: &[String; 2]) -> Option<Vec<(usize, Script)>> {
        let (old, new) = (self.scripts[0].only(&sinks[0])?, self.scripts[1].only(&sinks[1])?);
        let rules = |insert: &Insert| (insert.on_conflict, row_settings(insert));
        if old
            .job
            .inserts
            .iter()
            .zip(&new.job.inserts)
            .any(|(old_insert, new_insert)| rules(old_insert) != rules(new_insert))
        {
            return None;
        }
        if let ([old_insert], [new_insert]) = (&old.job.inserts[..], &new.job.inserts[..])
            && self.has_same_shared_columns([old_insert, new_insert])
        {
            return Some(Vec::new());
        }
        let mut apply = |side: usize, script: &Script, mutation: Option<&Mutation>| {
            let (mut script, mut mutations) = (script.clone(), BTreeSet::new());
            for insert in &mut script.job.inserts {
                mutations.extend(self.normalize(side, &mut insert.relation, mutation.cloned()).1);
            }
            (script, mutations)
        };
        let (parts, mut mutants) = ([apply(0, &old, None), apply(1, &new, None)], Vec::new());
        for (side, (script, side_mutations)) in parts.iter().enumerate() {
            let edited = side_mutations.difference(&parts[1 - side].1);
            mutants.extend(edited.map(|mutation| (side, apply(side, script, Some(mutation)).0)));
        }
        Some(mutants)
    }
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
