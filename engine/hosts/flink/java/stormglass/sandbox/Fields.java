package stormglass.sandbox;

import java.io.IOException;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.time.Instant;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.UUID;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.flink.api.common.accumulators.Accumulator;
import org.apache.flink.api.common.eventtime.TimestampAssigner;
import org.apache.flink.api.common.functions.RuntimeContext;
import org.apache.flink.api.common.serialization.DeserializationSchema;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.api.common.state.State;
import org.apache.flink.api.common.state.StateDescriptor;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.api.connector.sink2.Committer;
import org.apache.flink.api.connector.sink2.SinkWriter;
import org.apache.flink.core.memory.DataInputDeserializer;
import org.apache.flink.core.memory.DataOutputSerializer;
import org.apache.flink.metrics.Metric;
import org.apache.flink.metrics.MetricGroup;
import org.apache.flink.streaming.api.windowing.assigners.WindowAssigner;
import org.apache.flink.streaming.api.windowing.evictors.Evictor;
import org.apache.flink.streaming.api.windowing.triggers.Trigger;
import org.apache.flink.streaming.runtime.tasks.ProcessingTimeService;
import org.apache.flink.table.functions.UserDefinedFunction;
import org.apache.flink.util.Collector;

/** What an operator remembers outside of Flink's state, and what its state does not remember. */
public final class Fields {
    /** How many objects of Flink may lie between an operator and the user's function. */
    private static final int MAX_WRAPPERS = 6;

    private static final List<Class<?>> PLUMBING = List.of(
            State.class,
            StateDescriptor.class,
            Metric.class,
            MetricGroup.class,
            Accumulator.class,
            RuntimeContext.class,
            Collector.class,
            TypeSerializer.class,
            TypeInformation.class,
            ProcessingTimeService.class,
            org.slf4j.Logger.class,
            java.util.logging.Logger.class);
    private static final List<Class<?>> CODE = List.of(
            Trigger.class,
            Evictor.class,
            WindowAssigner.class,
            StateDescriptor.class,
            SinkWriter.class,
            Committer.class,
            SerializationSchema.class,
            DeserializationSchema.class,
            TimestampAssigner.class,
            UserDefinedFunction.class);

    /** `name` is `Class.field`. */
    public record Shown(String name, boolean isStatic, String text) {}

    /**
     * The fields that an operator sets once after `open`, from a random number or the clock, such
     * as the id of an instance. They hold no input, and a correct restore draws them again.
     */
    public static final class Drawn {
        private static final Pattern UUID_TEXT =
                Pattern.compile("\\p{XDigit}{8}(-?\\p{XDigit}{4}){6}");
        private static final List<Class<?>> TYPES = List.of(
                String.class,
                UUID.class,
                Instant.class,
                long.class,
                Long.class,
                int.class,
                Integer.class,
                double.class,
                Double.class);

        private static final class Slot {
            final Field field;
            final Object owner;
            final Object initial;
            Object last;

            Slot(Field field, Object owner) {
                this.field = field;
                this.owner = owner;
                initial = Reflection.get(field, owner);
                last = initial;
            }

            /** Whether the value is unchanged, or has its first change in a call that has drawn. */
            boolean staysDrawn(boolean hasDrawn) {
                Object before = last;
                last = Reflection.get(field, owner);
                return Objects.equals(before, last) || hasDrawn && Objects.equals(before, initial);
            }
        }

        private final List<Slot> slots = new ArrayList<>();
        private int drawingCalls;

        /** Takes a StreamOperator that has just been opened. */
        public Drawn(Object operator) {
            for (Object function : functionsOf(operator)) {
                Reflection.instanceFields(function.getClass()).stream()
                        .filter(field -> JobCode.isUsers(field.getDeclaringClass()))
                        .filter(field -> !Modifier.isFinal(field.getModifiers()))
                        .filter(field -> TYPES.contains(field.getType()))
                        .forEach(field -> slots.add(new Slot(field, function)));
            }
        }

