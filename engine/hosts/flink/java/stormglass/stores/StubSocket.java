package stormglass.stores;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.SocketTimeoutException;
import java.util.Collections;
import java.util.Map;
import java.util.WeakHashMap;
import org.apache.flink.util.function.FunctionUtils;
import stormglass.jvm.Patches;
import stormglass.sandbox.Failure;
import stormglass.sandbox.Reflection;
import stormglass.sandbox.Sandbox;

/**
 * The input of a blocking socket that is connected to an {@link HttpStub}. It carries one request,
 * which is complete when the client begins to read.
 */
public final class StubSocket extends InputStream {
    private static final byte TLS_HANDSHAKE = 0x16;
    private static final Map<Object, StubSocket> OF_SOCKETS =
            Collections.synchronizedMap(new WeakHashMap<>());

    private final HttpStub stub;
    private final ByteArrayOutputStream output = new ByteArrayOutputStream();
    private ByteArrayInputStream unread = new ByteArrayInputStream(new byte[0]);
    private boolean isAnswered;

    private StubSocket(HttpStub stub) {
        this.stub = stub;
    }

    public static void install(Patches patches) {
        String socket = "sun.nio.ch.NioSocketImpl";
        patches.instead(
                socket,
                "connect\\(Ljava/net/SocketAddress",
                call -> call[1] instanceof InetSocketAddress to ? connect(call[0], to) : null);
        patches.instead(socket, "getInputStream", call -> OF_SOCKETS.get(call[0]));
        patches.instead(socket, "getOutputStream", call -> {
            StubSocket connected = OF_SOCKETS.get(call[0]);
            return connected == null ? null : connected.output;
        });
        patches.instead(
                "java.net.InetAddress",
                "getAllByName\\(",
                FunctionUtils.uncheckedFunction(call -> resolve((String) call[1])));
    }

    /** Returns the loopback address for the host of a stub, unless the job may really reach that. */
    private static InetAddress[] resolve(String host) throws IOException {
        String prefix = HttpStub.normal(host + ":");
        return Sandbox.stubs().stream()
                                .map(HttpStub::normal)
                                .anyMatch(stub -> stub.startsWith(prefix))
                        && !Sandbox.job().mayReach(host)
                ? new InetAddress[] {InetAddress.getByAddress(host, new byte[] {127, 0, 0, 1})}
                : null;
    }

    private static StubSocket connect(Object socket, InetSocketAddress target) {
        HttpStub stub = HttpStub.at(target.getHostString(), target.getPort());
        if (stub == null) {
            return null;
        }
        Reflection.write(socket, "address", target.getAddress());
        Reflection.write(socket, "port", target.getPort());
        return OF_SOCKETS.computeIfAbsent(socket, absent -> new StubSocket(stub));
    }

    @Override
    public int read() throws IOException {
        return answer().read();
    }

    @Override
    public int read(byte[] into, int offset, int length) throws IOException {
        return answer().read(into, offset, length);
    }

    @Override
    public int available() {
        return unread.available();
    }

    private InputStream answer() throws IOException {
        if (isAnswered || unread.available() > 0) {
            return unread;
        }
        byte[] request = output.toByteArray();
        if (request.length == 0) {
            // This is how clients test whether a connection is still open.
            throw new SocketTimeoutException("Read timed out");
        } else if (request[0] == TLS_HANDSHAKE) {
            throw Sandbox.fail(
                    Failure.Kind.UNSUPPORTED,
                    "the job speaks TLS to " + stub.address() + ", which a stub cannot serve; give"
                            + " it an http:// address");
        }
        String text = new String(request, ISO_8859_1);
        isAnswered = !text.matches("(?is).*\nexpect: 100-continue.*")
                || text.indexOf("\r\n\r\n") + 4 < text.length();
        byte[] goOn = "HTTP/1.1 100 Continue\r\n\r\n".getBytes(ISO_8859_1);
        unread = new ByteArrayInputStream(isAnswered ? stub.answer(request) : goOn);
        return unread;
    }
}
