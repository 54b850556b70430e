//! Evaluates joins. Interval joins and window joins are evaluated as ordinary joins.
//!
//! Part of the reference evaluator. A `Grid` is a table of `Line`s: expected rows that are either
//! *certain* or optional, and whose cells are *open* if they allow several values. A *partner* is a
//! matching line of the other side.

use stormglass_sql_functions::column::{Column, Role};
use stormglass_sql_functions::expression::{AT_LEAST, EQUAL, Expression, Operation};
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_plan::binder::Scope;
use stormglass_sql_syntax::{Expr, JoinClause};

use super::context::{Context, Evaluated, check_size};
use super::formula::all_hold;
use super::grid::Grid;
use super::join_index::Partner;
use crate::cell::{Cell, NULL, OpenCause};
use crate::line::{Line, Truth};

pub(super) struct Join<'a> {
    context: Context<'a>,
    clause: &'a JoinClause,
    left: Grid,
    /// The columns of both sides, and the lines so far.
    result: Grid,
    conditions: Vec<Expression>,
    /// Each name of `USING`, with the column of each side in their common type.
    using: Vec<(String, [Expression; 2])>,
    /// The cells that stand for a missing row, for both sides.
    padding: Vec<Cell>,
    /// Whether a row without a partner is emitted. In an interval join it waits for a clean-up,
    /// which can be after the end of the job.
    emits_padded: Truth,
}

/// Returns the columns of `USING`. An empty list, as in a natural join, means all names that both
/// sides have.
fn using_columns(
    clause: &JoinClause,
    left: &Scope,
    right: &Scope,
) -> Vec<(String, [Expression; 2])> {
    let names: Vec<&String> = match clause.using.as_deref() {
        None => Vec::new(),
        Some([]) => left.0.iter().map(|(_, column)| &column.name).collect(),
        Some(names) => names.iter().map(|name| &name.name).collect(),
    };
    let pair = |at: usize| {
        let name =
            Some(names[at]).filter(|name| !name.is_empty() && !names[..at].contains(name))?;
        let column = |side: &Scope| Some(side.column(side.find(None, name).ok()??));
        let (a, b) = (column(left)?, column(right)?.remap_columns(&|at| left.0.len() + at));
        let ty = a.ty.common_type(b.ty)?;
        Some((name.clone(), [a.cast(ty), b.cast(ty)]))
    };
    (0..names.len()).filter_map(pair).collect()
}

impl<'a> Join<'a> {
    pub(super) fn new(
        context: Context<'a>,
        clause: &'a JoinClause,
        left: Grid,
        right: &Grid,
    ) -> Evaluated<Self> {
        let scope = Scope([&left.scope.0[..], &right.scope.0].concat());
        let using = using_columns(clause, &left.scope, &right.scope);
        let conditions = match &clause.on {
            Some(on) => scope.binder().bind_condition(on)?.conjuncts(),
            None => {
                using.iter().map(|(_, both)| Expression::predicate(EQUAL, both.to_vec())).collect()
            }
        };
        let has_updates = left.has_updates || right.has_updates;
        let result = Grid { scope, lines: Vec::new(), has_updates };
        // A processing time is read where it is used, also in a padded row.
        let pad = |column: &Column| match column.role {
            Role::Proctime => Cell::any(&OpenCause::ProcessingTime.at(&clause.source.location)),
            _ => NULL,
        };
        let padding = result.columns().map(pad).collect();
        let is_proctime = |at| result.column(at).role == Role::Proctime;
        let is_rowtime = |at| result.column(at).role == Role::Rowtime;
        let can_wait = context.database.watermark.is_some()
            && conditions.iter().any(|on| on.reads_column(&is_rowtime));
        let emits_padded = match conditions.iter().any(|on| on.reads_column(&is_proctime)) {
            true => Truth::Maybe(OpenCause::ProcessingTime.at(&clause.source.location)),
            false if can_wait => Truth::Maybe(OpenCause::InputGap.at(&clause.source.location)),
            false => Truth::Yes,
        };
        Ok(Join { context, clause, left, result, conditions, using, padding, emits_padded })
    }

    /// Applies those conditions of `WHERE` early that need only these two sides.
    pub(super) fn restrict(&mut self, conditions: &[&Expr]) {
        let binder = self.result.scope.binder();
        let bound = conditions.iter().filter_map(|condition| binder.bind_condition(condition).ok());
        self.conditions.extend(bound.flat_map(Expression::conjuncts));
    }

