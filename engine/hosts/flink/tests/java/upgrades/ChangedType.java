package upgrades;

import common.Numbers;
import java.io.IOException;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;

/** Counts in a type whose serializer cannot read the old state. */
public class ChangedType extends RichMapFunction<Long, String> {
    private transient ValueState<Integer> count;

    @Override
    public void open(OpenContext context) {
        count = getRuntimeContext().getState(new ValueStateDescriptor<>("count", Integer.class));
    }

    @Override
    public String map(Long number) throws IOException {
        count.update(count.value() == null ? 1 : count.value() + 1);
        return Numbers.key(number) + ": " + count.value();
    }

    public static void main(String[] arguments) throws Exception {
        Numbers.print(Numbers.keyed().map(new ChangedType()).uid("counter"));
    }
}
