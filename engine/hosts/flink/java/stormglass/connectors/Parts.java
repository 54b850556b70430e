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

/** Finds and exchanges the objects that a source or a sink consists of, by serializing it. */
final class Parts {
    private Parts() {}

    /** The outermost first. */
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

    /** Also the classes in fields, which serialization does not pass on. */
    static List<Object> all(Object whole) throws IOException {
        return find(whole, Object.class).stream()
                .flatMap(part -> Stream.concat(
                        Stream.of(part), Reflection.values(part).filter(Class.class::isInstance)))
                .toList();
    }

    /** `exchange` sees a lambda as a SerializedLambda. */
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
