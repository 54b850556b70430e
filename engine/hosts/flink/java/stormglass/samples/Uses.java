package stormglass.samples;

import java.text.DateFormat;
import java.time.format.DateTimeFormatter;
import java.util.Base64;
import java.util.Collection;
import java.util.Date;
import java.util.Map;
import stormglass.jvm.Patches;
import stormglass.sandbox.JobCode;

/**
 * Hooks that record in each {@link Field} what the job does with the field's mark.
 *
 * <p>A mark is the unique value that a field has in a probe record, by which the hooks recognise
 * the field. The recorded uses determine the sample input that is generated.
 */
public final class Uses {
    /** Generates a string that the intercepted parser accepts. */
    private interface Form {
        String write(Object[] call, Values values, String name);
    }

    private Uses() {}

    public static void install(Patches patches) {
        onParse(
                patches,
                "java.time.format.DateTimeFormatter",
                "parse(Best)?\\(",
                1,
                (call, values, name) -> ((DateTimeFormatter) call[0]).format(values.time()));
        onParse(
                patches,
                "java.text.DateFormat",
                "parse\\(",
                1,
                (call, values, name) -> ((DateFormat) call[0]).format(new Date(values.millis())));
        onParse(
                patches,
                "java.lang.Enum",
                "valueOf",
                2,
                (call, values, name) -> values.constant((Class<?>) call[1]));
        onParse(
                patches,
                "java.util.UUID",
                "fromString\\(",
                1,
                (call, values, name) -> values.uuid(name));
        onParse(
                patches,
                "java.util.Base64$Decoder",
                "decode\\(Ljava/lang/S",
                1,
                (call, values, name) -> Base64.getEncoder()
                        .encodeToString(new byte[] {(byte) (values.row() % 99 + 1)}));
    }

    /**
     * Intercepts a parser, and replaces a mark at argument `index` with valid text so that the job
     * continues.
     */
    private static void onParse(Patches patches, String type, String method, int index, Form form) {
        patches.before(type, method, call -> {
            Field field = Field.ofMark(call[index]);
            if (field != null) {
                field.form = (values, name) -> form.write(call, values, name);
                call[index] = form.write(call, Values.ofRow(0), "");
            }
        });
    }

    /** Records a comparison. One operand may be a set or a map of strings. */
    public static synchronized void onComparison(Object first, Object second) {
        Field field = Field.ofMark(second);
        if (field == null && Field.ofMark(first) != null) {
            Field.ofMark(first).compareWith(second);
        } else if (field != null && first instanceof Map<?, ?> map) {
            map.keySet().forEach(field::compareWith);
        } else if (field != null && first instanceof Collection<?> all) {
            all.forEach(field::compareWith);
        } else if (field != null) {
            field.compareWith(first);
        }
    }

    /** Records that a library maps a string, bytes or a JSON node to an object of this type. */
    public static synchronized void onMapping(Object json, Object type) {
        Field field = Field.ofJson(json);
        if (field != null
                && type instanceof Class<?> own
                && JobCode.isUsers(own)
                && !JobCode.isUsers(field.type)) {
            field.type = own;
        }
    }

    /**
     * Records a call on a JSON node or a map. `method` ends with the type to which the job casts
     * the result. Libraries use similar method names, such as `getAsLong` and `optLong`.
     */
    public static synchronized void onAccess(Object node, Object key, String method) {
        if (key instanceof String text && Field.hasMark(text)) {
            onComparison(node, key);
            return;
        }
        Field field = Field.ofJson(node);
        if (field == null) {
            return;
        }
        // A lookup by name or JSON pointer: record each member, and descend into it.
        if (key instanceof String path && !method.startsWith("as")) {
            for (String name : path.replaceFirst("^/", "").split("/")) {
                field.members.merge(name, !method.matches("has.*|containsKey"), Boolean::logicalOr);
                field = Field.named(name);
            }
        }
        // Infer the field's type from the name of the accessor.
        if (key instanceof Integer && method.matches("get.*|path")
                || method.matches(".*(Array|List).*|elements")) {
            field.isArray = true;
        } else if (method.matches("iterator|forEach")) {
            field.isArray |= field.members.isEmpty();
        } else if (method.matches("(?i).*(long|int|double|float|decimal|number).*")) {
            field.type = Long.class;
        } else if (method.matches("(?i).*boolean.*")) {
            field.type = Boolean.class;
        } else if (method.matches(".*(Object|Map).*") && field.type == String.class) {
            field.type = Map.class;
        }
    }
}
