//! A *site* is one operator of a query, with the properties that the tests for defects inspect.
//!
//! Plans are trees with the sink at the top, so *below* means towards the sources. The job's input
//! may be *known*, in which case a test can inspect the rows of each operator. Otherwise the `can_`
//! methods assume that any row is possible.

use std::cell::Cell;
use std::ops::Range;

use stormglass_api::component::Record;
use stormglass_api::value::Value;
use stormglass_sql_formats::table::Table;
use stormglass_sql_functions::aggregate::{Aggregate, AggregateCall};
use stormglass_sql_functions::expression::{Expression, Node, Operation};
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_operators::window::WindowAssigner;
use stormglass_sql_plan::Script;
use stormglass_sql_plan::job::Insert;
use stormglass_sql_plan::physical::{traits_of, upsert_columns};
use stormglass_sql_plan::relation::changelog_mode::ChangelogTraits;
use stormglass_sql_plan::relation::upsert_keys::{ColumnSet, UpsertKeys, columns_read, projection};
use stormglass_sql_plan::relation::{Operator, Relation};

use super::input::{DefectInput, TimedChange};
use crate::options::table::STATE_BACKEND;

pub(super) struct Site<'a> {
    pub(super) script: &'a Script,
    pub(super) insert: &'a Insert,
    /// The operator, with the subtree of the plan that feeds it.
    pub(super) part: &'a Relation,
    /// The columns that are read later. Flink does not compute the others.
    pub(super) needed: ColumnSet,
    /// Whether Flink asks the operator for no `-U`, because the sink takes upserts by its key.
    pub(super) omits_before: bool,
    /// The job's input, if it is known.
    pub(super) known: Option<&'a dyn DefectInput>,
    /// Set when a test asks for the input.
    pub(super) needs_input: &'a Cell<bool>,
}

pub(super) fn pick<'c>(row: &[Value], columns: impl IntoIterator<Item = &'c usize>) -> Vec<Value> {
    columns.into_iter().map(|at| row[*at].clone()).collect()
}

impl<'a> Site<'a> {
    /// Returns all operators of an insert.
    pub(super) fn all(
        script: &'a Script,
        insert: &'a Insert,
        needs_input: &'a Cell<bool>,
    ) -> Vec<Self> {
        let (part, needed) = (&insert.relation, (0..insert.relation.width()).collect());
        let mut site =
            Site { script, insert, part, needed, omits_before: false, known: None, needs_input };
        let keys = site.flink_keys();
        site.omits_before = site.sink_key().is_some_and(|key| keys.of(part).contains(&key))
            && keys.can_omit_update_before(part);
        let (mut unvisited, mut sites) = (vec![site], Vec::new());
        while let Some(site) = unvisited.pop() {
            unvisited.extend((0..site.part.inputs.len()).map(|side| site.input(side)));
            sites.push(site);
        }
        sites
    }

