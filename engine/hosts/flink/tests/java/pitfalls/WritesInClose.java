package pitfalls;

import common.Numbers;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Paths;
import org.apache.flink.api.connector.sink2.InitContext;
import org.apache.flink.api.connector.sink2.Sink;
import org.apache.flink.api.connector.sink2.SinkWriter;
import org.apache.flink.api.connector.sink2.WriterInitContext;

/** Writes its file only at the end, and so loses the rows from before a restore. */
public class WritesInClose implements Sink<Long>, SinkWriter<Long> {
    private final StringBuilder lines;

    private WritesInClose(String header) {
        lines = new StringBuilder(header);
    }

    @Override
    public SinkWriter<Long> createWriter(WriterInitContext context) {
        return this;
    }

    /** Required by Flink 1.20. */
    public SinkWriter<Long> createWriter(InitContext context) {
        return this;
    }

    @Override
    public void write(Long number, Context context) {
        lines.append(number).append('\n');
    }

    @Override
    public void flush(boolean isEndOfInput) {}

    @Override
    public void close() throws IOException {
        Files.writeString(Paths.get("numbers.txt"), lines);
    }

    public static void main(String[] arguments) throws Exception {
        var numbers = Numbers.stream();
        numbers.sinkTo(new WritesInClose(String.join("", arguments))).setParallelism(1);
        numbers.getExecutionEnvironment().execute();
    }
}
