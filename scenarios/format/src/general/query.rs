//! Random queries in SQL: operators in event time, then operators that update their results.

use stormglass_topologies::generated::DISORDER;

use super::draft::Draft;
use super::records;

/// Operators on insert-only rows `(k, v, ts)`, where `ts` is event time. `{x}` is the input, and
/// `{y}` a second input.
const TIMED: &[(&str, &str)] = &[
    ("filter", "SELECT k, v, ts FROM {x} WHERE {condition}"),
    ("projection", "SELECT MOD(k + v, 5) AS k, {value} AS v, ts FROM {x}"),
    ("union all", "SELECT k, v, ts FROM {x} UNION ALL SELECT k, v, ts FROM {y}"),
    ("unnest", "SELECT k, e AS v, ts FROM {x} LEFT JOIN UNNEST(ARRAY[k, v]) AS u (e) ON e > 1"),
    (
        "named window",
        "SELECT k, {over} OVER w AS v, ts FROM {x} WINDOW w AS (PARTITION BY k ORDER BY ts)",
    ),
    (
        "window with grouping sets",
        "SELECT COALESCE(k, 0) AS k, {aggregate} AS v, window_time AS ts
    FROM TABLE(TUMBLE(TABLE {x}, DESCRIPTOR(ts), INTERVAL '1' SECOND))
    GROUP BY window_start, window_end, window_time, ROLLUP (k)",
    ),
    (
        "tumbling window",
        "SELECT k, {aggregate} AS v, window_time AS ts
    FROM TABLE(TUMBLE(TABLE {x}, DESCRIPTOR(ts), INTERVAL '1' SECOND))
    GROUP BY k, window_start, window_end, window_time",
    ),
    (
        "sliding window",
        "SELECT k, {aggregate} AS v, window_time AS ts
    FROM TABLE(HOP(TABLE {x}, DESCRIPTOR(ts), INTERVAL '1' SECOND, INTERVAL '2' SECOND))
    GROUP BY k, window_start, window_end, window_time",
    ),
    (
        "cumulating window",
        "SELECT k, {aggregate} AS v, window_time AS ts
    FROM TABLE(CUMULATE(TABLE {x}, DESCRIPTOR(ts), INTERVAL '1' SECOND, INTERVAL '3' SECOND))
    GROUP BY k, window_start, window_end, window_time",
    ),
    (
        "interval join",
        "SELECT x.k, y.v, x.ts FROM {x} x JOIN {y} y ON x.k = y.k AND x.v <= y.v
    AND y.ts BETWEEN x.ts AND x.ts + INTERVAL '0.2' SECOND",
    ),
    (
        "over",
        "SELECT k, {over} OVER (PARTITION BY k ORDER BY ts
    {frame} PRECEDING AND CURRENT ROW) AS v, ts FROM {x}",
    ),
];

/// Operators from rows `(k, v, ts)` to rows `(k, v)` without event time.
const DROPPING_TIME: &[(&str, &str)] = &[
    ("none", "SELECT k, v FROM {x}"),
    (
        "session window",
        "SELECT k, {aggregate} AS v
    FROM TABLE(SESSION(TABLE {x} PARTITION BY k, DESCRIPTOR(ts), INTERVAL '0.4' SECOND))
    GROUP BY k, window_start, window_end",
    ),
    (
        "first row",
        "SELECT k, v FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k, v ORDER BY ts) AS n
    FROM {x}) WHERE n = 1",
    ),
    (
        "last row",
        "SELECT k, v FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts DESC) AS n
    FROM {x}) WHERE n = 1",
    ),
    (
        "outer interval join",
        "SELECT x.k, y.v FROM {x} x {outer} JOIN {y} y ON x.k = y.k
    AND y.ts BETWEEN x.ts - INTERVAL '0.1' SECOND AND x.ts + INTERVAL '0.1' SECOND",
    ),
    (
        "window join",
        "SELECT x.k, y.v
    FROM (SELECT * FROM TABLE(TUMBLE(TABLE {x}, DESCRIPTOR(ts), INTERVAL '0.3' SECOND))) x
    {join} (SELECT * FROM TABLE(TUMBLE(TABLE {y}, DESCRIPTOR(ts), INTERVAL '0.3' SECOND))) y
    ON x.k = y.k AND x.window_start = y.window_start AND x.window_end = y.window_end",
    ),
    (
        "window ranking",
        "SELECT k, v FROM (SELECT k, v, ROW_NUMBER() OVER (PARTITION BY window_start, window_end
    ORDER BY v {direction}, k) AS n
    FROM TABLE(TUMBLE(TABLE {x}, DESCRIPTOR(ts), INTERVAL '1' SECOND))) WHERE {ranks}",
    ),
    (
        "temporal join",
        "SELECT x.k, y.v FROM {x} x LEFT JOIN {versions} FOR SYSTEM_TIME AS OF x.ts y ON x.k = y.k",
    ),
    (
        "pattern",
        "SELECT k, v FROM {x} MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts MEASURES B.v AS v
    AFTER MATCH SKIP {skip} PATTERN {pattern} DEFINE A AS A.v < 5, B AS B.v >= 5)",
    ),
];

