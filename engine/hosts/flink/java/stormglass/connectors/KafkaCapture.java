package stormglass.connectors;

import java.lang.reflect.Method;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.nio.charset.StandardCharsets;
import java.util.Base64;
import java.util.Map;
import org.apache.flink.api.common.TaskInfo;
import org.apache.flink.api.common.eventtime.TimestampAssigner;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;
import stormglass.sandbox.Reflection;

/** Replaces a Kafka sink: runs the sink's serializer and captures the records as rows. */
abstract class KafkaCapture extends SinkNodes.Drain {
    final Object schema;

    private KafkaCapture(Object schema) {
        this.schema = schema;
    }

    /** Serializes a record into a row of the sink with this index; null if the serializer skips it. */
    abstract JobSink.Row row(int sink, StreamRecord<?> record) throws Exception;

    private static Object schemaContext() {
        return Contexts.plain(SerializationSchema.InitializationContext.class);
    }

    private static Long timestamp(StreamRecord<?> record) {
        return record.getTimestamp() == TimestampAssigner.NO_TIMESTAMP
                ? null
                : record.getTimestamp();
    }

    /** Converts a ProducerRecord, which may be null, to a row. */
    private static JobSink.Row producedRow(int sink, Object produced) throws Exception {
        if (produced == null) {
            return null;
        }
        Class<?> type = produced.getClass();
        return keyedRow(
                sink,
                type.getMethod("key").invoke(produced),
                type.getMethod("value").invoke(produced));
    }

    private static JobSink.Row keyedRow(int sink, Object key, Object value) {
        boolean isTombstone = value == null;
        return new JobSink.Row(
                sink,
                key == null ? null : text((byte[]) key),
                isTombstone ? "null" : text((byte[]) value),
                isTombstone);
    }

    private static String text(byte[] bytes) {
        try {
            return StandardCharsets.UTF_8
                    .newDecoder()
                    .decode(ByteBuffer.wrap(bytes))
                    .toString();
        } catch (CharacterCodingException notText) {
            return "base64:" + Base64.getEncoder().encodeToString(bytes);
        }
    }

    /** Captures a KafkaSink. */
    static final class OfSink extends KafkaCapture {
        private transient Method serialize;
        private transient Object context;

        OfSink(Object sink) {
            super(Reflection.read(sink, "recordSerializer"));
        }

        @Override
        public void open() throws Exception {
            TaskInfo task = getRuntimeContext().getTaskInfo();
            Map<String, Object> answers = Map.of(
                    "getParallelInstanceId", task.getIndexOfThisSubtask(),
                    "getNumberOfParallelInstances", task.getNumberOfParallelSubtasks(),
                    "getPartitionsForTopic", new int[] {0});
            serialize = Reflection.interfaceMethod(schema, "serialize", 3);
            context = Reflection.stub(
                    serialize.getParameterTypes()[1], (method, arguments) -> answers.get(method));
            Reflection.callInterface(schema, "open", schemaContext(), context);
        }

        @Override
        JobSink.Row row(int sink, StreamRecord<?> record) throws Exception {
            return producedRow(
                    sink,
                    Reflection.invoke(
                            serialize, schema, record.getValue(), context, timestamp(record)));
        }
    }

    /** Captures a FlinkKafkaProducer, which supports two kinds of serialization schema. */
    static final class OfProducer extends KafkaCapture {
        private final Object keyedSchema;

        OfProducer(Object producer) {
            super(Reflection.read(producer, "kafkaSchema"));
            keyedSchema = Reflection.read(producer, "keyedSchema");
        }

        @Override
        public void open() throws Exception {
            if (schema == null) {
                return;
            }
            if (Reflection.isFlinks(schema, "KafkaSerializationSchemaWrapper")) {
                Reflection.write(schema, "partitioner", null);
            }
            Reflection.callInterface(schema, "open", schemaContext());
        }

        @Override
        JobSink.Row row(int sink, StreamRecord<?> record) throws Exception {
            Object value = record.getValue();
            return schema != null
                    ? producedRow(
                            sink,
                            Reflection.callInterface(schema, "serialize", value, timestamp(record)))
                    : keyedRow(
                            sink,
                            Reflection.callInterface(keyedSchema, "serializeKey", value),
                            Reflection.callInterface(keyedSchema, "serializeValue", value));
        }
    }
}
