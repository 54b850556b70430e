package pitfalls;

import common.Numbers;
import java.util.ArrayList;
import java.util.List;
import org.apache.flink.api.common.functions.FlatMapFunction;
import org.apache.flink.runtime.state.FunctionInitializationContext;
import org.apache.flink.runtime.state.FunctionSnapshotContext;
import org.apache.flink.streaming.api.checkpoint.CheckpointedFunction;
import org.apache.flink.util.Collector;

/** Flushes its buffer too late: the barrier has already been sent. */
public class EmitsInSnapshot implements FlatMapFunction<Long, Long>, CheckpointedFunction {
    private final List<Long> buffer = new ArrayList<>();
    private transient Collector<Long> out;

    @Override
    public void flatMap(Long number, Collector<Long> out) {
        this.out = out;
        buffer.add(number);
    }

    @Override
    public void snapshotState(FunctionSnapshotContext context) {
        buffer.forEach(number -> out.collect(number));
        buffer.clear();
    }

    @Override
    public void initializeState(FunctionInitializationContext context) {}

    public static void main(String[] arguments) throws Exception {
        Numbers.print(Numbers.keyed().flatMap(new EmitsInSnapshot()));
    }
}
