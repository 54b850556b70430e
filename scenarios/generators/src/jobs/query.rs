//! Random queries in SQL: operators in event time, then operators that update their results.

use stormglass_topologies::configurable::DISORDER;

use super::draft::Draft;
use super::fragment::{Fragment, Property, fragments};
use super::records;

/// Operators on insert-only rows `(k, v, ts)`, where `ts` is event time. `{x}` is the input, and
/// `{y}` a second input.
const TIMED: &[Fragment] = fragments! {
    "filter", property: Property::TakesUpdates => "SELECT k, v, ts FROM {x} WHERE {condition}";
    "projection" => "SELECT MOD(k + v, 5) AS k, {value} AS v, ts FROM {x}";
    "union all" => "SELECT k, v, ts FROM {x} UNION ALL SELECT k, v, ts FROM {y}";
    "unnest" => "SELECT k, e AS v, ts FROM {x} LEFT JOIN UNNEST(ARRAY[k, v]) AS u (e) ON e > 1";
    "named window" =>
        "SELECT k, {over} OVER w AS v, ts FROM {x} WINDOW w AS (PARTITION BY k ORDER BY ts)";
    "window with grouping sets" =>
        "SELECT COALESCE(k, 0) AS k, {aggregate} AS v, window_time AS ts
    FROM TABLE(TUMBLE(TABLE {x}, DESCRIPTOR(ts), INTERVAL '1' SECOND))
    GROUP BY window_start, window_end, window_time, ROLLUP (k)";
    "tumbling window", property: Property::TakesUpdates =>
        "SELECT k, {aggregate} AS v, window_time AS ts
    FROM TABLE(TUMBLE(TABLE {x}, DESCRIPTOR(ts), INTERVAL '1' SECOND{offset}))
    GROUP BY k, window_start, window_end, window_time";
    "sliding window", property: Property::TakesUpdates =>
        "SELECT k, {aggregate} AS v, window_time AS ts
    FROM TABLE(HOP(TABLE {x}, DESCRIPTOR(ts), INTERVAL '1' SECOND, INTERVAL '2' SECOND{offset}))
    GROUP BY k, window_start, window_end, window_time";
    "cumulating window", property: Property::TakesUpdates =>
        "SELECT k, {aggregate} AS v, window_time AS ts
    FROM TABLE(CUMULATE(TABLE {x}, DESCRIPTOR(ts), INTERVAL '1' SECOND, INTERVAL '3' SECOND))
    GROUP BY k, window_start, window_end, window_time";
    "interval join", property: Property::DelaysWatermark =>
        "SELECT x.k, y.v, x.ts FROM {x} x JOIN {y} y ON x.k = y.k AND x.v <= y.v
    AND y.ts BETWEEN x.ts AND x.ts + INTERVAL '0.2' SECOND";
    "over" =>
        "SELECT k, {over} OVER (PARTITION BY k ORDER BY ts
    {frame} PRECEDING AND CURRENT ROW) AS v, ts FROM {x}";
    "ordinality" =>
        "SELECT n AS k, e AS v, ts FROM {x} CROSS JOIN UNNEST(ARRAY[k, v]) WITH ORDINALITY AS u
    (e, n)";
    "unnest of pairs" =>
        "SELECT e AS k, f AS v, ts FROM {x}, UNNEST(<<ARRAY[ROW(k, v)]|MAP[1, v, 2, k]>>) AS u
    (e, f)";
    "group window" =>
        "SELECT k, {aggregate} AS v, <<TUMBLE_ROWTIME(ts, INTERVAL '1' SECOND) AS ts FROM {x}
    GROUP BY k, TUMBLE|SESSION_ROWTIME(ts, INTERVAL '1' SECOND) AS ts FROM {x} GROUP BY k,
    SESSION>>(ts, INTERVAL '1' SECOND)";
    "named arguments" =>
        "SELECT k, {aggregate} AS v, window_time AS ts FROM TABLE(HOP(DATA => TABLE {x}, TIMECOL
    => DESCRIPTOR(ts), SIZE => INTERVAL '1.5' SECOND, SLIDE => INTERVAL '0.5' SECOND))
    WHERE {condition} GROUP BY window_start, window_end, window_time, k";
    "earlier rows" =>
        "SELECT k, CAST(<<LAG(v)|LAG(v, 2)|ROW_NUMBER()|RANK()|DENSE_RANK()|\
         FIRST_VALUE(v)|LAST_VALUE(v)>> OVER (PARTITION BY k
    ORDER BY ts) AS INT) AS v, ts FROM {x}";
};

