package stormglass.jvm;

import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.security.SecureRandom;
import java.util.List;
import java.util.Random;
import java.util.SplittableRandom;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.LongPredicate;
import java.util.function.LongSupplier;

/** Makes unseeded random generators take each number from the host, so that they have no state. */
public final class Unseeded {
    /** The state that marks a generator as unseeded. It also survives serialization. */
    private static final long MARK = 0x5701_26A5_5EEDL;

    private static final long GOLDEN_RATIO = 0x9E37_79B9_7F4A_7C15L;
    private static final Field STATE = field(Random.class, "seed");
    private static final Field GAMMA = field(SplittableRandom.class, "gamma");

    /** `isFromClock` recognises seeds taken from the clock, which count as unseeded. */
    public static void install(Patches patches, LongSupplier draw, LongPredicate isFromClock)
            throws ReflectiveOperationException {
        // `new Random()` seeds itself with `seedUniquifier() ^ nanoTime()`, which becomes MARK.
        String random = "java.util.Random";
        patches.filter(random, "seedUniquifier\\(", real -> MARK);
        patches.filter(random, "nanoTime", real -> 0L);
        patches.instead(
                random,
                "initialScramble",
                call -> (long) call[1] == MARK || isFromClock.test((long) call[1]) ? MARK : null);
        patches.instead(
                random,
                "next\\(",
                call -> is(call[0])
                        ? (int) (draw.getAsLong() >>> (Long.SIZE - (int) call[1]))
                        : null);
        // The real method caches every second number.
        patches.instead(
                random,
                "nextGaussian\\(\\)",
                call -> is(call[0])
                        ? new Random(((Random) call[0]).nextLong()).nextGaussian()
                        : null);
        patches.instead(
                "java.util.concurrent.ThreadLocalRandom", "nextSeed", call -> draw.getAsLong());
        // The seed of a SplittableRandom changes, so an unseeded one is recognised by its gamma.
        Method mixGamma = SplittableRandom.class.getDeclaredMethod("mixGamma", long.class);
        mixGamma.setAccessible(true);
        Object markedGamma = mixGamma.invoke(null, MARK + GOLDEN_RATIO);
        patches.filter("java.util.SplittableRandom", "getAndAdd", real -> MARK);
        patches.instead(
                "java.util.SplittableRandom",
                "nextSeed",
                call -> markedGamma.equals(read(GAMMA, call[0])) ? draw.getAsLong() : null);
        // Fixes the iteration order of Set.of and Map.of, which the JDK randomises at startup.
        String collections = "java.util.ImmutableCollections$";
        for (String iterator : List.of("SetN$SetNIterator", "MapN$MapNIterator")) {
            patches.filter(collections + iterator, "SALT32L", real -> 0L);
            patches.filter(collections + iterator, "REVERSE", real -> false);
        }
        patches.filter(collections + "Set12", "REVERSE", real -> false);
        patches.filter(collections + "Set12$1", "REVERSE", real -> false);
    }

    /** Whether the object is a random generator without a fixed seed. */
    public static boolean is(Object generator) {
        return generator instanceof ThreadLocalRandom
                || generator instanceof SecureRandom
                || generator instanceof Random
                        && read(STATE, generator) instanceof AtomicLong state
                        && state.get() == MARK;
    }

    private static Field field(Class<?> type, String name) {
        try {
            Field field = type.getDeclaredField(name);
            field.setAccessible(true);
            return field;
        } catch (NoSuchFieldException missing) {
            throw new IllegalStateException(missing);
        }
    }

    private static Object read(Field field, Object owner) {
        try {
            return field.get(owner);
        } catch (IllegalAccessException closed) {
            throw new IllegalStateException(closed);
        }
    }
}