    /// Returns the site of the input with index `side`, with the columns that this operator needs
    /// from it.
    pub(super) fn input(&self, side: usize) -> Site<'a> {
        let part = &self.part.inputs[side];
        let is_join =
            matches!(self.part.operator, Operator::Join { .. } | Operator::LookupJoin { .. });
        let start = if is_join { side * self.part.inputs[0].width() } else { 0 };
        let read = self.columns_read();
        let is_read = |at: &usize| read.as_ref().is_none_or(|read| read.contains(&(start + at)));
        let passes_upserts = is_join || matches!(self.part.operator, Operator::Step(_));
        let needed = (0..part.width()).filter(is_read).collect();
        Site { part, needed, omits_before: self.omits_before && passes_upserts, ..*self }
    }

    /// Returns the next operator below that is neither a projection nor a filter.
    pub(super) fn below(&self) -> Site<'a> {
        let input = self.input(0);
        match input.part.operator {
            Operator::Step(Step::Project(_) | Step::Extend(_) | Step::Filter(_)) => input.below(),
            _ => input,
        }
    }

    /// Returns the aggregate of `EXCEPT ALL` or `INTERSECT ALL`, if this projects their result.
    pub(super) fn multiset_counts(&self) -> Option<Site<'a>> {
        let Operator::Step(Step::Project(_)) = self.part.operator else { return None };
        let below = self.below();
        matches!(below.part.operator, Operator::Step(Step::Repeat(_))).then(|| below.below())
    }

    /// Whether the script sets an option to this value.
    pub(super) fn sets(&self, key: &str, value: &str) -> bool {
        let set = self.insert.settings.sets.iter().rfind(|option| option.key == key);
        set.is_some_and(|set| set.value.eq_ignore_ascii_case(value))
    }

    pub(super) fn has_backend(&self, name: &str) -> bool {
        self.insert.settings.applied.iter().any(|option| {
            [STATE_BACKEND, "state.backend"].contains(&option.key.as_str())
                && option.value.eq_ignore_ascii_case(name)
        })
    }

    /// Returns the columns of the inputs on which the needed columns depend; `None` for all.
    fn columns_read(&self) -> Option<ColumnSet> {
        let mut read = ColumnSet::from_iter(self.expressions().into_iter().flat_map(columns_read));
        let passed = self.needed.iter().copied();
        match &self.part.operator {
            Operator::Step(Step::Project(_)) => {}
            Operator::Group { keys, .. } => read.extend(keys),
            Operator::Step(Step::Windows(time, _)) => read.extend(passed.chain([*time])),
            Operator::Sessions { partition, time, .. } => {
                read.extend(passed.chain([*time]));
                read.extend(partition);
            }
            Operator::Rank { partition, order, .. } | Operator::Over { partition, order, .. } => {
                read.extend(passed.chain(order.iter().map(|by| by.column)));
                read.extend(partition);
            }
            Operator::Step(Step::Extend(_) | Step::Filter(_))
            | Operator::Union
            | Operator::Join { .. } => read.extend(passed),
            _ => return None,
        }
        Some(read)
    }

    /// Returns the `items` whose columns are needed, each with its column index. The items compute
    /// the operator's last columns.
    fn needed_of<T>(&self, items: &'a [T]) -> Vec<(usize, &'a T)> {
        let all = (self.part.width() - items.len()..).zip(items);
        all.filter(|(at, _)| self.needed.contains(at)).collect()
    }

    /// Returns the needed calls of an aggregate or of `OVER`, with their columns.
    pub(super) fn calls(&self) -> Vec<(usize, &'a AggregateCall)> {
        match &self.part.operator {
            Operator::Group { calls, .. } | Operator::Over { calls, .. } => self.needed_of(calls),
            _ => Vec::new(),
        }
    }

    /// Returns the expressions that the operator evaluates.
    pub(super) fn expressions(&self) -> Vec<&'a Expression> {
        match &self.part.operator {
            Operator::Table(at) => {
                let computed = self.needed_of(&self.script.job.tables[*at].computed);
                computed.into_iter().filter_map(|(_, expr)| expr.as_ref()).collect()
            }
            Operator::Step(Step::Project(exprs) | Step::Extend(exprs)) => {
                self.needed_of(exprs).into_iter().map(|(_, expr)| expr).collect()
            }
            Operator::Step(Step::Filter(condition)) => vec![condition],
            Operator::Step(Step::Unnest(unnest)) => vec![&unnest.collection],
            Operator::Join { on, .. } | Operator::LookupJoin { on, .. } => on.iter().collect(),
            _ => self.calls().into_iter().flat_map(|(_, call)| call.expressions()).collect(),
        }
    }

    pub(super) fn location(&self) -> &'a Range<usize> {
        let of_table = self.table().map(|table| &table.description.location);
        of_table.or(self.part.operator.location()).unwrap_or(&self.insert.location)
    }

    pub(super) fn table(&self) -> Option<&'a Table> {
        let Operator::Table(at) = self.part.operator else { return None };
        Some(&self.script.job.tables[at])
    }

    /// Returns the key of the sink, if it takes upserts.
    pub(super) fn sink_key(&self) -> Option<ColumnSet> {
        let target = self.insert.target.filter(|_| !self.insert.settings.is_batch)?;
        upsert_columns(&self.script.job.tables[target].description).map(ColumnSet::from_iter)
    }

    /// Returns the upsert keys as Flink derives them, including some that are not really unique.
    pub(super) fn flink_keys(&self) -> UpsertKeys<'a> {
        UpsertKeys { tables: &self.script.job.tables, is_lenient: true }
    }

    /// Returns the upsert keys that are really unique.
    pub(super) fn sound_keys(&self) -> UpsertKeys<'a> {
        UpsertKeys { is_lenient: false, ..self.flink_keys() }
    }

    /// Returns the changelog properties of the output; `None` in batch mode, for which Flink has
    /// other operators.
    pub(super) fn traits(&self) -> Option<ChangelogTraits> {
        let traits = traits_of(&self.script.job, self.insert, self.part);
        traits.filter(|_| !self.insert.settings.is_batch)
    }

    pub(super) fn updates(&self) -> bool {
        self.traits().is_some_and(|traits| traits.has_updates)
    }

    /// Whether the operator streams final rows, as windows and joins by time do.
    pub(super) fn only_inserts(&self) -> bool {
        self.traits().is_some_and(|traits| !traits.has_updates)
    }

    /// Returns the windows of an aggregate over `TABLE(TUMBLE(..))`, `HOP` or `CUMULATE`.
    pub(super) fn sliced_windows(&self) -> Option<&'a WindowAssigner> {
        let Operator::Group { .. } = &self.part.operator else { return None };
        let mut below = &self.part.inputs[0];
        while let Operator::Step(step) = &below.operator {
            if let Step::Windows(_, windows) = step {
                let is_sliced =
                    !windows.in_group_by && self.part.windowing(&self.script.job.tables).is_some();
                return is_sliced.then_some(windows);
            }
            below = &below.inputs[0];
        }
        None
    }

    /// Whether Flink's type of an expression over the operator's columns is `NOT NULL`.
    pub(super) fn is_not_null(&self, expr: &Expression) -> bool {
        match &expr.node {
            Node::Column(at) => self.is_column_not_null(*at),
            Node::Literal(value) => *value != Value::Null,
            Node::Call(Operation::Coalesce, args) => args.iter().any(|arg| self.is_not_null(arg)),
            Node::Call(Operation::Arithmetic(_) | Operation::Cast { is_try: false }, args) => {
                args.iter().all(|arg| self.is_not_null(arg))
            }
            _ => false,
        }
    }

    fn is_column_not_null(&self, at: usize) -> bool {
        use Aggregate::{Count, Lag, RowNumber};
        if let Some(table) = self.table() {
            let computed = table.computed[at].as_ref();
            let is_declared = table.key.contains(&at) || table.not_null.contains(&at);
            return is_declared || computed.is_some_and(|expr| self.is_not_null(expr));
        }
        let Some(width) = self.part.inputs.first().map(Relation::width) else { return false };
        let input = self.input(0);
        let of_call = |call: &AggregateCall| match call.function {
            Count | RowNumber => true,
            // Calcite looks only at the default.
            Lag(_) => call.args.get(1).is_some_and(|default| input.is_not_null(default)),
            _ => call.filter.is_none() && call.args.iter().all(|arg| input.is_not_null(arg)),
        };
        match (&self.part.operator, projection(self.part)) {
            (_, Some(row)) => input.is_not_null(&row[at]),
            (Operator::Group { keys, calls, .. }, _) => match keys.get(at) {
                Some(key) => input.is_column_not_null(*key),
                None => of_call(&calls[at - keys.len()]),
            },
            (Operator::Over { calls, .. }, _) if at >= width => of_call(&calls[at - width]),
            (Operator::Join { join_type, .. }, _) => {
                let side = usize::from(at >= width);
                !join_type.keeps(1 - side) && self.input(side).is_column_not_null(at - side * width)
            }
            (Operator::Union, _) => {
                (0..self.part.inputs.len()).all(|side| self.input(side).is_column_not_null(at))
            }
            (Operator::Step(Step::Windows(..)) | Operator::Sessions { .. }, _) if at >= width => {
                true
            }
            (Operator::Match(..), _) => false,
            _ => at < width && input.is_column_not_null(at),
        }
    }

    /// Returns the changes that the operator emits, if they are known.
    pub(super) fn changes(&self) -> Option<Vec<TimedChange>> {
        self.needs_input.set(true);
        self.known?.changes(self.insert, self.part)
    }

    /// Whether `test` holds for one of the operator's changes, which it receives in order. True if
    /// the changes are unknown.
    pub(super) fn can_emit(&self, test: impl FnMut(&TimedChange) -> bool) -> bool {
        self.changes().is_none_or(|changes| changes.iter().any(test))
    }

    pub(super) fn can_retract(&self) -> bool {
        self.updates() && self.can_emit(|change| !change.kind.adds())
    }

    /// Returns the records of a table, if they are known.
    pub(super) fn records(&self) -> Option<Vec<&'a Record>> {
        let table = self.table()?;
        // All known inputs have the same records.
        self.needs_input.update(|needs| needs || self.known.is_none());
        Some(self.known?.records(&table.name))
    }
}