/// Operators from rows `(k, v, ts)` to rows `(k, v)` without event time.
const DROPPING_TIME: &[Fragment] = fragments! {
    "none", property: Property::TakesUpdates => "SELECT k, v FROM {x}";
    "session window", property: Property::TakesUpdates =>
        "SELECT k, {aggregate} AS v
    FROM TABLE(SESSION(TABLE {x} PARTITION BY k, DESCRIPTOR(ts), INTERVAL '0.4' SECOND))
    GROUP BY k, window_start, window_end";
    "first row" =>
        "SELECT k, v FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k, v ORDER BY ts) AS n
    FROM {x}) WHERE n = 1";
    "last row" =>
        "SELECT k, v FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts DESC) AS n
    FROM {x}) WHERE n = 1";
    "outer interval join", property: Property::DelaysWatermark =>
        "SELECT x.k, y.v FROM {x} x {outer} JOIN {y} y ON x.k = y.k
    AND y.ts BETWEEN x.ts - INTERVAL '0.1' SECOND AND x.ts + INTERVAL '0.1' SECOND
    <<|AND x.v < y.v>>";
    "window join" =>
        "SELECT x.k, y.v
    FROM (SELECT * FROM TABLE(TUMBLE(TABLE {x}, DESCRIPTOR(ts), INTERVAL '0.3' SECOND))) x
    {join} (SELECT * FROM TABLE(TUMBLE(TABLE {y}, DESCRIPTOR(ts), INTERVAL '0.3' SECOND))) y
    ON x.k = y.k AND x.window_start = y.window_start AND x.window_end = y.window_end
    <<|AND x.v <> y.v>>";
    "window ranking" =>
        "SELECT k, v FROM (SELECT k, v, ROW_NUMBER() OVER (PARTITION BY window_start, window_end
    ORDER BY v {direction}, k) AS n
    FROM TABLE(TUMBLE(TABLE {x}, DESCRIPTOR(ts), INTERVAL '1' SECOND))) WHERE {ranks}";
    "temporal join" =>
        "SELECT x.k, y.v FROM {x} x LEFT JOIN {versions} FOR SYSTEM_TIME AS OF x.ts y ON x.k = y.k";
    "pattern", property: Property::Pattern =>
        "SELECT k, v FROM {x} MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts MEASURES {measure} AS
    v AFTER MATCH SKIP {skip} PATTERN (A<<|+|{2}|{1,3}|+?>> B) <<|WITHIN INTERVAL '1'
    SECOND>> DEFINE A AS A.v < 5, B AS B.v >= 5)";
    "long pattern", property: Property::Pattern =>
        "SELECT k, v FROM {x} MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts MEASURES {measure} AS
    v AFTER MATCH SKIP {skip} PATTERN (A C<<|*|?|*?|{2,}>> B<<|{2}>>) DEFINE C AS C.v <
    A.v, B AS v >= <<A.v|FIRST(A.v)|MAX(A.v)>>)";
    "sort by time" => "SELECT k, v FROM (SELECT * FROM {x} ORDER BY ts<<|, v DESC>>)";
    "window without aggregate" =>
        "SELECT k, v FROM TABLE(<<SESSION(TABLE {x} PARTITION BY k|TUMBLE(TABLE {x}>>,
    DESCRIPTOR(ts), INTERVAL '0.4' SECOND)) WHERE ts < window_start + INTERVAL '0.2' SECOND";
    "first row of a window" =>
        "SELECT k, v FROM TABLE(TUMBLE(TABLE {x}, DESCRIPTOR(ts), INTERVAL '1' SECOND)) QUALIFY
    ROW_NUMBER() OVER (PARTITION BY window_start, window_end, k ORDER BY ts <<ASC|DESC>>) =
    1";
    "equal times" =>
        "SELECT x.k, y.v FROM {x} x, {y} y WHERE x.k = y.k AND <<x.ts = y.ts|x.ts > y.ts -
    INTERVAL '0.2' SECOND AND y.ts >= x.ts>>";
    "window semi join" =>
        "SELECT k, v FROM TABLE(TUMBLE(TABLE {x}, DESCRIPTOR(ts), INTERVAL '0.3' SECOND)) x
    WHERE <<|NOT >>EXISTS (SELECT * FROM TABLE(TUMBLE(TABLE {y}, DESCRIPTOR(ts), INTERVAL
    '0.3' SECOND)) y WHERE x.k = y.v AND x.window_start = y.window_start AND x.window_end =
    y.window_end)";
};

