import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.stream.Collectors;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/**
 * Runs dialogues between the Java client and a broker concurrently, and prints how each ends.
 *
 * <p>Usage: {@code java -cp JARS Dialogues.java ADDRESS [DIALOGUE...]}. An instance is one run of a
 * dialogue. Its topic, its group and its transactional id have the same name.
 */
public class Dialogues {
    /** Maximum duration of any step. */
    static final Duration TIMEOUT = Duration.ofSeconds(40);

    static final Map<String, Dialogue> DIALOGUES = new LinkedHashMap<>();
    static String address;
    static Admin admin;

    interface Dialogue {
        void play(Dialogues run) throws Exception;
    }

    interface Action {
        void run() throws Exception;
    }

    static {
        DIALOGUES.put("fenced-commit", Dialogues::fencedCommit);
        DIALOGUES.put("fenced-send", Dialogues::fencedSend);
        DIALOGUES.put("fenced-between-transactions", Dialogues::fencedBetweenTransactions);
        DIALOGUES.put("timeout-abort", run -> run.abortAndContinue(run.expiredProducer()));
        DIALOGUES.put("timeout-commit", Dialogues::timeoutCommit);
        DIALOGUES.put("timeout-send", Dialogues::timeoutSend);
        DIALOGUES.put("timeout-offsets", Dialogues::timeoutOffsets);
        DIALOGUES.put("abort-then-commit", Dialogues::abortThenCommit);
        DIALOGUES.put("abandoned-transaction", Dialogues::abandonedTransaction);
        DIALOGUES.put("stale-generation", Dialogues::staleGeneration);
        DIALOGUES.put("pending-offsets", Dialogues::pendingOffsets);
        DIALOGUES.put("max-poll-interval", Dialogues::maxPollInterval);
        DIALOGUES.put("static-follower-restart", run -> run.staticRestart(1));
        DIALOGUES.put("static-leader-restart", run -> run.staticRestart(0));
        DIALOGUES.put("duplicate-instance", Dialogues::duplicateInstance);
        DIALOGUES.put("eager-range", run -> run.rebalances(RangeAssignor.class));
        DIALOGUES.put("cooperative-sticky", run -> run.rebalances(CooperativeStickyAssignor.class));
        DIALOGUES.put("outsider-commit", Dialogues::outsiderCommit);
        DIALOGUES.put("codecs-and-headers", Dialogues::codecsAndHeaders);
        DIALOGUES.put("positions", Dialogues::positions);
        DIALOGUES.put("limits", Dialogues::limits);
        DIALOGUES.put("topic-administration", Dialogues::topicAdministration);
        DIALOGUES.put("group-administration", Dialogues::groupAdministration);
    }

    public static void main(String[] arguments) throws Exception {
        address = arguments[0];
        admin = Admin.create(settings());
        var chosen = List.of(arguments).subList(1, arguments.length);
        var pool = Executors.newCachedThreadPool();
        var results = new ArrayList<Future<String>>();
        for (String title : chosen.isEmpty() ? DIALOGUES.keySet() : chosen) {
            results.add(pool.submit(() -> new Dialogues(title).play()));
        }
        for (var result : results) {
            System.out.print(result.get());
        }
        System.exit(0);
    }

    /** Returns the settings of a client, from alternating names and values. */
    static Map<String, Object> settings(Object... pairs) {
        var settings = new HashMap<String, Object>(Map.of("bootstrap.servers", address));
        for (int index = 0; index < pairs.length; index += 2) {
            settings.put((String) pairs[index], pairs[index + 1]);
        }
        return settings;
    }

    /** Returns "ok", or the names of the exception and of its causes. */
    static String outcome(Action action) {
        try {
            action.run();
            return "ok";
        } catch (Exception exception) {
            var names = new ArrayList<String>();
            for (Throwable cause = exception; cause != null; cause = cause.getCause()) {
                if (!(cause instanceof ExecutionException)) {
                    names.add(cause.getClass().getSimpleName().replace("Exception", ""));
                }
            }
            return String.join(" < ", names);
        }
    }

