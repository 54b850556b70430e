package stormglass.storm;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.EOFException;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.Socket;
import java.util.Base64;
import java.util.Map;
import java.util.StringJoiner;
import java.util.TreeMap;
import stormglass.scheduler.Adapter;

/**
 * A connection to the hub, the simulated node that routes tuples between workers and stores durable
 * data. A message is one write of tab-separated fields.
 */
public final class Hub {
    private static final long BACKOFF_MILLIS = 100;
    private static final ThreadLocal<Hub> OF_THREAD = ThreadLocal.withInitial(Hub::new);

    private Socket socket;
    private BufferedReader lines;

    /** Stores several values in one request. An empty value deletes its key. */
    public static void put(Map<String, String> entries) {
        StringJoiner request = new StringJoiner("\t").add("put");
        entries.forEach((key, value) -> request.add(key).add(value));
        ask(request.toString());
    }

    /** Returns the stored keys with this prefix, and their values. */
    public static TreeMap<String, String> scan(String prefix) {
        String[] fields = ask("scan", prefix);
        TreeMap<String, String> found = new TreeMap<>();
        for (int i = 1; i < fields.length; i += 2) {
            found.put(fields[i], fields[i + 1]);
        }
        return found;
    }

    /** Sends a request, and retries until it gets an answer, as Curator does. */
    private static String[] ask(String... request) {
        for (Hub hub = OF_THREAD.get(); ; hub.backOff()) {
            try {
                hub.send(request);
                return hub.receive();
            } catch (IOException broken) {
                // Requests are idempotent.
            }
        }
    }

    void send(String... fields) throws IOException {
        if (socket == null) {
            socket = new Socket("stormglass-hub", 6700);
            lines = new BufferedReader(new InputStreamReader(socket.getInputStream(), UTF_8));
        }
        socket.getOutputStream().write(String.join("\t", fields).getBytes(UTF_8));
    }

    /** Sends a message if there is a connection. */
    void offer(String... fields) {
        try {
            if (socket != null) {
                send(fields);
            }
        } catch (IOException broken) {
            // The reader connects again.
        }
    }

    String[] receive() throws IOException {
        String line = lines.readLine();
        if (line == null) {
            throw new EOFException();
        }
        return line.split("\t", -1);
    }

    void backOff() {
        socket = null;
        Adapter.await(null, BACKOFF_MILLIS);
    }

    static String encode(byte[] bytes) {
        return Base64.getEncoder().encodeToString(bytes);
    }

    static byte[] decode(String text) {
        return Base64.getDecoder().decode(text);
    }
}
