package stormglass.sandbox;

import java.security.SecureRandom;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.SplittableRandom;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import stormglass.jvm.Patches;
import stormglass.jvm.Unseeded;
import stormglass.sandbox.Sandbox.Request;

/**
 * Makes unseeded random generators deterministic. They keep no state: each number is derived from
 * the request's seed, so a restored task draws the same numbers as one that never failed.
 */
final class Randomness {
    /** The counter behind the numbers that need not repeat between runs. */
    private static final AtomicLong UNREPEATED = new AtomicLong(System.nanoTime());
    /** The increment of the SplitMix64 generator. */
    private static final long GOLDEN_RATIO = 0x9E37_79B9_7F4A_7C15L;

    /** An enum constant whose hash is changed temporarily, to test whether a key depends on it. */
    static volatile Object disturbedEnum;

    /** A call site. Each has its own random stream, so that lazy work elsewhere cannot shift it. */
    record Site(String operator, String caller) {}

    static void install(Patches patches) throws ReflectiveOperationException {
        Unseeded.install(patches, Randomness::draw, Time::wasJustRead);
        installHashTables(patches);
        patches.instead("java.security.SecureRandom", "nextBytes", Randomness::fill);
        patches.instead("java.lang.Enum", "hashCode", call -> hash((Enum<?>) call[0]));
        // Flink's datagen connector uses this generator, which sums these two values for its seed.
        String generator = "org.apache.commons.math3.random.RandomDataGenerator";
        patches.filter(generator, "currentTimeMillis", real -> draw());
        patches.filter(generator, "identityHashCode", real -> 0);
    }

    /**
     * Serializers presize hash tables, which changes their iteration order. In a traced session the
     * tables grow like the user's originals, so that a different order is not mistaken for lost
     * state.
     */
    private static void installHashTables(Patches patches) {
        String flink = "org.apache.flink.api.common.typeutils.base.";
        String kryo = "com.esotericsoftware.kryo.serializers.";
        Map.of(
                        flink + "MapSerializer",
                        "newHashMap",
                        flink + "SetSerializer",
                        "<init>\\(I\\)",
                        kryo + "MapSerializer",
                        "create\\(",
                        kryo + "CollectionSerializer",
                        "create\\(")
                .forEach((type, member) -> patches.filter(type, member, Randomness::emptyTable));
    }

    private static Object emptyTable(Object sized) {
        Class<?> type = sized.getClass();
        if (!Sandbox.isTraced || type != HashMap.class && type != HashSet.class) {
            return sized;
        }
        Sandbox.used(Influence.MAP_ORDER);
        return type == HashMap.class ? new HashMap<>() : new HashSet<>();
    }

    /**
     * Returns a stable hash. Most JDK enums keep theirs: they were in hash tables before the agent
     * ran.
     */
    private static Integer hash(Enum<?> constant) {
        if (constant == disturbedEnum) {
            return ~constant.name().hashCode();
        }
        boolean isByName = constant.getClass().getClassLoader() != null
                || constant instanceof TimeUnit
                || constant.getClass().getName().startsWith("java.time.");
        return isByName ? constant.name().hashCode() : null;
    }

    /**
     * Replaces `SecureRandom.nextBytes`. SHA1PRNG is left alone, since jobs derive keys from its
     * seed.
     */
    private static Object fill(Object[] call) {
        Class<?> caller = Sandbox.caller();
        if (!isSeededFor(caller) || ((SecureRandom) call[0]).getAlgorithm().equals("SHA1PRNG")) {
            return null;
        }
        new SplittableRandom(drawFor(caller)).nextBytes((byte[]) call[1]);
        return call[1];
    }

    private static long draw() {
        Class<?> caller = Sandbox.caller();
        return isSeededFor(caller) ? drawFor(caller) : mix(UNREPEATED.incrementAndGet());
    }

    private static boolean isSeededFor(Class<?> caller) {
        String name = caller.getName();
        return Sandbox.request != null
                && !Packages.JDK.contain(name)
                && !Packages.CLIENTS.contain(name)
                && !Packages.TRULY_RANDOM.contain(name);
    }

    /** Returns the next seeded number for the running operator and the calling class. */
    private static long drawFor(Class<?> caller) {
        Threads.stopIfRetired();
        Request request = Sandbox.request;
        Operator running = Sandbox.operator();
        // Names of lambdas and generated classes contain numbers that depend on earlier jobs.
        String name = JobCode.holdsGeneratedCode(caller.getClassLoader())
                ? ""
                : (caller.isHidden() ? caller.getNestHost() : caller).getName();
        // Only one session runs a shared class's initialiser, so its seed must not matter.
        if (!JobCode.isUsers(caller) && Sandbox.initialisesSharedClass()) {
            return next(0, new Site("<clinit>", name));
        }
        if (JobCode.isJobs(caller)) {
            Sandbox.used(Influence.RANDOM);
        }
        return next(request.seed, new Site(running == null ? "" : running.label, name));
    }

    private static long next(long seed, Site site) {
        AtomicLong state = Sandbox.request.draws.computeIfAbsent(
                site,
                absent -> new AtomicLong(
                        mix(mix(seed) + site.operator.hashCode()) + site.caller.hashCode()));
        return mix(state.addAndGet(GOLDEN_RATIO));
    }

    private static long mix(long value) {
        return new SplittableRandom(value).nextLong();
    }
}
