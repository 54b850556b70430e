package right;

import common.Numbers;
import org.apache.flink.api.common.serialization.SimpleStringEncoder;
import org.apache.flink.connector.file.sink.FileSink;
import org.apache.flink.core.fs.Path;

/** Writes through Flink's FileSink, which commits by renaming. */
public class CountsToFiles {
    public static void main(String[] arguments) throws Exception {
        var sink = FileSink.forRowFormat(new Path("counts"), new SimpleStringEncoder<String>());
        var counts = Numbers.keyed().map(new CountInState());
        counts.sinkTo(sink.build()).name("out");
        counts.getExecutionEnvironment().execute();
    }
}
