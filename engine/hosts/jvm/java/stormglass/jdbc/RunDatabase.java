package stormglass.jdbc;

import java.sql.SQLException;
import java.util.function.BiFunction;
import stormglass.database.Dialect;
import stormglass.database.Dump;
import stormglass.database.EmbeddedDatabase;
import stormglass.scheduler.DatabaseLink;

/** The database of one run. It has only types of the JDK in its interface, as the host needs. */
public final class RunDatabase implements BiFunction<String, DatabaseLink, Object>, Runnable {
    private final String schema;
    private Tables tables;
    /** The URL of the first connection, without its options. */
    private String address;

    /** `schema` is the SQL that fills the database. */
    public RunDatabase(String schema) {
        this.schema = schema;
        EmbeddedDatabase.refusal = gap -> DatabaseLink.refuse(
                gap + "; only PostgreSQL runs as a real server, if it is installed");
    }

    /** Returns a JDBC connection for a URL. */
    @Override
    public Object apply(String url, DatabaseLink link) {
        String requested = url.split("[?;]")[0];
        try {
            if (tables == null) {
                address = requested;
                tables = new Tables(Dialect.of(url), Dump.statements(schema));
            } else if (!address.equals(requested)) {
                throw EmbeddedDatabase.refuse("cannot be both " + address + " and " + requested);
            }
            return new SimulatedConnection(tables, url, link).connection();
        } catch (SQLException failure) {
            throw EmbeddedDatabase.refuse("cannot be opened: " + failure.getMessage());
        }
    }

    /** Ends the run. */
    @Override
    public void run() {
        try {
            tables.shutDown();
        } catch (SQLException failure) {
            throw new IllegalStateException(failure);
        }
    }
}
