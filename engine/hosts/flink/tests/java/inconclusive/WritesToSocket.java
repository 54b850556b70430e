package inconclusive;

import common.Numbers;
import java.net.Socket;
import org.apache.flink.api.common.functions.MapFunction;

/** Sends each number to the port on loopback that the argument names. */
public class WritesToSocket implements MapFunction<Long, String> {
    private final int port;

    private WritesToSocket(int port) {
        this.port = port;
    }

    @Override
    public String map(Long number) {
        try (var socket = new Socket("127.0.0.1", port)) {
            socket.getOutputStream().write(number.byteValue());
            return "sent " + number;
        } catch (Exception swallowed) {
            return "dropped " + number;
        }
    }

    public static void main(String[] arguments) throws Exception {
        Numbers.print(Numbers.keyed().map(new WritesToSocket(Integer.parseInt(arguments[0]))));
    }
}
