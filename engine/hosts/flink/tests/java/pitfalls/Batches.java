package pitfalls;

import common.Numbers;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Paths;
import java.nio.file.StandardOpenOption;
import java.util.ArrayList;
import java.util.List;
import org.apache.flink.api.connector.sink2.InitContext;
import org.apache.flink.api.connector.sink2.Sink;
import org.apache.flink.api.connector.sink2.SinkWriter;
import org.apache.flink.api.connector.sink2.WriterInitContext;

/** Loses its batch at a restore. With an argument it writes at once, and so repeats rows. */
public class Batches implements Sink<Long>, SinkWriter<Long> {
    private final List<String> batch = new ArrayList<>();
    private final boolean flushesAtCheckpoints;

    private Batches(boolean flushesAtCheckpoints) {
        this.flushesAtCheckpoints = flushesAtCheckpoints;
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
    public void write(Long number, Context context) throws IOException {
        batch.add(number.toString());
        if (batch.size() == (flushesAtCheckpoints ? 1 : 290)) {
            flush(true);
        }
    }

    @Override
    public void flush(boolean isDue) throws IOException {
        if (isDue || flushesAtCheckpoints) {
            Files.write(
                    Paths.get("numbers.txt"),
                    batch,
                    StandardOpenOption.CREATE,
                    StandardOpenOption.APPEND);
            batch.clear();
        }
    }

    @Override
    public void close() {}

    public static void main(String[] arguments) throws Exception {
        var numbers = Numbers.stream();
        numbers.sinkTo(new Batches(arguments.length > 0)).name("ledger").setParallelism(1);
        numbers.getExecutionEnvironment().execute();
    }
}
