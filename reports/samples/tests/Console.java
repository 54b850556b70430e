import java.util.Map;
import java.util.Optional;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.common.MessageFormatter;
import org.apache.kafka.common.header.internals.RecordHeaders;
import org.apache.kafka.common.record.TimestampType;

/** Prints the lines of its input with the formatter of Kafka's console consumer. */
class Console {
    public static void main(String[] arguments) throws Exception {
        var type = Class.forName("org.apache.kafka.tools.consumer.DefaultMessageFormatter");
        var constructor = type.getDeclaredConstructor();
        constructor.setAccessible(true);
        var formatter = (MessageFormatter) constructor.newInstance();
        formatter.configure(Map.of(
                "print.timestamp",
                "true",
                "print.partition",
                "true",
                "print.offset",
                "true",
                "print.headers",
                "true",
                "print.key",
                "true"));
        String[] values = new String(System.in.readAllBytes(), "UTF-8").split("\n");
        for (int n = 0; n < values.length; n++) {
            var headers = new RecordHeaders();
            if (n > 0) {
                headers.add("trace", ("t" + n).getBytes()).add("via", "a,b".getBytes());
            }
            formatter.writeTo(
                    new ConsumerRecord<>(
                            "json",
                            n % 2 * 2,
                            n / 2,
                            Long.parseLong(arguments[n]),
                            TimestampType.CREATE_TIME,
                            0,
                            0,
                            ("user:" + n).getBytes(),
                            values[n].getBytes("UTF-8"),
                            headers,
                            Optional.empty()),
                    System.out);
        }
        System.out.flush();
    }
}
