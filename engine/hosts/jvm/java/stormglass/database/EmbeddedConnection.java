package stormglass.database;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.sql.BatchUpdateException;
import java.sql.Connection;
import java.sql.DatabaseMetaData;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.SQLNonTransientConnectionException;
import java.sql.SQLTransactionRollbackException;
import java.sql.Statement;
import java.util.Arrays;
import java.util.concurrent.Callable;
import java.util.regex.Pattern;
import org.h2.engine.SessionLocal;
import org.h2.jdbc.JdbcConnection;
import stormglass.jvm.CallFault;

/**
 * A JDBC connection to the embedded database. It translates SQL for H2, imitates PostgreSQL's
 * aborted transactions, and lets calls fail. A call is a statement or a commit.
 */
public abstract class EmbeddedConnection {
    private static final Pattern UPSERT = Pattern.compile("(?i)\\bON\\s+DUPLICATE\\s+KEY\\b");

    protected final JdbcConnection real;
    protected final SessionLocal session;
    /** Whether an error has aborted the transaction, as in PostgreSQL. */
    protected boolean isAborted;

    /** Whether a fault has ended the connection. */
    protected boolean isBroken;

    private final EmbeddedDatabase database;
    /** The default of the drivers of MySQL and MariaDB. */
    private final boolean countsFoundRows;

    private Connection wrapper;

    /** A statement, or with `sql` null a commit. `target` is the object of H2 that makes it, or null for a step of XA. */
    public record Call(String sql, Object target, Callable<Object> work) {}

    protected EmbeddedConnection(EmbeddedDatabase database, String url) throws SQLException {
        countsFoundRows = !url.contains("useAffectedRows=true");
        this.database = database;
        real = database.connect();
        session = (SessionLocal) real.getSession();
    }

    /** Decides how a call ends, and passes it to `make`. */
    protected abstract Object onCall(Call call) throws Exception;

    /** Whether an error that may stem from a limit of H2 is the job's own, and no reason to refuse. */
    protected abstract boolean isOwnError(SQLException error);

    /** Runs the method with this name of any JDBC object, including those that make calls. */
    protected Object enter(String name, Callable<Object> method) throws Exception {
        return method.call();
    }

    protected final boolean isPostgres() {
        return database.dialect == Dialect.POSTGRESQL;
    }

    /** Returns the object that the job gets. */
    public final Connection connection() {
        if (wrapper == null) {
            wrapper = (Connection) wrap(Connection.class, real, "");
        }
        return wrapper;
    }

    /** Makes a call. `fault` is null if it succeeds. */
    protected final Object make(Call call, CallFault fault) throws Exception {
        if (fault == null) {
            return call.work.call();
        } else if (fault == CallFault.LOSE_ANSWER) {
            call.work.call();
        } else if (call.target instanceof Statement statement) {
            statement.clearBatch();
        }
        if (fault != CallFault.FAIL) {
            throw breakConnection();
        }
        if (call.sql != null || call.target == null) {
            // The earlier statements of the transaction stay, unless PostgreSQL aborts it.
            throw new SQLException("the disk is full" + CallFault.MARK, "53100");
        }
        // SQLSTATE class 40 says that the server has rolled the transaction back.
        real.rollback();
        throw new SQLTransactionRollbackException("rolled back" + CallFault.MARK, "40001");
    }

    /** Closes the connection, and returns the error that the job gets for that. */
    protected final SQLException breakConnection() {
        isBroken = true;
        session.close();
        return new SQLNonTransientConnectionException("connection lost" + CallFault.MARK, "08006");
    }

    /** Wraps an object of H2. `prepared` is the SQL of a statement. */
    private Object wrap(Class<?> type, Object target, String prepared) {
        InvocationHandler handler = (proxy, method, arguments) -> switch (method.getName()) {
            case "equals" -> proxy == arguments[0];
            // H2 would print a counter that outlives the run.
            case "toString" -> "embedded " + type.getSimpleName();
            case "hashCode" -> target.hashCode();
            case "isWrapperFor" -> ((Class<?>) arguments[0]).isInstance(proxy);
            case "unwrap" -> {
                if (!((Class<?>) arguments[0]).isInstance(proxy)) {
                    throw EmbeddedDatabase.refuse("cannot be used as " + arguments[0]);
                }
                yield proxy;
            }
            default -> enter(method.getName(), () -> invoke(target, method, arguments, prepared));
        };
        ClassLoader loader = EmbeddedConnection.class.getClassLoader();
        return Proxy.newProxyInstance(loader, new Class<?>[] {type}, handler);
    }

