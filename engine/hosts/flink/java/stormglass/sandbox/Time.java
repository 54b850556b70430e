package stormglass.sandbox;

import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import stormglass.jvm.Patches;

/**
 * The virtual clock. Rewritten classes call it instead of System and Thread.
 *
 * <p>Each request of the simulator sets the time. Within a request, a thread moves ahead of that
 * time by sleeping or by reading the clock many times.
 */
public class Time {
    private static final long NANOS_PER_MS = 1_000_000;
    /** Clock readings after which time advances, so that a busy-wait loop ends. */
    private static final int READINGS_PER_MS = 1_000;
    /** A thread that sleeps more often in one request is kept from taking a whole core. */
    private static final int FREE_SLEEPS = 10_000;

    /** How far a thread is ahead of the request's time. */
    static final class Lead {
        long slept;
        long sleeps;
        long readings;
    }

    /** The clock for Flink's own classes, whose readings do not count as an {@link Influence}. */
    public static final class Unnoticed extends Time {
        public static long currentTimeMillis() {
            return Sandbox.now();
        }

        public static long nanoTime() {
            return currentTimeMillis() * NANOS_PER_MS;
        }
    }

    /** The clock of shared libraries, whose initialisers run in just one of the sessions. */
    public static final class Shared extends Time {
        public static long currentTimeMillis() {
            return Sandbox.initialisesSharedClass() ? ofThread() : Time.currentTimeMillis();
        }

        public static long nanoTime() {
            return currentTimeMillis() * NANOS_PER_MS;
        }
    }

    static void install(Patches patches) {
        for (String type : List.of(
                "java.util.Date",
                "java.util.GregorianCalendar",
                "sun.util.locale.provider.CalendarProviderImpl",
                "java.time.Clock$SystemClock",
                "java.time.Clock$SystemInstantSource")) {
            patches.filter(type, "currentTimeMillis", real -> readForCaller());
        }
        patches.instead(
                "java.time.Clock", "currentInstant", call -> Instant.ofEpochMilli(readForCaller()));
        // The start of a task is timed by the virtual clock, and must not end before it begins.
        patches.filter(
                "org.apache.flink.runtime.checkpoint.SubTaskInitializationMetricsBuilder",
                "currentTimeMillis",
                real -> Math.max((long) real, Sandbox.now()));
        // The top-N cache expires by its TTL, but cached generated code must survive a clock jump.
        for (int version = 30; version < 40; version++) {
            String guava = "org.apache.flink.shaded.guava" + version + ".com.google.common";
            patches.instead(guava + ".base.Ticker$1", "read", call -> Unnoticed.nanoTime());
        }
        patches.filter(
                "org.apache.flink.table.runtime.generated.CompileUtils",
                "ofMinutes",
                real -> Duration.ofNanos(Long.MAX_VALUE));
        patches.before("java.util.concurrent.TimeUnit", "sleep", call -> {
            if (isSimulated(Sandbox.caller()) && !Thread.currentThread().isInterrupted()) {
                pass(((TimeUnit) call[0]).toMillis((long) call[1]));
                // After an interrupt, the real sleep throws at once.
                call[1] = Thread.currentThread().isInterrupted() ? 1L : 0L;
            }
        });
    }

    public static long currentTimeMillis() {
        Threads.stopIfRetired();
        Sandbox.used(Influence.CLOCK);
        lead().readings++;
        return ofThread();
    }

    public static long nanoTime() {
        return currentTimeMillis() * NANOS_PER_MS + lead().readings % READINGS_PER_MS;
    }

    public static void sleep(long ms) throws InterruptedException {
        // Fails as the real one, after an interrupt or for a negative time.
        if (ms < 0 || Thread.currentThread().isInterrupted()) {
            Thread.sleep(ms);
        }
        pass(ms);
        if (ThreadScheduler.isCurrent() && Thread.interrupted()) {
            throw new InterruptedException();
        }
    }

    public static void sleep(long ms, int nanos) throws InterruptedException {
        sleep(nanos > 0 ? ms + 1 : ms);
    }

    public static void sleep(Duration duration) throws InterruptedException {
        sleep(Math.max(0, duration.toMillis()));
    }

    /** Lets a class recognise its `System::currentTimeMillis` when that is deserialized. */
    public static String ownerAsCompiled(String owner) {
        return owner.startsWith("stormglass/sandbox/Time") ? "java/lang/System" : owner;
    }

    static long ofThread() {
        Lead lead = lead();
        return Sandbox.request.now + lead.slept + lead.readings / READINGS_PER_MS;
    }

    /** Whether a value is this thread's current clock reading, in milliseconds or nanoseconds. */
    static boolean wasJustRead(long value) {
        return Sandbox.request != null
                && lead().readings > 0
                && (value == ofThread() || value / NANOS_PER_MS == ofThread());
    }

    /** Reads the clock inside a JDK class: the virtual or the real one, depending on the caller. */
    private static long readForCaller() {
        Class<?> caller = Sandbox.caller();
        if (isSimulated(caller)) {
            return JobCode.isUsers(caller) ? currentTimeMillis() : Shared.currentTimeMillis();
        }
        // Certificates and signed requests need the real date.
        boolean isReal = Packages.JDK.contain(caller.getName())
                || Packages.CLIENTS.contain(caller.getName());
        return isReal ? System.currentTimeMillis() : Unnoticed.currentTimeMillis();
    }

    private static boolean isSimulated(Class<?> caller) {
        return JobCode.isJobs(caller) && !Packages.CLIENTS.contain(caller.getName());
    }

    /** Sleeps in virtual time: in the thread scheduler, or else by moving this thread ahead. */
    private static void pass(long ms) {
        Threads.stopIfRetired();
        if (ThreadScheduler.sleep(ms)) {
            return;
        }
        Lead lead = lead();
        lead.slept += Math.max(0, Math.min(ms, Integer.MAX_VALUE));
        if (++lead.sleeps > FREE_SLEEPS) {
            LockSupport.parkNanos(NANOS_PER_MS / 20);
        }
    }

    private static Lead lead() {
        return Sandbox.request.leads.computeIfAbsent(Thread.currentThread(), absent -> new Lead());
    }
}
