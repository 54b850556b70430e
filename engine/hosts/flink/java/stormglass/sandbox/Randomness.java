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
 * Seeds what the job leaves unseeded. Such a generator has no state: each number follows from the
 * request's seed, so that a restored task draws the same as one that has lived on.
 */
final class Randomness {
    private static final AtomicLong UNREPEATED = new AtomicLong(System.nanoTime());
    private static final long GOLDEN_RATIO = 0x9E37_79B9_7F4A_7C15L;

    /** This constant has another hash for a moment, to see whether a key depends on it. */
    static volatile Object disturbedEnum;

    /** Each has its own stream, so that lazy work elsewhere does not shift it. */
    record Site(String operator, String caller) {}

    static void install(Patches patches) throws ReflectiveOperationException {
        Unseeded.install(patches, Randomness::draw, Time::wasJustRead);
        installHashTables(patches);
        patches.instead("java.security.SecureRandom", "nextBytes", Randomness::fill);
        patches.instead("java.lang.Enum", "hashCode", call -> hash((Enum<?>) call[0]));
        // Flink's datagen draws from it. Its seed is the sum of these two.
        String generator = "org.apache.commons.math3.random.RandomDataGenerator";
        patches.filter(generator, "currentTimeMillis", real -> draw());
        patches.filter(generator, "identityHashCode", real -> 0);
    }

    /**
     * Serializers choose the capacity of a hash table, and so change its order. In a trace it grows
     * as the user's original did, so that the order is not taken for lost state.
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

    /** Most enums of the JDK keep their hash: they were in hash tables before the agent ran. */
    private static Integer hash(Enum<?> constant) {
        if (constant == disturbedEnum) {
            return ~constant.name().hashCode();
        }
        boolean isByName = constant.getClass().getClassLoader() != null
                || constant instanceof TimeUnit
                || constant.getClass().getName().startsWith("java.time.");
        return isByName ? constant.name().hashCode() : null;
    }

    /** SHA1PRNG is left alone, since jobs derive keys from its seed. */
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

    private static long drawFor(Class<?> caller) {
        Threads.stopIfRetired();
        Request request = Sandbox.request;
        Operator running = Sandbox.operator();
        // The names of lambdas and of generated classes have numbers that depend on the past.
        String name = JobCode.holdsGeneratedCode(caller.getClassLoader())
                ? ""
                : (caller.isHidden() ? caller.getNestHost() : caller).getName();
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