    private Object invoke(Object target, Method method, Object[] arguments, String prepared)
            throws Exception {
        String name = method.getName();
        String sql = prepared;
        boolean executes = name.startsWith("execute");
        if ((executes || name.startsWith("prepare") || name.equals("addBatch"))
                && arguments != null) {
            sql = (String) arguments[0];
            database.flaw(sql).ifPresent(reason -> {
                throw EmbeddedDatabase.refuse(reason);
            });
            arguments[0] = Dialect.translate(sql);
        }
        executes |= target instanceof ResultSet
                && name.endsWith("Row")
                && !name.matches("(get|move|refresh).*");
        if (executes || name.equals("addBatch")) {
            onStatement(sql);
        }
        if (isAborted && executes) {
            throw new SQLException("current transaction is aborted", "25P02");
        } else if (isAborted && name.matches("commit|rollback|setAutoCommit")) {
            // As in PostgreSQL, even a commit rolls an aborted transaction back.
            isAborted = false;
            if (!name.equals("rollback")) {
                real.rollback();
            }
        }
        boolean commits =
                name.equals("commit") || name.equals("setAutoCommit") && (boolean) arguments[0];
        Callable<Object> work = () -> invoke(target, method, arguments);
        try {
            boolean isCall =
                    !real.isClosed() && (executes || commits && session.hasPendingTransaction());
            Object result =
                    isCall ? onCall(new Call(executes ? sql : null, target, work)) : work.call();
            boolean counts = countsFoundRows && name.matches("execute.+|get.*UpdateCount");
            return counts && UPSERT.matcher(sql).find()
                    ? atLeastOne(result)
                    : wrapResult(method.getReturnType(), result, sql);
        } catch (SQLException error) {
            isAborted |= executes && isPostgres() && !session.getAutoCommit();
            String gap = isBroken || isOwnError(error) ? null : Dialect.gap(error, sql);
            if (gap != null) {
                throw EmbeddedDatabase.refuse(gap);
            }
            SQLException thrown = isBroken ? breakConnection() : database.dialect.translate(error);
            // JDBC reports each failure of a batch in this way.
            throw executes && name.endsWith("Batch") && !(thrown instanceof BatchUpdateException)
                    ? new BatchUpdateException(
                            thrown.getMessage(),
                            thrown.getSQLState(),
                            thrown.getErrorCode(),
                            new int[0],
                            thrown)
                    : thrown;
        }
    }

    /** Counts a row that an upsert has found and left as it is. */
    private static Object atLeastOne(Object count) {
        if (count instanceof int[] counts) {
            return Arrays.stream(counts).map(each -> each == 0 ? 1 : each).toArray();
        }
        return count.equals(0) ? (Object) 1 : count.equals(0L) ? (Object) 1L : count;
    }

    /** Sees each statement that the job executes, or adds to a batch. */
    protected void onStatement(String sql) throws SQLException {}

    /** Wraps each result from which the job could reach the connection of H2. */
    private Object wrapResult(Class<?> type, Object result, String sql) {
        boolean leadsBack = Statement.class.isAssignableFrom(type)
                || type == ResultSet.class
                || type == DatabaseMetaData.class;
        if (type == Connection.class) {
            return connection();
        }
        return leadsBack && result != null ? wrap(type, result, sql) : result;
    }

    private static Object invoke(Object target, Method method, Object[] arguments)
            throws Exception {
        try {
            return method.invoke(target, arguments);
        } catch (InvocationTargetException thrown) {
            if (thrown.getCause() instanceof Error error) {
                throw error;
            }
            throw (Exception) thrown.getCause();
        }
    }
}
