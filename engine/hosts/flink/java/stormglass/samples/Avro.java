package stormglass.samples;

import static stormglass.sandbox.Reflection.send;

import java.io.ByteArrayOutputStream;
import java.util.List;

/**
 * Writes a sample record in Avro, with the job's own Avro library. `encoder` is a BinaryEncoder.
 *
 * <p>That library is not on the host's class path, so `send` calls its methods by reflection.
 */
record Avro(Values values, Object encoder) {
    /** The magic byte of Confluent's format, and the id 1. */
    static final byte[] HEADER = {0, 0, 0, 0, 1};

    static byte[] encode(Object schema, Values values, byte[] header) throws Exception {
        Class<?> factory = schema.getClass()
                .getClassLoader()
                .loadClass(schema.getClass().getPackageName() + ".io.EncoderFactory");
        ByteArrayOutputStream bytes = new ByteArrayOutputStream();
        bytes.write(header);
        Object encoder = send(send(factory, "get"), "directBinaryEncoder", bytes, null);
        new Avro(values, encoder).write("", schema, 0);
        return bytes.toByteArray();
    }

    private void write(String name, Object schema, int depth) {
        boolean isTime = ("" + send(schema, "getProp", "logicalType")).contains("timestamp");
        switch (typeOf(schema)) {
            case "RECORD" ->
                list(schema, "getFields")
                        .forEach(field ->
                                write(send(field, "name"), send(field, "schema"), depth + 1));
            case "UNION" -> {
                List<?> branches = list(schema, "getTypes");
                // Avoid the null branch until depth 4, and then choose it, to end a recursive type.
                boolean skipsFirst = typeOf(branches.get(0)).equals("NULL") == depth < 4;
                int branch = skipsFirst ? branches.size() - 1 : 0;
                send(encoder, "writeIndex", branch);
                write(name, branches.get(branch), depth);
            }
            case "ENUM" ->
                send(
                        encoder,
                        "writeEnum",
                        values.row() % list(schema, "getEnumSymbols").size());
            case "STRING", "BYTES" -> send(encoder, "writeString", values.text(name));
            case "INT" -> send(encoder, "writeLong", values.number(name, false));
            case "LONG" -> send(encoder, "writeLong", values.number(isTime ? "time" : name, true));
            case "FLOAT" -> send(encoder, "writeFloat", values.number(name, false));
            case "DOUBLE" -> send(encoder, "writeDouble", values.number(name, false));
            case "BOOLEAN" -> send(encoder, "writeBoolean", values.row() % 3 > 0);
            case "FIXED" -> send(encoder, "writeFixed", new byte[send(schema, "getFixedSize")]);
            case "ARRAY", "MAP" -> send(encoder, "writeArrayEnd");
            default -> {}
        }
    }

    private static String typeOf(Object schema) {
        return ((Enum<?>) send(schema, "getType")).name();
    }

    private static List<?> list(Object schema, String getter) {
        return send(schema, getter);
    }
}
