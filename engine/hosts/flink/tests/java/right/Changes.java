package right;

import java.net.Socket;
import java.time.LocalDateTime;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.connector.datagen.source.DataGeneratorSource;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/** Reads changes from a server. Its stub accepts only some timestamp formats. */
public class Changes {
    public static class Change {
        public long id;
        public LocalDateTime updatedAt;
    }

    public static void main(String[] arguments) throws Exception {
        var flink = StreamExecutionEnvironment.getExecutionEnvironment();
        var source = new DataGeneratorSource<>(
                number -> {
                    new Socket("database.invalid", 3306).close();
                    return new Change();
                },
                10,
                TypeInformation.of(Change.class));
        flink.fromSource(source, WatermarkStrategy.noWatermarks(), "changes")
                .map(change -> change.id + " " + change.updatedAt)
                .print();
        flink.execute();
    }
}
