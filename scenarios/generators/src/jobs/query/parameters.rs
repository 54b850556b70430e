//! The parameters of operators. Spans are multiples of the 100 ms between the times of records.

use crate::jobs::draft::Draft;

/// The texts that can stand for `{NAME}`. A text can name later parameters.
const PARAMETERS: &[(&str, &[&str])] = &[
    // The event time of a row without a partner is null.
    (
        "padded times",
        &["(SELECT x.k, x.v, y.ts FROM {x} x LEFT JOIN {y} y ON x.v = y.v AND y.ts BETWEEN x.ts -
    {span} AND x.ts + {span2})"],
    ),
    (
        "versions",
        &["(SELECT k, v, ts FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts DESC) AS n
    FROM {y}) WHERE n = 1)"],
    ),
    ("swapped", &["CAST((v, k) AS ROW(k INT 'a comment', v INT))"]),
    ("after a count", &["<<GROUP BY i.k|HAVING COUNT(*) > 2|LIMIT 1>>"]),
    ("windows", &["{tumble}", "{hop}", "{cumulate}"]),
    ("tumble", &["TABLE(TUMBLE(TABLE {x}, DESCRIPTOR(ts), {span}{offset}))"]),
    ("other windows", &["TUMBLE(TABLE {y}, DESCRIPTOR(ts), {span}{offset})"]),
    ("hop", &["TABLE(HOP(TABLE {x}, DESCRIPTOR(ts), {span}, {span} * <<2|3|4>>{offset}))"]),
    ("cumulate", &["TABLE(CUMULATE(TABLE {x}, DESCRIPTOR(ts), {span}, {span} * <<2|4>>{offset}))"]),
    ("sessions", &["TABLE(SESSION(TABLE {x}<< PARTITION BY k|>>, DESCRIPTOR(ts), {span}))"]),
    ("bound", &["<<start|end>>"]),
    ("offset", &["", ", INTERVAL '<<0.1|-0.1|0.7>>' SECOND<<|(1, 3)>>"]),
    // The audit sees the result of each call. Windows share slices only if all calls can merge.
    (
        "aggregates",
        &[
            "COALESCE({simple}, {merging}, {merging2})",
            "COALESCE({merging}, {merging2}, {simple})",
            "COALESCE({collecting}, {collecting2}, {merging})",
        ],
    ),
    (
        "merging",
        &[
            "CAST(COUNT(<<v|*>>) AS INT)",
            "<<SUM|AVG|MAX>>(DISTINCT v)",
            "CAST(COUNT(DISTINCT v)<<| FILTER (WHERE v > 2)>> AS INT)",
            "<<MIN|MAX|SUM>>(v) FILTER (WHERE v < 7)",
            "CAST(<<MIN|MAX>>(CAST(v AS STRING)) AS INT)",
            "CAST(<<SUM|AVG|MAX>>(v * <<0.5e0|1.25>>) AS INT)",
            "CAST(<<SUM|AVG>>(CAST(v * 20 AS TINYINT)) AS INT)",
        ],
    ),
    (
        "collecting",
        &[
            "<<CARDINALITY(COLLECT(v))|COLLECT(v)[3]>>",
            "CARDINALITY(ARRAY_AGG(<<v|DISTINCT v|v IGNORE NULLS>>)<<| FILTER (WHERE k < 2)>>)",
            "CHAR_LENGTH(LISTAGG(CAST(v AS STRING)<<|, '--'>>))",
            "<<VAR_POP|VAR_SAMP|STDDEV_POP|STDDEV_SAMP>>(MOD(v, 100))",
            "<<FIRST|LAST>>_VALUE(v)",
"CAST(PERCENTILE(<<v, 0.5|DISTINCT v, 0.9|v, 0.25, k>>) AS INT)",
"CARDINALITY(BITMAP_TO_ARRAY(BITMAP_BUILD_AGG(CAST(v AS INT))))",
"CAST(BITMAP_<<AND|OR|XOR>>_CARDINALITY_AGG(BITMAP_BUILD(ARRAY[MOD(v, 3)])) AS INT)",
            "CHAR_LENGTH(JSON_ARRAYAGG(v<<| NULL ON NULL>>))",
        ],
    ),
    ("frame functions", &["CAST(COALESCE({over} OVER w, {over2} OVER w, {simple} OVER w) AS INT)"]),
    (
        "over",
        &[
            "<<COUNT(*)|SUM(DISTINCT v)|AVG(v + 1)|SUM(v) FILTER (WHERE v > 2)>>",
            "LAG(v<<|, {n}|, {n}, -v>>)",
"PERCENTILE(v, 0.5)",
            "ROW_NUMBER()",
            "<<|DENSE_>>RANK()",
            "<<FIRST|LAST>>_VALUE(v)",
        ],
    ),
    ("simple", &["SUM(v)", "MIN(v)", "MAX(v)", "AVG(v)"]),
    (
        "typed keys",
        &[
            "m > 0, CAST(m AS TINYINT), CAST(m AS SMALLINT), CAST(m AS BIGINT), m * 1.5",
            "CAST(m AS FLOAT), m * 0.5e0, m * INTERVAL '1' DAY, m * INTERVAL '1' MONTH",
            "CAST(m AS STRING), CAST(m AS CHAR(2)), ENCODE(CAST(m AS STRING), 'UTF-8')",
            "{instant}, CAST({instant} AS TIMESTAMP(3)), CAST({instant} AS DATE),
    CAST({instant} AS TIME)",
            "ARRAY[m, 1], MAP[1, m], ROW(m, 'x')",
        ],
    ),
    ("sortable", &["<<m > 0|m * 0.5e0|m * 1234567890123456789.5|CAST(m AS STRING)|{instant}>>"]),
    ("instant", &["TO_TIMESTAMP_LTZ(m * 50000, 0)"]),
    ("keys", &["<<x.k = y.k|y.k = x.k>>", "x.k IS NOT DISTINCT FROM y.k", "x.k + 1 = y.k"]),
    (
        "bounds",
        &[
            "y.ts BETWEEN x.ts - {span} AND x.ts<<| + {span2}>>",
            "x.ts BETWEEN y.ts - {span} * 2 AND y.ts - {span}",
            "x.ts + {span} > y.ts AND x.ts <<<|<=>> y.ts<<| AND y.ts <= x.ts + {span2}>>",
            "x.ts = y.ts<<| AND x.ts < x.ts + {span}>>",
        ],
    ),
    (
        "test of padding",
        &[
            "<<w|v>> IS <<|NOT >>NULL",
            "v > 1 <<AND|OR>> w > 3",
            "NOT (v > 4 <<AND|OR>> w = 3)",
            "<<v IS NULL OR v < 7|COALESCE(w, 0) <> 3|w + 1 <> v>>",
            "(<<w|v>> > 3) IS <<NOT TRUE|FALSE|DISTINCT FROM TRUE>>",
        ],
    ),
    // Tables that the planner computes.
    (
        "constants",
        &[
            "{rows}",
            "(SELECT m, SUM(w) FROM {rows} t (m, w) GROUP BY m UNION ALL <<SELECT 3, 4|VALUES
    ROW(3, 4)>>)",
            "(SELECT * FROM {rows} t (m, w) ORDER BY w DESC LIMIT 2 OFFSET 1)",
            "(SELECT j, w FROM {rows} t (m, w) {outer} JOIN (VALUES (1), 3) u (j) ON m = j)",
            "(SELECT m, CAST(RANK() OVER o + DENSE_RANK() OVER o + COUNT(w) OVER o AS INT)
    FROM {rows} t (m, w) WINDOW o AS (ORDER BY m))",
            "(SELECT m, CAST(ROW_NUMBER() OVER o + LAG(m) OVER o + SUM(w) OVER o AS INT)
    FROM {rows} t (m, w) WINDOW o AS (ORDER BY w ROWS <<UNBOUNDED|1>> PRECEDING))",
        ],
    ),
    ("numbers", &["UNNEST(SPLIT(REPEAT(',', <<35|69>>), ',')) WITH ORDINALITY AS u (blank, e)"]),
    (
        "passing rows",
        &["(SELECT v AS k FROM {x} WHERE v IN (3, 4) GROUP BY v HAVING COUNT(*) = 1)"],
    ),
    ("rows", &["(VALUES (0, 1), (1, NULL), (1, 2 + 3), (2, 2))"]),
    (
        "measure",
        &[
            "B.v",
            "FIRST(A.v<<|, 1>>) - <<LAST(A.v, 1)|v>>",
            "<<SUM|MIN|AVG>>(<<A.v|ABS(A.v - A.k)>>)",
            "CAST(COUNT(*) AS INT)",
        ],
    ),
    ("skip", &["PAST LAST ROW", "TO NEXT ROW", "TO <<FIRST |LAST |>>B"]),
    ("within", &["", "WITHIN {span} * 2"]),
    (
        "value",
        &[
            "CASE k WHEN 0 THEN -v WHEN 1 THEN ABS(v - 5) END",
            "CASE WHEN v > 4 THEN k ELSE NULLIF(v, 0) END",
            "<<GREATEST(k, v / 2)|IF(CAST(v AS STRING) < k + 5, v, k)|COALESCE(v + NULL,
    IF(v > 3, MAP[1, k], MAP[1, CAST(v AS SMALLINT)])[1])>>",
            "CHAR_LENGTH(CONCAT(CAST(k AS STRING), '-', CAST(v AS STRING)))",
            "CAST(ARRAY[ROW(k, v)] AS ARRAY<ROW<i INT, j INT> >)[1].j",
        ],
    ),
    (
        "condition",
        &[
            "v % 3 <> 0 OR v IS NULL",
            "v NOT IN (1, 2) OR k IS NULL",
            "<<k IS DISTINCT FROM v|(k, v) <> (0, 1)|(k, v) NOT IN ((0, 1), (1, 2))>>",
            "v NOT BETWEEN k AND 5 AND (k > 4) IS NOT TRUE",
        ],
    ),
    ("outer", &["LEFT", "RIGHT", "FULL"]),
    ("direction", &["ASC", "DESC", "<<ASC NULLS LAST|DESC NULLS FIRST>>"]),
    (
        "ranks",
        &["n = <<1|2>>", "<<n <= {n}|n < 3|3 > n>>", "<<n BETWEEN 2 AND 4|1 < n AND n < 4>>"],
    ),
    ("all", &["ALL", "DISTINCT"]),
    ("watermark delay", &["<< - {disorder}| - {disorder}| - {disorder}| - {span}|>>"]),
    ("disorder", &["INTERVAL '0.5' SECOND"]),
    ("span", &["INTERVAL '0.<<1|2|3|4|6>>' SECOND"]),
    ("n", &["<<1|2|3|4>>"]),
];

/// Makes the choices of a text, and draws its parameters. `{NAME}` has one value in the whole text,
/// and `{NAME2}` a second one.
pub(in super::super) fn fill(draft: &mut Draft<'_>, template: &str) -> String {
    let mut text = draft.expand(template);
    for (name, values) in PARAMETERS {
        if !text.contains('{') {
            break;
        }
        for place in [format!("{{{name}}}"), format!("{{{name}2}}")] {
            if text.contains(&place) {
                let value = if let [only] = values { *only } else { draft.choose(name, values) };
                text = text.replace(&place, &draft.expand(value));
            }
        }
    }
    text
}
