package right;

import java.nio.ByteBuffer;
import java.nio.channels.AsynchronousFileChannel;
import java.nio.file.Path;
import java.util.concurrent.TimeUnit;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/** Awaits asynchronous reads with a timeout, as the reader of Parquet 1.16 does. */
public class AwaitsFileReads {
    public static void main(String[] arguments) throws Exception {
        var flink = StreamExecutionEnvironment.getExecutionEnvironment();
        flink.enableCheckpointing(1_000);
        flink.fromSequence(1, 100)
                .map(number -> {
                    try (var file = AsynchronousFileChannel.open(Path.of("/dev/zero"))) {
                        return number
                                + file.read(ByteBuffer.allocate(8), 0).get(300, TimeUnit.SECONDS);
                    }
                })
                .print();
        flink.execute();
    }
}