/// The latest row of each key of `{y}`, for a temporal join.
const VERSIONS: &str = "SELECT k, v, ts
    FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts DESC) AS n FROM {y}) WHERE n = 1";

/// Operators on rows `(k, v)` that may be updated and deleted.
const UPDATING: &[Fragment] = fragments! {
    "group" => "SELECT k, {aggregate} AS v FROM {x} GROUP BY k";
    "having" => "SELECT v AS k, MAX(k) AS v FROM {x} GROUP BY v HAVING COUNT(*) % 3 <> 0";
    "cube" => "SELECT k, {aggregate} AS v FROM {x} GROUP BY CUBE (k, v)";
    "qualify" => "SELECT k, v FROM {x} QUALIFY ROW_NUMBER() OVER (PARTITION BY k ORDER BY v) <= 2";
    "global aggregate" => "SELECT 0 AS k, {aggregate} AS v FROM {x}";
    "expression" => "SELECT k, {value} AS v FROM {x} WHERE {condition}";
    "limit" => "SELECT k, v FROM {x} ORDER BY v {direction}, k LIMIT 3";
    "ranking of groups" =>
        "SELECT k, CAST(n AS INT) AS v FROM (SELECT *, ROW_NUMBER() OVER
    (ORDER BY v {direction}, k) AS n FROM (SELECT k, {over} AS v FROM {x} GROUP BY k))
    WHERE {ranks}";
    "leaders" =>
        "SELECT k, v FROM (SELECT *, ROW_NUMBER() OVER (ORDER BY c {direction}, k) AS n
    FROM (SELECT k, COUNT(DISTINCT v) AS c, {over} AS v FROM {x} GROUP BY k)) WHERE n <= 3";
    "distinct" => "SELECT DISTINCT k, v FROM {x}";
    "union all of tables" => "SELECT k, v FROM {x} UNION ALL SELECT k, v FROM {y}";
    "except" => "SELECT k, v FROM {x} EXCEPT {all} SELECT v, k FROM {y}";
    "intersect" => "SELECT k, v FROM {x} INTERSECT {all} SELECT k, v FROM {y}";
    "semi join" => "SELECT k, v FROM {x} o WHERE {subquery}";
    "join" =>
        "SELECT x.k, y.v FROM {x} x JOIN (SELECT DISTINCT k, v FROM {y}) y
    ON x.k = y.k AND x.v = y.v + 1";
    "outer join" =>
        "SELECT x.k, y.v FROM (SELECT DISTINCT k, v FROM {x}) x
    {outer} JOIN (SELECT DISTINCT k, v FROM {y}) y ON x.k = y.v AND x.v = y.k";
    "ranking" =>
        "SELECT k, v FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY v {direction}) AS n
    FROM {x}) WHERE {ranks}";
    "grouping" =>
        "SELECT CAST(GROUPING(k, v) AS INT) AS k, {aggregate} AS v FROM {x} GROUP BY GROUPING
    SETS ((k), (v), ())";
    "group by expression" =>
        "SELECT MOD(k, 3) + 1 AS k, {aggregate} - {over} AS v FROM {x} GROUP BY MOD(k, 3)";
    "union" =>
        "SELECT k, CAST(v AS INT) AS v FROM (SELECT k, v FROM {x} UNION SELECT k, COUNT(*) FROM
    {y} GROUP BY k)";
    "using" =>
        "SELECT k, COALESCE(w, v) AS v FROM (SELECT k, v FROM {x}) {outer} JOIN (SELECT k,
    {over} AS w FROM {y} GROUP BY k) USING (k)";
    "natural join" =>
        "WITH g (k, w) AS (SELECT v, MAX(k) FROM {y} GROUP BY v) SELECT w AS k, v FROM {x}
    NATURAL JOIN g WHERE {condition}";
    "scalar subquery" =>
        "SELECT k, (SELECT {over} FROM {y} i<<| WHERE i.k = o.k>>) AS v FROM (SELECT DISTINCT k
    FROM {x}) o";
    "filter after a join" =>
        "SELECT x.k, w AS v FROM {x} x {outer} JOIN (SELECT k, {over} AS w FROM {y} GROUP BY k)
    y ON x.k <<=|IS NOT DISTINCT FROM>> y.k AND <<v < w|v > 2|w > 2>> WHERE <<w IS NULL|w
    <> 3|v > 1 AND w > 0|v IS NULL OR v < 7>>";
    "values" =>
        "SELECT k, w AS v FROM {x} <<LEFT |>>JOIN (VALUES (0, 1), (1, NULL), (1, 2 + 3)) AS c
    (n, w) ON k = n";
    "offset" => "SELECT k, v FROM {x} ORDER BY <<v DESC, k|2, 1|k + v, k, v>> LIMIT 40 OFFSET 2";
    "over by value" =>
        "SELECT k, CAST(<<SUM(v)|COUNT(*)|RANK()|LAG(v)>> OVER (PARTITION BY k ORDER BY v
    {direction}) AS INT) AS v FROM (SELECT <<|DISTINCT>> k, v FROM {x})";
    "lateral" =>
        "SELECT o.k, l.v FROM (SELECT DISTINCT k FROM {x}) o, LATERAL (SELECT <<MAX(v) AS v FROM
    {y} i WHERE i.k = o.k|v FROM {y} i WHERE i.k = o.k ORDER BY v LIMIT 2>>) l";
    "subquery in a condition" =>
        "SELECT o.* FROM (SELECT DISTINCT k, v FROM {x}) o WHERE v < (SELECT <<COUNT(*)|MAX(v)>>
    FROM {y} i WHERE i.k = o.k)";
    "best groups" =>
        "SELECT k, CAST(c AS INT) AS v FROM (SELECT *, ROW_NUMBER() OVER (ORDER BY c DESC, k) AS
    n FROM (SELECT k, <<COUNT(*)|MAX(v)|SUM(v)>> AS c FROM {x} GROUP BY k)) WHERE n <=
    <<2|3>>";
};

