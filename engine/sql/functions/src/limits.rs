//! The limits on SQL scripts.

stormglass_sim::limits! {
    /// The nesting of expressions and queries.
    MAX_NESTING: usize = 60, "levels", Refused;
    /// A chain of binary operators, as in `a OR b OR c`.
    MAX_CHAIN: usize = 200, "operators", Refused;
    /// One expression, after `NULLIF`, `BETWEEN` and the like are expanded.
    MAX_EXPRESSION_SIZE: usize = 50_000, "terms", Refused;
    /// One `GROUP BY`, after `CUBE` and `ROLLUP` are expanded.
    MAX_GROUPING_SETS: usize = 4_096, "grouping sets", Refused;
    /// A quantifier of `MATCH_RECOGNIZE`.
    MAX_REPEATS: usize = 10_000, "repetitions", Refused;
    /// One query, with a copy of each view for each use.
    MAX_OPERATORS: usize = 2_000, "operators", Refused;
    /// The path from a table to the result of a query.
    MAX_PLAN_DEPTH: usize = 200, "operators", Refused;
    /// A string that a function returns, or that a `CHAR` is padded to.
    MAX_STRING_LENGTH: usize = 16 << 20, "bytes", JobError;
    /// A join, a window function or a pattern in the batch result, with which a run is compared.
    MAX_BATCH_ROWS: usize = 2_000_000, "rows", Inconclusive;
    /// The values that one `SELECT` computes in the batch result.
    MAX_BATCH_BYTES: u64 = 500_000_000, "bytes", Inconclusive;
}
