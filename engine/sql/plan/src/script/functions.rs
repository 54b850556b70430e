//! Distinguishes undeclared user-defined functions from Flink's built-in ones.

use stormglass_sim::settings::nearest;
use stormglass_sql_functions::aggregate::Aggregate;
use stormglass_sql_functions::scalar;

/// Flink's functions outside of the table of scalar functions, whether supported or not.
const BUILT_IN: &str = "\
    ANY ARRAY AVG CAST CEIL CEILING CLASSIFIER COALESCE COLLECT COUNT CUBE CUME_DIST CUMULATE \
    CURRENT_DATABASE CURRENT_DATE CURRENT_ROW_TIMESTAMP CURRENT_TIME CURRENT_TIMESTAMP \
    CURRENT_WATERMARK DENSE_RANK DESCRIPTOR ELEMENT ELT EXTRACT FIRST FIRST_VALUE FLOOR \
    FROM_UNIXTIME GROUPING GROUPING_ID GROUP_ID HOP HOP_END HOP_PROCTIME HOP_ROWTIME HOP_START \
    IF IFNULL JSON JSON_ARRAY JSON_ARRAYAGG JSON_EXISTS JSON_OBJECT JSON_OBJECTAGG JSON_QUERY \
    JSON_VALUE LAG LAST LAST_VALUE LEAD LISTAGG LOCALTIME LOCALTIMESTAMP MAP MATCH_PROCTIME \
    MATCH_ROWTIME MAX MIN ML_PREDICT MOD NEXT NOW NTILE NULLIF OVERLAY PARSE_JSON PERCENTILE \
    PERCENT_RANK POSITION PREV PRINTF PROCTIME RAND RAND_INTEGER RANK ROLLUP ROW ROW_NUMBER \
    SESSION SESSION_END SESSION_PROCTIME SESSION_ROWTIME SESSION_START SOME SOURCE_WATERMARK \
    STDDEV_POP STDDEV_SAMP SUBSTRING SUM TIMESTAMPADD TIMESTAMPDIFF TRIM TRY_CAST TRY_PARSE_JSON \
    TUMBLE TUMBLE_END TUMBLE_PROCTIME TUMBLE_ROWTIME TUMBLE_START TYPEOF UNIX_TIMESTAMP UNNEST \
    UUID VARIANCE VECTOR_SEARCH";

/// Whether a name is neither that of a built-in function nor a misspelling of one.
pub(super) fn is_user_function(name: &str) -> bool {
    scalar::find(name).is_none()
        && Aggregate::find(name).is_none()
        && !BUILT_IN.split(' ').any(|known| known.eq_ignore_ascii_case(name))
        && nearest(name, scalar::names().chain(BUILT_IN.split(' '))).is_none()
}
