package stormglass.sandbox;

import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Consumer;
import java.util.stream.Stream;
import stormglass.sandbox.Sandbox.Request;

/** Ends the JVM if a request takes too long. */
public final class Watchdog {
    /** Loading a job may take this many times the timeout of other requests. */
    private static final int LOAD_FACTOR = 4;

    private static final long TICK_MS = 100;
    /** A shorter timeout for a job that catches the guard's exception and retries. */
    private static final long TIMEOUT_IF_FORBIDDEN_MS = 3_000;

    private static Request watched;
    /** Counted in ticks, so that a suspended machine does not use it up. */
    private static long spentMs;

    private static long spentForbiddenMs;

    /** Watches each request from `Sandbox.enter` or `enterLoad` to `leave`. */
    public static void start(long timeoutMs, Consumer<Failure> lastAnswer) {
        Thread watchdog = new Thread(
                () -> {
                    while (true) {
                        LockSupport.parkNanos(TimeUnit.MILLISECONDS.toNanos(TICK_MS));
                        tick(timeoutMs, lastAnswer);
                    }
                },
                "watchdog");
        watchdog.setDaemon(true);
        watchdog.start();
    }

    static synchronized void watch(Request request) {
        watched = request;
        spentMs = 0;
        spentForbiddenMs = 0;
    }

    /**
     * Stops watching. Blocks forever if the timeout answer is being sent, so that no second answer
     * follows.
     */
    static synchronized void rest() {
        watched = null;
    }

    private static synchronized void tick(long timeoutMs, Consumer<Failure> lastAnswer) {
        if (watched == null) {
            return;
        }
        Failure failure = Sandbox.failure();
        boolean isForbidden = failure != null && failure.kind == Failure.Kind.FORBIDDEN;
        spentMs += TICK_MS;
        spentForbiddenMs += isForbidden ? TICK_MS : 0;
        long limitMs = watched.kind == Request.Kind.LOAD ? LOAD_FACTOR * timeoutMs : timeoutMs;
        if (spentMs > limitMs || spentForbiddenMs > TIMEOUT_IF_FORBIDDEN_MS) {
            try {
                lastAnswer.accept(isForbidden ? failure : lost(limitMs));
            } finally {
                Runtime.getRuntime().halt(1);
            }
        }
    }

    private static Failure lost(long limitMs) {
        String place = Stream.concat(
                        Stream.of(watched.driver), Thread.getAllStackTraces().keySet().stream())
                .map(Guard::place)
                .filter(found -> !found.isEmpty())
                .findFirst()
                .orElseGet(() -> " at " + watched.driver.getStackTrace()[0]);
        return new Failure(
                Failure.Kind.LOST,
                "the job is still" + place + " after " + limitMs
                        + " ms of real time: look there for an endless loop or wait");
    }
}
