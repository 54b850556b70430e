package stormglass.storm;

import java.lang.reflect.Array;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.util.*;
import java.util.stream.IntStream;
import stormglass.scheduler.Adapter;

/**
 * Writes the trace events defined in `scenarios/adapters/applications/src/storm/trace.rs`, with
 * their fields in order.
 */
public final class Observations {
    private static final int MAX_DEPTH = 6;
    private static final int MAX_TEXT = 200;
    /** Storm 2.5 switched to another JSON library. */
    private static final Class<?> JSON = find("net.minidev.json", "org.json.simple");

    /** The task that has last used the calling thread. */
    static final ThreadLocal<Integer> TASK = ThreadLocal.withInitial(() -> 0);

    static void send(String kind, Object... fields) {
        Adapter.observe(json(Map.of(kind, Arrays.asList(fields))));
    }

    static void threw(Throwable error) {
        StringJoiner text = new StringJoiner("; ");
        for (; error != null; error = error.getCause()) {
            boolean isWrapper = ("" + error.getCause()).equals(error.getMessage());
            text.add(isWrapper ? "" : error.toString().lines().findFirst().get());
        }
        send("threw", TASK.get(), text.toString().replaceAll("^(; )+", ""));
    }

    /** Whether a stream is the user's, and not one of acks, ticks, checkpoints or batches. */
    static boolean isData(String stream) {
        return !stream.startsWith("__") && !stream.startsWith("$");
    }

    /**
     * Returns the values of a tuple as texts without object addresses, which differ between runs.
     */
    static List<String> values(List<?> values) {
        return values.stream().map(Observations::text).toList();
    }

    static String text(Object value) {
        String text = text(value, 0);
        return text.length() <= MAX_TEXT
                ? text
                : text.substring(0, MAX_TEXT) + "..." + Integer.toHexString(text.hashCode());
    }

    private static String text(Object value, int depth) {
        if (value == null || depth > MAX_DEPTH) {
            return "null";
        }
        List<?> parts = parts(value);
        if (parts == null) {
            return value.toString();
        }
        var texts = parts.stream().map(part -> text(part, depth + 1));
        boolean hasOrder = !(value instanceof Map || value instanceof Set);
        return (hasOrder ? texts : texts.sorted()).toList().toString();
    }

    /** Returns the elements or fields of a value, or null if its own `toString` will do. */
    private static List<?> parts(Object value) {
        if (value instanceof String || value instanceof Number) {
            return null;
        } else if (value instanceof Map<?, ?> map) {
            return new ArrayList<>(map.entrySet());
        } else if (value instanceof Map.Entry<?, ?> entry) {
            return Arrays.asList(entry.getKey(), entry.getValue());
        } else if (value instanceof Collection<?> all) {
            return new ArrayList<>(all);
        } else if (value.getClass().isArray()) {
            int length = Array.getLength(value);
            return IntStream.range(0, length).mapToObj(i -> Array.get(value, i)).toList();
        }
        try {
            if (value.getClass().getMethod("toString").getDeclaringClass() != Object.class) {
                return null;
            }
            List<Object> parts = new ArrayList<>();
            for (Class<?> type = value.getClass(); type != null; type = type.getSuperclass()) {
                for (Field field : type.getDeclaredFields()) {
                    int skipped = Modifier.STATIC | Modifier.TRANSIENT;
                    if ((field.getModifiers() & skipped) == 0 && field.trySetAccessible()) {
                        parts.add(field.get(value));
                    }
                }
            }
            return parts;
        } catch (ReflectiveOperationException impossible) {
            throw new IllegalStateException(impossible);
        }
    }

    public static String json(Object value) {
        return (String) callJson("toJSONString", Object.class, value);
    }

    public static Object parse(String json) {
        return callJson("parse", String.class, json);
    }

    private static Object callJson(String method, Class<?> type, Object argument) {
        try {
            return JSON.getMethod(method, type).invoke(null, argument);
        } catch (ReflectiveOperationException failure) {
            throw new IllegalStateException(failure);
        }
    }

    private static Class<?> find(String... packages) {
        for (String name : packages) {
            try {
                return Class.forName("org.apache.storm.shade." + name + ".JSONValue");
            } catch (ClassNotFoundException absent) {
                // This release of Storm uses another of the packages.
            }
        }
        throw Adapter.refuse("the class path lacks `storm-shaded-deps` of Storm 2");
    }
}
