package stormglass.stores;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.net.SocketException;
import java.util.List;
import java.util.Map;
import java.util.WeakHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.regex.Pattern;
import stormglass.jvm.CallFault;
import stormglass.sandbox.FailedCalls;
import stormglass.sandbox.Failure;
import stormglass.sandbox.JobCode;
import stormglass.sandbox.Operator;
import stormglass.sandbox.Sandbox;

/** The protocol's HostedStub. It answers requests, and keeps those that sinks have sent. */
public record HttpStub(String address, List<List<String>> answers, String unavailable) {
    /** The protocol's StubRequest. */
    public record Request(int sink, int stub, byte[] bytes) {}

    public static final List<Request> REQUESTS = new CopyOnWriteArrayList<>();
    private static final Map<JobCode, List<HttpStub>> OF_JOBS = new WeakHashMap<>();

    public static void declare(JobCode job, List<HttpStub> stubs) {
        OF_JOBS.put(job, stubs);
        stubs.forEach(stub -> job.stubs.add(stub.address));
    }

    /** Returns the running job's stub for an address, or null. */
    static HttpStub at(String host, int port) {
        int index = Sandbox.stubs().indexOf(host + ":" + port);
        return index < 0 ? null : OF_JOBS.get(Sandbox.job()).get(index);
    }

    /** Answers a complete request. This is a call that can fail. */
    byte[] answer(byte[] request) throws IOException {
        String[] words = new String(request, ISO_8859_1).split("\\s", 3);
        String answer = answerTo(words[0] + " " + (words.length > 1 ? words[1] : ""));
        CallFault fault = FailedCalls.ONE.pass("service at " + address);
        Operator caller = Sandbox.isLoading() ? null : Sandbox.operator();
        boolean hasEffect = fault == null || fault == CallFault.LOSE_ANSWER;
        if (hasEffect
                && answer.matches("(?s)\\S+ [23].*")
                && caller != null
                && caller.sink != null) {
            REQUESTS.add(new Request(caller.sink, Sandbox.stubs().indexOf(address), request));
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
