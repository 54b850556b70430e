package stormglass.stores;

import java.sql.Connection;
import java.sql.Driver;
import java.sql.SQLException;
import java.util.Properties;
import java.util.ServiceLoader;
import javax.sql.XAConnection;

/** Entry points that rewritten classes call instead of JDBC's, to reach the embedded database. */
public final class Drivers {
    /** URLs of in-process databases, which need no server. */
    private static final String IN_PROCESS = "jdbc:(sqlite|hsqldb|duckdb):.*";

    private Drivers() {}

    public static Connection getConnection(String url, Properties options) throws SQLException {
        if (url.matches(IN_PROCESS)) {
            for (Driver own : ServiceLoader.load(Driver.class)) {
                if (own.acceptsURL(url)) {
                    return own.connect(url, options);
                }
            }
        }
        return new Link(url).connection();
    }

    public static Connection getConnection(String url) throws SQLException {
        return getConnection(url, new Properties());
    }

    public static Connection getConnection(String url, String user, String password)
            throws SQLException {
        Properties options = new Properties();
        options.compute("user", (key, none) -> user);
        options.compute("password", (key, none) -> password);
        return getConnection(url, options);
    }

    public static Connection connect(Object driver, String url, Properties options)
            throws SQLException {
        return getConnection(url, options);
    }

    /** The name of the source's class tells its dialect. */
    public static XAConnection getXAConnection(Object source) throws SQLException {
        return new Link(source.getClass().getName()).xaConnection();
    }

    public static XAConnection getXAConnection(Object source, String user, String password)
            throws SQLException {
        return getXAConnection(source);
    }
}