/// The latest row of each key of `{y}`, for a temporal join.
const VERSIONS: &str = "SELECT k, v, ts
    FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts DESC) AS n FROM {y}) WHERE n = 1";

/// Operators on rows `(k, v)` that may be updated and deleted.
const UPDATING: &[(&str, &str)] = &[
    ("group", "SELECT k, {aggregate} AS v FROM {x} GROUP BY k"),
    ("having", "SELECT v AS k, MAX(k) AS v FROM {x} GROUP BY v HAVING COUNT(*) % 3 <> 0"),
    ("cube", "SELECT k, {aggregate} AS v FROM {x} GROUP BY CUBE (k, v)"),
    ("qualify", "SELECT k, v FROM {x} QUALIFY ROW_NUMBER() OVER (PARTITION BY k ORDER BY v) <= 2"),
    ("global aggregate", "SELECT 0 AS k, {aggregate} AS v FROM {x}"),
    ("expression", "SELECT k, {value} AS v FROM {x} WHERE {condition}"),
    ("limit", "SELECT k, v FROM {x} ORDER BY v {direction}, k LIMIT 3"),
    (
        "ranking of groups",
        "SELECT k, CAST(n AS INT) AS v FROM (SELECT *, ROW_NUMBER() OVER
    (ORDER BY v {direction}, k) AS n FROM (SELECT k, {over} AS v FROM {x} GROUP BY k))
    WHERE {ranks}",
    ),
    (
        "leaders",
        "SELECT k, v FROM (SELECT *, ROW_NUMBER() OVER (ORDER BY c {direction}, k) AS n
    FROM (SELECT k, COUNT(DISTINCT v) AS c, {over} AS v FROM {x} GROUP BY k)) WHERE n <= 3",
    ),
    ("distinct", "SELECT DISTINCT k, v FROM {x}"),
    ("union all of tables", "SELECT k, v FROM {x} UNION ALL SELECT k, v FROM {y}"),
    ("except", "SELECT k, v FROM {x} EXCEPT {all} SELECT v, k FROM {y}"),
    ("intersect", "SELECT k, v FROM {x} INTERSECT {all} SELECT k, v FROM {y}"),
    ("semi join", "SELECT k, v FROM {x} o WHERE {subquery}"),
    (
        "join",
        "SELECT x.k, y.v FROM {x} x JOIN (SELECT DISTINCT k, v FROM {y}) y
    ON x.k = y.k AND x.v = y.v + 1",
    ),
    (
        "outer join",
        "SELECT x.k, y.v FROM (SELECT DISTINCT k, v FROM {x}) x
    {outer} JOIN (SELECT DISTINCT k, v FROM {y}) y ON x.k = y.v AND x.v = y.k",
    ),
    (
        "ranking",
        "SELECT k, v FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY v {direction}) AS n
    FROM {x}) WHERE {ranks}",
    ),
];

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
            "MAX(v) FILTER (WHERE v < 7)",
            "CAST(AVG(v * 0.25) AS INT)",
            "CAST(MIN(CAST(v AS STRING)) AS INT)",
            "CARDINALITY(COLLECT(v))",
        ],
    ),
    ("over", &["SUM(v)", "MIN(v)", "MAX(v)", "AVG(v)"]),
    ("frame", &["RANGE BETWEEN INTERVAL '1' SECOND", "ROWS BETWEEN 2"]),
    (
        "value",
        &[
            "v",
            "CASE WHEN v > 4 THEN k ELSE NULLIF(v, 0) END",
            "GREATEST(k, v / 2)",
            "CHAR_LENGTH(CONCAT(CAST(k AS STRING), '-', CAST(v AS STRING)))",
        ],
    ),
    ("condition", &["v % 3 <> 0", "v NOT IN (1, 2) OR k IS NULL", "k IS DISTINCT FROM v"]),
    ("outer", &["LEFT", "RIGHT", "FULL"]),
    ("join", &["JOIN", "FULL JOIN"]),
    ("direction", &["ASC", "DESC", "ASC NULLS LAST"]),
    ("ranks", &["n = 1", "n <= 2", "n BETWEEN 2 AND 4"]),
    ("all", &["ALL", "DISTINCT"]),
    ("subquery", &["k IN (SELECT v FROM {y})", "NOT EXISTS (SELECT * FROM {y} i WHERE i.k = o.v)"]),
    ("skip", &["PAST LAST ROW", "TO NEXT ROW"]),
    ("pattern", &["(A B)", "(A+ B) WITHIN INTERVAL '2' SECOND"]),
];

