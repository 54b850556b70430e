/**
 * Guesses the records that a source takes. {@link Samples} finds types in the graph and in the
 * code, and fills them with {@link Values}, as JSON, as CSV or as {@link Avro}.
 *
 * <p>Trial runs on probes tell the rest. {@link Watcher} lets the job's code report its {@link
 * Uses} of each {@link Field}: the members that it reads, its constants, and its parser.
 */
package stormglass.samples;