    static void waitUntil(Callable<Boolean> condition) throws Exception {
        long deadline = System.nanoTime() + TIMEOUT.toNanos();
        while (!condition.call()) {
            if (System.nanoTime() > deadline) {
                throw new TimeoutException("a condition did not hold within " + TIMEOUT);
            }
            Thread.sleep(50);
        }
    }

    static String listing(List<ConsumerRecord<String, String>> records) {
        var words = records.stream().map(record -> record.offset() + ":" + record.value());
        return records.isEmpty() ? "none" : words.collect(Collectors.joining(" "));
    }

    /** A subscribed consumer that records what it receives. */
    class Member implements ConsumerRebalanceListener {
        final Consumer<String, String> consumer;
        final List<ConsumerRecord<String, String>> records = new ArrayList<>();
        final List<Integer> revoked = new ArrayList<>();

        Member(Object... pairs) {
            consumer = consumer(pairs);
            consumer.subscribe(List.of(name), this);
        }

        Member poll() {
            consumer.poll(Duration.ofMillis(50)).forEach(records::add);
            return this;
        }

        public void onPartitionsAssigned(Collection<TopicPartition> partitions) {}

        public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
            revoked.add(partitions.size());
        }
    }

    /** Polls until each member has this number of partitions. */
    static void awaitPartitions(int count, List<Member> members) throws Exception {
        waitUntil(() -> {
            members.forEach(Member::poll);
            return members.stream().allMatch(one -> one.consumer.assignment().size() == count);
        });
    }

    static void pollFor(int seconds, List<Member> members) {
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(seconds);
        while (System.nanoTime() < deadline) {
            members.forEach(Member::poll);
        }
    }

    final String title;
    final String name;
    final TopicPartition partition;
    final StringBuilder lines = new StringBuilder();

    Dialogues(String title) {
        this.title = title;
        name = title + "-" + UUID.randomUUID();
        partition = new TopicPartition(name, 0);
    }

    String play() {
        String result = outcome(() -> DIALOGUES.get(title).play(this));
        if (!result.equals("ok")) {
            say("FAILED", result);
        }
        return lines.toString();
    }

    void say(String label, Object value) {
        lines.append(title + ": " + label + ": " + value + "\n");
    }

    void attempt(String label, Action action) {
        say(label, outcome(action));
    }

    void createTopic(int partitions) throws Exception {
        create(new NewTopic(name, partitions, (short) 1));
    }

    void create(NewTopic topic) throws Exception {
        admin.createTopics(List.of(topic)).all().get();
        // A real broker answers before it leads the partitions.
        Thread.sleep(1000);
    }

    Producer<String, String> producer(Object... pairs) {
        return new KafkaProducer<>(settings(pairs), new StringSerializer(), new StringSerializer());
    }

    Producer<String, String> transactional(int timeoutMs) {
        var producer = producer("transactional.id", name, "transaction.timeout.ms", timeoutMs);
        producer.initTransactions();
        return producer;
    }

    Producer<String, String> transactional() {
        return transactional(60_000);
    }

    void send(Producer<String, String> producer, String... values) throws Exception {
        for (String value : values) {
            producer.send(new ProducerRecord<>(name, 0, null, value)).get();
        }
    }

    Producer<String, String> begin(Producer<String, String> producer, String... values)
            throws Exception {
        producer.beginTransaction();
        send(producer, values);
        return producer;
    }

    Consumer<String, String> consumer(Object... pairs) {
        var settings = settings(
                "group.id",
                name,
                "auto.offset.reset",
                "earliest",
                "enable.auto.commit",
                false,
                "session.timeout.ms",
                10_000,
                "heartbeat.interval.ms",
                500);
        settings.putAll(settings(pairs));
        return new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    }

    Map<TopicPartition, OffsetAndMetadata> at(long offset) {
        return Map.of(partition, new OffsetAndMetadata(offset));
    }

    void sayCommitted() {
        try (var consumer = consumer()) {
            var committed = consumer.committed(Set.of(partition)).get(partition);
            say("committed offset", committed == null ? "none" : committed.offset());
        }
    }

    long end(Consumer<String, String> consumer) {
        return consumer.endOffsets(List.of(partition)).get(partition);
    }

    List<ConsumerRecord<String, String>> read(long offset, Object... pairs) throws Exception {
        try (var consumer = consumer(pairs)) {
            consumer.assign(List.of(partition));
            consumer.seek(partition, offset);
            long end = end(consumer);
            var records = new ArrayList<ConsumerRecord<String, String>>();
            waitUntil(() -> {
                consumer.poll(Duration.ofMillis(100)).forEach(records::add);
                return consumer.position(partition) == end;
            });
            return records;
        }
    }

    /** Waits until no transaction is open in the first partition. */
    void awaitMarkers() throws Exception {
        try (var stable = consumer("isolation.level", "read_committed");
                var latest = consumer()) {
            waitUntil(() -> end(stable) == end(latest));
        }
        // The coordinator completes the transaction after it has written the markers.
        Thread.sleep(1000);
    }

    void sayRecords() throws Exception {
        awaitMarkers();
        for (String isolation : List.of("read_committed", "read_uncommitted")) {
            say(isolation, listing(read(0, "isolation.level", isolation)));
        }
    }

    void abortAndContinue(Producer<String, String> producer) throws Exception {
        attempt("abort", producer::abortTransaction);
        attempt("next transaction", () -> begin(producer, "next").commitTransaction());
        sayRecords();
    }

    Producer<String, String> expiredProducer() throws Exception {
        createTopic(1);
        var producer = begin(transactional(4000), "expired");
        awaitMarkers();
        return producer;
    }

    void fencedCommit() throws Exception {
        createTopic(1);
        var first = begin(transactional(), "first");
        var second = transactional();
        attempt("commit of the first", first::commitTransaction);
        attempt("commit of the second", () -> begin(second, "second").commitTransaction());
        sayRecords();
    }

    void fencedSend() throws Exception {
        createTopic(1);
        var first = begin(transactional(), "first");
        begin(transactional(), "second").commitTransaction();
        attempt("send", () -> send(first, "late"));
        abortAndContinue(first);
    }

    void fencedBetweenTransactions() throws Exception {
        createTopic(1);
        var first = begin(transactional(), "first");
        first.commitTransaction();
        transactional();
        attempt("send", () -> begin(first, "late"));
        abortAndContinue(first);
    }

    void timeoutCommit() throws Exception {
        var producer = expiredProducer();
        attempt("commit", producer::commitTransaction);
        abortAndContinue(producer);
    }

    void timeoutSend() throws Exception {
        var producer = expiredProducer();
        attempt("send", () -> send(producer, "late"));
        abortAndContinue(producer);
    }

    void timeoutOffsets() throws Exception {
        var producer = expiredProducer();
        var group = consumer().groupMetadata();
        attempt("offsets", () -> producer.sendOffsetsToTransaction(at(1), group));
        abortAndContinue(producer);
        sayCommitted();
    }

    void abortThenCommit() throws Exception {
        createTopic(1);
        var producer = transactional();
        attempt("empty commit", () -> begin(producer).commitTransaction());
        attempt("empty abort", () -> begin(producer).abortTransaction());
        abortAndContinue(begin(producer, "aborted"));
    }

    void abandonedTransaction() throws Exception {
        createTopic(1);
        var plain = producer();
        send(plain, "before");
        begin(transactional(10_000), "open").close(Duration.ZERO);
        send(plain, "after");
        say("before the timeout", listing(read(0, "isolation.level", "read_committed")));
        sayRecords();
    }

    void staleGeneration() throws Exception {
        createTopic(2);
        var first = new Member();
        awaitPartitions(2, List.of(first));
        var stale = first.consumer.groupMetadata();
        awaitPartitions(1, List.of(first, new Member()));
        var producer = begin(transactional(), "output");
        attempt("offsets", () -> producer.sendOffsetsToTransaction(at(1), stale));
        abortAndContinue(producer);
        sayCommitted();
    }

    void pendingOffsets() throws Exception {
        createTopic(1);
        send(producer(), "a", "b", "c");
        var producer = begin(transactional());
        producer.sendOffsetsToTransaction(at(2), consumer().groupMetadata());
        var member = new Member();
        awaitPartitions(1, List.of(member));
        pollFor(3, List.of(member));
        say("while pending", listing(member.records));
        producer.commitTransaction();
        waitUntil(() -> listing(member.poll().records).endsWith("c"));
        say("afterwards", listing(member.records));
        sayCommitted();
    }

    void maxPollInterval() throws Exception {
        createTopic(1);
        send(producer(), "a");
        var member = new Member("max.poll.interval.ms", 4000);
        waitUntil(() -> member.poll().records.size() == 1);
        Thread.sleep(7000);
        attempt("commit", member.consumer::commitSync);
        sayCommitted();
        waitUntil(() -> member.poll().records.size() == 2);
        say("records", listing(member.records));
        attempt("commit after the next poll", member.consumer::commitSync);
        sayCommitted();
    }

    /** Restarts one of two static members. The member with index 0 leads the group. */
    void staticRestart(int index) throws Exception {
        createTopic(4);
        var members = new ArrayList<>(List.of(new Member("group.instance.id", "instance-0")));
        awaitPartitions(4, members);
        members.add(new Member("group.instance.id", "instance-1"));
        awaitPartitions(2, members);
        var survivor = members.get(1 - index);
        survivor.revoked.clear();
        int generation = survivor.consumer.groupMetadata().generationId();
        var partitions = members.get(index).consumer.assignment();
        members.get(index).consumer.close();
        members.set(index, new Member("group.instance.id", "instance-" + index));
        awaitPartitions(2, members);
        pollFor(12, members);
        say("same partitions", members.get(index).consumer.assignment().equals(partitions));
        say("revoked from the survivor", survivor.revoked);
        say("new generations", survivor.consumer.groupMetadata().generationId() - generation);
    }

    void duplicateInstance() throws Exception {
        createTopic(2);
        var first = new Member("group.instance.id", "same");
        awaitPartitions(2, List.of(first));
        var fenced = first.consumer.groupMetadata();
        var second = new Member("group.instance.id", "same");
        awaitPartitions(2, List.of(second));
        attempt("poll of the first", () -> pollFor(5, List.of(first)));
        attempt("commit of the second", () -> second.consumer.commitSync(at(1)));
        var producer = begin(transactional());
        attempt("offsets of the first", () -> producer.sendOffsetsToTransaction(at(2), fenced));
        attempt("abort", producer::abortTransaction);
        sayCommitted();
    }

    void rebalances(Class<?> assignor) throws Exception {
        createTopic(6);
        var members = new ArrayList<Member>();
        for (int count : List.of(6, 3, 2)) {
            members.add(new Member("partition.assignment.strategy", assignor.getName()));
            awaitPartitions(count, members);
            say("partitions per member", count);
        }
        members.remove(2).consumer.close();
        awaitPartitions(3, members);
        say("revoked", members.stream().map(member -> member.revoked).toList());
    }

    void outsiderCommit() throws Exception {
        createTopic(1);
        var outsider = consumer();
        attempt("to an empty group", () -> outsider.commitSync(at(1)));
        awaitPartitions(1, List.of(new Member()));
        attempt("to an active group", () -> outsider.commitSync(at(2)));
        sayCommitted();
    }

    void codecsAndHeaders() throws Exception {
        createTopic(1);
        String value = "compressible ".repeat(200);
        for (String codec : List.of("none", "gzip", "snappy", "lz4", "zstd")) {
            var record = new ProducerRecord<>(name, codec, value);
            record.headers().add("twice", new byte[] {1}).add("twice", new byte[] {2});
            record.headers().add("empty", new byte[0]).add("null", null);
            try (var producer = producer("compression.type", codec)) {
                producer.send(record).get();
            }
        }
        for (var record : read(0)) {
            var headers = Arrays.stream(record.headers().toArray())
                    .map(header -> header.key() + "=" + Arrays.toString(header.value()));
            say(record.key(), "intact " + value.equals(record.value()) + ", " + headers.toList());
        }
    }

    void positions() throws Exception {
        createTopic(1);
        var producer = producer("linger.ms", 1000);
        for (long time : List.of(1000, 5000, 2000, 4000)) {
            producer.send(new ProducerRecord<>(name, 0, time, null, "t" + time));
        }
        producer.flush();
        for (long time : List.of(0, 2000, 6000)) {
            sayOffsetForTime(time);
        }
        var latest = admin.listOffsets(Map.of(partition, OffsetSpec.maxTimestamp()));
        say(
                "offset of the maximum time",
                latest.partitionResult(partition).get().offset());
        for (long offset : List.of(2, 9)) {
            var deletion = Map.of(partition, RecordsToDelete.beforeOffset(offset));
            attempt(
                    "delete before " + offset,
                    () -> admin.deleteRecords(deletion).all().get());
        }
        sayOffsetForTime(0);
        sayOffsetForTime(3000);
        for (long offset : List.of(0, 9)) {
            attempt("read from " + offset, () -> read(offset, "auto.offset.reset", "none"));
            say("read from " + offset + " with reset", listing(read(offset)));
        }
    }

    void sayOffsetForTime(long time) {
        try (var consumer = consumer()) {
            var found = consumer.offsetsForTimes(Map.of(partition, time)).get(partition);
            say("offset for time " + time, found == null ? "none" : found.offset());
        }
    }

    void limits() throws Exception {
        create(new NewTopic(name, 1, (short) 1).configs(Map.of("cleanup.policy", "compact")));
        attempt("no key in a compacted topic", () -> send(producer(), "value"));
        long tomorrow = System.currentTimeMillis() + Duration.ofDays(1).toMillis();
        var early = new ProducerRecord<>(name, 0, tomorrow, "key", "value");
        attempt("timestamp of tomorrow", () -> producer().send(early).get());
        attempt("transaction timeout of 1 h", () -> transactional(3_600_000));
        var offsets = Map.of(partition, new OffsetAndMetadata(0, "x".repeat(5000)));
        attempt("5000 bytes of offset metadata", () -> consumer().commitSync(offsets));
    }

    void topicAdministration() throws Exception {
        attempt("create with 3 replicas", () -> create(new NewTopic(name + "-3", 1, (short) 3)));
        createTopic(2);
        attempt("create again", () -> createTopic(2));
        var fewer = Map.of(name, NewPartitions.increaseTo(1));
        attempt("fewer partitions", () -> admin.createPartitions(fewer).all().get());
        consumer().commitSync(at(1));
        attempt("delete", () -> admin.deleteTopics(List.of(name)).all().get());
        attempt("delete again", () -> admin.deleteTopics(List.of(name)).all().get());
        createTopic(1);
        sayCommitted();
    }

    void groupAdministration() throws Exception {
        createTopic(1);
        var member = new Member();
        awaitPartitions(1, List.of(member));
        member.consumer.commitSync(at(1));
        attempt("offsets", () -> admin.listConsumerGroupOffsets(name).all().get());
        attempt(
                "describe",
                () -> admin.describeConsumerGroups(List.of(name)).all().get());
        attempt("delete", () -> admin.deleteConsumerGroups(List.of(name)).all().get());
    }
}
