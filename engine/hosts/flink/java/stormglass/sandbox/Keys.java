package stormglass.sandbox;

import java.lang.reflect.Array;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.lang.reflect.ParameterizedType;
import java.lang.reflect.Type;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Date;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.stream.IntStream;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.api.common.typeutils.base.ListSerializer;
import org.apache.flink.api.java.typeutils.runtime.PojoSerializer;
import org.apache.flink.api.java.typeutils.runtime.RowSerializer;
import org.apache.flink.api.java.typeutils.runtime.TupleSerializerBase;
import org.apache.flink.api.java.typeutils.runtime.kryo.KryoSerializer;
import org.apache.flink.types.Row;

/**
 * Finds key types whose hash code differs between processes. It compares the hashes of sample keys
 * that differ only in the identity of one part, so a `hashCode` that ignores the part raises no
 * false alarm.
 */
public final class Keys {
    private static final int MAX_DEPTH = 5;
    private static final List<Object> PLAIN_VALUES = List.of(
            "a",
            1,
            1L,
            1.0,
            1.0f,
            (short) 1,
            (byte) 1,
            'a',
            true,
            BigDecimal.ONE,
            BigInteger.ONE,
            Instant.EPOCH,
            LocalDate.EPOCH,
            LocalDateTime.MIN,
            new Date(0),
            new UUID(0, 0));

    /** The parts that are hashed by identity, by their path. All samples share them. */
    private final Map<List<String>, Object> suspects = new LinkedHashMap<>();

    /** The field names from the key to the part that is being built. */
    private final List<String> path = new ArrayList<>();

    /** Describes the part of the key with an unstable hash, or returns null if there is none. */
    public static String unstablePart(TypeSerializer<?> key) {
        try {
            return new Keys().search(key);
        } catch (RuntimeException | LinkageError sampleIsRefused) {
            return null;
        } finally {
            Randomness.disturbedEnum = null;
        }
    }

    /** Replaces one suspect after another with a new object, and describes the first whose replacement changes the key's hash. */
    private String search(TypeSerializer<?> key) {
        int hash = sample(key).hashCode();
        for (List<String> place : List.copyOf(suspects.keySet())) {
            Object part = suspects.remove(place);
            // The next sample creates the removed part anew. An enum constant cannot be recreated,
            // so its hash is changed instead.
            Randomness.disturbedEnum = part;
            if (sample(key).hashCode() != hash) {
                String subject = place.isEmpty()
                        ? "the key"
                        : "the key's part `" + String.join(".", place) + "`";
                return subject + " is " + describe(part) + ", whose hash differs between processes";
            }
        }
        return null;
    }

    private static String describe(Object part) {
        if (part instanceof Enum<?> constant) {
            return "the enum " + constant.getDeclaringClass().getSimpleName();
        }
        String name = Fields.shortName(part.getClass());
        return part.getClass().isArray() ? "the array " + name : "a " + name + " without hashCode";
    }

    private Object sample(TypeSerializer<?> type) {
        if (type instanceof TupleSerializerBase<?> tuple) {
            return tuple.createInstance(positions(type));
        } else if (type instanceof RowSerializer) {
            return Row.of(positions(type));
        } else if (type instanceof ListSerializer<?> list) {
            return Collections.singletonList(at("element", list.getElementSerializer()));
        } else if (type instanceof PojoSerializer) {
            return pojo(type);
        } else if (type instanceof KryoSerializer) {
            return sample((Class<?>) Reflection.read(type, "type"));
        }
        Object plain = type.createInstance();
        return plain == null || !isHashedByIdentity(plain.getClass())
                ? plain
                : sample(plain instanceof Enum<?> own ? own.getDeclaringClass() : plain.getClass());
    }

    private Object[] positions(TypeSerializer<?> type) {
        TypeSerializer<?>[] parts = (TypeSerializer<?>[]) Reflection.read(type, "fieldSerializers");
        return IntStream.range(0, parts.length)
                .mapToObj(i -> at("f" + i, parts[i]))
                .toArray();
    }

