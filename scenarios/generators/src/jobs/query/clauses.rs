//! The operators of random queries. `{x}` is the input, `{y}` a second input, and any other name in
//! braces one of the `parameters`.

use crate::jobs::fragment::{Fragment, Property, fragments};

/// Operators on insert-only rows `(k, v, ts)`, where `ts` is event time.
pub(super) const TIMED: &[Fragment] = fragments! {
    "filter", property: Property::TakesUpdates => "SELECT k, v, ts FROM {x} WHERE {condition}";
    "projection" => "SELECT MOD(k + v, 5) AS k, {value} AS v, ts FROM {x}";
    "union all", property: Property::TakesUpdates =>
        "SELECT k, v, ts FROM {x} UNION ALL SELECT k, v, ts FROM {y}";
    "unnest", property: Property::TakesUpdates =>
        "SELECT k, e AS v, ts FROM {x} <<LEFT |>>JOIN UNNEST(ARRAY[k, v]) AS u (e) ON e > {n}";
    "ordinality" =>
        "SELECT n AS k, e AS v, ts FROM {x} CROSS JOIN UNNEST(ARRAY[k, v]) WITH ORDINALITY AS u
    (e, n)";
    "unnest of pairs" =>
        "SELECT e AS k, f AS v, ts FROM {x}, UNNEST(<<ARRAY[ROW(k, v)]|MAP[1, v, 2, k]>>) AS u
    (e, f)";
    "window with grouping sets" =>
        "SELECT k, {aggregates} AS v, window_time AS ts FROM {windows}
    GROUP BY window_start, window_end, window_time, ROLLUP (k)";
    "tumbling window", property: Property::TakesUpdates =>
        "SELECT k, {aggregates} AS v, window_time AS ts FROM {tumble}
    GROUP BY k, window_start, window_end, window_time";
    "sliding window", property: Property::TakesUpdates =>
        "SELECT k, {aggregates} AS v, window_time AS ts FROM <<{hop}|(SELECT window_end, v / 2 AS v,
    window_time, k, window_start FROM {hop})>> GROUP BY k, window_start, window_end, window_time";
    "cumulating window", property: Property::TakesUpdates =>
        "SELECT k, {aggregates} AS v, window_time AS ts FROM {cumulate}
    GROUP BY k, window_start, window_end, window_time";
    "window without a key", property: Property::TakesUpdates =>
        "SELECT MIN(k) AS k, {aggregates} AS v, window_time AS ts FROM {windows}
    GROUP BY window_end, window_time, window_start";
    "bounds of a window" =>
        "SELECT k, <<{simple}|MAX(CAST(EXTRACT(MILLISECOND FROM window_start) AS INT))>> AS v,
    window_time AS ts FROM {windows} WHERE <<v > 1|EXTRACT(MILLISECOND FROM window_end) < 600>>
    GROUP BY k, window_start, window_end, window_time";
    "group window", property: Property::TakesUpdates =>
        "SELECT k, {aggregates} AS v, <<TUMBLE_ROWTIME(ts, {span}) AS ts FROM {x} GROUP BY k,
    TUMBLE(ts|SESSION_ROWTIME(ts, {span}) AS ts FROM {x} GROUP BY k, SESSION(ts|HOP_ROWTIME(ts,
    {span2}, {span}) AS ts FROM {x} GROUP BY k, HOP(ts, {span2}>>, {span})";
    "named arguments" =>
        "SELECT k, {aggregates} AS v, window_time AS ts FROM TABLE(HOP(DATA => TABLE {x}, TIMECOL
    => DESCRIPTOR(ts), SIZE => {span} * {n}, SLIDE => {span}))
    WHERE {condition} GROUP BY window_start, window_end, window_time, k";
    "interval join", property: Property::DelaysWatermark =>
        "SELECT x.k, y.v, <<x|y>>.ts FROM {x} x JOIN {y} y ON {keys} AND {bounds} AND x.v <= y.v";
    "named window" =>
        "SELECT k, {simple} OVER <<w|(w ROWS {n} PRECEDING)>> AS v, ts FROM {x}
    WINDOW p AS (PARTITION BY k), w AS (p ORDER BY ts)";
    "over" =>
        "SELECT k, {frame functions} AS v, ts FROM {x}
    WINDOW w AS (<<PARTITION BY k |>>ORDER BY ts RANGE <<{span} PRECEDING|BETWEEN {span} * 2
    PRECEDING AND CURRENT ROW|CURRENT ROW>>)";
    "over rows" =>
        "SELECT k, {frame functions} AS v, ts FROM {x} WINDOW w AS (PARTITION BY k ORDER BY ts
    ROWS BETWEEN <<{n}|{n}|0|UNBOUNDED>> PRECEDING AND CURRENT ROW)";
    "earlier rows" =>
        "SELECT k, {frame functions} AS v, ts FROM {x} WINDOW w AS (PARTITION BY k ORDER BY ts)";
    "first row" =>
        "SELECT k, v, ts FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY <<k, |>>v ORDER BY ts) AS n
    FROM {x}) WHERE n <<=|<=>> 1";
};

