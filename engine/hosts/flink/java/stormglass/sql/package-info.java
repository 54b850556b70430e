/**
 * Plans a Flink SQL script with the user's Flink installation. Only the connectors are replaced.
 *
 * <p>{@link Script} executes each {@link Statement}, or ends with a {@link Refusal}. {@link Tables}
 * names the tables, and is the factory of all their connectors. A {@link Table} gets its
 * {@link Connector} family and its {@link Format}s by the rules of the SQL engine (`engine/sql`),
 * so both engines read the same records.
 *
 * <p>The planner sees a {@link TableSource} or a {@link TableSink}. Tasks run a {@link RowDecoder}
 * with {@link Metadata} and a {@link ScanRange}, a {@link Lookup}, and a {@link TableWriter} with a
 * {@link RowEncoder} and {@link Published} fields.
 */
package stormglass.sql;
