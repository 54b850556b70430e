package stormglass.stores;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.net.SocketException;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.WeakHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.regex.Pattern;
import stormglass.jvm.CallFault;
import stormglass.sandbox.FailedCalls;
import stormglass.sandbox.Failure;
import stormglass.sandbox.JobCode;
import stormglass.sandbox.Sandbox;

/** The protocol's HostedStub. It answers requests, and keeps those that tasks have sent. */
public record HttpStub(String address, List<List<String>> answers, String unavailable) {
    /** The protocol's StubRequest. `sink` is null for any other operator. */
    public record Request(Integer sink, int stub, byte[] bytes) {}

    public static final List<Request> REQUESTS = new CopyOnWriteArrayList<>();
    private static final Map<JobCode, List<HttpStub>> OF_JOBS = new WeakHashMap<>();

    public static void declare(JobCode job, List<HttpStub> stubs) {
        OF_JOBS.put(job, stubs);
        stubs.forEach(stub -> job.stubs.add(stub.address));
    }

    /** Returns the running job's stub for an address, or null. */
    static HttpStub at(String host, int port) {
        String address = normal(host + ":" + port);
        return Sandbox.stubs().isEmpty()
                ? null
                : OF_JOBS.get(Sandbox.job()).stream()
                        .filter(stub -> normal(stub.address).equals(address))
                        .findFirst()
                        .orElse(null);
    }

    static String normal(String address) {
        return address.toLowerCase(Locale.ROOT).replace("127.0.0.1", "localhost");
    }

    /** The name under which its calls are counted. */
    public static String system(String address) {
        return "service at " + address;
    }

    /** Answers a complete request. This is a call that can fail. */
    byte[] answer(byte[] request) throws IOException {
        String[] words = new String(request, ISO_8859_1).split("\\s", 3);
        String answer = answerTo(words[0] + " " + (words.length > 1 ? words[1] : ""));
        boolean isKept = !Sandbox.isLoading() && !words[0].matches("GET|HEAD|OPTIONS");
        if (isKept && !Sandbox.isInOperator()) {
            throw Sandbox.fail(
                    Failure.Kind.UNSUPPORTED,
                    "a client sends `" + words[0] + "` to " + address + " on a thread of its own,"
                            + " which cannot be scheduled; make a blocking call in an executor");
        }
        CallFault fault = FailedCalls.ONE.pass(system(address));
        boolean hasEffect = fault == null || fault == CallFault.LOSE_ANSWER;
        if (isKept && hasEffect && answer.matches("(?s)\\S+ [23].*")) {
            int index = Sandbox.stubs().indexOf(address);
            REQUESTS.add(new Request(Sandbox.operator().sink, index, request));
        }
        if (fault != null && fault != CallFault.FAIL) {
            throw new SocketException("Connection reset" + CallFault.MARK);
        }
        answer = fault == null ? answer : unavailable;
        int end = words[0].equals("HEAD") ? answer.indexOf("\r\n\r\n") + 4 : answer.length();
        return answer.substring(0, end).getBytes(UTF_8);
    }

    private String answerTo(String line) {
        for (List<String> entry : answers) {
            String pattern = Pattern.quote(entry.get(0)).replace("*", "\\E.*\\Q");
            if (line.matches(pattern) || line.split("\\?")[0].matches(pattern)) {
                return entry.get(1);
            }
        }
        throw Sandbox.fail(
                Failure.Kind.UNSUPPORTED,
                "the stub for " + address + " has no answer to `" + line
                        + "`; add one to its file");
    }
}
