package stormglass.sandbox;

import java.util.Collections;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.regex.Pattern;
import stormglass.jvm.CallFault;
import stormglass.jvm.FileFaults;

/**
 * Counts the calls that the operators of a session make to the database, HTTP stubs and files, and
 * lets one of them fail. The calls of threads that run freely have no fixed order, and never fail.
 */
public final class FailedCalls extends FileFaults {
    public static final FailedCalls ONE = new FailedCalls();
    public static final String DATABASE = "database";
    /** Logs, and native code that a library unpacks once in each JVM. */
    private static final Pattern NO_OUTPUT = Pattern.compile("(?i)\\.(log|so|dylib|jnilib|jar)\\b");
    /** Long enough for a checkpoint to complete in the meantime. */
    private static final long HANG_MS = 3_000;

    /** The protocol's CallPlan. */
    public record Plan(String how, long afterReads, long nth) {}

    /** The protocol's FailedCall. `place` is the innermost frame of the user's code, or null. */
    public record Failed(String operator, String place) {}

    /** The systems that have been called, each with its failed call or with null. */
    public final Map<String, Failed> called = Collections.synchronizedMap(new TreeMap<>());

    private Plan plan;
    private final Set<Object> reads = new HashSet<>();
    private long calls;
    /** The time from which a call hangs again. */
    private long nextHang;

    /** Begins a session. With a `plan` of null no call fails. */
    public void begin(Plan plan) {
        this.plan = plan;
        calls = nextHang = 0;
        reads.clear();
        called.clear();
        repairHandles();
    }

    /** Lets no further call fail. Handles that are broken stay so. */
    public void disarm() {
        plan = null;
    }

    /** Notes that a source has read the record with this topic, partition and offset. */
    public void countRead(Object position) {
        if (plan != null) {
            reads.add(position);
        }
    }

    /** Counts a call to a system. Returns how it fails, or null. */
    public CallFault pass(String system) {
        if (Sandbox.isInOperator() && !Sandbox.isLoading()) {
            called.putIfAbsent(system, null);
        }
        if (!isCounted()) {
            return null;
        }
        if (plan != null && plan.how.equals("hang")) {
            hang(system);
        } else if (plan != null && reads.size() >= plan.afterReads && ++calls == plan.nth) {
            called.put(system, thisCall());
            return CallFault.of(plan.how);
        }
        return null;
    }

    /**
     * Delays a call, unless one has been delayed just now, so that most crashes meet a pending one.
     * No time passes within a call of a task, so only the job's own threads can hang.
     */
    private void hang(String system) {
        if (ThreadScheduler.isCurrent() && Sandbox.now() >= nextHang) {
            nextHang = Sandbox.now() + HANG_MS + HANG_MS / 10;
            Failed call = thisCall();
            if (ThreadScheduler.sleep(HANG_MS)) {
                called.put(system, call);
            }
        }
    }

    private static Failed thisCall() {
        return new Failed(
                Sandbox.operator().label, Sandbox.userFrame(new Throwable().getStackTrace()));
    }

    private static boolean isCounted() {
        return Sandbox.operator() != null
                && !Sandbox.isLoading()
                && (Thread.currentThread() == Sandbox.request.driver
                        || ThreadScheduler.isCurrent());
    }

    @Override
    protected String outputOf(Object writer) {
        return isCounted()
                        && Reflection.<Object>read(writer, "path") instanceof String path
                        && !path.startsWith(RunFolder.HOST.toString())
                        && !NO_OUTPUT.matcher(path).find()
                ? path
                : null;
    }

    @Override
    protected CallFault onWrite(String output) {
        return pass("files");
    }
}
