//! The queries that scripts insert. Each has the columns `(k, v, note)`.
//!
//! Each entry of a `fragments!` table is a name, optional fields of `Fragment`, and SQL. In the
//! SQL, `<<a|b>>` is a random choice between texts, and `{name}` is expanded by a rule of the
//! grammar. `own` is a user-defined function that is replaced by a stub.

use crate::jobs::fragment::{Fragment, Property, fragments};

/// The rows of a random view `{r} (k, v)`.
pub(super) const PLAIN: &[Fragment] = fragments! {
    "plain" => "SELECT k, v, 'x' FROM {r}";
};

/// Queries over `{r}` with one row for each key, whether the planner can derive that or not.
pub(super) const UNIQUE: &[Fragment] = fragments! {
    "by key" => "SELECT k, MAX(v), JSON_OBJECT('n' VALUE COUNT(*)) FROM {r} GROUP BY k";
    "hidden key" => "SELECT k + 0, SUM(v), 'x' FROM {r} GROUP BY k";
    "named columns" =>
        "(<<v, k) SELECT|note, v, k) SELECT 'x',>> CAST(MAX(v) AS SMALLINT), k FROM {r} GROUP BY k";
    "filtered groups" =>
        "SELECT k, SUM(v), 'x' FROM {r} GROUP BY k HAVING <<k <> 1|COUNT(*) % 2 = 0>>";
    "best row" =>
        "SELECT k, v, 'x' FROM {r} QUALIFY ROW_NUMBER() OVER (PARTITION BY k ORDER BY v {direction})
    = <<1|2>>";
    "best groups" =>
        "SELECT <<k|CAST(n AS INT)>>, v, <<'x'|CAST(n AS STRING)>> FROM (SELECT *, ROW_NUMBER() OVER
    (ORDER BY v DESC, k) AS n FROM (SELECT k, {simple} AS v FROM {r} GROUP BY k)) WHERE {ranks}";
    "joined groups", weight: 3 =>
        "SELECT x.k, x.v, CAST(y.v AS STRING) FROM (SELECT k, {simple} AS v FROM {r} GROUP BY k) x
    <<LEFT |>>JOIN (SELECT k, {simple2} AS v FROM b GROUP BY k) y ON <<x.k = y.k|x.k = y.k|x.k =
    y.k AND x.v > y.v|x.v % 3 = y.k>>";
    "groups with names", property: Property::NoConflictClause =>
        "SELECT p.k, v, name FROM (SELECT k, {simple} AS v, PROCTIME() AS pt FROM {r} GROUP BY k) p
    <<LEFT |>>JOIN names FOR SYSTEM_TIME AS OF p.pt AS n ON p.<<k|v>> = n.k<<| WHERE name > 'b'>>";
    "no conflict", property: Property::NoConflictClause =>
        "SELECT k, MAX(v), 'x' FROM a WHERE k IS NOT NULL GROUP BY k ON CONFLICT DO ERROR";
};

/// Other queries over `{r}`.
pub(super) const RESULTS: &[Fragment] = fragments! {
    "plain", weight: 4 => "SELECT k, v, 'x' FROM {r}";
    "hint", hazard: "ttl", property: Property::StreamingOnly =>
        "SELECT /*+ STATE_TTL('{r}' = '{n}00 ms') */ k, {aggregates}, 'x' FROM {r} GROUP BY k";
    "hint of a join", hazard: "ttl", property: Property::StreamingOnly =>
        "SELECT /*+ STATE_TTL('<<x|y>>' = '{n}00 ms') */ x.k, y.v, 'x' FROM {r} x <<LEFT |>>JOIN a y
    ON x.k = y.v AND x.v = y.k";
    "stub" => "SELECT k, <<v|own(v)>>, own(k, v) FROM {r}";
    "clock", hazard: "non-deterministic" =>
        "SELECT k, v, CAST(<<NOW()|CURRENT_DATE|LOCALTIME|UNIX_TIMESTAMP()|LOCALTIMESTAMP|
    CURRENT_TIMESTAMP>> AS STRING) FROM {r}";
    "random", hazard: "non-deterministic" =>
        "SELECT k, SUM(v), <<UUID()|CAST(RAND() + RAND_INTEGER(3) AS STRING)>> FROM {r} GROUP BY
    k";
    "look-up", weight: 4, property: Property::NoConflictClause =>
        "SELECT p.k, p.v, n.name FROM (SELECT *, PROCTIME() AS pt FROM {r}) p <<LEFT |>>JOIN
    names FOR SYSTEM_TIME AS OF p.pt AS n ON <<p.k = n.k|p.k = n.k AND n.k < p.v|n.k = 1>>";
    "type of a stub", weight: 2 =>
        "WITH o AS (SELECT k, own(v) AS w FROM {r}) SELECT k, <<w, 'x' FROM o GROUP BY k, w|w, 'x'
    FROM (SELECT * FROM o UNION ALL SELECT k, own(k) FROM {r})|w, 'x' FROM o JOIN {rows} c (m, z) ON
    k = m|SUM(w + 1), 'x' FROM o GROUP BY k>>";
    "table function" => "SELECT k, v, w FROM {r}, LATERAL TABLE(own(k)) AS t (w)";
    "changing look-up", hazard: "non-deterministic", property: Property::NoConflictClause =>
        "SELECT p.k, p.v, n.name FROM (SELECT *, PROCTIME() AS pt FROM {r}) p LEFT JOIN labels
    FOR SYSTEM_TIME AS OF p.pt AS n ON p.k = n.k";
    "aggregate of a stub" => "SELECT k, <<own(v)|MAX(own(v) + 1)>>, 'x' FROM {r} GROUP BY k";
};

