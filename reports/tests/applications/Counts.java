import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.processor.api.ContextualProcessor;
import org.apache.kafka.streams.processor.api.Record;
import org.apache.kafka.streams.state.KeyValueStore;
import org.apache.kafka.streams.state.Stores;

/**
 * Counts the values of the topic `in`, exactly once. The argument is `table` or `processor`, which
 * are right, or a bug: `field`, `unlogged` or `unshuffled`. With `list` it lists the keys of
 * each value, in an order that depends on timing.
 */
public class Counts {
    public static void main(String[] arguments) {
        String way = arguments[0];
        StreamsBuilder builder = new StreamsBuilder();
        KStream<String, String> input = builder.stream("in");
        KStream<String, String> byValue = input.selectKey((k, v) -> v);
        if (way.equals("table")) {
            byValue.groupByKey()
                    .count()
                    .toStream()
                    .mapValues(count -> "" + count)
                    .to("out");
        } else if (way.equals("list")) {
            input.map((k, v) -> KeyValue.pair(v, k))
                    .groupByKey()
                    .reduce(String::concat)
                    .toStream()
                    .to("out");
        } else {
            var store = Stores.keyValueStoreBuilder(
                    Stores.persistentKeyValueStore("counts"), Serdes.String(), Serdes.Long());
            builder.addStateStore(way.equals("unlogged") ? store.withLoggingDisabled() : store);
            (way.equals("unshuffled") ? byValue : byValue.repartition())
                    .process(() -> new Counter(way.equals("field")), "counts")
                    .to("out");
        }
        Properties settings = new Properties();
        settings.putAll(Map.of(
                "application.id",
                "counts",
                "bootstrap.servers",
                "kafka:29092",
                "processing.guarantee",
                "exactly_once_v2",
                "default.key.serde",
                Serdes.StringSerde.class,
                "default.value.serde",
                Serdes.StringSerde.class));
        KafkaStreams streams = new KafkaStreams(builder.build(), settings);
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
    }

    static class Counter extends ContextualProcessor<String, String, String, String> {
        final Map<String, Long> field = new HashMap<>();
        final boolean usesField;

        Counter(boolean usesField) {
            this.usesField = usesField;
        }

        @Override
        public void process(Record<String, String> record) {
            KeyValueStore<String, Long> store = context().getStateStore("counts");
            Long before = usesField ? field.get(record.key()) : store.get(record.key());
            long count = Objects.requireNonNullElse(before, 0L) + 1;
            field.put(record.key(), count);
            store.put(record.key(), count);
            context().forward(record.withValue("" + count));
        }
    }
}
