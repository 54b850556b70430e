package stormglass.sandbox;

import java.lang.reflect.Array;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.PriorityQueue;
import java.util.Queue;
import java.util.SortedMap;
import java.util.SortedSet;
import java.util.stream.Stream;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.core.io.JsonStringEncoder;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.runtime.typeutils.RowDataSerializer;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.RowType;

/**
 * Prints objects as JSON from their fields, because `toString` may omit fields or show an address.
 */
public final class Texts {
    private static final int BRIEF = 200;
    private static final int MAX_DEPTH = 2_000;
    /** Bounds the work on a graph with many paths to the same objects. */
    private static final int MAX_OBJECTS = 1_000_000;

    private enum Purpose {
        /**
         * Omits transient fields, whose values depend on whether the record has been serialized.
         */
        RECORD,
        /** Includes transient fields, but not the internals of mappers, clients and the like. */
        FIELD
    }

    private final StringBuilder out = new StringBuilder();
    private final List<Object> ancestors = new ArrayList<>();
    private final Purpose purpose;
    private final int limit;
    private int objectsLeft = MAX_OBJECTS;

    private Texts(Purpose purpose, int limit) {
        this.purpose = purpose;
        this.limit = limit;
    }

    /** A string as it is, and any other object as JSON. The kind of a row is left out. */
    public static String show(Object value) {
        return value instanceof String text
                ? text
                : new Texts(Purpose.RECORD, Integer.MAX_VALUE).part(value);
    }

    /**
     * Decodes RowData of any representation into its kind and values. Other values are unchanged.
     */
    public static Object decoded(Object value, TypeSerializer<?> serializer) {
        if (value instanceof RowData row && serializer instanceof RowDataSerializer) {
            RowType type = RowType.of((LogicalType[]) Reflection.read(serializer, "types"));
            return List.of(row.getRowKind().shortString(), Views.decode(row, type));
        }
        return value;
    }

    /** Prints RowData as a JSON object. */
    public static String show(RowData row, RowType type) {
        return show(Views.decode(row, type));
    }

    /** The first 200 characters at most. */
    public static String brief(Object value) {
        String text =
                value instanceof String own ? own : new Texts(Purpose.RECORD, BRIEF).part(value);
        if (text.length() <= BRIEF) {
            return text;
        }
        return text.substring(0, text.offsetByCodePoints(BRIEF - 2, -1)) + "...";
    }

    static String ofField(Object value) {
        return new Texts(Purpose.FIELD, Integer.MAX_VALUE).part(value);
    }

    static boolean isOrderedSetOrMap(Object value) {
        return value instanceof SortedMap
                || value instanceof LinkedHashMap
                || value instanceof SortedSet
                || value instanceof LinkedHashSet;
    }

    /** Returns the JSON of a value, and leaves `out` as it was. */
    private String part(Object value) {
        int start = out.length();
        write(value);
        String text = out.substring(start);
        out.setLength(start);
        return text;
    }

    private void write(Object value) {
        if (value instanceof String text) {
            quote(text);
        } else if (value == null || value instanceof Boolean) {
            out.append(value);
        } else if (value instanceof Number number && value.getClass().getClassLoader() == null) {
            out.append(Double.isFinite(number.doubleValue()) ? number : "\"" + number + "\"");
        } else if (value instanceof Views.Json json) {
            out.append(json.text());
        } else if (out.length() > limit || ancestors.size() > MAX_DEPTH || --objectsLeft < 0) {
            quote("...");
        } else if (isAncestor(value)) {
            quote("(cycle)");
        } else {
            ancestors.add(value);
            writeComposite(value);
            ancestors.remove(ancestors.size() - 1);
        }
    }

    private boolean isAncestor(Object value) {
        for (Object ancestor : ancestors) {
            if (ancestor == value) {
                return true;
            }
        }
        return false;
    }