        public void onCall(Set<Influence> used) {
            boolean hasDrawn = used.contains(Influence.RANDOM) || used.contains(Influence.CLOCK);
            drawingCalls += hasDrawn ? 1 : 0;
            slots.removeIf(slot -> !slot.staysDrawn(hasDrawn));
        }

        /** If an operator draws in many calls, only a UUID is told from data of its input. */
        public void forget() throws IllegalAccessException {
            for (Slot slot : slots) {
                if (drawingCalls == 1
                        || UUID_TEXT.matcher(String.valueOf(slot.last)).find()) {
                    slot.field.set(slot.owner, slot.initial);
                    slot.last = slot.initial;
                }
            }
            drawingCalls = 0;
        }
    }

    /** The user's functions, triggers and the like in a StreamOperator, which can be one itself. */
    public static List<Object> functionsOf(Object operator) {
        List<Object> functions = new ArrayList<>();
        findFunctions(operator, 0, functions);
        return functions;
    }

    /** Takes the StreamOperator. */
    public static List<Shown> ofOperator(Object operator) {
        Map<String, Shown> shown = new LinkedHashMap<>();
        for (Object function : functionsOf(operator)) {
            for (Field field : Reflection.instanceFields(function.getClass())) {
                if (JobCode.isUsers(field.getDeclaringClass()) && !isPlumbing(field.getType())) {
                    String text = Texts.ofField(Reflection.get(field, function));
                    shown.merge(
                            name(field),
                            new Shown(name(field), false, text),
                            (first, next) -> new Shown(first.name, false, first.text + " " + text));
                }
            }
            CodeScan.staticsUsedBy(function).forEach(field -> shown.put(field.name, field));
        }
        return List.copyOf(shown.values());
    }

    private static void findFunctions(Object holder, int depth, List<Object> found) {
        if (depth > MAX_WRAPPERS || found.stream().anyMatch(known -> known == holder)) {
            return;
        }
        if (JobCode.isUsers(holder.getClass())) {
            found.add(holder);
        }
        for (Field field : Reflection.instanceFields(holder.getClass())) {
            Object value = Reflection.get(field, holder);
            if (isCode(value) || value != null && servesConnector(value.getClass())) {
                findFunctions(value, depth + 1, found);
            }
        }
    }

    /** As opposed to data, such as the last record or key, and to the rest of the task. */
    private static boolean isCode(Object value) {
        return value instanceof org.apache.flink.api.common.functions.Function
                || CODE.stream().anyMatch(kind -> kind.isInstance(value));
    }

    private static boolean servesConnector(Class<?> type) {
        return Stream.of(type.getInterfaces())
                .anyMatch(role -> role.getName().startsWith("org.apache.flink.connector."));
    }

    static boolean isPlumbing(Class<?> type) {
        return PLUMBING.stream().anyMatch(plumbing -> plumbing.isAssignableFrom(type))
                || type.getName().startsWith("org.apache.log");
    }

    static String name(Field field) {
        Class<?> type = field.getDeclaringClass();
        String owner =
                type.isHidden() ? shortName(type.getNestHost()) + "$lambda" : shortName(type);
        return owner + "." + field.getName().replaceFirst("^val\\$", "");
    }

    static String shortName(Class<?> type) {
        return type.isAnonymousClass()
                ? type.getName().replaceFirst(".*\\.", "")
                : type.getSimpleName();
    }

    /** What a round trip through the serializer changes, as a phrase; null if nothing. */
    public static <T> String alteration(T value, TypeSerializer<T> serializer) {
        if (value == null) {
            return null;
        }
        T copy;
        try {
            TypeSerializer<T> own = serializer.duplicate();
            DataOutputSerializer bytes = new DataOutputSerializer(64);
            own.serialize(value, bytes);
            copy = own.deserialize(new DataInputDeserializer(bytes.wrapAsByteBuffer()));
        } catch (IOException | RuntimeException failure) {
            return "the serializer fails with " + failure.getClass().getSimpleName();
        }
        return new Comparison().difference("the value", value, copy);
    }
}
