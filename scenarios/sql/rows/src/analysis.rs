//! Traces the expressions of a job back to the input columns and fields (*slots*) that they read,
//! and records the constraints (*demands*) that generated values should meet.

use stormglass_api::value::Value;
use stormglass_sql_formats::table::Table;
use stormglass_sql_functions::aggregate::{Aggregate, AggregateCall};
use stormglass_sql_functions::cast;
use stormglass_sql_functions::column::{Column, Role};
use stormglass_sql_functions::expression::{EQUAL, Expression, Node, Operation};
use stormglass_sql_functions::types::{Arithmetic, STRING, SqlType};
use stormglass_sql_operators::pattern::{MatchExpr, MatchSelector};
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_plan::job::{Insert, Job};
use stormglass_sql_plan::relation::{Operator, Relation, as_equi_join};

use crate::patterns;
use crate::slots::{Access, Slots};

const TIMESTAMP: SqlType = SqlType::Timestamp(3);

/// The origin of the values of an expression.
#[derive(Clone, Default, Debug)]
struct Lineage {
    /// Slots whose values the expression has, or nearly has.
    slots: Vec<usize>,
    /// Slots whose null can make the expression null.
    reads: Vec<usize>,
    /// Values that come from the script, such as those after `VALUES`.
    literals: Vec<(Value, SqlType)>,
}

impl Lineage {
    fn of(slots: Vec<usize>) -> Lineage {
        Lineage { reads: slots.clone(), slots, literals: Vec::new() }
    }

    fn merge<'a>(lineages: impl IntoIterator<Item = &'a Lineage>) -> Lineage {
        fn append<T: PartialEq + Clone>(to: &mut Vec<T>, more: &[T]) {
            let new: Vec<T> = more.iter().filter(|item| !to.contains(item)).cloned().collect();
            to.extend(new);
        }
        lineages.into_iter().fold(Lineage::default(), |mut merged, lineage| {
            append(&mut merged.slots, &lineage.slots);
            append(&mut merged.reads, &lineage.reads);
            append(&mut merged.literals, &lineage.literals);
            merged
        })
    }
}

/// The constraints that a job's queries put on the generated rows of its tables.
#[derive(Default, Debug)]
pub(super) struct Analysis<'a> {
    pub(super) slots: Slots,
    pub(super) tables: Vec<TableUse<'a>>,
    /// Longest distance between the ends of two windows, in milliseconds.
    pub(super) window: i64,
    /// Largest size of a cumulative window.
    pub(super) cumulation: i64,
    /// Longest gap of a session window.
    pub(super) session_gap: i64,
    /// Longest interval of a join, a frame or a pattern.
    pub(super) interval: i64,
    pub(super) compares_with_clock: bool,
    pub(super) has_variants: bool,
    /// Per insert and written column: the slots that it reads.
    pub(super) outputs: Vec<Vec<Vec<usize>>>,
    /// Per table: the lineage of each column.
    columns: Vec<Vec<Lineage>>,
    /// Per outer look-up join of the current insert: its table, and the slots of its condition.
    outer_lookups: Vec<(usize, Vec<usize>)>,
}

#[derive(Default, Debug)]
pub(super) struct TableUse<'a> {
    /// The first table that has the same records.
    pub(super) original: usize,
    /// Per column: its slot, or `None` if it is computed.
    pub(super) slots: Vec<Option<usize>>,
    pub(super) is_scanned: bool,
    pub(super) is_looked_up: bool,
    /// Whether a look-up that finds no row would fail the job.
    pub(super) needs_all_keys: bool,
    /// Per scan: the steps that follow it directly.
    pub(super) steps: Vec<Vec<&'a Step>>,
}

/// Whether two tables read the same records in the same way.
fn is_alias(a: &Table, b: &Table) -> bool {
    let (a, b) = (&a.description, &b.description);
    (&a.storage, &a.format, &a.key_format, a.mode) == (&b.storage, &b.format, &b.key_format, b.mode)
        && (&a.columns, &a.key) == (&b.columns, &b.key)
}

