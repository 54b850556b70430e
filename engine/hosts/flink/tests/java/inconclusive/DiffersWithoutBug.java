package inconclusive;

import common.Numbers;
import java.io.IOException;
import java.util.HashMap;
import java.util.Map;
import java.util.UUID;
import org.apache.flink.api.common.functions.MapFunction;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.api.common.typeinfo.Types;
import right.FlushesBeforeBarrier;

/** Has a branch for each correct operator whose rows change with a restore or a rescale. */
public class DiffersWithoutBug {
    static class LazyId extends RichMapFunction<Long, String> {
        private transient UUID id;

        @Override
        public String map(Long number) {
            id = id == null ? UUID.randomUUID() : id;
            return number + " " + id + " " + getRuntimeContext().getTaskInfo().getAttemptNumber();
        }
    }

    static class StaticId implements MapFunction<Long, String> {
        private static final UUID ID = UUID.randomUUID();

        @Override
        public String map(Long number) {
            return number + " " + ID;
        }
    }

    static class HashOrder extends RichMapFunction<Long, String> {
        @Override
        public String map(Long number) throws IOException {
            var state = getRuntimeContext()
                    .getState(
                            new ValueStateDescriptor<>("seen", Types.MAP(Types.LONG, Types.LONG)));
            Map<Long, Long> seen = state.value() == null ? new HashMap<>(256) : state.value();
            seen.put(number, number);
            state.update(seen);
            return seen.keySet().toString();
        }
    }

    public static void main(String[] arguments) throws Exception {
        var keyed = Numbers.keyed();
        keyed.map(new LazyId()).print();
        keyed.map(new StaticId()).print();
        keyed.map(new HashOrder()).print();
        Numbers.print(keyed.transform("batch", Types.LIST(Types.LONG), new FlushesBeforeBarrier()));
    }
}
