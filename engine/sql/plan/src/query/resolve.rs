//! The last step of binding, which needs the whole query and its session.
//!
//! It applies the session's time zone, reads the clock where processing time is used as a value,
//! and gives the stubs of user-defined functions the types that their consumers expect.

use std::cell::RefCell;
use std::sync::Arc;

use stormglass_api::value::Value;
use stormglass_sim::settings::SettingsError;
use stormglass_sql_formats::table::Table;
use stormglass_sql_functions::aggregate::AggregateCall;
use stormglass_sql_functions::column::{Column, Role};
use stormglass_sql_functions::datetime::zone::Zone;
use stormglass_sql_functions::expression::{Expression, Node, Operation};
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_operators::pattern::{MatchSelector, MatchSpec};
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_syntax::{Ident, SqlResult, TextRange, fail_at};

use crate::relation::{Operator, Relation};
use crate::session::Session;
use crate::settings::{IgnoredInput, ScriptNote, ScriptNoteKind};

/// Rewrites the expressions of a bound query, and collects what must be reported about them.
struct Resolver<'a> {
    session: &'a Session,
    /// `None` for UTC.
    zone: Option<Zone>,
    /// Name and type of each call of a user-defined function.
    stubs: RefCell<Vec<(Ident, SqlType)>>,
    /// Errors that older Flink releases do not report.
    tolerated: RefCell<Vec<SettingsError>>,
}

pub(crate) struct ResolvedQuery {
    /// One for each stub.
    pub(crate) notes: Vec<ScriptNote>,
    pub(crate) stub_types: Vec<(Ident, SqlType)>,
}

/// Applies the time zone of a session to one expression.
pub fn resolve_scalar(expression: &Expression, zone: Option<Zone>) -> Expression {
    Resolver { zone, ..Resolver::new(&Session::default()) }.expression(expression, &[])
}

/// Resolves the query at `location`.
pub(crate) fn resolve_query(
    query: &mut Relation,
    session: &Session,
    location: &TextRange,
) -> SqlResult<ResolvedQuery> {
    if query.columns.iter().any(|column| column.role == Role::Proctime) {
        let plain = |column: &Column| match column.role {
            Role::Proctime => column.clone().with_role(Role::Plain),
            _ => column.clone(),
        };
        let columns = query.columns.iter().map(plain).collect();
        *query = query.clone().step(Step::Project(Expression::columns(&query.columns)), columns);
    }
    // A result that is only displayed needs no type: it is a string that shows the call.
    if let Operator::Step(Step::Project(exprs)) = &query.operator {
        for (expression, column) in exprs.iter().zip(&mut query.columns) {
            let is_stub = matches!(expression.node, Node::Call(Operation::Stub(_), _))
                || expression.as_column().is_some() && !session.functions.is_empty();
            if is_stub && column.ty == SqlType::Null {
                column.ty = SqlType::STRING;
            }
        }
    }
    let resolver = Resolver::new(session);
    let is_supported = resolver.relation(query);
    let stub_types = resolver.stubs.borrow().clone();
    let notes = resolver.notes()?;
    if !is_supported {
        let message = "the clock and random values cannot be used in ON, OVER or MATCH_RECOGNIZE";
        let help = "select them in a subquery, and use its column";
        return fail_at(location, message, help);
    }
    Ok(ResolvedQuery { notes, stub_types })
}

/// Resolves the computed columns of a table.
pub(crate) fn resolve_table(table: &mut Table, session: &Session) -> SqlResult<Vec<ScriptNote>> {
    let resolver = Resolver::new(session);
    for expression in table.computed.iter_mut().flatten() {
        *expression = resolver.expression(expression, &table.columns);
    }
    resolver.notes()
}

fn arguments(call: &mut AggregateCall) -> impl Iterator<Item = &mut Expression> {
    call.args.iter_mut().chain(&mut call.filter)
}

