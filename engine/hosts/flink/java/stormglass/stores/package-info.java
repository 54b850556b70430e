/**
 * Embedded versions of the external systems that a job's real connectors use. They survive worker
 * failures, and end with the session.
 *
 * <ul>
 *   <li>JDBC: {@link Drivers} opens a {@link Link} to the {@link Database}.
 *   <li>{@link Lakes} keeps Iceberg and Paimon tables in the run folder.
 *   <li>{@link SchemaRegistry} answers Confluent's client.
 *   <li>Each result is a {@link WrittenFile}, whose rows come from one of the {@link Readers}.
 * </ul>
 */
package stormglass.stores;
