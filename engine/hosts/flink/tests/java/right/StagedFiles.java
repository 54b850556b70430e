package right;

import common.Numbers;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Paths;
import java.nio.file.StandardOpenOption;
import java.util.Collection;
import java.util.List;
import java.util.UUID;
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

/** Commits by renaming. A crash leaves staging files behind, whose names are not hidden. */
public class StagedFiles implements Sink<Long>, SupportsCommitter<String> {
    @Override
    public SinkWriter<Long> createWriter(WriterInitContext context) {
        return new Stager();
    }

    /** Required by Flink 1.20, where the name means the inherited `Sink.InitContext`. */
    public SinkWriter<Long> createWriter(InitContext context) {
        return new Stager();
    }

    @Override
    public Committer<String> createCommitter(CommitterInitContext context) {
        return new Renamer();
    }

    @Override
    public SimpleVersionedSerializer<String> getCommittableSerializer() {
        return SimpleVersionedStringSerializer.INSTANCE;
    }

    private static class Stager implements CommittingSinkWriter<Long, String> {
        private String file = UUID.randomUUID().toString();

        @Override
        public void write(Long number, Context context) throws IOException {
            Files.writeString(
                    Paths.get("staged-" + file),
                    number + "\n",
                    StandardOpenOption.CREATE,
                    StandardOpenOption.APPEND);
        }

        @Override
        public Collection<String> prepareCommit() {
            String finished = file;
            file = UUID.randomUUID().toString();
            return List.of(finished);
        }

        @Override
        public void flush(boolean isEndOfInput) {}

        @Override
        public void close() {}
    }

    private static class Renamer implements Committer<String> {
        @Override
        public void commit(Collection<CommitRequest<String>> requests) throws IOException {
            for (var request : requests) {
                var staged = Paths.get("staged-" + request.getCommittable());
                if (Files.exists(staged)) {
                    Files.move(staged, Paths.get("part-" + request.getCommittable()));
                }
            }
        }

        @Override
        public void close() {}
    }

    public static void main(String[] arguments) throws Exception {
        var numbers = Numbers.stream();
        numbers.sinkTo(new StagedFiles()).name("out");
        numbers.getExecutionEnvironment().execute();
    }
}
