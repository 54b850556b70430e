//! Random queries whose results do not depend on the order of arrival.
//!
//! One text holds both dialects: `«A¦B»` is `A` for Stormglass and `B` for SQLite.

use super::TestRng;
use super::tables::Table;

/// Renders a query in Stormglass's (Flink's) dialect.
pub(super) fn in_flink(text: &str) -> String {
    in_dialect(text, 0)
}

/// Renders a query in SQLite's dialect.
pub(super) fn in_sqlite(text: &str) -> String {
    in_dialect(text, 1)
}

fn in_dialect(text: &str, dialect: usize) -> String {
    // Stack of open brackets, each with the dialect of its current branch.
    let (mut open, mut result) = (Vec::new(), String::new());
    for letter in text.chars() {
        match letter {
            '«' => open.push(0),
            '¦' => *open.last_mut().expect("a bracket is open") = 1,
            '»' => drop(open.pop()),
            _ if open.iter().all(|other| *other == dialect) => result.push(letter),
            _ => {}
        }
    }
    result
}

/// `HAVING` condition that makes SQLite behave like a stream, where an aggregate without `GROUP BY`
/// has no row for empty input.
const NOT_EMPTY: &str = "«TRUE¦COUNT(*) > 0»";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Type {
    Int,
    Text,
    /// A multiple of a quarter, so that sums are exact.
    Double,
    /// Event time that is never null; seconds in SQLite.
    Time,
}
use Type::{Double, Int, Text, Time};

/// An expression with its type.
type Typed = (String, Type);

/// A table or subquery that can follow `FROM`.
#[derive(Clone)]
struct Relation {
    text: String,
    columns: Vec<Typed>,
    /// Number of leading columns that form a unique key, if known.
    key: Option<usize>,
}

/// An aliased `FROM` item and the columns that expressions can reference.
struct Source {
    text: String,
    columns: Vec<Typed>,
    /// Columns that tell apart any two rows that are not identical.
    key: Vec<String>,
}

impl Source {
    fn time(&self) -> Option<String> {
        self.columns.iter().find(|(_, ty)| *ty == Time).map(|(name, _)| name.clone())
    }
}

struct Generator<'a> {
    tables: &'a [Table],
    rng: &'a mut TestRng,
    /// The common table expression defined by `WITH`, if any.
    cte: Option<Relation>,
    aliases: usize,
    /// Number of joins, subqueries and set operations that may still be added.
    branches: usize,
}

/// Generates a query over some of these tables.
pub(super) fn query(tables: &[Table], rng: &mut TestRng) -> String {
    let mut generator = Generator { tables, rng, cte: None, aliases: 0, branches: 3 };
    let mut with = String::new();
    if generator.rng.percent(12) {
        let relation = generator.relation(1);
        with = format!("WITH named AS (SELECT * FROM {}) ", relation.text);
        generator.cte = Some(Relation { text: "named".into(), ..relation });
    }
    let depth = 1 + generator.rng.below(3);
    let source = generator.source(depth);
    let items = source.columns.iter().map(|(name, ty)| match ty {
        Time => seconds(name),
        _ => name.clone(),
    });
    let mut shown: Vec<String> = items.collect();
    if generator.rng.percent(20) {
        shown.push(generator.condition(&source.columns, 2));
    }
    if !source.text.contains("named") {
        with.clear();
    }
    format!("{with}SELECT {} FROM {}", shown.join(", "), source.text)
}

fn seconds(time: &str) -> String {
    format!("«SECOND({time})¦{time}»")
}

fn interval(seconds: usize) -> String {
    format!("«INTERVAL '{seconds}' SECOND¦{seconds}»")
}

/// Builds a query that selects these expressions as `c0`, `c1` and so on.
fn select(head: &str, items: &[Typed], rest: &str) -> Relation {
    let named = items.iter().enumerate().map(|(at, (text, _))| format!("{text} AS c{at}"));
    let text = format!("({head} {} FROM {rest})", named.collect::<Vec<_>>().join(", "));
    let columns = items.iter().enumerate().map(|(at, (_, ty))| (format!("c{at}"), *ty));
    Relation { text, columns: columns.collect(), key: None }
}

fn list(all: &[Typed]) -> String {
    all.iter().map(|(text, _)| text.as_str()).collect::<Vec<_>>().join(", ")
}

