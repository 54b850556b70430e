package stormglass.samples;

import java.io.InputStream;
import java.lang.invoke.SerializedLambda;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.function.Function;
import java.util.function.Predicate;
import java.util.regex.Pattern;
import org.apache.commons.lang3.StringUtils;
import org.apache.flink.table.types.logical.RowType;
import org.apache.flink.util.function.FunctionWithException;
import org.objectweb.asm.Type;
import org.objectweb.asm.tree.AbstractInsnNode;
import org.objectweb.asm.tree.LdcInsnNode;
import org.objectweb.asm.tree.MethodNode;
import stormglass.jvm.ClassFiles;
import stormglass.samples.Values.Variant;
import stormglass.sandbox.JobCode;
import stormglass.sandbox.Reflection;
import stormglass.sandbox.Sandbox;
import stormglass.sandbox.Texts;

/**
 * Generates sample input in every format that a source might accept. The survey (`survey.rs`) then runs the job on each sample, and picks the one that reaches the most operators.
 *
 * <p>A probe is a short sample whose strings are unique markers. Running the job on probes reveals which fields it reads, and {@link Field} records them.
 */
public final class Samples {
    private static final int MAX_CLASSES = 3;
    private static final int RECORDS_OF_PROBE = 30;
    /** The timestamp patterns to try. Null means a number. */
    private static final List<String> TIMES = Arrays.asList(
            "yyyy-MM-dd'T'HH:mm:ss.SSS'Z'", Values.OF_SQL, "yyyy-MM-dd'T'HH:mm:ss", null);

    private final int source;
    private final boolean areProbes;
    private final Predicate<String> isUnique;
    private final Set<Class<?>> classes = new LinkedHashSet<>();
    /** The distinct samples so far, each a list of serialized records. */
    private final Set<List<ByteBuffer>> found = new LinkedHashSet<>();

    private Samples(int source, boolean areProbes, Predicate<String> isUnique) {
        this.source = source;
        this.areProbes = areProbes;
        this.isUnique = isUnique;
    }

    /**
     * Returns a predicate that matches the `index`-th distinct id field name that it sees; none for
     * -1.
     */
    public static Predicate<String> idAt(int index) {
        List<String> ids = new ArrayList<>();
        return name -> {
            if (name.endsWith("id") && !ids.contains(name)) {
                ids.add(name);
            }
            return index >= 0 && ids.indexOf(name) == index;
        };
    }

    /**
     * Returns the candidate samples for a source. `parts` are the objects of the source and its
     * downstream operators, nearest first.
     */
    public static List<List<ByteBuffer>> of(
            int source, List<Object> parts, boolean areProbes, Predicate<String> isUnique)
            throws Exception {
        Samples samples = new Samples(source, areProbes, isUnique);
        String name = "record of source " + source;
        Field record = Field.named(name);
        Function<Values, Object> asUsed = values -> values.asUsed(name, Map.class, 0);
        // Stop guessing once the real usage is known: wrong guesses would reach a dead-letter sink.
        if (record.members.isEmpty() && !JobCode.isUsers(record.type)) {
            samples.guess(parts);
        }
        samples.add(values -> bytes(Texts.show(asUsed.apply(values))));
        if (JobCode.isUsers(record.type)) {
            samples.addInSnakeCase(asUsed);
        }
        return List.copyOf(samples.found);
    }