/// The texts that can stand for `{NAME}` in an operator.
const OPTIONS: &[(&str, &[&str])] = &[
    (
        "aggregate",
        &[
            "SUM(v)",
            "MIN(v)",
            "MAX(v)",
            "AVG(v)",
            "CAST(COUNT(v) AS INT)",
            "SUM(DISTINCT v)",
            "CAST(COUNT(DISTINCT v) AS INT)",
            "<<MAX|SUM>>(v) FILTER (WHERE v < 7)",
            "CAST(AVG(v * 0.25) AS INT)",
            "CAST(MIN(CAST(v AS STRING)) AS INT)",
            "CARDINALITY(COLLECT(v))",
            "CARDINALITY(ARRAY_AGG(<<v|DISTINCT v|v IGNORE NULLS>>))",
            "CHAR_LENGTH(LISTAGG(CAST(v AS STRING)<<|, '--'>>))",
            "CAST(<<SUM|AVG|MAX>>(v * <<0.5e0|1.25>>) AS INT)",
            "<<VAR_POP|VAR_SAMP|STDDEV_POP|STDDEV_SAMP>>(MOD(v, 100))",
            "CAST(COUNT(*) AS INT)",
        ],
    ),
    ("over", &["SUM(v)", "MIN(v)", "MAX(v)", "AVG(v)"]),
    ("frame", &["RANGE BETWEEN INTERVAL '1' SECOND", "ROWS BETWEEN <<2|UNBOUNDED>>"]),
    ("offset", &["", ", INTERVAL '<<|->>0.3' SECOND"]),
    (
        "measure",
        &[
            "B.v",
            "FIRST(A.v) - <<LAST(A.v, 1)|v>>",
            "<<SUM|MIN|AVG>>(A.v)",
            "CAST(COUNT(*) AS INT)",
        ],
    ),
    (
        "value",
        &[
            "v",
            "CASE k WHEN 0 THEN -v WHEN 1 THEN ABS(v - 5) END",
            "CASE WHEN v > 4 THEN k ELSE NULLIF(v, 0) END",
            "GREATEST(k, v / 2)",
            "CHAR_LENGTH(CONCAT(CAST(k AS STRING), '-', CAST(v AS STRING)))",
        ],
    ),
    (
        "condition",
        &[
            "v % 3 <> 0",
            "v NOT IN (1, 2) OR k IS NULL",
            "k IS DISTINCT FROM v",
            "v NOT BETWEEN k AND 5 AND (k > 4) IS NOT TRUE",
        ],
    ),
    ("outer", &["LEFT", "RIGHT", "FULL"]),
    ("join", &["JOIN", "FULL JOIN"]),
    ("direction", &["ASC", "DESC", "ASC NULLS LAST"]),
    ("ranks", &["<<n = 1|n = 2>>", "<<n <= 2|n < 30|3 > n>>", "n BETWEEN 2 AND 4"]),
    ("all", &["ALL", "DISTINCT"]),
    (
        "subquery",
        &[
            "k <<|NOT >>IN (SELECT v FROM {y} WHERE v > 2)",
            "<<|NOT >>EXISTS (SELECT * FROM {y} i WHERE i.k = o.v<<| AND i.v > o.k>>)",
        ],
    ),
    ("skip", &["PAST LAST ROW", "TO NEXT ROW", "TO <<FIRST|LAST>> B"]),
];

