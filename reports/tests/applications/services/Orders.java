import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Stores each record of `in`, and exits on any error that it does not handle. The argument names
 * the way, as in `orders.py`.
 *
 * <ul>
 *   <li>Correct: `upsert`, `inbox`, `offsets`, `outbox`, `keyed`, `file`.
 *   <li>Wrong: `early`, `insert`, `strict`, `dual`, `swallow`, `retry`, `fresh-key`, `lazy-file`,
 *       `stuck`, `drop`.
 * </ul>
 */
public class Orders {
    static final String UPSERT = "INSERT INTO orders VALUES (?, ?) ON CONFLICT DO NOTHING";
    static final String APPEND = "INSERT INTO payments (name, item) VALUES (?, ?)";
    static final Map<String, Object> BROKER = Map.of("bootstrap.servers", "kafka:9092");

    static String way;
    static Connection database;
    static HttpClient http;
    static KafkaProducer<String, String> producer;

    public static void main(String[] arguments) {
        way = arguments[0];
        try {
            run();
        } catch (Exception failure) {
            failure.printStackTrace();
            // As if it waited for a connection of a pool that the error has exhausted.
            while (way.equals("stuck")) {
                LockSupport.park();
            }
            System.exit(1);
        }
    }

    static void run() throws Exception {
        Map<String, Object> settings = new java.util.HashMap<>(BROKER);
        settings.putAll(Map.of(
                "group.id",
                "orders",
                "auto.offset.reset",
                "earliest",
                "enable.auto.commit",
                false));
        var consumer =
                new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        if (way.matches("dual|outbox|drop")) {
            Map<String, Object> own = new java.util.HashMap<>(BROKER);
            own.putAll(way.equals("drop") ? Map.of("retries", 0) : Map.of());
            producer = new KafkaProducer<>(own, new StringSerializer(), new StringSerializer());
        }
        consumer.subscribe(List.of("in"), new Resume(consumer));
        while (true) {
            var records = consumer.poll(Duration.ofSeconds(1));
            if (way.equals("early") && !records.isEmpty()) {
                commit(consumer);
            }
            for (var record : records) {
                handle(record);
            }
            if (!way.matches("early|offsets") && !records.isEmpty()) {
                commit(consumer);
            }
            if (way.equals("outbox")) {
                relay();
            }
        }
    }

    static void commit(KafkaConsumer<?, ?> consumer) {
        try {
            consumer.commitSync();
        } catch (CommitFailedException | RebalanceInProgressException rebalanced) {
            // The next owner reads these records again.
        }
    }

    static void handle(ConsumerRecord<String, String> record) throws Exception {
        String name = record.key();
        String item = record.value();
        switch (way) {
            case "drop" -> {
                producer.send(new ProducerRecord<>("out", name, item));
                producer.flush();
            }
            case "upsert", "early", "stuck" -> update(UPSERT, name, item);
            case "strict" -> update("INSERT INTO orders VALUES (?, ?)", name, item);
            case "insert" -> update(APPEND, name, item);
            case "inbox", "outbox" -> {
                if (update("INSERT INTO inbox VALUES (?) ON CONFLICT DO NOTHING", name) == 1) {
                    update("UPDATE totals SET count = count + 1");
                    update(APPEND, name, item);
                    if (way.equals("outbox")) {
                        update("INSERT INTO outbox (name, item) VALUES (?, ?)", name, item);
                    }
                }
            }
            case "offsets" -> {
                String advance = "UPDATE offsets SET next = ? + 1 WHERE part = ? AND next <= ?";
                if (update(advance, record.offset(), record.partition(), record.offset()) == 1) {
                    update(APPEND, name, item);
                }
            }
            case "dual" -> {
                boolean isNew = update(UPSERT, name, item) == 1;
                database.commit();
                if (isNew) {
                    producer.send(new ProducerRecord<>("out", name, item)).get();
                }
            }
            case "swallow", "retry" -> storeOrGoOn(name, item);
            case "keyed" -> post(name, name);
            case "fresh-key" -> post(name, "" + UUID.randomUUID());
            default -> append(name);
        }
        if (database != null) {
            database.commit();
        }
    }

    /** `retry` looks for an earlier delivery, but not for the effect of its own failed attempt. */
    static void storeOrGoOn(String name, String item) throws SQLException {
        if (query("SELECT 1 FROM payments WHERE name = ?", name).next()) {
            return;
        }
        for (int attempt = 0; attempt < (way.equals("retry") ? 3 : 1); attempt++) {
            try {
                update(APPEND, name, item);
                database.commit();
                return;
            } catch (SQLException failure) {
                database.close();
                database = null;
            }
        }
    }

    static void relay() throws Exception {
        var rows = query("SELECT id, name, item FROM outbox ORDER BY id FOR UPDATE SKIP LOCKED");
        while (rows.next()) {
            producer.send(new ProducerRecord<>("out", rows.getString(2), rows.getString(3)))
                    .get();
            update("DELETE FROM outbox WHERE id = ?", rows.getLong(1));
        }
        database.commit();
    }

    static void post(String name, String key) throws Exception {
        http = http == null ? HttpClient.newHttpClient() : http;
        var request = HttpRequest.newBuilder(URI.create("http://billing:8080/charge"))
                .header("Idempotency-Key", key)
                .timeout(Duration.ofSeconds(5))
                .POST(HttpRequest.BodyPublishers.ofString(name))
                .build();
        if (http.send(request, HttpResponse.BodyHandlers.ofString()).statusCode() != 200) {
            throw new IOException("the charge was refused");
        }
    }

    static void append(String name) throws IOException {
        try {
            var options = List.of(StandardOpenOption.CREATE, StandardOpenOption.APPEND);
            Files.write(Path.of("orders.txt"), List.of(name), options.get(0), options.get(1));
        } catch (IOException failure) {
            if (way.equals("file")) {
                throw failure;
            }
        }
    }

    static java.sql.PreparedStatement prepare(String sql, Object... values) throws SQLException {
        if (database == null) {
            database = DriverManager.getConnection("jdbc:postgresql://db/shop", "shop", "secret");
            database.setAutoCommit(false);
        }
        var statement = database.prepareStatement(sql);
        for (int i = 0; i < values.length; i++) {
            statement.setObject(i + 1, values[i]);
        }
        return statement;
    }

    static int update(String sql, Object... values) throws SQLException {
        return prepare(sql, values).executeUpdate();
    }

    static ResultSet query(String sql, Object... values) throws SQLException {
        return prepare(sql, values).executeQuery();
    }

    /** Lets `offsets` resume where the database says. */
    record Resume(KafkaConsumer<?, ?> consumer) implements ConsumerRebalanceListener {
        @Override
        public void onPartitionsRevoked(Collection<TopicPartition> partitions) {}

        @Override
        public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
            for (var place : way.equals("offsets") ? partitions : List.<TopicPartition>of()) {
                try {
                    var row = query("SELECT next FROM offsets WHERE part = ?", place.partition());
                    consumer.seek(place, row.next() ? row.getLong(1) : 0);
                } catch (SQLException failure) {
                    throw new IllegalStateException(failure);
                }
            }
        }
    }
}
