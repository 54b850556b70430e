package stormglass.sandbox;

import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.UnknownHostException;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.commons.lang3.exception.ExceptionUtils;
import stormglass.jvm.AccessGuard;
import stormglass.jvm.Patches;

/** Prevents the job from using the network, starting processes and exiting the JVM. */
final class Guard extends AccessGuard {
    /**
     * The last address that the thread created. A host name is resolved without its port, but the
     * error message needs both.
     */
    private static final ThreadLocal<Address> LAST_NAMED = new ThreadLocal<>();

    /** The metadata services of AWS, Azure, Google and Alibaba. */
    private static final Pattern METADATA = Pattern.compile(
            "(?i)169\\.254\\.|\\[?fd00:ec2:|\\[?fd20:ce:|metadata[.:]|100\\.100\\.100\\.200");

    record Address(String host, int port) {
        /** Null if the text is not `host:port`. */
        static Address parse(String text) {
            if (!text.matches("[^/]+:\\d{1,5}")) {
                return null;
            }
            int colon = text.lastIndexOf(':');
            int port = Integer.parseInt(text.substring(colon + 1));
            return new Address(text.substring(0, colon), port);
        }

        boolean covers(InetSocketAddress target) {
            try {
                return port == target.getPort()
                        && Stream.of(InetAddress.getAllByName(host))
                                .anyMatch(own -> own.equals(target.getAddress())
                                        || own.isLoopbackAddress()
                                                && target.getAddress().isLoopbackAddress());
            } catch (UnknownHostException unknown) {
                return false;
            }
        }
    }

    static void install(Patches patches) {
        new Guard().guard(patches);
        installNames(patches);
        patches.before("java.lang.Runtime", "(exit|halt)\\(", call -> {
            if (isInJob()) {
                throw forbid(
                        "calls System.exit(" + call[1] + ")",
                        "a job may not end its JVM",
                        "check its arguments (after `--`), or leave the call out");
            }
        });
    }

    /** Restricts DNS lookups, and makes the local host resolve to the loopback address. */
    private static void installNames(Patches patches) {
        String names = "java.net.InetAddress";
        patches.before(
                "java.net.InetSocketAddress",
                "(<init>|createUnresolved)\\(Ljava/lang/String;I\\)",
                call -> LAST_NAMED.set(new Address((String) call[1], (int) call[2])));
        patches.instead(names, "getLocalHost\\(", call -> InetAddress.getLoopbackAddress());
        patches.instead(
                names, "getHostFromNameService", call -> ((InetAddress) call[1]).getHostAddress());
        patches.before(names, "getAllByName0", call -> checkLookup((String) call[1]));
    }

    @Override
    protected void checkProgram(String program) {
        // Hadoop probes for external commands, and works without them.
        if (Sandbox.caller().getName().endsWith("hadoop.util.Shell")) {
            ExceptionUtils.rethrow(new IOException("a job may start no process"));
        } else if (isInJob()) {
            throw forbid(
                    "starts the program `" + program + "`",
                    "a job may start no process",
                    "leave the call out");
        }
    }

    @Override
    protected Object locate(Object name) {
        return RunFolder.locate(name);
    }

    @Override
    protected Object change(Deed deed, Object name) {
        return RunFolder.change(deed, name);
    }

    @Override
    protected void makeFolder(Object name) {
        RunFolder.makeFolder(name);
    }

    @Override
    protected void rename(Object from, Object to) {
        RunFolder.rename(from, to);
    }

    @Override
    protected void checkAddress(String deed, InetSocketAddress target) {
        if (allowed().noneMatch(address -> address.covers(target))) {
            throw forbidAddress(deed, target.getHostString() + ":" + target.getPort());
        }
    }

    private static void checkLookup(String host) {
        if (host.equalsIgnoreCase("localhost")
                || allowed().anyMatch(address -> address.host.equalsIgnoreCase(host))) {
            return;
        }
        Address named = LAST_NAMED.get();
        boolean hasPort = named != null && host.equals(named.host);
        throw forbidAddress("looks up", host + ":" + (hasPort ? named.port : "PORT"));
    }

    private static Stream<Address> allowed() {
        return Stream.ofNullable(Sandbox.request).flatMap(last -> last.job.addresses.stream());
    }

    /** Whether the intercepted call comes from the job, and not from Flink or the host. */
    private static boolean isInJob() {
        return JobCode.isJobs(Sandbox.caller())
                || Sandbox.userFrame(new Throwable().getStackTrace()) != null;
    }

    private static Failure forbidAddress(String deed, String address) {
        if (Sandbox.stubs().contains(address)) {
            return forbid(
                    deed + " " + address + " through a channel",
                    "a stub serves only blocking sockets and the JDK's HttpClient",
                    "use one of those");
        }
        return forbid(
                deed + " " + address,
                "a run uses no network",
                METADATA.matcher(address).lookingAt()
                        ? "give it test credentials: that address is a cloud metadata service"
                        : "allow it with `--allow-access " + address
                                + "`, or stub it with `--http`");
    }

    /** Fails the request with the message "the job `deed`, but `rule`: `remedy`". */
    static Failure forbid(String deed, String rule, String remedy) {
        Operator running = Sandbox.operator();
        String name = running == null ? null : running.replaceableAs;
        String replacement = name == null
                ? ""
                : "pass `--replace " + name
                        + (running.sink != null ? "" : " --input " + name + "=FILE")
                        + "`, or ";
        return Sandbox.fail(
                Failure.Kind.FORBIDDEN,
                "the job " + deed + place(Thread.currentThread()) + ", but " + rule + ": "
                        + replacement + remedy);
    }

    /**
     * Returns " at FRAME" for the user's innermost frame, or "" if the thread is not in user code.
     */
    static String place(Thread thread) {
        String frame = Sandbox.userFrame(thread.getStackTrace());
        return frame == null ? "" : " at " + frame;
    }
}
