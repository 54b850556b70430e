package stormglass.stores;

import java.nio.ByteBuffer;
import java.sql.SQLException;
import java.util.concurrent.Callable;
import javax.sql.XAConnection;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;
import stormglass.database.EmbeddedConnection;
import stormglass.sandbox.FailedCalls;
import stormglass.sandbox.Operator;
import stormglass.sandbox.Reflection;
import stormglass.sandbox.Sandbox;

/**
 * A JDBC connection to the embedded database. As in PostgreSQL, any connection can commit a
 * prepared XA transaction.
 */
final class Link extends EmbeddedConnection {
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
    /** The operator that last used this connection, or null. */
    private Operator user;
    /** The XA transaction that has started and is not prepared, or null. */
    private Id active;

    /** Takes a URL, or the name of a driver's class. */
    Link(String url) throws SQLException {
        super(Database.at(url), url);
        address = url.startsWith("jdbc:") ? url.split("[?;]")[0] : null;
        database = Database.at(url);
        database.links.removeIf(link -> link.session.isClosed());
        database.links.add(this);
    }

    /**
     * Records a statement. Also closes the connections of superseded attempts that have an open
     * transaction, which frees their locks, as a server eventually does.
     */
    @Override
    protected void onStatement(String sql) throws SQLException {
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

    @Override
    protected Object onCall(Call call) throws Exception {
        return make(call, FailedCalls.ONE.pass(FailedCalls.DATABASE));
    }

    @Override
    protected boolean isOwnError(SQLException error) {
        return isOfOldAttempt();
    }

    private boolean isOfOldAttempt() {
        return user != null && user.attempt != null && user.attempt.isSuperseded;
    }

    XAConnection xaConnection() {
        XAResource resource = Reflection.stub(XAResource.class, (method, arguments) -> {
            try {
                if (isBroken) {
                    throw breakConnection();
                }
                Callable<Object> work = () -> answerXa(method, arguments);
                return method.matches("prepare|commit")
                        ? make(
                                new Call(null, null, work),
                                FailedCalls.ONE.pass(FailedCalls.DATABASE))
                        : work.call();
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
