package common;

import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.datastream.KeyedStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/** The input of most jobs: the numbers from 0 to 299, in order. */
public class Numbers {
    public static StreamExecutionEnvironment environment() {
        var environment = StreamExecutionEnvironment.getExecutionEnvironment();
        return environment.setParallelism(2).enableCheckpointing(500);
    }

    public static DataStream<Long> stream() {
        return environment()
                .fromSequence(0, 299)
                .setParallelism(1)
                .name("numbers")
                .uid("numbers");
    }

    public static long key(long number) {
        return number % 10;
    }

    public static KeyedStream<Long, Long> keyed() {
        return stream().keyBy(Numbers::key);
    }

    /** Prints the rows, and executes their job. */
    public static void print(DataStream<?> rows) throws Exception {
        rows.print().name("out");
        rows.getExecutionEnvironment().execute();
    }
}