/// Returns the columns with event times converted to seconds.
fn without_time(columns: &[Typed]) -> Vec<Typed> {
    let plain =
        |(name, ty): &Typed| if *ty == Time { (seconds(name), Int) } else { (name.clone(), *ty) };
    columns.iter().map(plain).collect()
}

/// Generation of expressions.
impl Generator<'_> {
    fn literal(&mut self, ty: Type) -> String {
        let all: &[&str] = match ty {
            Text => &["'a'", "'b'", "'ab'", "''", "'a'", "CAST(NULL AS «STRING¦TEXT»)"],
            Double => &["0.5e0", "1e0", "2.5e0"],
            _ => &["0", "1", "1", "2", "2", "3", "(-1)", "CAST(NULL AS INT)"],
        };
        self.rng.pick(all).into()
    }

    /// Picks a column of a type, or a literal if there is none.
    fn column(&mut self, scope: &[Typed], ty: Type) -> String {
        let mut all = without_time(scope);
        all.retain(|(_, other)| *other == ty);
        if all.is_empty() { self.literal(ty) } else { self.rng.pick(&all).0 }
    }

    fn any_column(&mut self, scope: &[Typed]) -> Typed {
        self.rng.pick(&without_time(scope))
    }

    fn value(&mut self, scope: &[Typed], ty: Type, depth: usize) -> String {
        if depth == 0 || self.rng.percent(45) {
            return if self.rng.percent(85) { self.column(scope, ty) } else { self.literal(ty) };
        }
        let (a, b) = (self.value(scope, ty, depth - 1), self.value(scope, ty, depth - 1));
        let other = if ty == Int { Text } else { Int };
        let c = self.value(scope, other, depth - 1);
        match (ty, self.rng.below(14)) {
            (_, 0) => format!("COALESCE({a}, {b})"),
            (_, 1) => format!("NULLIF({a}, {b})"),
            (_, 2) => {
                format!("CASE WHEN {} THEN {a} ELSE {b} END", self.condition(scope, depth - 1))
            }
            (_, 3) => format!("CASE {c} WHEN {} THEN {a} END", self.literal(other)),
            (_, 4) => format!("{}({a}, {b})", self.rng.pick(&["«GREATEST¦MAX»", "«LEAST¦MIN»"])),
            (Text, 5 | 6) => format!("({a} || {b})"),
            (Text, 7 | 8) => format!("{}({a})", self.rng.pick(&["UPPER", "LOWER"])),
            (Text, 9) => format!("SUBSTR({a}, {}, 1)", 1 + self.rng.below(2)),
            (Text, 10) => format!("REPLACE({a}, 'a', {b})"),
            (Text, 11) => format!("LTRIM({a}, 'a')"),
            (Text, _) => format!("CAST({c} AS «STRING¦TEXT»)"),
            (_, 5 | 6) => format!("({a} + {b})"),
            (_, 7) => format!("({a} - {b})"),
            (_, 8) => format!("ABS({a})"),
            (_, 9) => format!("({a} * 2)"),
            (Double, _) => format!("({a} + {c})"),
            (_, 10) => format!("({a} {} NULLIF({b}, 0))", self.rng.pick(&["/", "%"])),
            (_, 11) => format!("«CHAR_LENGTH¦LENGTH»({c})"),
            (_, 12) => format!("CAST({} AS INT)", self.column(scope, Double)),
            (_, _) => format!("(- {a})"),
        }
    }

    fn any_value(&mut self, scope: &[Typed], depth: usize) -> Typed {
        let (_, ty) = self.any_column(scope);
        (self.value(scope, ty, depth), ty)
    }

    fn condition(&mut self, scope: &[Typed], depth: usize) -> String {
        let not = self.rng.pick(&["", "NOT "]);
        if depth > 0 && self.rng.percent(55) {
            let (a, b) = (self.condition(scope, depth - 1), self.condition(scope, depth - 1));
            return match self.rng.below(8) {
                0 => format!("({a} AND {b})"),
                1 | 2 => format!("({a} OR {b})"),
                3 => format!("(NOT ({a} AND {b}))"),
                4 => format!("(NOT {a})"),
                5 | 6 => format!("({a} IS {not}{})", self.rng.pick(&["TRUE", "FALSE"])),
                _ => format!("({a} = {})", self.rng.pick(&["TRUE", "FALSE", &b])),
            };
        }
        let (a, ty) = self.any_value(scope, depth.min(1));
        let b = if self.rng.percent(50) { self.literal(ty) } else { self.value(scope, ty, 0) };
        let sign = self.rng.pick(&["=", "<>", "<>", "<", "<=", ">", ">="]);
        match self.rng.below(11) {
            0 | 1 => format!("({a} IS {not}NULL)"),
            2 => format!("({a} {not}BETWEEN {b} AND {})", self.value(scope, ty, 0)),
            3 => format!("({a} {not}IN ({b}, {}))", self.literal(ty)),
            4 => format!("({a} IS {not}DISTINCT FROM {b})"),
            5 if ty == Text => {
                let like =
                    ["«LIKE 'a%'¦GLOB 'a*'»", "«LIKE '_'¦GLOB '?'»", "«LIKE '%a'¦GLOB '*a'»"];
                format!("({a} {not}{})", self.rng.pick(&like))
            }
            5 => format!("({a} {sign} 1.5)"),
            _ => format!("({a} {sign} {b})"),
        }
    }

    fn aggregate(&mut self, scope: &[Typed]) -> Typed {
        let ((any, ty), number) = (self.any_value(scope, 1), self.value(scope, Int, 1));
        match self.rng.below(12) {
            0..=2 => ("COUNT(*)".into(), Int),
            3 => (format!("COUNT({}{any})", self.rng.pick(&["", "DISTINCT "])), Int),
            4 => (format!("SUM({}{number})", self.rng.pick(&["", "", "DISTINCT "])), Int),
            5 | 6 => (format!("MIN({any})"), ty),
            7 | 8 => (format!("MAX({any})"), ty),
            9 => (format!("«AVG({number})¦CAST(AVG({number}) AS INT)»"), Int),
            10 => (format!("SUM({})", self.column(scope, Double)), Double),
            _ => (format!("SUM({number}) FILTER (WHERE {})", self.condition(scope, 0)), Int),
        }
    }

    /// Generates one to three expressions, usually followed by the event time if there is one.
    fn items(&mut self, source: &Source) -> Vec<Typed> {
        let count = 1 + self.rng.below(3);
        let mut all: Vec<Typed> = (0..count).map(|_| self.any_value(&source.columns, 2)).collect();
        all.extend(source.time().filter(|_| self.rng.percent(70)).map(|time| (time, Time)));
        all
    }

    fn direction(&mut self) -> &'static str {
        self.rng.pick(&["", "", "", " DESC", " DESC", " DESC", " NULLS LAST", " DESC NULLS FIRST"])
    }

    /// Generates an ordering under which only identical rows tie.
    fn total_order(&mut self, source: &Source) -> String {
        let mut by = source.key.clone();
        if self.rng.percent(60) {
            by.insert(0, self.rng.pick(&source.columns).0);
        }
        by.iter().map(|by| format!("{by}{}", self.direction())).collect::<Vec<_>>().join(", ")
    }

    /// Generates an equality between two sides, mostly on their first integer columns.
    fn equality(&mut self, left: &[Typed], right: &[Typed]) -> String {
        let has = |side: &[Typed], ty| without_time(side).iter().any(|(_, other)| *other == ty);
        let types = [Int, Text, Double].into_iter().filter(|ty| has(left, *ty) && has(right, *ty));
        let types: Vec<Type> = types.collect();
        let Some(first) = types.first() else { return "TRUE".into() };
        let ty = if self.rng.percent(70) { *first } else { self.rng.pick(&types) };
        let mut column = |side: &[Typed]| match side.iter().find(|(_, other)| *other == ty) {
            Some((name, _)) if self.rng.percent(60) => name.clone(),
            _ => self.column(side, ty),
        };
        let (a, b) = (column(left), column(right));
        match ty == Int && self.rng.percent(15) {
            true => format!("{a} = CAST({b} AS {})", self.rng.pick(&["BIGINT", "DECIMAL(12, 1)"])),
            false => format!("{a} = {b}"),
        }
    }

    /// Generates a `WHERE` clause with a probability of `percent`, or else an empty string.
    fn filter(&mut self, scope: &[Typed], percent: usize) -> String {
        match self.rng.percent(percent) {
            true => format!(" WHERE {}", self.condition(scope, 2)),
            false => String::new(),
        }
    }
}

