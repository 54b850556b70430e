package stormglass.sandbox;

import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.util.Collection;
import java.util.Collections;
import java.util.HashMap;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.PriorityQueue;
import java.util.Set;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.apache.flink.api.java.tuple.Tuple;
import org.apache.flink.table.data.RowData;

/** Finds the innermost difference between an object and its copy from a serializer round trip. */
final class Comparison {
    private final Set<Object> seen = Collections.newSetFromMap(new IdentityHashMap<>());

    /** Describes the difference, or returns null if there is none. */
    String difference(String place, Object value, Object copy) {
        if (value == null || copy == null) {
            return value == copy ? null : changed(place, value, copy);
        }
        // RowData has several representations, and its serializer contains no user code.
        if (value instanceof RowData) {
            return null;
        }
        if (losesClass(value, copy)) {
            return place + " is a " + Fields.shortName(value.getClass()) + " and comes back as a "
                    + Fields.shortName(copy.getClass());
        }
        String inner = seen.add(value) ? inParts(place, value, copy) : null;
        return inner != null || Texts.show(value).equals(Texts.show(copy))
                ? inner
                : changed(place, value, copy);
    }

    /**
     * Whether the copy's class matters. Any list will do, but a collection may lose its ordering.
     */
    private static boolean losesClass(Object value, Object copy) {
        return value.getClass() != copy.getClass()
                && (JobCode.isUsers(value.getClass())
                        || Texts.isOrderedSetOrMap(value)
                        || value instanceof PriorityQueue
                        || value instanceof Set != copy instanceof Set);
    }

    /** Returns the first difference among map values, elements or fields, or null. */
    private String inParts(String place, Object value, Object copy) {
        Stream<String> differences = Stream.empty();
        if (value instanceof Map<?, ?> map && copy instanceof Map<?, ?> copied) {
            Map<?, ?> other = new HashMap<>(copied);
            differences = map.entrySet().stream()
                    .filter(entry -> other.containsKey(entry.getKey()))
                    .map(entry -> difference(
                            "a value in " + place, entry.getValue(), other.get(entry.getKey())));
        } else if (value instanceof List<?> list && copy instanceof List<?> other) {
            return inParts(place, list.toArray(), other.toArray());
        } else if (value instanceof Object[] array && copy instanceof Object[] other) {
            differences = IntStream.range(0, Math.min(array.length, other.length))
                    .mapToObj(i -> difference("an element of " + place, array[i], other[i]));
        } else if (value.getClass() == copy.getClass()
                && !(value instanceof Collection)
                && (JobCode.isUsers(value.getClass()) || value instanceof Tuple)) {
            differences = Reflection.instanceFields(value.getClass()).stream()
                    .map(field -> difference(
                            describe(field),
                            Reflection.get(field, value),
                            Reflection.get(field, copy)));
        }
        return differences.filter(Objects::nonNull).findFirst().orElse(null);
    }

    private static String describe(Field field) {
        return (Modifier.isTransient(field.getModifiers()) ? "the transient field " : "the field ")
                + Fields.name(field);
    }

    private static String changed(String place, Object value, Object copy) {
        return place + " is " + Texts.brief(value) + " and comes back as " + Texts.brief(copy);
    }
}
