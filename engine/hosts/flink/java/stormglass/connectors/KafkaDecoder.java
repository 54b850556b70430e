package stormglass.connectors;

import java.lang.reflect.Constructor;
import java.lang.reflect.Method;
import java.util.Optional;
import java.util.stream.Stream;
import org.apache.flink.api.common.serialization.DeserializationSchema;
import org.apache.flink.api.connector.source.ReaderOutput;
import stormglass.sandbox.Failure;
import stormglass.sandbox.Reflection;
import stormglass.sandbox.Sandbox;

/**
 * Passes ConsumerRecords to the job's deserializer, even if the jar has relocated Kafka's classes.
 */
final class KafkaDecoder implements Decoder {
    private static final int PARAMETERS_OF_FULL_RECORD = 11;

    private final Object schema;
    private transient Method deserialize;
    private transient Constructor<?> newRecord;
    private transient Constructor<?> newHeaders;
    private transient Object createTime;

    KafkaDecoder(Object schema) {
        this.schema = schema;
    }

    @Override
    public void open() throws Exception {
        deserialize = Reflection.interfaceMethod(schema, "deserialize", 2);
        // Find ConsumerRecord's full constructor. Its parameter 4 is the timestamp type, 9 the
        // headers, and 10 the leader epoch.
        newRecord = Stream.of(deserialize.getParameterTypes()[0].getConstructors())
                .filter(candidate -> candidate.getParameterCount() == PARAMETERS_OF_FULL_RECORD)
                .filter(candidate -> candidate.getParameterTypes()[10] == Optional.class)
                .findFirst()
                .orElseThrow(() -> Sandbox.fail(
                        Failure.Kind.UNSUPPORTED,
                        "kafka-clients before 3.0 is not supported: use a newer Kafka connector"));
        createTime = newRecord.getParameterTypes()[4].getField("CREATE_TIME").get(null);
        Class<?> headers = newRecord.getParameterTypes()[9];
        newHeaders = headers.getClassLoader()
                .loadClass(headers.getPackageName() + ".internals.RecordHeaders")
                .getConstructor();
        Reflection.callInterface(
                schema, "open", Contexts.plain(DeserializationSchema.InitializationContext.class));
    }

    @Override
    public void decode(SourceRecord record, ReaderOutput<Object> output) throws Exception {
        Object headers = newHeaders.newInstance();
        for (SourceRecord.Header header : record.headers()) {
            Reflection.callInterface(headers, "add", header.name(), header.value());
        }
        Object consumed = newRecord.newInstance(
                record.topic(),
                record.partition(),
                record.offset(),
                record.timestamp(),
                createTime,
                size(record.key()),
                size(record.value()),
                record.key(),
                record.value(),
                headers,
                Optional.empty());
        Reflection.invoke(deserialize, schema, consumed, Decoder.collector(record, output));
    }

    private static int size(byte[] bytes) {
        return bytes == null ? -1 : bytes.length;
    }
}
