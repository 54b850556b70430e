package upgrades;

import common.Numbers;
import java.io.IOException;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;

/** Keeps its counts in tenths. Alone it gives the same rows, but it misreads the old state. */
public class ChangedUnit extends RichMapFunction<Long, String> {
    private transient ValueState<Long> count;

    @Override
    public void open(OpenContext context) {
        count = getRuntimeContext().getState(new ValueStateDescriptor<>("count", Long.class));
    }

    @Override
    public String map(Long number) throws IOException {
        count.update(count.value() == null ? 10 : count.value() + 10);
        return Numbers.key(number) + ": " + count.value() / 10;
    }

    public static void main(String[] arguments) throws Exception {
        Numbers.print(Numbers.keyed().map(new ChangedUnit()).uid("counter"));
    }
}