/// Operators from rows `(k, v, ts)` to rows `(k, v)` without event time.
pub(super) const DROPPING_TIME: &[Fragment] = fragments! {
    "session window", property: Property::TakesUpdates =>
        "SELECT k, {aggregates} AS v FROM {sessions} GROUP BY k, window_start, window_end";
    "last row", property: Property::TakesUpdates =>
        "SELECT k, v FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY <<k|v>> ORDER BY ts DESC) AS n
    FROM {x}) WHERE n <<= 1|= 1|<= 2>>";
    "outer interval join" =>
        "SELECT x.k, y.v FROM {x} x {outer} JOIN {y} y ON {keys} AND {bounds}<<| AND x.v < y.v| AND
    (x.v < y.v OR x.k = 0) AND x.ts <> y.ts>>";
    "missing times" =>
        "WITH p AS {padded times} SELECT <<x.k, y.v FROM p x {outer} JOIN {y} y ON x.k = y.k AND
    {bounds}|k, {simple} AS v FROM p GROUP BY k, TUMBLE(ts, {span})|k, {simple} AS v FROM p GROUP BY
    k, SESSION(ts, {span})|k, {simple} OVER (PARTITION BY k ORDER BY ts) AS v FROM p|k, v FROM p
    QUALIFY ROW_NUMBER() OVER (PARTITION BY k, v ORDER BY ts) = 1>>";
    "temporal join of missing times" =>
        "WITH latest AS <<{versions}|{versions}|{versions}|(SELECT k, MAX(v) AS v, MAX(ts) AS ts
    FROM {y} GROUP BY k)>> SELECT x.k, y.v FROM {padded times} x <<LEFT |>>JOIN latest
    FOR SYSTEM_TIME AS OF x.ts y ON x.k = y.k";
    "bounds in a filter", property: Property::TakesUpdates =>
        "SELECT x.k, y.v FROM {x} x<<, {y} y WHERE {keys} AND {bounds}| JOIN {y} y ON {keys}
    WHERE {bounds}>>";
    "window join", property: Property::TakesUpdates =>
        "SELECT x.k, y.v FROM (SELECT * FROM {tumble}) x <<|{outer}|{outer}>> JOIN {other windows} y
    ON {keys} AND x.window_start = y.window_start AND x.window_end = y.window_end
    <<|AND x.v <> y.v>>";
    "window semi join" =>
        "SELECT k, v FROM {tumble} x WHERE <<|NOT >>EXISTS (SELECT * FROM {other windows} y WHERE
    x.k = y.<<v|k|k AND x.v < y.v>> AND x.window_start = y.window_start AND x.window_end =
    y.window_end)";
    "window ranking", property: Property::TakesUpdates =>
        "SELECT <<k|CAST(n AS INT) AS k>>, v FROM (SELECT k, v, ROW_NUMBER() OVER (PARTITION BY
    window_start, window_end ORDER BY v {direction}, k) AS n FROM <<{tumble}|(SELECT window_start,
    window_end, k, {simple} AS v FROM {windows} GROUP BY window_start, window_end, k)>>)
    WHERE {ranks}";
    "first row of a window" =>
        "SELECT k, v FROM {tumble} QUALIFY ROW_NUMBER() OVER (PARTITION BY window_start,
    window_end, k ORDER BY ts <<ASC|DESC>>) = 1";
    "window without aggregate", property: Property::TakesUpdates =>
        "SELECT k, CAST(EXTRACT(MILLISECOND FROM window_<<start|end|time>>) AS INT) AS v
    FROM <<{sessions}|{windows}>> WHERE {condition}";
    "one bound of a window" =>
        "SELECT k, <<{simple} AS v FROM {tumble} GROUP BY k, window_{bound}|CAST(EXTRACT(MILLISECOND
    FROM TUMBLE_{bound}(ts, {span})) AS INT) AS v FROM {x} GROUP BY k, TUMBLE(ts, {span})>>";
    "temporal join", property: Property::TakesUpdates =>
        "WITH latest AS {versions} SELECT x.k, y.v FROM {x} x <<LEFT |>>JOIN latest FOR SYSTEM_TIME
    AS OF x.ts y ON <<x.k|CAST(x.k AS BIGINT)>> = y.k<<| AND x.v < y.v| AND x.v % 2 = y.v % 2>>";
    "pattern", weight: 2, property: Property::Pattern =>
        "SELECT k, v FROM {x} MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts MEASURES {measure} AS v,
    MATCH_ROWTIME() AS t AFTER MATCH SKIP {skip} PATTERN (A<<|+|{2}|{1,3}|+?>> B<<||+?>>) {within}
    DEFINE A AS <<A.v < 5|SUM(A.v) < 12|COUNT(*) < 3>>, B AS B.v >= 5)";
    "long pattern", weight: 2, property: Property::Pattern =>
        "SELECT k, v FROM {x} MATCH_RECOGNIZE (<<PARTITION BY k ORDER BY ts MEASURES|ORDER BY ts
    MEASURES C.k AS k,>> {measure} AS v AFTER MATCH SKIP {skip} PATTERN (A
    C<<|*|?|*?|{2,}|{,2}|{1,2}?>> B<<|{2}>>) {within} DEFINE C AS C.v <<< A.v|<> 3 AND COUNT(C.k) <
    4>>, B AS v >= <<A.v|FIRST(A.v)|MAX(A.v)|LAST(v, 1)>>)";
    "many peers", property: Property::Inflates =>
        "SELECT k, v FROM (SELECT k, e, SUM(e) OVER (ORDER BY ts<<| RANGE {span} PRECEDING>>) AS v
    FROM (SELECT * FROM {x} WHERE v = 3), {numbers}) WHERE e = 1";
    "window after a join" =>
        "SELECT k, {simple} AS v FROM (<<SELECT x.k, y.v, y.ts FROM {x} x JOIN {y} y ON {keys} AND
    {bounds}|SELECT k, y.v, ts FROM {x} x JOIN {y} y USING (k, ts)|SELECT k, w AS v, ts FROM {rows}
    c (m, w) JOIN {x} ON k = m|SELECT k, MIN(v) AS v, MAX(ts) AS ts FROM {x} GROUP BY k>>)
    GROUP BY k, TUMBLE(ts, {span2})";
    "window after a pattern", property: Property::Pattern =>
        "SELECT k, {simple} AS v FROM (SELECT k, v, ts FROM {x}<<| UNION ALL SELECT 7, v, ts FROM
    {y}>>) MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts MEASURES B.v AS v, MATCH_ROWTIME() AS t ONE
    ROW PER MATCH PATTERN (A B) DEFINE B AS B.v > A.v) GROUP BY k, TUMBLE(t, {span})";
    "times without a limit" =>
        "SELECT <<k, v FROM {x} x WHERE NOT EXISTS (SELECT * FROM {y} y WHERE x.v = y.k AND
    {bounds})|x.k, y.v FROM {x} x JOIN {y} y ON x.k = y.v AND x.v = y.k + 3 AND x.ts < y.ts|x.k, y.v
    FROM {tumble} x JOIN {other windows} y ON x.v = y.v AND x.window_end = y.window_end>>";
    "sort by time" => "SELECT k, v FROM {x} ORDER BY ts<<|, v {direction}>>";
    "ranking of many groups" =>
        "SELECT k, v FROM (SELECT *, ROW_NUMBER() OVER (ORDER BY v {direction}, k) AS n FROM (SELECT
    k, <<MIN|MAX>>(v) AS v FROM (SELECT CAST(EXTRACT(MILLISECOND FROM ts) / 100 + SECOND(ts) % 5 *
    10 AS INT) AS k, v FROM {x}) GROUP BY k)) WHERE {ranks}";
};

