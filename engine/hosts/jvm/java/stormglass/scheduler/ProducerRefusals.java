package stormglass.scheduler;

import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.Map;
import stormglass.jvm.Patches;

/**
 * Counts the records that `KafkaProducer.send` refuses at once, such as for their size, unless the
 * application looks at the result. No broker sees them, and the client logs nothing.
 */
final class ProducerRefusals {
    private static final String PRODUCER = "org.apache.kafka.clients.producer.KafkaProducer";

    /** The record that this thread is sending, if it has no callback. */
    private static final ThreadLocal<Object> WITHOUT_CALLBACK = new ThreadLocal<>();

    /** The topic of each failed future that nobody has read. */
    private static final Map<Object, String> UNREAD = new IdentityHashMap<>();

    static void install(Patches patches) {
        patches.before(
                PRODUCER, "doSend\\(", call -> WITHOUT_CALLBACK.set(call[2] == null ? call[1] : null));
        // Only the constructor of `FutureFailure` takes an `Exception`.
        patches.filter(PRODUCER, "<init>\\(Ljava/lang/Exception;\\)", future -> {
            Object record = WITHOUT_CALLBACK.get();
            if (record != null) {
                String topic = (String) KafkaClients.invoke(record, "topic");
                UNREAD.put(future, topic);
                report(topic);
            }
            return future;
        });
        patches.before(PRODUCER + "$FutureFailure", "get\\(", call -> {
            String topic = UNREAD.remove(call[0]);
            if (topic != null) {
                report(topic);
            }
        });
    }

    static void reset() {
        UNREAD.clear();
    }

    private static void report(String topic) {
        int records = Collections.frequency(UNREAD.values(), topic);
        Events.note("refusals", Events.encode(topic), "" + records);
    }
}