const TRY_RESOLVE: &str =
    "SET 'table.optimizer.non-deterministic-update.strategy' = 'TRY_RESOLVE';";

/// Queries over the table `arrivals`, which has one partition and no nulls.
pub(super) const ARRIVALS: &[Fragment] = fragments! {
    "latest", weight: 2 =>
        "SELECT k, v, 'y' FROM arrivals QUALIFY ROW_NUMBER() OVER (PARTITION BY k ORDER BY <<|v / 4,
    >><<pt|PROCTIME()>> <<ASC|DESC>>) <<= 1|<= {n}>>";
    "over", hazard: "non-deterministic" =>
        "SELECT k, {frame functions}, 'y' FROM arrivals WINDOW w AS (PARTITION BY k ORDER BY pt
    <<|ROWS {n} PRECEDING|RANGE {span} PRECEDING>>)";
    "window", weight: 2, hazard: "non-deterministic" =>
        "SELECT MIN(k), {simple}, 'x' FROM arrivals GROUP BY <<k, |>><<TUMBLE(pt|SESSION(pt|HOP(pt,
    {span2}>>, {span})";
    "window function", hazard: "non-deterministic" =>
        "SELECT k, {simple}, 'x' FROM TABLE(<<HOP|CUMULATE>>(TABLE arrivals, DESCRIPTOR(pt), {span},
    {span} * 2)) WHERE v > 1 GROUP BY k, window_start, window_end";
    "join", hazard: "non-deterministic" =>
        "SELECT COALESCE(x.k, 9), y.v, 'x' FROM arrivals x {outer} JOIN arrivals y ON x.k = y.v AND
    y.pt BETWEEN x.pt<<| - {span2}>> AND x.pt + {span}";
    "pattern" =>
        "SELECT k, v, 'x' FROM arrivals MATCH_RECOGNIZE (PARTITION BY k ORDER BY pt MEASURES B.v
    AS v PATTERN (A B) DEFINE B AS B.v > A.v)";
    "time after a join", property: Property::NoConflictClause =>
        "SELECT x.k, MAX(y.k), 'x' FROM <<arrivals x JOIN names FOR SYSTEM_TIME AS OF x.pt|orders x
    JOIN versions FOR SYSTEM_TIME AS OF x.ts>> y ON x.k = y.k GROUP BY x.k, TUMBLE(x.ts, {span})";
    "watermark", hazard: "non-deterministic" =>
        "SELECT k, v, 'x' FROM arrivals WHERE CURRENT_WATERMARK(ts) IS NULL OR ts >
    CURRENT_WATERMARK(ts)";
    "ordered aggregates" =>
        "SELECT k, <<FIRST|LAST>>_VALUE(v), <<JSON_ARRAYAGG(v)|LISTAGG(CAST(v AS STRING))>> FROM
    arrivals GROUP BY k";
    "object of distinct keys" =>
        "SELECT k, MAX(v), JSON_OBJECTAGG(CAST(ts AS STRING) VALUE v) FROM arrivals GROUP BY k";
    "versions", weight: 2 =>
        "SELECT x.k, y.v, 'x' FROM orders x <<LEFT |>>JOIN versions FOR SYSTEM_TIME AS OF x.ts y ON
    x.k = y.k";
    "cached look-up", weight: 3, hazard: "non-deterministic",
    property: Property::NoConflictClause =>
        "SELECT p.k, v, name FROM arrivals p LEFT JOIN labels /*+ OPTIONS('lookup.cache<<' =
    'PARTIAL', 'lookup.partial-cache.max-rows' = '{n}', 'lookup.partial-cache.expire-after-write' =
    '900 ms', 'lookup.partial-cache.expire-after-access' = '400 ms',
    'lookup.partial-cache.cache|.max-rows' = '{n}', 'lookup.cache.ttl' = '600 ms',
    'lookup.cache.caching>>-missing-key' = '<<true|false>>') */ FOR SYSTEM_TIME AS OF p.pt AS n
    ON p.k = <<n.k|CAST(n.name AS INT) % 7>>";
    "remembered look-up", hazard: "non-deterministic", setting: TRY_RESOLVE,
    property: Property::NoConflictClause =>
        "SELECT p.k, v, name FROM (SELECT k, SUM(v) AS v, PROCTIME() AS pt FROM arrivals GROUP BY k)
    p JOIN labels FOR SYSTEM_TIME AS OF p.pt AS n ON p.k = n.k";
    "values", property: Property::NoConflictClause => "VALUES (1, 2, 'x'), (3, NULL, 'yz')";
};

/// The `ON CONFLICT` clauses that can follow a query.
pub(super) const CONFLICTS: &[Fragment] = fragments! {
    "none" => "";
    "deduplicate" => "ON CONFLICT DO DEDUPLICATE";
    "nothing", hazard: "disorder", property: Property::NeedsWatermarks => "ON CONFLICT DO NOTHING";
};