    private void writeComposite(Object value) {
        Class<?> type = value.getClass();
        Object view = Views.view(value);
        if (view != value) {
            write(view);
        } else if (value instanceof Enum<?> constant && !mayHoldState(constant)) {
            quote(constant.name());
        } else if (value instanceof Map<?, ?> map) {
            writeMap(map);
        } else if (value instanceof Collection<?> elements) {
            writeCollection(elements);
        } else if (type.isArray()) {
            writeArray(value);
        } else if (isOpaque(value)) {
            quote("(opaque)");
        } else {
            writeFields(value);
        }
    }

    /** Whether an enum is a singleton with fields of its own. */
    private boolean mayHoldState(Enum<?> constant) {
        return purpose == Purpose.FIELD
                && JobCode.isUsers(constant.getClass())
                && Reflection.instanceFields(constant.getClass()).stream()
                        .anyMatch(field -> field.getDeclaringClass() != Enum.class);
    }

    /** Whether an object is infrastructure instead of data, so that its fields are not printed. */
    private boolean isOpaque(Object value) {
        Class<?> type = value.getClass();
        if (purpose == Purpose.FIELD) {
            return Fields.isPlumbing(type)
                    || !JobCode.isUsers(type) && !Packages.DATA.contain(type.getName());
        }
        return Packages.MACHINERY.contain(type.getName()) || value instanceof ClassLoader;
    }

    private void writeArray(Object array) {
        out.append('[');
        for (int i = 0; i < Array.getLength(array) && out.length() <= limit; i++) {
            out.append(i == 0 ? "" : ",");
            write(Array.get(array, i));
        }
        out.append(']');
    }

    /** Writes a collection. One without a defined order is sorted, so that equal collections print the same. */
    private void writeCollection(Collection<?> elements) {
        if (elements instanceof List
                || isOrderedSetOrMap(elements)
                || elements instanceof Queue && !(elements instanceof PriorityQueue)) {
            writeArray(elements.toArray());
        } else {
            List<String> parts =
                    Stream.of(elements.toArray()).map(this::part).sorted().toList();
            out.append('[').append(String.join(",", parts)).append(']');
        }
    }

    private void writeMap(Map<?, ?> map) {
        List<String> entries = new ArrayList<>();
        map.forEach((key, value) -> {
            String name = part(key);
            // A JSON key must be a string, so any other key is quoted.
            entries.add((name.startsWith("\"") ? name : part(name)) + ":" + part(value));
        });
        if (!isOrderedSetOrMap(map)) {
            Collections.sort(entries);
        }
        out.append('{').append(String.join(",", entries)).append('}');
    }

    private void writeFields(Object value) {
        out.append('{');
        int start = out.length();
        if (isVariant(value.getClass())) {
            out.append("\"@class\":");
            quote(Fields.shortName(value.getClass()));
        }
        for (Field field : Reflection.instanceFields(value.getClass())) {
            if (isShown(field)) {
                out.append(out.length() == start ? "\"" : ",\"").append(field.getName());
                out.append("\":");
                write(Reflection.get(field, value));
            }
        }
        out.append('}');
    }

    /**
     * Whether a class has a user-defined supertype. Its name is then printed, because a sibling class could have the same fields.
     */
    private static boolean isVariant(Class<?> type) {
        if (type.isHidden() || type == Object.class) {
            return false;
        }
        for (Class<?> role : type.getInterfaces()) {
            if (isRoleOfUser(role)) {
                return true;
            }
        }
        return isRoleOfUser(type.getSuperclass());
    }

    /**
     * Whether a supertype is the user's. Works with any class loader, so that rows print the same
     * on a MiniCluster.
     */
    private static boolean isRoleOfUser(Class<?> role) {
        return role.getClassLoader() != Texts.class.getClassLoader()
                && !role.getModule().isNamed()
                && !JobCode.isLibrary(role.getName());
    }

    private boolean isShown(Field field) {
        if (field.getDeclaringClass() == Enum.class) {
            return field.getType() == String.class;
        }
        if (purpose == Purpose.FIELD && JobCode.isUsers(field.getDeclaringClass())) {
            return !Fields.isPlumbing(field.getType());
        }
        return !Modifier.isTransient(field.getModifiers()) && !field.isSynthetic();
    }

    private void quote(String text) {
        out.append('"');
        JsonStringEncoder.getInstance().quoteAsString(text, out);
        out.append('"');
    }
}
