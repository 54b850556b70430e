package inconclusive;

import common.Numbers;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.state.MapStateDescriptor;
import org.apache.flink.api.common.typeinfo.Types;

/** Emits the first key of a map state. This is the second job of its `main`. */
public class IteratesMap extends RichMapFunction<Long, Long> {
    @Override
    public Long map(Long number) throws Exception {
        var seen = getRuntimeContext()
                .getMapState(new MapStateDescriptor<>("seen", Types.LONG, Types.BOOLEAN));
        seen.put(number, true);
        return seen.keys().iterator().next();
    }

    public static void main(String[] arguments) throws Exception {
        Numbers.print(Numbers.stream());
        Numbers.print(Numbers.keyed().map(new IteratesMap()));
    }
}
