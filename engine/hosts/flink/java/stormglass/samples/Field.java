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
 * How a job uses the input fields of one name. To find out, a probe record gives each string field
 * a unique marker value (its mark), and each object a first key that contains the mark.
 *
 * <p>The findings are used to generate sample input that the job accepts. A job is "watched" if its
 * classes are instrumented to report such uses (see `Uses`).
 */
final class Field {
    /** Marks are numeric, because a job may parse a string as a number. */
    private static final int FIRST_MARK = 1_234_500_000;

    private static final Pattern MARK = Pattern.compile("12345\\d{5}");
    private static final Pattern KEY = Pattern.compile("\\W*#(" + MARK + ")");
    private static final int MAX_CONSTANTS = 8;
    private static final int MAX_KEYS = 200;
    private static final Map<String, Field> BY_NAME = new ConcurrentHashMap<>();
    private static final Map<String, Field> BY_MARK = new ConcurrentHashMap<>();

    final String mark = "" + (FIRST_MARK + BY_MARK.size());
    /** The member names that the job has looked up in this field, and whether it read the value. */
    final Map<String, Boolean> members = new LinkedHashMap<>();
    /** The strings that the job has compared this field with. */
    final List<String> constants = new ArrayList<>();

    Class<?> type = String.class;
    boolean isArray;
    /** Generates a string that the field's parser accepts; null if the job has not parsed it. */
    BiFunction<Values, String, String> form;

    /** Returns the field with this name. It has no recorded uses unless the job is watched. */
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

    /** Returns the field whose mark is in a string, byte array, map, list or JSON node, or null. */
    static Field ofJson(Object value) {
        if (value instanceof String json) {
            Matcher key = KEY.matcher(json);
            return ofMark(key.lookingAt() ? key.group(1) : json);
        } else if (value instanceof byte[] bytes) {
            return ofJson(new String(bytes, UTF_8));
        } else if (value instanceof Map<?, ?> map) {
            // The map may be a large cache that contains records.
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
        // The JSON node of every library wraps one of the types above.
        return Reflection.values(value)
                .filter(wrapped -> wrapped instanceof Map
                        || wrapped instanceof List
                        || wrapped instanceof String)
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
