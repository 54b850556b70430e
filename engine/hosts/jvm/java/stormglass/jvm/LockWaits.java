package stormglass.jvm;

import java.util.function.Predicate;

/**
 * Lets a statement of the embedded H2 fail at once if it meets a lock. H2 would wait and retry in
 * real time, while no other thread runs, and each retry would use up generated ids.
 */
public final class LockWaits {
    private static final long HOUR_NANOS = 3_600_000_000_000L;

    /** The transaction that has last been in the way; null if H2 has not named it. */
    public static Object blocker;

    private LockWaits() {}

    /** `isEmbedded` tells the loader of the embedded H2 from that of a job's own. */
    public static void install(Patches patches, Predicate<ClassLoader> isEmbedded) {
        patches.instead("org.h2.mvstore.tx.Transaction", "waitFor\\(", call -> {
            if (!isEmbedded.test(call[0].getClass().getClassLoader())) {
                return null;
            }
            blocker = call[1];
            return false;
        });
        // The last argument is the time of the first attempt.
        patches.before("org.h2.command.Command", "filterConcurrentUpdate", call -> {
            if (isEmbedded.test(call[0].getClass().getClassLoader())) {
                call[2] = System.nanoTime() - HOUR_NANOS;
            }
        });
    }
}
