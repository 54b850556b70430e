package stormglass.connectors;

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import org.apache.flink.api.common.serialization.AbstractDeserializationSchema;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.api.common.typeutils.base.StringSerializer;
import org.apache.flink.api.java.typeutils.runtime.PojoSerializer;
import org.apache.flink.api.java.typeutils.runtime.RowSerializer;
import org.apache.flink.api.java.typeutils.runtime.TupleSerializerBase;
import org.apache.flink.api.java.typeutils.runtime.kryo.KryoSerializer;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.annotation.JsonAutoDetect;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.annotation.PropertyAccessor;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.flink.table.runtime.typeutils.RowDataSerializer;
import org.apache.flink.table.types.DataType;
import org.apache.flink.types.Row;
import org.apache.flink.util.jackson.JacksonMapperFactory;
import stormglass.sandbox.Failure;
import stormglass.sandbox.Reflection;
import stormglass.sandbox.Sandbox;
import stormglass.sandbox.Texts;

/**
 * Deserializes an input line as a string or as JSON. Fields of tuples and rows are matched by
 * position.
 */
final class JsonSchema extends AbstractDeserializationSchema<Object> {
    private final TypeSerializer<?> type;
    private transient ObjectMapper mapper;

    JsonSchema(TypeSerializer<?> type) {
        super(Object.class);
        this.type = type;
    }

    @Override
    public Object deserialize(byte[] line) {
        String text = new String(line, StandardCharsets.UTF_8);
        try {
            return type instanceof StringSerializer ? text : convert(mapper().readTree(text), type);
        } catch (IOException | RuntimeException cause) {
            // While the simulator tries sample inputs on a watched job, an exception makes it try
            // the next format.
            throw Sandbox.fail(
                    Sandbox.job().isWatched() ? Failure.Kind.EXCEPTION : Failure.Kind.UNSUPPORTED,
                    "the line `" + Texts.brief(text) + "` must be JSON with the fields of the "
                            + "replaced source's type: " + cause.getMessage());
        }
    }

    private ObjectMapper mapper() {
        if (mapper == null) {
            mapper = JacksonMapperFactory.createObjectMapper()
                    .setVisibility(PropertyAccessor.FIELD, JsonAutoDetect.Visibility.ANY);
        }
        return mapper;
    }

    private Object convert(JsonNode json, TypeSerializer<?> target) throws IOException {
        if (target instanceof TupleSerializerBase<?> tuple) {
            return tuple.createInstance(fields(json, tuple.getFieldSerializers()));
        }
        if (target instanceof RowSerializer) {
            return Row.of(fields(json, Reflection.read(target, "fieldSerializers")));
        }
        if (target instanceof RowDataSerializer) {
            return tableRow(json, Rows.tableType(target));
        }
        return mapper.treeToValue(json, classOf(target));
    }

    private static Class<?> classOf(TypeSerializer<?> target) {
        if (target instanceof PojoSerializer) {
            return Reflection.read(target, "clazz");
        }
        return target instanceof KryoSerializer
                ? Reflection.read(target, "type")
                : target.createInstance().getClass();
    }

    private Object[] fields(JsonNode json, TypeSerializer<?>[] types) throws IOException {
        List<Object> fields = new ArrayList<>();
        for (JsonNode field : withSize(json, types.length)) {
            fields.add(convert(field, types[fields.size()]));
        }
        return fields.toArray();
    }

    private Object tableRow(JsonNode json, DataType table) throws IOException {
        List<DataType> columns = table.getChildren();
        List<Object> fields = new ArrayList<>();
        for (JsonNode field : withSize(json, columns.size())) {
            fields.add(mapper.treeToValue(field, columns.get(fields.size()).getConversionClass()));
        }
        return Rows.converter(table).toInternal(Row.of(fields.toArray()));
    }

    private static JsonNode withSize(JsonNode json, int size) throws IOException {
        if (json.size() != size) {
            throw new IOException(json + " has " + json.size() + " fields, not " + size);
        }
        return json;
    }
}
