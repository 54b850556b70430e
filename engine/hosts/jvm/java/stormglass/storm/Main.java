package stormglass.storm;

import java.io.Serializable;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.BiFunction;
import org.apache.storm.generated.StormTopology;
import org.slf4j.Logger;
import org.slf4j.helpers.FormattingTuple;
import org.slf4j.helpers.MessageFormatter;
import stormglass.scheduler.Adapter;
import stormglass.scheduler.Hooks;

/**
 * Starts one Storm process: the user's `main`, or a worker. The system properties `stormglass.*`
 * come from `scenarios/adapters/applications/src/run/storm.rs`.
 */
public final class Main {
    /** Makes a patched void method return immediately. */
    private static final Object DONE = true;

    public static void main(String[] arguments) throws Throwable {
        Adapter.register(Main::onHook);
        if (System.getProperty("stormglass.executors") != null) {
            Workers.start();
            return;
        }
        try {
            var main = Class.forName(System.getProperty("stormglass.main"))
                    .getMethod("main", String[].class);
            main.setAccessible(true);
            main.invoke(null, (Object) arguments);
        } catch (InvocationTargetException failure) {
            throw failure.getCause();
        }
    }

    /**
     * Handles a Storm method that `Adapter` intercepts. Returns null to let the method run, or else
     * its result. `call` holds the receiver and the arguments.
     */
    @SuppressWarnings("unchecked")
    private static Object onHook(String name, Object[] call) {
        switch (name) {
            case "submitTopologyAs" -> {
                Nimbus.submit(
                        (String) call[1], (Map<String, Object>) call[2], (StormTopology) call[3]);
                return DONE;
            }
            case "consumeImpl" -> Workers.awaitTuple(call[0]);
            case "tryPublishInternal", "tryPublishToOverflow" -> Hooks.notifyAll(call[0]);
            case "serialize" -> TracedTuple.beginWriting(call[1]);
            case "deserialize" -> TracedTuple.beginReading((byte[]) call[1]);
            case "uncaughtException" -> Observations.threw((Throwable) call[2]);
            case "finishBatch" -> TracedState.onFinish(call[1]);
            case "updateState" -> call[1] = TracedState.of(call[0], call[1]);
            default -> {
                return replacement(name, call);
            }
        }
        return null;
    }

    /** Returns the value that replaces the result of an intercepted call, or null to keep it. */
    private static Object replacement(String name, Object[] call) {
        return switch (name) {
            case "bytes" -> TracedTuple.withNumber((byte[]) call[0]);
            case "tuple" -> TracedTuple.of(call[0]);
            case "component" -> Workers.traced(call[0]);
            // Trident starts no batch beyond the configured number.
            case "isReady" -> (long) call[1] > setting("batches") ? false : null;
            case "logger" -> logger((String) call[1]);
            case "getLoggerLevels" -> new HashMap<>();
            // Each executor would check Storm's defaults, which is slow.
            case "getConfigClasses" -> List.of();
            // Heartbeats are those of the simulated cluster.
            default -> DONE;
        };
    }

    static long setting(String name) {
        return Long.getLong("stormglass." + name);
    }

    /**
     * A minimal logger, since Log4j would add a second to each start. Storm's own classes log only
     * errors.
     */
    private record Log(String name, boolean isOfStorm) implements InvocationHandler, Serializable {
        @Override
        public Object invoke(Object self, Method called, Object[] given) {
            String method = called.getName();
            List<String> levels = isOfStorm ? List.of("error") : List.of("error", "warn", "info");
            if (levels.contains(method) && given[0] instanceof String pattern) {
                Object[] rest = Arrays.copyOfRange(given, 1, given.length);
                FormattingTuple text = MessageFormatter.arrayFormat(
                        pattern, rest.length == 1 && rest[0] instanceof Object[] all ? all : rest);
                System.out.println(method.toUpperCase() + " " + text.getMessage());
                if (text.getThrowable() != null) {
                    text.getThrowable().printStackTrace();
                }
            }
            return switch (method) {
                case "getName", "toString" -> name;
                case "hashCode" -> 0;
                default ->
                    method.startsWith("is")
                            ? levels.stream().anyMatch(method.toLowerCase()::contains)
                            : null;
            };
        }
    }

    private static Object logger(String name) {
        boolean isOfStorm = name.matches("org\\.apache\\.storm\\.(?!starter|flux\\.wrappers).*");
        return Proxy.newProxyInstance(
                Main.class.getClassLoader(),
                new Class<?>[] {Logger.class},
                new Log(name, isOfStorm));
    }

    /** Returns an object whose methods are answered by their names and arguments. */
    static <T> T proxy(Class<T> type, BiFunction<String, Object[], Object> answer) {
        return type.cast(Proxy.newProxyInstance(
                Main.class.getClassLoader(),
                new Class<?>[] {type},
                (self, method, given) -> answer.apply(method.getName(), given)));
    }
}