/// Returns all expressions in the conditions and the measures of a pattern.
fn match_expressions(spec: &mut MatchSpec) -> Vec<&mut Expression> {
    let conditions = spec.stages.iter_mut().flat_map(|stage| &mut stage.condition);
    let mut expressions: Vec<&mut Expression> = Vec::new();
    for part in conditions.chain(&mut spec.measures) {
        expressions.push(&mut part.expression);
        for reference in &mut part.refs {
            match &mut reference.selector {
                MatchSelector::First(_, expr) | MatchSelector::Last(_, expr) => {
                    expressions.push(expr)
                }
                MatchSelector::Aggregate(call) => expressions.extend(arguments(call)),
                MatchSelector::Time => {}
            }
        }
    }
    expressions
}

/// Appends the clock to the input of a pattern that uses processing time as a value, and makes the
/// pattern read that column.
fn read_clock_before_match(spec: &mut MatchSpec, input: &mut Relation) {
    let expressions = match_expressions(spec);
    let width = input.width();
    let is_clock = |at: usize| at < width && input.columns[at].role == Role::Proctime;
    if expressions.iter().any(|expr| expr.reads_column(&is_clock)) {
        // The values of other rows follow the input, so they move by one column.
        let moved = |at: usize| if is_clock(at) { width } else { at + usize::from(at >= width) };
        expressions.into_iter().for_each(|expr| *expr = expr.remap_columns(&moved));
        *input = input.clone().extend(vec![Expression::now()]);
    }
}

/// Gives the untyped columns of `input` that an expression reads the types that it expects.
fn expect_types(expression: &Expression, input: &mut [Column]) {
    match &expression.node {
        Node::Column(at) if *at < input.len() && input[*at].ty == SqlType::Null => {
            input[*at].ty = expression.ty;
        }
        Node::Call(_, args) => args.iter().for_each(|arg| expect_types(arg, input)),
        _ => {}
    }
}

/// Gives the untyped columns that an operator passes on, or reads, the types of their consumers.
fn pass_types_down(Relation { operator, inputs, columns }: &mut Relation) {
    if let Operator::Join { on, .. } | Operator::LookupJoin { on, .. } = operator {
        on.iter().for_each(|condition| expect_types(condition, columns));
    }
    let adopt = |(column, to): (&mut Column, &Column)| {
        if column.ty == SqlType::Null {
            column.ty = to.ty;
        }
    };
    match operator {
        Operator::Group { keys, calls, .. } => {
            let input = &mut inputs[0].columns;
            keys.iter().zip(&*columns).for_each(|(at, to)| adopt((&mut input[*at], to)));
            calls.iter_mut().flat_map(arguments).for_each(|arg| expect_types(arg, input));
        }
        Operator::Union => {
            for input in inputs {
                input.columns.iter_mut().zip(&*columns).for_each(adopt);
            }
        }
        Operator::Join { .. }
        | Operator::LookupJoin { .. }
        | Operator::Over { .. }
        | Operator::Rank { .. } => {
            inputs.iter_mut().flat_map(|input| &mut input.columns).zip(&*columns).for_each(adopt)
        }
        _ => {}
    }
}

