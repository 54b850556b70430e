package stormglass.scheduler;

import java.lang.reflect.InvocationTargetException;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.stream.Stream;
import stormglass.jvm.Patches;

/**
 * Patches the Kafka libraries, which all instances share: client settings, logging, and RocksDB.
 */
final class KafkaClients {
    private static final String COMMON = "org.apache.kafka.common.";
    private static final String INTERCEPTORS =
            "org.apache.kafka.clients.producer.internals.ProducerInterceptors";

    static void install(Patches patches) {
        Agent.instead(
                patches,
                COMMON + "config.AbstractConfig",
                "<init>\\(.*Map;.*Map;Z\\)",
                (me, call) -> call[2] = withSettings(me.instance, call[1], (Map<?, ?>) call[2]));
        patches.instead(COMMON + "config.AbstractConfig", "logAll", call -> Agent.DONE);
        // All instances would have the same names in JMX.
        patches.instead(COMMON + "utils.AppInfoParser", "(un)?registerAppInfo", call -> Agent.DONE);
        patches.instead(
                COMMON + "metrics.JmxReporter",
                "init\\(|metric(Change|Removal)",
                call -> Agent.DONE);
        Agent.instead(patches, "org.rocksdb.RocksDB", "storeOptionsInstance", (me, call) -> {
            me.instance.databases.add(call[0]);
            return null;
        });
        installLog(patches);
        // No broker sees a record that the producer refuses, and the client does not log it.
        patches.before(INTERCEPTORS, "onSendError\\(", call -> {
            if (call[3].getClass().getName().equals(COMMON + "errors.RecordTooLargeException")) {
                Events.note("refused", Events.encode((String) invoke(call[1], "topic")));
            }
        });
    }

    /** Gives the shared libraries a no-op logger, patched so that it still prints errors. */
    private static void installLog(Patches patches) {
        patches.instead("org.slf4j.LoggerFactory", "getLogger\\(Ljava/lang/String;", call -> {
            Class<?> factory = StackWalker.getInstance(StackWalker.Option.RETAIN_CLASS_REFERENCE)
                    .walk(frames -> frames.map(StackWalker.StackFrame::getDeclaringClass)
                            .filter(type -> type.getClassLoader() != null)
                            .findFirst()
                            .get());
            return ClassPath.isShared(factory.getClassLoader())
                    ? silentLogger(factory)
                    : Adapter.call("logger", call);
        });
        patches.before("org.slf4j.helpers.NOPLogger", "error\\(Ljava/lang/String;", call -> {
            if (ClassPath.isShared(call[0].getClass().getClassLoader())) {
                printError(call);
            }
        });
    }

    private static Object silentLogger(Class<?> factory) {
        try {
            Class<?> logger = factory.getClassLoader().loadClass("org.slf4j.helpers.NOPLogger");
            return logger.getField("NOP_LOGGER").get(null);
        } catch (ReflectiveOperationException missing) {
            throw new IllegalStateException(missing);
        }
    }

    /** Formats and prints an SLF4J `error` call, with the causes of a trailing exception. */
    private static void printError(Object[] call) {
        String text = (String) call[1];
        Stream<Object> given = Stream.of(call)
                .skip(2)
                .flatMap(one -> one instanceof Object[] all ? Stream.of(all) : Stream.of(one));
        for (Object argument : given.toList()) {
            int at = text.indexOf("{}");
            if (at >= 0) {
                text = text.substring(0, at) + argument + text.substring(at + 2);
            } else if (argument instanceof Throwable error) {
                for (; error != null; error = error.getCause()) {
                    text += "\nCaused by: " + error;
                }
            }
        }
        System.err.println("ERROR " + text);
    }

    /** Returns a client's settings, overridden by those of its instance that the client knows. */
    private static Map<?, ?> withSettings(Instance instance, Object definition, Map<?, ?> given) {
        Set<?> known = (Set<?>) invoke(definition, "names");
        Map<Object, Object> all = new HashMap<>(given);
        instance.settings.forEach((name, value) -> {
            if (known.contains(name)) {
                all.put(name, value);
                Events.note("setting", Events.encode(name));
            }
        });
        return all.equals(given) ? given : all;
    }

    /** Calls a method without arguments, of a class that the host cannot name. */
    static Object invoke(Object target, String method) {
        try {
            return target.getClass().getMethod(method).invoke(target);
        } catch (InvocationTargetException failure) {
            throw new IllegalStateException(failure.getCause());
        } catch (ReflectiveOperationException missing) {
            throw new IllegalStateException(missing);
        }
    }
}
