package stormglass.host;

import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.io.PrintStream;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.Callable;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.DeserializationFeature;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.ObjectMapper;
import stormglass.sandbox.FailedCalls;
import stormglass.sandbox.Failure;
import stormglass.sandbox.Sandbox;
import stormglass.sandbox.Watchdog;
import stormglass.stores.Database;
import stormglass.stores.HttpStub;
import stormglass.stores.WrittenFile;

/**
 * The entry point of the Flink host. It answers the requests defined in `protocol.rs`, one JSON
 * line each. Its argument is the request timeout.
 *
 * <p>The Flink host is the JVM that runs a job's real operators for the simulator. A session holds
 * the tasks and snapshots from one `reset` request to the next.
 */
public final class Main {
    static final ObjectMapper JSON =
            new ObjectMapper().disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES);
    private static final OutputStream ANSWERS = new FileOutputStream(FileDescriptor.out);
    /** Real time after which the rest of a batch is left to another request. */
    private static final long BATCH_NANOS = 1_000_000_000;

    private final Map<Integer, Job> jobs = new HashMap<>();
    private Session session;

    public static void main(String[] arguments) {
        try (var requests =
                new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8))) {
            Console.swallow();
            Environments.prepare();
            Watchdog.start(Long.parseLong(arguments[0]), failure -> write(refusal(failure)));
            Main host = new Main();
            for (String line; (line = requests.readLine()) != null; ) {
                host.serve(JSON.readTree(line));
            }
        } catch (Throwable thrown) {
            thrown.printStackTrace(new PrintStream(new FileOutputStream(FileDescriptor.err)));
            Runtime.getRuntime().halt(1);
        }
        Runtime.getRuntime().halt(0);
    }

    /** Answers a single request, or a batch of task calls. */
    private void serve(JsonNode request) {
        if (!request.has("calls")) {
            write(attempt(() -> answer(request)));
            return;
        }
        List<Map<String, ?>> results = new ArrayList<>();
        long start = System.nanoTime();
        for (JsonNode call : request.get("calls")) {
            Map<String, ?> result = attempt(() -> session.call(call));
            results.add(result);
            if (result.containsKey("Err") || System.nanoTime() - start > BATCH_NANOS) {
                break;
            }
        }
        write(Map.of("Ok", results));
    }

    /**
     * Runs an action and returns its `Ok` or `Err` answer. A failure that the sandbox recorded
     * takes precedence, since the job may have swallowed it.
     */
    private static Map<String, ?> attempt(Callable<?> action) {
        Object answer = null;
        Failure failure = null;
        try {
            answer = action.call();
        } catch (Throwable thrown) {
            failure = Failures.from(thrown);
        }
        Failure first = Sandbox.leave();
        // Clears the interrupt flag, so that it does not affect the next request.
        Thread.interrupted();
        return first != null || failure != null
                ? refusal(first != null ? first : failure)
                : Collections.singletonMap("Ok", answer);
    }

    private Object answer(JsonNode request) throws Exception {
        int job = request.path("job").asInt();
        return switch (request.get("request").asText()) {
            case "load" -> {
                closeSession();
                Load load = new Load(request.get("spec"));
                jobs.put(job, load.run());
                yield load.describe();
            }
            case "unload" -> {
                closeSession();
                jobs.remove(job).code.close();
                yield null;
            }
            case "reset" -> {
                closeSession();
                Sandbox.reset();
                Database.reset();
                HttpStub.REQUESTS.clear();
                session = new Session(jobs, Session.Mode.parse(request));
                yield null;
            }
            case "files" -> {
                session.closeFinishedTasks();
                Sandbox.enter(Sandbox.job(), Sandbox.now(), 0);
                // A null marks a record between a sink's operators that was never produced.
                yield WrittenFile.list(!Outlet.KEPT.containsValue(null), Failures::rootCause);
            }
            case "requests" -> HttpStub.REQUESTS;
            case "systems" -> {
                // The verdict also names a stub that the job has not called.
                Sandbox.stubs()
                        .forEach(stub ->
                                FailedCalls.ONE.called.putIfAbsent(HttpStub.system(stub), null));
                yield FailedCalls.ONE.called;
            }
            case "samples" ->
                jobs.get(job)
                        .samples(
                                request.get("are_probes").asBoolean(),
                                request.path("unique_id").asInt(-1));
            case "match" ->
                new Match(
                                jobs.get(job),
                                snapshots(request.get("snapshots")),
                                snapshots(request.get("later")))
                        .statuses();
            default -> throw new IllegalArgumentException("unknown request " + request);
        };
    }

    private void closeSession() {
        if (session != null) {
            session.close();
            session = null;
        }
    }

    private List<Snapshot> snapshots(JsonNode numbers) throws IOException {
        return session.snapshots(List.of(JSON.treeToValue(numbers, Long[].class)));
    }

    private static Map<String, ?> refusal(Failure failure) {
        String kind = nameOf(failure.kind);
        return Map.of(
                "Err",
                JSON.createObjectNode()
                        .putPOJO(
                                "kind",
                                failure.refusal == null ? kind : Map.of(kind, failure.refusal))
                        .put("connector", failure.connector)
                        .put("operator", failure.operator)
                        .put("message", failure.getMessage()));
    }

    /** The name of a constant in the protocol. */
    static String nameOf(Enum<?> constant) {
        return constant.name().toLowerCase(Locale.ROOT);
    }

    private static synchronized void write(Map<String, ?> result) {
        try {
            String line = JSON.writeValueAsString(result);
            ANSWERS.write((line + "\n").getBytes(StandardCharsets.UTF_8));
        } catch (IOException closed) {
            throw new UncheckedIOException(closed);
        }
    }

    /** Captures the job's console output, and keeps its tail. */
    static final class Console extends ByteArrayOutputStream {
        private static final int KEPT_BYTES = 600;

        /** Redirects the standard streams to a new console. */
        static Console swallow() {
            Console console = new Console();
            System.setIn(InputStream.nullInputStream());
            System.setOut(new PrintStream(console, true, StandardCharsets.UTF_8));
            System.setErr(System.out);
            return console;
        }

        @Override
        public synchronized void flush() {
            if (count > KEPT_BYTES) {
                System.arraycopy(buf, count - KEPT_BYTES, buf, 0, KEPT_BYTES);
                count = KEPT_BYTES;
            }
        }

        /** Lines to append to an error. */
        String tail() {
            return count == 0
                    ? ""
                    : "\nIt printed:\n" + toString(StandardCharsets.UTF_8).strip();
        }
    }
}
