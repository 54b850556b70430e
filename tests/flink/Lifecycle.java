import java.util.*;
import java.util.concurrent.*;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringEncoder;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.file.sink.FileSink;
import org.apache.flink.core.fs.Path;
import org.apache.flink.streaming.api.datastream.*;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.async.*;
import org.apache.flink.streaming.api.functions.sink.filesystem.rollingpolicies.*;
import org.apache.flink.streaming.api.functions.sink.v2.DiscardingSink;

/** The jobs of `lifecycle.py`. One source task reads 100 records/s. */
public class Lifecycle {
    /** A call that takes 200 to 600 ms. */
    static class Call implements AsyncFunction<Long, Long> {
        static final ScheduledExecutorService SERVICE = Executors.newScheduledThreadPool(1);

        public void asyncInvoke(Long arrival, ResultFuture<Long> result) {
            long millis = ThreadLocalRandom.current().nextLong(200, 601);
            Runnable reply = () -> result.complete(List.of(arrival));
            SERVICE.schedule(reply, millis, TimeUnit.MILLISECONDS);
        }
    }

    static void submit(int port, Map<String, String> options) throws Exception {
        var job = StreamExecutionEnvironment.createRemoteEnvironment(
                "localhost", port, Configuration.fromMap(options));
        job.setParallelism(Integer.parseInt(options.get("tasks"))).enableCheckpointing(40_000);
        var log = new Trips.Log(Long.parseLong(options.get("start")), 10_000);
        DataStream<Long> records = job.fromSource(log, WatermarkStrategy.noWatermarks(), "read")
                .setParallelism(1)
                .uid("read");
        boolean calls = options.containsKey("calls");
        if (calls) {
            int capacity = Integer.parseInt(options.get("calls"));
            records = AsyncDataStream.unorderedWait(
                    records.rebalance(), new Call(), 1, TimeUnit.MINUTES, capacity);
        }
        records = records.keyBy(arrival -> arrival % 2_003)
                .map(new Trips.Work(calls ? 0 : 15_000, "delays"))
                .uid("work");
        if (options.containsKey("files")) {
            var folder = new Path(options.get("files"));
            records.sinkTo(FileSink.forRowFormat(folder, new SimpleStringEncoder<Long>())
                    .withRollingPolicy(OnCheckpointRollingPolicy.build())
                    .build());
        } else {
            records.sinkTo(new DiscardingSink<>());
        }
        job.executeAsync("lifecycle");
    }

    /** Submits a job for each line of `key=value` pairs, so that no start waits for a new JVM. */
    public static void main(String[] arguments) throws Exception {
        for (var lines = new Scanner(System.in); lines.hasNextLine(); ) {
            var options = new HashMap<String, String>();
            for (String pair : lines.nextLine().split("\t")) {
                options.put(pair.split("=")[0], pair.split("=")[1]);
            }
            submit(Integer.parseInt(arguments[0]), options);
        }
    }
}