    /** Adds samples for the record types that `parts` suggest: user classes, Avro schemas and SQL row types. Plain numbers come last. */
    private void guess(List<Object> parts) throws Exception {
        for (Object part : parts) {
            addClassesNamedIn(
                    part instanceof SerializedLambda lambda
                            ? find(lambda.getImplClass()).orElse(Object.class)
                            : part.getClass());
            if (part instanceof Class<?> type && JobCode.isUsers(type)) {
                classes.add(type);
            } else if (Reflection.isFlinks(part, "AvroDeserializationSchema")) {
                Reflection.call(
                        Reflection.supertype(part.getClass(), ".AvroDeserializationSchema"),
                        part,
                        "checkAvroInitialized");
                addAvro(Reflection.read(part, "reader"));
            }
        }
        // Keep only plausible record types. A function's own class is named only to create its
        // logger.
        classes.removeIf(type -> type.isEnum()
                || Reflection.instanceFields(type).isEmpty()
                || parts.stream().anyMatch(type::isInstance));
        for (Class<?> type : classes.stream().limit(MAX_CLASSES).toList()) {
            if (Reflection.supertype(type, "avro.specific.SpecificRecord") != null) {
                addAvro(Reflection.send(type, "getClassSchema"));
            }
            if (Reflection.supertype(type, "protobuf.Message") == null) {
                addText(values -> values.of("", type, 0));
            } else {
                add(values -> Reflection.send(
                        values.message(Reflection.send(type, "newBuilder"), 0), "toByteArray"));
            }
        }
        for (Object row :
                parts.stream().filter(RowType.class::isInstance).limit(1).toList()) {
            addText(values -> values.of("", (RowType) row));
            add(values ->
                    bytes(Texts.show(Map.of("op", "c", "after", values.of("", (RowType) row)))));
        }
        add(values -> bytes("" + values.row()));
    }

    /** Finds the classes that the code gives to a library, as for `readValue`. */
    private void addClassesNamedIn(Class<?> type) throws Exception {
        if (!JobCode.isUsers(type) || type.isArray() || type.isHidden()) {
            return;
        }
        String file = Type.getInternalName(type) + ".class";
        try (InputStream code = type.getClassLoader().getResourceAsStream(file)) {
            for (MethodNode method : ClassFiles.read(code.readAllBytes()).methods) {
                for (AbstractInsnNode step : method.instructions) {
                    if (step instanceof LdcInsnNode load && load.cst instanceof Type named) {
                        find(named.getInternalName()).ifPresent(classes::add);
                    }
                }
            }
        }
    }

    /** A class of the user, by its name in a class file. */
    private static Optional<Class<?>> find(String name) {
        try {
            Class<?> type = Sandbox.job().mainLoader().loadClass(name.replace('/', '.'));
            return JobCode.isUsers(type) ? Optional.of(type) : Optional.empty();
        } catch (ClassNotFoundException | LinkageError absent) {
            return Optional.empty();
        }
    }

    private void addAvro(Object schema) throws Exception {
        add(values -> Avro.encode(schema, values, Avro.HEADER));
        add(values -> Avro.encode(schema, values, new byte[0]));
    }

    /**
     * Adds a JSON sample. The first and most likely type is also added in snake case and as CSV.
     */
    private void addText(Function<Values, Object> record) throws Exception {
        if (!(record.apply(Values.ofRow(0)) instanceof Map<?, ?> first) || first.isEmpty()) {
            return;
        }
        boolean isFirst = found.isEmpty();
        add(values -> bytes(Texts.show(record.apply(values))));
        if (isFirst) {
            addInSnakeCase(record);
            add(values ->
                    bytes(StringUtils.join(((Map<?, ?>) record.apply(values)).values(), ",")));
        }
    }

    private void addInSnakeCase(Function<Values, Object> record) throws Exception {
        Pattern capitalInName = Pattern.compile("(?<=[a-z])[A-Z](?=\\w*\":)");
        add(values -> bytes(capitalInName
                .matcher(Texts.show(record.apply(values)))
                .replaceAll(capital -> "_" + capital.group().toLowerCase(Locale.ROOT))));
    }

    /** Adds a sample for each variant and timestamp pattern. `form` serializes one record. */
    private void add(FunctionWithException<Values, byte[], Exception> form) throws Exception {
        int size = areProbes ? RECORDS_OF_PROBE : Values.RECORDS;
        for (Variant variant : Variant.values()) {
            if ((variant == Variant.PROBE) != areProbes) {
                continue;
            }
            for (String pattern : areProbes ? TIMES.subList(0, 2) : TIMES) {
                List<ByteBuffer> records = new ArrayList<>();
                for (int row = 0; row < size; row++) {
                    Values values = new Values(source, row, pattern, variant, isUnique);
                    records.add(ByteBuffer.wrap(form.apply(values)));
                }
                found.add(records);
            }
        }
    }

    private static byte[] bytes(String text) {
        return text.getBytes(StandardCharsets.UTF_8);
    }
}
