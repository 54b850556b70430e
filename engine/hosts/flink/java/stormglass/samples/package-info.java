/**
 * Generates sample input for a job's sources. {@link Samples} finds record types in the graph and
 * the code, and fills them with {@link Values}, as JSON, CSV or {@link Avro}.
 *
 * <p>Trial runs on probe records reveal the rest. {@link Watcher} instruments the job's code to
 * report its {@link Uses} of each {@link Field}: the members that it reads, the constants that it
 * compares with, and the parser that it calls.
 */
package stormglass.samples;
