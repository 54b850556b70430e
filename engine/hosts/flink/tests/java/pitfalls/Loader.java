package pitfalls;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.nio.file.StandardOpenOption.APPEND;
import static java.nio.file.StandardOpenOption.CREATE;

import common.Numbers;
import java.io.IOException;
import java.net.HttpURLConnection;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse.BodyHandlers;
import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.DriverManager;
import java.util.List;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import org.apache.flink.api.connector.sink2.InitContext;
import org.apache.flink.api.connector.sink2.Sink;
import org.apache.flink.api.connector.sink2.SinkWriter;
import org.apache.flink.api.connector.sink2.WriterInitContext;

/**
 * Writes each row on a thread, to the "file", the "table", or an HTTP service by "socket" or
 * "client" (the first argument). The second says what `flush` does: "checks" is right, "ignores"
 * drops errors, and "returns" does not wait.
 */
public class Loader implements Sink<Long>, SinkWriter<Long> {
    private static final URI BILLING = URI.create("http://billing:8080/charges");

    private final String target;
    private final String flush;
    private transient ExecutorService thread;
    private transient HttpClient client;
    private transient Future<?> last;
    private transient volatile Exception failure;

    private Loader(String target, String flush) {
        this.target = target;
        this.flush = flush;
    }

    @Override
    public SinkWriter<Long> createWriter(WriterInitContext context) {
        thread = Executors.newSingleThreadExecutor();
        return this;
    }

    /** Required by Flink 1.20. */
    public SinkWriter<Long> createWriter(InitContext context) {
        return createWriter((WriterInitContext) null);
    }

    @Override
    public void write(Long number, Context context) {
        last = thread.submit(() -> {
            try {
                store(number);
            } catch (Exception thrown) {
                failure = thrown;
            }
        });
    }

    private void store(long number) throws Exception {
        if (target.equals("file")) {
            Files.write(Path.of("numbers.txt"), List.of("" + number), CREATE, APPEND);
            return;
        } else if (target.equals("socket")) {
            var call = (HttpURLConnection) BILLING.toURL().openConnection();
            call.setDoOutput(true);
            call.getOutputStream().write(("{\"id\": " + number + "}").getBytes(UTF_8));
            call.getInputStream().close();
            return;
        } else if (target.equals("client")) {
            client = client == null ? HttpClient.newHttpClient() : client;
            var body = HttpRequest.BodyPublishers.ofString("{\"id\": " + number + "}");
            var request = HttpRequest.newBuilder(BILLING).POST(body).build();
            var answer = number % 2 == 0
                    ? client.sendAsync(request, BodyHandlers.ofString()).get()
                    : client.send(request, BodyHandlers.ofString());
            if (answer.statusCode() != 200) {
                throw new IOException("the charge is refused");
            }
            return;
        }
        try (var database = DriverManager.getConnection("jdbc:mysql://db/shop")) {
            database.createStatement().execute("INSERT IGNORE INTO loaded VALUES (" + number + ")");
        }
    }

    @Override
    public void flush(boolean isEndOfInput) throws IOException {
        try {
            if (last != null && (isEndOfInput || !flush.equals("returns"))) {
                last.get();
            }
        } catch (Exception thrown) {
            throw new IOException(thrown);
        }
        if (failure != null && !flush.equals("ignores")) {
            throw new IOException(failure);
        }
    }

    @Override
    public void close() {
        thread.shutdownNow();
    }

    public static void main(String[] arguments) throws Exception {
        var numbers = Numbers.stream();
        numbers.sinkTo(new Loader(arguments[0], arguments[1])).name("load").setParallelism(1);
        numbers.getExecutionEnvironment().execute();
    }
}
