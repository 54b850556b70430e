import java.nio.file.*;
import java.util.*;
import java.util.concurrent.*;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.api.connector.source.*;
import org.apache.flink.api.connector.source.lib.NumberSequenceSource;
import org.apache.flink.core.io.InputStatus;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.sink.v2.DiscardingSink;

/** The job of `kill.py`. A record is its time of arrival in microseconds. Operators wait, and do not compute. */
public class Trips {
    static final int TASKS = 4;
    static final long SPLIT = 1L << 40, GAP_MICROS = 2_003;

    /** A log that grows by the clock, also while the job is down. */
    static class Log extends NumberSequenceSource {
        final long start, gap;

        Log(long startMillis, long gapMicros) {
            super(0, TASKS * SPLIT - 1);
            start = startMillis * 1000;
            gap = gapMicros;
        }

        public SourceReader<Long, NumberSequenceSplit> createReader(SourceReaderContext context) {
            return new SourceReader<Long, NumberSequenceSplit>() {
                volatile long next = -1;

                long arrival() {
                    return start + next % SPLIT * gap + next / SPLIT;
                }

                long pending() {
                    return next < 0
                            ? 0
                            : Math.max(0, System.currentTimeMillis() * 1000 - arrival()) / gap;
                }

                public void start() {
                    context.metricGroup().setPendingRecordsGauge(this::pending);
                    if (next < 0) context.sendSplitRequest();
                }

                public InputStatus pollNext(ReaderOutput<Long> output) {
                    if (pending() == 0) return InputStatus.NOTHING_AVAILABLE;
                    output.collect(arrival());
                    next++;
                    return InputStatus.MORE_AVAILABLE;
                }

                public CompletableFuture<Void> isAvailable() {
                    return new CompletableFuture<Void>()
                            .completeOnTimeout(null, 20, TimeUnit.MILLISECONDS);
                }

                public List<NumberSequenceSplit> snapshotState(long checkpoint) {
                    return next < 0
                            ? List.of()
                            : List.of(new NumberSequenceSplit(
                                    "" + next / SPLIT, next, next | SPLIT - 1));
                }

                public void addSplits(List<NumberSequenceSplit> splits) {
                    next = splits.get(0).from();
                }

                public void notifyNoMoreSplits() {}

                public void close() {}
            };
        }
    }

    /** Takes time. With a file, it also keeps 2 kB per key, and logs the delay of its records. */
    static class Work extends RichMapFunction<Long, Long> {
        final long micros;
        final String file;
        long owed, logged, delay;

        Work(long micros, String file) {
            this.micros = micros;
            this.file = file;
        }

        public Long map(Long arrival) throws Exception {
            if ((owed += micros) > 5_000) {
                long before = System.nanoTime();
                Thread.sleep(owed / 1000);
                owed -= (System.nanoTime() - before) / 1000;
            }
            if (file == null) return arrival;
            getRuntimeContext()
                    .getState(new ValueStateDescriptor<>("trip", byte[].class))
                    .update(new byte[2_000]);
            long now = System.currentTimeMillis();
            delay = Math.max(delay, now - arrival / 1000);
            if (now - logged >= 100) {
                Files.writeString(
                        Path.of(file), now + " " + delay + "\n", StandardOpenOption.APPEND);
                logged = now;
                delay = 0;
            }
            return arrival;
        }
    }

    /** Arguments: REST port, checkpoint interval in seconds, file for the delays. */
    public static void main(String[] arguments) throws Exception {
        var job = StreamExecutionEnvironment.createRemoteEnvironment(
                "localhost", Integer.parseInt(arguments[0]));
        job.setParallelism(TASKS)
                .enableCheckpointing(1000 * Long.parseLong(arguments[1]))
                .fromSource(
                        new Log(System.currentTimeMillis(), GAP_MICROS),
                        WatermarkStrategy.noWatermarks(),
                        "trips")
                .filter(arrival -> arrival % 5 < 3)
                .name("ended")
                .rebalance()
                .map(new Work(700, null))
                .name("route")
                .keyBy(arrival -> arrival % 20_011)
                .map(new Work(1_700, arguments[2]))
                .name("fare")
                .sinkTo(new DiscardingSink<>());
        job.executeAsync("trips");
    }
}