/// Operators on rows `(k, v)` that may be updated and deleted.
pub(super) const UPDATING: &[Fragment] = fragments! {
    "group" => "SELECT k, {aggregates} AS v FROM {x} GROUP BY k";
    "small groups" =>
        "SELECT k, {aggregates} AS v FROM (SELECT v AS k, k AS v FROM {x}) GROUP BY k";
    "typed keys" =>
        "SELECT MIN(k) AS k, {aggregates} AS v FROM (SELECT k, v, MOD(k, 5) AS m FROM {x})
    GROUP BY {typed keys}";
    "typed order" =>
        "SELECT k, v FROM (SELECT k, v, MOD(v, 10) - 3 AS m FROM {x}) ORDER BY {sortable}
    {direction}, k, v LIMIT {n}";
    "having" =>
        "SELECT v AS k, MAX(k) AS v FROM {x} GROUP BY v HAVING <<COUNT(*) % 3 <> 0|v > (SELECT
    MIN(k) + 2 FROM {y})>>";
    "grouping", property: Property::Multiplies =>
        "SELECT <<k|CAST(GROUPING(k, v) AS INT)|CAST(GROUPING_ID(v) AS INT)>> AS k, {aggregates} AS
    v FROM {x} GROUP BY <<GROUPING SETS ((k), (v), ())|CUBE (k, v)|k, ROLLUP (v)|ROLLUP ((k, v))>>";
    "group by expression" =>
        "SELECT MOD(k, 3) + 1 AS k, {aggregates} - {simple} AS v FROM {x} GROUP BY MOD(k, 3)";
    "global aggregate" =>
        "SELECT 0 AS k, {aggregates} AS v FROM {x}<<| WHERE v = 3| WHERE v = 11>>";
    "distinct" => "SELECT DISTINCT k, v FROM {x}<<| ORDER BY v {direction}, k LIMIT 9>>";
    "expression" => "SELECT k, {value} AS v FROM {x} WHERE {condition}";
    "qualify" =>
        "SELECT k, v, ROW_NUMBER() OVER (PARTITION BY v ORDER BY k {direction}) AS n FROM {x}
    QUALIFY <<{ranks}|n > {n}|n <> 2 AND n < 4|n < 2.5|k < 2 AND 2 >= n AND 0 < v>>";
    "ranking" =>
        "SELECT <<k|CAST(n AS INT) AS k>>, v FROM (SELECT k, v, ROW_NUMBER() OVER (PARTITION BY k
    ORDER BY v {direction}) AS n FROM {x}) WHERE {ranks}";
    "limit" =>
        "SELECT k, v FROM {x} ORDER BY <<v {direction}, k|2, 1|k + v, k, v>> <<LIMIT {n}|LIMIT {n}
    OFFSET {n2}|OFFSET 1 ROWS FETCH NEXT {n} ROWS ONLY|LIMIT 66>>";
    "ranking of many rows" =>
        "(SELECT k, v FROM {x} UNION ALL SELECT MIN(k), CAST(COUNT(*) AS INT) FROM {y}
    GROUP BY k, v) ORDER BY v {direction}, k LIMIT <<{n}|{n} OFFSET 1|32|66>>";
    // The rows of a key exceed a page and get an index. Then they leave, the first ones first.
    "ranking that empties", weight: 2, property: Property::Inflates =>
        "SELECT k, <<v|v|CAST(n AS INT) AS v>> FROM (SELECT *, ROW_NUMBER() OVER (ORDER BY v
    <<|{direction}>>, k) AS n FROM (SELECT k, <<e|e / 6|MOD(e * 7, 9)>> AS v FROM {passing rows},
    {numbers})) WHERE n <= <<1|2>>";
    "long ranking", property: Property::Inflates =>
        "SELECT k, <<e|MOD(e * 29, 71)>> AS v FROM <<{passing rows}|(SELECT k FROM {x} WHERE v =
    3)>>, {numbers} ORDER BY v {direction}, k LIMIT <<32|66>>";
    "ranking of nulls that fall", property: Property::Inflates =>
        "SELECT e AS k, MIN(NULLIF(k, 0) + e / 3) AS v FROM (SELECT k FROM {x} WHERE v = 3),
    {numbers} GROUP BY e ORDER BY v, k LIMIT {n}";
    "ranking of changed groups" =>
        "SELECT k, CAST(c AS INT) AS v FROM (SELECT v AS k, COUNT(*) AS c FROM {x} GROUP BY v) g
    <<JOIN {rows} t (m, w) ON k = m|, UNNEST(ARRAY[1, 2]) e|WHERE c NOT IN (SELECT m FROM {rows} t
    (m, w))|WHERE k <> 1>> ORDER BY <<c DESC|c DESC|-c>>, k LIMIT {n}";
    "common type" =>
        "SELECT k, CAST(v * 2 AS INT) AS v FROM (SELECT k, MOD(v, 10) AS v FROM {x} <<UNION
    ALL|UNION|EXCEPT {all}|INTERSECT {all}>> SELECT CAST(MOD(k, 9) AS TINYINT), MOD(v, 10) *
    <<0.5|0.5e0>> FROM {y}<<| INTERSECT SELECT k, 1 FROM {y}| UNION ALL SELECT k, NULL FROM {y}>>)";
    "hidden names" =>
        "<<SELECT v AS k, k AS v FROM {x} x ORDER BY k {direction}, x.k LIMIT {n}|SELECT v AS k, k
    AS v FROM {x} QUALIFY ROW_NUMBER() OVER (PARTITION BY k ORDER BY v) = 1|WITH {x} AS (SELECT v AS
    k, k AS v FROM {x}) SELECT k, v FROM {x}|SELECT r.k, x.r.v FROM (SELECT CAST((v, k) AS ROW<k
    INT, v INT>) AS r, k FROM {x}) x|SELECT k, v FROM (SELECT k, v FROM {x}) x (v, k) WHERE
    EXISTS (SELECT * FROM (SELECT v FROM {y}) WHERE v = k + 5)|SELECT r.k, r['v'] AS v FROM (SELECT
    k, v, {swapped} AS r FROM {x}) r|SELECT k, v FROM (SELECT {swapped} AS r FROM {x})>>";
    "three tables", property: Property::Multiplies =>
        "WITH g AS (SELECT v AS k, MAX(k) AS w FROM {y} GROUP BY v) SELECT z.w AS k, v FROM (SELECT
    DISTINCT k, v FROM {x}) x {outer} JOIN g ON x.v = g.k <<INNER|{outer2} OUTER>> JOIN g z
    ON z.k = <<x.k|g.k + 1>><<| WHERE g.w > 0| WHERE x.k + g.w <> z.k>>";
    "ranking of groups" =>
        "SELECT k, CAST(<<n|c>> AS INT) AS v FROM (SELECT *, ROW_NUMBER() OVER (ORDER BY c
    {direction}, k) AS n FROM (SELECT v AS k, <<COUNT(*)|MAX(k)|MIN(k)|SUM(k)>> AS c FROM {x}
    GROUP BY v)) WHERE {ranks}";
    "leaders" =>
        "SELECT k, v FROM (SELECT *, ROW_NUMBER() OVER (<<||PARTITION BY v>> ORDER BY c DESC, k) AS
    n FROM (SELECT v AS k, COUNT(<<*|DISTINCT k>>) AS c, MAX(k) AS v FROM {x} GROUP BY v
    <<||HAVING COUNT(*) % 3 <> 0>>)) WHERE n <= {n}";
    "over by value", property: Property::Multiplies =>
        "SELECT k, {frame functions} AS v FROM (SELECT v AS k, k AS v FROM {x} WHERE v > 4)
    WINDOW w AS (PARTITION BY k ORDER BY v {direction}<<| ROWS UNBOUNDED PRECEDING>>)";
    "over of groups" =>
        "SELECT k, <<SUM(MAX(v))|CAST(RANK() OVER (ORDER BY k) AS INT) + MIN(MIN(v))>> OVER (ORDER
    BY k) AS v FROM {x} WHERE k < 9 GROUP BY k";
    "union all of tables" =>
        "SELECT * FROM (SELECT k, v FROM {x} UNION ALL SELECT k, v FROM {y})
    <<|WHERE {condition}>>";
    "union" =>
        "SELECT k, CAST(v AS INT) AS v FROM (SELECT k, v FROM {x} UNION SELECT k, COUNT(*) FROM
    {y} GROUP BY k)";
    "except" => "SELECT k, v FROM {x} EXCEPT {all} SELECT <<v, k|k, v - 1>> FROM {y}";
    "intersect" => "SELECT k, v FROM {x} INTERSECT {all} SELECT k, <<v|v - 1>> FROM {y}";
    "in" =>
        "SELECT k, v FROM {x} o WHERE <<v|v NOT|NOT v|NOT v NOT|v * 0.5>> IN (SELECT <<k FROM {y}
    WHERE v = {n}|MAX(v) FROM {y} GROUP BY k|v + 1 FROM {y} i WHERE i.k = o.k>>)";
    "exists" =>
        "SELECT k, v FROM {x} o WHERE <<|NOT >>EXISTS (SELECT * FROM {y} i WHERE <<i.k = o.v|o.v =
    i.v AND i.k > o.k|i.k = o.v AND (i.v = o.k OR i.v = 3)>>)";
    "join", property: Property::Multiplies =>
        "SELECT x.k, y.v FROM {x} x JOIN {y} y ON {keys} AND <<x.v = y.v + 5|x.v * 1.5 = y.v>>";
    "outer join", property: Property::Multiplies =>
        "SELECT x.k, y.v FROM {x} x {outer} JOIN {y} y ON <<x.k = y.v AND x.v = y.k|{keys} AND x.v >
    y.v + 7>>";
    "join of groups" =>
        "SELECT x.k, y.v FROM (SELECT k, {simple} AS v FROM {x} GROUP BY k) x <<|{outer}>> JOIN
    (SELECT k, {simple2} AS v FROM {y} GROUP BY k) y ON <<{keys}|x.v % 3 = y.k|x.k + y.k = 1>>";
    "using" =>
        "SELECT k, COALESCE(w, v) AS v FROM (SELECT * FROM (SELECT k, v FROM {x}) {outer} JOIN
    (SELECT v AS k, <<MIN|MAX>>(k) AS w FROM {y} GROUP BY v) USING (k))";
    "natural join" =>
        "WITH g (k, w) AS (SELECT v, MAX(k) FROM {y} GROUP BY v) SELECT w AS k, v FROM {x}
    NATURAL JOIN g WHERE {condition}";
    "filter after a join" =>
        "SELECT x.k, w AS v FROM {x} x {outer} JOIN (SELECT k + 1 AS k, <<MIN|MAX>>(v) AS w FROM {y}
    GROUP BY k) y ON {keys} AND <<v < w|v > 2|w > 2>> WHERE {test of padding}";
    "filter after a full join" =>
        "SELECT w AS k, v FROM {x} x FULL JOIN (SELECT v, MOD(MAX(k), 3) + 3 FROM {y} WHERE v
    > 0 GROUP BY v) y (k, w) ON x.k = y.k WHERE {test of padding}";
    "values" =>
        "SELECT k, w AS v FROM <<{x} LEFT JOIN {constants} c (m, w)|{x} JOIN {constants} c (m,
    w)|{constants} c (m, w) RIGHT JOIN {x}|{constants} c (m, w) JOIN {x}>> ON v = m";
    "in values" =>
        "SELECT k, v FROM {x} WHERE <<v IN|NOT EXISTS>> (SELECT w FROM {constants} c (m, w)
    WHERE m = k)";
    "scalar subquery" =>
        "SELECT k, (SELECT <<{simple} FROM {y}|CAST(COUNT(*) AS INT) FROM {y} i WHERE i.v = o.k -
    1|v FROM {y} i WHERE o.k = i.k ORDER BY v LIMIT 1>>)<<| + (SELECT MIN(k) FROM {y})>> AS v FROM
    (SELECT k FROM {x} WHERE v = {n}) o";
    "lateral" =>
        "SELECT o.k, l.v FROM (SELECT k FROM {x} WHERE v = {n}) o <<LEFT |>>JOIN LATERAL (SELECT
    <<MAX(v) AS v FROM {y} i WHERE i.k = o.k|v FROM {y} i WHERE i.k = o.k ORDER BY v LIMIT 2|CAST(
    COUNT(*) AS INT) AS v FROM {y} i WHERE i.v = o.k - 1 {after a count}>>) l ON TRUE";
    "subquery in a condition" =>
        "SELECT o.* FROM (SELECT k, v FROM {x}) o WHERE k < (SELECT <<COUNT(DISTINCT k)|MAX(k)>>
    FROM {y} i WHERE i.v = o.v + 1)";
};
