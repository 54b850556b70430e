package stormglass.scheduler;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.File;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.ByteBuffer;
import java.util.Map;
import java.util.function.BiFunction;
import stormglass.jvm.LockWaits;
import stormglass.jvm.Patches;

/**
 * The bridge to the embedded database, the package `stormglass.jdbc`. That is loaded once, is not
 * rewritten, and runs as one-time JVM work, so H2 itself never yields, and no thread dies in it.
 *
 * <p>Each of its connections has a link to the simulator, which decides how calls end. The messages
 * are those of `engine/hosts/services/src/embedded.rs`.
 */
public final class DatabaseLink {
    /** The class of each driver that is replaced, and the scheme of its URLs. */
    private static final Map<String, String> DRIVERS = Map.of(
            "com.ibm.db2.jcc.DB2Driver", "db2",
            "com.microsoft.sqlserver.jdbc.SQLServerDriver", "sqlserver",
            "com.mysql.cj.jdbc.NonRegisteringDriver", "mysql",
            "com.mysql.jdbc.NonRegisteringDriver", "mysql",
            "oracle.jdbc.driver.OracleDriver", "oracle",
            "org.mariadb.jdbc.Driver", "mariadb",
            "org.postgresql.Driver", "postgresql");

    private static final InetSocketAddress ADDRESS =
            InetSocketAddress.createUnresolved("stormglass-database", 1);
    /** The object that threads await while another transaction has their lock. */
    private static final Object LOCKS = new Object();

    private static boolean replacesPostgres;
    private static String schema;
    private static Loader loader;
    /** Takes a URL and a link, and returns a connection. Null until the first connection of a run. */
    private static BiFunction<String, DatabaseLink, Object> database;

    private final Link link = new Link(ADDRESS);

    private DatabaseLink() throws IOException {}

    static void install(Patches patches) {
        DRIVERS.forEach((type, scheme) -> Agent.instead(
                patches, type, "connect\\(Ljava/lang/String;Ljava/util/Properties;", (me, call) -> {
                    boolean isReplaced = (replacesPostgres || !scheme.equals("postgresql"))
                            && call[1] instanceof String url
                            && url.startsWith("jdbc:" + scheme + ":");
                    return isReplaced ? Agent.checked(() -> connect((String) call[1])) : null;
                }));
        Agent.instead(
                patches, "org.h2.util.MathUtils", "secureRandomLong", (me, call) -> me.draw());
        LockWaits.install(patches, DatabaseLink::isOwnLoader);
    }

    /** Takes the fields of the command `database`. */
    static void configure(String[] words) throws IOException {
        replacesPostgres = words[1].equals("1");
        schema = Events.decode(words[2]);
        String[] jars = Events.decode(words[3]).split(":");
        URL[] places = new URL[jars.length];
        for (int i = 0; i < jars.length; i++) {
            places[i] = new File(jars[i]).toURI().toURL();
        }
        loader = new Loader(places);
    }

    /** Drops the database of the last run. */
    static void reset() {
        if (database != null) {
            ((Runnable) database).run();
            database = null;
        }
    }

    static boolean isOwnLoader(ClassLoader other) {
        return other instanceof Loader;
    }

    @SuppressWarnings("unchecked")
    private static Object connect(String url) throws ReflectiveOperationException, IOException {
        DatabaseLink link = new DatabaseLink();
        Hooks.beginOnce();
        try {
            if (database == null) {
                Class<?> type = loader.loadClass("stormglass.jdbc.RunDatabase");
                database = (BiFunction<String, DatabaseLink, Object>)
                        type.getConstructor(String.class).newInstance(schema);
            }
            return database.apply(url, link);
        } finally {
            Hooks.endOnce();
        }
    }

    /** Sends a message over the simulated network. */
    public void send(String json) throws IOException {
        link.write(ByteBuffer.wrap((json + "\n").getBytes(UTF_8)));
    }

    /** Tells the simulator what has just happened in the database. No fault can lose that. */
    public void report(String json) {
        link.report(json + "\n");
    }

    /** Waits for an answer, which is one letter. Returns -1 if the connection has ended. */
    public int receive() {
        ByteBuffer answer = ByteBuffer.allocate(1);
        int count;
        while ((count = link.read(answer)) == 0) {
            Scheduler.block(Scheduler.current(), link, Scheduler.NEVER);
        }
        return count < 0 ? -1 : answer.get(0);
    }

    public void close() {
        link.close();
    }

    /** Runs an action on the host's thread when the server or the instance ends the connection. */
    public void atEnd(Runnable action) {
        link.onEnd = action;
        Scheduler.current().instance.cleanups.add(action);
    }

    /** Waits for `signalLocks`, or until the time has passed. */
    public static void awaitLocks(long millis) {
        Scheduler.block(Scheduler.current(), LOCKS, Hooks.nanos(millis));
    }

    public static void signalLocks() {
        Scheduler.signal(LOCKS);
    }

    /** Whether the caller is a thread of an instance, and not one of the JDK such as its finalizer. */
    public static boolean isScheduled() {
        return Scheduler.current() != null;
    }

    /** Ends the run without a verdict, and never returns. */
    public static RuntimeException refuse(String reason) {
        throw Events.fail(reason);
    }

    /** Defines the classes of the database itself, because the boot loader cannot see `java.sql`. */
    private static final class Loader extends URLClassLoader {
        Loader(URL[] jars) {
            super(jars, getPlatformClassLoader());
        }

        @Override
        protected Class<?> loadClass(String name, boolean resolves) throws ClassNotFoundException {
            if (!name.startsWith("stormglass.database.") && !name.startsWith("stormglass.jdbc.")) {
                return super.loadClass(name, resolves);
            }
            Class<?> loaded = findLoadedClass(name);
            return loaded != null ? loaded : findClass(name);
        }
    }
}