/// Generation of relations.
impl Generator<'_> {
    fn table(&self, at: usize) -> Relation {
        let table = &self.tables[at];
        let columns = [("k", Int), ("v", Int), ("s", Text), ("d", Double)];
        let mut columns: Vec<Typed> = columns.map(|(name, ty)| (name.into(), ty)).into();
        let has_time = table.is_timed();
        if has_time {
            columns.insert(0, ("ts".into(), Time));
        }
        let key = (has_time || table.is_keyed()).then_some(1);
        Relation { text: table.name.into(), columns, key }
    }

    /// Picks a table with event time, if there is one.
    fn timed_table(&mut self) -> Option<Source> {
        let is_timed = |at: &usize| self.tables[*at].is_timed();
        let all: Vec<usize> = (0..self.tables.len()).filter(is_timed).collect();
        let at = (!all.is_empty()).then(|| self.rng.pick(&all))?;
        let table = self.table(at);
        Some(self.aliased(table))
    }

    fn aliased(&mut self, relation: Relation) -> Source {
        self.aliases += 1;
        let alias = format!("x{}", self.aliases);
        let columns = relation.columns.iter().map(|(name, ty)| (format!("{alias}.{name}"), *ty));
        let columns: Vec<Typed> = columns.collect();
        let key = columns[..relation.key.unwrap_or(columns.len())].iter();
        let key = key.map(|(name, _)| name.clone()).collect();
        Source { text: format!("{} AS {alias}", relation.text), columns, key }
    }

    fn source(&mut self, depth: usize) -> Source {
        let relation = self.relation(depth);
        self.aliased(relation)
    }

    fn relation(&mut self, depth: usize) -> Relation {
        let Some(depth) = depth.checked_sub(1) else {
            let at = self.rng.below(self.tables.len());
            return self
                .cte
                .clone()
                .filter(|_| self.rng.percent(70))
                .unwrap_or_else(|| self.table(at));
        };
        loop {
            let kind = self.rng.below(if self.branches > 0 { 21 } else { 11 });
            self.branches -= usize::from(kind >= 11);
            let found = match kind {
                0 if self.rng.percent(40) => Some(self.unnest(depth)),
                0 => Some(self.projection(depth)),
                1 if self.rng.percent(60) => Some(self.grouping_sets(depth)),
                1..=3 => Some(self.groups(depth)),
                4 | 5 => Some(self.limit(depth)),
                6 | 7 => Some(self.ranking(depth)),
                8 => Some(self.over(depth)),
                9 | 10 => self.windows(depth),
                11..=14 => Some(self.join(depth)),
                15 | 16 => Some(self.subquery(depth)),
                17 | 18 => Some(self.set_operation(depth)),
                19 => self.interval_join(),
                _ => self.temporal_join(),
            };
            if let Some(found) = found {
                return found;
            }
        }
    }

    fn projection(&mut self, depth: usize) -> Relation {
        let source = self.source(depth);
        let (items, rest) = (self.items(&source), self.filter(&source.columns, 60));
        let rest = source.text + &rest;
        if self.rng.percent(50) {
            return select("SELECT", &items, &rest);
        }
        select("SELECT DISTINCT", &without_time(&items), &rest)
    }

    fn groups(&mut self, depth: usize) -> Relation {
        let source = self.source(depth);
        let scope = &source.columns;
        let mut keys: Vec<Typed> = Vec::new();
        for _ in 0..self.rng.pick(&[0, 1, 1, 1, 2]) {
            let (column, ty) = self.any_column(scope);
            keys.push(match self.rng.percent(20) {
                true => (format!("COALESCE({column}, {})", self.value(scope, ty, 1)), ty),
                false => (column, ty),
            });
        }
        let mut items = keys.clone();
        for _ in 0..self.rng.below(3).max(usize::from(keys.is_empty())) {
            items.push(self.aggregate(scope));
        }
        let mut rest = source.text.clone() + &self.filter(scope, 25);
        if !keys.is_empty() {
            rest += &format!(" GROUP BY {}", list(&keys));
        }
        rest += &format!(" HAVING {NOT_EMPTY}");
        if self.rng.percent(30) {
            let choices = [self.aggregate(scope), ("COUNT(*)".into(), Int)];
            rest += &format!(" AND {}", self.condition(&choices, 0));
        }
        if self.branches > 0 && self.rng.percent(8) {
            self.branches -= 1;
            let other = self.source(0);
            let value = self.column(&other.columns, Int);
            rest += &format!(" AND COUNT(*) > (SELECT MIN({value}) FROM {})", other.text);
        }
        if !keys.is_empty() && self.rng.percent(20) {
            let by = format!("{}{}", self.aggregate(scope).0, self.direction());
            rest += &format!(" ORDER BY {by}, {} LIMIT {}", list(&keys), 1 + self.rng.below(3));
        }
        Relation { key: Some(keys.len().max(1)), ..select("SELECT", &items, &rest) }
    }

    /// Generates `ROLLUP`, `CUBE` or `GROUPING SETS`. SQLite gets one query for each set.
    fn grouping_sets(&mut self, depth: usize) -> Relation {
        let source = self.source(depth);
        let keys = [self.any_column(&source.columns), self.any_column(&source.columns)];
        let aggregate = self.aggregate(&source.columns);
        let (a, b) = (&keys[0].0, &keys[1].0);
        let (clause, sets) = self.rng.pick(&[
            (format!("ROLLUP ({a}, {b})"), vec![vec![a, b], vec![a], vec![]]),
            (format!("CUBE ({a}, {b})"), vec![vec![a, b], vec![a], vec![b], vec![]]),
            (format!("{a}, ROLLUP ({b})"), vec![vec![a, b], vec![a]]),
            (format!("GROUPING SETS (({a}, {b}), {b}, {b})"), vec![vec![a, b], vec![b], vec![b]]),
        ]);
        let items = [&keys[..], &[(format!("GROUPING({a}, {b})"), Int), aggregate]].concat();
        let ours = select("SELECT", &items, &format!("{} GROUP BY {clause}", source.text));
        let of_set = |set: &Vec<&String>| {
            let (mut items, mut bits) = (items.clone(), 0);
            for (at, (key, _)) in keys.iter().enumerate().filter(|(_, key)| !set.contains(&&key.0))
            {
                (items[at].0, bits) = (format!("NULLIF({key}, {key})"), bits | 2 >> at);
            }
            items[2].0 = bits.to_string();
            let by: String = set.iter().map(|key| format!(", {key}")).collect();
            let rest = format!("{} GROUP BY NULL{by}", source.text);
            format!("SELECT * FROM {}", select("SELECT", &items, &rest).text)
        };
        let union = sets.iter().map(of_set).collect::<Vec<_>>().join(" UNION ALL ");
        Relation { text: format!("«{}¦({union})»", ours.text), ..ours }
    }

    /// Generates `UNNEST` of an array of values of the row. SQLite has `json_each`.
    fn unnest(&mut self, depth: usize) -> Relation {
        let (left, ty) = (self.source(depth), self.rng.pick(&[Int, Text]));
        let elements = [0, 1].map(|depth| (self.value(&left.columns, ty, depth), ty));
        let (elements, kind) = (list(&elements), self.rng.pick(&["INNER", "LEFT"]));
        self.aliases += 1;
        let alias = format!("x{}", self.aliases);
        let columns = vec![
            (format!("«{alias}.e¦{alias}.atom»"), ty),
            (format!("«{alias}.n¦({alias}.key + 1)»"), Int),
        ];
        let rest = format!(
            "«UNNEST(ARRAY[{elements}]) WITH ORDINALITY AS {alias} (e, n)¦\
             json_each(json_array({elements})) AS {alias}» ON {}",
            self.condition(&columns, 0)
        );
        self.joined([&left, &Source { text: String::new(), columns, key: Vec::new() }], kind, &rest)
    }

    fn limit(&mut self, depth: usize) -> Relation {
        let source = self.source(depth);
        let items = without_time(&self.items(&source));
        let mut order = self.total_order(&source);
        match self.rng.below(6) {
            0 => {
                order = format!("{}{}, {order}", 1 + self.rng.below(items.len()), self.direction())
            }
            1 => order = format!("c0{}, {order}", self.direction()),
            _ => {}
        }
        let (limit, offset) = (1 + self.rng.below(4), self.rng.pick(&["", "", "", " OFFSET 1"]));
        let filter = self.filter(&source.columns, 20);
        select(
            "SELECT",
            &items,
            &format!("{}{filter} ORDER BY {order} LIMIT {limit}{offset}", source.text),
        )
    }

    fn partition(&mut self, source: &Source) -> String {
        let plain: Vec<Typed> =
            source.columns.iter().filter(|(_, ty)| *ty != Time).cloned().collect();
        match self.rng.percent(60) {
            true => format!("PARTITION BY {} ", self.rng.pick(&plain).0),
            false => String::new(),
        }
    }

    fn ranking(&mut self, depth: usize) -> Relation {
        let source = self.source(depth);
        let over = format!("{}ORDER BY {}", self.partition(&source), self.total_order(&source));
        let mut items = without_time(&source.columns);
        items.push((format!("ROW_NUMBER() OVER ({over})"), Int));
        let Source { text, mut columns, .. } = self.aliased(select("SELECT", &items, &source.text));
        let limits =
            ["= 1", "= 1", "<= 1", "<= 2", "< 4", "= 2", "BETWEEN 2 AND 3", "< 2.5", "> 1"];
        let limit = self.rng.pick(&limits);
        let rest = format!("{text} WHERE {} {limit}", columns[items.len() - 1].0);
        if self.rng.percent(20) {
            let qualified = format!("{} QUALIFY c{} {limit}", source.text, items.len() - 1);
            // A column of the source would shadow the selected one.
            let qualified = match source.text.contains(" AS c") || source.text.contains("named") {
                true => format!("{} QUALIFY {} {limit}", source.text, items[items.len() - 1].0),
                false => qualified,
            };
            let (ours, theirs) =
                (select("SELECT", &items, &qualified), select("SELECT", &columns, &rest));
            return Relation { text: format!("«{}¦{}»", ours.text, theirs.text), ..ours };
        }
        if self.rng.percent(50) {
            columns.pop();
        }
        select("SELECT", &columns, &rest)
    }

    fn over(&mut self, depth: usize) -> Relation {
        let timed = if self.rng.percent(40) { self.timed_table() } else { None };
        let frames = ["ROWS 2".to_string(), format!("RANGE {}", interval(5))];
        let frame = timed.as_ref().map(|_| self.rng.pick(&frames));
        let source = timed.unwrap_or_else(|| self.source(depth));
        let number = self.column(&source.columns, Int);
        let function = format!("{}({number})", self.rng.pick(&["SUM", "COUNT", "MIN", "MAX"]));
        let (function, order) = match (frame, self.rng.below(4)) {
            (Some(frame), _) => (function, format!("{} {frame} PRECEDING", source.key[0])),
            (None, 0) => (format!("LAG({number})"), self.total_order(&source)),
            (None, 1) => {
                let function = self.rng.pick(&["RANK()", "DENSE_RANK()"]).into();
                (function, self.rng.pick(&source.columns).0 + self.direction())
            }
            (None, _) => {
                (function, source.time().unwrap_or_else(|| self.rng.pick(&source.columns).0))
            }
        };
        let mut items = self.items(&source);
        let partition = self.partition(&source);
        let (over, named) = self.rng.pick(&[
            (format!("({partition}ORDER BY {order})"), String::new()),
            ("w".into(), format!(" WINDOW w AS ({partition}ORDER BY {order})")),
            (format!("(w ORDER BY {order})"), format!(" WINDOW w AS ({partition})")),
        ]);
        items.push((format!("{function} OVER {over}"), Int));
        select("SELECT", &items, &(source.text + &named))
    }

    /// Generates an aggregation over `TUMBLE` or `HOP` windows.
    fn windows(&mut self, depth: usize) -> Option<Relation> {
        self.tables.iter().find(|table| table.is_timed())?;
        let input = self.relation(depth);
        let (slide, times) = (self.rng.pick(&[3, 5]), 1 + self.rng.below(2));
        let Some((time, _)) = input.columns.iter().find(|(_, ty)| *ty == Time) else {
            return Some(input);
        };
        let (kind, lengths) = match times {
            1 => ("TUMBLE", interval(slide)),
            _ => ("HOP", format!("{}, {}", interval(slide), interval(slide * times))),
        };
        let from = &input.text;
        let text = format!(
            "«TABLE({kind}(TABLE {from}, DESCRIPTOR({time}), {lengths}))¦\
             (SELECT *, ({time} / {slide} + n) * {slide} AS window_end \
             FROM {from}, (SELECT 1 AS n UNION SELECT {times}))»"
        );
        let mut columns = input.columns.clone();
        columns.retain(|(_, ty)| *ty != Time);
        let source = self.aliased(Relation { text, columns, key: None });
        let key = self.any_column(&source.columns);
        let rest = format!("{} GROUP BY «window_start, ¦»window_end, {}", source.text, key.0);
        let items = [(seconds("window_end"), Int), key, self.aggregate(&source.columns)];
        Some(Relation { key: Some(2), ..select("SELECT", &items, &rest) })
    }

    /// Selects from a join. The result keeps the left side's event time unless the join can make it
    /// null.
    fn joined(&mut self, sides: [&Source; 2], kind: &str, rest: &str) -> Relation {
        let mut columns = match kind {
            "RIGHT" | "FULL" => without_time(&sides[0].columns),
            _ => sides[0].columns.clone(),
        };
        columns.extend(without_time(&sides[1].columns));
        let text = format!("{} {kind} JOIN {rest}{}", sides[0].text, self.filter(&columns, 45));
        let both = Source { text, columns, key: Vec::new() };
        let mut items = self.items(&both);
        items.push(self.any_column(&sides[1].columns));
        select("SELECT", &items, &both.text)
    }

    fn join(&mut self, depth: usize) -> Relation {
        let mut left = self.source(depth);
        if self.branches > 0 && self.rng.percent(25) {
            // Three tables in one `FROM`.
            self.branches -= 1;
            let (middle, kind) =
                (self.source(0), self.rng.pick(&["INNER", "LEFT", "RIGHT", "FULL"]));
            let on = self.equality(&left.columns, &middle.columns);
            left.text += &format!(" {kind} JOIN {} ON {on}", middle.text);
            left.columns = without_time(&[left.columns, middle.columns].concat());
        }
        let mut kind = self.rng.pick(&["INNER", "INNER", "LEFT", "LEFT", "RIGHT", "FULL"]);
        let right = if self.rng.percent(8) {
            kind = self.rng.pick(&["INNER", "LEFT"]);
            let columns = [("«EXPR$0¦column1»".into(), Int), ("«EXPR$1¦column2»".into(), Text)];
            self.aliased(select("SELECT", &columns, "(VALUES (1, 'a'), (2, 'bb'), (2, NULL))"))
        } else {
            let depth = self.rng.below(depth + 1);
            self.source(depth)
        };
        let is_table = |side: &Source| side.text.starts_with('t') && !side.text.contains("JOIN");
        if is_table(&left) && is_table(&right) && self.rng.percent(25) {
            let mut columns = without_time(&[left.columns, right.columns].concat());
            columns.retain(|(name, _)| !name.ends_with(".k"));
            let items = [("k".into(), Int), self.any_column(&columns), self.any_column(&columns)];
            let from = format!("{} {kind} JOIN {} USING (k)", left.text, right.text);
            return select("SELECT", &items, &from);
        }
        let equality = self.equality(&left.columns, &right.columns);
        let other = self.condition(&[&left.columns[..], &right.columns].concat(), 1);
        let on = match self.rng.below(10) {
            0 => equality.replace(" = ", " IS NOT DISTINCT FROM "),
            1 => equality.replace(" = ", " < "),
            2..=4 => format!("{equality} AND {other}"),
            _ => equality,
        };
        self.joined([&left, &right], kind, &format!("{} ON {on}", right.text))
    }

    fn interval_join(&mut self) -> Option<Relation> {
        let (left, right) = (self.timed_table()?, self.timed_table()?);
        let (a, b) = (left.time()?, right.time()?);
        let (before, after) = (interval(self.rng.below(6)), interval(1 + self.rng.below(6)));
        let equality = self.equality(&left.columns[1..], &right.columns[1..]);
        let on = format!("{equality} AND {b} BETWEEN {a} - {before} AND {a} + {after}");
        let kind = self.rng.pick(&["INNER", "LEFT", "RIGHT", "FULL"]);
        Some(self.joined([&left, &right], kind, &format!("{} ON {on}", right.text)))
    }

    fn temporal_join(&mut self) -> Option<Relation> {
        let at = self.tables.iter().position(Table::has_versions)?;
        let left = self.timed_table()?;
        let (time, table, name) = (left.time()?, self.table(at), self.tables[at].name);
        let text = format!("«{name} FOR SYSTEM_TIME AS OF {time}¦{name}_versions»");
        let right = self.aliased(Relation { text, ..table });
        let (alias, key) = (format!("x{}", self.aliases), &left.columns[1].0);
        let mut on = format!(
            "{key} = {alias}.k«¦ AND {alias}.kind <> '-D' AND {alias}.ts = \
             (SELECT MAX(ts) FROM {name}_versions WHERE k = {key} AND ts <= {time})»"
        );
        if self.rng.percent(40) {
            on += &format!(
                " AND {}",
                self.condition(&[&left.columns[..], &right.columns].concat(), 0)
            );
        }
        let kind = self.rng.pick(&["INNER", "LEFT"]);
        Some(self.joined([&left, &right], kind, &format!("{} ON {on}", right.text)))
    }

    fn subquery(&mut self, depth: usize) -> Relation {
        let outer = self.source(depth);
        let depth = self.rng.below(depth + 1);
        let inner = self.source(depth);
        let equality = self.equality(&outer.columns, &inner.columns);
        let is_correlated = equality != "TRUE" && self.rng.percent(60);
        let mut from = inner.text.clone();
        from += &format!(" WHERE {}", if is_correlated { &equality } else { "TRUE" });
        if self.rng.percent(30) {
            from += &format!(" AND {}", self.condition(&inner.columns, 1));
        }
        let (mut items, not) = (self.items(&outer), self.rng.pick(&["", "NOT "]));
        let (column, ty) = self.any_column(&inner.columns);
        let condition = match self.rng.below(6) {
            0 | 1 => {
                let value = self.column(&outer.columns, ty);
                format!("{value} {not}IN (SELECT {column} FROM {from})")
            }
            2 => {
                let both = [&outer.columns[..], &inner.columns].concat();
                format!("{not}EXISTS (SELECT 1 FROM {from} AND {})", self.condition(&both, 0))
            }
            3 => {
                let order = self.total_order(&inner);
                items.push((format!("(SELECT {column} FROM {from} ORDER BY {order} LIMIT 1)"), ty));
                "TRUE".into()
            }
            _ => {
                let (mut value, ty) = self.aggregate(&inner.columns);
                if self.rng.percent(30) {
                    value = format!("COALESCE({value}, {})", self.literal(ty));
                }
                let having =
                    if is_correlated { String::new() } else { format!(" HAVING {NOT_EMPTY}") };
                let value = format!("(SELECT {value} FROM {from}{having})");
                if self.rng.percent(50) {
                    items.push((value, ty));
                    "TRUE".into()
                } else {
                    let sign = self.rng.pick(&["=", "<>", "<=", ">=", "IS DISTINCT FROM"]);
                    format!("{} {sign} {value}", self.column(&outer.columns, ty))
                }
            }
        };
        select("SELECT", &items, &format!("{} WHERE {condition}", outer.text))
    }

    fn set_operation(&mut self, depth: usize) -> Relation {
        let left = self.source(depth);
        let depth = self.rng.below(depth + 1);
        let right = self.source(depth);
        let mut sides = [Vec::new(), Vec::new()];
        for _ in 0..1 + self.rng.below(2) {
            let (column, ty) = self.any_column(&left.columns);
            sides[0].push((column, ty));
            sides[1].push((self.value(&right.columns, ty, 1), ty));
        }
        let (operator, all) =
            (self.rng.pick(&["UNION", "INTERSECT", "EXCEPT"]), self.rng.percent(50));
        if let (Some(a), Some(b), "UNION", true) = (left.time(), right.time(), operator, all) {
            sides[0].push((a, Time));
            sides[1].push((b, Time));
        }
        let (left, right) =
            (select("SELECT", &sides[0], &left.text), select("SELECT", &sides[1], &right.text));
        let (a, b, names) = (&left.text, &right.text, list(&left.columns));
        let text = match (operator, all) {
            (_, false) => format!("(SELECT * FROM {a} {operator} SELECT * FROM {b})"),
            ("UNION", true) => format!("(SELECT * FROM {a} UNION ALL SELECT * FROM {b})"),
            // SQLite has no `INTERSECT ALL` or `EXCEPT ALL`. Emulate them by numbering equal rows.
            (_, true) => {
                let numbered = format!("SELECT *, ROW_NUMBER() OVER (PARTITION BY {names}) FROM");
                format!(
                    "(«{a} {operator} ALL {b}¦\
                     SELECT {names} FROM ({numbered} {a} {operator} {numbered} {b})»)"
                )
            }
        };
        Relation { text, ..left }
    }
}