/// SQL script under construction: a chain of views.
#[derive(Default)]
pub(super) struct Script {
    pub(super) statements: Vec<String>,
    /// Tables that no view reads yet.
    unread: Vec<String>,
    /// Tables without updates.
    timed: Vec<String>,
    /// Tables with updates.
    updating: Vec<String>,
    /// Whether the last operator holds back the watermark, so that no pattern can follow.
    is_delayed: bool,
}

impl Script {
    /// Adds a declared table `(k, v, ts)`.
    pub(super) fn add_table(&mut self, name: &str, has_updates: bool) {
        self.unread.push(name.to_string());
        if has_updates { &mut self.updating } else { &mut self.timed }.push(name.to_string());
    }

    /// Chooses a table, if possible an unread one. Reading one twice forms a diamond.
    fn table(&mut self, draft: &mut Draft<'_>, may_update: bool) -> String {
        let tables = [&self.timed[..], if may_update { &self.updating } else { &[] }].concat();
        match self.unread.iter().position(|name| tables.contains(name)) {
            Some(at) => self.unread.remove(at),
            // The first table has the events whose results can be compared most often.
            None if draft.between(0, 1) == 0 => tables[0].clone(),
            None => draft.pick(&tables).clone(),
        }
    }

    fn view(&mut self, query: &str) -> String {
        let name = format!("v{}", self.statements.len());
        self.statements.push(format!("CREATE VIEW {name} AS {query};"));
        name
    }

    /// Applies one of the operators to `x` and returns the new view.
    fn apply(&mut self, draft: &mut Draft<'_>, choices: &[Fragment], x: &str) -> String {
        let operators = choices.iter().filter_map(|operator| match operator.property {
            Property::Pattern if self.is_delayed => None,
            Property::Pattern => Some((operator.name, 2, operator)),
            _ => Some((operator.name, 1, operator)),
        });
        let operator = draft.weighted("clause", &Vec::from_iter(operators));
        self.is_delayed = operator.property == Property::DelaysWatermark;
        let mut query = operator.sql.replace("{x}", x);
        for (name, texts) in OPTIONS {
            let place = format!("{{{name}}}");
            if query.contains(&place) {
                query = query.replace(&place, draft.choose(name, texts));
            }
        }
        if query.contains("{y}") || query.contains("{versions}") {
            let y = self.table(draft, choices == UPDATING);
            if query.contains("{versions}") {
                query = query.replace("{versions}", &self.view(&VERSIONS.replace("{y}", &y)));
            }
            query = query.replace("{y}", &y);
        }
        self.view(&draft.expand(&query))
    }

