package pitfalls;

import common.Numbers;
import java.util.HashMap;
import java.util.Map;
import org.apache.flink.api.common.functions.MapFunction;
import org.apache.flink.api.common.state.ListState;
import org.apache.flink.api.common.state.ListStateDescriptor;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.java.tuple.Tuple2;
import org.apache.flink.runtime.state.FunctionInitializationContext;
import org.apache.flink.runtime.state.FunctionSnapshotContext;
import org.apache.flink.streaming.api.checkpoint.CheckpointedFunction;

/** Keeps counts per key in operator state, which a rescale redistributes regardless of keys. */
public class CountInListState implements MapFunction<Long, String>, CheckpointedFunction {
    private final Map<Long, Long> counts = new HashMap<>();
    private transient ListState<Tuple2<Long, Long>> saved;

    @Override
    public String map(Long number) {
        long key = Numbers.key(number);
        return key + ": " + counts.merge(key, 1L, Long::sum);
    }

    @Override
    public void snapshotState(FunctionSnapshotContext context) throws Exception {
        saved.clear();
        for (var entry : counts.entrySet()) {
            saved.add(Tuple2.of(entry.getKey(), entry.getValue()));
        }
    }

    @Override
    public void initializeState(FunctionInitializationContext context) throws Exception {
        var descriptor = new ListStateDescriptor<Tuple2<Long, Long>>(
                "saved", Types.TUPLE(Types.LONG, Types.LONG));
        saved = context.getOperatorStateStore().getListState(descriptor);
        saved.get().forEach(entry -> counts.put(entry.f0, entry.f1));
    }

    public static void main(String[] arguments) throws Exception {
        Numbers.print(Numbers.keyed().map(new CountInListState()));
    }
}
