package pitfalls;

import common.Numbers;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Paths;
import java.nio.file.StandardOpenOption;
import java.util.Collection;
import java.util.List;
import org.apache.flink.api.connector.sink2.Committer;
import org.apache.flink.api.connector.sink2.CommitterInitContext;
import org.apache.flink.api.connector.sink2.CommittingSinkWriter;
import org.apache.flink.api.connector.sink2.InitContext;
import org.apache.flink.api.connector.sink2.Sink;
import org.apache.flink.api.connector.sink2.SinkWriter;
import org.apache.flink.api.connector.sink2.SupportsCommitter;
import org.apache.flink.api.connector.sink2.WriterInitContext;
import org.apache.flink.core.io.SimpleVersionedSerializer;
import org.apache.flink.streaming.api.functions.sink.filesystem.bucketassigners.SimpleVersionedStringSerializer;

/** Commits by appending to a file, but Flink repeats the commits of a restored checkpoint. */
public class AppendingCommit implements Sink<Long>, SupportsCommitter<String> {
    @Override
    public SinkWriter<Long> createWriter(WriterInitContext context) {
        return new Buffer();
    }

    /** Required by Flink 1.20, where the name means the inherited `Sink.InitContext`. */
    public SinkWriter<Long> createWriter(InitContext context) {
        return new Buffer();
    }

    @Override
    public Committer<String> createCommitter(CommitterInitContext context) {
        return new Appender();
    }

    @Override
    public SimpleVersionedSerializer<String> getCommittableSerializer() {
        return SimpleVersionedStringSerializer.INSTANCE;
    }

    private static class Buffer implements CommittingSinkWriter<Long, String> {
        private final StringBuilder lines = new StringBuilder();

        @Override
        public void write(Long number, Context context) {
            lines.append(number).append('\n');
        }

        @Override
        public Collection<String> prepareCommit() {
            String batch = lines.toString();
            lines.setLength(0);
            return List.of(batch);
        }

        @Override
        public void flush(boolean isEndOfInput) {}

        @Override
        public void close() {}
    }

    private static class Appender implements Committer<String> {
        @Override
        public void commit(Collection<CommitRequest<String>> requests) throws IOException {
            for (var request : requests) {
                Files.writeString(
                        Paths.get("ledger.txt"),
                        request.getCommittable(),
                        StandardOpenOption.CREATE,
                        StandardOpenOption.APPEND);
            }
        }

        @Override
        public void close() {}
    }

    public static void main(String[] arguments) throws Exception {
        var numbers = Numbers.stream();
        numbers.sinkTo(new AppendingCommit()).name("ledger");
        numbers.getExecutionEnvironment().execute();
    }
}
