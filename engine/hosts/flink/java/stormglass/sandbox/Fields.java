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

/**
 * Inspects the fields of user functions, to find data that is kept outside Flink state or that a
 * state serializer loses.
 */
public final class Fields {
    /** Maximum number of Flink wrapper objects between an operator and the user's function. */
    private static final int MAX_WRAPPERS = 6;

    /** Types of fields that hold Flink's handles or loggers, and not the user's data. */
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
    /** Types other than Function that are, or may hold, the user's code. */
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

    /** A field and its value as text. `name` is `Class.field`. */
    public record Shown(String name, boolean isStatic, String text) {}

    /**
     * The fields that an operator sets once after `open` from a random number or the clock, such as
     * an instance id. They do not depend on the input, so a correct restore sets them anew.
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

        /** A field of one function that may be such a field, with its initial and latest value. */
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

            /**
             * Whether the value is unchanged, or changed first in a call that used randomness or
             * the clock.
             */
            boolean staysDrawn(boolean hasDrawn) {
                Object before = last;
                last = Reflection.get(field, owner);
                return Objects.equals(before, last) || hasDrawn && Objects.equals(before, initial);
            }
        }

        private final List<Slot> slots = new ArrayList<>();
        /** The number of calls that used randomness or the clock since the last `forget`. */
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

        /** Stops tracking the fields that the latest call changed in any other way. */
        public void onCall(Set<Influence> used) {
            boolean hasDrawn = used.contains(Influence.RANDOM) || used.contains(Influence.CLOCK);
            drawingCalls += hasDrawn ? 1 : 0;
            slots.removeIf(slot -> !slot.staysDrawn(hasDrawn));
        }

        /**
         * Resets these fields. If the operator used randomness in several calls, only UUIDs can be
         * told apart from input data.
         */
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

    /**
     * Returns the user's functions, triggers and similar objects in a StreamOperator, which may be
     * one of them itself.
     */
    public static List<Object> functionsOf(Object operator) {
        List<Object> functions = new ArrayList<>();
        findFunctions(operator, 0, functions);
        return functions;
    }

    /** Returns the fields of the user's functions in a StreamOperator. */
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

    /** Whether the value is a function or similar, rather than data or another part of the task. */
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

    /** Describes what a serializer round trip changes in a value; null if nothing. */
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
