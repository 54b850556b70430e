import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Copies `in` to `out`, with the time and a random id in each row, and exits on any error. Without
 * an argument it is correct, and uses transactions. The arguments are:
 *
 * <ul>
 *   <li>`outside`, `last-offset`: it commits its offsets wrongly.
 *   <li>`plain`: no transactions. `no-idempotence`: nor an idempotent producer.
 *   <li>`pool`: workers write the rows. `auto-commit`: it does not wait for them.
 *   <li>`slow`: a record takes 250 ms, and a poll is due after 3 s. `small-polls` fixes that.
 *   <li>`cold`: only the first large batch takes too long.
 *   <li>`large`: the row of each partition's first record is too large. `unawaited`: it ignores the
 *       results of `send`.
 * </ul>
 */
public class Copy {
    public static void main(String[] arguments) {
        try {
            copy(List.of(arguments));
        } catch (Exception failure) {
            failure.printStackTrace();
            System.exit(1);
        }
    }

    static void copy(List<String> ways) throws Exception {
        boolean isPlain = ways.contains("plain");
        var consumer = consumer(ways);
        Map<String, Object> settings = new HashMap<>(Map.of(
                "bootstrap.servers",
                "localhost:9092",
                "enable.idempotence",
                !ways.contains("no-idempotence")));
        if (!isPlain) {
            settings.put("transactional.id", "copy-" + UUID.randomUUID());
            settings.put("transaction.timeout.ms", 10_000);
        }
        var producer =
                new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        if (!isPlain) {
            producer.initTransactions();
        }
        ExecutorService pool = Executors.newFixedThreadPool(4);
        boolean isCold = ways.contains("cold");
        while (true) {
            var records = consumer.poll(Duration.ofSeconds(1));
            if (records.isEmpty()) {
                continue;
            }
            if (isCold && records.count() > 10) {
                isCold = false;
                Thread.sleep(4_000);
            }
            if (!isPlain) {
                producer.beginTransaction();
            }
            Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>();
            List<Future<?>> work = new ArrayList<>();
            for (var record : records) {
                if (ways.contains("pool")) {
                    work.add(pool.submit(() -> producer.send(row(record, 500)).get()));
                } else if (ways.contains("large") && record.offset() == 0) {
                    work.add(producer.send(new ProducerRecord<>("out", "x".repeat(2 << 20))));
                } else {
                    work.add(producer.send(row(record, ways.contains("slow") ? 250 : 0)));
                }
                long next = record.offset() + (ways.contains("last-offset") ? 0 : 1);
                offsets.put(
                        new TopicPartition("in", record.partition()), new OffsetAndMetadata(next));
            }
            if (ways.contains("auto-commit")) {
                continue;
            }
            if (ways.contains("unawaited")) {
                producer.flush();
                work.clear();
            }
            for (Future<?> one : work) {
                one.get();
            }
            boolean commitsOutside = isPlain || ways.contains("outside");
            if (!commitsOutside) {
                producer.sendOffsetsToTransaction(offsets, consumer.groupMetadata());
            }
            if (!isPlain) {
                producer.commitTransaction();
            }
            if (commitsOutside) {
                commit(consumer, offsets);
            }
        }
    }

    static KafkaConsumer<String, String> consumer(List<String> ways) {
        var consumer = new KafkaConsumer<>(
                Map.<String, Object>of(
                        "bootstrap.servers",
                        "localhost:9092",
                        "group.id",
                        "copy",
                        "enable.auto.commit",
                        ways.contains("auto-commit"),
                        "auto.offset.reset",
                        "earliest",
                        "isolation.level",
                        "read_committed",
                        "max.poll.interval.ms",
                        ways.contains("slow") || ways.contains("cold") ? 3_000 : 300_000,
                        "max.poll.records",
                        ways.contains("small-polls") ? 4 : 500),
                new StringDeserializer(),
                new StringDeserializer());
        consumer.subscribe(List.of("in"));
        return consumer;
    }

    /** After a rebalance, the next owner of a partition reads the records again. */
    static void commit(
            KafkaConsumer<?, ?> consumer, Map<TopicPartition, OffsetAndMetadata> offsets) {
        try {
            consumer.commitSync(offsets);
        } catch (org.apache.kafka.clients.consumer.CommitFailedException rebalanced) {
            System.err.println(rebalanced);
        }
    }

    static ProducerRecord<String, String> row(ConsumerRecord<String, String> record, int millis)
            throws InterruptedException {
        if (millis > 0) {
            Thread.sleep(millis);
        }
        String row = "{\"value\": \"%s\", \"at\": \"%s\", \"id\": \"%s\"}";
        return new ProducerRecord<>(
                "out",
                record.key(),
                row.formatted(record.value(), Instant.now(), UUID.randomUUID()));
    }
}
