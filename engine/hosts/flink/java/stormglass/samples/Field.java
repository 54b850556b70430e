package stormglass.samples;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.BiFunction;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import stormglass.sandbox.JobCode;
import stormglass.sandbox.Reflection;
import stormglass.sandbox.Sandbox;

/**
 * The uses that a job has made of all fields with one name. In a probe, a text is the mark of its
 * field, and an object begins with a key that has the mark.
 */
final class Field {
    /** Marks are numbers, because a job may parse a text as one. */
    private static final int FIRST_MARK = 1_234_500_000;

    private static final Pattern MARK = Pattern.compile("12345\\d{5}");
    private static final Pattern KEY = Pattern.compile("\\W*#(" + MARK + ")");
    private static final int MAX_CONSTANTS = 8;
    private static final int MAX_KEYS = 200;
    private static final Map<String, Field> BY_NAME = new ConcurrentHashMap<>();
    private static final Map<String, Field> BY_MARK = new ConcurrentHashMap<>();

    final String mark = "" + (FIRST_MARK + BY_MARK.size());
    /** The names that the job has looked up in it: true if it has read the value. */
    final Map<String, Boolean> members = new LinkedHashMap<>();
    /** The texts with which the job has compared it. */
    final List<String> constants = new ArrayList<>();

    Class<?> type = String.class;
    boolean isArray;
    /** Writes a text that its parser takes, given its name; null if no parser has got it. */
    BiFunction<Values, String, String> form;

    /** A job that is not watched has no uses. */
    static Field named(String name) {
        if (!Sandbox.job().isWatched()) {
            return new Field();
        }
        Field field = BY_NAME.computeIfAbsent(Values.plain(name), absent -> new Field());
        BY_MARK.put(field.mark, field);
        return field;
    }

    /** The field whose mark a value is, or null. */
    static Field ofMark(Object value) {
        Field field = value instanceof String text ? BY_MARK.get(text) : null;
        return field != null && Sandbox.job().isWatched() ? field : null;
    }

    /** The field that a text, bytes, a map, a list or a node stand for, or null. */
    static Field ofJson(Object value) {
        if (value instanceof String json) {
            Matcher key = KEY.matcher(json);
            return ofMark(key.lookingAt() ? key.group(1) : json);
        } else if (value instanceof byte[] bytes) {
            return ofJson(new String(bytes, UTF_8));
        } else if (value instanceof Map<?, ?> map) {
            // A cache can be large, and can hold records.
            return map.keySet().stream()
                    .limit(MAX_KEYS)
                    .filter(key -> key instanceof String text && text.startsWith("#"))
                    .findFirst()
                    .map(Field::ofJson)
                    .orElse(null);
        } else if (value instanceof List<?> list) {
            return list.isEmpty() ? null : ofJson(list.get(0));
        } else if (value == null
                || value.getClass().getClassLoader() == null
                || JobCode.isUsers(value.getClass())) {
            return null;
        }
        // The node of each library wraps one of these.
        return Reflection.values(value)
                .filter(it -> it instanceof Map || it instanceof List || it instanceof String)
                .findFirst()
                .map(Field::ofJson)
                .orElse(null);
    }

    static boolean hasMark(String text) {
        return MARK.matcher(text).find();
    }

    String key() {
        return "#" + mark;
    }

    void compareWith(Object value) {
        if (value instanceof String text
                && !hasMark(text)
                && !constants.contains(text)
                && constants.size() < MAX_CONSTANTS) {
            constants.add(text);
        }
    }
}
