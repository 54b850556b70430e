/**
 * The embedded database, which takes the place of a job's JDBC server in both hosts.
 *
 * <p>An {@link EmbeddedConnection} leads to the {@link EmbeddedDatabase}, which accepts the SQL of
 * a {@link Dialect} and is filled from a {@link Dump}.
 */
package stormglass.database;
