/**
 * The systems behind a job's real connectors. They outlive workers, and end with the session.
 *
 * <ul>
 *   <li>JDBC: {@link Drivers} opens a {@link Link} to the {@link Database}, which takes the SQL of
 *       a {@link Dialect}.
 *   <li>{@link Lakes} keeps the tables of Iceberg and Paimon in the run's folder.
 *   <li>{@link SchemaRegistry} answers the client of Confluent.
 *   <li>Each result is a {@link WrittenFile}, whose rows come from one of the {@link Readers}.
 * </ul>
 */
package stormglass.stores;
