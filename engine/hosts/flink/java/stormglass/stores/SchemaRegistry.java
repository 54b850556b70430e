package stormglass.stores;

import java.lang.reflect.Field;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.WeakHashMap;
import org.apache.flink.util.function.FunctionUtils;
import stormglass.jvm.Patches;
import stormglass.sandbox.Failure;
import stormglass.sandbox.Operator;
import stormglass.sandbox.Reflection;
import stormglass.sandbox.Sandbox;

/**
 * A stub for Confluent Schema Registry. The id of a registered schema is its hash, so it does not
 * depend on the order of tasks. Any other id resolves to the user's file `schemas/ID.avsc`, or else
 * to the job's reader schema.
 */
public final class SchemaRegistry {
    private static final String CLIENT =
            "io.confluent.kafka.schemaregistry.client.rest.RestService";
    private static final String SHADED = "org.apache.flink.avro.registry.confluent.shaded.";
    /** The deserializer that each operator has used last. */
    private static final Map<Operator, Object> DESERIALIZERS = new WeakHashMap<>();

    private SchemaRegistry() {}

    public static void install(Patches patches) {
        patches.before(
                "org.apache.flink.formats.avro.RegistryAvroDeserializationSchema",
                "deserialize\\(",
                call -> DESERIALIZERS.put(Sandbox.operator(), call[0]));
        for (String client : List.of(CLIENT, SHADED + CLIENT)) {
            patches.instead(
                    client,
                    "sendHttpRequest",
                    FunctionUtils.uncheckedFunction(SchemaRegistry::answer));
        }
    }

    /**
     * Answers an HTTP request of the client, or returns null to let the real request proceed.
     * `call` holds the client, URL, method, body, headers and the answer's type.
     */
    private static Object answer(Object[] call) throws Exception {
        URI url = URI.create((String) call[1]);
        Map<String, Object> answer = new HashMap<>();
        if (Sandbox.job().mayReach(url.getHost())) {
            return null;
        } else if (call[2].equals("POST") && url.getPath().contains("/subjects/")) {
            answer.put("id", Arrays.hashCode((byte[]) call[3]) >>> 1);
        } else if (url.getPath().contains("/schemas/ids/")) {
            Path file = Path.of("schemas", Path.of(url.getPath()).getFileName() + ".avsc");
            Object own = Reflection.readOrNull(DESERIALIZERS.get(Sandbox.operator()), "reader");
            if (own == null && !Files.exists(file)) {
                throw Sandbox.fail(
                        Failure.Kind.UNSUPPORTED,
                        "the job asks the registry for a schema: put it into " + file);
            }
            answer.put("schema", Files.exists(file) ? Files.readString(file) : own.toString());
        } else {
            return null;
        }
        Field mapper = call[0].getClass().getDeclaredField("jsonDeserializer");
        mapper.setAccessible(true);
        return Reflection.send(mapper.get(call[0]), "convertValue", answer, call[5]);
    }
}
