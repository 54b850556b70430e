package right;

import common.Numbers;
import java.util.ArrayList;
import java.util.List;
import org.apache.flink.api.common.state.ListState;
import org.apache.flink.api.common.state.ListStateDescriptor;
import org.apache.flink.api.common.state.MapStateDescriptor;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.runtime.state.FunctionInitializationContext;
import org.apache.flink.runtime.state.FunctionSnapshotContext;
import org.apache.flink.streaming.api.checkpoint.CheckpointedFunction;
import org.apache.flink.streaming.api.functions.co.BroadcastProcessFunction;
import org.apache.flink.util.Collector;

/** Labels numbers from broadcast state. A number waits in list state until its label is known. */
public class BroadcastLabels extends BroadcastProcessFunction<Long, Long, String>
        implements CheckpointedFunction {
    private static final MapStateDescriptor<Long, String> LABELS =
            new MapStateDescriptor<>("labels", Types.LONG, Types.STRING);

    private transient ListState<Long> waiting;

    @Override
    public void initializeState(FunctionInitializationContext context) throws Exception {
        var descriptor = new ListStateDescriptor<>("waiting", Types.LONG);
        waiting = context.getOperatorStateStore().getListState(descriptor);
    }

    @Override
    public void snapshotState(FunctionSnapshotContext context) {}

    @Override
    public void processElement(Long number, ReadOnlyContext context, Collector<String> out)
            throws Exception {
        String label = context.getBroadcastState(LABELS).get(Numbers.key(number));
        if (label == null) {
            waiting.add(number);
        } else {
            out.collect(number + ": " + label);
        }
    }

    @Override
    public void processBroadcastElement(Long key, Context context, Collector<String> out)
            throws Exception {
        String label = "key " + key;
        context.getBroadcastState(LABELS).put(key, label);
        List<Long> others = new ArrayList<>();
        for (long number : waiting.get()) {
            if (Numbers.key(number) == key) {
                out.collect(number + ": " + label);
            } else {
                others.add(number);
            }
        }
        waiting.update(others);
    }

    public static void main(String[] arguments) throws Exception {
        var numbers = Numbers.stream();
        var keys = numbers.getExecutionEnvironment().fromSequence(0, 9).name("keys");
        Numbers.print(numbers.connect(keys.broadcast(LABELS)).process(new BroadcastLabels()));
    }
}
