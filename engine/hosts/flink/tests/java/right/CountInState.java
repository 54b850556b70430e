package right;

import common.Numbers;
import java.io.IOException;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;

/** Counts per key in keyed state. It is also the old job of all upgrades. */
public class CountInState extends RichMapFunction<Long, String> {
    private transient ValueState<Long> count;

    @Override
    public void open(OpenContext context) {
        count = getRuntimeContext().getState(new ValueStateDescriptor<>("count", Long.class));
    }

    @Override
    public String map(Long number) throws IOException {
        count.update(count.value() == null ? 1 : count.value() + 1);
        return Numbers.key(number) + ": " + count.value();
    }

    public static void main(String[] arguments) throws Exception {
        Numbers.print(Numbers.keyed().map(new CountInState()).uid("counter"));
    }
}
