package stormglass.stores;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpHeaders;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.Flow;
import org.apache.commons.lang3.exception.ExceptionUtils;
import stormglass.jvm.Patches;
import stormglass.sandbox.Reflection;
import stormglass.sandbox.Sandbox;

/** Passes the requests of the JDK's HttpClient, whose threads run freely, to an {@link HttpStub}. */
public final class StubClient {
    private StubClient() {}

    public static void install(Patches patches) {
        String client = "jdk.internal.net.http.HttpClientFacade";
        patches.instead(client, "send\\(", call -> {
            try {
                return stubOf(call) == null ? null : send(call);
            } catch (IOException failure) {
                // The caller must see the checked exception itself.
                return ExceptionUtils.rethrow(failure);
            }
        });
        patches.instead(client, "sendAsync\\(", call -> stubOf(call) == null ? null : start(call));
    }

    /** `call` holds the client, the request and the handler of the body. */
    private static HttpStub stubOf(Object[] call) {
        URI uri = ((HttpRequest) call[1]).uri();
        int usualPort = uri.getScheme().equals("https") ? 443 : 80;
        return HttpStub.at(uri.getHost(), uri.getPort() < 0 ? usualPort : uri.getPort());
    }

    private static CompletableFuture<?> start(Object[] call) {
        return CompletableFuture.supplyAsync(
                () -> {
                    try {
                        return send(call);
                    } catch (IOException failure) {
                        throw new CompletionException(failure);
                    }
                },
                Sandbox::runInBackground);
    }

    private static HttpResponse<?> send(Object[] call) throws IOException {
        HttpRequest request = (HttpRequest) call[1];
        String[] answer =
                new String(stubOf(call).answer(encode(request)), ISO_8859_1).split("\r\n\r\n", 2);
        List<String> lines = answer[0].lines().toList();
        Map<String, List<String>> headers = new HashMap<>();
        for (String line : lines.subList(1, lines.size())) {
            headers.put(line.split(": ", 2)[0], List.of(line.split(": ", 2)[1]));
        }
        Map<String, Object> parts = new HashMap<>(Map.of(
                "statusCode", Integer.parseInt(lines.get(0).split(" ")[1]),
                "headers", HttpHeaders.of(headers, (name, value) -> true),
                "version", HttpClient.Version.HTTP_1_1,
                "request", request,
                "uri", request.uri(),
                "previousResponse", Optional.empty(),
                "sslSession", Optional.empty()));
        Reflection.Answers answers = (method, arguments) -> parts.get(method);
        var reader = ((HttpResponse.BodyHandler<?>) call[2])
                .apply(Reflection.stub(HttpResponse.ResponseInfo.class, answers));
        reader.onSubscribe(Reflection.stub(Flow.Subscription.class, (method, arguments) -> null));
        reader.onNext(List.of(ByteBuffer.wrap(answer[1].getBytes(ISO_8859_1))));
        reader.onComplete();
        parts.put("body", reader.getBody().toCompletableFuture().join());
        return Reflection.stub(HttpResponse.class, answers);
    }

    private static byte[] encode(HttpRequest request) {
        var reader = HttpResponse.BodySubscribers.ofString(ISO_8859_1);
        request.bodyPublisher()
                .orElse(HttpRequest.BodyPublishers.noBody())
                .subscribe(Reflection.<Flow.Subscriber<ByteBuffer>>stub(
                        subscriberType(), (method, arguments) -> {
                            switch (method) {
                                case "onSubscribe" ->
                                    reader.onSubscribe((Flow.Subscription) arguments[0]);
                                case "onNext" -> reader.onNext(List.of((ByteBuffer) arguments[0]));
                                case "onError" -> reader.onError((Throwable) arguments[0]);
                                default -> reader.onComplete();
                            }
                            return null;
                        }));
        String body = reader.getBody().toCompletableFuture().join();
        URI uri = request.uri();
        String path = uri.getRawPath().isEmpty() ? "/" : uri.getRawPath();
        String query = uri.getRawQuery() == null ? "" : "?" + uri.getRawQuery();
        List<String> lines =
                new ArrayList<>(List.of(request.method() + " " + path + query + " HTTP/1.1"));
        request.headers()
                .map()
                .forEach((name, values) -> lines.add(name + ": " + String.join(", ", values)));
        lines.addAll(List.of("content-length: " + body.length(), "", body));
        return String.join("\r\n", lines).getBytes(ISO_8859_1);
    }

    @SuppressWarnings("unchecked")
    private static Class<Flow.Subscriber<ByteBuffer>> subscriberType() {
        return (Class<Flow.Subscriber<ByteBuffer>>) (Class<?>) Flow.Subscriber.class;
    }
}
