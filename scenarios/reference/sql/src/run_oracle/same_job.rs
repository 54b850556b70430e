//! Decides whether two scripts describe the same job, and differ only in how they are written.

use stormglass_sql_formats::table::Table;
use stormglass_sql_formats::table::description::TableDescription;
use stormglass_sql_plan::ScriptSettings;
use stormglass_sql_plan::job::{Insert, Job};
use stormglass_sql_plan::relation::{Operator, Relation};

pub(super) struct JobPair<'a> {
    pub(super) old: &'a Job,
    pub(super) new: &'a Job,
}

impl JobPair<'_> {
    pub(super) fn has_same_inserts(&self) -> bool {
        all_match(&self.old.inserts, &self.new.inserts, |old, new| self.is_same_insert(old, new))
    }

    fn is_same_insert(&self, old: &Insert, new: &Insert) -> bool {
        let settings =
            |insert: &Insert| ScriptSettings { sets: Vec::new(), ..insert.settings.clone() };
        let is_same_target = |old: &usize, new: &usize| self.is_same_table(*old, *new);
        old.sink == new.sink
            && old.on_conflict == new.on_conflict
            && old.is_keyed == new.is_keyed
            && settings(old) == settings(new)
            && all_match(old.target.as_slice(), new.target.as_slice(), is_same_target)
            && self.is_same_query(&old.relation, &new.relation)
    }

    fn is_same_query(&self, old: &Relation, new: &Relation) -> bool {
        let is_same_operator = match (&old.operator, &new.operator) {
            (Operator::Table(old), Operator::Table(new)) => self.is_same_table(*old, *new),
            (old, new) => without_location(old) == without_location(new),
        };
        is_same_operator
            && old.columns == new.columns
            && all_match(&old.inputs, &new.inputs, |old, new| self.is_same_query(old, new))
    }

    fn is_same_table(&self, old: usize, new: usize) -> bool {
        let (old, new) = (&self.old.tables[old], &self.new.tables[new]);
        declaration(old) == declaration(new)
            && old.computed == new.computed
            && old.topic == new.topic
            && old.topic_tables == new.topic_tables
    }
}

fn all_match<T>(old: &[T], new: &[T], is_same: impl Fn(&T, &T) -> bool) -> bool {
    old.len() == new.len() && old.iter().zip(new).all(|(old, new)| is_same(old, new))
}

fn declaration(table: &Table) -> TableDescription {
    let mut description = TableDescription { location: 0..0, ..(*table.description).clone() };
    description.options.iter_mut().for_each(|option| option.location = 0..0);
    description
}

fn without_location(operator: &Operator) -> Operator {
    let mut operator = operator.clone();
    if let Operator::Join { location, .. }
    | Operator::LookupJoin { location, .. }
    | Operator::Group { location, .. }
    | Operator::Over { location, .. }
    | Operator::Rank { location, .. }
    | Operator::Sessions { location, .. }
    | Operator::Match(_, location) = &mut operator
    {
        *location = 0..0;
    }
    if let Operator::Over { view_path, .. } | Operator::Rank { view_path, .. } = &mut operator {
        view_path.clear();
    }
    operator
}