    /** Builds a sample POJO from its serializer, which alone knows the actual type arguments. */
    private Object pojo(TypeSerializer<?> type) {
        Object pojo = sample((Class<?>) Reflection.read(type, "clazz"));
        Field[] fields = (Field[]) Reflection.read(type, "fields");
        TypeSerializer<?>[] parts = (TypeSerializer<?>[]) Reflection.read(type, "fieldSerializers");
        for (int i = 0; i < fields.length; i++) {
            if (pojo != null && Reflection.get(fields[i], pojo) == null) {
                Reflection.set(fields[i], pojo, at(fields[i].getName(), parts[i]));
            }
        }
        return pojo;
    }

    /** Builds a sample of a Java type. Returns null if the type does not tell what the value is. */
    private Object sample(Type type) {
        if (type instanceof ParameterizedType generic) {
            return container((Class<?>) generic.getRawType(), generic.getActualTypeArguments());
        }
        if (!(type instanceof Class<?> plain) || plain == Object.class) {
            return null;
        } else if (plain.isEnum()) {
            return suspect(plain.getEnumConstants()[0]);
        } else if (plain.isArray()) {
            return array(plain.getComponentType());
        } else if (Packages.JDK.contain(plain.getName())
                || Modifier.isAbstract(plain.getModifiers())) {
            return PLAIN_VALUES.stream().filter(plain::isInstance).findFirst().orElse(null);
        }
        return object(plain, List.of());
    }

    private Object array(Class<?> elementType) {
        Object array = Array.newInstance(elementType, 1);
        Object shared = suspect(array);
        if (shared instanceof Object[] elements) {
            elements[0] = at("element", elementType);
        }
        return shared;
    }

    private Object container(Class<?> type, Type[] arguments) {
        if (type.isAssignableFrom(ArrayList.class)) {
            return new ArrayList<>(Collections.singleton(at("element", arguments[0])));
        } else if (type.isAssignableFrom(LinkedHashSet.class)) {
            return new LinkedHashSet<>(Collections.singleton(at("element", arguments[0])));
        } else if (type.isAssignableFrom(LinkedHashMap.class)) {
            return new LinkedHashMap<>(
                    Collections.singletonMap(at("key", arguments[0]), at("value", arguments[1])));
        } else if (type == Optional.class) {
            return Optional.ofNullable(at("value", arguments[0]));
        }
        return Packages.JDK.contain(type.getName()) || Modifier.isAbstract(type.getModifiers())
                ? null
                : object(type, List.of(arguments));
    }

    private Object object(Class<?> type, List<Type> arguments) {
        Object blank = Reflection.allocate(type);
        Object object = isHashedByIdentity(type) ? suspect(blank) : blank;
        for (Field field : Reflection.instanceFields(type)) {
            int variable = List.of(type.getTypeParameters()).indexOf(field.getGenericType());
            Type actual = variable < 0 || arguments.isEmpty()
                    ? field.getGenericType()
                    : arguments.get(variable);
            if (!Modifier.isTransient(field.getModifiers())) {
                Reflection.set(field, object, at(field.getName(), actual));
            }
        }
        return object;
    }

    /** Returns the shared object for the current path, which is `fresh` if there is none yet. */
    private Object suspect(Object fresh) {
        return suspects.computeIfAbsent(List.copyOf(path), absent -> fresh);
    }

    /** Builds a sample of the part `name` below the current path. `type` is a Type or a TypeSerializer. */
    private Object at(String name, Object type) {
        if (path.size() == MAX_DEPTH) {
            return null;
        }
        path.add(name);
        Object part = type instanceof Type own ? sample(own) : sample((TypeSerializer<?>) type);
        path.remove(path.size() - 1);
        return part;
    }

    private static boolean isHashedByIdentity(Class<?> type) {
        try {
            Class<?> declarer = type.getMethod("hashCode").getDeclaringClass();
            return declarer == Object.class || declarer == Enum.class;
        } catch (NoSuchMethodException isInterface) {
            return false;
        }
    }
}