    /// Draws one to four operators over the tables. Returns the view `(k, v)` of their result.
    pub(super) fn draw_views(&mut self, draft: &mut Draft<'_>) -> String {
        self.is_delayed = false;
        let mut last = self.table(draft, true);
        let mut updating_count = *draft.pick(&[0, 0, 1, 1, 2]);
        if self.updating.contains(&last) {
            let mut operators = [TIMED, DROPPING_TIME].concat();
            operators.retain(|operator| operator.property == Property::TakesUpdates);
            last = self.apply(draft, &operators, &last);
            updating_count = updating_count.max(1);
        } else {
            // A shape that is listed twice is twice as likely.
            let shapes: [&[&[_]]; 7] = [
                &[],
                &[TIMED],
                &[TIMED],
                &[TIMED, TIMED],
                &[DROPPING_TIME],
                &[DROPPING_TIME],
                &[TIMED, DROPPING_TIME],
            ];
            let shape = *draft.pick(&shapes);
            last = shape.iter().fold(last, |x, choices| self.apply(draft, choices, &x));
            updating_count += u64::from(shape.is_empty());
        }
        (0..updating_count).fold(last, |x, _| self.apply(draft, UPDATING, &x))
    }
}

/// Draws a query over the topics of its scenario.
pub(super) fn draw(draft: &mut Draft<'_>) {
    let mut script = Script::default();
    records::draw_times(draft);
    for (name, topic) in ["a", "b", "c"].into_iter().zip(records::draw(draft)) {
        let formats = [("none", 2), ("csv", 1), ("json", 2), ("debezium-json", 1), ("database", 5)]
            .map(|(name, weight)| (name, weight, name));
        // The other topics would lie in the database of `input`.
        let may_be_database = topic != "input" || draft.has(("topics", "one"));
        let mut offered = formats.to_vec();
        offered.retain(|(name, ..)| *name != "database" || may_be_database);
        if draft.has(("topics", "one with two sources")) {
            offered.retain(|(name, ..)| *name == "none");
        }
        let format = draft.weighted("format", &offered);
        let key = records::settings_key(topic);
        if !matches!(format, "none" | "csv") {
            let generator = format.trim_end_matches("-json");
            draft.set(&format!("{key}.generator.name"), format!("'grid-{generator}'"));
        }
        let (id, option) = match format {
            "none" => Default::default(),
            "csv" => ("", ", 'format' = 'csv', 'csv.null-literal' = ''".to_string()),
            "database" => {
                let service = "{ kind = 'debezium', snapshot-at = '<<0%|30%>>' }";
                draft.set_all(&[
                    &format!("services.{topic}-db = {service}"),
                    &format!("{key}.service = '{topic}-db'"),
                ]);
                ("id INT, ", String::new())
            }
            _ => ("", format!(", 'format' = '{format}'")),
        };
        script.statements.push(format!(
            "CREATE TABLE {name} ({id}k INT, v INT, ts TIMESTAMP(3),
    WATERMARK FOR ts AS ts - INTERVAL '0.{DISORDER}' SECOND) WITH ('topic' = '{topic}'{option});"
        ));
        script.add_table(name, matches!(format, "debezium-json" | "database"));
    }
    let mut query = format!("SELECT k, v FROM {}", script.draw_views(draft));
    // Every topic needs a reader.
    for table in &script.unread {
        query += &format!("\nUNION ALL SELECT k, MAX(v) FROM {table} GROUP BY k");
    }
    draft.set("topology.name", "'query'");
    draft.set("topology.sql", format!("\"\"\"\n{}\n{query}\n\"\"\"", script.statements.join("\n")));
}