/// SQL script under construction: a chain of views.
#[derive(Default)]
pub(super) struct Script {
    pub(super) statements: Vec<String>,
    /// Tables that no view reads yet.
    unread: Vec<String>,
    /// Tables and views in event time.
    pub(super) timed: Vec<String>,
}

impl Script {
    fn view(&mut self, query: &str) -> String {
        let name = format!("v{}", self.statements.len());
        self.statements.push(format!("CREATE VIEW {name} AS {query};"));
        name
    }

    /// Applies an operator to `x` and returns the new view. The second input is an unread table if
    /// there is one, and otherwise any table or view in event time, which forms a diamond.
    fn apply(&mut self, draft: &mut Draft<'_>, operator: &str, x: &str) -> String {
        let mut query = operator.replace("{x}", x);
        for (name, texts) in OPTIONS {
            let place = format!("{{{name}}}");
            if query.contains(&place) {
                query = query.replace(&place, draft.choose(name, texts));
            }
        }
        if query.contains("{y}") || query.contains("{versions}") {
            let y = self.unread.pop().unwrap_or_else(|| draft.pick(&self.timed).clone());
            if query.contains("{versions}") {
                query = query.replace("{versions}", &self.view(&VERSIONS.replace("{y}", &y)));
            }
            query = query.replace("{y}", &y);
        }
        self.view(&query)
    }
}

fn operator(draft: &mut Draft<'_>, all: &[(&'static str, &'static str)]) -> &'static str {
    let all: Vec<_> = all.iter().map(|(name, query)| (*name, 1, *query)).collect();
    draft.weighted("clause", &all)
}

/// Draws a query over the topics of its scenario.
pub(super) fn draw(draft: &mut Draft<'_>) {
    let mut script = Script::default();
    for (name, topic) in ["a", "b", "c"].into_iter().zip(records::draw(draft)) {
        let (id, format) = records::draw_format(draft, topic);
        script.statements.push(format!(
            "CREATE TABLE {name} ({id}k INT, v INT, ts TIMESTAMP(3),
    WATERMARK FOR ts AS ts - INTERVAL '0.{DISORDER}' SECOND) WITH ('topic' = '{topic}'{format});"
        ));
        script.timed.push(name.to_string());
    }
    let (statements, query) = draw_views(draft, script);
    draft.set("topology.name", "'query'");
    draft.set("topology.sql", format!("\"\"\"\n{statements}\n{query}\n\"\"\""));
}

/// Draws one to five operators over the tables `(k, v, ts)` of a script. Returns all statements,
/// and the query for the rows `(k, v)` of the result.
pub(super) fn draw_views(draft: &mut Draft<'_>, mut script: Script) -> (String, String) {
    script.unread = script.timed[1..].to_vec();
    let mut last = script.timed[0].clone();
    for _ in 0..draft.between(0, 2) {
        let operator = operator(draft, TIMED);
        last = script.apply(draft, operator, &last);
        script.timed.push(last.clone());
    }
    for all in [DROPPING_TIME, UPDATING, UPDATING].iter().take(draft.between(1, 3) as usize) {
        let operator = operator(draft, all);
        last = script.apply(draft, operator, &last);
    }
    // Every topic needs a reader.
    let others =
        script.unread.iter().map(|table| format!("SELECT k, MAX(v) FROM {table} GROUP BY k"));
    let query: Vec<String> =
        [format!("SELECT k, v FROM {last}")].into_iter().chain(others).collect();
    (script.statements.join("\n"), query.join("\nUNION ALL "))
}
