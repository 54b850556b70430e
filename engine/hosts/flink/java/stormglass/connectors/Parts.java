package stormglass.connectors;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.ObjectOutputStream;
import java.lang.invoke.SerializedLambda;
import java.util.ArrayList;
import java.util.List;
import java.util.function.UnaryOperator;
import java.util.stream.Stream;
import org.apache.flink.util.InstantiationUtil;
import stormglass.sandbox.Reflection;

/** Finds and replaces the objects inside a source or a sink, by serializing it. */
final class Parts {
    private Parts() {}

    /** Returns the contained objects of a type, outermost first. */
    static <T> List<T> find(Object whole, Class<T> type) throws IOException {
        List<T> found = new ArrayList<>();
        serialize(whole, part -> {
            if (type.isInstance(part)) {
                found.add(type.cast(part));
            }
            return part;
        });
        return found;
    }

    /**
     * Returns all contained objects, including Class fields, which serialization does not report.
     */
    static List<Object> all(Object whole) throws IOException {
        return find(whole, Object.class).stream()
                .flatMap(part -> Stream.concat(
                        Stream.of(part), Reflection.values(part).filter(Class.class::isInstance)))
                .toList();
    }

    /**
     * Returns a deep copy with `exchange` applied to each object. Lambdas appear as
     * SerializedLambda.
     */
    static <T> T copy(T whole, UnaryOperator<Object> exchange) throws Exception {
        return InstantiationUtil.deserializeObject(serialize(whole, exchange), Contexts.loader());
    }

    static boolean implementsInterface(Object part, Class<?> type) {
        return part instanceof SerializedLambda lambda
                ? lambda.getFunctionalInterfaceClass().replace('/', '.').equals(type.getName())
                : type.isInstance(part);
    }

    private static byte[] serialize(Object whole, UnaryOperator<Object> exchange)
            throws IOException {
        ByteArrayOutputStream bytes = new ByteArrayOutputStream();
        try (ObjectOutputStream stream = new ObjectOutputStream(bytes) {
            {
                enableReplaceObject(true);
            }

            @Override
            protected Object replaceObject(Object part) {
                return exchange.apply(part);
            }
        }) {
            stream.writeObject(whole);
        }
        return bytes.toByteArray();
    }
}
