package stormglass.samples;

import java.lang.annotation.Annotation;
import java.lang.reflect.Modifier;
import java.lang.reflect.ParameterizedType;
import java.lang.reflect.Type;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalTime;
import java.time.ZoneOffset;
import java.time.ZonedDateTime;
import java.time.format.DateTimeFormatter;
import java.time.temporal.Temporal;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Date;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.SplittableRandom;
import java.util.StringJoiner;
import java.util.UUID;
import java.util.function.Predicate;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.commons.lang3.ClassUtils;
import org.apache.commons.lang3.StringUtils;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.type.TypeFactory;
import org.apache.flink.table.types.logical.ArrayType;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.RowType;
import stormglass.sandbox.JobCode;
import stormglass.sandbox.Reflection;

/**
 * Generates the field values of one sample record. Fields with the same name match across sources,
 * and timestamps increase.
 *
 * <p>`pattern` formats timestamps as text, or is null for numbers. `source` counts from 0, or is
 * -1. `isUnique` selects, by plain name, further id fields whose values do not repeat.
 *
 * <p>A probe is a sample that is run only to learn how the job reads its input. Its strings are marks: unique markers by which a field is recognised when the job uses its value.
 */
public record Values(
        int source, int row, String pattern, Variant variant, Predicate<String> isUnique) {
    /** How the strings and numbers of a sample are chosen. */
    enum Variant {
        /** A string is one of the constants that the job compares it with. */
        CONSTANTS,
        /** A string may also match no constant, and some numbers are large. */
        MIXED,
        /** A string is always its first constant, which may decide the type of other fields. */
        FIRST,
        /** A string is guessed from its field name, and constants are ignored. */
        PLAIN,
        /** Like MIXED, but each string that is not a constant is the mark of its {@link Field}. */
        PROBE;

        boolean isMixed() {
            return this == MIXED || this == PROBE;
        }
    }

    public static final int RECORDS = 200;
    /** Number of keys, which are used round-robin. Keep it equal to the number in `survey.rs`. */
    private static final int KEYS = 5;
    /** Number of records after which the last two keys change. */
    private static final int KEY_LIFETIME = 40;
    /** Number of records by which a source changes one of these two keys earlier than the next source does. */
    private static final int LEAD = 15;

    private static final int MAX_DEPTH = 4;
    /** Matches the plain names of timestamp fields. `edat` is the end of names such as `createdAt`. */
    private static final Predicate<String> TIME = Pattern.compile(
                    ".*(time(stamp)?|date|edat|millis)(ms|utc)?|(event)?ts(ms)?")
            .asMatchPredicate();
    /** Matches the plain names of ids that identify a record, and so must not repeat. */
    private static final Predicate<String> UNIQUE =
            Pattern.compile("(event|transaction|txn?|message|request|uu)?id").asMatchPredicate();

    private static final Pattern SEPARATOR = Pattern.compile("[^A-Za-z0-9]");
    /** The SQL timestamp pattern. With it, numeric timestamps are in seconds. */
    static final String OF_SQL = "yyyy-MM-dd HH:mm:ss";

    /** Returns the name in lower case and without separators. */
    static String plain(String name) {
        return SEPARATOR.matcher(name).replaceAll("").toLowerCase(Locale.ROOT);
    }

    static Values ofRow(int row) {
        return new Values(-1, row, OF_SQL, Variant.PLAIN, name -> false);
    }

    /** Returns a row of SQL literals, with unique values in the key columns. */
    public static String sqlRow(List<RowType.RowField> fields, List<String> key, int row) {
        StringJoiner tuple = new StringJoiner(", ", "(", ")");
        for (RowType.RowField field : fields) {
            String name = key.contains(field.getName()) ? "id" : field.getName();
            Object value = ofRow(row).of(name, field.getType());
            tuple.add(
                    value instanceof String
                            ? "'" + value + "'"
                            : value instanceof List ? "ARRAY[]" : "" + value);
        }
        return tuple.toString();
    }

    /** Returns the record's timestamp. Records are 1 s apart and end at the start of a run. */
    long millis() {
        return 1_700_000_000_000L - 1_000L * (RECORDS - row);
    }

    ZonedDateTime time() {
        return Instant.ofEpochMilli(millis()).atZone(ZoneOffset.UTC);
    }

    private String time(String form) {
        return DateTimeFormatter.ofPattern(form).format(time());
    }

    String uuid(String name) {
        return new UUID(0, number(name, false)).toString();
    }

    String constant(Class<?> enumeration) {
        return ((Enum<?>) oneOf(List.of(enumeration.getEnumConstants()))).name();
    }

    /**
     * Picks a value so that each key cycles through all of them, and keys end on different ones.
     */
    private <T> T oneOf(List<T> all) {
        return all.get((row / KEYS + row % KEYS) % all.size());
    }

    /**
     * Guesses a string from the field name. The default is digits, which also parse as a number.
     */
    String text(String name) {
        boolean isTime = TIME.test(plain(name));
        long digits = isTime ? millis() : id(name);
        return text(name, isTime && pattern != null ? time(pattern) : "" + digits);
    }

    /**
     * Returns a string. The field's parser format and then its constants take precedence over
     * `guess`.
     */
    private String text(String name, String guess) {
        Field field = Field.named(name);
        if (field.form != null) {
            return field.form.apply(this, name);
        }
        List<String> choices = new ArrayList<>(field.constants);
        if (variant == Variant.CONSTANTS && !choices.isEmpty()) {
            return oneOf(choices);
        }
        // Some date parsers do not report marks, so one probe uses the guessed value instead.
        boolean isGuessed = OF_SQL.equals(pattern) && TIME.test(plain(name));
        choices.add(variant == Variant.PROBE && !isGuessed ? field.mark : guess);
        // A probe ends at its first exception, which an unexpected string may cause.
        if (variant == Variant.FIRST || variant == Variant.PROBE && row == 0) {
            return choices.get(0);
        }
        // Each field makes its own random choice, because a filter may require one constant and
        // reject another.
        int draw = new SplittableRandom(plain(name).hashCode() + row).nextInt(choices.size());
        return variant == Variant.PLAIN ? guess : choices.get(draw);
    }

    /** Guesses a number from the field name: a timestamp, an id, or a value from 1 to 89. In mixed variants, every 11th such value is 1,000 times larger. */
    long number(String name, boolean isLong) {
        if (TIME.test(plain(name)) && isLong) {
            return OF_SQL.equals(pattern) ? millis() / 1_000 : millis();
        }
        boolean isOutlier = variant.isMixed() && row % 11 == 10;
        return plain(name).endsWith("id")
                ? id(name)
                : (row * 37 % 89 + 1) * (isOutlier ? 1_000 : 1);
    }

    /**
     * Returns an id. New keys, and one source running ahead, make records wait for their join
     * partners throughout the sample.
     */
    private int id(String name) {
        int key = row % KEYS;
        // The last two keys are replaced every KEY_LIFETIME records. Even and odd sources each lead
        // for one of them.
        boolean changes = source >= 0 && key >= KEYS - 2;
        int place = row + (changes && key % 2 == source % 2 ? LEAD : 0);
        return 1
                + (UNIQUE.or(isUnique).test(plain(name))
                        ? place
                        : changes ? key + place / KEY_LIFETIME * KEYS : key);
    }

    /**
     * Returns a JSON value that fits the job's uses of a field, or one of `type` if it has none.
     */
    Object asUsed(String name, Class<?> type, int depth) {
        Field field = Field.named(name);
        Class<?> used = field.type == String.class ? type : field.type;
        boolean isMap = Map.class.isAssignableFrom(used);
        Object value = isMap ? Map.of() : of(name, used, depth);
        if (isMap || !field.members.isEmpty()) {
            Map<Object, Object> all = new LinkedHashMap<>();
            // A class may reject the unknown key and end the probe, so the first records omit it.
            if (variant == Variant.PROBE && (!JobCode.isUsers(used) || row > KEYS)) {
                all.put(field.key(), 0);
            }
            all.putAll(value instanceof Map<?, ?> own ? own : Map.of());
            field.members.forEach((member, isRead) -> {
                // The job may drop records that have a member whose presence it only tests.
                if (depth < MAX_DEPTH && (isRead || !variant.isMixed() || row % 2 == 0)) {
                    all.computeIfAbsent(member, absent -> asUsed(member, String.class, depth + 1));
                }
            });
            value = all;
        }
        return field.isArray ? Stream.ofNullable(value).toList() : value;
    }

    Object of(String name, LogicalType type) {
        if (type instanceof RowType columns) {
            Map<String, Object> all = new LinkedHashMap<>();
            columns.getFields()
                    .forEach(column ->
                            all.put(column.getName(), of(column.getName(), column.getType())));
            return all;
        }
        return type instanceof ArrayType array
                ? List.of(of(name, array.getElementType()))
                : of(name, type.getDefaultConversion(), 0);
    }

    /** Returns a JSON value for a Java type, or null if there is none. */
    Object of(String name, Type generic, int depth) {
        Class<?> type = ClassUtils.primitiveToWrapper(TypeFactory.rawClass(generic));
        if (type == Boolean.class) {
            return row % 3 > 0;
        } else if (Number.class.isAssignableFrom(type)) {
            return number(name, type == Long.class || type == Double.class);
        } else if (type.isAssignableFrom(String.class)) {
            return text(name);
        } else if (type == UUID.class) {
            return uuid(name);
        } else if (type.isEnum()) {
            return constant(type);
        } else if (type == LocalDate.class || type == LocalTime.class) {
            return text(name, time(type == LocalDate.class ? "yyyy-MM-dd" : "HH:mm:ss"));
        } else if (Temporal.class.isAssignableFrom(type) || Date.class.isAssignableFrom(type)) {
            return pattern == null ? millis() : text(name, time(pattern));
        } else if (Collection.class.isAssignableFrom(type) || type.isArray()) {
            Type item = generic instanceof ParameterizedType list
                    ? list.getActualTypeArguments()[0]
                    : type.getComponentType();
            return Stream.ofNullable(item == null ? null : of(name, item, depth))
                    .toList();
        } else if (Map.class.isAssignableFrom(type)) {
            // Fill only a raw map, or one from strings to strings or objects.
            boolean takesKey = generic.getTypeName()
                    .matches("[^<]*(<java.lang.String, java.lang.(String|Object)>)?");
            return takesKey ? asUsed(name, Map.class, depth) : Map.of();
        }
        return JobCode.isUsers(type) && depth < MAX_DEPTH ? fields(type, depth) : null;
    }

    /** Returns a JSON object for a user class, with the field names that its Jackson or Gson annotations give. */
    private Map<String, Object> fields(Class<?> type, int depth) {
        Map<String, Object> all = new LinkedHashMap<>();
        for (var field : Reflection.instanceFields(type)) {
            String name = field.getName();
            for (Annotation mark : field.getAnnotations()) {
                if (mark.annotationType().getSimpleName().matches("JsonProperty|SerializedName")) {
                    name = StringUtils.defaultIfEmpty(Reflection.send(mark, "value"), name);
                }
            }
            if (!Modifier.isTransient(field.getModifiers()) && !field.isSynthetic()) {
                all.put(name, of(field.getName(), field.getGenericType(), depth + 1));
            }
        }
        return all;
    }

    /** Fills a Protobuf builder, and returns its message. */
    Object message(Object builder, int depth) {
        Object type = Reflection.ask(builder, "getDescriptorForType");
        for (Object field : (List<?>) Reflection.ask(type, "getFields")) {
            String name = Reflection.send(field, "getName");
            boolean isLeftOut = depth > MAX_DEPTH || (boolean) Reflection.ask(field, "isRepeated");
            Object value =
                    switch (isLeftOut ? "" : "" + Reflection.ask(field, "getJavaType")) {
                        case "STRING" -> text(name);
                        case "INT" -> (int) number(name, false);
                        case "LONG" ->
                            name.equals("seconds") ? millis() / 1_000 : number(name, true);
                        case "FLOAT" -> (float) number(name, false);
                        case "DOUBLE" -> (double) number(name, false);
                        case "MESSAGE" ->
                            message(
                                    Reflection.send(builder, "newBuilderForField", field),
                                    depth + 1);
                        default -> null;
                    };
            if (value != null) {
                Reflection.send(builder, "setField", field, value);
            }
        }
        return Reflection.ask(builder, "buildPartial");
    }
}