    /// Joins with lines that are the same for all left lines.
    pub(super) fn with_lines(mut self, right: &[Line]) -> Evaluated<Grid> {
        let (width, location) = (self.left.width(), &self.clause.source.location);
        let index = self.context.join_index(right, &self.conditions, width, location);
        let mut matched = vec![Truth::No; right.len()];
        for line in std::mem::take(&mut self.left.lines) {
            let partners = index.partners(&line.cells);
            for Partner { at, matches } in &partners {
                matched[*at] = matched[*at].clone().or(line.exists().and(matches.clone()));
            }
            self.emit(&line, index.lines(partners))?;
        }
        let padding = Line::new(self.padding[..width].to_vec());
        if self.clause.keeps_right {
            for (line, is_matched) in right.iter().zip(matched) {
                let is_alone =
                    line.exists().and(is_matched.negated()).and(self.emits_padded.clone());
                self.result.lines.extend(padding.extended(&line.cells).provided(is_alone));
            }
        }
        Ok(self.finish())
    }

    /// Joins with the lines that are valid at the time in a left column.
    pub(super) fn with_versions(mut self, mut right: Vec<Line>, time: usize) -> Evaluated<Grid> {
        for line in &mut right {
            let times = line.validity.take().expect("the line is a version");
            line.cells.extend([times.start, times.end].map(|time| Cell::Exact(time.into())));
        }
        let (width, left_width) = (self.result.width(), self.left.width());
        let compare = |operation, column| {
            let both = [time, column].map(|at| Expression::column(at, SqlType::Timestamp(3)));
            Expression::predicate(operation, both.into())
        };
        let less = Operation::Compare([true, false, false]);
        // The validity is now in two extra columns: require `start <= time < end`.
        self.conditions.splice(..0, [compare(AT_LEAST, width), compare(less, width + 1)]);
        let location = &self.clause.source.location;
        let index = self.context.join_index(&right, &self.conditions, left_width, location);
        let is_lookup = self.left.column(time).role == Role::Proctime;
        for line in std::mem::take(&mut self.left.lines) {
            let mut valid = index.lines(index.partners(&line.cells));
            valid.iter_mut().for_each(|version| version.cells.truncate(width - left_width));
            // A temporal join names the key, which has one version at a time.
            if let Truth::Maybe(origin) = Line::any_exists(&valid)
                && !is_lookup
            {
                valid = vec![Line::merged(&valid, &origin).with_uncertainty(&origin)];
            }
            self.emit(&line, valid)?;
        }
        Ok(self.finish())
    }

    /// Joins each left line with its own right lines.
    pub(super) fn lateral(
        mut self,
        right: &mut dyn FnMut(&Line) -> Evaluated<Vec<Line>>,
    ) -> Evaluated<Grid> {
        let conditions = self.context.formulas(&self.conditions, &self.clause.source.location);
        for line in std::mem::take(&mut self.left.lines) {
            let matching = |other: Line| {
                let matches = all_hold(&conditions, &line.extended(&other.cells).cells);
                other.provided(matches)
            };
            self.emit(&line, right(&line)?.into_iter().filter_map(matching).collect())?;
        }
        Ok(self.finish())
    }

    /// Adds a left line joined with each partner. An outer join also adds the padded line if there
    /// may be no partner.
    fn emit(&mut self, line: &Line, mut partners: Vec<Line>) -> Evaluated<()> {
        let padding = || Line::new(self.padding[self.left.width()..].to_vec());
        match Line::any_exists(&partners) {
            Truth::No | Truth::Maybe(_)
                if self.clause.keeps_left
                    && let Truth::Maybe(origin) = &self.emits_padded =>
            {
                partners.push(padding().with_uncertainty(origin))
            }
            Truth::No if self.clause.keeps_left => partners.push(padding()),
            // One row is certain: the first partner that exists, or the padding.
            Truth::Maybe(origin) if self.clause.keeps_left => {
                partners[0] = Line::merged(partners.iter().chain([&padding()]), &origin);
            }
            _ => {}
        }
        let joined = |other: &Line| line.extended(&other.cells).provided(other.exists());
        self.result.lines.extend(partners.iter().filter_map(joined));
        check_size(self.result.lines.len(), &self.clause.source.location)
    }

    /// Puts the merged columns of `USING` first.
    fn finish(self) -> Grid {
        let Join { context, clause, mut result, using, .. } = self;
        if using.is_empty() {
            return result;
        }
        let (mut values, mut scope) = (Vec::new(), Scope::default());
        for (name, [left, right]) in using {
            let column = Column::new(name, left.ty).with_role(result.scope.binder().role(&left));
            values.push(match clause.keeps_right {
                true => Expression::call(Operation::Coalesce, vec![left, right], column.ty),
                false => left,
            });
            scope.0.push((Some(Scope::MERGED.into()), column));
        }
        values.extend((0..result.width()).map(|at| result.scope.column(at)));
        scope.0.extend(result.scope.0.clone());
        result.project(&context.formulas(&values, &clause.source.location), scope);
        result
    }
}
