package stormglass.stores;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Proxy;
import java.nio.ByteBuffer;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import javax.sql.XAConnection;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;
import org.h2.engine.SessionLocal;
import org.h2.jdbc.JdbcConnection;
import stormglass.sandbox.Operator;
import stormglass.sandbox.Reflection;
import stormglass.sandbox.Sandbox;

/**
 * A JDBC connection to the embedded database. As in PostgreSQL, any connection can commit a
 * prepared XA transaction.
 */
final class Link {
    /** An Xid that is equal in all workers. */
    record Id(int getFormatId, ByteBuffer global, ByteBuffer branch) implements Xid {
        Id(Xid xid) {
            this(
                    xid.getFormatId(),
                    ByteBuffer.wrap(xid.getGlobalTransactionId().clone()),
                    ByteBuffer.wrap(xid.getBranchQualifier().clone()));
        }

        @Override
        public byte[] getGlobalTransactionId() {
            return global.array();
        }

        @Override
        public byte[] getBranchQualifier() {
            return branch.array();
        }
    }

    private final Database database;
    private final String address;
    private final JdbcConnection real;
    private final SessionLocal session;
    /** The operator that last used this connection, or null. */
    private Operator user;
    /** The XA transaction that has started and is not prepared, or null. */
    private Id active;
    /** Whether an error aborts the transaction, as in PostgreSQL. */
    private final boolean abortsAtError;

    private boolean isAborted;

    /** Takes a URL, or the name of a driver's class. */
    Link(String url) throws SQLException {
        address = url.startsWith("jdbc:") ? url.split("[?;]")[0] : null;
        database = Database.at(url);
        abortsAtError = Dialect.of(url) == Dialect.POSTGRESQL;
        real = database.connect();
        session = (SessionLocal) real.getSession();
        database.links.removeIf(link -> link.session.isClosed());
        database.links.add(this);
    }

    Connection connection() {
        return (Connection) observed(Connection.class, real, "");
    }

    /** Wraps a connection, or a statement whose SQL is `prepared`. The wrapper translates SQL for H2, records each statement, and imitates PostgreSQL's aborted transactions. */
    private Object observed(Class<?> type, Object target, String prepared) {
        InvocationHandler handler = (proxy, method, arguments) -> {
            boolean executes = method.getName().matches("execute.*|addBatch");
            String sql = prepared;
            if ((executes || method.getName().startsWith("prepare")) && arguments != null) {
                sql = (String) arguments[0];
                database.flaw(sql).ifPresent(reason -> {
                    throw Dialect.refuse(reason);
                });
                arguments[0] = Dialect.translate(sql);
            }
            if (executes) {
                beforeStatement(sql);
            } else if (isAborted && method.getName().matches("commit|rollback|setAutoCommit")) {
                // As in PostgreSQL, even a commit rolls an aborted transaction back.
                isAborted = false;
                if (!method.getName().equals("rollback")) {
                    real.rollback();
                }
            }
            try {
                Object result = method.getName().equals("equals")
                        ? proxy == arguments[0]
                        : Reflection.invoke(method, target, arguments);
                return Statement.class.isAssignableFrom(method.getReturnType())
                        ? observed(method.getReturnType(), result, sql)
                        : result;
            } catch (SQLException error) {
                isAborted |= executes && abortsAtError && !session.getAutoCommit();
                // An error that stems from a feature that H2 lacks is reported as unsupported, not
                // as the job's own.
                String gap = isOfOldAttempt() ? null : Dialect.gap(error, sql);
                throw gap == null ? error : Dialect.refuse(gap);
            }
        };
        return Proxy.newProxyInstance(Link.class.getClassLoader(), new Class<?>[] {type}, handler);
    }

    /** Records a statement. Also closes the connections of superseded attempts that have an open transaction, which frees their locks, as a server eventually does. */
    private void beforeStatement(String sql) throws SQLException {
        if (isAborted) {
            throw new SQLException("current transaction is aborted", "25P02");
        }
        user = Sandbox.operator();
        database.uses.add(new Database.Use(sql, user == null ? null : user.sink, address));
        for (Link other : database.links) {
            if (!isOfOldAttempt()
                    && other.isOfOldAttempt()
                    && other.session.hasPendingTransaction()) {
                other.real.close();
            }
        }
    }

    private boolean isOfOldAttempt() {
        return user != null && user.attempt != null && user.attempt.isSuperseded;
    }

    XAConnection xaConnection() {
        XAResource resource = Reflection.stub(XAResource.class, (method, arguments) -> {
            try {
                return answerXa(method, arguments);
            } catch (SQLException closed) {
                throw error(XAException.XAER_RMFAIL, closed.getMessage());
            }
        });
        return Reflection.stub(XAConnection.class, (method, arguments) -> switch (method) {
            case "getXAResource" -> resource;
            case "getConnection" -> connection();
            case "close" -> Reflection.send(real, method);
            default -> null;
        });
    }

    /** Implements the methods of XAResource, by name. */
    private Object answerXa(String method, Object[] arguments) throws SQLException, XAException {
        Id id = arguments != null && arguments[0] instanceof Xid xid ? new Id(xid) : null;
        switch (method) {
            case "start" -> {
                real.setAutoCommit(false);
                active = id;
                isAborted = false;
            }
            case "prepare" -> prepare(id);
            case "commit", "rollback" -> decide(id, method);
            case "recover" -> {
                boolean begins = ((int) arguments[0] & XAResource.TMSTARTRSCAN) != 0;
                return begins ? database.prepared.keySet().toArray(new Xid[0]) : new Xid[0];
            }
            default -> {}
        }
        return method.matches("prepare|getTransactionTimeout") ? XAResource.XA_OK : null;
    }

    /** Prepares a transaction: detaches it from the H2 session, with its locks. */
    private void prepare(Id id) throws SQLException, XAException {
        if (real.isClosed() || database.prepared.containsKey(id)) {
            real.rollback();
            throw error(XAException.XAER_RMFAIL, "the transaction identifier is already in use");
        }
        database.prepared.put(id, session.getTransaction());
        Reflection.write(session, "transaction", null);
        active = null;
    }

    /** Ends an active or prepared transaction. `decision` is "commit" or "rollback". */
    private void decide(Id id, String decision) throws XAException {
        Object transaction = id.equals(active) ? real : database.prepared.remove(id);
        if (transaction == null) {
            throw error(XAException.XAER_NOTA, "no such transaction is prepared");
        }
        active = transaction == real ? null : active;
        Reflection.send(transaction, decision);
    }

    private static XAException error(int code, String message) {
        XAException error = new XAException(message);
        error.errorCode = code;
        return error;
    }
}
