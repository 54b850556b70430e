package upgrades;

import common.Numbers;
import java.io.IOException;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;

/** Gives the state another name: Flink restores without an error, and the counts start anew. */
public class RenamedState extends RichMapFunction<Long, String> {
    private transient ValueState<Long> total;

    @Override
    public void open(OpenContext context) {
        total = getRuntimeContext().getState(new ValueStateDescriptor<>("total", Long.class));
    }

    @Override
    public String map(Long number) throws IOException {
        total.update(total.value() == null ? 1 : total.value() + 1);
        return Numbers.key(number) + ": " + total.value();
    }

    public static void main(String[] arguments) throws Exception {
        Numbers.print(Numbers.keyed().map(new RenamedState()).uid("counter"));
    }
}