impl<'a> Analysis<'a> {
    pub(super) fn of(job: &'a Job) -> Analysis<'a> {
        let mut analysis = Analysis::default();
        for (at, table) in job.tables.iter().enumerate() {
            let original = job.tables.iter().position(|other| is_alias(other, table));
            analysis.add_table(table, &job.tables, original.unwrap_or(at));
        }
        // Writers come before their readers, whose demands then reach the first tables.
        let storages = job.intermediate_storages();
        let stage = |insert: &Insert| {
            let target = &job.tables[insert.target?].description;
            storages.iter().position(|storage| *storage == target.storage)
        };
        let mut inserts = Vec::from_iter(job.inserts.iter().enumerate());
        inserts.sort_by_key(|(_, insert)| stage(insert).unwrap_or(usize::MAX));
        analysis.outputs.resize(inserts.len(), Vec::new());
        for (number, insert) in inserts {
            let row = analysis.relation(&insert.relation, Vec::new());
            analysis.outputs[number] = row.iter().map(|lineage| lineage.reads.clone()).collect();
            if let Some(target) = insert.target
                && stage(insert).is_some()
            {
                analysis.pass_on(&row, &job.tables[target], job);
            }
            let lookups = std::mem::take(&mut analysis.outer_lookups);
            let Some(target) = insert.target.map(|at| &job.tables[at].description) else {
                continue;
            };
            let written = target.columns.iter().filter(|column| column.is_written());
            for (_, lineage) in written.zip(&row).filter(|(column, _)| column.is_not_null) {
                lineage.reads.iter().for_each(|slot| analysis.slots.require(*slot));
                // A null from an outer look-up would violate `NOT NULL`, so each key must find a
                // row. If the column has a literal, that is assumed to replace the null, as in
                // `COALESCE`.
                if lineage.literals.is_empty() {
                    for (at, keys) in lookups.iter() {
                        let table = &mut analysis.tables[*at];
                        if table.slots.iter().flatten().any(|slot| lineage.reads.contains(slot)) {
                            table.needs_all_keys = true;
                            keys.iter().for_each(|slot| analysis.slots.require(*slot));
                        }
                    }
                }
            }
        }
        analysis
    }

    /// Gives each stored column of a table a slot. An alias reuses the slots of its `original`.
    fn add_table(&mut self, table: &Table, tables: &[Table], original: usize) {
        let mut slots = Vec::new();
        for (at, column) in table.columns.iter().enumerate() {
            // Tables over the same records share the fields that both declare.
            let earlier = tables.iter().map(|other| &other.description).zip(&self.tables);
            let mut sharing =
                earlier.filter(|(other, _)| other.storage == table.description.storage);
            let shared = sharing.find_map(|(other, usage)| {
                let mut fields = other.columns.iter().map(|field| (&field.name, field.ty));
                usage.slots[fields.position(|field| field == (&column.name, column.ty))?]
            });
            slots.push(match self.tables.get(original) {
                Some(original) => original.slots[at],
                None if table.computed[at].is_some() => None,
                None => shared.or_else(|| Some(self.slots.add(column.name.clone(), column.ty))),
            });
        }
        let lineage = |slot: &Option<usize>| Lineage::of(slot.iter().copied().collect());
        let row = self.read_row(table, slots.iter().map(lineage).collect());
        self.tables.push(TableUse { original, slots, ..TableUse::default() });
        self.columns.push(row);
    }

    /// Adds the lineage of a `row` that is written to `target` to the tables that read it.
    fn pass_on(&mut self, row: &[Lineage], target: &Table, job: &Job) {
        for (at, reader) in job.tables.iter().enumerate() {
            if !job.is_read(at) || reader.description.storage != target.description.storage {
                continue;
            }
            let mut columns = self.columns[at].clone();
            for (written, lineage) in target.written_columns().into_iter().zip(row) {
                let written = &target.columns[written];
                let is_same =
                    |column: &Column| column.name == written.name && column.ty == written.ty;
                if let Some(read) = reader.columns.iter().position(is_same) {
                    columns[read] = Lineage::merge([&columns[read], lineage]);
                }
            }
            self.columns[at] = self.read_row(reader, columns);
        }
    }

    /// Completes a row of a table with its computed columns, and records the table's own demands.
    fn read_row(&mut self, table: &Table, mut row: Vec<Lineage>) -> Vec<Lineage> {
        for (at, computed) in table.computed.iter().enumerate() {
            if let Some(computed) = computed {
                row[at] = self.trace(computed, &row);
            }
        }
        for (column, lineage) in table.description.columns.iter().zip(&row) {
            if column.is_not_null {
                lineage.reads.iter().for_each(|slot| self.slots.require(*slot));
            }
        }
        if let Some((time, _)) = table.description.watermark {
            row[time].reads.iter().for_each(|slot| self.slots.require(*slot));
            row[time].slots.iter().for_each(|slot| self.slots.mark_event_time(*slot));
        }
        row
    }

    /// Returns the lineage of each column. `above` are the steps that follow, the last one first.
    fn relation(&mut self, relation: &'a Relation, mut above: Vec<&'a Step>) -> Vec<Lineage> {
        if let Operator::Step(step) = &relation.operator {
            above.push(step);
            let input = self.relation(&relation.inputs[0], above);
            let mut row = self.step(step, input);
            row.resize(relation.width(), Lineage::default());
            return row;
        }
        let inputs: Vec<_> =
            relation.inputs.iter().map(|input| self.relation(input, vec![])).collect();
        let mut row = inputs.concat();
        for key in relation.operator.sort_columns().into_iter().filter_map(|at| row.get(at)) {
            key.slots.iter().chain(&key.reads).for_each(|slot| self.slots.mark_sort_key(*slot));
        }
        match &relation.operator {
            Operator::Table(at) => {
                let original = self.tables[*at].original;
                above.reverse();
                self.tables[original].steps.push(above);
                self.tables[*at].is_scanned = true;
                row = self.columns[*at].clone();
            }
            Operator::Values(rows) => {
                let types = relation.columns.iter().map(|column| column.ty);
                row = types.enumerate().map(|(at, ty)| constants(rows, at, ty)).collect();
            }
            Operator::Union => {
                let column = |at| Lineage::merge(inputs.iter().filter_map(|row| row.get(at)));
                row = (0..relation.width()).map(column).collect();
            }
            Operator::Join { on, .. } => on.iter().for_each(|on| self.condition(on, true, &row)),
            Operator::LookupJoin { on, is_outer, .. } => {
                if let Operator::Table(at) = relation.inputs[1].operator {
                    self.tables[at].is_looked_up = true;
                    if *is_outer {
                        let keys = on.iter().filter_map(|on| as_equi_join(on, inputs[0].len()));
                        let keys =
                            keys.flat_map(|(left, ..)| self.trace(&left, &row).reads).collect();
                        self.outer_lookups.push((self.tables[at].original, keys));
                    }
                }
                on.iter().for_each(|on| self.condition(on, true, &row));
            }
            Operator::Group { keys, calls, .. } => {
                let keys: Vec<Lineage> = keys.iter().map(|at| row[*at].clone()).collect();
                keys.iter().for_each(|key| self.group_by(key));
                let results: Vec<_> = calls.iter().map(|call| self.aggregate(call, &row)).collect();
                row = [keys, results].concat();
            }
            Operator::Over { partition, calls, frame, .. } => {
                partition.iter().for_each(|at| self.group_by(&row[*at]));
                let range = frame.preceding.filter(|_| !frame.by_rows);
                self.interval = self.interval.max(range.unwrap_or(0));
                let results: Vec<_> = calls.iter().map(|call| self.aggregate(call, &row)).collect();
                row.extend(results);
            }
            Operator::Rank { partition, order, to, .. } => {
                let columns = &relation.inputs[0].columns;
                let is_by_time = order.iter().any(|by| columns[by.column].role != Role::Plain);
                for slot in partition.iter().flat_map(|at| &row[*at].slots) {
                    let demands = self.slots.demands_mut(*slot);
                    demands.is_identifier |= *to == 1 && is_by_time;
                    demands.is_grouped = true;
                }
            }
            Operator::Changelog(call, _) => {
                for slot in call.read_from.iter().flat_map(|at| &row[*at].slots) {
                    self.slots.demands_mut(*slot).code = call
                        .codes
                        .iter()
                        .find(|(kind, _)| kind.adds())
                        .map(|(_, code)| code.clone());
                }
            }
            Operator::Sessions { partition, gap, .. } => {
                partition.iter().for_each(|at| self.group_by(&row[*at]));
                self.session_gap = self.session_gap.max(*gap);
            }
            Operator::Match(spec, _) => {
                self.interval = self.interval.max(spec.within.unwrap_or(0));
                for condition in spec.stages.iter().filter_map(|stage| stage.condition.as_ref()) {
                    let row = self.match_row(condition, &row);
                    self.condition(&condition.expression, true, &row);
                }
                let mut output: Vec<_> = spec.partition.iter().map(|at| row[*at].clone()).collect();
                output.iter().for_each(|key| self.group_by(key));
                for measure in &spec.measures {
                    let row = self.match_row(measure, &row);
                    output.push(self.trace(&measure.expression, &row));
                }
                row = output;
            }
            _ => {}
        }
        row.resize(relation.width(), Lineage::default());
        row
    }

    /// Records the demands of a stateless step, and returns the lineage of its output columns.
    fn step(&mut self, step: &Step, mut row: Vec<Lineage>) -> Vec<Lineage> {
        match step {
            Step::Filter(condition) => self.condition(condition, true, &row),
            Step::Project(exprs) => {
                return exprs.iter().map(|expr| self.trace(expr, &row)).collect();
            }
            Step::Extend(more) => {
                for expr in more {
                    row.push(self.trace(expr, &row));
                }
            }
            Step::Windows(_, windows) => {
                self.window = self.window.max(windows.step);
                if windows.is_cumulative {
                    self.cumulation = self.cumulation.max(windows.size);
                }
            }
            Step::Unnest(unnest) => {
                let collection = self.trace(&unnest.collection, &row);
                let element = self.member(&collection, &Access::Element);
                match unnest.collection.ty {
                    SqlType::Map(_) => {
                        row.extend([self.member(&collection, &Access::MapKey), element]);
                    }
                    SqlType::Array(SqlType::Row(row_type)) if unnest.flattens => {
                        let fields = (0..row_type.fields.len()).map(Access::Field);
                        row.extend(fields.map(|field| self.member(&element, &field)));
                    }
                    _ => row.push(element),
                }
                unnest.on.iter().for_each(|on| self.condition(on, true, &row));
            }
            Step::LookUp { rows, on, width, .. } => {
                row.extend((0..*width).map(|at| constants(rows, at, SqlType::Null)));
                on.iter().for_each(|on| self.condition(on, true, &row));
            }
            _ => {}
        }
        row
    }

    /// Returns the row over which an expression of a pattern is evaluated: the input, then its
    /// references such as `LAST(A.v)`.
    fn match_row(&mut self, expr: &MatchExpr, input: &[Lineage]) -> Vec<Lineage> {
        let extra = expr.refs.iter().map(|reference| match &reference.selector {
            MatchSelector::First(_, expr) | MatchSelector::Last(_, expr) => self.trace(expr, input),
            MatchSelector::Aggregate(call) => self.aggregate(call, input),
            _ => Lineage::default(),
        });
        input.iter().cloned().chain(extra).collect()
    }

    fn group_by(&mut self, key: &Lineage) {
        key.slots.iter().for_each(|slot| self.slots.demands_mut(*slot).is_grouped = true);
    }

    /// Returns the lineage of an aggregate: that of its first argument, unless the result is a
    /// count.
    fn aggregate(&mut self, call: &AggregateCall, row: &[Lineage]) -> Lineage {
        let args = call.args.iter().chain(&call.filter);
        let args: Vec<Lineage> = args.map(|arg| self.trace(arg, row)).collect();
        match args.into_iter().next() {
            Some(_) if call.function.counts_values() && call.ty != call.args[0].ty => {
                Lineage::default()
            }
            Some(first) if call.function != Aggregate::Count => first,
            _ => Lineage::default(),
        }
    }

    /// Records a condition that lets a row pass if its result is `wanted`.
    fn condition(&mut self, condition: &Expression, wanted: bool, row: &[Lineage]) {
        let args = match &condition.node {
            Node::Call(Operation::And | Operation::Or, args) => {
                return args.iter().for_each(|arg| self.condition(arg, wanted, row));
            }
            Node::Call(Operation::Not, args) => return self.condition(&args[0], !wanted, row),
            Node::Call(Operation::Is(what), args) => {
                return self.condition(&args[0], wanted == *what, row);
            }
            Node::Call(_, args) => &args[..],
            _ => &[],
        };
        let whole = self.trace(condition, row);
        // A condition on one variable becomes a test of its slots, with the variable as column 0.
        let mut variable = args.iter().filter(|arg| arg.as_literal().is_none());
        let (subject, lineage) = match (variable.next(), variable.next()) {
            _ if !whole.slots.is_empty() => (condition, whole),
            (Some(subject), None) => (subject, self.trace(subject, row)),
            _ => return,
        };
        let column = Expression::column(0, subject.ty);
        let test = condition.transform(&|node, _| (*node == subject.node).then(|| column.clone()));
        for slot in lineage.slots {
            self.slots.demands_mut(slot).tests.push((test.clone(), subject.ty, wanted));
        }
    }

    /// Returns the lineage of an expression over `row`, and records the demands of its comparisons
    /// and conversions.
    fn trace(&mut self, expr: &Expression, row: &[Lineage]) -> Lineage {
        let (operation, args) = match &expr.node {
            Node::Column(at) => return row.get(*at).cloned().unwrap_or_default(),
            Node::Literal(Value::Null) | Node::Outer(_) => return Lineage::default(),
            Node::Literal(value) => {
                if let (SqlType::Interval, Value::Int(length)) = (expr.ty, value) {
                    self.interval = self.interval.max(length.saturating_abs());
                }
                return Lineage { literals: vec![(value.clone(), expr.ty)], ..Lineage::default() };
            }
            Node::Call(operation, args) => (operation, args),
        };
        let lineages: Vec<Lineage> = args.iter().map(|arg| self.trace(arg, row)).collect();
        let reads = Lineage::merge(&lineages).reads;
        let first = lineages.first().cloned().unwrap_or_default();
        let mut result = match operation {
            Operation::Compare(_) | Operation::IsDistinct => {
                self.compares_with_clock |= args[0].ty.is_timestamp() && !expr.is_deterministic();
                let is_equality = matches!(operation, &EQUAL | Operation::IsDistinct);
                self.compare(&lineages[0], &lineages[1], args[0].ty, is_equality);
                self.compare(&lineages[1], &lineages[0], args[0].ty, is_equality);
                if let Operation::Compare([less, _, greater]) = operation
                    && lineages.iter().all(|side| !side.slots.is_empty())
                {
                    // Note which side should be the greater for the comparison to hold.
                    let sign = i64::from(*greater) - i64::from(*less);
                    for (side, sign) in lineages.iter().zip([sign, -sign]) {
                        side.slots.iter().for_each(|at| self.slots.demands_mut(*at).bound += sign);
                    }
                }
                Lineage::default()
            }
            Operation::Like => {
                let escape =
                    args.get(2).and_then(text_literal).and_then(|text| text.chars().next());
                let pattern = text_literal(&args[1]).map(|like| patterns::from_like(like, escape));
                self.matched(&first, pattern.as_deref());
                Lineage::default()
            }
            Operation::Cast { .. } if args[0].ty.is_text() && !expr.ty.is_text() => {
                self.extract(first, Access::Parsed, expr.ty)
            }
            Operation::Cast { .. }
            | Operation::RoundTime { .. }
            | Operation::Shift { .. }
            | Operation::AddMonths => first,
            Operation::Field(at) => self.member(&first, &Access::Field(*at)),
            Operation::Coalesce => Lineage::merge(&lineages),
            Operation::Case => {
                // Conditions and results alternate, and `ELSE` comes last.
                Lineage::merge(lineages.iter().skip(1).step_by(2).chain(lineages.last()))
            }
            Operation::Arithmetic(op) => {
                let number = args[1].as_literal().filter(|_| args[1].ty.is_integer());
                match (op, number.and_then(Value::as_int).filter(|number| *number > 1)) {
                    (Arithmetic::Divide, Some(constant)) => {
                        self.scale(first, Access::Quotient(constant))
                    }
                    (Arithmetic::Times, Some(constant)) => {
                        self.scale(first, Access::Product(constant))
                    }
                    (Arithmetic::Remainder, Some(constant)) => {
                        self.scale(first, Access::Remainder(constant))
                    }
                    _ => Lineage::of(Lineage::merge(&lineages).slots),
                }
            }
            Operation::Function(function) => {
                self.function(function.name(), args, lineages, expr.ty)
            }
            _ => Lineage::default(),
        };
        result.reads = Lineage::merge([&result, &Lineage::of(reads)]).reads;
        result
    }

    /// Traces a call of a built-in function. One that parses its argument demands text or numbers
    /// that it can parse.
    fn function(
        &mut self,
        name: &str,
        args: &[Expression],
        lineages: Vec<Lineage>,
        ty: SqlType,
    ) -> Lineage {
        let text = |at: usize| args.get(at).and_then(text_literal).map(str::to_string);
        let number = |at: usize| args.get(at)?.as_literal()?.as_int();
        let first = lineages.first().cloned().unwrap_or_default();
        let is_of_text = args.first().is_some_and(|arg| arg.ty.is_text());
        self.has_variants |= ty == SqlType::Variant;
        match (name, text(1)) {
            ("TO_TIMESTAMP" | "TO_TIMESTAMP_LTZ" | "TO_DATE" | "UNIX_TIMESTAMP", Some(pattern))
                if is_of_text =>
            {
                self.extract(first, Access::Dated(pattern), TIMESTAMP)
            }
            ("TO_DATE", _) => self.extract(first, Access::Parsed, SqlType::Date),
            (
                "TO_TIMESTAMP" | "TO_TIMESTAMP_LTZ" | "UNIX_TIMESTAMP" | "DATE_FORMAT"
                | "CONVERT_TZ",
                _,
            ) if is_of_text => self.extract(first, Access::Parsed, SqlType::Timestamp(0)),
            ("TO_TIMESTAMP_LTZ" | "FROM_UNIXTIME", _) => {
                let digits = if name == "FROM_UNIXTIME" { 0 } else { number(1).unwrap_or(3) };
                let unit = 10_i64.pow(9 - digits.clamp(0, 9) as u32);
                let unit = unit.saturating_mul(fractional_factor(&args[0]).unwrap_or(1));
                self.extract(first, Access::Epoch(unit), TIMESTAMP)
            }
            ("JSON_VALUE", Some(path)) => self.extract(first, Access::Json(path), ty),
            ("PARSE_JSON" | "TRY_PARSE_JSON", _) => {
                self.extract(first.clone(), Access::Json("$.value".into()), STRING);
                first
            }
            ("VARIANT[]", _) => {
                self.extract(first.clone(), Access::Json(variant_path(args)), STRING);
                first
            }
            ("JSON_QUERY" | "JSON_EXISTS", Some(path)) => {
                self.extract(first, Access::Json(path), STRING);
                Lineage::default()
            }
            ("SPLIT_INDEX", Some(separator)) => match number(2) {
                Some(at @ 0..100) => self.extract(first, Access::Split(separator, at as usize), ty),
                _ => first,
            },
            ("REGEXP" | "REGEXP_EXTRACT" | "REGEXP_EXTRACT_ALL" | "REGEXP_SUBSTR", pattern) => {
                self.matched(&first, pattern.as_deref());
                Lineage::default()
            }
            ("[]", _) => {
                self.compare(&self.member(&first, &Access::MapKey), &lineages[1], args[1].ty, true);
                self.member(&first, &Access::Element)
            }
            ("DATE_FORMAT" | "RETURNING SCALAR", _) => first,
            // Other functions are assumed to roughly preserve a value of their own type, as `UPPER`
            // and `ABS` do.
            _ if ty == SqlType::Boolean => Lineage::default(),
            _ => {
                let is_kept = |arg: &Expression| arg.ty.common_type(ty).is_some();
                let kept = args.iter().zip(&lineages).filter(|(arg, _)| is_kept(arg));
                Lineage::of(Lineage::merge(kept.map(|(_, lineage)| lineage)).slots)
            }
        }
    }

    /// Returns, for each slot, the slot of the part that `access` extracts, such as a JSON field. A
    /// slot whose type does not fit `access` was converted on the way, and is returned unchanged.
    fn extract(&mut self, lineage: Lineage, access: Access, ty: SqlType) -> Lineage {
        let part = |slot: usize| {
            let whole = self.slots[slot].ty;
            let fits =
                if let Access::Epoch(_) = access { whole.is_number() } else { whole.is_text() };
            if fits { self.slots.part(slot, access.clone(), ty) } else { slot }
        };
        Lineage::of(lineage.slots.into_iter().map(part).collect())
    }

    /// Like `extract`, for the product, quotient or remainder of an integer slot and a constant.
    fn scale(&mut self, lineage: Lineage, access: Access) -> Lineage {
        let part = |slot: usize| match self.slots[slot].ty {
            ty if ty.is_integer() => self.slots.part(slot, access.clone(), SqlType::BigInt),
            _ => slot,
        };
        Lineage::of(lineage.slots.into_iter().map(part).collect())
    }

    fn member(&self, lineage: &Lineage, access: &Access) -> Lineage {
        Lineage::of(
            lineage.slots.iter().filter_map(|slot| self.slots.member(*slot, access)).collect(),
        )
    }

    /// Records a regular expression that the slots of `text` should be able to match.
    fn matched(&mut self, text: &Lineage, pattern: Option<&str>) {
        for slot in &text.slots {
            self.slots.demands_mut(*slot).patterns.extend(pattern.map(str::to_string));
        }
    }

    /// Records a comparison that is known only as text. Columns are found by name, and `operand`
    /// can also be a literal.
    pub(super) fn guess_comparison(&mut self, column: &str, operand: &str) {
        let named = |path: &str| {
            let name = path.rsplit('.').next().map(|name| name.trim_matches('`'));
            let has_name = |at: &usize| self.slots[*at].path.rsplit('.').next() == name;
            Lineage::of((0..self.slots.len()).filter(has_name).collect())
        };
        let (column, mut other, number) = (named(column), named(operand), operand.parse().ok());
        let text = operand.starts_with('\'').then(|| (operand.trim_matches('\'').into(), STRING));
        other
            .literals
            .extend(text.or(number.map(|number| (Value::Float(number), SqlType::Double))));
        self.compare(&column, &other, STRING, number.is_none());
    }

    /// Records that `a` is compared with `b`, as values of type `ty`.
    fn compare(&mut self, a: &Lineage, b: &Lineage, ty: SqlType, is_equality: bool) {
        for &slot in &a.slots {
            for (value, literal_type) in &b.literals {
                let ty = if *literal_type == SqlType::Null { ty } else { *literal_type };
                let near = if is_equality { Vec::new() } else { neighbours(value, ty) };
                let values = near.into_iter().chain([value.clone()]).map(|value| (value, ty));
                self.slots.demands_mut(slot).candidates.extend(values);
            }
            if is_equality {
                for &other in b.slots.iter() {
                    let types = [slot, other].map(|at| self.slots[at].ty);
                    if !types.iter().any(|ty| ty.is_timestamp() || *ty == SqlType::Date) {
                        self.slots.unite(slot, other);
                        self.slots.demands_mut(slot).is_identifier = true;
                    }
                }
            }
        }
    }
}

/// Returns the whole factor of a number with a fraction, as in `seconds * 1000`.
fn fractional_factor(expr: &Expression) -> Option<i64> {
    match &expr.node {
        Node::Call(Operation::Cast { .. }, args) => fractional_factor(&args[0]),
        Node::Call(Operation::Arithmetic(Arithmetic::Times), args) if !expr.ty.is_integer() => {
            let factor = cast::to_float(args[1].as_literal()?, args[1].ty) as i64;
            (factor > 1 && matches!(args[0].node, Node::Column(_))).then_some(factor)
        }
        _ => None,
    }
}

fn text_literal(expr: &Expression) -> Option<&str> {
    expr.as_literal()?.as_str()
}

/// Returns the lineage of a column of constant rows.
fn constants(rows: &[Vec<Value>], at: usize, ty: SqlType) -> Lineage {
    let values = rows.iter().filter_map(|row| row.get(at)).filter(|value| **value != Value::Null);
    Lineage { literals: values.map(|value| (value.clone(), ty)).collect(), ..Lineage::default() }
}

/// Returns values on both sides of a bound.
fn neighbours(bound: &Value, ty: SqlType) -> Vec<Value> {
    match bound {
        _ if ty.is_number() => {
            let number = cast::to_float(bound, ty);
            let unit = if number != 0.0 && number.abs() < 1.0 { number.abs() / 10.0 } else { 1.0 };
            let near = [number - unit, number + unit, number * 0.5, number * 1.25, number * 2.0];
            near.map(|near| cast::from_float((near * 1e6).round() / 1e6, ty)).into()
        }
        Value::Int(time) => {
            let unit = if ty == SqlType::Date { 1 } else { 1_000 };
            vec![time.saturating_sub(unit).into(), time.saturating_add(unit).into()]
        }
        Value::Str(text) => {
            let mut lower = text.to_string();
            let last = lower.pop().and_then(|last| char::from_u32(u32::from(last).checked_sub(1)?));
            lower.extend(last.filter(|last| last.is_alphanumeric()));
            vec![lower.into(), format!("{text}0").into()]
        }
        _ => Vec::new(),
    }
}

/// Returns the JSON path of an item of a `VARIANT`, given the arguments of its `[]`.
fn variant_path(args: &[Expression]) -> String {
    let parent = match &args[0].node {
        Node::Call(Operation::Function(item), args) if item.name() == "VARIANT[]" => {
            variant_path(args)
        }
        _ => "$".into(),
    };
    match args[1].as_literal() {
        Some(Value::Str(key)) => format!("{parent}.{key}"),
        position => {
            format!("{parent}[{}]", position.and_then(Value::as_int).unwrap_or(1).max(1) - 1)
        }
    }
}
