package stormglass.jdbc;

import java.io.IOException;
import java.lang.reflect.Field;
import java.sql.SQLException;
import java.sql.SQLTransactionRollbackException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.regex.Pattern;
import org.h2.api.ErrorCode;
import org.h2.jdbc.JdbcPreparedStatement;
import org.h2.jdbc.JdbcStatement;
import org.h2.util.MathUtils;
import stormglass.database.EmbeddedConnection;
import stormglass.jvm.CallFault;
import stormglass.jvm.LockWaits;
import stormglass.scheduler.DatabaseLink;
import stormglass.scheduler.Hooks;

/** A connection whose calls wait for the simulator, both before their effect and after it. */
final class SimulatedConnection extends EmbeddedConnection {
    /** MySQL's default `innodb_lock_wait_timeout`. PostgreSQL has none. */
    private static final long LOCK_TIMEOUT_MS = 50_000;

    private static final Pattern WRITES =
            Pattern.compile("(?i)^$|\\b(insert|(?<!for )update|delete|merge|replace|call)\\b");

    private final Tables tables;
    private final DatabaseLink link;

    SimulatedConnection(Tables tables, String url, DatabaseLink link) throws SQLException {
        super(tables, url);
        this.tables = tables;
        this.link = link;
        session.getRandom().setSeed(MathUtils.secureRandomLong());
        link.atEnd(() -> {
            breakConnection();
            DatabaseLink.signalLocks();
        });
    }

    @Override
    protected Object enter(String name, Callable<Object> method) throws Exception {
        if (!DatabaseLink.isScheduled()) {
            throw new SQLException("a thread of the JDK cannot use the database");
        }
        Hooks.caught();
        // A watchdog can end a connection on which another thread waits.
        Object monitor = name.matches("abort|cancel|close|isClosed") ? new Object() : this;
        Hooks.lock(monitor);
        Hooks.beginOnce();
        boolean hadLocks = session.hasPendingTransaction();
        try {
            if (name.equals("abort")) {
                breakConnection();
                return null;
            }
            return method.call();
        } finally {
            Hooks.endOnce();
            Hooks.unlock(monitor);
            if (hadLocks && !session.hasPendingTransaction()) {
                DatabaseLink.signalLocks();
            }
            if (session.isClosed()) {
                link.close();
            }
        }
    }

    /** Frameworks look for a table by using it, and the report names one that stays missing. */
    @Override
    protected boolean isOwnError(SQLException error) {
        String code = "" + error.getSQLState();
        link.report("{\"error\":[" + Tables.json(code) + ","
                + Tables.json(error.getMessage().split("; SQL statement")[0]) + "]}");
        return code.matches("42S0[24]");
    }

    @Override
    protected Object onCall(Call call) throws Exception {
        boolean commits = call.sql() == null
                || session.getAutoCommit() && WRITES.matcher(call.sql()).find();
        int letter = ask(commits ? "\"commit\"" : "\"query\"");
        int permit = Character.toLowerCase(letter);
        // A capital letter asks for the first rows, which only the user's own rules need.
        if (permit != letter) {
            link.report("{\"filled\":" + tables.firstRows + "}");
        }
        if (permit == 's') {
            tables.shiftIds();
        }
        Object result = null;
        SQLException failure = null;
        try {
            result = permit == 'f' ? make(call, CallFault.FAIL) : makeWhenFree(call);
        } catch (SQLException error) {
            failure = error;
        }
        DatabaseLink.signalLocks();
        link.report("{\"done\":" + tables.takeChanges() + "}");
        if (link.receive() < 0) {
            throw breakConnection();
        } else if (failure != null) {
            throw failure;
        }
        return result;
    }

    /** Returns the simulator's decision about a call. */
    private int ask(String call) throws SQLException {
        try {
            link.send(call);
        } catch (IOException closed) {
            throw breakConnection();
        }
        int permit = link.receive();
        if (permit < 0) {
            throw breakConnection();
        }
        return permit;
    }

    /** Repeats a call while it meets a lock, and ends the wait as the real server would. */
    private Object makeWhenFree(Call call) throws Exception {
        long deadline = Hooks.currentTimeMillis() + LOCK_TIMEOUT_MS;
        for (boolean isFirst = true; ; isFirst = false) {
            LockWaits.blocker = null;
            try {
                return makeOrUndo(call);
            } catch (SQLException error) {
                if (error.getErrorCode() != ErrorCode.LOCK_TIMEOUT_1) {
                    throw error;
                }
            }
            // Without a known blocker, only the timeout can end a deadlock.
            boolean isEndless = isPostgres() && LockWaits.blocker != null;
            long left = isEndless ? LOCK_TIMEOUT_MS : deadline - Hooks.currentTimeMillis();
            if (left <= 0 || ("" + call.sql()).matches("(?is).*\\bNOWAIT\\b.*")) {
                String code = isPostgres() ? "55P03" : "40001";
                throw new SQLTransactionRollbackException("lock wait timeout exceeded", code, 1205);
            } else if (isFirst) {
                link.report("\"lock-wait\"");
            }
            awaitBlocker(left);
        }
    }

    /** Waits until some lock is free, unless this wait completes a deadlock. */
    private void awaitBlocker(long millis) throws SQLException {
        // A statement that commits by itself holds no lock while it waits.
        Object own = session.getAutoCommit() ? this : session.getTransaction();
        for (Object other = LockWaits.blocker; other != null; other = tables.waitsFor.get(other)) {
            if (other == own) {
                real.rollback();
                String code = isPostgres() ? "40P01" : "40001";
                throw new SQLTransactionRollbackException("deadlock detected", code, 1213);
            }
        }
        tables.waitsFor.put(own, LockWaits.blocker);
        try {
            DatabaseLink.awaitLocks(millis);
        } finally {
            tables.waitsFor.remove(own);
        }
    }

    /** Makes a call. A batch that meets a lock is undone and put back, since H2 would go on. */
    private Object makeOrUndo(Call call) throws Exception {
        Field field = call.target() instanceof JdbcPreparedStatement
                ? JdbcPreparedStatement.class.getDeclaredField("batchParameters")
                : JdbcStatement.class.getDeclaredField("batchCommands");
        field.setAccessible(true);
        if (!(call.target() instanceof JdbcStatement)
                || !(field.get(call.target()) instanceof List<?> batch)) {
            return make(call, null);
        }
        List<?> copy = new ArrayList<>(batch);
        boolean commits = session.getAutoCommit();
        session.setAutoCommit(false);
        var start = session.setSavepoint();
        try {
            return make(call, null);
        } catch (SQLException error) {
            if (error.getErrorCode() == ErrorCode.LOCK_TIMEOUT_1) {
                session.rollbackTo(start);
                field.set(call.target(), copy);
            }
            throw error;
        } finally {
            real.setAutoCommit(commits);
        }
    }
}