impl Resolver<'_> {
    fn new(session: &Session) -> Resolver<'_> {
        let name = session.settings.time_zone.as_deref().filter(|name| *name != "UTC");
        let zone = name.and_then(Zone::find);
        Resolver { session, zone, stubs: RefCell::default(), tolerated: RefCell::default() }
    }

    /// Returns a note for each stub and each tolerated error. Fails if the type of a stub is still
    /// unknown, or if the session tolerates no errors.
    fn notes(self) -> SqlResult<Vec<ScriptNote>> {
        let mut calls = self.stubs.into_inner();
        calls.sort_by_key(|(name, _)| name.location.start);
        calls.dedup();
        let note = |(Ident { name, location }, ty): (Ident, SqlType)| {
            // A column of a table function need not be used. Without a type it is null.
            let function = name.split('.').next().unwrap_or_default();
            if ty == SqlType::Null && function == name {
                let message = format!("the type of the user-defined function `{name}` is unknown");
                return fail_at(&location, message, format!("write CAST({name}(...) AS ...)"));
            }
            let class = self.session.functions.get(&function.to_lowercase()).unwrap_or(&name);
            let text = format!(
                "the code of `{name}` ({class}) is not run: a stub computes a value of type \
                 {ty} from the arguments"
            );
            let ignored = Some(IgnoredInput::Function(function.to_lowercase()));
            Ok(ScriptNote { ignored, ..ScriptNoteKind::Stub.at(&location, text) })
        };
        let tolerate = |error| {
            if self.session.is_lenient { self.session.version.tolerate(error) } else { Err(error) }
        };
        calls.into_iter().map(note).chain(self.tolerated.take().into_iter().map(tolerate)).collect()
    }

    /// Resolves a tree from the top. Returns false if an operator that cannot read the clock and
    /// random numbers needs them.
    fn relation(&self, relation: &mut Relation) -> bool {
        let mut is_supported = self.operator(relation);
        for input in &mut relation.inputs {
            is_supported &= self.relation(input);
        }
        self.localize_sessions(relation);
        is_supported
    }

    // Resolves the top operator of `relation`, with the same result as `Self::relation`. It is not
    // inlined, which keeps the frames of the recursion small.
    #[inline(never)]
    fn operator(&self, relation: &mut Relation) -> bool {
        if !self.session.functions.is_empty() {
            pass_types_down(relation);
        }
        let Relation { operator, inputs, columns } = relation;
        let visible: Vec<Column> = inputs.iter().flat_map(|input| input.columns.clone()).collect();
        let mut is_supported = true;
        let mut resolve_pure = |expression: &mut Expression, visible: &[Column]| {
            *expression = self.expression(expression, visible);
            is_supported &= expression.is_deterministic();
        };
        match operator {
            Operator::Step(step) => self.step(step, columns, &mut inputs[0]),
            // Operators treat conditions on processing time themselves.
            Operator::Join { on, .. } => {
                on.iter_mut().for_each(|condition| resolve_pure(condition, &[]))
            }
            Operator::LookupJoin { on, .. } => {
                on.iter_mut()
                    .for_each(|condition| *condition = self.expression(condition, &visible));
            }
            Operator::Over { calls, .. } => {
                calls.iter_mut().flat_map(arguments).for_each(|arg| resolve_pure(arg, &visible));
            }
            Operator::Group { calls, .. } => {
                for argument in calls.iter_mut().flat_map(arguments) {
                    // The input computes an argument that reads the clock or random numbers. A
                    // separate resolver finds out, so that no note is recorded twice.
                    let probe = Resolver { zone: None, ..Resolver::new(self.session) };
                    if probe.expression(argument, &visible).is_deterministic() {
                        *argument = self.expression(argument, &visible);
                        continue;
                    }
                    let column = Expression::column(inputs[0].width(), argument.ty);
                    let extended =
                        inputs.remove(0).extend(vec![std::mem::replace(argument, column)]);
                    inputs.push(extended);
                }
            }
            Operator::Match(spec, _) => {
                let (spec, mut visible) = (Arc::make_mut(spec), visible.clone());
                // The operator writes the processing time into the rows that it stores.
                visible[spec.time_column].role = Role::Plain;
                read_clock_before_match(spec, &mut inputs[0]);
                match_expressions(spec).into_iter().for_each(|expr| resolve_pure(expr, &visible));
            }
            _ => {}
        }
        is_supported
    }

    /// Converts the bounds of session windows over instants to local times.
    #[inline(never)]
    fn localize_sessions(&self, relation: &mut Relation) {
        if let (Operator::Sessions { time, .. }, Some(zone)) = (&relation.operator, self.zone)
            && matches!(relation.columns[*time].ty, SqlType::TimestampLtz(_))
        {
            let mut row = Expression::columns(&relation.columns);
            for (value, column) in
                row.iter_mut().zip(&relation.columns).skip(relation.inputs[0].width())
            {
                if matches!(column.role, Role::WindowStart | Role::WindowEnd) {
                    let shift = Operation::Shift { zone, to_local: true };
                    *value = Expression::call(shift, vec![value.clone()], column.ty);
                }
            }
            *relation = relation.clone().step(Step::Project(row), relation.columns.clone());
        }
    }

    /// Resolves the expressions of a step whose output has `columns`, and passes the expected types
    /// down to the untyped columns of `input`.
    fn step(&self, step: &mut Step, columns: &[Column], input: &mut Relation) {
        if !matches!(step, Step::Project(_)) {
            let passed_through = columns.iter().zip(&mut input.columns);
            passed_through
                .filter(|(_, column)| column.ty == SqlType::Null)
                .for_each(|(to, column)| column.ty = to.ty);
        }
        let mut resolve = |expression: &mut Expression| {
            expect_types(expression, &mut input.columns);
            *expression = self.expression(expression, &input.columns);
        };
        match step {
            Step::Project(exprs) | Step::Extend(exprs) => {
                // The expressions compute the last columns.
                for (expression, column) in exprs.iter_mut().rev().zip(columns.iter().rev()) {
                    *expression = expression.clone().typed_if_null(column.ty);
                    if column.role != Role::Proctime {
                        resolve(expression);
                    } else if !expression.is_deterministic() {
                        expression.node = Node::Literal(Value::Null);
                    }
                }
            }
            Step::Filter(expr) | Step::Repeat(expr) | Step::LookUp { on: Some(expr), .. } => {
                resolve(expr)
            }
            Step::Unnest(unnest) => {
                resolve(&mut unnest.collection);
                unnest.on.iter_mut().for_each(resolve);
            }
            Step::Windows(time, windows) => {
                let is_instant = matches!(input.columns[*time].ty, SqlType::TimestampLtz(_));
                windows.zone = self.zone.filter(|_| is_instant);
            }
            _ => {}
        }
    }

    /// Returns the resolved form of an expression over `columns`.
    fn expression(&self, expression: &Expression, columns: &[Column]) -> Expression {
        let ty = expression.ty;
        let (operation, args) = match &expression.node {
            Node::Column(at)
                if columns.get(*at).is_some_and(|column| column.role == Role::Proctime) =>
            {
                return Expression::now();
            }
            Node::Call(operation, args) => (operation.clone(), args),
            _ => return expression.clone(),
        };
        // Untyped operands, such as stub calls, take the type of the result.
        let passes_type = matches!(
            operation,
            Operation::Arithmetic(_) | Operation::Negate | Operation::Coalesce | Operation::Case
        );
        let resolve = |arg: &Expression| match arg.ty {
            SqlType::Null if passes_type => self.expression(&arg.clone().cast(ty), columns),
            _ => self.expression(arg, columns),
        };
        let mut args: Vec<Expression> = args.iter().map(resolve).collect();
        if let Operation::TextAsNumber(error) = &operation {
            self.tolerated.borrow_mut().push((**error).clone());
            return Expression::call(Operation::Cast { is_try: true }, args, ty);
        }
        if let Operation::Stub(call) = &operation
            && call.function.is_none()
        {
            let name = Ident::new(&call.name, &call.location);
            self.stubs.borrow_mut().push((name, ty));
        }
        let Some(zone) = self.zone.filter(|_| expression.needs_zone()) else {
            return Expression::call(operation, args, ty);
        };
        // A function receives the zone as a last argument. Any other operation works on local
        // times, so instants are converted before and after it.
        if let Operation::Function(_) = operation {
            args.push(Expression::literal(zone.name(), SqlType::STRING));
            return Expression::call(operation, args, ty);
        }
        let [to_local, to_instant] =
            [true, false].map(|to_local| Operation::Shift { zone, to_local });
        if let SqlType::TimestampLtz(digits) = args[0].ty {
            args =
                vec![Expression::call(to_local, vec![args.remove(0)], SqlType::Timestamp(digits))];
        }
        match ty {
            SqlType::TimestampLtz(digits) => {
                let local = Expression::call(operation, args, SqlType::Timestamp(digits));
                Expression::call(to_instant, vec![local], ty)
            }
            _ => Expression::call(operation, args, ty),
        }
    }
}
